//! The writes that nodes sent each other, as the links between them recognised them: `sent.jsonl` beside the history.
//!
//! ```json
//! {"time":2026118000,"from":"A","to":"B","write":"412","message":"POST /replicate {\"key\":\"k9\",\"value\":412}","answer":{"time":2027003000,"text":"200 {\"ok\":true}"}}
//! {"is_complete":true}
//! ```

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read as _};
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Value;
use super::routed::Routed;
use crate::history::hash::{FastMap, FastSet};

/// The name of the file.
pub const FILE_NAME: &str = "sent.jsonl";
/// The name of the file with the time of every message.
pub const MESSAGES_FILE_NAME: &str = "messages.csv";
/// The most messages recorded with the same write from one node to another: nodes may send their whole state again and
/// again.
pub const MAX_REPEATS: usize = 5;
/// The same for answers that contain it: nodes may ask each other for every read.
pub const MAX_ANSWERS: usize = 20;
/// Minimum number of writes recognised on the way to a node for the statement that another one was not sent there.
/// Otherwise the nodes may send values in a form that is not recognised.
pub const MIN_RECOGNISED: usize = 5;
/// An answer that takes longer may not be recorded, ns.
pub const ANSWERED_WITHIN_NS: u64 = 5_000_000_000;
/// The most bytes read of the file; more than a run writes.
const MAX_BYTES: u64 = 256 << 20;

/// A write in a message from one node to another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentWrite {
    /// When the link received the message, ns since the start of the run.
    pub time: u64,
    /// The sender.
    pub from: Arc<str>,
    /// The receiver.
    pub to: Arc<str>,
    /// The written value, as [`word_of`] returns it.
    pub write: Arc<str>,
    /// The message, shortened.
    pub message: String,
    /// If the message is itself an answer: the request that it answers, shortened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked: Option<String>,
    /// What the receiver answered on the same connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<SentAnswer>,
    /// Whether there is no `answer` because what came back may belong to another message.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unclear: bool,
    /// Whether it is a datagram that a fault has lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lost: bool,
}

impl SentWrite {
    /// Whether `other` is the answer to this message.
    pub fn is_answered_by(&self, other: &SentWrite) -> bool {
        (&self.from, &self.to) == (&other.to, &other.from)
            && self.answer.as_ref().is_some_and(|answer| answer.time == other.time)
    }

    /// Whether the receiver answered with an HTTP status that blames the request, or with `"success": false` as followers
    /// do in Raft, or with `"ok": false`. After an error of its own it may have taken the write.
    pub fn is_refused(&self) -> bool {
        let Some(answer) = &self.answer else { return false };
        let text = answer.text.to_ascii_lowercase();
        let denies = |field: &str| {
            let mut values = text.split(field).skip(1).filter_map(|rest| rest.trim_start().strip_prefix(':'));
            values.any(|value| value.trim_start().starts_with("false"))
        };
        let class = answer.status().map(|status| status / 100);
        class == Some(4)
            || text.contains("not_leader")
            || denies("\"success\"")
            || class != Some(5) && denies("\"ok\"")
    }

    /// [`Self::is_refused`], or that is not known although something came back.
    pub fn may_be_refused(&self) -> bool {
        self.unclear || self.is_refused()
    }

    /// Whether the receiver answered that it does not lead: it was asked as clients ask it, and told nothing.
    pub fn is_misdirected(&self) -> bool {
        let says = |answer: &SentAnswer| {
            let text = answer.text.to_lowercase().replace('_', " ");
            ["not leader", "not the leader", "notleader"].iter().any(|words| text.contains(words))
        };
        self.answer.as_ref().is_some_and(says)
    }

    /// When the receiver answered, ns, if neither with a refusal nor with an error of its own.
    pub fn confirmed_ns(&self) -> Option<u64> {
        let answer = self.answer.as_ref().filter(|_| !self.is_refused())?;
        answer.status().is_none_or(|status| status / 100 != 5).then_some(answer.time)
    }
}

