//! Aimed and random search, side by side: `cargo bench --bench hunt -- [BINARY] [--bug=NAME]… [--seeds=N] [--for=SECONDS] [--jobs=N]`.
//!
//! For each bug and seed, `harness hunt pubsub/rare/chaos` runs twice at the same time, once with `--random`, until it finds a violation. A
//! search that finds none counts with the whole time, so a ratio marked with `>` is a lower bound. All bugs are hunted side by side.

use std::process::{Child, Command, Stdio};

use serde_json::Value as Json;

const BUGS: [&str; 5] = [
    "drops-uncommitted",
    "matches-on-election",
    "keeps-later-term",
    "votes-for-longer-log",
    "counts-pre-votes",
];

type Error = Box<dyn std::error::Error + Send + Sync>;

fn main() -> Result<(), Error> {
    let (mut binary, mut bugs) = (env!("CARGO_BIN_EXE_harness").to_owned(), Vec::new());
    let (mut seeds, mut limit_s, mut jobs) = (5_u64, 300_u64, 1_u64);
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
    let hunts = Hunts { binary, seeds, limit_s, jobs };
    let lines = std::thread::scope(|scope| {
        let compared: Vec<_> = bugs.iter().map(|bug| scope.spawn(|| hunts.compare(bug))).collect();
        compared
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|_| Err("a panic".into())))
            .collect::<Vec<_>>()
    });
    for line in lines {
        println!("{}", line?);
    }
    Ok(())
}

struct Hunts {
    binary: String,
    seeds: u64,
    limit_s: u64,
    jobs: u64,
}

impl Hunts {
    fn compare(&self, bug: &str) -> Result<String, Error> {
        let mut times: [Vec<Option<f64>>; 2] = Default::default();
        for seed in 1..=self.seeds {
            let folder = tempfile::tempdir()?;
            let start = |is_random: bool| {
                let mut command = Command::new(&self.binary);
                command.args(["hunt", "pubsub/rare/chaos", "--json", "--fail-fast", "--shrink-for=0s"]);
                command.arg(format!("--node={{{{ harness }}}} node pubsub --bug {bug}"));
                command.args([
                    format!("--seed={seed}"),
                    format!("--for={}s", self.limit_s),
                    format!("--jobs={}", self.jobs),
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
            eprintln!(
                "{bug}, seed {seed}: aimed {:.0?}, random {:.0?}",
                times[0].last().copied().flatten(),
                times[1].last().copied().flatten()
            );
        }
        let [aimed, random] = times.each_ref().map(|times| median(times));
        let limit_s = self.limit_s as f64;
        let ratio = match (aimed, random) {
            (None, None) => "unknown".to_owned(),
            (Some(aimed), None) => format!("> {:.1}", limit_s / aimed),
            (None, Some(random)) => format!("< {:.1}", random / limit_s),
            (Some(aimed), Some(random)) => format!("{:.1}", random / aimed),
        };
        Ok(format!("{bug}: ratio {ratio}; seconds aimed {:.0?}, random {:.0?}", times[0], times[1]))
    }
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
