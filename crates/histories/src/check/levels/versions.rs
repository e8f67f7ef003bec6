//! Constraints that the session guarantees impose on the order of each key's versions.

use super::clocks::ByKey;
use super::graph::{Edge, Graph};
use super::registers::{INITIAL, NONE, Sessions, WRITE};
use crate::history::hash::FastMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Guarantee {
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
}

/// The operations that imply a constraint; [`NONE`] if there are fewer than three.
pub(super) type Reason = [u32; 3];

pub(super) struct Constraints {
    guarantee: Guarantee,
    /// Pairs of writes: `from` is older than `to`. [`Edge::via`] is twice the index into `reasons`, plus one for
    /// constraints of the premise.
    edges: Vec<Edge>,
    /// The reason for each edge, if requested.
    reasons: Vec<Reason>,
    with_reasons: bool,
    /// Reads of the initial value where the guarantee requires something newer.
    pub(super) stale_initial: Vec<Reason>,
    /// Number of reads and writes that the guarantee restricts.
    pub(super) judged: u64,
}

/// What a session has done so far.
#[derive(Clone, Default)]
struct SessionState {
    wrote: FastMap<u32, u32>,
    /// For each key, the last read that returned a write: (read, write).
    read: FastMap<u32, (u32, u32)>,
    /// For each other session: the number of its operations known to precede a write that was read, and that read.
    seen: FastMap<u32, (u32, u32)>,
}

impl SessionState {
    fn see(&mut self, sessions: &Sessions, write: u32, read: u32) {
        let node = &sessions.nodes[write as usize];
        self.raise(node.session, node.at + 1, read);
        let parent = sessions.parents[node.session as usize];
        if parent != NONE {
            let parent = &sessions.nodes[parent as usize];
            self.raise(parent.session, parent.at + 1, read);
        }
    }

    fn raise(&mut self, session: u32, until: u32, read: u32) {
        let known = self.seen.entry(session).or_insert((0, read));
        if known.0 < until {
            *known = (until, read);
        }
    }
}

impl Constraints {
    /// Collects all constraints. Time: at most reads × sessions.
    pub(super) fn new(sessions: &Sessions, keys: usize, guarantee: Guarantee, with_reasons: bool) -> Self {
        let mut constraints = Constraints {
            guarantee,
            edges: Vec::new(),
            reasons: Vec::new(),
            with_reasons,
            stale_initial: Vec::new(),
            judged: 0,
        };
        // Operations that precede a write in its session, whose effect readers of the write must observe.
        let before = match guarantee {
            Guarantee::MonotonicWrites => ByKey::new(sessions, keys, |source| source == WRITE),
            Guarantee::WritesFollowReads => ByKey::new(sessions, keys, |source| source < INITIAL),
            _ => ByKey::new(sessions, 0, |_| false),
        };
        let mut branches: FastMap<u32, Vec<u32>> = FastMap::default();
        for (session, parent) in (0_u32..).zip(&sessions.parents) {
            if *parent != NONE {
                branches.entry(*parent).or_default().push(session);
            }
        }
        for session in (0..sessions.len()).filter(|session| sessions.parents[*session] == NONE) {
            let mut state = SessionState::default();
            for node in sessions.of(session) {
                constraints.node(sessions, &before, node, &mut state);
                for branch in branches.get(&node).into_iter().flatten() {
                    let mut state = state.clone();
                    for node in sessions.of(*branch as usize) {
                        constraints.node(sessions, &before, node, &mut state);
                    }
                }
            }
        }
        constraints
    }

    fn node(&mut self, sessions: &Sessions, before: &ByKey, at: u32, state: &mut SessionState) {
        let node = &sessions.nodes[at as usize];
        if node.source == WRITE {
            self.write(at, node.key, state);
            state.wrote.insert(node.key, at);
            return;
        }
        self.read(at, node.key, node.source, state);
        if matches!(self.guarantee, Guarantee::MonotonicWrites | Guarantee::WritesFollowReads) {
            if node.source != INITIAL {
                state.see(sessions, node.source, at);
            }
            self.seen(sessions, before, at, state);
        }
        if node.source != INITIAL {
            state.read.insert(node.key, (at, node.source));
        }
    }

    fn write(&mut self, at: u32, key: u32, state: &SessionState) {
        if self.guarantee == Guarantee::WritesFollowReads {
            if let Some((read, found)) = state.read.get(&key) {
                self.judged += 1;
                self.older(*found, at, true, [*read, at, NONE]);
            }
        } else if let Some(own) = state.wrote.get(&key) {
            self.older(*own, at, self.guarantee == Guarantee::MonotonicWrites, [*own, at, NONE]);
        }
    }

