//! `assertions`: no assertion inside a node fails.
//!
//! **Definition.** An `always` or `always-or-unreachable` was false, or an `unreachable` was reached. The others are coverage.
//!
//! **Soundness.** By definition. The harness records no more once it begins to end the nodes, as they see each other being killed.

use crate::findings::conclusion;
use crate::findings::text::{at, list};
use crate::{Check, CheckMode, CheckResult, MAX_VIOLATIONS, Run, Violation, counts};
use histories::history::assertion::{Assertions, Gap, Kind, Sighting, Unread};
use histories::history::hash::{FastMap, FastSet};

pub static ASSERTIONS: Check = Check {
    name: "assertions",
    about: "No assertion of Antithesis's SDKs inside a node fails.",
    default_mode: |_| None,
    timeless: true,
    of_whole_run: true,
    keys_are_assertions: true,
    counted: &[
        ("evaluated", "assertion evaluated", "assertions evaluated"),
        (UNREAD, "node not read in full", "nodes not read in full"),
    ],
    check,
    ..Check::OF_PROCESSES
};

/// The count in the evidence that is there only if a failure may have been missed.
pub const UNREAD: &str = "unread";

/// The check that a run gets without being asked for it, and its mode: a node that has assertions wants them judged.
pub fn implied<'a>(run: &Run, mut asked: impl Iterator<Item = &'a str>) -> Option<(&'static str, CheckMode)> {
    let is_implied = run.history.assertions.are_used() && !asked.any(|name| name == ASSERTIONS.name);
    is_implied.then_some((ASSERTIONS.name, CheckMode::Optional))
}

fn check(run: &Run) -> CheckResult {
    let Assertions { sightings, gaps } = &run.history.assertions;
    // For each assertion its first failure, and all nodes at which it failed.
    let (mut failed, mut places) = (Vec::<(&Sighting, Vec<&str>)>::new(), FastMap::default());
    for sighting in sightings.iter().filter(|sighting| sighting.is_failure()) {
        let place = *places.entry((sighting.kind, &sighting.message)).or_insert(failed.len());
        if place == failed.len() {
            failed.push((sighting, Vec::new()));
        }
        if !failed[place].1.contains(&&*sighting.node) {
            failed[place].1.push(&sighting.node);
        }
    }
    let evaluated = sightings.iter().filter(|sighting| sighting.holds.is_some());
    let evaluated: FastSet<_> = evaluated.map(|sighting| (sighting.kind, &sighting.message)).collect();
    let mut evidence = counts([("evaluated", evaluated.len() as u64)]);
    if !gaps.is_empty() {
        let nodes: FastSet<_> = gaps.iter().map(|gap| &gap.node).collect();
        evidence.insert(UNREAD.to_owned(), nodes.len().into());
    }
    // An `unreachable` is never evaluated while it holds, so it is enough that it is known.
    let could_fail = evaluated.iter().any(|(kind, _)| kind.can_fail())
        || sightings.iter().any(|sighting| sighting.kind == Kind::Unreachable);
    let unknown = match gaps.first() {
        Some(gap) => Some(unread(gap)),
        None if sightings.is_empty() => Some(
            "no node reported an assertion; that takes one of Antithesis's SDKs in the program that `command` starts".to_owned(),
        ),
        None if evaluated.is_empty() || !could_fail => {
            Some("no assertion that can fail was evaluated; another `mix` or other faults may reach one".to_owned())
        }
        None => None,
    };
    let listed = failed.iter().take(MAX_VIOLATIONS).map(|(first, nodes)| violation(run, first, nodes));
    conclusion(listed.collect(), failed.len() as u64, evidence, unknown)
}

fn violation(run: &Run, first: &Sighting, nodes: &[&str]) -> Violation {
    let Sighting { node, message, file, line, seen_ns, .. } = first;
    let (kind, what) = match first.kind {
        Kind::Unreachable => ("unreachable-reached", format!("{node} reached `{message}`")),
        _ => ("assertion-failed", format!("{node} found `{message}` false")),
    };
    let mut story = format!("{what} at {}", at(*seen_ns));
    match line {
        _ if file.is_empty() => {}
        0 => story += &format!(", in {file}"),
        _ => story += &format!(", in {file}:{line}"),
    }
    story.extend(first.details.iter().map(|details| format!(", with the details {details}")));
    if nodes.len() > 1 {
        story += &format!(". So did {}", list(&nodes[1..]));
    }
    let after_ns = first.after_ms.map_or(*seen_ns, |ms| ms.saturating_mul(1_000_000).min(*seen_ns));
    Violation {
        key: Some(message.clone()),
        nodes: nodes.iter().map(|node| (*node).to_owned()).collect(),
        faults: run.history.faults_during(after_ns, *seen_ns),
        ..Violation::new(kind, story.replace(['\n', '\r'], " ") + ".")
    }
}

fn unread(Gap { node, why }: &Gap) -> String {
    let what = match why {
        Unread::Garbled => {
            "has a line that is not an SDK's JSON; several processes may have overwritten each other there"
        }
        Unread::LongLine => "has a line that is too long; give assertions smaller details",
        Unread::TooMuch => "grew too large; a shorter `duration` keeps it smaller",
        Unread::TooMany => "has too many different messages; values belong in the details",
        Unread::Lost => "was removed or replaced, or could not be read",
    };
    format!("a failure may have been missed, as the file of {node}'s assertions {what}")
}
