//! Detecting connections that bypass a link.
//!
//! The warden reports every connect of a guarded node ([`NodeEvent::BypassesLink`](crate::cluster::NodeEvent)),
//! however short the connection. Where nodes cannot be guarded, the system's connection table is polled instead.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::world::RunContext;
use crate::network::NetworkError;

/// How often the connection table is polled: more often than most requests time out, so that few are missed.
const POLL: Duration = Duration::from_millis(50);

/// Connections between nodes that bypassed the link.
#[derive(Debug, Default)]
pub struct Bypasses {
    seen: Mutex<BTreeMap<(String, String), u64>>,
    stopped: AtomicBool,
}

impl Bypasses {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<(String, String), u64>> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number of connections from `from` to `to` that bypassed their link so far.
    pub fn seen(&self, from: &str, to: &str) -> u64 {
        self.lock().get(&(from.to_owned(), to.to_owned())).copied().unwrap_or_default()
    }

    /// The number of all such connections so far.
    pub fn count(&self) -> u64 {
        self.lock().values().sum()
    }

    /// The number of connections for each pair of nodes: from, to, connections.
    pub fn all(&self) -> Vec<(String, String, u64)> {
        self.lock().iter().map(|((from, to), seen)| (from.clone(), to.clone(), *seen)).collect()
    }

    /// Counts one more connection from `from` to `to`.
    pub fn add(&self, from: &str, to: &str) {
        *self.lock().entry((from.to_owned(), to.to_owned())).or_default() += 1;
    }

    /// Ends the thread that [`watch`] started.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
    }
}

/// Polls the connection table on a separate thread until [`Bypasses::stop`]. Does nothing where every node is guarded
/// or has its own network.
///
/// # Errors
/// When this system has no connection table that can be read; the run can continue without.
pub fn watch(shared: &Arc<RunContext>, nodes: &[String]) -> Result<(), NetworkError> {
    let is_closed = |node: &String| shared.network.machine(node).is_some() || shared.cluster.is_guarded(node);
    if nodes.iter().all(is_closed) {
        return Ok(());
    }
    let mut bypass = shared.network.bypass()?;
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
