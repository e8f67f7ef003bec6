//! Why the history of a run cannot be read.

use std::io;
use std::path::PathBuf;

use crate::history::syntax::limits::MAX_TEXT;

/// The longest line, in bytes: enough for a snapshot of some hundred thousand keys.
pub const MAX_LINE: u64 = MAX_TEXT as u64;

/// Why a history cannot be read, with the position.
#[derive(Debug, thiserror::Error)]
#[error("{}{}: {problem}", .file.display(), .line.map(|line| format!(":{line}")).unwrap_or_default())]
pub struct ReadError {
    /// The file, as given by the caller.
    pub file: PathBuf,
    /// The line, from 1; `None` if the file cannot be opened.
    pub line: Option<u64>,
    /// What is wrong.
    pub problem: Problem,
}

/// What is wrong with a history.
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    /// The file cannot be opened or read.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The line is not an event.
    #[error("column {column}: {what}; expected one event, such as {EXAMPLE}")]
    Malformed {
        /// Byte position in the line, from 1.
        column: usize,
        /// The parser's message.
        what: String,
    },
    /// The line is longer than [`MAX_LINE`].
    #[error("the line is longer than {} MiB; expected one event a line", MAX_LINE >> 20)]
    TooLong,
    /// A field has an invalid value.
    #[error("`{field}` of a {event} event is {found}; expected {expected}")]
    Field {
        field: &'static str,
        event: String,
        /// Its value.
        found: String,
        /// What was expected.
        expected: &'static str,
    },
    /// `index` does not increase.
    #[error("index {index} after index {before}; expected indices that increase from line to line")]
    IndexBackwards {
        /// The value of this line.
        index: u64,
        /// The value of the previous line.
        before: u64,
    },
    /// `time` decreases.
    #[error("time {time} ns after time {before} ns; expected times that never decrease")]
    TimeBackwards {
        /// The value of this line.
        time: u64,
        /// The value of the previous line.
        before: u64,
    },
    /// A completion without an invocation.
    #[error("process {process} completes a {f} ({kind}) that it never invoked")]
    NotInvoked {
        process: u64,
        /// The completed operation.
        f: String,
        /// `ok`, `fail` or `info`.
        kind: &'static str,
    },
    /// An invocation while another operation of the process is open.
    #[error(
        "process {process} invokes a {f} while its operation {open} is still open; a process performs one operation at a time"
    )]
    TwoOpen {
        process: u64,
        /// The invoked operation.
        f: String,
        /// Index of the open invocation.
        open: u64,
    },
    /// A completion of another operation than the invoked one.
    #[error("process {process} invoked {invoked} (operation {open}) but completes {completed}")]
    Mismatch {
        process: u64,
        /// Index of the open invocation.
        open: u64,
        /// What was invoked: operation and key.
        invoked: String,
        /// What is completed.
        completed: String,
    },
}

const EXAMPLE: &str = r#"{"index":12,"time":1873465021,"process":3,"type":"invoke","f":"write","key":"k1","value":17,"node":"B"}"#;
