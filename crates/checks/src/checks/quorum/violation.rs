//! Violations of the `quorum` check and their descriptions.

use super::anomaly::{Description, LostWrite, QuorumViolation};
use super::stale::why_outranked;
use super::unmet;
use crate::Violation;
use crate::causes::Cause;
use crate::causes::missing::{acknowledged_alone, why_given_up};
use crate::causes::older::why_less;
use crate::causes::overtaken::brought_back;
use crate::causes::replaced::replaces_newer;
use crate::causes::sent::sent_alike;
use crate::causes::terms::confirmed_in_later_term;
use crate::facts::reach::Reach;
use crate::facts::{Facts, KeyId, NodeId, ObservationId, Witness, WriteId};
use crate::findings::Finding;
use crate::findings::gone::faults_until_gone;
use crate::findings::text::{at, list, times};
use histories::history::Durability;

/// Minimum number of answers that shows a pattern.
const MIN_ANSWERS: usize = 5;

impl Finding for QuorumViolation {
    fn kind(&self) -> &'static str {
        match self {
            Self::Impossible { .. } => "impossible-quorum",
            Self::Stale { deleted: false, .. } => "stale-strong-read",
            Self::Stale { deleted: true, .. } => "deleted-value-returned",
            Self::Lost(_) => "lost-acknowledged",
            Self::Scarce(_) => "too-few-replicas",
            Self::OneVersion { .. } => "two-values-one-version",
            Self::Unmet { .. } => "strong-read-without-quorum",
            Self::Refused { .. } => "refused-with-quorum",
        }
    }

    fn key(&self, facts: &Facts) -> Option<KeyId> {
        match self {
            Self::Impossible { write, .. }
            | Self::OneVersion { second: write, .. }
            | Self::Lost(LostWrite { write, .. })
            | Self::Scarce(LostWrite { write, .. }) => Some(facts.write(*write).key),
            Self::Stale { read, .. } | Self::Unmet { read, .. } => Some(facts.observation(*read).key),
            Self::Refused { .. } => None,
        }
    }

    fn weight(&self) -> u64 {
        match self {
            Self::Lost(_) => 400,
            Self::Impossible { claimed, others, .. } => 300 + (claimed - others.len() as u64).min(99),
            Self::Stale { older, .. } => 200 + u64::from(older.is_none()),
            Self::Scarce(_) => 150,
            Self::OneVersion { .. } => 130,
            Self::Unmet { .. } => 120,
            Self::Refused { .. } => 100,
        }
    }

    fn to_violation(&self, facts: &Facts) -> Violation {
        let Description { nodes, story, cause, ops, faults } = match self {
            Self::Impossible { write, claimed, by_count, others } => {
                impossible(facts, *write, *claimed, *by_count, others)
            }
            Self::Stale { missed, older, read, .. } => stale(facts, *missed, *older, *read),
            Self::Lost(gone) => lost(facts, gone),
            Self::Scarce(gone) => unmet::write(facts, gone),
            Self::OneVersion { first, second } => one_version(facts, *first, *second),
            Self::Unmet { read, quorum, others } => unmet::read(facts, *read, *quorum, others),
            Self::Refused { refused, group, leader, span, quorum } => {
                refusals(facts, refused, group, leader.as_deref(), *span, *quorum)
            }
        };
        let ops = histories::sorted(ops);
        let key = self.key(facts).map(|key| facts.key_name(key).to_owned());
        Violation { key, nodes, cause, ops, faults, ..Violation::new(self.kind(), story) }
    }
}

fn impossible(facts: &Facts, id: WriteId, claimed: u64, by_count: bool, others: &[String]) -> Description {
    let write = facts.write(id);
    let node = facts.node_name(write.node);
    let returned_ns = write.op.returned_ns().unwrap_or(write.op.invoked_ns);
    let says = match by_count {
        true => format!("The answer says that {claimed} replicas hold it"),
        false => format!("So {claimed} replicas must hold it (W = {claimed})"),
    };
    let reached = match others {
        [] => "nobody but itself".to_owned(),
        others => format!("nobody but itself and {}", list(others)),
    };
    let [from, to] = times([write.op.invoked_ns, returned_ns]);
    Description {
        nodes: vec![node.into()],
        story: format!(
            "{}. {says}, but from {from} to {to} {node} could reach {reached}.",
            facts.describe_write(id)
        ),
        cause: Cause::of(always_claims(facts, write.node, claimed).filter(|_| by_count), |answers| {
            format!("Each of {node}'s {answers} successful answers claims {claimed} copies.")
        }),
        ops: vec![write.op.index],
        faults: facts.history.faults_during(write.op.invoked_ns, returned_ns),
    }
}

