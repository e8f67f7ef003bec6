//! Reads of all keys after the load, as its clients do them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{LoadClock, Plan, Planned, Session, Targets};
use histories::history::Value;

/// Reads each of `keys` with every operation of the load that must return the newest value, at the nodes to which its
/// clients send it. Ends after `within`, even if keys are left.
///
/// If not all replicas can be read, as in stores that serve reads only at the leader, only this detects the loss of a
/// write that was never read.
pub async fn read_back(plan: &Arc<Plan>, targets: &Arc<Targets>, keys: &[Arc<str>], within: Duration) {
    let until = Instant::now() + within;
    let nodes = targets.list.len();
    let mut readers = JoinSet::new();
    for place in 0..nodes {
        let (plan, targets) = (Arc::clone(plan), Arc::clone(targets));
        let keys: Vec<Arc<str>> = keys.iter().skip(place).step_by(nodes).cloned().collect();
        readers.spawn(async move {
            // Never set, so the session is never stopped.
            let (_stop, stopped) = watch::channel(false);
            let clock = LoadClock::from(Instant::now());
            let mut session = Session::new(place as u32, &plan, &targets, clock, stopped);
            // Reuses the process number of this node's prober, which has finished.
            session.process = u64::from(plan.clients()) + place as u64;
            for key in keys {
                for (f, route) in plan.newest_reads() {
                    if Instant::now() >= until || targets.recorder.is_full() {
                        return;
                    }
                    let (key, value) = (Arc::clone(&key), Value::Nil);
                    let planned =
                        Planned { number: 0, at: Duration::ZERO, f, key, value, node: place, route };
                    session.perform(planned, true).await;
                }
            }
        });
    }
    while readers.join_next().await.is_some() {}
}
