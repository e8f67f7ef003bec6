//! Builds the messages between nodes.

use histories::history::sent::{SentAnswer, SentWrite};

use super::{Build, history};

/// A message with a write: sender, receiver, write and time, ms.
pub fn sent(from: &str, to: &str, write: &str, ms: u64) -> SentWrite {
    SentWrite {
        time: ms * 1_000_000,
        from: from.into(),
        to: to.into(),
        write: write.into(),
        message: format!("POST /replicate {write}"),
        asked: None,
        answer: None,
        unclear: false,
        lost: false,
    }
}

pub fn answered(sent: SentWrite, ms: u64, text: &str) -> SentWrite {
    SentWrite { answer: Some(SentAnswer { time: ms * 1_000_000, text: text.to_owned() }), ..sent }
}

/// Messages with other writes.
pub fn others(from: &str, to: &str, count: u64) -> Vec<SentWrite> {
    (0..count).map(|write| sent(from, to, &format!("{}", 500 + write), 150)).collect()
}

/// A takes 1 and then 2 under k.
pub fn two_writes() -> Build {
    let build = history("disk").write(0, "A", ("k", 1), "1A", [100, 110]);
    build.write(0, "A", ("k", 2), "2A", [200, 210])
}
