//! `kafka` as Maelstrom records it: `[[:send "4" [offset message]]]`, `[[:poll {"4" [[offset message] …]}]]` and `:assign`.
//!
//! A poll does not say where it began. Its client goes on after the highest offset that it has polled. That position is not
//! known after an `assign`, which may begin at a committed offset, nor after a poll without an answer, whose commit may be what
//! failed. An `assign` with `:seek-to-beginning?` begins the final polls.
//!
//! A message is **lost** if no poll has it, although polls went past it, or the final ones came to an end before it.
//!
//! Some versions of Maelstrom record the final polls without their messages. They go on polling until the last acknowledged
//! message of each log has come, or for 10 s, so an earlier end shows that these came.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Map, Value as Json};

use super::translate;
use crate::Verdict;
use crate::checks::kafka::judge_answers;
use crate::findings::proofs::{Proofs, node};
use crate::plain::{CheckOptions, PlainCheck, PlainResult};
use histories::history::calls::{Call, Calls};
use histories::history::{History, Outcome, Value};
use loads::offsets::{Offsets, offset, polled};

pub(super) static KAFKA: PlainCheck = PlainCheck { name: "kafka", about: "", models: &[], judge };

pub(super) const FUNCTIONS: [&str; 5] = ["send", "poll", "assign", "crash", "debug-topic-partitions"];

/// Final polls that end within this time did not reach Maelstrom's limit, ns.
const CAUGHT_UP_NS: i64 = 9_000_000_000;
/// Maelstrom's keys are numbers, which a story could not tell from offsets.
const LOG: &str = "log ";

const UNRECORDED: &str = "the final polls were recorded without their messages; that they ended early shows that each log was \
                          polled to its end";

#[derive(Default)]
struct Consumer {
    /// Where its next poll of a log begins, if that is known.
    positions: Offsets,
    /// Whether its polls are final ones.
    is_final: bool,
    /// Its last final poll, as an index into the operations, and the logs of which that had messages.
    last: Option<(usize, Vec<Arc<str>>)>,
}

/// The operations of a history as those of our load, and what its polls show.
#[derive(Default)]
struct Replay {
    history: History,
    consumers: BTreeMap<u32, Consumer>,
    /// By log and offset: the first poll that returned it, as an index into the operations.
    seen: BTreeMap<Arc<str>, BTreeMap<i64, usize>>,
    /// The invocation of the first poll whose messages are not known.
    first_unanswered: Option<u64>,
    /// The operations of the final consumers.
    finals: Vec<Call>,
    has_unrecorded_finals: bool,
}

fn judge(calls: &Calls, _: &CheckOptions) -> Result<PlainResult, String> {
    let mut replay = Replay::default();
    for call in &calls.calls {
        replay.add(calls, call)?;
    }
    let mut proofs = Proofs::new(&replay.history);
    let evidence = judge_answers(&replay.history, &mut proofs);
    if replay.seen.is_empty() {
        proofs.doubt("no poll is recorded with a message, so it was not seen what polls return");
    }
    let unseen = replay.find_losses(&mut proofs);
    if unseen > 0 && !replay.has_caught_up_unrecorded(calls) {
        proofs.doubt(format!(
            "{unseen} acknowledged message(s) were never polled, and no final poll shows whether they are there"
        ));
    }
    let mut result = proofs.conclude(evidence);
    if unseen > 0 && result.verdict == Verdict::Valid {
        result.reason = Some(UNRECORDED.to_owned());
    }
    Ok(translate::result(calls, result, |key| key.strip_prefix(LOG).unwrap_or(key)))
}

fn log(key: &Json) -> Arc<str> {
    format!("{LOG}{}", Value::from_json(key).plain()).into()
}

/// What follows the function in the only step of `value`, which must have the function `f`.
fn operands<'v>(value: &'v Json, f: &str) -> Option<&'v [Json]> {
    let [Json::Array(step)] = value.as_array()?.as_slice() else { return None };
    let (verb, operands) = step.split_first()?;
    (verb.as_str()?.trim_start_matches(':') == f).then_some(operands)
}

impl Replay {
    fn add(&mut self, calls: &Calls, call: &Call) -> Result<(), String> {
        let [input, output] = [call.input, call.output].map(|id| calls.values.get(id).to_json());
        let expected =
            |form: &str| format!("expected {form} in operation {}: {}", call.invoke, calls.describe(call));
        match calls.name(call) {
            "send" => {
                let Some([key, message]) = operands(&input, "send") else {
                    return Err(expected("[[:send key message]]"));
                };
                let offset = match operands(&output, "send") {
                    Some([to, Json::Array(pair)]) if log(to) == log(key) && pair.get(1) == Some(message) => {
                        Value::from_json(&pair[0])
                    }
                    _ if output.is_null() || output == input => Value::Nil,
                    _ => {
                        return Err(expected("[[:send key [offset message]]] with the same key and message"));
                    }
                };
                let mut op = translate::op(calls, call, Value::from_json(message), offset);
                op.key = Some((*log(key)).into());
                self.history.ops.push(op);
            }
            "poll" => match operands(&output, "poll") {
                Some([Json::Object(logs)]) => self.poll(calls, call, logs),
                Some([Json::Null]) => self.poll(calls, call, &Map::new()),
                Some([]) => self.poll_without_answer(call),
                _ if output.is_null() => self.poll_without_answer(call),
                _ => return Err(expected("[[:poll {key [[offset message] …]}]]")),
            },
            "assign" if call.outcome != Outcome::Fail => {
                let is_final = call.outcome == Outcome::Ok && calls.final_reads.contains(&call.invoke);
                let rewound = input.as_array().filter(|_| is_final).into_iter().flatten();
                let positions = rewound.map(|key| (log(key), 0)).collect();
                self.consumers.insert(call.process, Consumer { positions, is_final, last: None });
                self.finals.extend(is_final.then_some(*call));
            }
            "crash" => drop(self.consumers.remove(&call.process)),
            f if FUNCTIONS.contains(&f) => {}
            f => {
                return Err(format!("the check `kafka` knows send, poll and assign; this history has `{f}`"));
            }
        }
        Ok(())
    }

