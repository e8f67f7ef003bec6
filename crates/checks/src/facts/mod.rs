//! Index of a history, shared by the checks for last-writer-wins stores: who wrote which value under which version,
//! which node showed it when, and what a restart may erase.
//!
//! # The contract
//!
//! Each node has one Lamport clock (Lamport 1978). It advances with every event of the node and is set above the
//! timestamp of every replicated write that arrives. A write taken by node N gets the version (ts, N), where ts is
//! above everything N has seen. Each node keeps, per key, the greatest version it has received; ties in ts are decided
//! by origin. Every write eventually reaches every node. Stores that number the versions of each key separately have no
//! such clock; only the other rules apply to them ([`per_key`](crate::facts::per_key)).
//!
//! # What counts as evidence
//!
//! - Only `ok` completions. An `info` write may take effect now, later or never; if it is observed, it happened.
//! - Order at a node: `a` precedes `b` if `a` returned before `b` was invoked, regardless of the client. A snapshot may
//!   be assembled from single reads, so each entry may stem from any moment of its interval.
//! - Every written value is unique, so a value identifies its write. If an answer shows no version, the version of the
//!   write with that value is used. A value written twice identifies no write.
//! - If versions show no origin, the origin is the node that took the write, provided that the origins seen elsewhere
//!   are node names; otherwise ties stay undecided.
//! - An acknowledgement that names *another* node as origin does not tell the version of the write.
//! - A missing key is below every version, whatever version the answer carries, unless a delete may have removed it
//!   ([`deletes`](crate::facts::deletes)). A delete has no value, so only its version identifies it.
//! - If a deleted key's versions begin anew, they order no writes of that key, and are ignored
//!   ([`recount`](crate::facts::recount)).
//! - Reads at other levels than [`Level::Plain`](histories::history::Level::Plain) show what some replicas know, not what the answering node holds. Neither
//!   does any answer in a store whose nodes ask each other, unless the links show that the node asked nobody for it.
//!
//! # What a restart excuses
//!
//! A process that ends may lose what the declared durability does not protect. A *restart* lies between two
//! observations of a node if its down time touches the interval from the invocation of the first to the return of the
//! second, regardless of how the process ended.
//!
//! - `disk`: what N acknowledged itself binds forever, timestamps included. Other nodes' writes that N showed may not
//!   have been synced yet, so they bind N only within one life.
//! - `replicated`, `memory`: nothing binds N across a restart; its clock may start again, so versions may repeat. The
//!   *loss* of an acknowledged write is excused only if no node provably still had it (see
//!   [`Finals::surviving`](crate::facts::finals::Finals::surviving)). Where nodes ask each other, the only copy may be at any of
//!   them, so that a restart of one may take what another one had acknowledged.
//!
//! [`Copies`] says what wipes, damaged files and leaves change about that.

mod build;
pub mod by_time;
pub mod caught_up;
pub mod choices;
pub mod deletes;
mod difference;
pub mod ends;
mod events;
pub mod failover;
pub mod fenced;
pub mod final_answers;
pub mod finals;
pub mod floor;
pub mod followers;
pub mod groups;
pub mod membership;
pub mod misread;
pub(crate) mod outages;
pub mod own_texts;
pub mod past_links;
mod per_key;
pub mod phantom;
pub mod quorums;
pub mod reach;
pub mod recount;
pub mod refusals;
pub mod routed;
pub mod silence;
pub mod stamp;
pub mod swaps;
mod text;
pub mod unversioned;
pub(crate) mod waits;

use std::sync::OnceLock;

use crate::Setup;
use crate::copies::Copies;
use crate::facts::deletes::Deletes;
use crate::facts::stamp::{Origins, Stamp};
use choices::Choices;
pub use events::{KeyId, LifeId, NodeId, Observation, ObservationId, Witness, Write, WriteId, missed_quorum};
use histories::history::hash::{FastMap, FastSet};
use histories::history::{ByName, History, Name, Op, Outcome, Tie, Value};
use silence::answered_alone;

/// An operation of a client session.
#[derive(Clone, Copy)]
pub enum SessionStep {
    Write(WriteId),
    /// A read that returned `ok`.
    Read(ObservationId),
}

