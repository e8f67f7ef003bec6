//! `kafka`: all answers fit one log for each key.
//!
//! **Definition.** After Jepsen's `kafka` checker. There is a log for each key that has each acknowledged message once, at
//! the offset that was acknowledged, perhaps messages of unknown outcome, and no others. Offsets may have gaps, and grow for
//! each client. A poll returns the beginning of what the log has from its offset on, which may be nothing, and no message
//! that was sent later. In the end every node returns every acknowledged message.
//!
//! **Soundness.** No poll has to be up to date, and clients' sends are not ordered among each other. Only the last poll at a
//! node, after the nodes have stopped changing, can prove a loss.
//!
//! **Complexity.** O(n log n) in the messages of all answers.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Map, Value as Json};

use crate::facts::caught_up::LastReads;
use crate::findings::proofs::{Proofs, node};
use crate::findings::text::at;
use crate::{Check, CheckResult, Need, Run, counts};
use histories::history::hash::FastMap;
use histories::history::{History, Op, Outcome, Value};
use loads::offsets::{offset, offsets, polled};

pub static KAFKA: Check = Check {
    name: "kafka",
    about: "Each log has every acknowledged message once, at its offset, and polls return them in order, without skipping any.",
    default_mode: |_| None,
    needs: &[Need::FinalReads],
    counted: &[("polled", "polled message", "polled messages")],
    check,
    loads: &[&loads::KAFKA],
    ..Check::DEFAULT
};

/// What the history shows of one key.
#[derive(Default)]
struct Log<'h> {
    /// The sends of each message. The load sends none twice.
    sends: FastMap<&'h Value, Vec<&'h Op>>,
    acknowledged: BTreeMap<i64, &'h Op>,
    /// By offset: the first message that was seen there, and the operation that showed it.
    messages: BTreeMap<i64, (Value, &'h Op)>,
    /// The same by message.
    offsets: FastMap<Value, (i64, &'h Op)>,
    /// By process: its last acknowledged send.
    last_sent: FastMap<u64, (i64, &'h Op)>,
}

/// What one poll returned for one key.
struct Part<'h> {
    op: &'h Op,
    key: Arc<str>,
    /// `None`: it had not asked for this key, or it is not known from where.
    from: Option<i64>,
    messages: Vec<(i64, Value)>,
}

fn check(run: &Run) -> CheckResult {
    let (history, mut proofs) = (run.history, Proofs::new(run.history));
    let (logs, evidence) = logs(history, &mut proofs);
    let finals = LastReads::new(history, |op| match &*op.f {
        "poll" => offsets(op.input()).unwrap_or_default().into_keys().collect(),
        _ => Vec::new(),
    });
    for (key, log) in logs.iter().filter(|(_, log)| !log.acknowledged.is_empty()) {
        log.must_be_kept(key, &finals, &mut proofs);
    }
    proofs.conclude(evidence)
}

/// Finds all violations but losses, which need final reads. Returns how much there was to judge.
pub fn judge_answers(history: &History, proofs: &mut Proofs<'_>) -> Map<String, Json> {
    logs(history, proofs).1
}

/// The logs that the answers must fit, and how much there was to judge.
fn logs<'h>(
    history: &'h History,
    proofs: &mut Proofs<'_>,
) -> (BTreeMap<Arc<str>, Log<'h>>, Map<String, Json>) {
    let mut logs: BTreeMap<Arc<str>, Log> = BTreeMap::new();
    let sends =
        || history.ops.iter().filter(|op| &*op.f == "send").filter_map(|op| Some((op, op.key.as_ref()?)));
    for (op, key) in sends() {
        logs.entry(key.as_str().into()).or_default().sends.entry(op.input()).or_default().push(op);
    }
    for (op, key) in sends().filter(|(op, _)| op.is_ok()) {
        match offset(op.output()) {
            Some(offset) => logs.entry(key.as_str().into()).or_default().acknowledge(key, offset, op, proofs),
            None => proofs.doubt(format!("a `send` was answered with {}, which is no offset", op.output())),
        }
    }
    let parts = parts(history, proofs);
    for part in &parts {
        let log = logs.entry(Arc::clone(&part.key)).or_default();
        for (offset, message) in &part.messages {
            log.must_be_sent(&part.key, message, part.op, proofs);
            log.place(&part.key, (*offset, message), part.op, proofs);
        }
    }
    for part in &parts {
        logs[&part.key].must_be_whole(part, proofs);
    }
    let acknowledged = logs.values().map(|log| log.acknowledged.len() as u64).sum();
    if acknowledged == 0 {
        proofs.doubt("no `send` was acknowledged, so no message could have been missed");
    }
    let polled = parts.iter().map(|part| part.messages.len() as u64).sum();
    let evidence = counts([("keys", logs.len() as u64), ("messages", acknowledged), ("polled", polled)]);
    (logs, evidence)
}

