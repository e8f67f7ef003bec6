//! Causes that the links between nodes prove: a history in which each applies, and a similar one in which it does not.

use checks::find;
use histories::history::sent::SentWrite;
use histories::history::{History, SentWrites};

use crate::build::history;
pub use crate::build::messages::{answered, others, sent, two_writes};
use crate::build::quorum::{Said, quorum};
use crate::chat::chat;
use crate::events;
use crate::topics::topic;

/// The cause of the first violation of a kind, if the links have seen `messages`.
pub fn cause(history: History, messages: Vec<SentWrite>, violation: (&str, &str)) -> String {
    cause_with(history, SentWrites::new(messages, true), violation)
}

pub fn cause_with(history: History, sent: SentWrites, (check, kind): (&str, &str)) -> String {
    let history = History { sent: Some(sent), ..history };
    let found = find(check).unwrap().check(&history).violations;
    let is_it = |violation: &&checks::Violation| violation.kind == kind;
    found.iter().find(is_it).unwrap_or_else(|| panic!("no {kind}: {found:#?}")).cause.to_string()
}

#[test]
fn a_write_that_a_node_lacks() {
    let told = |mut messages: Vec<SentWrite>, more: Vec<SentWrite>| {
        let (new, old) = ([("k", 2, "2A")], [("k", 1, "1A")]);
        messages.extend(more);
        cause(two_writes().ends(&new, &new, &old).parse(), messages, ("convergence", "diverged"))
    };
    let first = || sent("A", "C", "2", 201);
    let never = "No message with k=2 ever came to C, which received 12 other writes.";
    assert_eq!(told(vec![], others("A", "C", 12)), never);
    assert_eq!(told(vec![], others("A", "C", 2)), "", "writes may not be recognised on this link");
    assert_eq!(told(vec![first()], vec![]), "", "a message that arrived explains nothing");
    let refused = || answered(first(), 202, "400 {\"error\":\"ts\"}");
    assert_eq!(
        told(vec![refused()], vec![]),
        "A sent k=2 to C at 0.201 s, which refused it: `400 {\"error\":\"ts\"}`."
    );
    assert_eq!(
        told(vec![answered(first(), 202, "200 {}"), refused()], vec![]),
        "",
        "what was taken once was not refused"
    );
    let failed = answered(first(), 202, "500 {}");
    assert_eq!(
        told(vec![failed], vec![]),
        "A sent k=2 to C at 0.201 s, and C answered `500 {}`.",
        "a node may fail after it has taken a write"
    );
    let raft = || answered(first(), 202, "{\"term\": 3, \"success\": false}");
    assert_eq!(
        told(vec![raft()], vec![]),
        "A sent k=2 to C at 0.201 s, which refused it: `{\"term\": 3, \"success\": false}`."
    );
    let passed_on = answered(first(), 202, "{\"method\": \"append\", \"status\": \"not_leader\"}");
    assert_eq!(told(vec![passed_on], others("A", "C", 12)), "", "it was asked to publish it, not to keep it");
    let often = || (0..5).map(|again| sent("A", "C", "2", 205 + again));
    assert_eq!(
        told([sent("B", "C", "2", 201)].into_iter().chain(often()).collect(), vec![]),
        "",
        "what became of later ones is not recorded"
    );
    let many = (0..5).map(|again| answered(sent("A", "C", "2", 201 + again), 210, "400 {}")).collect();
    assert_eq!(
        told(many, vec![]),
        "A sent k=2 to C at 0.201 s, and again after that. C refused it each of the first 5 times: `400 {}`.",
        "later ones are not recorded"
    );
    let taken =
        (0..5).map(|again| answered(sent("A", "C", "2", 201 + again), 210 + again, "200 {}")).collect();
    assert_eq!(told(taken, vec![]), "", "the others carried it again, with later writes");
    let lost = || SentWrite { lost: true, ..first() };
    let once = "A sent k=2 to C only once, and that message was lost.";
    assert_eq!(told(vec![lost()], vec![]), once);
    assert!(!told(vec![lost(), first()], vec![]).contains("lost"), "the second one arrived");
}

