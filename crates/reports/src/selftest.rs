//! The table of `harness selftest`: which shipped workload finds which bundled bug with which check.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::document::{Doc, Text, painted, paragraph, table};
use super::style::Paint;
use crate::cells;

/// The runs of one bug, or of the correct node, with one workload.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SelftestRow {
    /// The system: `lww`.
    pub system: String,
    /// The bug; `None`: the correct node, for which no violation may be found.
    pub bug: Option<String>,
    /// The workload's name.
    pub workload: String,
    /// Number of runs.
    pub runs: u64,
    /// Number of runs in which a required check proved a violation.
    pub found: u64,
    /// The checks that proved a violation, with the number of runs.
    pub checks: BTreeMap<String, u64>,
    /// Number of runs in which the cause of a violation named the bug's mechanism; `None`: no cause is expected.
    #[serde(default)]
    pub explained: Option<u64>,
    /// Seeds of runs with an unexpected result: a bug that was missed or whose cause was not named, a violation of the
    /// correct node, or an undecided run.
    pub missed: Vec<u64>,
}

impl SelftestRow {
    /// Whether all runs had the expected result.
    pub fn passed(&self) -> bool {
        let expected = if self.bug.is_some() { self.runs } else { 0 };
        let is_explained = self.explained.is_none_or(|explained| explained == self.runs);
        self.runs > 0 && self.missed.is_empty() && self.found == expected && is_explained
    }

    fn cells(&self) -> Vec<Text> {
        let bug = self.bug.as_ref().map_or_else(|| ", correct,".to_owned(), |bug| format!(": {bug}"));
        let found = match self.passed() {
            true => painted(Paint::Good, format!("{}/{}", self.found, self.runs)),
            false => painted(Paint::Bad, format!("{}/{} MISSED", self.found, self.runs)),
        };
        let explained =
            self.explained.map_or_else(|| "–".to_owned(), |explained| format!("{explained}/{}", self.runs));
        let mut checks: Vec<(&String, &u64)> = self.checks.iter().collect();
        checks.sort_by_key(|(name, count)| (std::cmp::Reverse(**count), *name));
        let checks = checks.iter().map(|(name, count)| format!("{name} {count}"));
        let seeds = self.missed.iter().map(|seed| format!("wrong with seed {seed}"));
        // One column for bug and workload lets the longest names fit into one table of 80 columns.
        cells![
            format!("{}{bug} in {}", self.system, self.workload),
            found,
            explained,
            Vec::from_iter(checks.chain(seeds)).join(", ")
        ]
    }
}

/// Formats as JSON, with a final newline: `{"schema": 1, "passed": …, "rows": […]}`.
pub fn to_json(rows: &[SelftestRow]) -> String {
    let json = serde_json::json!({
        "schema": super::results::SCHEMA,
        "passed": rows.iter().all(SelftestRow::passed),
        "rows": rows,
    });
    crate::results::json_text(&json)
}

/// The table, and one sentence about all its rows.
pub fn document(rows: &[SelftestRow]) -> Doc {
    let sentence = match (rows.len(), rows.iter().filter(|row| !row.passed()).count()) {
        (0, _) => painted(Paint::Bad, "nothing was run"),
        (_, 0) => painted(
            Paint::Good,
            "every bug was found and explained in every run, and no correct node was blamed",
        ),
        (all, wrong) => painted(Paint::Bad, format!("{wrong} of {all} rows are not as they should be")),
    };
    table(["bug and workload", "found", "cause", "by check (runs)"], rows.iter().map(SelftestRow::cells))
        + paragraph(sentence)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows() -> Vec<SelftestRow> {
        let row =
            |bug: Option<&str>, workload: &str, found, checks: &[(&str, u64)], missed: &[u64]| SelftestRow {
                system: "lww".into(),
                bug: bug.map(str::to_owned),
                workload: workload.into(),
                runs: 3,
                found,
                checks: checks.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect(),
                explained: bug.map(|_| found),
                missed: missed.to_vec(),
            };
        vec![
            row(None, "outage", 0, &[], &[]),
            row(Some("no-catch-up"), "outage", 3, &[("convergence", 3), ("durability", 1)], &[]),
            row(Some("racy-tick"), "concurrent", 2, &[("lww", 2)], &[44]),
        ]
    }

    #[test]
    fn json_has_the_rows_and_whether_all_passed() {
        let json: serde_json::Value = serde_json::from_str(&to_json(&rows())).unwrap();
        assert_eq!(json["passed"], false);
        assert_eq!(json["rows"][2]["missed"], serde_json::json!([44]));
        let back: Vec<SelftestRow> = serde_json::from_value(json["rows"].clone()).unwrap();
        assert_eq!(back, rows());
    }

    #[test]
    fn long_names_do_not_split_the_table() {
        let mut rows = rows();
        rows[2].workload = "pubsub/rare/after-acknowledgement".into();
        rows[2].checks.insert("strict-serializable".into(), 2);
        let text = document(&rows).terminal(&crate::Style::PLAIN);
        assert_eq!(text.matches('┌').count(), 1, "{text}");
        assert!(["strict-serializable", "MISSED", "44"].iter().all(|part| text.contains(part)), "{text}");
    }

    #[test]
    fn a_row_passes_only_if_all_runs_had_the_expected_result() {
        let passed: Vec<bool> = rows().iter().map(SelftestRow::passed).collect();
        assert_eq!(passed, [true, true, false]);
        let mut blamed = rows().remove(0);
        blamed.found = 1;
        assert!(!blamed.passed());
        let unexplained = SelftestRow { explained: Some(2), ..rows().remove(1) };
        assert!(!unexplained.passed(), "the cause was something else in one run");
        let none = SelftestRow { runs: 0, found: 0, ..rows().remove(1) };
        assert!(!none.passed(), "a bug that was never run was never found");
    }
}
