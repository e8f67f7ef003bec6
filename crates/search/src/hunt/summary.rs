//! What a hunt has found and tried.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::shares::{Way, Yield};
use crate::kind::ViolationKind;
use checks::evidence::{Because, Entry};
use reports::assertions::coverage;
use reports::document::{Doc, field, gap, line, painted, paragraph, paragraphs};
use reports::results::SIMULATED;
use reports::style::Paint;
use reports::verdict::{EXIT_BROKEN, EXIT_INTERRUPTED, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID};

/// The most assertions that are counted: a program may put values into their messages.
const MAX_ASSERTIONS: usize = 100_000;

/// A distinct violation, and the smallest workload that was seen to cause it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    #[serde(flatten)]
    pub kind: ViolationKind,
    /// What happened in one run.
    pub story: String,
    /// Other violations that came with it, also after shrinking.
    pub also: Vec<ViolationKind>,
    pub workload: PathBuf,
    /// The results of a run that failed.
    pub results: Option<PathBuf>,
    /// What shrinking has shown; `None`: it was not shrunk, or did not return.
    pub needs: Option<String>,
    /// Whether it was found in simulated time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub simulated: bool,
    /// How many runs and how much time the search had taken, without shrinking.
    pub after_runs: u64,
    pub after_ms: u64,
}

/// Counts of one run or of many.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tried {
    /// Runs without a violation in which a required check could have found one.
    pub valid: u64,
    pub invalid: u64,
    /// Runs that decided nothing, or failed on an overloaded machine.
    pub undecided: u64,
    /// Runs that the harness could not carry out.
    pub broken: u64,
    /// Why the last undecided or broken run was so.
    pub why: Option<String>,
    /// By required check: the runs in which it came to a verdict.
    pub checks: BTreeMap<String, u64>,
    /// The faults that took effect, by kind.
    pub faults: BTreeMap<String, u64>,
    /// By each kind that was asked for: those that hit a node with data, in a run that could have found something.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tested: BTreeMap<String, u64>,
    /// By moment: how many faults hit it, and how many were to.
    pub moments: BTreeMap<String, (u64, u64)>,
    /// By the message of each assertion that is meant to be true at some time: the runs in which it was.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub assertions: BTreeMap<String, u64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ways: BTreeMap<Way, Yield>,
    /// The time of the search.
    pub took_ms: u64,
}

impl Tried {
    pub fn runs(&self) -> u64 {
        self.valid + self.invalid + self.undecided + self.broken
    }

    /// What these runs must have seen for a hunt without findings to be valid.
    pub fn evidence(&self) -> Vec<Entry> {
        let entry = |(kind, count): (&String, &u64)| {
            let seen = match (count, self.faults.contains_key(kind)) {
                (1.., _) => Ok(Vec::new()),
                (0, true) => Err(format!(
                    "no `{kind}` tested a node that holds data in a run that came to a verdict; that needs other targets, or a longer --for"
                )),
                (0, false) => {
                    Err(format!("no `{kind}` took effect; if it can, a longer --for gives it time"))
                }
            };
            Entry::new(Because::Search, format!("`{kind}` is tried at a node that holds data"), seen)
        };
        self.tested.iter().map(entry).collect()
    }

    pub fn add(&mut self, more: &Tried) {
        self.valid += more.valid;
        self.invalid += more.invalid;
        self.undecided += more.undecided;
        self.broken += more.broken;
        self.took_ms += more.took_ms;
        self.why = more.why.clone().or(self.why.take());
        for (sums, counts) in [
            (&mut self.checks, &more.checks),
            (&mut self.faults, &more.faults),
            (&mut self.tested, &more.tested),
        ] {
            for (name, count) in counts {
                *sums.entry(name.clone()).or_default() += count;
            }
        }
        for (message, count) in &more.assertions {
            if self.assertions.len() < MAX_ASSERTIONS || self.assertions.contains_key(message) {
                *self.assertions.entry(message.clone()).or_default() += count;
            }
        }
        for (way, Yield { runs, failed, busy_ms }) in &more.ways {
            let own = self.ways.entry(*way).or_default();
            *own =
                Yield { runs: own.runs + runs, failed: own.failed + failed, busy_ms: own.busy_ms + busy_ms };
        }
        for (moment, (hit, asked)) in &more.moments {
            let counts = self.moments.entry(moment.clone()).or_default();
            *counts = (counts.0 + hit, counts.1 + asked);
        }
    }
}

/// The crash points of one node, if the hunt was that of `harness crash`.
#[derive(Clone, Debug, Serialize)]
pub struct Crashes {
    pub node: String,
    pub points: usize,
    pub kinds: usize,
    /// How many runs they take in all, and in how many the power has failed.
    pub states: u64,
    pub struck: u64,
}

/// The outcome of a hunt, with all that it has resumed.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Summary {
    pub workload: String,
    pub seed: u64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub simulated: bool,
    /// The folders of those runs of findings that a replay has repeated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub replayed: Vec<PathBuf>,
    pub findings: Vec<Finding>,
    /// Findings of an earlier hunt whose workloads did not fail again.
    pub gone: Vec<Finding>,
    /// Those whose workloads are missing or not valid.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unchecked: Vec<Finding>,
    pub tried: Tried,
    /// [`Tried::evidence`] when the hunt ended.
    pub evidence: Vec<Entry>,
    /// The number of distinct states.
    pub states: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crashes: Option<Crashes>,
    /// Why the hunt could not go on.
    pub problem: Option<String>,
    pub interrupted: bool,
}

