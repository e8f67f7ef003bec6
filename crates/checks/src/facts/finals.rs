//! The final states of the nodes.

use crate::Setup;
use crate::facts::groups::Groups;
use crate::facts::stamp::Stamp;
use crate::facts::{Facts, KeyId, NodeId, ObservationId, Witness, Write, WriteId};
use crate::findings::text::list;
use histories::history::hash::{FastMap, FastSet};
use histories::history::{History, Op, Outcome, Phase};

pub struct Finals<'h> {
    /// Start of the settle phase, ns.
    pub settle_ns: u64,
    /// Nodes whose final state is known, with the snapshot that showed it.
    pub nodes: Vec<(NodeId, &'h Op)>,
    /// Nodes that are no members, never answered, whose process had ended, or that refuse to serve after a wipe.
    pub absent: Vec<NodeId>,
    /// Those of `absent` that still run and show a state, but have refused clients since a wipe; with their last snapshot.
    pub refusing: Vec<(NodeId, &'h Op)>,
    /// Nodes with unknown final state: they were not asked, or did not answer at the end of the phase.
    pub silent: Vec<NodeId>,
    /// Silent nodes that answered, but not in a form the protocol file can decode.
    pub not_understood: Vec<NodeId>,
    /// Silent nodes that refused to show anything.
    pub closed: Vec<NodeId>,
    /// Keys that one of `nodes` refused to show, with its answer. What it holds there is unknown.
    pub refused: Vec<(NodeId, KeyId, &'h str)>,
    at: ByNodeAndKey<ObservationId>,
    at_first: ByNodeAndKey<ObservationId>,
    /// By key.
    surviving: Vec<Option<(Stamp, Witness)>>,
    /// The witness of the greatest version that a node provably had in its last life.
    had: ByNodeAndKey<Witness>,
    /// By key.
    written: Groups,
    busy: Vec<bool>,
    may_diverge: bool,
}

/// A table with a row for each node. Replicas hold nearly all keys, so a hash table would only be larger.
struct ByNodeAndKey<T>(Vec<Vec<Option<T>>>);

impl<T: Copy> ByNodeAndKey<T> {
    fn new(facts: &Facts) -> Self {
        ByNodeAndKey(vec![Vec::new(); facts.nodes.all().len()])
    }

    fn get(&self, node: NodeId, key: KeyId) -> Option<T> {
        *self.0.get(node as usize)?.get(key as usize)?
    }

    fn cell(&mut self, node: NodeId, key: KeyId) -> &mut Option<T> {
        let row = &mut self.0[node as usize];
        row.resize(row.len().max(key as usize + 1), None);
        &mut row[key as usize]
    }
}

/// Whether `node` ever returned a value when it was read.
fn was_read(facts: &Facts, node: NodeId) -> bool {
    facts.observations.iter().any(|read| read.node == node && read.op.snapshot().is_none() && !read.is_nil())
}

/// What clients have asked of the last process of `node` once it was ready.
pub fn asked_of<'h>(history: &'h History, node: &'h str) -> impl Iterator<Item = &'h Op> {
    let ready_ns = history.lives.get(node).and_then(|lives| lives.last()?.ready_ns).unwrap_or(u64::MAX);
    history
        .ops
        .iter()
        .filter(move |op| op.is_load() && op.node.as_deref() == Some(node) && op.invoked_ns >= ready_ns)
}

/// Whether `node` was wiped and has refused clients ever since, also once it was ready. What it shows of itself is then no replica.
fn turns_clients_away(history: &History, node: &str) -> bool {
    history.refuses_after_wipe(node, u64::MAX) && asked_of(history, node).next().is_some()
}

/// Whether a write was invoked or acknowledged in the settle phase.
fn is_late(write: &Write, settle_ns: u64) -> bool {
    write.op.invoked_ns >= settle_ns || (write.acked() && write.acked_ns() >= settle_ns)
}

/// Why the final states were not read.
fn no_final_reads(facts: &Facts) -> &'static str {
    let history = facts.history;
    if history.phases.is_empty() {
        "the history does not say when the load was over, so it is not known what each node held in the end"
    } else if history.phase_began_ns(Phase::Done).is_none() {
        "the run was ended before the final state of each node was read, or still goes on; to have that judged, let it \
         go on until it ends by itself"
    } else if facts.setup != Setup::ProtocolFile {
        "it was not read what each node holds in the end; that needs `read` in `mix` of `[load]`"
    } else {
        "it was not read what each node holds in the end; that needs `[read]`, `[eventual-read]` or `[snapshot]` in the \
         protocol file"
    }
}

impl<'h> Finals<'h> {
    /// The final state, or the reason why there is none to judge.
    ///
    /// An interrupted run has none, however long its settle phase lasted: a run waits while anything changes, so only
    /// its regular end shows that the states are final.
    pub fn new(facts: &Facts<'h>, may_diverge: bool) -> Result<Self, String> {
        let history = facts.history;
        let was_asked =
            |_: &u64| history.settled.is_some() || history.ops.iter().rev().any(|op| &*op.f == "snapshot");
        let Some(settle_ns) = history.phase_began_ns(Phase::Settle).filter(was_asked) else {
            return Err(no_final_reads(facts).into());
        };
        if let Some(reason) = history.unfinished() {
            return Err(reason);
        }
        let deadline_ns = match history.settled {
            // The last snapshot is final, whenever it was taken.
            Some(_) => u64::MAX,
            // Older histories do not record how the phase ended.
            None => settle_ns.saturating_add(history.contract.settle_within_ms.saturating_mul(1_000_000)),
        };
        let last_ns =
            history.ops.iter().map(|op| op.returned_ns().unwrap_or(op.invoked_ns)).max().unwrap_or(0);
        let last_ns = last_ns.max(history.phase_began_ns(Phase::Done).unwrap_or(0));
        if history.converged_ms.is_none() && history.settled.is_none() && last_ns < deadline_ns {
            return Err("the history breaks off before the settle phase was over; let the run go on until it ends by itself".into());
        }
        let in_time =
            (0..).zip(&facts.writes).filter(|(_, write)| write.acked() && !is_late(write, settle_ns));
        let mut finals = Finals {
            settle_ns,
            nodes: Vec::new(),
            absent: Vec::new(),
            refusing: Vec::new(),
            silent: Vec::new(),
            not_understood: Vec::new(),
            closed: Vec::new(),
            refused: Vec::new(),
            at: ByNodeAndKey::new(facts),
            at_first: ByNodeAndKey::new(facts),
            surviving: vec![None; facts.keys.all().len()],
            had: ByNodeAndKey::new(facts),
            written: Groups::new(facts.keys.all().len(), in_time.map(|(id, write)| (write.key, id))),
            busy: vec![false; facts.keys.all().len()],
            may_diverge,
        };
        finals.classify_nodes(facts, deadline_ns);
        finals.add_observations(facts);
        finals.find_busy_keys(facts);
        finals.find_survivors(facts);
        Ok(finals)
    }

    /// Why a loss in a quorum store is undetectable, if too few nodes were read: an unread node may have the write.
    pub fn too_few(&self, facts: &Facts) -> Option<String> {
        let contract = &facts.history.contract;
        let members = contract.nodes.iter().filter(|node| facts.history.is_final_member(node));
        let (all, quorum) = (members.count() as u64, contract.write_quorum?);
        let needed = (all + 1).saturating_sub(quorum).max(1);
        let shown = self.nodes.iter().map(|(node, _)| facts.node_name(*node)).collect::<Vec<_>>();
        (!shown.is_empty() && (shown.len() as u64) < needed).then(|| {
            format!(
                "only {} could be read in the end, and {needed} of {all} nodes must show what they hold to prove a loss. If only a leader \
                 may be read, `linearizability` in `[checks]` judges what it returns",
                list(&shown)
            )
        })
    }

    fn classify_nodes(&mut self, facts: &Facts<'h>, deadline_ns: u64) {
        let history = facts.history;
        let answered = history.final_snapshots();
        let mut refused: FastMap<&str, u64> = FastMap::default();
        let (mut not_understood, mut closed): (FastSet<&str>, FastSet<&str>) = Default::default();
        for op in &history.ops {
            if &*op.f == "snapshot" && op.end_index().is_some() && op.outcome != Outcome::Ok {
                if op.invoked_ns < self.settle_ns {
                    continue;
                }
                refused.extend(op.node.as_deref().map(|node| (node, op.invoked_ns)));
                if history.not_understood.contains_key(&op.index) {
                    not_understood.extend(op.node.as_deref());
                // If no node can be read, nothing shows that refusing is by design.
                } else if history.refused.contains_key(&op.index)
                    && !(answered.is_empty() && history.declined.contains(&op.index))
                {
                    closed.extend(op.node.as_deref());
                }
            }
        }
        let expected = if history.contract.nodes.is_empty() {
            facts.nodes.all().map(|id| facts.node_name(id)).collect()
        } else {
            history.contract.nodes.iter().map(String::as_str).collect::<Vec<_>>()
        };
        let last_ns = answered.values().map(|op| op.end_ns()).max().unwrap_or(self.settle_ns);
        for name in expected {
            let Some(node) = facts.nodes.find(name) else { continue };
            let gone = history.lives.get(name).and_then(|lives| lives.last());
            let gone = gone.is_some_and(|life| life.ended_ns.is_some_and(|ended_ns| ended_ns < last_ns));
            match answered.get(name) {
                _ if !history.is_final_member(name) => self.absent.push(node),
                Some(op) if turns_clients_away(history, name) => {
                    self.absent.push(node);
                    self.refusing.extend((!gone).then_some((node, *op)));
                }
                Some(op) if !gone => {
                    let later = refused.get(name).is_some_and(|invoked_ns| *invoked_ns > op.invoked_ns);
                    if later && op.end_ns() < deadline_ns {
                        self.silent.push(node);
                    } else {
                        self.nodes.push((node, op));
                        let refused = history.refused.get(&op.index).into_iter().flatten();
                        let keys =
                            refused.filter_map(|(key, told)| Some((node, facts.keys.find(key)?, &**told)));
                        self.refused.extend(keys);
                    }
                }
                // The node responds; the protocol file may fail to decode it, or only a leader may serve reads. Neither
                // applies if it was read before and the others still are.
                None if !gone
                    && (not_understood.contains(name) || closed.contains(name))
                    && !(answered.len() > 1 && was_read(facts, node)) =>
                {
                    self.silent.push(node);
                    let list = match not_understood.contains(name) {
                        true => &mut self.not_understood,
                        false => &mut self.closed,
                    };
                    list.push(node);
                }
                None if !gone && !refused.contains_key(name) => self.silent.push(node),
                _ => self.absent.push(node),
            }
        }
    }

    fn add_observations(&mut self, facts: &Facts) {
        let finals: FastMap<NodeId, u64> = self.nodes.iter().map(|(node, op)| (*node, op.index)).collect();
        let mut first: FastMap<NodeId, u64> = FastMap::default();
        for (id, observation) in facts.observations.iter().enumerate() {
            if observation.op.snapshot().is_none() || observation.asked_ns() < self.settle_ns {
                continue;
            }
            if *first.entry(observation.node).or_insert(observation.op.index) == observation.op.index {
                *self.at_first.cell(observation.node, observation.key) = Some(id as ObservationId);
            }
            if finals.get(&observation.node) == Some(&observation.op.index) {
                *self.at.cell(observation.node, observation.key) = Some(id as ObservationId);
            }
        }
    }

    fn find_busy_keys(&mut self, facts: &Facts) {
        for (_, key, _) in &self.refused {
            self.busy[*key as usize] = true;
        }
        for write in &facts.writes {
            self.busy[write.key as usize] |= is_late(write, self.settle_ns);
        }
    }

    fn find_survivors(&mut self, facts: &Facts) {
        let writes =
            (0..facts.writes.len() as WriteId).filter(|id| facts.write(*id).acked()).map(Witness::Write);
        let local = |id: &ObservationId| facts.observation(*id).is_local();
        let observations =
            (0..facts.observations.len() as ObservationId).filter(local).map(Witness::Observation);
        for witness in writes.chain(observations) {
            let node = facts.node_of(witness);
            let Some(stamp) = facts.stamp(witness) else { continue };
            let outlived = match witness {
                Witness::Write(id) => facts.outlived(id),
                Witness::Observation(_) => facts.same_life(node, facts.op(witness).invoked_ns, u64::MAX),
            };
            if self.absent.contains(&node) || !outlived {
                continue;
            }
            let key = facts.key_of(witness);
            let had = self.had.cell(node, key).get_or_insert(witness);
            if facts.stamp(*had) < Some(stamp) {
                *had = witness;
            }
            let known = self.surviving[key as usize].get_or_insert((stamp, witness));
            if known.0 < stamp {
                *known = (stamp, witness);
            }
        }
    }

    /// When `node` returned its final state, ns; `u64::MAX` if unknown.
    pub fn shown_ns(&self, node: NodeId) -> u64 {
        self.nodes.iter().find(|(other, _)| *other == node).map_or(u64::MAX, |(_, op)| op.end_ns())
    }

    /// What `node` held for `key`; `None` if the key was missing.
    pub fn held(&self, node: NodeId, key: KeyId) -> Option<ObservationId> {
        self.at.get(node, key)
    }

    /// Writes to `key` acknowledged before the settle phase.
    pub fn acked(&self, key: KeyId) -> &[WriteId] {
        self.written.of(key)
    }

    /// Whether `key` was still written during the settle phase, or a node refused to show it, so that its final state proves
    /// nothing.
    pub fn busy(&self, key: KeyId) -> bool {
        self.busy.get(key as usize).copied().unwrap_or(false)
    }

    /// The greatest version of `key` that some node provably had in a life that lasted to the end. Without durable
    /// storage only this version and older ones must survive: every node that provably had a greater one was restarted,
    /// or gone, after it showed it.
    pub fn surviving(&self, key: KeyId) -> Option<(Stamp, Witness)> {
        *self.surviving.get(key as usize)?
    }

    /// Whether a write, or one that wins over it, must exist at the end.
    pub fn owed(&self, facts: &Facts, id: WriteId) -> bool {
        let write = facts.write(id);
        let survives = |stamp| self.surviving(write.key).is_some_and(|(survivor, _)| survivor.covers(stamp));
        facts.is_stored(id) || write.stamp.is_some_and(survives)
    }

    /// The greatest version of `key` that must exist at the end.
    pub fn greatest_owed(&self, facts: &Facts, key: KeyId) -> Option<WriteId> {
        let stamped = self.acked(key).iter().copied().filter(|id| facts.write(*id).stamp.is_some());
        stamped.filter(|id| self.owed(facts, *id)).max_by_key(|id| facts.write(*id).stamp)
    }

    /// With `may-diverge`: whether `node` may lack `write` because the node that took it ended before it had replicated it to all others.
    ///
    /// A node that acknowledges before it replicates has, for a moment, writes that only some peers received. If the
    /// declared durability lets it lose its state in a crash, it also loses track of the missing peers. A node that was
    /// restarted itself, or has joined since, has to fetch what it lacks, unless another node lacks it as well. With a write quorum W the
    /// remaining holders can replicate it.
    pub fn may_be_unreplicated(&self, facts: &Facts, write: WriteId, node: NodeId) -> bool {
        let taken = facts.write(write);
        let ended =
            |node| facts.history.restarted_between(facts.node_name(node), taken.op.invoked_ns, u64::MAX);
        let lacks = |node: NodeId| match taken.stamp {
            Some(stamp) => {
                // Of two versions that tie, the node may have had the other one only.
                let tied = |id| facts.observation(id).stamp.is_some_and(|held| held.is_tied(stamp));
                let had = self.had.get(node, taken.key).and_then(|witness| facts.stamp(witness));
                (self.below(facts, node, taken.key, stamp) || self.held(node, taken.key).is_some_and(tied))
                    && had.is_none_or(|had| had.is_below(stamp) || had.is_tied(stamp))
            }
            None => self.held(node, taken.key).is_none_or(|id| facts.observation(id).writer != Some(write)),
        };
        let is_new = |node: NodeId| {
            let lives = facts.history.lives.get(facts.node_name(node));
            lives.and_then(|lives| lives.first()).is_some_and(|life| life.started_ns > taken.op.invoked_ns)
        };
        let missed = |other: &(NodeId, &Op)| !ended(other.0) && !is_new(other.0) && lacks(other.0);
        let answers_first = facts.history.contract.write_quorum.is_none_or(|quorum| quorum < 2);
        self.may_diverge
            && !facts.is_stored(write)
            && answers_first
            && (ended(taken.node) || facts.history.abandonments(facts.node_name(taken.node)).next().is_some())
            && lacks(node)
            && self.nodes.iter().any(missed)
    }

    /// Whether a write of unknown outcome took effect only after the settle phase had begun: no node had it when first
    /// asked. The time the others had to converge is then unknown.
    pub fn took_effect_late(&self, facts: &Facts, id: WriteId) -> bool {
        let write = facts.write(id);
        let had = |(node, _): &(NodeId, &Op)| {
            let first = self.at_first.get(*node, write.key).map(|first| facts.observation(first));
            first.is_some_and(|first| {
                first.writer == Some(id)
                    || first.stamp.zip(write.stamp).is_some_and(|(first, own)| first.covers(own))
            })
        };
        !write.acked() && !self.nodes.iter().any(had)
    }

    /// Whether a delete of unknown outcome may have taken effect only after the settle phase had begun: some node had
    /// the key when first asked, but not at the end.
    pub fn deleted_late(&self, facts: &Facts, key: KeyId) -> bool {
        let shows = |id: Option<ObservationId>| id.is_some_and(|id| !facts.observation(id).is_nil());
        let lost = |(node, _): &(NodeId, &Op)| {
            shows(self.at_first.get(*node, key)) && !shows(self.at.get(*node, key))
        };
        facts.deletes.has_unknown_outcome(key) && self.nodes.iter().any(lost)
    }

    /// Whether the final state of `key` at `node` is certainly below `floor`.
    pub fn below(&self, facts: &Facts, node: NodeId, key: KeyId, floor: Stamp) -> bool {
        match self.held(node, key) {
            Some(id) => facts.is_below(facts.observation(id), floor),
            None => facts.deletes.leave_below(key, self.shown_ns(node), floor),
        }
    }
}
