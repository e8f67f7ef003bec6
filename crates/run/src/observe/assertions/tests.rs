//! Lines as the SDKs write them, and files as nodes treat them.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

use serde_json::json;

use super::line;
use super::output::{MAX_BYTES, MAX_LINE, MAX_SIGHTINGS, Output};
use histories::history::assertion::{Kind, Unread};
use histories::history::reader;
use histories::history::recorder::Recorder;

/// An `always` with its line break.
fn always(message: &str, condition: bool) -> String {
    let assert = json!({"assert_type": "always", "hit": true, "must_hit": true, "condition": condition, "message": message});
    json!({ "antithesis_assert": assert }).to_string() + "\n"
}

/// What is read from the output of an SDK, a line for each assertion.
fn read(output: &str) -> Vec<String> {
    let mut all = Vec::new();
    for text in output.lines() {
        let (found, is_understood) = line::parse(text.as_bytes());
        assert!(is_understood, "{text}");
        all.extend(found.into_iter().map(|it| {
            let details = it.details.unwrap_or_default();
            format!("{} `{}` {:?} {}:{} {details}", it.kind.name(), it.message, it.holds, it.file, it.line)
        }));
    }
    all.iter().map(|line| line.trim_end().to_owned()).collect()
}

/// Python's SDK 0.2.0 gives a reached `unreachable` the condition `true`, and writes a bare NaN.
#[test]
fn old_and_new_output_of_python_mean_the_same() {
    let (old, new) = (include_str!("samples/python-0.2.0.jsonl"), include_str!("samples/python-0.4.0.jsonl"));
    for (output, nan) in [(old, "null"), (new, "\"NaN\"")] {
        let expected = [
            &format!("always `in range` Some(false) s.py:4 {{\"x\": {nan}}}"),
            "always-or-unreachable `aou` Some(true) s.py:5",
            "sometimes `rare` Some(false) s.py:6",
            "reachable `here` Some(true) s.py:7",
            "unreachable `not here` Some(false) s.py:8 {\"n\": 1}",
        ];
        assert_eq!(read(output), expected);
    }
}

#[test]
fn the_catalog_of_rust_has_no_failure_although_its_conditions_are_false() {
    let found = read(include_str!("samples/rust-0.4.0.jsonl"));
    let of = |part: &str| -> Vec<&str> {
        found.iter().filter(|it| it.contains(part)).map(String::as_str).collect()
    };
    assert_eq!(of(" None ").len(), 6, "{found:#?}");
    assert_eq!(of("Some(true)").len(), 4, "{found:#?}");
    let expected = [
        "sometimes `restarted` Some(false) src/main.rs:10",
        "unreachable `port 0` Some(false) src/main.rs:11",
    ];
    assert_eq!(of("Some(false)"), expected);
}

#[test]
fn records_may_share_a_line_and_have_any_details() {
    assert_eq!(read(&(always("one", false).replace('\n', "") + &always("two", false))).len(), 2);
    let deep = "[".repeat(5000) + &"]".repeat(5000);
    for details in ["null", r#""\udc80""#, &deep] {
        let text = always("x", false).replace("}}", &format!(",\"location\":null,\"details\":{details}}}}}"));
        let (found, is_understood) = line::parse(text.as_bytes());
        assert!(is_understood && found[0].is_failure() && found[0].kind == Kind::Always);
        assert!(found[0].details.as_ref().is_none_or(|details| details.len() < 2010));
    }
}

struct Node {
    folder: tempfile::TempDir,
    recorder: Arc<Recorder>,
    output: Output,
}

impl Node {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(folder.path().join("history.jsonl")).unwrap();
        let output = Output::create("A", &folder.path().join("out")).unwrap();
        Node { folder, recorder, output }
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join("out")
    }

    fn append(&mut self, text: &str) {
        File::options().append(true).open(self.path()).unwrap().write_all(text.as_bytes()).unwrap();
        self.output.look(&self.recorder);
    }

    /// The messages of the failures in the history, and its gaps.
    fn end(mut self) -> (Vec<String>, Vec<Unread>) {
        self.output.close_off(&self.recorder);
        self.recorder.finish().unwrap();
        let all = reader::read(&self.folder.path().join("history.jsonl")).unwrap().assertions;
        let failures = all.sightings.into_iter().filter(|it| it.is_failure()).map(|it| it.message);
        (failures.collect(), all.gaps.iter().map(|gap| gap.why).collect())
    }
}

