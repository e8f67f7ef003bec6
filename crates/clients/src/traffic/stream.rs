//! One direction of a connection: finds writes wherever the data is split.

use std::sync::Arc;

use super::excerpt;
use super::framing::Framing;
use crate::load::{BinaryWrite, WrittenValues};
use histories::history::hash::FastMap;

/// How much data is kept to be searched together with the next, bytes.
const OVERLAP: usize = 512;
/// The same for HTTP: headers may lie between a key in the path and its value in the body.
const HTTP_OVERLAP: usize = 4 << 10;

#[derive(Default)]
pub(super) struct Stream {
    pub framing: Framing,
    /// The end of the data.
    tail: Vec<u8>,
    /// The position of `tail` in the stream.
    start: usize,
    /// The positions of the writes found in the data of which `tail` is the end, in ascending order.
    found: Vec<usize>,
}

pub(super) struct FoundWrite {
    pub hash: u64,
    pub word: Arc<str>,
    /// Where it is in the stream.
    pub at: usize,
    /// The message, shortened.
    pub message: String,
    /// If the message is an answer: the request, shortened.
    pub asked: Option<String>,
    /// Whether it is a number in binary data.
    pub is_binary: bool,
}

impl Stream {
    /// Forgets the data, so that a write that is sent again is found again.
    pub fn forget(&mut self) {
        self.start += self.tail.len();
        self.tail = Vec::new();
        self.found = Vec::new();
        self.framing.forget_message();
    }

    /// The HTTP request that was sent last, if all of it is there.
    pub fn request(&self) -> Option<&[u8]> {
        excerpt::begins_request(&self.tail).then_some(&self.tail)
    }

