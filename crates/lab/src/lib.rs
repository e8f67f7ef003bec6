//! `harness lab`: a running cluster that is controlled over HTTP, from its own page or by scripts.
//!
//! A session is a run whose faults, load and requests are controlled interactively. Startup, recording, checking and
//! cleanup are those of [`engine`].
//!
//! Server threads reach the nemesis, load and clients through [`Session`]. Only settling and ending need the run's
//! thread, which polls for a [`RunCommand`] every few milliseconds. [`View`] samples counters, logs and links, and sends
//! changes to all open pages.

mod check;
mod fault;
mod follow;
mod for_test;
mod node;
mod openapi;
mod operation;
mod refusal;
mod replicas;
mod request;
mod saved;
mod server;
mod session;
mod state;
mod tour;
mod view;
mod waits;

use std::io::{self, Write as _};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Value as Json, json};

pub use for_test::ForTest;
use refusal::Refusal;
use session::Session;
pub(crate) use state::Lab;
pub use state::Setup;
use state::{POLL, RunCommand};
pub use tour::{TOURS, Tour};
use view::View;

use run::drive::stage::Stage;
use run::engine::{self, Finished};
use web::{self, Server, Site};
use workload::{CheckMode, PlainWorkload};

pub const SITE: Site = Site { command: "lab", is_read_only: false };

/// Maximum duration of a session.
const MAX_DURATION: Duration = Duration::from_secs(7 * 86_400);
/// How often a test's nodes are asked who leads, unless the workload says it.
const PROBE: Duration = Duration::from_millis(100);
/// The rate, in operations per second, if the workload does not limit it.
const DEFAULT_RATE: f64 = 100.0;

/// Runs sessions until it is interrupted; the page shows `tour`. `each` is called at the end of each. The first session
/// uses `first`; for later ones the page can choose among `others`, which have the same nodes. A test has only one
/// session, and is told on standard output when that runs.
///
/// # Errors
/// When the server cannot be started, or the results folder not be created.
pub fn serve(
    first: Setup,
    others: Vec<Setup>,
    tour: Option<&Tour>,
    (server, mut test): (Server, Option<ForTest>),
    each: &mut dyn FnMut(&Finished),
) -> io::Result<()> {
    let runtime = web::runtime("lab")?;
    let is_for_test = test.is_some();
    let mut setups: Vec<Setup> = std::iter::once(first).chain(others).collect();
    for Setup { workload, .. } in &mut setups {
        workload.faults.clear();
        workload.drawn_kinds.clear();
        workload.requests.clear();
        workload.remove_director();
        workload.resolved = PlainWorkload::of(workload).to_string();
        if workload.traced.disk {
            workload.imply_recovery(CheckMode::Optional);
        }
        if is_for_test && workload.load_protocol().is_ok_and(|protocol| protocol.has("status")) {
            workload.client.probe.get_or_insert(PROBE);
        }
        workload.load.duration = MAX_DURATION;
        if workload.load.rate == 0.0 {
            workload.load.rate = DEFAULT_RATE;
        }
    }
    let lab = Arc::new(Lab {
        view: View::new(&setups[0].workload, tour),
        setups,
        is_for_test,
        chosen: AtomicUsize::new(0),
        runtime: runtime.handle().clone(),
        session: Mutex::default(),
        order: Mutex::default(),
        checking: tokio::sync::Mutex::default(),
        report: Mutex::default(),
    });
    server.start(&runtime, server::router(Arc::clone(&lab)))?;
    let interrupt = &lab.setup().options.interrupt;
    while !interrupt.asked() {
        lab.view.phase("starting");
        lab.take_order();
        let Setup { workload, options } = lab.setup();
        let mut told = Ok(());
        let mut control = |stage: &Stage<'_>| {
            let (session, _context) = (lab.control(stage), test.as_ref().map(|_| runtime.enter()));
            if let Some(test) = test.take() {
                told = test.open(stage, &session).and_then(|all| writeln!(io::stdout(), "{all}"));
                if told.is_err() {
                    stage.stop.send_replace(true);
                }
            }
        };
        let finished = engine::run_controlled(workload, options, Some(&mut control));
        lab.session.lock().take();
        let finished = told.and(finished)?;
        // Ctrl-C is the way out of the lab, so the page is not told of a failure.
        if !finished.interrupted {
            lab.note_end(&finished);
        }
        each(&finished);
        if is_for_test {
            break;
        }
        while !interrupt.asked() && !lab.is_asked_to_start() {
            std::thread::sleep(POLL);
        }
    }
    // Event streams never end by themselves.
    runtime.shutdown_background();
    Ok(())
}

impl Lab {
    /// Called by the run every few milliseconds.
    fn control(self: &Arc<Self>, stage: &Stage<'_>) -> Arc<Session> {
        let known = self.session.lock().clone();
        let session = known.unwrap_or_else(|| {
            let session = Arc::new(Session::new(stage, self.is_for_test));
            *self.session.lock() = Some(Arc::clone(&session));
            follow::follow(self, &session, stage);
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
        session
    }

    fn note_end(&self, finished: &Finished) {
        let results = &finished.results;
        let failures: Vec<Json> = results
            .failures
            .iter()
            .map(|failure| json!({"what": failure.what, "log": failure.log}))
            .collect();
        *self.report.lock() = std::fs::read_to_string(finished.folder.page()).ok();
        self.view.checked(check::summary(results, "at the end"));
        self.view.end(failures);
    }
}

/// Stops the load and waits until all requests are answered, or have timed out.
fn wait_for_answers(session: &Session, stage: &Stage<'_>) {
    session.set_settling(true);
    operation::abandon(session);
    while session.in_flight() > 0 && !stage.is_cut_short() {
        std::thread::sleep(POLL);
    }
}
