//! The record of copies: which nodes hold data, which are known to have had a write, and which may have lost it since
//! (`docs/background/soundness.md`). Whoever excuses a loss, or counts a fault as a test of the data, asks here.
//!
//! What is not known counts for the system in the first case, and against the test in the second.

mod losses;
mod roles;

use std::collections::{BTreeMap, BTreeSet};

use crate::facts::silence::answered_alone;
use histories::history::{Durability, History, Op, Value};
pub(crate) use losses::{How, Loss};
use roles::Role;

/// Who holds what in one run.
pub struct Copies<'h> {
    history: &'h History,
    /// What survives the end of a process whose files were left alone.
    durability: Durability,
    roles: BTreeMap<&'h str, Role>,
    /// In the order in which they began.
    losses: Vec<Loss<'h>>,
}

impl<'h> Copies<'h> {
    pub fn of(history: &'h History) -> Self {
        let durability = match history.contract.durability {
            Durability::Disk => Durability::Disk,
            _ => history.durability(),
        };
        let roles = roles::of(history);
        let involved = roles.iter().filter(|(_, role)| **role != Role::Bystander);
        let mut losses: Vec<_> =
            involved.flat_map(|(node, role)| losses::of(history, node, *role, durability)).collect();
        losses.sort_by_key(|loss| loss.began_ns);
        Self { history, durability, roles, losses }
    }

    fn role(&self, node: &str) -> Role {
        self.roles.get(node).copied().unwrap_or(Role::Replica)
    }

    /// Whether the run shows that `node` holds data, so that a fault there tests what becomes of it.
    pub fn holds_data(&self, node: &str) -> bool {
        matches!(self.role(node), Role::Replica | Role::Backend { is_proved: true })
    }

    /// Whether the run does not rule that out.
    pub(crate) fn may_hold_data(&self, node: &str) -> bool {
        self.role(node).may_hold()
    }

    /// Whether `node` only passes requests on, so that it loses nothing with its process or its files.
    pub(crate) fn is_front(&self, node: &str) -> bool {
        self.role(node) == Role::Front { is_proved: true }
    }

