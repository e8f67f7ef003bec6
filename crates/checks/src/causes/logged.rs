//! Errors that nodes logged around a violation.
//!
//! An error in the log need not be the cause of a violation. So reports only state that a node involved in the
//! violation logged it at that time, and omit errors that are known to be about something else.

use crate::Violation;
use crate::findings::gone::shows;
use crate::findings::text::{at, without_escapes};
use histories::history::sent::{SentWrite, word_of, words};
use histories::history::{Delivery, History, Logged, Op, Outcome, Value};

/// How long after an operation a logged error may still belong to it, ns: many nodes replicate a write after they
/// acknowledged it.
const AFTER_NS: u64 = 500_000_000;
/// Maximum distance of a related error from a delivery, or from a message that should have caused one, ns.
const NEAR_NS: u64 = 100_000_000;
/// Resolution of timestamps in logs, ns.
const ROUNDED_NS: u64 = 1_000_000;
/// An error that a node logs this often may be near a violation by chance.
const FREQUENT: usize = 5;

/// The first error that an involved node logged when the violation may have arisen. Prefers the nodes at fault.
pub fn nearby_error(history: &History, violation: &Violation) -> Option<String> {
    // An error may prevent delivery, but does not change the delivery order.
    let is_order = matches!(violation.kind, "order" | "not-fifo" | "not-causal" | "subscriber-order");
    if history.logged.is_empty() || is_order {
        return None;
    }
    let delivered = violation.ops.iter().filter_map(|index| history.delivery(*index));
    let delivered: Vec<&Delivery> = delivered.collect();
    let missing = missing_message(history, violation);
    let error = match delivered.is_empty() {
        true => before_silence(history, violation).or_else(|| during_operations(history, violation)),
        false => before_deliveries(history, violation, &delivered, missing),
    };
    let error = error.filter(|error| {
        !was_spread_since(history, violation, error) && !is_unrelated(history, violation, error)
    });
    error
        .filter(|error| !missing.is_some_and(|op| has_sent_since(history, op, error)))
        .map(|error| describe(history, error))
}

/// The first error of a node that has not served since, if the violation is that it does not serve.
fn before_silence<'h>(history: &'h History, violation: &Violation) -> Option<&'h Logged> {
    let node =
        violation.nodes.first().filter(|_| matches!(violation.kind, "never-served" | "stopped-serving"))?;
    let served = history.ops.iter().rfind(|op| op.is_ok() && op.node.as_deref() == Some(node));
    let until_ns = history.op(*violation.ops.first()?)?.returned_ns()?;
    first(history, |name| name == node, served.map_or(0, |op| op.invoked_ns), until_ns)
}

/// Whether an error belongs to other requests, which the node refused; or is frequent, and also logged by an uninvolved node or
/// by one to which the write never came. Not if it names a value of the proof, or the node failed at an operation of the proof.
fn is_unrelated(history: &History, violation: &Violation, error: &Logged) -> bool {
    /// How long a line may take from the node to its log, ns.
    const READ_NS: u64 = 10_000_000;
    let ops = concerned(history, violation);
    let writes = || ops.iter().copied().filter(|op| op.writes());
    let is_named = |op: &Op| {
        words(error.text.as_bytes()).any(|(_, word)| word == word_of(op.value.plain().as_bytes()).as_bytes())
    };
    let is_here = |op: &&Op| op.node.as_ref() == Some(&error.node) && op.is_load();
    let refused: Vec<&Op> =
        history.ops.iter().filter(is_here).filter(|op| op.outcome == Outcome::Fail).collect();
    let is_refusal = |other: &&Logged| {
        let before = refused.partition_point(|op| op.invoked_ns <= other.at_ns + ROUNDED_NS);
        refused[..before].last().is_some_and(|op| other.at_ns <= op.returned_ns().unwrap_or(0) + READ_NS)
    };
    let times = |node: &str| same_errors(history, error, node).count();
    let took = |node: &str| writes().any(|op| op.node.as_deref() == Some(node));
    let is_bystander = |node: &String| {
        **node != *error.node && !is_at_fault(violation, node) && !took(node) && times(node) >= FREQUENT
    };
    let never_came = !took(&error.node) && writes().any(|op| history.never_sent(&op.value, &error.node));
    ops.iter().all(|op| op.is_ok() || op.node.as_ref() != Some(&error.node))
        && !writes().any(is_named)
        && (2 * same_errors(history, error, &error.node).filter(is_refusal).count() > times(&error.node)
            || times(&error.node) >= FREQUENT
                && (never_came || history.contract.nodes.iter().any(is_bystander)))
}

/// What `node` logged from the same place in the program as `error`, or else in the same words.
fn same_errors<'h>(history: &'h History, error: &'h Logged, node: &str) -> impl Iterator<Item = &'h Logged> {
    let is_same =
        |other: &&Logged| other.place == error.place && (error.place.is_some() || other.text == error.text);
    history.logged.iter().filter(move |other| &*other.node == node).filter(is_same)
}

