//! Finds causes in the timestamps that a node assigned.

use crate::causes::{Cause, Mistake};
use crate::facts::stamp::Stamp;
use crate::facts::{Facts, NodeId, Observation, ObservationId, Witness, Write, WriteId};
use crate::findings::text::{at, written};
use histories::history::hash::FastMap;
use histories::history::{Fault, Impact, Number};

/// Number of writes with equal timestamps that shows a clock that does not advance.
const MIN_WRITES: usize = 3;
/// Receiving a timestamp and accepting the next write each advance a clock by one; some programs count both twice.
const MAX_TICKS: f64 = 4.0;

/// Whether a version with an origin loses by the tie rule of the workload, which the nodes may not follow.
pub fn loses(version: Stamp, other: Stamp) -> bool {
    version.has_origin() && other.has_origin() && version < other
}

/// If `before` is a write whose version loses to that of `answer`, which its node had shown before it took the write.
pub fn outranked(facts: &Facts, before: Witness, answer: &Observation) -> Cause {
    let Witness::Write(id) = before else { return Cause::none() };
    let write = facts.write(id);
    let is_outranked = write.stamp.zip(answer.stamp).is_some_and(|(own, kept)| loses(own, kept));
    let had_shown = |seen: &Observation| {
        (seen.node, seen.key, seen.stamp) == (write.node, write.key, answer.stamp)
            && seen.is_local()
            && seen.answered_ns() < write.op.invoked_ns
    };
    let seen = is_outranked.then(|| facts.observations.iter().position(had_shown)).flatten();
    seen.map_or_else(Cause::none, |seen| {
        why_timestamp_too_low(facts, id, Witness::Observation(seen as ObservationId))
    })
}

/// Why the timestamp of `write` is not above one that its node had shown in `seen`.
pub fn why_timestamp_too_low(facts: &Facts, write: WriteId, seen: Witness) -> Cause {
    let (id, write) = (write, facts.write(write));
    let node = facts.node_name(write.node);
    let (Some(mine), Some(above)) = (write.stamp, facts.stamp(seen)) else { return Cause::none() };
    let (mine, above, own) = (mine.ts, above.ts, facts.origins.name(above.origin) == node);
    let made = facts.writer_of(seen);
    // Versions made before a restart may have been read from disk, so they prove no message since then.
    let this_life = made
        .is_some_and(|made| facts.same_life(write.node, facts.write(made).op.invoked_ns, write.acked_ns()));
    no_clock_advances(facts)
        .or(|| clock_never_advances(facts, write.node))
        .or(|| Cause::when(reads_wall_clock(facts, id), || {
            format!("{node} takes its timestamps from the machine's clock: it knew ts {above}, and gave ts {mine}.")
        }).shows(Mistake::ClockBehind))
        .or(|| clock_went_back(facts, write))
        .or(|| goes_back(facts, write))
        .or(|| Cause::when(this_life && own, || {
            let clock = clock_name(facts, write);
            format!("{clock} does not advance with each write: ts {mine} after ts {above} of its own.")
        }).shows(Mistake::ClockStuck))
        .or(|| Cause::when(this_life && !own && (mine == above || facts.per_key != Some(false)), || {
            format!("{} did not go above ts {above}, which it had received.", clock_name(facts, write))
        }).shows(Mistake::ClockBehind))
        .or(|| Cause::when(this_life && !own, || {
            format!("{node} had received ts {above}, and gave ts {mine}: it did not advance its clock for that write.")
        }).shows(Mistake::ClockBehind))
}

pub fn why_versions_equal(facts: &Facts, one: WriteId, other: WriteId) -> Cause {
    let (one, other) = (facts.write(one), facts.write(other));
    let in_order = one.op.invoked_ns <= other.op.invoked_ns;
    let (first, second) = if in_order { (one, other) } else { (other, one) };
    let node = facts.node_name(first.node);
    if first.node != second.node {
        // At least one of the two writes was not taken by its named origin.
        return foreign_origin(facts, first, first.stamp).or(|| foreign_origin(facts, second, second.stamp));
    }
    let same_life = facts.same_life(first.node, first.op.invoked_ns, second.acked_ns());
    no_clock_advances(facts)
        .or(|| clock_never_advances(facts, first.node))
        .or(|| clock_went_back(facts, second))
        .or(|| goes_back(facts, second))
        .or(|| {
            Cause::when(same_life && first.acked_ns() < second.op.invoked_ns, || {
                let [one, other] = [first.op, second.op].map(written);
                format!("{} did not advance between {one} and {other}.", clock_name(facts, second))
            })
            .shows(Mistake::ClockStuck)
        })
        .or(|| {
            Cause::when(same_life && !repeats(facts, second), || {
                format!(
                    "{node} took {} and {} at the same time, and its clock did not advance between them.",
                    written(first.op),
                    written(second.op)
                )
            })
            .shows(Mistake::ClockStuck)
        })
}