/// The answer to a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentAnswer {
    /// When the link received it, ns since the start of the run.
    pub time: u64,
    /// The answer, shortened.
    pub text: String,
}

impl SentAnswer {
    /// The HTTP status with which it begins.
    fn status(&self) -> Option<u16> {
        let first = self.text.split(' ').next()?;
        first.parse().ok().filter(|_| first.len() == 3 && first.bytes().all(|byte| byte.is_ascii_digit()))
    }
}

/// The last line of the file.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct SentEnd {
    /// Whether everything that passed the links was searched, and nothing was compressed, encrypted or binary.
    pub is_complete: bool,
    /// Whether `messages.csv` has every message.
    #[serde(default)]
    pub is_every_message_listed: bool,
}

/// All writes that nodes sent each other. Copies of a history share them.
#[derive(Clone, Debug, Default)]
pub struct SentWrites {
    /// Whether everything that passed the links was searched, so that a write that is not here was not sent as text.
    pub is_complete: bool,
    /// By write, in order of time.
    by_write: Arc<FastMap<Arc<str>, Vec<SentWrite>>>,
    /// What each link carried, by sender and receiver, in order of time.
    pieces: Arc<FastMap<(String, String), Vec<Piece>>>,
    /// Whether `pieces` has everything that the links carried.
    has_every_piece: bool,
    routed: Option<Routed>,
}

/// When a link took a piece of data, and when it passed it on, ns.
pub type Piece = (u64, Option<u64>);

impl SentWrites {
    /// Collects `sent`, in any order.
    pub fn new(sent: impl IntoIterator<Item = SentWrite>, is_complete: bool) -> Self {
        let mut by_write: FastMap<Arc<str>, Vec<SentWrite>> = FastMap::default();
        let mut names: FastSet<Arc<str>> = FastSet::default();
        for mut one in sent {
            // A long run has many messages, so each name is stored once, and no list has room to spare.
            for name in [&mut one.from, &mut one.to, &mut one.write] {
                match names.get(name) {
                    Some(known) => *name = Arc::clone(known),
                    None => drop(names.insert(Arc::clone(name))),
                }
            }
            let list = by_write.entry(Arc::clone(&one.write)).or_default();
            list.reserve_exact(usize::from(list.len() < 4));
            list.push(one);
        }
        by_write.values_mut().for_each(|list| list.sort_by_key(|sent| sent.time));
        SentWrites { is_complete, by_write: Arc::new(by_write), ..SentWrites::default() }
    }

