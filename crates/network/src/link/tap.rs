//! Copies of the data that one node sends another, for decoding messages.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;

use super::sought::Search;

/// Maximum bytes kept per direction until taken; the excess is not copied.
const MOST: usize = 1 << 20;
/// Bytes allocated at once. An allocation for each piece, freed by another thread, costs more than the copy.
const BLOCK: usize = 16 << 10;

/// Data as one read returned it.
#[derive(Debug)]
pub struct Piece {
    /// The connection, as a number that both directions share. `None`: a datagram.
    pub connection: Option<u64>,
    /// Whether the sender has opened the connection.
    pub is_opener: bool,
    pub bytes: Bytes,
    /// When it was read.
    pub at: Instant,
    /// Whether it is a datagram that the link loses.
    pub is_lost: bool,
}

/// Copies of one direction that have not been taken yet.
#[derive(Debug, Default)]
pub(crate) struct Tap {
    wanted: AtomicBool,
    copied: Mutex<Copied>,
    pub search: Search,
}

/// What was copied since the last call.
#[derive(Debug, Default)]
pub(crate) struct Copied {
    pub pieces: Vec<Piece>,
    bytes: usize,
    /// The rest of the block that the last piece is in.
    free: BytesMut,
    /// Whether there was more than could be kept.
    pub is_incomplete: bool,
}

impl Tap {
    /// Copies data of a connection, if copying is enabled.
    pub fn push(&self, connection: u64, is_opener: bool, bytes: &[u8]) {
        self.copy(bytes, |bytes, at| Piece {
            connection: Some(connection),
            is_opener,
            bytes,
            at,
            is_lost: false,
        });
    }

    /// Copies a datagram, if copying is enabled. `is_lost`: it does not arrive.
    pub fn push_datagram(&self, bytes: &[u8], is_lost: bool) {
        self.copy(bytes, |bytes, at| Piece { connection: None, is_opener: true, bytes, at, is_lost });
    }

    /// Notes that data has passed which could not be copied.
    pub fn miss(&self) {
        self.copied.lock().is_incomplete |= self.wanted.load(Relaxed);
    }

    fn copy(&self, bytes: &[u8], piece: impl FnOnce(Bytes, Instant) -> Piece) {
        self.search.look_at(bytes);
        if bytes.is_empty() || !self.wanted.load(Relaxed) {
            return;
        }
        let mut copied = self.copied.lock();
        // Stop at the first gap, so that the copy is contiguous.
        if copied.is_incomplete || copied.bytes + bytes.len() > MOST {
            copied.is_incomplete = true;
            return;
        }
        copied.bytes += bytes.len();
        if copied.free.capacity() < bytes.len() {
            copied.free = BytesMut::with_capacity(bytes.len().max(BLOCK));
        }
        copied.free.extend_from_slice(bytes);
        let bytes = copied.free.split().freeze();
        copied.pieces.push(piece(bytes, Instant::now()));
    }

    /// Takes what was copied since the last call. The first call enables copying.
    pub fn take(&self) -> Copied {
        self.wanted.store(true, Relaxed);
        std::mem::take(&mut *self.copied.lock())
    }

    /// Disables copying until the next `take`.
    pub fn stop(&self) {
        self.wanted.store(false, Relaxed);
        drop(std::mem::take(&mut *self.copied.lock()));
    }
}
