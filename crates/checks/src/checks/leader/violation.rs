//! Violations of the `leader` check and their descriptions.

use crate::Violation;
use crate::causes::Cause;
use crate::causes::terms::{confirmed_in_later_term, forgot_term, nobody_stood};
use crate::facts::reach::Reach;
use crate::facts::{Facts, KeyId, NodeId};
use crate::findings::Finding;
use crate::findings::text::{at, list, times};
use histories::history::Op;

/// Evidence that a node led in a term.
#[derive(Clone, Copy)]
pub(super) struct LeaderClaim<'h> {
    pub(super) op: &'h Op,
    pub(super) node: NodeId,
    pub(super) term: u64,
}

pub enum LeaderViolation<'h> {
    TwoLeaders {
        first: LeaderClaim<'h>,
        second: LeaderClaim<'h>,
    },
    /// A write was acknowledged in a term that was already over.
    Deposed {
        newer: LeaderClaim<'h>,
        write: LeaderClaim<'h>,
    },
    NoLeader {
        group: Vec<&'h str>,
        from_ns: u64,
        to_ns: u64,
        elect_ms: u64,
        /// The last status answer of each node in the group.
        last: Vec<&'h Op>,
    },
}

impl Finding for LeaderViolation<'_> {
    fn kind(&self) -> &'static str {
        match self {
            Self::TwoLeaders { .. } => "two-leaders-one-term",
            Self::Deposed { .. } => "deposed-leader-acknowledged",
            Self::NoLeader { .. } => "no-leader",
        }
    }

    fn key(&self, facts: &Facts) -> Option<KeyId> {
        match self {
            Self::Deposed { write, .. } => write.op.key.as_deref().and_then(|key| facts.keys.find(key)),
            _ => None,
        }
    }

    fn weight(&self) -> u64 {
        match self {
            Self::TwoLeaders { .. } => u64::MAX,
            Self::Deposed { newer, write } => 1 + (newer.term - write.term).min(99),
            Self::NoLeader { from_ns, to_ns, .. } => 1_000 + (to_ns - from_ns),
        }
    }

    fn to_violation(&self, facts: &Facts) -> Violation {
        let key = self.key(facts).map(|key| facts.key_name(key).to_owned());
        let (nodes, story, cause, ops, faults) = match self {
            Self::TwoLeaders { first, second } => {
                let names = [first, second].map(|led| facts.node_name(led.node).to_owned());
                let until_ns = first.op.end_ns().max(second.op.end_ns());
                (
                    names.to_vec(),
                    format!(
                        "{}, and {}: one term, two leaders.",
                        describe_claim(facts, first),
                        describe_claim(facts, second)
                    ),
                    elected_without_majority(facts, first)
                        .or(|| elected_without_majority(facts, second))
                        .or(|| forgot_term(facts.history, first.term, until_ns)),
                    vec![first.op.index, second.op.index],
                    facts.history.faults_during(first.op.invoked_ns.min(second.op.invoked_ns), until_ns),
                )
            }
            Self::Deposed { newer, write } => {
                let deposed = facts.node_name(write.node);
                let [asked, acked] = times([write.op.invoked_ns, write.op.end_ns()]);
                (
                    vec![deposed.to_owned()],
                    format!(
                        "{}. A write asked for after that, at {asked}, was still acknowledged by {deposed} in term {}, at {acked}.",
                        describe_claim(facts, newer),
                        write.term,
                    ),
                    confirmed_in_later_term(facts.history, write.op),
                    vec![newer.op.index, write.op.index],
                    facts.history.faults_during(newer.op.invoked_ns, write.op.end_ns()),
                )
            }
            Self::NoLeader { group, from_ns, to_ns, elect_ms, last } => {
                let says = last.iter().map(|op| describe_status(op)).collect::<Vec<_>>();
                let nodes = list(group);
                (
                    group.iter().map(|node| (*node).to_owned()).collect(),
                    format!(
                        "From {} to {} {nodes} could talk to each other and answered, and no node said that it leads; an election \
                         may take {:.1} s. Their last words: {}.",
                        at(*from_ns),
                        at(*to_ns),
                        *elect_ms as f64 / 1e3,
                        says.join(", "),
                    ),
                    nobody_stood(facts.history, group, (*from_ns, *to_ns)),
                    last.iter().map(|op| op.index).collect(),
                    facts.history.faults_during(*from_ns, *to_ns),
                )
            }
        };
        let ops = histories::sorted(ops);
        Violation { key, nodes, cause, ops, faults, ..Violation::new(self.kind(), story) }
    }
}

/// `B describe_claim at 3.214 s that it leads in term 4`
fn describe_claim(facts: &Facts, led: &LeaderClaim) -> String {
    let (node, when) = (facts.node_name(led.node), at(led.op.end_ns()));
    match &*led.op.f {
        "status" => format!("{node} said at {when} that it leads in term {}", led.term),
        _ => format!("{node} acknowledged a write as the leader of term {} at {when}", led.term),
    }
}

/// `B: follower, term 3`
fn describe_status(op: &Op) -> String {
    let node = op.node.as_deref().unwrap_or_default();
    let claim = op.claim().cloned().unwrap_or_default();
    let term = claim.term.map(|term| format!(", term {term}")).unwrap_or_default();
    format!("{node}: {}{term}", claim.role.as_deref().unwrap_or("no role"))
}

/// If a node became leader of a term while it could not reach a majority.
fn elected_without_majority(facts: &Facts, led: &LeaderClaim) -> Cause {
    let name = facts.node_name(led.node);
    let claims = facts.history.ops.iter().filter(|op| op.is_ok() && op.node.as_deref() == Some(name));
    let leads = |op: &&Op| op.claim().is_some_and(|claim| claim.leads() && claim.term == Some(led.term));
    let Some(first) = claims.clone().filter(|op| &*op.f == "status").find(leads) else {
        return Cause::none();
    };
    let before = claims
        .filter(|op| &*op.f == "status" && op.end_ns() < first.invoked_ns && !leads(op))
        .max_by_key(|op| op.end_ns());
    let reach = Reach::new(facts.history);
    let reached = before
        .zip(reach.find(name))
        .map(|(before, node)| reach.names(reach.heard(node, before.end_ns(), first.end_ns())));
    let alone = reached.filter(|reached| !reached.is_empty() && 2 * reached.len() <= reach.total());
    Cause::of(alone, |reached| {
        let only: Vec<_> =
            reached.into_iter().map(|node| if node == name { "itself" } else { node }).collect();
        let (term, only) = (led.term, list(&only));
        format!("{name} came to lead in term {term} while it could reach no majority, only {only}.")
    })
}
