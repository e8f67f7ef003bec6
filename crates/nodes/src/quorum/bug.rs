//! The bugs that the node can have. Each is one deviation from the correct node.

use clap::ValueEnum;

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
    /// One acknowledged write in a hundred is kept nowhere
    DropsFew,
    /// One strong read in a hundred answers with what was there before
    OldAnswers,
}

/// Such a bug affects one operation in this number.
pub const RARELY: u64 = 100;
