//! The bugs that the node can have. Each is one deviation from the correct node.

use clap::ValueEnum;

use crate::log::DiskBug;

/// A deviation from the correct node, to test whether the harness finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Bug {
    /// Always answers achievedQuorum = true, also where the time for the write ran out
    ClaimsQuorum,
    /// Counts its own copy of a write twice: W-1 replicas are enough
    CountsItselfTwice,
    /// A strong read asks R replicas and returns the first answer that is not null, usually its own, not the newest
    FirstAnswerWins,
    /// Replicas cannot tell old from new: what arrives last is kept, and what answers last is read
    NoVersions,
    /// The leader reads the last version, and raises it a moment later: two writes at once get the same one
    RacyVersion,
    /// consistency=strong answers from the local copy
    LocalStrongRead,
    /// consistency=read_your_writes answers from the local copy, whatever the session has written
    UnreadPending,
    /// The leader deletes its own copy and tells nobody: the others keep the value
    DeleteNotReplicated,
    /// Terms are not compared: a deposed leader's replication is accepted, and it never hears that it was deposed
    NoTermCheck,
    /// The lowest reachable id leads, without a majority: each side of a partition has a leader
    TwoLeaders,
    /// Compares its id with the peers' URLs, which sort first: nobody is ever the lowest, so nobody leads
    UrlSortsFirst,
    /// Acknowledges a write at once, and stores and replicates it 50-150 ms later
    AckThenReplicate,
    /// A deposed leader that hears from the new one replicates its whole outdated map as new writes
    OverwritesOnHeal,
    /// Needs all replicas for every write: with one of them down it refuses, though W could be met
    RefusesWithQuorum,
    /// Versions are counted per leader: a new leader begins at 1 again, below the replicas' versions
    VersionsBeginAnew,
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
    /// One strong read in a hundred answers with what was there before
    OldAnswers,
    /// A compare-and-set compares, and sets a moment later: two at once both win
    RacyCas,
    /// One acknowledged element in twenty is not put into its set or queue
    LosesElement,
    /// One read of a set or dequeue in twenty returns an element that nobody added
    InventsElement,
    /// One read of a set in twenty lists an element twice; one dequeue in twenty leaves its element in the queue
    RepeatsElement,
    /// One read of a set in twenty leaves out its oldest element
    HidesElement,
    /// One dequeue in twenty takes the newest element, not the oldest
    TakesNewest,
    /// One acknowledged increment in twenty is not counted
    LosesIncrement,
    /// One increment in twenty is counted twice
    CountsTwice,
    /// One read of a counter in twenty returns twice its value
    InflatesCount,
    /// A leader whose increment is not confirmed counts it in its own reads for ever, though the others drop it
    KeepsUnconfirmed,
    /// One request in twenty for a lock that is held is granted
    GrantsHeldLock,
    /// The resource that a lock guards accepts writes under any token
    IgnoresToken,
    /// One transfer in twenty is credited but not debited
    MakesMoney,
    /// One transfer in twenty is debited but not credited
    LosesMoney,
    /// Transfers do not look at the balance
    Overdraws,
    /// Each new leader counts ids from 1 again
    IdsBeginAnew,
    /// A commit checks only the keys that the transaction writes, whatever the isolation level
    SkipsReadCheck,
    /// One transaction in twenty that is aborted for a conflict keeps its writes
    KeepsAborted,
}

/// A bug of objects affects one operation in this many.
pub const SOMETIMES: u64 = 20;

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
