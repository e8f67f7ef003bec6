//! The migration of `history.jsonl`: it makes up for what older and foreign histories do not say, so that no check knows a file's age.

use crate::history::promises::{Promises, Servers};
use crate::history::routed::MISMATCH;
use crate::history::{Claim, History, Op, Outcome, SentWrites};

pub(super) fn migrate(history: &mut History) {
    history.promises = history.declared.promises.clone().unwrap_or_else(|| promises(history));
    if !history.declared.opaque_errors {
        let refusals = history
            .ops
            .iter()
            .filter(|op| op.outcome == Outcome::Fail && op.error().is_some_and(speaks_of_leader));
        history.leader_refusals = Some(refusals.map(|op| op.index).collect());
    }
}

impl History {
    /// Adds what the nodes sent each other. Older runs have their goals there.
    #[must_use]
    pub fn with_sent(mut self, sent: Option<SentWrites>) -> Self {
        self.declared.goals = self.declared.goals.or_else(|| Some(sent.as_ref()?.routed()?.goals));
        History { sent, ..self }
    }
}

/// Whether an error says that its node does not lead, and not that nothing was done.
fn speaks_of_leader(error: &str) -> bool {
    let error = error.to_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| error.contains(word));
    has(&["leader", "primary", "master"]) && !has(&["nothing was", "was not "])
}

/// What runs were allowed before workloads declared it: to stop under faults, to fail, and to leave operations to a leader.
fn promises(history: &History) -> Promises {
    let ending = history.ending.clone().unwrap_or_default();
    let mut promises =
        Promises { may_fail: 1.0, may_diverge: true, to_leader: ending.to_leader, ..Promises::default() };
    if history.asked.get("crashes").is_none_or(|mode| mode != "required") {
        promises.may_stop.extend(history.lives.keys().map(ToString::to_string));
    }
    let is_of_follower = |op: &Op| {
        let follows = |claim: &Claim| !claim.leads() && (claim.role.is_some() || claim.leader != op.node);
        op.claim().filter(|it| it.role.is_some() || it.leader.is_some()).is_some_and(follows)
    };
    if !ending.referring.is_empty() || history.ops.iter().any(is_of_follower) {
        promises.limit_to(Servers::Leader);
    }
    history.asked.get("served").into_iter().for_each(|mode| promises.follow_served(mode));
    promises
}

/// How a reply answers something else than was asked. Histories up to 0.2.0 say so only in the `error`.
pub(super) fn mismatch(error: Option<&str>) -> Option<String> {
    error?.strip_prefix(MISMATCH).map(str::to_owned)
}
