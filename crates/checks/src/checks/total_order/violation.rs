//! Violations of the `total-order` check and their descriptions.

use super::facts::{Broadcasts, MessageId, ProcessId};
use crate::Violation;
use crate::findings::diagram::{DiagramEvent, space_time};
use crate::findings::messages::MessageFinding;
use crate::findings::text::{at, times};
use histories::history::{Delivery, Op, Value};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OrderViolation {
    /// A message was delivered that nobody sent.
    Unknown { delivery: u64 },
    /// A message was delivered that certainly had not been sent yet.
    Early { message: MessageId, delivery: u64 },
    /// A process delivered a message twice.
    Repeated { first: u64, again: u64 },
    /// `here` delivered `first` before `then`, `there` in the opposite order.
    Order { first: MessageId, then: MessageId, here: ProcessId, there: ProcessId },
    /// `had` delivered `missing` before `later`; `lacks` delivered only `later`.
    Gap { missing: MessageId, later: MessageId, had: ProcessId, lacks: ProcessId },
    /// `had` delivered the message, `lacks` never did.
    Missing { message: MessageId, had: ProcessId, lacks: ProcessId },
    /// The process was asked to send the message, and no process ever delivered it.
    OwnMissing { message: MessageId, process: ProcessId },
    /// A sender sent `first` before `then`; the process delivered `then` first.
    Fifo { first: MessageId, then: MessageId, process: ProcessId },
    /// The sender of `then` had delivered `cause` (in delivery `sender`) before it sent `then`; the process delivered
    /// `then` first.
    Causal { cause: MessageId, then: MessageId, sender: u64, process: ProcessId },
}

impl MessageFinding<Broadcasts<'_>> for OrderViolation {
    fn kind(&self) -> &'static str {
        match self {
            Self::Unknown { .. } | Self::Early { .. } => "from-nowhere",
            Self::Repeated { .. } => "duplicate",
            Self::Order { .. } => "order",
            Self::Gap { .. } => "gap",
            Self::Missing { .. } => "missing",
            Self::OwnMissing { .. } => "own-message-missing",
            Self::Fifo { .. } => "not-fifo",
            Self::Causal { .. } => "not-causal",
        }
    }

    fn severity(&self) -> u8 {
        match self {
            Self::Unknown { .. } | Self::Early { .. } => 0,
            Self::Repeated { .. } => 1,
            Self::Order { .. } => 2,
            Self::Fifo { .. } => 3,
            Self::Causal { .. } => 4,
            Self::Gap { .. } => 5,
            Self::Missing { .. } => 6,
            Self::OwnMissing { .. } => 7,
        }
    }

    fn moment(&self, facts: &Broadcasts) -> u64 {
        self.events(facts).iter().map(|event| event.at).max().unwrap_or_default()
    }

    fn about(&self, facts: &Broadcasts) -> Vec<String> {
        self.nodes(facts)
    }

    fn message<'f>(&'f self, facts: &'f Broadcasts) -> Option<&'f Value> {
        match *self {
            Self::Unknown { delivery } | Self::Repeated { first: delivery, .. } => {
                facts.history.delivery(delivery).map(|delivery| &delivery.entry.value)
            }
            Self::Early { message: id, .. }
            | Self::Missing { message: id, .. }
            | Self::OwnMissing { message: id, .. }
            | Self::Gap { missing: id, .. }
            | Self::Order { then: id, .. }
            | Self::Fifo { then: id, .. }
            | Self::Causal { then: id, .. } => facts.messages[id].ops.first().map(|op| &op.value),
        }
    }

    fn to_violation(&self, facts: &Broadcasts) -> Violation {
        let events = self.events(facts);
        let mut ops: Vec<u64> = self.deliveries(facts).iter().map(|delivery| delivery.index).collect();
        ops.extend(self.sends(facts).iter().map(|op| op.index));
        let ops = histories::sorted(ops);
        let message =
            facts.messages.iter().find(|message| Some(&message.ops[0].value) == self.message(facts));
        let asked_ns = message.and_then(|message| message.asked_ns());
        let from_ns = events.iter().map(|event| event.at).chain(asked_ns).min().unwrap_or_default();
        // A missing message may have been lost under any later fault.
        let to_ns = match self {
            Self::Missing { .. } | Self::OwnMissing { .. } => u64::MAX,
            _ => events.iter().map(|event| event.at).max().unwrap_or_default(),
        };
        Violation {
            nodes: self.nodes(facts),
            cause: self.cause(facts),
            ops,
            faults: facts.history.faults_during(from_ns, to_ns),
            diagram: (events.len() > 1).then(|| space_time(&[], &events).into()),
            ..Violation::new(self.kind(), self.story(facts))
        }
    }
}

