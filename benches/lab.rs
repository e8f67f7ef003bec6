//! `harness lab` in a browser: the time to a running cluster, then frames and memory of a long session.
//! `cargo bench --bench lab -- 60` runs it for an hour, which makes over 1,000,000 operations; by default for a minute.

#[path = "../tests/e2e/browser/cdp.rs"]
#[expect(dead_code, reason = "only the tests use keys and the mouse")]
mod cdp;
#[path = "../tests/common/mod.rs"]
#[expect(dead_code, unused_imports, reason = "only the tests require other programs")]
mod common;
#[path = "../tests/e2e/browser/lab_process.rs"]
mod lab_process;

use std::time::Instant;

use serde_json::json;

use cdp::Browser;
use lab_process::{Lab, until};

const RUNNING: &str = "phase === 'running' && state?.nodes.every((node) => node.state === 'up')";
/// Operations per second.
const RATE: u32 = 300;

/// Counts operations, and the time from each frame to the next, in `seen`.
const WATCH: &str = "window.seen = { operations: 0, frames: 0, slow: 0, longest_ms: 0 };
    addFigures = ((add) => (sample, ...rest) => { seen.operations += sample[1] + sample[2] + sample[3]; add(sample, ...rest) })(addFigures);
    const frame = (last) => requestAnimationFrame((now) => {
        seen.frames += 1;
        seen.slow += now - last > 50.5;
        seen.longest_ms = Math.max(seen.longest_ms, Math.round(now - last));
        frame(now);
    });
    requestAnimationFrame(frame)";

fn main() {
    let mut browser = Browser::start();
    // `cargo test --benches` passes no `--bench`: run once as a smoke test.
    let is_full = std::env::args().any(|argument| argument == "--bench");
    let minutes = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(1);
    for tour in ["lww", "quorum", "broadcast", "pubsub"] {
        let mut times: Vec<f64> =
            (0..if is_full { 5 } else { 1 }).map(|_| start(&mut browser, tour)).collect();
        times.sort_by(f64::total_cmp);
        let (median, most) = (times[times.len() / 2], times[times.len() - 1]);
        println!("{tour}: running on the page after {median:.2} s (at most {most:.2}; target 2)");
    }
    session(&mut browser, minutes, if is_full { 60_000 } else { 1_000 });
}

/// The time from the command until the page shows all nodes running, s.
fn start(browser: &mut Browser, tour: &str) -> f64 {
    let began = Instant::now();
    let lab = Lab::start(&["--tour", tour]);
    browser.open_url(&lab.url, 1440, 900, false);
    until(browser, RUNNING);
    began.elapsed().as_secs_f64()
}

/// Prints a row after each of `rows` periods.
fn session(browser: &mut Browser, rows: u32, period_ms: u32) {
    let workload = concat!(env!("CARGO_MANIFEST_DIR"), "/workloads/partition.toml");
    // Few keys: the page compares all replica contents, which takes memory per key.
    let few_keys = ["--set", "load.once=0", "--set", "load.rotate=1m"];
    let lab = Lab::start(&[&[workload, "--set", "load.clients=12"][..], &few_keys].concat());
    browser.open_url(&lab.url, 1440, 900, false);
    until(browser, RUNNING);
    browser.call("Performance.enable", json!({}));
    browser.eval(WATCH);
    browser.eval(&format!("ask('POST', '/load', {{ running: true, rate: {RATE} }})"));
    println!("minute  operations   frames  over 50 ms  longest ms  page MB  harness MB");
    for minute in 1..=rows {
        browser.eval("seen.longest_ms = 0");
        let seen = browser.eval(&format!("new Promise((done) => setTimeout(() => done(seen), {period_ms}))"));
        let [operations, frames, slow, longest_ms] = ["operations", "frames", "slow", "longest_ms"]
            .map(|name| seen[name].as_u64().unwrap_or_default());
        let (page, harness) = (browser.metric("JSHeapUsedSize") / 1e6, resident_mb(lab.process.id()));
        println!(
            "{minute:6}  {operations:10}  {frames:7}  {slow:10}  {longest_ms:10}  {page:7.1}  {harness:10.1}"
        );
    }
}

/// The resident memory of a process, MB; 0 where there is no `/proc`.
fn resident_mb(pid: u32) -> f64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let field = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB"));
    field.and_then(|kb| kb.parse::<f64>().ok()).unwrap_or_default() * 1024.0 / 1e6
}
