//! Compares the reported power of a check with how often it really finds a fault.

use std::path::Path;

use checks::power::{Power, detection_probability};
use checks::{Run, Verdict, find};
use histories::history::{History, reader};

use crate::build::history;
use crate::build::quorum::{Said, quorum};
use crate::chat::chat;
use crate::sim::lww::{self, Bug, Config, Durability, Shown};
use crate::tiers::{Size, in_both_tiers};

/// One of this many operations is affected.
const ONE_IN: u64 = 50;

const REQUIRED: [&str; 2] = ["convergence", "lww"];

fn simulated(seed: u64, bug: Option<Bug>) -> History {
    let config = Config {
        bug,
        durability: Durability::Disk,
        shown: Shown::Full,
        lower_wins: false,
        crashes: false,
        clock_restarts: false,
        tells_once: true,
    };
    reader::read_from(lww::run(seed, &config).history.as_bytes(), Path::new("simulated")).unwrap()
}

fn is_found(history: &History) -> bool {
    let blames = |name| find(name).unwrap().check(history).verdict == Verdict::Invalid;
    REQUIRED.into_iter().any(blames)
}

fn faults_are_found_as_often_as_the_power_predicts(size: Size) {
    let runs = size.pick(20, 200);
    let (mut expected, mut found) = ([0.0; 2], [0.0; 2]);
    for seed in 0..runs {
        let correct = simulated(seed, None);
        assert!(!is_found(&correct), "seed {seed}");
        let power = Power::of(&Run::new(&correct), &REQUIRED).unwrap();
        let share = 1.0 / ONE_IN as f64;
        for (at, (operations, bug)) in
            [(power.writes, Bug::Untold(ONE_IN)), (power.reads, Bug::OldAnswers(ONE_IN))]
                .into_iter()
                .enumerate()
        {
            expected[at] += detection_probability(operations, share) / runs as f64;
            // Another seed, as a drawn fault changes the following random numbers.
            found[at] += f64::from(is_found(&simulated(runs + seed, Some(bug)))) / runs as f64;
        }
    }
    // Two standard deviations of the share are at most 0.07 in 200 runs, and 0.23 in 20.
    for (what, expected, found) in [("write", expected[0], found[0]), ("read", expected[1], found[1])] {
        assert!((0.1..0.99).contains(&expected), "{what}: {expected:.3} says little");
        assert!(
            (expected - found).abs() < size.pick(0.25, 0.08),
            "{what}: {expected:.3} expected, {found:.3} found"
        );
    }
}

#[test]
fn only_visible_faults_count() {
    let build = history("disk")
        .write(0, "A", ("k1", 1), "1A", [10, 20])
        .write(0, "A", ("k1", 2), "2A", [30, 40])
        .read(0, "A", ("k1", Some(2)), "2A", [50, 60])
        // A had the value for long enough; B may not.
        .read(1, "B", ("k1", Some(2)), "2A", [70, 80])
        .read(1, "B", ("k1", Some(2)), "2A", [90, 100])
        .write_as("info", 2, "C", ("k2", 3), "", [10, 900])
        .agree(&[("k1", 2, "2A")])
        .parse();
    assert_eq!(
        Power::of(&Run::new(&build), &REQUIRED),
        Some(Power { writes: 1, reads: 2, only_replication: false })
    );
    assert_eq!(
        Power::of(&Run::new(&build), &["convergence"]),
        Some(Power { writes: 1, reads: 0, only_replication: true })
    );
    assert_eq!(Power::of(&Run::new(&build), &["availability"]), None);
    let percent = |operations| (detection_probability(operations, 0.01) * 100.0).round();
    assert_eq!([0, 1, 69, 299].map(percent), [0.0, 1.0, 50.0, 95.0]);
}

#[test]
fn reads_that_any_required_check_judges_count() {
    let build = history("disk")
        .write(0, "A", ("k1", 1), "", [10, 20])
        .read(0, "A", ("k1", Some(1)), "", [30, 40])
        .write(0, "A", ("k1", 2), "", [50, 60])
        .read(0, "A", ("k1", Some(2)), "", [70, 80])
        // Another client has no write of its own to compare with.
        .read(1, "A", ("k1", Some(2)), "", [90, 100])
        .agree(&[("k1", 2, "")])
        .parse();
    let reads = |checks: &[&str]| Power::of(&Run::new(&build), checks).unwrap().reads;
    assert_eq!([reads(&["lww"]), reads(&["read-your-writes"]), reads(&["linearizability"])], [0, 2, 3]);
    let versioned = history("disk")
        .write(0, "A", ("k1", 1), "1A", [10, 20])
        .read(1, "B", ("k1", Some(1)), "1A", [30, 40])
        .read(1, "B", ("k1", Some(1)), "1A", [50, 60])
        .parse();
    assert_eq!(
        Power::of(&Run::new(&versioned), &["monotonic-reads"]),
        Some(Power { reads: 1, ..Power::default() })
    );
}

#[test]
fn writes_whose_loss_would_show_count_with_a_write_quorum() {
    let writes = |write_quorum, checks: &[&str]| {
        let held = [("once", 1, ""), ("again", 3, "")];
        let build = quorum("disk", write_quorum, 1)
            .does(1, "A", Said::write("once", 1, "", ""), [100, 110])
            .does(1, "A", Said::write("again", 2, "", ""), [200, 210])
            .does(1, "A", Said::write("again", 3, "", ""), [300, 310]);
        Power::of(&Run::new(&build.settles(&held, &[], &[]).parse()), checks).unwrap().writes
    };
    assert_eq!(writes(2, &["durability"]), 2);
    assert_eq!(writes(1, &["durability"]), 1, "2 in place of 3 might be right");
    assert_eq!(writes(2, &["read-your-writes"]), 0);
}

#[test]
fn messages_that_two_nodes_have_count() {
    let both = chat("").sent(10, "A", "x").sent(11, "A", "y").all_got(20, &["x"]).got(30, "A", "y");
    assert_eq!(
        Power::of(&Run::new(&both.history()), &["total-order"]),
        Some(Power { writes: 1, ..Power::default() })
    );
}

#[test]
fn a_write_counts_for_linearizability_only_if_a_read_had_to_return_it() {
    let writes = |first: [u64; 2], read: [u64; 2]| {
        let build =
            history("disk").write(0, "A", ("k1", 1), "", first).write(1, "A", ("k1", 2), "", [50, 60]);
        let build = build.read(2, "B", ("k1", Some(2)), "", read).write(0, "A", ("k1", 3), "", [100, 110]);
        Power::of(&Run::new(&build.parse()), &["linearizability"]).unwrap().writes
    };
    assert_eq!(writes([10, 20], [70, 80]), 1);
    assert_eq!([writes([10, 55], [70, 80]), writes([10, 20], [55, 80]), writes([10, 20], [70, 105])], [0; 3]);
}

in_both_tiers!(faults_are_found_as_often_as_the_power_predicts);
