//! `harness trace` as a command.

use histories::history::sent::{SentEnd, SentWrite};

use crate::build::messages::{answered, others, sent, two_writes};
use crate::cli::{Said, said};

/// Traces `wanted` in a run in which A took 1 and then 2 under k, and C holds 1 at the end. The spaces that align the
/// columns are removed.
fn traced(messages: Vec<SentWrite>, is_complete: bool, wanted: &str) -> Said {
    let dir = tempfile::tempdir().unwrap();
    let (new, old) = ([("k", 2, "2A")], [("k", 1, "1A")]);
    std::fs::write(dir.path().join("history.jsonl"), two_writes().ends(&new, &new, &old).text()).unwrap();
    let end = SentEnd { is_complete, is_every_message_listed: false };
    let rows = messages.iter().map(|sent| serde_json::to_string(sent).unwrap());
    let rows: Vec<String> = rows.chain([serde_json::to_string(&end).unwrap()]).collect();
    std::fs::write(dir.path().join("sent.jsonl"), rows.join("\n")).unwrap();
    let said = said("trace", &[dir.path().to_str().unwrap(), wanted]);
    let lines = said.out.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
    Said { out: lines.collect::<Vec<_>>().join("\n"), ..said }
}

fn to_b() -> Vec<SentWrite> {
    [vec![answered(sent("A", "B", "2", 201), 203, "200 {}")], others("A", "B", 9), others("A", "C", 9)]
        .concat()
}

#[test]
fn a_value_is_followed_from_node_to_node() {
    let lost = SentWrite { lost: true, ..sent("A", "C", "2", 202) };
    let said = traced([to_b(), vec![lost]].concat(), true, "2");
    assert_eq!((said.code, &*said.err), (0, ""));
    let steps = [
        "k = 2",
        "0.200 s p0 → A write k = 2",
        "0.201 s A → B POST /replicate 2",
        "0.202 s A → C POST /replicate 2 (lost)",
        "0.203 s B → A 200 {}",
        "0.210 s A → p0 ok, version ts 2 of A",
        "At the end A holds k = 2 (ts 2 of A)",
        "At the end C holds k = 1 (ts 1 of A)",
    ];
    let found: Vec<Option<usize>> =
        steps.iter().map(|step| said.out.lines().position(|line| line == *step)).collect();
    assert!(found.is_sorted() && found[0].is_some(), "{found:?} {}", said.out);
    assert!(!said.out.contains("No message with it"), "{}", said.out);
}

#[test]
fn what_no_message_brought_is_said_only_if_it_is_certain() {
    let never = "No message with it came to C.";
    let said = traced(to_b(), true, "2");
    assert!(said.out.contains(never), "{}", said.out);
    let said = traced(to_b(), false, "2");
    assert!(said.out.contains("messages may be missing here") && !said.out.contains(never), "{}", said.out);
    let said = traced(Vec::new(), true, "2");
    assert!(said.out.contains("No written value was recognised"), "{}", said.out);
}

#[test]
fn the_writes_of_a_key_are_listed() {
    let lost = SentWrite { lost: true, ..sent("A", "C", "2", 202) };
    let said = traced([to_b(), vec![lost]].concat(), true, "k");
    let row = |time: &str| said.out.lines().find(|line| line.contains(time)).unwrap_or_default().to_owned();
    assert_eq!(row("0.100 s"), "│ 0.100 s ┆ A ┆ 1 ┆ ts 1 of A ┆ ok ┆ ┆ C │", "{}", said.out);
    assert_eq!(row("0.200 s"), "│ 0.200 s ┆ A ┆ 2 ┆ ts 2 of A ┆ ok ┆ B, C (lost) ┆ A, B │", "{}", said.out);
    let unknown = traced(to_b(), true, "k9");
    let expected = "error: no client wrote k9; expected a key or a written value, such as k or 2\n";
    assert_eq!((unknown.code, &*unknown.err), (2, expected));
}
