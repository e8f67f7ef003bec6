//! A started system, and why one did not start.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::Receiver;

use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use super::context::RunContext;
use super::limits::LimitWatch;
use super::messages::MessageLog;
use clients::load::{Plan, StatusWatch};
use cluster::ports::PortBlock;
use cluster::{ExitStatus, LoggedError};
use histories::history::nemesis::Event;
use histories::history::recorder::Recorder;
use reports::results::Failure;
use workload::fault::world::Exit;

pub(super) type Events = Receiver<cluster::NodeEvent>;

/// A running system, and everything needed to operate it.
pub struct System {
    /// State shared by several threads.
    pub shared: Arc<RunContext>,
    pub events: Events,
    /// Where clients and probes run.
    pub runtime: Runtime,
    /// Each node and its pid.
    pub nodes: Vec<(String, u32)>,
    /// The operations of the clients.
    pub plan: Arc<Plan>,
    /// Reserves the ports against other harness processes.
    pub ports: PortBlock,
    /// Polls the nodes' status, if the workload needs it.
    pub watch: Option<StatusWatch>,
    /// Enforces the limits of the nodes, if there are any.
    pub limits: Option<LimitWatch>,
    /// Writes `messages.csv`.
    pub messages: MessageLog,
    /// Records how long nodes wait for a CPU. That matters from the first election on, long before the load.
    pub waits: JoinHandle<()>,
    /// Records when the harness stood still, for as long as the system exists.
    pub suspensions: super::suspended::SuspensionWatch,
    /// Set if no leader was elected although the workload promises one: a sentence with the nodes' answers.
    pub leaderless: Option<String>,
    /// Notes for the report about the start.
    pub notes: Vec<String>,
}

/// Why the setup failed.
#[derive(Debug)]
pub enum SetupError {
    /// The results folder cannot be written to.
    Folder(io::Error),
    /// The system, or the harness itself, did not start.
    System(Failure),
}

impl SetupError {
    pub(super) fn harness(why: impl std::fmt::Display) -> Self {
        SetupError::System(Failure { what: why.to_string(), ..Failure::default() })
    }
}

/// How many of a node's last log lines a failure shows.
pub(super) const LOG_LINES: usize = 15;

pub(super) const WARDEN_LOST: &str = "the process that supervises the nodes (the warden) was killed";

pub(super) fn exit_of(pid: u32, status: ExitStatus, log: Vec<String>) -> Exit {
    Exit { pid, signal: status.signal, code: status.code, log }
}

/// Records an error that a node printed.
pub(super) fn note_error(recorder: &Recorder, node: &str, error: &LoggedError) {
    let LoggedError { at_s, text, place } = error.clone();
    recorder.nemesis(Some(node), &Event::Logged { at_ms: (at_s * 1e3) as u64, text, place });
}
