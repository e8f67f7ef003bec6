//! `[[job]]`: containers beside the nodes. They are supervised in a [`Cluster`] of their own, as their starts and ends are no
//! events of the system under test.

use std::time::Instant;

use parking_lot::Mutex;

use super::plan::{ClusterPlan, JobPlan};
use cluster::Cluster;
use network::Network;

pub struct Jobs {
    /// Each job, and its `ready`.
    pub(super) cluster: Cluster,
    /// The bytes that each had sent to nodes with clients when the load began.
    sent: Mutex<Vec<u64>>,
}

impl Jobs {
    pub(super) fn new(cluster: Cluster) -> Self {
        Self { cluster, sent: Mutex::default() }
    }

    /// Notes that the load begins.
    pub(super) fn begin(&self, plan: &ClusterPlan, network: &Network) {
        *self.sent.lock() = plan.jobs.iter().map(|job| sent(plan, network, job)).collect();
    }

    /// What they have done since then that may be the reason for a violation.
    pub(super) fn doubts(&self, plan: &ClusterPlan, network: &Network) -> Vec<String> {
        let doubt = |(job, before): (&JobPlan, &u64)| {
            let id = &job.process.id;
            match self.cluster.wait_exit(id, Instant::now()).filter(|status| status.code != Some(0)) {
                Some(status) => Some(format!("the job {id} failed ({status}; see nodes/{id}.log)")),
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