/// Whether another node showed the lost write after the error, which rules out the error as the cause.
fn was_spread_since(history: &History, violation: &Violation, error: &Logged) -> bool {
    let proof = violation.ops.iter().filter_map(|index| history.op(*index));
    let lost = proof.filter(|_| violation.kind == "lost-acknowledged").find(|op| op.writes());
    let is_later = |op: &&Op| {
        op.is_ok()
            && !loads::spec(&op.f).mutates()
            && op.invoked_ns > error.at_ns
            && op.node.as_ref() != Some(&error.node)
    };
    lost.is_some_and(|lost| {
        history.ops.iter().filter(is_later).any(|op| shows(op, lost.key.as_deref(), &lost.value))
    })
}

/// The broadcast message that the nodes at fault did not deliver. The proof has its request, or its delivery by another node.
fn missing_message<'h>(history: &'h History, violation: &Violation) -> Option<&'h Op> {
    let is_missing = |value: &Value| {
        let mut own = history.deliveries.iter().filter(|delivery| is_at_fault(violation, &delivery.node));
        !own.any(|delivery| delivery.entry.value == *value)
    };
    let mut asked = violation.ops.iter().filter_map(|index| history.op(*index));
    asked.find(|op| &*op.f == "broadcast" && is_missing(&op.value)).or_else(|| {
        let mut delivered = violation.ops.iter().filter_map(|index| history.delivery(*index));
        let missing = delivered.find(|delivery| is_missing(&delivery.entry.value))?;
        history.ops.iter().find(|op| &*op.f == "broadcast" && op.value == missing.entry.value)
    })
}

/// Whether the node still sent others the message after it had logged the error.
fn has_sent_since(history: &History, op: &Op, error: &Logged) -> bool {
    let since_ns = error.at_ns + ROUNDED_NS;
    let is_later = |sent: &SentWrite| *sent.from == *error.node && sent.time > since_ns;
    history.sent.as_ref().is_some_and(|all| all.of(&op.value).iter().any(is_later))
}

/// The error after which the sender of a missing message never sent it.
fn sender_failed<'h>(history: &'h History, missing: Option<&Op>, until_ns: u64) -> Option<&'h Logged> {
    let op = missing.filter(|_| history.sent.is_some())?;
    let error = first(history, |name| op.node.as_deref() == Some(name), op.invoked_ns, until_ns)?;
    (!has_sent_since(history, op, error)).then_some(error)
}

fn is_at_fault(violation: &Violation, node: &str) -> bool {
    violation.nodes.iter().any(|other| other == node)
}

/// The operations of the proof. If only final states prove the violation, the last write of the key counts as well.
fn concerned<'h>(history: &'h History, violation: &Violation) -> Vec<&'h Op> {
    let proof = || violation.ops.iter().filter_map(|index| history.op(*index));
    let last = || {
        let key = violation.key.as_deref()?;
        history.ops.iter().rfind(|op| op.is_ok() && op.changes() && op.key.as_deref() == Some(key))
    };
    let written = if proof().any(Op::changes) { None } else { last() };
    written.into_iter().chain(proof()).collect()
}

/// During, or shortly after, one of the [`concerned`] operations.
fn during_operations<'h>(history: &'h History, violation: &Violation) -> Option<&'h Logged> {
    let ops = concerned(history, violation);
    let find = |took_part: &dyn Fn(&Op, &str) -> bool| {
        ops.iter().find_map(|op| first(history, |name| took_part(op, name), op.invoked_ns, until_ns(op)))
    };
    find(&|_, name| is_at_fault(violation, name))
        .or_else(|| find(&|op, name| op.node.as_deref() == Some(name)))
}

