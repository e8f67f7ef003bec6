//! Names what did not work for a long time, also under faults.
//!
//! None of it is a violation: a system may refuse writes to stay consistent. But a verdict says nothing about it, and
//! whoever reads `valid` must not take it for "it worked". The sentences say when, and never why.

use crate::Run;
use crate::facts::outages::main_phase;
use crate::findings::text::list;
use histories::history::{History, Life, Op};
use loads::spec_in;

/// The shortest time without an acknowledged write that is named, ns. Elections and restarts usually take less.
const OUTAGE_NS: u64 = 3_000_000_000;
/// How long a node must have had to become ready, ns.
const START_NS: u64 = 2_000_000_000;
/// The most faults that a sentence names.
const NAMED_FAULTS: usize = 2;

/// One sentence for the longest time without an acknowledged write, and for each node that did not become ready after its last restart.
pub fn downtime(run: &Run) -> Vec<String> {
    let (history, load) = (run.history, run.load);
    let main = main_phase(history);
    let must_succeed = |op: &Op| load.spec(&op.f).mutates() && !load.spec(&op.f).may_fail;
    let mut writes: Vec<&Op> =
        history.ops.iter().filter(|op| must_succeed(op) && main.contains(&op.invoked_ns)).collect();
    writes.sort_by_key(|op| op.invoked_ns);
    let mut sentences = Vec::new();
    if let Some(first) = writes.first() {
        let noun = if spec_in(load, &first.f).sends() { "message" } else { "write" };
        if writes.iter().any(|op| op.is_ok()) {
            sentences.extend(longest_outage(history, &writes, noun));
        } else {
            sentences
                .push(format!("No {noun} was ever acknowledged, of {} that clients sent.", writes.len()));
        }
    }
    let restarted =
        history.lives.iter().filter(|(node, lives)| lives.len() > 1 && history.is_final_member(node));
    sentences.extend(restarted.filter_map(|(node, lives)| never_ready(run, node, lives.last()?)));
    sentences
}

fn seconds(ns: u64) -> String {
    format!("{:.1} s", ns as f64 / 1e9)
}

/// When the client stopped waiting for `op`, as far as that was recorded.
fn until_ns(op: &Op) -> u64 {
    op.returned_ns().unwrap_or(op.invoked_ns)
}

/// An outage lasts from the first request after an acknowledgement to the next acknowledgement, or to the end of the last
/// request before it: time in which nobody asked is not counted at either end.
fn longest_outage(history: &History, writes: &[&Op], noun: &str) -> Option<String> {
    let mut acks: Vec<u64> = writes.iter().filter(|op| op.is_ok()).map(|op| op.end_ns()).collect();
    acks.sort_unstable();
    let next_ack_ns =
        |op: &Op| acks.get(acks.partition_point(|ns| *ns < op.invoked_ns)).copied().unwrap_or(u64::MAX);
    let span = |tried: &[&Op]| {
        let first = tried.first()?;
        let to_ns = tried.iter().map(|op| until_ns(op)).max()?.min(next_ack_ns(first));
        (to_ns.saturating_sub(first.invoked_ns) >= OUTAGE_NS).then_some((first.invoked_ns, to_ns))
    };
    let outages: Vec<(u64, u64)> =
        writes.chunk_by(|one, next| next_ack_ns(one) == next_ack_ns(next)).filter_map(span).collect();
    let (from_ns, to_ns) = *outages.iter().max_by_key(|(from_ns, to_ns)| to_ns - from_ns)?;
    let mut faults: Vec<String> = Vec::new();
    for fault in history.faults.iter().filter(|fault| fault.took_effect && fault.overlaps(from_ns, to_ns)) {
        let label = format!("\"{}\"", fault.label);
        if !faults.contains(&label) {
            faults.push(label);
        }
    }
    let meanwhile = match faults.len() {
        0 => String::new(),
        1..=NAMED_FAULTS => format!(", which overlaps {}", list(&faults)),
        count => format!(", which overlaps {count} faults"),
    };
    let others = match outages.len() {
        1 => String::new(),
        count => format!(" That is the longest of {count} such times."),
    };
    let [long, from, to] = [to_ns - from_ns, from_ns, to_ns].map(seconds);
    Some(format!("No {noun} was acknowledged for {long}, from {from} to {to}{meanwhile}.{others}"))
}

/// `life`: the last one of `node`. If it ended by itself, that is reported with its log.
fn never_ready(run: &Run, node: &str, life: &Life) -> Option<String> {
    let history = run.history;
    let last_ns = life.ended_ns.or_else(|| history.ops.last().map(until_ns))?;
    let has_crashed = life.ended_ns.is_some() && !life.expected;
    if life.ready_ns.is_some() || has_crashed || last_ns.saturating_sub(life.started_ns) < START_NS {
        return None;
    }
    // A line can be typed at a process that does not read.
    let is_served = |op: &Op| op.is_load() && op.is_ok() && spec_in(run.load, &op.f).is_answered;
    let mut later = history.ops.iter().filter(|op| op.invoked_ns > life.started_ns);
    let at = seconds(life.started_ns);
    Some(match later.any(|op| op.node.as_deref() == Some(node) && is_served(op)) {
        true => format!("{node} did not become ready in time after its restart at {at}, but served clients."),
        false => format!("{node} never became ready after its restart at {at}."),
    })
}
