//! A connection between two nodes: the writes sent over it, and the matching of responses to requests.
//!
//! A mismatched response would yield a false cause. So only the opener's messages are matched, and only if unambiguous:
//! in HTTP by order; in other protocols by id, or if only one request was outstanding. If the peer also sends unsolicited
//! messages, no match is certain. That is detected only later, so matches are kept until the connection is no longer used.

use std::cell::OnceCell;
use std::collections::HashSet;
use std::time::Instant;

use super::excerpt;
use super::framing::Event;
use super::stream::{FoundWrite, Stream};
use crate::load::WrittenValues;
use histories::history::sent::{SentAnswer, SentWrite};

/// Maximum writes kept per connection. By then, unsolicited messages of the peer would have been detected.
const MAX_KEPT: usize = 1000;

pub(super) struct Exchange {
    /// Data sent by the opener.
    asked: Stream,
    /// Data sent by the peer.
    back: Stream,
    /// Writes whose answer may still come, with the number of their message.
    open: Vec<(usize, SentWrite)>,
    /// The ids of messages that were not answered, with their numbers. Not for HTTP.
    ids: Vec<(usize, String)>,
    /// The response being received.
    answer: Option<PeerAnswer>,
    /// When data last came back, ns since the start of the run.
    back_ns: u64,
    /// Whether an HTTP request was sent before the last one was answered: an answer with a value may be to any of them.
    pub is_pipelined: bool,
    /// Whether it is not known which message an answer belongs to.
    is_unclear: bool,
    /// When data was last sent in either direction.
    pub last_at: Instant,
}

struct PeerAnswer {
    began_ns: u64,
    /// Its number, which is that of the request in HTTP.
    number: usize,
    /// Whether only one message was open, and complete.
    is_only: bool,
}

impl Exchange {
    /// `is_unclear`: whether messages may be open that were not seen.
    pub fn new(at: Instant, is_unclear: bool) -> Self {
        Exchange {
            asked: Stream::default(),
            back: Stream::default(),
            open: Vec::new(),
            ids: Vec::new(),
            answer: None,
            back_ns: 0,
            is_pipelined: false,
            is_unclear,
            last_at: at,
        }
    }

    /// Reads data sent by the opener. Returns the writes in it.
    pub fn ask(&mut self, bytes: &[u8], written: &WrittenValues) -> Vec<FoundWrite> {
        // An unterminated response line ends at the next request.
        if !self.is_http() && self.back.framing.end_line() {
            self.settle();
        }
        let mut rest = bytes;
        while let Some(event) = self.asked.framing.next(&mut rest) {
            let (number, is_http) = (self.asked.framing.count, self.asked.framing.is_http);
            if event == Event::Begins {
                self.is_pipelined |= is_http && number > self.back.framing.count + 1;
            } else if !is_http && let Some(id) = id_of(&self.asked.framing.message) {
                self.ids.push((number, id));
                self.ids.drain(..self.ids.len().saturating_sub(MAX_KEPT));
            }
        }
        self.is_unclear |= self.asked.framing.is_lost();
        self.asked.find(bytes, None, written)
    }

    /// Reads what came back at `time_ns`. Returns the writes in it.
    pub fn answer(&mut self, bytes: &[u8], time_ns: u64, written: &WrittenValues) -> Vec<FoundWrite> {
        self.back_ns = time_ns;
        let mut rest = bytes;
        while let Some(event) = self.back.framing.next(&mut rest) {
            match event {
                Event::Begins => self.begin_answer(time_ns),
                Event::Ends => self.settle(),
            }
        }
        self.is_unclear |= self.back.framing.is_lost();
        let mut found = self.back.find(bytes, self.asked.request(), written);
        if self.is_unclear || self.is_pipelined {
            found.iter_mut().for_each(|found| found.asked = None);
        }
        let is_http = self.is_http() || self.back.framing.is_http;
        if !is_http && !self.is_unclear && !found.is_empty() {
            let known: HashSet<&str> = self.open.iter().map(|(_, sent)| &*sent.write).collect();
            self.is_unclear = !found.iter().all(|found| known.contains(&*found.word));
        }
        found
    }

    /// Adds a write that [`Self::ask`] has found.
    pub fn add(&mut self, found: &FoundWrite, mut sent: SentWrite) {
        let number = self.asked.framing.number_at(found.at);
        // A response that began earlier cannot match it.
        sent.unclear = number <= self.back.framing.count;
        // Binary message boundaries are unknown.
        self.is_unclear |= found.is_binary && !self.is_http();
        self.open.push((number, sent));
    }

    /// Moves the writes that need not be kept any longer to `done`. `is_answer`: whether data came back.
    pub fn take_done(&mut self, is_answer: bool, done: &mut Vec<SentWrite>) {
        let (is_http, last) = (self.is_http(), self.asked.framing.count);
        let may_be_done = if is_http { is_answer } else { self.open.len() > MAX_KEPT };
        if !may_be_done {
            return;
        }
        let is_done = |(number, sent): &mut (usize, SentWrite)| match is_http {
            true => sent.answer.is_some() || sent.unclear,
            false => *number < last,
        };
        let mut open = std::mem::take(&mut self.open);
        done.extend(open.extract_if(.., is_done).map(|(_, sent)| self.ended(sent)));
        self.open = open;
    }

