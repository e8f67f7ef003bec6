//! Aimed and random search, side by side: `cargo bench --bench hunt -- [BINARY] [--bug=NAME]… [--seeds=N] [--for=SECONDS] [--jobs=N]`.
//!
//! For each bug and seed, `harness hunt pubsub/rare/chaos` runs twice at the same time, once with `--random`, until it finds a violation. A
//! search that finds none counts with the whole time, so a ratio marked with `>` is a lower bound. The bug `none` is the correct node.

use std::process::{Child, Command, Stdio};

use serde_json::Value as Json;

const BUGS: [&str; 5] = [
    "drops-uncommitted",
    "matches-on-election",
    "keeps-later-term",
    "votes-for-longer-log",
    "counts-pre-votes",
];

type Error = Box<dyn std::error::Error>;

fn main() -> Result<(), Error> {
    let (mut binary, mut bugs) = (env!("CARGO_BIN_EXE_harness").to_owned(), Vec::new());
    let (mut seeds, mut limit_s, mut jobs) = (5_u64, 600_u64, 3_u64);
    for argument in std::env::args().skip(1).filter(|argument| argument != "--bench") {
        match argument.split_once('=') {
            Some(("--bug", name)) => bugs.push(name.to_owned()),
            Some(("--seeds", count)) => seeds = count.parse::<u64>()?.max(1),
            Some(("--for", seconds)) => limit_s = seconds.parse()?,
            Some(("--jobs", count)) => jobs = count.parse()?,
            Some(_) => return Err(format!("{argument}: expected --bug, --seeds, --for or --jobs").into()),
            None => binary = argument,
        }
    }
    if bugs.is_empty() {
        bugs.extend(BUGS.map(str::to_owned));
    }
    for bug in &bugs {
        let mut times: [Vec<Option<f64>>; 2] = Default::default();
        for seed in 1..=seeds {
            let folder = tempfile::tempdir()?;
            let start = |is_random: bool| {
                let node = if bug == "none" { String::new() } else { format!(" --bug {bug}") };
                let mut command = Command::new(&binary);
                command.args(["hunt", "pubsub/rare/chaos", "--json", "--fail-fast", "--shrink-for=0s"]);
                command.arg(format!("--node={{{{ harness }}}} node pubsub{node}"));
                command.args([
                    format!("--seed={seed}"),
                    format!("--for={limit_s}s"),
                    format!("--jobs={jobs}"),
                ]);
                command.arg("--out").arg(folder.path().join(is_random.to_string()));
                command
                    .args(is_random.then_some("--random"))
                    .stdout(Stdio::piped())
                    .stderr(Stdio::null())
                    .spawn()
            };
            for (search, times) in [start(false)?, start(true)?].into_iter().zip(&mut times) {
                times.push(found_after_s(search)?);
            }
        }
        let [aimed, random] = times.each_ref().map(|times| median(times));
        let or_limit = |time: Option<f64>| time.unwrap_or(limit_s as f64);
        let ratio = match (aimed, random) {
            (None, None) => "unknown".to_owned(),
            (Some(_), None) => format!("> {:.1}", or_limit(random) / or_limit(aimed)),
            (None, Some(_)) => format!("< {:.1}", or_limit(random) / or_limit(aimed)),
            (Some(aimed), Some(random)) => format!("{:.1}", random / aimed),
        };
        println!("{bug}: ratio {ratio}; seconds aimed {:.0?}, random {:.0?}", times[0], times[1]);
    }
    Ok(())
}

fn found_after_s(search: Child) -> Result<Option<f64>, Error> {
    let summary: Json = serde_json::from_slice(&search.wait_with_output()?.stdout)?;
    if let Some(problem) = summary["problem"].as_str() {
        return Err(problem.into());
    }
    Ok(summary["findings"][0]["after_ms"].as_f64().map(|ms| ms / 1e3))
}

/// `None` counts as longer than any time.
fn median(times: &[Option<f64>]) -> Option<f64> {
    let mut found: Vec<f64> = times.iter().flatten().copied().collect();
    found.sort_by(f64::total_cmp);
    found.get(times.len() / 2).copied()
}
