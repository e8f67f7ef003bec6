//! Violations of the `log` check and their descriptions.

use super::anomaly::{LogAnomaly, LogViolation, Seen};
use super::facts::Logs;
use super::unreplicated;
use crate::Violation;
use crate::findings::gone::gone_ns;
use crate::findings::messages::MessageFinding;
use crate::findings::text::at;
use crate::sequences::{Event, proof};
use histories::history::{Entry, History, Value};

impl MessageFinding<Logs<'_>> for LogViolation<'_> {
    fn kind(&self) -> &'static str {
        self.rank().1
    }

    fn severity(&self) -> u8 {
        self.rank().0
    }

    fn about(&self, _: &Logs) -> Vec<String> {
        let mut about = self.nodes();
        about.push(self.topic.name.to_owned());
        about
    }

    fn message<'f>(&'f self, _: &'f Logs) -> Option<&'f Value> {
        match self.anomaly {
            LogAnomaly::Lost { op, .. } | LogAnomaly::Unreplicated(op) => Some(&op.value),
            LogAnomaly::Gap { pair: [_, next], missing } if next.is_delivery() => Some(missing),
            LogAnomaly::Twice([_, seen])
            | LogAnomaly::FromNowhere(seen)
            | LogAnomaly::Vanished(seen)
            | LogAnomaly::Reordered([_, seen])
            | LogAnomaly::Gap { pair: [_, seen], .. }
            | LogAnomaly::OneOffset { pair: [_, seen], .. }
            | LogAnomaly::TwoOffsets { pair: [_, seen], .. } => Some(seen.value),
            LogAnomaly::RealTime([_, value])
            | LogAnomaly::Diverged { there: value, .. }
            | LogAnomaly::NotSent { missing: value, .. } => Some(value),
            LogAnomaly::Silent(_) => None,
        }
    }

    fn moment(&self, _: &Logs) -> u64 {
        match self.anomaly {
            // The log that they are compared with was read at the end.
            LogAnomaly::Reordered([_, seen]) | LogAnomaly::Gap { pair: [_, seen], .. } => {
                seen.event.shown_ns()
            }
            LogAnomaly::NotSent { first: Some(first), .. } => first.time_ns,
            _ => self.events().into_iter().map(Event::shown_ns).max().unwrap_or_default(),
        }
    }

    fn to_violation(&self, facts: &Logs) -> Violation {
        let message = self.message(facts).map(|value| self.topic.message(value));
        let to_ns = self.first_seen_ns(facts.history).unwrap_or(self.moment(facts));
        Violation {
            kind: self.kind(),
            key: (!self.topic.name.is_empty()).then(|| self.topic.name.to_owned()),
            nodes: self.nodes(),
            story: self.story(facts.history),
            cause: self.cause(facts),
            ..proof(facts.history, &self.events(), message, to_ns)
        }
    }
}

