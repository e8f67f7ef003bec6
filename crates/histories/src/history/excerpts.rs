//! What the messages between nodes say: `excerpts.jsonl` beside the history. Reports show it, and no check reads it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The name of the file.
pub const FILE_NAME: &str = "excerpts.jsonl";

/// A line of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excerpt {
    /// The sender.
    pub from: Arc<str>,
    /// The receiver.
    pub to: Arc<str>,
    /// The parts in which the link read the message, such as a header and a body: ns since the start of the run, and bytes.
    pub pieces: Vec<(u64, u64)>,
    /// Its beginning, on one line.
    pub text: String,
}
