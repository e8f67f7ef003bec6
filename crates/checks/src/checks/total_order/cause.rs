//! Causes of violations of the `total-order` check.

use super::arrival::{brought, came};
use super::early::{before_all_others, delivered_alone, too_early, waits_for_others};
use super::facts::{Broadcasts, MessageId, ProcessId};
use super::repeated::{
    arrival_decides, holds_back_by_sender, neither_waited, only_in_silence, sent_out_of_order,
};
use super::timestamps::senders_decide;
use super::violation::OrderViolation;
use crate::causes::Cause;
use crate::causes::sent::{held_up, lost_in, sent_again, sent_less, sent_to, sent_to_few};
use crate::facts::misread;
use crate::findings::text::{at, duration, list, times};
use histories::history::hash::FastSet;
use histories::history::sent::SentWrite;
use histories::history::{Delivery, Value};

/// Shorter texts occur in messages by chance.
const MIN_PART: usize = 3;
/// Minimum number of message pairs that show a pattern.
const SYSTEMATIC: usize = 5;
/// A fault that begins within this time of the last delivery of a process may have stopped it, ns.
const STOPPED_WITHIN_NS: u64 = 200_000_000;

impl OrderViolation<'_> {
    pub(super) fn cause(&self, facts: &Broadcasts) -> Cause {
        match *self {
            Self::Unknown(delivery) => explain_unknown_text(facts, &delivery.entry.value.plain()),
            Self::Order { first, then, here, there } => {
                // Not applicable to a process that waits for others before delivering its own messages.
                let own = |id, process: ProcessId| {
                    facts.is_own(id, facts.sequences[process].node) && !waits_for_others(facts, process)
                };
                let own_first = Cause::when(own(first, here) && own(then, there), || {
                    "Each of them delivered its own message first.".to_owned()
                });
                too_early(facts, here, [first, then], there)
                    .or(|| too_early(facts, there, [then, first], here))
                    .and(senders_decide(facts, [here, there], [first, then]))
                    .or(|| neither_waited(facts, [here, there], [first, then]))
                    .or(|| arrival_decides(facts, [here, there]))
                    .or(|| both_had_both(facts, [here, there], [first, then]))
                    .or(|| own_first)
                    .and(only_in_silence(facts, here, there))
            }
            // The process may have printed the delivery in a line that was not recognised.
            Self::Gap { missing, lacks, .. }
            | Self::Missing { message: missing, lacks, .. }
            | Self::OwnMissing { message: missing, process: lacks } => {
                let sequence = &facts.sequences[lacks];
                let (node, value) = (sequence.node, facts.value(missing));
                let own = |id: MessageId| facts.sender(id) == Some(node);
                // A node that prints its own messages in the recognised form only announces what it sends.
                let echoes = own(missing) && sequence.items.iter().any(|(id, _)| own(*id));
                Cause::when(facts.history.deliveries.is_empty(), || {
                    "No delivery was seen of any node: each must be printed on standard output, and flushed after each line.".to_owned()
                })
                .or(|| {
                    let line = misread::unmatched_line(facts.history, node, value).filter(|_| !echoes);
                    Cause::of(line, |line| {
                        format!("{node} also printed `{line}`, which `deliver` of the protocol file does not fit.")
                    })
                })
                .or(|| stopped_before(facts, lacks, missing))
                .or(|| match *self {
                    Self::Gap { had, .. } | Self::Missing { had, .. } => delivered_alone(facts, had, missing),
                    _ => Cause::none(),
                })
                .or(|| match own(missing) {
                    true if matches!(self, Self::OwnMissing { .. }) => {
                        sent_to_few(facts.history, value, node)
                    }
                    true => Cause::none(),
                    false => {
                        let others = sequence.items.iter().filter(|(id, _)| !own(*id));
                        let others = others.map(|(_, delivery)| &delivery.entry.value);
                        sent_less(facts.history, value, node, others)
                            .or(|| match *self {
                                Self::Gap { later, .. } => before_it_came(facts, lacks, later, missing),
                                _ => Cause::none(),
                            })
                            .or(|| sent_to(facts.history, value, node, &facts.name(missing)))
                    }
                })
            }
            Self::Repeated([_, again]) => why_twice(facts, again),
            Self::Fifo { first: late, then, process } | Self::Causal { cause: late, then, process, .. } => {
                let is_fifo = matches!(self, Self::Fifo { .. });
                let by_sender = if is_fifo { sent_out_of_order(facts, late, then) } else { Cause::none() };
                by_sender
                    .or(|| when_it_came(facts, late, then, process))
                    .or(|| before_all_others(facts, process, then, late))
                    .and(holds_back_by_sender(facts, process, [late, then]))
            }
            Self::Early { .. } => Cause::none(),
        }
    }
}

