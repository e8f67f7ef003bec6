//! Makes up for what older and foreign histories do not say.

use crate::history::model::{Claim, History, Op};
use crate::history::promises::{Promises, Servers};
use crate::history::routed::MISMATCH;

/// What runs were allowed before workloads declared it: to stop under faults, to fail, and to leave operations to a leader.
pub(super) fn promises(history: &History) -> Promises {
    let ending = history.ending.clone().unwrap_or_default();
    let mut promises =
        Promises { may_fail: 1.0, may_diverge: true, to_leader: ending.to_leader, ..Promises::default() };
    if history.asked.get("crashes").is_none_or(|mode| mode != "required") {
        promises.may_stop.extend(history.lives.keys().map(ToString::to_string));
    }
    let is_of_follower = |op: &Op| {
        let follows = |claim: &Claim| !claim.leads() && (claim.role.is_some() || claim.leader != op.node);
        op.claim.as_deref().filter(|it| it.role.is_some() || it.leader.is_some()).is_some_and(follows)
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
