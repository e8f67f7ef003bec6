//! What the checks share that compare the sequences of observers: the messages that clients sent, and the events that show them.

use crate::Violation;
use histories::history::{Delivery, History, Op, Outcome, Phase};

/// A message that clients asked nodes to send or to publish.
#[derive(Default)]
pub struct Message<'h> {
    /// The requests; more than one if a client retried after an unknown outcome.
    pub ops: Vec<&'h Op>,
}

impl<'h> Message<'h> {
    /// The requests that may have taken effect.
    pub fn taken(&self) -> impl Iterator<Item = &'h Op> + Clone {
        self.ops.iter().copied().filter(|op| op.outcome != Outcome::Fail)
    }

    /// When the message can first have been sent, ns; `None` if all requests failed.
    pub fn asked_ns(&self) -> Option<u64> {
        self.taken().map(|op| op.invoked_ns).min()
    }

    /// Whether it can have been sent by `ns`. One that is shown earlier comes from nowhere.
    pub fn is_asked_by(&self, ns: u64) -> bool {
        self.asked_ns().is_some_and(|asked_ns| asked_ns <= ns)
    }

    /// Whether it can have been sent, but only after `ns`.
    pub fn is_asked_after(&self, ns: u64) -> bool {
        self.asked_ns() > Some(ns)
    }

    /// The request that was acknowledged first.
    pub fn acked(&self) -> Option<&'h Op> {
        self.ops.iter().filter(|op| op.is_ok()).min_by_key(|op| op.returned_ns()).copied()
    }

    pub fn acked_ns(&self) -> Option<u64> {
        self.acked()?.returned_ns()
    }

    /// The request, if there was only one and it succeeded.
    pub fn sent(&self) -> Option<&'h Op> {
        self.acked().filter(|_| self.ops.len() == 1)
    }

    pub fn requests(&self) -> impl Iterator<Item = Event<'h>> {
        self.ops.iter().copied().map(Event::Op)
    }
}

/// A part of a proof.
#[derive(Clone, Copy)]
pub enum Event<'h> {
    Op(&'h Op),
    Delivery(&'h Delivery),
}

impl<'h> Event<'h> {
    pub fn op(self) -> Option<&'h Op> {
        if let Event::Op(op) = self { Some(op) } else { None }
    }

    pub fn index(self) -> u64 {
        match self {
            Event::Op(op) => op.index,
            Event::Delivery(delivery) => delivery.index,
        }
    }

    pub fn node(self) -> Option<&'h str> {
        match self {
            Event::Op(op) => op.node.as_deref(),
            Event::Delivery(delivery) => Some(&delivery.node),
        }
    }

    pub fn began_ns(self) -> u64 {
        match self {
            Event::Op(op) => op.invoked_ns,
            Event::Delivery(delivery) => delivery.time_ns,
        }
    }

    /// When an operation was completed, if it was, or a delivery came.
    pub fn shown_ns(self) -> u64 {
        self.op().and_then(Op::returned_ns).unwrap_or(self.began_ns())
    }

    /// By when it had certainly taken effect: see [`Op::end_ns`].
    pub fn end_ns(self) -> u64 {
        self.op().map_or(self.began_ns(), Op::end_ns)
    }
}

/// Whether the faults ended and the nodes had the full settle phase to catch up. Only then does a sequence lack its end for good.
pub fn is_settled(history: &History) -> bool {
    history.phase_began_ns(Phase::Settle).is_some()
        && (history.phase_began_ns(Phase::Done).is_some() || history.converged_ms.is_some())
        && history.unfinished().is_none()
}

/// The proof of a violation about `message`, with the faults from its first request or event until `to_ns`.
pub fn proof(history: &History, events: &[Event], message: Option<&Message>, to_ns: u64) -> Violation {
    let began = events.iter().map(|event| event.began_ns());
    let from_ns = began.chain(message.and_then(Message::asked_ns)).min().unwrap_or_default();
    Violation {
        ops: histories::sorted(events.iter().map(|event| event.index())),
        faults: history.faults_during(from_ns, to_ns),
        ..Violation::default()
    }
}
