//! Sends the `[[request]]`s of a workload, each at its time.

use std::sync::Arc;
use std::time::Instant;

use tokio::runtime::Runtime;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use clients::load::{ManualClient, Plan, Targets};
use workload::ScheduledRequest;

/// `requests` are in order of time. Those to one node share a client and are sent one after another, unless they `overlap`.
pub(crate) fn start(
    (requests, overlap): (&[ScheduledRequest], bool),
    nodes: &[String],
    (targets, plan): (&Arc<Targets>, &Plan),
    epoch: Instant,
    runtime: &Runtime,
) -> JoinSet<()> {
    let (mut tasks, mut queues) = (JoinSet::new(), Vec::new());
    for mut client in (0..nodes.len()).filter_map(|place| ManualClient::new(targets, plan, place)) {
        let (queue, mut due) = mpsc::unbounded_channel();
        queues.push(queue);
        let send = async move {
            let mut under_way = JoinSet::new();
            while let Some(request) = due.recv().await {
                match overlap.then(|| client.split_off()).flatten() {
                    Some(mut own) => drop(under_way.spawn(async move { drop(own.perform(&request).await) })),
                    None => drop(client.perform(&request).await),
                }
            }
            under_way.join_all().await;
        };
        tasks.spawn_on(send, runtime.handle());
    }
    let (mut requests, nodes, targets) = (requests.to_vec(), nodes.to_vec(), Arc::clone(targets));
    for ScheduledRequest { request, .. } in &mut requests {
        request.key = plan.prefixed(&request.key);
        if request.op.sends() {
            request.value = plan.common().own_message(request.value.clone());
        }
    }
    let hand_out = async move {
        for ScheduledRequest { at, node, request, .. } in requests {
            tokio::time::sleep_until((epoch + at).into()).await;
            let named = nodes.iter().position(|id| *id == node);
            // Same fallback as load clients when no leader is known.
            let place = named.or_else(|| targets.leaders().most_followed()).unwrap_or(0);
            // A client is gone only if the run is ending.
            let _ = queues[place].send(request);
        }
    };
    tasks.spawn_on(hand_out, runtime.handle());
    tasks
}
