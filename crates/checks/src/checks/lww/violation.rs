//! Violations of the `lww` check and their descriptions.

use crate::Violation;
use crate::causes::Cause;
use crate::causes::clock::{
    clock_lost_in, clock_went_back, foreign_origin, why_timestamp_too_low, why_versions_equal,
};
use crate::causes::missing::why_missing;
use crate::causes::older::why_less;
use crate::causes::relabelled::sent_anew;
use crate::causes::replaced::replaces_newer;
use crate::causes::rules::why_kept;
use crate::causes::ties::{Ties, holds_tied, keeps_loser, why_tie_differs};
use crate::facts::phantom::Phantom;
use crate::facts::unversioned::LostWrite;
use crate::facts::{Facts, KeyId, NodeId, ObservationId, Witness, WriteId};
use crate::findings::Finding;
use crate::findings::gone::faults_until_gone;
use histories::history::{Fault, Phase};

pub enum LwwViolation {
    /// A final version is below an acknowledged one.
    Lost {
        write: WriteId,
        node: NodeId,
        snapshot: u64,
        held: Option<ObservationId>,
        /// Whether the node decided a tie wrongly.
        tie: bool,
        /// Whether no node's final state has the write.
        everywhere: bool,
        /// Proves that the restart of its node is no excuse.
        survivor: Option<Witness>,
    },
    /// The same, proven by values alone.
    LostByValue(LostWrite),
    /// Two nodes hold different writes with one timestamp: one of them is wrong, whatever the rule for ties.
    Undecided {
        held: [ObservationId; 2],
        writes: [WriteId; 2],
        /// Whether each of the nodes got both.
        had_both: bool,
    },
    /// A write was acknowledged under a version below one that its node had shown for that key.
    Outranked { write: WriteId, by: Witness },
    /// A write's timestamp is not above one its node had shown.
    Clock { write: WriteId, seen: Witness },
    /// A restarted node gave a timestamp not above one that it had given before and that another node had shown.
    Restarted { before: WriteId, shown: ObservationId, write: WriteId },
    /// A node shows an older version than before.
    Backwards { before: Witness, after: ObservationId },
    /// Two writes have the same version.
    OneVersion { first: WriteId, second: WriteId },
    /// One write has two versions.
    Relabelled { write: WriteId, shown: ObservationId },
    /// A node shows a value that nobody wrote.
    Phantom(ObservationId, Phantom),
}

impl LwwViolation {
    /// The final state `held` at `node`, shown by `snapshot`, lacks `write`.
    pub fn lost(
        facts: &Facts,
        write: WriteId,
        (node, snapshot): (NodeId, u64),
        held: Option<ObservationId>,
        (everywhere, survivor): (bool, Option<Witness>),
        ties: &Ties,
    ) -> Self {
        let ts = |stamp: Option<crate::facts::stamp::Stamp>| stamp.map(|stamp| stamp.ts);
        let shown = held.and_then(|id| ts(facts.observation(id).stamp));
        let equal = shown.is_some() && shown == ts(facts.write(write).stamp);
        let tie = equal && ties.decided_wrongly(facts, write, node);
        Self::Lost { write, node, snapshot, held, tie, everywhere, survivor }
    }

    /// Whether a node gave a write a wrong timestamp.
    pub fn is_of_clock(&self) -> bool {
        matches!(
            self,
            Self::Outranked { .. } | Self::Clock { .. } | Self::Restarted { .. } | Self::OneVersion { .. }
        )
    }

