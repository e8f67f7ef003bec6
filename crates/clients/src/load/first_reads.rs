//! The reads that come between the heal and the final operations, while a client can still try a change.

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
    /// Whether the whole load goes to the leader, so that it matters where they end.
    pub seek_leader: bool,
}

impl FirstReads {
    /// Those of `keys`, or none if the load needs none.
    pub async fn of(plan: &Arc<Plan>, targets: &Arc<Targets>, keys: impl FnOnce() -> Vec<Arc<str>>) -> Self {
        let is_custom = plan.kind().custom.is_some();
        let is_routed = targets.separate_nodes() > 1
            && (is_custom || plan.kind().has_repeatable_finals())
            && plan.kind().ops.iter().any(|op| plan.route(op) == Route::Leader);
        let (mut invokes, mut last_leader) = (Vec::new(), None);
        if is_custom || is_routed {
            let keys = keys();
            let mut finals = plan.last_ops(&keys);
            finals.retain(|it| is_routed && plan.route(it.op) == Route::Leader);
            last_leader = targets.last_changed().filter(|_| !finals.is_empty());
            invokes = if is_custom { plan.reads(&keys) } else { finals };
        }
        let are_routed = last_leader.is_some();
        if are_routed {
            targets.return_to_last_changed();
            ask_leader_again(plan, targets).await;
        }
        let mut reads = if is_custom {
            FinalOperations::new(plan, targets, Extent::Thorough)
        } else {
            let place = last_leader.map(|place| targets.member_for(place));
            FinalOperations::at(place, plan, targets, Extent::Shared)
        };
        // The final reads have other connections, and so are no part of these sessions.
        reads.begin_new_sessions();
        // A change would go to the newest keys.
        invokes.reverse();
        reads.begin(&invokes);
        let seek_leader = are_routed && plan.drawn().all(|op| plan.route(op) == Route::Leader);
        Self { reads, are_routed, seek_leader }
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
        if !self.are_routed {
            self.round(cut_short).await;
        }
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
