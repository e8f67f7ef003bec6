//! Builds the index of a history.

use std::sync::OnceLock;

use super::deletes::Deletes;
use super::per_key::counts_per_key;
use super::reach::merge;
use super::recount::begin_anew;
use super::silence::answered_alone;
use super::stamp::Origins;
use super::{Facts, KeyId, Names, NodeId, Observation, ObservationId, SessionStep, Write, WriteId, Writers};
use crate::Setup;
use crate::copies::Copies;
use histories::history::hash::{FastMap, FastSet};
use histories::history::{History, Level, Name, Op, Outcome, Value, Version};

impl<'h> Facts<'h> {
    pub fn new(history: &'h History, setup: Setup) -> Self {
        let copies = Copies::of(history);
        let mut facts = Facts {
            history,
            setup,
            origins: Origins::new(history),
            nodes: Names::default(),
            keys: Names::default(),
            writes: Vec::new(),
            observations: Vec::new(),
            steps: Vec::new(),
            foreign_keys: FastSet::default(),
            disk: copies.is_whole(),
            copies,
            has_left: Vec::new(),
            deletes: Deletes::default(),
            shows_versions: false,
            versions_begin_anew: false,
            per_key: None,
            smaller_wins: OnceLock::new(),
            shown: OnceLock::new(),
            choices: OnceLock::new(),
            replay_order: OnceLock::new(),
            by_value: Writers::default(),
            last_asked_ns: Vec::new(),
            down: Vec::new(),
            origins_are_nodes: true,
        };
        for node in &history.contract.nodes {
            facts.nodes.id(Name::new(node));
        }
        facts.add_writes();
        facts.has_left =
            facts.nodes.all().map(|node| history.may_be_outside(facts.nodes.name(node), u64::MAX)).collect();
        facts.judge_origins();
        facts.stamp_writes_by_ack();
        facts.add_observations();
        facts.learn_from_observations();
        facts.last_asked_ns = facts.last_asked_ns();
        facts.shows_versions = facts.writes.iter().any(|write| write.stamp.is_some());
        facts.versions_begin_anew = begin_anew(&facts);
        if facts.versions_begin_anew {
            facts.forget_versions_of_deleted_keys();
        }
        facts.deletes = Deletes::new(&facts.writes);
        let one_copy = facts.may_have_one_copy();
        facts.add_restarts(one_copy);
        // With one copy, each key may have the clock of another node.
        facts.per_key = if one_copy { Some(true) } else { counts_per_key(&facts) };
        facts
    }

    /// Whether the data may have a single copy: nodes query each other, no write quorum is declared, and no two showed the
    /// same write locally.
    fn may_have_one_copy(&self) -> bool {
        let mut holders: FastMap<WriteId, NodeId> = FastMap::default();
        let mut is_second = |observation: &Observation| {
            let writer = observation.writer.filter(|_| observation.is_local());
            writer.is_some_and(|id| *holders.entry(id).or_insert(observation.node) != observation.node)
        };
        self.asks_others()
            && self.history.contract.write_quorum.is_none()
            && !self.observations.iter().any(&mut is_second)
    }

    fn add_writes(&mut self) {
        let count = self.history.ops.iter().filter(|op| op.changes()).count();
        self.by_value.first.reserve(count);
        self.writes.reserve_exact(count);
        for op in &self.history.ops {
            if let Some(node) = op.node {
                self.nodes.id(node);
            }
            let Some(key) = op.key else { continue };
            let key = self.keys.id(key);
            let (Some(node), Name::WRITE | Name::DELETE) = (op.node, op.f) else { continue };
            let id = self.writes.len() as WriteId;
            if op.f == Name::WRITE {
                self.by_value.add(&op.value, id);
            }
            let node = self.nodes.id(node);
            self.writes.push(Write { op, node, key, stamp: None, version_source: None, first_shown: None });
        }
    }

    fn judge_origins(&mut self) {
        let is_named = |origin: Name| origin == Name::EMPTY || self.nodes.get(origin).is_some();
        self.origins_are_nodes =
            self.history.ops.iter().flat_map(Op::versions).all(|version| is_named(version.origin));
    }

    fn coordinator_rank(&self, node: NodeId) -> u32 {
        if self.origins_are_nodes { self.origins.rank(self.nodes.names[node as usize]) } else { 0 }
    }

    fn stamp_writes_by_ack(&mut self) {
        for place in 0..self.writes.len() {
            let write = &self.writes[place];
            let (true, Some(version)) = (write.acked(), write.op.version()) else { continue };
            let mut stamp = self.origins.stamp(version);
            let another = self.nodes.get(version.origin).is_some_and(|origin| origin != write.node);
            if another {
                continue;
            }
            if !stamp.has_origin() {
                stamp.origin = self.coordinator_rank(write.node);
            }
            self.writes[place].stamp = Some(stamp);
        }
    }

