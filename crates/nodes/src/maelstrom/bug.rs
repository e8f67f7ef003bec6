//! The bugs that the node can have. Each is one deviation from the correct node.

use clap::ValueEnum;

/// A deviation from the correct node, to test whether the harness finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Bug {
    /// Echoes only the first word
    CutsEcho,
    /// Each node counts its ids from 1, without its name
    IdsWithoutNode,
    /// Gossips each element once, without waiting for an acknowledgement
    NoRetry,
    /// Lists the elements that it was given itself twice
    ListsTwice,
    /// Keeps additions as a set of amounts, so that equal ones count once
    MergesEqualAdds,
    /// Takes a negative amount for 0
    DropsDecrements,
    /// Answers requests that only read from its own copy, which may lag
    LocalReads,
    /// A poll begins after the offset that it names
    PollSkips,
    /// Keeps committed offsets to itself
    LocalCommits,
    /// Performs each request on its own copy, and tells nobody
    NeverReplicates,
    /// A transaction reads the state from before its own writes
    HidesOwnWrites,
}
