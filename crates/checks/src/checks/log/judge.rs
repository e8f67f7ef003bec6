//! Compares all answers and deliveries with the log.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use super::anomaly::{LogAnomaly, LogViolation, Seen};
use super::facts::{Logs, Subscription, Topic, values};
use super::limit::{Window, shifted};
use super::unreplicated;
use crate::sequences::{Event, Message};
use histories::history::hash::{FastMap, FastSet};
use histories::history::{Entry, Op, Value};
use loads::watch::Watch;

#[derive(Default)]
pub struct LogFindings<'h> {
    pub found: Vec<LogViolation<'h>>,
    /// Number of losses that the declared durability excuses.
    pub excused: u64,
    /// Number of acknowledged messages that may be outside the part of the log that a node showed.
    pub unseen: u64,
}

pub fn judge<'h>(facts: &'h Logs) -> LogFindings<'h> {
    let mut judged = LogFindings::default();
    for topic in &facts.topics {
        let mut judge = Judge { facts, topic, log: LogIndex::of(topic, facts.limit), judged: &mut judged };
        for op in &topic.answers {
            judge.sequence(shown(op));
        }
        if facts.shared_offsets.is_none() {
            judge.offsets();
        }
        judge.real_time();
        if facts.settled {
            judge.losses();
            judge.differences();
            judge.silences();
        }
        for subscription in topic.subscriptions.values() {
            let furthest = judge.sequence(sent(subscription));
            judge.ends(subscription, furthest);
        }
    }
    // An actual loss takes precedence over a possible one.
    if !judged.found.iter().any(|found| matches!(found.anomaly, LogAnomaly::Lost { .. })) {
        judged.found.extend(unreplicated::find(facts));
    }
    judged
}

fn shown(answer: &Op) -> impl Iterator<Item = (Event<'_>, &Entry)> + Clone {
    answer.shown_entries().iter().map(|entry| (Event::Op(answer), entry))
}

fn sent<'h>(subscription: &Subscription<'h>) -> impl Iterator<Item = (Event<'h>, &'h Entry)> + Clone {
    subscription.deliveries.iter().map(|&delivery| (Event::Delivery(delivery), &delivery.entry))
}

