//! Session reads, which must show the session's writes at any node.

use crate::checks::quorum::stale::older_in_time;
use crate::facts::quorums::{DeclaredQuorums, acked};
use crate::facts::stamp::Stamp;
use crate::facts::{Facts, KeyId, ObservationId, Witness, WriteId};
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
    /// Records an acknowledged write.
    pub fn wrote(&mut self, facts: &Facts, id: WriteId) {
        let write = facts.write(id);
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
    /// not be missing unless it may have been deleted, and the result must not be an earlier write of the session.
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
            return match last.deletes()
                || facts.deletes.may_explain(observation.key, observation.answered_ns())
            {
                true => SessionReadResult::UpToDate,
                false => SessionReadResult::Stale(vec![Witness::Write(own.last), read]),
            };
        }
        if observation.writer == Some(own.last) {
            return SessionReadResult::UpToDate;
        }
        let writer = observation.writer.filter(|writer| facts.write(*writer).key == last.key);
        let stale =
            |writer| SessionReadResult::Stale(vec![Witness::Write(writer), Witness::Write(own.last), read]);
        // If any two write quorums intersect, the store knows the order of writes that do not overlap.
        let ordered = DeclaredQuorums::of(facts.history).ordering().is_some();
        let is_older = |writer: &WriteId| ordered && older_in_time(facts, observation, *writer, last);
        if observation.stamp.is_some() && last.stamp.is_some() {
            return writer
                .filter(|writer| acked(last) && is_older(writer))
                .map_or(SessionReadResult::UpToDate, stale);
        }
        let Some(writer) = writer else { return SessionReadResult::Incomparable };
        let shown = facts.write(writer);
        let own_before =
            shown.acked() && shown.op.process == last.op.process && shown.op.index < last.op.index;
        if own_before || is_older(&writer) {
            return stale(writer);
        }
        match ordered && last.acked_ns() < shown.op.invoked_ns {
            true => SessionReadResult::UpToDate,
            false => SessionReadResult::Incomparable,
        }
    }
}