impl OrderViolation {
    /// Whether the proof is a missing delivery, not an observed one.
    pub fn is_absence(&self) -> bool {
        self.missed().is_some()
    }

    /// The process that lacks a message, and the message.
    pub fn missed(&self) -> Option<(ProcessId, MessageId)> {
        match *self {
            Self::Gap { lacks, missing: message, .. }
            | Self::Missing { lacks, message, .. }
            | Self::OwnMissing { process: lacks, message } => Some((lacks, message)),
            _ => None,
        }
    }

    /// Whether no process delivered the message, so the node may never have read it.
    pub fn is_of_nobody(&self) -> bool {
        matches!(self, Self::OwnMissing { .. })
    }

    fn nodes(&self, facts: &Broadcasts) -> Vec<String> {
        let node = |process: &ProcessId| facts.sequences[*process].node.to_owned();
        let of = |index: &u64| {
            facts.history.delivery(*index).map_or_else(String::new, |delivery| delivery.node.to_string())
        };
        match self {
            Self::Unknown { delivery } | Self::Early { delivery, .. } => vec![of(delivery)],
            Self::Repeated { again, .. } => vec![of(again)],
            Self::Order { here, there, .. } => vec![node(here), node(there)],
            // Only the node at fault.
            Self::Gap { lacks, .. } | Self::Missing { lacks, .. } => vec![node(lacks)],
            Self::OwnMissing { process, .. } | Self::Fifo { process, .. } | Self::Causal { process, .. } => {
                vec![node(process)]
            }
        }
    }

