//! Summarises several runs of a workload (`--repeat N`): how often each check failed, and with which seeds.

use serde::{Deserialize, Serialize};

use super::document::{Text, list, painted, paragraph, paragraphs, table, title};
use super::results::{PowerRow, Results, SCHEMA, json_text};
use super::style::{Paint, Style};
use super::verdict::{EXIT_BROKEN, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID};
use super::{in_order, power, sections};
use crate::cells;
use checks::evidence::{self, Because, Entry};
use checks::power::{FAULT_SHARE, detection_probability};
use checks::{CheckMode, Verdict, counted};

/// Maximum number of seeds per row.
const SHOWN_SEEDS: usize = 8;

/// Summary of several runs. `--json` prints it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RepeatSummary {
    /// The schema version, as in `results.json`.
    pub schema: u64,
    /// The workload's name.
    pub workload: String,
    /// The worst verdict: invalid, then unknown, then valid.
    pub verdict: Verdict,
    /// The exit code for all runs together: 1 takes precedence over 4, then 3, then 0.
    pub exit_code: u8,
    /// The runs, in order.
    pub runs: Vec<RepeatRun>,
    /// The checks, in the workload's order.
    pub checks: Vec<RepeatCheck>,
    /// What all valid runs together would have detected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub power: Option<PowerRow>,
    /// What `--confidence` had to see.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evidence: Vec<Entry>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RepeatRun {
    pub seed: u64,
    pub verdict: Verdict,
    pub exit_code: u8,
    /// Duration, ms.
    pub duration_ms: u64,
    /// Why its verdict is not valid.
    pub why: Vec<String>,
    /// What did not work for a long time, as in its results.
    #[serde(default)]
    pub downtime: Vec<String>,
    /// The results folder.
    pub folder: Option<String>,
    /// The command that repeats it.
    pub rerun: String,
}

/// The verdicts of one check over all runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RepeatCheck {
    pub name: String,
    pub mode: CheckMode,
    /// Number of valid runs.
    pub valid: u64,
    /// Number of invalid runs.
    pub invalid: u64,
    /// Number of undecided runs.
    pub unknown: u64,
    pub invalid_seeds: Vec<u64>,
    /// Seeds of the undecided runs.
    pub unknown_seeds: Vec<u64>,
}

impl RepeatSummary {
    /// Creates a summary without runs.
    pub fn new(workload: &str) -> Self {
        RepeatSummary {
            schema: SCHEMA,
            workload: workload.to_owned(),
            verdict: Verdict::Valid,
            exit_code: EXIT_VALID,
            runs: Vec::new(),
            checks: Vec::new(),
            power: None,
            evidence: Vec::new(),
        }
    }

    pub fn push(&mut self, results: &Results) {
        for check in &results.checks {
            let new = || RepeatCheck {
                name: check.name.clone(),
                mode: check.mode,
                valid: 0,
                invalid: 0,
                unknown: 0,
                invalid_seeds: Vec::new(),
                unknown_seeds: Vec::new(),
            };
            let row = in_order::entry(&mut self.checks, |known| known.name == check.name, new);
            match check.verdict {
                Verdict::Valid => row.valid += 1,
                Verdict::Invalid => {
                    row.invalid += 1;
                    row.invalid_seeds.push(results.seed);
                }
                Verdict::Unknown => {
                    row.unknown += 1;
                    row.unknown_seeds.push(results.seed);
                }
            }
        }
        if let Some(own) = results.power.as_ref().filter(|_| results.verdict == Verdict::Valid) {
            self.power = Some(self.power.take().map_or_else(|| own.clone(), |before| before.and(own)));
        }
        self.verdict = self.verdict.max(results.verdict);
        self.exit_code = worse(self.exit_code, results.exit_code);
        self.runs.push(RepeatRun {
            seed: results.seed,
            verdict: results.verdict,
            exit_code: results.exit_code,
            duration_ms: results.duration_ms,
            why: results.why.clone(),
            downtime: results.downtime.clone(),
            folder: results.folder.clone(),
            rerun: results.rerun.clone(),
        });
    }

    /// The probability that a fault of 1 write in 100, or of 1 read in 100, would have been seen, whichever is lower.
    pub fn detection(&self) -> f64 {
        let least = self.power.iter().flat_map(PowerRow::counts).map(|(_, count)| count).min();
        detection_probability(least.unwrap_or(0), FAULT_SHARE)
    }

