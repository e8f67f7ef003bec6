//! Finds lost writes by value, for nodes that show no versions.
//!
//! Values are unique, so a value identifies its write. If node N had *shown* value x before write w was sent to it,
//! then N gave w a version above that of x (Lamport's clock condition): x ≺ w. So a node that must have received w but
//! holds x has lost w. Nothing else can be concluded: the last write in real time need not win.

use crate::facts::finals::Finals;
use crate::facts::{Facts, KeyId, LifeId, NodeId, ObservationId, Shown, Sighting, Witness, WriteId};
use crate::findings::gone::faults_until_gone;
use histories::history::History;
use histories::history::hash::FastMap;

/// In place of an index, at the end of a list of sightings.
const END: u32 = u32::MAX;

impl Facts<'_> {
    pub fn shown(&self) -> &Shown {
        self.shown.get_or_init(|| Shown::new(self))
    }
}

impl Shown {
    fn new(facts: &Facts) -> Self {
        let mut shown = Shown { heads: vec![END; facts.writes.len()], sightings: Vec::new() };
        for (id, write) in facts.writes.iter().enumerate().filter(|(_, write)| write.acked()) {
            shown.add(facts, id as WriteId, write.node, Witness::Write(id as WriteId));
        }
        for (id, observation) in facts.observations.iter().enumerate() {
            let same_key = |writer: &WriteId| facts.write(*writer).key == observation.key;
            if let Some(writer) = observation.writer.filter(same_key).filter(|_| observation.is_local()) {
                shown.add(facts, writer, observation.node, Witness::Observation(id as ObservationId));
            }
        }
        shown
    }

    fn add(&mut self, facts: &Facts, write: WriteId, node: NodeId, witness: Witness) {
        let ends = |witness| facts.op(witness).end_ns();
        let by = (node, facts.life_of(witness));
        match self.find(write, by) {
            Some(at) if ends(witness) < ends(self.sightings[at].witness) => {
                self.sightings[at].witness = witness
            }
            Some(_) => {}
            None => {
                let next = std::mem::replace(&mut self.heads[write as usize], self.sightings.len() as u32);
                self.sightings.push(Sighting { by, witness, next });
            }
        }
    }

    fn find(&self, write: WriteId, by: (NodeId, LifeId)) -> Option<usize> {
        let mut at = self.heads[write as usize] as usize;
        while self.sightings.get(at)?.by != by {
            at = self.sightings[at].next as usize;
        }
        Some(at)
    }

    /// The witness for x ≺ w: the node of w had shown x before w was invoked, and no restart excuses it.
    pub fn precedes(&self, facts: &Facts, x: WriteId, w: WriteId) -> Option<Witness> {
        let (older, newer) = (facts.write(x), facts.write(w));
        if x == w || !newer.acked() || older.key != newer.key {
            return None;
        }
        let own = Witness::Write(x);
        if older.node == newer.node && facts.durable(own) && older.acked_ns() < newer.op.invoked_ns {
            return Some(own);
        }
        let life = facts.life_until(newer.node, newer.acked_ns());
        let first = self.sightings[self.find(x, (newer.node, life))?].witness;
        (facts.op(first).end_ns() < newer.op.invoked_ns).then_some(first)
    }

    /// A node whose final state of `key` is certainly older than a write that it must have: the node that took the write, if
    /// it lacks it as well. `include` filters by write, node and held state.
    pub fn lost(
        &self,
        facts: &Facts,
        finals: &Finals,
        key: KeyId,
        include: impl Fn(WriteId, NodeId, Option<ObservationId>) -> bool,
    ) -> Option<LostWrite> {
        let mut latest: FastMap<NodeId, WriteId> = FastMap::default();
        for &id in finals.acked(key) {
            let write = facts.write(id);
            let kept = facts.is_stored(id) || (!finals.absent.contains(&write.node) && facts.outlived(id));
            let newer = |known: &WriteId| facts.write(*known).op.invoked_ns < write.op.invoked_ns;
            if kept && latest.get(&write.node).is_none_or(newer) {
                latest.insert(write.node, id);
            }
        }
        let mut latest: Vec<WriteId> = latest.into_values().collect();
        latest.sort_unstable();
        let mut found: Option<LostWrite> = None;
        for &(node, op) in &finals.nodes {
            let held = finals.held(node, key).filter(|id| !facts.observation(*id).is_nil());
            if held.is_none() && facts.deletes.may_explain(key, op.end_ns()) {
                continue;
            }
            for &write in latest.iter().filter(|write| include(**write, node, held)) {
                let witness = match held {
                    None => None,
                    Some(id) => {
                        let Some(writer) = facts.observation(id).writer else { continue };
                        let Some(witness) = self.precedes(facts, writer, write) else { continue };
                        Some(witness)
                    }
                };
                let lost = LostWrite { key, node, snapshot: op.index, held, write, witness };
                if facts.write(write).node == node {
                    return Some(lost);
                }
                found.get_or_insert(lost);
            }
        }
        found
    }
}

/// Reason for `unknown` if most observations have no version: `blind` of `all`.
pub fn without_versions(facts: &Facts, what: &str, blind: u64, all: u64) -> String {
    let why = who_shows_versions(facts.history);
    format!("of {all} {what}, {blind} could not be compared, for {why}: {}", facts.setup.versions())
}

/// Which answers show versions, and which do not.
pub fn who_shows_versions(history: &History) -> &'static str {
    // [some lack a version, some have one]
    let (mut acks, mut reads) = ([false; 2], [false; 2]);
    for op in history.ops.iter().filter(|op| op.is_ok()) {
        if let Some(held) = op.snapshot() {
            for held in held.values().filter(|held| !held.value.is_nil()) {
                reads[usize::from(held.version.is_some())] = true;
            }
        } else if op.writes() {
            acks[usize::from(op.version().is_some())] = true;
        } else if op.level().is_some() && !op.value.is_nil() {
            reads[usize::from(op.version().is_some())] = true;
        }
    }
    match (acks, reads) {
        ([_, false], [_, false]) => "the answers show no versions",
        ([true, false], [false, true]) => "reads show versions, but the answers to writes do not",
        ([false, true], [true, false]) => "the answers to writes show versions, but reads do not",
        ([true, _], _) | (_, [true, _]) => "some answers show versions, and others do not",
        _ => "the versions in the answers do not tell which write is newer",
    }
}

/// A final state that is older than an acknowledged write, proven by values alone.
pub struct LostWrite {
    pub key: KeyId,
    /// The node with the outdated state.
    pub node: NodeId,
    snapshot: u64,
    held: Option<ObservationId>,
    pub write: WriteId,
    /// Proves that the held value is older.
    witness: Option<Witness>,
}

impl LostWrite {
    pub fn story(&self, facts: &Facts) -> String {
        let (node, key) = (facts.node_name(self.node), facts.key_name(self.key));
        let before =
            self.witness.map(|witness| format!("{}. Later ", facts.describe(witness))).unwrap_or_default();
        let held = self.held.map_or("nothing".into(), |id| facts.observation(id).value.to_string());
        format!(
            "{before}{}. In the end {node} {} {held} under {key}: the update is lost.",
            facts.describe_write(self.write),
            facts.or_shows("holds")
        )
    }

    /// The operations that prove it, and the faults in force during them.
    pub fn proof(&self, facts: &Facts) -> (Vec<u64>, Vec<String>) {
        let write = facts.write(self.write).op;
        let mut ops = vec![write.index, self.snapshot];
        ops.extend(self.witness.map(|witness| facts.op(witness).index));
        (histories::sorted(ops), faults_until_gone(facts.history, write))
    }
}
