//! What a member remembers while its view agrees on the next one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::message::{Ballot, Next, Rank, Report};

/// The state of the agreement on the next view.
#[derive(Debug, Default)]
pub(super) struct Change {
    pub(super) promised: Ballot,
    pub(super) accepted: Option<(Ballot, Arc<Next>)>,
    /// The attempt of this member.
    pub(super) attempt: Option<Attempt>,
    /// The latest known attempt.
    pub(super) latest: Ballot,
    /// The time of the last promise, in ms.
    pub(super) promised_at: u64,
    /// Since when the view needs to be changed, in ms.
    pub(super) wanted_since: Option<u64>,
}

impl Change {
    /// Whether this member has left the view.
    pub fn is_under_way(&self) -> bool {
        self.promised > (0, 0)
    }

    pub(super) fn promise(&mut self, ballot: Ballot, now: u64) {
        self.promised = ballot;
        self.latest = self.latest.max(ballot);
        self.promised_at = now;
    }
}

#[derive(Debug, Default)]
pub(super) struct Attempt {
    pub(super) ballot: Ballot,
    pub(super) reports: BTreeMap<Rank, Report>,
    /// The latest outcome that one of the members had accepted.
    pub(super) accepted: Option<(Ballot, Arc<Next>)>,
    /// The proposed outcome.
    pub(super) next: Option<Arc<Next>>,
    pub(super) accepted_by: BTreeSet<Rank>,
}