    /// The writes in a piece of data, which `framing` has read, including those that it completes. `question`: the request
    /// that it answers.
    pub fn find(
        &mut self,
        bytes: &[u8],
        question: Option<&[u8]>,
        written: &WrittenValues,
    ) -> Vec<FoundWrite> {
        if excerpt::begins_http(bytes) {
            self.start += self.tail.len();
            self.tail.clear();
        }
        self.tail.extend_from_slice(bytes);
        let (tail, start, before) = (&self.tail, self.start, &self.found);
        let is_http = excerpt::begins_http(tail);
        let question = question.filter(|_| is_http && !excerpt::begins_request(tail));
        let found = written.find_in(tail, question.unwrap_or_default());
        // A message may name a write several times, for example as its id and as its text. Without HTTP it is one line.
        let mut last: FastMap<u64, usize> = FastMap::default();
        let new = found.iter().filter(|(hash, word)| {
            let is_new = before.binary_search(&(start + word.start)).is_err();
            let is_noted = (is_new || is_http) && found.len() > 1;
            let named = if is_noted { last.insert(*hash, word.end) } else { None };
            is_new && named.is_none_or(|end| !is_http && tail[end..word.start].contains(&b'\n'))
        });
        // One message may have thousands of writes.
        let mut message = (0..0, excerpt::Messages::new(&[]));
        let new = new.map(|(hash, word)| {
            if !message.0.contains(&word.start) {
                let (begins, ends) = self.framing.bounds(start + word.start);
                let part = begins.saturating_sub(start)..tail.len().min(ends - start);
                message = (part.clone(), excerpt::Messages::new(&tail[part]));
            }
            FoundWrite {
                hash: *hash,
                word: String::from_utf8_lossy(&tail[word.clone()]).into(),
                at: start + word.start,
                message: message.1.with(word.start - message.0.start),
                asked: question.map(excerpt::whole),
                is_binary: false,
            }
        });
        let mut new: Vec<FoundWrite> = new.collect();
        let binary = written.find_in_binary(tail);
        let is_new = |write: &&BinaryWrite| before.binary_search(&(start + write.at)).is_err();
        new.extend(binary.iter().filter(is_new).map(|write| FoundWrite {
            hash: write.hash,
            word: write.value.to_string().into(),
            at: start + write.at,
            message: format!(
                "binary data with {} and {}",
                String::from_utf8_lossy(&tail[write.key.clone()]),
                write.value
            ),
            asked: question.map(excerpt::whole),
            is_binary: true,
        }));
        let places = found.iter().map(|(_, word)| word.start).chain(binary.iter().map(|write| write.at));
        self.found.clear();
        self.found.extend(places.map(|at| start + at));
        self.found.sort_unstable();
        let overlap = if is_http { HTTP_OVERLAP } else { OVERLAP };
        let excess = self.tail.len().saturating_sub(overlap);
        self.tail.drain(..excess);
        self.start += excess;
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use histories::history::Value;

    #[test]
    fn a_write_is_found_once_wherever_its_message_is_split() {
        let written = WrittenValues::default();
        written.note(Some("k17"), &Value::int(4321));
        let message = b"POST /replicate HTTP/1.1\r\n\r\n{\"key\":\"k17\",\"value\":4321,\"ts\":5}";
        for split in 0..message.len() {
            let mut stream = Stream::default();
            let pieces = [&message[..split], &message[split..], b" and more"];
            let found = pieces.iter().flat_map(|bytes| stream.find(bytes, None, &written));
            let words: Vec<String> = found.map(|found| found.word.to_string()).collect();
            assert_eq!(words, ["4321"], "split at {split}");
        }
    }

    #[test]
    fn a_binary_write_is_found_once_wherever_its_message_is_split() {
        let written = WrittenValues::default();
        written.note(Some("k17"), &Value::int(100_412));
        for message in [&b"\0\0\0\x0b\x0a\x03k17\x10\xbc\x90\x06\x18\x09"[..], b"\x3c\x88\x01\0\0\0\0\0k17\0"]
        {
            for split in 0..message.len() {
                let mut stream = Stream::default();
                let pieces = [&message[..split], &message[split..], b"\0\x01"];
                let found = pieces.iter().flat_map(|bytes| stream.find(bytes, None, &written));
                let messages: Vec<String> = found.map(|found| found.message).collect();
                assert_eq!(messages, ["binary data with k17 and 100412"], "split at {split}");
            }
        }
    }

    #[test]
    fn a_write_that_a_message_names_twice_is_found_once() {
        let written = WrittenValues::default();
        written.note(None, &Value::Text("m12".into()));
        let count = |bytes: &[u8]| Stream::default().find(bytes, None, &written).len();
        assert_eq!(count(b"{\"id\":\"m12\",\"text\":\"m12\"}\n"), 1);
        assert_eq!(count(b"POST /m12 HTTP/1.1\r\n\r\n{\"id\":\"m12\",\n\"text\":\"m12\"}"), 1);
        assert_eq!(count(b"APPEND m12 m12\nAPPEND m12\n"), 2, "two messages in one piece");
        let mut stream = Stream::default();
        let pieces = [&b"POST /m12 HTTP/1.1\r\n\r\n"[..], b"{\"text\":\"m12\"}"];
        let found = pieces.map(|bytes| stream.find(bytes, None, &written).len());
        assert_eq!(found, [1, 0], "a request in two pieces");
    }

    #[test]
    fn a_message_with_the_whole_state_is_searched_once() {
        // Searched once for each write, this takes minutes.
        const KEYS: i64 = 20_000;
        let written = WrittenValues::default();
        let entry = |key: i64| format!("\"k{key}\":{{\"value\":{},\"ts\":7}}", 900_000 + key);
        (0..KEYS).for_each(|key| written.note(Some(&format!("k{key}")), &Value::int(900_000 + key)));
        let state = (0..KEYS).map(entry).collect::<Vec<_>>().join(",");
        let message = format!("POST /sync HTTP/1.1\r\n\r\n{{{state}}}");
        let found = Stream::default().find(message.as_bytes(), None, &written);
        assert_eq!(found.len(), 20_000);
        assert!(
            found
                .iter()
                .all(|found| found.message.starts_with("POST /sync …{")
                    && found.message.contains(&*found.word))
        );
    }

    #[test]
    fn a_write_that_is_sent_again_is_found_again() {
        let written = WrittenValues::default();
        written.note(None, &Value::Text("m12".into()));
        let mut stream = Stream::default();
        for _ in 0..3 {
            assert_eq!(stream.find(b"APPEND m12\n", None, &written).len(), 1);
        }
    }

    #[test]
    fn the_value_that_answers_a_question_needs_no_key() {
        let written = WrittenValues::default();
        written.note(Some("k17"), &Value::int(4321));
        let found = |question: &[u8]| {
            let mut asked = Stream::default();
            asked.find(question, None, &written);
            let mut answers = Stream::default();
            let parts = [&b"HTTP/1.1 200 OK\r\n\r\n"[..], b"{\"value\":4321}"];
            let found = parts.map(|part| answers.find(part, asked.request(), &written));
            let found = found.into_iter().flatten().map(|found| (found.message, found.asked));
            found.collect::<Vec<_>>()
        };
        let asked = "POST /get {\"key\":\"k17\"}".to_owned();
        assert_eq!(
            found(b"POST /get HTTP/1.1\r\nHost: x\r\n\r\n{\"key\":\"k17\"}"),
            [("200 {\"value\":4321}".to_owned(), Some(asked))]
        );
        assert_eq!(found(b"GET /port HTTP/1.1\r\n\r\n"), [], "it may be any number");
    }
}