/// The parts of all answers to polls that have messages.
fn parts<'h>(history: &'h History, proofs: &mut Proofs<'_>) -> Vec<Part<'h>> {
    let mut parts = Vec::new();
    for op in history.ops.iter().filter(|op| &*op.f == "poll" && op.is_ok()) {
        let Some(mut logs) = polled(op.output()) else {
            proofs.doubt("a `poll` was not answered with a list of [offset, message] for each key");
            continue;
        };
        logs.retain(|_, messages| !messages.is_empty());
        let asked = if logs.is_empty() { None } else { offsets(op.input()) }.unwrap_or_default();
        parts.extend(logs.into_iter().map(|(key, messages)| Part {
            op,
            from: asked.get(&key).copied(),
            key,
            messages,
        }));
    }
    parts
}

/// `n1 acknowledged message 9 at offset 3`
fn told(op: &Op, (offset, message): (i64, &Value)) -> String {
    let verb = if &*op.f == "send" { "acknowledged" } else { "returned" };
    format!("{} {verb} message {message} at offset {offset}", node(op))
}

impl<'h> Log<'h> {
    fn acknowledge(&mut self, key: &str, offset: i64, op: &'h Op, proofs: &mut Proofs<'_>) {
        self.acknowledged.entry(offset).or_insert(op);
        self.place(key, (offset, op.input()), op, proofs);
        if let Some((before, earlier)) = self.last_sent.insert(op.process, (offset, op))
            && offset < before
        {
            proofs.add(("send-went-back", Some(key)), &[op], &[earlier], || {
                let (first, second) = (told(earlier, (before, earlier.input())), told(op, (offset, op.input())));
                format!("One client sent two messages to {key}, and the later one got the lower offset: {first}, and then {second}.")
            });
        }
    }

    /// Notes that `op` shows a message at an offset.
    fn place(&mut self, key: &str, (offset, message): (i64, &Value), op: &'h Op, proofs: &mut Proofs<'_>) {
        let (first, by) = self.messages.entry(offset).or_insert_with(|| (message.clone(), op));
        if first != message {
            proofs.add(("two-messages-one-offset", Some(key)), &[by, op], &[], || {
                let (one, other) = (told(by, (offset, first)), told(op, (offset, message)));
                format!("An offset of {key} has two messages: {one}, and {other}.")
            });
        }
        let (first, by) = *self.offsets.entry(message.clone()).or_insert((offset, op));
        if first != offset && self.sends.get(message).is_none_or(|sends| sends.len() == 1) {
            proofs.add(("two-offsets-one-message", Some(key)), &[by, op], &[], || {
                let (one, other) = (told(by, (first, message)), told(op, (offset, message)));
                format!("A message that was sent to {key} once has two offsets: {one}, and {other}.")
            });
        }
    }

