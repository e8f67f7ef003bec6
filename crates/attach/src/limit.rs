//! Time limit, interruption and progress reporting of an attempt.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use run::interrupt::Interrupt;

/// The attempt's current activity, for display.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<Mutex<String>>);

impl Progress {
    pub(super) fn tell(&self, what: String) {
        *self.0.lock() = what;
    }

    pub fn now(&self) -> String {
        self.0.lock().clone()
    }
}

/// The time budget for an attempt's requests, from when the nodes are up.
pub(super) struct Limit {
    pub(super) within: Duration,
    pub(super) interrupt: Interrupt,
    pub(super) progress: Progress,
    /// How many requests were sent.
    pub(super) asked: Cell<u32>,
    pub(super) began: Option<Instant>,
    /// Whether something was skipped because time ran out.
    pub(super) is_over: Cell<bool>,
}

impl Limit {
    pub(super) fn new(within: Duration, interrupt: Interrupt, progress: Progress) -> Self {
        Self { within, interrupt, progress, asked: Cell::default(), began: None, is_over: Cell::default() }
    }
}
