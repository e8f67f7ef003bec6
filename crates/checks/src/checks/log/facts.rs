//! Index of a history of logs: who published which message, and what each node returned and delivered.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::copies::Copies;
use crate::facts::misread;
use crate::sequences::{Message, is_settled};
use histories::history::hash::{FastMap, FastSet};
use histories::history::{Delivery, Entry, History, Op, Phase, Value};

/// Minimum page size, and minimum number of distinct first entries among answers of one length.
const FEWEST: usize = 10;

/// The messages of an answer, in its order.
pub fn values(answer: &Op) -> impl Iterator<Item = &Value> {
    answer.shown_entries().iter().map(|entry| &entry.value)
}

#[derive(Default)]
pub struct Subscription<'h> {
    /// The `subscribe` operation, if recorded.
    pub op: Option<&'h Op>,
    /// In order of arrival.
    pub deliveries: Vec<&'h Delivery>,
}

impl Subscription<'_> {
    /// Whether its connection and its node's process lasted from `confirmed_ns` to the end.
    pub fn lasted(&self, history: &History, confirmed_ns: u64) -> bool {
        let delivered = self.deliveries.first().map(|delivery| &*delivery.node);
        let node = self.op.and_then(|op| op.node.as_deref()).or(delivered).unwrap_or("?");
        self.op.is_some_and(|op| !history.unsubscribed.contains_key(&op.process))
            && !history.restarted_between(node, confirmed_ns, u64::MAX)
    }
}

#[derive(Default)]
pub struct Topic<'h> {
    /// Empty if there are no topics.
    pub name: &'h str,
    /// Published messages, by value.
    pub messages: FastMap<&'h Value, Message<'h>>,
    /// Every answer that returned the log, in order of invocation.
    pub answers: Vec<&'h Op>,
    /// The last answer of each node in the settle phase.
    pub finals: BTreeMap<&'h str, &'h Op>,
    /// The final answer that defines the log.
    pub reference: Option<&'h Op>,
    /// Nodes that did not answer in the settle phase, with the last request.
    pub silent: BTreeMap<&'h str, &'h Op>,
    /// By subscribing process.
    pub subscriptions: BTreeMap<u64, Subscription<'h>>,
}

impl<'h> Topic<'h> {
    /// Finds the majority answer. Ranks by the number of answers whose messages it contains, then by those with the same
    /// order, then by message count; the first wins ties. Linear in the entries, per pair of nodes.
    fn find_reference(&self) -> Option<&'h Op> {
        let first = self.finals.values().next().copied();
        if self.are_equal_to(first) {
            return first;
        }
        let logs: Vec<(&Op, FastSet<&Value>)> =
            self.finals.values().map(|op| (*op, values(op).collect())).collect();
        let rank = |(op, messages): &(&'h Op, FastSet<&Value>)| {
            let equal = logs.iter().filter(|(other, _)| values(other).eq(values(op))).count();
            let covered = logs.iter().filter(|(_, others)| others.is_subset(messages)).count();
            // Of logs with the same messages, the longer one has some of them twice.
            (covered, equal, messages.len(), Reverse(op.shown_entries().len()))
        };
        let ranked = logs.iter().map(|log| (rank(log), log.0));
        ranked.reduce(|best, next| if next.0 > best.0 { next } else { best }).map(|(_, op)| op)
    }

    /// Whether all final answers have the same entries.
    pub fn is_equal(&self) -> bool {
        self.are_equal_to(self.reference)
    }

    fn are_equal_to(&self, answer: Option<&Op>) -> bool {
        answer.is_none_or(|answer| self.finals.values().all(|op| values(op).eq(values(answer))))
    }

    /// Whether every final answer has the same messages once, and all that were acknowledged.
    pub fn has_same_messages(&self) -> bool {
        let known: FastSet<&Value> = self.reference.into_iter().flat_map(values).collect();
        let is_same = |op: &Op| op.shown_entries().len() == known.len() && known == values(op).collect();
        self.finals.values().copied().all(is_same) && self.acked().all(|op| known.contains(&op.value))
    }

    pub fn log(&self) -> &'h [Entry] {
        self.reference.map_or(&[], Op::shown_entries)
    }

    /// The node whose answer defines the log.
    pub fn keeper(&self) -> Option<&'h str> {
        self.reference?.node.as_deref()
    }

    /// One that nobody published has no requests.
    pub fn message(&self, value: &Value) -> &Message<'h> {
        self.messages.get(value).unwrap_or(const { &Message { ops: Vec::new() } })
    }

    /// The first acknowledgement of each message.
    pub fn acked(&self) -> impl Iterator<Item = &'h Op> {
        self.messages.values().filter_map(Message::acked)
    }

    pub fn answers_of(&self, node: &str) -> impl Iterator<Item = &'h Op> {
        self.answers.iter().copied().filter(move |op| op.node.as_deref() == Some(node))
    }

    pub fn deliveries(&self) -> impl Iterator<Item = &'h Delivery> {
        self.subscriptions.values().flat_map(|subscription| &subscription.deliveries).copied()
    }
}

