//! Violations of the `log` check and their descriptions.

use super::anomaly::{LogAnomaly, LogViolation};
use super::facts::{Logs, Topic};
use super::unreplicated;
use crate::Violation;
use crate::findings::gone::gone_ns;
use crate::findings::messages::MessageFinding;
use crate::findings::text::at;
use histories::history::{Entry, Op, Outcome, Value};

impl MessageFinding<Logs<'_>> for LogViolation {
    fn kind(&self) -> &'static str {
        match self.anomaly {
            LogAnomaly::Lost { .. } => "lost-acknowledged",
            LogAnomaly::Unreplicated { .. } => "unreplicated",
            LogAnomaly::Duplicated { .. } => "duplicated",
            LogAnomaly::FromNowhere { .. } => "from-nowhere",
            LogAnomaly::Vanished { .. } => "vanished",
            LogAnomaly::Reordered { .. } | LogAnomaly::RealTime { .. } => "reordered",
            LogAnomaly::Gap { .. } => "gap",
            LogAnomaly::OneOffset { .. } | LogAnomaly::TwoOffsets { .. } => "two-offsets",
            LogAnomaly::Diverged { .. } => "diverged",
            LogAnomaly::Silent { .. } => "silent",
            LogAnomaly::SentTwice { .. } => "subscriber-duplicate",
            LogAnomaly::SentOutOfOrder { .. } => "subscriber-order",
            LogAnomaly::SentWithGap { .. } | LogAnomaly::NotSent { .. } => "subscriber-gap",
        }
    }

    fn about(&self, facts: &Logs) -> Vec<String> {
        let mut about = self.nodes(facts);
        about.push(facts.topics[self.topic].name.to_owned());
        about
    }

    fn message<'f>(&'f self, facts: &'f Logs) -> Option<&'f Value> {
        let sent = |event: u64| facts.history.delivery(event).map(|delivery| &delivery.entry.value);
        match &self.anomaly {
            LogAnomaly::Lost { op, .. } | LogAnomaly::Unreplicated { op } => {
                facts.history.op(*op).map(|op| &op.value)
            }
            LogAnomaly::Duplicated { value, .. }
            | LogAnomaly::FromNowhere { value, .. }
            | LogAnomaly::Vanished { value, .. }
            | LogAnomaly::TwoOffsets { value, .. }
            | LogAnomaly::SentTwice { value, .. }
            | LogAnomaly::Diverged { there: value, .. }
            | LogAnomaly::SentWithGap { missing: value, .. }
            | LogAnomaly::NotSent { missing: value, .. }
            | LogAnomaly::Reordered { pair: [_, value], .. }
            | LogAnomaly::Gap { pair: [_, value], .. }
            | LogAnomaly::RealTime { pair: [_, value], .. }
            | LogAnomaly::OneOffset { pair: [_, value], .. } => Some(value),
            LogAnomaly::SentOutOfOrder { deliveries, .. } => sent(deliveries[1]),
            LogAnomaly::Silent { .. } => None,
        }
    }

    fn severity(&self) -> u8 {
        match self.anomaly {
            LogAnomaly::Lost { .. } | LogAnomaly::Unreplicated { .. } => 0,
            LogAnomaly::Duplicated { .. } => 1,
            LogAnomaly::Diverged { .. } => 2,
            LogAnomaly::Vanished { .. } => 3,
            LogAnomaly::Reordered { .. } | LogAnomaly::RealTime { .. } => 4,
            LogAnomaly::SentTwice { .. }
            | LogAnomaly::SentOutOfOrder { .. }
            | LogAnomaly::SentWithGap { .. } => 5,
            LogAnomaly::NotSent { .. } => 6,
            LogAnomaly::Gap { .. } => 7,
            LogAnomaly::OneOffset { .. } | LogAnomaly::TwoOffsets { .. } => 8,
            LogAnomaly::FromNowhere { .. } => 9,
            LogAnomaly::Silent { .. } => 10,
        }
    }

    fn moment(&self, facts: &Logs) -> u64 {
        let when = |event: u64| shown_ns(facts, event).unwrap_or(0);
        match &self.anomaly {
            // The log that they are compared with was read at the end.
            LogAnomaly::Reordered { op, .. } | LogAnomaly::Gap { op, .. } => when(*op),
            LogAnomaly::SentOutOfOrder { deliveries, .. } | LogAnomaly::SentWithGap { deliveries, .. } => {
                when(deliveries[1])
            }
            LogAnomaly::NotSent { delivery: Some(delivery), .. } => when(*delivery),
            _ => self.events(facts).into_iter().map(when).max().unwrap_or_default(),
        }
    }

    fn to_violation(&self, facts: &Logs) -> Violation {
        let ops = self.events(facts);
        let began = |event: &u64| match facts.history.op(*event) {
            Some(op) => op.invoked_ns,
            None => facts.history.delivery(*event).map_or(u64::MAX, |delivery| delivery.time_ns),
        };
        let message = self.message(facts).and_then(|value| self.topic(facts).messages.get(value));
        let asked_ns = message.and_then(|message| message.asked_ns());
        let from_ns = ops.iter().map(began).chain(asked_ns).min().unwrap_or_default();
        let topic = facts.topics[self.topic].name;
        Violation {
            key: (!topic.is_empty()).then(|| topic.to_owned()),
            nodes: self.nodes(facts),
            cause: self.cause(facts),
            ops,
            faults: facts
                .history
                .faults_during(from_ns, self.first_seen_ns(facts).unwrap_or(self.moment(facts))),
            ..Violation::new(self.kind(), self.story(facts))
        }
    }
}

