//! Derives constraints that every sequential order must satisfy, for distinct values.
//!
//! If r reads w, no other write w' to the key can lie between them in a legal order. So everything that precedes r
//! precedes w (or is w), and everything that follows w follows r. Starting from the processes' orders and "w before r",
//! these two rules are applied until nothing more follows (the closure of the forced order in Gibbons & Korach 1997).
//! Each round uses vector clocks: it is enough to consider each session's last write before r and first write after w.
//!
//! A cycle proves that there is no order. The absence of a cycle does not prove that there is one.

use std::time::Duration;

use super::clocks::{ByKey, causal_edges, last_known};
use super::cpu_timer::CpuTimer;
use super::graph::{Edge, Graph};
use super::registers::{INITIAL, NONE, Sessions, WRITE};
use crate::check::budget::Budget;

pub(super) enum SaturationResult {
    /// There is no order.
    Cycle,
    /// Constraints that every order satisfies.
    Forced(ForcedOrder),
}

/// Constraints that every order satisfies. Calls are identified by index.
#[derive(Default)]
pub(super) struct ForcedOrder {
    /// The first call precedes the second.
    pub(super) pairs: Vec<(u32, u32)>,
    /// (call, deadline): an order in which each operation comes before its completion, and before the completion of
    /// everything that it must precede, is probably, but not certainly, legal.
    pub(super) deadlines: Vec<(u32, u32)>,
}

/// Time limit; beyond it the constraints found so far are used.
const MAX_TIME: Duration = Duration::from_secs(2);

/// Computes the constraints. `ends` returns the completion of a call. Time: rounds × operations × sessions. If the
/// clocks do not fit into memory, only the causal order is returned.
pub(super) fn saturate(
    sessions: &Sessions,
    keys: usize,
    budget: &Budget,
    ends: &dyn Fn(u32) -> u32,
) -> SaturationResult {
    if !sessions.thin_air.is_empty() {
        return SaturationResult::Cycle;
    }
    let Some(closure) = Closure::new(sessions, keys, budget, &[]) else { return SaturationResult::Cycle };
    let call = |node: u32| sessions.nodes[node as usize].call;
    let pairs = closure.edges.iter().map(|edge| (call(edge.from), call(edge.to)));
    let deadlines = closure.deadlines(sessions, ends);
    SaturationResult::Forced(ForcedOrder {
        pairs: pairs.filter(|(from, to)| from != to).collect(),
        deadlines: (0_u32..).zip(deadlines).map(|(node, deadline)| (call(node), deadline)).collect(),
    })
}

/// The closure of the constraints.
pub(super) struct Closure {
    pub(super) edges: Vec<Edge>,
    /// An order that satisfies the edges.
    pub(super) order: Vec<u32>,
    graph: Graph,
}

impl Closure {
    /// The closure with the assumptions `assumed`; `None` if they are contradictory.
    pub(super) fn new(sessions: &Sessions, keys: usize, budget: &Budget, assumed: &[Edge]) -> Option<Self> {
        let timer = CpuTimer::start();
        let mut edges = causal_edges(sessions);
        edges.extend_from_slice(assumed);
        let by_key = ByKey::new(sessions, keys, |source| source == WRITE);
        let clocks = sessions.nodes.len().saturating_mul(sessions.len());
        let fits = clocks.saturating_mul(size_of::<u32>()) <= budget.memory_bytes;
        loop {
            let graph = Graph::new(sessions.nodes.len(), &edges);
            let order = graph.topological_order()?;
            if !fits || timer.exceeds(MAX_TIME) || budget.is_over() {
                return Some(Closure { edges, order, graph });
            }
            let new = derive(sessions, &by_key, &graph, &order)?;
            if new.is_empty() {
                return Some(Closure { edges, order, graph });
            }
            edges.extend(new);
        }
    }

    /// By node: the earliest completion among itself and everything it precedes.
    pub(super) fn deadlines(&self, sessions: &Sessions, ends: &dyn Fn(u32) -> u32) -> Vec<u32> {
        let mut deadline: Vec<u32> = sessions.nodes.iter().map(|node| ends(node.call)).collect();
        for at in self.order.iter().rev() {
            for (to, _) in self.graph.edges_from(*at) {
                deadline[*at as usize] = deadline[*at as usize].min(deadline[*to as usize]);
            }
        }
        deadline
    }
}

/// Vector clocks: for each operation, the number of operations of each session that precede or equal it.
struct Clocks {
    width: usize,
    clocks: Vec<u32>,
}

impl Clocks {
    fn new(sessions: &Sessions, graph: &Graph, order: &[u32]) -> Self {
        let width = sessions.len();
        let mut clocks = Clocks { width, clocks: vec![0; width * sessions.nodes.len()] };
        for at in order {
            let node = &sessions.nodes[*at as usize];
            clocks.clocks[*at as usize * width + node.session as usize] = node.at + 1;
            for (to, _) in graph.edges_from(*at) {
                let (from, to) = (*at as usize * width, *to as usize * width);
                for session in 0..width {
                    clocks.clocks[to + session] =
                        clocks.clocks[to + session].max(clocks.clocks[from + session]);
                }
            }
        }
        clocks
    }

    fn of(&self, node: u32) -> &[u32] {
        &self.clocks[node as usize * self.width..][..self.width]
    }

    fn before(&self, sessions: &Sessions, one: u32, other: u32) -> bool {
        let node = &sessions.nodes[one as usize];
        self.of(other)[node.session as usize] > node.at
    }
}

/// Applies the rules once and returns the new constraints; `None` if a read of the initial value contradicts them.
fn derive(sessions: &Sessions, by_key: &ByKey, graph: &Graph, order: &[u32]) -> Option<Vec<Edge>> {
    let clocks = Clocks::new(sessions, graph, order);
    let mut new = Vec::new();
    let mut add = |from: u32, to: u32| {
        if from != to && !clocks.before(sessions, from, to) {
            new.push(Edge { from, to, via: NONE });
        }
    };
    for (read, node) in (0_u32..).zip(&sessions.nodes).filter(|(_, node)| node.source != WRITE) {
        for (session, writes) in by_key.of(node.key) {
            let earlier = last_known(writes, clocks.of(read)[session as usize]);
            if node.source == INITIAL {
                if earlier.is_some() {
                    return None;
                }
                add(read, writes[0].1);
                continue;
            }
            if let Some(write) = earlier {
                add(write, node.source);
            }
            let first = writes.partition_point(|(_, write)| !clocks.before(sessions, node.source, *write));
            let later = writes[first..].iter().find(|(_, write)| *write != node.source);
            if let Some((_, write)) = later {
                add(read, *write);
            }
        }
    }
    Some(new)
}
