//! Who was a member of the cluster, and when.
//!
//! The contract names all nodes that may get clients. One without a process is a spare. A `join` or `leave` that has a target was
//! begun; if it did not take effect, the system may have carried it out all the same, so its node is not known to be a member.

use super::impact::Maintenance;
use super::model::{Durability, Fault, History};

impl History {
    /// The joins and leaves of `node` that were begun, in order.
    fn changes(&self, node: &str) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(move |fault| {
            Maintenance::of(&fault.f).is_some_and(Maintenance::changes_members)
                && fault.target.iter().any(|target| &**target == node)
        })
    }

    /// Whether `node` may be outside the cluster at `at_ns`, as it has begun to leave or has failed to join. It owes nothing then.
    pub fn may_be_outside(&self, node: &str, at_ns: u64) -> bool {
        let last = self.changes(node).take_while(|change| change.began_ns <= at_ns).last();
        last.is_some_and(|change| is_leave(change) || !change.took_effect)
    }

    /// Whether `node` was certainly a member when the run ended. A history without processes has no spares.
    pub fn is_final_member(&self, node: &str) -> bool {
        let is_spare = !self.lives.is_empty() && !self.lives.contains_key(node) && self.has_spares();
        !is_spare && !self.may_be_outside(node, u64::MAX)
    }

    /// Whether a node of the contract was not started before the load. Files that were written by hand have no such phase.
    fn has_spares(&self) -> bool {
        let is_late = |main_ns: u64, node: &String| {
            self.lives
                .get(node.as_str())
                .and_then(|lives| lives.first())
                .is_none_or(|life| life.started_ns > main_ns)
        };
        let main_ns = self.phase_began_ns(super::Phase::Setup).and(self.phase_began_ns(super::Phase::Main));
        main_ns.is_some_and(|main_ns| self.contract.nodes.iter().any(|node| is_late(main_ns, node)))
    }

    /// Whether the nodes of the contract were the members from the beginning to the end, and no other node ran beside them.
    pub fn has_fixed_members(&self) -> bool {
        let nodes = &self.contract.nodes;
        let is_further = |node: &str| !nodes.is_empty() && nodes.iter().all(|own| own != node);
        (self.lives.is_empty() || !self.has_spares())
            && !self.lives.keys().any(|node| is_further(node))
            && nodes.iter().all(|node| self.changes(node).next().is_none())
    }

    /// The leaves with which `node` may take the last copy of a write. Only a system that has agreed to a leave, and that promises
    /// to keep every write, must have taken over what the node held. Without a command the node was simply stopped.
    pub fn abandonments(&self, node: &str) -> impl Iterator<Item = &Fault> {
        self.changes(node).filter(|change| {
            let has_agreed =
                change.took_effect && change.evidence.exits.is_empty() && change.evidence.idle != Some(true);
            is_leave(change) && !(has_agreed && self.contract.durability == Durability::Disk)
        })
    }

    /// Whether `node` joined with new files after it had run before.
    pub fn has_rejoined(&self, node: &str) -> bool {
        let first_ns =
            self.lives.get(node).and_then(|lives| lives.first()).map_or(u64::MAX, |life| life.started_ns);
        self.changes(node).any(|change| !is_leave(change) && change.began_ns > first_ns)
    }
}

fn is_leave(change: &Fault) -> bool {
    Maintenance::of(&change.f) == Some(Maintenance::Leave)
}
