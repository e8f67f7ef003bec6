//! Evidence from the links: which messages carried a write, to whom, when, and how they were answered.

use crate::causes::Cause;
use crate::causes::timeline::{Timeline, carrying, faults_on, losing_fault, was_received};
use crate::facts::silence::answered_alone;
use crate::findings::text::{at, brief, list, times, written};
use histories::history::hash::FastSet;
use histories::history::sent::{ANSWERED_WITHIN_NS, MAX_REPEATS, MIN_RECOGNISED, SentWrite, words};
use histories::history::{Fault, History, Impact, Op, Value};

/// What kept `value` from `node`: it was not sent, or lost, or refused. A message that arrived explains nothing. `name`: the
/// value's name in the text.
pub fn sent_to(history: &History, value: &Value, node: &str, name: &str) -> Cause {
    sent_before(history, value, node, name, u64::MAX)
}

/// [`sent_to`], without what was sent after `until_ns`.
pub fn sent_before(history: &History, value: &Value, node: &str, name: &str, until_ns: u64) -> Cause {
    Cause::of(way_to(history, value, node, name, until_ns), |way| way)
}

fn way_to(history: &History, value: &Value, node: &str, name: &str, until_ns: u64) -> Option<String> {
    let all = history.sent.as_ref()?;
    // Messages after the final snapshot are irrelevant.
    let shown = history.ops.iter().rfind(|op| op.snapshot().is_some() && op.node.as_deref() == Some(node));
    let mut sent = replicated(history, value, node);
    sent.retain(|sent| sent.time < shown.map_or(until_ns, |shown| shown.end_ns().min(until_ns)));
    let (Some(first), Some(last)) = (sent.first(), sent.last()) else {
        let is_given = |op: &Op| op.node.as_deref() == Some(node) && op.value == *value && op.writes();
        // A node that took the write itself needed no message.
        if history.ops.iter().any(is_given) {
            return None;
        }
        if !history.never_sent(value, node) {
            return left_out(history, value, node, name);
        }
        let others = all.count(|sent| &*sent.to == node && was_received(sent));
        let others =
            if others > 0 { format!(", which received {others} other writes") } else { String::new() };
        let taker = history.ops.iter().find(|op| op.value == *value && op.writes());
        let blocked = taker.and_then(|op| Some((op.node.as_deref()?, not_reached(history, op, &[node])?)));
        let blocked = blocked.map(|(from, blocked)| format!(" {from} {blocked}.")).unwrap_or_default();
        return Some(format!("No message with {name} ever came to {node}{others}.{blocked}"));
    };
    // A restart may have erased earlier messages.
    let restarted_ns = history.last_restart(node, history.final_ns()).unwrap_or_default();
    let confirmed = sent.iter().find(|sent| sent.time > restarted_ns && sent.confirmed_ns().is_some());
    let from_same = |from: &str| sent.iter().filter(|sent| &*sent.from == from).count();
    let often = sent.iter().find(|sent| confirmed.is_none() && from_same(&sent.from) >= MAX_REPEATS);
    let first = often.unwrap_or(first);
    let (from, when) = (&first.from, at(first.time));
    if often.is_some() {
        // The outcome of later messages is not recorded.
        let answer = first.answer.as_ref().filter(|_| sent.iter().all(|sent| sent.is_refused()));
        return answer.map(|answer| {
            let (times, answer) = (sent.len(), &answer.text);
            format!("{from} sent {name} to {node} at {when}, and again after that. {node} refused it each of the first {times} times: `{answer}`.")
        });
    }
    // A node that refused a write once may have taken it later.
    if sent.iter().all(|sent| sent.is_refused()) {
        let answer = last.answer.as_ref().map_or("", |answer| &answer.text);
        return Some(format!(
            "{} sent {name} to {node} at {}, which refused it: `{answer}`.",
            last.from,
            at(last.time)
        ));
    }
    if sent.iter().all(|sent| sent.lost) {
        let fault = lost_in(history, first);
        return Some(match sent.len() {
            _ if history.all_sent().is_none() => {
                format!("{from} sent {name} to {node} at {when}, and that message was lost{fault}.")
            }
            1 => format!("{from} sent {name} to {node} only once, and that message was lost{fault}."),
            times => {
                format!("Each of the {times} messages that were to bring {name} to {node} was lost{fault}.")
            }
        });
    }
    let arrived = sent.iter().rfind(|sent| was_received(sent)).filter(|_| confirmed.is_none())?;
    let head = format!("{} sent {name} to {node} at {}", arrived.from, at(arrived.time));
    if let Some(answer) = &arrived.answer {
        return arrived
            .confirmed_ns()
            .is_none()
            .then(|| format!("{head}, and {node} answered `{}`.", answer.text));
    }
    // A partition buffers a connection's data and may deliver it later.
    let is_late = |fault: &&Fault| all.arrival(arrived).is_some() && fault.does(&[Impact::CutsLink]);
    let fault = losing_fault(history, arrived).filter(|fault| !is_late(fault))?;
    let was_last =
        history.all_sent().is_some() && fault.ended_ns.is_some_and(|ended_ns| last.time < ended_ns);
    let then = if was_last { ", and nobody sent it there again after that" } else { "" };
    Some(format!("{head}{}{then}.", during(Some(fault))))
}

