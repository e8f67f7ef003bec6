//! Read buffers, kept in a small pool per worker thread so that idle connections own none.

use std::cell::RefCell;

/// Maximum bytes per read: smaller buffers halve the throughput, larger ones gain nothing.
pub(super) const SIZE: usize = 64 * 1024;
/// Free buffers kept per worker thread; the rest are deallocated.
const KEPT: usize = 16;
/// Reads shorter than this are copied to a smaller allocation instead of holding a whole buffer.
const SHORT: usize = SIZE / 4;

thread_local! {
    static FREE: RefCell<Vec<Buffer>> = const { RefCell::new(Vec::new()) };
}

/// [`SIZE`] initialised bytes.
pub(super) type Buffer = Box<[u8]>;

pub(super) fn take() -> Buffer {
    FREE.with_borrow_mut(Vec::pop).unwrap_or_else(|| vec![0; SIZE].into_boxed_slice())
}

pub(super) fn give(buffer: Buffer) {
    FREE.with_borrow_mut(|free| {
        if buffer.len() == SIZE && free.len() < KEPT {
            free.push(buffer);
        }
    });
}

/// Queued bytes, with little unused memory.
pub(super) struct Bytes {
    buffer: Buffer,
    start: usize,
    end: usize,
}

impl Bytes {
    /// Wraps `buffer[start..end]`. Returns the buffer if the bytes were few enough to copy.
    pub fn keep(buffer: Buffer, start: usize, end: usize) -> (Self, Option<Buffer>) {
        if end - start >= SHORT {
            return (Self { buffer, start, end }, None);
        }
        let copy: Buffer = buffer[start..end].into();
        let end = copy.len();
        (Self { buffer: copy, start: 0, end }, Some(buffer))
    }

    pub fn rest(&self) -> &[u8] {
        &self.buffer[self.start..self.end]
    }

    pub fn advance(&mut self, by: usize) {
        self.start += by;
        debug_assert!(self.start <= self.end);
    }

    /// Allocated bytes.
    pub fn footprint(&self) -> usize {
        self.buffer.len()
    }

    pub fn recycle(self) {
        give(self.buffer);
    }
}