/// Numbers some names consecutively.
#[derive(Default)]
pub struct Names {
    ids: ByName<u32>,
    names: Vec<Name>,
}

impl Names {
    fn id(&mut self, name: Name) -> u32 {
        *self.ids.get_or_insert_with(name, || {
            self.names.push(name);
            self.names.len() as u32 - 1
        })
    }

    pub fn get(&self, name: Name) -> Option<u32> {
        self.ids.get(name).copied()
    }

    pub fn find(&self, name: &str) -> Option<u32> {
        self.get(Name::new(name))
    }

    pub fn name(&self, id: u32) -> &'static str {
        self.names[id as usize].as_str()
    }

    pub fn all(&self) -> std::ops::Range<u32> {
        0..self.names.len() as u32
    }
}

/// The writes of each value. Nearly all values have one, which needs no list.
#[derive(Default)]
struct Writers<'h> {
    first: FastMap<&'h Value, WriteId>,
    /// All writes of a value that has several, by the first of them.
    repeated: FastMap<WriteId, Vec<WriteId>>,
}

impl<'h> Writers<'h> {
    fn add(&mut self, value: &'h Value, id: WriteId) {
        let first = *self.first.entry(value).or_insert(id);
        if first != id {
            self.repeated.entry(first).or_insert_with(|| vec![first]).push(id);
        }
    }

    fn of(&self, value: &Value) -> &[WriteId] {
        let Some(first) = self.first.get(value) else { return &[] };
        self.repeated.get(first).map_or(std::slice::from_ref(first), Vec::as_slice)
    }
}

/// For each write, node and life: when the node first showed the write.
pub struct Shown {
    /// For each write, the index of the first of its sightings.
    heads: Vec<u32>,
    sightings: Vec<Sighting>,
}

/// The first time that a node showed a write in one life.
struct Sighting {
    by: (NodeId, LifeId),
    witness: Witness,
    /// The index of the next sighting of the same write.
    next: u32,
}

/// Index of a history. Building it takes time and memory linear in the history.
pub struct Facts<'h> {
    pub history: &'h History,
    pub setup: Setup,
    pub origins: Origins,
    /// The contract's nodes in its order, then others.
    pub nodes: Names,
    pub keys: Names,
    /// All writes, in order of invocation.
    pub writes: Vec<Write<'h>>,
    /// In order of invocation.
    pub observations: Vec<Observation<'h>>,
    /// Reads and writes, in order of invocation.
    pub steps: Vec<SessionStep>,
    /// Keys on nodes that no client named and whose values no client wrote. They are ignored.
    pub foreign_keys: FastSet<&'h str>,
    /// Whether all acknowledged writes must survive a crash of their node, at that node.
    pub disk: bool,
    pub copies: Copies<'h>,
    /// By node: whether it may be outside the cluster in the end.
    pub has_left: Vec<bool>,
    /// Deletes that may explain missing keys.
    pub deletes: Deletes,
    /// Whether versions count the writes of each key, so that versions of different keys are incomparable; `None` if
    /// undecided.
    pub per_key: Option<bool>,
    /// See [`Self::smaller_wins`].
    smaller_wins: OnceLock<bool>,
    /// See [`Self::shown`].
    shown: OnceLock<Shown>,
    /// See [`Self::choices`].
    pub choices: OnceLock<Choices>,
    /// The acknowledged writes and the observations, in the order of their invocations and in that of their returns.
    replay_order: OnceLock<[Vec<u32>; 2]>,
    by_value: Writers<'h>,
    /// Per key: when it was last written or asked for, ns.
    last_asked_ns: Vec<u64>,
    /// Per node: downtime of it or of any node that may store its data.
    down: Vec<Vec<(u64, u64)>>,
    origins_are_nodes: bool,
    /// Whether the version of any write is known.
    shows_versions: bool,
    /// See [`recount`].
    versions_begin_anew: bool,
}

impl<'h> Facts<'h> {
    /// Whether the smaller name wins ties although the greater should. Used only to explain violations.
    pub fn smaller_wins(&self) -> bool {
        self.history.contract.tie == Some(Tie::Higher)
            && *self.smaller_wins.get_or_init(|| self.origins.are_reversed(self.history))
    }