    /// Adds when nodes sent each other anything: rows of `messages.csv`, `from,to,kind,bytes,sent_ms,received_ms`.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn with_times(mut self, file: impl BufRead) -> io::Result<Self> {
        self.has_every_piece = true;
        let pieces = Arc::make_mut(&mut self.pieces);
        for line in file.lines() {
            let line = line?;
            let mut fields = line.split(',');
            let ns = |field: Option<&str>| Some((field?.parse::<f64>().ok()? * 1e6) as u64);
            if let (Some(from), Some(to)) = (fields.next(), fields.next())
                && let Some(sent_ns) = ns(fields.nth(2))
            {
                let link = (from.to_owned(), to.to_owned());
                pieces.entry(link).or_default().push((sent_ns, ns(fields.next())));
            } else if !line.starts_with("from,to,") {
                self.has_every_piece = false;
            }
        }
        pieces.values_mut().for_each(|pieces| pieces.sort_unstable());
        Ok(self)
    }

    /// What the router counted, if the nodes' messages passed one.
    pub fn routed(&self) -> Option<&Routed> {
        self.routed.as_ref()
    }

    /// Everything that `from` sent `to`, whatever was in it, in order of time; `None` if that is not known.
    pub fn pieces(&self, from: &str, to: &str) -> Option<&[Piece]> {
        let pieces = self.pieces.get(&(from.to_owned(), to.to_owned()));
        self.has_every_piece.then(|| pieces.map_or(&[][..], Vec::as_slice))
    }

    /// When the link passed on a message, ns, if that is known: during a partition or on a slow link long after it was sent.
    pub fn arrival(&self, sent: &SentWrite) -> Option<u64> {
        self.piece_of(sent)?.1
    }

    /// Whether the link is known never to have passed on a message, for example because it was cut until its receiver ended.
    pub fn never_arrived(&self, sent: &SentWrite) -> bool {
        self.piece_of(sent).is_some_and(|(_, passed_ns)| passed_ns.is_none()) && sent.answer.is_none()
    }

    fn piece_of(&self, sent: &SentWrite) -> Option<Piece> {
        /// The two files take the time one after the other.
        const APART_NS: u64 = 100_000;
        let pieces = self.pieces.get(&(sent.from.to_string(), sent.to.to_string()))?;
        let next = pieces.partition_point(|(sent_ns, _)| sent_ns + 1_000 < sent.time);
        pieces.get(next).copied().filter(|(sent_ns, _)| sent_ns.abs_diff(sent.time) < APART_NS)
    }

    /// [`Self::arrival`], or when it was sent if that is not known: it cannot have come before this time, ns.
    pub fn earliest_arrival(&self, sent: &SentWrite) -> u64 {
        self.arrival(sent).unwrap_or(sent.time)
    }

    /// Whether `node` sent no other node anything in an interval, ns, though it does at other times.
    pub fn was_silent(&self, node: &str, from_ns: u64, to_ns: u64) -> bool {
        let links = || self.pieces.iter().filter(|((from, _), _)| from == node).map(|(_, pieces)| pieces);
        let is_silent = |pieces: &Vec<Piece>| {
            let first = pieces.partition_point(|(sent_ns, _)| *sent_ns < from_ns);
            pieces.get(first).is_none_or(|(sent_ns, _)| *sent_ns > to_ns)
        };
        links().map(Vec::len).sum::<usize>() >= MIN_RECOGNISED && links().all(is_silent)
    }

    /// How many messages of any kind were sent to `node`, if that is known.
    pub fn messages_to(&self, node: &str) -> Option<usize> {
        let to_node = self.pieces.iter().filter(|((_, to), _)| to == node).map(|(_, pieces)| pieces.len());
        (!self.pieces.is_empty()).then(|| to_node.sum())
    }

    /// Adds what was sent since.
    #[must_use]
    pub fn and(self, since: Vec<SentWrite>, is_complete: bool) -> Self {
        Self::new(Arc::unwrap_or_clone(self.by_write).into_values().flatten().chain(since), is_complete)
    }

    /// Reads the file beside a run's `history.jsonl`; `None` if there is none.
    pub fn beside(history: &Path) -> Option<Self> {
        if history.file_name()? != "history.jsonl" {
            return None;
        }
        let open = |name: &str| {
            let file = File::open(history.with_file_name(name)).ok()?;
            file.metadata().ok()?.is_file().then(|| BufReader::new(file.take(MAX_BYTES)))
        };
        let (sent, end) = Self::read_to_end(open(FILE_NAME)?).ok()?;
        match open(MESSAGES_FILE_NAME).filter(|_| end.is_some_and(|end| end.is_every_message_listed)) {
            Some(messages) => sent.with_times(messages).ok(),
            None => Some(sent),
        }
    }

    /// Reads the file's content. Lines that are not understood make it incomplete.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn read(file: impl BufRead) -> io::Result<Self> {
        Self::read_to_end(file).map(|(sent, _)| sent)
    }

    fn read_to_end(mut file: impl BufRead) -> io::Result<(Self, Option<SentEnd>)> {
        let (mut sent, mut end, mut is_readable) = (Vec::new(), None, true);
        let (mut line, mut routed) = (Vec::new(), None);
        while file.read_until(b'\n', &mut line)? > 0 {
            if let Ok(one) = serde_json::from_slice(&line) {
                sent.push(one);
            } else if let Ok(last) = serde_json::from_slice::<SentEnd>(&line) {
                end = Some(last);
            } else if let Ok(counts) = serde_json::from_slice(&line) {
                routed = Some(counts);
            } else {
                is_readable = false;
            }
            line.clear();
        }
        let is_complete = is_readable && end.is_some_and(|end: SentEnd| end.is_complete);
        Ok((Self { routed, ..Self::new(sent, is_complete) }, end))
    }

    /// When and how `value` was sent, in order of time.
    pub fn of(&self, value: &Value) -> &[SentWrite] {
        self.by_write.get(word_of(value.plain().as_bytes())).map_or(&[], Vec::as_slice)
    }

    /// All messages, in no particular order.
    pub fn all(&self) -> impl Iterator<Item = &SentWrite> {
        self.by_write.values().flatten()
    }

    /// The messages with `value` that `node` sent, in order of time.
    pub fn sent_by<'s, 'n>(
        &'s self,
        value: &Value,
        node: &'n str,
    ) -> impl DoubleEndedIterator<Item = &'s SentWrite> + use<'s, 'n> {
        self.of(value).iter().filter(move |sent| &*sent.from == node)
    }

    /// The first of [`Self::sent_by`].
    pub fn first_from(&self, value: &Value, node: &str) -> Option<&SentWrite> {
        self.sent_by(value, node).next()
    }

    /// Whether `sent` is the answer to a message with the same write, which it only repeats.
    pub fn is_echo(&self, sent: &SentWrite) -> bool {
        self.by_write.get(&sent.write).is_some_and(|all| all.iter().any(|asked| asked.is_answered_by(sent)))
    }

    /// The messages that may have brought `value` to `node`, in order of time. A node to which `node` had sent it itself
    /// may only have named it in an answer.
    pub fn brought(&self, value: &Value, node: &str) -> Vec<&SentWrite> {
        let all = self.of(value);
        let is_known = |sent: &SentWrite| {
            let mut before = all.iter().take_while(|before| before.time < sent.time);
            before.any(|before| (&before.from, &before.to) == (&sent.to, &sent.from) && !before.lost)
        };
        all.iter().filter(|sent| &*sent.to == node && !sent.is_misdirected() && !is_known(sent)).collect()
    }

    /// The first message with `value` that `node` sent, after `since_ns`, to a node that had not sent it there.
    pub fn passed_on(&self, value: &Value, node: &str, since_ns: u64) -> Option<&SentWrite> {
        let all = self.of(value);
        let answers = |sent: &SentWrite| {
            all.iter().any(|other| other.from == sent.to && &*other.to == node && other.time < sent.time)
        };
        all.iter().find(|sent| &*sent.from == node && sent.time > since_ns && !answers(sent))
    }

    /// The number of different writes with a message that fits.
    pub fn count(&self, fits: impl Fn(&SentWrite) -> bool) -> usize {
        self.by_write.values().filter(|list| list.iter().any(&fits)).count()
    }

    /// Whether no write was recognised in any message.
    pub fn is_empty(&self) -> bool {
        self.by_write.is_empty()
    }
}

/// Whether words can have this byte: letters, digits, `_` and `-`.
#[inline]
pub fn is_in_word(byte: &u8) -> bool {
    // A table, as all that nodes send each other passes here.
    static IN_WORD: [bool; 256] = {
        let (mut table, mut byte) = ([false; 256], 0);
        while byte < 128_u8 {
            table[byte as usize] = byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
            byte += 1;
        }
        table
    };
    IN_WORD[usize::from(*byte)]
}

/// The words of a text, each with its position in bytes.
pub fn words(text: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let start = end + text[end..].iter().position(is_in_word)?;
        end = text[start..]
            .iter()
            .position(|byte| !is_in_word(byte))
            .map_or(text.len(), |length| start + length);
        Some((start, &text[start..end]))
    })
}

/// The word by which a written value is recognised in a text: its first, which is unique in a run.
pub fn word_of(value: &[u8]) -> &str {
    words(value).next().and_then(|(_, word)| std::str::from_utf8(word).ok()).unwrap_or_default()
}
