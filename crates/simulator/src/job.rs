//! What the simulator is asked, and what it answers.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// What to simulate. Times are nanoseconds of the simulated monotonic clock.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Job {
    pub argv: Vec<String>,
    /// The whole environment.
    pub env: BTreeMap<String, String>,
    pub cwd: PathBuf,
    pub umask: u32,
    pub seed: u64,
    /// How far the wall clock is ahead of the monotonic one: whole seconds.
    pub epoch: u64,
    /// Gets [`SCHEDULE`] and [`OUTPUT`]. Programs see it at `place`, so that its name cannot change what they do.
    pub folder: PathBuf,
    /// A name in a folder that exists, and whose content is hidden.
    pub place: PathBuf,
    /// Whether `folder` is removed in the end, also if the caller is killed.
    pub is_scratch: bool,
    /// The [`SCHEDULE`] of an earlier execution, which this one must follow.
    pub expected: Option<PathBuf>,
    pub stop_at: Option<u64>,
    /// The bytes that all processes together may use. Nothing inside can stop a thread that allocates and never waits.
    pub most_memory: Option<u64>,
    /// The environment variable that says to which node a process belongs.
    pub label: String,
}

impl Job {
    /// Where the monotonic clock begins. Programs subtract from it, so that is not zero.
    pub const BOOTED_FOR_S: u64 = 1000;
}

/// A file with one byte for each step, from the hash of all steps up to it.
pub const SCHEDULE: &str = "schedule.bin";
/// A file with what the first program has printed.
pub const OUTPUT: &str = "simulation.log";

#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    pub ending: Ending,
    pub now: u64,
    pub steps: u64,
    /// Of the time, the thread and the call of all steps.
    pub hash: u64,
    /// The paths that programs have tried to execute or to read.
    pub inputs: BTreeSet<String>,
    /// Those of them that programs have written too.
    pub written: BTreeSet<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Ending {
    /// The first program has ended.
    Exited,
    /// At `stop_at`. The processes with a label are stopped, and no longer traced.
    Stopped,
    /// The call and the process of a step that was not expected.
    Diverged(String),
    /// Says what cannot be simulated.
    Refused(String),
}

pub(crate) fn tell(report: io::Result<Report>) -> io::Result<()> {
    use io::Write as _;
    writeln!(io::stdout(), "{}", serde_json::to_string(&report.map_err(|error| error.to_string()))?)
}