/// The messages that may have brought `value` to `node`. For an acknowledged log message, if `node` answered any requests
/// with it, those since the client's successful attempt: an earlier attempt may have been discarded. Requests are not
/// responses to `node`, even if it forwarded the message.
fn replicated<'h>(history: &'h History, value: &Value, node: &str) -> Vec<&'h SentWrite> {
    let Timeline { mut messages, brought, .. } = Timeline::of(history, value, node);
    let acked = history.ops.iter().find(|op| &*op.f == "publish" && op.is_ok() && op.value == *value);
    let is_request = |sent: &&SentWrite| sent.answer.is_some() && !sent.is_misdirected();
    messages.retain(|sent| {
        acked.is_some_and(|acked| sent.time >= acked.invoked_ns)
            && (is_request(sent) || brought.contains(sent))
    });
    if messages.iter().any(is_request) { messages } else { brought }
}

/// If `node` was never sent a client write while another node was sent many, including `value`, and `node` received too few
/// messages to carry them in an unrecognised form.
fn left_out(history: &History, value: &Value, node: &str, name: &str) -> Option<String> {
    let all = history.all_sent()?;
    let first = all.of(value).first()?;
    let elsewhere = all.count(|sent| (&sent.from, &sent.to) == (&first.from, &first.to));
    let came = |op: &Op| op.writes() && all.of(&op.value).iter().any(|sent| &*sent.to == node);
    let is_left_out = elsewhere >= MIN_RECOGNISED
        && all.messages_to(node).is_some_and(|messages| 2 * messages < elsewhere)
        && !history.ops.iter().any(came);
    is_left_out.then(|| {
        format!(
            "{} sent {} {elsewhere} writes, {name} among them, and {node} none at all.",
            first.from, first.to
        )
    })
}

/// `could not connect to B and C during "partition A | B C 1.7–6.7 s"`: if a fault kept the node that took `op` from opening
/// connections to these others. It may have tried to send it, which the links cannot see.
fn not_reached(history: &History, op: &Op, others: &[&str]) -> Option<String> {
    /// Time within which the node tries to connect, ns.
    const TRIED_NS: u64 = 1_000_000_000;
    let from = op.node.as_deref()?;
    // It may only have forwarded it to the node that was to send it to the others.
    let sent = carrying(history, &op.value);
    if sent.iter().any(|sent| &*sent.from != from) {
        return None;
    }
    let keeps_from = |fault: &&Fault, to: &str| {
        let is_down = fault.does(&[Impact::EndsProcess]) && fault.target.iter().any(|node| &**node == to);
        // A fault's evidence also counts the attempts that an overlapping cut of the same link has stopped.
        let lost = fault.evidence.links.totals(from, to).is_some_and(|totals| totals.lost_connects > 0);
        is_down || lost && fault.does(&[Impact::CutsLink])
    };
    let blocked = others.iter().filter_map(|to| {
        let faults = history.faults_on_the_way(from, to, op.invoked_ns, op.invoked_ns + TRIED_NS);
        faults.into_iter().find(|fault| keeps_from(fault, to)).map(|fault| (*to, fault))
    });
    let (names, faults): (Vec<&str>, Vec<&Fault>) = blocked.unzip();
    let fault = faults.first()?;
    Some(format!("could not connect to {} during \"{}\"", list(&names), fault.describe()))
}

