//! The history of a run that is still going on: reading it, and whether it can still be judged in the memory that is left.

use std::fs::File;
use std::io::{BufReader, Read as _};
use std::path::Path;
use std::time::{Duration, Instant};

use crate::history::recorder::HistorySize;
use crate::history::sent::SentWrites;
use crate::loads::RunRecord;
use crate::runner::allowance::memory_left;

/// A shorter history is judged whatever is left: the nodes may well use all memory, and give it back before that.
const LONG_EVENTS: u64 = 1_000_000;
/// What judging takes for the messages between nodes and for the page, which are both bounded, bytes.
const FIXED_BYTES: u64 = 256 << 20;
/// What it takes for each event, besides about as much as the event has in the file, bytes.
const EVENT_BYTES: u64 = 100;
const PAUSE: Duration = Duration::from_secs(1);

/// The first `length` bytes of the history at `path`, which is still being written.
///
/// # Errors
/// It cannot be read.
pub fn read_so_far(path: &Path, length: u64, sent: Option<SentWrites>) -> Result<RunRecord, String> {
    let file = File::open(path).map_err(|error| format!("{}: {error}", path.display()))?;
    RunRecord::read_from(BufReader::new(file.take(length)), path, sent).map_err(|error| error.to_string())
}

/// Tells when a load has to end, so that hours of it are not lost to a harness that runs out of memory while it judges them.
#[derive(Default)]
pub(super) struct MemoryWatch {
    looked: Option<Instant>,
}

impl MemoryWatch {
    /// The bytes of memory that are left, if a history of this `size` needs them all.
    pub fn is_needed(&mut self, size: impl FnOnce() -> HistorySize) -> Option<u64> {
        if self.looked.is_some_and(|looked| looked.elapsed() < PAUSE) {
            return None;
        }
        self.looked = Some(Instant::now());
        let needed = needed(size())?;
        memory_left().filter(|left| *left <= needed)
    }
}

/// The memory that judging may take, bytes; `None`: too little to end a run for.
fn needed(HistorySize { events, bytes }: HistorySize) -> Option<u64> {
    (events >= LONG_EVENTS).then(|| FIXED_BYTES + events * EVENT_BYTES + bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_history_that_outgrows_the_memory_ends_its_load() {
        let is_ended =
            |events, bytes| MemoryWatch::default().is_needed(|| HistorySize { events, bytes }).is_some();
        assert!(!is_ended(LONG_EVENTS - 1, 1 << 60));
        assert_eq!(is_ended(LONG_EVENTS, 1 << 60), cfg!(target_os = "linux"));
    }
}
