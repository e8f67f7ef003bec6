//! Compares all answers and deliveries with the log.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use super::anomaly::{LogAnomaly, LogViolation};
use super::facts::{Logs, Message, Subscription, Topic};
use super::limit::{Window, shifted};
use super::unreplicated;
use histories::history::hash::{FastMap, FastSet};
use histories::history::{Entry, Op, Value};
use loads::watch::Watch;

#[derive(Default)]
pub struct LogFindings {
    pub found: Vec<LogViolation>,
    /// Number of losses that the declared durability excuses.
    pub excused: u64,
    /// Number of acknowledged messages that may be outside the part of the log that a node showed.
    pub unseen: u64,
}

pub fn judge(facts: &Logs) -> LogFindings {
    let mut judged = LogFindings::default();
    for (at, topic) in facts.topics.iter().enumerate() {
        let mut anomalies = Vec::new();
        let log = LogIndex::of(topic, facts.limit);
        for op in &topic.answers {
            answer(facts, topic, op, &log, &mut anomalies);
        }
        if facts.shared_offsets.is_none() {
            offsets(topic, &mut anomalies);
        }
        real_time(topic, &log, &mut anomalies);
        if facts.settled {
            losses(facts, topic, &log, &mut judged, &mut anomalies);
            differences(facts, topic, &mut judged, &mut anomalies);
            // A node need not know a topic without messages.
            let has_messages = topic.messages.values().any(|message| message.acked().is_some());
            // One with a damaged file may refuse to run.
            let silent =
                topic.silent.iter().filter(|(node, _)| has_messages && !facts.history.may_stay_away(node));
            anomalies.extend(silent.map(|(_, op)| LogAnomaly::Silent { op: op.index }));
        }
        for subscription in topic.subscriptions.values() {
            subscriber(facts, topic, subscription, &log, &mut anomalies);
        }
        judged.found.extend(anomalies.into_iter().map(|anomaly| LogViolation { topic: at, anomaly }));
    }
    // An actual loss takes precedence over a possible one.
    if !judged.found.iter().any(|found| matches!(found.anomaly, LogAnomaly::Lost { .. })) {
        judged.found.extend(unreplicated::find(facts));
    }
    judged
}

/// The final log, indexed by message.
struct LogIndex<'h> {
    final_op: Option<u64>,
    entries: &'h [Entry],
    /// Index of the first occurrence.
    at: FastMap<&'h Value, usize>,
    /// Messages that occur more than once. They are reported as duplicates and have no defined order.
    repeated: FastSet<&'h Value>,
    /// Messages in any final answer. If nodes differ, that is reported separately; a message that one of them has is
    /// not lost.
    anywhere: FastSet<&'h Value>,
    /// When the first final request was sent, ns. Later messages need not be in the answers.
    asked_ns: u64,
    /// The part of the log that is known, if the answers are limited.
    window: Option<Window>,
}

impl<'h> LogIndex<'h> {
    fn of(topic: &Topic<'h>, limit: Option<usize>) -> Self {
        let (mut at, mut repeated) = (FastMap::default(), FastSet::default());
        let entries = topic.log().unwrap_or_default();
        for (place, entry) in entries.iter().enumerate() {
            if *at.entry(&entry.value).or_insert(place) != place {
                repeated.insert(&entry.value);
            }
        }
        let finals = || topic.finals.values().copied();
        let shown = finals().flat_map(Op::shown_entries);
        let limited = topic.reference.filter(|_| limit == Some(entries.len()));
        LogIndex {
            final_op: topic.reference.map(|op| op.index),
            entries,
            at,
            repeated,
            anywhere: shown.map(|entry| &entry.value).collect(),
            asked_ns: finals().map(|op| op.invoked_ns).min().unwrap_or_default(),
            window: limited.map(|op| Window::of(topic, op)),
        }
    }

    /// Whether no final answer has a message that was acknowledged, shown or delivered at `since_ns`.
    fn misses(&self, value: &Value, since_ns: u64) -> bool {
        since_ns < self.asked_ns && !self.anywhere.contains(value)
    }

