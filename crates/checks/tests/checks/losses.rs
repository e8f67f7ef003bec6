//! Acknowledged writes that are gone in the end, whatever fault came before or after them.

use checks::{CheckMode, CheckResult, Run, Verdict, judge};

use crate::build::Build;
use crate::build::quorum::{Said, quorum};

fn write<'a>(key: &'a str, value: i64) -> Said<'a> {
    Said::write(key, value, "", "")
}

/// The leader A is killed and comes back; a write of `once` follows.
fn after_the_last_fault(write_quorum: u64, held: &[(&str, i64, &str)]) -> Build {
    quorum("disk", write_quorum, 1)
        .does(1, "A", write("early", 1), [100, 110])
        .restart("A", 1_000, 2_000)
        .does(2, "A", write("once", 2), [3_000, 3_010])
        .settles(held, held, held)
}

#[test]
fn what_was_acknowledged_after_the_last_fault_must_be_there_too() {
    for quorum in [1, 2] {
        let lost = after_the_last_fault(quorum, &[("early", 1, "")]).judge("durability");
        assert_eq!((lost.verdict, lost.violations[0].key.as_deref()), (Verdict::Invalid, Some("once")));
        let kept = after_the_last_fault(quorum, &[("early", 1, ""), ("once", 2, "")]);
        assert_eq!(kept.judge("durability").verdict, Verdict::Valid);
        kept.innocent();
    }
}

/// Two nodes that led at the same time took a write of `k` each, one after the other.
fn two_leaders(write_quorum: u64, held: i64, [first, second]: [&str; 2]) -> Build {
    let held = [("k", held, if held == 1 { first } else { second })];
    quorum("disk", write_quorum, 1)
        .isolate("A", 1_000, 5_000)
        .does(1, "A", Said::write("k", 1, first, ""), [2_000, 2_010])
        .does(2, "C", Said::write("k", 2, second, ""), [3_000, 3_010])
        .restart("C", 6_000, 7_000)
        .settles(&held, &held, &held)
}

#[test]
fn an_older_value_in_the_end_is_never_called_valid() {
    let judge =
        |build: &Build| -> [CheckResult; 2] { ["durability", "quorum"].map(|check| build.judge(check)) };
    // With W = 1 a correct store may take the second write for the older one, if its clocks differ.
    let unclear = two_leaders(1, 1, ["", ""]);
    for result in judge(&unclear) {
        assert_eq!(result.verdict, Verdict::Unknown, "{result:#?}");
        let reason = result.reason.unwrap_or_default();
        assert!(
            reason.starts_with(
                "1 key ends with something that was acknowledged before another write: process 2 wrote k = 2 at C, acknowledged at 3.010 s, and in the end k holds 1."
            ),
            "{reason}"
        );
    }
    for (build, verdict) in [
        (two_leaders(1, 2, ["", ""]), Verdict::Valid),
        (two_leaders(2, 1, ["", ""]), Verdict::Invalid),
        (two_leaders(1, 1, ["1", "2"]), Verdict::Invalid),
        (two_leaders(1, 1, ["2", "1"]), Verdict::Valid),
    ] {
        for result in judge(&build) {
            assert_eq!(result.verdict, verdict, "{result:#?}\n{}", build.text());
        }
    }
}

#[test]
fn reads_are_only_valid_if_some_were_answered_under_faults() {
    let judged = |read_ms: u64| {
        let build = quorum("disk", 2, 2)
            .does(1, "A", write("k", 1), [100, 110])
            .does(1, "A", Said::read("read", "k", Some(1), ""), [read_ms, read_ms + 10])
            .restart("A", 1_000, 2_000)
            .does(1, "A", write("k", 2).kind("info"), [3_000, 3_010]);
        let checks = ["linearizability", "read-your-writes"].map(|name| (name, CheckMode::Required));
        judge(checks, &Run::prepared(&mut build.parse()))
            .into_iter()
            .map(|(_, _, result)| result.verdict)
            .collect::<Vec<_>>()
    };
    assert_eq!(judged(200), [Verdict::Unknown; 2]);
    assert_eq!(judged(4_000), [Verdict::Valid; 2]);
}

#[test]
fn a_value_that_a_crash_has_emptied_or_garbled_is_lost() {
    // 0 is what a store may answer for a missing key, and 9 is not.
    let judged = |durability, [before, after]: [i64; 2]| {
        let build = crate::build::history(durability)
            .write(1, "A", ("k", 7), "", [10, 20])
            .read(1, "A", ("k", Some(before)), "", [30, 40])
            .restart("A", 100, 200)
            .agree(&[("k", after, "")]);
        (build.judge("durability").verdict, build.kinds("durability").concat())
    };
    let garbled = (Verdict::Invalid, "phantom-value".to_owned());
    assert_eq!(judged("disk", [7, 7]).0, Verdict::Valid);
    assert_eq!(judged("disk", [7, 0]), garbled);
    assert_eq!(judged("disk", [7, 9]), garbled);
    assert_eq!(judged("memory", [7, 9]), garbled);
    assert_eq!(judged("memory", [7, 0]).0, Verdict::Unknown);
    // No crash was needed for that.
    assert_eq!(judged("disk", [9, 9]).0, Verdict::Unknown);
}
