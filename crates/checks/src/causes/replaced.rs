//! Writes that a node acknowledged but never applied, or overwrote with older ones.

use crate::causes::shown::{ShownState, last_held, new_version};
use crate::causes::timeline::Timeline;
use crate::causes::{Cause, Mistake};
use crate::facts::choices::Rule;
use crate::facts::{Facts, KeyId, NodeId, Observation, Witness, Write, WriteId};
use crate::findings::text::{at, duration, written};
use histories::history::Held;
use histories::history::hash::FastMap;

/// Minimum number of keys to infer a pattern: a single loss may have another cause.
const MIN_KEYS: usize = 2;
/// Minimum number of newer values kept despite receiving older ones, to infer that a node compares versions.
const MIN_KEPT: usize = 3;
/// Minimum number of own writes shown late to infer a pattern.
const MIN_LATE: usize = 3;

/// If `node` acknowledged the newest write of `key`, was sent an older one afterwards, and holds that in the end; and if the
/// same happened to other keys there, and the opposite to none.
pub fn replaces_newer(facts: &Facts, node: NodeId, key: KeyId) -> Cause {
    let name = facts.node_name(node);
    let finals = facts.history.final_snapshots();
    let Some(held) = finals.get(name).and_then(|op| op.snapshot()) else { return Cause::none() };
    let mut newest: FastMap<KeyId, WriteId> = FastMap::default();
    for (id, write) in facts.writes.iter().enumerate() {
        if write.node == node && write.acked() && write.stamp.is_some() {
            let known = newest.entry(write.key).or_insert(id as WriteId);
            if facts.write(*known).stamp < write.stamp {
                *known = id as WriteId;
            }
        }
    }
    let is_held = |id: &&WriteId| {
        let write = facts.write(**id);
        let held = held.get(facts.key_name(write.key));
        !write.deletes() && held.is_some_and(|held| held.value == write.op.value)
    };
    let takes_own = newest.values().filter(is_held).take(MIN_KEPT).count() == MIN_KEPT;
    let replaced = |id: WriteId| {
        let write = facts.write(id);
        let held: &Held = held.get(facts.key_name(write.key))?;
        let [older] = facts.writers(&held.value) else { return None };
        let is_older = facts.write(*older).stamp.zip(write.stamp).is_some_and(|(old, new)| old.ts < new.ts);
        let same_life = facts.in_final_life(node, write.op.invoked_ns);
        let came = Timeline::of(facts.history, &held.value, name).brought_by(write.op.invoked_ns);
        // A message received during a newer write can have replaced it only if the node applies its own writes.
        let came = came.filter(|came| came.time > write.acked_ns() || takes_own && !write.deletes())?;
        (is_older && same_life).then_some((&held.value, came))
    };
    let Some((id, (older, came))) = newest.get(&key).and_then(|id| Some((*id, replaced(*id)?))) else {
        return Cause::none();
    };
    let write = facts.write(id);
    let of_other_keys = newest.values().filter(|other| **other != id);
    let count = 1 + of_other_keys.filter(|other| replaced(**other).is_some()).take(MIN_KEYS).count();
    let (from, came_at, key_name) = (&came.from, at(came.time), facts.key_name(key));
    // With that version, the older value correctly wins.
    let outranks =
        |held: &&Observation| write.stamp.zip(held.stamp).is_some_and(|(own, held)| own.is_below(held));
    if let Some(anew) = last_held(facts, node, key).filter(outranks).and_then(|held| new_version(facts, held))
    {
        return Cause::when(true, || {
            format!(
                "{from} sent {name} the older {older} at {came_at}, and {name} holds it in the end{anew}."
            )
        })
        .shows(Mistake::VersionChanged);
    }
    if !write.deletes() {
        let is_rule = count >= MIN_KEYS && facts.choices().may_follow(node, &[Rule::LastToCome]);
        return Cause::when(is_rule, || {
            let newer = facts.show(&write.op.value, write.stamp);
            let how = match came.time > write.acked_ns() {
                true => format!("it had taken {key_name} = {newer} when {from} sent it the older {older}"),
                false => format!("while it took {key_name} = {newer}, {from} sent it the older {older}"),
            };
            format!("{name} let older writes replace newer ones: {how} at {came_at}, and kept that.")
        })
        .shows(Mistake::OlderWins);
    }
    let kept = |id: &&WriteId| is_held(id) && was_sent_older(facts, facts.write(**id), name);
    let compares = newest.values().filter(kept).take(MIN_KEPT).count() == MIN_KEPT
        && !facts.choices().refute(node, Rule::Greatest);
    Cause::when(count >= MIN_KEYS, || {
        let since = duration(came.time - write.acked_ns());
        let forgot = match compares {
            true => " Where it had a newer value it ignored older ones, so it no longer had the deletion.",
            false => "",
        };
        format!(
            "{name} took the older {older} that {from} sent it at {came_at}, {since} after it had deleted {key_name}.{forgot}"
        )
    })
}