/// If the version names another origin than the node that took the write.
pub fn foreign_origin(facts: &Facts, write: &Write, shown: Option<Stamp>) -> Cause {
    let named = shown.map_or("", |stamp| facts.origins.name(stamp.origin));
    let took = facts.node_name(write.node);
    Cause::when(facts.nodes.find(named).is_some() && named != took, || {
        format!("{named} is named as the origin of a write that {took} took.")
    })
    .shows(Mistake::VersionChanged)
}

/// Acknowledged writes with a known version that `node` took, in order of invocation.
fn own_writes<'f, 'h>(facts: &'f Facts<'h>, node: NodeId) -> impl Iterator<Item = (&'f Write<'h>, Number)> {
    let own = facts.writes.iter().filter(move |write| write.node == node && write.acked());
    own.filter_map(|write| Some((write, write.stamp?.ts)))
}

/// Own writes whose versions are comparable with that of `write`: all, unless counters may be per key.
fn of_same_clock<'f, 'h>(
    facts: &'f Facts<'h>,
    write: &Write,
) -> impl Iterator<Item = (&'f Write<'h>, Number)> {
    let clock = facts.clock_of(write.key);
    own_writes(facts, write.node).filter(move |(own, _)| facts.clock_of(own.key) == clock)
}

/// `A's clock`; or `A's version of k2`, if each key may have its own counter.
fn clock_name(facts: &Facts, write: &Write) -> String {
    let node = facts.node_name(write.node);
    match facts.clock_of(write.key) {
        Some(key) => format!("{node}'s version of {}", facts.key_name(key)),
        None => format!("{node}'s clock"),
    }
}

/// If no node's clock advances. Then no write can be ordered after another, which explains every other symptom.
pub fn no_clock_advances(facts: &Facts) -> Cause {
    let taken = || facts.writes.iter().filter(|write| write.acked());
    let ts = |write: &Write| write.stamp.map(|stamp| stamp.ts);
    let Some((first, still)) = taken().next().and_then(|first| Some((first, ts(first)?))) else {
        return Cause::none();
    };
    // Per-key version counters are all 1 if each key was written once.
    if facts.per_key != Some(false) || taken().any(|write| ts(write) != Some(still)) {
        return Cause::none();
    }
    let count = taken().count();
    Cause::when(count >= MIN_WRITES && taken().any(|write| write.node != first.node), || {
        format!("The nodes' clocks never advance: all {count} writes that they took have ts {still}.")
    })
    .shows(Mistake::ClockStuck)
}

/// If a node gave every write the same timestamp, though not all were concurrent.
pub fn clock_never_advances(facts: &Facts, node: NodeId) -> Cause {
    let mut writes = own_writes(facts, node);
    // Where each key has its own counter, all are 1 until a key is written again.
    let Some((_, ts)) = writes.next().filter(|_| facts.per_key == Some(false)) else { return Cause::none() };
    if writes.any(|(_, other)| other != ts) {
        return Cause::none();
    }
    let count = own_writes(facts, node).count();
    let apart = own_writes(facts, node).map(|(write, _)| write.op.invoked_ns).max()
        > own_writes(facts, node).map(|(write, _)| write.acked_ns()).min();
    Cause::when(count >= MIN_WRITES && apart, || {
        format!("{}'s clock never advances: all {count} writes it took have ts {ts}.", facts.node_name(node))
    })
    .shows(Mistake::ClockStuck)
}

/// If a node's clock was below one of its earlier timestamps after a restart.
pub fn clock_went_back(facts: &Facts, write: &Write) -> Cause {
    let Some(mine) = write.stamp.map(|stamp| stamp.ts) else { return Cause::none() };
    let name = facts.node_name(write.node);
    let Some(started_ns) = facts.history.last_restart(name, write.op.invoked_ns) else {
        return Cause::none();
    };
    let before = of_same_clock(facts, write).filter(|(other, _)| other.acked_ns() < started_ns);
    let before = before.map(|(_, ts)| ts).max();
    Cause::of(before.filter(|ts| *ts > mine), |ts| {
        format!(
            "{} went back when it was restarted at {}: ts {ts} before, ts {mine} after.",
            clock_name(facts, write),
            at(started_ns)
        )
    })
    .shows(Mistake::ClockLost)
}

/// The fault that ended the node's process, if its [clock went back](clock_went_back) then.
pub fn clock_lost_in<'h>(facts: &Facts<'h>, write: &Write) -> Option<&'h Fault> {
    let name = facts.node_name(write.node);
    let last = facts.history.faults.iter().rfind(|fault| {
        fault.does(&[Impact::EndsProcess])
            && fault.began_ns < write.op.invoked_ns
            && fault.target.iter().any(|node| &**node == name)
    });
    last.filter(|_| !clock_went_back(facts, write).is_empty())
}

