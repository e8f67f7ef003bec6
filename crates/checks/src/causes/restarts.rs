//! Causes inferred from process exits and restarts.

use std::ops::RangeInclusive;

use crate::facts::{Facts, NodeId, Write};
use crate::findings::text::{at, duration, ended, without_escapes, written};
use histories::history::{Fault, Harm, Impact, Life, Logged};

/// `down` or `starting`, if `node` was out of service for the whole interval in which another node took a write, and lost
/// nothing since.
pub fn was_out(facts: &Facts, node: NodeId, (from_ns, until_ns): (u64, u64)) -> Option<&'static str> {
    let lives = facts.history.lives.get(facts.node_name(node)).map_or(&[][..], |lives| lives);
    let kept = if facts.disk { 0 } else { lives.len().saturating_sub(2) };
    lives[kept..].windows(2).find_map(|pair| {
        let started_ns = pair[1].started_ns;
        let is_out = pair[0].ended_ns? <= from_ns && until_ns <= pair[1].ready_ns.unwrap_or(started_ns);
        is_out.then_some(if until_ns <= started_ns { "down" } else { "starting" })
    })
}

/// The process of the node that acknowledged `write`, and how long after that it ended, ns; if the node was restarted.
pub fn ended_after<'h>(facts: &Facts<'h>, write: &Write) -> Option<(&'h Life, u64)> {
    let lives = facts.history.lives.get(facts.node_name(write.node))?;
    let ended = lives.windows(2).map(|pair| &pair[0]);
    ended.filter_map(|life| Some((life, life.ended_ns?.checked_sub(write.acked_ns())?))).next()
}

/// The longest delay from an acknowledgement by `node` to its first send of that write, ns.
pub fn sends_within(facts: &Facts, node: NodeId) -> u64 {
    let own = facts.writes.iter().filter(|write| write.node == node && write.acked());
    let sent = own.filter_map(|write| {
        let first = facts.history.sent.as_ref()?.first_from(&write.op.value, facts.node_name(node))?;
        Some(first.time.saturating_sub(write.acked_ns()))
    });
    sent.max().unwrap_or(0)
}

/// `A ended by itself (code 1) 10 ms after it had acknowledged k3=108, and never showed that write.`, with the error in its log.
pub fn describe_end(facts: &Facts, write: &Write, life: &Life, after_ns: u64, then: &str) -> String {
    /// The log and the process state are polled.
    const APART_NS: u64 = 1_000_000_000;
    let (name, what) = (facts.node_name(write.node), written(write.op));
    let is_last = |error: &&Logged| {
        &*error.node == name
            && life.ended_ns.is_some_and(|ended_ns| error.at_ns.abs_diff(ended_ns) < APART_NS)
    };
    let error = facts.history.logged.iter().rfind(is_last).map(|error| &error.text);
    let error = error.or(life.log.last()).filter(|_| !life.expected);
    let log = error.map(|text| format!(" Its log says: `{}`.", without_escapes(text))).unwrap_or_default();
    let is_cut = |fault: &Fault| {
        fault.harms(name, Harm::LosesUnsynced) && life.ended_ns.is_some_and(|ns| fault.overlaps(ns, ns))
    };
    let ended = if life.expected && facts.history.faults.iter().any(is_cut) {
        "lost power".to_owned()
    } else {
        ended(life)
    };
    let after = duration(after_ns);
    format!("{name} {ended} {after} after it had acknowledged {what}, and {then}.{log}")
}

/// `at 0.700 s`: when `node` was restarted within `span`. With several restarts it is unknown which one lost the write,
/// so the text has their number. It says if the node had ended by itself before the last one. `None` if it
/// [`may_have_rolled_back`] before.
pub fn restarted(facts: &Facts, node: NodeId, span: RangeInclusive<u64>) -> Option<String> {
    let starts = facts.history.restarts(facts.node_name(node)).filter(|started_ns| span.contains(started_ns));
    let last_ns = starts.clone().max().filter(|ns| !may_have_rolled_back(facts, node, *span.start(), *ns))?;
    let mut lives = facts.history.lives.get(facts.node_name(node))?.windows(2);
    let crashed = lives
        .find(|pair| pair[1].started_ns == last_ns && !pair[0].expected)
        .and_then(|pair| Some(format!(" (it {} at {})", ended(&pair[0]), at(pair[0].ended_ns?))));
    let last = at(last_ns) + &crashed.unwrap_or_default();
    Some(match starts.count() {
        1 => format!("at {last}"),
        times => format!("{times} times, the last time at {last}"),
    })
}

/// Whether a node with a disk was cut off or paused in an interval, ns. It may have given up writes for those of a new leader
/// then, so a restart after that need not be what lost them.
pub fn may_have_rolled_back(facts: &Facts, node: NodeId, from_ns: u64, to_ns: u64) -> bool {
    let name = facts.node_name(node);
    let isolates = |fault: &Fault| {
        fault.does(&[Impact::PausesProcess]) && fault.target.iter().any(|node| &**node == name)
            || fault.does(&[Impact::CutsLink]) && fault.links().iter().any(|(from, _)| *from == name)
    };
    facts.disk && facts.history.faults.iter().any(|fault| fault.overlaps(from_ns, to_ns) && isolates(fault))
}
