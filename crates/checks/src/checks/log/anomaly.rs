//! What the `log` check can find.

use histories::history::Value;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogViolation {
    pub topic: usize,
    pub anomaly: LogAnomaly,
}

/// What is wrong. Numbers are event indices; `log` is the final answer that defines the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogAnomaly {
    /// No final log has this acknowledged `publish`.
    Lost { op: u64, log: u64 },
    /// This `publish` was acknowledged before another node can have confirmed it.
    Unreplicated { op: u64 },
    /// An answer contains the message twice.
    Duplicated { value: Value, op: u64 },
    /// An answer or delivery contains a message that nobody can have published by then.
    FromNowhere { value: Value, event: u64 },
    /// An answer or delivery contains a message that is not in the log.
    Vanished { value: Value, event: u64, log: u64 },
    /// The answer has the messages in this order, the log in the opposite one.
    Reordered { pair: [Value; 2], op: u64, log: u64 },
    /// The answer has these two messages, but not one that the log has between them.
    Gap { pair: [Value; 2], missing: Value, op: u64, log: u64 },
    /// The first message was acknowledged before the second was sent, but comes after it.
    RealTime { pair: [Value; 2], log: u64 },
    /// Two messages have the same offset.
    OneOffset { offset: u64, pair: [Value; 2], events: [u64; 2] },
    /// One message has two offsets.
    TwoOffsets { value: Value, offsets: [u64; 2], events: [u64; 2] },
    /// A node's final answer differs from the log, first at index `at`.
    Diverged { node: String, at: usize, here: Option<Value>, there: Value, ops: [u64; 2] },
    /// A node never returned its log after the faults ended.
    Silent { op: u64 },
    /// A subscriber received a message twice.
    SentTwice { value: Value, deliveries: [u64; 2] },
    /// A subscriber received two messages in the wrong order.
    SentOutOfOrder { deliveries: [u64; 2], log: u64 },
    /// A subscriber received these two messages, but never one between them.
    SentWithGap { missing: Value, deliveries: [u64; 2], log: u64 },
    /// A subscriber never received a message sent after the subscription; `delivery` is the first one it received.
    NotSent { missing: Value, subscribe: u64, delivery: Option<u64>, log: u64 },
}
