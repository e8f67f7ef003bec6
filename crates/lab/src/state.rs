//! What the server and the session share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::refusal::Refusal;
use super::session::Session;
use super::view::View;
use histories::history::History;
use run::options::Options;
use workload::Workload;

/// Polling interval for session changes.
pub(super) const POLL: Duration = Duration::from_millis(20);

/// A way to run the cluster.
pub struct Setup {
    /// What is run.
    pub workload: Workload,
    /// How it is run.
    pub options: Options,
}

/// The state that the server and the session share.
pub(crate) struct Lab {
    /// Their workloads have no faults and an endless load.
    pub(super) setups: Vec<Setup>,
    pub(super) is_for_test: bool,
    /// The index of the one in use.
    pub(super) chosen: AtomicUsize,
    pub(super) runtime: Handle,
    pub(super) view: View,
    pub(super) session: Mutex<Option<Arc<Session>>>,
    pub(super) order: Mutex<Option<RunCommand>>,
    /// Held during a check.
    pub(super) checking: tokio::sync::Mutex<()>,
    /// The page of the last check.
    pub(super) report: Mutex<Option<String>>,
}

/// A command for the run's thread.
pub(super) enum RunCommand {
    /// Lift all faults, wait until the replicas agree, and go on.
    Settle(oneshot::Sender<Result<History, String>>),
    /// End the run.
    End,
    /// Start another run.
    Start,
}

impl Lab {
    pub(super) fn setup(&self) -> &Setup {
        &self.setups[self.chosen.load(Ordering::Relaxed)]
    }

    pub(super) fn workload(&self) -> &Workload {
        &self.setup().workload
    }

    /// Selects the next run's setup by its variables. They go into the node command, so requests cannot set them freely.
    ///
    /// # Errors
    /// There is no such setup, or the run has not ended.
    pub(super) fn choose(&self, vars: &BTreeMap<String, String>) -> Result<(), Refusal> {
        let fits =
            |setup: &Setup| vars.iter().all(|(name, value)| setup.workload.vars.get(name) == Some(value));
        let chosen = self.setups.iter().position(fits);
        let chosen = chosen.ok_or_else(|| Refusal::invalid("expected variables that the tour offers"))?;
        if self.view.phase_name() != "ended" {
            return Err(Refusal::conflict("variables are chosen after the end of a run: POST /finish first"));
        }
        self.chosen.store(chosen, Ordering::Relaxed);
        Ok(())
    }

    /// The running system.
    ///
    /// # Errors
    /// It is starting or has ended.
    pub(super) fn session(&self) -> Result<Arc<Session>, Refusal> {
        let session = self.session.lock().clone();
        session.ok_or_else(|| {
            Refusal::conflict(format!("the cluster is not running: {}", self.view.phase_name()))
        })
    }

    pub(super) fn give(&self, order: RunCommand) {
        *self.order.lock() = Some(order);
    }

    /// Whether a new run was requested after the last ended. Discards other commands.
    pub(super) fn is_asked_to_start(&self) -> bool {
        let mut order = self.order.lock();
        order.take_if(|order| !matches!(order, RunCommand::Start));
        order.is_some()
    }

    pub(super) fn take_order(&self) -> Option<RunCommand> {
        self.order.lock().take()
    }
}