impl Summary {
    /// Finding nothing counts as valid only if most runs, and each required check and each kind of fault in some run, could have found something.
    pub fn exit_code(&self) -> u8 {
        let Tried { valid, invalid, undecided, broken, .. } = self.tried;
        match () {
            () if !self.findings.is_empty() => EXIT_INVALID,
            () if self.problem.is_some() => EXIT_BROKEN,
            () if self.interrupted => EXIT_INTERRUPTED,
            () if valid + invalid <= undecided + broken || self.tried.faults.is_empty() => EXIT_UNKNOWN,
            () if self.tried.checks.values().any(|runs| *runs == 0) => EXIT_UNKNOWN,
            () if self.open().next().is_some() => EXIT_UNKNOWN,
            () => EXIT_VALID,
        }
    }

    fn open(&self) -> impl Iterator<Item = String> {
        self.tried.evidence().into_iter().filter_map(|entry| entry.open)
    }

    pub fn document(&self) -> Doc {
        let mut out: Doc = self.findings.iter().map(|finding| self.of_finding(finding) + gap()).collect();
        for (all, what) in [
            (&self.gone, "did not fail again"),
            (&self.unchecked, "is missing or not valid, and was not run again"),
        ] {
            for Finding { kind, workload, .. } in all {
                out +=
                    paragraph(format!("{kind} was found earlier, but {} {what}", workload.display())) + gap();
            }
        }
        out + self.coverage() + gap() + line(format!("{}: {}", self.workload, self.conclusion()))
    }

    fn of_finding(&self, finding: &Finding) -> Doc {
        let needs = finding.needs.as_deref().or(self.crashes.is_none().then_some("seen, but not shrunk"));
        let flag = if finding.simulated { " --simulate" } else { "" };
        let mut out =
            line(painted(Paint::Bad, format!("FOUND  {}, in run {}", finding.kind, finding.after_runs)))
                + field("seen", paragraph(&finding.story))
                + field("also", paragraphs(finding.also.iter().map(ToString::to_string)))
                + field("faults", paragraphs(needs))
                + field("again", line(format!("harness run {}{flag}", finding.workload.display())));
        if let Some(folder) = &finding.results {
            out += field("evidence", line(format!("harness report {}", folder.display())));
            if finding.simulated {
                let differs =
                    (!self.replayed.contains(folder)).then_some("(did not repeat the run, and says why)");
                out += field(
                    "exactly",
                    line(format!("harness replay {}", folder.display())) + paragraphs(differs),
                );
            }
        }
        out
    }

    fn coverage(&self) -> Doc {
        let Tried { valid, invalid, undecided, broken, .. } = self.tried;
        let Tried { why, checks, faults, moments, assertions, took_ms, .. } = &self.tried;
        let mut runs =
            format!("{} in {} s: {valid} valid, {invalid} invalid", self.tried.runs(), took_ms / 1000);
        for (count, word) in [(undecided, "unknown"), (broken, "not carried out")] {
            runs.extend((count > 0).then(|| format!(", {count} {word}")));
        }
        let last = why.iter().map(|why| format!("the last without a verdict: {why}"));
        let checks: Vec<String> = checks.iter().map(|(check, runs)| format!("{check} in {runs}")).collect();
        let faults: Vec<String> = faults.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
        let moments: Vec<String> =
            moments.iter().map(|(moment, (hit, asked))| format!("{moment} {hit} of {asked}")).collect();
        let covered = assertions.iter().map(|(message, runs)| (message.as_str(), *runs > 0));
        let states = match &self.crashes {
            Some(Crashes { node, points, kinds, states, struck }) => {
                paragraph(format!(
                    "{struck} of {states}, at {points} crash points of {node}, of {kinds} kinds"
                )) + paragraph("not tried: crashes before the load, and during a recovery")
            }
            None => paragraph(self.states.to_string()),
        };
        let of_way = |(way, Yield { runs, failed, .. }): (&Way, &Yield)| {
            let name = match way {
                Way::Storm => "storms",
                Way::Aimed => "short runs",
                Way::RealTime => "short runs in real time",
            };
            format!("{name}: {failed} of {runs}")
        };
        let ways = Vec::from_iter(self.tried.ways.iter().map(of_way));
        let is_all_simulated = self.simulated && !self.tried.ways.contains_key(&Way::RealTime);
        field("runs", paragraph(runs) + paragraphs(is_all_simulated.then_some(SIMULATED)) + paragraphs(last))
            + field("failed", paragraphs((ways.len() > 1).then(|| ways.join("; "))))
            + field("decided", paragraph(checks.join(", ")))
            + field(
                "faults",
                paragraph(if faults.is_empty() { "none".to_owned() } else { faults.join(", ") }),
            )
            + field("untested", paragraphs(self.open()))
            + field("triggers", paragraph(moments.join(", ")))
            + field("coverage", paragraphs(coverage(covered)))
            + field("states", states)
    }

    fn conclusion(&self) -> String {
        let Tried { valid, invalid, undecided, broken, .. } = self.tried;
        let sentence = match self.exit_code() {
            EXIT_INVALID => {
                &checks::counted_as(self.findings.len(), "kind of violation", "kinds of violations")
            }
            EXIT_VALID if self.crashes.as_ref().is_some_and(|it| self.tried.runs() >= it.states) => {
                "nothing found in all of its runs"
            }
            EXIT_VALID => "nothing found; the same command searches on",
            EXIT_UNKNOWN if valid + invalid > undecided + broken && self.open().next().is_some() => {
                "unknown, as not every kind of fault was tested"
            }
            EXIT_UNKNOWN => "unknown, as too few runs with faults came to a verdict",
            _ => "ended early with nothing found; the same command searches on",
        };
        sentence.to_owned()
    }
}
