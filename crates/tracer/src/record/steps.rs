//! What a record consists of.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::{Change, Files, Id, Kind, Sector, Tree};

/// What a sync is of.
#[derive(Clone, Debug)]
pub enum Scope {
    /// A folder, or these bytes of a file with what it takes to read them: fdatasync, `O_DSYNC`, msync.
    Data(Id, Range<u64>),
    /// The same with all else that is known of the file: fsync, `O_SYNC`.
    Full(Id, Range<u64>),
    /// These bytes were written with `O_DIRECT`.
    Direct(Id, Range<u64>),
    All,
}

#[derive(Clone, Debug)]
pub enum Effect {
    Change(Change),
    /// It does not cover the `late` steps just before it, which came when its call had begun.
    Sync {
        scope: Scope,
        late: usize,
    },
    /// Its pages may be dropped.
    FailedSync(Scope),
    /// A call that fails without any effect.
    Failed,
    /// The next step writes less than the node has asked for.
    ShortWrite,
}

impl Effect {
    pub(crate) fn sync(scope: Scope) -> Self {
        Self::Sync { scope, late: 0 }
    }

    pub fn is_failure(&self) -> bool {
        matches!(self, Self::FailedSync(_) | Self::Failed | Self::ShortWrite)
    }
}

#[derive(Clone, Debug)]
pub struct Step {
    /// The name of the system call, or `store` for what was stored to a mapping.
    pub call: &'static str,
    /// As the node saw it at the time.
    pub path: PathBuf,
    /// The new path, of a rename.
    pub to: Option<PathBuf>,
    pub effect: Effect,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Moment {
    Sync,
    Rename,
    Truncation,
    /// The node is about to be asked to end.
    Stop,
    /// The end of the record.
    End,
}

/// A moment at which a crash is worth trying: just before a call takes effect.
#[derive(Clone, Debug)]
pub struct Point {
    pub moment: Moment,
    /// As in [`Step`]; both are empty unless a call is about to be made.
    pub call: &'static str,
    pub path: PathBuf,
    /// The number of steps before it.
    pub steps: usize,
    /// A time after these steps, and before the node could act on any other.
    pub at: Instant,
}

#[derive(Clone, Debug, Default)]
pub struct Recording {
    /// The files before the first step.
    pub initial: Tree,
    /// Those of them that were not given, as they were found.
    pub found: Files,
    pub steps: Vec<Step>,
    /// How many of the steps are those of an earlier process that was killed.
    pub inherited: usize,
    /// The last is the end.
    pub points: Vec<Point>,
    /// The limit at which it ended early, in words.
    pub limit: Option<String>,
}

impl Recording {
    /// About the memory that it takes, in bytes.
    pub fn weight(&self) -> u64 {
        let of_object =
            |(kind, _): &(Kind, _)| if let Kind::File(content) = kind { content.weight() } else { 0 };
        self.initial.objects.iter().map(of_object).chain(self.steps.iter().map(Step::weight)).sum()
    }
}

impl Step {
    pub(crate) fn weight(&self) -> u64 {
        let sectors =
            if let Effect::Change(Change::Write { sectors, .. }) = &self.effect { &sectors[..] } else { &[] };
        (size_of::<Self>() + sectors.iter().map(|it| size_of::<Sector>() + it.bytes.len()).sum::<usize>())
            as u64
    }
}

/// A way in which one call can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Failure {
    /// EIO.
    Sync,
    /// EIO.
    Write,
    /// Only a write that needs a new block can fail so. It is cut short at that block, and the rest gets ENOSPC.
    FullDisk,
    /// EIO.
    Rename,
    /// ENOSPC, for a new file, folder or link.
    Create,
}

/// Is asked for each way in which a call could fail, with the file, and says whether it does.
pub type Fails = Box<dyn FnMut(Failure, &Path) -> bool + Send>;

/// Is told of each point, and says whether the node is killed there.
pub type Kills = Box<dyn FnMut(&Point) -> bool + Send>;

/// How a record is made.
pub struct Taping {
    /// A path that leads to the node's root.
    pub root: PathBuf,
    /// The files with which the node starts. They must have been installed.
    pub files: Files,
    /// How long each sync waits, so that an acknowledgement which the node has sent just before can arrive.
    pub pause: Duration,
    pub fails: Fails,
    pub kills: Kills,
}
