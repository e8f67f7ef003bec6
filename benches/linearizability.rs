//! `harness check --check linearizability` on registers of many shapes, as a whole process:
//! `cargo bench --bench linearizability -- [--limit=SECONDS] [--only=TEXT] [COMMAND…]`.
//!
//! It times the commands that are named, or else the binary that Cargo has built. Each is run as
//! `COMMAND check --check linearizability --model MODEL FILE` on JSON lines, and answers with the exit codes of
//! `harness check`, so another checker needs only a small driver. All that decide a history must agree. A run that is
//! stopped at the limit counts as that long, so its ratio to the first command is a lower bound.

mod json_lines;

use std::io;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use histories::check::generate::{GeneratorConfig, generate};
use histories::check::models::Model;
use histories::history::calls::Calls;
use histories::history::{Outcome, Value};

/// A command is run up to this often on each history, until its runs add up to [`ENOUGH`].
const ROUNDS: usize = 7;
const ENOUGH: Duration = Duration::from_millis(200);

/// What a read returns after three quarters of the history.
#[derive(Clone, Copy, PartialEq)]
enum Read {
    Correct,
    /// A value that was overwritten. With few values, a write of unknown outcome may explain it.
    Stale,
    /// The initial value.
    Initial,
    /// A value that nobody wrote.
    Impossible,
}

struct Shape {
    model: Model,
    /// Whether each write has a value of its own, and none is a compare-and-set.
    distinct: bool,
    operations: usize,
    clients: u32,
    unknown_percent: u64,
    read: Read,
}

fn shapes() -> Vec<Shape> {
    use Read::{Correct, Impossible, Initial, Stale};
    let mut shapes = Vec::new();
    let mut add = |model, distinct, rows: &[(usize, u32, u64, Read)]| {
        let shape = |&(operations, clients, unknown_percent, read)| Shape {
            model,
            distinct,
            operations,
            clients,
            unknown_percent,
            read,
        };
        shapes.extend(rows.iter().map(shape));
    };
    #[rustfmt::skip]
    add(Model::CasRegister, false, &[
        (2_000, 5, 0, Correct), (2_000, 10, 5, Correct), (2_000, 20, 25, Correct),
        (10_000, 10, 1, Correct), (10_000, 20, 0, Correct), (10_000, 50, 5, Correct),
        (100_000, 5, 25, Correct), (100_000, 10, 1, Correct), (100_000, 20, 5, Correct),
        (2_000, 5, 0, Stale), (10_000, 10, 0, Stale), (100_000, 5, 0, Stale), (10_000, 5, 5, Stale),
        (2_000, 5, 0, Impossible), (2_000, 10, 5, Impossible), (100_000, 20, 25, Impossible),
    ]);
    #[rustfmt::skip]
    add(Model::EtcdCasRegister, false, &[
        (2_000, 5, 25, Correct), (10_000, 10, 5, Correct), (100_000, 20, 1, Correct),
        (2_000, 5, 0, Stale), (2_000, 5, 1, Initial), (10_000, 20, 25, Initial),
    ]);
    #[rustfmt::skip]
    add(Model::Register, true, &[
        (2_000, 5, 0, Correct), (10_000, 10, 5, Correct), (100_000, 20, 25, Correct),
        (2_000, 5, 0, Stale), (100_000, 10, 5, Stale),
    ]);
    shapes
}

impl Shape {
    fn history(&self) -> Calls {
        let mut calls = generate(&GeneratorConfig {
            unknown_percent: self.unknown_percent,
            values: (!self.distinct).then_some(5),
            cas_percent: if self.distinct { 0 } else { 20 },
            stale: self.distinct && self.read == Read::Stale,
            ..GeneratorConfig::register(self.operations, self.clients, 7)
        });
        if self.distinct || self.read == Read::Correct {
            return calls;
        }
        let output = |at: usize| match self.read {
            Read::Initial => Some(Value::Nil),
            Read::Impossible => Some(Value::int(0)),
            Read::Correct | Read::Stale => overwritten(&calls, at).map(Value::int),
        };
        let mut reads =
            (self.operations * 3 / 4..self.operations).filter(|at| calls.name(&calls.calls[*at]) == "read");
        if let Some((at, output)) = reads.find_map(|at| Some((at, output(at)?))) {
            calls.calls[at].output = calls.values.intern(output);
        }
        calls
    }