/// Removes answers that could not be decoded. Returns the reason, if there were any.
fn remove_undecoded(history: &History, topics: &mut BTreeMap<&str, Topic>) -> Option<String> {
    let undecoded = misread::logs(history);
    for topic in topics.values_mut() {
        if undecoded.entries {
            topic.answers.clear();
            topic.finals.clear();
            topic.silent.clear();
        }
        if undecoded.subscriptions {
            topic.subscriptions.clear();
        }
    }
    undecoded.why
}

/// If at least half of the offsets are shared by several messages of one answer.
fn shared_offsets(topics: &[Topic]) -> Option<String> {
    /// Fewer indicate a bug in the node.
    const MIN_SHARED: usize = 5;
    let (mut all, mut shared, mut example) = (0, 0, None);
    for op in topics.iter().flat_map(|topic| &topic.answers) {
        let mut messages: FastMap<u64, FastSet<&Value>> = FastMap::default();
        for entry in op.shown_entries() {
            messages.entry(entry.offset?).or_default().insert(&entry.value);
        }
        all += messages.len();
        let several = messages.into_iter().filter(|(_, messages)| messages.len() > 1);
        for (offset, messages) in several {
            shared += 1;
            example.get_or_insert((offset, messages.len()));
        }
    }
    let (offset, count) = example.filter(|_| shared >= MIN_SHARED && 2 * shared >= all)?;
    Some(format!(
        "most messages share their offset with others of the same answer, such as {offset}, which {count} have: does `offset` of \
         `[history]` say where the number of an entry is?"
    ))
}

/// Index of a history, by topic.
pub struct Logs<'h> {
    pub history: &'h History,
    copies: Copies<'h>,
    /// Sorted by name.
    pub topics: Vec<Topic<'h>>,
    /// Whether the faults ended and the nodes had the full settle phase to catch up.
    pub settled: bool,
    /// Why answers or deliveries were removed: they could not be decoded.
    pub misread: Option<String>,
    /// Why offsets prove nothing: most are shared by several messages of one answer, so they number something else.
    pub shared_offsets: Option<String>,
    /// The most entries that an answer can have, if the answers seem to be limited.
    pub limit: Option<usize>,
    /// Start of the settle phase, ns.
    settle_ns: u64,
}

impl<'h> Logs<'h> {
    /// Linear.
    pub fn new(history: &'h History) -> Self {
        let mut topics: BTreeMap<&str, Topic> = BTreeMap::new();
        let settle_ns = history.phase_began_ns(Phase::Settle).unwrap_or(u64::MAX);
        for op in &history.ops {
            let name = op.key.as_deref().unwrap_or_default();
            if !matches!(&*op.f, "publish" | "history" | "subscribe") {
                continue;
            }
            let topic = topics.entry(name).or_insert_with(|| Topic { name, ..Topic::default() });
            match (&*op.f, op.entries()) {
                ("publish", _) => topic.messages.entry(&op.value).or_default().ops.push(op),
                ("subscribe", _) if op.is_ok() => {
                    let subscription = topic.subscriptions.entry(op.process).or_default();
                    subscription.op = Some(op);
                }
                ("history", shown) => {
                    topic.answers.extend(shown.as_ref().map(|_| op));
                    let Some(node) = op.node.as_deref().filter(|_| op.invoked_ns >= settle_ns) else {
                        continue;
                    };
                    let map = if shown.is_some() { &mut topic.finals } else { &mut topic.silent };
                    map.insert(node, op);
                }
                _ => {}
            }
        }
        for delivery in &history.deliveries {
            let (Some(process), name) = (delivery.subscriber, delivery.key.as_deref().unwrap_or_default())
            else {
                continue;
            };
            let topic = topics.entry(name).or_insert_with(|| Topic { name, ..Topic::default() });
            topic.subscriptions.entry(process).or_default().deliveries.push(delivery);
        }
        for topic in topics.values_mut() {
            topic.silent.retain(|node, _| !topic.finals.contains_key(node));
        }
        let misread = remove_undecoded(history, &mut topics);
        let settled = is_settled(history);
        let mut topics: Vec<Topic> = topics.into_values().collect();
        topics.iter_mut().for_each(|topic| topic.reference = topic.find_reference());
        let (limit, shared_offsets) = (limit(history, &topics), shared_offsets(&topics));
        let copies = Copies::of(history);
        Logs { history, copies, topics, settled, misread, shared_offsets, limit, settle_ns }
    }

