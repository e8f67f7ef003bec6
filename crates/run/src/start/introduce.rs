//! When nodes that speak Maelstrom's protocol get `init`, and how long they have for it.

use std::time::Duration;

use crate::context::RunContext;
use crate::observe::routed::Routing;
use crate::time_limit::CpuAwareTimeout;

/// How often the nodes are looked at. Each look at all of them reads the process table.
const POLL: Duration = Duration::from_millis(20);
/// A node that is still busy after this long may never rest, and gets `init` nonetheless.
const UP_WITHIN: Duration = Duration::from_secs(2);
/// Delay after `init` before polling CPU waits. Scanning `/proc` earlier would delay the other nodes' `topology` messages.
const CPU_POLL_DELAY: Duration = Duration::from_secs(1);

/// Introduces the process `pid` of the node with index `place`. Returns when it is ready, has ended or has made a slip.
pub(crate) async fn introduce(shared: &RunContext, routing: &Routing, place: usize, pid: u32) {
    let (nodes, id) = (&routing.nodes, &routing.nodes.ids[place]);
    let introduction = async {
        routing.all_up.get_or_init(|| all_up(shared, &nodes.ids)).await;
        // After a restart a fault may hold it up, and it must still be able to serve when that is over.
        let is_first = !nodes.router.was_restarted(place);
        let end = async {
            let delay = CPU_POLL_DELAY.min(shared.ready_within);
            tokio::time::sleep(delay).await;
            let rest = shared.ready_within.saturating_sub(delay);
            let time_limit = CpuAwareTimeout::new(rest, shared, &nodes.ids);
            until(|| is_first && time_limit.is_over()).await;
        };
        nodes.introduce(place, shared.ready_within, end).await;
    };
    tokio::select! {
        biased;
        () = until(|| !shared.readiness.awaits(id, pid) || !shared.cluster.is_started(id)) => {}
        () = introduction => {}
    }
}

/// Waits until every node has come to rest after its start. Programs start timers when they get `init`, and expect `topology`
/// before these fire; they would be late while other interpreters are still loading.
async fn all_up(shared: &RunContext, ids: &[String]) {
    until(|| ids.iter().all(|id| shared.cluster.is_started(id))).await;
    let time_limit = CpuAwareTimeout::new(UP_WITHIN, shared, ids);
    // Twice in a row, as a process also rests for a moment between the steps of its start.
    let (mut starting, mut was_busy) = (ids.to_vec(), ids.to_vec());
    until(|| {
        let busy = shared.cluster.busy(&starting);
        starting.retain(|id| busy.contains(id) || was_busy.contains(id));
        was_busy = busy;
        starting.is_empty() || time_limit.is_over()
    })
    .await;
}

async fn until(mut is_over: impl FnMut() -> bool) {
    while !is_over() {
        tokio::time::sleep(POLL).await;
    }
}