/// The number of a node's acknowledgements, if all of them claim the same number of copies.
fn always_claims(facts: &Facts, node: NodeId, claimed: u64) -> Option<usize> {
    let own = facts.writes.iter().filter(|write| write.node == node && write.acked());
    let mut claims = own.filter_map(|write| write.op.claim()?.acks);
    let count = claims.clone().count();
    (count >= MIN_ANSWERS && claims.all(|acks| acks == claimed)).then_some(count)
}

fn stale(facts: &Facts, missed: WriteId, older: Option<WriteId>, read: ObservationId) -> Description {
    let (write, observation) = (facts.write(missed), facts.observation(read));
    let cause = confirmed_in_later_term(facts.history, write.op)
        .or(|| why_outranked(facts, older, missed))
        .or(|| why_less(facts, Witness::Write(missed), read));
    let node = facts.node_name(observation.node);
    let (missed, read) = (Witness::Write(missed), Witness::Observation(read));
    let before = older.map(|id| format!("{}. Then ", facts.describe_write(id))).unwrap_or_default();
    let what = match write.deletes() {
        true => "the deleted value is back",
        false if older.is_none() && facts.is_tie(missed, read) => {
            "the timestamps are equal, and that is the loser of the tie"
        }
        false => "an older value than the latest acknowledged one",
    };
    let mut ops = facts.proof(&[missed, read]);
    ops.extend(older.map(|id| facts.write(id).op.index));
    Description {
        nodes: vec![node.into()],
        story: format!("{before}{}. Then {}: {what}.", facts.describe(missed), facts.describe(read)),
        cause,
        ops,
        faults: facts.faults_between(missed, read),
    }
}

fn one_version(facts: &Facts, first: WriteId, second: WriteId) -> Description {
    let (one, other) = (Witness::Write(first), Witness::Write(second));
    let node = facts.node_name(facts.write(first).node);
    let messages = sent_alike(facts.history, [facts.write(first).op, facts.write(second).op]);
    Description {
        nodes: vec![node.into()],
        story: format!(
            "{}; {}. Both have the same version: no replica can tell which one is newer.",
            facts.describe_write(first),
            facts.describe_write(second)
        ),
        cause: Cause::of(messages, |[first, second]| {
            format!(
                "{node} took two writes of one key at the same time, and read the same last version for both. It sent `{}` and `{}`.",
                first.message, second.message
            )
        }),
        ops: facts.proof(&[one, other]),
        faults: facts.faults_between(one, other),
    }
}

/// Describes an acknowledged write that no replica has.
pub fn lost(facts: &Facts, LostWrite { write: id, snapshots, before }: &LostWrite) -> Description {
    let write = facts.write(*id);
    let nodes: Vec<&str> = snapshots.iter().map(|(node, _)| facts.node_name(*node)).collect();
    let earlier: Vec<String> =
        before.iter().take(1).map(|id| format!("{}. Then ", facts.describe_write(*id))).collect();
    let cause = confirmed_in_later_term(facts.history, write.op)
        .or(|| why_outranked(facts, before.first().copied(), *id))
        .or(|| acknowledged_alone(facts, *id, None))
        .or(|| replaces_newer(facts, write.node, write.key))
        .or(|| brought_back(facts, *id, write.node))
        .or(|| why_given_up(facts, *id, snapshots.iter().map(|(node, _)| *node)));
    let mut ops = facts.proof(&[Witness::Write(*id)]);
    ops.extend(snapshots.iter().map(|(_, op)| *op));
    ops.extend(before.iter().map(|id| facts.write(*id).op.index));
    ops.sort_unstable();
    ops.dedup();
    Description {
        nodes: vec![facts.node_name(write.node).into()],
        story: format!(
            "{}{}. In the end no replica {} that write or a later one (see {}), {}.",
            earlier.concat(),
            facts.describe_write(*id),
            facts.or_shows("has"),
            list(&nodes),
            why_owed(facts, *id),
        ),
        cause,
        ops,
        faults: faults_until_gone(facts.history, write.op),
    }
}

