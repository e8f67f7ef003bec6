//! Messages between processes: JSON frames with a checksum, one per datagram or, over TCP, one per line.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::log;

/// The longest message of a user, in bytes. It fits into a datagram even if each byte takes six in JSON.
pub const MAX_TEXT_BYTES: usize = 8192;
/// The longest frame, in bytes.
pub const MAX_FRAME_BYTES: usize = 65_507;

/// The index of a process among the sorted ids, which is the same at all processes.
pub type Rank = usize;

/// The number of an attempt to agree on the next view: round and proposer. (0, 0) is less than all attempts.
pub type Ballot = (u64, Rank);

/// One incarnation of a process. A process that was restarted or evicted gets a new, greater incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub rank: Rank,
    /// Its incarnation.
    pub inc: u64,
}

/// A user's message, as known to one process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Its sender.
    pub rank: Rank,
    /// Its number among the sender's messages, from 1.
    pub n: u64,
    /// Its line number in the sender's input. Equal to `n` unless lines are reordered.
    pub line: u64,
    /// The agreed timestamp, or that proposed by this process.
    pub ts: u64,
    /// Whether `ts` is agreed.
    pub agreed: bool,
    pub text: Arc<str>,
}

/// The next view, as agreed by a quorum of the current one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Next {
    /// The group, identified by its founder's incarnation.
    pub group: u64,
    /// The number of the new view.
    pub number: u64,
    /// Its members, by rank.
    pub members: Vec<Member>,
    /// The remaining messages of the old view, all with agreed timestamps.
    pub flush: Vec<Entry>,
    /// For each rank the number of messages of its current incarnation that were delivered by the end of the old
    /// view.
    pub cut: Vec<u64>,
    /// The number of messages delivered since the first view.
    pub position: u64,
    /// The greatest timestamp of the old view.
    pub clock: u64,
}

/// A process's knowledge of the view that it leaves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// All its messages, except delivered ones that are known to be at all members.
    pub entries: Vec<Entry>,
    /// The number of delivered messages of each rank.
    pub delivered: Vec<u64>,
    /// The number of messages delivered since the first view.
    pub position: u64,
    /// Its Lamport clock.
    pub clock: u64,
}

/// A message between two processes. `view` is the sender's view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum Message {
    /// A user's message, with the sender's proposed timestamp.
    Data { view: u64, n: u64, line: u64, ts: u64, text: Arc<str> },
    /// Proposes a timestamp for the receiver's message `n`.
    Propose { view: u64, n: u64, ts: u64 },
    /// The agreed timestamp of the sender's message `n`.
    Agreed { view: u64, n: u64, ts: u64 },
    /// For each rank the number of consecutive messages that the sender has with agreed timestamps.
    Held { view: u64, counts: Vec<u64> },
    /// Asks the receiver to leave the view and to ignore earlier attempts.
    Prepare { view: u64, ballot: Ballot },
    /// The promise, with what may have been decided or delivered already.
    Promise { view: u64, ballot: Ballot, accepted: Option<(Ballot, Arc<Next>)>, report: Report },
    /// Asks to accept an outcome.
    Accept { view: u64, ballot: Ballot, next: Arc<Next> },
    /// The outcome is accepted.
    Accepted { view: u64, ballot: Ballot },
    /// A later attempt was promised.
    Refused { view: u64, promised: Ballot },
    /// The decided next view.
    Decide { next: Arc<Next> },
    /// Proposes a first view with these members.
    Found { members: Vec<Member> },
    /// Agrees to the first view.
    Founded { members: Vec<Member> },
    /// A part of the JSON of a message that does not fit into a datagram.
    Part { text: String, more: bool },
}

impl Message {
    /// The view to which it belongs; `None` if it is independent of views.
    pub fn view(&self) -> Option<u64> {
        match self {
            Message::Data { view, .. }
            | Message::Propose { view, .. }
            | Message::Agreed { view, .. }
            | Message::Held { view, .. }
            | Message::Prepare { view, .. }
            | Message::Promise { view, .. }
            | Message::Accept { view, .. }
            | Message::Accepted { view, .. }
            | Message::Refused { view, .. } => Some(*view),
            _ => None,
        }
    }

    /// Whether it is valid for this number of processes.
    pub fn fits(&self, ranks: usize) -> bool {
        let all = |members: &[Member]| members.iter().all(|member| member.rank < ranks);
        let known = |entries: &[Entry]| entries.iter().all(|entry| entry.rank < ranks);
        let next = |next: &Next| all(&next.members) && known(&next.flush) && next.cut.len() == ranks;
        match self {
            Message::Held { counts, .. } => counts.len() == ranks,
            Message::Promise { accepted, report, .. } => {
                accepted.as_ref().is_none_or(|(_, value)| next(value))
                    && known(&report.entries)
                    && report.delivered.len() == ranks
            }
            Message::Accept { next: value, .. } | Message::Decide { next: value } => next(value),
            Message::Found { members } | Message::Founded { members } => all(members),
            _ => true,
        }
    }