    /// Whether the final answers would show a message that was in the log at `since_ns`. `answer`: the one that had it.
    fn would_show(&self, message: &Message, since_ns: u64, answer: Option<&Op>) -> bool {
        let is_full = answer.is_some_and(|op| op.shown_entries().len() == self.entries.len());
        self.window.as_ref().is_none_or(|window| {
            window.covers(message, since_ns) || is_full && window.is_after_first(message)
        })
    }
}

/// Compares a sequence of messages with the log.
struct SequenceCheck<'h, T> {
    log: &'h LogIndex<'h>,
    /// The last message, and the one furthest in the log; each with its index.
    last: Option<(usize, T)>,
    furthest: Option<(usize, T)>,
}

/// Problem with the next message.
enum StepError<'h, T> {
    /// In the log it precedes this message.
    Back(T),
    /// The log has another message between this one and the next, which is missing from the whole sequence.
    Over(T, &'h Value),
}

impl<'h, T: Copy> SequenceCheck<'h, T> {
    fn new(log: &'h LogIndex<'h>) -> Self {
        SequenceCheck { log, last: None, furthest: None }
    }

    /// Adds the next message; `shown` tells whether the sequence contains a message anywhere. Linear in the log for all
    /// steps together.
    fn step(&mut self, value: &Value, now: T, shown: impl Fn(&Value) -> bool) -> Option<StepError<'h, T>> {
        let at = self.log.at.get(value).copied().filter(|_| !self.log.repeated.contains(value))?;
        let last = self.last.replace((at, now));
        let (far, furthest) = *self.furthest.get_or_insert((at, now));
        if at > far {
            self.furthest = Some((at, now));
            let between = self.log.entries[far + 1..at].iter().map(|entry| &entry.value);
            let skipped = between.into_iter().find(|value| !shown(value));
            return skipped.map(|missing| StepError::Over(furthest, missing));
        }
        last.filter(|(place, _)| at < *place).map(|(_, previous)| StepError::Back(previous))
    }
}

/// Checks one answer: contiguous, ordered, without duplicates, and only messages that are in the log.
fn answer(facts: &Logs, topic: &Topic, op: &Op, log: &LogIndex, anomalies: &mut Vec<LogAnomaly>) {
    let Some(entries) = op.entries() else { return };
    let is_final = Some(op.index) == log.final_op;
    let mut seen: FastMap<&Value, usize> = FastMap::default();
    let mut sequence = SequenceCheck::new(log);
    let all = LazyCell::new(|| entries.iter().map(|entry| &entry.value).collect::<FastSet<_>>());
    for (place, entry) in entries.iter().enumerate() {
        if seen.insert(&entry.value, place).is_some() {
            anomalies.push(LogAnomaly::Duplicated { value: entry.value.clone(), op: op.index });
            continue;
        }
        let known = topic.messages.get(&entry.value);
        let known = known.filter(|message| message.asked_ns().is_some_and(|ns| ns <= op.end_ns()));
        let Some(message) = known else {
            anomalies.push(LogAnomaly::FromNowhere { value: entry.value.clone(), event: op.index });
            continue;
        };
        let Some(reference) = log.final_op.filter(|_| !is_final) else { continue };
        if log.misses(&entry.value, op.end_ns())
            && log.would_show(message, op.end_ns(), Some(op))
            && facts.must_last(op.end_ns())
        {
            anomalies.push(LogAnomaly::Vanished {
                value: entry.value.clone(),
                event: op.index,
                log: reference,
            });
        }
        let pair = |previous: &Entry| [previous.value.clone(), entry.value.clone()];
        anomalies.extend(sequence.step(&entry.value, entry, |value| all.contains(value)).map(
            |step| match step {
                StepError::Back(previous) => {
                    LogAnomaly::Reordered { pair: pair(previous), op: op.index, log: reference }
                }
                StepError::Over(previous, missing) => LogAnomaly::Gap {
                    pair: pair(previous),
                    missing: missing.clone(),
                    op: op.index,
                    log: reference,
                },
            },
        ));
    }
}

