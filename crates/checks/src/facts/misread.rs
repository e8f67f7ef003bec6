//! Detects answers that the protocol file decodes wrongly.
//!
//! If a pattern of the protocol file matches nothing, or captures the wrong part of a line, a correct node seems to
//! have lost or invented everything. So if one kind of answer (reads, deliveries, log entries) contains no value that
//! was ever written, it is ignored as evidence.
//!
//! **Soundness.** A node that shows any known value was decoded correctly and is judged. A node that shows none is
//! judged only if it showed nothing else either. A single unknown message counts as a message that nobody sent: a
//! decoding error yields at least [`SYSTEMATIC`] of them.

use std::collections::BTreeMap;

use crate::Setup;
use crate::facts::phantom;
use histories::history::hash::{FastMap, FastSet};
use histories::history::sent::{word_of, words};
use histories::history::{History, MAX_UNREAD_FORMS, Op, UnmatchedLine, Value};
use loads::register::CAS;

/// Minimum number of unknown messages, without any known one, that indicates a decoding error.
const SYSTEMATIC: usize = 3;
/// The same for values of keys. Higher, because all replicas may hold the same corrupt value and return it several
/// times.
const SYSTEMATIC_VALUES: usize = 12;
/// Maximum length of a line that is certainly not truncated.
const MAX_WHOLE_LINE: usize = 400;
/// Maximum length of a quoted line, characters.
const QUOTED_CHARS: usize = 120;

/// Topic, if there are topics, and value.
type Message<'h> = (Option<&'h str>, &'h Value);

/// Messages sent by operations called `f`.
fn sent<'h>(history: &'h History, f: &str) -> FastSet<Message<'h>> {
    history.ops.iter().filter(|op| &*op.f == f).map(|op| (op.key.as_deref(), &op.value)).collect()
}

/// Appends how to inspect the raw responses.
fn with_advice(why: String) -> String {
    let end = if why.ends_with('?') { "" } else { ";" };
    format!("{why}{end} `harness try` shows requests and answers")
}

/// Why deliveries to processes could not be decoded; `None` if they were, or there were none.
pub fn deliveries(history: &History) -> Option<String> {
    let shown = history.deliveries.iter().filter(|delivery| delivery.subscriber.is_none());
    // Broadcasts have no topics, even if a line names one.
    let shown = shown.map(|delivery| (None, &delivery.entry.value));
    let sent = sent(history, "broadcast").into_iter().map(|(_, value)| (None, value)).collect();
    let unread = || history.unread.iter().filter(|unread| unread.subscriber.is_none());
    let of_node = |node: &str| unread().filter(|unread| &*unread.node == node).count();
    let is_every_form_known = history.contract.nodes.iter().all(|node| of_node(node) < MAX_UNREAD_FORMS)
        && unread().all(|unread| unread.line.chars().count() <= MAX_WHOLE_LINE);
    let why = why("deliver", &sent, shown, unread().map(|unread| &*unread.line), is_every_form_known);
    why.map(with_advice)
}

/// Why some deliveries to processes could not be decoded: a node printed a message in a line that begins like its
/// deliveries, and has no other line with it.
pub fn partly_decoded(history: &History) -> Option<String> {
    fn message(unread: &UnmatchedLine) -> Option<(&str, &str)> {
        let rest = unread.line.get(unread.message_at?..)?;
        Some((&*unread.node, word_of(rest.as_bytes())))
    }
    let mut missed: FastSet<_> = history.unread.iter().filter_map(message).collect();
    if missed.is_empty() {
        return None;
    }
    let sent: Vec<String> = sent(history, "broadcast").into_iter().map(|(_, value)| value.plain()).collect();
    let sent: FastSet<&str> = sent.iter().map(|text| word_of(text.as_bytes())).collect();
    missed.retain(|(_, word)| sent.contains(word));
    remove_delivered(history, &mut missed);
    let is_missed =
        |unread: &&UnmatchedLine| message(unread).is_some_and(|message| missed.contains(&message));
    history.unread.iter().find(is_missed).map(|unread| {
        with_advice(format!(
            "`deliver` of the protocol file does not fit every delivery: {} also printed `{}`",
            unread.node,
            quoted(&unread.line)
        ))
    })
}

