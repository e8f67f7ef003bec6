//! The interface between the nemesis and the system.

use std::sync::mpsc::Sender;
use std::time::Duration;

use clients::traffic::Passage;
use histories::history::nemesis::{self, FaultChange, LinkTotals};
use network::Aftermath;

use histories::history::machine::{MachineEvidence, Seen};
use tracer::{Counts, Disk, Skew};

use super::command::Command;
use super::files::FileChange;
pub use super::fold::Way;
use super::{AtCall, Hit, HowDown, Impairment, ScheduledFault};

/// How long a node may take to end after SIGTERM before it receives SIGKILL, unless the workload says otherwise.
pub const STOP_GRACE: Duration = Duration::from_secs(2);

/// A signal to a node's processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeSignal {
    /// SIGKILL or SIGTERM.
    End(HowDown),
    /// SIGSTOP.
    Pause,
    /// SIGCONT.
    Resume,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaderStatus {
    Node(String),
    /// No node says that it is the leader.
    NoLeader,
    /// Nodes of this protocol do not report whether they lead.
    NotReported,
}

/// What a node last said of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    pub is_candidate: bool,
    pub term: Option<u64>,
    /// How many writes it has acknowledged since the start of the run.
    pub acknowledged: u64,
}

/// The nemesis's access to the system.
pub trait World {
    /// Signals each node's whole process group, before doing anything else. Returns for each the pid, or
    /// `None` if there was no process to signal.
    fn signal(&mut self, orders: &[(&str, NodeSignal)]) -> Vec<Option<u32>>;
    /// The processes of `node`, each with its names, the likeliest first.
    fn processes(&self, _node: &str) -> Vec<(u32, Vec<String>)> {
        Vec::new()
    }
    /// Signals single processes of `node`. To the checks, a kill is a restart of the node, which is not ready until [`World::ask_again`].
    fn hit(&mut self, _node: &str, _pids: &[u32], _hit: Hit) {}
    /// Waits, without blocking, for a node to answer of which a process was killed.
    fn ask_again(&mut self, _node: &str) {}
    /// Starts restarting `node` without waiting for it; [`Message::Started`] reports the result.
    fn start(&mut self, node: &str);
    /// Whether all processes of `node` are stopped according to the kernel.
    fn is_stopped(&self, node: &str) -> bool;
    /// Replaces the impairments on these ways, all at one moment; empty: none. On return, that is in force.
    fn change_links(&mut self, changes: &[(&Way, &[Impairment])]);
    /// What the cuts that were lifted since the last call have left behind.
    fn take_aftermath(&mut self) -> Aftermath {
        Aftermath::default()
    }
    /// Whether a socket of `node` would give up under the delays in force, if they were those of a real network.
    fn is_impatient(&self, _node: &str) -> bool {
        false
    }
    /// Counters of the link since the start of the run.
    fn link_totals(&self, from: &str, to: &str) -> LinkTotals;
    /// How many segments of TCP were sent again over it since then, as far as that is seen.
    fn retransmitted(&self, _from: &str, _to: &str) -> u64 {
        0
    }
    /// How long `node` may take to end after it was asked to stop.
    fn stop_within(&self, _node: &str) -> Duration {
        STOP_GRACE
    }
    /// Whether `node` is started again if it ends so by itself.
    fn restarts(&self, _node: &str, _exit: &Exit) -> bool {
        false
    }
    /// The leader according to the nodes' latest answers.
    fn leader(&self) -> LeaderStatus;
    /// All nodes that say that they lead, the likeliest first.
    fn all_leading(&self) -> Vec<String> {
        Vec::new()
    }
    /// Number of client writes in progress at `node`.
    fn writes_under_way(&self, node: &str) -> u64;
    /// Of each node, in the workload's order.
    fn standings(&self) -> Vec<Standing>;
    /// The latest new writes on the links, in order of time.
    fn passages(&self) -> Vec<Passage>;
    fn record(&mut self, f: &str, change: FaultChange);
    /// Records that a node's process ended, and updates the display.
    fn exited(&mut self, node: &str, exit: &Exit, expected: bool);
}