/// Why the declared durability requires an acknowledged write to survive.
fn why_owed(facts: &Facts, id: WriteId) -> String {
    let write = facts.write(id);
    let restarted = |node: &u32| !facts.in_final_life(*node, write.op.invoked_ns);
    let restarted: Vec<&str> =
        facts.nodes.all().filter(restarted).map(|node| facts.node_name(node)).collect();
    match (restarted.as_slice(), facts.disk) {
        ([], _) if facts.history.unchanged_since_ns.is_some() => {
            "and it was gone before the final restart".to_owned()
        }
        ([], _) => "although no node was restarted since".to_owned(),
        (nodes, true) if facts.history.contract.durability != Durability::Disk => {
            format!(
                "although nobody killed {}: what nodes lose by ending themselves is not excused",
                list(nodes)
            )
        }
        (nodes, true) => {
            format!("although it should survive the restart of {} (`durability = \"disk\"`)", list(nodes))
        }
        (_, false) if facts.history.contract.durability == Durability::Disk => {
            "although its acknowledgement promises W replicas, and fewer nodes were wiped or damaged since"
                .to_owned()
        }
        (nodes, false) => format!(
            "although its acknowledgement promises W replicas and only {} was restarted since",
            list(nodes)
        ),
    }
}

fn refusals(
    facts: &Facts,
    refused: &[WriteId],
    group: &[String],
    leader: Option<&str>,
    (from_ns, due_ns, until_ns): (u64, u64, u64),
    quorum: u64,
) -> Description {
    let nodes = list(group);
    let led = leader.map(|leader| format!(", led by {leader}")).unwrap_or_default();
    let who = leader.map_or_else(|| "any of them".to_owned(), |_| "the leader".to_owned());
    let first = refused.first().map(|id| facts.describe_write(*id)).unwrap_or_default();
    let asked = (due_ns - from_ns) as f64 / 1e9;
    Description {
        nodes: leader.map_or_else(|| group.to_vec(), |leader| vec![leader.to_owned()]),
        story: format!(
            "{nodes} could talk to each other from {} on{led}: enough for W = {quorum}. Yet from {asked:.1} s later until {} \
             not one write to {who} was acknowledged; the first: {first}.",
            at(from_ns),
            at(until_ns),
        ),
        cause: Cause::when(leader.is_none() && none_claimed_to_lead(facts, group, due_ns, until_ns), || {
            format!("No node among {nodes} said that it leads.")
        })
        .or_when(needs_all_nodes(facts), || {
            "Not one write was acknowledged in the whole run unless all nodes could be reached.".to_owned()
        }),
        ops: refused.iter().map(|id| facts.write(*id).op.index).collect(),
        faults: facts.history.faults_during(from_ns, until_ns),
    }
}

/// Whether each node of the group reported its role in the interval, and none claimed to lead.
fn none_claimed_to_lead(facts: &Facts, group: &[String], from_ns: u64, to_ns: u64) -> bool {
    group.iter().all(|node| {
        let own = facts.history.ops.iter().filter(|op| op.node.as_deref() == Some(node));
        let said = own.filter(|op| op.invoked_ns >= from_ns && op.end_ns() <= to_ns);
        let mut claims = said.filter_map(|op| op.claim()).filter(|claim| claim.role.is_some()).peekable();
        claims.peek().is_some() && !claims.any(|claim| claim.leads())
    })
}

/// Whether writes were acknowledged only while every node could be reached.
fn needs_all_nodes(facts: &Facts) -> bool {
    let reach = Reach::new(facts.history);
    let acked: Vec<_> = facts.writes.iter().filter(|write| write.acked()).collect();
    acked.len() >= MIN_ANSWERS
        && acked.iter().all(|write| {
            let node = reach.find(facts.node_name(write.node));
            node.is_some_and(|node| reach.heard(node, write.op.invoked_ns, write.acked_ns()) == reach.all())
        })
}
