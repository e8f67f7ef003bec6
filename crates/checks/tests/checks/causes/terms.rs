//! Causes inferred from reported terms.

use crate::build::quorum::{Said, quorum};
use crate::causes::sent::{answered, cause, sent};

#[test]
fn a_node_that_confirms_a_write_of_an_earlier_term() {
    let told = |term_of_c: u64, answer: &str| {
        let build = quorum("disk", 2, 2)
            .status(1, "B", "leader", Some(2), [100, 105])
            .status(2, "C", "follower", Some(term_of_c), [100, 105])
            .does(3, "A", Said::write("k", 1, "1", r#""leader":"A","term":1"#), [200, 210]);
        let messages = vec![answered(sent("A", "C", "1", 201), 205, answer)];
        cause(build.parse(), messages, ("leader", "deposed-leader-acknowledged"))
    };
    assert_eq!(
        told(2, "200"),
        "C had reported term 2 at 0.105 s, and did not refuse k=1, a write of the earlier term 1: A sent it at 0.201 s, and C answered `200`."
    );
    assert_eq!([told(1, "200"), told(2, "409")], ["", ""]);
}

#[test]
fn a_lower_version_from_an_earlier_term() {
    let told = |term: u64| {
        let (claim, end) = (format!(r#""term":{term}"#), &[("k", 1, "9")]);
        let build = quorum("disk", 2, 2)
            .does(1, "B", Said::write("k", 1, "9", r#""term":2"#), [100, 110])
            .does(1, "A", Said::write("k", 2, "5", &claim), [200, 210])
            .does(1, "C", Said::strong("k", Some(1), "9"), [300, 310]);
        cause(build.settles(end, end, end).parse(), vec![], ("quorum", "stale-strong-read"))
    };
    assert!(told(1).ends_with("A still acknowledged in term 1, after an acknowledgement in term 2."));
    assert!(told(3).starts_with("Versions went back") && !told(3).contains("term"));
}

#[test]
fn a_term_that_was_lost_in_a_restart() {
    let told = |[before, after]: [u64; 2], restart_ms: u64| {
        let build = quorum("disk", 2, 2)
            .status(1, "A", "leader", Some(3), [100, 105])
            .status(2, "B", "follower", Some(before), [100, 105])
            .restart("B", restart_ms, restart_ms + 100)
            .status(2, "B", "follower", Some(after), [500, 505])
            .status(2, "B", "leader", Some(3), [700, 705]);
        cause(build.parse(), vec![], ("leader", "two-leaders-one-term"))
    };
    let lost = |how: &str| format!("B did not keep its term over a restart: {how}.");
    assert_eq!(told([3, 2], 200), lost("it reported term 3 at 0.105 s, and term 2 at 0.505 s"));
    assert_eq!(
        told([3, 3], 200),
        lost("it was a follower in term 3 at 0.105 s, and led in the same term at 0.705 s")
    );
    assert_eq!(told([2, 2], 200), "", "it may never have heard of that term");
    assert_eq!(told([3, 2], 900), "", "that was before the restart");
}

#[test]
fn nodes_of_which_none_stands_for_election() {
    let told = |later: (&str, u64)| {
        let follower = ("follower", 0);
        let build = quorum("disk", 2, 2).elect_within(1_000).statuses([follower; 3], [100, 10_000]);
        let build = build.statuses([follower, later, follower], [10_000, 20_000]);
        cause(build.parse(), vec![], ("leader", "no-leader"))
    };
    assert!(told(("follower", 0)).starts_with("No node was seen as a candidate, and none raised its term"));
    assert_eq!([told(("candidate", 0)), told(("follower", 1))], ["", ""]);
}