/// If a process delivered `first` before it received `then`, which had been sent already.
fn before_it_came(facts: &Broadcasts, process: ProcessId, first: MessageId, then: MessageId) -> Cause {
    let delivered = facts.delivery_of(process, first);
    let delivered = delivered
        .filter(|first| facts.messages[then].asked_ns().is_some_and(|asked_ns| asked_ns < first.time_ns));
    let early = came(facts, then, process).zip(delivered).filter(|(came, first)| first.time_ns < *came);
    Cause::of(early, |(came, delivered)| {
        format!(
            "{} delivered {} at {}, {} before {} came to it.",
            facts.sequences[process].node,
            facts.name(first),
            at(delivered.time_ns),
            duration(came - delivered.time_ns),
            facts.name(then),
        )
    })
}

/// How long a received message may stay unread, excluding CPU starvation, ns.
const READ_WITHIN_NS: u64 = 50_000_000;

/// Maximum latency of a message that was not delayed, ns.
const AT_ONCE_NS: u64 = 1_000_000;

/// If both processes had certainly read both messages when they delivered the first of them.
fn both_had_both(facts: &Broadcasts, processes: [ProcessId; 2], messages: [MessageId; 2]) -> Cause {
    let has_both = |process: ProcessId| {
        let first = messages.iter().filter_map(|id| facts.delivery_of(process, *id));
        let Some(first_ns) = first.map(|delivery| delivery.time_ns).min() else { return false };
        let node = facts.sequences[process].node;
        let is_read = |came_ns: u64| {
            came_ns + READ_WITHIN_NS + facts.history.waited_ns(node, came_ns, first_ns) < first_ns
        };
        messages.iter().all(|id| came(facts, *id, process).is_some_and(is_read))
    };
    Cause::when(processes.into_iter().all(has_both), || {
        let [one, other] = processes.map(|process| facts.sequences[process].node);
        let [first, then] = messages.map(|message| facts.name(message));
        format!(
            "{one} and {other} had each received both {first} and {then} before they delivered one of them."
        )
    })
}

/// If a node was sent the message more often than those that it delivered once.
fn why_twice(facts: &Broadcasts, again: &Delivery) -> Cause {
    let here = || facts.sequences.iter().filter(|sequence| *sequence.node == *again.node);
    let repeated = here().flat_map(|sequence| &sequence.repeated);
    let repeated: FastSet<&Value> = repeated.map(|[first, _]| &first.entry.value).collect();
    let once = here().flat_map(|sequence| &sequence.items).map(|(_, delivery)| &delivery.entry.value);
    let once = once.filter(|value| !repeated.contains(value));
    sent_again(facts.history, &again.entry.value, &again.node, once)
}

/// When a process that delivered `then` first received `late`.
fn when_it_came(facts: &Broadcasts, late: MessageId, then: MessageId, process: ProcessId) -> Cause {
    let (history, node) = (facts.history, facts.sequences[process].node);
    let sent = brought(facts, late, process);
    let arrived = sent.iter().find(|sent| !sent.lost);
    let delivered = facts.delivery_of(process, then);
    Cause::of(arrived.zip(delivered).filter(|_| !facts.is_own(late, node)), |(arrived, delivered)| {
        let (late_id, then_id) = (late, then);
        let (late, then) = (facts.name(late), facts.name(then));
        let (first, from, when) = (sent[0], &arrived.from, at(arrived.time));
        let came_ns = history.sent.as_ref().and_then(|all| all.arrival(arrived)).filter(|_| !first.lost);
        if let Some(came_ns) = came_ns.filter(|came_ns| *came_ns < delivered.time_ns) {
            let other = swapped_before(facts, late_id, then_id, node);
            return format!(
                "{late} had come to {node} at {}, before {node} delivered {then}.{other}",
                at(came_ns)
            );
        }
        let held_up = held_up(history, arrived);
        match came_ns {
            Some(came_ns) if arrived.time < delivered.time_ns && came_ns - arrived.time > AT_ONCE_NS => {
                let [when, came] = times([arrived.time, came_ns]);
                return format!(
                    "{from} sent {late} to {node} at {when}{held_up}, and it came only at {came}, after {node} had delivered {then}."
                );
            }
            None if arrived.time < delivered.time_ns => {
                let other = swapped_before(facts, late_id, then_id, node);
                return format!(
                    "{from} had sent {late} to {node} at {when}{held_up}, before {node} delivered {then}.{other}"
                );
            }
            _ => {}
        }
        let relayed = came_to_relay(facts, late_id, arrived);
        let after = format!("only at {when}, after {node} had delivered {then}.{relayed}");
        match first.lost {
            true => format!(
                "{}'s first message with {late} to {node}, at {}, was lost{}. The first to arrive was sent {after}",
                first.from,
                at(first.time),
                lost_in(history, first)
            ),
            false => format!("{from} sent {late} to {node} {after}"),
        }
    })
}

