//! Messages that a log acknowledged before another node can have confirmed them.

use checks::{Verdict, Violation, find};
use histories::history::sent::SentWrite;
use histories::history::{History, SentWrites};
use proptest::prelude::*;

use crate::causes::sent::{answered, sent};
use crate::tiers::{Size, in_both_tiers, seeded};
use crate::topics::{Topic, topic};

const NODES: [&str; 3] = ["A", "B", "C"];

/// Sender, receiver and time, ms.
type Transfer = (&'static str, &'static str, u64);

/// A is given m at 100 ms and acknowledges it at 110 ms. C is paused later.
fn published() -> Topic {
    [(500, "begin"), (600, "end")].into_iter().fold(
        topic().publish([100, 110], "A", "m"),
        |log, (ms, edge)| {
            let fault = format!(
                r#"{{"fault":1,"edge":"{edge}","target":["C"],"label":"pause C","took_effect":true}}"#
            );
            log.nemesis(ms, "pause", None, &fault)
        },
    )
}

fn recorded(log: Topic, transfers: &[Transfer], messages: Vec<SentWrite>) -> History {
    let rows: String =
        transfers.iter().map(|(from, to, ms)| format!("{from},{to},tcp,9,{ms}.5,{ms}.5\n")).collect();
    let sent = SentWrites::new(messages, true).with_times(rows.as_bytes()).unwrap();
    let mut history = History { sent: Some(sent), ..log.history() };
    history.contract.elect_within_ms = Some(5_000);
    history
}

fn violations(history: &History) -> Vec<Violation> {
    find("log").unwrap().check(history).violations
}

/// B's answer to an earlier request comes in time, the one to m too late.
fn too_early(log: Topic) -> History {
    let transfers = [("A", "B", 98), ("B", "A", 103), ("A", "B", 104), ("B", "A", 115)];
    recorded(log, &transfers, vec![answered(sent("A", "B", "m", 104), 115, "ok")])
}

#[test]
fn an_answer_to_an_earlier_request_confirms_nothing() {
    let found = violations(&too_early(published().agree(&["m"])));
    assert_eq!(found.iter().map(|found| found.kind).collect::<Vec<_>>(), ["unreplicated"]);
    assert_eq!(
        &*found[0].cause,
        "A sent m to B at 0.104 s, and did not wait for the answer: it acknowledged at 0.110 s, and B answered at 0.115 s."
    );
    let late = recorded(published().agree(&["m"]), &[("A", "B", 120)], vec![sent("A", "B", "m", 120)]);
    assert_eq!(
        &*violations(&late)[0].cause,
        "A acknowledged m at 0.110 s, and sent it to another node only at 0.120 s."
    );
}

#[test]
fn a_write_quorum_promises_copies_without_elections_too() {
    let mut history = too_early(published().agree(&["m"]));
    (history.contract.elect_within_ms, history.contract.write_quorum) = (None, Some(2));
    let story = &violations(&history)[0].story;
    assert!(story.ends_with("`write-quorum` promises 2 copies of an acknowledged message."), "{story}");
}

#[test]
fn a_loss_is_told_instead() {
    let found = violations(&too_early(published().agree(&[])));
    assert_eq!(found.iter().map(|found| found.kind).collect::<Vec<_>>(), ["lost-acknowledged"]);
}

#[test]
fn nothing_is_blamed_that_was_not_promised_or_cannot_be_seen() {
    type Change = fn(&mut History);
    let changes: [(&str, Change); 7] = [
        ("no elections", |history| history.contract.elect_within_ms = None),
        ("one copy is enough", |history| history.contract.write_quorum = Some(1)),
        ("shared folders", |history| history.contract.shares = true),
        ("two nodes", |history| history.contract.nodes.truncate(2)),
        ("no faults", |history| history.faults.clear()),
        ("past the links", |history| history.bypasses.push(("A".into(), "C".into(), 1))),
        ("transfers unknown", |history| {
            history.sent = Some(SentWrites::new([answered(sent("A", "B", "m", 104), 115, "ok")], true));
        }),
    ];
    for (what, change) in changes {
        let mut history = too_early(published().agree(&["m"]));
        change(&mut history);
        assert_eq!(violations(&history), [], "{what}");
    }
    let again = too_early(published().publish_as("info", [20, 90], "B", "m").agree(&["m"]));
    assert_eq!(violations(&again), [], "an earlier request may have replicated it");
    let closed = recorded(published().agree(&["m"]), &[("A", "B", 104)], vec![sent("A", "B", "m", 104)]);
    assert_eq!(violations(&closed), [], "B may have replied by closing the connection");
    let elsewhere = recorded(published().agree(&["m"]), &[("A", "B", 200)], vec![]);
    assert_eq!(violations(&elsewhere), [], "it may be replicated in another way");
}

#[test]
fn a_valid_verdict_says_if_it_could_not_look() {
    let caveat = |history: &History| {
        let result = find("log").unwrap().check(history);
        assert_eq!(result.verdict, Verdict::Valid);
        result.reason.unwrap_or_default()
    };
    let in_time = [("A", "B", 102), ("B", "A", 105)];
    let messages = vec![answered(sent("A", "B", "m", 102), 105, "ok")];
    assert_eq!(caveat(&recorded(published().agree(&["m"]), &in_time, messages.clone())), "");
    let mut history = History { sent: None, ..too_early(published().agree(&["m"])) };
    assert!(
        caveat(&history).contains("was not checked: sent.jsonl and messages.csv of the run are not beside")
    );
    history.sent = Some(SentWrites::new(messages, true));
    assert!(caveat(&history).contains("was not checked: messages.csv is missing"));
    history.contract.elect_within_ms = None;
    assert_eq!(caveat(&history), "", "nothing was promised");
}

/// Follows all that nodes can know, in order of time; transfers of one millisecond may be in any order.
fn can_be_confirmed(transfers: &[Transfer]) -> bool {
    let mut informed = vec!["A"];
    (100..110).any(|now| {
        let at_once = || transfers.iter().filter(move |(.., ms)| *ms == now);
        for _ in NODES {
            let told: Vec<&str> =
                at_once().filter(|(from, ..)| informed.contains(from)).map(|(_, to, _)| *to).collect();
            informed.extend(told);
        }
        at_once().any(|(from, to, _)| *to == "A" && informed.contains(from))
    })
}

fn it_is_reported_exactly_if_no_reply_can_have_come(size: Size) {
    proptest!(seeded(size.pick(200, 2_000)), |(random in prop::collection::vec((0..3_usize, 1..3_usize, 96..114_u64), 0..14))| {
        let transfers: Vec<Transfer> = random.iter().map(|(from, step, ms)| (NODES[*from], NODES[(from + step) % 3], *ms)).collect();
        let history = recorded(published().agree(&["m"]), &transfers, vec![answered(sent("A", "B", "m", 120), 125, "ok")]);
        prop_assert_eq!(violations(&history).is_empty(), can_be_confirmed(&transfers));
    });
}

#[test]
fn of_many_lost_messages_the_first_is_told() {
    let log =
        (0..50).fold(topic(), |log, at| log.publish([10 + 2 * at, 11 + 2 * at], "A", &format!("m{at}")));
    assert!(log.agree(&[]).judge().violations[0].story.starts_with("A acknowledged m0 at"));
}

in_both_tiers!(it_is_reported_exactly_if_no_reply_can_have_come);
