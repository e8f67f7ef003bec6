//! Reads a file byte by byte with line numbers, using a buffer of 64 KiB that grows for longer events.

use std::io::Read;

use super::limits::MAX_TEXT;

const WINDOW: usize = 64 * 1024;

/// Some editors and shells write this before UTF-8 text.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// A buffered file and the current position.
pub struct Bytes<R> {
    input: R,
    window: Vec<u8>,
    /// How much of the window is usually filled.
    size: usize,
    at: usize,
    end: usize,
    /// The current line, from 1.
    pub line: u64,
    /// The first I/O error. It is treated as the end of the file.
    pub failed: Option<std::io::Error>,
    /// Whether the file has been read to its end.
    done: bool,
}

impl<R: Read> Bytes<R> {
    pub fn new(input: R) -> Self {
        Bytes::with_window(input, WINDOW)
    }

    /// With a window of `size` bytes, at least one.
    pub fn with_window(input: R, size: usize) -> Self {
        let size = size.max(1);
        Bytes { input, window: vec![0; size], size, at: 0, end: 0, line: 1, failed: None, done: false }
    }

    /// The current byte; `None` at the end.
    #[inline]
    pub fn peek(&mut self) -> Option<u8> {
        if self.at < self.end { Some(self.window[self.at]) } else { self.refill() }
    }

    #[cold]
    fn refill(&mut self) -> Option<u8> {
        self.fill(1);
        self.rest().first().copied()
    }

    /// Moves the rest of the window to its start, and reads until that has `length` bytes or the file ends.
    fn fill(&mut self, length: usize) {
        self.window.copy_within(self.at..self.end, 0);
        (self.at, self.end) = (0, self.end - self.at);
        let room = length.max(self.size);
        if self.window.len() < room {
            self.window.reserve_exact(room - self.window.len());
            self.window.resize(room, 0);
        }
        while self.end < length && !self.done {
            match self.input.read(&mut self.window[self.end..room]) {
                Ok(0) => self.done = true,
                Ok(count) => self.end += count,
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                Err(error) => {
                    self.failed = Some(error);
                    self.done = true;
                }
            }
        }
    }

    /// Advances past the current byte, which must not be a line break.
    #[inline]
    pub fn bump(&mut self) {
        self.at += 1;
    }

    /// Advances past the current byte and counts lines.
    #[inline]
    pub fn bump_any(&mut self) {
        if self.window[self.at] == b'\n' {
            self.line += 1;
        }
        self.at += 1;
    }

    /// Fills the window without advancing and returns it, for detecting the format. A byte order mark is skipped.
    pub fn look_ahead(&mut self) -> &[u8] {
        self.fill(self.size);
        if self.rest().starts_with(BYTE_ORDER_MARK) {
            self.at = BYTE_ORDER_MARK.len();
        }
        self.rest()
    }

    /// Makes [`Bytes::rest`] at least twice as long, so that parsing it anew each time takes linear time in all. Returns
    /// false if nothing was added: at the end of the file, and if it has [`MAX_TEXT`] bytes.
    pub fn extend(&mut self) -> bool {
        let had = self.rest().len();
        if !self.done {
            self.fill((2 * had).clamp(self.size.min(MAX_TEXT), MAX_TEXT));
        }
        self.rest().len() > had
    }

    /// The rest of the current line with its line break, without advancing. A line has none if the file ends in it, or if
    /// it has more than [`MAX_TEXT`] bytes.
    #[inline]
    pub fn whole_line(&mut self) -> &[u8] {
        loop {
            if let Some(end) = memchr::memchr(b'\n', self.rest()) {
                return &self.rest()[..=end];
            }
            if !self.extend() {
                return self.rest();
            }
        }
    }

    /// Whether the file was read to its end without errors.
    pub fn ended(&self) -> bool {
        self.done && self.failed.is_none()
    }

    /// The rest of the window, as a fast path for strings and lines.
    pub fn rest(&self) -> &[u8] {
        &self.window[self.at..self.end]
    }

    /// Reads the short integer that begins here, if one does and ends within the window, as nearly all numbers do.
    #[inline]
    pub fn short_integer(&mut self) -> Option<i64> {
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

    /// Advances past `count` bytes of [`Bytes::rest`], without counting lines.
    pub fn skip(&mut self, count: usize) {
        self.at += count;
    }
}
