//! Constraints that the session guarantees impose on the order of each key's versions.

use std::ops::Range;

use super::clocks::ByKey;
use super::graph::{Edge, Graph};
use super::registers::{INITIAL, NONE, Sessions, WRITE};
use crate::history::hash::{FastMap, FastSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Guarantee {
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
}

/// The most constraints that are held at once, unless a single key has more. Each takes up to 40 bytes.
pub(super) const MAX_AT_ONCE: usize = 1 << 20;

/// A guarantee, applied to the sessions of a history.
pub(super) struct Applied<'s> {
    sessions: &'s Sessions,
    guarantee: Guarantee,
    /// Operations that precede a write in its session, whose effect readers of the write must observe.
    before: Option<ByKey>,
}

impl<'s> Applied<'s> {
    pub(super) fn new(sessions: &'s Sessions, keys: usize, guarantee: Guarantee) -> Self {
        let before = match guarantee {
            Guarantee::MonotonicWrites => Some(ByKey::new(sessions, keys, |source| source == WRITE)),
            Guarantee::WritesFollowReads => Some(ByKey::new(sessions, keys, |source| source < INITIAL)),
            Guarantee::ReadYourWrites | Guarantee::MonotonicReads => None,
        };
        Applied { sessions, guarantee, before }
    }

    /// Splits the keys into parts with a limited number of constraints. No constraint joins two keys, so each part can be judged by
    /// itself.
    pub(super) fn parts(&self, keys: usize, max_constraints: usize) -> Vec<Range<u32>> {
        let mut reads = vec![0; keys];
        for node in self.sessions.nodes.iter().filter(|node| node.source != WRITE) {
            reads[node.key as usize] += 1;
        }
        let (mut parts, mut first, mut constraints) = (Vec::new(), 0, 0);
        for (key, reads) in (0..).zip(reads) {
            let of_key = reads * self.before.as_ref().map_or(0, |before| before.of(key).count());
            if constraints > 0 && constraints + of_key > max_constraints {
                parts.push(first..key);
                (first, constraints) = (key, 0);
            }
            constraints += of_key;
        }
        parts.push(first..keys as u32);
        parts
    }
}

/// The operations that imply a constraint; [`NONE`] if there are fewer than three.
pub(super) type Reason = [u32; 3];

pub(super) struct Constraints {
    guarantee: Guarantee,
    keys: Range<u32>,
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

/// How a search for cycles goes on.
pub(super) enum Next {
    Cycle,
    /// With the cycles of other keys.
    Key,
    Stop,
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
    /// Collects the constraints on `keys`. Time: the number of operations, and at most their reads × sessions.
    pub(super) fn new(applied: &Applied, keys: Range<u32>, with_reasons: bool) -> Self {
        let (sessions, before) = (applied.sessions, applied.before.as_ref());
        let mut constraints = Constraints {
            guarantee: applied.guarantee,
            keys,
            edges: Vec::new(),
            reasons: Vec::new(),
            with_reasons,
            stale_initial: Vec::new(),
            judged: 0,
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
                constraints.node(sessions, before, node, &mut state);
                for branch in branches.get(&node).into_iter().flatten() {
                    let mut state = state.clone();
                    for node in sessions.of(*branch as usize) {
                        constraints.node(sessions, before, node, &mut state);
                    }
                }
            }
        }
        constraints
    }

