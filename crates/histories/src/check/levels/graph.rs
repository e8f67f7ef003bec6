//! Directed graphs of operations: topological order, cycles and shortest paths.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::check::groups::Groups;
use crate::history::hash::FastMap;

/// `from` precedes `to`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Edge {
    pub(super) from: u32,
    pub(super) to: u32,
    /// The reason; its meaning depends on the check.
    pub(super) via: u32,
}

/// Adjacency lists of (to, via).
pub(super) struct Graph(Groups<(u32, u32)>);

impl Graph {
    pub(super) fn new(nodes: usize, edges: &[Edge]) -> Self {
        Graph(Groups::new(nodes, edges.iter().map(|edge| (edge.from, (edge.to, edge.via)))))
    }

    pub(super) fn len(&self) -> usize {
        self.0.count()
    }

    pub(super) fn edges_from(&self, node: u32) -> &[(u32, u32)] {
        self.0.get(node)
    }

    /// A topological order; `None` if there is a cycle. Linear.
    pub(super) fn topological_order(&self) -> Option<Vec<u32>> {
        let mut incoming = vec![0_u32; self.len()];
        for (to, _) in (0..self.len() as u32).flat_map(|node| self.edges_from(node)) {
            incoming[*to as usize] += 1;
        }
        let mut order: Vec<u32> =
            (0..self.len() as u32).filter(|node| incoming[*node as usize] == 0).collect();
        let mut done = 0;
        while done < order.len() {
            let node = order[done];
            done += 1;
            for (to, _) in self.edges_from(node) {
                incoming[*to as usize] -= 1;
                if incoming[*to as usize] == 0 {
                    order.push(*to);
                }
            }
        }
        (order.len() == self.len()).then_some(order)
    }

    /// The strongly connected component of each node. Linear.
    pub(super) fn components(&self) -> Vec<u32> {
        let (mut component, mut count) = (vec![0; self.len()], 0);
        let number = |members: &[u32]| {
            members.iter().for_each(|member| component[*member as usize] = count);
            count += 1;
        };
        self.0.components(0..self.len() as u32, |(to, _)| to, number);
        component
    }

    /// The lightest path through `allowed` nodes (Dijkstra 1959). Empty if `from` equals `to`.
    pub(super) fn path(
        &self,
        from: u32,
        to: u32,
        allowed: impl Fn(u32) -> bool,
        weight: impl Fn(u32) -> u32,
    ) -> Option<Vec<Edge>> {
        let mut reached: FastMap<u32, (u32, Edge)> = FastMap::default();
        let mut queue = BinaryHeap::from([Reverse((0_u32, from))]);
        reached.insert(from, (0, Edge { from, to: from, via: 0 }));
        while let Some(Reverse((so_far, node))) = queue.pop() {
            if node == to {
                break;
            }
            if reached.get(&node).is_some_and(|(best, _)| *best < so_far) {
                continue;
            }
            for (next, via) in self.edges_from(node) {
                let total = so_far + weight(*via);
                if allowed(*next) && reached.get(next).is_none_or(|(best, _)| total < *best) {
                    reached.insert(*next, (total, Edge { from: node, to: *next, via: *via }));
                    queue.push(Reverse((total, *next)));
                }
            }
        }
        let mut path = Vec::new();
        let mut at = to;
        while at != from {
            let (_, edge) = reached.get(&at)?;
            path.push(*edge);
            at = edge.from;
        }
        path.reverse();
        Some(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn graph(nodes: usize, edges: &[(u32, u32)]) -> Graph {
        let edges: Vec<Edge> = edges.iter().map(|(from, to)| Edge { from: *from, to: *to, via: 1 }).collect();
        Graph::new(nodes, &edges)
    }

    #[test]
    fn cycles_components_and_shortest_paths_are_found() {
        let acyclic = graph(4, &[(2, 1), (1, 0), (2, 3)]);
        let order = acyclic.topological_order().unwrap();
        let place = |node| order.iter().position(|found| *found == node).unwrap();
        assert!(place(2) < place(1) && place(1) < place(0) && place(2) < place(3));
        let cyclic = graph(6, &[(0, 1), (1, 2), (2, 0), (2, 3), (3, 4), (4, 3), (0, 2)]);
        assert!(cyclic.topological_order().is_none());
        let components = cyclic.components();
        assert!(components[0] == components[1] && components[1] == components[2]);
        assert!(
            components[3] == components[4]
                && components[2] != components[3]
                && components[5] != components[0]
        );
        let steps = |path: Vec<Edge>| path.iter().map(|edge| edge.to).collect::<Vec<_>>();
        assert_eq!(steps(cyclic.path(0, 3, |_| true, |via| via).unwrap()), [2, 3]);
        assert_eq!(steps(cyclic.path(0, 3, |node| node != 2, |via| via).unwrap_or_default()), [0; 0]);
        assert_eq!(cyclic.path(3, 0, |_| true, |via| via), None);
    }
}
