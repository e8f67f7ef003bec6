//! A cluster that already runs (`cluster.at`). The harness knows its addresses, and runs the user's commands.

use std::sync::mpsc::Sender;

use super::direct::DirectCommands;
use super::interface::Backend;
use crate::drive::commands::Commands;
use crate::prepare::plan::{NodePlan, Site};
use clients::client::{Address, NodeRoute};
use cluster::{Cluster, ClusterError, Launch, NodeEvent, NodeSpec};
use workload::{Workload, authority};

/// The id, the host and the port of each node.
pub(super) struct External(Vec<(String, (String, u16))>);

impl External {
    pub fn of(workload: &Workload) -> Self {
        Self(workload.roster.iter().cloned().zip(workload.cluster.at.clone()).collect())
    }

    fn host(&self, node: &str) -> &str {
        self.0.iter().find(|(id, _)| id == node).map_or("", |(_, (host, _))| host)
    }
}

impl Backend for External {
    fn sites(&self) -> Vec<Site> {
        self.0.iter().map(|(_, (host, port))| Site::new(host, *port)).collect()
    }

    fn address(&self, _: &str, to: &str, port: u16) -> Result<(String, u16), String> {
        Ok((self.host(to).to_owned(), port))
    }

    fn route(&self, node: &str, port: u16) -> NodeRoute {
        NodeRoute::Net(Address::named(&authority(self.host(node), port), port))
    }

    /// It has no process.
    fn launch(
        &self,
        launch: Launch,
        _: Vec<NodeSpec>,
        _: &[NodePlan],
        events: Sender<NodeEvent>,
    ) -> Result<Cluster, ClusterError> {
        Cluster::launch_on(Default::default(), launch.epoch, Vec::new(), events)
    }

    /// That is not seen, so such nodes are [asked](crate::start::at).
    fn is_listening(&self, _: &str, _: bool) -> bool {
        false
    }

    fn commands(
        &self,
        _: Launch,
        specs: Vec<NodeSpec>,
        _: &[NodePlan],
    ) -> Result<Box<dyn Commands>, ClusterError> {
        Ok(Box::new(DirectCommands { specs, started: Default::default() }))
    }
}
