//! What the diagram of a violation shows of the messages between the nodes.

use super::*;
use crate::page::{self, RunFiles};
use histories::history::SentWrites;
use histories::history::sent::{SentAnswer, SentWrite};

/// A message of A, which took 118 at 4.12 s.
fn sent(to: &str, write: i64, ms: u64) -> SentWrite {
    SentWrite {
        time: ms * MS,
        from: "A".into(),
        to: to.into(),
        write: write.to_string().into(),
        message: format!(r#"POST /replicate {{"key":"k3","value":{write}}}"#),
        asked: None,
        answer: None,
        unclear: false,
        lost: false,
    }
}

fn answered(sent: SentWrite, text: &str) -> SentWrite {
    SentWrite { answer: Some(SentAnswer { time: sent.time + MS, text: text.to_owned() }), ..sent }
}

/// The messages to B in the diagram of [`diverged`], by their class, and the texts about values, if A also sent 118 to C.
fn drawn(to_b: Vec<SentWrite>) -> (Vec<String>, Vec<String>) {
    let others = (0..9).map(|write| sent("B", 500 + write, 2_000));
    let to_c = answered(sent("C", 118, 4_121), "200 {}");
    let sent = SentWrites::new(to_b.into_iter().chain(others).chain([to_c]), true);
    let history = History { sent: Some(sent), ..history() };
    let convergence = result(Verdict::Invalid, json!({}), vec![diverged()]);
    let checks = vec![("convergence".into(), CheckMode::Required, convergence)];
    let results = Results::build(&Run::new(&history), checks, facts());
    let files = RunFiles { history: Some(&history), ..RunFiles::default() };
    let pictures = page::pictures(&results, &files);
    let (_, svg) = pictures.iter().find(|(name, _)| name.ends_with("diverged")).unwrap();
    let document = roxmltree::Document::parse(svg).unwrap();
    // Without the class for the colour of the value.
    let class = |node: &roxmltree::Node<'_, '_>| {
        node.attribute("class").unwrap_or_default().split(" v").next().unwrap_or_default().to_owned()
    };
    let is_to_b = |node: &roxmltree::Node<'_, '_>| {
        let title = node.first_element_child().and_then(|title| title.text());
        class(node).starts_with("message") && title.is_some_and(|title| title.starts_with("A to B"))
    };
    let messages = document.descendants().filter(is_to_b).map(|node| class(&node)).collect();
    let is_text =
        |node: &roxmltree::Node<'_, '_>| ["carried", "held", "missing", "cross"].contains(&&*class(node));
    let texts = document.descendants().filter(is_text).filter_map(|node| node.text().map(str::to_owned));
    (messages, texts.collect())
}

#[test]
fn a_diagram_shows_who_never_got_a_value() {
    let (messages, texts) = drawn(Vec::new());
    assert_eq!(messages, [""; 0]);
    assert_eq!(texts, ["118", "holds 118", "holds 97", "never got 118", "holds 118"]);
}

#[test]
fn a_diagram_shows_refused_and_lost_messages() {
    let refused = || answered(sent("B", 118, 8_000), "400 {\"error\":\"too old\"}");
    let (messages, texts) = drawn(vec![refused()]);
    assert_eq!(messages, ["message refused"]);
    assert!(texts.contains(&"118 refused".to_owned()) && !texts.concat().contains("never got"), "{texts:?}");
    let lost = || SentWrite { lost: true, ..sent("B", 118, 4_130) };
    let (messages, texts) = drawn(vec![lost()]);
    assert!(messages == ["message lost"] && texts.contains(&"✕ for B".to_owned()), "{texts:?}");
    assert_eq!(drawn(vec![lost(), refused()]).0, ["message refused"]);
}

#[test]
fn of_a_message_that_was_sent_again_the_one_that_arrived_is_drawn() {
    let lost = SentWrite { lost: true, ..sent("B", 118, 4_130) };
    let refused = answered(sent("B", 118, 8_000), "400 {}");
    let taken = answered(sent("B", 118, 8_100), "200 {}");
    assert_eq!(drawn(vec![lost, refused, taken, sent("B", 118, 8_200)]).0, ["message"]);
}

/// The lines of text that the terminal shows of [`diverged`].
fn in_text(sent: Vec<SentWrite>) -> Option<String> {
    let history = History { sent: Some(SentWrites::new(sent, true)), ..history() };
    let convergence = result(Verdict::Invalid, json!({}), vec![diverged()]);
    let results = Results::build(
        &Run::new(&history),
        vec![("convergence".into(), CheckMode::Required, convergence)],
        facts(),
    );
    results.checks[0].violations[0].diagram.clone()
}

#[test]
fn the_terminal_shows_who_got_a_value() {
    let refused = answered(sent("B", 118, 8_000), "400 {\"error\":\"too old\"}");
    let taken = answered(sent("C", 118, 4_121), "200 {}");
    insta::assert_snapshot!(in_text(vec![refused, taken]).unwrap(), @r"
    A ──────────── write 118 ───────────────────────── holds 118 ─
    B ─ write 97 ─ down ──────────────── refused 118 ─ holds 97 ──
    C ──────────────────────── got 118 ─────────────── holds 118 ─
    ");
}

#[test]
fn an_answer_that_repeats_the_value_is_not_drawn() {
    let taken = answered(sent("C", 118, 4_121), "200 {\"value\":118}");
    let answer = SentWrite { from: "C".into(), ..sent("A", 118, 4_122) };
    assert_eq!(in_text(vec![taken.clone(), answer]), in_text(vec![taken]));
}
