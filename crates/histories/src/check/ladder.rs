//! The strength ladder: how much of consistency a history shows.
//!
//! ```text
//! linearizability ─► sequential ─► causal-convergence ─┬► causal
//!        │                                             ├► read-your-writes
//!        │                                             ├► monotonic-reads
//!        │                                             ├► monotonic-writes
//!        │                                             └► writes-follow-reads
//!        └► eventual
//! ```
//!
//! An arrow means "implies" (Herlihy & Wing 1990; Lamport 1979; Bouajjani et al. 2017; the session guarantees are those of
//! Terry et al. 1994). So a level that
//! holds decides all levels below it, and a violated one all levels above it; only undecided levels are checked. Levels
//! without a registered check are omitted.
//!
//! **Eventual consistency** is implied only by linearizability: sequential and causal consistency let a session lag
//! behind forever. Most finite histories can neither prove nor refute it, and the verdict is then `unknown`; see
//! [`EVENTUAL`](super::levels::EVENTUAL).

use std::time::Duration;

use super::Verdict;
use super::budget::Budget;
use super::models::Model;
use super::plain::{self, CheckOptions, PlainCheck, PlainResult};
use crate::history::calls::Calls;

/// The most operations on which a [`glance`] checks the weaker levels.
const MAX_GLANCED: usize = 1_000;

/// A level, and the level that implies it directly.
#[derive(Clone, Copy, Debug)]
pub struct Level {
    /// Name of the check that judges it.
    pub name: &'static str,
    /// The next stronger level.
    pub above: Option<&'static str>,
}

/// Strongest first; each level follows the one above it.
pub const LEVELS: [Level; 9] = [
    Level { name: "linearizability", above: None },
    Level { name: "sequential", above: Some("linearizability") },
    Level { name: "causal-convergence", above: Some("sequential") },
    Level { name: "causal", above: Some("causal-convergence") },
    Level { name: "read-your-writes", above: Some("causal-convergence") },
    Level { name: "monotonic-reads", above: Some("causal-convergence") },
    Level { name: "monotonic-writes", above: Some("causal-convergence") },
    Level { name: "writes-follow-reads", above: Some("causal-convergence") },
    Level { name: "eventual", above: Some("linearizability") },
];

/// The result for one level.
#[derive(Clone, Debug)]
pub struct LevelResult {
    pub name: &'static str,
    pub verdict: Verdict,
    /// The level that decides this one, unless its own check did.
    pub implied_by: Option<&'static str>,
    /// The result of its own check, if that ran.
    pub answer: Option<PlainResult>,
}

#[derive(Clone, Debug)]
pub struct Ladder {
    /// One per registered level that judges the model, strongest first.
    pub rungs: Vec<LevelResult>,
    /// Registered levels whose check does not judge the model.
    pub not_for_model: Vec<&'static str>,
}

impl Ladder {
    pub fn verdict(&self) -> Verdict {
        self.rungs.first().map_or(Verdict::Unknown, |rung| rung.verdict)
    }

    /// The levels that hold while no stronger one does.
    pub fn strongest(&self) -> Vec<&'static str> {
        let holds =
            |name: &str| self.rungs.iter().any(|rung| rung.name == name && rung.verdict == Verdict::Valid);
        let names = self.rungs.iter().map(|rung| rung.name).filter(|name| holds(name));
        names.filter(|name| !above(name).any(holds)).collect()
    }

    /// Handles an ambiguous history: turns each level that holds here into `unknown` because of `why`, unless it also
    /// holds on `stricter`, the same history with the other meaning. Returns whether any level changed.
    pub fn doubt(&mut self, stricter: &Ladder, why: &str) -> bool {
        let mut doubted = false;
        for rung in self.rungs.iter_mut().filter(|rung| rung.verdict == Verdict::Valid) {
            let holds = |other: &&LevelResult| other.name == rung.name && other.verdict == Verdict::Valid;
            *rung = match stricter.rungs.iter().find(holds) {
                // Its `implied_by` may become `unknown` here, so use the stricter result.
                Some(strict) => strict.clone(),
                None => LevelResult {
                    name: rung.name,
                    verdict: Verdict::Unknown,
                    implied_by: None,
                    answer: Some(PlainResult::unknown(why)),
                },
            };
            doubted |= rung.verdict == Verdict::Unknown;
        }
        doubted
    }

    /// The strongest violated level, with the result that proves the violation: its own, or that of the level that
    /// implies it.
    pub fn failure(&self) -> Option<(&LevelResult, &PlainResult)> {
        let failed = self.rungs.iter().find(|rung| rung.verdict == Verdict::Invalid)?;
        let proved = |rung: &&LevelResult| {
            rung.answer.as_ref().is_some_and(|answer| answer.verdict == Verdict::Invalid)
        };
        let by = failed.implied_by.unwrap_or(failed.name);
        let rung = self.rungs.iter().filter(proved).find(|rung| rung.name == by)?;
        Some((rung, rung.answer.as_ref()?))
    }
}

