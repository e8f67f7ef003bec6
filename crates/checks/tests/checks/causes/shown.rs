//! Causes that the answers of nodes prove: a history in which each applies, and a similar one in which it does not.

use crate::build::history;
use crate::causes::sent::{cause as cause_if_sent, sent, two_writes};
use crate::causes::stores::cause;

#[test]
fn a_clock_that_stays_below_what_it_received() {
    let told = |ts: &str, restarted: bool| {
        let build = history("disk")
            .write(0, "A", ("k", 1), "41A", [100, 110])
            .read(1, "B", ("k", Some(1)), "41A", [200, 210])
            .write(2, "B", ("j", 2), ts, [300, 310])
            .agree(&[("k", 1, "41A"), ("j", 2, ts)]);
        let build = if restarted { build.restart("B", 220, 250) } else { build };
        build.judge("lww").violations.first().map(|violation| violation.cause.to_string())
    };
    assert_eq!(told("41B", false).unwrap(), "B's clock did not go above ts 41, which it had received.");
    assert_eq!(
        told("3B", false).unwrap(),
        "B had received ts 41, and gave ts 3: it did not advance its clock for that write."
    );
    assert_eq!(told("42B", false), None);
    assert_eq!(told("41B", true), None, "the restart may have taken what it had received");
}

#[test]
fn a_clock_that_gives_one_timestamp_twice() {
    let told = |second_ms: u64| {
        let build = history("disk")
            .write(0, "A", ("k1", 1), "7A", [100, 110])
            .write(1, "A", ("k2", 2), "7A", [second_ms, second_ms + 10])
            .agree(&[("k1", 1, "7A"), ("k2", 2, "7A")]);
        cause(&build, "lww", "two-values-one-version")
    };
    assert_eq!(told(200), "A's clock did not advance between k1=1 and k2=2.");
    assert_eq!(
        told(105),
        "A took k1=1 and k2=2 at the same time, and its clock did not advance between them."
    );
}

