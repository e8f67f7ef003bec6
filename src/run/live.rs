//! Judges the history while the load runs, so that a violation is told when it happens.

use std::fs::File;
use std::io::{BufReader, Read as _};
use std::path::Path;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::stage::Stage;
use crate::check::early::{self, Proved};
use crate::history::sent::SentWrites;
use crate::loads::RunRecord;

/// The shortest pause between two looks.
const PAUSE: Duration = Duration::from_millis(500);
/// A pause is at least so many times as long as the look before it, which keeps judging below a tenth of the time.
const PAUSE_FACTOR: u32 = 9;
/// Each look reads the whole history, and would need as much memory as the verdict in the end. A longer one waits for that.
const MOST_BYTES: u64 = 64 << 20;
/// The niceness of a thread that judges beside nodes (setpriority(2)).
const NICE: libc::c_int = 10;

/// Lets the nodes have the CPU before this thread and those that it starts.
pub fn yield_to_nodes() {
    // SAFETY: setpriority(2) takes no pointers. On Linux it affects only this thread, and elsewhere the whole process.
    #[cfg(target_os = "linux")]
    unsafe {
        libc::setpriority(libc::PRIO_PROCESS, 0, NICE)
    };
}

/// The first `length` bytes of the history at `path`, which is still being written.
///
/// # Errors
/// It cannot be read.
pub fn read_so_far(path: &Path, length: u64, sent: Option<SentWrites>) -> Result<RunRecord, String> {
    let file = File::open(path).map_err(|error| format!("{}: {error}", path.display()))?;
    RunRecord::read_from(BufReader::new(file.take(length)), path, sent).map_err(|error| error.to_string())
}

/// One look at a time, each on a thread of its own. Nobody waits for the last one.
pub(super) enum LiveJudge {
    Due(Instant),
    Looking(Instant, JoinHandle<Option<Proved>>),
    Done,
}

impl LiveJudge {
    pub fn new() -> Self {
        Self::Due(Instant::now() + PAUSE)
    }

    /// Begins a look if one is due. Returns the first violation, once.
    pub fn poll(&mut self, stage: &Stage<'_>) -> Option<Proved> {
        match std::mem::replace(self, Self::Done) {
            Self::Due(at) if Instant::now() >= at => *self = Self::look(stage),
            Self::Looking(began, thread) if thread.is_finished() => match thread.join() {
                Ok(None) => *self = Self::Due(Instant::now() + PAUSE.max(began.elapsed() * PAUSE_FACTOR)),
                // If it has broken down, the verdict in the end says why.
                found => return found.ok().flatten(),
            },
            unchanged => *self = unchanged,
        }
        None
    }

    fn look(stage: &Stage<'_>) -> Self {
        stage.shared.recorder.flush();
        let (length, path) = (stage.shared.recorder.written().bytes, stage.folder.history());
        if length > MOST_BYTES {
            return Self::Done;
        }
        let asked = stage.workload.checks.clone();
        let look = move || {
            yield_to_nodes();
            let asked = asked.iter().map(|(name, mode)| (name.as_str(), *mode));
            early::proved(asked, read_so_far(&path, length, None).ok()?)
        };
        let thread = std::thread::Builder::new().name("live judge".into()).spawn(look);
        thread.map_or(Self::Done, |thread| Self::Looking(Instant::now(), thread))
    }
}