/// Checks that messages and offsets correspond one to one.
fn offsets(topic: &Topic, anomalies: &mut Vec<LogAnomaly>) {
    let mut by_offset: FastMap<u64, (&Value, u64)> = FastMap::default();
    let mut by_value: FastMap<&Value, (u64, u64)> = FastMap::default();
    let shown = topic.answers.iter().flat_map(|op| op.shown_entries().iter().map(|entry| (op.index, entry)));
    // The positions of a watcher need not be offsets, and several messages may have the same.
    let has_offsets =
        |subscription: &&Subscription| subscription.op.is_none_or(|op| Watch::of(op.input()).is_none());
    let sent =
        topic.subscriptions.values().filter(has_offsets).flat_map(|subscription| &subscription.deliveries);
    let sent = sent.map(|delivery| (delivery.index, &delivery.entry));
    for (event, entry) in shown.chain(sent) {
        let Some(offset) = entry.offset else { continue };
        let (value, first) = *by_offset.entry(offset).or_insert((&entry.value, event));
        if *value != entry.value {
            let pair = [value.clone(), entry.value.clone()];
            anomalies.push(LogAnomaly::OneOffset { offset, pair, events: [first, event] });
            continue;
        }
        let (known, first) = *by_value.entry(&entry.value).or_insert((offset, event));
        // Within one answer this is a duplicate and reported as such.
        if known != offset && first != event {
            let value = entry.value.clone();
            anomalies.push(LogAnomaly::TwoOffsets {
                value,
                offsets: [known, offset],
                events: [first, event],
            });
        }
    }
}

/// Checks that a message acknowledged before another was sent precedes it. Goes backwards through the log and keeps the
/// earliest acknowledgement of all later entries. For duplicates the first occurrence counts.
fn real_time(topic: &Topic, log: &LogIndex, anomalies: &mut Vec<LogAnomaly>) {
    let (Some(reference), Some(entries)) = (log.final_op, topic.log()) else { return };
    let mut earliest: Option<(u64, &Value)> = None;
    for (place, entry) in entries.iter().enumerate().rev() {
        if log.at.get(&entry.value) != Some(&place) {
            continue;
        }
        let Some(message) = topic.messages.get(&entry.value) else { continue };
        if let (Some(asked_ns), Some((acked_ns, later))) = (message.asked_ns(), earliest)
            && acked_ns < asked_ns
        {
            let pair = [later.clone(), entry.value.clone()];
            anomalies.push(LogAnomaly::RealTime { pair, log: reference });
        }
        if let Some(acked_ns) = message.acked_ns()
            && earliest.is_none_or(|(known, _)| acked_ns < known)
        {
            earliest = Some((acked_ns, &entry.value));
        }
    }
}

fn losses(
    facts: &Logs,
    topic: &Topic,
    log: &LogIndex,
    judged: &mut LogFindings,
    anomalies: &mut Vec<LogAnomaly>,
) {
    let Some(reference) = log.final_op else { return };
    let missing = topic.messages.iter().filter_map(|(value, message)| {
        let acked = message.acked().filter(|op| log.misses(value, op.end_ns()))?;
        Some((acked.index, (acked, message)))
    });
    // Sorted, so that the first loss is reported.
    for (acked, message) in missing.collect::<BTreeMap<_, _>>().into_values() {
        if !log.would_show(message, acked.end_ns(), None) {
            judged.unseen += 1;
        } else if facts.excuses(acked.end_ns()) {
            judged.excused += 1;
        } else {
            anomalies.push(LogAnomaly::Lost { op: acked.index, log: reference });
        }
    }
}

fn differences(facts: &Logs, topic: &Topic, judged: &mut LogFindings, anomalies: &mut Vec<LogAnomaly>) {
    let Some(reference) = topic.reference else { return };
    let none = Vec::new();
    let longest = reference.entries().unwrap_or(&none);
    for (node, op) in &topic.finals {
        let entries = op.entries().unwrap_or(&none);
        let is_limited = facts.limit == Some(longest.len()) && entries.len() == longest.len();
        let [begin, skipped] = if is_limited { shifted([reference, op]) } else { [0, 0] };
        // A node that lost the beginning of its log looks the same as one that shows a later part of it.
        let only_one = longest[..begin].iter().chain(&entries[..skipped]);
        let acked = |entry: &&Entry| {
            topic.messages.get(&entry.value).is_some_and(|message| message.acked().is_some())
        };
        judged.unseen += only_one.filter(acked).count() as u64;
        let (longest, entries) = (&longest[begin..], &entries[skipped..]);
        let same = longest.iter().zip(entries).take_while(|(one, other)| one.value == other.value).count();
        let late = || same == entries.len() && !facts.had_time(topic, begin + same, op.invoked_ns);
        if same < longest.len() && !late() {
            anomalies.push(LogAnomaly::Diverged {
                node: (*node).to_owned(),
                at: begin + same,
                here: entries.get(same).map(|entry| entry.value.clone()),
                there: longest[same].value.clone(),
                ops: [op.index, reference.index],
            });
        }
    }
}

