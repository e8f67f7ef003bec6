//! The settle phase: waiting until the replicas agree or make no more progress. One file for each [`Replica`].

mod answers;
mod caught_up;
mod deliveries;
mod drained;
mod final_look;
mod last_look;
mod logs;
mod streak;
mod timer;
mod values;
mod wait;
mod watchers;

use std::sync::Arc;

pub(crate) use self::deliveries::delivered;
pub(crate) use self::last_look::{Depth, LastLook};
pub(crate) use self::values::written_keys;
use self::wait::{POLL, SettleWait};
use checks::Need;
use clients::load::{Plan, Shown, Subscribers};
use histories::history::model::Settled;
use loads::Replica;
use workload::Workload;

/// Waits until the replicas agree, make no more progress or the time is up. `None`: it was cut short.
async fn settle(
    waiting: &SettleWait<'_, impl Fn() -> bool>,
    workload: &Workload,
    plan: &Arc<Plan>,
    subscribers: Option<&Subscribers>,
    states: &mut Vec<Shown>,
) -> Option<Settled> {
    let shared = waiting.shared;
    let finals = || plan.final_ops(&written_keys(shared, plan));
    match workload.load.kind.replica {
        Replica::Nothing => {
            let compares =
                workload.checks.iter().any(|(name, _)| workload.check_needs(name, Need::SameReads));
            caught_up::settle(waiting, plan, compares).await
        }
        Replica::Answers => answers::settle(waiting, workload, &finals()).await,
        Replica::Deliveries => {
            waiting.until(POLL, async |_| delivered(shared, workload.cluster.own_messages)).await
        }
        Replica::Drained => drained::settle(waiting, plan, &finals()).await,
        Replica::Logs => {
            logs::settle(waiting, &plan.final_ops(&shared.targets.all_keys(plan.topics())), subscribers).await
        }
        Replica::Values => values::settle(waiting, &written_keys(shared, plan), workload, states).await,
    }
}