    fn node(&mut self, sessions: &Sessions, before: Option<&ByKey>, at: u32, state: &mut SessionState) {
        let node = &sessions.nodes[at as usize];
        if before.is_some() && node.source < INITIAL {
            state.see(sessions, node.source, at);
        }
        if !self.keys.contains(&node.key) {
            return;
        }
        if node.source == WRITE {
            self.write(at, node.key, state);
            state.wrote.insert(node.key, at);
            return;
        }
        self.read(at, node.key, node.source, state);
        if let Some(before) = before {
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
    /// such cycle and the operations that imply it. `visit` returns what to do next. Requires reasons.
    pub(super) fn each_cycle(
        &self,
        sessions: &Sessions,
        mut visit: impl FnMut(u32, &[Edge], Vec<u32>) -> Next,
    ) {
        let graph = self.graph(sessions);
        let component = graph.components();
        let inside = |edge: &&Edge| component[edge.from as usize] == component[edge.to as usize];
        let mut judged: Vec<&Edge> =
            self.edges.iter().filter(inside).filter(|edge| edge.via & 1 == 0).collect();
        judged.sort_unstable_by_key(|edge| (component[edge.from as usize], edge.via));
        let mut done: FastSet<u32> = FastSet::default();
        for edge in judged {
            let key = sessions.nodes[edge.from as usize].key;
            if done.contains(&key) {
                continue;
            }
            let part = component[edge.from as usize];
            let allowed = |node: u32| component[node as usize] == part;
            let Some(mut cycle) = graph.path(edge.to, edge.from, allowed, |via| 2 + (via & 1)) else {
                continue;
            };
            cycle.insert(0, *edge);
            let nodes = cycle.iter().flat_map(|edge| self.reasons[(edge.via >> 1) as usize]);
            let calls = nodes.filter(|node| *node != NONE).map(|node| sessions.nodes[node as usize].call);
            match visit(key, &cycle, calls.collect()) {
                Next::Cycle => {}
                Next::Key => drop(done.insert(key)),
                Next::Stop => return,
            }
        }
    }
}

/// Whether a guarantee and its premise contradict each other. For few operations.
pub(super) fn broken(sessions: &Sessions, keys: usize, guarantee: Guarantee) -> bool {
    let constraints = Constraints::new(&Applied::new(sessions, keys, guarantee), 0..keys as u32, true);
    if !constraints.stale_initial.is_empty() {
        return true;
    }
    let mut found = false;
    if constraints.cyclic(sessions) {
        constraints.each_cycle(sessions, |_, _, _| {
            found = true;
            Next::Stop
        });
    }
    found
}

/// Whether a guarantee is violated regardless of its premise. For few operations.
pub(super) fn broken_alone(sessions: &Sessions, keys: usize, guarantee: Guarantee) -> bool {
    let applied = Applied::new(sessions, keys, guarantee);
    let constraints = Constraints::new(&applied, 0..keys as u32, false).without_premise();
    !constraints.stale_initial.is_empty() || constraints.cyclic(sessions)
}

#[cfg(test)]
mod tests {
    use super::super::registers::{Accesses, arrange};
    use super::*;
    use crate::check::generate::{GeneratorConfig, generate};
    use crate::check::plain::CheckOptions;

    #[test]
    fn the_parts_together_have_all_constraints() {
        let calls = generate(&GeneratorConfig { keys: 8, ..GeneratorConfig::register(1000, 5, 7) });
        let accesses = Accesses::new(&calls, &CheckOptions::default()).unwrap();
        let (sessions, keys) = (arrange(&accesses.list, accesses.initial, &[]), calls.keys.len());
        for guarantee in [Guarantee::MonotonicWrites, Guarantee::WritesFollowReads] {
            let applied = Applied::new(&sessions, keys, guarantee);
            let collect = |max_constraints| {
                let parts = applied.parts(keys, max_constraints).into_iter();
                let parts: Vec<_> = parts.map(|part| Constraints::new(&applied, part, true)).collect();
                let reasons = crate::sorted(parts.iter().flat_map(|part| part.reasons.clone()));
                (parts.len(), parts.iter().map(|part| part.judged).sum::<u64>(), reasons)
            };
            let (whole, split) = (collect(MAX_AT_ONCE), collect(700));
            assert!(whole.0 == 1 && split.0 > 2 && whole.1 > 0, "{} parts", split.0);
            assert_eq!((whole.1, whole.2), (split.1, split.2));
        }
    }
}
