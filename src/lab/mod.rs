//! `harness lab`: a running cluster that is controlled over HTTP, from its own page or by scripts.
//!
//! A session is a run whose faults, load and requests are controlled interactively. Startup, recording, checking and
//! cleanup are those of [`engine`].
//!
//! Server threads reach the nemesis, load and clients through [`Session`]. Only settling and ending need the run's
//! thread, which polls for a [`RunCommand`] every few milliseconds. [`View`] samples counters, logs and links, and sends
//! changes to all open pages.

mod access;
mod check;
mod fault;
mod node;
mod openapi;
mod replicas;
mod request;
mod saved;
mod server;
mod session;
mod tour;
mod view;

use std::collections::BTreeMap;
use std::io;
use std::net::TcpListener;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::{Value as Json, json};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

pub use access::Access;
use session::Session;
pub use tour::{TOURS, Tour};
use view::View;

use crate::run::engine::{self, Finished, Options};
use crate::run::stage::Stage;
use crate::workload::Workload;

/// Maximum duration of a session.
const MAX_DURATION: Duration = Duration::from_secs(7 * 86_400);
/// The rate, in operations per second, if the workload does not limit it.
const DEFAULT_RATE: f64 = 100.0;
/// Polling interval for session changes.
const POLL: Duration = Duration::from_millis(20);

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
    setups: Vec<Setup>,
    /// The index of the one in use.
    chosen: AtomicUsize,
    runtime: Handle,
    view: View,
    session: Mutex<Option<Arc<Session>>>,
    order: Mutex<Option<RunCommand>>,
    /// Held during a check.
    checking: tokio::sync::Mutex<()>,
    /// The page of the last check.
    report: Mutex<Option<String>>,
}

/// A command for the run's thread.
enum RunCommand {
    /// Lift all faults, wait until the replicas agree, and go on.
    Settle(oneshot::Sender<Result<u64, String>>),
    /// End the run.
    End,
    /// Start another run.
    Start,
}

/// Runs sessions until it is interrupted; the page shows `tour`. `each` is called at the end of each. The first session
/// uses `first`; for later ones the page can choose among `others`, which have the same nodes.
///
/// # Errors
/// When the server cannot be started, or the results folder not be created.
pub fn serve(
    first: Setup,
    others: Vec<Setup>,
    tour: Option<&Tour>,
    (listener, access): (TcpListener, Access),
    each: &mut dyn FnMut(&Finished),
) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .thread_name("lab")
        .enable_all()
        .build()?;
    let mut setups: Vec<Setup> = std::iter::once(first).chain(others).collect();
    for Setup { workload, .. } in &mut setups {
        workload.faults.clear();
        workload.requests.clear();
        workload.resolved = saved::without_schedule(workload).to_string();
        workload.load.duration = MAX_DURATION;
        if workload.load.rate == 0.0 {
            workload.load.rate = DEFAULT_RATE;
        }
    }
    let lab = Arc::new(Lab {
        view: View::new(&setups[0].workload, tour),
        setups,
        chosen: AtomicUsize::new(0),
        runtime: runtime.handle().clone(),
        session: Mutex::default(),
        order: Mutex::default(),
        checking: tokio::sync::Mutex::default(),
        report: Mutex::default(),
    });
    listener.set_nonblocking(true)?;
    runtime.spawn(server::serve(listener, access, Arc::clone(&lab)));
    let interrupt = &lab.setup().options.interrupt;
    while !interrupt.asked() {
        lab.view.phase("starting");
        lab.take_order();
        let Setup { workload, options } = lab.setup();
        let finished = engine::run_controlled(workload, options, Some(&mut |stage| lab.control(stage)));
        lock(&lab.session).take();
        let finished = finished?;
        // Ctrl-C is the way out of the lab, so the page is not told of a failure.
        if !finished.interrupted {
            lab.note_end(&finished);
        }
        each(&finished);
        while !interrupt.asked() && !lab.is_asked_to_start() {
            std::thread::sleep(POLL);
        }
    }
    // Event streams never end by themselves.
    runtime.shutdown_background();
    Ok(())
}

