//! The one reader of what happens to the nodes' processes.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use cluster::{ExitStatus, LoggedError, NodeEvent};
use histories::history::nemesis::Event;
use histories::history::recorder::Recorder;
use workload::fault::world::Exit;

pub const WARDEN_LOST: &str = "the process that supervises the nodes (the warden) was killed";

/// Is told a node, the address at which it has bypassed its links, and whether it did so by UDP.
type OnBypass = Box<dyn Fn(&str, SocketAddr, bool) + Send>;

pub struct Events {
    events: Receiver<NodeEvent>,
    recorder: Arc<Recorder>,
    /// Set once there can be faults, before which a bypass does no harm.
    on_bypass: Option<OnBypass>,
    /// The errors that nodes have printed until then, in order.
    pub logged: RefCell<Vec<(String, LoggedError)>>,
}

/// A process that has ended.
#[derive(Clone, Debug)]
pub struct Ended {
    pub node: String,
    pub exit: Exit,
    pub status: ExitStatus,
    /// How many processes it has left running.
    pub left_behind: usize,
}

impl Events {
    pub(crate) fn new(events: Receiver<NodeEvent>, recorder: &Arc<Recorder>) -> Self {
        Self { events, recorder: Arc::clone(recorder), on_bypass: None, logged: RefCell::default() }
    }

    /// All further events, for the thread that follows them during the load.
    pub(crate) fn take(&mut self, on_bypass: OnBypass) -> Self {
        let events = std::mem::replace(&mut self.events, mpsc::channel().1);
        Self { on_bypass: Some(on_bypass), ..Self::new(events, &self.recorder) }
    }

    /// The next process to end within `timeout`, unless the cluster is dropped first. Records the errors that nodes print meanwhile.
    ///
    /// # Errors
    /// No node is watched any more.
    pub fn next_end(&self, timeout: Duration) -> Result<Option<Ended>, &'static str> {
        let began = Instant::now();
        while let Ok(event) = self.events.recv_timeout(timeout.saturating_sub(began.elapsed())) {
            match event {
                NodeEvent::Exited { node, pid, status, left_behind, log_tail: log, .. } => {
                    let exit = Exit { pid, signal: status.signal, code: status.code, log };
                    return Ok(Some(Ended { node, exit, status, left_behind }));
                }
                NodeEvent::WardenLost { .. } => return Err(WARDEN_LOST),
                NodeEvent::BypassesLink { node, address, datagrams } => {
                    self.on_bypass.iter().for_each(|tell| tell(&node, address, datagrams))
                }
                NodeEvent::Logged { node, error } => {
                    let LoggedError { at_s, text, place } = error.clone();
                    self.recorder
                        .nemesis(Some(&node), &Event::Logged { at_ms: (at_s * 1e3) as u64, text, place });
                    self.logged.borrow_mut().extend(self.on_bypass.is_none().then_some((node, error)));
                }
            }
        }
        Ok(None)
    }
}
