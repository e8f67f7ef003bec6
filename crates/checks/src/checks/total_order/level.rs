//! The orders that a broadcast can promise.

/// The order of a broadcast.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrderLevel {
    /// A process delivers the messages of each sender in the order in which it sent them.
    Fifo,
    /// And each message after all that its sender had delivered when it sent it.
    Causal,
    /// And all processes deliver all messages in one order.
    Total,
    /// All processes deliver all messages in the same, arbitrary order.
    Same,
    /// Each process delivers all messages in an order of its own: reliable broadcast.
    Any,
}

impl OrderLevel {
    pub(super) fn keeps_senders(self) -> bool {
        !matches!(self, OrderLevel::Same | OrderLevel::Any)
    }

    pub(super) fn keeps_causes(self) -> bool {
        matches!(self, OrderLevel::Causal | OrderLevel::Total)
    }

    pub(super) fn is_one(self) -> bool {
        matches!(self, OrderLevel::Total | OrderLevel::Same)
    }
}