/// The final log, indexed by message.
struct LogIndex<'h> {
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
        let entries = topic.log();
        for (place, entry) in entries.iter().enumerate() {
            if *at.entry(&entry.value).or_insert(place) != place {
                repeated.insert(&entry.value);
            }
        }
        let finals = || topic.finals.values().copied();
        let limited = topic.reference.filter(|_| limit == Some(entries.len()));
        LogIndex {
            entries,
            at,
            repeated,
            anywhere: finals().flat_map(values).collect(),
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

/// Judges one topic.
struct Judge<'j, 'h> {
    facts: &'j Logs<'j>,
    topic: &'h Topic<'h>,
    log: LogIndex<'h>,
    judged: &'j mut LogFindings<'h>,
}

impl<'h> Judge<'_, 'h> {
    fn add(&mut self, anomaly: LogAnomaly<'h>) {
        self.judged.found.push(LogViolation { topic: self.topic, anomaly });
    }

    /// Checks an answer, or the deliveries to a subscriber: contiguous, ordered, without duplicates, and only messages that are in
    /// the log. Returns the furthest index of the log that it has. Linear in both.
    fn sequence(&mut self, entries: impl Iterator<Item = (Event<'h>, &'h Entry)> + Clone) -> Option<usize> {
        let all = LazyCell::new(|| entries.clone().map(|(_, entry)| &entry.value).collect::<FastSet<_>>());
        let mut earlier: FastMap<&Value, Event> = FastMap::default();
        // The last message, and the one furthest in the log; each with its index there.
        let (mut last, mut furthest) = (None, None);
        for (event, Entry { value, .. }) in entries.clone() {
            let (now, shown_ns) = (Seen { value, event }, event.end_ns());
            if let Some(event) = earlier.insert(value, event) {
                self.add(LogAnomaly::Twice([Seen { value, event }, now]));
                continue;
            }
            let message = self.topic.message(value);
            if !message.is_asked_by(shown_ns) {
                self.add(LogAnomaly::FromNowhere(now));
                continue;
            }
            if self.topic.reference.is_none_or(|log| log.index == event.index()) {
                continue;
            }
            if self.log.misses(value, shown_ns)
                && self.log.would_show(message, shown_ns, event.op())
                && self.facts.must_last(shown_ns)
            {
                self.add(LogAnomaly::Vanished(now));
            }
            let Some(&at) = self.log.at.get(value).filter(|_| !self.log.repeated.contains(value)) else {
                continue;
            };
            if let Some((_, before)) = last.replace((at, now)).filter(|(place, _)| at < *place) {
                self.add(LogAnomaly::Reordered([before, now]));
            }
            let (far, before) = *furthest.get_or_insert((at, now));
            if at > far {
                furthest = Some((at, now));
                let mut between = self.log.entries[far + 1..at].iter().map(|entry| &entry.value);
                if let Some(missing) = between.find(|value| !all.contains(value)) {
                    self.add(LogAnomaly::Gap { pair: [before, now], missing });
                }
            }
        }
        furthest.map(|(place, _)| place)
    }

    /// Checks that messages and offsets correspond one to one.
    fn offsets(&mut self) {
        let mut by_offset: FastMap<u64, Seen> = FastMap::default();
        let mut by_value: FastMap<&Value, (u64, Seen)> = FastMap::default();
        // The positions of a watcher need not be offsets, and several messages may have the same.
        let has_offsets =
            |subscription: &&Subscription| subscription.op.is_none_or(|op| Watch::of(op.input()).is_none());
        let sent = self.topic.subscriptions.values().filter(has_offsets).flat_map(sent);
        for (event, entry) in self.topic.answers.iter().copied().flat_map(shown).chain(sent) {
            let Some(offset) = entry.offset else { continue };
            let now = Seen { value: &entry.value, event };
            let first = *by_offset.entry(offset).or_insert(now);
            if first.value != now.value {
                self.add(LogAnomaly::OneOffset { offset, pair: [first, now] });
                continue;
            }
            let (known, first) = *by_value.entry(now.value).or_insert((offset, now));
            // Within one answer this is a duplicate and reported as such.
            if known != offset && first.event.index() != event.index() {
                self.add(LogAnomaly::TwoOffsets { offsets: [known, offset], pair: [first, now] });
            }
        }
    }

    /// Checks that a message acknowledged before another was sent precedes it. Goes backwards through the log and keeps the
    /// earliest acknowledgement of all later entries. For duplicates the first occurrence counts.
    fn real_time(&mut self) {
        let mut earliest: Option<(u64, &Value)> = None;
        for (place, Entry { value, .. }) in self.log.entries.iter().enumerate().rev() {
            if self.log.at.get(value) != Some(&place) {
                continue;
            }
            let message = self.topic.message(value);
            if let Some((_, later)) = earliest.filter(|(acked_ns, _)| message.is_asked_after(*acked_ns)) {
                self.add(LogAnomaly::RealTime([later, value]));
            }
            if let Some(acked_ns) = message.acked_ns()
                && earliest.is_none_or(|(known, _)| acked_ns < known)
            {
                earliest = Some((acked_ns, value));
            }
        }
    }

    fn losses(&mut self) {
        let Some(log) = self.topic.reference else { return };
        let missing = self.topic.messages.iter().filter_map(|(value, message)| {
            let acked = message.acked().filter(|op| self.log.misses(value, op.end_ns()))?;
            Some((acked.index, (acked, message)))
        });
        // Sorted, so that the first loss is reported.
        for (op, message) in missing.collect::<BTreeMap<_, _>>().into_values() {
            if !self.log.would_show(message, op.end_ns(), None) {
                self.judged.unseen += 1;
            } else if self.facts.excuses(op.end_ns()) {
                self.judged.excused += 1;
            } else {
                self.add(LogAnomaly::Lost { op, log });
            }
        }
    }

    fn differences(&mut self) {
        let (facts, topic, longest) = (self.facts, self.topic, self.log.entries);
        let Some(log) = topic.reference else { return };
        for &op in topic.finals.values() {
            let entries = op.shown_entries();
            let is_limited = facts.limit == Some(longest.len()) && entries.len() == longest.len();
            let [begin, skipped] = if is_limited { shifted([log, op]) } else { [0, 0] };
            // A node that lost the beginning of its log looks the same as one that shows a later part of it.
            let only_one = longest[..begin].iter().chain(&entries[..skipped]);
            let acked = only_one.filter_map(|entry| topic.message(&entry.value).acked());
            self.judged.unseen += acked.count() as u64;
            let (longest, entries) = (&longest[begin..], &entries[skipped..]);
            let same =
                longest.iter().zip(entries).take_while(|(one, other)| one.value == other.value).count();
            let (at, here) = (begin + same, entries.get(same).map(|entry| &entry.value));
            if same < longest.len() && (here.is_some() || facts.had_time(topic, at, op.invoked_ns)) {
                self.add(LogAnomaly::Diverged { op, log, at, here, there: &longest[same].value });
            }
        }
    }

    fn silences(&mut self) {
        for (node, op) in &self.topic.silent {
            // A node need not know a topic without messages. One with a damaged file may refuse to run.
            if self.topic.acked().next().is_some() && !self.facts.history.may_stay_away(node) {
                self.add(LogAnomaly::Silent(op));
            }
        }
    }

    /// Checks the start and the end of a subscription: messages sent after it was confirmed, up to the last one.
    fn ends(&mut self, subscription: &Subscription<'h>, furthest: Option<usize>) {
        let (facts, topic, entries) = (self.facts, self.topic, self.log.entries);
        let (Some(subscribe), Some(log)) = (subscription.op, topic.reference) else { return };
        let Some(confirmed_ns) = subscribe.returned_ns() else { return };
        let sent: FastSet<&Value> = sent(subscription).map(|(_, entry)| &entry.value).collect();
        let owed = |place: &usize| {
            let value = &entries[*place].value;
            !sent.contains(value) && topic.message(value).is_asked_after(confirmed_ns)
        };
        let not_sent =
            |missed: usize, first| LogAnomaly::NotSent { missing: &entries[missed].value, subscribe, first };
        let mut deliveries = subscription.deliveries.iter().copied();
        let first = deliveries.find_map(|first| Some((first, *self.log.at.get(&first.entry.value)?)));
        if let Some((first, place)) = first
            && let Some(missed) = (0..place).find(owed)
        {
            self.add(not_sent(missed, Some(first)));
        }
        if facts.settled
            && subscription.lasted(facts.history, confirmed_ns)
            && let Some(missed) = (furthest.map_or(0, |place| place + 1)..entries.len()).find(owed)
            && facts.had_time(topic, missed, log.invoked_ns)
        {
            self.add(not_sent(missed, None));
        }
    }
}
