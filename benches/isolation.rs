//! The checks of isolation levels on list-append histories: `cargo bench --bench isolation -- [--huge | --processes] [ADYA]`.
//!
//! First `harness check` as a whole process; `ADYA` is the binary of `cargo install adya`, which takes turns with it on the
//! same file. Then the library on histories that have been read, from 10,000 transactions to a million, or with `--huge` to
//! ten million; `--processes` leaves that out.

mod process;

use std::fs::File;
use std::io::BufWriter;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use checks::Verdict;
use checks::isolation::generate::{Simulation, Store};
use checks::isolation::{Level, Options, judge};
use histories::history::import;
use histories::history::transactions::Transactions;

type Error = Box<dyn std::error::Error>;

const OF_PROCESS: usize = 100_000;
const ROUNDS: usize = 5;
const SEED: u64 = 7;

fn main() -> Result<(), Error> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    // First, because the peak memory of a process is at least that of its parent when it is started.
    processes(arguments.iter().find(|argument| !argument.starts_with("--")))?;
    if arguments.iter().any(|argument| argument == "--processes") {
        return Ok(());
    }
    let largest = if arguments.iter().any(|argument| argument == "--huge") { 7 } else { 6 };
    for count in (4..=largest).map(|power| 10_usize.pow(power)) {
        library(
            "valid",
            &Simulation::new(Store::Serial, count, SEED),
            Level::StrictSerializable,
            Verdict::Valid,
        )?;
    }
    let mut skewed = Simulation::new(Store::Serial, 1_000_000, SEED);
    skewed.write_skew = true;
    library("one write skew", &skewed, Level::StrictSerializable, Verdict::Invalid)?;
    let snapshots = Simulation::new(Store::Snapshot, 1_000_000, SEED);
    library("snapshots", &snapshots, Level::SnapshotIsolation, Verdict::Valid)?;
    let mut registers = Simulation::new(Store::Serial, 100_000, SEED);
    registers.registers = true;
    library("registers", &registers, Level::StrictSerializable, Verdict::Valid)
}

fn median(mut seconds: Vec<f64>) -> f64 {
    seconds.sort_by(f64::total_cmp);
    seconds[seconds.len() / 2]
}

/// Reads through a pipe, since the text of the longest history has gigabytes.
fn simulated(simulation: &Simulation) -> Result<Transactions, Error> {
    let (reader, writer) = std::io::pipe()?;
    std::thread::scope(|scope| {
        scope.spawn(move || simulation.write(BufWriter::new(writer)));
        Ok(import::read_transactions(reader, Path::new("simulation"), import::Options::default(), None)?)
    })
}

fn library(name: &str, simulation: &Simulation, level: Level, expected: Verdict) -> Result<(), Error> {
    let history = simulated(simulation)?;
    let mut seconds = Vec::new();
    for _ in 0..if history.len() > 1_000_000 { 1 } else { ROUNDS } {
        let began = Instant::now();
        let result = judge(&history, level, &Options::default())?;
        seconds.push(began.elapsed().as_secs_f64());
        assert_eq!(result.verdict, expected, "{name}: {:?}", result.reason);
    }
    let (count, seconds) = (history.len(), median(seconds));
    println!(
        "{count:>10} transactions  {seconds:7.3} s  {:5.0} ns each  {name}, {level}",
        seconds * 1e9 / count as f64
    );
    Ok(())
}

fn processes(adya: Option<&String>) -> Result<(), Error> {
    let folder = tempfile::tempdir()?;
    let history = folder.path().join("appends.jsonl");
    Simulation::new(Store::Serial, OF_PROCESS, SEED).write(BufWriter::new(File::create(&history)?))?;
    let mut binaries = vec![env!("CARGO_BIN_EXE_harness")];
    binaries.extend(adya.map(String::as_str));
    let mut measured = vec![(Vec::new(), 0.0_f64); binaries.len()];
    for _ in 0..ROUNDS {
        for (binary, (seconds, peak_mb)) in binaries.iter().zip(&mut measured) {
            // Both tools check for strict serializability unless they are told otherwise.
            let cost = process::cost(Command::new(binary).arg("check").arg(&history))?;
            assert_eq!(cost.code, 0, "{binary} did not find the history valid");
            *peak_mb = peak_mb.max(cost.peak_mb);
            seconds.push(cost.seconds);
        }
    }
    println!(
        "{OF_PROCESS} transactions, {} MB, median of {ROUNDS} runs",
        history.metadata()?.len() / 1_000_000
    );
    let (own_seconds, own_mb) = (median(measured[0].0.clone()), measured[0].1);
    for (binary, (seconds, mb)) in binaries.iter().zip(measured) {
        let seconds = median(seconds);
        println!(
            "{seconds:.3} s ({:.1} times)  {mb:.0} MB ({:.1} times)  {binary}",
            seconds / own_seconds,
            mb / own_mb
        );
    }
    Ok(())
}
