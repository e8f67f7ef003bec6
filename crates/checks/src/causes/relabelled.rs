//! Writes shown under a version other than the one assigned.

use crate::causes::{Cause, Mistake};
use crate::facts::stamp::Stamp;
use crate::facts::{Facts, ObservationId, WriteId};
use crate::findings::text::at;
use histories::history::sent::{SentWrite, words};

/// Observations that show a write under another version than the known one, with that write.
pub fn relabelled(facts: &Facts) -> impl Iterator<Item = (ObservationId, WriteId)> {
    let explicit = facts.observations.iter().enumerate().filter(|(_, observation)| observation.explicit);
    explicit.filter_map(|(id, observation)| {
        let writer = observation.writer?;
        let (shown, known) = observation.stamp.zip(facts.write(writer).stamp)?;
        shown.differs(known).then_some((id as ObservationId, writer))
    })
}

/// If `shown` has a write under an unexpected timestamp, with which its origin had sent it.
pub fn sent_anew(facts: &Facts, shown: ObservationId) -> Cause {
    let observation = facts.observation(shown);
    let sent = || {
        let (id, all) = (observation.writer.filter(|_| observation.explicit)?, facts.history.sent.as_ref()?);
        let write = facts.write(id);
        let (known, other) = (write.stamp?, observation.stamp?);
        let node = facts.node_name(write.node);
        let first = |has: Stamp, lacks: Stamp| {
            let mut own = all.sent_by(&write.op.value, node);
            own.find(|sent| names(sent, has) && !names(sent, lacks))
        };
        let anew = first(other, known).filter(|_| known.ts != other.ts)?;
        let before = match first(known, other) {
            Some(sent) => {
                format!("{node} sent {} to {} with ts {} at {}", sent.write, sent.to, known.ts, at(sent.time))
            }
            None if write.acked() && write.version_source.is_none() => {
                format!("{node} acknowledged {} with ts {} at {}", anew.write, known.ts, at(write.acked_ns()))
            }
            None => return None,
        };
        Some(format!("{before}, but sent it to {} with ts {} at {}.", anew.to, other.ts, at(anew.time)))
    };
    Cause::of(sent(), |sent| sent).shows(Mistake::VersionChanged)
}

/// Whether a message has a timestamp.
fn names(sent: &SentWrite, stamp: Stamp) -> bool {
    let ts = stamp.ts.to_string();
    words(sent.message.as_bytes()).any(|(_, word)| word == ts.as_bytes())
}
