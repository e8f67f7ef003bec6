//! `[[job]]`: containers beside the nodes. They are supervised in a [`Cluster`] of their own, as their starts and ends are no
//! events of the system under test.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::prepare::plan::{ClusterPlan, JobPlan};
use crate::prepare::volumes;
use cluster::Cluster;
use network::Network;

/// A job that has ended is started again after one or two of these.
const PAUSE: Duration = Duration::from_millis(200);

pub struct Jobs {
    /// Each job, and its `ready`.
    pub(crate) cluster: Cluster,
    /// The bytes that each had sent to nodes with clients when the load began.
    sent: Mutex<Vec<u64>>,
    /// Those that were still at work when the load could wait no longer.
    pub(crate) unfinished: Mutex<BTreeSet<String>>,
}

impl Jobs {
    pub(crate) fn new(cluster: Cluster) -> Self {
        Self { cluster, sent: Mutex::default(), unfinished: Mutex::default() }
    }

    pub(crate) fn start(&self, job: &JobPlan) -> Result<(), String> {
        volumes::forget_memory(&job.process.mounts).map_err(|error| error.to_string())?;
        self.cluster.start(&job.process.id).map(drop).map_err(|error| error.to_string())
    }

    /// Starts those again whose `restart` says so, until it is aborted.
    pub(crate) async fn restart(&self, plan: &ClusterPlan) {
        loop {
            let is_due = |job: &&JobPlan| {
                self.cluster
                    .wait_exit(&job.process.id, Instant::now())
                    .is_some_and(|end| job.restart.applies(end.code))
            };
            let due: Vec<&JobPlan> = plan.jobs.iter().filter(is_due).collect();
            tokio::time::sleep(PAUSE).await;
            // It is tried again, and its last end counts meanwhile.
            due.into_iter().for_each(|job| _ = self.start(job));
        }
    }

    /// Notes that the load begins.
    pub(crate) fn begin(&self, plan: &ClusterPlan, network: &Network) {
        *self.sent.lock() = plan.jobs.iter().map(|job| sent(plan, network, job)).collect();
    }

    /// What they have done since then that may be the reason for a violation.
    pub(crate) fn doubts(&self, plan: &ClusterPlan, network: &Network) -> Vec<String> {
        let doubt = |(job, before): (&JobPlan, &u64)| {
            let id = &job.process.id;
            match self.cluster.wait_exit(id, Instant::now()).filter(|status| status.code != Some(0)) {
                Some(status) => Some(format!("the job {id} failed ({status}; see nodes/{id}.log)")),
                None if self.unfinished.lock().contains(id) => Some(format!(
                    "the job {id} was still at work when the load began; to wait longer, {}",
                    plan.longer_ready_within
                )),
                None => (sent(plan, network, job) > *before).then(|| {
                    format!(
                        "the job {id} sent data to the store during the load, which the history does not have"
                    )
                }),
            }
        };
        plan.jobs.iter().zip(&*self.sent.lock()).filter_map(doubt).collect()
    }

    pub fn shut_down(&self) -> Result<(), String> {
        self.cluster.shutdown().map_err(|error| error.to_string())
    }
}

fn sent(plan: &ClusterPlan, network: &Network, job: &JobPlan) -> u64 {
    plan.replicas().iter().map(|node| network.counters(&job.process.id, node).unwrap_or_default().bytes).sum()
}
