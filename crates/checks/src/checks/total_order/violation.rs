//! Violations of the `total-order` check and their descriptions.

use super::facts::{Broadcasts, MessageId, ProcessId};
use crate::Violation;
use crate::findings::diagram::{DiagramEvent, space_time};
use crate::findings::messages::MessageFinding;
use crate::findings::text::{at, times};
use crate::sequences::{Event, proof};
use histories::history::{Delivery, Value};

#[derive(Clone, Copy)]
pub enum OrderViolation<'h> {
    /// A message was delivered that nobody sent.
    Unknown(&'h Delivery),
    /// A message was delivered that certainly had not been sent yet.
    Early { message: MessageId, delivery: &'h Delivery },
    /// A process delivered a message twice.
    Repeated([&'h Delivery; 2]),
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
    Causal { cause: MessageId, then: MessageId, sender: &'h Delivery, process: ProcessId },
}

impl MessageFinding<Broadcasts<'_>> for OrderViolation<'_> {
    fn kind(&self) -> &'static str {
        self.rank().1
    }

    fn severity(&self) -> u8 {
        self.rank().0
    }

    fn moment(&self, facts: &Broadcasts) -> u64 {
        self.events(facts).into_iter().map(Event::began_ns).max().unwrap_or_default()
    }

    fn about(&self, facts: &Broadcasts) -> Vec<String> {
        self.nodes(facts)
    }

    fn message<'f>(&'f self, facts: &'f Broadcasts) -> Option<&'f Value> {
        match *self {
            Self::Unknown(delivery) | Self::Repeated([delivery, _]) => Some(&delivery.entry.value),
            Self::Early { message: id, .. }
            | Self::Missing { message: id, .. }
            | Self::OwnMissing { message: id, .. }
            | Self::Gap { missing: id, .. }
            | Self::Order { then: id, .. }
            | Self::Fifo { then: id, .. }
            | Self::Causal { then: id, .. } => Some(facts.value(id)),
        }
    }

    fn to_violation(&self, facts: &Broadcasts) -> Violation {
        let events = self.events(facts);
        let message =
            facts.messages.iter().find(|message| Some(&message.ops[0].value) == self.message(facts));
        // A missing message may have been lost under any later fault.
        let to_ns = match self {
            Self::Missing { .. } | Self::OwnMissing { .. } => u64::MAX,
            _ => self.moment(facts),
        };
        let drawn: Vec<DiagramEvent> = events.iter().copied().map(drawn).collect();
        Violation {
            kind: self.kind(),
            nodes: self.nodes(facts),
            story: self.story(facts),
            cause: self.cause(facts),
            diagram: (drawn.len() > 1).then(|| space_time(&[], &drawn).into()),
            ..proof(facts.history, &events, message, to_ns)
        }
    }
}

fn drawn(event: Event) -> DiagramEvent {
    let label = match event {
        Event::Op(op) => format!("sent {}", op.value.plain()),
        Event::Delivery(delivery) => format!("got {}", delivery.entry.value.plain()),
    };
    DiagramEvent { place: event.node().unwrap_or("?").to_owned(), at: event.began_ns(), label }
}

impl<'h> OrderViolation<'h> {
    /// Its severity and its kind.
    fn rank(&self) -> (u8, &'static str) {
        match self {
            Self::Unknown(_) | Self::Early { .. } => (0, "from-nowhere"),
            Self::Repeated(_) => (1, "duplicate"),
            Self::Order { .. } => (2, "order"),
            Self::Fifo { .. } => (3, "not-fifo"),
            Self::Causal { .. } => (4, "not-causal"),
            Self::Gap { .. } => (5, "gap"),
            Self::Missing { .. } => (6, "missing"),
            Self::OwnMissing { .. } => (7, "own-message-missing"),
        }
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

    /// The nodes at fault.
    fn nodes(&self, facts: &Broadcasts) -> Vec<String> {
        let node = |process: ProcessId| facts.sequences[process].node.to_owned();
        match *self {
            Self::Unknown(delivery) | Self::Early { delivery, .. } | Self::Repeated([_, delivery]) => {
                vec![delivery.node.to_string()]
            }
            Self::Order { here, there, .. } => vec![node(here), node(there)],
            Self::Gap { lacks, .. } | Self::Missing { lacks, .. } => vec![node(lacks)],
            Self::OwnMissing { process, .. } | Self::Fifo { process, .. } | Self::Causal { process, .. } => {
                vec![node(process)]
            }
        }
    }

    /// Its proof: the requests to send some messages, and deliveries.
    fn events(&self, facts: &Broadcasts<'h>) -> Vec<Event<'h>> {
        let got = |process, id| facts.delivery_of(process, id);
        let (sent, deliveries): (&[MessageId], &[_]) = match *self {
            Self::Unknown(delivery) => (&[], &[Some(delivery)]),
            Self::Early { message, delivery } => (&[message], &[Some(delivery)]),
            Self::Repeated(deliveries) => (&[], &deliveries.map(Some)),
            Self::Order { first, then, here, there } => {
                (&[], &[got(here, first), got(here, then), got(there, then), got(there, first)])
            }
            Self::Gap { missing, later, had, lacks } => {
                (&[], &[got(had, missing), got(had, later), got(lacks, later)])
            }
            Self::Missing { message, had, .. } => (&[], &[got(had, message)]),
            Self::OwnMissing { message, .. } => (&[message], &[]),
            Self::Fifo { first, then, process } => {
                (&[first, then], &[got(process, then), got(process, first)])
            }
            Self::Causal { cause, then, sender, process } => {
                (&[then], &[Some(sender), got(process, then), got(process, cause)])
            }
        };
        let requests = sent.iter().flat_map(|id| facts.messages[*id].requests());
        requests.chain(deliveries.iter().flatten().copied().map(Event::Delivery)).collect()
    }

    fn story(&self, facts: &Broadcasts) -> String {
        let name = |id: MessageId| facts.name(id);
        let sender = |id: MessageId| facts.sender(id).unwrap_or("?");
        let node = |process: ProcessId| match &facts.sequences[process] {
            sequence if sequence.life == 0 => sequence.node.to_owned(),
            sequence => format!("{} (started again {}×)", sequence.node, sequence.life),
        };
        let when = |process, id| {
            facts.delivery_of(process, id).map_or_else(String::new, |delivery| at(delivery.time_ns))
        };
        match *self {
            Self::Unknown(Delivery { node, entry, time_ns, .. }) => {
                format!(
                    "{node} delivered {} at {}, which nobody ever sent.",
                    entry.value.plain(),
                    at(*time_ns)
                )
            }
            Self::Early { message, delivery } => {
                let delivered = format!("{} delivered {}", delivery.node, name(message));
                match facts.messages[message].asked_ns() {
                    Some(ns) => format!("{delivered} before anybody was asked to send it ({}).", at(ns)),
                    None => format!(
                        "{delivered}, though the node that was to send it had said that it would not."
                    ),
                }
            }
            Self::Repeated([first, again]) => {
                let [before, later] = times([first.time_ns, again.time_ns]);
                format!(
                    "{} delivered {} at {before} and again at {later}.",
                    again.node,
                    first.entry.value.plain()
                )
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