/// All stronger levels, nearest first.
fn above(name: &str) -> impl Iterator<Item = &'static str> {
    let next = |name: &str| LEVELS.iter().find(|level| level.name == name).and_then(|level| level.above);
    std::iter::successors(next(name), move |name| next(name))
}

/// Runs checks from the strongest level down until every level is decided.
///
/// # Errors
/// If a level's check cannot judge this history.
pub fn climb(calls: &Calls, options: &CheckOptions) -> Result<Ladder, String> {
    // A quarter of the time that is left stays for the levels below.
    climb_with(plain::find, calls, options, |_| Some(options.budget.within(options.budget.left() / 4 * 3)))
}

/// As [`climb`], for those who want the strongest level: it gets the whole budget. The others get no time to search, and in a long
/// history are not checked.
///
/// # Errors
/// As [`climb`].
pub fn glance(calls: &Calls, options: &CheckOptions) -> Result<Ladder, String> {
    let lower = (calls.calls.len() <= MAX_GLANCED).then(|| options.budget.within(Duration::ZERO));
    climb_with(plain::find, calls, options, |level| level.above.map_or(Some(options.budget), |_| lower))
}

fn climb_with(
    find: impl Fn(&str) -> Option<&'static PlainCheck>,
    calls: &Calls,
    options: &CheckOptions,
    budget_of: impl Fn(&Level) -> Option<Budget>,
) -> Result<Ladder, String> {
    let mut ladder = Ladder { rungs: Vec::new(), not_for_model: Vec::new() };
    for level in LEVELS {
        let Some(check) = find(level.name) else { continue };
        if options.model.is_some_and(|model| !judges(check, model)) {
            ladder.not_for_model.push(level.name);
            continue;
        }
        let stronger = ladder
            .rungs
            .iter()
            .find(|rung| rung.verdict == Verdict::Valid && above(level.name).any(|name| name == rung.name));
        if let Some(stronger) = stronger {
            let implied_by = Some(stronger.implied_by.unwrap_or(stronger.name));
            ladder.rungs.push(LevelResult {
                name: level.name,
                verdict: Verdict::Valid,
                implied_by,
                answer: None,
            });
            continue;
        }
        let answer = match budget_of(&level) {
            Some(budget) => plain::judge(check, calls, &CheckOptions { budget, ..options.clone() })?,
            None => PlainResult::unknown("not checked"),
        };
        if answer.verdict == Verdict::Invalid {
            for rung in ladder.rungs.iter_mut().filter(|rung| rung.verdict == Verdict::Unknown) {
                if above(level.name).any(|name| name == rung.name) {
                    rung.verdict = Verdict::Invalid;
                    rung.implied_by = Some(level.name);
                }
            }
        }
        let verdict = answer.verdict;
        ladder.rungs.push(LevelResult { name: level.name, verdict, implied_by: None, answer: Some(answer) });
    }
    Ok(ladder)
}

