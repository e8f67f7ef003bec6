//! A graph of what must come before what, and its shortest cycle.
//!
//! Under snapshot isolation a transaction is two vertices, its beginning and its commit. ww and wr lead from a commit to a
//! beginning, and rw from a beginning to a commit, so no rw can follow another: the graph's cycles are exactly those that
//! the level forbids (Cerone and Gotsman 2016). Under all other rules the two are one vertex.
//!
//! A *junction* is a further vertex that joins many transactions to many others with few edges.

use std::cmp::Reverse;
use std::collections::VecDeque;

use super::level::Rules;
use crate::check::groups::{Groups, NONE};

/// Once a cycle is found, so many more edges are followed in search of a shorter one.
const MAX_EFFORT: usize = 20_000_000;

/// How transactions are numbered as vertices. Junctions come after them.
#[derive(Clone, Copy)]
pub(super) struct Shape {
    txns: u32,
    /// 1 if a transaction is two vertices, else 0.
    split: u32,
}

impl Shape {
    #[inline]
    pub(super) fn begin(self, txn: u32) -> u32 {
        txn << self.split
    }

    #[inline]
    pub(super) fn commit(self, txn: u32) -> u32 {
        self.begin(txn) + self.split
    }

    /// Whether this is an rw edge. Always false unless transactions are split into begin and commit vertices.
    pub(super) fn is_anti_dependency(self, from: u32, to: u32) -> bool {
        self.txn(from).is_some_and(|txn| from != self.commit(txn) && to != self.commit(txn))
    }

    /// `None` for a junction.
    #[inline]
    pub(super) fn txn(self, vertex: u32) -> Option<u32> {
        Some(vertex >> self.split).filter(|txn| *txn < self.txns)
    }
}

/// A graph while it is built. Edges from a transaction to itself are left out.
pub(super) struct Edges {
    pub(super) shape: Shape,
    vertices: u32,
    pairs: Vec<(u32, u32)>,
}

impl Edges {
    pub(super) fn new(txns: usize, rules: Rules) -> Self {
        let shape = Shape { txns: txns as u32, split: u32::from(rules.has_snapshots()) };
        let pairs = (0..shape.txns * shape.split).map(|txn| (shape.begin(txn), shape.commit(txn))).collect();
        Edges { shape, vertices: shape.begin(shape.txns), pairs }
    }

    /// One transaction committed before the other began.
    #[inline]
    pub(super) fn precedes(&mut self, one: u32, other: u32) {
        if one != other {
            self.pairs.push((self.shape.commit(one), self.shape.begin(other)));
        }
    }

    /// The reader began before the writer committed.
    #[inline]
    pub(super) fn misses(&mut self, reader: u32, writer: u32) {
        if reader != writer {
            self.pairs.push((self.shape.begin(reader), self.shape.commit(writer)));
        }
    }

    pub(super) fn junction(&mut self) -> u32 {
        self.vertices += 1;
        self.vertices - 1
    }

    /// An edge between vertices.
    #[inline]
    pub(super) fn join(&mut self, from: u32, to: u32) {
        self.pairs.push((from, to));
    }

    pub(super) fn finish(self) -> Graph {
        Graph { shape: self.shape, next: Groups::new(self.vertices as usize, self.pairs.iter().copied()) }
    }
}

pub(super) struct Graph {
    pub(super) shape: Shape,
    pub(super) next: Groups,
}

impl Graph {
    /// For each vertex on a cycle a number that names its strongly connected component, and [`NONE`] for the
    /// others. Empty if there is no cycle.
    fn components(&self) -> Vec<u32> {
        let (count, mut components) = (self.next.count(), Vec::new());
        let name = |members: &[u32]| {
            if members.len() > 1 {
                components.resize(count, NONE);
                members.iter().for_each(|member| components[*member as usize] = members[0]);
            }
        };
        // Most edges lead to later transactions, so a search that starts with the last stays shallow.
        self.next.components((0..count as u32).rev(), |to| to, name);
        components
    }

    /// The transactions of a cycle, in order; `None` if there is none. It is the shortest, unless there are too many to compare.
    pub(super) fn shortest_cycle(&self) -> Option<Vec<u32>> {
        let components = self.components();
        if components.is_empty() {
            return None;
        }
        let mut walk =
            Walk { graph: self, components, reached: vec![(NONE, 0, NONE); self.next.count()], effort: 0 };
        let mut best: Option<Vec<u32>> = None;
        for start in walk.starts() {
            let limit = best.as_ref().map_or(u32::MAX, |best| best.len() as u32);
            if limit <= 2 || best.is_some() && walk.effort > MAX_EFFORT {
                break;
            }
            best = walk.around(start, limit).or(best);
        }
        best
    }
}

/// Searches for cycles within components.
struct Walk<'a> {
    graph: &'a Graph,
    components: Vec<u32>,
    /// By vertex: the start from which it was last reached, over how many transactions, and the vertex before it.
    reached: Vec<(u32, u32, u32)>,
    effort: usize,
}

impl Walk<'_> {
    /// The beginnings that are on a cycle; each cycle has one. Those come first to which an edge leads from far ahead, since
    /// one such edge puts all transactions in between on long cycles.
    fn starts(&self) -> Vec<u32> {
        let Graph { shape, next } = self.graph;
        let cyclic = (0..next.count() as u32).filter(|vertex| self.components[*vertex as usize] != NONE);
        let mut leap = vec![0; shape.txns as usize];
        for (from, to) in cyclic.clone().flat_map(|from| next.get(from).iter().map(move |to| (from, *to))) {
            if let (Some(from), Some(to)) = (shape.txn(from), shape.txn(to)) {
                leap[to as usize] = from.saturating_sub(to).max(leap[to as usize]);
            }
        }
        let mut txns: Vec<u32> =
            cyclic.filter_map(|vertex| shape.txn(vertex).filter(|txn| shape.begin(*txn) == vertex)).collect();
        txns.sort_by_key(|txn| Reverse(leap[*txn as usize]));
        txns.into_iter().map(|txn| shape.begin(txn)).collect()
    }

    /// The shortest cycle through a beginning, if it has fewer than `limit` transactions.
    fn around(&mut self, start: u32, limit: u32) -> Option<Vec<u32>> {
        let graph = self.graph;
        let component = self.components[start as usize];
        self.reached[start as usize] = (start, 0, NONE);
        let mut queue = VecDeque::from([(start, 0_u32)]);
        while let Some((vertex, distance)) = queue.pop_front() {
            if distance + 1 >= limit {
                return None;
            }
            if distance > self.reached[vertex as usize].1 {
                continue;
            }
            self.effort += graph.next.get(vertex).len();
            for &next in graph.next.get(vertex) {
                if next == start {
                    return Some(self.path_to(vertex));
                }
                let is_step = graph.shape.txn(next).is_some_and(|txn| Some(txn) != graph.shape.txn(vertex));
                let further = distance + u32::from(is_step);
                let (from, known, _) = self.reached[next as usize];
                if self.components[next as usize] != component || from == start && known <= further {
                    continue;
                }
                self.reached[next as usize] = (start, further, vertex);
                if is_step { queue.push_back((next, further)) } else { queue.push_front((next, further)) }
            }
        }
        None
    }

    fn path_to(&self, end: u32) -> Vec<u32> {
        let before = |vertex: &u32| Some(self.reached[*vertex as usize].2).filter(|before| *before != NONE);
        let vertices = std::iter::successors(Some(end), before);
        let mut txns: Vec<u32> = vertices.filter_map(|vertex| self.graph.shape.txn(vertex)).collect();
        txns.dedup();
        txns.reverse();
        txns
    }
}
