//! Detects the bad patterns of causal consistency: four, and a fifth for causal convergence.

use super::clocks::{
    ByKey, IN_ORDER, READ_FROM, causal_edges, causal_order, last_known, visit_in_causal_order,
};
use super::graph::{Edge, Graph};
use super::registers::{INITIAL, Sessions, WRITE};
use crate::history::hash::FastMap;

/// "Before" refers to the causal order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Pattern {
    /// A read of a value that nobody wrote.
    ThinAir,
    /// Operations that precede each other.
    CyclicCo,
    /// A read of the initial value after a write of the same key.
    WriteCoInitRead,
    /// A read of w after another write of the same key that w precedes.
    WriteCoRead,
    /// Writes that would have to be overwritten by each other.
    CyclicCf,
}

impl Pattern {
    pub(super) fn name(self) -> &'static str {
        match self {
            Pattern::ThinAir => "thin-air-read",
            Pattern::CyclicCo => "cyclic-co",
            Pattern::WriteCoInitRead => "write-co-init-read",
            Pattern::WriteCoRead => "write-co-read",
            Pattern::CyclicCf => "cyclic-cf",
        }
    }
}

/// What is asked of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Criterion {
    /// Causal consistency: any pattern but `CyclicCf`.
    Plain,
    /// Causal convergence: any pattern.
    Convergent,
}

#[derive(Clone, Debug)]
pub(super) struct PatternMatch {
    pub(super) pattern: Pattern,
    pub(super) key: u32,
    /// A superset of the proof.
    pub(super) calls: Vec<u32>,
    /// For the story: calls that each precede the next.
    pub(super) chain: Vec<u32>,
}

#[derive(Default)]
pub(super) struct PatternMatches {
    /// At most one per pattern and key.
    pub(super) found: Vec<PatternMatch>,
    /// Total number of reads in a pattern and of cyclic components.
    pub(super) total: u64,
    /// Whether the clocks would have needed more memory than allowed.
    pub(super) given_up: bool,
}

/// Maximum number of occurrences described in detail.
const MAX_DESCRIBED: usize = 8;

/// Whether any pattern occurs. For few operations.
pub(super) fn has_pattern(sessions: &Sessions, keys: usize, notion: Criterion) -> bool {
    if !sessions.thin_air.is_empty() {
        return true;
    }
    let base = causal_edges(sessions);
    let Ok(order) = causal_order(sessions, &base) else { return true };
    let Some(conflicts) = conflicts(sessions, keys, &order, usize::MAX) else { return true };
    !conflicts.stale_initial.is_empty()
        || match notion {
            Criterion::Plain => !overwritten(sessions, &order, &conflicts.edges, usize::MAX).is_empty(),
            Criterion::Convergent => {
                let all = [base, conflicts.edges].concat();
                Graph::new(sessions.nodes.len(), &all).topological_order().is_none()
            }
        }
}

/// Constraints implied by the causal order and the reads.
pub(super) struct Conflicts {
    /// `from` precedes the read `via`, which returned `to`, so `to` must be the later write. Contains only the last
    /// such write of each session, and only if `from` does not causally precede `to`.
    pub(super) edges: Vec<Edge>,
    /// (write, read): a read of the initial value after a write.
    pub(super) stale_initial: Vec<(u32, u32)>,
}

/// `None` if it needs more than `max_bytes`.
pub(super) fn conflicts(
    sessions: &Sessions,
    keys: usize,
    order: &[u32],
    max_bytes: usize,
) -> Option<Conflicts> {
    let by_key = ByKey::new(sessions, keys, |source| source == WRITE);
    let mut conflicts = Conflicts { edges: Vec::new(), stale_initial: Vec::new() };
    visit_in_causal_order(sessions, order, max_bytes, |at, clock, of_source| {
        let node = &sessions.nodes[at as usize];
        if node.source == WRITE {
            return;
        }
        for (session, writes) in by_key.of(node.key) {
            let known = clock[session as usize];
            if node.source == INITIAL {
                if let Some(write) = last_known(writes, known) {
                    conflicts.stale_initial.push((write, at));
                    return;
                }
            } else if known > of_source[session as usize]
                && let Some(write) = last_known(writes, known)
                && sessions.nodes[write as usize].at >= of_source[session as usize]
            {
                conflicts.edges.push(Edge { from: write, to: node.source, via: at });
            }
        }
    })?;
    Some(conflicts)
}

