//! Each bug violates the expected guarantee, and correct processes under the same conditions do not.

use super::super::bug::Bug;
use super::judge::broken;
use super::sim::{CLEAN, Link, Sim};

/// The conditions for three processes that send all the time.
#[derive(Clone, Copy, Debug)]
enum Treatment {
    /// One link is slow, and all links reorder frames.
    Jitter,
    /// One process loses a tenth of its incoming frames.
    Loss,
    /// One process is isolated for 1.5 seconds.
    Partition,
    /// One process is paused for three seconds, three times.
    Pause,
}

fn run(seed: u64, bug: Option<Bug>, treatment: Treatment) -> Vec<&'static str> {
    let mut sim = Sim::new(seed, 3, 4000, bug);
    assert!(sim.until(5000, Sim::is_whole), "{bug:?}, seed {seed}: no first view");
    let odd = sim.rng.below(3) as usize;
    let other = (odd + 1) % 3;
    match treatment {
        Treatment::Jitter => {
            sim.links = vec![vec![Link { jitter: 5, ..CLEAN }; 3]; 3];
            sim.links[odd][other].delay = 150;
            sim.run(3000, 15);
        }
        Treatment::Loss => {
            for links in &mut sim.links {
                links[odd].loss = 100;
            }
            sim.run(3000, 15);
        }
        Treatment::Partition => {
            sim.run(500, 15);
            for rank in (0..3).filter(|rank| *rank != odd) {
                sim.links[rank][odd].cut = true;
                sim.links[odd][rank].cut = true;
            }
            sim.run(1500, 15);
        }
        Treatment::Pause => {
            for _ in 0..3 {
                sim.run(500, 15);
                sim.processes[odd].paused = true;
                sim.run(3000, 15);
                sim.processes[odd].paused = false;
                sim.run(300, 15);
            }
        }
    }
    sim.links = vec![vec![CLEAN; 3]; 3];
    sim.until(20_000, Sim::is_settled);
    broken(&sim.lives).into_keys().collect()
}

/// The number of runs out of `runs` with a violation of `kind`, and all other kinds of violations.
fn count(bug: Option<Bug>, treatment: Treatment, kind: &str, runs: usize) -> (usize, Vec<&'static str>) {
    let runs: Vec<_> = (0..runs as u64).map(|seed| run(seed, bug, treatment)).collect();
    let mut others: Vec<_> = runs.iter().flatten().copied().filter(|other| *other != kind).collect();
    others.sort_unstable();
    others.dedup();
    (runs.iter().filter(|kinds| kinds.contains(&kind)).count(), others)
}

#[test]
fn each_bug_violates_its_guarantee() {
    each_bug_shows(2);
}

#[test]
#[ignore = "slow tier: simulates many schedules"]
fn each_bug_violates_its_guarantee_in_ten_runs() {
    each_bug_shows(10);
}

fn each_bug_shows(runs: usize) {
    use Treatment::{Jitter, Loss, Partition, Pause};
    for (bug, treatment, kind, misses) in [
        (Bug::DeliverOnArrival, Jitter, "total-order", 0),
        (Bug::NoSenderTieBreak, Jitter, "total-order", 0),
        (Bug::TimeoutFallback, Partition, "total-order", 0),
        (Bug::TimeoutFallback, Pause, "total-order", 1),
        (Bug::MinProposal, Jitter, "total-order", 0),
        (Bug::DuplicatesOnRetry, Loss, "integrity", 0),
        (Bug::NoRetransmit, Loss, "agreement", 0),
        (Bug::NotFifo, Jitter, "fifo", 0),
        (Bug::NotCausal, Jitter, "causal", 0),
    ] {
        let (times, others) = count(Some(bug), treatment, kind, runs);
        println!("{bug:?} under {treatment:?}: {kind} in {times} of {runs} runs, also {others:?}");
        assert!(
            times + misses >= runs,
            "{bug:?} under {treatment:?}: {kind} in {times} of {runs} runs, also {others:?}"
        );
        assert_eq!(run(0, None, treatment), Vec::<&str>::new(), "the correct process under {treatment:?}");
    }
}

#[test]
fn a_bug_violates_nothing_else() {
    nothing_else_shows(2);
}

#[test]
#[ignore = "slow tier: simulates many schedules"]
fn a_bug_violates_nothing_else_in_ten_runs() {
    nothing_else_shows(10);
}

/// A bug must not violate unrelated guarantees.
fn nothing_else_shows(runs: usize) {
    let clean = |bug| count(Some(bug), Treatment::Jitter, "fifo", runs).1;
    assert_eq!(clean(Bug::NotFifo), Vec::<&str>::new(), "one order for all, if not the senders'");
    let (times, others) = count(Some(Bug::NoRetransmit), Treatment::Jitter, "fifo", runs);
    assert_eq!((times, others), (0, Vec::new()), "it needs a fault to show");
}
