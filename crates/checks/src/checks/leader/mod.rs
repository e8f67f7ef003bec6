//! `leader`: election safety and liveness, judged by what nodes report about their own role.
//!
//! **Definition.** Election safety (Ongaro and Ousterhout, *In Search of an Understandable Consensus Algorithm*, USENIX
//! ATC 2014, figure 3: at most one leader can be elected in a given term) for any store that numbers its leaders, and
//! election of a leader within a declared time. Violations:
//!
//! - `two-leaders-one-term`: two nodes led in the same term;
//! - `deposed-leader-acknowledged`: a write was acknowledged in a term after a leader of a higher term had been seen;
//! - `no-leader`: a majority could communicate for longer than an election may take, and there was no leader.
//!
//! Two nodes may correctly claim to lead at the same time in *different* terms, because the older leader has not heard
//! of the newer one yet. If answers show no terms, the verdict is therefore `unknown`.
//!
//! **Evidence.** A node led in a term if it answered a status request with the role `leader` and that term, or
//! acknowledged a write in that term and named itself as leader. A follower that forwards a write names another node.
//!
//! **Complexity.** O(n log n) for n operations, plus edges of faults × nodes.
//!
//! **Soundness.** `two-leaders-one-term`: each node votes once per term and any two majorities share a voter, so the
//! *times* of the two answers do not matter. If a restart may erase a vote (durability other than `disk`), two answers
//! prove nothing once a node was restarted before the second.
//!
//! `deposed-leader-acknowledged`: let M answer that it leads in term u, and let a write be invoked after that answer
//! and acknowledged by L in term t < u. A majority had voted for M in u before M answered. A node's term never
//! decreases, so these nodes refuse all later messages from a leader of t. The write was sent after that, so none of
//! its W holders voted in u before storing it. But W + majority > N implies that some node did both. If W and a
//! majority need not intersect, nothing is concluded: an old leader may find W replicas that have not heard of the new
//! one.
//!
//! `no-leader`: [`windows`](crate::facts::reach::windows) computes which nodes could communicate. Prompt answers throughout
//! the window prove that the nodes had CPU time for an election. Fewer suffice if all of them name a leader that is gone
//! ([`lost`]), for twice as long as an election may take. Without such answers the verdict is `unknown`. So it is if there was
//! no leader for longer than declared, but not for longer than the nodes' waits for a processor allow
//! ([`elect_within_ns`](histories::history::History::elect_within_ns)).

mod lost;
mod reigns;
mod violation;

use std::collections::BTreeSet;

use crate::counts;
use crate::facts::reach::answers::Answers;
use crate::facts::reach::windows::{Window, end_of_load, group, majority, of_majorities};
use crate::facts::reach::{Reach, members};
use crate::facts::{Facts, NodeId, membership, missed_quorum};
use crate::findings::Findings;
use crate::findings::proofs::beside_others;
use crate::findings::text::{at, list};
use crate::{Capability, Check, CheckMode, Need, Sight, Understands};
use histories::history::hash::FastMap;
use histories::history::{Op, Phase};
use violation::{LeaderClaim, LeaderViolation};

/// Longer than any usual election, ns: the slowest course submissions wait up to 12 s before they retry, most wait 1 s.
const LONG_ELECTION_NS: u64 = 10_000_000_000;

pub static LEADER: Check = Check {
    name: "leader",
    about: "One leader a term, none that acknowledges once it was deposed, and one within the time an election may take.",
    must_see: &[Sight::Answer],
    needs: &[Need::Roles, Need::Status],
    default_mode: |history| {
        let has_roles = history.ops.iter().any(|op| op.claim().is_some_and(|claim| claim.role.is_some()));
        has_roles.then_some(CheckMode::Required)
    },
    check: |run| {
        let facts = run.facts();
        let mut findings = Findings::new();
        let led = leaders(facts);
        judge_terms(facts, &led, &mut findings);
        let deposed = judge_deposed(facts, &led, &mut findings);
        let windows = judge_windows(facts, &mut findings);
        let terms = led.iter().map(|led| led.term).collect::<BTreeSet<_>>().len() as u64;
        let claims = led.len() as u64;
        let judged = windows.judged;
        let unknown = unknown(facts, &led, windows);
        let evidence = counts([
            ("leader_answers", claims),
            ("terms", terms),
            ("writes_after_a_newer_leader", deposed),
            ("windows", judged),
        ]);
        beside_others(findings.conclude(facts, evidence, unknown), "two-leaders-one-term", "no-leader")
    },
    loads: &[&loads::REGISTER, &loads::BROADCAST, &loads::LOG],
    understands: Understands::Anything,
    requires: &[Capability::WholeReplicas],
    ..Check::DEFAULT
};