    /// Demands the `wanted` probability for each kind of operation. Returns why the runs are undecided then, if they are.
    pub fn demand(&mut self, wanted: f64) -> Option<String> {
        let runs = counted(self.runs.len(), "run");
        let entry = |(kind, count)| {
            let seen = match count {
                0 => Err(format!(
                    "--confidence cannot be reached: with these checks and operations, no {kind} is known to be noticed if it goes wrong"
                )),
                _ if detection_probability(count, FAULT_SHARE) >= wanted => Ok(Vec::new()),
                _ => Err(format!("--confidence was not reached in {runs}: allow more with --repeat")),
            };
            Entry::new(Because::Confidence, format!("enough {kind}s are judged"), seen)
        };
        let mut counts: Vec<_> = self.power.clone().unwrap_or_default().counts().collect();
        counts.sort_by_key(|(_, count)| *count);
        self.evidence = counts.into_iter().map(entry).collect();
        let (_, why) = evidence::open(&self.evidence).next()?;
        (self.verdict, self.exit_code) =
            (self.verdict.max(Verdict::Unknown), worse(self.exit_code, EXIT_UNKNOWN));
        Some(why.to_owned())
    }

    /// Formats as JSON, indented, with a final newline.
    pub fn to_json(&self) -> String {
        json_text(self)
    }

    /// Formats as text, with a final newline.
    pub fn render(&self, style: &Style) -> String {
        let (total, runs) = (self.runs.len(), counted(self.runs.len(), "run"));
        let mut out = title(format!("{} · {runs}", self.workload))
            + table(
                ["check", "failed", "unknown", "seeds"],
                self.checks.iter().map(|check| row(check, total)),
            );
        let share = |what: &str, paint: Paint, some: &[&RepeatRun]| {
            let sentence = format!("{what}: {} of {runs}, the first with seed {}", some.len(), some[0].seed);
            paragraph(painted(paint, sentence)).apart()
        };
        for verdict in [Verdict::Invalid, Verdict::Unknown] {
            let alike: Vec<&RepeatRun> = self.runs.iter().filter(|run| run.verdict == verdict).collect();
            if let Some(first) = alike.first() {
                out += share(verdict.name(), Paint::of(verdict), &alike)
                    + list(&first.why)
                    + sections::rerun(&first.rerun);
            }
        }
        let down: Vec<&RepeatRun> = self.runs.iter().filter(|run| !run.downtime.is_empty()).collect();
        if let Some(first) = down.first() {
            out += share("downtime", Paint::Doubt, &down) + list(&first.downtime);
        }
        if total == 0 {
            out += paragraph(painted(Paint::Doubt, "no run could be started"));
        } else if self.verdict == Verdict::Valid {
            let all =
                if total == 1 { "the run was valid".to_owned() } else { format!("all {runs} were valid") };
            let of_messages =
                self.checks.iter().filter_map(|it| checks::find(&it.name)).any(|it| it.is_of_messages());
            out += paragraph(painted(Paint::Good, all))
                + paragraphs(self.power.as_ref().map(|power| power::sentence(power, of_messages)));
        }
        out.terminal(style)
    }
}

/// Precedence of exit codes: a proven violation over a broken run over an undecided one.
pub(crate) fn rank(exit_code: u8) -> u8 {
    match exit_code {
        EXIT_VALID => 0,
        EXIT_UNKNOWN => 1,
        EXIT_BROKEN => 2,
        EXIT_INVALID => 3,
        // Runs do not return usage errors; if one did, it must not be hidden.
        _ => 4,
    }
}

/// The exit code for two runs: a proven violation outranks an unknown verdict.
pub fn worse(one: u8, other: u8) -> u8 {
    if rank(other) > rank(one) { other } else { one }
}