    fn nodes<'h>(&self, facts: &Facts<'h>) -> Vec<&'h str> {
        let mut nodes = match self {
            Self::Lost { write, everywhere: true, tie: false, .. } => vec![facts.write(*write).node],
            Self::Lost { node, .. } => vec![*node],
            Self::LostByValue(lost) => vec![lost.node],
            Self::Outranked { write, .. } | Self::Clock { write, .. } | Self::Restarted { write, .. } => {
                vec![facts.write(*write).node]
            }
            Self::Backwards { after: id, .. } | Self::Relabelled { shown: id, .. } | Self::Phantom(id, _) => {
                vec![facts.observation(*id).node]
            }
            Self::OneVersion { first, second } => vec![facts.write(*first).node, facts.write(*second).node],
            Self::Undecided { held, .. } => held.map(|id| facts.observation(id).node).to_vec(),
        };
        nodes.dedup();
        nodes.into_iter().map(|node| facts.node_name(node)).collect()
    }

    /// The operations that prove it, and the faults in force during them.
    fn proof(&self, facts: &Facts) -> (Vec<u64>, Vec<String>) {
        let pair = |first, second| (facts.proof(&[first, second]), facts.faults_between(first, second));
        match self {
            Self::Lost { write, node, snapshot, held, survivor, .. } => {
                let mut ops = facts.proof(&[Witness::Write(*write)]);
                ops.extend(held.map(|id| facts.proof(&[Witness::Observation(id)])).unwrap_or_default());
                ops.extend(survivor.map(|witness| facts.op(witness).index));
                ops.push(*snapshot);
                let ops = histories::sorted(ops);
                let from = facts.write(*write);
                let settle_ns = facts.history.phase_began_ns(Phase::Settle).unwrap_or(u64::MAX);
                // What a node had taken itself was lost by what came from others since, or did not come.
                if from.node == *node {
                    return (ops, faults_until_gone(facts.history, from.op));
                }
                let faults = facts.faults_on_the_way(from.node, *node, from.op.invoked_ns, settle_ns);
                (ops, faults.into_iter().map(Fault::describe).collect())
            }
            Self::LostByValue(lost) => lost.proof(facts),
            Self::Undecided { held, writes, .. } => {
                let witnesses = [writes.map(Witness::Write), held.map(Witness::Observation)].concat();
                let from_ns = writes.map(|id| facts.write(id).op.invoked_ns).into_iter().min().unwrap_or(0);
                let settle_ns = facts.history.phase_began_ns(Phase::Settle).unwrap_or(u64::MAX);
                (facts.proof(&witnesses), facts.history.faults_during(from_ns, settle_ns))
            }
            Self::Outranked { write, by } | Self::Clock { write, seen: by } => {
                let (ops, mut faults) = pair(*by, Witness::Write(*write));
                // Both operations may come after the fault that cost the node its clock.
                let end = clock_lost_in(facts, facts.write(*write)).map(Fault::describe);
                if let Some(end) = end.filter(|end| !faults.contains(end)) {
                    faults.insert(0, end);
                }
                (ops, faults)
            }
            Self::Restarted { before, shown, write } => {
                let (before, write) = (Witness::Write(*before), Witness::Write(*write));
                (
                    facts.proof(&[before, Witness::Observation(*shown), write]),
                    facts.faults_between(before, write),
                )
            }
            Self::Backwards { before, after } => pair(*before, Witness::Observation(*after)),
            Self::OneVersion { first, second } => pair(Witness::Write(*first), Witness::Write(*second)),
            Self::Relabelled { write, shown } => {
                pair(version_source(facts, *write), Witness::Observation(*shown))
            }
            Self::Phantom(id, phantom) => (phantom.proof(facts, *id), phantom.faults(facts, *id)),
        }
    }

    fn story(&self, facts: &Facts) -> String {
        match self {
            Self::Lost { write, node, held, tie, .. } => {
                let (node, key) = (facts.node_name(*node), facts.key_name(facts.write(*write).key));
                let (written, holds) = (facts.describe_write(*write), facts.or_shows("holds"));
                let held = held.map_or("nothing".into(), |id| {
                    facts.show(facts.observation(id).value, facts.observation(id).stamp)
                });
                let what = if *tie { "the loser of the tie" } else { "the update is lost" };
                format!("{written}. In the end {node} {holds} {held} under {key}: {what}.")
            }
            Self::LostByValue(lost) => lost.story(facts),
            Self::Undecided { held, writes, .. } => {
                let [one, other] = held.map(|id| facts.observation(id));
                let [first, second] = writes.map(|id| facts.describe_write(id));
                format!(
                    "{first}; {second}. In the end {} holds {}, but {} holds {} under {}: the same one should win everywhere.",
                    facts.node_name(one.node),
                    one.value,
                    facts.node_name(other.node),
                    other.value,
                    facts.key_name(one.key)
                )
            }
            Self::Outranked { write, by } => {
                let (by, write) = (facts.describe(*by), facts.describe_write(*write));
                format!(
                    "{by}. Later {write}: acknowledged, but outranked already, so nobody will ever see it."
                )
            }
            Self::Clock { write, seen } => {
                let ts = facts.stamp(*seen).map_or(String::new(), |stamp| format!(" above {}", stamp.ts));
                format!(
                    "{}. Later {}: its timestamp should be{ts}.",
                    facts.describe(*seen),
                    facts.describe_write(*write)
                )
            }
            Self::Restarted { before, shown, write } => {
                let node = facts.node_name(facts.write(*write).node);
                let ts =
                    facts.stamp(Witness::Write(*before)).map_or(String::new(), |stamp| stamp.ts.to_string());
                format!(
                    "{}; {}. {node} was restarted. Later {}: its timestamp should be above {ts}.",
                    facts.describe_write(*before),
                    facts.describe_observation(*shown),
                    facts.describe_write(*write)
                )
            }
            Self::Backwards { before, after } => {
                let is_tie = facts.is_tie(*before, Witness::Observation(*after));
                let what = if is_tie {
                    "the timestamps are equal, and that is the loser of the tie"
                } else {
                    "an older state"
                };
                format!("{}. Later {}: {what}.", facts.describe(*before), facts.describe_observation(*after))
            }
            Self::OneVersion { first, second } => {
                let keys = facts.write(*first).key == facts.write(*second).key;
                let what = if keys { "no node can tell which one wins" } else { "two events of one clock" };
                let (first, second) = (facts.describe_write(*first), facts.describe_write(*second));
                format!("{first}; {second}. Both have the same version: {what}.")
            }
            Self::Relabelled { write, shown } => {
                let written = facts.describe(version_source(facts, *write));
                format!(
                    "{written}. But {}: one write under two versions.",
                    facts.describe_observation(*shown)
                )
            }
            Self::Phantom(id, phantom) => phantom.story(facts, *id),
        }
    }

    fn cause(&self, facts: &Facts) -> Cause {
        match self {
            Self::Lost { write, node, tie: true, .. } => why_kept(facts, *write, *node, None)
                .or(|| replaces_newer(facts, *node, facts.write(*write).key))
                .or(|| keeps_loser(facts, *write, *node))
                .or(|| why_missing(facts, *write, *node)),
            Self::Lost { write, node, .. } => {
                why_missing(facts, *write, *node).or(|| holds_tied(facts, *write, *node))
            }
            Self::LostByValue(lost) => why_missing(facts, lost.write, lost.node),
            Self::Undecided { held, .. } => why_tie_differs(facts, *held),
            Self::Outranked { write, by } | Self::Clock { write, seen: by } => {
                why_timestamp_too_low(facts, *write, *by)
            }
            Self::Restarted { write, .. } => clock_went_back(facts, facts.write(*write)),
            Self::Backwards { before, after } => why_less(facts, *before, *after),
            Self::OneVersion { first, second } => why_versions_equal(facts, *first, *second),
            Self::Relabelled { write, shown } => {
                foreign_origin(facts, facts.write(*write), facts.observation(*shown).stamp)
                    .or(|| sent_anew(facts, *shown))
            }
            Self::Phantom(id, phantom) => phantom.cause(facts, *id),
        }
    }
}