/// If `value`, which `node` was to send to all others, did not reach one of them.
pub fn sent_to_few(history: &History, value: &Value, node: &str) -> Cause {
    let name = brief(value);
    let others = || history.contract.nodes.iter().filter(|other| *other != node);
    let never_sent = |other: &&String| history.never_sent(value, other);
    let all = carrying(history, value);
    if others().count() > 1 && others().all(|other| never_sent(&other)) {
        let given = history.ops.iter().find(|op| op.value == *value && op.node.as_deref() == Some(node));
        let others: Vec<&str> = others().map(String::as_str).collect();
        let blocked = given.and_then(|op| not_reached(history, op, &others));
        return Cause::when(true, || match blocked {
            Some(blocked) => format!("{node} {blocked}, and did not send {name} after that."),
            None => format!("{node} never sent {name} to another node."),
        });
    }
    // Nodes may relay it, so one missed receiver can affect others.
    let is_lost = |to: &str| all.iter().filter(|sent| &*sent.to == to).all(|sent| sent.lost);
    let lost = all.iter().map(|sent| &*sent.to).find(|to| is_lost(to));
    let lacks = lost.or_else(|| others().find(never_sent).map(String::as_str));
    lacks.map_or_else(Cause::none, |lacks| sent_to(history, value, lacks, &name))
}

/// If the sender of `value` sent it to `node` fewer times than nearly all `others`, which `node` delivered. In protocols
/// with several rounds a node needs the message of each.
pub fn sent_less<'v>(
    history: &History,
    value: &Value,
    node: &str,
    others: impl Iterator<Item = &'v Value>,
) -> Cause {
    let most = |value: &Value| most_from_one(Timeline::of(history, value, node).messages);
    let mut usual: Vec<usize> = others.map(|other| most(other).map_or(0, |(times, _)| times)).collect();
    usual.sort_unstable();
    let is_known = history.all_sent().is_some() && usual.len() >= MIN_RECOGNISED;
    let usual = usual.get(usual.len() / 10).copied().unwrap_or_default();
    Cause::of(most(value).filter(|(times, _)| is_known && *times < usual), |(times, last)| {
        let how_often = if times == 1 { "once".to_owned() } else { format!("{times} times, the last") };
        format!(
            "{} sent {} to {node} only {how_often} at {}. What {node} delivered had been sent to it at least {usual} \
             times.",
            last.from,
            brief(value),
            at(last.time)
        )
    })
}

/// If a node had sent others the writes that it took, but none of those since some time before `op`.
pub fn stopped_sending(history: &History, op: &Op) -> Cause {
    let Some((all, node)) = history.all_sent().zip(op.node.as_deref()) else { return Cause::none() };
    let own = || history.ops.iter().filter(|op| op.node.as_deref() == Some(node) && op.writes());
    // Includes unacknowledged writes.
    let is_sent = |op: &&Op| all.first_from(&op.value, node).is_some();
    let last = own().rfind(is_sent).filter(|last| last.invoked_ns < op.invoked_ns);
    let lives = history.lives.get(node).map_or(&[][..], |lives| lives);
    let since = last.map(|last| {
        let restart = lives.iter().find(|life| (last.invoked_ns..op.invoked_ns).contains(&life.started_ns));
        let since = match restart {
            Some(life) => format!("{node} was restarted at {}. Since then it", at(life.started_ns)),
            None => format!("Since {} {node}", at(last.end_ns())),
        };
        let since_ns = restart.map_or(last.invoked_ns, |life| life.started_ns);
        (since, own().filter(|op| op.is_ok() && op.invoked_ns > since_ns).count())
    });
    Cause::of(since.filter(|(_, count)| *count >= MIN_RECOGNISED), |(since, count)| {
        format!("{since} has sent no other node any of the {count} writes that it took.")
    })
}