#[test]
fn nodes_that_agree_late_may_have_lost_something() {
    let told = |last: (&str, i64, &str)| {
        let mut build = two_writes();
        build.contract = build
            .contract
            .replace(r#""settle_within_ms":500"#, r#""settle_within_ms":100,"settle_promised":true"#);
        let settled = r#"{"how":"agreed","missing":0,"took_ms":400,"unchanged_ms":0,"starved_ms":0}"#;
        let build = build
            .event(1001, "phase", None, "\"settle\"")
            .snapshot("A", &[("k", 2, "2A")], [1200, 1210])
            .snapshot("B", &[("k", 1, "1A")], [1220, 1230])
            .snapshot("C", &[("k", 1, "1A")], [1240, 1250])
            .snapshot("A", &[last], [1400, 1410])
            .snapshot("B", &[last], [1420, 1430])
            .snapshot("C", &[last], [1440, 1450])
            .event(1460, "settled", None, settled)
            .event(1501, "phase", None, "\"done\"");
        cause(&build, "convergence", "late")
    };
    assert_eq!(told(("k", 2, "2A")), "Nothing is lost: what was missing came too late.");
    assert_eq!(told(("k", 1, "1A")), "", "they agreed because A lost it");
}

#[test]
fn a_node_that_began_with_nothing_after_a_restart() {
    let forgot = |held: &[(&str, i64, &str)]| {
        let build = history("disk")
            .write(0, "A", ("k", 1), "1A", [100, 110])
            .write(0, "A", ("j", 2), "2A", [120, 130])
            .restart("A", 200, 300)
            .snapshot("A", held, [350, 360])
            .read(1, "A", ("k", None), "", [370, 380])
            .agree(&[("k", 1, "1A"), ("j", 2, "2A")]);
        cause(&build, "durability", "forgotten")
    };
    let empty = "A had nothing at all when it was started again: its first state, at 0.360 s, was empty.";
    assert_eq!(forgot(&[]), empty);
    assert!(!forgot(&[("j", 2, "2A")]).contains("nothing at all"));
    // It lost `last`, which it had acknowledged after it had been restarted once already.
    let lost = |first: &[(&str, i64, &str)], second: &[(&str, i64, &str)]| {
        let build = history("disk")
            .write(0, "A", ("k", 1), "1A", [100, 110])
            .restart("A", 200, 300)
            .snapshot("A", first, [350, 360])
            .write(0, "A", ("last", 2), "3A", [400, 410])
            .restart("A", 500, 600)
            .snapshot("A", second, [650, 660])
            .agree(&[("k", 1, "1A")]);
        cause(&build, "durability", "lost-acknowledged")
    };
    let kept = [("k", 1, "1A")];
    assert_eq!(lost(&kept, &[]), empty.replace("0.360", "0.660"));
    assert!(!lost(&[], &kept).contains("nothing at all"), "that was before it took the write");
}

#[test]
fn a_delete_that_did_not_come_to_a_node() {
    let delete = |key: &str, ms: u64| {
        let head = format!(r#""process":0,"f":"delete","key":"{key}","node":"A""#);
        [(ms, format!(r#"{head},"type":"invoke""#)), (ms + 10, format!(r#"{head},"type":"ok""#))]
    };
    let told = |down: [u64; 2]| {
        let mut build =
            history("disk").write(0, "A", ("k", 1), "", [50, 60]).write(2, "A", ("j", 2), "", [50, 60]);
        build.events.extend(delete("j", 200));
        build.events.extend(delete("k", 400));
        let build =
            build.read(1, "B", ("j", Some(2)), "", [100, 110]).read(1, "B", ("j", None), "", [300, 310]);
        cause(
            &build.restart("B", down[0], down[1]).ends(&[], &[("k", 1, "")], &[]),
            "convergence",
            "diverged",
        )
    };
    assert_eq!(
        told([350, 700]),
        "B was down when A took the delete of k, and was never seen without k since."
    );
    assert!(!told([320, 380]).contains("never seen without k since"), "it was up again");
}

#[test]
fn a_read_without_a_write_after_a_restart() {
    let told = |down: [u64; 2]| {
        let build = history("disk").restart("A", down[0], down[1]).write(0, "A", ("k", 1), "5A", [100, 110]);
        let build = build.read(0, "A", ("k", None), "", [400, 410]).agree(&[("k", 1, "5A")]);
        cause(&build, "read-your-writes", "read-your-writes")
    };
    assert_eq!(told([200, 300]), "Between having k=1 and answering without it, A was restarted at 0.300 s.");
    assert!(!told([50, 80]).contains("restarted"));
}

#[test]
fn a_value_that_a_node_no_longer_shows() {
    // `last`: written after the read that found nothing.
    let told = |first: &[i64], last: i64| {
        let written = (5..).zip(first).fold(history("disk"), |build, (process, value)| {
            build.write(process, "A", ("k", *value), "", [100, 110])
        });
        let build =
            written.read(0, "A", ("k", Some(1)), "", [200, 210]).read(0, "A", ("k", None), "", [400, 410]);
        let build =
            if first.contains(&last) { build } else { build.write(9, "A", ("k", last), "", [500, 510]) };
        cause(&build.agree(&[("k", last, "")]), "monotonic-reads", "monotonic-reads")
    };
    assert_eq!(told(&[1], 1), "A had not lost k=1, and showed it again at 1.410 s.");
    assert_eq!(told(&[1], 2), "A never showed k=1 again.");
    assert_eq!(told(&[1, 1], 1), "", "two clients wrote it: either of them may have been shown again");
}

#[test]
fn values_that_were_not_written_to_their_key() {
    let early = |ms: u64| {
        let build = history("disk").read(1, "B", ("k", Some(99)), "", [ms, ms + 10]);
        let build = build.write(0, "A", ("k", 1), "1A", [100, 110]).agree(&[("k", 1, "1A")]);
        cause(&build, "lww", "phantom-value")
    };
    assert_eq!(early(50), "B began with data of an earlier run: it had 99 before the first write.");
    assert_eq!(early(200), "");
    let shared = |count: i64, last: i64| {
        let build = (1..=count).fold(history("disk"), |build, value| {
            let ms = 100 * value as u64;
            let build = build.write(0, "A", ("k1", value), "", [ms, ms + 10]);
            build.read(1, "A", ("k2", Some(value)), "", [ms + 20, ms + 30])
        });
        let build = build.write(0, "A", ("k2", 9), "", [600, 610]);
        cause(&build.agree(&[("k1", last, ""), ("k2", 9, "")]), "lww", "phantom-value")
    };
    assert_eq!(shared(3, 9), "k2 and k1 share one place in the store: k2 showed 3 values written to k1.");
    assert_eq!(shared(2, 9), "", "answers may have been mixed up");
    assert_eq!(shared(3, 3), "", "it holds both");
}

#[test]
fn messages_that_were_all_lost() {
    let told = |lost: &[bool]| {
        let messages = (201..).zip(lost);
        let messages = messages.map(|(ms, lost)| {
            let mut sent = sent("A", "C", "2", ms);
            sent.lost = *lost;
            sent
        });
        let (new, old) = ([("k", 2, "2A")], [("k", 1, "1A")]);
        let history = two_writes().ends(&new, &new, &old).parse();
        cause_if_sent(history, messages.collect(), ("convergence", "diverged"))
    };
    assert_eq!(told(&[true, true]), "Each of the 2 messages that were to bring k=2 to C was lost.");
    assert_eq!(told(&[true]), "A sent k=2 to C only once, and that message was lost.");
    assert!(!told(&[true, false]).contains("lost"));
}
