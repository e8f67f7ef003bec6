//! How long users wait for a verdict, as whole processes: `cargo bench --profile dev --bench waits -- BINARY… [--CASE]…`.
//!
//! | case | what is waited for | needs |
//! |---|---|---|
//! | `--early` | `--fail-fast` on a run of 60 s that goes wrong at its start | |
//! | `--stale` | the same at full load, with stale reads | |
//! | `--starter` | `lab2 --fail-fast` on the starter node | Python |
//! | `--lost` | commits that Patroni has lost, under `replication` | Patroni, PostgreSQL, etcd |
//! | `--class` | the grading of 20 submissions by the rubric `lab2`, with their points | Python |
//! | `--half-class` | the same with every second submission | Python |
//!
//! Each case is run once with each binary. Without a case, `--early` and `--starter` are.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Instant;

use serde_json::Value as Json;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const STARTER: &str = "src/cli/init/lab2.py";

/// Nodes in `tests/nodes/`, and how many students hand in each. The first twelve submissions are correct.
const CLASS: [(&str, usize); 11] = [
    ("asyncio_node", 2),
    ("by_port", 2),
    ("other_names", 2),
    ("plaintext_put", 2),
    ("single_threaded", 2),
    ("threading_ok", 1),
    ("retries_slowly", 1),
    ("clock_stays_at_0", 1),
    ("flasklike", 2),
    ("no_receive_rule", 2),
    ("nostatus_miss200", 1),
];

type Error = Box<dyn std::error::Error>;

fn main() -> Result<(), Error> {
    let arguments = std::env::args().skip(1).filter(|argument| argument != "--bench");
    let (mut cases, binaries): (Vec<String>, Vec<String>) =
        arguments.partition(|argument| argument.starts_with("--"));
    if binaries.is_empty() {
        return Err("name a release binary".into());
    }
    if cases.is_empty() {
        cases.extend(["--early", "--starter"].map(str::to_owned));
    }
    for case in &cases {
        for binary in &binaries {
            let folder = tempfile::tempdir()?;
            let mut command = Command::new(std::path::absolute(binary)?);
            command.args(prepare(case, folder.path())?).current_dir(&folder);
            let began = Instant::now();
            let output = command.output()?;
            println!("{case}  {:.1} s, {}  {binary}", began.elapsed().as_secs_f64(), output.status);
            println!("{}", summary(case, folder.path(), &output)?);
        }
    }
    Ok(())
}

/// Writes the files of a case, and returns the arguments of its command.
fn prepare(case: &str, folder: &Path) -> Result<Vec<String>, Error> {
    let own = |path: &str| PathBuf::from(ROOT).join(path);
    let line = match case {
        "--early" => {
            "run concurrent --node '{{ harness }} node lww --bug no-tick' --set load.duration=60s --seed 1 --fail-fast"
        }
        "--stale" => {
            "run outage --node '{{ harness }} node lww --bug cached-reads' --set load.rate=0 --set load.clients=24 \
             --set load.duration=60s --seed 1 --fail-fast"
        }
        "--starter" => {
            fs::copy(own(STARTER), folder.join("node.py"))?;
            "run lab2 --node 'python3 node.py' --seed 1 --fail-fast"
        }
        "--lost" => {
            for file in ["failover.toml", "patroni_client.py"] {
                fs::copy(own("workloads/patroni").join(file), folder.join(file))?;
            }
            "run failover.toml --var synchronous=false --seed 1 --set load.kind=txn --set load.duration=30s --unset settle.after \
             --set 'fault=[{ at = \"1s\", for = \"26s\", partition = { isolate = \"leader\" } }]' \
             --set 'checks={ replication = \"required\" }'"
        }
        "--class" | "--half-class" => {
            let mut takes_part = [true, case == "--class"].into_iter().cycle();
            let mut hand_in = |name: &str, program: &str| {
                if takes_part.next() == Some(false) {
                    return Ok(());
                }
                let submission = folder.join("class").join(name);
                fs::create_dir_all(&submission).and_then(|()| fs::write(submission.join("node.py"), program))
            };
            for (node, count) in CLASS {
                let program = fs::read_to_string(own(&format!("tests/nodes/{node}.py")))?;
                (1..=count).try_for_each(|number| hand_in(&format!("{number}-{node}"), &program))?;
            }
            hand_in("1-starter", &fs::read_to_string(own(STARTER))?)?;
            hand_in("1-syntax-error", "def main(:\n")?;
            "grade class --rubric lab2 --out grades"
        }
        _ => {
            return Err(format!(
                "{case}: expected --early, --stale, --starter, --lost, --class or --half-class"
            )
            .into());
        }
    };
    Ok(shell_words::split(line)?)
}

/// The points of a class and how many of its runs were repeated, or else the verdict.
fn summary(case: &str, folder: &Path, output: &Output) -> Result<String, Error> {
    if !matches!(case, "--class" | "--half-class") {
        let printed =
            String::from_utf8_lossy(if output.stdout.is_empty() { &output.stderr } else { &output.stdout });
        return Ok(format!("    {}", printed.lines().last().unwrap_or_default()));
    }
    let grades: Json = serde_json::from_slice(&fs::read(folder.join("grades/grades.json"))?)?;
    let rows = grades["submissions"].as_array().into_iter().flatten();
    let points: String = rows.map(|row| format!("    {} {}\n", row["submission"], row["points"])).collect();
    let journal = fs::read_to_string(folder.join("grades/grading.jsonl"))?;
    let attempts =
        journal.lines().filter_map(|line| serde_json::from_str::<Json>(line).ok()?["attempts"].as_u64());
    let attempts: Vec<u64> = attempts.collect();
    let repeated = attempts.iter().filter(|count| **count > 1).count();
    Ok(format!("{points}    {repeated} of {} runs were repeated alone", attempts.len()))
}
