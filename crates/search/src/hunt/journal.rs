//! `hunt.jsonl`: a line for each run and each finding, from which a hunt resumes.

use serde::{Deserialize, Serialize};

use super::plan::Plan;
use super::summary::{Finding, Summary, Tried};
use crate::journal::Entry;

pub const JOURNAL: &str = "hunt.jsonl";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Line {
    /// The first line. `subject` is a hash of the workload and the way of searching.
    Hunt {
        subject: u64,
        seed: u64,
    },
    Run {
        number: u64,
        plan: Option<Plan>,
        states: Vec<u64>,
        tried: Tried,
    },
    /// It replaces earlier findings of its kind.
    Found(Finding),
}

/// What the text of a journal says of its hunt, which may still go on.
///
/// # Errors
/// A complete line is not a record.
pub fn recorded(text: &str) -> Result<Summary, String> {
    let mut summary = Summary::default();
    for (number, line) in text.split_inclusive('\n').filter(|line| line.ends_with('\n')).enumerate() {
        match serde_json::from_str(line)
            .map_err(|_| format!("line {} is not a record of a hunt", number + 1))?
        {
            Line::Hunt { seed, .. } => summary.seed = seed,
            Line::Run { tried, .. } => summary.tried.add(&tried),
            Line::Found(finding) => {
                summary.findings.retain(|earlier| earlier.kind != finding.kind);
                summary.findings.push(finding);
            }
        }
    }
    Ok(summary)
}

impl Entry for Line {
    const FILE: &str = JOURNAL;
    const SEARCH: &str = "hunt";
    const START: &str = "{\"hunt\":";
}
