//! What shrinking found out: `shrunk.json`, and its words for the terminal, the page and the workload's comment.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::document::{Doc, more, table};
use super::results::Results;
use checks::Verdict;
use checks::counted;

/// The name of the file in the folder of a shrunk run.
pub const FILE_NAME: &str = "shrunk.json";
/// The most faults that a sentence names.
const NAMED: usize = 4;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shrinking {
    /// The check and the kind: `convergence: diverged`.
    pub violation: String,
    pub before: Extent,
    pub after: Extent,
    /// The faults of the result, in order of time.
    pub kept: Vec<KeptFault>,
    /// How often they take place, one round after the other; `kept` has the first round.
    #[serde(default = "once")]
    pub rounds: u32,
    /// The labels of the other faults.
    pub removed: Vec<String>,
    /// The runs of the result for which it was chosen. They overstate how often it fails.
    pub searched: Runs,
    /// Its runs after it was chosen.
    pub measured: Runs,
    /// Its runs in real time, if all others were simulated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_real_time: Option<Runs>,
    /// Whether the workload has the seed of a simulated run that failed. All other runs had other seeds.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fails_with_its_seed: bool,
    /// The number of all runs.
    pub runs: u32,
    /// How many of them did not count, as the machine was overloaded.
    pub overloaded: u32,
    /// The other kinds of violation that some runs had.
    pub others: Vec<String>,
    /// Whether there was more to try when the time was over.
    pub is_cut_short: bool,
    pub took_ms: u64,
}

fn once() -> u32 {
    1
}

/// The size of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    pub faults: usize,
    pub duration_ms: u64,
    pub clients: u32,
    pub keys: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptFault {
    pub label: String,
    pub at_ms: u64,
    /// `None`: until the heal.
    pub for_ms: Option<u64>,
    pub need: Need,
    /// The runs of the result without this fault.
    pub without: Runs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Need {
    /// Enough runs without it passed, and none failed.
    Needed,
    /// A run without it failed too.
    FailsWithout,
    /// Too few runs without it were decided.
    Untested,
}

/// How the runs of one workload ended, with regard to one kind of violation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Runs {
    pub failed: u32,
    pub passed: u32,
    /// Broken, or `unknown`.
    pub undecided: u32,
}

/// The command that shrinks a run, if it has a violation and can be run again.
pub fn command(results: &Results) -> Option<String> {
    let is_violated = results.failing_checks().any(|check| !check.violations.is_empty());
    let can_return = results.verdict == Verdict::Invalid && is_violated && !results.rerun.is_empty();
    let folder = results.folder.as_ref().filter(|_| can_return)?;
    let time = if results.simulated { " --simulate" } else { "" };
    Some(format!("harness shrink {}{time}", shell_words::quote(folder)))
}

/// What that command is for.
pub fn purpose(results: &Results) -> &'static str {
    if results.faults.is_empty() {
        "To find a smaller run that shows this"
    } else {
        "To find which faults cause this"
    }
}

fn seconds(ms: u64) -> String {
    format!("{} s", ms as f64 / 1e3)
}

impl fmt::Display for Extent {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (clients, keys) = (counted(self.clients, "client"), counted(self.keys, "key"));
        write!(
            out,
            "{} in {} with {clients} and {keys}",
            counted(self.faults, "fault"),
            seconds(self.duration_ms)
        )
    }
}

impl Runs {
    fn all(self) -> u32 {
        self.failed + self.passed + self.undecided
    }
}

/// `9 of 10 runs`: those that failed.
impl fmt::Display for Runs {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} of {}", self.failed, counted(self.all(), "run"))?;
        if self.undecided > 0 { write!(out, " ({} unknown)", self.undecided) } else { Ok(()) }
    }
}

impl KeptFault {
    /// `kill B for 2 s`
    fn what(&self) -> String {
        match self.for_ms {
            None => format!("{} until the heal", self.label),
            // As a restart.
            Some(..=1) => self.label.clone(),
            Some(ms) => format!("{} for {}", self.label, seconds(ms)),
        }
    }

    /// Whether it is needed, and which runs show that.
    fn finding(&self) -> String {
        let without = self.without;
        match self.need {
            Need::Needed => format!("needed: without it, {without} failed"),
            Need::FailsWithout => format!("not needed every time: without it, {without} failed"),
            Need::Untested if without.all() == 0 => "untested: there was no run without it".to_owned(),
            Need::Untested => format!("untested: without it, {without} failed, which proves too little"),
        }
    }
}

impl Shrinking {
    /// Whether any run had the violation again.
    pub fn returned(&self) -> bool {
        self.searched.failed + self.measured.failed > 0
    }

    /// `needs: kill B for 2 s; 22 other faults are not needed; fails in 9 of 10 runs`
    pub fn sentence(&self) -> String {
        self.parts().join("; ")
    }