#[test]
fn a_node_whose_term_ran_ahead_before_the_write_came() {
    let told = |came_ms: u64| {
        let (new, old): (&[(&str, i64, &str)], _) = (&[("k", 1, "1")], &[][..]);
        let build = quorum("memory", 2, 2).does(1, "A", Said::write("k", 1, "1", ""), [100, 110]);
        let build = build
            .statuses([("leader", 1), ("follower", 3), ("follower", 1)], [200, 210])
            .settles(new, old, new);
        cause(build.parse(), vec![sent("A", "B", "1", came_ms)], ("convergence", "diverged"))
    };
    assert!(told(300).starts_with("B was in term 3 at 0.205 s"), "{}", told(300));
    assert_eq!(told(105), "", "it came before");
}

#[test]
fn a_node_that_was_emptied_after_it_had_taken_the_write() {
    let told = |answered_ms: &[u64]| {
        let build = history("memory").write_as("info", 0, "A", ("k", 1), "", [100, 200]);
        let build = build.restart("C", 400, 500).write(1, "C", ("k2", 2), "", [600, 610]);
        let (all, without) = ([("k", 1, ""), ("k2", 2, "")], [("k2", 2, "")]);
        let send = |ms: &u64| answered(sent("A", "C", "1", *ms), ms + 1, "200 {}");
        let messages = answered_ms.iter().map(send).collect();
        cause(build.ends(&all, &all, &without).parse(), messages, ("convergence", "diverged"))
    };
    let restarted = "C was restarted at 0.500 s, and has not shown k=1 since.";
    assert_eq!(told(&[210, 220, 230, 240, 250]), restarted);
    assert_eq!(told(&[210, 700]), "", "it was sent again after the restart");
}

#[test]
fn a_node_that_was_never_sent_the_winner_decides_no_tie() {
    let told = |kind: (&str, &str), messages: Vec<SentWrite>| {
        let mut build = history("disk");
        let (mut old, mut new) = (Vec::new(), Vec::new());
        for (place, key) in ["k1", "k2", "k3", "k4", "k5", "k6"].into_iter().enumerate() {
            let (tied, start) = (place < 3, 100 + 20 * place as u64);
            let (loser, winner) = (10 + place as i64, 20 + place as i64);
            let versions = if tied { ["5B", "5C"] } else { ["5B", "6C"] };
            build = build.write(1, "B", (key, loser), versions[0], [start, start + 10]).write(
                2,
                "C",
                (key, winner),
                versions[1],
                [start, start + 10],
            );
            new.push((key, winner, versions[1]));
            old.push(if tied { (key, loser, versions[0]) } else { (key, winner, versions[1]) });
        }
        cause(build.tie("higher").ends(&new, &old, &new).parse(), messages, kind)
    };
    let sent_to_b = |writes: std::ops::Range<i64>| -> Vec<SentWrite> {
        writes.map(|write| sent("C", "B", &write.to_string(), 200)).collect()
    };
    let tie = "Two writes of k1 have equal timestamps, and B does not decide a tie by origin.";
    let diverged = ("convergence", "diverged");
    assert_eq!([diverged, ("lww", "wrong-tie-winner")].map(|kind| told(kind, sent_to_b(20..26))), [tie, tie]);
    let never = "No message with k1=20 ever came to B, which received 8 other writes.";
    let others = || [sent_to_b(23..26), others("C", "B", 5)].concat();
    assert_eq!([diverged, ("lww", "lost-update")].map(|kind| told(kind, others())), [never, never]);
    // If writes are not recognised, it is not known whether they came.
    assert!(!told(diverged, Vec::new()).contains("tie"), "{}", told(diverged, Vec::new()));
}

