//! The figures by which the cells of a matrix are compared, taken from the checks' measurements in `results.json`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use crate::in_order;
use crate::results::Results;
use checks::Measures;
use histories::history::Level;

/// The figures of one cell over all its runs: counts are summed; quantiles are the median of the runs' quantiles.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CellFigures {
    /// Operations that happened.
    pub ok: u64,
    /// Operations that certainly did not happen.
    pub fail: u64,
    /// Operations whose outcome is unknown.
    pub info: u64,
    /// W, if declared.
    pub write_quorum: Option<u64>,
    /// R, if declared.
    pub read_quorum: Option<u64>,
    /// N, the number of nodes.
    pub nodes: u64,
    /// Number of violations by check, including zeros.
    pub violations: BTreeMap<String, u64>,
    /// One entry per operation, reads first.
    pub latency: Vec<Latency>,
    /// All kinds of writes, by the number of nodes that were unavailable.
    pub writes: Vec<Writes>,
    /// Staleness of reads by their level.
    pub staleness: Vec<Stale>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Latency {
    pub f: String,
    /// Median, ms.
    pub p50_ms: f64,
    /// 99th percentile, ms.
    pub p99_ms: f64,
}

/// Outcomes of writes while a given number of nodes was unavailable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writes {
    /// Number of nodes that were down or stopped.
    pub nodes_out: u64,
    /// Acknowledged writes.
    pub ok: u64,
    /// Writes that certainly did not happen.
    pub fail: u64,
    /// Writes with an unknown outcome.
    pub info: u64,
}

/// Staleness of the reads of one level.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Stale {
    /// The operation: `strong-read` …
    pub f: String,
    /// Reads that could be judged.
    pub reads: u64,
    /// Reads that missed an acknowledged write.
    pub stale: u64,
    /// Maximum number of versions a read was behind.
    pub versions_behind_max: u64,
    /// How long stale reads were behind, median, ms.
    pub behind_p50_ms: Option<f64>,
    /// How long stale reads were behind, maximum, ms.
    pub behind_max_ms: Option<f64>,
    /// The same by the time since the last acknowledged write to the key.
    pub by_age: Vec<AgeBucket>,
}

/// Reads by the time since the last acknowledged write to the key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AgeBucket {
    /// Lower bound (inclusive), ms.
    pub from_ms: u64,
    /// Upper bound (exclusive), ms; `null`: none.
    pub until_ms: Option<u64>,
    /// Reads that could be judged.
    pub reads: u64,
    pub stale: u64,
}

/// Collects the figures of one cell, run by run.
#[derive(Clone, Debug, Default)]
pub struct CellFiguresBuilder {
    sums: CellFigures,
    latency: BTreeMap<String, Vec<(f64, f64)>>,
    behind: BTreeMap<String, Vec<f64>>,
}

impl CellFiguresBuilder {
    pub fn push(&mut self, results: &Results) {
        let sums = &mut self.sums;
        sums.ok += results.load.ok;
        sums.fail += results.load.fail;
        sums.info += results.load.info;
        sums.write_quorum = results.write_quorum;
        sums.read_quorum = results.read_quorum;
        sums.nodes = results.nodes.len() as u64;
        for check in &results.checks {
            *sums.violations.entry(check.name.clone()).or_default() += check.violations_total;
        }
        if let Some(check) = results.measured(Measures::Availability) {
            self.availability(&check.stats);
        }
        if let Some(check) = results.measured(Measures::Staleness) {
            match check.stats.get("levels").and_then(Json::as_object) {
                Some(levels) => {
                    levels
                        .iter()
                        .filter_map(|(f, stats)| Some((f, stats.as_object()?)))
                        .for_each(|(f, stats)| self.staleness(f, stats));
                }
                None => self.staleness(Level::Plain.name(), &check.stats),
            }
        }
    }