    fn deliveries<'h>(&self, facts: &Broadcasts<'h>) -> Vec<&'h Delivery> {
        let named = |index: u64| facts.history.delivery(index);
        let delivery_of = |process, id| facts.delivery_of(process, id);
        let all = match *self {
            Self::Unknown { delivery } | Self::Early { delivery, .. } => vec![named(delivery)],
            Self::Repeated { first, again } => vec![named(first), named(again)],
            Self::Order { first, then, here, there } => vec![
                delivery_of(here, first),
                delivery_of(here, then),
                delivery_of(there, then),
                delivery_of(there, first),
            ],
            Self::Gap { missing, later, had, lacks } => {
                vec![delivery_of(had, missing), delivery_of(had, later), delivery_of(lacks, later)]
            }
            Self::Missing { message, had, .. } => vec![delivery_of(had, message)],
            Self::OwnMissing { .. } => Vec::new(),
            Self::Fifo { first, then, process } => {
                vec![delivery_of(process, then), delivery_of(process, first)]
            }
            Self::Causal { cause, then, sender, process } => {
                vec![named(sender), delivery_of(process, then), delivery_of(process, cause)]
            }
        };
        all.into_iter().flatten().collect()
    }

    /// Send requests that are part of the proof.
    fn sends<'h>(&self, facts: &Broadcasts<'h>) -> Vec<&'h Op> {
        let messages = match *self {
            Self::Early { message, .. } | Self::OwnMissing { message, .. } => vec![message],
            Self::Fifo { first, then, .. } => vec![first, then],
            Self::Causal { then, .. } => vec![then],
            _ => Vec::new(),
        };
        messages.into_iter().flat_map(|id| facts.messages[id].ops.iter().copied()).collect()
    }

    fn events(&self, facts: &Broadcasts) -> Vec<DiagramEvent> {
        let delivery_of = self.deliveries(facts).into_iter().map(|delivery| DiagramEvent {
            place: delivery.node.to_string(),
            at: delivery.time_ns,
            label: format!("got {}", delivery.entry.value.plain()),
        });
        let sent = self.sends(facts).into_iter().map(|op| DiagramEvent {
            place: op.node.as_deref().unwrap_or("?").to_owned(),
            at: op.invoked_ns,
            label: format!("sent {}", op.value.plain()),
        });
        sent.chain(delivery_of).collect()
    }

    fn story(&self, facts: &Broadcasts) -> String {
        let name = |id: MessageId| facts.name(id);
        let sender = |id: MessageId| facts.messages[id].ops[0].node.as_deref().unwrap_or("?");
        let node = |process: ProcessId| match &facts.sequences[process] {
            sequence if sequence.life == 0 => sequence.node.to_owned(),
            sequence => format!("{} (started again {}×)", sequence.node, sequence.life),
        };
        let when = |process, id| {
            facts.delivery_of(process, id).map_or_else(String::new, |delivery| at(delivery.time_ns))
        };
        match *self {
            Self::Unknown { delivery } => {
                let delivery = facts.history.delivery(delivery);
                let (node, value, when) = delivery.map_or_else(Default::default, |delivery| {
                    (delivery.node.to_string(), delivery.entry.value.plain(), at(delivery.time_ns))
                });
                format!("{node} delivered {value} at {when}, which nobody ever sent.")
            }
            Self::Early { message, delivery } => {
                let delivered = facts.history.delivery(delivery);
                let node = delivered.map_or_else(String::new, |delivery| delivery.node.to_string());
                match facts.messages[message].asked_ns() {
                    Some(asked_ns) => format!(
                        "{node} delivered {} before anybody was asked to send it ({}).",
                        name(message),
                        at(asked_ns)
                    ),
                    None => format!(
                        "{node} delivered {}, though the node that was to send it had said that it would not.",
                        name(message)
                    ),
                }
            }
            Self::Repeated { first, again } => {
                let [before, later] = times(
                    [first, again]
                        .map(|index| facts.history.delivery(index).map_or(0, |delivery| delivery.time_ns)),
                );
                let node = self.nodes(facts).join("");
                let value = facts.history.delivery(first).map(|delivery| delivery.entry.value.plain());
                format!("{node} delivered {} at {before} and again at {later}.", value.unwrap_or_default())
            }
            Self::Order { first, then, here, there } => {
                let ([first, then], [here, there]) = ([first, then].map(name), [here, there].map(node));
                format!(
                    "{here} delivered {first} before {then}, but {there} delivered {then} before {first}."
                )
            }
            Self::Gap { missing, later, had, lacks } => {
                let when = when(lacks, later);
                let ([missing, later], [had, lacks]) = ([missing, later].map(name), [had, lacks].map(node));
                format!(
                    "{had} delivered {missing} and then {later}, but {lacks} delivered {later} (at {when}) without ever having delivered {missing}."
                )
            }
            Self::Missing { message, had, lacks } => format!(
                "{} delivered {} at {}; {} was there all along and never did.",
                node(had),
                name(message),
                when(had, message),
                node(lacks)
            ),
            Self::OwnMissing { message, process } => {
                let asked_ns = facts.messages[message].asked_ns().unwrap_or_default();
                let went_on = |op| facts.sequences[process].went_on_after(op);
                format!(
                    "{} was given {} to send at {}; nobody ever delivered it{}{}.",
                    node(process),
                    name(message),
                    at(asked_ns),
                    match facts.shows(process, message) {
                        true => format!(", not even {} itself", node(process)),
                        false => String::new(),
                    },
                    if facts.whole && facts.undisturbed_until_ns() == u64::MAX {
                        ", though everybody was there"
                    } else if facts.messages[message].sent().is_some_and(went_on) {
                        ", but it delivered what it was given later"
                    } else {
                        ""
                    }
                )
            }
            Self::Fifo { first, then, process } => {
                let (sender, node, when) = (sender(first), node(process), when(process, then));
                let [first, then] = [first, then].map(name);
                format!(
                    "{sender} sent {first} and after it {then}, but {node} delivered {then} (at {when}) before {first}."
                )
            }
            Self::Causal { cause, then, process, .. } => {
                let (sender, node, when) = (sender(then), node(process), when(process, then));
                let [cause, then] = [cause, then].map(name);
                format!(
                    "{sender} had delivered {cause} when it sent {then}, but {node} delivered {then} (at {when}) before {cause}."
                )
            }
        }
    }
}