    fn add_observations(&mut self) {
        let mut write = 0;
        let reads = self.history.ops.iter().filter(|op| op.is_ok() && op.level().is_some()).count();
        let entries: usize = self.history.ops.iter().filter_map(Op::snapshot).map(|held| held.len()).sum();
        self.observations.reserve_exact(reads + entries);
        self.steps.reserve_exact(reads + self.writes.len());
        let (history, asks_others) = (self.history, self.asks_others());
        let reads_ask_others = history.settled.is_some_and(|settled| settled.reads_ask_others);
        for op in &history.ops {
            let Some(node) = op.node.map(|node| self.nodes.id(node)) else { continue };
            let local = || {
                matches!(op.level(), None | Some(Level::Plain))
                    && (!(asks_others || reads_ask_others && op.snapshot().is_none())
                        || answered_alone(history, op))
            };
            match (op.f, op.key, op.snapshot()) {
                (Name::WRITE | Name::DELETE, Some(_), _) => {
                    self.steps.push(SessionStep::Write(write));
                    write += 1;
                }
                (_, Some(key), _) if op.is_ok() && op.level().is_some() => {
                    let key = self.keys.id(key);
                    self.steps.push(SessionStep::Read(self.observations.len() as ObservationId));
                    self.add_observation(op, node, key, (&op.value, op.version()), local());
                }
                (_, _, Some(snapshot)) if op.is_ok() => {
                    let local = local();
                    for (name, held) in snapshot.iter() {
                        match self.keys.get(*name) {
                            None if self.writers(&held.value).is_empty() => {
                                self.foreign_keys.extend([&**name]);
                            }
                            known => {
                                let key = known.unwrap_or_else(|| self.keys.id(*name));
                                let shown = (&held.value, held.version);
                                self.add_observation(op, node, key, shown, local);
                            }
                        }
                    }
                }
                _ => {}
            }
        }
    }

    fn add_observation(
        &mut self,
        op: &'h Op,
        node: NodeId,
        key: KeyId,
        (value, version): (&'h Value, Option<Version>),
        local: bool,
    ) {
        let writer = match self.writers(value) {
            [only] if !value.is_nil() => Some(*only),
            _ => None,
        };
        let mut stamp = version.filter(|_| !value.is_nil()).map(|version| self.origins.stamp(version));
        if let (Some(stamp), Some(writer)) = (&mut stamp, writer)
            && !stamp.has_origin()
        {
            stamp.origin = self.coordinator_rank(self.writes[writer as usize].node);
        }
        self.observations.push(Observation {
            op,
            node,
            key,
            value,
            writer,
            stamp,
            explicit: stamp.is_some(),
            local,
        });
    }

    fn learn_from_observations(&mut self) {
        for id in 0..self.observations.len() {
            let observation = &self.observations[id];
            let Some(writer) = observation.writer else { continue };
            let write = &self.writes[writer as usize];
            let earlier = |known: ObservationId| {
                observation.answered_ns() < self.observations[known as usize].answered_ns()
            };
            let first = write.first_shown.is_none_or(earlier);
            let stamp = observation.stamp;
            let write = &mut self.writes[writer as usize];
            if first {
                write.first_shown = Some(id as ObservationId);
            }
            if write.stamp.is_none() && stamp.is_some() && write.op.outcome != Outcome::Fail {
                write.stamp = stamp;
                write.version_source = Some(id as ObservationId);
            }
        }
        for observation in &mut self.observations {
            if let (None, Some(writer)) = (observation.stamp, observation.writer) {
                observation.stamp = self.writes[writer as usize].stamp;
            }
        }
    }

    fn last_asked_ns(&self) -> Vec<u64> {
        let mut last_ns = vec![0; self.keys.all().len()];
        let writes = self.writes.iter().map(|write| (write.key, write.op));
        for (key, op) in writes.chain(self.observations.iter().map(|seen| (seen.key, seen.op))) {
            last_ns[key as usize] = op.invoked_ns.max(last_ns[key as usize]);
        }
        last_ns
    }

    fn forget_versions_of_deleted_keys(&mut self) {
        let mut deleted = vec![false; self.keys.all().len()];
        for write in self.writes.iter().filter(|write| write.may_delete()) {
            deleted[write.key as usize] = true;
        }
        let deleted = |key: KeyId| deleted[key as usize];
        for write in self.writes.iter_mut().filter(|write| deleted(write.key)) {
            (write.stamp, write.version_source) = (None, None);
        }
        for observation in self.observations.iter_mut().filter(|observation| deleted(observation.key)) {
            (observation.stamp, observation.explicit) = (None, false);
        }
    }

    fn add_restarts(&mut self, one_copy: bool) {
        for id in self.nodes.all() {
            let lives = self.history.lives.get(self.nodes.name(id)).map_or(&[][..], |lives| lives);
            let down = lives.windows(2).map(|pair| {
                let started_ns = pair[1].started_ns;
                (pair[0].ended_ns.unwrap_or(started_ns).min(started_ns), started_ns)
            });
            self.down.push(down.collect());
        }
        if one_copy && !self.disk {
            let mut any = self.down.concat();
            for (ended_ns, started_ns) in &mut any {
                *started_ns = (*started_ns).max(ended_ns.saturating_add(1));
            }
            merge(&mut any);
            self.down.fill(any);
        }
    }
}
