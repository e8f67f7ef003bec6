//! The limits on one event. A value takes about a hundred times its shortest text in memory while it is read.

use super::ParseError;

/// The greatest nesting depth of values.
pub(super) const MAX_DEPTH: usize = 64;
/// The most values in one event, counting the elements of its lists and maps.
const MAX_VALUES: usize = 2_000_000;
/// The same in a history of our own, in which a snapshot has ten values and names for each key.
const MAX_RECORDED_VALUES: usize = 12_000_000;
/// The most bytes in all strings and names of one event.
const MAX_TEXT: usize = 64 << 20;
/// The longest text of a collection that is the key of a map. Each level of such keys doubles the escapes in it.
pub(super) const MAX_KEY: usize = 64 << 10;

/// The size of the event that is being read.
pub(super) struct Size {
    values: usize,
    text: usize,
    max_values: usize,
}

impl Size {
    pub(super) fn new(recorded: bool) -> Self {
        Size { values: 0, text: 0, max_values: if recorded { MAX_RECORDED_VALUES } else { MAX_VALUES } }
    }

    /// Counts one value with `text` bytes of its own.
    #[inline]
    pub(super) fn add(&mut self, text: usize, line: u64) -> Result<(), ParseError> {
        self.values += 1;
        self.add_text(text, line)
    }

    #[inline]
    pub(super) fn add_text(&mut self, text: usize, line: u64) -> Result<(), ParseError> {
        self.text += text;
        if self.values > self.max_values || self.text > MAX_TEXT { Err(self.exceeded(line)) } else { Ok(()) }
    }

    #[cold]
    fn exceeded(&self, line: u64) -> ParseError {
        let what = match self.values > self.max_values {
            true => format!("{} million values", self.max_values / 1_000_000),
            false => format!("{} MiB of text", MAX_TEXT >> 20),
        };
        ParseError::Malformed(line, format!("this event has more than {what}, the most that can be read"))
    }
}