/// When an operation was answered or a delivery came, ns.
fn shown_ns(facts: &Logs, event: u64) -> Option<u64> {
    let of_op = facts.history.op(event).map(|op| op.returned_ns().unwrap_or(op.invoked_ns));
    of_op.or_else(|| Some(facts.history.delivery(event)?.time_ns))
}

impl LogViolation {
    pub fn topic<'f, 'h>(&self, facts: &'f Logs<'h>) -> &'f Topic<'h> {
        &facts.topics[self.topic]
    }

    /// When answers first showed a violation that the final logs prove, ns. Later faults have no part in it.
    fn first_seen_ns(&self, facts: &Logs) -> Option<u64> {
        let topic = self.topic(facts);
        let first = |fits: &dyn Fn(&[Entry]) -> bool| {
            topic.answers.iter().filter(|op| fits(op.shown_entries())).map(|op| op.end_ns()).min()
        };
        match &self.anomaly {
            LogAnomaly::Lost { op, .. } => gone_ns(facts.history, facts.history.op(*op)?),
            LogAnomaly::Vanished { value, .. } => {
                gone_ns(facts.history, topic.messages.get(value)?.taken().last()?)
            }
            LogAnomaly::Diverged { at, here: Some(here), there, .. } => {
                let shown =
                    |value: &Value| first(&|log| log.get(*at).is_some_and(|entry| entry.value == *value));
                Some(shown(here)?.max(shown(there)?))
            }
            LogAnomaly::RealTime { pair: [acked, later], .. } => first(&|log| {
                let mut rest = log.iter().skip_while(|entry| entry.value != *later);
                rest.any(|entry| entry.value == *acked)
            }),
            _ => None,
        }
    }

    /// The requests to publish `value`, which prove whether it can have been in the log.
    fn requests(&self, facts: &Logs, value: &Value) -> Vec<u64> {
        let message = self.topic(facts).messages.get(value);
        message.into_iter().flat_map(|message| message.ops.iter().map(|op| op.index)).collect()
    }

