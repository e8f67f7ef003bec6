//! State behind a lock, whose changes a separate thread writes to the log.
//!
//! A node sends nothing that depends on changes that are not on disk yet: after a crash, clients would have seen data
//! that is lost, and the restarted node could break its promises.

use std::sync::Arc;

use parking_lot::{Condvar, Mutex, MutexGuard};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{oneshot, watch};

use super::log::{Log, LogError};
use super::serve::NodeError;

/// A state that tracks which of its changes are not logged yet.
pub trait Logged: Send + 'static {
    type Record: Serialize + DeserializeOwned + Send + 'static;

    /// The number of the last change that must be logged; increases by one with each.
    fn seq(&self) -> u64;

    /// Takes all changes up to [`Logged::seq`] that were not taken before; `None` if there are none.
    fn take_pending(&mut self) -> Option<Self::Record>;

    /// One record of the whole state, including pending changes.
    fn whole(&self) -> Self::Record;
}

/// A state, and how much of it is on disk.
#[derive(Debug)]
pub struct Kept<S> {
    state: Mutex<S>,
    /// Notified when there is something to log.
    changed: Condvar,
    /// The last change on disk.
    durable: watch::Sender<u64>,
}

impl<S: Logged> Kept<S> {
    /// Wraps a recovered state. Its changes become durable once [`Kept::write_log`] runs.
    pub fn new(state: S) -> Self {
        let (durable, _) = watch::channel(0);
        Kept { state: Mutex::new(state), changed: Condvar::new(), durable }
    }

    /// Locks the state. After a change, call [`Kept::on_disk`] or [`Kept::wake`].
    pub fn lock(&self) -> MutexGuard<'_, S> {
        self.state.lock()
    }

    /// The last change on disk.
    pub fn durable(&self) -> u64 {
        *self.durable.borrow()
    }

    /// A receiver of changes to [`Kept::durable`].
    pub fn follow(&self) -> watch::Receiver<u64> {
        self.durable.subscribe()
    }

    /// Starts writing changes, without waiting for the end.
    pub fn wake(&self) {
        self.changed.notify_one();
    }

    /// Waits until all changes up to the number `seq` are on disk.
    pub async fn on_disk(&self, seq: u64) {
        self.changed.notify_one();
        let mut durable = self.durable.subscribe();
        // Cannot fail, because `self` owns the sender.
        let _ = durable.wait_for(|reached| *reached >= seq).await;
    }

    /// Waits until all changes so far are on disk.
    pub async fn flush(&self) {
        let seq = self.lock().seq();
        self.on_disk(seq).await;
    }

    /// Writes the log, blocking, until an error occurs. Without a log, changes count as written at once.
    pub fn write_log(&self, mut log: Option<Log<S::Record>>) -> LogError {
        loop {
            let mut state = self.lock();
            let (record, seq) = loop {
                if let Some(record) = state.take_pending() {
                    break (record, state.seq());
                }
                self.changed.wait(&mut state);
            };
            drop(state);
            if let Some(log) = &mut log
                && let Err(error) = log.append(&record)
            {
                return error;
            }
            self.durable.send_replace(seq);
            if let Some(Err(error)) = log.as_mut().map(Log::reported) {
                return error;
            }
            if let Some(log) = log.as_mut().filter(|log| log.is_long()) {
                let mut state = self.lock();
                let (whole, seq) = (state.whole(), state.seq());
                state.take_pending();
                drop(state);
                if let Err(error) = log.compact(&whole) {
                    return error;
                }
                self.durable.send_replace(seq);
            }
        }
    }
}

/// Runs [`Kept::write_log`] on a separate thread. The receiver gets the error that ended it.
///
/// # Errors
/// [`NodeError::System`] if the thread cannot be started.
pub fn spawn_log_writer<S: Logged>(
    kept: &Arc<Kept<S>>,
    log: Option<Log<S::Record>>,
) -> Result<oneshot::Receiver<LogError>, NodeError> {
    let kept = Arc::clone(kept);
    let (sender, receiver) = oneshot::channel();
    let write = move || {
        // Fails if the node is stopping.
        let _ = sender.send(kept.write_log(log));
    };
    std::thread::Builder::new()
        .name("log".into())
        .spawn(write)
        .map_err(|error| NodeError::System("start the log's thread", error))?;
    Ok(receiver)
}
