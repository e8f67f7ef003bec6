//! Session reads, which must show the session's writes at any node.

use crate::checks::quorum::stale::{deletes_older_in_time, older_in_time};
use crate::facts::quorums::DeclaredQuorums;
use crate::facts::stamp::Stamp;
use crate::facts::{Facts, KeyId, Observation, ObservationId, Witness, Write, WriteId};
use histories::history::hash::FastMap;

/// The writes of all sessions so far, at any node.
#[derive(Default)]
pub struct SessionReads {
    own: FastMap<(u64, KeyId), OwnWrites>,
}

/// A session's acknowledged writes of a key.
struct OwnWrites {
    top: Option<(Stamp, WriteId)>,
    last: WriteId,
}

pub enum SessionReadResult {
    /// The session had not written the key.
    NotApplicable,
    /// A node that keeps nothing had ended, and may have taken the session's writes with it.
    Excused,
    /// The result cannot be compared with the session's writes.
    Incomparable,
    /// The result is the session's write, or a newer one.
    UpToDate,
    /// The result is older; with the proof.
    Stale(Vec<Witness>),
}

impl SessionReads {
    /// Records a write that was answered with `ok`. One that has missed its quorum may still be lost, and so is not owed.
    pub fn wrote(&mut self, facts: &Facts, id: WriteId) {
        let write = facts.write(id);
        if !write.acked_by_quorum() {
            return;
        }
        let stamped = write.stamp.map(|stamp| (stamp, id));
        let place = (write.op.process, write.key);
        let own = self.own.entry(place).or_insert(OwnWrites { top: None, last: id });
        own.last = id;
        own.top = match (own.top, stamped) {
            (Some(top), Some(new)) => Some(if top.0 < new.0 { new } else { top }),
            (top, new) => top.or(new),
        };
    }

    /// Judges a session read. With versions, it must not be below any of the session's writes. By values, the key must
    /// not be missing unless a delete may be newer, and the result must not be an earlier write of the session.
    /// Where a leader orders the writes, a higher version does not make an earlier write newer.
    pub fn judge(&self, facts: &Facts, id: ObservationId) -> SessionReadResult {
        let observation = facts.observation(id);
        let Some(own) = self.own.get(&(observation.op.process, observation.key)) else {
            return SessionReadResult::NotApplicable;
        };
        let last = facts.write(own.last);
        if !facts.nothing_forgotten(observation.answered_ns()) {
            return SessionReadResult::Excused;
        }
        let read = Witness::Observation(id);
        if let Some((top, write)) = own.top
            && facts.is_below(observation, top)
        {
            return SessionReadResult::Stale(vec![Witness::Write(write), read]);
        }
        if observation.is_nil() {
            return match is_wrongly_missing(facts, observation, last) {
                Some(true) => SessionReadResult::Stale(vec![Witness::Write(own.last), read]),
                Some(false) => SessionReadResult::UpToDate,
                None => SessionReadResult::Incomparable,
            };
        }
        if observation.writer == Some(own.last) {
            return SessionReadResult::UpToDate;
        }
        let has_versions = observation.stamp.is_some() && last.stamp.is_some();
        let Some(writer) = observation.writer.filter(|writer| facts.write(*writer).key == last.key) else {
            return if has_versions { SessionReadResult::UpToDate } else { SessionReadResult::Incomparable };
        };
        let shown = facts.write(writer);
        let ordered = knows_order(facts, shown.op.invoked_ns.min(last.op.invoked_ns), observation);
        let own_before =
            shown.acked_by_quorum() && shown.op.process == last.op.process && shown.op.index < last.op.index;
        if own_before && !has_versions || ordered && older_in_time(facts, observation, writer, last) {
            return SessionReadResult::Stale(vec![Witness::Write(writer), Witness::Write(own.last), read]);
        }
        match has_versions || ordered && last.acked_ns() < shown.op.invoked_ns {
            true => SessionReadResult::UpToDate,
            false => SessionReadResult::Incomparable,
        }
    }
}

/// Whether any two write quorums intersected from `from_ns` until the read. The store then knows the order of writes that do not overlap.
fn knows_order(facts: &Facts, from_ns: u64, read: &Observation) -> bool {
    DeclaredQuorums::between(facts.history, from_ns, read.answered_ns()).ordering().is_some()
}

/// Whether the key had to exist after the session's write `last`. `None`: all deletes were earlier, but nothing says that they lose.
fn is_wrongly_missing(facts: &Facts, read: &Observation, last: &Write) -> Option<bool> {
    if last.deletes() || !deletes_older_in_time(facts, read.answered_ns(), last) {
        return Some(false);
    }
    let Some(deletes) = facts.deletes.until(read.key, read.answered_ns()) else { return Some(true) };
    let ordered = knows_order(facts, deletes.first_asked_ns, read);
    // Without a leader, a delete may win by a version that it does not show.
    match last.stamp {
        Some(_) => ordered && last.led(),
        None => ordered || deletes.process == Some(last.op.process),
    }
    .then_some(true)
}
