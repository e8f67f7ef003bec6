//! Waiting, before any fault begins, until the nodes of a chat have found each other.
//!
//! A chat takes what is typed as soon as its process reads, perhaps long before its nodes are connected. A fault that is
//! over by then has hit nothing. So the load stands still after the first messages until every node has shown them.

use std::time::{Duration, Instant};

use super::settle::delivered;
use super::time_limit::CpuAwareTimeout;
use super::world::RunContext;
use crate::load::LoadSpeed;
use crate::workload::Workload;

/// How often deliveries are counted.
const POLL: Duration = Duration::from_millis(5);
/// How long the first messages are typed.
const TYPED_WITHIN: Duration = Duration::from_millis(500);
/// How long their delivery may take. Some correct programs deliver nothing before the next message comes.
const SHOWN_WITHIN: Duration = Duration::from_secs(5);

/// Returns when the nodes have shown the first messages, or after [`SHOWN_WITHIN`]. The load must have started at `epoch`.
/// Returns the time that the load stood still.
pub(super) fn wait(
    workload: &Workload,
    shared: &RunContext,
    (epoch, speed): (Instant, &LoadSpeed),
    is_cut_short: &dyn Fn() -> bool,
) -> Duration {
    let typed = || shared.targets.acked() + shared.targets.unknown();
    while typed() < u64::from(workload.load.clients) && epoch.elapsed() < TYPED_WITHIN && !is_cut_short() {
        std::thread::sleep(POLL);
    }
    speed.set(0.0);
    let stopped = Instant::now();
    let time_limit = CpuAwareTimeout::new(SHOWN_WITHIN, shared, &workload.cluster.nodes);
    while delivered(workload, shared).missing > 0 && !time_limit.is_over() && !is_cut_short() {
        std::thread::sleep(POLL);
    }
    speed.set(1.0);
    stopped.elapsed()
}
