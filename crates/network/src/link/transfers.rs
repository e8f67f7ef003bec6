//! Records each piece of data that passed over a link, for diagrams that show messages as arrows between nodes.

use std::time::Instant;

use parking_lot::Mutex;

/// Maximum transfers kept per direction until taken; the excess is only counted. A busy link passes several
/// thousand per second.
const MOST: usize = 1 << 14;

/// A piece of data sent from one node to another: a datagram, or what a single read from a connection
/// returned. A request or response of a few kilobytes is usually one piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// When the link received it.
    pub received: Instant,
    /// When it was forwarded completely; `None`: it was lost, or its receiver had gone.
    pub handed_on: Option<Instant>,
    /// Length, bytes.
    pub bytes: usize,
    /// Whether it is a datagram rather than part of a connection.
    pub datagram: bool,
}

/// Transfers of one direction that have not been taken yet.
#[derive(Debug, Default)]
pub(crate) struct Transfers(Mutex<TransferBuffer>);

#[derive(Debug, Default)]
struct TransferBuffer {
    list: Vec<Transfer>,
    beyond: u64,
}

impl Transfers {
    pub fn push(&self, transfer: Transfer) {
        let mut kept = self.0.lock();
        if kept.list.len() < MOST {
            kept.list.push(transfer);
        } else {
            kept.beyond += 1;
        }
    }

    /// Takes the transfers, in the order in which their outcome was known, and the number of those not kept.
    pub fn take(&self) -> (Vec<Transfer>, u64) {
        let TransferBuffer { list, beyond } = std::mem::take(&mut *self.0.lock());
        (list, beyond)
    }
}
