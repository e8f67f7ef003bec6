//! `total-order` on handwritten histories, on simulated groups, and compared with a literal implementation.

use std::collections::BTreeSet;
use std::path::Path;

use checks::{Run, Verdict, find};
use histories::history::reader;
use proptest::prelude::*;

use crate::chat::{Chat, chat};
use crate::tiers::{Size, in_both_tiers, seeded};

#[test]
fn one_order_is_fine() {
    let result = chat("").sent(10, "A", "a").sent(10, "B", "b").all_got(20, &["b", "a"]).judge();
    assert_eq!(result.verdict, Verdict::Valid, "{:#?}", result.violations);
    assert_eq!(result.evidence["messages"], 2);
    assert_eq!(result.evidence["concurrent"], 1);
    assert_eq!(chat("").judge().verdict, Verdict::Unknown);
    let alone = chat("").sent(1, "A", "a").got(2, "A", "a");
    assert_eq!(alone.kinds(), ["missing"], "B and C never got it");
    let late = chat("").sent_as("info", 1, "A", "a").got(11_000, "A", "a");
    assert_eq!(late.kinds(), ["missing"], "nine seconds would have been enough");
}

#[test]
fn fewer_messages_than_the_load_asks_for_are_not_valid() {
    let verdict = |asked: u8, got: &[&str]| {
        let sent = chat("").sent(10, "A", "a").sent(10, "B", "b");
        let text = sent
            .all_got(20, got)
            .text()
            .replace(r#""contract":"#, &format!(r#""messages":{asked},"contract":"#));
        let mut record = reader::read_from(text.as_bytes(), Path::new("h")).unwrap();
        find("any-order").unwrap().judge(&Run::prepared(&mut record)).verdict
    };
    assert_eq!(verdict(2, &["a", "b"]), Verdict::Valid);
    assert_eq!(verdict(3, &["a", "b"]), Verdict::Unknown);
    assert_eq!(verdict(3, &["a"]), Verdict::Invalid);
}

#[test]
fn a_pattern_that_fits_only_some_deliveries_proves_no_absence() {
    let sent = || chat("").sent(10, "A", "a").sent(10, "B", "b");
    let lacking = || sent().all_got(20, &["a"]).got(22, "A", "b").got(22, "B", "b");
    assert_eq!(lacking().kinds(), ["missing"]);
    let held = |line: &str| lacking().unread_from(21, "C", line, 5).judge();
    let result = held("show b, waiting: ['c']");
    assert_eq!((result.verdict, result.violations.len()), (Verdict::Unknown, 0), "{result:#?}");
    let reason = result.reason.unwrap();
    assert!(reason.contains("C also printed `show b, waiting: ['c']`"), "{reason}");
    assert_eq!(held("show nothing").verdict, Verdict::Invalid, "no message is there");
    assert_eq!(held("show a again").verdict, Verdict::Invalid, "that one was recognised");
    // What was seen in the wrong order stays proven.
    let wrong = sent().all_got(20, &["a"]).got(22, "A", "b").got(22, "B", "b").got(19, "C", "b");
    assert_eq!(wrong.unread_from(21, "A", "show c", 5).kinds(), ["order"]);
}

#[test]
fn answers_that_were_not_understood_are_no_evidence() {
    let two = || chat("").sent(10, "A", "a1").sent(10, "B", "b1");
    let reason = |chat: &Chat| {
        let result = chat.judge();
        assert_eq!((result.verdict, result.violations.len()), (Verdict::Unknown, 0), "{result:#?}");
        result.reason.unwrap()
    };
    let unread = two().unread(2, "A", "listening").unread(20, "C", "<A> a1!").unread(30, "C", "bye");
    let told = reason(&unread);
    assert!(told.contains("`deliver`") && told.contains("such as `<A> a1!`"), "{told}");
    let wrong_part = two().got(20, "A", "A").got(20, "B", "A").got(20, "C", "A");
    let told = reason(&wrong_part);
    assert!(told.contains("none of the 3 messages") && told.contains("one is `A`, where `a1`"), "{told}");
    // One message that was understood shows that the pattern works; missing output is not a misunderstanding.
    assert_eq!(unread.clone().got(40, "A", "a1").kinds(), ["missing", "own-message-missing"]);
    let in_part = unread.clone().got(40, "A", "a1").judge();
    let hinted = |node: &str| {
        let of_node = in_part.violations.iter().find(|violation| violation.nodes == [node]);
        of_node.unwrap().cause.contains("C also printed `<A> a1!`")
    };
    assert!(hinted("C") && !hinted("B"), "{:#?}", in_part.violations);
    // No pattern fits messages that were never printed. Other lines of a form with one that was delivered report
    // something else.
    let silent = two().unread(2, "A", "listening").unread(20, "C", "type your message");
    assert_eq!(silent.kinds(), ["own-message-missing"]);
    let traced = unread.clone().got(40, "C", "b1").unread(41, "C", "queue: b1").judge();
    assert!(!traced.violations.iter().any(|violation| violation.cause.contains("also printed")));
    // A node's echo of its own message is not a misread delivery, unless it delivers none of its own messages.
    let echoed = |delivers: bool| {
        let chat =
            chat("").sent(12, "A", "a2").unread(13, "A", "sending a2").got(22, "B", "a2").got(22, "C", "a2");
        let chat = if delivers { chat.sent(10, "A", "a1").all_got(20, &["a1"]) } else { chat };
        let result = chat.judge();
        let [violation] = &result.violations[..] else { panic!("{result:#?}") };
        violation.cause.contains("also printed")
    };
    assert!(echoed(false) && !echoed(true));
    assert_eq!(wrong_part.all_got(40, &["a1", "b1"]).kinds(), [""; 0]);
    assert_eq!(two().kinds(), ["own-message-missing"]);
    assert!(two().judge().violations[0].cause.contains("flush"));
}

/// A process may greet, or tell who joined, in the form of its deliveries.
#[test]
fn texts_that_resemble_no_message_are_the_nodes_own() {
    let told = |text: &str| {
        let sent = chat("").sent(10, "A", "m1").sent(10, "B", "m12");
        sent.got(5, "A", text).all_got(20, &["m1", "m12"]).judge()
    };
    for own in ["joined the chat", "A B C", "2 of 3 are here"] {
        let result = told(own);
        assert_eq!(result.verdict, Verdict::Valid, "{result:#?}");
        assert!(result.reason.as_ref().unwrap().contains(own), "{result:#?}");
    }
    for damaged in ["m9", "m1m12", "12", "m", "m12 again", "undefined"] {
        assert_eq!(told(damaged).violations[0].kind, "from-nowhere", "{damaged}");
    }
    // One that took a message's place.
    let instead = chat("").sent(10, "A", "m1").sent(10, "B", "m12").all_got(20, &["m1"]).got(30, "A", "???");
    assert_eq!(instead.kinds(), ["own-message-missing"]);
}

#[test]
fn each_kind_is_found_with_its_evidence() {
    let two = || chat("").sent(10, "A", "a").sent(10, "B", "b");
    let cases: [(&str, Chat, &str); 8] = [
        (
            "order",
            two()
                .got(20, "A", "a")
                .got(21, "A", "b")
                .got(20, "B", "b")
                .got(21, "B", "a")
                .got(20, "C", "a")
                .got(22, "C", "b"),
            "A delivered a before b, but B delivered b before a.",
        ),
        (
            "gap",
            two().got(20, "A", "a").got(21, "A", "b").got(20, "B", "a").got(21, "B", "b").got(30, "C", "b"),
            "A delivered a and then b, but C delivered b (at 0.030 s) without ever having delivered a.",
        ),
        (
            "missing",
            two().all_got(20, &["a"]).got(25, "A", "b").got(25, "B", "b"),
            "A delivered b at 0.025 s; C was there all along and never did.",
        ),
        (
            "own-message-missing",
            two().all_got(20, &["a"]),
            "B was given b to send at 0.010 s; nobody ever delivered it, not even B itself, though everybody was there.",
        ),
        (
            "duplicate",
            two().all_got(20, &["a", "b"]).got(40, "C", "a"),
            "C delivered a at 0.020 s and again at 0.040 s.",
        ),
        (
            "from-nowhere",
            two().all_got(20, &["a", "b"]).got(40, "C", "ab"),
            "C delivered ab at 0.040 s, which nobody ever sent.",
        ),
        (
            "not-fifo",
            chat("").sent(10, "A", "a1").sent(11, "A", "a2").all_got(20, &["a2", "a1"]),
            "A sent a1 and after it a2, but A delivered a2 (at 0.020 s) before a1.",
        ),
        (
            "not-causal",
            chat("")
                .sent(10, "A", "q")
                .got(12, "B", "q")
                .sent(13, "B", "r")
                .got(15, "A", "q")
                .got(16, "A", "r")
                .got(17, "B", "r")
                .got(15, "C", "r")
                .got(16, "C", "q"),
            "B had delivered q when it sent r, but C delivered r (at 0.015 s) before q.",
        ),
    ];
    for (kind, chat, story) in cases {
        let result = chat.judge();
        let kinds: Vec<_> = result.violations.iter().map(|violation| violation.kind).collect();
        let Some(found) = result.violations.iter().find(|violation| violation.kind == kind) else {
            panic!("{kind} not among {kinds:?}");
        };
        assert!(found.story.starts_with(story.split(',').next().unwrap()), "{}", found.story);
        if kind != "not-causal" && kind != "order" {
            assert_eq!(found.story, story);
        }
        for op in &found.ops {
            let less = chat.without(*op).judge();
            // A message is only reported as "never" delivered if no delivery is removed from the history.
            let same = less.violations.iter().any(|other| other.kind == kind && other.story == found.story);
            assert!(!same, "{kind}: without {op} the proof still stands");
        }
    }
}

#[test]
fn the_diagram_shows_both_messages_and_processes() {
    let wrong = chat("").sent(10, "A", "a").sent(10, "B", "b").got(20, "A", "a").got(21, "A", "b");
    let wrong = wrong.got(20, "B", "b").got(22, "B", "a").got(23, "C", "b").got(24, "C", "a");
    let result = wrong.judge();
    let found = result.violations.iter().find(|violation| violation.nodes == ["A", "B"]).unwrap();
    insta::assert_snapshot!(found.diagram.as_ref().unwrap().text, @r"
    A ─ got a ───────── got b ─────────
    B ───────── got b ───────── got a ─
    ");
}

#[test]
fn correct_groups_that_look_wrong() {
    let innocent = |why: &str, chat: Chat| {
        let result = chat.judge();
        assert_ne!(result.verdict, Verdict::Invalid, "{why}: {:#?}", result.violations);
    };
    let base = || chat("").sent(10, "A", "a").sent(10, "B", "b");
    innocent(
        "a killed sender's message reached all of the survivors, the dead one did not see it",
        base()
            .sent(30, "C", "c")
            .killed("C", 31, 3_000)
            .all_got(20, &["a", "b"])
            .got(40, "A", "c")
            .got(41, "B", "c"),
    );
    innocent(
        "a killed sender's message reached nobody",
        base().sent(30, "C", "c").killed("C", 31, 3_000).all_got(20, &["a", "b"]),
    );
    innocent(
        "everybody waits for the one that is gone",
        base().all_got(20, &["a", "b"]).killed("C", 31, 3_000).sent(50, "A", "x").sent(60, "B", "y"),
    );
    innocent(
        "whoever comes back begins where it comes in",
        base()
            .all_got(20, &["a", "b"])
            .killed("C", 31, 3_000)
            .sent(50, "A", "x")
            .got(60, "A", "x")
            .got(60, "B", "x")
            .sent(4_000, "A", "y")
            .all_got(4_010, &["y"]),
    );
    innocent(
        "a crashed process was ahead of the others, and nothing uniform was promised",
        base()
            .got(20, "C", "b")
            .killed("C", 31, 3_000)
            .got(40, "A", "a")
            .got(41, "A", "b")
            .got(40, "B", "a")
            .got(41, "B", "b"),
    );
    innocent(
        "an unknown sending took effect long after",
        base().sent_as("info", 15, "A", "late").all_got(20, &["a", "b"]).all_got(9_000, &["late"]),
    );
    innocent(
        "one was the first to deliver it, and then the run was over",
        base().sent_as("info", 15, "A", "late").all_got(20, &["a", "b"]).got(19_999, "B", "late"),
    );
    innocent(
        "two lines of one node that were not handed over one after the other",
        Chat { process: 7, ..base() }.all_got(20, &["b", "a"]),
    );
    let skipped = chat(r#""views":true"#).sent(10, "A", "a").sent(10, "B", "b").all_got(20, &["b"]);
    let skipped = skipped.got(19, "A", "a").got(19, "B", "a");
    assert_eq!(skipped.clone().paused("C", 100, 3_000).kinds(), ["gap"], "nothing had happened yet");
    innocent("nobody knows when it was removed", skipped.clone().paused("C", 15, 3_000));
    innocent("nobody may have heard it", skipped.clone().links("partition", "C", 15, 3_000));
    assert_eq!(skipped.links("duplicate", "C", 15, 3_000).kinds(), ["gap"], "it was heard twice");
    let removed = chat(r#""views":true"#)
        .sent(10, "A", "a")
        .all_got(20, &["a"])
        .paused("C", 100, 3_000)
        .sent(200, "A", "x")
        .got(210, "A", "x")
        .got(210, "B", "x")
        .sent(4_000, "B", "y")
        .all_got(4_010, &["y"]);
    innocent("a silenced process was removed, missed a message and was let in again", removed);
}

/// A terminal already shows typed lines, so a chat may print only messages of others.
#[test]
fn chats_that_do_not_print_their_own_messages() {
    let others = |mut chat: Chat, at: u64, messages: &[(&str, &str)]| {
        for (step, (sender, text)) in messages.iter().enumerate() {
            for node in ["A", "B", "C"].into_iter().filter(|node| node != sender) {
                chat = chat.got(at + step as u64, node, text);
            }
        }
        chat
    };
    let messages = [("A", "a1"), ("B", "b1"), ("C", "c1"), ("A", "a2"), ("B", "b2"), ("C", "c2")];
    let sent = || messages.iter().fold(chat(""), |chat, (node, text)| chat.sent(10, node, text));
    let result = others(sent(), 20, &messages).judge();
    assert_eq!(result.verdict, Verdict::Unknown, "{:#?}", result.violations);
    assert!(result.reason.unwrap().contains("prints the messages that it sent itself"));
    // Messages of others are judged as usual.
    assert_eq!(others(sent(), 20, &messages[..5]).kinds(), ["own-message-missing"]);
    let lost = others(sent(), 20, &messages[..5]).got(30, "A", "c2");
    assert_eq!(lost.kinds(), ["missing"]);
    assert_eq!(lost.got(30, "B", "c2").kinds(), [""; 0]);
    // A node that sometimes prints its own messages has lost the others.
    assert_eq!(others(sent(), 20, &messages).got(30, "A", "a2").kinds(), ["gap", "missing", "order"]);
}

#[test]
fn the_declared_properties_determine_the_verdict() {
    let ahead = |contract: &str| {
        chat(contract)
            .sent(10, "A", "a")
            .sent(10, "B", "b")
            .got(20, "C", "b")
            .got(21, "C", "a")
            .killed("C", 31, 3_000)
            .got(40, "A", "a")
            .got(41, "A", "b")
            .got(40, "B", "a")
            .got(41, "B", "b")
    };
    assert_eq!(ahead("").kinds(), [""; 0]);
    assert_eq!(ahead(r#""uniform":true"#).kinds(), ["order"]);
    let silent = |contract: &str| {
        chat(contract)
            .sent(10, "A", "a")
            .all_got(20, &["a"])
            .paused("C", 100, 3_000)
            .sent(200, "A", "x")
            .got(210, "A", "x")
            .got(210, "B", "x")
    };
    assert_eq!(silent("").kinds(), ["missing"]);
    assert_eq!(silent(r#""views":true"#).kinds(), [""; 0]);
}

/// While a peer is gone, a group without views may wait, but not forget what it was given meanwhile.
#[test]
fn a_message_that_was_passed_over_is_missing() {
    let waits =
        || chat("").sent(10, "A", "a").all_got(20, &["a"]).killed("C", 100, 3_000).sent(200, "A", "x");
    assert_eq!(waits().kinds(), [""; 0]);
    let went_on = waits().sent(4_000, "A", "y").all_got(4_010, &["y"]);
    assert_eq!(went_on.kinds(), ["own-message-missing"]);
    let what = &went_on.judge().violations[0].story;
    assert!(what.contains("not even A itself, but it delivered what it was given later."), "{what}");
}

/// If nodes do not print their own messages, the others' output is judged.
#[test]
fn own_messages_need_not_be_printed() {
    let two = || {
        chat(r#""hides_own":true"#).sent(10, "A", "a").sent(10, "B", "b").got(20, "C", "a").got(21, "C", "b")
    };
    let three_nodes = two().got(20, "A", "b").got(20, "B", "a");
    let reason = three_nodes.judge().reason.unwrap();
    assert!(three_nodes.kinds() == [""; 0] && reason.contains("there have to be four"), "{reason}");
    let four_nodes = three_nodes.clone().got(20, "D", "a").got(21, "D", "b");
    assert_eq!(four_nodes.judge().verdict, Verdict::Valid, "{:#?}", four_nodes.judge());
    assert_eq!(three_nodes.got(20, "D", "b").got(21, "D", "a").kinds(), ["order"]);
    assert_eq!(two().got(20, "A", "b").kinds(), ["missing"], "B lacks a; A does not lack it");
    assert_eq!(two().got(20, "A", "b").got(20, "B", "a").sent(30, "C", "c").kinds(), ["own-message-missing"]);
}

/// If nodes report their removal from the group, only reported removals count.
#[test]
fn a_node_that_reports_no_removal_was_not_removed() {
    const TOLD: &str = r#""uniform":true,"views":true,"removals_told":true"#;
    let silent = |contract: &str| {
        chat(contract)
            .sent(10, "A", "a")
            .all_got(20, &["a"])
            .paused("C", 100, 3_000)
            .sent(200, "A", "x")
            .got(210, "A", "x")
            .got(210, "B", "x")
    };
    assert_eq!(silent(TOLD).kinds(), ["missing"]);
    let told = || silent(TOLD).removed(3_010, "C");
    assert_eq!(told().kinds(), [""; 0]);
    let without_views = r#""uniform":true,"removals_told":true"#;
    assert_eq!(silent(without_views).removed(3_010, "C").kinds(), ["missing"], "nobody may be removed");
    // It rejoined with y: missing x is excused, but not missing messages after y.
    let back = || told().sent(4_000, "B", "y").all_got(4_010, &["y"]);
    assert_eq!(back().kinds(), [""; 0]);
    let after = |chat: Chat| chat.sent(4_100, "B", "z").got(4_110, "A", "z").got(4_110, "B", "z");
    assert_eq!(after(back()).kinds(), ["missing"]);
    assert_eq!(after(back()).sent(4_200, "A", "w").all_got(4_210, &["w"]).kinds(), ["gap"]);
    assert_eq!(
        after(back()).removed(4_150, "C").sent(4_200, "A", "w").all_got(4_210, &["w"]).kinds(),
        [""; 0]
    );
    // Messages missed before the removal are not excused.
    let early = chat(TOLD)
        .sent(10, "A", "a")
        .sent(15, "A", "b")
        .got(20, "A", "a")
        .all_got(21, &["b"])
        .got(21, "B", "a")
        .paused("C", 100, 3_000)
        .removed(3_010, "C");
    assert_eq!(early.kinds(), ["gap", "not-fifo"]);
    // A restarted node must deliver everything after its first message too.
    let restarted = chat(TOLD)
        .killed("C", 5, 1_000)
        .sent(1_100, "A", "a")
        .all_got(1_110, &["a"])
        .sent(1_200, "A", "b")
        .got(1_210, "A", "b")
        .got(1_210, "B", "b");
    assert_eq!(restarted.kinds(), ["missing"]);
}

/// Generates a correct group: messages get a total order after they are sent; each node delivers it from where it joined,
/// with any delay. With views, a silent or dead node misses the messages in between, and reports that if `told`;
/// without views, no message is ordered until a missing node is back.
fn correct_group(draw: &[u64], views: bool, told: bool) -> Chat {
    let nodes = ["A", "B", "C"];
    let mut dice = draw.iter().cycle().zip(0_u64..).map(|(drawn, at)| drawn.wrapping_mul(at + 7) >> 3);
    let mut roll = |below: u64| dice.next().unwrap_or(0) % below;
    let contract = match (views, told) {
        (true, true) => r#""uniform":true,"views":true,"removals_told":true"#,
        (true, false) => r#""uniform":true,"views":true"#,
        (false, _) => r#""uniform":true"#,
    };
    let mut group = chat(contract);
    // One node is away temporarily or permanently.
    let (away, killed, paused) = (roll(3) as usize, roll(2) == 0, roll(3) > 0);
    let gone = 400 + roll(300)..900 + roll(300);
    if killed {
        group = group.killed(nodes[away], gone.start, gone.end);
    } else if paused {
        group = group.paused(nodes[away], gone.start, gone.end);
    }
    let absent = killed || paused;
    let blocked = |ms: u64| absent && !views && gone.contains(&ms);
    let mut delivered = [20_u64; 3];
    let mut entered = 20;
    let mut to_tell = views && told && paused && !killed;
    for number in 0..60 {
        let sender = roll(3) as usize;
        let sent = 20 + number * 30 + roll(20);
        if sender == away && absent && gone.contains(&sent) {
            continue;
        }
        let name = format!("m{number}");
        group = group.sent(sent, nodes[sender], &name);
        entered = entered.max(sent) + 1 + roll(40);
        if blocked(entered) {
            entered = gone.end + 1;
        }
        if to_tell && entered >= gone.end {
            to_tell = false;
            delivered[away] = delivered[away].max(gone.end);
            group = group.removed(delivered[away], nodes[away]);
        }
        for (node, at) in delivered.iter_mut().enumerate() {
            if node == away && absent && gone.contains(&entered) {
                continue;
            }
            let late = (*at).max(entered) + 1 + roll(60);
            // A message that arrives while the node is down may be delivered after the restart; here it is not.
            let missed = node == away && absent && entered < gone.start && late >= gone.start;
            if missed && killed {
                *at = gone.end;
                continue;
            }
            *at = if missed { (*at).max(gone.end) + 1 + roll(5) } else { late };
            group = group.got(*at, nodes[node], &name);
        }
    }
    if to_tell { group.removed(9_000, nodes[away]) } else { group }
}

fn correct_groups_are_not_blamed(size: Size) {
    proptest!(seeded(size.pick(60, 1_000)), |(draw in prop::collection::vec(any::<u64>(), 40), views in any::<bool>(), told in any::<bool>())| {
        let group = correct_group(&draw, views, told);
        let result = group.judge();
        prop_assert_eq!(result.verdict, Verdict::Valid, "{:#?}\n{}", result.violations, group.text());
        let contract = format!(r#"{},"hides_own":true"#, group.contract);
        for weaker in ["same-order", "causal-order", "fifo-order", "any-order"] {
            prop_assert_eq!(group.judge_as(weaker).verdict, Verdict::Valid, "{}\n{}", weaker, group.text());
        }
        let hidden = Chat { contract, ..group }.without_own();
        prop_assert_eq!(hidden.kinds(), [""; 0], "{}", hidden.text());
    });
}

/// A literal implementation of the definitions, for histories without faults.
fn literally(sent: &[(usize, u64)], orders: &[Vec<(usize, u64)>]) -> BTreeSet<&'static str> {
    let mut kinds = BTreeSet::new();
    let place = |process: usize, id: usize| orders[process].iter().position(|(other, _)| *other == id);
    for process in 0..orders.len() {
        for (at, (id, ms)) in orders[process].iter().enumerate() {
            if *id < sent.len() && orders[process][..at].iter().any(|(other, _)| other == id) {
                kinds.insert("duplicate");
            }
            if sent.get(*id).is_none_or(|(_, sent_ms)| ms < sent_ms) {
                kinds.insert("from-nowhere");
            }
        }
        for one in 0..sent.len() {
            for two in 0..sent.len() {
                let (Some(first), Some(second)) = (place(process, one), place(process, two)) else {
                    continue;
                };
                if sent[one].0 == sent[two].0 && sent[one].1 < sent[two].1 && second < first {
                    kinds.insert("not-fifo");
                }
                let known = place(sent[two].0, one)
                    .is_some_and(|at| orders[sent[two].0][at].1 < sent[two].1 && sent[two].0 != process);
                if known && second < first {
                    kinds.insert("not-causal");
                }
                for other in 0..orders.len() {
                    if let (Some(here), Some(there)) = (place(other, one), place(other, two))
                        && (here < there) != (first < second)
                        && one != two
                    {
                        kinds.insert("order");
                    }
                }
            }
        }
    }
    for id in 0..sent.len() {
        let had: Vec<bool> = (0..orders.len()).map(|process| place(process, id).is_some()).collect();
        match (had.contains(&true), had.contains(&false)) {
            (true, true) => {
                kinds.insert("incomplete");
            }
            (false, _) => {
                kinds.insert("own-message-missing");
            }
            _ => {}
        }
    }
    kinds
}

fn agrees_with_the_definitions(size: Size) {
    proptest!(seeded(size.pick(400, 4_000)), |(
        sent in prop::collection::vec((0..3_usize, 10..60_u64), 1..5),
        orders in prop::collection::vec(prop::collection::vec((0..5_usize, 10..90_u64), 0..6), 3)
    )| {
        let nodes = ["A", "B", "C"];
        let mut history = chat("");
        // Avoids equal times, whose order would be undefined.
        let sent: Vec<_> = sent.iter().enumerate().map(|(at, (node, ms))| (*node, ms * 10 + at as u64)).collect();
        for (id, (node, ms)) in sent.iter().enumerate() {
            history = history.sent(*ms, nodes[*node], &format!("m{id}"));
        }
        let mut told = Vec::new();
        for (process, order) in orders.iter().enumerate() {
            let mut order: Vec<_> = order.iter().enumerate().map(|(at, (id, ms))| (*id, ms * 10 + 5 + at as u64 % 5)).collect();
            order.sort_by_key(|(_, ms)| *ms);
            order.dedup_by_key(|(_, ms)| *ms);
            for (id, ms) in &order {
                history = history.got(*ms, nodes[process], &format!("m{id}"));
            }
            told.push(order);
        }
        let result = history.judge();
        // If all deliveries are unknown messages, nothing was understood.
        if told.iter().flatten().count() >= 3 && told.iter().flatten().all(|(id, _)| *id >= sent.len()) {
            prop_assert_eq!(result.verdict, Verdict::Unknown);
            return Ok(());
        }
        // A message that is not delivered everywhere is a gap or missing.
        let kind = |kind: &'static str| if kind == "gap" || kind == "missing" { "incomplete" } else { kind };
        let found = |check: &str| -> BTreeSet<&str> {
            history.judge_as(check).violations.iter().map(|violation| kind(violation.kind)).collect()
        };
        let mut expected = literally(&sent, &told);
        let weaker = [
            ("same-order", &["not-fifo", "not-causal"][..]),
            ("causal-order", &["order"]),
            ("fifo-order", &["order", "not-causal"]),
            ("any-order", &["order", "not-causal", "not-fifo"]),
        ];
        for (check, ignored) in weaker {
            let weaker: BTreeSet<&str> = expected.iter().copied().filter(|kind| !ignored.contains(kind)).collect();
            prop_assert_eq!(found(check), weaker, "{}\n{}", check, history.text());
        }
        let found = found("total-order");
        // Causally related messages in the wrong order are reported only as that, not also as a disagreement.
        let follows = found.contains("not-fifo") || found.contains("not-causal");
        if expected.contains("order") && follows && !found.contains("order") {
            expected.remove("order");
        }
        prop_assert_eq!(found, expected, "{}", history.text());
    });
}

in_both_tiers!(correct_groups_are_not_blamed, agrees_with_the_definitions);