/// Before the node at fault delivered the wrong message, or should have delivered the missing one.
fn before_deliveries<'h>(
    history: &'h History,
    violation: &Violation,
    delivered: &[&Delivery],
    missing: Option<&Op>,
) -> Option<&'h Logged> {
    let is_at_fault = |name: &str| is_at_fault(violation, name);
    if let Some([first, again]) = delivered_twice(delivered) {
        // The first delivery was correct, so the error lies between the two.
        let span = (first.time_ns, again.time_ns);
        return first_near(history, |name| name == &*first.node, span, [span.0, span.1].into_iter());
    }
    let asked = violation.ops.iter().filter_map(|index| history.op(*index)).filter(|op| op.changes());
    let asked_ns: Vec<u64> = asked.map(|op| op.invoked_ns).collect();
    let times = || delivered.iter().map(|delivery| delivery.time_ns);
    let from_ns = asked_ns.iter().copied().chain(times()).min()?;
    let to_ns = times().max()?;
    let own =
        delivered.iter().filter(|delivery| is_at_fault(&delivery.node)).map(|delivery| delivery.time_ns);
    let own = own.max();
    // A message may reach the node that lacks it later than the others.
    let own_to_ns = own.unwrap_or(to_ns.saturating_add(AFTER_NS));
    // A thread that delivers messages may have ended right after the previous one.
    let before = history.deliveries.iter().take_while(|delivery| delivery.time_ns < from_ns);
    let previous = before.filter(|delivery| is_at_fault(&delivery.node)).last();
    let previous_ns = previous.map(|delivery| delivery.time_ns);
    // The node may have failed while it handled the missing message. Errors of other nodes at that time do not count.
    let brought = missing.zip(history.sent.as_ref()).map(|(op, all)| {
        let to_node = all.of(&op.value).iter().filter(|sent| is_at_fault(&sent.to));
        to_node.map(|sent| all.earliest_arrival(sent)).collect::<Vec<u64>>()
    });
    let brought = brought.filter(|brought| !brought.is_empty());
    let has_come = brought.is_some();
    let moments = || asked_ns.iter().copied().chain(times());
    let own_moments: Vec<u64> = brought.unwrap_or_else(|| moments().collect());
    let own_error = first_near(
        history,
        is_at_fault,
        (previous_ns.unwrap_or(0), own_to_ns),
        own_moments.into_iter().chain(previous_ns),
    );
    let sender = sender_failed(history, missing, times().min()?.saturating_add(AFTER_NS));
    sender
        .filter(|error| own_error.is_none_or(|own| !has_come && error.at_ns < own.at_ns))
        .or(own_error)
        .or_else(|| {
            // Errors of other nodes count while they were sending, not long after delivery.
            let took_part = |name: &str| delivered.iter().any(|delivery| &*delivery.node == name);
            let is_other = |name: &str| took_part(name) && !is_at_fault(name);
            let first_ns = times().min()?.saturating_add(AFTER_NS);
            first_near(history, is_other, (from_ns, to_ns.min(own_to_ns).min(first_ns)), moments())
        })
        .or_else(|| {
            // The delivering thread may have crashed with the message queued. Such an error is logged only once.
            let logged = || history.logged.iter().filter(|error| is_at_fault(&error.node));
            let is_single = |error: &&Logged| logged().filter(|other| other.text == error.text).count() == 1;
            let since_ns = missing.map_or(from_ns, |op| op.invoked_ns);
            logged().filter(|error| own.is_none() && error.at_ns > since_ns).find(is_single)
        })
}

/// Two deliveries of one message to the same process or subscriber, in order of time.
fn delivered_twice<'h>(delivered: &[&'h Delivery]) -> Option<[&'h Delivery; 2]> {
    let is_same = |one: &Delivery, other: &Delivery| {
        (&one.node, one.subscriber, &one.key) == (&other.node, other.subscriber, &other.key)
            && one.entry.value == other.entry.value
    };
    let pairs = delivered.iter().enumerate().flat_map(|(place, one)| {
        let later = &delivered[place + 1..];
        later.iter().find(|other| is_same(one, other)).map(|other| [*one, *other])
    });
    pairs.min_by_key(|[_, again]| again.time_ns)
}

/// The first error that a node logged while it refused one of these operations.
pub fn refusal_error(history: &History, refused: &[&Op]) -> Option<String> {
    let mut errors = refused.iter().filter_map(|op| {
        first(history, |name| op.node.as_deref() == Some(name), op.invoked_ns, until_ns(op))
    });
    errors.next().map(|error| describe(history, error))
}

/// The latest time of an error related to `op`.
fn until_ns(op: &Op) -> u64 {
    op.returned_ns().unwrap_or(op.invoked_ns).saturating_add(AFTER_NS)
}

fn first(history: &History, took_part: impl Fn(&str) -> bool, from_ns: u64, to_ns: u64) -> Option<&Logged> {
    let moment = from_ns.saturating_sub(ROUNDED_NS)..=to_ns.saturating_add(ROUNDED_NS);
    history.logged.iter().find(|error| moment.contains(&error.at_ns) && took_part(&error.node))
}

/// [`first`], if it is near one of these moments, ns.
fn first_near(
    history: &History,
    took_part: impl Fn(&str) -> bool,
    (from_ns, to_ns): (u64, u64),
    moments: impl Iterator<Item = u64>,
) -> Option<&Logged> {
    let near =
        |at_ns: u64| at_ns.saturating_sub(NEAR_NS).max(from_ns)..=at_ns.saturating_add(NEAR_NS).min(to_ns);
    let errors = moments.map(near).filter(|near| !near.is_empty());
    let errors = errors.filter_map(|near| first(history, &took_part, *near.start(), *near.end()));
    errors.min_by_key(|error| error.at_ns)
}

/// `B's log says at 3.201 s: KeyError: 'clock' (node.py:17)`, with a count if frequent enough to be a coincidence.
fn describe(history: &History, error: &Logged) -> String {
    let times = same_errors(history, error, &error.node).count();
    let often =
        if times < FREQUENT { String::new() } else { format!("; at least {times} times in this run") };
    let place = error.place.iter().map(|place| format!(" ({place})")).collect::<String>();
    format!(
        "{}'s log says at {}: {}{place}{often}",
        error.node,
        at(error.at_ns),
        without_escapes(&error.text)
    )
}
