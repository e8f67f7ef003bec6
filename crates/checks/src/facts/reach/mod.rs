//! Which nodes could communicate, and when, according to the fault record.
//!
//! The harness injects the faults itself, so it knows which nodes were cut off from which. It computes two bounds,
//! which are not complementary:
//!
//! - **Upper bound** ([`Reach::heard`]): includes every node that *can* have received something the answering node was
//!   told after `from` and have replied before `to`. Claims that need more nodes are false.
//! - **Lower bound** ([`windows`]): nodes that were *certainly* up and able to communicate, so that a store that does
//!   not serve breaks its promise.
//!
//! # Assumptions of the upper bound
//!
//! - Nodes communicate only over their links. A pair of nodes that was seen to bypass its link counts as never cut.
//!   Clients tell nodes nothing about each other.
//! - Nodes may relay messages: A reaches C through B. So reachability is the transitive closure over links, there and
//!   back, ignoring the order in which a message would pass them. This only enlarges the set.
//! - A link is cut only by a `partition` that took effect, and only for bytes sent while it is in force. A request made
//!   during the cut is sent during it. Bytes that a cut holds back and delivers after its end are no exception, because
//!   then the interval extends beyond the cut. A cut from A to C also stops answers from A, whichever side opened the
//!   connection.
//! - The start of a fault is recorded *before* it is applied, its end *after* it was lifted, by one thread. Only a few
//!   system calls lie in between, but the thread may be preempted, so nothing is concluded within [`MARGIN_NS`] of
//!   either. If a link's counters, read before the start was recorded and again before the cut was lifted, show no
//!   delivered bytes, the start is exact.
//! - A paused node does nothing while it is stopped (evidence: it was *seen* stopped), with the same margins. A process
//!   started during a pause may have run until it was stopped, so the margin around each start counts as running.
//! - A process is dead before its start and after it was found to have ended. `started_ns` is recorded after the start,
//!   so the margin before it counts as alive. The process may have died earlier than detected, never later.
//! - Slow, delayed and throttled links deliver eventually, and count as intact.

pub mod answers;
pub mod transfers;
pub mod windows;

use histories::history::hash::FastMap;
use histories::history::{Fault, History, Impact};

/// Maximum delay between recording a fault and applying it, or between lifting it and recording that, ns. Both take a
/// few system calls; half a second allows for a machine that is swapping heavily.
pub const MARGIN_NS: u64 = 500_000_000;

/// A bit set of nodes, in the contract's order.
pub type NodeSet = u64;

/// Larger clusters are not analysed.
const MAX_NODES: usize = 64;

/// Disjoint half-open intervals, ns, ascending.
type Spans = Vec<(u64, u64)>;

/// Index of a history's fault record.
pub struct Reach<'h> {
    /// The contract's nodes; empty if there are more than [`MAX_NODES`].
    names: Vec<&'h str>,
    /// When each node certainly did nothing.
    idle: Vec<Spans>,
    /// When nothing sent by the first node was delivered to the second.
    cut: FastMap<(usize, usize), Spans>,
}

impl<'h> Reach<'h> {
    pub fn new(history: &'h History) -> Self {
        let names: Vec<&str> = history.contract.nodes.iter().map(String::as_str).collect();
        let names = if names.len() > MAX_NODES { Vec::new() } else { names };
        let mut reach = Reach { idle: vec![Vec::new(); names.len()], names, cut: FastMap::default() };
        for node in 0..reach.names.len() {
            reach.idle[node] = reach.idle_of(history, node);
        }
        for fault in history.faults.iter().filter(|fault| fault.does(&[Impact::CutsLink])) {
            let Some((from_ns, to_ns)) = certainly_in_force(fault) else { continue };
            for (from, to) in fault.links() {
                let since_ns = if delivered_nothing(fault, from, to) { fault.began_ns } else { from_ns };
                let (Some(from), Some(to)) = (reach.find(from), reach.find(to)) else { continue };
                reach.cut.entry((from, to)).or_default().push((since_ns, to_ns));
            }
        }
        for (from, to, _) in &history.bypasses {
            if let (Some(from), Some(to)) = (reach.find(from), reach.find(to)) {
                reach.cut.remove(&(from, to));
                reach.cut.remove(&(to, from));
            }
        }
        for spans in reach.cut.values_mut() {
            merge(spans);
        }
        reach
    }

    fn idle_of(&self, history: &History, node: usize) -> Spans {
        let name = self.names[node];
        let lives = history.lives.get(name).map_or(&[][..], |lives| lives);
        let mut spans = Vec::new();
        let mut dead_ns = 0;
        for life in lives {
            spans.push((dead_ns, life.started_ns.saturating_sub(MARGIN_NS)));
            dead_ns = dead_ns.max(life.ended_ns.unwrap_or(u64::MAX));
        }
        if !lives.is_empty() || !history.is_final_member(name) {
            spans.push((dead_ns, u64::MAX));
        }
        for fault in history.faults.iter().filter(|fault| fault.does(&[Impact::PausesProcess])) {
            let stopped = fault.evidence.stopped.contains(name);
            let Some((mut from_ns, to_ns)) = certainly_in_force(fault).filter(|_| stopped) else { continue };
            for life in lives.iter().filter(|life| (fault.began_ns..to_ns).contains(&life.started_ns)) {
                spans.push((from_ns, life.started_ns.saturating_sub(MARGIN_NS)));
                from_ns = from_ns.max(life.started_ns.saturating_add(MARGIN_NS));
            }
            spans.push((from_ns, to_ns));
        }
        merge(&mut spans);
        spans
    }