/// If a node acknowledged an operation before any other node had responded. Relevant only if several copies are required by
/// then. `read_ns`: start of the read, if any, that should have found another copy.
pub fn acknowledged_alone(history: &History, op: &Op, read_ns: Option<u64>) -> Cause {
    Cause::of(early_acknowledgement(history, op, read_ns), |how| how)
}

fn early_acknowledgement(history: &History, op: &Op, read_ns: Option<u64>) -> Option<String> {
    let all = history.all_sent()?;
    let node = op.node.as_deref().filter(|_| op.is_ok())?;
    let sent: Vec<&SentWrite> = all.sent_by(&op.value, node).collect();
    let is_late = |ns: u64| ns > op.end_ns() && read_ns.is_none_or(|read_ns| ns > read_ns);
    let (name, acked) = (written(op), at(op.end_ns()));
    let others: Vec<&str> =
        history.contract.nodes.iter().map(String::as_str).filter(|other| *other != node).collect();
    let Some(first) = sent.first() else {
        let recognised: usize =
            others.iter().map(|other| all.count(|sent| &*sent.from == node && &*sent.to == *other)).sum();
        return (recognised >= MIN_RECOGNISED).then(|| match not_reached(history, op, &others) {
            Some(blocked) => {
                format!("{node} acknowledged {name}, but {blocked}, and did not send it after that.")
            }
            None => format!("{node} acknowledged {name} without ever sending it to another node."),
        });
    };
    // The write would have been lost even if the node had waited.
    let may_confirm = |sent: &SentWrite| sent.unclear || sent.confirmed_ns().is_some();
    let has_confirmed = |other: &&&str| sent.iter().any(|sent| &*sent.to == **other && may_confirm(sent));
    let copies = 1 + others.iter().filter(has_confirmed).count();
    let quorum = history.contract.write_quorum.map_or(others.len().div_ceil(2) + 1, |quorum| quorum as usize);
    if read_ns.is_none() && copies >= quorum {
        return None;
    }
    if is_late(first.time) {
        let when = if at(first.time) == acked { "after that" } else { &format!("at {}", at(first.time)) };
        return Some(format!(
            "{node} acknowledged {name} at {acked}, and sent it to another node only {when}."
        ));
    }
    let answers = || sent.iter().map(|sent| Some(sent.answer.as_ref()?.time));
    let Some(first_ns) = answers().flatten().min() else {
        let answered = all.count(|sent| &*sent.from == node && sent.answer.is_some());
        let is_known = sent.len() < MAX_REPEATS
            && !sent.iter().any(|sent| sent.unclear)
            && op.end_ns() < first.time + ANSWERED_WITHIN_NS;
        return (answered >= MIN_RECOGNISED && is_known).then(|| {
            format!("{node} acknowledged {name} at {acked}, and no other node had answered that it has it.")
        });
    };
    // An answer that was not recorded may have come earlier.
    (is_late(first_ns) && answers().all(|answer| answer.is_some())).then(|| {
        let [acked, first] = times([op.end_ns(), first_ns]);
        format!(
            "{node} acknowledged {name} at {acked}, before any other node had answered: the first did at {first}."
        )
    })
}

/// If a node answered `read` without asking another node.
pub fn asked_nobody(history: &History, read: &Op) -> Cause {
    Cause::of(read.node.as_deref().filter(|_| answered_alone(history, read)), |node| {
        format!(
            "{node} answered the read without asking another node: it sent none of them anything meanwhile."
        )
    })
}

/// If a node returned another node's response to its query for the key during `read`.
pub fn returned_answer(history: &History, read: &Op) -> Cause {
    let Some((node, key)) = read.node.as_deref().zip(read.key.as_deref()) else { return Cause::none() };
    let all = carrying(history, &read.value);
    let names_key = |asked: &&str| words(asked.as_bytes()).any(|(_, word)| word == key.as_bytes());
    let is_meanwhile =
        |sent: &&SentWrite| &*sent.to == node && (read.invoked_ns..=read.end_ns()).contains(&sent.time);
    let mut answers = all
        .iter()
        .filter(is_meanwhile)
        .filter_map(|sent| Some((sent, sent.asked.as_deref().filter(names_key)?)));
    Cause::of(answers.next(), |(sent, asked)| {
        format!(
            "{node} asked {} `{asked}`, which answered `{}` at {}, and {node} returned that value.",
            sent.from,
            sent.message,
            at(sent.time)
        )
    })
}

