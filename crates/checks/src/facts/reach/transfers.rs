//! When nodes sent each other data of any content. Nodes are indices into the contract's list.

use histories::history::History;
use histories::history::sent::Piece;

/// Times in `messages.csv` are rounded, ns.
const ROUNDED_NS: u64 = 1_000;

/// By sender and receiver; `None` if some transfers may not be listed.
pub struct Transfers<'h>(Option<Vec<Vec<&'h [Piece]>>>);

impl<'h> Transfers<'h> {
    pub fn new(history: &'h History) -> Self {
        let nodes = &history.contract.nodes;
        let sent = history.sent.as_ref().filter(|_| history.bypasses.is_empty());
        let of = |from: &String| nodes.iter().map(|to| sent?.pieces(from, to)).collect::<Option<Vec<_>>>();
        Transfers(nodes.iter().map(of).collect())
    }

    /// Whether every transfer is listed.
    pub fn are_known(&self) -> bool {
        self.0.is_some()
    }

    /// When one node first sent another anything after `since_ns`, or may have.
    pub fn first_ns(&self, from: usize, to: usize, since_ns: u64) -> u64 {
        let Some(all) = &self.0 else { return since_ns };
        let pieces = all[from][to];
        let first = pieces.partition_point(|(sent_ns, _)| sent_ns.saturating_add(ROUNDED_NS) < since_ns);
        pieces.get(first).map_or(u64::MAX, |(sent_ns, _)| sent_ns.saturating_sub(ROUNDED_NS).max(since_ns))
    }

    /// Lower bounds, ns, on when `node` first sent anything after `since_ns`, and on when a reply can have arrived, directly
    /// or relayed. A link timestamps data before forwarding it.
    pub fn round_trip(&self, node: usize, since_ns: u64) -> [u64; 2] {
        let Some(all) = &self.0 else { return [since_ns; 2] };
        let others = (0..all.len()).filter(|other| *other != node);
        let mut told: Vec<(u64, usize)> = others.map(|to| (self.first_ns(node, to, since_ns), to)).collect();
        let sent_ns = told.iter().min().map_or(u64::MAX, |(sent_ns, _)| *sent_ns);
        let mut back_ns = u64::MAX;
        // Dijkstra's algorithm, with the earliest arrival as the distance.
        while let Some(next) = (0..told.len()).min_by_key(|at| told[*at]) {
            let (told_ns, from) = told.swap_remove(next);
            back_ns = back_ns.min(self.first_ns(from, node, told_ns));
            for (known_ns, to) in &mut told {
                *known_ns = self.first_ns(from, *to, told_ns).min(*known_ns);
            }
        }
        [sent_ns, back_ns]
    }
}
