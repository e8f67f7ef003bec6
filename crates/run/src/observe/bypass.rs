//! Detecting connections that bypass a link.
//!
//! The warden reports every connect of a guarded node ([`NodeEvent::BypassesLink`](cluster::NodeEvent)),
//! however short the connection. Where nodes cannot be guarded, the system's connection table is polled instead.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

pub use crate::context::Bypasses;
use crate::context::RunContext;
use checks::Capability;
use network::NetworkError;

/// How often the connection table is polled: more often than most requests time out, so that few are missed.
const POLL: Duration = Duration::from_millis(50);

/// Polls the connection table on a separate thread until [`Bypasses::stop`]. Does nothing where every node is guarded
/// or has its own network, and where messages do not pass through the harness.
///
/// # Errors
/// When this system has no connection table that can be read; the run can continue without.
pub fn watch(shared: &Arc<RunContext>, nodes: &[String]) -> Result<(), NetworkError> {
    let is_closed = |node: &String| shared.network.machine(node).is_some() || shared.cluster.is_guarded(node);
    if !shared.plan.offer.has(Capability::Messages) || nodes.iter().all(is_closed) {
        return Ok(());
    }
    let mut bypass = shared.network.bypass();
    // Poll once here, so that the caller learns of an unsupported system.
    bypass.look(|| processes(shared, nodes))?;
    let (shared, nodes) = (Arc::clone(shared), nodes.to_vec());
    let look = move || {
        while !shared.bypasses.stopped.load(Ordering::Acquire) {
            std::thread::sleep(POLL);
            if bypass.look(|| processes(&shared, &nodes)).is_err() {
                return;
            }
            let mut seen = shared.bypasses.lock();
            for report in bypass.reports() {
                seen.insert((report.from, report.to), report.connections);
            }
        }
    };
    std::thread::Builder::new().name("bypass watch".into()).spawn(look).map_err(NetworkError::Start)?;
    Ok(())
}

fn processes(shared: &RunContext, nodes: &[String]) -> Vec<(String, Vec<u32>)> {
    nodes.iter().map(|node| (node.clone(), shared.cluster.pids(node))).collect()
}