/// ` It had come to B at 14.976 s, during "reorder …".`: if the sender of `relayed` only passed the message on.
fn came_to_relay(facts: &Broadcasts, message: MessageId, relayed: &SentWrite) -> String {
    let (history, relay) = (facts.history, &*relayed.from);
    let all = history.sent.as_ref().filter(|_| !facts.is_own(message, relay));
    let came = all.and_then(|all| {
        let sent = all.brought(facts.value(message), relay).into_iter();
        let came = sent.filter(|sent| !sent.lost).filter_map(|sent| Some((all.arrival(sent)?, sent)));
        came.min_by_key(|(came_ns, _)| *came_ns).filter(|(came_ns, _)| *came_ns <= relayed.time)
    });
    came.map_or_else(String::new, |(came_ns, sent)| {
        format!(" It had come to {relay} at {}{}.", at(came_ns), held_up(history, sent))
    })
}

/// If a process stopped delivering long before `missing` was sent, which makes that message irrelevant.
fn stopped_before(facts: &Broadcasts, process: ProcessId, missing: MessageId) -> Cause {
    let here = &facts.sequences[process];
    let times = here.items.last().map(|(_, last)| last.time_ns).zip(facts.messages[missing].asked_ns());
    // A sender that does not show its own messages need not deliver anything for others to get them.
    let stopped = times.filter(|_| facts.shows(process, missing)).and_then(|(last_ns, asked_ns)| {
        let is_between = |id: &MessageId| {
            facts.shows(process, *id)
                && facts.messages[*id].asked_ns().is_some_and(|ns| last_ns < ns && ns < asked_ns)
        };
        let between = (0..facts.messages.len()).filter(is_between).count();
        (between >= SYSTEMATIC).then_some((last_ns, between))
    });
    Cause::of(stopped, |(last_ns, between)| {
        let faults = facts.history.faults.iter().filter(|fault| !fault.did_nothing());
        let began = faults.filter(|fault| fault.began_ns.abs_diff(last_ns) < STOPPED_WITHIN_NS);
        let began: Vec<String> = began.map(|fault| format!("\"{}\"", fault.describe())).collect();
        let near = if began.is_empty() { String::new() } else { format!(", when {} began", list(&began)) };
        format!(
            "{} had stopped before that: it delivered nothing after {}{near}, and so none of the {between} messages in between.",
            here.node,
            at(last_ns)
        )
    })
}

/// ` m74 had come to it before that, at 14.342 s.`: `node` delivered two messages in order of receipt. Or ` To A it came
/// only at 14.342 s, after m74.`: another node received them in that order. If it orders messages, as a sequencer does, they
/// were swapped there.
fn swapped_before(facts: &Broadcasts, late: MessageId, then: MessageId, node: &str) -> String {
    let Some(all) = &facts.history.sent else { return String::new() };
    let came = |message: MessageId, to: &str| {
        let sent = all.brought(facts.value(message), to).into_iter().find(|sent| !sent.lost);
        sent.map(|sent| all.earliest_arrival(sent))
    };
    let here = came(late, node).zip(came(then, node)).filter(|(late_ns, then_ns)| then_ns < late_ns);
    if let Some((late_ns, then_ns)) = here {
        let when = if at(then_ns) == at(late_ns) {
            "just before that"
        } else {
            &format!("before that, at {}", at(then_ns))
        };
        return format!(" {} had come to it {when}.", facts.name(then));
    }
    let others = facts.history.contract.nodes.iter().filter(|other| *other != node);
    let swapped =
        others.filter(|other| !facts.is_own(late, other) && !facts.is_own(then, other)).find_map(|other| {
            let came_ns = came(late, other)?;
            came(then, other).filter(|then_ns| *then_ns < came_ns).map(|_| (other, came_ns))
        });
    swapped.map_or_else(String::new, |(other, came_ns)| {
        format!(" To {other} it came only at {}, after {}.", at(came_ns), facts.name(then))
    })
}

/// If the delivered text is a concatenation of sent messages, or a part of one.
fn explain_unknown_text(facts: &Broadcasts, text: &str) -> Cause {
    let mut sent: Vec<String> = facts.messages.iter().map(|message| message.ops[0].value.plain()).collect();
    sent.retain(|sent| !sent.is_empty());
    let whole =
        sent.iter().find(|sent| text.len() >= MIN_PART && sent.len() > text.len() && sent.contains(text));
    // Longest first, so that m12 is not taken for m1.
    let mut by_length: Vec<&String> = sent.iter().collect();
    by_length.sort_by_key(|sent| std::cmp::Reverse(sent.len()));
    let mut rest = text.to_owned();
    let mut joined = Vec::new();
    for one in by_length {
        if rest.contains(one.as_str()) {
            rest = rest.replacen(one.as_str(), " ", 1);
            joined.push(one);
        }
    }
    joined.sort_by_key(|one| text.find(one.as_str()));
    let nothing_else = !rest.contains(char::is_alphanumeric);
    Cause::when(joined.len() > 1 && nothing_else, || {
        format!("Several messages were joined in one: {}.", list(&joined))
    })
    .or(|| Cause::of(whole, |whole| format!("The delivered text is a part of {whole}, which was sent.")))
}