    fn must_be_sent(&self, key: &str, message: &Value, poll: &Op, proofs: &mut Proofs<'_>) {
        let sends = self.sends.get(message).into_iter().flatten();
        let mut earlier = sends.filter(|send| Some(send.index) < poll.end_index());
        if earlier.clone().any(|send| send.outcome != Outcome::Fail) {
            return;
        }
        let returned = || format!("{} returned message {message} of {key}", node(poll));
        match earlier.next() {
            Some(send) => proofs.add(("failed-send-polled", Some(key)), &[send, poll], &[], || {
                format!(
                    "{}, although {} had answered its `send` with an error that rules that out.",
                    returned(),
                    node(send)
                )
            }),
            None => proofs.add(("phantom", Some(key)), &[poll], &[], || {
                format!("{}, which nobody had sent to that log.", returned())
            }),
        }
    }

    /// Makes sure that a poll returned a piece of the log that begins at its offset.
    fn must_be_whole(&self, Part { op, key, from, messages }: &Part<'_>, proofs: &mut Proofs<'_>) {
        let [(first, _), ..] = messages[..] else { return };
        let asked = || match from {
            Some(from) => format!("{} was polled for {key} from offset {from}", node(op)),
            None => format!("{} answered a poll with messages of {key}", node(op)),
        };
        if let Some(pair) = messages.windows(2).find(|pair| pair[0].0 >= pair[1].0) {
            return proofs.add(("out-of-order", Some(key)), &[op], &[], || {
                format!("{}, and returned offset {} after offset {}.", asked(), pair[1].0, pair[0].0)
            });
        }
        let from = from.unwrap_or(first);
        if first < from {
            return proofs.add(("poll-went-back", Some(key)), &[op], &[], || {
                format!("{}, and returned messages from offset {first} on.", asked())
            });
        }
        // The returned offsets are among the known ones, so the first difference is one that was left out.
        let mut pairs = self.messages.range(from..).zip(messages);
        if let Some(((offset, (message, by)), (next, _))) =
            pairs.find(|((known, _), (shown, _))| *known != shown)
        {
            proofs.add(("skipped", Some(key)), &[op], &[by], || {
                let known = told(by, (*offset, message));
                format!("{}, and returned offset {next} without offset {offset}, so its consumer never gets that one: {known}.", asked())
            });
        }
    }

    /// Makes sure that the last poll at each node came to the end.
    fn must_be_kept(&self, key: &str, finals: &LastReads<'_>, proofs: &mut Proofs<'_>) {
        let polls = finals.of(key, proofs);
        let is_polled_after = |offset: &_| {
            let mut logs =
                polls.iter().filter_map(|poll| Some((offsets(poll.input())?, polled(poll.output())?)));
            logs.any(|(asked, logs)| {
                asked.get(key) > Some(offset) || logs.get(key).is_some_and(|log| !log.is_empty())
            })
        };
        for poll in polls.iter().copied() {
            let Some(from) = offsets(poll.input()).and_then(|asked| asked.get(key).copied()) else {
                continue;
            };
            let Some(mut logs) = polled(poll.output()) else { continue };
            let highest = logs.remove(key).into_iter().flatten().map(|(offset, _)| offset).max();
            let next = highest.map_or(from, |highest| highest.saturating_add(1));
            let Some((offset, send)) = self.acknowledged.range(next..).next() else { continue };
            if highest.is_some() {
                proofs.doubt(format!(
                    "{} was not polled to the end of {key} in the time that the final reads may take",
                    node(poll)
                ));
            } else if finals.proves(send, poll, proofs) {
                // What no node has was lost by the one that acknowledged it. Otherwise this node differs from the others.
                let (blamed, witness) = if is_polled_after(offset) { (poll, *send) } else { (*send, poll) };
                proofs.add(("lost", Some(key)), &[blamed], &[witness], || {
                    format!(
                        "At {}, {} of {key}. In the end, at {}, {} returns nothing when it is polled from offset {from}.",
                        at(send.end_ns()),
                        told(send, (*offset, send.input())),
                        at(poll.invoked_ns),
                        node(poll)
                    )
                });
            }
        }
    }
}
