//! Reads a file byte by byte with line numbers, using a buffer of 64 KiB.

use std::io::Read;

const WINDOW: usize = 64 * 1024;

/// Some editors and shells write this before UTF-8 text.
pub(in crate::history) const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// A buffered file and the current position.
pub(super) struct Bytes<R> {
    input: R,
    window: Box<[u8]>,
    at: usize,
    end: usize,
    /// The current line, from 1.
    pub(super) line: u64,
    /// The first I/O error. It is treated as the end of the file.
    pub(super) failed: Option<std::io::Error>,
    /// Whether the file has been read to its end.
    done: bool,
    /// The byte before the current one, 0 at the start.
    last: u8,
}

impl<R: Read> Bytes<R> {
    pub(super) fn new(input: R) -> Self {
        Bytes::with_window(input, WINDOW)
    }

    /// With a window of `size` bytes, at least one.
    pub(super) fn with_window(input: R, size: usize) -> Self {
        let window = vec![0; size.max(1)].into_boxed_slice();
        Bytes { input, window, at: 0, end: 0, line: 1, failed: None, done: false, last: 0 }
    }

    /// The current byte; `None` at the end.
    #[inline]
    pub(super) fn peek(&mut self) -> Option<u8> {
        if self.at < self.end { Some(self.window[self.at]) } else { self.refill() }
    }

    #[cold]
    fn refill(&mut self) -> Option<u8> {
        if self.end > 0 {
            self.last = self.window[self.end - 1];
        }
        self.at = 0;
        self.end = 0;
        while !self.done {
            match self.input.read(&mut self.window) {
                Ok(0) => self.done = true,
                Ok(count) => {
                    self.end = count;
                    return Some(self.window[0]);
                }
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                Err(error) => {
                    self.failed = Some(error);
                    self.done = true;
                }
            }
        }
        None
    }

    /// Advances past the current byte, which must not be a line break.
    #[inline]
    pub(super) fn bump(&mut self) {
        self.at += 1;
    }

    /// Advances past the current byte and counts lines.
    #[inline]
    pub(super) fn bump_any(&mut self) {
        if self.window[self.at] == b'\n' {
            self.line += 1;
        }
        self.at += 1;
    }

    /// The byte before the current one.
    pub(super) fn previous(&self) -> u8 {
        if self.at > 0 { self.window[self.at - 1] } else { self.last }
    }

    /// Fills the window without advancing and returns it, for detecting the format. A byte order mark is skipped.
    pub(super) fn head(&mut self) -> &[u8] {
        let _ = self.peek();
        while self.end < self.window.len() && !self.done {
            match self.input.read(&mut self.window[self.end..]) {
                Ok(0) => self.done = true,
                Ok(count) => self.end += count,
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                Err(error) => {
                    self.failed = Some(error);
                    self.done = true;
                }
            }
        }
        if self.at == 0 && self.rest().starts_with(BYTE_ORDER_MARK) {
            self.at = BYTE_ORDER_MARK.len();
        }
        &self.window[self.at..self.end]
    }

    /// As [`Bytes::head`], from the current byte on.
    pub(super) fn look_ahead(&mut self) -> &[u8] {
        self.last = self.previous();
        self.window.copy_within(self.at..self.end, 0);
        (self.at, self.end) = (0, self.end - self.at);
        self.head()
    }

    /// Whether the file was read to its end without errors.
    pub(super) fn ended(&self) -> bool {
        self.done && self.failed.is_none()
    }

    /// The rest of the window, as a fast path for strings and lines.
    pub(super) fn rest(&self) -> &[u8] {
        &self.window[self.at..self.end]
    }

    /// Reads the short integer that begins here, if one does and ends within the window, as nearly all numbers do.
    #[inline]
    pub(super) fn short_integer(&mut self) -> Option<i64> {
        let mut integer = 0;
        for (digits, byte) in self.rest().iter().take(19).enumerate() {
            match byte {
                b'0'..=b'9' if digits < 18 => integer = integer * 10 + i64::from(byte - b'0'),
                b',' | b'}' | b']' | b' ' if digits > 0 => {
                    self.at += digits;
                    return Some(integer);
                }
                _ => break,
            }
        }
        None
    }

    /// Advances past `count` bytes of [`Bytes::rest`], which must not contain a line break.
    pub(super) fn skip(&mut self, count: usize) {
        self.at += count;
    }
}
