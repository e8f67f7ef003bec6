//! Session reads, which must show the session's writes at any node.

use crate::facts::by_time::{Older, deletes_older_in_time, older_in_time};
use crate::facts::quorums::DeclaredQuorums;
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
    /// The result is earlier than this write of the session, but may win by a version that is not known.
    Doubtful(WriteId),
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
        if observation.writer == Some(own.last) {
            return SessionReadResult::UpToDate;
        }
        // Whether any two write quorums intersected since then. The store then knows the order of writes that do not overlap.
        let knows_order = |from_ns| {
            DeclaredQuorums::between(facts.history, from_ns, observation.answered_ns()).ordering().is_some()
        };
        let judge_earlier = |surely, proof| match surely {
            Older::Perhaps => SessionReadResult::Doubtful(own.last),
            Older::Certainly => SessionReadResult::Stale(proof),
        };
        if observation.is_nil() {
            let Some(surely) = deletes_older_in_time(facts, observation.answered_ns(), last) else {
                return SessionReadResult::UpToDate;
            };
            let is_ordered = facts.deletes.until(last.key, observation.answered_ns()).is_none_or(|deletes| {
                deletes.process == Some(last.op.process) || knows_order(deletes.first_asked_ns)
            });
            return match is_ordered {
                true => judge_earlier(surely, vec![Witness::Write(own.last), read]),
                false => SessionReadResult::Incomparable,
            };
        }
        let has_versions = observation.stamp.is_some() && last.stamp.is_some();
        let Some(writer) = observation.writer.filter(|writer| facts.write(*writer).key == last.key) else {
            return if has_versions { SessionReadResult::UpToDate } else { SessionReadResult::Incomparable };
        };
        let shown = facts.write(writer).op;
        if let Some(surely) = older_in_time(facts, observation, writer, last)
            && (shown.process == last.op.process || knows_order(shown.invoked_ns))
        {
            return judge_earlier(surely, vec![Witness::Write(writer), Witness::Write(own.last), read]);
        }
        match has_versions || last.acked_ns() < shown.invoked_ns && knows_order(last.op.invoked_ns) {
            true => SessionReadResult::UpToDate,
            false => SessionReadResult::Incomparable,
        }
    }
}