/// Why the verdict is `unknown` if no violation was found; `None` if a violation could have been seen.
fn unknown(facts: &Facts, led: &[LeaderClaim], windows: Windows) -> Option<String> {
    let history = facts.history;
    let led_ever = answers_of_leaders(facts).next().is_some();
    let roles = history.ops.iter().any(|op| op.claim().is_some_and(|claim| claim.role.is_some()));
    if !led_ever && !roles {
        let advice = facts.setup.file_or_program(
            "`role` of `[status]` in the protocol file says where its answer has that",
            "the client program has to name it when it is asked for `status`",
        );
        return Some(format!("no answer tells who leads: if the system has a leader, {advice}"));
    }
    let of_terms = facts.setup.file_or_program(
        "`term` of `[status]` in the protocol file says where it is",
        "the client program can give a `term` when it is asked for `status`",
    );
    if let Some((one, other)) = reigns::overlap(facts, answers_of_leaders(facts), led) {
        return Some(format!(
            "{} and {} led at the same time, it seems. That is right only in different terms, and their answers name no term; \
             {of_terms}",
            facts.node_name(one),
            facts.node_name(other)
        ));
    }
    if windows.deaf.is_some() {
        return windows.deaf;
    }
    if let Some(talking) = windows.unseen {
        return Some(format!(
            "{}, and none of them was seen to lead. That is longer than an election may take, but they \
             told their roles too seldom, or too late, to prove that there was no leader",
            could_talk(talking)
        ));
    }
    if let Some(talking) = windows.starved {
        return Some(format!(
            "{}, and none of them was seen to lead. That is longer than an election may take, but \
             they had to wait for a processor meanwhile: run it again when this machine is less busy",
            could_talk(talking)
        ));
    }
    if let Some(talking) = leaderless_throughout(facts) {
        return Some(format!(
            "{}, and nobody was seen to lead. That is longer than an election may take, but other nodes \
             came and went meanwhile, and may have begun it anew: let fewer faults follow each other so soon",
            could_talk(talking)
        ));
    }
    if history.contract.elect_within_ms.is_none()
        && let Some(talking) = leaderless_for_long(facts)
    {
        return Some(format!(
            "{}, and none of them led: `elect-within` in `[cluster]` says how long an \
             election may take",
            could_talk(talking)
        ));
    }
    let lacking = match led_ever {
        false => "no node said that it leads",
        true => &format!("no leader's answer names its term ({of_terms})"),
    };
    (led.is_empty() && windows.judged == 0).then(|| {
        let undeclared = "; `elect-within` in `[cluster]` says how long an election may take";
        let owed = if history.contract.elect_within_ms.is_none() { undeclared } else { "" };
        format!("{lacking}, and at no time was a leader certainly owed{owed}")
    })
}

fn could_talk((group, (from_ns, to_ns)): GroupInterval) -> String {
    format!("from {} to {} {} could talk to each other", at(from_ns), at(to_ns), list(&group))
}

/// If no election time is declared: the first interval, longer than any usual election, in which a majority could
/// communicate and answered, but had no leader.
fn leaderless_for_long<'h>(facts: &Facts<'h>) -> Option<GroupInterval<'h>> {
    let reach = Reach::new(facts.history);
    let answers = Answers::new(&reach, facts.history);
    let windows = of_majorities(&reach, facts.history, 1);
    windows.into_iter().find_map(|window| {
        let quiet = leaderless(window, seen_leading(&answers, window)).into_iter();
        let mut awake = quiet.flat_map(|(from_ns, to_ns)| answers.awake(window.group, true, from_ns, to_ns));
        let long = awake.find(|(from_ns, to_ns)| to_ns - from_ns >= LONG_ELECTION_NS)?;
        Some((reach.names(window.group), long))
    })
}

/// The first time without any leader that was longer than an election may take, while no fault touched most of the nodes, if
/// others disturbed them too often for a window to be that long.
fn leaderless_throughout<'h>(facts: &Facts<'h>) -> Option<GroupInterval<'h>> {
    let (history, reach) = (facts.history, Reach::new(facts.history));
    let from_ns = history.phase_began_ns(Phase::Main)?;
    let run = Window { from_ns, until_ns: end_of_load(history), group: reach.all(), has_deaf: false };
    let led = answers_of_leaders(facts).map(|(op, _)| (op.invoked_ns, op.end_ns())).collect();
    leaderless(run, led).into_iter().find_map(|(from_ns, to_ns)| {
        let elect_ns = history.elect_within_ns(from_ns, to_ns)?;
        let group = group(&reach, history, from_ns, to_ns);
        let group = majority(&reach, history, Window { from_ns, until_ns: to_ns, group, ..run })?;
        (to_ns - from_ns > elect_ns).then(|| (reach.names(group), (from_ns, to_ns)))
    })
}

