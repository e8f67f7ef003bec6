//! A problem as its reader gets it, in the order in which it is read: what went wrong, the rule, the cause, the proof, and
//! what to look at next.
//!
//! The terminal, the summary of several workloads, Markdown, JUnit, GitHub and a student's feedback all show this value. It is
//! plain data, so that it can go from a run's process to the summary, and into the journal of a grading.

use serde::{Deserialize, Serialize};

use super::problems::{self, Problem};
use super::results::{CheckRow, ViolationRow};
use super::violations;
use checks::CheckMode;
use checks::kinds::{self, Kind};

/// Texts are empty where nothing is known. The journals of earlier gradings lack most fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Finding {
    /// The stable name: `diverged`, `lost-update` …
    pub kind: String,
    /// What went wrong, with the kind: `The replicas disagree on 28 keys [diverged]`.
    pub title: String,
    /// Of the end of a process: the place in its code.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The checks that found it.
    pub checks: Vec<String>,
    /// Whether these checks let the run pass with it.
    pub is_allowed: bool,
    /// Whether a program of the user found it. Earlier journals tell that only by the name of the check.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_own: bool,
    /// What was promised.
    pub rule: String,
    /// Why it happened.
    pub cause: String,
    /// An error that an affected node logged at that time.
    pub logged: String,
    /// What happened in one case. The rest of the proof is of that case too.
    pub story: String,
    /// The operations that prove it, one line each.
    pub proof: Vec<String>,
    pub diagram: String,
    /// The nodes that broke the rule.
    pub nodes: Vec<String>,
    /// The faults in force at the time.
    pub faults: Vec<String>,
    /// What the nodes held in the end, one line for each value.
    pub now: String,
    /// The other kinds of violation that came with it.
    pub related: Vec<Finding>,
    /// What the workload advises for it.
    pub hint: String,
}

/// All that the checks of a run found, most important first.
pub fn all(checks: &[CheckRow]) -> Vec<Finding> {
    problems::group(checks).iter().map(Finding::of).collect()
}

impl Finding {
    pub fn of(problem: &Problem) -> Self {
        let (check, first) = problem.found[0];
        let mut finding = Finding {
            title: format!("{}{}", problem.title(), violations::note(problem.mode)),
            checks: problem.checks().iter().map(|check| check.name.clone()).collect(),
            ..Finding::of_violation(check, first)
        };
        for (check, violation) in &problem.found {
            if !finding.has_kind(&violation.kind) {
                finding.related.push(Finding::of_violation(check, violation));
            }
        }
        if finding.hint.is_empty() {
            let hint = problem.found.iter().find_map(|(_, violation)| violation.hint.clone());
            finding.hint = hint.unwrap_or_default();
        }
        finding
    }

    /// A single violation, whatever came with it.
    pub fn of_violation(check: &CheckRow, violation: &ViolationRow) -> Self {
        Finding {
            kind: violation.kind.clone(),
            title: violations::headline(violation),
            site: violation.site.clone(),
            checks: vec![check.name.clone()],
            is_allowed: matches!(check.mode, CheckMode::Reported | CheckMode::ExpectedToFail),
            is_own: check.is_own(),
            rule: built_in(&violation.kind, check.is_own())
                .map_or(&*check.promise, |kind| kind.rule)
                .to_owned(),
            cause: violation.cause.clone(),
            logged: violation.logged.clone().unwrap_or_default(),
            story: violations::sentence(&violation.story),
            proof: violations::proof(violation).lines().map(str::to_owned).collect(),
            diagram: violation.diagram.clone().unwrap_or_default(),
            nodes: violation.nodes.clone(),
            faults: violation.faults.clone(),
            now: violations::now(&violation.now),
            related: Vec::new(),
            hint: violation.hint.clone().unwrap_or_default(),
        }
    }

    /// The same for a summary of several runs, where the counts and proofs of related kinds would be those of any one run.
    pub fn summed_up(mut self) -> Self {
        for other in &mut self.related {
            let (kind, rule) = (std::mem::take(&mut other.kind), std::mem::take(&mut other.rule));
            *other = Finding { kind, rule, ..Finding::default() };
        }
        self
    }

