//! The neighbours that `topology` suggests to each node. They are advice: every node can reach every other.

use serde_json::Value as Json;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Topology {
    /// Rows of ⌈√n⌉ nodes.
    #[default]
    Grid,
    Line,
    Total,
    /// Filled level by level, with up to 2, 2, 3 and 4 children a node.
    Tree,
    Tree2,
    Tree3,
    Tree4,
}

histories::named!(Topology {
    Grid = "grid",
    Line = "line",
    Total = "total",
    Tree = "tree",
    Tree2 = "tree2",
    Tree3 = "tree3",
    Tree4 = "tree4",
});

impl Topology {
    /// An object with the neighbours of each node.
    pub(super) fn of(self, nodes: &[String]) -> Json {
        let names = |at: usize| -> Json {
            self.neighbours(at, nodes.len()).into_iter().map(|other| nodes[other].as_str()).collect()
        };
        nodes.iter().enumerate().map(|(at, node)| (node.as_str(), names(at))).collect()
    }

    /// In Maelstrom's order.
    fn neighbours(self, at: usize, count: usize) -> Vec<usize> {
        let tree = |width: usize| {
            let parent = at.checked_sub(1).map(|before| before / width);
            [parent].into_iter().chain((1..=width).map(|child| Some(at * width + child))).collect()
        };
        let candidates: Vec<Option<usize>> = match self {
            Topology::Grid => {
                let side = (count - 1).isqrt() + 1;
                let (right, left) = (at % side + 1 < side, !at.is_multiple_of(side));
                vec![Some(at + side), at.checked_sub(side), right.then_some(at + 1), left.then(|| at - 1)]
            }
            Topology::Line => vec![at.checked_sub(1), Some(at + 1)],
            Topology::Total => (0..count).map(Some).collect(),
            Topology::Tree | Topology::Tree2 => tree(2),
            Topology::Tree3 => tree(3),
            Topology::Tree4 => tree(4),
        };
        candidates.into_iter().flatten().filter(|other| *other < count && *other != at).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn five_nodes_in_a_grid_have_rows_of_three() {
        let nodes = ["a", "b", "c", "d", "e"].map(str::to_owned);
        assert_eq!(
            Topology::Grid.of(&nodes).to_string(),
            r#"{"a":["d","b"],"b":["e","c","a"],"c":["b"],"d":["a","e"],"e":["b","d"]}"#
        );
        assert_eq!(Topology::Tree3.neighbours(1, 6), [0, 4, 5]);
    }

    #[test]
    fn every_topology_is_connected_and_goes_both_ways() {
        for topology in Topology::NAMES.into_iter().filter_map(Topology::from_name) {
            for count in 1..30 {
                let near = |at| topology.neighbours(at, count);
                assert!((0..count).all(|at| near(at).into_iter().all(|other| near(other).contains(&at))));
                assert!(
                    (1..count).all(|at| near(at).into_iter().any(|other| other < at)),
                    "{topology} {count}"
                );
            }
        }
    }
}
