//! What a missing key proves if keys can be deleted.
//!
//! A missing key is below every version, unless a delete removed it. A delete that did not certainly fail may take
//! effect at any moment after its invocation. If its version is known, it does not explain missing writes above that
//! version.

use crate::facts::stamp::Stamp;
use crate::facts::{KeyId, Write};
use histories::history::hash::FastMap;

/// All deletes that may have taken effect, by key.
#[derive(Default)]
pub struct Deletes {
    of: FastMap<KeyId, Vec<DeletesSoFar>>,
}

/// Summary of a delete and all earlier deletes of the same key.
#[derive(Clone, Copy)]
pub struct DeletesSoFar {
    asked_ns: u64,
    pub first_asked_ns: u64,
    /// The process that made all of them, if one did.
    pub process: Option<u64>,
    /// The greatest of their versions that are known.
    pub known_top: Option<Stamp>,
    /// Their greatest version; `None` if any of them is unknown.
    top: Option<Stamp>,
    /// Time of the last acknowledgement; `u64::MAX` if any is missing.
    pub acked_ns: u64,
}

impl Deletes {
    /// `writes` must be in order of invocation.
    pub fn new(writes: &[Write]) -> Self {
        let mut of: FastMap<KeyId, Vec<DeletesSoFar>> = FastMap::default();
        for write in writes.iter().filter(|write| write.may_delete()) {
            let before = of.entry(write.key).or_default();
            let own = DeletesSoFar {
                asked_ns: write.op.invoked_ns,
                first_asked_ns: write.op.invoked_ns,
                process: Some(write.op.process),
                known_top: write.stamp,
                top: write.stamp,
                acked_ns: if write.acked_by_quorum() { write.acked_ns() } else { u64::MAX },
            };
            before.push(before.last().map_or(own, |last| DeletesSoFar {
                process: own.process.filter(|_| own.process == last.process),
                known_top: own.known_top.max(last.known_top),
                top: own.top.zip(last.top).map(|(own, last)| own.max(last)),
                acked_ns: own.acked_ns.max(last.acked_ns),
                first_asked_ns: last.first_asked_ns,
                ..own
            }));
        }
        Deletes { of }
    }

    /// The deletes that may explain that `key` was missing in an answer returned by `until_ns`.
    pub fn until(&self, key: KeyId, until_ns: u64) -> Option<&DeletesSoFar> {
        let deletes = self.of.get(&key)?;
        deletes[..deletes.partition_point(|upto| upto.asked_ns <= until_ns)].last()
    }

    /// Whether a delete may explain that `key` was missing in an answer returned by `until_ns`.
    pub fn may_explain(&self, key: KeyId, until_ns: u64) -> bool {
        self.until(key, until_ns).is_some()
    }

    pub fn has_unknown_outcome(&self, key: KeyId) -> bool {
        self.of.get(&key).and_then(|deletes| deletes.last()).is_some_and(|upto| upto.acked_ns == u64::MAX)
    }

    /// Whether a key that was missing in an answer returned by `until_ns` is certainly below `floor`.
    pub fn leave_below(&self, key: KeyId, until_ns: u64, floor: Stamp) -> bool {
        self.until(key, until_ns).is_none_or(|upto| upto.top.is_some_and(|top| top.is_below(floor)))
    }

    /// Whether every delete that may explain the answer was acknowledged before `asked_ns`.
    pub fn all_acked_before(&self, key: KeyId, until_ns: u64, asked_ns: u64) -> bool {
        self.until(key, until_ns).is_none_or(|upto| upto.acked_ns < asked_ns)
    }
}