    /// The title, or else the kind.
    pub fn heading(&self) -> &str {
        if self.title.is_empty() { &self.kind } else { &self.title }
    }

    /// The known reasons and then the story, as one paragraph.
    pub fn in_short(&self) -> String {
        let parts = [&self.cause, &self.logged, &self.story].into_iter().filter(|part| !part.is_empty());
        parts.fold(String::new(), |text, part| match text.as_str() {
            "" => part.clone(),
            _ if text.ends_with('.') => format!("{text} {part}"),
            _ => format!("{text}. {part}"),
        })
    }

    /// The command that tells more about the kind, if there is more.
    pub fn explain(&self) -> Option<String> {
        self.in_manual().map(|_| format!("harness explain {}", self.kind))
    }

    pub(crate) fn in_manual(&self) -> Option<&'static Kind> {
        built_in(
            &self.kind,
            self.is_own || self.checks.first().is_some_and(|check| checks::own::is_own(check)),
        )
    }

    fn has_kind(&self, kind: &str) -> bool {
        self.kind == kind || self.related.iter().any(|other| other.kind == kind)
    }
}

/// What the manual says of a kind. That does not hold for a user's checker, which may use the same word for something else.
fn built_in(kind: &str, is_own: bool) -> Option<&'static Kind> {
    kinds::of(kind).filter(|_| !is_own)
}

/// Each distinct finding of several runs once, the most basic first, with all the places where it was found.
///
/// A finding repeats another if it has that one's kind, or a kind that came with that one, and its site. The example is the first in `found`
/// that has a cause, and its place comes first.
pub fn distinct<Place>(found: Vec<(Finding, Place)>) -> Vec<(Finding, Vec<Place>)> {
    distinct_by(found, |_, _| true)
}

/// The same, where findings must also be alike in a further way.
pub fn distinct_by<Place>(
    mut found: Vec<(Finding, Place)>,
    are_alike: impl Fn(&Finding, &Finding) -> bool,
) -> Vec<(Finding, Vec<Place>)> {
    found.sort_by_cached_key(|(finding, _)| {
        (problems::rank(&finding.kind), finding.kind.clone(), finding.cause.is_empty())
    });
    let mut out: Vec<(Finding, Vec<Place>)> = Vec::new();
    for (finding, place) in found {
        let Some((known, places)) = out.iter_mut().find(|(known, _)| {
            known.has_kind(&finding.kind) && known.site == finding.site && are_alike(known, &finding)
        }) else {
            out.push((finding, vec![place]));
            continue;
        };
        places.push(place);
        for other in finding.related {
            if !known.has_kind(&other.kind) {
                known.related.push(other);
            }
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(kind: &str, cause: &str, related: &[&str]) -> Finding {
        let related = related.iter().map(|kind| finding(kind, "", &[])).collect();
        Finding { kind: kind.to_owned(), cause: cause.to_owned(), related, ..Finding::default() }
    }

    #[test]
    fn a_finding_of_several_runs_is_given_once_with_an_example_that_has_a_cause() {
        let found = distinct(vec![
            (finding("stale", "", &[]), 1),
            (finding("diverged", "", &["lost-update"]), 2),
            (finding("diverged", "B never asked.", &[]), 3),
            (finding("ended", "", &[]), 4),
            (finding("lost-update", "", &["diverged"]), 5),
        ]);
        let of = |kind: &str| found.iter().find(|(finding, _)| finding.has_kind(kind)).unwrap();
        assert_eq!((found.len(), &*found[0].0.kind), (3, "ended"), "a crash is the most basic: {found:?}");
        assert_eq!(of("diverged"), of("lost-update"));
        assert_eq!((&*of("diverged").0.cause, &of("diverged").1[..]), ("B never asked.", &[3, 2, 5][..]));
        assert_eq!(of("stale").1, [1]);
    }
}
