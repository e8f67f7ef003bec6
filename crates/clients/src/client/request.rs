//! What a client is asked to do.

use histories::history::Value;

/// One operation to perform.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The operation: a name of [`Protocol::operations`], or `snapshot`.
    pub f: &'a str,
    /// The key; empty for operations without one.
    pub key: &'a str,
    /// The value to write; [`Value::Nil`] for operations without one.
    pub value: &'a Value,
    /// The session's last token. Empty until it has one; then the protocol's `first-token` is sent.
    pub token: &'a str,
    /// The process that performs it in the history; `None`: the prober of the node.
    pub process: Option<u64>,
}

impl<'a> Request<'a> {
    /// A request without a token.
    pub fn new(f: &'a str, key: &'a str, value: &'a Value) -> Self {
        Self { f, key, value, token: "", process: None }
    }
}
