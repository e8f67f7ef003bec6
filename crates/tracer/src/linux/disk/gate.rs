//! Holds syncs back: for a while on a slow disk, or for good before a power loss.

use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use crate::linux::tracee::Tid;

type Matches = Box<dyn Fn(&Path) -> bool + Send>;
type Reached = Box<dyn FnOnce(PathBuf) + Send>;

/// Longer delays are cut to this, so that the sum with a time cannot overflow.
const MAX_DELAY: Duration = Duration::from_secs(365 * 24 * 3600);

/// A stall that begins at a certain sync.
struct Trap {
    id: u64,
    /// How many matching syncs may still pass.
    passing: u64,
    matches: Matches,
    reached: Reached,
}

/// `T` says what a sync will do.
pub(in crate::linux) struct Gate<T> {
    is_stalled: bool,
    /// Each counts for itself, and outlasts the power losses of the others.
    traps: Vec<Trap>,
    delay: Duration,
    /// In the order of their arrival, each with its time.
    held: Vec<(Tid, Instant, T)>,
}

impl<T> Gate<T> {
    pub(super) fn new() -> Self {
        Self { is_stalled: false, traps: Vec::new(), delay: Duration::ZERO, held: Vec::new() }
    }

    pub(in crate::linux) fn stall(&mut self) {
        self.is_stalled = true;
    }

    pub(in crate::linux) fn stall_at(&mut self, id: u64, number: u64, matches: Matches, reached: Reached) {
        self.traps.push(Trap { id, passing: number.saturating_sub(1), matches, reached });
    }

    pub(in crate::linux) fn remove_trap(&mut self, id: u64) {
        self.traps.retain(|trap| trap.id != id);
    }

    pub(in crate::linux) fn release(&mut self) {
        self.is_stalled = false;
    }

    /// Holds also for the syncs that are waiting, so that a disk which is healed is fast at once.
    pub(super) fn set_delay(&mut self, delay: Duration) {
        self.delay = delay.min(MAX_DELAY);
    }

    /// Gives the sync back if it need not wait.
    pub(super) fn arrive(&mut self, tid: Tid, path: &Path, sync: T) -> Option<T> {
        for mut trap in std::mem::take(&mut self.traps) {
            let matches = (trap.matches)(path);
            if !matches || trap.passing > 0 {
                trap.passing -= u64::from(matches);
                self.traps.push(trap);
            } else {
                self.is_stalled = true;
                let path = path.to_owned();
                // The callback may give orders to the tracer, which this thread must be free to carry out.
                thread::spawn(move || (trap.reached)(path));
            }
        }
        if !self.is_stalled && self.delay.is_zero() {
            return Some(sync);
        }
        self.held.push((tid, Instant::now(), sync));
        None
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.held.first().filter(|_| !self.is_stalled).map(|(_, arrival, _)| *arrival + self.delay)
    }

    /// A sync that has waited long enough.
    pub(super) fn pop_due(&mut self) -> Option<(Tid, T)> {
        self.next_due().filter(|due| *due <= Instant::now())?;
        let (tid, _, sync) = self.held.remove(0);
        Some((tid, sync))
    }

    /// The thread has ended, and its sync never takes effect.
    pub(super) fn leave(&mut self, tid: Tid) {
        self.held.retain(|(held, ..)| *held != tid);
    }
}
