//! What is told while a run goes on is a violation of its whole history too.

use std::path::Path;
use std::process::Command;

use checks::early::{Awaited, Proved, proved};
use checks::{CheckMode, Run, Verdict, judge};
use histories::history::{History, reader};
use histories::seed::Rng;
use reports::results::Results;

use crate::sim::{lww, quorum};
use crate::tiers::{Size, in_both_tiers};

const OF_LWW: [&str; 7] = [
    "convergence",
    "lww",
    "read-your-writes",
    "monotonic-reads",
    "monotonic-writes",
    "writes-follow-reads",
    "durability",
];
const OF_QUORUM: [&str; 5] = ["convergence", "quorum", "leader", "durability", "linearizability"];

fn record(text: &str) -> History {
    reader::read_from(text.as_bytes(), Path::new("so-far.jsonl")).unwrap()
}

/// Judges `cuts` beginnings of the main phase of a history, and returns the first proof. `name`: for a failure.
fn first_proof(name: &str, text: &str, asked: &[(&str, CheckMode)], cuts: usize) -> Option<Proved> {
    let is_heal = |line: &&str| line.contains(r#""f":"phase""#) && line.contains(r#""heal""#);
    let main: Vec<&str> = text.split_inclusive('\n').take_while(|line| !is_heal(line)).collect();
    let whole = judge(asked.iter().copied(), &Run::prepared(&mut record(text)));
    let mut rng = Rng::new(text.len() as u64, "cuts");
    let mut lengths: Vec<usize> = (0..cuts).map(|_| 1 + rng.below(main.len() as u64) as usize).collect();
    lengths.sort_unstable();
    let mut first = None;
    for length in lengths {
        let so_far = main[..length].concat();
        // One at a time, so that no check hides behind another.
        for (one, (.., result)) in asked.iter().zip(&whole) {
            let Some(proof) = proved([*one], &Awaited::default(), record(&so_far)).into_iter().next() else {
                continue;
            };
            assert_eq!(
                result.verdict,
                Verdict::Invalid,
                "{name}, {length} lines: {proof:?}, but {:?}",
                result.reason
            );
            first.get_or_insert(proof);
        }
    }
    first
}

fn required<const N: usize>(names: [&'static str; N]) -> [(&'static str, CheckMode); N] {
    names.map(|name| (name, CheckMode::Required))
}

fn no_later_event_undoes_what_was_told(size: Size) {
    let (seeds, cuts) = size.pick((1, 2), (20, 8));
    let mut told = Vec::new();
    for seed in 0..seeds {
        for (number, bug) in lww::BUGS.map(Some).into_iter().chain([None]).enumerate() {
            let durability = [lww::Durability::Disk, lww::Durability::Memory][(number + seed as usize) % 2];
            let run = lww::run(seed, &lww::Config::new(bug, durability, lww::Shown::Full));
            let proof = first_proof(&format!("lww {bug:?} {seed}"), &run.history, &required(OF_LWW), cuts);
            assert!(bug.is_some() || proof.is_none());
            told.extend(proof.map(|proof| proof.check));
        }
        for bug in quorum::BUGS.map(Some).into_iter().chain([None]).step_by(size.pick(4, 1)) {
            let (disk, faults) = (seed % 4 < 3, (seed + 2) % 5);
            let config = quorum::Config {
                bug,
                nodes: 3,
                write: 2,
                read: 2,
                disk,
                versions: true,
                terms: true,
                stalls: 0,
                faults,
                long: false,
            };
            let text = quorum::run(seed, &config);
            let proof = first_proof(&format!("quorum {bug:?} {seed}"), &text, &required(OF_QUORUM), cuts);
            told.extend(proof.map(|proof| proof.check));
        }
    }
    assert!(histories::sorted(&told).len() >= size.pick(2, 3), "{told:?}");
}

in_both_tiers!(no_later_event_undoes_what_was_told);

/// `.ci/soak bugs` gives it runs of every bundled system. Each must also have the verdict that `harness check` gives its folder.
#[test]
#[ignore = "needs the runs below the folder that HARNESS_RUNS names"]
fn the_same_holds_for_a_corpus_of_real_runs() {
    let mut folders = vec![std::path::PathBuf::from(std::env::var_os("HARNESS_RUNS").expect("HARNESS_RUNS"))];
    let (mut runs, mut told) = (0, 0);
    while let Some(folder) = folders.pop() {
        if let Ok(text) = std::fs::read_to_string(folder.join("history.jsonl")) {
            let asked = record(&text).asked;
            let asked: Vec<_> =
                asked.iter().map(|(name, mode)| (&**name, CheckMode::from_name(mode).unwrap())).collect();
            told += usize::from(first_proof(&folder.display().to_string(), &text, &asked, 6).is_some());
            let stored = Results::read(&folder).unwrap();
            let again = Command::new(std::env::var_os("HARNESS_BINARY").expect("HARNESS_BINARY"))
                .arg("check")
                .arg(&folder)
                .output();
            let is_same = again.unwrap().status.code() == Some(stored.exit_code.into());
            // What went wrong beside the history, such as a node that did not start, is not in it.
            assert!(!stored.failures.is_empty() || is_same, "{}", folder.display());
            runs += 1;
            continue;
        }
        let entries = std::fs::read_dir(folder).unwrap().flatten();
        folders.extend(entries.filter(|entry| entry.file_type().unwrap().is_dir()).map(|entry| entry.path()));
    }
    println!("{told} of {runs} runs were told early");
    assert!(told > 0);
}
