//! The bugs that the node can have. Each is one deviation from the correct node.

use clap::ValueEnum;

/// A deviation from the correct node, to test whether the harness finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Bug {
    /// Delivers each message as soon as it arrives: nothing is ordered
    DeliverOnArrival,
    /// Messages with equal agreed timestamps are delivered in the order in which they arrived
    NoSenderTieBreak,
    /// Waits 300 ms for silent members, then goes on with the proposals it has, or without the message
    TimeoutFallback,
    /// Agrees on the smallest of the proposed timestamps instead of the largest
    MinProposal,
    /// A message that arrives again is delivered again
    DuplicatesOnRetry,
    /// An agreed timestamp is sent once: a process that misses it delivers nothing more
    NoRetransmit,
    /// Each line is sent by a task of its own, 0-40 ms later: a line may overtake the one before
    NotFifo,
    /// Holds a message back for earlier ones of its own sender only: a reply may come before what it answers
    NotCausal,
    /// Keeps every message after all have delivered it: its memory grows without bound
    NeverForgets,
}