    fn poll(&mut self, calls: &Calls, call: &Call, logs: &Map<String, Json>) {
        let (consumer, at) = (self.consumers.entry(call.process).or_default(), self.history.ops.len());
        let named = logs.iter().map(|(key, messages)| (format!("{LOG}{key}"), messages.clone()));
        let output = Value::from_json(&Json::Object(named.collect()));
        let (mut from, mut with_messages) = (Map::new(), Vec::new());
        for (key, messages) in polled(&output).unwrap_or_default() {
            let Some(highest) = messages.iter().map(|(offset, _)| *offset).max() else { continue };
            let seen = self.seen.entry(Arc::clone(&key)).or_default();
            for (offset, _) in &messages {
                seen.entry(*offset).or_insert(at);
            }
            let before = consumer.positions.get(&key).copied();
            from.extend(before.map(|before| (key.to_string(), Json::from(before))));
            consumer
                .positions
                .insert(Arc::clone(&key), highest.saturating_add(1).max(before.unwrap_or(i64::MIN)));
            with_messages.push(key);
        }
        if consumer.is_final {
            consumer.last = Some((at, with_messages));
            self.finals.push(*call);
        }
        self.history.ops.push(translate::op(calls, call, Value::from_json(&Json::Object(from)), output));
    }

    fn poll_without_answer(&mut self, call: &Call) {
        let consumer = self.consumers.entry(call.process).or_default();
        (consumer.positions, consumer.last) = (Offsets::new(), None);
        self.first_unanswered.get_or_insert(call.invoke.into());
        if consumer.is_final {
            self.finals.push(*call);
            self.has_unrecorded_finals |= call.outcome == Outcome::Ok;
        }
    }

    /// Returns the number of acknowledged messages that no poll has.
    fn find_losses(&self, proofs: &mut Proofs<'_>) -> u64 {
        let (ops, mut unseen, mut lost) = (&self.history.ops, 0, BTreeSet::new());
        for send in ops {
            let (Some(key), Some(offset)) = (&send.key, offset(send.output())) else { continue };
            let seen = self.seen.get(key.as_str());
            let next = seen.and_then(|seen| seen.range(offset..).next());
            if next.is_some_and(|(next, _)| *next == offset) {
                continue;
            }
            unseen += 1;
            if lost.contains(key) {
                continue;
            }
            let found = match next {
                Some((next, poll)) => Some(&ops[*poll])
                    .filter(|poll| self.first_unanswered.is_none_or(|first| Some(first) > poll.end_index()))
                    .map(|poll| (poll, format!("although {} returned offset {next}", node(poll)))),
                None => self.final_poll_at_the_end_of(key).map(|poll| &ops[poll]).and_then(|poll| {
                    let story = format!("and {} has no more messages for a final poll", node(poll));
                    (send.end_index() < Some(poll.index)).then_some((poll, story))
                }),
            };
            let Some((poll, how)) = found else { continue };
            lost.insert(key);
            proofs.add(("lost", Some(key)), &[send], &[poll], || {
                let (node, message) = (node(send), send.input());
                format!("{node} acknowledged message {message} at offset {offset} of {key}. No poll returned it, {how}.")
            });
        }
        unseen
    }

    /// The last poll of a final consumer of this log, unless one of them was still getting messages.
    fn final_poll_at_the_end_of(&self, key: &str) -> Option<usize> {
        let consumers = self.consumers.values().filter(|consumer| consumer.positions.contains_key(key));
        let mut polls = consumers.filter_map(|consumer| consumer.last.as_ref());
        let latest = polls.clone().map(|(poll, _)| *poll).max();
        latest.filter(|_| polls.all(|(_, with_messages)| with_messages.iter().all(|it| **it != *key)))
    }

    fn has_caught_up_unrecorded(&self, calls: &Calls) -> bool {
        let times = |call: &Call| calls.times_ns(call).filter(|_| call.outcome == Outcome::Ok);
        let times: Vec<[i64; 2]> = self.finals.iter().map(times).collect::<Option<_>>().unwrap_or_default();
        let is_early = |[first_ns, _]: &[i64; 2]| {
            times.iter().all(|[_, ended_ns]| ended_ns.saturating_sub(*first_ns) < CAUGHT_UP_NS)
        };
        self.has_unrecorded_finals && times.first().is_some_and(is_early)
    }
}