/// If a node gave a write a lower timestamp than one of the same clock that it had acknowledged before, without a restart in
/// between: `write` or, if that is higher, any other.
fn goes_back(facts: &Facts, write: &Write) -> Cause {
    let mut by_start: Vec<_> = of_same_clock(facts, write).collect();
    let mut by_end = by_start.clone();
    by_start.sort_by_key(|(own, _)| own.op.invoked_ns);
    by_end.sort_by_key(|(own, _)| own.acked_ns());
    // For each write: the greatest timestamp among those acknowledged before it began.
    let (mut ended, mut high) = (by_end.into_iter().peekable(), None::<(&Write, Number)>);
    let mut lower = Vec::new();
    for (own, ts) in by_start {
        while let Some(before) = ended.next_if(|(before, _)| before.acked_ns() < own.op.invoked_ns) {
            high = Some(high.filter(|(_, known)| *known >= before.1).unwrap_or(before));
        }
        let is_one_life =
            |(before, _): &(&Write, Number)| facts.same_life(own.node, before.op.invoked_ns, own.acked_ns());
        lower.extend(high.filter(|(_, high)| *high > ts).filter(is_one_life).map(|high| (high, own, ts)));
    }
    let itself = lower.iter().position(|(_, own, _)| own.op.index == write.op.index);
    Cause::of(lower.get(itself.unwrap_or(0)), |((before, high), own, ts)| {
        let between = match received_between(facts, before.acked_ns(), own) {
            Some((from, received))
                if received < *high && (0.0..=MAX_TICKS).contains(&(ts.as_f64() - received.as_f64())) =>
            {
                format!(" In between it had received ts {received} from {from}.")
            }
            _ => String::new(),
        };
        let clock = clock_name(facts, write);
        format!("{clock} goes back without a restart: it gave ts {high}, and later ts {ts}.{between}")
    })
    .shows(Mistake::ClockBehind)
}

/// The last timestamp that a node had certainly received after `since_ns` when it took `write`, and from whom.
fn received_between<'h>(facts: &Facts<'h>, since_ns: u64, write: &Write) -> Option<(&'h str, Number)> {
    let (all, name) = (facts.history.sent.as_ref()?, facts.node_name(write.node));
    let clock = facts.clock_of(write.key);
    let others = facts.writes.iter().filter(|other| other.node != write.node);
    let others = others.filter(|other| facts.clock_of(other.key) == clock);
    let received = others.filter_map(|other| Some((other, other.stamp?.ts))).flat_map(|(other, ts)| {
        let messages = all.brought(&other.op.value, name).into_iter();
        messages.filter_map(move |sent| Some((sent.confirmed_ns()?, &*sent.from, ts)))
    });
    let between = received.filter(|(at_ns, ..)| (since_ns..write.op.invoked_ns).contains(at_ns));
    between.max_by_key(|(at_ns, ..)| *at_ns).map(|(_, from, ts)| (from, ts))
}

/// Whether the clock of `write` gave the same timestamp to two writes that were not concurrent.
fn repeats(facts: &Facts, write: &Write) -> bool {
    let mut acked: FastMap<Number, u64> = FastMap::default();
    of_same_clock(facts, write).any(|(write, ts)| {
        let first_ns = acked.entry(ts).or_insert(u64::MAX);
        let apart = *first_ns < write.op.invoked_ns;
        *first_ns = write.acked_ns().min(*first_ns);
        apart
    })
}

/// Whether a timestamp is too large for a Lamport clock, which needs one event per tick, and those of its node advance with
/// time: a Lamport clock may begin at the time of day. Wall clocks return at least the seconds since 1970.
fn reads_wall_clock(facts: &Facts, write: WriteId) -> bool {
    let is_time = |ts: f64| ts >= 1e9 && ts > 1e3 * facts.history.ops.len() as f64;
    let write = facts.write(write);
    let Some(ts) = write.stamp.map(|stamp| stamp.ts.as_f64()).filter(|ts| is_time(*ts)) else { return false };
    let is_unit = |a_second: &f64| (1e9..1e10).contains(&(ts / a_second));
    let own = || own_writes(facts, write.node);
    let (Some(a_second), Some(first), Some(last)) =
        ([1.0, 1e3, 1e6, 1e9].into_iter().find(is_unit), own().next(), own().last())
    else {
        return true;
    };
    let took_s = (last.0.op.invoked_ns - first.0.op.invoked_ns) as f64 / 1e9;
    let advanced_s = (last.1.as_f64() - first.1.as_f64()) / a_second;
    (advanced_s - took_s).abs() <= 1.0 + took_s / 2.0
}
