//! Notices a client program that does not ask the node that it is told to, although the workload has no `failover`.
//!
//! All nodes then seem to hold the same, because one of them answers for all.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};

/// A link counts bytes just after it has passed them on, so a single operation may seem to have had none.
const IN_A_ROW: u32 = 5;

#[derive(Debug)]
pub(super) struct Elsewhere {
    /// By node: how many operations in a row have succeeded without a byte on its link.
    unasked: Vec<AtomicU32>,
    /// By node: the bytes on its link when the last one succeeded.
    sent: Vec<AtomicU64>,
    found: OnceLock<usize>,
}

impl Elsewhere {
    pub fn new(nodes: usize) -> Self {
        let (unasked, sent) = (0..nodes).map(|_| (AtomicU32::new(0), AtomicU64::new(0))).unzip();
        Self { unasked, sent, found: OnceLock::new() }
    }

    /// An operation at the node with index `place` has succeeded. `sent`: the bytes on its link when it began, and now.
    pub fn succeeded(&self, place: usize, sent: [u64; 2]) {
        // The bytes of a client that waits for no confirmation are counted between its operations.
        if self.sent[place].swap(sent[1], Relaxed).min(sent[0]) < sent[1] {
            self.unasked[place].store(0, Relaxed);
        } else if self.found.get().is_none() && self.unasked[place].fetch_add(1, Relaxed) + 1 >= IN_A_ROW {
            self.found.get_or_init(|| place);
        }
    }

    /// The index of the first node for which the program has answered without asking it.
    pub fn found(&self) -> Option<usize> {
        self.found.get().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_several_operations_in_a_row_count() {
        let elsewhere = Elsewhere::new(2);
        (IN_A_ROW..100).for_each(|number| elsewhere.succeeded(0, [u64::from(number / IN_A_ROW); 2]));
        assert_eq!(elsewhere.found(), None);
        (0..IN_A_ROW).for_each(|_| elsewhere.succeeded(1, [0, 0]));
        assert_eq!(elsewhere.found(), Some(1));
    }
}
