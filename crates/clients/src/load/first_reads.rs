//! The reads that come between the heal and the final operations, while a client can still try a change.

use std::cell::LazyCell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::finals::{Extent, FinalOperations};
use super::plan::Plan;
use super::probe::Prober;
use super::spec::Route;
use super::targets::Targets;
use super::unscheduled::RETRY_INTERVAL;

const LOOK: Duration = Duration::from_secs(1);

/// Two kinds of load need them. If the final reads go to the leader, they show whether there still is one, as those
/// would be sent on to a standby. In a custom load they catch a node that is right only by turns: its final operations cannot
/// be repeated, as a checker may count on each to succeed once at a node.
pub struct FirstReads {
    reads: FinalOperations,
    are_routed: bool,
}

impl FirstReads {
    /// Those of `keys`, if the load needs any.
    pub async fn of(
        plan: &Arc<Plan>,
        targets: &Arc<Targets>,
        keys: impl FnOnce() -> Vec<Arc<str>>,
    ) -> Option<Self> {
        let (kind, keys) = (plan.kind(), LazyCell::new(keys));
        let mut routed = Vec::new();
        if targets.separate_nodes() > 1
            && (kind.custom.is_some() || kind.has_repeatable_finals())
            && kind.ops.iter().any(|op| plan.route(op) == Route::Leader)
        {
            routed.extend(plan.last_ops(&keys).into_iter().filter(|it| plan.route(it.op) == Route::Leader));
        }
        let last_leader = targets.last_changed().filter(|_| !routed.is_empty());
        if last_leader.is_some() {
            targets.return_to_last_changed();
            ask_leader_again(plan, targets).await;
        }
        let (mut reads, mut invokes) = match kind.custom {
            Some(_) => (FinalOperations::new(plan, targets, Extent::Thorough), plan.reads(&keys)),
            None => (
                FinalOperations::at([targets.member_for(last_leader?)], plan, targets, Extent::Shared),
                routed,
            ),
        };
        // The final reads have other connections, and so are no part of these sessions.
        reads.begin_new_sessions();
        // A change would go to the newest keys.
        invokes.reverse();
        reads.begin(&invokes);
        Some(Self { reads, are_routed: last_leader.is_some() })
    }

    /// Whether the whole load goes to the leader, so that it matters where they end.
    pub fn seek_leader(&self, plan: &Plan) -> bool {
        self.are_routed && plan.drawn().all(|op| plan.route(op) == Route::Leader)
    }

    /// Performs them for a moment.
    pub async fn look(&mut self, cut_short: &dyn Fn() -> bool) {
        self.round(cut_short).await;
        // After a timeout, it is only the next attempt that goes to another node.
        if self.are_routed && self.reads.has_failed() {
            self.round(cut_short).await;
        }
    }

    /// Lets nodes that had stalled serve theirs. Clients that have just found their leader are not led away by further refusals.
    pub async fn look_after_stall(&mut self, cut_short: &dyn Fn() -> bool) {
        if self.are_routed {
            self.reads.give_up_routed();
        }
        self.round(cut_short).await;
    }

    async fn round(&mut self, cut_short: &dyn Fn() -> bool) {
        let began = Instant::now();
        self.reads.round(&|| cut_short() || began.elapsed() >= LOOK).await;
    }

    /// Goes on until some node has served each of them, or it `is_over`, so that a change cannot overwrite a loss unseen.
    pub async fn complete(&mut self, is_over: impl Fn() -> bool) {
        while self.reads.has_unserved() && !is_over() {
            tokio::time::sleep(RETRY_INTERVAL).await;
            self.reads.round(&is_over).await;
        }
    }
}

/// The heal may have deposed the leader since it last told its role.
async fn ask_leader_again(plan: &Plan, targets: &Arc<Targets>) {
    let leaders = &targets.leaders;
    let told = leaders.leader().filter(|leader| leaders.claims()[*leader].0.is_some());
    if let Some(mut prober) = told.and_then(|leader| Prober::new(targets, plan.clients(), leader)) {
        prober.status().await;
    }
}
