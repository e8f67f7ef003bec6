//! What the `log` check can find.

use super::facts::Topic;
use crate::sequences::Event;
use histories::history::{Delivery, Op, Value};

pub struct LogViolation<'h> {
    pub topic: &'h Topic<'h>,
    pub anomaly: LogAnomaly<'h>,
}

/// A message in an answer, or in a delivery to a subscriber.
#[derive(Clone, Copy)]
pub struct Seen<'h> {
    pub value: &'h Value,
    pub event: Event<'h>,
}

impl Seen<'_> {
    pub fn is_delivery(self) -> bool {
        self.event.op().is_none()
    }
}

/// What is wrong. "The log" is [`Topic::reference`]; a "sequence" is one answer, or the deliveries to one subscriber.
#[derive(Clone, Copy)]
pub enum LogAnomaly<'h> {
    /// No final log has this acknowledged `publish`.
    Lost { op: &'h Op, log: &'h Op },
    /// This `publish` was acknowledged before another node can have confirmed it.
    Unreplicated(&'h Op),
    /// A sequence has the message twice.
    Twice([Seen<'h>; 2]),
    /// Nobody can have published the message by then.
    FromNowhere(Seen<'h>),
    /// The message is not in the log.
    Vanished(Seen<'h>),
    /// A sequence has the messages in this order, the log in the opposite one.
    Reordered([Seen<'h>; 2]),
    /// A sequence has these two messages, but not one that the log has between them.
    Gap { pair: [Seen<'h>; 2], missing: &'h Value },
    /// The first message was acknowledged before the second was sent, but comes after it.
    RealTime([&'h Value; 2]),
    /// Two messages have the same offset.
    OneOffset { offset: u64, pair: [Seen<'h>; 2] },
    /// One message has two offsets.
    TwoOffsets { offsets: [u64; 2], pair: [Seen<'h>; 2] },
    /// A node's final answer differs from the log, first at index `at`.
    Diverged { op: &'h Op, log: &'h Op, at: usize, here: Option<&'h Value>, there: &'h Value },
    /// A node never returned its log after the faults ended.
    Silent(&'h Op),
    /// A subscriber never received a message sent after the subscription; `first` is the first one it received.
    NotSent { missing: &'h Value, subscribe: &'h Op, first: Option<&'h Delivery> },
}