    fn availability(&mut self, stats: &Map<String, Json>) {
        for row in rows(stats, "operations") {
            let (Some(f), Some(p50), Some(p99)) =
                (row["f"].as_str(), row["p50_ms"].as_f64(), row["p99_ms"].as_f64())
            else {
                continue;
            };
            self.latency.entry(f.to_owned()).or_default().push((p50, p99));
        }
        for row in rows(stats, "nodes_out") {
            let (Some(f), Some(nodes_out)) = (row["f"].as_str(), row["nodes_out"].as_u64()) else { continue };
            if Level::from_name(f).is_some() {
                continue;
            }
            let new = || Writes { nodes_out, ..Writes::default() };
            let known = in_order::entry(&mut self.sums.writes, |known| known.nodes_out == nodes_out, new);
            known.ok += row["ok"].as_u64().unwrap_or_default();
            known.fail += row["fail"].as_u64().unwrap_or_default();
            known.info += row["info"].as_u64().unwrap_or_default();
        }
        self.sums.writes.sort_by_key(|writes| writes.nodes_out);
    }

    fn staleness(&mut self, f: &str, stats: &Map<String, Json>) {
        let new = || Stale { f: f.to_owned(), ..Stale::default() };
        let known = in_order::entry(&mut self.sums.staleness, |known| known.f == f, new);
        let before = known.stale;
        for row in rows(stats, "by_age") {
            let (Some(reads), Some(p_stale)) = (row["reads"].as_u64(), row["p_stale"].as_f64()) else {
                continue;
            };
            let (from_ms, until_ms) = (row["from_ms"].as_u64().unwrap_or_default(), row["until_ms"].as_u64());
            let stale = (p_stale * reads as f64).round() as u64;
            known.reads += reads;
            known.stale += stale;
            match known.by_age.iter_mut().find(|age| age.from_ms == from_ms) {
                Some(age) => (age.reads, age.stale) = (age.reads + reads, age.stale + stale),
                None => known.by_age.push(AgeBucket { from_ms, until_ms, reads, stale }),
            }
        }
        if known.stale == before {
            return;
        }
        let versions = stats.get("versions_behind").and_then(|versions| versions["max"].as_u64());
        known.versions_behind_max = known.versions_behind_max.max(versions.unwrap_or_default());
        let behind = |name: &str| stats.get("behind_ms").and_then(|behind| behind[name].as_f64());
        self.behind.entry(f.to_owned()).or_default().extend(behind("p50"));
        known.behind_max_ms = known.behind_max_ms.into_iter().chain(behind("max")).reduce(f64::max);
    }

    /// The figures of all runs added so far.
    pub fn figures(&self) -> CellFigures {
        let mut figures = self.sums.clone();
        for (f, quantiles) in &self.latency {
            let of = |pick: fn(&(f64, f64)) -> f64| median(quantiles.iter().map(pick).collect());
            if let (Some(p50_ms), Some(p99_ms)) = (of(|pair| pair.0), of(|pair| pair.1)) {
                figures.latency.push(Latency { f: f.clone(), p50_ms, p99_ms });
            }
        }
        figures.latency.sort_by_key(|latency| place(&latency.f));
        for stale in &mut figures.staleness {
            stale.behind_p50_ms = self.behind.get(&stale.f).cloned().and_then(median);
        }
        figures.staleness.sort_by_key(|stale| place(&stale.f));
        figures
    }
}

/// Position for sorting: reads by level, then all other operations.
fn place(f: &str) -> usize {
    Level::NAMES.iter().position(|name| *name == f).unwrap_or(Level::NAMES.len())
}

fn rows<'s>(stats: &'s Map<String, Json>, name: &str) -> impl Iterator<Item = &'s Json> {
    stats.get(name).and_then(Json::as_array).into_iter().flatten()
}

/// The median; for an even number of values the lower of the middle two.
fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    values.get(values.len().saturating_sub(1) / 2).copied()
}
