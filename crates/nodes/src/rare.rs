//! When a rare bug strikes. It goes by count and not by chance, so that a rubric always gives the bug the same points.

use std::sync::atomic::{AtomicU64, Ordering};

/// A rare bug affects one operation in this many.
const ONE_IN: u64 = 100;

/// Counts the operations that a node's bug could affect.
#[derive(Debug, Default)]
pub struct Rarely(AtomicU64);

impl Rarely {
    pub fn is_due(&self) -> bool {
        self.0.fetch_add(1, Ordering::Relaxed) % ONE_IN == ONE_IN - 1
    }
}