/// Time: operations × sessions.
pub(super) fn find_patterns(
    sessions: &Sessions,
    keys: usize,
    max_bytes: usize,
    notion: Criterion,
) -> PatternMatches {
    let mut outcome = PatternMatches::default();
    for (at, call) in sessions.thin_air.iter().enumerate() {
        if at < MAX_DESCRIBED / 2 {
            outcome.add(Pattern::ThinAir, NO_KEY, vec![*call], vec![*call]);
        } else {
            outcome.total += 1;
        }
    }
    let base = causal_edges(sessions);
    let order = match causal_order(sessions, &base) {
        Ok(order) => order,
        Err(graph) => {
            add_cycles(sessions, &graph, &graph, &mut outcome);
            return outcome;
        }
    };
    let Some(conflicts) = conflicts(sessions, keys, &order, max_bytes) else {
        outcome.given_up = true;
        return outcome;
    };
    let causal = Graph::new(sessions.nodes.len(), &base);
    for (write, read) in &conflicts.stale_initial {
        outcome.trace(sessions, &causal, Pattern::WriteCoInitRead, &[*write, *read]);
    }
    let edges = conflicts.edges;
    let mut all = base;
    all.extend_from_slice(&edges);
    let graph = Graph::new(sessions.nodes.len(), &all);
    if graph.topological_order().is_some() {
        return outcome;
    }
    let component = graph.components();
    let inside: Vec<Edge> = edges
        .into_iter()
        .filter(|edge| component[edge.from as usize] == component[edge.to as usize])
        .collect();
    let overwritten = overwritten(sessions, &order, &inside, max_bytes);
    let mut reads: Vec<u32> = Vec::new();
    for edge in &overwritten {
        if !reads.contains(&edge.via) {
            reads.push(edge.via);
            outcome.trace(sessions, &causal, Pattern::WriteCoRead, &[edge.to, edge.from, edge.via]);
        }
    }
    if notion == Criterion::Plain {
        return outcome;
    }
    // Look for cycles that do not involve those reads.
    reads.sort_unstable();
    all.retain(|edge| edge.via >= READ_FROM || reads.binary_search(&edge.via).is_err());
    let rest = Graph::new(sessions.nodes.len(), &all);
    if rest.topological_order().is_none() {
        add_cycles(sessions, &rest, &causal, &mut outcome);
    }
    outcome
}

const NO_KEY: u32 = u32::MAX;

impl PatternMatches {
    fn add(&mut self, pattern: Pattern, key: u32, calls: Vec<u32>, chain: Vec<u32>) {
        self.total += 1;
        if self.found.len() < MAX_DESCRIBED {
            self.found.push(PatternMatch { pattern, key, calls, chain });
        }
    }

    /// Adds an occurrence in which each of `stops` precedes the next, unless the key already has one.
    fn trace(&mut self, sessions: &Sessions, causal: &Graph, pattern: Pattern, stops: &[u32]) {
        let key = sessions.nodes[stops[0] as usize].key;
        let known = self.found.iter().any(|found| found.pattern == pattern && found.key == key);
        if known || self.found.len() >= MAX_DESCRIBED {
            self.total += 1;
            return;
        }
        let mut path = Vec::new();
        for pair in stops.windows(2) {
            path.extend(path_between(causal, pair[0], pair[1]));
        }
        let mut calls = calls_along(sessions, &path);
        let chain = calls.clone();
        calls.extend(stops.iter().map(|node| sessions.nodes[*node as usize].call));
        self.add(pattern, key, calls, chain);
    }
}

/// The path that shows why one node precedes another.
fn path_between(causal: &Graph, from: u32, to: u32) -> Vec<Edge> {
    // A missing path is a bug; the panic is caught and makes the verdict `unknown`.
    causal.path(from, to, |_| true, weight).expect("what comes before has a path")
}

