//! The links over which one value, or the requests for one key, pass.

use std::sync::Arc;
use std::time::Instant;

use histories::history::sent::words;
use network::Piece;

/// The first message from one node to another with a certain write or key.
#[derive(Clone, Debug)]
pub struct FirstMessage {
    /// The sender.
    pub from: Arc<str>,
    /// The receiver.
    pub to: Arc<str>,
    /// When it was sent.
    pub at: Instant,
}

#[derive(Default)]
pub(super) struct Followed {
    /// In order of time.
    pub messages: Vec<FirstMessage>,
    /// The key, if no write is followed.
    key: Option<String>,
    /// The connections on which the key was sent, with the receiver. The answer need not repeat it.
    asked: Vec<(Option<u64>, Arc<str>)>,
}

impl Followed {
    pub fn key(key: &str) -> Self {
        Followed { key: Some(key.to_owned()), ..Followed::default() }
    }

    /// Notes a piece of data. `has_write`: whether the followed write is in it.
    pub fn note(&mut self, [from, to]: [&Arc<str>; 2], piece: &Piece, has_write: bool) {
        let has_key =
            self.key.as_ref().is_some_and(|key| words(&piece.bytes).any(|(_, word)| word == key.as_bytes()));
        let is_answer = !piece.is_opener && self.asked.contains(&(piece.connection, Arc::clone(from)));
        let is_first = !self.messages.iter().any(|first| (&first.from, &first.to) == (from, to));
        if is_first && (has_write || has_key || is_answer) {
            self.messages.push(FirstMessage { from: Arc::clone(from), to: Arc::clone(to), at: piece.at });
            self.asked.extend(has_key.then(|| (piece.connection, Arc::clone(to))));
        }
    }
}