impl Lab {
    fn setup(&self) -> &Setup {
        &self.setups[self.chosen.load(Ordering::Relaxed)]
    }

    fn workload(&self) -> &Workload {
        &self.setup().workload
    }

    /// Selects the next run's setup by its variables. They go into the node command, so requests cannot set them freely.
    ///
    /// # Errors
    /// There is no such setup, or the run has not ended.
    fn choose(&self, vars: &BTreeMap<String, String>) -> Result<(), Refusal> {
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
    fn session(&self) -> Result<Arc<Session>, Refusal> {
        let session = lock(&self.session).clone();
        session.ok_or_else(|| {
            Refusal::conflict(format!("the cluster is not running: {}", self.view.phase_name()))
        })
    }

    /// Called by the run every few milliseconds.
    fn control(self: &Arc<Self>, stage: &Stage<'_>) {
        let known = lock(&self.session).clone();
        let session = known.unwrap_or_else(|| {
            let session = Arc::new(Session::new(stage));
            *lock(&self.session) = Some(Arc::clone(&session));
            view::follow(self, &session, stage);
            self.view.phase("running");
            session
        });
        match self.take_order() {
            Some(RunCommand::Settle(done)) => {
                self.view.phase("settling");
                wait_for_answers(&session, stage);
                let settled = stage.settle_meanwhile();
                session.experiment_ended();
                session.set_settling(false);
                self.view.phase("running");
                // Fails if the request was dropped.
                let _ = done.send(settled);
            }
            Some(RunCommand::End) => {
                self.view.phase("ending");
                wait_for_answers(&session, stage);
                stage.stop.send_replace(true);
            }
            Some(RunCommand::Start) | None => {}
        }
    }

    fn note_end(&self, finished: &Finished) {
        let results = &finished.results;
        let failures: Vec<Json> = results
            .failures
            .iter()
            .map(|failure| json!({"what": failure.what, "log": failure.log}))
            .collect();
        *lock(&self.report) = std::fs::read_to_string(finished.folder.page()).ok();
        self.view.checked(check::summary(results, "at the end"));
        self.view.end(failures);
    }

    fn give(&self, order: RunCommand) {
        *lock(&self.order) = Some(order);
    }

    /// Whether a new run was requested after the last ended. Discards other commands.
    fn is_asked_to_start(&self) -> bool {
        let mut order = lock(&self.order);
        order.take_if(|order| !matches!(order, RunCommand::Start));
        order.is_some()
    }

    fn take_order(&self) -> Option<RunCommand> {
        lock(&self.order).take()
    }
}

/// Stops the load and waits until all requests are answered, or have timed out.
fn wait_for_answers(session: &Session, stage: &Stage<'_>) {
    session.set_settling(true);
    while session.in_flight() > 0 && !stage.is_cut_short() {
        std::thread::sleep(POLL);
    }
}

/// Why a request was rejected.
#[derive(Debug)]
struct Refusal {
    /// The HTTP status.
    status: u16,
    /// A sentence.
    detail: String,
}

impl Refusal {
    /// The request is not valid.
    fn invalid(detail: impl Into<String>) -> Self {
        Self { status: 400, detail: detail.into() }
    }

    /// Not found.
    fn unknown(detail: impl Into<String>) -> Self {
        Self { status: 404, detail: detail.into() }
    }

    /// Not allowed in the current state.
    fn conflict(detail: impl Into<String>) -> Self {
        Self { status: 409, detail: detail.into() }
    }

    /// Timed out.
    fn late(detail: impl Into<String>) -> Self {
        Self { status: 504, detail: detail.into() }
    }
}

/// Ignores poisoning: every change under these locks is a single step.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