impl LogViolation<'_> {
    /// Its severity and its kind.
    fn rank(&self) -> (u8, &'static str) {
        match self.anomaly {
            LogAnomaly::Twice([seen, _]) if seen.is_delivery() => (5, "subscriber-duplicate"),
            LogAnomaly::Reordered([seen, _]) if seen.is_delivery() => (5, "subscriber-order"),
            LogAnomaly::Gap { pair: [seen, _], .. } if seen.is_delivery() => (5, "subscriber-gap"),
            LogAnomaly::Lost { .. } => (0, "lost-acknowledged"),
            LogAnomaly::Unreplicated(_) => (0, "unreplicated"),
            LogAnomaly::Twice(_) => (1, "duplicated"),
            LogAnomaly::Diverged { .. } => (2, "diverged"),
            LogAnomaly::Vanished(_) => (3, "vanished"),
            LogAnomaly::Reordered(_) | LogAnomaly::RealTime(_) => (4, "reordered"),
            LogAnomaly::NotSent { .. } => (6, "subscriber-gap"),
            LogAnomaly::Gap { .. } => (7, "gap"),
            LogAnomaly::OneOffset { .. } | LogAnomaly::TwoOffsets { .. } => (8, "two-offsets"),
            LogAnomaly::FromNowhere(_) => (9, "from-nowhere"),
            LogAnomaly::Silent(_) => (10, "silent"),
        }
    }

    /// When answers first showed a violation that the final logs prove, ns. Later faults have no part in it.
    fn first_seen_ns(&self, history: &History) -> Option<u64> {
        let first = |fits: &dyn Fn(&[Entry]) -> bool| {
            self.topic.answers.iter().filter(|op| fits(op.shown_entries())).map(|op| op.end_ns()).min()
        };
        match self.anomaly {
            LogAnomaly::Lost { op, .. } => gone_ns(history, op),
            LogAnomaly::Vanished(seen) => gone_ns(history, self.topic.message(seen.value).taken().last()?),
            LogAnomaly::Diverged { at, here: Some(here), there, .. } => {
                let shown =
                    |value: &Value| first(&|log| log.get(at).is_some_and(|entry| entry.value == *value));
                Some(shown(here)?.max(shown(there)?))
            }
            LogAnomaly::RealTime([acked, later]) => first(&|log| {
                let mut rest = log.iter().skip_while(|entry| entry.value != *later);
                rest.any(|entry| entry.value == *acked)
            }),
            _ => None,
        }
    }

    /// Its proof, in the order of the history.
    pub fn events(&self) -> Vec<Event<'_>> {
        let log = self.topic.reference.map(Event::Op);
        // They prove whether a message can have been in the log.
        let requests = |value| self.topic.message(value).requests();
        let mut events: Vec<Event> = match self.anomaly {
            LogAnomaly::Lost { op, log } | LogAnomaly::Diverged { op, log, .. } => {
                vec![Event::Op(op), Event::Op(log)]
            }
            LogAnomaly::Unreplicated(op) | LogAnomaly::Silent(op) => vec![Event::Op(op)],
            LogAnomaly::FromNowhere(seen) => requests(seen.value).chain([seen.event]).collect(),
            LogAnomaly::Vanished(seen) => log.into_iter().chain([seen.event]).collect(),
            LogAnomaly::Reordered(pair) | LogAnomaly::Gap { pair, .. } => {
                pair.iter().map(|seen| seen.event).chain(log).collect()
            }
            LogAnomaly::RealTime([acked, later]) => {
                requests(later).chain(self.topic.message(acked).acked().map(Event::Op)).chain(log).collect()
            }
            LogAnomaly::Twice(pair)
            | LogAnomaly::OneOffset { pair, .. }
            | LogAnomaly::TwoOffsets { pair, .. } => pair.map(|seen| seen.event).to_vec(),
            LogAnomaly::NotSent { missing, subscribe, first } => {
                let subscriber = first.map(Event::Delivery).into_iter().chain([Event::Op(subscribe)]);
                requests(missing).chain(subscriber).chain(log).collect()
            }
        };
        events.sort_by_key(|event| event.index());
        events
    }

    /// The nodes at fault, as far as known.
    pub fn nodes(&self) -> Vec<String> {
        let mut nodes = match self.anomaly {
            LogAnomaly::Lost { op, .. }
            | LogAnomaly::Unreplicated(op)
            | LogAnomaly::Silent(op)
            | LogAnomaly::Diverged { op, .. }
            | LogAnomaly::NotSent { subscribe: op, .. } => vec![op.node.as_deref()],
            LogAnomaly::Twice([_, seen])
            | LogAnomaly::FromNowhere(seen)
            | LogAnomaly::Vanished(seen)
            | LogAnomaly::Reordered([_, seen])
            | LogAnomaly::Gap { pair: [_, seen], .. } => vec![seen.event.node()],
            LogAnomaly::RealTime(_) => vec![self.topic.keeper()],
            LogAnomaly::OneOffset { pair, .. } | LogAnomaly::TwoOffsets { pair, .. } => {
                pair.map(|seen| seen.event.node()).to_vec()
            }
        };
        nodes.dedup();
        nodes.into_iter().flatten().map(str::to_owned).collect()
    }

    fn story(&self, history: &History) -> String {
        let (node, keeper) = (self.nodes().join(" and "), self.topic.keeper().unwrap_or("?"));
        let when = |event: Event| at(event.shown_ns());
        let told = |seen: Seen| (seen.value.plain(), when(seen.event));
        let showed = |seen: Seen| {
            let did = if seen.is_delivery() { "sent a subscriber" } else { "showed" };
            format!("{node} {did} {} at {}", seen.value.plain(), when(seen.event))
        };
        match self.anomaly {
            LogAnomaly::Lost { op, log } => {
                let mut later = history.uncommitted.range(log.index..);
                let end = match later.any(|(_, values)| values.contains(&op.value)) {
                    true => "In the end no node shows it as committed",
                    false => "In the end it is in no node's log",
                };
                format!("{node} acknowledged {} at {}. {end}.", op.value.plain(), when(Event::Op(op)))
            }
            LogAnomaly::Unreplicated(op) => unreplicated::story(history, op),
            LogAnomaly::Twice([first, again]) => {
                let (value, when) = told(again);
                match again.is_delivery() {
                    true => format!("{} and again at {when}.", showed(first)),
                    false => format!("{node}'s log, as it showed it at {when}, has {value} twice."),
                }
            }
            LogAnomaly::FromNowhere(seen) => {
                let state = match self.topic.messages.get(seen.value).map(|message| message.asked_ns()) {
                    None => "which nobody ever published to this topic",
                    Some(None) => "though whoever was asked to publish it had said that it would not",
                    Some(Some(_)) => "before anybody was asked to publish it",
                };
                format!("{}, {state}.", showed(seen))
            }
            LogAnomaly::Vanished(seen) => format!(
                "{}, but in the end it is in no node's log: it was never committed, or was lost.",
                showed(seen)
            ),
            LogAnomaly::Reordered(pair) => {
                let [(first, _), (then, when)] = pair.map(told);
                let order = match pair[1].is_delivery() {
                    true => format!("{node} sent a subscriber {first} before {then};"),
                    false => format!("At {when} {node} showed {first} before {then}; in the end"),
                };
                format!("{order} {keeper}'s log has them the other way round.")
            }
            LogAnomaly::Gap { pair, missing } => {
                let [(first, _), (then, when)] = pair.map(told);
                let both = match pair[1].is_delivery() {
                    true => {
                        format!("{node} sent a subscriber {first} and then {then} (at {when}), but never")
                    }
                    false => format!("At {when} {node} showed {first} and {then}, but not"),
                };
                format!("{both} {}, which {keeper}'s log has between them.", missing.plain())
            }
            LogAnomaly::RealTime([acked, later]) => format!(
                "{} had been acknowledged at {} when {} was first asked for, but it comes after it in {node}'s log.",
                acked.plain(),
                at(self.topic.message(acked).acked_ns().unwrap_or_default()),
                later.plain()
            ),
            LogAnomaly::OneOffset { offset, pair } => {
                let [(first, first_at), (then, then_at)] = pair.map(told);
                format!("Offset {offset} was {first} at {first_at} and {then} at {then_at}.")
            }
            LogAnomaly::TwoOffsets { offsets: [first, then], pair } => {
                let [(value, first_at), (_, then_at)] = pair.map(told);
                format!("{value} had offset {first} at {first_at} and offset {then} at {then_at}.")
            }
            LogAnomaly::Diverged { at, here, there, .. } => {
                let here = here.map_or_else(|| "ends".to_owned(), |here| format!("has {}", here.plain()));
                format!(
                    "After the heal {node}'s log {here} at place {at}, where {keeper}'s has {}.",
                    there.plain()
                )
            }
            LogAnomaly::Silent(op) => {
                format!(
                    "{node} never told its log after the heal: {}.",
                    op.error().unwrap_or("no answer came")
                )
            }
            LogAnomaly::NotSent { missing, subscribe, first } => {
                let instead =
                    first.map(|first| format!("; the first it was sent was {}", first.entry.value.plain()));
                format!(
                    "{node} confirmed a subscription at {}. {} was published after that and is in {keeper}'s log, but the subscriber was never sent it{}.",
                    when(Event::Op(subscribe)),
                    missing.plain(),
                    instead.unwrap_or_default()
                )
            }
        }
    }
}
