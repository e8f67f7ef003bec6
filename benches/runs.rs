//! Long runs and runs of many nodes, as whole processes: `cargo bench --bench runs -- [BINARY…] [--long=SECONDS]… [--nodes=COUNT]…`.
//!
//! `--long` runs the workload `outage` with 24 clients and no limit of the rate. `--nodes` runs it with that many nodes and 100
//! operations a second. Each is run once with each binary that is named, or else with the one that Cargo has built. Memory and
//! descriptors are those of the harness alone, read from `/proc`.

use std::fs::{self, File};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value as Json;

const DEFAULT_CASES: [&str; 3] = ["--long=10", "--long=100", "--nodes=25"];
/// How often memory is read. Listing thousands of descriptors would disturb the run, so that is done only every tenth time.
const POLL: Duration = Duration::from_millis(20);

type Error = Box<dyn std::error::Error>;

fn main() -> Result<(), Error> {
    let arguments = std::env::args().skip(1).filter(|argument| argument != "--bench");
    let (mut cases, mut binaries): (Vec<String>, Vec<String>) =
        arguments.partition(|argument| argument.starts_with("--"));
    if binaries.is_empty() {
        binaries.push(env!("CARGO_BIN_EXE_harness").to_owned());
    }
    if cases.is_empty() {
        cases.extend(DEFAULT_CASES.map(str::to_owned));
    }
    for case in &cases {
        let settings = settings(case)?;
        for binary in &binaries {
            println!("{case}  {}  {binary}", measure(binary, &settings)?);
        }
    }
    Ok(())
}

/// The values of `--set` for a case.
fn settings(case: &str) -> Result<Vec<String>, Error> {
    Ok(match case.split_once('=') {
        Some(("--long", seconds)) => {
            vec!["load.rate=0".into(), "load.clients=24".into(), format!("load.duration={seconds}s")]
        }
        Some(("--nodes", count)) => {
            let nodes: Vec<String> = (1..=count.parse()?).map(|number: u32| format!("n{number}")).collect();
            vec![format!("cluster.nodes={nodes:?}"), format!("load.clients={count}"), "load.rate=100".into()]
        }
        _ => return Err(format!("{case}: expected --long=SECONDS or --nodes=COUNT").into()),
    })
}

/// Runs a case, and describes what it took.
fn measure(binary: &str, settings: &[String]) -> Result<String, Error> {
    let folder = tempfile::tempdir()?;
    let printed = folder.path().join("results.json");
    let mut command = Command::new(binary);
    command.args(["run", "outage", "--seed", "1", "--json", "--quiet", "--results"]).arg(folder.path());
    command.args(settings.iter().flat_map(|setting| ["--set", setting])).stdout(File::create(&printed)?);
    let (began, mut child) = (Instant::now(), command.spawn()?);
    let (mut peak_kb, mut descriptors, mut polls) = (0, 0, 0_u64);
    while child.try_wait()?.is_none() {
        peak_kb = peak_memory_kb(child.id()).unwrap_or(peak_kb);
        if polls % 10 == 0 {
            descriptors =
                descriptors.max(fs::read_dir(format!("/proc/{}/fd", child.id())).map_or(0, Iterator::count));
        }
        polls += 1;
        std::thread::sleep(POLL);
    }
    let took_s = began.elapsed().as_secs_f64();
    let results: Json = serde_json::from_slice(&fs::read(printed)?)?;
    let heal = results["phases"].as_array().into_iter().flatten().find(|phase| phase["phase"] == "heal");
    let heal_ms = heal
        .and_then(|phase| phase["began_ms"].as_f64())
        .ok_or(format!("the run failed: {}", results["why"]))?;
    let count = |outcome: &str| results["load"][outcome].as_u64().unwrap_or_default();
    let operations = count("ok") + count("fail") + count("info");
    let history = folder.path().join("outage/latest/history.jsonl").metadata()?.len();
    let page = folder.path().join("outage/latest/report.html").metadata()?.len();
    Ok(format!(
        "{} {:.1} s after the load; {operations} operations, {} failed; {} MB, {} bytes an operation; {descriptors} descriptors; \
         history {} bytes an operation; page {:.1} MB",
        results["verdict"].as_str().unwrap_or("?"),
        took_s - heal_ms / 1e3,
        count("fail"),
        peak_kb * 1024 / 1_000_000,
        peak_kb * 1024 / operations.max(1),
        history / operations.max(1),
        page as f64 / 1e6,
    ))
}

/// The most resident memory that a process has had, in KiB.
fn peak_memory_kb(pid: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse().ok())
}
