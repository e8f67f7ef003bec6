//! The bugs that the node can have. Each is one deviation from the correct node.

use clap::ValueEnum;

/// A deviation from the correct node, to test whether the harness finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Bug {
    /// The leader answers a PUB when the message is in its own log, and replicates it with the next heartbeat
    AckBeforeCommit,
    /// Log entries count as on disk at once and are written 3 s later: a crash loses the log's tail (votes are synced)
    NoFsync,
    /// A restart forgets the last vote, and the term it was given in: the node may vote in that term again
    VoteTwice,
    /// Entries of an earlier term count as committed as soon as a later term has a leader; nobody counts who has them
    CommitsOldTerm,
    /// Only the last 100 ids are remembered: a message with an older id is published twice
    DedupEvicts,
    /// The leader alone remembers ids, those it took itself: after a failover a known id is published again
    DedupLocal,
    /// HISTORY on a follower also shows entries that are not committed
    DirtyHistory,
    /// A subscriber misses what reaches its node later than 300 ms after it was published, as while the node catches up
    SubscriberGap,
    /// A message may be applied before its predecessor in the topic, differently on each node
    ReordersTopic,
    /// Where a follower's log conflicts with the leader's, the first conflicting entry stays
    OffByOneTruncate,
    /// A vote compares only the last terms of two logs, not their lengths: a candidate without the last entries can win
    VotesForShorterLog,
    /// A new leader discards the entries that it does not know to be committed, although its predecessor may have acknowledged them
    DropsUncommitted,
    /// A new leader assumes that its followers have its whole log, so it commits entries that only it has
    MatchesOnElection,
    /// A follower replaces a conflicting entry only by one of a later term
    KeepsLaterTerm,
    /// A vote compares only the lengths of two logs: a deposed leader with many uncommitted entries can win
    VotesForLongerLog,
    /// A late answer to a pre-vote counts as a vote
    CountsPreVotes,
    /// A topic is sorted by the leaders' times of day: a message stamped by a clock that is behind goes before older ones
    OrdersByClock,
}
