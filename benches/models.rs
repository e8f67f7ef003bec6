//! The register of `docs/guides/own-checkers.md` in Python against the built-in one: `cargo bench --bench models -- [--only=TEXT]`.
//!
//! Both judge the same 100,000 operations, in turns. *Judging* is the time from operations in memory to the verdict and its
//! proof; for the model it includes starting and ending `python3`. *With reading* adds to both the time to parse the history's
//! JSON lines, as `harness check` has to.

mod json_lines;
#[path = "../crates/checks/tests/checks/models/python.rs"]
mod python;

use std::path::Path;
use std::time::Instant;

use histories::check::Verdict;
use histories::check::budget::Budget;
use histories::check::generate::{GeneratorConfig, generate};
use histories::check::linearizability::{self, Options, program};
use histories::check::models::{Initial, Model};
use histories::history::calls::{Call, Calls};
use histories::history::{Outcome, Value, import};

use python::{INTERPRETER, Python, register};

const OPERATIONS: usize = 100_000;
/// Each is timed up to this often, until that has taken [`ENOUGH_S`].
const ROUNDS: usize = 7;
const ENOUGH_S: u64 = 4;

const PLAIN: &str = r#""initial": None"#;
const DECLARED: &str = r#""initial": None, "read_only": ["read"], "overwrites": ["write"]"#;

/// A fifth of the operations are compare-and-set; the others read and write.
fn history(values: Option<u64>, clients: u32, keys: u32, unknown_percent: u64, stale: bool) -> Calls {
    let config = GeneratorConfig::register(OPERATIONS, clients, 7);
    let mut calls =
        generate(&GeneratorConfig { values, keys, unknown_percent, stale, cas_percent: 20, ..config });
    if values.is_none() {
        swap_successfully(&mut calls);
    }
    calls
}

/// With unique values no generated compare-and-set succeeds. So those fail, and a write that overlaps no other write of its
/// key becomes a compare-and-set of the value before it.
fn swap_successfully(calls: &mut Calls) {
    let (write, cas) = (calls.function("write"), calls.function("cas"));
    let (order, starts) = calls.by_key();
    for range in starts.windows(2) {
        let of_key = order[range[0] as usize..range[1] as usize]
            .iter()
            .map(|at| (*at as usize, calls.calls[*at as usize]));
        // The generator gives an unknown outcome no end, but decides it within a few events.
        let ended = |(at, call): (usize, Call)| (at, Call { ret: call.ret.min(call.invoke + 500), ..call });
        let writes: Vec<_> = of_key.filter(|(_, call)| call.f == write).map(ended).collect();
        let (mut ended, mut was_alone) = (0, false);
        for three in writes.windows(3) {
            let [(_, before), (at, own), (_, after)] = [three[0], three[1], three[2]];
            ended = ended.max(before.ret);
            let is_alone = ended < own.invoke && own.outcome == Outcome::Ok;
            if was_alone && is_alone && own.ret < after.invoke {
                let pair = format!("[{},{}]", calls.values.get(before.input), calls.values.get(own.input));
                let pair = calls.values.intern(Value::Json(pair.into()));
                (calls.calls[at].f, calls.calls[at].input, calls.calls[at].output) = (cas, pair, pair);
            }
            was_alone = is_alone;
        }
    }
}

fn timed<T>(times_ms: &mut Vec<f64>, work: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    let done = work();
    times_ms.push(began.elapsed().as_secs_f64() * 1e3);
    done
}

fn median(mut numbers: Vec<f64>) -> f64 {
    numbers.sort_by(f64::total_cmp);
    numbers[numbers.len() / 2]
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("{}", *INTERPRETER);
    let only = std::env::args().find_map(|word| word.strip_prefix("--only=").map(str::to_owned));
    println!(
        "| values | clients | keys | unknown | declarations | verdict | reading | built-in | Python | lines | judging | with reading |"
    );
    for (values, clients, keys, unknown, stale, first_line) in [
        (Some(5), 5, 1, 0, false, PLAIN),
        (Some(5), 10, 1, 1, false, PLAIN),
        (Some(5), 20, 1, 5, false, PLAIN),
        (Some(5), 10, 1000, 1, false, PLAIN),
        (Some(5), 5, 1, 0, true, PLAIN),
        (None, 5, 1, 0, false, DECLARED),
        (None, 10, 1, 1, false, DECLARED),
        (None, 10, 1000, 1, false, DECLARED),
        (None, 10, 1000, 1, true, DECLARED),
        (None, 5, 1, 0, true, DECLARED),
        (None, 5, 1, 0, false, PLAIN),
        (None, 10, 1000, 1, false, PLAIN),
    ] {
        let title = format!(
            "{} | {clients} | {keys} | {unknown}% | {}",
            values.map_or("unique".into(), |count| count.to_string()),
            if first_line == PLAIN { "none" } else { "both" }
        );
        if only.as_ref().is_some_and(|only| !title.contains(only)) {
            continue;
        }
        let (text, source) =
            (json_lines::of(&history(values, clients, keys, unknown, stale)), register(first_line));
        let [mut reading, mut own, mut modelled] = [const { Vec::new() }; 3];
        let (began, mut lines, mut verdict) = (Instant::now(), 0, Verdict::Unknown);
        let mut proof = None;
        while own.len() < ROUNDS && began.elapsed().as_secs() < ENOUGH_S {
            let read =
                || import::read_from(text.as_bytes(), Path::new("h.jsonl"), import::Options::default());
            let calls = timed(&mut reading, read)?;
            let options = Options::new(Model::CasRegister, Initial::Default);
            verdict = timed(&mut own, || linearizability::judge(&calls, &options))?.verdict;
            let (result, _) = timed(&mut modelled, || {
                let mut python = Python::start(&source);
                let result = program::judge(&calls, &Budget::default(), &mut python, true);
                lines = python.lines;
                result
            })?;
            proof = result.proofs.first().map(|proof| format!(", proof of {}", proof.ops.len()));
            assert_eq!(verdict == Verdict::Invalid, stale, "{title}");
            assert_eq!(result.verdict, verdict, "{title}: {:?}", result.reason);
        }
        let [reading, own, modelled] = [reading, own, modelled].map(median);
        let proof = proof.unwrap_or_default();
        let (judging, all) = (modelled / own, (reading + modelled) / (reading + own));
        println!(
            "| {title} | {verdict}{proof} | {reading:.0} | {own:.0} | {modelled:.0} | {lines} | {judging:.1} | {all:.1} |"
        );
    }
    println!(
        "\nThe times are medians in milliseconds; the last two columns are ratios of Python to the built-in model."
    );
    Ok(())
}