    /// Removes and returns [`Self::all`], and discards the message data.
    pub fn end(&mut self) -> Vec<SentWrite> {
        let all = self.all();
        self.open = Vec::new();
        self.ids = Vec::new();
        self.asked.forget();
        self.back.forget();
        all
    }

    /// All writes, with what was answered so far.
    pub fn all(&self) -> Vec<SentWrite> {
        let mut open = self.open.clone();
        self.add_answer(&mut open);
        open.into_iter().map(|(_, sent)| self.ended(sent)).collect()
    }

    /// Whether every request was answered, so that later data can be parsed without the earlier state.
    pub fn is_at_rest(&self) -> bool {
        let (asked, back) = (&self.asked.framing, &self.back.framing);
        !self.is_unclear && asked.count == back.count && asked.is_between() && back.is_over()
    }

    /// Whether the answer to a write may still be recorded.
    pub fn awaits_answer(&self) -> bool {
        self.open.iter().any(|(_, sent)| sent.answer.is_none() && !sent.unclear)
    }

    /// Whether answers come in the order of the requests.
    pub fn is_http(&self) -> bool {
        self.asked.framing.is_http
    }

    /// Completes what is known of a write.
    fn ended(&self, mut sent: SentWrite) -> SentWrite {
        if self.is_unclear {
            sent.answer = None;
        }
        let may_be_answered = sent.answer.is_none() && self.back_ns > sent.time;
        sent.unclear |= may_be_answered && (self.is_unclear || !self.is_http());
        sent
    }

    fn begin_answer(&mut self, began_ns: u64) {
        if !self.is_http() {
            // An unterminated request line ends here: there is no other delimiter.
            self.asked.framing.end_line();
        }
        let (number, asked) = (self.back.framing.count, &self.asked.framing);
        let is_only = number == asked.count && asked.is_between();
        self.answer = (number <= asked.count).then_some(PeerAnswer { began_ns, number, is_only });
        if self.answer.is_none() {
            // It is a greeting, or the answer to a request that was not seen.
            let is_early = asked.count == 0 || self.is_http();
            self.is_unclear |= !is_early;
            self.back.framing.forget_last();
        }
    }

    /// The last answer is complete.
    fn settle(&mut self) {
        self.is_unclear |= self.is_http() && !self.back.framing.is_http;
        let mut open = std::mem::take(&mut self.open);
        if let Some(number) = self.add_answer(&mut open) {
            self.ids.retain(|(of, _)| *of != number);
        }
        self.open = open;
        self.answer = None;
    }

    /// Adds the last answer to the writes in the message that it belongs to. Returns the number of that message.
    fn add_answer(&self, open: &mut [(usize, SentWrite)]) -> Option<usize> {
        let message = &self.back.framing.message;
        // Of HTTP the first line is needed.
        let answer = self.answer.as_ref().filter(|_| !self.is_http() || message.contains(&b'\n'))?;
        let number = if self.is_http() { Some(answer.number) } else { self.answered_by(message, answer) };
        // Most messages have no write.
        let text = OnceCell::new();
        for (of, sent) in open.iter_mut().filter(|(_, sent)| sent.answer.is_none()) {
            if number == Some(*of) && !sent.unclear {
                sent.answer = Some(SentAnswer {
                    time: answer.began_ns,
                    text: text.get_or_init(|| excerpt::answer(message)).clone(),
                });
            }
            sent.unclear |= number.is_none();
        }
        number
    }

    /// The number of the message that an answer belongs to.
    fn answered_by(&self, message: &[u8], answer: &PeerAnswer) -> Option<usize> {
        let id = id_of(message);
        let mut same = self.ids.iter().filter(|(_, known)| Some(known) == id.as_ref());
        match (same.next(), same.next()) {
            (Some((number, _)), None) => Some(*number),
            _ => answer.is_only.then_some(self.asked.framing.count),
        }
    }
}

/// The id that matches a JSON response to its request.
fn id_of(message: &[u8]) -> Option<String> {
    const NAMES: [&str; 8] =
        ["inreplyto", "replyto", "correlationid", "requestid", "reqid", "messageid", "msgid", "id"];
    let start = message.iter().position(|byte| *byte == b'{')?;
    let object: serde_json::Map<String, serde_json::Value> =
        serde_json::from_slice(&message[start..]).ok()?;
    let plain = |name: &str| name.replace(['_', '-'], "").to_ascii_lowercase();
    let named = |wanted: &&str| object.iter().find(|(name, _)| plain(name) == **wanted);
    let (_, id) = NAMES.iter().find_map(named)?;
    (id.is_string() || id.is_number()).then(|| id.to_string())
}
