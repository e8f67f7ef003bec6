//! `log` where an answer shows part of a log, or the newest entry first.

use checks::{CheckResult, Verdict};

use crate::topics::{Topic, topic};

/// How nodes answer: the entries shown of a log.
type View = fn(&[String]) -> Vec<String>;

/// Messages published one after another at A, with the log read at a node in turn after each, and by all in the end.
/// `in_log` removes what the log loses.
fn run(messages: usize, view: View, in_log: impl Fn(usize, &mut Vec<String>)) -> Topic {
    let mut history = topic();
    let mut log = Vec::new();
    for (number, node) in (0..messages).zip(["A", "B", "C"].into_iter().cycle()) {
        let ms = 10 + 10 * number as u64;
        let value = format!("m{number}");
        history = history.publish([ms, ms + 1], "A", &value);
        log.push(value);
        in_log(number, &mut log);
        history = shows(history, [ms + 2, ms + 3], node, &view(&log));
    }
    ["A", "B", "C"]
        .into_iter()
        .fold(history, |history, node| shows(history, [11_000, 11_001], node, &view(&log)))
}

fn shows(history: Topic, times: [u64; 2], node: &str, entries: &[String]) -> Topic {
    let entries: Vec<&str> = entries.iter().map(|entry| &**entry).collect();
    history.shows(times, node, &entries)
}

fn kinds(result: &CheckResult) -> Vec<&'static str> {
    result.violations.iter().map(|violation| violation.kind).collect()
}

const FIRST: View = |log| log[..log.len().min(20)].to_vec();
const LAST: View = |log| log[log.len().saturating_sub(20)..].to_vec();
const NEWEST: View = |log| log[log.len().saturating_sub(1)..].to_vec();
const ALL: View = <[String]>::to_vec;

#[test]
fn a_page_proves_nothing_about_the_rest_of_the_log() {
    let complete = |_: usize, _: &mut Vec<String>| ();
    for (view, most) in [(FIRST, 20), (LAST, 20), (NEWEST, 1)] {
        let result = run(60, view, complete).judge();
        assert_eq!(result.verdict, Verdict::Unknown, "{result:#?}");
        let reason = result.reason.unwrap();
        assert!(reason.contains(&format!("limited to {most} entries")), "{reason}");
        assert_eq!(run(most, view, complete).judge().verdict, Verdict::Valid);
    }
    // The last nodes to answer may show later entries.
    let shown = |from: usize| (from..from + 20).map(|number| format!("m{number}")).collect::<Vec<_>>();
    let late = run(60, LAST, complete).publish_as("info", [700, 720], "A", "m60");
    let result = shows(late, [11_005, 11_006], "C", &shown(41)).judge();
    assert_eq!(result.verdict, Verdict::Unknown, "{result:#?}");
    // The log was read in the end alone.
    let published = (1..28).fold(topic(), |topic, number| {
        topic.publish([10 * number, 10 * number + 1], "A", &format!("m{number}"))
    });
    let nodes = ["A", "B", "C"].into_iter();
    let read = nodes.fold(published, |topic, node| shows(topic, [11_000, 11_001], node, &shown(8)));
    assert_eq!(read.judge().verdict, Verdict::Unknown);
}

#[test]
fn a_page_proves_losses_inside_it() {
    let without =
        |lost: &'static str| move |_: usize, log: &mut Vec<String>| log.retain(|value| value != lost);
    let found = |topic: Topic| kinds(&topic.judge());
    assert_eq!(found(run(60, FIRST, without("m7"))), ["lost-acknowledged"]);
    assert_eq!(found(run(60, LAST, without("m50"))), ["lost-acknowledged"]);
    // It was shown before it was lost.
    let later = |number: usize, log: &mut Vec<String>| log.retain(|value| number < 55 || value != "m50");
    assert!(found(run(60, LAST, later)).contains(&"vanished"));
    // One node lacks an entry, or all that came later.
    let shown = |numbers: &mut dyn Iterator<Item = usize>| {
        numbers.map(|number| format!("m{number}")).collect::<Vec<_>>()
    };
    for behind in [shown(&mut (39..60).filter(|number| *number != 50)), shown(&mut (10..30))] {
        let topic = shows(run(60, LAST, |_, _| ()), [11_005, 11_006], "C", &behind);
        assert!(found(topic).contains(&"diverged"), "{behind:?}");
    }
}