    /// Whether nodes query each other on reads.
    fn asks_others(&self) -> bool {
        self.history.settled.is_some_and(|settled| settled.asks_others)
    }

    /// `verb`, such as `holds`, unless only responses are known, not local state.
    pub fn or_shows(&self, verb: &'static str) -> &'static str {
        if self.asks_others() { "shows" } else { verb }
    }

    /// The scope within which versions are comparable: everything (`None`) if each node has one clock, else the key.
    pub fn clock_of(&self, key: KeyId) -> Option<KeyId> {
        (self.per_key != Some(false)).then_some(key)
    }

    pub fn write(&self, id: WriteId) -> &Write<'h> {
        &self.writes[id as usize]
    }

    pub fn observation(&self, id: ObservationId) -> &Observation<'h> {
        &self.observations[id as usize]
    }

    /// Whether the store has versions that may order the writes of `key`, be they shown or not.
    fn has_versions(&self, key: KeyId) -> bool {
        self.shows_versions && !(self.versions_begin_anew && self.deletes.may_explain(key, u64::MAX))
    }

    /// Whether the observation is certainly below `floor`.
    pub fn is_below(&self, observation: &Observation, floor: Stamp) -> bool {
        match observation.is_nil() {
            true => self.deletes.leave_below(observation.key, observation.answered_ns(), floor),
            false => observation.stamp.is_some_and(|stamp| stamp.is_below(floor)),
        }
    }

    pub fn writers(&self, value: &Value) -> &[WriteId] {
        self.by_value.of(value)
    }

    pub fn op(&self, witness: Witness) -> &'h Op {
        match witness {
            Witness::Write(id) => self.write(id).op,
            Witness::Observation(id) => self.observation(id).op,
        }
    }

    pub fn stamp(&self, witness: Witness) -> Option<Stamp> {
        match witness {
            Witness::Write(id) => self.write(id).stamp,
            Witness::Observation(id) => self.observation(id).stamp,
        }
    }

    pub fn node_of(&self, witness: Witness) -> NodeId {
        match witness {
            Witness::Write(id) => self.write(id).node,
            Witness::Observation(id) => self.observation(id).node,
        }
    }

    pub fn key_of(&self, witness: Witness) -> KeyId {
        match witness {
            Witness::Write(id) => self.write(id).key,
            Witness::Observation(id) => self.observation(id).key,
        }
    }

    /// The write that a witness is, or shows.
    pub fn writer_of(&self, witness: Witness) -> Option<WriteId> {
        match witness {
            Witness::Write(id) => Some(id),
            Witness::Observation(id) => self.observation(id).writer,
        }
    }

    /// Whether anything that concerns the key of a witness began after that had ended. Otherwise it need not be remembered for its key.
    pub fn is_followed(&self, witness: Witness) -> bool {
        self.op(witness).end_ns() < self.last_asked_ns[self.key_of(witness) as usize]
    }

    /// Whether an acknowledged write must be somewhere in the end, however often its node has crashed.
    pub fn is_stored(&self, id: WriteId) -> bool {
        let write = self.write(id);
        self.disk || self.copies.is_stored(self.node_name(write.node), write.op.invoked_ns, u64::MAX)
    }

    /// Whether its own node must show it, or something newer, until `until_ns`.
    pub fn binds(&self, id: WriteId, until_ns: u64) -> bool {
        let write = self.write(id);
        let (node, from_ns) = (self.node_name(write.node), write.op.invoked_ns);
        // A front that makes the versions loses its clock, although it loses no data.
        let needs_no_disk = || write.stamp.is_none() && self.copies.is_front(node);
        self.disk
            || self.copies.is_stored(node, from_ns, until_ns)
                && (self.copies.keeps_its_disk(node, from_ns, until_ns) || needs_no_disk())
    }

    /// Whether a witness binds its node across restarts.
    pub fn durable(&self, witness: Witness) -> bool {
        let write = match witness {
            Witness::Write(id) => Some(id),
            Witness::Observation(id) => {
                let observation = self.observation(id);
                observation
                    .writer
                    .filter(|id| observation.is_local() && self.write(*id).node == observation.node)
            }
        };
        write.is_some_and(|id| self.write(id).acked() && self.binds(id, u64::MAX))
    }

    /// Number of restarts of `node` completed before `from_ns`: the earliest life that can have answered a request made
    /// then.
    pub fn life_from(&self, node: NodeId, from_ns: u64) -> LifeId {
        self.down[node as usize].partition_point(|(_, started_ns)| *started_ns < from_ns) as LifeId
    }

    /// Number of restarts of `node` begun by `until_ns`: the latest life that can have sent an answer received then.
    pub fn life_until(&self, node: NodeId, until_ns: u64) -> LifeId {
        self.down[node as usize].partition_point(|(ended_ns, _)| *ended_ns <= until_ns) as LifeId
    }

    /// Whether no restart of `node` touches the interval.
    pub fn same_life(&self, node: NodeId, from_ns: u64, until_ns: u64) -> bool {
        self.life_from(node, from_ns) == self.life_until(node, until_ns)
    }

    /// Whether no restart of `node` lies between `from_ns` and its [final state](History::final_ns).
    pub fn in_final_life(&self, node: NodeId, from_ns: u64) -> bool {
        let final_ns = self.history.final_ns();
        self.same_life(node, from_ns.min(final_ns), final_ns)
    }

    /// Whether no restart excuses the loss of an acknowledged write: no node that it was sent to, or that took it, was
    /// restarted since.
    pub fn outlived(&self, id: WriteId) -> bool {
        let (history, write) = (self.history, self.write(id));
        let since_ns = write.op.invoked_ns;
        let may_have_it = |node: NodeId| {
            let never_sent = || history.never_sent(&write.op.value, self.node_name(node));
            node == write.node || !(never_sent() || answered_alone(history, write.op))
        };
        let restarted = |node: &NodeId| history.restarted_between(self.node_name(*node), since_ns, u64::MAX);
        self.same_life(write.node, since_ns, u64::MAX)
            || (self.asks_others() && !self.nodes.all().filter(restarted).any(may_have_it))
    }

    /// Start of each process except each node's first, in time order: (time in ns, node, life that began).
    pub fn starts(&self) -> Vec<(u64, NodeId, LifeId)> {
        let of_node = |node: NodeId| {
            let starts = self.down[node as usize].iter().zip(1..);
            starts.map(move |((_, started_ns), life)| (*started_ns, node, life as LifeId))
        };
        let mut starts: Vec<_> = self.nodes.all().flat_map(of_node).collect();
        starts.sort_unstable();
        starts
    }

    /// The number of writes and deletes of each key that have not certainly failed.
    pub fn writes_by_key(&self) -> FastMap<KeyId, u64> {
        let mut writes = FastMap::default();
        for write in self.writes.iter().filter(|write| write.op.outcome != Outcome::Fail) {
            *writes.entry(write.key).or_default() += 1;
        }
        writes
    }

    /// Whether no node can have lost anything by `until_ns`.
    pub fn nothing_forgotten(&self, until_ns: u64) -> bool {
        self.disk || self.nodes.all().all(|node| self.same_life(node, 0, until_ns))
    }

    /// The first possible life of a witness, see [`Facts::life_from`].
    pub fn life_of(&self, witness: Witness) -> LifeId {
        self.life_from(self.node_of(witness), self.op(witness).invoked_ns)
    }

    /// Operations that prove the witnesses, including those that showed versions which the witnesses lack.
    pub fn proof(&self, witnesses: &[Witness]) -> Vec<u64> {
        let mut ops = Vec::new();
        for &witness in witnesses {
            ops.push(self.op(witness).index);
            let write = match witness {
                Witness::Write(id) => Some(self.write(id)),
                Witness::Observation(id)
                    if self.observation(id).explicit || self.observation(id).stamp.is_none() =>
                {
                    None
                }
                Witness::Observation(id) => self.observation(id).writer.map(|writer| self.write(writer)),
            };
            let Some(write) = write else { continue };
            match write.version_source {
                Some(observation) => ops.push(self.observation(observation).op.index),
                None => ops.push(write.op.index),
            }
        }
        histories::sorted(ops)
    }
}
