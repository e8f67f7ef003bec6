//! Ports at which nodes in images listen although nobody has declared them.
//!
//! Containers reach every port of each other, so their files seldom list those that only peers use. Here such a port has no link,
//! and a correct system would be blamed for not replicating.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::time::Duration;

use super::context::RunContext;
use super::folder::Folder;
use super::guest::shared_volumes;
use super::plan::directories;
use config::list;
use workload::{ClusterSpec, Workload};

/// From here on the kernel chooses ports (ip(7)), which differ at each start.
const FIRST_CHOSEN: u16 = 32_768;
/// Each has a link from every other node.
const MOST_OF_A_NODE: usize = 16;

const LAST_PORTS_WITHIN: Duration = Duration::from_millis(200);

/// The ports without links, by node.
#[derive(Debug, Default)]
pub struct Undeclared(BTreeMap<String, Vec<u16>>);

impl Undeclared {
    /// As [`Undeclared::find`], for nodes that have just become ready: many open the port for their peers last.
    pub fn after_the_start(shared: &RunContext) -> Self {
        if shared.plan.nodes.iter().any(|node| node.process.container.is_some()) {
            std::thread::sleep(LAST_PORTS_WITHIN);
        }
        Self::find(shared)
    }

    pub fn find(shared: &RunContext) -> Self {
        let mut found = BTreeMap::new();
        for node in shared.plan.nodes.iter().filter(|node| node.process.container.is_some()) {
            let open = shared.network.listeners(&node.process.id).unwrap_or_default().concat();
            let reached = open.iter().filter(|at| !at.ip().is_loopback() && !at.ip().is_multicast());
            let mut ports = histories::sorted(reached.map(|at| at.port()));
            // gRPC's examples use 50051.
            ports.retain(|port| !node.ports.contains(port) && (*port < FIRST_CHOSEN || port / 100 == 500));
            ports.truncate(MOST_OF_A_NODE);
            found.extend((!ports.is_empty()).then(|| (node.process.id.clone(), ports)));
        }
        // A single node has nobody who could need them.
        Self(if shared.plan.nodes.len() > 1 { found } else { BTreeMap::new() })
    }

    /// A sentence without a full stop; `None`: there are none.
    pub fn sentence(&self) -> Option<String> {
        let ports = histories::sorted(self.0.values().flatten());
        let (nodes, ports): (Vec<_>, Vec<_>) =
            (self.0.keys().collect(), ports.iter().map(ToString::to_string).collect());
        (!nodes.is_empty()).then(|| {
            let (nodes, ports) = (list(&nodes, "and"), list(&ports, "and"));
            format!("{nodes} also listened on port {ports}, which is not declared by `expose` of a Compose file or by `ports`")
        })
    }

    /// `workload` with links to these ports.
    pub fn declared_in(&self, workload: &Workload) -> Workload {
        let declare = |spec: &mut ClusterSpec| {
            let nodes = spec.nodes.clone();
            if spec.each.is_empty() {
                spec.each = vec![spec.clone(); nodes.len()];
            }
            for (own, id) in spec.each.iter_mut().zip(&nodes) {
                own.fixed_ports
                    .extend(self.0.get(id).into_iter().flatten().map(|port| (format!("p{port}"), *port)));
            }
        };
        let mut workload = workload.clone();
        declare(&mut workload.cluster);
        workload.groups.iter_mut().for_each(|group| declare(&mut group.spec));
        workload
    }
}

/// Removes what nodes have written in a start that is not the run's, as far as it is in the run's folder.
pub(super) fn forget_files(workload: &Workload, folder: &Folder) -> io::Result<()> {
    let machines = workload.roster.iter().map(|id| folder.nodes().join(format!("{id}.host")));
    let own = directories(workload, folder).into_iter().filter(|_| workload.cluster.dir.is_none());
    let mut written = own.chain(machines).chain([shared_volumes(folder)]).filter(|path| path.exists());
    written.try_for_each(fs::remove_dir_all)
}