/// A node that lost the first of 33 entries answers like one that shows the last 32.
#[test]
fn a_lost_beginning_that_may_be_a_page_is_unknown() {
    let numbers =
        |range: std::ops::Range<usize>| range.map(|number| format!("m{number}")).collect::<Vec<_>>();
    let early = run(31, ALL, |_, _| ());
    let grown = early.publish_as("info", [900, 920], "A", "m31").publish_as("info", [900, 920], "A", "m32");
    let grown = shows(grown, [11_003, 11_004], "A", &numbers(0..32));
    let result = shows(grown, [11_005, 11_006], "C", &numbers(1..33)).judge();
    assert_eq!(result.verdict, Verdict::Unknown, "{result:#?}");
}

/// A page may have as many entries as a log that has stopped growing. Its subscribers tell which one it is.
#[test]
fn a_log_that_stopped_growing_at_a_round_length_is_no_page() {
    let stopped = |sent: usize| {
        let published =
            run(60, |log| log[..log.len().min(50)].to_vec(), |_, _| ()).subscribes([2, 3], "B", 99);
        (0..sent).fold(published, |history, number| {
            history.sends(12 + 10 * number as u64, "B", 99, &format!("m{number}"))
        })
    };
    let result = stopped(60).judge();
    assert_eq!(result.verdict, Verdict::Unknown, "{result:#?}");
    let result = stopped(50).judge();
    assert_eq!((result.violations_total, kinds(&result)[0]), (10, "lost-acknowledged"), "{result:#?}");
    // Neither a subscriber that had left, nor one whose node was restarted, was owed them.
    for gone in [stopped(50).unsubscribed(505, "B", 99), stopped(50).killed("B", 505, 600)] {
        assert_eq!(gone.judge().verdict, Verdict::Unknown);
    }
}

/// Equal lengths alone are no limit: the logs of correct nodes are always equally long in the end.
#[test]
fn a_log_that_loses_its_beginning_or_end_is_no_page() {
    let cases: [fn(usize, &mut Vec<String>); 4] = [
        // Lost at once: the log has one length for as long as nothing is published.
        |number, log| {
            if number == 58 {
                log.drain(..5);
            }
        },
        |number, log| {
            if number == 58 {
                log.truncate(50)
            }
        },
        |number, log| {
            if number == 59 {
                log.truncate(57)
            }
        },
        // Nothing was kept from the beginning.
        |number, log| {
            if number < 3 {
                log.clear()
            }
        },
    ];
    for (at, case) in cases.into_iter().enumerate() {
        let result = run(60, ALL, case).judge();
        assert!(kinds(&result).contains(&"lost-acknowledged"), "{at}: {result:#?}");
    }
}

/// The log with the newest entry first.
const REVERSED: View = |log| log.iter().rev().cloned().collect();

#[test]
fn a_log_may_show_its_newest_entry_first() {
    let result = run(60, REVERSED, |_, _| ()).judge();
    assert_eq!(result.verdict, Verdict::Valid, "{result:#?}");
    let lost = run(60, REVERSED, |_, log| log.retain(|value| value != "m7"));
    assert_eq!(kinds(&lost.judge()), ["lost-acknowledged"]);
    // Two messages are swapped, at all nodes.
    let swap = |number: usize, log: &mut Vec<String>| {
        if number == 30 {
            log.swap(3, 5);
        }
    };
    for view in [ALL, REVERSED] {
        assert!(kinds(&run(60, view, swap).judge()).contains(&"reordered"));
    }
    // One node has another order than the others.
    let log: Vec<String> = (0..60).map(|number| format!("m{number}")).collect();
    let turned = shows(run(60, ALL, |_, _| ()), [11_005, 11_006], "C", &REVERSED(&log));
    assert!(kinds(&turned.judge()).contains(&"diverged"));
}

#[test]
fn offsets_decide_which_entry_is_first() {
    let told = |offsets: [u64; 2]| {
        let log = topic().publish([10, 20], "A", "a").publish([30, 40], "A", "b");
        let shown =
            format!(r#"[{{"value":"b","offset":{}}},{{"value":"a","offset":{}}}]"#, offsets[0], offsets[1]);
        let nodes = ["A", "B", "C"].into_iter();
        let log =
            nodes.fold(log, |log, node| log.op([11_000, 11_001], "ok", "history", node, "null", &shown));
        kinds(&log.judge())
    };
    assert_eq!(told([1, 0]), [""; 0]);
    assert_eq!(told([0, 1]), ["reordered"]);
}
