//! The limits on one event. A value takes about a hundred times its shortest text in memory while it is read.

use super::error::ParseError;

/// The most bytes of one event.
pub const MAX_TEXT: usize = 64 << 20;
/// The longest text of a collection that is the key of a map. Each level of such keys doubles the escapes in it.
pub const MAX_KEY: usize = 64 << 10;

/// The size of the event that is being read.
pub struct Size {
    values: usize,
    text: usize,
    depth: usize,
    /// The most values, counting the elements of lists and maps.
    max_values: usize,
    max_depth: usize,
}

impl Size {
    /// A `recorded` history has higher limits: a snapshot has five values for each key, around those that a node sent.
    pub fn new(recorded: bool) -> Self {
        let (max_values, max_depth) = if recorded { (6_000_000, 128) } else { (2_000_000, 64) };
        Size { values: 0, text: 0, depth: 0, max_values, max_depth }
    }

    /// For a text that is known to be within the limits.
    pub fn unlimited() -> Self {
        Size { max_values: usize::MAX, ..Size::new(true) }
    }

    /// Counts one value with `text` bytes of its own.
    #[inline]
    pub fn add(&mut self, text: usize, line: u64) -> Result<(), ParseError> {
        self.values += 1;
        if self.values > self.max_values {
            return Err(exceeded(line, &format!("{} million values", self.max_values / 1_000_000)));
        }
        self.add_text(text, line)
    }

    #[inline]
    pub fn add_text(&mut self, text: usize, line: u64) -> Result<(), ParseError> {
        self.text += text;
        if self.text > MAX_TEXT { Err(too_long(line)) } else { Ok(()) }
    }

    /// A nested value begins.
    #[inline]
    pub fn enter(&mut self, line: u64) -> Result<(), ParseError> {
        self.depth += 1;
        if self.depth > self.max_depth {
            return Err(ParseError::Malformed(
                line,
                format!("values are nested deeper than {}", self.max_depth),
            ));
        }
        Ok(())
    }

    /// A nested value ends.
    #[inline]
    pub fn leave(&mut self) {
        self.depth -= 1;
    }
}

/// The error for an event of more than [`MAX_TEXT`] bytes.
pub fn too_long(line: u64) -> ParseError {
    exceeded(line, &format!("{} MiB of text", MAX_TEXT >> 20))
}

#[cold]
fn exceeded(line: u64, what: &str) -> ParseError {
    ParseError::Malformed(line, format!("this event has more than {what}, the most that can be read"))
}
