//! The table of `harness selftest`: which shipped workload finds which bundled bug with which check.
//!
//! The rows are available as a table for the terminal, as JSON, and as Markdown.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde::{Deserialize, Serialize};

use super::style::{Paint, Style};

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

    fn explained(&self) -> String {
        self.explained.map_or_else(|| "–".to_owned(), |explained| format!("{explained}/{}", self.runs))
    }

    fn checks(&self) -> String {
        let mut checks: Vec<(&String, &u64)> = self.checks.iter().collect();
        checks.sort_by_key(|(name, count)| (std::cmp::Reverse(**count), *name));
        checks.iter().map(|(name, count)| format!("{name} {count}")).collect::<Vec<_>>().join(", ")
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

/// Formats as text, with a final newline.
pub fn render(rows: &[SelftestRow], style: &Style) -> String {
    let mut cells: Vec<Vec<String>> = rows
        .iter()
        .map(|row| {
            let verdict = if row.passed() { "ok" } else { "MISSED" };
            let bug = match &row.bug {
                Some(bug) => format!("{}: {bug}", row.system),
                None => format!("{}, correct", row.system),
            };
            let mut checks = row.checks();
            if !row.missed.is_empty() {
                let seeds: Vec<String> = row.missed.iter().map(u64::to_string).collect();
                let _ = write!(
                    checks,
                    "{}wrong with seed {}",
                    if checks.is_empty() { "" } else { "; " },
                    seeds.join(", ")
                );
            }
            vec![
                verdict.into(),
                bug,
                row.workload.clone(),
                format!("{}/{}", row.found, row.runs),
                row.explained(),
                checks,
            ]
        })
        .collect();
    let mut headers = vec!["", "bug", "workload", "found", "cause", "checks"];
    // A second table could not be read by the first column, which only has the outcome. So cells move below the bug's name.
    for (column, header) in [(2, "bug, and workload"), (4, "bug, workload and checks")] {
        if style.fits(&headers, &cells) {
            break;
        }
        headers.remove(column);
        headers[1] = header;
        for row in &mut cells {
            let moved = row.remove(column);
            if !moved.is_empty() {
                let _ = write!(row[1], "\n{moved}");
            }
        }
    }
    let table = style.table(&headers, &cells, |column, text| match (column, text) {
        (0, "ok") => Some(Paint::Good),
        (0, "MISSED") => Some(Paint::Bad),
        _ => None,
    });
    let wrong = rows.iter().filter(|row| !row.passed()).count();
    let sentence = match (rows.len(), wrong) {
        (0, _) => "nothing was run".to_owned(),
        (_, 0) => "every bug was found and explained in every run, and no correct node was blamed".to_owned(),
        (all, wrong) => format!("{wrong} of {all} rows are not as they should be"),
    };
    let paint = if wrong == 0 && !rows.is_empty() { Paint::Good } else { Paint::Bad };
    format!("{table}\n{}\n", style.paint(paint, &sentence))
}

/// Formats as a Markdown table, with a final newline.
pub fn markdown(rows: &[SelftestRow]) -> String {
    let mut out = String::from(
        "| system | bug | workload | found | cause | by check (runs) |\n|---|---|---|---|---|---|\n",
    );
    for row in rows {
        let bug = match &row.bug {
            Some(bug) => format!("`{bug}`"),
            None => "none (the correct node)".to_owned(),
        };
        let checks = if row.checks.is_empty() { "–".to_owned() } else { row.checks() };
        let _ = writeln!(
            out,
            "| {} | {bug} | {} | {}/{} | {} | {checks} |",
            row.system,
            row.workload,
            row.found,
            row.runs,
            row.explained()
        );
    }
    out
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
    fn the_table_is_formatted_as_text_markdown_and_json() {
        insta::assert_snapshot!(render(&rows(), &Style::PLAIN), @r"
    ┌────────┬──────────────────┬────────────┬───────┬───────┬─────────────────────┐
    │        ┆ bug              ┆ workload   ┆ found ┆ cause ┆ checks              │
    ╞════════╪══════════════════╪════════════╪═══════╪═══════╪═════════════════════╡
    │ ok     ┆ lww, correct     ┆ outage     ┆ 0/3   ┆ –     ┆                     │
    │ ok     ┆ lww: no-catch-up ┆ outage     ┆ 3/3   ┆ 3/3   ┆ convergence 3,      │
    │        ┆                  ┆            ┆       ┆       ┆ durability 1        │
    │ MISSED ┆ lww: racy-tick   ┆ concurrent ┆ 2/3   ┆ 2/3   ┆ lww 2; wrong with   │
    │        ┆                  ┆            ┆       ┆       ┆ seed 44             │
    └────────┴──────────────────┴────────────┴───────┴───────┴─────────────────────┘
    1 of 3 rows are not as they should be
    ");
        insta::assert_snapshot!(markdown(&rows()), @r"
    | system | bug | workload | found | cause | by check (runs) |
    |---|---|---|---|---|---|
    | lww | none (the correct node) | outage | 0/3 | – | – |
    | lww | `no-catch-up` | outage | 3/3 | 3/3 | convergence 3, durability 1 |
    | lww | `racy-tick` | concurrent | 2/3 | 2/3 | lww 2 |
    ");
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
        let text = render(&rows, &Style::PLAIN);
        assert_eq!(text.matches('┌').count(), 1, "{text}");
        assert!(text.contains("strict-serializable 2"), "{text}");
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
