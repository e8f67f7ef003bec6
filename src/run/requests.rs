//! Sends the `[[request]]`s of a workload, each at its time.

use std::sync::Arc;
use std::time::Instant;

use tokio::runtime::Runtime;
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use crate::load::{ManualClient, Plan, Targets};
use crate::workload::ScheduledRequest;

/// Spawns a task per request. Requests to one node share a client and are sent sequentially.
pub(super) fn start(
    requests: &[ScheduledRequest],
    nodes: &[String],
    (targets, plan): (&Arc<Targets>, &Plan),
    epoch: Instant,
    runtime: &Runtime,
) -> JoinSet<()> {
    let clients = (0..nodes.len()).filter_map(|place| ManualClient::new(targets, plan, place));
    let clients: Arc<[Mutex<ManualClient>]> = clients.map(Mutex::new).collect();
    let mut tasks = JoinSet::new();
    for ScheduledRequest { at, node, mut request } in requests.iter().cloned() {
        request.key = plan.prefixed(&request.key);
        if request.op.sends() {
            request.value = plan.common().own_message(request.value);
        }
        let (targets, clients) = (Arc::clone(targets), Arc::clone(&clients));
        let named = nodes.iter().position(|id| *id == node);
        let send = async move {
            tokio::time::sleep_until((epoch + at).into()).await;
            // Same fallback as load clients when no leader is known.
            let place = named.or_else(|| targets.leaders().believed()).unwrap_or(0);
            clients[place].lock().await.perform(&request).await;
        };
        tasks.spawn_on(send, runtime.handle());
    }
    tasks
}
