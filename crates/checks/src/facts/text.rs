//! Describes the writes, observations and nodes of [`Facts`] in words.

use crate::facts::stamp::Stamp;
use crate::facts::{Facts, KeyId, NodeId, Observation, ObservationId, Witness, Write, WriteId};
use crate::findings::text::at;
use histories::history::{Fault, Level, Outcome, Value};

impl<'h> Facts<'h> {
    pub fn node_name(&self, node: NodeId) -> &'h str {
        self.nodes.name(node)
    }

    pub fn key_name(&self, key: KeyId) -> &'h str {
        self.keys.name(key)
    }

    /// `17 (ts 9 of B)`; without the version if it is unknown.
    pub fn show(&self, value: &Value, stamp: Option<Stamp>) -> String {
        match stamp {
            Some(stamp) if !value.is_nil() => format!("{value} ({})", self.origins.show(stamp)),
            _ => value.to_string(),
        }
    }

    /// `B`; `A and then B` if A was asked first, and B refused it.
    pub fn asked(&self, write: &Write) -> String {
        let node = self.node_name(write.node);
        match self.history.asked_first.get(&write.op.index).filter(|_| write.op.outcome == Outcome::Fail) {
            Some(first) => format!("{first} and then {node}"),
            None => node.to_owned(),
        }
    }

    /// `process 3 wrote k1 = 17 at B (ts 9 of B), acknowledged at 1.874 s`
    pub fn describe_write(&self, id: WriteId) -> String {
        let write: &Write = self.write(id);
        let stamp = write.stamp.map(|stamp| format!(" ({})", self.origins.show(stamp))).unwrap_or_default();
        let end = match (write.op.outcome, write.op.returned_ns()) {
            (Outcome::Ok, Some(ns)) => format!("acknowledged at {}", at(ns)),
            (Outcome::Fail, Some(ns)) => format!("refused at {}", at(ns)),
            _ => format!("asked at {}, outcome unknown", at(write.op.invoked_ns)),
        };
        let (process, key, node) = (write.op.process, self.key_name(write.key), self.asked(write));
        match write.deletes() {
            true => format!("process {process} deleted {key} at {node}{stamp}, {end}"),
            false => format!("process {process} wrote {key} = {} at {node}{stamp}, {end}", write.op.value),
        }
    }

    /// `B answered 17 (ts 9 of B) to a read of k1 by process 3 at 2.001 s`
    pub fn describe_observation(&self, id: ObservationId) -> String {
        let observation: &Observation = self.observation(id);
        let (node, key) = (self.node_name(observation.node), self.key_name(observation.key));
        let what = self.show(observation.value, observation.stamp);
        let when = at(observation.answered_ns());
        let read = match observation.op.level() {
            Some(Level::Strong) => "a strong read",
            Some(Level::Session) => "a session read",
            Some(Level::Eventual) => "an eventual read",
            _ => "a read",
        };
        if observation.is_nil() {
            return match observation.op.snapshot() {
                Some(_) => format!("{node} held no {key} at {when}"),
                None => format!(
                    "{node} answered that there is no {key} to {read} by process {} at {when}",
                    observation.op.process
                ),
            };
        }
        match observation.op.snapshot() {
            Some(_) => format!("{node} held {what} under {key} at {when}"),
            None => {
                format!(
                    "{node} answered {what} to {read} of {key} by process {} at {when}",
                    observation.op.process
                )
            }
        }
    }

    /// [`Facts::describe_write`] or [`Facts::describe_observation`].
    pub fn describe(&self, witness: Witness) -> String {
        match witness {
            Witness::Write(id) => self.describe_write(id),
            Witness::Observation(id) => self.describe_observation(id),
        }
    }

    /// See [`History::faults_on_the_way`](histories::history::History::faults_on_the_way).
    pub fn faults_on_the_way(&self, from: NodeId, to: NodeId, from_ns: u64, to_ns: u64) -> Vec<&'h Fault> {
        self.history.faults_on_the_way(self.node_name(from), self.node_name(to), from_ns, to_ns)
    }

    /// Whether two versions differ only in their origins, so that neither is the older one.
    pub fn is_tie(&self, one: Witness, other: Witness) -> bool {
        self.stamp(one).zip(self.stamp(other)).is_some_and(|(one, other)| one.ts == other.ts && one != other)
    }

    /// Labels of the faults in force between two witnesses.
    pub fn faults_between(&self, from: Witness, to: Witness) -> Vec<String> {
        let (from, to) = (self.op(from), self.op(to));
        let until_ns = to.returned_ns().unwrap_or(to.invoked_ns).max(from.invoked_ns);
        self.history.faults_during(from.invoked_ns.min(to.invoked_ns), until_ns)
    }
}