    /// Constraints from the session's own operations before a read.
    fn read(&mut self, at: u32, key: u32, found: u32, state: &SessionState) {
        if self.guarantee == Guarantee::ReadYourWrites {
            if let Some(own) = state.wrote.get(&key) {
                self.judged += 1;
                self.no_newer(*own, found, true, [*own, at, NONE]);
            }
        } else if let Some((read, newest)) = state.read.get(&key) {
            let judged = self.guarantee == Guarantee::MonotonicReads;
            self.judged += u64::from(judged);
            // An outdated read of the initial value violates only the premise.
            if judged || found != INITIAL {
                self.no_newer(*newest, found, judged, [*read, at, NONE]);
            }
        }
    }

    /// Constraints from operations that precede the writes read by this session.
    fn seen(&mut self, sessions: &Sessions, before: &ByKey, at: u32, state: &SessionState) {
        let node = &sessions.nodes[at as usize];
        for (session, (until, through)) in &state.seen {
            let Some(done) = before.last(node.key, *session, *until) else { continue };
            // That a session keeps reading the value it read is the premise. But it may have read an earlier value.
            if sessions.nodes[*through as usize].source == done {
                let earlier = before.last(node.key, *session, sessions.nodes[done as usize].at);
                self.judged += u64::from(earlier.is_some() && *through != at);
                continue;
            }
            let source = sessions.nodes[done as usize].source;
            self.judged += 1;
            let older = if source == WRITE { done } else { source };
            self.no_newer(older, node.source, true, [done, *through, at]);
        }
    }

    fn no_newer(&mut self, older: u32, newer: u32, judged: bool, reason: Reason) {
        if older != newer {
            self.older(older, newer, judged, reason);
        }
    }

    fn older(&mut self, older: u32, newer: u32, judged: bool, reason: Reason) {
        if newer == INITIAL {
            self.stale_initial.push(reason);
            return;
        }
        let via = (self.reasons.len() as u32) << 1 | u32::from(!judged);
        self.edges.push(Edge { from: older, to: newer, via });
        if self.with_reasons {
            self.reasons.push(reason);
        }
    }

    fn graph(&self, sessions: &Sessions) -> Graph {
        Graph::new(sessions.nodes.len(), &self.edges)
    }

    /// Whether no order of versions satisfies all constraints.
    pub(super) fn cyclic(&self, sessions: &Sessions) -> bool {
        self.graph(sessions).topological_order().is_none()
    }

    pub(super) fn without_premise(mut self) -> Self {
        self.edges.retain(|edge| edge.via & 1 == 0);
        self
    }

    /// Visits the guarantee's constraints that lie on cycles, grouped by strongly connected component, each with one
    /// such cycle and the operations that imply it. Stops when `visit` returns `false`. Requires reasons.
    pub(super) fn each_cycle(
        &self,
        sessions: &Sessions,
        mut visit: impl FnMut(u32, &[Edge], Vec<u32>) -> bool,
    ) {
        let graph = self.graph(sessions);
        let component = graph.components();
        let inside = |edge: &&Edge| component[edge.from as usize] == component[edge.to as usize];
        let mut judged: Vec<&Edge> =
            self.edges.iter().filter(inside).filter(|edge| edge.via & 1 == 0).collect();
        judged.sort_unstable_by_key(|edge| (component[edge.from as usize], edge.via));
        for edge in judged {
            let part = component[edge.from as usize];
            let allowed = |node: u32| component[node as usize] == part;
            let Some(mut cycle) = graph.path(edge.to, edge.from, allowed, |via| 2 + (via & 1)) else {
                continue;
            };
            cycle.insert(0, *edge);
            let nodes = cycle.iter().flat_map(|edge| self.reasons[(edge.via >> 1) as usize]);
            let calls = nodes.filter(|node| *node != NONE).map(|node| sessions.nodes[node as usize].call);
            if !visit(part, &cycle, calls.collect()) {
                return;
            }
        }
    }
}

/// Whether a guarantee and its premise contradict each other. For few operations.
pub(super) fn broken(sessions: &Sessions, keys: usize, guarantee: Guarantee) -> bool {
    let constraints = Constraints::new(sessions, keys, guarantee, true);
    if !constraints.stale_initial.is_empty() {
        return true;
    }
    let mut found = false;
    if constraints.cyclic(sessions) {
        constraints.each_cycle(sessions, |_, _, _| {
            found = true;
            false
        });
    }
    found
}

/// Whether a guarantee is violated regardless of its premise. For few operations.
pub(super) fn broken_alone(sessions: &Sessions, keys: usize, guarantee: Guarantee) -> bool {
    let constraints = Constraints::new(sessions, keys, guarantee, false).without_premise();
    !constraints.stale_initial.is_empty() || constraints.cyclic(sessions)
}
