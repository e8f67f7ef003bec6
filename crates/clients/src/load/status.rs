//! Periodic status probes of all nodes.

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

use super::{Prober, Targets};

/// Requests the role and term of every node until it is ended or dropped. See [`Prober::status`].
#[derive(Debug)]
pub struct StatusWatch {
    stop: watch::Sender<bool>,
    watchers: JoinSet<()>,
}

impl StatusWatch {
    /// Starts probing each node every `period`, less often if it takes longer to answer.
    pub fn start(runtime: &Handle, targets: &Arc<Targets>, clients: u32, period: Duration) -> Self {
        let (stop, stopped) = watch::channel(false);
        let mut watchers = JoinSet::new();
        for place in 0..targets.list.len() {
            if let Some(prober) = Prober::of_status(targets, clients, place) {
                watchers
                    .spawn_on(ask(prober, (Arc::clone(targets), place), period, stopped.clone()), runtime);
            }
        }
        Self { stop, watchers }
    }

    /// Stops and waits for outstanding answers or their timeout.
    pub async fn end(mut self) {
        self.stop.send_replace(true);
        while self.watchers.join_next().await.is_some() {}
    }
}

async fn ask(
    mut prober: Prober,
    (targets, place): (Arc<Targets>, usize),
    period: Duration,
    mut stop: watch::Receiver<bool>,
) {
    let mut ticks = tokio::time::interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => return,
            _ = ticks.tick() => {}
        }
        if targets.is_member(place) {
            prober.status().await;
        }
        // It may have left while it was asked.
        if !targets.is_member(place) {
            targets.leaders().left(place);
        }
    }
}
