//! The files that scripts expect in Maelstrom's `store/latest`, beside those of every run.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, BufWriter};
use std::path::Path;

use crate::check::Verdict;
use crate::history::export::{Target, convert};
use crate::history::import::Options;
use crate::report::results::{CheckRow, Results};
use crate::run::folder::{Folder, point_or_warn};

/// The folder of all runs, in the current directory.
pub const STORE: &str = "store";

/// Adds them to the folder of a run, and points `latest` to it. `report` is what the terminal has shown.
pub fn complete(folder: &Folder, results: &Results, verdict: Verdict, report: &str) -> io::Result<()> {
    let root = folder.root();
    fs::write(root.join("results.edn"), results_edn(results, verdict))?;
    fs::write(root.join("jepsen.log"), report)?;
    fs::create_dir(root.join("node-logs"))?;
    for name in results.nodes.iter().map(|node| format!("{}.log", node.id)) {
        let log = folder.nodes().join(&name);
        if log.is_file() {
            fs::copy(log, root.join("node-logs").join(name))?;
        }
    }
    let open = || File::create(root.join("history.edn")).map(BufWriter::new);
    convert(&folder.history(), Options::default(), Target::Edn, open).map_err(io::Error::other)?;
    let own = Path::new(&results.workload).join(root.file_name().unwrap_or_default());
    for name in ["latest", "current"] {
        point_or_warn(&Path::new(STORE).join(name), &own);
    }
    Ok(())
}

fn edn(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "true",
        Verdict::Invalid => "false",
        Verdict::Unknown => ":unknown",
    }
}

/// The worst verdict of those of `checks` that count.
fn worst<'r>(checks: impl Iterator<Item = &'r CheckRow>) -> Verdict {
    let counted = checks.filter(|check| check.mode.forbids_violations());
    let verdicts: Vec<Verdict> = counted.map(|check| check.verdict).collect();
    [Verdict::Invalid, Verdict::Valid]
        .into_iter()
        .find(|it| verdicts.contains(it))
        .unwrap_or(Verdict::Unknown)
}

/// A map as Clojure prints it, with one entry a line, since scripts read it with grep. `column`: where it begins.
fn map(column: usize, entries: &[(&str, String)]) -> String {
    let lines: Vec<String> = entries.iter().map(|(key, value)| format!("{key} {value}")).collect();
    format!("{{{}}}", lines.join(&format!(",\n{}", " ".repeat(column + 1))))
}

fn results_edn(results: &Results, verdict: Verdict) -> String {
    let load = &results.load;
    let count = load.ok + load.fail + load.info;
    let named = |name: &'static str| results.checks.iter().filter(move |check| check.name == name);
    let stats = [
        (":valid?", edn(worst(named("served"))).to_owned()),
        (":count", count.to_string()),
        (":ok-count", load.ok.to_string()),
        (":fail-count", load.fail.to_string()),
        (":info-count", load.info.to_string()),
    ];
    let is_too_few =
        named("goals").flat_map(|check| &check.violations).any(|it| it.kind == "too-few-succeed");
    let is_available = !is_too_few && worst(named("always-served")) != Verdict::Invalid;
    let availability = [
        (":valid?", is_available.to_string()),
        (":ok-fraction", format!("{:?}", load.ok as f64 / count.max(1) as f64)),
    ];

    let messages = results.messages.unwrap_or_default();
    let counts = |key: &'static str, count: u64| {
        let mut entries = vec![(":send-count", count.to_string()), (":msg-count", count.to_string())];
        if key != ":clients" && messages.operations > 0 {
            entries
                .push((":msgs-per-op", format!("{:?}", (count as f64 / messages.operations as f64) as f32)));
        }
        (key, map(8 + key.len(), &entries))
    };
    let net = [
        counts(":all", messages.of_servers + messages.of_clients),
        counts(":clients", messages.of_clients),
        counts(":servers", messages.of_servers),
        (":valid?", "true".to_owned()),
    ];

    let own = || {
        results
            .checks
            .iter()
            .filter(|check| !["served", "always-served", "goals", "replies"].contains(&&*check.name))
    };
    let mut workload = Vec::new();
    if let Some(latencies) = named("set").find_map(|check| check.stats.get("visible_after_ms")) {
        let quantiles = [("0", "min"), ("0.5", "p50"), ("0.95", "p95"), ("0.99", "p99"), ("1", "max")];
        let ms = |name: &str| (latencies[name].as_f64().unwrap_or_default() as u64).to_string();
        workload
            .push((":stable-latencies", map(30, &quantiles.map(|(quantile, name)| (quantile, ms(name))))));
    }
    let mut kinds = String::new();
    for kind in histories::sorted(own().flat_map(|check| &check.violations).map(|violation| &violation.kind))
    {
        let _ = write!(kinds, " :{kind}");
    }
    workload.push((":anomaly-types", format!("({})", kinds.trim_start())));
    let is_decided = verdict == Verdict::Valid || own().all(|check| check.verdict != Verdict::Unknown);
    let of_workload = Some(worst(own())).filter(|it| is_decided || *it == Verdict::Invalid);
    workload.push((":valid?", edn(of_workload.unwrap_or(Verdict::Unknown)).to_owned()));

    let all = [
        (":stats", map(8, &stats)),
        (":availability", map(15, &availability)),
        (":net", map(6, &net)),
        (":workload", map(11, &workload)),
        (":valid?", edn(verdict).to_owned()),
    ];
    map(0, &all) + "\n"
}
