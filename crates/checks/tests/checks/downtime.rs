//! What did not work for a long time is named, and measurements are shown as figures.

use checks::{CheckMode, Run, downtime, judge};
use reports::build::RunFacts;
use reports::results::Results;
use reports::style::Style;
use reports::{markdown, table};

use crate::build::Build;
use crate::build::quorum::{Said, quorum};

/// A write every 100 ms from 1 s to 19 s, at the nodes in turn. `is_acked` gets its node and its time, ms.
fn writing(is_acked: impl Fn(&str, u64) -> bool) -> Build {
    (10..190).fold(quorum("disk", 2, 2), |build, round| {
        let (node, ms) = (["A", "B", "C"][round as usize % 3], 100 * round);
        let kind = if is_acked(node, ms) { "ok" } else { "fail" };
        build.does(round % 3, node, Said::write("k", round as i64, "", "").kind(kind), [ms, ms + 5])
    })
}

fn named(build: &Build) -> Vec<String> {
    downtime(&Run::new(&build.parse()))
}

fn partitioned() -> Build {
    writing(|_, ms| !(4_000..15_000).contains(&ms)).isolate("A", 4_000, 15_000)
}

#[test]
fn the_longest_time_without_an_acknowledged_write_is_named() {
    let found = named(&partitioned());
    assert_eq!(found.len(), 1, "{found:?}");
    assert!(
        found[0].starts_with("No write was acknowledged for 11.0 s, from 4.0 s to 15.0 s, which overlaps \""),
        "{found:?}"
    );
    assert_eq!(
        named(&writing(|_, ms| (5_000..13_000).contains(&ms))),
        ["No write was acknowledged for 5.9 s, from 13.0 s to 18.9 s. That is the longest of 2 such times."]
    );
    assert_eq!(named(&writing(|_, _| false)), ["No write was ever acknowledged, of 180 that clients sent."]);
    let blocked = quorum("disk", 2, 2).does(1, "A", Said::write("k", 1, "", ""), [1_000, 9_000]);
    assert_eq!(named(&blocked), ["No write was acknowledged for 8.0 s, from 1.0 s to 9.0 s."]);
}

#[test]
fn an_election_or_a_time_without_requests_is_no_outage() {
    assert_eq!(named(&writing(|_, ms| !(4_000..6_000).contains(&ms))), [""; 0]);
    let write = |build: Build, ms: u64| build.does(1, "A", Said::write("k", ms as i64, "", ""), [ms, ms + 5]);
    assert_eq!(named(&[1_000, 15_000].into_iter().fold(quorum("disk", 2, 2), write)), [""; 0]);
}

#[test]
fn a_node_that_does_not_become_ready_after_a_restart_is_named() {
    let down = || writing(|node, ms| node != "B" || ms < 5_000);
    assert_eq!(
        named(&down().restart("B", 5_000, 7_000)),
        ["B never became ready after its restart at 7.0 s."]
    );
    assert_eq!(named(&down().restart("B", 5_000, 18_500)), [""; 0], "it has had no time");
    assert_eq!(
        named(&writing(|node, ms| node != "B" || !(5_000..15_000).contains(&ms)).restart("B", 5_000, 7_000)),
        ["B did not become ready in time after its restart at 7.0 s, but served clients."]
    );
}

#[test]
fn availability_is_shown_as_a_figure_and_keeps_its_verdict_in_the_results() {
    let history = partitioned().parse();
    let run = Run::new(&history);
    for mode in [CheckMode::Reported, CheckMode::Required] {
        let results = Results::build(&run, judge([("availability", mode)], &run), RunFacts::default());
        assert_eq!((results.checks[0].verdict.name(), results.exit_code), ("valid", 0));
        for text in [table::render(&results, &Style::PLAIN, false), markdown::render(&results)] {
            let row = text.lines().find(|line| line.contains("availability")).unwrap();
            assert!(row.contains("39% ok") && !row.contains("valid"), "{text}");
            assert!(text.contains("No write was acknowledged for 11.0 s"), "{text}");
            assert!(!text.contains("check held"), "{text}");
        }
    }
}