pub fn judges(check: &PlainCheck, model: Model) -> bool {
    check.models.is_empty() || check.models.contains(&model)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A check with a fixed verdict; `None`: it must not run.
    fn stub(name: &'static str, verdict: Option<Verdict>) -> &'static PlainCheck {
        let models: &[Model] = if name == "causal" { &[Model::Register] } else { &[] };
        let judge: fn(&Calls, &CheckOptions) -> Result<PlainResult, String> = match verdict {
            Some(Verdict::Valid) => {
                |_, _| Ok(PlainResult { verdict: Verdict::Valid, ..PlainResult::unknown("") })
            }
            Some(Verdict::Invalid) => {
                |_, _| Ok(PlainResult { verdict: Verdict::Invalid, ..PlainResult::unknown("") })
            }
            Some(Verdict::Unknown) => |_, _| Ok(PlainResult::unknown("")),
            None => |_, _| panic!("it follows from another level"),
        };
        Box::leak(Box::new(PlainCheck { name, about: "", models, judge }))
    }

    /// Runs `climb` with fixed verdicts, one letter per level: `v`, `i` or `u`; a space means that the level is not
    /// registered, a full stop that its check must not run.
    fn climbed(verdicts: &str) -> Ladder {
        let find = |name: &str| -> Option<&'static PlainCheck> {
            let at = LEVELS.iter().position(|level| level.name == name)?;
            let verdict = match verdicts.as_bytes()[at] {
                b'v' => Some(Verdict::Valid),
                b'i' => Some(Verdict::Invalid),
                b'u' => Some(Verdict::Unknown),
                b'.' => None,
                _ => return None,
            };
            Some(stub(LEVELS[at].name, verdict))
        };
        let options = CheckOptions { model: Some(Model::Register), ..CheckOptions::default() };
        climb_with(find, &Calls::new(), &options, |_| Some(options.budget))
            .unwrap_or_else(|why| panic!("{why}"))
    }

    fn results(verdicts: &str) -> (String, String, Option<&'static str>) {
        let ladder = climbed(verdicts);
        let letter = |rung: &LevelResult| match rung.verdict {
            Verdict::Valid => 'v',
            Verdict::Invalid => 'i',
            Verdict::Unknown => 'u',
        };
        let first = ladder.failure().map(|(rung, _)| rung.name);
        (ladder.rungs.iter().map(letter).collect(), ladder.strongest().join(" "), first)
    }

    #[test]
    fn a_level_that_holds_decides_all_levels_below() {
        assert_eq!(results("v........"), ("vvvvvvvvv".into(), "linearizability".into(), None));
        assert_eq!(results("iv......u"), ("ivvvvvvvu".into(), "sequential".into(), Some("linearizability")));
        assert_eq!(results("uv......v"), ("uvvvvvvvv".into(), "sequential eventual".into(), None));
        assert_eq!(
            results("i v.....u"),
            ("ivvvvvvu".into(), "causal-convergence".into(), Some("linearizability"))
        );
    }

    #[test]
    fn a_violated_level_decides_all_levels_above() {
        assert_eq!(results("uuivviviu").0, "iiivviviu");
        assert_eq!(results("uuivviviu").1, "causal read-your-writes monotonic-writes");
        assert_eq!(results("uuuvvivvu").0, "iiivvivvu");
        assert_eq!(results("uuuvvivvu").2, Some("monotonic-reads"));
        // Causal and eventual consistency do not imply each other.
        assert_eq!(results("uuuvvvvvi").0, "iuuvvvvvi");
        assert_eq!(results("uuuvvvvvi").2, Some("eventual"));
        assert_eq!(
            results("iuuvvvvvv"),
            (
                "iuuvvvvvv".into(),
                LEVELS[3..].iter().map(|level| level.name).collect::<Vec<_>>().join(" "),
                Some("linearizability")
            )
        );
    }

    #[test]
    fn a_level_that_depends_on_the_interpretation_is_unknown() {
        let mut ladder = climbed("v........");
        assert!(ladder.doubt(&climbed("iuvvvvvvu"), "it depends"));
        let (verdicts, strongest) = (ladder.rungs.iter().map(|rung| rung.verdict), ladder.strongest());
        let unknown = verdicts.filter(|verdict| *verdict == Verdict::Unknown).count();
        assert_eq!((unknown, strongest, ladder.verdict()), (3, vec!["causal-convergence"], Verdict::Unknown));
        assert_eq!(
            ladder.rungs[0].answer.as_ref().and_then(|answer| answer.reason.as_deref()),
            Some("it depends")
        );
        let mut ladder = climbed("v........");
        assert!(!ladder.doubt(&climbed("v........"), "it depends"));
        assert_eq!(ladder.verdict(), Verdict::Valid);
    }

    #[test]
    fn a_level_that_cannot_judge_the_model_is_omitted() {
        let find = |name: &str| -> Option<&'static PlainCheck> {
            (name == "causal").then(|| stub("causal", Some(Verdict::Valid)))
        };
        let options = CheckOptions { model: Some(Model::Queue), ..CheckOptions::default() };
        let Ok(ladder) = climb_with(find, &Calls::new(), &options, |_| Some(options.budget)) else {
            panic!("it can be climbed")
        };
        assert!(ladder.rungs.is_empty());
        assert_eq!(ladder.not_for_model, ["causal"]);
        assert_eq!(ladder.verdict(), Verdict::Unknown);
    }
}