/// Steps within a session do not add operations to the proof.
fn weight(via: u32) -> u32 {
    match via {
        IN_ORDER => 0,
        READ_FROM => 1,
        _ => 4,
    }
}

/// The calls at which a path enters or leaves a session, in its order.
fn calls_along(sessions: &Sessions, path: &[Edge]) -> Vec<u32> {
    let mut calls: Vec<u32> = Vec::new();
    let mut add = |node: u32| {
        let call = sessions.nodes[node as usize].call;
        if calls.last() != Some(&call) {
            calls.push(call);
        }
    };
    for (at, edge) in path.iter().enumerate() {
        let runs_on = at > 0 && path[at - 1].via == IN_ORDER && edge.via == IN_ORDER;
        if !runs_on {
            add(edge.from);
        }
        if !(edge.via == IN_ORDER && path.get(at + 1).is_some_and(|next| next.via == IN_ORDER)) {
            add(edge.to);
        }
    }
    calls
}

/// The conflicts in which the write that was read precedes the other one: w before w' before a read of w.
fn overwritten(sessions: &Sessions, order: &[u32], inside: &[Edge], max_bytes: usize) -> Vec<Edge> {
    let mut asked: FastMap<u32, Vec<usize>> = FastMap::default();
    for (at, edge) in inside.iter().enumerate() {
        asked.entry(edge.from).or_default().push(at);
    }
    let mut found = Vec::new();
    let visited = visit_in_causal_order(sessions, order, max_bytes, |at, clock, _| {
        for options in asked.get(&at).into_iter().flatten() {
            let read = &sessions.nodes[inside[*options].to as usize];
            if clock[read.session as usize] > read.at {
                found.push(inside[*options]);
            }
        }
    });
    // The same traversal fitted into memory before.
    debug_assert!(visited.is_some());
    found
}

/// Adds a short cycle for each cyclic component of `graph`. `causal` explains the edges.
fn add_cycles(sessions: &Sessions, graph: &Graph, causal: &Graph, outcome: &mut PatternMatches) {
    /// Maximum number of edges per component for which a cycle is searched.
    const MAX_TRIED: usize = 24;
    let component = graph.components();
    let mut candidates: FastMap<u32, Vec<Edge>> = FastMap::default();
    for from in 0..graph.len() as u32 {
        for (to, via) in graph.edges_from(from) {
            if component[from as usize] == component[*to as usize] && *via != IN_ORDER {
                candidates.entry(component[from as usize]).or_default().push(Edge {
                    from,
                    to: *to,
                    via: *via,
                });
            }
        }
    }
    let mut parts: Vec<(u32, Vec<Edge>)> = candidates.into_iter().collect();
    parts.sort_unstable_by_key(|(part, edges)| (edges.len(), *part));
    for (part, mut edges) in parts {
        if outcome.found.len() >= MAX_DESCRIBED {
            outcome.total += 1;
            continue;
        }
        edges.sort_unstable_by_key(|edge| (weight(edge.via), edge.from.abs_diff(edge.to)));
        let back = |edge: &Edge| {
            let inside = |node: u32| component[node as usize] == part;
            let mut cycle = graph.path(edge.to, edge.from, inside, weight)?;
            cycle.push(*edge);
            Some(cycle)
        };
        let cycles = edges.iter().take(MAX_TRIED).filter_map(back);
        let cost = |cycle: &Vec<Edge>| (cycle.iter().map(|edge| weight(edge.via)).sum::<u32>(), cycle.len());
        let Some(cycle) = cycles.min_by_key(cost) else { continue };
        let conflicts: Vec<Edge> = cycle.iter().copied().filter(|edge| edge.via < READ_FROM).collect();
        let mut calls = calls_along(sessions, &cycle);
        let chain = calls.clone();
        for conflict in &conflicts {
            calls.extend(calls_along(sessions, &path_between(causal, conflict.from, conflict.via)));
            calls.push(sessions.nodes[conflict.via as usize].call);
        }
        let (pattern, key) = match conflicts.first() {
            Some(conflict) => (Pattern::CyclicCf, sessions.nodes[conflict.to as usize].key),
            None => (Pattern::CyclicCo, NO_KEY),
        };
        outcome.add(pattern, key, calls, chain);
    }
}