    pub fn events(&self, facts: &Logs) -> Vec<u64> {
        let events = match &self.anomaly {
            LogAnomaly::Lost { op, log } => vec![*op, *log],
            LogAnomaly::Unreplicated { op }
            | LogAnomaly::Duplicated { op, .. }
            | LogAnomaly::Silent { op } => vec![*op],
            LogAnomaly::FromNowhere { value, event } => [self.requests(facts, value), vec![*event]].concat(),
            LogAnomaly::Vanished { event, log, .. } => vec![*event, *log],
            LogAnomaly::Reordered { op, log, .. } | LogAnomaly::Gap { op, log, .. } => vec![*op, *log],
            LogAnomaly::RealTime { pair, log } => {
                let messages = &self.topic(facts).messages;
                let acked = messages.get(&pair[0]).and_then(|message| message.acked());
                let mut events = self.requests(facts, &pair[1]);
                events.extend(acked.map(|op| op.index));
                events.push(*log);
                events
            }
            LogAnomaly::OneOffset { events, .. } | LogAnomaly::TwoOffsets { events, .. } => events.to_vec(),
            LogAnomaly::Diverged { ops, .. } => ops.to_vec(),
            LogAnomaly::SentTwice { deliveries, .. } => deliveries.to_vec(),
            LogAnomaly::SentOutOfOrder { deliveries, log }
            | LogAnomaly::SentWithGap { deliveries, log, .. } => vec![deliveries[0], deliveries[1], *log],
            LogAnomaly::NotSent { missing, subscribe, delivery, log } => {
                let mut events = self.requests(facts, missing);
                events.extend([*subscribe, *log]);
                events.extend(*delivery);
                events
            }
        };
        histories::sorted(events)
    }

    /// The nodes at fault, as far as known.
    pub fn nodes(&self, facts: &Logs) -> Vec<String> {
        let node = |event: u64| -> Vec<String> {
            let of_op = facts.history.op(event).and_then(|op| op.node.as_deref());
            let of_delivery = facts.history.delivery(event).map(|delivery| &*delivery.node);
            of_op.or(of_delivery).map(str::to_owned).into_iter().collect()
        };
        match &self.anomaly {
            LogAnomaly::Lost { op, .. }
            | LogAnomaly::Unreplicated { op }
            | LogAnomaly::Duplicated { op, .. }
            | LogAnomaly::Silent { op }
            | LogAnomaly::Reordered { op, .. }
            | LogAnomaly::Gap { op, .. } => node(*op),
            LogAnomaly::FromNowhere { event, .. } | LogAnomaly::Vanished { event, .. } => node(*event),
            LogAnomaly::RealTime { log, .. } => node(*log),
            LogAnomaly::OneOffset { events, .. } | LogAnomaly::TwoOffsets { events, .. } => {
                let mut nodes = [node(events[0]), node(events[1])].concat();
                nodes.dedup();
                nodes
            }
            LogAnomaly::Diverged { node, .. } => vec![node.clone()],
            LogAnomaly::SentTwice { deliveries, .. }
            | LogAnomaly::SentOutOfOrder { deliveries, .. }
            | LogAnomaly::SentWithGap { deliveries, .. } => node(deliveries[1]),
            LogAnomaly::NotSent { subscribe, .. } => node(*subscribe),
        }
    }