/// Removes the messages that a node delivered, each given by the node and its first word.
fn remove_delivered<'h>(history: &'h History, messages: &mut FastSet<(&'h str, &'h str)>) {
    for delivery in history.deliveries.iter().filter(|delivery| delivery.subscriber.is_none()) {
        if let Value::Text(text) = &delivery.entry.value {
            messages.remove(&(&*delivery.node, word_of(text.as_bytes())));
        }
    }
}

/// A line printed by `node` that contains `message` but was not recognised as a delivery. `None` also if nodes print such
/// lines about messages whose delivery was recognised: then they report something else.
pub fn unmatched_line(history: &History, node: &str, message: &Value) -> Option<String> {
    let of_processes = || history.unread.iter().filter(|unread| unread.subscriber.is_none());
    let word = message.plain();
    let line = of_processes().rfind(|unread| &*unread.node == node && holds(&unread.line, &word))?;
    let named = of_processes().flat_map(|unread| {
        let words = words(unread.line.as_bytes()).filter_map(|(_, word)| std::str::from_utf8(word).ok());
        words.map(|word| (&*unread.node, word))
    });
    let named: FastSet<_> = named.collect();
    let mut undelivered = named.clone();
    remove_delivered(history, &mut undelivered);
    (undelivered.len() == named.len()).then(|| quoted(&line.line))
}

/// Which log data could not be decoded.
pub struct Logs {
    /// Whether entries in answers are affected.
    pub entries: bool,
    /// Whether subscriber deliveries are affected.
    pub subscriptions: bool,
    /// Why; `None`: all was decoded.
    pub why: Option<String>,
}

/// Decides whether log entries, and deliveries to subscribers, could not be decoded.
pub fn logs(history: &History) -> Logs {
    let sent = sent(history, "publish");
    let asked = || history.ops.iter().filter(|op| &*op.f == "history");
    let entries =
        asked().flat_map(|op| op.shown_entries().iter().map(|entry| (op.key.as_deref(), &entry.value)));
    let unread = asked().filter_map(|op| history.not_understood.get(&op.index));
    let entries = why(
        "entry",
        &sent,
        entries,
        unread.map(|answer| &**answer).filter(|answer| !answer.is_empty()),
        false,
    );

    let delivered = history.deliveries.iter().filter(|delivery| delivery.subscriber.is_some());
    let delivered = delivered.map(|delivery| (delivery.key.as_deref(), &delivery.entry.value));
    let unread = history.unread.iter().filter(|unread| unread.subscriber.is_some());
    let subscriptions = why("deliver", &sent, delivered, unread.map(|unread| &*unread.line), false);
    let why: Vec<&str> = entries.iter().chain(&subscriptions).map(String::as_str).collect();
    Logs {
        entries: entries.is_some(),
        subscriptions: subscriptions.is_some(),
        why: (!why.is_empty()).then(|| with_advice(why.join("; "))),
    }
}

