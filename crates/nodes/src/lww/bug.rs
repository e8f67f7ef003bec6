//! The bugs that the node can have. Each is one deviation from the correct node.

use clap::ValueEnum;

use crate::log::DiskBug;

/// A deviation from the correct node, to test whether the harness finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Bug {
    /// Equal timestamps: keeps whichever write came first
    NoTieBreak,
    /// Applies every replicated write, whatever its timestamp
    LastArrivalWins,
    /// The clock does not advance on receive: later writes get lower timestamps and vanish
    NoReceiveRule,
    /// The clock never advances
    NoTick,
    /// Reads and increments the clock in two steps: two writes at one node can get the same (ts, origin)
    RacyTick,
    /// Replication is tried once and failures are ignored
    FireAndForget,
    /// What a down node missed is dropped by its peers and never fetched by it
    NoCatchUp,
    /// Keeps nothing on disk though it promises to
    ForgetsOnCrash,
    /// Data survives a restart, the clock starts at 0 again
    ClockReset,
    /// Answers ok, applies the write 50-300 ms later
    AckBeforeApply,
    /// Reads come from a copy refreshed every 200 ms
    CachedReads,
    /// The outgoing queue holds 32 writes a peer and drops silently what does not fit
    BoundedQueue,
    /// Forwards a received write as its own
    RelabelsOrigin,
    /// Two keys share a slot
    KeyCollision,
    /// A missing key reads as 0
    NilDefault,
    /// Uses the machine's clock (ms, plus $NODE_CLOCK_SKEW_MS) as timestamp
    WallClock,
    /// Writes its log, but never syncs it: a kill loses nothing, a power loss everything
    NoFsync,
    /// Acknowledges a write first, and syncs it a moment later
    AckBeforeFsync,
    /// Saves its state by writing a new file and renaming it, without a sync in between
    RenameWithoutFsync,
    /// Does not compare checksums when it reads its log: a flipped bit becomes a value
    NoChecksum,
    /// One acknowledged write in a hundred is kept nowhere
    DropsFew,
    /// One write in a hundred is never sent to the others, and nobody compares stores
    SendsNotAll,
    /// One read in a hundred answers with what was there before
    OldAnswers,
}

impl Bug {
    /// What its log does wrong.
    pub(super) fn of_disk(self) -> Option<DiskBug> {
        Some(match self {
            Self::NoFsync => DiskBug::NoFsync,
            Self::AckBeforeFsync => DiskBug::AckBeforeFsync,
            Self::RenameWithoutFsync => DiskBug::RenameWithoutFsync,
            Self::NoChecksum => DiskBug::NoChecksum,
            _ => return None,
        })
    }
}