    /// What may have taken a copy between two times.
    pub(crate) fn losses(&self, from_ns: u64, to_ns: u64) -> impl DoubleEndedIterator<Item = &Loss<'h>> {
        self.losses
            .iter()
            .filter(move |loss| loss.is_between(from_ns, to_ns) && self.may_hold_data(loss.node))
    }

    /// The same at nodes without clients. Any other node may have left its data to them, or none, so these only cast doubt on a
    /// violation. No check may pass by them.
    pub(crate) fn losses_behind(&self, from_ns: u64, to_ns: u64) -> impl Iterator<Item = &Loss<'h>> {
        self.losses(from_ns, to_ns).filter(|loss| loss.is_behind)
    }

    /// The others, which the contract allows for.
    fn losses_in_front(&self, from_ns: u64, to_ns: u64) -> impl Iterator<Item = &Loss<'h>> {
        self.losses(from_ns, to_ns).filter(|loss| !loss.is_behind)
    }

    /// Whether every node with clients has a disk that nothing was taken from.
    pub(crate) fn is_whole(&self) -> bool {
        self.durability == Durability::Disk
            && self.losses.iter().all(|loss| loss.is_behind)
            && !self.roles.keys().any(|node| self.history.has_rejoined(node))
    }

    /// Whether `node` has a disk, and on it at `to_ns` what it had at `from_ns`.
    pub(crate) fn keeps_its_disk(&self, node: &str, from_ns: u64, to_ns: u64) -> bool {
        self.durability == Durability::Disk && self.is_untouched(node, from_ns, to_ns)
    }

    fn is_untouched(&self, node: &str, from_ns: u64, to_ns: u64) -> bool {
        !self.losses.iter().any(|loss| loss.node == node && loss.is_between(from_ns, to_ns))
            && !self.has_moved(node, from_ns, to_ns)
    }

    fn has_moved(&self, node: &str, from_ns: u64, to_ns: u64) -> bool {
        losses::changes(self.history, node).any(|change| (from_ns..=to_ns).contains(&change.began_ns))
    }

    /// In a store whose nodes keep what they acknowledge: whether what `node` took at `from_ns` must be somewhere at `to_ns`, however
    /// often it was restarted. One that asks others, or has handed over, may have left it to any of them.
    pub(crate) fn is_stored(&self, node: &str, from_ns: u64, to_ns: u64) -> bool {
        let may_have_it = |loss: &Loss| {
            loss.node == node
                || self.history.settled.is_some_and(|settled| settled.asks_others)
                || self.has_moved(node, from_ns, loss.ended_ns)
        };
        (self.durability == Durability::Disk || self.is_front(node))
            && !self.losses_in_front(from_ns, to_ns).any(may_have_it)
    }

    /// Whether the last copy of something that was written at `from_ns` or later may be gone at `to_ns`.
    pub fn may_be_gone(&self, from_ns: u64, to_ns: u64) -> bool {
        self.may_be_all(self.losses(from_ns, to_ns).map(|loss| loss.node).collect())
    }

    /// Whether an acknowledged write may be at these nodes only.
    fn may_be_all(&self, nodes: BTreeSet<&str>) -> bool {
        let mut backends = self.roles.iter().filter(|(_, role)| role.is_backend()).peekable();
        nodes.len() as u64 >= self.history.contract.write_quorum.unwrap_or(1).max(1)
            || backends.peek().is_some() && backends.all(|(node, _)| nodes.contains(node))
    }

    /// Whether `read` may rightly lack the acknowledged `write`, by all that is known of its copies. Linear in the history.
    pub fn may_lack(&self, write: &Op, read: &Op) -> bool {
        let lost: BTreeSet<&str> =
            self.losses(write.invoked_ns, read.end_ns()).map(|loss| loss.node).collect();
        if !self.may_be_all(lost.iter().copied().filter(|node| self.may_have_had(node, write)).collect()) {
            return false;
        }
        // What a node in front of others has shown may have come from a cache.
        if lost.iter().any(|node| self.role(node).is_backend()) {
            return true;
        }
        let keepers = self.keepers(write, read);
        let is_keeper = |op: &Op| op.node.as_deref().is_some_and(|node| keepers.contains(node));
        // Only the node that took a write has to pass it on, and that one may have been lost halfway.
        let mut members = self.history.contract.nodes.iter().map(String::as_str);
        let has_spread =
            !keepers.is_empty() && members.all(|node| keepers.contains(node) || lost.contains(node));
        !(is_keeper(write) || is_keeper(read) || has_spread)
    }

    /// False only if the links show that `write` never came to a replica.
    fn may_have_had(&self, node: &str, write: &Op) -> bool {
        let is_traced = self.history.sent.as_ref().is_some_and(|sent| !sent.of(write.input()).is_empty());
        write.node.as_deref().is_none_or(|taker| taker == node)
            || self.role(node).is_backend()
            || !(is_traced && self.history.never_sent(write.input(), node))
    }

    /// The nodes that have acknowledged or shown `write` without asking anybody, and must still have it at the end of `read`.
    fn keepers<'a>(&'a self, write: &'a Op, read: &Op) -> BTreeSet<&'a str> {
        let (history, mut keepers) = (self.history, BTreeSet::new());
        let shows = |op: &Op| match op.output().items() {
            Some(mut items) => items.any(|item| item == *write.input()),
            None => write.writes() && op.output() == write.input(),
        };
        if history.contract.shares {
            return keepers;
        }
        // Only a plain value can be found in a read.
        let since = history.ops.partition_point(|op| op.index <= write.index);
        let later =
            history.ops[since..].iter().take_while(|_| !matches!(write.input(), Value::Json(_) | Value::Nil));
        let reads = later.filter(|op| op.level().is_some() && op.key == write.key);
        for op in std::iter::once(write).chain(reads).filter(|op| op.end_ns() < read.invoked_ns) {
            let Some(node) = op.node.as_deref().filter(|node| !keepers.contains(node)) else { continue };
            // What a node has only shown need not have been synced.
            let has_stayed = || !history.restarted_between(node, op.invoked_ns, read.end_ns());
            if self.is_untouched(node, op.invoked_ns, read.end_ns())
                && answered_alone(history, op)
                && (op.index == write.index || has_stayed() && shows(op))
            {
                keepers.insert(node);
            }
        }
        keepers
    }

    /// [`Self::may_be_gone`] for an entry of a log that all nodes follow. Each has all of it, but with `memory` one that returns
    /// empty may come to lead the others.
    pub(crate) fn may_be_cut(&self, from_ns: u64, to_ns: u64) -> bool {
        let lost = || {
            self.losses_in_front(0, to_ns)
                .filter(|loss| from_ns <= loss.ended_ns.max(loss.back_ns.unwrap_or(0)))
        };
        let replicas = self.roles.iter().filter(|(_, role)| role.may_hold() && !role.is_backend());
        match self.durability {
            Durability::Disk => {
                self.may_be_all(self.losses_in_front(from_ns, to_ns).map(|loss| loss.node).collect())
            }
            Durability::Replicated => {
                replicas.map(|(node, _)| lost().any(|loss| loss.node == *node)).min() == Some(true)
            }
            Durability::Memory => lost().next().is_some(),
        }
    }
}
