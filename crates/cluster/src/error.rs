//! Errors of node processes and ports, worded for the author of the workload.

use std::io;
use std::path::PathBuf;

/// An operation on the cluster failed.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// The warden process could not be started.
    #[error("the warden process could not be started: {0}")]
    Warden(#[source] io::Error),
    /// The warden has exited; nodes can no longer be started or watched.
    #[error("the warden process is gone (something killed it): the run is broken")]
    WardenLost,
    #[error("the cluster has been shut down")]
    ShutDown,
    /// Two specs have the same id.
    #[error("two nodes are called {0}")]
    DuplicateNode(String),
    #[error("there is no node {node}; there are {}", known.join(", "))]
    UnknownNode {
        /// As requested.
        node: String,
        /// The existing nodes.
        known: Vec<String>,
    },
    /// A directory or log file could not be created.
    #[error("node {node}: cannot create {}: {error}", path.display())]
    Create {
        node: String,
        /// The file or directory.
        path: PathBuf,
        #[source]
        error: io::Error,
    },
    /// The process could not be executed.
    #[error("node {node}: cannot start `{command}`: {error}")]
    Start {
        node: String,
        command: String,
        /// Error of the operating system.
        error: String,
    },
    #[error("node {node} is already running, pid {pid}")]
    AlreadyRunning { node: String, pid: u32 },
    /// The node is not running, so it cannot be signalled.
    #[error("node {node} is not running")]
    NotRunning { node: String },
    /// kill(2) failed.
    #[error("node {node}: cannot send {signal} to its process group {pid}: {error}")]
    Signal {
        node: String,
        /// The process id, which is also the id of its group.
        pid: u32,
        signal: &'static str,
        #[source]
        error: io::Error,
    },
    /// Processes that survived SIGKILL.
    #[error("processes of the run are still alive after SIGKILL: {pids:?}")]
    Survivors {
        /// Their process ids.
        pids: Vec<u32>,
    },
    /// A pipe or thread could not be created.
    #[error("node {node}: {error}")]
    Io {
        node: String,
        #[source]
        error: io::Error,
    },
}

/// No ports could be reserved.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PortError {
    /// The fixed port, or one of those after it, is in use.
    #[error(
        "port {port} is taken by {holder}: stop it, name another first port with --set cluster.port=N, \
         or let the harness choose free ones with --set cluster.port=0"
    )]
    Taken {
        port: u16,
        /// The process that uses it, as far as known: `python3 (pid 4711)`.
        holder: String,
    },
    /// The block would extend beyond port 65535.
    #[error("{count} consecutive ports from {first} on do not exist: the last port is 65535")]
    OutOfRange {
        /// First port of the block.
        first: u16,
        /// Number of ports requested.
        count: u16,
    },
    /// All blocks are in use.
    #[error("no {count} consecutive free ports between {from} and {to}: are many runs going on?")]
    NoneFree {
        /// Number of ports requested.
        count: u16,
        /// Lowest port tried.
        from: u16,
        /// Highest port tried.
        to: u16,
    },
}