/// Removes the kinds of reads and snapshots that could not be decoded, and tells why; `None` if all were. Defaults
/// (`0`, `""`) are valid answers for a missing key, unless every read at every node says that the key is missing while
/// snapshots show it.
pub fn without_misread_values(history: &History, setup: Setup) -> Option<(String, History)> {
    if history.contract.nodes.is_empty() || matches!(setup, Setup::MaelstromFile | Setup::MaelstromFlags) {
        // It was recorded by another tool, or in a fixed protocol, so nothing that the user wrote has decoded it.
        return None;
    }
    if begins_with_written_values(history) {
        return None;
    }
    let swapped = history.ops.iter().filter(|op| *op.f == *CAS.name).filter_map(|op| CAS.written(&op.value));
    let swapped: Vec<Value> = swapped.collect();
    let written: FastSet<&Value> =
        history.ops.iter().filter(|op| &*op.f == "write").map(|op| &op.value).chain(&swapped).collect();
    let asked = written.iter().min()?;
    let mut understood: FastSet<&str> = FastSet::default();
    let mut strange: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
    for op in history.ops.iter().filter(|op| op.is_ok()) {
        let kind = match (op.snapshot(), op.level()) {
            (Some(_), _) | (_, Some(_)) => &*op.f,
            (None, None) => continue,
        };
        let held = op.snapshot().into_iter().flat_map(|held| held.values()).map(|held| &held.value);
        let single = op.snapshot().is_none().then_some(&op.value);
        for value in held.chain(single).filter(|value| !phantom::looks_like_default(value)) {
            if written.contains(value) {
                understood.insert(kind);
            } else {
                strange.entry(kind).or_default().push(value);
            }
        }
    }
    let is_misread =
        |kind: &str, values: &[&Value]| !understood.contains(kind) && values.len() >= SYSTEMATIC_VALUES;
    let misread = strange.iter().filter(|(kind, values)| is_misread(kind, values));
    let misread: FastSet<&Value> = misread.flat_map(|(_, values)| values).copied().collect();
    // Snapshots may be built from such reads and contain a written value by chance.
    strange.retain(|kind, values| {
        is_misread(kind, values) || values.iter().any(|value| misread.contains(value))
    });
    let without = |misread: &dyn Fn(&str) -> bool| {
        let mut rest = history.clone();
        rest.ops.retain(|op| !misread(&op.f));
        rest
    };
    let Some((kind, values)) = strange.first_key_value() else {
        let kind = understood.contains("snapshot").then(|| never_there(history, &understood)).flatten()?;
        let of_file = format!("do the nodes serve the path of `[{kind}]` in the protocol file?");
        let why = format!(
            "every `{kind}` was answered as if there were no such key, even at nodes that had acknowledged a write of it and show \
             it in `snapshot`: {}",
            setup.file_or_program(&of_file, "does the client program ask for the right key?")
        );
        return Some((with_advice(why), without(&|f| f == kind)));
    };
    let of_file = format!("does `value` of `[{kind}]` in the protocol file say where the value is?");
    let why = format!(
        "none of the {} values that `{kind}` showed had been written: one is `{}`, where `{}` had been written; {}",
        values.len(),
        quoted(&values[0].plain()),
        quoted(&asked.plain()),
        setup.file_or_program(&of_file, "does the client program answer with the value as it was written?"),
    );
    Some((with_advice(why), without(&|f| strange.contains_key(f))))
}

/// Whether the first value that each kind of answer showed had been written. That is the usual case, and needs no table of all values.
fn begins_with_written_values(history: &History) -> bool {
    let mut first: BTreeMap<&str, Option<&Value>> = BTreeMap::new();
    for op in history.ops.iter().filter(|op| op.is_ok() && (op.snapshot().is_some() || op.level().is_some()))
    {
        let known = first.entry(&op.f).or_default();
        let held = op.snapshot().into_iter().flat_map(|held| held.values()).map(|held| &held.value);
        *known = known.or_else(|| held.chain([&op.value]).find(|value| !phantom::looks_like_default(value)));
    }
    let is_written = |value: &Value| history.ops.iter().any(|op| op.value == *value && &*op.f == "write");
    first.into_values().all(|value| value.is_some_and(is_written))
}