fn row(check: &RepeatCheck, total: usize) -> Vec<Text> {
    let mut seeds: Vec<String> = check.invalid_seeds.iter().map(u64::to_string).collect();
    seeds.extend(check.unknown_seeds.iter().map(|seed| format!("{seed}?")));
    if seeds.len() > SHOWN_SEEDS {
        let hidden = seeds.len() - SHOWN_SEEDS;
        seeds.truncate(SHOWN_SEEDS);
        seeds.push(format!("and {hidden} more"));
    }
    let note = match check.mode {
        CheckMode::Required => "",
        CheckMode::Optional => " (optional)",
        CheckMode::Reported => " (reported)",
        CheckMode::ExpectedToFail => " (expected to fail)",
    };
    cells![
        format!("{}{note}", check.name),
        painted(
            if check.invalid > 0 { Paint::Bad } else { Paint::Good },
            format!("{}/{total}", check.invalid)
        ),
        painted((check.unknown > 0).then_some(Paint::Doubt), format!("{}/{total}", check.unknown)),
        seeds.join(", "),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use checks::CheckResult;

    fn run(seed: u64, verdicts: [Verdict; 2]) -> Results {
        let names = ["convergence", "lww"];
        let check = |(name, verdict): (&str, Verdict)| {
            let result = CheckResult { verdict, ..CheckResult::unknown("nothing was written") };
            (name.to_owned(), CheckMode::Required, result)
        };
        let checks = names.into_iter().zip(verdicts).map(check).collect();
        let rerun = format!("harness run workloads/outage.toml --seed {seed}");
        let facts = crate::RunFacts { workload: "outage".into(), seed, rerun, ..Default::default() };
        Results::build(&checks::Run::new(&Default::default()), checks, facts)
    }

    use Verdict::{Invalid, Unknown, Valid};

    #[test]
    fn failures_of_each_check_are_counted() {
        let mut summary = RepeatSummary::new("outage");
        summary.push(&run(42, [Valid, Valid]));
        summary.push(&run(43, [Invalid, Valid]));
        summary.push(&run(44, [Unknown, Valid]));
        summary.push(&run(45, [Invalid, Invalid]));
        assert_eq!((summary.verdict, summary.exit_code), (Invalid, 1));
        insta::assert_snapshot!(summary.render(&Style::PLAIN), @r"
    outage · 4 runs
    ┌─────────────┬────────┬─────────┬─────────────┐
    │ check       ┆ failed ┆ unknown ┆ seeds       │
    ╞═════════════╪════════╪═════════╪═════════════╡
    │ convergence ┆ 2/4    ┆ 1/4     ┆ 43, 45, 44? │
    │ lww         ┆ 1/4    ┆ 0/4     ┆ 45          │
    └─────────────┴────────┴─────────┴─────────────┘

    invalid: 2 of 4 runs, the first with seed 43
    - convergence is violated
    Run it again with the same seed:
      harness run workloads/outage.toml --seed 43

    unknown: 1 of 4 runs, the first with seed 44
    - convergence could not be decided: nothing was written
    Run it again with the same seed:
      harness run workloads/outage.toml --seed 44
    ");
        let back: RepeatSummary = serde_json::from_str(&summary.to_json()).unwrap();
        assert_eq!(back, summary);
    }

    #[test]
    fn an_outage_is_named_although_all_runs_are_valid() {
        let outage = "No write was acknowledged for 5.0 s.";
        let down = Results { downtime: vec![outage.to_owned()], ..run(43, [Valid, Valid]) };
        let mut summary = RepeatSummary::new("outage");
        let mut row = crate::overview::WorkloadRow::new("outage", 3);
        for results in [run(42, [Valid, Valid]), down, run(44, [Valid, Valid])] {
            summary.push(&results);
            row.push(&results, EXIT_VALID);
        }
        let text = summary.render(&Style::PLAIN);
        let end =
            format!("downtime: 1 of 3 runs, the first with seed 43\n- {outage}\nall 3 runs were valid\n");
        assert!(text.contains(&end), "{text}");
        let text = crate::overview::render(&[row], EXIT_VALID, None, &Style::PLAIN);
        assert!(text.contains(&format!("note: {outage}\n  found: in outage with seed 43\n")), "{text}");
    }

    #[test]
    fn the_exit_code_prefers_proven_violations() {
        let code = |codes: &[u8]| {
            let mut summary = RepeatSummary::new("w");
            for code in codes {
                let mut results = run(1, [Valid, Valid]);
                results.exit_code = *code;
                summary.push(&results);
            }
            summary.exit_code
        };
        assert_eq!(code(&[]), 0);
        assert_eq!(code(&[0, 3, 0]), 3);
        assert_eq!(code(&[3, 4, 0]), 4);
        assert_eq!(code(&[4, 1, 3]), 1);
    }
}
