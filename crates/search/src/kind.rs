//! What makes the violations of two runs the same.

use std::cmp::Reverse;
use std::fmt;

use serde::{Deserialize, Serialize};

use checks::Verdict;
use reports::assertions::quoted;
use reports::results::{CheckRow, Results, ViolationRow};
use reports::style::clean;

/// A check and one of its kinds of violation. Keys, nodes and times differ from run to run, and are no part of it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ViolationKind {
    pub check: String,
    pub kind: String,
    /// Of a failed assertion, its message: two assertions are two bugs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assertion: Option<String>,
}

impl ViolationKind {
    /// The kinds that made a run invalid, in the order of its checks, and of each check the worst first.
    pub fn all(results: &Results) -> Vec<Self> {
        let mut all = Vec::new();
        let mut failing: Vec<_> =
            results.failing_checks().filter(|_| results.verdict == Verdict::Invalid).collect();
        // Other checks miss a node that has crashed.
        failing.sort_by_key(|check| !check.is_of_processes());
        for check in failing {
            for violation in &check.violations {
                let (kind, assertion) = (violation.kind.clone(), violation.assertion.clone());
                all.push(ViolationKind { check: check.name.clone(), kind, assertion });
            }
        }
        histories::unique(all).collect()
    }

    /// Of `kinds` of a run, the one that is most likely to return: the most frequent one of the first check, or else its worst.
    pub fn likeliest(kinds: &[Self], results: &Results) -> Option<Self> {
        let of_first = kinds.iter().filter(|kind| kind.check == kinds[0].check);
        of_first.min_by_key(|kind| Reverse(kind.violations(results).count())).cloned()
    }

    /// The violations of this kind in a run.
    pub fn violations<'a>(&'a self, results: &'a Results) -> impl Iterator<Item = &'a ViolationRow> {
        let checks = results.checks.iter().filter(|check| check.name == self.check);
        checks
            .flat_map(|check| &check.violations)
            .filter(|violation| violation.kind == self.kind && violation.assertion == self.assertion)
    }

    /// Whether it is a proof however slow the machine was. `results` are those of any run of the workload.
    pub fn is_timeless(&self, results: &Results) -> bool {
        let row = results.checks.iter().find(|row| row.name == self.check);
        row.and_then(CheckRow::check).is_some_and(|check| check.timeless)
    }
}

impl fmt::Display for ViolationKind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.check, self.kind)?;
        self.assertion.iter().try_for_each(|message| write!(out, " {}", clean(&quoted(message))))
    }
}