    /// An upper bound of its length as JSON, in bytes.
    pub fn weight(&self) -> usize {
        let next = |next: &Next| 400 + next.members.len() * 80 + entries(&next.flush);
        200 + match self {
            Message::Data { text, .. } => escaped(text),
            Message::Part { text, .. } => escaped(text),
            Message::Held { counts, .. } => counts.len() * 21,
            Message::Promise { accepted, report, .. } => {
                accepted.as_ref().map_or(0, |(_, value)| next(value))
                    + entries(&report.entries)
                    + report.delivered.len() * 21
            }
            Message::Accept { next: value, .. } | Message::Decide { next: value } => next(value),
            Message::Found { members } | Message::Founded { members } => members.len() * 60,
            _ => 0,
        }
    }
}

fn entries(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| 160 + escaped(&entry.text)).sum()
}

/// The length of `text` as a JSON string.
fn escaped(text: &str) -> usize {
    let length = |byte: u8| match byte {
        b'"' | b'\\' => 2,
        0..0x20 => 6,
        _ => 1,
    };
    text.bytes().map(length).sum()
}

/// The status that every process sends regularly to all others, without retransmission.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The sender's view; 0: none.
    pub view: u64,
    /// That view's members.
    pub members: Vec<Member>,
    /// For each rank the incarnation from which it received frames recently; 0: none.
    pub hears: Vec<u64>,
}

impl Status {
    /// Whether it is valid for this number of processes.
    pub fn fits(&self, ranks: usize) -> bool {
        self.hears.len() == ranks && self.members.iter().all(|member| member.rank < ranks)
    }
}

/// The content of a datagram.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frame {
    /// The sender's id. Addresses do not identify processes, as there may be proxies in between.
    pub from: Arc<str>,
    /// The sender's incarnation.
    pub inc: u64,
    /// The receiver's id.
    pub to: Arc<str>,
    /// The receiver's incarnation, if known to the sender; 0: unknown.
    pub to_inc: u64,
    /// A checksum of the ids in the peer table, which must be equal at all processes.
    pub table: u32,
    /// All of the receiver's messages up to this number have arrived.
    pub ack: u64,
    /// The number of the first of `messages`.
    pub first: u64,
    /// Numbered messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub messages: Vec<Arc<Message>>,
    /// Messages without a number, sent once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub once: Vec<Arc<Message>>,
    /// The sender's status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<Status>,
}

impl Frame {
    /// The encoded frame: eight hex digits of CRC-32, a space, and JSON. The checksum detects corruption.
    pub fn encode(&self) -> Vec<u8> {
        // Serializing a frame cannot fail.
        log::with_checksum(&serde_json::to_vec(self).unwrap_or_default())
    }

    /// Decodes the output of [`Frame::encode`]; `None` if it is invalid.
    pub fn decode(bytes: &[u8]) -> Option<Frame> {
        log::decode(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(text: &str) -> Frame {
        let data = Message::Data { view: 1, n: 2, line: 2, ts: 9, text: text.into() };
        Frame {
            from: "p1".into(),
            inc: 7,
            to: "p2".into(),
            to_inc: 0,
            table: 5,
            ack: 3,
            first: 4,
            messages: vec![Arc::new(data)],
            once: Vec::new(),
            status: Some(Status { view: 0, members: vec![Member { rank: 0, inc: 7 }], hears: vec![0, 8] }),
        }
    }

    #[test]
    fn frames_are_decoded_and_corruption_is_detected() {
        let bytes = frame("hé\n\"llo").encode();
        assert_eq!(Frame::decode(&bytes), Some(frame("hé\n\"llo")));
        for at in 0..bytes.len() {
            for bit in 0..8 {
                let mut broken = bytes.clone();
                broken[at] ^= 1 << bit;
                let read = Frame::decode(&broken);
                // Changing the case of a hex digit has no effect.
                assert!(read.is_none() || at < 8 && read == Some(frame("hé\n\"llo")), "byte {at}, bit {bit}");
            }
            assert_eq!(Frame::decode(&bytes[..at]), None);
        }
    }

    #[test]
    fn the_weight_is_an_upper_bound_and_the_longest_message_fits_a_datagram() {
        let text: Arc<str> = "\u{1}".repeat(MAX_TEXT_BYTES).into();
        let entry =
            Entry { rank: 9, n: u64::MAX, line: u64::MAX, ts: u64::MAX, agreed: true, text: text.clone() };
        let next = Arc::new(Next {
            group: u64::MAX,
            number: u64::MAX,
            members: vec![Member { rank: 9, inc: u64::MAX }; 10],
            flush: vec![entry.clone(); 3],
            cut: vec![u64::MAX; 10],
            position: u64::MAX,
            clock: u64::MAX,
        });
        let report = Report {
            entries: vec![entry],
            delivered: vec![u64::MAX; 10],
            position: u64::MAX,
            clock: u64::MAX,
        };
        let (view, ballot) = (u64::MAX, (u64::MAX, 9));
        for message in [
            Message::Data { view, n: u64::MAX, line: u64::MAX, ts: u64::MAX, text: text.clone() },
            Message::Held { view, counts: vec![u64::MAX; 10] },
            Message::Promise { view, ballot, accepted: Some((ballot, next.clone())), report },
            Message::Decide { next },
            Message::Founded { members: vec![Member { rank: 9, inc: u64::MAX }; 10] },
            Message::Refused { view, promised: ballot },
        ] {
            let length = serde_json::to_string(&message).unwrap().len();
            assert!(length <= message.weight(), "{length} > {}", message.weight());
        }
        assert!(frame(&text).encode().len() < MAX_FRAME_BYTES);
    }
}
