//! Node processes: starting, signalling, watching, restarting and cleaning up. Their output is kept in logs, and a
//! [`sandbox`] confines them.
//!
//! ```text
//! harness ──socket── warden ──┬── node A ── its children
//!    │                        ├── node B
//!    │                        └── …
//!    └── signals: killpg, directly
//! ```
//!
//! The [`warden`] is a separate process, the parent and subreaper of all nodes. It ends last and kills everything below
//! it. Signals do not pass through it: the harness sends them directly to a node's process group, and the warden keeps
//! the pid of an ended process from being reused until the harness has noted its end.
//!
//! A node consists of its main process, that process's group, and all processes that descend from them or
//! carry the node's mark in their environment. As in a container, **when the main process ends, the rest of
//! the node is killed**: a node that is down must not keep answering through a child process.
//!
//! Limitation: control groups are not available without root. A process that leaves its group, its session
//! and its parent *and* clears its environment is therefore still recognised as part of the run (it is the
//! warden's child and dies with the run), but not as part of its node. If the warden is killed with SIGKILL
//! at the same time, such a process escapes.
//!
//! This crate is internal to the harness: its items may change in any version.

// `println!` panics if the reader has closed the pipe.
#![cfg_attr(not(test), deny(clippy::print_stdout))]

mod claim;
pub mod console;
mod cpu_waits;
mod drain;
mod error;
pub mod files;
mod handle;
mod life;
mod local;
mod log;
pub mod ports;
mod process;
mod processes;
pub mod remote;
pub mod sandbox;
mod sleepers;
mod terminal;
mod tracing;
pub mod warden;
mod wire;

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Instant;

pub use cpu_waits::CpuWaits;
pub use error::{ClusterError, PortError};
pub use handle::Cluster;
pub use local::list_descendants;
pub use log::{Forbidden, LogLine, LogStats, LoggedError, MAX_LINE_BYTES, Mark, Pattern, RING_LINES, Search};
pub use nix::sys::signal::Signal;
pub use process::{NODE_VARIABLE, Process, ProcessTable, family};
pub use tracing::{Change, Tracing};

/// Number of last log lines in [`NodeEvent::Exited`].
pub const EXIT_LOG_LINES: usize = 20;

/// The environment variable that makes Python write its output at once, unless it is empty.
pub const UNBUFFERED: &str = "PYTHONUNBUFFERED";

/// Settings of a run's processes.
#[derive(Clone, Debug)]
pub struct Launch {
    /// Name of the run; a suffix makes it unique on this machine.
    pub run_id: String,
    /// Start of the run; log times are relative to this.
    pub epoch: Instant,
    /// The `harness` executable to run as the warden; `None`: that of this process, even if the file has been
    /// rebuilt since.
    pub program: Option<PathBuf>,
}

/// How a node is started.
#[derive(Clone, Debug, Default)]
pub struct NodeSpec {
    /// Unique id.
    pub id: String,
    /// Command line: a program (absolute path, or a name to look up in PATH) and its arguments.
    pub argv: Vec<String>,
    /// Added to the harness's environment. `PYTHONUNBUFFERED=1` is added unless set in either;
    /// for a node that prints to a terminal it is unset.
    pub env: BTreeMap<String, String>,
    /// Working directory; created if it does not exist.
    pub cwd: PathBuf,
    /// Log file; truncated when the cluster is launched, appended to over restarts.
    pub log_path: PathBuf,
    /// Maximum size of the logged output over all lives, bytes.
    pub log_limit_bytes: u64,
    /// Its ports. If it binds one of the cluster's ports on all addresses, the bind is narrowed to loopback (Linux).
    pub ports: Vec<u16>,
    /// The addresses it was given for its peers. A connection or datagram to one of the cluster's ports at
    /// another address is reported as [`NodeEvent::BypassesLink`] (Linux).
    pub links: Vec<SocketAddr>,
    /// Limits and isolation.
    pub jail: crate::sandbox::Jail,
    /// The user of its standard input and output; `None`: stdin is /dev/null.
    pub console: Option<std::sync::Arc<dyn console::Console>>,
    /// The tracer of all its processes, and what it follows.
    pub tracer: Option<(std::sync::Arc<tracer::Tracer>, tracer::Traced)>,
}

/// An unsolicited event of the cluster.
#[derive(Clone, Debug)]
pub enum NodeEvent {
    /// A node's main process ended, and the processes it left behind were killed.
    Exited {
        node: String,
        pid: u32,
        status: ExitStatus,
        /// When the harness noticed.
        at: Instant,
        /// Whether the harness had sent SIGKILL or SIGTERM.
        asked: bool,
        /// Number of other processes of the node that still existed; 0 if `asked`.
        left_behind: usize,
        /// The last [`EXIT_LOG_LINES`] lines of this process, after those that name an earlier panic.
        log_tail: Vec<String>,
    },
    /// A node tries to connect or send to one of the cluster's ports, possibly its own, at an address that is
    /// none of its links. For datagrams this is reported at most 100 times per second and address.
    BypassesLink {
        node: String,
        /// The target address, on loopback.
        address: SocketAddr,
        /// Whether the protocol is UDP.
        datagrams: bool,
    },
    /// A node printed an error: a stack trace or a panic. The same error is reported at most ten times per second.
    Logged { node: String, error: LoggedError },
    /// The warden was killed, and all nodes with it, or the host of a node is lost. The run cannot continue.
    WardenLost {
        /// When the harness noticed.
        at: Instant,
        /// How the warden ended.
        status: ExitStatus,
        /// Processes of the run that could not be killed.
        survivors: Vec<u32>,
    },
}

/// How a process ended. Both fields are `None` if its end was not observed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExitStatus {
    /// Exit code, if it exited by itself.
    pub code: Option<i32>,
    /// The signal that killed it.
    pub signal: Option<i32>,
}

impl fmt::Display for ExitStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.code, self.signal) {
            (Some(code), _) => write!(f, "exit code {code}"),
            (None, Some(signal)) => match Signal::try_from(signal) {
                Ok(name) => write!(f, "killed by signal {signal} ({name})"),
                Err(_) => write!(f, "killed by signal {signal}"),
            },
            (None, None) => f.write_str("ended unseen"),
        }
    }
}

/// State of a node according to the process table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// Never started.
    NotStarted,
    /// At least one of its processes can run.
    Running,
    /// All threads of all its processes are stopped.
    Stopped,
    /// Its main process has ended; the remaining processes are being killed.
    Ending,
    /// No process is left.
    Ended(ExitStatus),
}

impl NodeState {
    /// Whether its main process exists, stopped or not.
    pub fn is_alive(self) -> bool {
        matches!(self, Self::Running | Self::Stopped)
    }
}

/// Evidence that a signal was sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignalEvidence {
    /// The node's main process, and its group.
    pub pid: u32,
    pub signal: Signal,
    /// When it was sent to the group.
    pub at: Instant,
    /// Processes outside the group to which it was sent too.
    pub strays: Vec<u32>,
}

/// How a node was stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopEvidence {
    /// The SIGTERM.
    pub term: SignalEvidence,
    /// The SIGKILL, if `grace` had passed.
    pub kill: Option<SignalEvidence>,
    /// How it ended; `None`: it did not end within 2 s even after SIGKILL (uninterruptible sleep).
    pub status: Option<ExitStatus>,
}