    /// Whether a message shown at `shown_ns` must be in the final log.
    pub fn must_last(&self, shown_ns: u64) -> bool {
        self.settled && !self.excuses(shown_ns)
    }

    /// Whether the log from index `place` on was known early enough to be on every node when the final request was sent
    /// at `asked_ns`: in the first half of the settle phase. A message of unknown outcome may be appended at any time,
    /// even between the final requests, and a follower may lag. Linear in the entries shown.
    pub fn had_time(&self, topic: &Topic, place: usize, asked_ns: u64) -> bool {
        let until_ns = self.settle_ns + asked_ns.saturating_sub(self.settle_ns) / 2;
        // Later entries were known later, so the earliest of all is when the first one was known.
        let rest: FastSet<&Value> = topic.log().iter().skip(place).map(|entry| &entry.value).collect();
        let acked = topic.acked().filter(|op| op.end_ns() <= until_ns).map(|op| &op.value);
        let shown = topic.answers.iter().copied().filter(|op| op.end_ns() <= until_ns).flat_map(values);
        let sent = topic.deliveries().filter(|sent| sent.time_ns <= until_ns).map(|sent| &sent.entry.value);
        acked.chain(shown).chain(sent).any(|value| rest.contains(value))
    }

    /// Whether the declared durability lets messages acknowledged or shown at `since_ns` be lost by the end.
    pub fn excuses(&self, since_ns: u64) -> bool {
        self.copies.may_be_cut(since_ns, u64::MAX)
    }
}

/// The most entries that an answer can have, if the answers seem to be limited. Linear.
fn limit(history: &History, topics: &[Topic]) -> Option<usize> {
    let lengths = topics.iter().flat_map(|topic| &topic.answers).map(|op| op.shown_entries().len());
    let most = lengths.max().filter(|most| *most > 0)?;
    topics.iter().any(|topic| kept_length(history, topic, most)).then_some(most)
}

/// Whether several nodes showed `most` entries because of a limit.
fn kept_length(history: &History, topic: &Topic, most: usize) -> bool {
    let full = || topic.answers.iter().filter(|op| op.shown_entries().len() == most);
    let nodes: FastSet<_> = full().map(|op| op.node.as_deref()).collect();
    let Some(reference) = topic.reference.filter(|op| op.shown_entries().len() == most) else {
        return false;
    };
    let first_ns = full().map(|op| op.end_ns()).min().unwrap_or(u64::MAX);
    let is_later = |message: &&Message| {
        message.is_asked_after(first_ns) && message.acked_ns().is_some_and(|ns| ns < reference.invoked_ns)
    };
    let messages = topic.messages.iter().map(|(value, message)| (*value, message));
    let later: FastMap<&Value, &Message> = messages.filter(|(_, message)| is_later(message)).collect();
    if is_unsent(history, topic, &later) {
        return false;
    }
    let begins: FastSet<&Value> = full().map(|op| &op.shown_entries()[0].value).collect();
    // Page sizes are round; log lengths are arbitrary.
    let is_round = most.is_multiple_of(10) || most.is_multiple_of(25) || most.is_power_of_two();
    let is_page = most >= FEWEST && is_round;
    nodes.len() >= topic.finals.len().min(2) && (is_page || begins.len() >= FEWEST)
}

/// Whether a subscriber that stayed connected received none of `later`, although some were due.
fn is_unsent(history: &History, topic: &Topic, later: &FastMap<&Value, &Message>) -> bool {
    let settle_ns = history.phase_began_ns(Phase::Settle).unwrap_or(0);
    topic.subscriptions.values().any(|subscription| {
        let Some(confirmed_ns) = subscription.op.and_then(|op| op.returned_ns()) else { return false };
        let is_owed = |message: &&Message| {
            message.is_asked_after(confirmed_ns) && message.acked_ns().is_some_and(|ns| ns < settle_ns)
        };
        let mut sent = subscription.deliveries.iter().map(|delivery| &delivery.entry.value);
        subscription.lasted(history, confirmed_ns)
            && later.values().any(is_owed)
            && !sent.any(|value| later.contains_key(value))
    })
}
