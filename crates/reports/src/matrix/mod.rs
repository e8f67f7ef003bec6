//! Results of a matrix: one workload run with all combinations of some variables, for comparison.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use figures::{AgeBucket, CellFigures, CellFiguresBuilder, Latency, Stale, Writes};

use super::repeat::{RepeatCheck, RepeatRun, RepeatSummary, worse};
use super::results::{SCHEMA, json_text};
use super::verdict::EXIT_VALID;
use checks::Verdict;

mod figures;
mod table;
#[cfg(test)]
mod tests;

/// Summary of the runs of a matrix. Its JSON is written to `matrix.json`, next to the runs' folders.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MatrixSummary {
    /// The schema version, as in `results.json`.
    pub schema: u64,
    /// The workload's name.
    pub workload: String,
    /// The worst verdict: invalid, then unknown, then valid.
    pub verdict: Verdict,
    /// The exit code for all runs together: 1 takes precedence over 4, then 3, then 0.
    pub exit_code: u8,
    /// The variables, in the workload's order.
    pub axes: Vec<MatrixAxis>,
    /// The cells that were run, in order.
    pub cells: Vec<MatrixCell>,
}

/// A variable and its values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MatrixAxis {
    /// The variable.
    pub name: String,
    pub values: Vec<String>,
}

/// One combination of values.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MatrixCell {
    /// The value of each axis.
    pub cell: BTreeMap<String, String>,
    /// The worst verdict of its runs.
    pub verdict: Verdict,
    pub exit_code: u8,
    /// Its runs, in order.
    pub runs: Vec<RepeatRun>,
    /// The results of each check over its runs.
    pub checks: Vec<RepeatCheck>,
    /// The figures by which cells are compared.
    pub figures: CellFigures,
}

impl MatrixCell {
    pub fn new(cell: BTreeMap<String, String>, runs: RepeatSummary, figures: CellFigures) -> Self {
        let RepeatSummary { verdict, exit_code, runs, checks, .. } = runs;
        MatrixCell { cell, verdict, exit_code, runs, checks, figures }
    }
}

impl MatrixSummary {
    /// Creates a summary without runs.
    pub fn new(workload: &str, axes: Vec<MatrixAxis>) -> Self {
        MatrixSummary {
            schema: SCHEMA,
            workload: workload.to_owned(),
            verdict: Verdict::Valid,
            exit_code: EXIT_VALID,
            axes,
            cells: Vec::new(),
        }
    }

    pub fn push(&mut self, cell: MatrixCell) {
        self.verdict = self.verdict.max(cell.verdict);
        self.exit_code = worse(self.exit_code, cell.exit_code);
        self.cells.push(cell);
    }

    /// Formats as JSON, indented, with a final newline.
    pub fn to_json(&self) -> String {
        json_text(self)
    }
}