    fn story(&self, facts: &Logs) -> String {
        let node = self.nodes(facts).join(" and ");
        let keeper = |log: u64| facts.history.op(log).and_then(|op| op.node.as_deref()).unwrap_or("?");
        let when = |event: u64| shown_ns(facts, event).map(at).unwrap_or_default();
        let did = |event: u64| if facts.history.op(event).is_some() { "showed" } else { "sent a subscriber" };
        match &self.anomaly {
            LogAnomaly::Lost { op, log } => {
                let value = facts.history.op(*op).map(|op| &op.value);
                let mut later = facts.history.uncommitted.range(*log..);
                let pending = later.any(|(_, values)| value.is_some_and(|value| values.contains(value)));
                let end = match pending {
                    true => "In the end no node shows it as committed",
                    false => "In the end it is in no node's log",
                };
                let value = value.map(Value::plain).unwrap_or_default();
                format!("{node} acknowledged {value} at {}. {end}.", when(*op))
            }
            LogAnomaly::Unreplicated { op } => {
                facts.history.op(*op).map(|op| unreplicated::story(facts.history, op)).unwrap_or_default()
            }
            LogAnomaly::Duplicated { value, op } => {
                format!("{node}'s log, as it showed it at {}, has {} twice.", when(*op), value.plain())
            }
            LogAnomaly::FromNowhere { value, event } => {
                let state = self.publish_state(facts, value);
                format!("{node} {} {} at {}, {state}.", did(*event), value.plain(), when(*event))
            }
            LogAnomaly::Vanished { value, event, .. } => format!(
                "{node} {} {} at {}, but in the end it is in no node's log: it was never committed, or was lost.",
                did(*event),
                value.plain(),
                when(*event)
            ),
            LogAnomaly::Reordered { pair, op, log } => format!(
                "At {} {node} showed {} before {}; in the end {}'s log has them the other way round.",
                when(*op),
                pair[0].plain(),
                pair[1].plain(),
                keeper(*log)
            ),
            LogAnomaly::Gap { pair, missing, op, log } => format!(
                "At {} {node} showed {} and {}, but not {}, which {}'s log has between them.",
                when(*op),
                pair[0].plain(),
                pair[1].plain(),
                missing.plain(),
                keeper(*log)
            ),
            LogAnomaly::RealTime { pair, .. } => {
                let messages = &self.topic(facts).messages;
                let acked_ns = messages.get(&pair[0]).and_then(|message| message.acked_ns());
                format!(
                    "{} had been acknowledged at {} when {} was first asked for, but it comes after it in {node}'s log.",
                    pair[0].plain(),
                    at(acked_ns.unwrap_or_default()),
                    pair[1].plain()
                )
            }
            LogAnomaly::OneOffset { offset, pair, events } => format!(
                "Offset {offset} was {} at {} and {} at {}.",
                pair[0].plain(),
                when(events[0]),
                pair[1].plain(),
                when(events[1])
            ),
            LogAnomaly::TwoOffsets { value, offsets, events } => format!(
                "{} had offset {} at {} and offset {} at {}.",
                value.plain(),
                offsets[0],
                when(events[0]),
                offsets[1],
                when(events[1])
            ),
            LogAnomaly::Diverged { node, at, here, there, ops } => {
                let here =
                    here.as_ref().map_or_else(|| "ends".to_owned(), |here| format!("has {}", here.plain()));
                format!(
                    "After the heal {node}'s log {here} at place {at}, where {}'s has {}.",
                    keeper(ops[1]),
                    there.plain()
                )
            }
            LogAnomaly::Silent { op } => {
                let error = facts.history.op(*op).and_then(|op| op.error()).unwrap_or("no answer came");
                format!("{node} never told its log after the heal: {error}.")
            }
            LogAnomaly::SentTwice { value, deliveries } => format!(
                "{node} sent a subscriber {} at {} and again at {}.",
                value.plain(),
                when(deliveries[0]),
                when(deliveries[1])
            ),
            LogAnomaly::SentOutOfOrder { deliveries, log } => {
                let [first, then] = deliveries.map(|index| self.delivered(facts, index));
                format!(
                    "{node} sent a subscriber {first} before {then}; {}'s log has them the other way round.",
                    keeper(*log)
                )
            }
            LogAnomaly::SentWithGap { missing, deliveries, log } => {
                let [first, then] = deliveries.map(|index| self.delivered(facts, index));
                format!(
                    "{node} sent a subscriber {first} and then {then} (at {}), but never {}, which {}'s log has between them.",
                    when(deliveries[1]),
                    missing.plain(),
                    keeper(*log)
                )
            }
            LogAnomaly::NotSent { missing, subscribe, delivery, log } => {
                let first = delivery.map(|index| self.delivered(facts, index));
                let instead =
                    first.map_or_else(String::new, |first| format!("; the first it was sent was {first}"));
                format!(
                    "{node} confirmed a subscription at {}. {} was published after that and is in {}'s log, but the subscriber was never sent it{instead}.",
                    when(*subscribe),
                    missing.plain(),
                    keeper(*log)
                )
            }
        }
    }

    fn delivered(&self, facts: &Logs, index: u64) -> String {
        facts.history.delivery(index).map(|delivery| delivery.entry.value.plain()).unwrap_or_default()
    }

    fn publish_state(&self, facts: &Logs, value: &Value) -> &'static str {
        match self.topic(facts).messages.get(value) {
            None => "which nobody ever published to this topic",
            Some(message) if message.ops.iter().all(|op: &&Op| op.outcome == Outcome::Fail) => {
                "though whoever was asked to publish it had said that it would not"
            }
            Some(_) => "before anybody was asked to publish it",
        }
    }
}