impl Finding for LwwViolation {
    fn kind(&self) -> &'static str {
        match self {
            Self::Lost { tie: true, .. } | Self::Undecided { had_both: true, .. } => "wrong-tie-winner",
            Self::Lost { .. }
            | Self::LostByValue(_)
            | Self::Outranked { .. }
            | Self::Undecided { had_both: false, .. } => "lost-update",
            Self::Clock { .. } | Self::Restarted { .. } => "lamport",
            Self::Backwards { .. } => "version-backwards",
            Self::OneVersion { .. } => "two-values-one-version",
            Self::Relabelled { .. } => "relabelled",
            Self::Phantom(_, phantom) => phantom.kind(),
        }
    }

    fn key(&self, facts: &Facts) -> Option<KeyId> {
        Some(match self {
            Self::LostByValue(lost) => lost.key,
            Self::Undecided { writes: [id, _], .. } => facts.write(*id).key,
            Self::Lost { write: id, .. }
            | Self::Outranked { write: id, .. }
            | Self::Clock { write: id, .. }
            | Self::Restarted { write: id, .. }
            | Self::OneVersion { second: id, .. } => facts.write(*id).key,
            Self::Backwards { after: id, .. } | Self::Relabelled { shown: id, .. } | Self::Phantom(id, _) => {
                facts.observation(*id).key
            }
        })
    }

    fn weight(&self) -> u64 {
        match self {
            Self::Phantom(..) => 9,
            Self::Lost { everywhere: true, .. } | Self::LostByValue(_) => 8,
            Self::Outranked { .. } => 7,
            Self::Lost { tie: true, .. } | Self::Undecided { .. } => 6,
            // A relabelled write can make two writes share a version.
            Self::Relabelled { .. } => 5,
            Self::OneVersion { .. } => 4,
            Self::Clock { .. } | Self::Restarted { .. } => 3,
            Self::Backwards { .. } => 2,
            Self::Lost { .. } => 1,
        }
    }

    fn to_violation(&self, facts: &Facts) -> Violation {
        let (ops, faults) = self.proof(facts);
        Violation {
            key: self.key(facts).map(|key| facts.key_name(key).into()),
            nodes: self.nodes(facts).into_iter().map(str::to_owned).collect(),
            cause: self.cause(facts),
            ops,
            faults,
            ..Violation::new(self.kind(), self.story(facts))
        }
    }
}

/// The witness that showed a write's version.
pub fn version_source(facts: &Facts, write: WriteId) -> Witness {
    facts.write(write).version_source.map_or(Witness::Write(write), Witness::Observation)
}
