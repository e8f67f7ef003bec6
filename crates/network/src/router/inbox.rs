//! What waits for a node to read it.

use std::io::ErrorKind;
use std::task::{Context, Poll};

use tokio::net::unix::pipe;

/// The standard input of one process of a node. Writing to it never blocks.
pub(super) struct Inbox {
    /// `None`: it is closed.
    pipe: Option<pipe::Sender>,
    /// The pipe of a process that is being killed. Closed any earlier, it would make the process end by itself.
    _kept: Option<pipe::Sender>,
    /// Lines for the pipe, of which `written` bytes are in it already.
    pub lines: Vec<u8>,
    written: usize,
    /// Lines from other nodes that wait until this one has been introduced; `None` from then on.
    pub held: Option<Vec<u8>>,
}

impl Inbox {
    pub fn new(pipe: pipe::Sender) -> Self {
        Self { pipe: Some(pipe), _kept: None, lines: Vec::new(), written: 0, held: Some(Vec::new()) }
    }

    pub fn closed() -> Self {
        Self { pipe: None, _kept: None, lines: Vec::new(), written: 0, held: None }
    }

    /// Takes no more lines, without the process noticing.
    pub fn abandon(&mut self) {
        if let Some(pipe) = self.pipe.take() {
            *self = Self { _kept: Some(pipe), ..Self::closed() };
        }
    }

    pub fn is_open(&self) -> bool {
        self.pipe.is_some()
    }

    pub fn bytes(&self) -> usize {
        self.lines.len() - self.written + self.held.as_ref().map_or(0, Vec::len)
    }

    /// Lets the lines from other nodes pass.
    pub fn release(&mut self) {
        self.lines.extend(self.held.take().unwrap_or_default());
    }

    /// Writes as much as the pipe takes. If some is left, the task of `cx` is woken when there is room.
    pub fn flush(&mut self, cx: &mut Context<'_>) {
        while let Some(pipe) = self.pipe.as_ref().filter(|_| self.written < self.lines.len()) {
            match pipe.try_write(&self.lines[self.written..]) {
                Ok(count) => self.written += count,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => match pipe.poll_write_ready(cx) {
                    Poll::Pending => break,
                    Poll::Ready(Ok(())) => {}
                    Poll::Ready(Err(_)) => *self = Self::closed(),
                },
                Err(_) => *self = Self::closed(),
            }
        }
        // Only once half is written, so that each byte is moved about once.
        if 2 * self.written >= self.lines.len() {
            self.lines.drain(..std::mem::take(&mut self.written));
        }
    }
}