    /// Number of nodes; 0 if the cluster is not analysed.
    pub fn total(&self) -> usize {
        self.names.len()
    }

    /// Index of a node.
    pub fn find(&self, name: &str) -> Option<usize> {
        self.names.iter().position(|known| *known == name)
    }

    pub fn all(&self) -> NodeSet {
        match self.total() {
            MAX_NODES => NodeSet::MAX,
            total => (1 << total) - 1,
        }
    }

    pub fn names(&self, nodes: NodeSet) -> Vec<&'h str> {
        members(nodes).map(|node| self.names[node]).collect()
    }

    /// Whether nothing that `from` sent in the interval was delivered to `to` in it.
    pub fn is_cut(&self, from: usize, to: usize, from_ns: u64, to_ns: u64) -> bool {
        self.cut.get(&(from, to)).is_some_and(|spans| covers(spans, from_ns, to_ns))
    }

    /// Whether `node` was dead or stopped for the whole interval.
    pub fn is_idle(&self, node: usize, from_ns: u64, to_ns: u64) -> bool {
        covers(&self.idle[node], from_ns, to_ns)
    }

    /// Whether `node` can have told `other`, directly or through others, before `to_ns` what it learned after some time.
    /// `first_ns`: when one node first sent another anything after that.
    pub fn can_tell(
        &self,
        (node, other): (usize, usize),
        first_ns: impl Fn(usize, usize) -> u64,
        to_ns: u64,
    ) -> bool {
        let passes = |from, to| {
            let first_ns = first_ns(from, to);
            first_ns <= to_ns && !self.is_cut(from, to, first_ns, to_ns)
        };
        self.closure(node, self.all(), passes) >> other & 1 == 1
    }

    /// All nodes, including `node`, that can have received something `node` was told after `from_ns` and have replied
    /// before `to_ns`.
    pub fn heard(&self, node: usize, from_ns: u64, to_ns: u64) -> NodeSet {
        let idle = members(self.all()).filter(|other| *other != node && self.is_idle(*other, from_ns, to_ns));
        let awake = self.all() & !idle.fold(0, |idle, other| idle | 1 << other);
        let forth = self.closure(node, awake, |from, to| !self.is_cut(from, to, from_ns, to_ns));
        let back = self.closure(node, awake, |from, to| !self.is_cut(to, from, from_ns, to_ns));
        forth & back
    }

    fn closure(&self, start: usize, awake: NodeSet, passes: impl Fn(usize, usize) -> bool) -> NodeSet {
        let mut known: NodeSet = 1 << start;
        let mut fresh = vec![start];
        while let Some(from) = fresh.pop() {
            for to in members(awake & !known) {
                if passes(from, to) {
                    known |= 1 << to;
                    fresh.push(to);
                }
            }
        }
        known
    }
}

/// Indices of the nodes in a set.
pub fn members(nodes: NodeSet) -> impl Iterator<Item = usize> {
    (0..MAX_NODES).filter(move |node| nodes >> node & 1 == 1)
}

/// When a fault was certainly in force; `None` unless it took effect and ended.
fn certainly_in_force(fault: &Fault) -> Option<(u64, u64)> {
    let ended_ns = fault.ended_ns.filter(|_| fault.took_effect)?;
    Some((fault.began_ns.saturating_add(MARGIN_NS), ended_ns.saturating_sub(MARGIN_NS)))
}

/// Whether the link delivered nothing from before the start was recorded until just before the fault was lifted, so
/// that it was cut from the recorded start on.
fn delivered_nothing(fault: &Fault, from: &str, to: &str) -> bool {
    let totals = fault.evidence.links.totals(from, to);
    totals.is_some_and(|totals| totals.delivered_bytes == 0 && totals.datagrams.delivered == 0)
}

/// Sorts intervals, drops empty ones, and merges adjacent ones.
pub fn merge(spans: &mut Spans) {
    spans.retain(|(from_ns, to_ns)| from_ns < to_ns);
    spans.sort_unstable();
    let mut joined: Spans = Vec::with_capacity(spans.len());
    for &(from_ns, to_ns) in spans.iter() {
        match joined.last_mut() {
            Some(last) if from_ns <= last.1 => last.1 = last.1.max(to_ns),
            _ => joined.push((from_ns, to_ns)),
        }
    }
    *spans = joined;
}

/// Whether a single interval covers the given one.
fn covers(spans: &Spans, from_ns: u64, to_ns: u64) -> bool {
    let place = spans.partition_point(|span| span.0 <= from_ns);
    place.checked_sub(1).is_some_and(|place| to_ns < spans[place].1)
}