/// Answers of nodes that led at that time, with or without a term.
fn answers_of_leaders<'h>(facts: &Facts<'h>) -> impl Iterator<Item = (&'h Op, NodeId)> {
    let is_fixed = facts.history.has_fixed_members();
    facts.history.ops.iter().filter_map(move |op| {
        let (claim, name) = (op.claim()?, op.node.as_deref()?);
        let node = facts.nodes.find(name)?;
        let leads = match &*op.f {
            "status" => claim.leads(),
            "write" | "delete" => {
                claim.leader.as_deref() == Some(name) || (claim.leader.is_none() && claim.leads())
            }
            _ => false,
        };
        // Before it has joined, a node may lead a cluster of its own.
        let is_member =
            || membership::was_member(facts.history, name, op.invoked_ns, op.end_ns()) == Some(true);
        (op.is_ok() && leads && (is_fixed || is_member())).then_some((op, node))
    })
}

/// Answers that show who led in which term, in order of return.
fn leaders<'h>(facts: &Facts<'h>) -> Vec<LeaderClaim<'h>> {
    let term = |op: &Op| op.claim().and_then(|claim| claim.term);
    let led =
        answers_of_leaders(facts).filter_map(|(op, node)| Some(LeaderClaim { op, node, term: term(op)? }));
    let mut led: Vec<LeaderClaim> = led.collect();
    led.sort_by_key(|led| (led.op.end_ns(), led.op.index));
    led
}

fn judge_terms<'h>(facts: &Facts<'h>, led: &[LeaderClaim<'h>], findings: &mut Findings<LeaderViolation<'h>>) {
    let mut first: FastMap<u64, LeaderClaim> = FastMap::default();
    let mut told: FastMap<u64, NodeId> = FastMap::default();
    for &later in led {
        let earlier = *first.entry(later.term).or_insert(later);
        let new = earlier.node != later.node && told.insert(later.term, later.node) != Some(later.node);
        if new && facts.nothing_forgotten(later.op.end_ns()) {
            findings.add(facts, LeaderViolation::TwoLeaders { first: earlier, second: later });
        }
    }
}

/// Compares the term of each acknowledgement with the leaders seen before the write was invoked. Returns the number of
/// writes that followed a leader of another term.
fn judge_deposed<'h>(
    facts: &Facts<'h>,
    led: &[LeaderClaim<'h>],
    findings: &mut Findings<LeaderViolation<'h>>,
) -> u64 {
    // The voters were a majority of at least those who were members throughout.
    let meets = |until_ns: u64| {
        let (least, most) = membership::count(facts.history, 0, until_ns);
        facts.history.contract.write_quorum.is_some_and(|quorum| quorum + least / 2 + 1 > most)
    };
    let mut writes: Vec<LeaderClaim> = led.iter().copied().filter(|led| &*led.op.f != "status").collect();
    writes.retain(|led| !missed_quorum(led.op));
    writes.sort_by_key(|led| (led.op.invoked_ns, led.op.index));
    let mut seen = led.iter().peekable();
    let mut newest: Option<LeaderClaim> = None;
    let mut after = 0;
    for write in writes {
        while let Some(led) = seen.next_if(|led| led.op.end_ns() < write.op.invoked_ns) {
            if newest.is_none_or(|newest| newest.term < led.term) {
                newest = Some(*led);
            }
        }
        let Some(newest) = newest.filter(|newest| newest.term != write.term && meets(write.op.end_ns()))
        else {
            continue;
        };
        after += 1;
        if write.term < newest.term && facts.nothing_forgotten(write.op.end_ns()) {
            findings.add(facts, LeaderViolation::Deposed { newer: newest, write });
        }
    }
    after
}

/// Nodes that could communicate, and the interval, ns.
type GroupInterval<'h> = (Vec<&'h str>, (u64, u64));

/// What was found in the windows in which there had to be a leader.
#[derive(Default)]
struct Windows<'h> {
    /// How many are decided.
    judged: u64,
    /// The first interval in which nodes did not prove that there was no leader.
    unseen: Option<GroupInterval<'h>>,
    /// The first interval without a leader that would have been too long if nodes had not waited for a processor.
    starved: Option<GroupInterval<'h>>,
    /// The first one without a leader beside a deaf node, in words.
    deaf: Option<String>,
}

