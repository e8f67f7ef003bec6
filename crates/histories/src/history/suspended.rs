//! Periods in which the harness stood still: it was stopped by a signal or frozen by a scheduler, or its machine slept.
//!
//! Each is a line that is written when the harness runs again:
//!
//! ```json
//! {"process":"nemesis","type":"info","f":"suspended","value":{"ms":12003,"watched_ms":12055}}
//! ```

use serde::{Deserialize, Serialize};

/// The `f` of such a line.
pub const EVENT: &str = "suspended";

/// One such period. No link carried anything in it, no client asked, and no fault began or ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Suspension {
    /// How long it lasted.
    pub ms: u64,
    /// The length of the period that has it, in the time of the history. That does not pass while the machine sleeps.
    pub watched_ms: u64,
    /// The end of that period, in ns since the run began: the time of its line.
    #[serde(skip)]
    pub ended_ns: u64,
}

impl Suspension {
    /// One that has just ended.
    pub fn new(ms: u64, watched_ms: u64) -> Self {
        Self { ms, watched_ms, ended_ns: 0 }
    }

    /// The earliest time at which it may have begun, in ns since the run began.
    pub fn began_ns(&self) -> u64 {
        self.ended_ns.saturating_sub(self.watched_ms.saturating_mul(1_000_000))
    }
}