#[test]
fn a_write_that_was_sent_during_a_fault() {
    let told = |f: &str, times: &[u64]| {
        let (new, old) = ([("k", 2, "2A")], [("k", 1, "1A")]);
        let mut build = history("disk").write(0, "A", ("k", 1), "1A", [100, 110]);
        build = build.write(0, "A", ("k", 2), "2A", [200, 210]);
        build.events.extend(events::fault(f, [190, 300], "[]", f, r#","evidence":{"links":{"A→C":{}}}"#));
        let messages = times.iter().map(|ms| sent("A", "C", "2", *ms)).collect();
        cause(build.ends(&new, &new, &old).parse(), messages, ("convergence", "diverged"))
    };
    let during = "A sent k=2 to C at 0.250 s, during \"partition 0.2–0.3 s\"";
    let once = told("partition", &[201, 250]);
    assert!(once.ends_with(&format!("{during}, and nobody sent it there again after that.")), "{once}");
    assert_eq!(told("partition", &[201, 350]), "");
    for loses_nothing in ["delay", "jitter", "pause", "throttle", "drop"] {
        assert_eq!(told(loses_nothing, &[201]), "");
    }
}

#[test]
fn a_write_that_was_acknowledged_before_it_was_replicated() {
    let told = |write_quorum: u64, messages: Vec<SentWrite>| {
        let build = quorum("disk", write_quorum, 4 - write_quorum)
            .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
            .does(1, "A", Said::write("k", 2, "2", ""), [200, 210])
            .does(2, "B", Said::strong("k", Some(1), "1"), [212, 214]);
        let end: &[(&str, i64, &str)] = &[("k", 2, "2")];
        cause(build.settles(end, end, end).parse(), messages, ("quorum", "stale-strong-read"))
    };
    let late = |ms| vec![sent("A", "B", "2", ms)];
    let alone = "A acknowledged k=2 at 0.210 s, and sent it to another node only at 0.215 s.";
    assert_eq!(told(2, late(215)), alone);
    assert!(!told(2, late(211)).contains("only at"), "B had it when it was asked");
    assert!(!told(1, late(215)).contains("only at"), "W = 1 allows that");
    let soon = |answered_ms| vec![answered(sent("A", "B", "2", 205), answered_ms, "200 {}")];
    assert!(told(2, soon(220)).contains("before any other node had answered"), "{}", told(2, soon(220)));
    assert!(!told(2, soon(207)).contains("before any"), "{}", told(2, soon(207)));
    let silent = |unclear| {
        let answers = others("A", "B", 9).into_iter().map(|sent| answered(sent, 151, "200"));
        answers.chain([SentWrite { unclear, ..sent("A", "B", "2", 205) }]).collect()
    };
    let none = "no other node had answered that it has it.";
    assert!(told(2, silent(false)).ends_with(none), "{}", told(2, silent(false)));
    assert!(!told(2, silent(true)).contains(none), "what came back may have been its answer");
    let unrecorded = [soon(220), vec![sent("A", "C", "2", 205)]].concat();
    assert!(!told(2, unrecorded).contains("before any"), "C may have answered");
    let never = || others("A", "B", 9);
    assert_eq!(told(2, never()), "A acknowledged k=2 without ever sending it to another node.");
}

#[test]
fn a_record_with_gaps_proves_no_absence() {
    let told = |is_complete: bool| {
        let log = topic().publish([10, 20], "A", "a").publish([30, 40], "A", "b").agree(&["a"]);
        let messages = [vec![sent("A", "B", "b", 45)], others("A", "B", 9)].concat();
        let history = History { sent: Some(SentWrites::new(messages, is_complete)), ..log.history() };
        find("log").unwrap().check(&history).violations[0].cause.to_string()
    };
    assert!(told(true).ends_with("sent it to another node only at 0.045 s."), "{}", told(true));
    assert_eq!(told(false), "No node ever showed b in its log.");
}

#[test]
fn a_write_that_others_had_was_not_lost_for_being_sent_late() {
    let log =
        topic().publish([10, 20], "A", "a").publish([30, 40], "A", "b").shows([60, 61], "B", &["a", "b"]);
    let told =
        cause(log.agree(&["a"]).history(), vec![sent("A", "B", "b", 45)], ("log", "lost-acknowledged"));
    assert_eq!(told, "B still had b at 0.061 s, and removed it without a restart.");
}

#[test]
fn a_strong_read_that_asked_nobody() {
    let told = |read_quorum: u64, sent_ms: &[f64]| {
        let build = quorum("disk", 4 - read_quorum, read_quorum)
            .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
            .does(1, "A", Said::write("k", 2, "2", ""), [200, 210])
            .does(2, "B", Said::strong("k", Some(1), "1"), [300, 310]);
        let end: &[(&str, i64, &str)] = &[("k", 2, "2")];
        let rows: String = sent_ms.iter().map(|ms| format!("B,A,tcp,90,{ms:.3},{ms:.3}\n")).collect();
        let sent = SentWrites::new([answered(sent("A", "C", "2", 203), 204, "200 {}")], true);
        let sent = sent.with_times(format!("from,to,kind,bytes,sent_ms,received_ms\n{rows}").as_bytes());
        let history = History { sent: sent.ok(), ..build.settles(end, end, end).parse() };
        let found = find("quorum").unwrap().check(&history).violations;
        found.iter().find(|violation| violation.kind == "stale-strong-read").unwrap().cause.to_string()
    };
    let others = [10.0, 20.0, 150.0, 299.5, 310.5];
    let alone = "B answered the read without asking another node: it sent none of them anything meanwhile.";
    assert_eq!(told(2, &others), alone);
    assert!(!told(2, &[&others[..], &[305.0]].concat()).contains("without asking"), "it may have asked then");
    assert!(!told(1, &others).contains("without asking"), "R = 1 allows that");
    assert!(!told(2, &[10.0]).contains("without asking"), "messages between them may not be seen");
}

#[test]
fn a_read_that_ignored_an_answer() {
    let told = |ms: u64| {
        let build = quorum("disk", 2, 2)
            .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
            .does(1, "A", Said::write("k", 2, "2", ""), [200, 210])
            .does(2, "B", Said::strong("k", Some(1), "1"), [300, 310]);
        let end: &[(&str, i64, &str)] = &[("k", 2, "2")];
        let replicated = answered(sent("A", "C", "2", 203), 204, "200 {}");
        let messages = vec![replicated, sent("C", "B", "2", ms)];
        cause(build.settles(end, end, end).parse(), messages, ("quorum", "stale-strong-read"))
    };
    assert_eq!(told(305), "C had sent k=2 to B at 0.305 s, before B answered.");
    assert!(!told(315).contains("C had sent"), "{}", told(315));
}

#[test]
fn the_node_that_took_the_winner_of_a_tie_lacks_it() {
    let build = history("disk")
        .write(1, "B", ("k", 1), "5B", [100, 110])
        .write(2, "C", ("k", 2), "5C", [100, 110])
        .tie("higher")
        .ends(&[("k", 2, "5C")], &[("k", 1, "5B")], &[("k", 1, "5B")]);
    let messages = [vec![sent("C", "A", "2", 111), sent("B", "C", "1", 115)], others("C", "B", 9)].concat();
    // B's never receiving it is a consequence.
    let tie = "Two writes of k have equal timestamps, and C does not decide a tie by origin.";
    assert_eq!(cause(build.parse(), messages, ("convergence", "diverged")), tie);
}

#[test]
fn one_key_with_several_writes_is_no_pattern() {
    let build = history("disk")
        .write(1, "B", ("k1", 1), "3B", [100, 110])
        .write(2, "A", ("k1", 11), "5A", [200, 210])
        .write(2, "A", ("k2", 12), "6A", [220, 230])
        .write(2, "A", ("k1", 13), "7A", [240, 250]);
    let (old, new) = ([("k1", 1, "3B"), ("k2", 12, "6A")], [("k1", 13, "7A"), ("k2", 12, "6A")]);
    let told = cause(
        build.ends(&old, &new, &new).parse(),
        vec![sent("B", "A", "1", 300)],
        ("convergence", "diverged"),
    );
    let once =
        "B sent A the older 1 at 0.300 s, 50 ms after A had acknowledged 13, and A holds it in the end.";
    assert_eq!(told, once);
}

#[test]
fn a_node_that_shows_its_own_writes_late() {
    let told = |shown_later: bool| {
        let mut build = history("disk");
        let mut end = Vec::new();
        for (round, key) in ["k0", "k1", "k2", "k3"].into_iter().enumerate() {
            let (old, new, start) = (1 + 2 * round as i64, 2 + 2 * round as i64, 100 + 100 * round as u64);
            let shown = [format!("{old}A"), format!("{new}A")];
            build = build
                .write(0, "A", (key, old), &shown[0], [start, start + 10])
                .write(0, "A", (key, new), &shown[1], [start + 20, start + 30])
                .read(0, "A", (key, Some(old)), &shown[0], [start + 40, start + 45]);
            // The last one is never shown, so that only the others explain it.
            let is_shown = shown_later && round < 3;
            if is_shown {
                build = build.read(0, "A", (key, Some(new)), &shown[1], [start + 70, start + 75]);
            }
            let [old_version, new_version] = shown;
            end.push(if is_shown { (key, new, new_version) } else { (key, old, old_version) });
        }
        let end: Vec<_> = end.iter().map(|(key, value, version)| (*key, *value, version.as_str())).collect();
        let found = build.agree(&end).judge("read-your-writes").violations;
        found.into_iter().map(|violation| violation.cause.to_string()).collect::<Vec<_>>()
    };
    let late = "A shows its own writes late: 3 times it answered without one that it had acknowledged up to 15 ms \
                before, and showed it later.";
    assert!(told(true).iter().any(|cause| cause == late), "{:#?}", told(true));
    assert!(!told(false).iter().any(|cause| cause.contains("late")), "{:#?}", told(false));
}

#[test]
fn messages_of_chats_and_logs() {
    let duplicate = |times: u64| {
        let messages = (0..times).map(|again| sent("A", "C", "a", 12 + again)).collect();
        let chat = chat("").sent(10, "A", "a").all_got(20, &["a"]).got(30, "C", "a");
        cause(chat.history(), messages, ("total-order", "duplicate"))
    };
    assert_eq!([duplicate(1), duplicate(2)], ["", "A sent a to C 2 times."]);
    // C delivers b once.
    let other = |times: u64| {
        let messages =
            [("a", 2), ("b", times)].map(|(write, times)| vec![sent("A", "C", write, 12); times as usize]);
        let chat = chat("").sent(10, "A", "a").sent(11, "A", "b").all_got(20, &["a", "b"]).got(30, "C", "a");
        cause(chat.history(), messages.concat(), ("total-order", "duplicate"))
    };
    assert_eq!([other(1), other(2)], ["A sent a to C 2 times.", ""]);
    let missing = |messages| {
        let chat = chat("").sent(10, "A", "a").sent(11, "A", "b").all_got(20, &["a"]);
        let chat = chat.got(30, "A", "b").got(30, "B", "b");
        cause(chat.history(), messages, ("total-order", "missing"))
    };
    assert_eq!(
        missing(others("A", "C", 7)),
        "No message with b ever came to C, which received 7 other writes."
    );
    assert_eq!(missing(Vec::new()), "");
    // B delivers b before a, which it was sent at this time.
    let late = |ms: u64| {
        let chat = chat("").sent(10, "A", "a").sent(11, "A", "b").got(20, "B", "b").got(21, "B", "a");
        cause(
            chat.got(20, "A", "a").got(21, "A", "b").history(),
            vec![sent("A", "B", "a", ms)],
            ("total-order", "not-fifo"),
        )
    };
    assert_eq!(late(15), "A had sent a to B at 0.015 s, before B delivered b.");
    assert_eq!(late(25), "A sent a to B only at 0.025 s, after B had delivered b.");
    // The first datagram with it was lost.
    let lost = |f: &str| {
        let chat = chat("").sent(10, "A", "a").sent(11, "A", "b").got(20, "B", "b").got(26, "B", "a");
        let chat = chat.got(20, "A", "a").got(21, "A", "b").links("delay", "A", 4, 30).links(f, "A", 5, 30);
        let messages = vec![SentWrite { lost: true, ..sent("A", "B", "a", 12) }, sent("A", "B", "a", 25)];
        cause(chat.history(), messages, ("total-order", "not-fifo"))
    };
    let lost_during = "A's first message with a to B, at 0.012 s, was lost, during \"drop A 0.0–0.0 s\". The first to arrive was \
                       sent only at 0.025 s, after B had delivered b.";
    assert_eq!(lost("drop"), lost_during);
    assert_eq!(lost("duplicate"), lost_during.replace(", during \"drop A 0.0–0.0 s\"", ""));
    let lost = |ms: u64| {
        let log = topic().publish([10, 20], "A", "a").publish([30, 40], "A", "b").agree(&["a"]);
        cause(log.history(), vec![sent("A", "B", "b", ms)], ("log", "lost-acknowledged"))
    };
    assert_eq!(lost(45), "A acknowledged b at 0.040 s, and sent it to another node only at 0.045 s.");
    assert_eq!(lost(35), "No node ever showed b in its log.");
}

#[test]
fn an_answer_that_names_a_message_does_not_bring_it() {
    let told = |before: Vec<SentWrite>| {
        let log = topic().publish([10, 20], "A", "a").publish([30, 40], "C", "b");
        let messages =
            [before, vec![SentWrite { lost: true, ..sent("A", "C", "b", 35) }], others("A", "C", 9)].concat();
        cause(log.ends(&["a", "b"], &["a", "b"], &["a"]).history(), messages, ("log", "diverged"))
    };
    let lacks = "C lacks 1 of the 2 messages in A's log.";
    let brought = format!("{lacks} A sent b to C only once, and that message was lost.");
    assert_eq!(told(vec![]), brought);
    assert_eq!(told(vec![sent("C", "A", "b", 32)]), lacks, "C had sent it to A");
    let lost = SentWrite { lost: true, ..sent("C", "A", "b", 32) };
    assert_eq!(told(vec![lost]), brought, "A cannot have answered that");
}

#[test]
fn entries_that_a_node_lost_when_it_was_restarted() {
    let told = |shown: &[(u64, &[&str])], times: &[u64]| {
        let log = topic().publish([10, 20], "A", "a").publish([30, 40], "A", "b").killed("C", 100, 200);
        let log = shown.iter().fold(log, |log, (ms, values)| log.shows([*ms, ms + 1], "C", values));
        let messages = times.iter().map(|ms| sent("A", "C", "b", *ms)).collect();
        let told = cause(log.ends(&["a", "b"], &["a", "b"], &["a"]).history(), messages, ("log", "diverged"));
        told.strip_prefix("C lacks 1 of the 2 messages in A's log.").unwrap().trim().to_owned()
    };
    assert_eq!(
        told(&[(60, &["a", "b"])], &[35]),
        "C still had b at 0.061 s, but not after it was restarted."
    );
    assert_eq!(told(&[], &[35]), "A sent b to C at 0.035 s, before C was restarted at 0.200 s.");
    assert_eq!(told(&[(60, &["a"])], &[35]), "", "it had not taken it before the restart");
    assert_eq!(told(&[], &[35, 300]), "", "it was sent again");
}

#[test]
fn deletes_that_never_reach_another_node() {
    let told = |deleted: usize| {
        let mut build = history("disk");
        let keys = ["k0", "k1", "k2", "k3", "k4", "k5"];
        for (place, key) in keys.into_iter().enumerate() {
            let start = 100 + 50 * place as u64;
            build =
                build.write(0, "A", (key, place as i64), &format!("{}A", 10 + place), [start, start + 10]);
            if place < deleted {
                let head = format!(r#""process":0,"f":"delete","key":"{key}","node":"A""#);
                build.events.push((start + 20, format!(r#"{head},"type":"invoke""#)));
                build.events.push((start + 30, format!(r#"{head},"type":"ok""#)));
                // There is no such key any more.
                build.events.push((start + 35, format!(r#"{head},"type":"invoke""#)));
                build.events.push((start + 40, format!(r#"{head},"type":"fail""#)));
            }
        }
        let versions: Vec<String> = (0..keys.len()).map(|place| format!("{}A", 10 + place)).collect();
        let held: Vec<_> =
            (0..keys.len()).map(|place| (keys[place], place as i64, versions[place].as_str())).collect();
        let history = build.ends(&held[deleted..], &held, &held).parse();
        cause(history, Vec::new(), ("convergence", "diverged"))
    };
    assert!(
        told(6).ends_with("still holds 6 of the 6 keys that were deleted at A and not written again."),
        "{}",
        told(6)
    );
    assert!(told(3).ends_with("still holds 3 of the 3 keys that were deleted at A and not written again."));
    assert_eq!(told(1), "");
}

#[test]
fn a_node_that_has_stopped_sending() {
    let told = |silent_from: u64, restarted: bool| {
        let mut build = history("disk");
        let keys = ["k0", "k1", "k2", "k3", "k4", "k5", "k6", "k7", "k8", "k9"];
        let (mut here, mut there, mut messages) = (Vec::new(), Vec::new(), others("B", "C", 9));
        for (place, key) in (0..).zip(keys) {
            let (value, start) = (10 + place as i64, 100 + 100 * place);
            build = build.write(0, "A", (key, value), "", [start, start + 10]);
            here.push((key, value, ""));
            if place < silent_from {
                messages.push(sent("A", "C", &value.to_string(), start + 11));
                there.push((key, value, ""));
            }
        }
        let build = if restarted { build.restart("A", 330, 350) } else { build };
        cause(build.ends(&here, &there, &there).parse(), messages, ("convergence", "diverged"))
    };
    let none = "any of the 7 writes that it took.";
    assert_eq!(told(3, false), format!("Since 0.310 s A has sent no other node {none}"));
    assert!(
        told(3, true)
            .ends_with(&format!("A was restarted at 0.350 s. Since then it has sent no other node {none}"))
    );
    assert!(!told(8, false).contains("Since"), "two writes are too few");
}

#[test]
fn a_clock_that_goes_back_to_what_it_receives() {
    let told = |messages: Vec<SentWrite>| {
        let build = history("disk")
            .write(0, "A", ("k", 1), "9A", [100, 110])
            .write(1, "B", ("j", 2), "5B", [100, 110])
            .write(0, "A", ("k", 3), "7A", [200, 210]);
        cause(build.agree(&[("k", 1, "9A"), ("j", 2, "5B")]).parse(), messages, ("lww", "lost-update"))
    };
    let back = "A's clock goes back without a restart: it gave ts 9, and later ts 7.";
    let received = |ms: u64| vec![answered(sent("B", "A", "2", ms), ms + 1, "200")];
    assert_eq!(told(received(150)), format!("{back} In between it had received ts 5 from B."));
    assert_eq!(told(vec![answered(sent("B", "A", "2", 150), 151, "409")]), back, "it refused it");
    assert_eq!(told(received(90)), back, "it came before");
    assert_eq!(told(received(205)), back, "it may have come after");
}

/// Of the nodes that lack a write, the cause is about one that no fault excuses.
#[test]
fn a_node_that_was_down_is_not_the_one_to_explain() {
    let (new, old) = ([("k", 2, "2A")], [("k", 1, "1A")]);
    let build = two_writes().restart("B", 190, 400).ends(&new, &old, &old);
    let told = cause(build.parse(), others("A", "C", 9), ("convergence", "diverged"));
    assert_eq!(told, "No message with k=2 ever came to C, which received 9 other writes.");
}

#[test]
fn an_entry_that_was_confirmed_but_never_shown() {
    let told = |answer: &str| {
        let topic = topic().publish([10, 20], "A", "a").publish_as("info", [21, 25], "A", "b");
        let topic = topic.publish([30, 40], "A", "b");
        let earlier = answered(sent("A", "C", "b", 22), 23, "200 timeout");
        let messages = vec![
            earlier,
            answered(sent("A", "B", "b", 31), 32, answer),
            answered(sent("A", "C", "b", 31), 45, "200 late"),
        ];
        cause(topic.agree(&["a"]).history(), messages, ("log", "lost-acknowledged"))
    };
    let never = "No node ever showed b in its log.";
    assert_eq!(told("200 {}"), never);
    assert_eq!(told("400 {}"), never);
}