    /// The parts of the [sentence](Self::sentence).
    pub fn parts(&self) -> Vec<String> {
        if self.runs <= self.overloaded {
            return vec!["nothing is known: no run that counts came to its end".to_owned()];
        }
        if !self.returned() {
            let runs = counted(self.runs - self.overloaded.min(self.runs), "run");
            let whole = self.searched.all();
            return vec![format!(
                "the violation did not return in {runs}, {whole} of them with the whole schedule"
            )];
        }
        let mut parts = Vec::from_iter(self.kept.is_empty().then(|| "needs no fault".to_owned()));
        for (need, title) in [
            (Need::Needed, "needs"),
            (Need::FailsWithout, "also fails without"),
            (Need::Untested, "untested"),
        ] {
            let faults: Vec<String> =
                self.kept.iter().filter(|fault| fault.need == need).map(KeptFault::what).collect();
            match faults.len() {
                0 => {}
                1..=NAMED if need == Need::FailsWithout => {
                    parts.push(format!("{title}: {}", faults.join(", or ")))
                }
                1..=NAMED => parts.push(format!("{title}: {}", faults.join(", then "))),
                count => parts.push(format!("{title}: each of {count} faults")),
            }
        }
        parts.extend(
            (self.rounds > 1).then(|| format!("repeated in {} rounds, to fail more often", self.rounds)),
        );
        let other = if self.kept.is_empty() { "fault" } else { "other fault" };
        match self.removed.len() {
            0 => {}
            1 => parts.push(format!("1 {other} is not needed")),
            count => parts.push(format!("{count} {other}s are not needed")),
        }
        parts.push(match self.measured.all() {
            0 => format!("failed in {} of the search, and was not measured afresh", self.searched),
            _ if self.fails_with_its_seed => {
                format!("fails with its own seed, and with others in {}", self.measured)
            }
            _ => format!("fails in {}", self.measured),
        });
        if let Some((real, rate)) = self.in_real_time.zip(parts.last_mut()) {
            rate.push_str(" in simulated time");
            parts.push(match real.all() {
                0 => "not measured in real time".to_owned(),
                _ => format!("fails in {real} in real time"),
            });
        }
        parts
    }

    /// The first `most` faults that are kept, each with the runs that show whether it is needed.
    pub fn faults(&self, most: usize) -> Doc {
        let rows =
            self.kept.iter().take(most).map(|fault| [fault.what(), seconds(fault.at_ms), fault.finding()]);
        table(["fault", "at", "what further runs showed"], rows)
            + more(self.kept.len().saturating_sub(most), "faults")
    }

    /// Sentences about the search itself.
    pub fn remarks(&self) -> Vec<String> {
        let (runs, took) = (counted(self.runs, "run"), self.took_ms / 1000);
        let mut remarks = Vec::new();
        if self.returned() {
            remarks.push(format!("From {} to {}, by {runs} in {took} s.", self.before, self.after));
        }
        if self.overloaded > 0 {
            let runs = counted(self.overloaded, "run");
            remarks.push(format!("{runs} did not count, as the machine was overloaded."));
        }
        if !self.others.is_empty() {
            remarks.push(format!("Some runs had other violations: {}.", self.others.join(", ")));
        }
        if self.is_cut_short {
            remarks.push("The search ended before it had tried everything.".to_owned());
        }
        remarks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shrinking(needs: &[Need]) -> Shrinking {
        let extent = Extent { faults: 23, duration_ms: 30_000, clients: 6, keys: 8 };
        let fault = |need: &Need| KeptFault {
            label: "kill B".into(),
            at_ms: 1_000,
            for_ms: Some(1_500),
            need: *need,
            without: Runs::default(),
        };
        Shrinking {
            violation: "convergence: diverged".into(),
            before: extent,
            after: extent,
            kept: needs.iter().map(fault).collect(),
            rounds: 1,
            in_real_time: None,
            fails_with_its_seed: false,
            removed: vec![String::new(); 23 - needs.len()],
            searched: Runs { failed: 3, ..Runs::default() },
            measured: Runs { failed: 9, passed: 1, undecided: 0 },
            runs: 80,
            overloaded: 0,
            others: Vec::new(),
            is_cut_short: false,
            took_ms: 0,
        }
    }

    #[test]
    fn the_sentence_claims_only_what_runs_have_shown() {
        assert_eq!(
            shrinking(&[Need::Needed]).sentence(),
            "needs: kill B for 1.5 s; 22 other faults are not needed; fails in 9 of 10 runs"
        );
        assert_eq!(
            shrinking(&[]).sentence(),
            "needs no fault; 23 faults are not needed; fails in 9 of 10 runs"
        );
        assert_eq!(
            Shrinking { measured: Runs::default(), ..shrinking(&[Need::Untested]) }.sentence(),
            "untested: kill B for 1.5 s; 22 other faults are not needed; failed in 3 of 3 runs of the search, and was \
             not measured afresh"
        );
        assert_eq!(
            Shrinking {
                searched: Runs { passed: 10, ..Runs::default() },
                measured: Runs::default(),
                ..shrinking(&[])
            }
            .sentence(),
            "the violation did not return in 80 runs, 10 of them with the whole schedule"
        );
    }
}
