//! Faults on single processes of a node.
//!
//! A killed process is left to whatever supervises it inside the node. If none of its name runs when the fault ends, the whole
//! node is restarted.

use std::collections::BTreeSet;
use std::time::Duration;

use histories::history::machine::{MachineEvidence, Seen};

use super::{Nemesis, NodeSignal};
use crate::fault::world::World;
use crate::fault::{Demand, Hit, HowDown};

/// The most names that a message lists.
const MAX_NAMED: usize = 8;

impl<W: World> Nemesis<W> {
    fn pids(&self, node: &str, name: &str) -> Vec<u32> {
        let all = self.world.processes(node).into_iter();
        all.filter(|(_, names)| names.iter().any(|own| own == name)).map(|(pid, _)| pid).collect()
    }

    fn process_demands(&self, fault: usize) -> Vec<(String, String, Hit)> {
        let own = |demand: &Demand| match demand {
            Demand::Process { node, name, hit } => Some((node.clone(), name.clone(), *hit)),
            _ => None,
        };
        self.schedule[fault].demands.iter().filter_map(own).collect()
    }

    /// Why a fault on processes has nothing to hit at any of its nodes.
    pub(super) fn finds_no_process(&self, fault: usize) -> Option<String> {
        let demands = self.process_demands(fault);
        let (node, name, _) = demands.first()?;
        if demands.iter().any(|(node, name, _)| !self.pids(node, name).is_empty()) {
            return None;
        }
        let names = self.world.processes(node).into_iter().filter_map(|(_, names)| names.into_iter().next());
        let names: Vec<String> = histories::sorted(names).into_iter().take(MAX_NAMED).collect();
        Some(match names.is_empty() {
            true => format!("{node} did not run"),
            false => format!("{node} had no process {name}, but only {}", config::list(&names, "and")),
        })
    }

    pub(super) fn hit_processes(&mut self, fault: usize) {
        for (node, name, hit) in self.process_demands(fault) {
            let pids = self.pids(&node, &name);
            if pids.is_empty() {
                continue;
            }
            self.world.hit(&node, &pids, hit);
            if let Some(state) = self.in_force.get_mut(&fault).filter(|_| hit == Hit::Kill) {
                state.maimed.push(node.clone());
            }
            let seen = Seen::Processes { name, pids, were_killed: hit == Hit::Kill };
            let evidence = MachineEvidence { of_fault: self.schedule[fault].id, node, seen };
            self.machines.iter_mut().for_each(|machines| machines.record(&evidence));
        }
    }

    /// Whether a fault in force has killed a process of `node`, which may then end as a whole.
    pub(super) fn is_maimed(&self, node: &str) -> bool {
        self.in_force.values().any(|state| state.maimed.iter().any(|maimed| maimed == node))
    }

    /// After the end of a fault that has killed processes of the nodes `maimed`.
    pub(super) fn mend(&mut self, fault: usize, maimed: &[String], now: Duration) {
        for (node, name, _) in self.process_demands(fault).into_iter().filter(|it| maimed.contains(&it.0)) {
            let runs = |it: &super::NodeUnderFault| it.name == node && it.alive && it.ending.is_none();
            let Some(place) = self.nodes.iter().position(runs) else { continue };
            if !self.pids(&node, &name).is_empty() {
                self.world.ask_again(&node);
                continue;
            }
            let kill = NodeSignal::End(HowDown::Kill);
            match self.world.signal(&[(&node, kill)]).pop().flatten() {
                Some(pid) => self.signalled(place, kill, pid, now),
                // It has just ended, which is reported in a moment.
                None => self.nodes[place].ending = Some(HowDown::Kill),
            }
        }
    }

    /// Stops the processes that must be, also those that the end of their node's pause has just continued.
    pub(super) fn settle_processes(&mut self, stopped: BTreeSet<(String, String)>) {
        let freed = std::mem::take(&mut self.stopped);
        let freed = freed.difference(&stopped).map(|process| (process, Hit::Resume));
        for ((node, name), hit) in freed.chain(stopped.iter().map(|process| (process, Hit::Pause))) {
            if self.node(node).is_some_and(|node| node.alive && !node.paused) {
                let pids = self.pids(node, name);
                self.world.hit(node, &pids, hit);
            }
        }
        self.stopped = stopped;
    }
}