/// The nemesis's access to the disks, files and clocks of the nodes.
pub trait Machines: Send {
    /// From now on no sync of `node` returns.
    fn stall_syncs(&mut self, node: &str);
    /// The same from one of its coming calls on, which is held back too; [`Message::ReachedSync`] then reports it for the fault with this number.
    fn stall_at(&mut self, node: &str, at: &AtCall, fault: u64);
    /// That fault waits no longer for a sync of `node`.
    fn remove_trap(&mut self, node: &str, fault: u64);
    /// Lets its syncs return again.
    fn release_syncs(&mut self, node: &str);
    /// Takes from a node that is down what it has not synced, and all else that a reboot ends. The error says why that failed.
    fn lose_power(&mut self, node: &str, torn: Option<u64>) -> Result<Seen, String>;
    /// A place where the node may have kept data that a power loss does not reach.
    fn unreached(&self, _node: &str) -> Option<String> {
        None
    }
    /// Changes the files of a node that is down; `None`: it has none to which that applies.
    fn change_files(&mut self, node: &str, change: &FileChange, fault: u64) -> Result<Option<Seen>, String>;
    /// Undoes the damage to the files of a node that is down, as far as it has left them alone.
    fn repair(&mut self, node: &str) -> Result<(), String>;
    /// Whether `node` is declared to keep its data across a restart.
    fn has_disk(&self, node: &str) -> bool;
    fn set_disk(&mut self, node: &str, disk: Disk);
    fn set_clock(&mut self, node: &str, skew: Skew);
    /// What the node's tracer has counted since the start of the run.
    fn counts(&self, node: &str) -> Counts;
    /// The other ends of the node's links.
    fn neighbours(&self, node: &str) -> Vec<String>;
    fn record(&mut self, evidence: &MachineEvidence);
}

/// The nemesis's access to what an operator can do.
pub trait Operator: Send {
    /// Starts `command` at `node`, where no other is under way. `subject`: the variable and the node of a join or a leave.
    fn begin(&mut self, node: &str, command: &Command, subject: Option<(&str, &str)>) -> Result<(), String>;
    /// How the command at `node` has ended; `None`: it has not yet.
    fn outcome(&mut self, node: &str) -> Option<CommandEnd>;
    /// Kills the command at `node`.
    fn abort(&mut self, node: &str);
    /// Sends clients to `node`, or no longer.
    fn set_clients(&mut self, node: &str, is_served: bool);
    /// Adds `node` to the members that templates know, or removes it.
    fn set_member(&mut self, node: &str, is_member: bool);
    /// Gives a node that is down the files of one that joins.
    fn renew(&mut self, node: &str) -> Result<(), String>;
    /// From its next start on, `node` is this version. The error says why its files could not be changed.
    fn set_version(&mut self, node: &str, version: &str, fault: u64) -> Result<(), String>;
    /// Whether `node` has answered since its last start.
    fn is_ready(&self, node: &str) -> bool;
    /// How long that may take.
    fn ready_within(&self, node: &str) -> Duration;
    fn record(&mut self, evidence: &MachineEvidence);
    /// An `undo` has not succeeded, so its fault may still be in force.
    fn give_up_undoing(&mut self);
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandEnd {
    /// `None`: a signal has ended it.
    pub code: Option<i32>,
    /// Its last lines.
    pub output: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exit {
    pub pid: u32,
    /// The signal that killed it.
    pub signal: Option<i32>,
    /// Exit code, if it exited by itself.
    pub code: Option<i32>,
    pub log: Vec<String>,
}

impl Exit {
    /// Without its log.
    pub fn how(&self) -> nemesis::Exit {
        nemesis::Exit { pid: Some(u64::from(self.pid)), signal: self.signal, code: self.code }
    }
}

/// A message to the nemesis.
#[derive(Debug)]
pub enum Message {
    /// A node's process ended.
    Exited(String, Exit),
    /// A node's process was restarted, with this pid, or failed to start, with the reason.
    Started(String, Result<u32, String>),
    /// The node is about to sync this path, which is what the fault with this number waits for.
    ReachedSync { fault: u64, node: String, path: String },
    /// Add a fault to the schedule. If it is due, it begins at once.
    Schedule(Box<ScheduledFault>),
    /// End the fault with this number, or stop waiting for its target.
    End(u64),
    /// Restart a node that has ended by itself.
    Start(String),
    /// Kill a node, undo the damage to its files, and start it again.
    Repair(String),
    /// Kill all nodes, and start them again.
    Restart,
    /// Lift all faults, restart all nodes that are down, and reply when they have started.
    Heal(Sender<()>),
    /// Reply. What was recorded before has then been carried out too.
    Ping(Sender<()>),
    /// End the nemesis's thread.
    Leave,
}
