//! `log` on handwritten histories and on simulated logs.

use std::collections::BTreeSet;
use std::path::Path;

use checks::{CheckResult, Verdict, find};
use histories::history::{History, reader};
use proptest::prelude::*;

use crate::events;
use crate::tiers::{Size, in_both_tiers, seeded};

/// A history of nodes A, B and C with one topic; times are in milliseconds.
#[derive(Clone, Default)]
pub struct Topic {
    durability: &'static str,
    events: Vec<(u64, String)>,
    process: u64,
}

pub fn topic() -> Topic {
    let mut topic = Topic { durability: "disk", ..Topic::default() };
    for node in ["A", "B", "C"] {
        topic = topic.nemesis(0, "start", Some(node), r#"{"pid":1}"#);
    }
    topic.nemesis(1, "phase", None, "\"main\"")
}

impl Topic {
    pub fn nemesis(mut self, ms: u64, f: &str, node: Option<&str>, value: &str) -> Self {
        self.events.push((ms, events::nemesis(f, node, value)));
        self
    }

    pub fn op(
        mut self,
        [from, until]: [u64; 2],
        kind: &str,
        f: &str,
        node: &str,
        asked: &str,
        told: &str,
    ) -> Self {
        let head = format!(r#""process":{},"f":"{f}","key":"t","node":"{node}""#, self.process);
        self.process += 1;
        self.events.push((from, format!(r#"{head},"value":{asked},"type":"invoke""#)));
        self.events.push((until, format!(r#"{head},"value":{told},"type":"{kind}""#)));
        self
    }

    pub fn publish_as(self, kind: &str, times: [u64; 2], node: &str, value: &str) -> Self {
        let value = format!("\"{value}\"");
        self.op(times, kind, "publish", node, &value, &value)
    }

    pub fn publish(self, times: [u64; 2], node: &str, value: &str) -> Self {
        self.publish_as("ok", times, node, value)
    }

    pub fn shows(self, times: [u64; 2], node: &str, values: &[&str]) -> Self {
        let entries: Vec<String> = values.iter().map(|value| format!(r#"{{"value":"{value}"}}"#)).collect();
        self.op(times, "ok", "history", node, "null", &format!("[{}]", entries.join(",")))
    }

    /// Subscribes with this process number.
    pub fn subscribes(mut self, times: [u64; 2], node: &str, process: u64) -> Self {
        let counted = std::mem::replace(&mut self.process, process);
        let subscribed = self.op(times, "ok", "subscribe", node, "null", "null");
        Topic { process: counted, ..subscribed }
    }

    pub fn sends(mut self, ms: u64, node: &str, process: u64, value: &str) -> Self {
        self.events.push((ms, format!(
            r#""process":"node","type":"info","f":"deliver","key":"t","value":"{value}","node":"{node}","subscriber":{process}"#
        )));
        self
    }

    /// A line of a subscription that is not a delivery.
    fn unread(mut self, ms: u64, node: &str, process: u64, line: &str) -> Self {
        self.events.push((ms, format!(
            r#""process":"node","type":"info","f":"unread","value":"{line}","node":"{node}","subscriber":{process}"#
        )));
        self
    }

    /// The answers of each node in the settle phase, without a line that matches an entry.
    fn shows_unread(self, line: &str) -> Self {
        ["A", "B", "C"].into_iter().fold(self, |topic, node| {
            let told = format!(r#"[],"error":"{line}","raw":"{line}""#);
            topic.op([11_000, 11_001], "ok", "history", node, "null", &told)
        })
    }

    pub fn unsubscribed(mut self, ms: u64, node: &str, process: u64) -> Self {
        self.events.push((ms, format!(
            r#""process":"node","type":"info","f":"unsubscribed","value":null,"node":"{node}","subscriber":{process}"#
        )));
        self
    }

    pub fn killed(self, node: &str, from: u64, until: u64) -> Self {
        self.nemesis(from, "exit", Some(node), r#"{"pid":1,"signal":9,"expected":true}"#).nemesis(
            until,
            "start",
            Some(node),
            r#"{"pid":1}"#,
        )
    }

    /// The answers of each node in the settle phase.
    pub fn ends(self, a: &[&str], b: &[&str], c: &[&str]) -> Self {
        self.shows([11_000, 11_001], "A", a).shows([11_000, 11_001], "B", b).shows([11_000, 11_001], "C", c)
    }

    pub fn agree(self, values: &[&str]) -> Self {
        self.ends(values, values, values)
    }

    fn text(&self) -> String {
        let mut events = self.events.clone();
        for (ms, phase) in [(10_000, "heal"), (10_001, "settle"), (20_000, "done")] {
            events.push((ms, format!(r#""process":"nemesis","type":"info","f":"phase","value":"{phase}""#)));
        }
        events.sort_by_key(|(ms, _)| *ms);
        let contract =
            format!(r#"{{"contract":{{"nodes":["A","B","C"],"durability":"{}"}}}}"#, self.durability);
        events.insert(0, (0, format!(r#""process":"nemesis","type":"info","f":"run","value":{contract}"#)));
        let line = |(index, (ms, text)): (usize, &(u64, String))| {
            format!("{{\"index\":{index},\"time\":{},{text}}}\n", ms * 1_000_000 + index as u64)
        };
        events.iter().enumerate().map(line).collect()
    }

    pub fn history(&self) -> History {
        let text = self.text();
        reader::read_from(text.as_bytes(), Path::new("log.jsonl"))
            .unwrap_or_else(|error| panic!("{error}\n{text}"))
    }

    pub fn judge(&self) -> CheckResult {
        find("log").unwrap().check(&self.history())
    }

    fn kinds(&self) -> Vec<&'static str> {
        let kinds: BTreeSet<_> = self.judge().violations.iter().map(|violation| violation.kind).collect();
        kinds.into_iter().collect()
    }
}

fn two() -> Topic {
    topic().publish([10, 20], "A", "a").publish([30, 40], "A", "b")
}

#[test]
fn entries_that_exist_once_everywhere_are_valid() {
    let result = two().shows([50, 51], "C", &["a"]).agree(&["a", "b"]).judge();
    assert_eq!(result.verdict, Verdict::Valid, "{:#?}", result.violations);
    assert_eq!(result.evidence["acknowledged"], 2);
    assert_eq!(topic().judge().verdict, Verdict::Unknown);
    assert_eq!(two().judge().verdict, Verdict::Unknown);
    // What its subscribers are sent does not tell what a log has lost.
    let sent = two().subscribes([1, 2], "B", 90).sends(21, "B", 90, "a").sends(41, "B", 90, "b");
    assert_eq!(sent.judge().verdict, Verdict::Unknown);
}

#[test]
fn a_node_with_a_damaged_file_need_not_tell_its_log() {
    let kinds = |f: &str| {
        let mut topic = two().nemesis(0, "start", Some("D"), r#"{"pid":1}"#);
        topic.events.extend(events::fault(f, [100, 200], r#"["D"]"#, f, ""));
        topic.agree(&["a", "b"]).op([12_000, 12_001], "fail", "history", "D", "null", "null").kinds()
    };
    assert_eq!([kinds("kill"), kinds("corrupt-file")], [vec!["silent"], vec![]]);
}

#[test]
fn answers_that_were_not_understood_are_no_evidence() {
    let told = |topic: &Topic| {
        let result = topic.judge();
        assert_eq!((result.verdict, result.violations.len()), (Verdict::Unknown, 0), "{result:#?}");
        let reason = result.reason.unwrap();
        assert!(reason.ends_with("`harness try` shows requests and answers"), "{reason}");
        reason
    };
    let unread = two().shows_unread("0|a");
    let reason = told(&unread);
    assert!(reason.contains("`entry`") && reason.contains("such as `0|a`"), "{reason}");
    assert_eq!(
        told(&two().shows_unread("0|a").subscribes([1, 2], "B", 90)),
        reason,
        "there is no log to compare with"
    );
    let wrong_part = two().agree(&["x", "y"]);
    assert!(told(&wrong_part).contains("one is `x`, where `a` had been sent"));
    let subscription = two().subscribes([1, 2], "B", 90).unread(21, "B", 90, "got a").agree(&["a", "b"]);
    let reason = told(&subscription);
    assert!(reason.contains("`deliver`") && reason.contains("such as `got a`"), "{reason}");
    // Answers that were understood are still judged, and so are empty ones.
    assert_eq!(subscription.clone().publish([50, 60], "A", "c").kinds(), ["lost-acknowledged"]);
    assert_eq!(subscription.sends(42, "B", 90, "a").kinds(), ["subscriber-gap"]);
    assert_eq!(two().agree(&[]).kinds(), ["lost-acknowledged"]);
    assert_eq!(two().subscribes([1, 2], "B", 90).agree(&["a", "b"]).kinds(), ["subscriber-gap"]);
}

#[test]
fn faults_are_those_in_force_when_it_went_wrong() {
    // B never sends b, and sends c after the first fault.
    let mut topic = two().publish([41, 44], "A", "c").subscribes([1, 2], "B", 90);
    for (times, label) in [([32, 45], "pause B"), ([500, 600], "pause C")] {
        topic.events.extend(events::fault("pause", times, "[]", label, ""));
    }
    let result = topic.sends(47, "B", 90, "a").sends(50, "B", 90, "c").agree(&["a", "b", "c"]).judge();
    assert_eq!(result.violations[0].faults, ["pause B 0.0–0.0 s"], "{result:#?}");
}

#[test]
fn each_kind_is_found() {
    let cases: Vec<(&str, Topic)> = vec![
        ("lost-acknowledged", two().agree(&["a"])),
        ("duplicated", two().agree(&["a", "b", "a"])),
        ("reordered", two().agree(&["b", "a"])),
        (
            "reordered",
            topic()
                .publish([10, 20], "A", "a")
                .publish([15, 25], "B", "b")
                .shows([50, 51], "C", &["b", "a"])
                .agree(&["a", "b"]),
        ),
        ("diverged", two().ends(&["a", "b"], &["a"], &["a", "b"])),
        (
            "diverged",
            topic().publish([10, 20], "A", "a").publish_as("info", [10, 20], "B", "x").ends(
                &["a"],
                &["a"],
                &["x"],
            ),
        ),
        (
            "vanished",
            two()
                .publish_as("info", [50, 60], "A", "x")
                .shows([70, 71], "A", &["a", "b", "x"])
                .agree(&["a", "b"]),
        ),
        (
            "vanished",
            two()
                .publish_as("info", [50, 60], "A", "x")
                .subscribes([65, 66], "A", 90)
                .sends(10_900, "A", 90, "x")
                .agree(&["a", "b"]),
        ),
        (
            "diverged",
            two().publish_as("info", [50, 60], "A", "x").shows([10_100, 10_101], "A", &["a", "b", "x"]).ends(
                &["a", "b", "x"],
                &["a", "b"],
                &["a", "b", "x"],
            ),
        ),
        (
            "subscriber-gap",
            two()
                .subscribes([45, 46], "B", 90)
                .publish_as("info", [50, 60], "A", "x")
                .shows([70, 71], "A", &["a", "b", "x"])
                .agree(&["a", "b", "x"]),
        ),
        ("gap", two().publish([50, 60], "A", "c").shows([70, 71], "A", &["a", "c"]).agree(&["a", "b", "c"])),
        ("from-nowhere", two().agree(&["a", "b", "ab"])),
        ("from-nowhere", two().publish_as("fail", [50, 60], "B", "no").agree(&["a", "b", "no"])),
        (
            "silent",
            two().ends(&["a", "b"], &["a", "b"], &["a", "b"]).op(
                [12_000, 12_001],
                "fail",
                "history",
                "D",
                "null",
                "null",
            ),
        ),
        (
            "subscriber-gap",
            two()
                .publish([50, 60], "A", "c")
                .subscribes([1, 2], "B", 90)
                .sends(41, "B", 90, "a")
                .sends(61, "B", 90, "c")
                .agree(&["a", "b", "c"]),
        ),
        ("subscriber-gap", two().subscribes([1, 2], "B", 90).sends(41, "B", 90, "b").agree(&["a", "b"])),
        ("subscriber-gap", two().subscribes([1, 2], "B", 90).sends(41, "B", 90, "a").agree(&["a", "b"])),
        (
            "subscriber-duplicate",
            two()
                .subscribes([1, 2], "B", 90)
                .sends(21, "B", 90, "a")
                .sends(41, "B", 90, "b")
                .sends(42, "B", 90, "a")
                .agree(&["a", "b"]),
        ),
        (
            "subscriber-order",
            two()
                .subscribes([1, 2], "B", 90)
                .sends(41, "B", 90, "b")
                .sends(42, "B", 90, "a")
                .agree(&["a", "b"]),
        ),
    ];
    for (kind, case) in cases {
        assert!(case.kinds().contains(&kind), "{kind}: {:#?}", case.judge().violations);
    }
    let offsets = two().op(
        [50, 51],
        "ok",
        "history",
        "A",
        "null",
        r#"[{"value":"a","offset":0},{"value":"b","offset":1}]"#,
    );
    let moved = offsets.clone().op([60, 61], "ok", "history", "B", "null", r#"[{"value":"a","offset":1}]"#);
    assert_eq!(moved.agree(&["a", "b"]).kinds(), ["two-offsets"]);
    assert_eq!(offsets.agree(&["a", "b"]).kinds(), [""; 0]);
    // Each answer shows the messages in batches that have one number. `shared`: how many batches have two messages.
    let batches = |shared: usize| {
        let names: Vec<String> = (0..12).map(|place| format!("m{place}")).collect();
        let topic = names
            .iter()
            .zip(1..)
            .fold(topic(), |topic, (name, ms)| topic.publish([10 * ms, 10 * ms + 1], "A", name));
        let entry = |(place, name): (usize, &String)| {
            let offset = if place / 2 < shared { place / 2 * 2 } else { place };
            format!(r#"{{"value":"{name}","offset":{offset}}}"#)
        };
        let told = names.iter().enumerate().map(entry).collect::<Vec<_>>().join(",");
        ["A", "B", "C"].into_iter().fold(topic, |topic, node| {
            topic.op([11_000, 11_001], "ok", "history", node, "null", &format!("[{told}]"))
        })
    };
    let result = batches(6).judge();
    assert_eq!(result.verdict, Verdict::Unknown, "{result:#?}");
    assert!(result.reason.as_ref().unwrap().contains("share their offset"), "{result:#?}");
    assert_eq!(batches(1).kinds(), ["two-offsets"], "a node that mistakes one has a fault");
    assert_eq!(batches(0).judge().verdict, Verdict::Valid);
}

#[test]
fn correct_logs_that_look_wrong() {
    let innocent = |why: &str, topic: Topic| {
        let result = topic.judge();
        assert_eq!(result.verdict, Verdict::Valid, "{why}: {:#?}", result.violations);
    };
    innocent(
        "an unknown publish took effect much later",
        two().publish_as("info", [15, 25], "A", "late").agree(&["a", "b", "late"]),
    );
    innocent(
        "an unknown publish never took effect",
        two().publish_as("info", [15, 25], "A", "never").agree(&["a", "b"]),
    );
    innocent(
        "a publish was asked for again after an unknown outcome, and its first attempt counts",
        topic()
            .publish_as("info", [10, 20], "A", "x")
            .publish([30, 40], "B", "y")
            .publish([50, 60], "C", "x")
            .agree(&["x", "y"]),
    );
    innocent(
        "a follower is late",
        two().shows([50, 51], "C", &[]).shows([60, 61], "B", &["a"]).agree(&["a", "b"]),
    );
    innocent("only the last entries were asked for", two().shows([50, 51], "A", &["b"]).agree(&["a", "b"]));
    innocent(
        "concurrent publishes come in any order",
        topic().publish([10, 30], "A", "a").publish([20, 40], "B", "b").agree(&["b", "a"]),
    );
    let late = || two().publish_as("info", [50, 60], "A", "late").subscribes([1, 2], "C", 90);
    let late = || late().sends(21, "C", 90, "a").sends(41, "C", 90, "b");
    innocent(
        "an unknown publish took effect between a last question and the delivery",
        late().agree(&["a", "b"]).sends(11_002, "C", 90, "late"),
    );
    innocent(
        "an unknown publish took effect between two nodes' last answers, before the third could deliver it",
        late().ends(&["a", "b"], &["a", "b", "late"], &["a", "b"]),
    );
    innocent(
        "a subscription begins where it begins",
        two().subscribes([25, 35], "B", 90).sends(41, "B", 90, "b").agree(&["a", "b"]),
    );
    innocent(
        "a subscription whose connection broke owes nothing after",
        two()
            .subscribes([1, 2], "B", 90)
            .sends(21, "B", 90, "a")
            .unsubscribed(25, "B", 90)
            .agree(&["a", "b"]),
    );
    innocent(
        "as does one whose node was killed",
        two().subscribes([1, 2], "B", 90).sends(21, "B", 90, "a").killed("B", 25, 200).agree(&["a", "b"]),
    );
    let mut other = two().agree(&["a", "b"]).op([11_000, 11_001], "fail", "history", "C", "null", "null");
    let asked = other.events.len() - 2;
    for (_, event) in &mut other.events[asked..] {
        *event = event.replace(r#""key":"t""#, r#""key":"u""#);
    }
    innocent("a node does not know a topic in which nobody published", other);
    let begins = ["created the topic", "m1", "m2"];
    let named = topic().publish([10, 20], "A", "m1").publish([30, 40], "B", "m2");
    innocent("each log begins with an entry of its own", named.agree(&begins));
}

#[test]
fn the_declared_durability_determines_what_a_crash_excuses() {
    let lost = |durability, node| {
        let history = Topic { durability, ..two().killed(node, 100, 200).agree(&["b"]) };
        let result = history.judge();
        (result.verdict, result.excused)
    };
    assert_eq!(lost("disk", "A"), (Verdict::Invalid, 0));
    assert_eq!(lost("replicated", "A"), (Verdict::Invalid, 0));
    assert_eq!(lost("memory", "A"), (Verdict::Valid, 1));
}

#[test]
fn descriptions_name_nodes_and_times() {
    let result = two()
        .subscribes([1, 2], "B", 90)
        .sends(41, "B", 90, "b")
        .ends(&["a", "b"], &["a", "b"], &["a"])
        .judge();
    let stories: Vec<_> = result.violations.iter().map(|violation| &*violation.story).collect();
    insta::assert_snapshot!(stories.join("\n"), @r"
    After the heal C's log ends at place 1, where A's has b.
    B confirmed a subscription at 0.002 s. a was published after that and is in A's log, but the subscriber was never sent it; the first it was sent was b.
    ");
}

/// Generates a correct log: every publish gets a position before its acknowledgement, or later or never if its outcome is
/// unknown. Nodes apply entries late; answers have the last applied entries; subscribers get applied entries. Some of
/// unknown outcome take effect during the final reads. Also returns how many entries of C's last answer are older.
pub fn correct(draw: &[u64]) -> (Topic, usize) {
    let mut dice = draw.iter().cycle().zip(0_u64..).map(|(drawn, at)| drawn.wrapping_mul(at + 7) >> 3);
    let mut roll = |below: u64| dice.next().unwrap_or(0) % below;
    let nodes = ["A", "B", "C"];
    let mut history = topic();
    let mut placed: Vec<(u64, String)> = Vec::new();
    for number in 0..40_u64 {
        let value = format!("m{number}");
        let asked = 10 + number * 20 + roll(30);
        let answered = asked + 2 + roll(60);
        let node = nodes[roll(3) as usize];
        match roll(5) {
            0 => {
                history = history.publish_as("info", [asked, answered], node, &value);
                match roll(3) {
                    0 => placed.push((asked + 1 + roll(400), value)),
                    1 => {
                        // Repeated: the log has it once, from either attempt.
                        let [asked_again, answered_again] =
                            [answered + 1 + roll(20), answered + 60 + roll(20)];
                        history =
                            history.publish([asked_again, answered_again], nodes[roll(3) as usize], &value);
                        let first = roll(2) == 0;
                        placed.push((if first { asked + 1 } else { asked_again + 1 + roll(30) }, value));
                    }
                    _ => {}
                }
            }
            1 => history = history.publish_as("fail", [asked, answered], node, &value),
            _ => {
                history = history.publish([asked, answered], node, &value);
                placed.push((asked + 1 + roll(answered - asked - 1), value));
            }
        }
    }
    placed.sort();
    let early = placed.len();
    for number in 0..roll(4) {
        let value = format!("late{number}");
        history = history.publish_as("info", [800, 820], nodes[roll(3) as usize], &value);
        placed.push((10_990 + number, value));
    }
    let mut last_answers = Vec::new();
    let answers: Vec<(u64, usize, usize)> =
        (0..12).map(|_| (20 + roll(900), roll(3) as usize, 1 + roll(10) as usize)).collect();
    for (process, (node, name)) in (1_000..).zip(nodes.into_iter().enumerate()) {
        let mut applied: Vec<(u64, String)> = Vec::new();
        let mut now = 0;
        for (ms, value) in &placed {
            now = now.max(ms + 1 + roll(if *ms > 1_000 { 20 } else { 80 }));
            applied.push((now, value.clone()));
        }
        last_answers.push((name, 11_000 + roll(10), applied.clone()));
        for (ms, at, most) in &answers {
            if *at == node {
                let shown: Vec<&str> =
                    applied.iter().filter(|(when, _)| when < ms).map(|(_, value)| &**value).collect();
                history = history.shows([*ms, ms + 1], name, &shown[shown.len().saturating_sub(*most)..]);
            }
        }
        let confirmed = 5 + roll(500);
        let lasts = roll(2) == 0;
        let ends = if lasts { u64::MAX } else { confirmed + roll(400) };
        history = history.subscribes([confirmed - 1, confirmed], name, process);
        for (ms, value) in applied.iter().filter(|(ms, _)| *ms > confirmed && *ms < ends) {
            history = history.sends(*ms, name, process, value);
        }
        if !lasts {
            history = history.unsubscribed(ends, name, process);
        }
    }
    history.process = 2_000;
    for round in [10_100, 10_300, 0] {
        for (name, last, applied) in &last_answers {
            let asked = if round == 0 { *last } else { round };
            let there = applied.iter().filter(|(ms, _)| *ms <= asked);
            let shown: Vec<&str> = there.map(|(_, value)| &**value).collect();
            history = history.shows([asked, asked + 1], name, &shown);
        }
    }
    (history, early)
}

fn correct_logs_have_no_violations(size: Size) {
    proptest!(seeded(size.pick(60, 1_000)), |(draw in prop::collection::vec(any::<u64>(), 40))| {
        let (history, _) = correct(&draw);
        let result = history.judge();
        prop_assert_eq!(result.verdict, Verdict::Valid, "{:#?}\n{}", result.violations, history.text());
    });
}

/// One entry of the log is moved, removed, repeated or changed: each change must be detected.
fn any_change_of_a_final_log_is_detected(size: Size) {
    proptest!(seeded(size.pick(60, 1_000)), |(draw in prop::collection::vec(any::<u64>(), 40), kind in 0..4_u8, at in any::<prop::sample::Index>())| {
        let (history, early) = correct(&draw);
        let mark = "\"f\":\"history\"";
        let last = history.events.iter().rposition(|(_, text)| text.contains(mark)).unwrap();
        let (ms, text) = history.events[last].clone();
        let begin = text.find('[').unwrap() + 1;
        let end = text.rfind(']').unwrap();
        let mut entries: Vec<String> = text[begin..end].split("},{").map(|entry| entry.trim_matches(['{', '}']).to_owned()).collect();
        let place = at.index(early);
        match kind {
            0 => { entries.remove(place); }
            1 => { let again = entries[place].clone(); entries.push(again); }
            2 => entries[place] = "\"value\":\"nobody's\"".to_owned(),
            _ => { let moved = entries.remove(place); entries.insert(if place == 0 { 1 } else { 0 }, moved); }
        }
        let told = format!("{}[{{{}}}]{}", &text[..begin - 1], entries.join("},{"), &text[end + 1..]);
        let mut changed = history.clone();
        changed.events[last] = (ms, told);
        let result = changed.judge();
        // A log that lost its first entry may look like a page of a longer one.
        let may_be_page = result.reason.as_ref().is_some_and(|reason| reason.contains("seem to be limited"));
        let expected = if may_be_page { Verdict::Unknown } else { Verdict::Invalid };
        prop_assert_eq!(result.verdict, expected, "{}", changed.text());
    });
}

/// A duplicate has no position of its own, and an entry that is missing in one log is not a gap in another.
#[test]
fn missing_messages_are_reported_with_the_right_range() {
    let three = || two().publish([50, 60], "A", "c").publish([70, 80], "A", "d");
    let told = |topic: Topic| {
        let result = topic.judge();
        let untrue = |kind: &str| matches!(kind, "gap" | "subscriber-gap" | "reordered" | "subscriber-order");
        result.violations.into_iter().filter(|found| untrue(found.kind)).collect::<Vec<_>>()
    };
    // The log was read again after a restart: there is nothing between the second b and d.
    let twice = ["a", "b", "c", "b", "d"];
    let sent = |topic: Topic, values: &[&str]| {
        let subscribed = topic.subscribes([1, 2], "B", 90);
        (90..).zip(values).fold(subscribed, |topic, (ms, value)| topic.sends(ms, "B", 90, value))
    };
    for topic in [
        three().shows([90, 91], "B", &twice).agree(&twice),
        three().shows([90, 91], "B", &twice[3..]).agree(&twice),
        three().shows([90, 91], "B", &twice).agree(&["a", "b", "c", "d"]),
        sent(three(), &twice).agree(&twice),
        sent(three(), &twice).agree(&["a", "b", "c", "d"]),
    ] {
        let found = told(topic);
        assert!(found.is_empty(), "{found:#?}");
    }
    // Between a and d there are messages that the log lacks, and c is missing.
    let other = three().publish_as("info", [50, 90], "B", "x").publish_as("info", [50, 90], "B", "y");
    let shown = other.shows([90, 91], "B", &["a", "b", "x", "y", "d"]).agree(&["a", "b", "c", "d"]);
    let [gap] = &told(shown)[..] else { panic!("one gap") };
    assert_eq!(gap.story, "At 0.091 s B showed b and d, but not c, which A's log has between them.");
    let [gap] = &told(sent(three(), &["a", "b", "d"]).agree(&["a", "b", "c", "d"]))[..] else {
        panic!("one gap")
    };
    assert_eq!(
        gap.story,
        "B sent a subscriber b and then d (at 0.092 s), but never c, which A's log has between them."
    );
}

in_both_tiers!(correct_logs_have_no_violations, any_change_of_a_final_log_is_detected);
