//! The memory that judging a history takes: whether enough of it is left, and giving it back.

use std::time::{Duration, Instant};

use histories::history::recorder::HistorySize;
use loads::Replica;

/// A history that takes fewer bytes is judged whatever is left: the nodes may well use all memory, and give it back before that.
const SMALL_BYTES: u64 = 256 << 20;
/// What judging takes for the messages between nodes and for the page, which are both bounded, bytes.
const FIXED_BYTES: u64 = 256 << 20;
/// What it takes for each event, besides a multiple of what the event has in the file, bytes.
const EVENT_BYTES: u64 = 100;
const PAUSE: Duration = Duration::from_secs(1);

/// Tells when a load has to end, so that hours of it are not lost to a harness that runs out of memory while it judges them.
pub(crate) struct MemoryWatch {
    /// The bytes of memory for each byte of the file.
    factor: u64,
    looked: Option<Instant>,
    is_used_up: bool,
}

impl MemoryWatch {
    /// For a load whose nodes show what they hold in this way.
    pub fn new(replica: Replica) -> Self {
        // The values of other loads are lists and maps, which take more memory than their text.
        Self { factor: if replica == Replica::Values { 1 } else { 2 }, looked: None, is_used_up: false }
    }

    /// Returns the bytes of memory that are `left`, once, when a history of this `size` needs them all.
    pub fn poll(
        &mut self,
        size: impl FnOnce() -> HistorySize,
        left: impl FnOnce() -> Option<u64>,
    ) -> Option<u64> {
        if self.is_used_up || self.looked.is_some_and(|looked| looked.elapsed() < PAUSE) {
            return None;
        }
        self.looked = Some(Instant::now());
        let HistorySize { events, bytes } = size();
        let needed = events * EVENT_BYTES + bytes * self.factor;
        if needed < SMALL_BYTES {
            return None;
        }
        let left = left().filter(|left| *left <= FIXED_BYTES + needed);
        self.is_used_up = left.is_some();
        left
    }

    pub fn is_used_up(&self) -> bool {
        self.is_used_up
    }
}

/// Gives freed memory back to the system. The C library would keep what the snapshots of the nodes or the tables of one step have
/// taken, although the large tables of the next step cannot use it. From now on it maps each large table by itself, for the same reason.
pub fn release() {
    // SAFETY: mallopt(3) and malloc_trim(3) have no preconditions.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 1 << 20);
        libc::malloc_trim(0)
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    fn is_ended(replica: Replica, (events, bytes): (u64, u64), left: Option<u64>) -> bool {
        let mut watch = MemoryWatch::new(replica);
        let told = watch.poll(|| HistorySize { events, bytes }, || left);
        assert_eq!(watch.is_used_up(), told.is_some());
        told.is_some()
    }

    #[test]
    fn a_load_ends_before_it_needs_what_is_left_and_not_long_before() {
        // The sizes of real histories, and the peak memory of their runs: one of many events, and one of few long ones.
        for (replica, size, peak) in [
            (Replica::Values, (3_058_000, 531 * MB), 808 * MB),
            (Replica::Logs, (99_869, 1_043 * MB), 1_880 * MB),
        ] {
            assert!(is_ended(replica, size, Some(peak)), "{size:?}");
            assert!(!is_ended(replica, size, Some(peak * 3 / 2)), "{size:?}");
            assert!(!is_ended(replica, size, None), "{size:?}");
        }
    }

    #[test]
    fn a_short_history_is_judged_whatever_is_left() {
        assert!(!is_ended(Replica::Values, (500_000, 90 * MB), Some(0)));
    }
}
