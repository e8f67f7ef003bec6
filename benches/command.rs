//! `harness check` on a million register operations, as a whole process: `cargo bench --bench command -- [BINARY…]`.
//!
//! It times the binaries that are named, such as the release archive's, or else the one that Cargo has built. They take turns, as
//! the machine's load varies, and each median is given as a ratio to the first.

mod json_lines;

use std::process::{Command, Stdio};
use std::time::Instant;

use checks::generate::{GeneratorConfig, generate};

const OPERATIONS: usize = 1_000_000;
const ROUNDS: usize = 11;

fn main() -> std::io::Result<()> {
    let mut binaries: Vec<String> =
        std::env::args().skip(1).filter(|argument| !argument.starts_with("--")).collect();
    if binaries.is_empty() {
        binaries.push(env!("CARGO_BIN_EXE_harness").to_owned());
    }
    let folder = tempfile::tempdir()?;
    let history = folder.path().join("registers.jsonl");
    let calls = generate(&GeneratorConfig { keys: 8, ..GeneratorConfig::register(OPERATIONS, 10, 7) });
    std::fs::write(&history, json_lines::of(&calls))?;

    let mut seconds = vec![Vec::new(); binaries.len()];
    for _ in 0..ROUNDS {
        for (binary, seconds) in binaries.iter().zip(&mut seconds) {
            let began = Instant::now();
            let status = Command::new(binary).arg("check").arg(&history).stdout(Stdio::null()).status()?;
            seconds.push(began.elapsed().as_secs_f64());
            assert!(status.success(), "{binary} did not find the history valid: {status}");
        }
    }
    seconds.iter_mut().for_each(|seconds| seconds.sort_by(f64::total_cmp));
    println!(
        "{OPERATIONS} operations, {} MB, median of {ROUNDS} runs",
        history.metadata()?.len() / 1_000_000
    );
    for (binary, own) in binaries.iter().zip(&seconds) {
        let (median, first) = (own[ROUNDS / 2], seconds[0][ROUNDS / 2]);
        println!(
            "{median:.3} s ({:.3} to {:.3})  {:.2} of the first  {binary}",
            own[0],
            own[ROUNDS - 1],
            median / first
        );
    }
    Ok(())
}