fn expect(node: Node, failures: &[&str], gaps: &[Unread]) {
    let found = node.end();
    assert_eq!(
        (found.0.iter().map(String::as_str).collect::<Vec<_>>(), &found.1[..]),
        (failures.to_vec(), gaps)
    );
}

#[test]
fn a_line_may_come_in_pieces_and_a_kill_may_tear_it_anywhere() {
    let text = always("one", false);
    for cut in 0..text.len() {
        let mut node = Node::new();
        node.append(&text[..cut]);
        node.append(&text[cut..]);
        node.append(&always("two", false)[..cut]);
        node.output.close_off(&node.recorder);
        node.append(&(always("three", false) + &text));
        let is_whole = cut + 1 == text.len();
        expect(node, if is_whole { &["one", "two", "three"] } else { &["one", "three"] }, &[]);
    }
}

#[test]
fn processes_that_truncate_the_file_erase_nothing_that_was_seen() {
    let mut node = Node::new();
    let mut first = File::create(node.path()).unwrap();
    first
        .write_all((always("a long message of the first process", false) + &always("fine", true)).as_bytes())
        .unwrap();
    node.output.look(&node.recorder);
    let mut second = File::create(node.path()).unwrap();
    second.write_all(always("second", false).as_bytes()).unwrap();
    node.output.look(&node.recorder);
    first.write_all(always("after a hole", false).as_bytes()).unwrap();
    expect(node, &["a long message of the first process", "second", "after a hole"], &[]);
}

#[test]
fn a_line_that_overwrites_what_was_read_is_found_in_the_end() {
    let mut node = Node::new();
    node.append(&always("fine", true).repeat(10));
    let mut other = File::options().write(true).open(node.path()).unwrap();
    other.write_all(always("overwrites", false).as_bytes()).unwrap();
    expect(node, &["overwrites"], &[Unread::Garbled]);
}

#[test]
fn what_cannot_be_read_is_a_gap_and_hides_no_later_failure() {
    let many: String = (0..=MAX_SIGHTINGS).map(|number| always(&number.to_string(), true)).collect();
    let cases = [
        ("nonsense\n".to_owned(), Unread::Garbled),
        ("{\"antithesis_assert\":{\"hit\":".to_owned(), Unread::Garbled),
        ("{\"antithesis_assert\":{\"hit\":7}}\n".to_owned(), Unread::Garbled),
        (" ".repeat(MAX_LINE + 1) + "\n", Unread::LongLine),
        (many, Unread::TooMany),
    ];
    for (text, gap) in cases {
        let mut node = Node::new();
        node.append(&(text + &always("later", false)));
        expect(node, &["later"], &[gap]);
    }
}

#[test]
fn an_endless_file_is_read_only_so_far_and_then_emptied() {
    let mut node = Node::new();
    node.append(&always("early", false));
    // Sparse: takes no space.
    File::options().write(true).open(node.path()).unwrap().set_len(MAX_BYTES * 1000).unwrap();
    while node.output.look(&node.recorder) {}
    assert_eq!(fs::metadata(node.path()).unwrap().len(), 0);
    expect(node, &["early"], &[Unread::TooMuch]);
}

#[test]
fn what_a_node_puts_in_place_of_the_file_is_never_opened() {
    let elsewhere = tempfile::NamedTempFile::new().unwrap();
    fs::write(&elsewhere, always("of another", false)).unwrap();
    for is_link in [true, false] {
        let node = Node::new();
        fs::remove_file(node.path()).unwrap();
        match is_link {
            true => std::os::unix::fs::symlink(&elsewhere, node.path()).unwrap(),
            false => nix::unistd::mkfifo(&node.path(), nix::sys::stat::Mode::S_IRWXU).unwrap(),
        }
        expect(node, &[], &[Unread::Lost]);
    }
    assert_eq!(fs::read_to_string(&elsewhere).unwrap(), always("of another", false));
}
