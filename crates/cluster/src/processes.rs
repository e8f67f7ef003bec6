//! What a [`Cluster`](crate::Cluster) asks of the place where its processes run. Their lives and logs are kept alike for all.

use std::fmt::Debug;
use std::io::PipeReader;
use std::os::fd::OwnedFd;
use std::time::Duration;

use crate::life::NodeProcess;
use crate::process::{Pid, Process, ProcessTable};
use crate::{ClusterError, CpuWaits, NodeState, Signal, SignalEvidence};

/// Methods without a comment are those of `Cluster`. The defaults are for processes that this machine's kernel does not know.
pub(crate) trait Processes: Debug + Send + Sync {
    /// Asks for a start, whose answer arrives in the node's life. `is_terminal`: its output is one from [`Self::terminal`].
    fn start(&self, node: &NodeProcess, stdio: [OwnedFd; 3], is_terminal: bool) -> Result<(), ClusterError>;
    fn signal_together(&self, orders: &[(&str, Signal)]) -> Vec<Result<SignalEvidence, ClusterError>>;
    /// Of a node whose end has not been reported.
    fn state(&self, node: &NodeProcess) -> NodeState;
    fn is_idle(&self, node: &NodeProcess, within: Duration) -> bool;
    fn cpu_waits(&self, node: &NodeProcess) -> CpuWaits;
    /// Kills all processes, once, and returns those that have survived.
    fn end(&self) -> Vec<Pid>;

    /// Both ends of a terminal for a node's output.
    fn terminal(&self) -> Option<(PipeReader, OwnedFd)> {
        None
    }

    fn processes_in(&self, _table: &ProcessTable, _node: &NodeProcess) -> Vec<Process> {
        Vec::new()
    }

    fn program_pids_in(&self, _table: &ProcessTable, _node: &NodeProcess) -> Vec<u32> {
        Vec::new()
    }

    /// The warden's pid, and the mark of the run.
    fn warden(&self) -> Option<(Pid, &str)> {
        None
    }
}