/// Whether node `name` certainly received an older write after it acknowledged `write`.
fn was_sent_older(facts: &Facts, write: &Write, name: &str) -> bool {
    let older = facts.writes.iter().filter(|other| other.key == write.key && other.stamp < write.stamp);
    let mut older = older.filter(|other| other.stamp.is_some() && !other.deletes());
    older.any(|other| {
        Timeline::of(facts.history, &other.op.value, name)
            .last_arrived()
            .is_some_and(|sent| sent.time > write.acked_ns())
    })
}

/// If a node repeatedly answered without a write that it had acknowledged, and showed it later.
pub fn shows_own_late(facts: &Facts, node: NodeId) -> Cause {
    let mut shown: FastMap<KeyId, Vec<&Observation>> = FastMap::default();
    for one in facts.observations.iter().filter(|one| one.node == node && one.is_local()) {
        shown.entry(one.key).or_default().push(one);
    }
    // The older value may have replaced the write, and another node restored it.
    let was_sent_again = |older: &Observation, write: &Write| {
        let meanwhile = (write.op.invoked_ns, older.answered_ns());
        Timeline::of(facts.history, older.value, facts.node_name(node)).may_have_come(meanwhile)
    };
    // How long after each of its own writes it was first asked, and whether it showed it only later.
    let (mut late, mut at_once) = (Vec::new(), Vec::new());
    for (id, write) in
        facts.writes.iter().enumerate().filter(|(_, write)| write.node == node && write.acked())
    {
        let state = ShownState::of(facts, Witness::Write(id as WriteId));
        let after = shown.get(&write.key).into_iter().flatten();
        let mut after = after.filter(|observation| observation.asked_ns() > write.acked_ns());
        let Some(first) = after.next() else { continue };
        let since_ns = first.answered_ns() - write.acked_ns();
        if state.is_shown_by(facts, first) {
            at_once.push(since_ns);
        } else if let Some(shown) = after.find(|later| later.writer == Some(id as WriteId))
            && facts.same_life(node, write.op.invoked_ns, shown.answered_ns())
            && !was_sent_again(first, write)
        {
            late.push(since_ns);
        }
    }
    let longest_ns = late.iter().copied().max().unwrap_or_default();
    Cause::when(late.len() >= MIN_LATE, || {
        let (name, times, longest) = (facts.node_name(node), late.len(), duration(longest_ns));
        match at_once.iter().any(|since_ns| *since_ns <= longest_ns) {
            true => format!(
                "{times} times {name} answered without a write of its own that it had acknowledged up to {longest} before, and \
                 showed it later."
            ),
            false => format!(
                "{name} shows its own writes late: {times} times it answered without one that it had acknowledged up to {longest} \
                 before, and showed it later."
            ),
        }
    }).shows(Mistake::NotStored)
}

/// If [`never_taken`].
pub fn not_stored(facts: &Facts, id: WriteId, node: NodeId) -> Cause {
    Cause::when(never_taken(facts, id, node), || {
        let (name, what) = (facts.node_name(node), written(facts.write(id).op));
        format!("{name} acknowledged {what}, but never showed that write.")
    })
    .shows(Mistake::NotStored)
}

/// Whether a read proves that `node` never applied a write that it acknowledged: the next read lacked it, and nothing
/// received in between can have replaced it.
pub fn never_taken(facts: &Facts, id: WriteId, node: NodeId) -> bool {
    let write = facts.write(id);
    let mut reads = facts.observations.iter().filter(|read| {
        read.node == node && read.key == write.key && read.is_local() && read.op.snapshot().is_none()
    });
    let next = reads.find(|read| read.asked_ns() > write.acked_ns());
    write.node == node
        && write.acked()
        && !write.deletes()
        && next.is_some_and(|read| {
            let span = (write.op.invoked_ns, read.answered_ns());
            let replaced = match read.is_nil() {
                true => facts.deletes.may_explain(write.key, read.answered_ns()),
                false => Timeline::of(facts.history, read.value, facts.node_name(node)).may_have_come(span),
            };
            !replaced && !ShownState::of(facts, Witness::Write(id)).is_shown_by(facts, read)
        })
}
