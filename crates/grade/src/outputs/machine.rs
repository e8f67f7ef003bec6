//! `machine.csv`: the state of the machine and the isolation of nodes during each run; and a one-line summary.
//!
//! This is the only output about the class that is not reproducible.

use super::csv::line;
use crate::journal::KnownResults;
use crate::record::UnitRecord;

const HEADER: [&str; 10] = [
    "submission",
    "item",
    "repeat",
    "attempts",
    "seconds",
    "busy_percent",
    "longest_wait_ms",
    "least_memory_mib",
    "kept_from_nodes",
    "time",
];

/// One row per run, for its last attempt: number of attempts, duration, share of CPU time in use, longest
/// time that a runnable thread waited for a CPU, minimum available memory, and isolation of nodes.
pub fn render(known: &KnownResults) -> String {
    let rows = known.units.values().map(|unit| {
        line(&[
            unit.unit.submission.clone(),
            unit.unit.item.clone(),
            unit.unit.repeat.to_string(),
            unit.attempts.to_string(),
            format!("{:.1}", unit.duration_ms as f64 / 1e3),
            format!("{:.0}", unit.host.busy * 100.0),
            unit.host.late_ms.to_string(),
            (unit.host.available >> 20).to_string(),
            unit.isolation.clone(),
            if unit.simulated { "simulated" } else { "real" }.to_owned(),
        ])
    });
    line(&HEADER.map(str::to_owned)) + &rows.collect::<String>()
}

/// The kinds of isolation that nodes should have, as the journal names them.
const NODES_KEPT_FROM: [&str; 3] = ["files", "signals", "network"];

/// `12 runs; the machine was busy 64% of the time, and a thread that could run waited up to 31 ms. Nodes were isolated from
/// your files, processes and network.` Empty if there were no runs.
pub fn summary(known: &KnownResults) -> String {
    let units: Vec<&UnitRecord> = known.units.values().collect();
    if units.is_empty() {
        return String::new();
    }
    let busy = units.iter().map(|unit| unit.host.busy).sum::<f64>() / units.len() as f64;
    let late = units.iter().map(|unit| unit.host.late_ms).max().unwrap_or(0);
    let repeated = units.iter().filter(|unit| unit.attempts > 1).count();
    let known: Vec<&str> =
        units.iter().map(|unit| unit.isolation.as_str()).filter(|list| !list.is_empty()).collect();
    let was_kept = |word: &&str| !known.is_empty() && missing(known.iter().copied(), &[*word]).is_none();
    let kept: Vec<&str> = NODES_KEPT_FROM.into_iter().filter(was_kept).map(thing).collect();
    let isolated = match kept.as_slice() {
        [] => String::new(),
        kept => format!(" Nodes were isolated from your {}.", checks::list(kept)),
    };
    let simulated = match units.iter().filter(|unit| unit.simulated).count() {
        0 => String::new(),
        count => format!(", {count} of them in simulated time"),
    };
    let again = match repeated {
        0 => String::new(),
        1 => "; 1 was repeated".to_owned(),
        count => format!("; {count} were repeated"),
    };
    format!(
        "{}{simulated}{again}; the machine was busy {:.0}% of the time, and a thread that could run waited up to {late} ms.{isolated}",
        checks::counted(units.len(), "run"),
        busy * 100.0,
    )
}

/// The isolation that nodes or builds lacked, in a sentence; empty if it was complete.
pub fn missing_isolation(known: &KnownResults) -> String {
    let nodes = known.units.values().map(|unit| unit.isolation.as_str());
    let builds = known.prepared.values().map(|prepared| prepared.isolation.as_str());
    let nodes = missing(nodes, &NODES_KEPT_FROM)
        .map(|missing| format!("nodes were not isolated from your {missing}"));
    let builds = missing(builds, &["files", "signals"])
        .map(|missing| format!("builds were not isolated from your {missing}"));
    let missing: Vec<String> = nodes.into_iter().chain(builds).collect();
    match missing.is_empty() {
        true => String::new(),
        false => format!("Isolation was missing: {}.", missing.join("; ")),
    }
}

/// Those of the `expected` words that any of the lists lacks. Empty lists are unknown.
fn missing<'a>(lists: impl Iterator<Item = &'a str>, expected: &[&str]) -> Option<String> {
    let lists: Vec<&str> = lists.filter(|list| !list.is_empty()).collect();
    let lacks = |word: &&&str| lists.iter().any(|list| !list.split(' ').any(|kept| kept == **word));
    let missing: Vec<&str> = expected.iter().filter(lacks).copied().map(thing).collect();
    (!missing.is_empty()).then(|| checks::list(&missing))
}

/// What a kind of isolation protects.
fn thing(kind: &str) -> &str {
    if kind == "signals" { "processes" } else { kind }
}