fn judge_windows<'h>(facts: &Facts<'h>, findings: &mut Findings<LeaderViolation<'h>>) -> Windows<'h> {
    let history = facts.history;
    let mut found = Windows::default();
    let Some(elect_ms) = history.contract.elect_within_ms else { return found };
    let reach = Reach::new(history);
    let answers = Answers::new(&reach, history);
    let long = |(from_ns, to_ns): &(u64, u64)| {
        history.elect_within_ns(*from_ns, *to_ns).is_some_and(|elect_ns| to_ns - from_ns >= elect_ns.max(1))
    };
    let late = |(from_ns, to_ns): &(u64, u64)| to_ns - from_ns > elect_ms.saturating_mul(1_000_000);
    for window in of_majorities(&reach, history, 1) {
        let group = || reach.names(window.group);
        if window.has_deaf {
            let is_late = leaderless(window, seen_leading(&answers, window)).iter().any(late);
            found.deaf =
                found.deaf.or(is_late.then(|| window.deaf_doubt(&reach, "none of them was seen to lead")));
            continue;
        }
        let mut doubtful = None;
        for quiet in leaderless(window, seen_leading(&answers, window)).into_iter().filter(long) {
            let awake = answers.awake(window.group, true, quiet.0, quiet.1).into_iter().filter(long);
            let mut proved = false;
            for (from_ns, to_ns) in awake {
                let last =
                    members(window.group).map(|node| answers.statuses(node, from_ns, to_ns).last().copied());
                if let Some(last) = last.collect::<Option<Vec<&Op>>>() {
                    findings.add(
                        facts,
                        LeaderViolation::NoLeader { group: group(), from_ns, to_ns, elect_ms, last },
                    );
                    proved = true;
                }
            }
            for stretch in no_leader_acks(facts, &reach, window, quiet).into_iter().filter(long) {
                if proved {
                    break;
                }
                let last = lost::last_words(history, &reach, &answers, window.group, stretch);
                let (from_ns, to_ns) =
                    (stretch.0, last.iter().flatten().map(|op| op.invoked_ns).min().unwrap_or(stretch.0));
                let twice_ns = history.elect_within_ns(from_ns, to_ns).unwrap_or_default()
                    + elect_ms.saturating_mul(1_000_000);
                match last.filter(|_| to_ns - from_ns >= twice_ns) {
                    Some(last) => {
                        let group = group();
                        findings
                            .add(facts, LeaderViolation::NoLeader { group, from_ns, to_ns, elect_ms, last });
                        proved = true;
                    }
                    None => doubtful = doubtful.or(Some(stretch)),
                }
            }
        }
        found.judged += u64::from(doubtful.is_none() && long(&(window.from_ns, window.until_ns)));
        found.unseen = found.unseen.or_else(|| doubtful.map(|stretch| (group(), stretch)));
        let quiet = leaderless(window, seen_leading(&answers, window)).into_iter().filter(late);
        let mut quiet = quiet.flat_map(|quiet| no_leader_acks(facts, &reach, window, quiet));
        found.starved =
            found.starved.or_else(|| Some((group(), quiet.find(|quiet| late(quiet) && !long(quiet))?)));
    }
    found
}

/// The parts of a leaderless interval that remain if acknowledgements count as evidence of a leader, too.
fn no_leader_acks(
    facts: &Facts,
    reach: &Reach,
    window: Window,
    (from_ns, until_ns): (u64, u64),
) -> Vec<(u64, u64)> {
    let inside = |node| reach.find(facts.node_name(node)).is_some_and(|node| window.group >> node & 1 == 1);
    let led = answers_of_leaders(facts)
        .filter(|(op, node)| inside(*node) && op.invoked_ns <= until_ns && op.end_ns() >= from_ns);
    let led = led.map(|(op, _)| (op.invoked_ns, op.end_ns())).collect();
    leaderless(Window { from_ns, until_ns, ..window }, led)
}

/// When nodes of a window's group led, ns: from request to response, or to the next response if that names the same term, as
/// nobody is elected twice in one.
fn seen_leading(answers: &Answers, window: Window) -> Vec<(u64, u64)> {
    let mut led: Vec<(u64, u64)> = Vec::new();
    for node in members(window.group) {
        let mut since = None;
        for op in answers.overlapping(node, window.from_ns, window.until_ns) {
            let term = op.claim().filter(|claim| claim.leads()).map(|claim| claim.term);
            match led.last_mut().filter(|_| since.is_some() && since == term.flatten()) {
                Some(last) => last.1 = last.1.max(op.end_ns()),
                None if term.is_some() => led.push((op.invoked_ns, op.end_ns())),
                None => {}
            }
            since = term.flatten();
        }
    }
    led
}

/// The parts of a window that are not covered by `led`.
fn leaderless(window: Window, mut led: Vec<(u64, u64)>) -> Vec<(u64, u64)> {
    led.sort_unstable();
    let mut gaps = Vec::new();
    let mut from_ns = window.from_ns;
    for (asked_ns, answered_ns) in led {
        if asked_ns > from_ns {
            gaps.push((from_ns, asked_ns.min(window.until_ns)));
        }
        from_ns = from_ns.max(answered_ns);
    }
    if from_ns < window.until_ns {
        gaps.push((from_ns, window.until_ns));
    }
    gaps
}