/// A kind of read, not in `understood`, that never found anything, although at least [`SYSTEMATIC`] times the key had
/// been written and a snapshot of the same node shows it; at least once the node had acknowledged the write itself.
/// Servers answer an unknown path like a missing key.
fn never_there<'h>(history: &'h History, understood: &FastSet<&str>) -> Option<&'h str> {
    let mut written: FastMap<&str, u64> = FastMap::default();
    let mut taken: FastMap<(&str, &str), u64> = FastMap::default();
    let mut shown: FastSet<(&str, &str)> = FastSet::default();
    let mut deleted: FastSet<&str> = FastSet::default();
    let at = |op: &'h Op| Some((op.node.as_deref()?, op.key.as_deref()?));
    for op in &history.ops {
        if let Some(held) = op.snapshot() {
            let there = held.iter().filter(|(_, held)| held.value != Value::Nil);
            shown.extend(
                op.node
                    .as_deref()
                    .into_iter()
                    .flat_map(|node| there.clone().map(move |(key, _)| (node, &**key))),
            );
        }
        match (&*op.f, at(op), op.returned_ns()) {
            ("delete", Some((_, key)), _) => {
                deleted.insert(key);
            }
            ("write", Some(place), Some(returned_ns)) if op.is_ok() => {
                let earliest = |since: &mut u64| *since = returned_ns.min(*since);
                earliest(written.entry(place.1).or_insert(u64::MAX));
                earliest(taken.entry(place).or_insert(u64::MAX));
            }
            _ => {}
        }
    }
    let mut missed: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    let reads = history.ops.iter().filter(|op| op.is_ok() && op.level().is_some() && op.snapshot().is_none());
    for op in reads.filter(|op| !understood.contains(&*op.f) && op.value == Value::Nil) {
        let Some(place) = at(op).filter(|place| shown.contains(place) && !deleted.contains(place.1)) else {
            continue;
        };
        let before = |since: Option<&u64>| usize::from(since.is_some_and(|since| *since < op.invoked_ns));
        let (all, own) = missed.entry(&op.f).or_default();
        *all += before(written.get(place.1));
        *own += before(taken.get(&place));
    }
    missed.into_iter().find(|(_, (all, own))| *all >= SYSTEMATIC && *own > 0).map(|(kind, _)| kind)
}

/// Why none of the messages shown was ever sent; `unread` are lines that `pattern` did not match. If they have
/// `every_form` of such lines, and no message is in them, no pattern could fit.
fn why<'h>(
    pattern: &str,
    sent: &FastSet<Message<'_>>,
    shown: impl Iterator<Item = Message<'h>>,
    unread: impl Iterator<Item = &'h str>,
    every_form: bool,
) -> Option<String> {
    let mut unknown: Vec<&Value> = Vec::new();
    for message in shown {
        if sent.contains(&message) {
            return None;
        }
        unknown.push(message.1);
    }
    let (_, asked) = sent.iter().min()?;
    if unknown.len() >= SYSTEMATIC {
        return Some(format!(
            "none of the {} messages that `{pattern}` of the protocol file found had been sent: one is `{}`, where `{}` had \
             been sent; is its group `value` the message and nothing else, and `key`, where there is one, the topic?",
            unknown.len(),
            quoted(&unknown[0].plain()),
            quoted(&asked.plain()),
        ));
    }
    // Prefer a line that contains a message to startup output.
    let words: Vec<String> = sent.iter().map(|(_, value)| value.plain()).collect();
    let names = |line: &&&str| words.iter().any(|word| holds(line, word));
    let unread: Vec<&str> = unread.collect();
    let other = unread.last().filter(|_| !every_form);
    let sample = unread.iter().rev().find(names).or(other).filter(|_| unknown.is_empty())?;
    Some(format!("`{pattern}` of the protocol file fits nothing that came, such as `{}`", quoted(sample)))
}

/// Whether `line` contains `word` as a whole word.
fn holds(line: &str, word: &str) -> bool {
    line.match_indices(word).any(|(at, _)| {
        let apart = |c: Option<char>| c.is_none_or(|c| !c.is_alphanumeric());
        apart(line[..at].chars().next_back()) && apart(line[at + word.len()..].chars().next())
    })
}

fn quoted(text: &str) -> String {
    let mut chars = text.chars();
    let beginning: String = chars.by_ref().take(QUOTED_CHARS).collect();
    if chars.next().is_some() { beginning + "…" } else { beginning }
}