    fn title(&self) -> String {
        let read = match self.read {
            Read::Correct => "none",
            Read::Stale => "stale",
            Read::Initial => "initial",
            Read::Impossible => "impossible",
        };
        format!(
            "{} | {} | {} | {}% | {read}",
            self.model, self.operations, self.clients, self.unknown_percent
        )
    }
}

/// A value that no successful operation wrote between the start of the last write before this read and the read's end.
fn overwritten(calls: &Calls, at: usize) -> Option<i64> {
    let read = &calls.calls[at];
    let succeeded = || calls.calls.iter().filter(|call| call.outcome == Outcome::Ok);
    let last = succeeded().rfind(|call| call.ret < read.invoke && calls.name(call) == "write")?;
    let between = succeeded().filter(|call| call.ret > last.invoke && call.invoke < read.ret);
    let inputs = between.map(|call| calls.values.get(call.input).to_json());
    let written: Vec<i64> = inputs.filter_map(|input| input.as_i64().or(input[1].as_i64())).collect();
    (1..=5).find(|value| !written.contains(value))
}

/// The time of one run, and its verdict if it has reached one.
fn run(command: &str, model: Model, file: &Path, limit: Duration) -> io::Result<(Duration, Option<bool>)> {
    let began = Instant::now();
    let mut child = Command::new(command)
        .args(["check", "--check", "linearizability", "--model", model.name()])
        .arg(file)
        .stdout(Stdio::piped())
        .spawn()?;
    // The output ends when the process does, which can be awaited with a limit.
    let (ended, end) = mpsc::channel();
    let output = child.stdout.take();
    std::thread::spawn(move || ended.send(output.map(|mut output| io::copy(&mut output, &mut io::sink()))));
    if end.recv_timeout(limit).is_err() {
        child.kill()?;
        child.wait()?;
        return Ok((limit, None));
    }
    let status = child.wait()?;
    match status.code() {
        Some(code @ (0 | 1)) => Ok((began.elapsed(), Some(code == 0))),
        _ => Err(io::Error::other(format!("{command} ended without a verdict: {status}"))),
    }
}

fn median(mut numbers: Vec<f64>) -> f64 {
    numbers.sort_by(f64::total_cmp);
    numbers[numbers.len() / 2]
}

fn main() -> io::Result<()> {
    let option = |name: &str| std::env::args().find_map(|word| word.strip_prefix(name).map(str::to_owned));
    let limit = option("--limit=").map_or(Ok(5.0), |seconds| seconds.parse()).map_err(io::Error::other)?;
    let (limit, only) = (Duration::from_secs_f64(limit), option("--only=").unwrap_or_default());
    let mut commands: Vec<String> = std::env::args().skip(1).filter(|word| !word.starts_with("--")).collect();
    if commands.is_empty() {
        commands.push(env!("CARGO_BIN_EXE_harness").to_owned());
    }
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("history.jsonl");
    println!(
        "| model | operations | clients | unknown | changed read | verdict | {} |",
        commands.join(" | ")
    );
    let mut ratios = vec![Vec::new(); commands.len()];
    for shape in shapes().iter().filter(|shape| shape.title().contains(&only)) {
        std::fs::write(&file, json_lines::of(&shape.history()))?;
        let (mut valid, mut first, mut cells) = (None, None, Vec::new());
        for (command, ratios) in commands.iter().zip(&mut ratios) {
            let mut times = Vec::new();
            while times.len() < ROUNDS && times.iter().sum::<Duration>() < ENOUGH {
                let (time, verdict) = run(command, shape.model, &file, limit)?;
                valid = valid.or(verdict);
                assert!(verdict.is_none() || verdict == valid, "{command} disagrees on {}", shape.title());
                times.push(time);
            }
            let bound = if times.contains(&limit) { "> " } else { "" };
            let ms = median(times.iter().map(|time| time.as_secs_f64() * 1e3).collect());
            ratios.push(ms / *first.get_or_insert(ms));
            cells.push(format!("{bound}{ms:.*}", usize::from(ms < 10.0)));
        }
        let verdict = valid.map_or("undecided", |valid| if valid { "valid" } else { "invalid" });
        println!("| {} | {verdict} | {} |", shape.title(), cells.join(" | "));
    }
    println!("\nThe times are medians in milliseconds. Ratios to the first command:");
    for (command, ratios) in commands.iter().zip(ratios).skip(1).filter(|(_, ratios)| !ratios.is_empty()) {
        let least = ratios.iter().copied().fold(f64::INFINITY, f64::min);
        println!("{command}: {:.1} in the median, {least:.2} at least", median(ratios));
    }
    Ok(())
}
