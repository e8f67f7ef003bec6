//! The order in which the connections of a link reach their node.

use parking_lot::Mutex;
use tokio::sync::oneshot::{self, Receiver, Sender};

/// Makes connections of a link reach the node in the order in which they were opened. On loopback, a node
/// that receives one connection per message accepts them in that order.
#[derive(Default)]
pub(crate) struct Queue(Mutex<Option<Receiver<()>>>);

/// A place in a [`Queue`]. Dropping it lets the next connection proceed.
pub(crate) struct Turn {
    /// Resolves when the previous turn ends.
    pub(super) before: Option<Receiver<()>>,
    _next: Sender<()>,
}

impl Queue {
    pub fn join(&self) -> Turn {
        let (next, after) = oneshot::channel();
        Turn { before: self.0.lock().replace(after), _next: next }
    }
}
