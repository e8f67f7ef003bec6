//! The ports of nodes, and how each was last seen to listen.

use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;

use super::sockets::Listening;

/// A port at which a node listens, or will.
#[derive(Default)]
pub(super) struct Port {
    pub number: u16,
    /// Index among the node's ports: port numbers differ between runs, this does not.
    pub place: usize,
    pub(super) state: Mutex<PortState>,
    /// Held while the port is checked and its links are updated, so that an older result cannot overwrite a newer one.
    pub(super) looked_at: Mutex<()>,
    /// The node listens here and all links to it are open. Never true while one of them may be closed.
    pub(super) is_open: AtomicBool,
    /// The same for UDP.
    pub(super) datagrams: Mutex<PortState>,
}

#[derive(Default)]
pub(super) struct PortState {
    pub(super) now: Option<Listening>,
    /// The last non-empty value of `now`.
    pub(super) last: Option<Listening>,
}

impl Port {
    pub fn new(place: usize, number: u16) -> Self {
        Self { number, place, ..Self::default() }
    }

    /// How the port was last seen to receive datagrams.
    pub fn receives(&self) -> Option<Listening> {
        self.datagrams.lock().last
    }
}