/// The first messages with two writes that one node took, if both name the version under which both were acknowledged. A lower
/// number that only one of them names could be its true version.
pub fn sent_alike<'h>(history: &'h History, writes: [&Op; 2]) -> Option<[&'h SentWrite; 2]> {
    let version = writes[0].version()?.ts.to_string();
    let first = |op: &Op| history.sent.as_ref()?.first_from(&op.value, op.node.as_deref()?);
    let sent = [first(writes[0])?, first(writes[1])?];
    let [one, other] = sent.map(|sent| -> FastSet<&str> {
        words(sent.message.as_bytes()).filter_map(|(_, word)| std::str::from_utf8(word).ok()).collect()
    });
    let is_lower = |word: &str| {
        let number = word.parse::<i64>().ok();
        number.is_some() && number < version.parse().ok() && sent.iter().all(|sent| &*sent.write != word)
    };
    let is_apart = !one.contains(&*sent[1].write) && !other.contains(&*sent[0].write);
    let names_both = one.contains(&*version) && other.contains(&*version);
    (is_apart && names_both && !one.symmetric_difference(&other).any(|word| is_lower(word))).then_some(sent)
}

/// If another node sent `write` to the node of `read` during the read.
pub fn sent_during(history: &History, read: &Op, write: &Op) -> Cause {
    let Some(node) = read.node.as_deref() else { return Cause::none() };
    // Responses count too: they carry the value that the node should have returned.
    let sent = carrying(history, &write.value).iter();
    // A fault may have let it arrive after the answer.
    let is_in_time = |sent: &&SentWrite| {
        &*sent.to == node
            && (read.invoked_ns..=read.end_ns()).contains(&sent.time)
            && history.faults_on_the_way(&sent.from, node, sent.time, read.end_ns()).is_empty()
    };
    Cause::of(sent.filter(|sent| was_received(sent)).find(is_in_time), |sent| {
        format!(
            "{} had sent {} to {node} at {}, before {node} answered.",
            sent.from,
            written(write),
            at(sent.time)
        )
    })
}

/// If one node sent `node` a message repeatedly, and hardly any of `others` (delivered once) as often.
pub fn sent_again<'v>(
    history: &History,
    value: &Value,
    node: &str,
    others: impl Iterator<Item = &'v Value>,
) -> Cause {
    let most = |value: &Value| most_from_one(Timeline::of(history, value, node).brought);
    let again = most(value).filter(|(times, _)| {
        *times > 1 && {
            let others: Vec<usize> = others.filter_map(most).map(|(times, _)| times).collect();
            10 * others.iter().filter(|other| *other >= times).count() <= others.len()
        }
    });
    Cause::of(again, |(times, last)| {
        let more = if times >= MAX_REPEATS { "at least " } else { "" };
        format!("{} sent {} to {node} {more}{times} times.", last.from, brief(value))
    })
}

/// The largest number of these messages from one sender, and the last of them. Excludes lost ones.
fn most_from_one(mut messages: Vec<&SentWrite>) -> Option<(usize, &SentWrite)> {
    messages.retain(|sent| !sent.lost);
    let times = |from: &str| messages.iter().filter(|sent| &*sent.from == from).count();
    let counted = messages.iter().map(|sent| (times(&sent.from), *sent));
    counted.max_by_key(|(times, sent)| (*times, &sent.from, sent.time))
}

/// `, during "partition A | B C 1.7–6.7 s"`: the fault that has lost a message, or nothing.
pub fn lost_in(history: &History, sent: &SentWrite) -> String {
    during(losing_fault(history, sent))
}

/// [`lost_in`], for the fault that may have delayed a message.
pub fn held_up(history: &History, sent: &SentWrite) -> String {
    during(faults_on(history, sent).find(|fault| {
        !fault.does(&[Impact::LosesDatagrams, Impact::DuplicatesDatagrams, Impact::CorruptsDatagrams])
    }))
}

fn during(fault: Option<&Fault>) -> String {
    fault.map(|fault| format!(", during \"{}\"", fault.describe())).unwrap_or_default()
}