fn subscriber(
    facts: &Logs,
    topic: &Topic,
    subscription: &Subscription,
    log: &LogIndex,
    anomalies: &mut Vec<LogAnomaly>,
) {
    let mut seen: FastMap<&Value, u64> = FastMap::default();
    let all: FastSet<&Value> = subscription.deliveries.iter().map(|delivery| &delivery.entry.value).collect();
    let mut sequence = SequenceCheck::new(log);
    for delivery in &subscription.deliveries {
        let value = &delivery.entry.value;
        if let Some(first) = seen.insert(value, delivery.index) {
            anomalies
                .push(LogAnomaly::SentTwice { value: value.clone(), deliveries: [first, delivery.index] });
            continue;
        }
        let known = topic.messages.get(value);
        let known = known.filter(|message| message.asked_ns().is_some_and(|ns| ns <= delivery.time_ns));
        let Some(message) = known else {
            anomalies.push(LogAnomaly::FromNowhere { value: value.clone(), event: delivery.index });
            continue;
        };
        let Some(reference) = log.final_op else { continue };
        if log.misses(value, delivery.time_ns)
            && log.would_show(message, delivery.time_ns, None)
            && facts.must_last(delivery.time_ns)
        {
            anomalies.push(LogAnomaly::Vanished {
                value: value.clone(),
                event: delivery.index,
                log: reference,
            });
        }
        let step = sequence.step(value, delivery.index, |value| all.contains(value));
        anomalies.extend(step.map(|step| match step {
            StepError::Back(previous) => {
                LogAnomaly::SentOutOfOrder { deliveries: [previous, delivery.index], log: reference }
            }
            StepError::Over(previous, missing) => LogAnomaly::SentWithGap {
                missing: missing.clone(),
                deliveries: [previous, delivery.index],
                log: reference,
            },
        }));
    }
    let furthest = sequence.furthest.map(|(place, _)| place);
    ends(facts, topic, subscription, log, (furthest, &all), anomalies);
}

/// Checks the start and the end of a subscription: messages sent after it was confirmed, up to the last one.
fn ends(
    facts: &Logs,
    topic: &Topic,
    subscription: &Subscription,
    log: &LogIndex,
    (furthest, sent): (Option<usize>, &FastSet<&Value>),
    anomalies: &mut Vec<LogAnomaly>,
) {
    let (Some(op), Some(shown)) = (subscription.op, topic.reference) else { return };
    let entries = log.entries;
    let Some(confirmed_ns) = op.returned_ns() else { return };
    let owed = |place: &usize| {
        let value = &entries[*place].value;
        let asked_ns = topic.messages.get(value).and_then(super::facts::Message::asked_ns);
        !sent.contains(value) && asked_ns.is_some_and(|asked_ns| asked_ns > confirmed_ns)
    };
    let not_sent = |missed: usize, delivery| LogAnomaly::NotSent {
        missing: entries[missed].value.clone(),
        subscribe: op.index,
        delivery,
        log: shown.index,
    };
    let first =
        subscription.deliveries.iter().find_map(|first| Some((first, log.at.get(&first.entry.value)?)));
    if let Some((first, place)) = first
        && let Some(missed) = (0..*place).find(owed)
    {
        anomalies.push(not_sent(missed, Some(first.index)));
    }
    let lasted = facts.settled && subscription.ended_ns.is_none();
    let restarted = facts.history.restarted_between(subscription.node(), confirmed_ns, u64::MAX);
    if lasted && !restarted {
        let from = furthest.map_or(0, |place| place + 1);
        if let Some(missed) = (from..entries.len()).find(owed)
            && facts.had_time(topic, missed, shown.invoked_ns)
        {
            anomalies.push(not_sent(missed, None));
        }
    }
}
