//! Where the messages of one direction of a connection begin and end: HTTP, lines of text, and JSON objects.

use std::collections::VecDeque;

use super::excerpt;

/// The longest head of an HTTP message, bytes.
const MAX_HEAD: usize = 64 << 10;
/// How much is kept of a message besides its head, bytes.
const MAX_KEPT: usize = 4 << 10;
/// How many beginnings are kept.
const MAX_STARTS: usize = 1 << 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Begins,
    Ends,
}

#[derive(Default)]
pub(super) struct Framing {
    state: FrameState,
    /// The number of messages that have begun.
    pub count: usize,
    pub is_http: bool,
    /// The last message, as far as it is kept.
    pub message: Vec<u8>,
    /// Length of all data, bytes.
    length: usize,
    /// Where the last messages began.
    starts: VecDeque<usize>,
}

#[derive(Default)]
enum FrameState {
    #[default]
    Between,
    /// A line that may be the first of an HTTP message, or what comes before a JSON object, for example its length.
    Line,
    HttpHead,
    /// The bytes that are left of a body.
    Body(usize),
    /// The line with the length of a chunk: the number so far, and whether it is complete.
    ChunkLength(usize, bool),
    /// The bytes that are left of a chunk.
    Chunk(usize),
    /// After the last chunk: the length of the line so far.
    Trailer(usize),
    Object {
        depth: usize,
        in_string: bool,
        is_escaped: bool,
    },
    /// A body that ends with the connection.
    Rest,
    /// Parsing failed: later message boundaries are unknown.
    Lost,
}

impl Framing {
    /// Reads until a message begins or ends, and removes from `bytes` what was read.
    pub fn next(&mut self, bytes: &mut &[u8]) -> Option<Event> {
        while !bytes.is_empty() {
            // Up to the next byte that may change the state.
            let through = |at: Option<usize>| at.map_or(bytes.len(), |at| at + 1);
            let count = match &self.state {
                FrameState::Line => through(memchr::memchr2(b'\n', b'{', bytes)),
                FrameState::HttpHead => through(memchr::memchr(b'\n', bytes)),
                FrameState::Body(left) | FrameState::Chunk(left) => bytes.len().min(*left),
                FrameState::Rest | FrameState::Lost => bytes.len(),
                _ => 1,
            };
            let (part, rest) = bytes.split_at(count);
            *bytes = rest;
            let begins = self.is_between() && !part[0].is_ascii_whitespace();
            if begins {
                self.count += 1;
                self.starts.push_back(self.length);
                self.message.clear();
                if self.starts.len() > MAX_STARTS {
                    self.starts.pop_front();
                }
            }
            self.length += count;
            let room = match self.state {
                FrameState::Line | FrameState::HttpHead => MAX_HEAD,
                _ => MAX_KEPT,
            };
            self.message.extend_from_slice(&part[..count.min(room.saturating_sub(self.message.len()))]);
            let ends = self.advance(part[count - 1], count);
            if begins || ends {
                return Some(if begins { Event::Begins } else { Event::Ends });
            }
        }
        None
    }

    /// Whether no message has begun that has not ended.
    pub fn is_between(&self) -> bool {
        matches!(self.state, FrameState::Between)
    }

    /// Whether the last message has ended, or ends with the connection.
    pub fn is_over(&self) -> bool {
        matches!(self.state, FrameState::Between | FrameState::Rest)
    }

    /// Whether more of the last message is known to follow. A line need not be ended.
    pub fn is_unfinished(&self) -> bool {
        !matches!(self.state, FrameState::Between | FrameState::Line | FrameState::Lost)
    }

    pub fn is_in_body(&self) -> bool {
        use FrameState::{Body, Chunk, ChunkLength, Rest};
        matches!(self.state, Body(_) | ChunkLength(..) | Chunk(_) | Rest)
    }

    /// Forgets the last message, unless it is needed to read on.
    pub fn forget_message(&mut self) {
        if !matches!(self.state, FrameState::Line | FrameState::HttpHead) {
            self.message = Vec::new();
        }
    }

    /// Whether it is not known where messages begin.
    pub fn is_lost(&self) -> bool {
        matches!(self.state, FrameState::Lost)
    }

    /// Ends an unterminated line. Returns whether there was one.
    pub fn end_line(&mut self) -> bool {
        let is_line = matches!(self.state, FrameState::Line);
        if is_line {
            self.state = FrameState::Between;
        }
        is_line
    }

    /// The number of the message with the byte at `at`.
    pub fn number_at(&self, at: usize) -> usize {
        self.count - (self.starts.len() - self.starts.partition_point(|start| *start <= at))
    }

    /// Where the message with the byte at `at` begins, and where the next one does.
    pub fn bounds(&self, at: usize) -> (usize, usize) {
        let next = self.starts.partition_point(|start| *start <= at);
        let start = next.checked_sub(1).map_or(0, |last| self.starts[last]);
        (start, self.starts.get(next).copied().unwrap_or(usize::MAX))
    }

    /// Stops counting the last message.
    pub fn forget_last(&mut self) {
        self.count -= 1;
        self.starts.pop_back();
    }

    /// Returns whether the message ends. `count`: the length of the data that ends with `byte`.
    fn advance(&mut self, byte: u8, count: usize) -> bool {
        let next = match &mut self.state {
            FrameState::Between => match byte {
                b'{' => FrameState::Object { depth: 1, in_string: false, is_escaped: false },
                _ if byte.is_ascii_whitespace() => return false,
                _ => FrameState::Line,
            },
            FrameState::Line => return self.line(byte),
            FrameState::HttpHead => return self.http_head(),
            FrameState::Body(left) if *left > count => FrameState::Body(*left - count),
            FrameState::Body(_) => FrameState::Between,
            FrameState::ChunkLength(length, is_complete) => match (byte, char::from(byte).to_digit(16)) {
                (b'\n', _) if *length == 0 => FrameState::Trailer(0),
                // Includes the CRLF after the chunk.
                (b'\n', _) => FrameState::Chunk(length.saturating_add(2)),
                (_, Some(digit)) if !*is_complete => {
                    FrameState::ChunkLength(length.saturating_mul(16).saturating_add(digit as usize), false)
                }
                _ => FrameState::ChunkLength(*length, true),
            },
            FrameState::Chunk(left) if *left > count => FrameState::Chunk(*left - count),
            FrameState::Chunk(_) => FrameState::ChunkLength(0, false),
            FrameState::Trailer(0) if byte == b'\n' => FrameState::Between,
            FrameState::Trailer(length) => FrameState::Trailer(match byte {
                b'\n' => 0,
                b'\r' => *length,
                _ => *length + 1,
            }),
            FrameState::Object { depth, in_string, is_escaped } => {
                match byte {
                    _ if *is_escaped => *is_escaped = false,
                    b'\\' if *in_string => *is_escaped = true,
                    b'"' => *in_string = !*in_string,
                    b'{' if !*in_string => *depth += 1,
                    b'}' if !*in_string => *depth -= 1,
                    _ => {}
                }
                if *depth > 0 {
                    return false;
                }
                FrameState::Between
            }
            FrameState::Rest | FrameState::Lost => return false,
        };
        self.state = next;
        self.is_between()
    }

    fn line(&mut self, byte: u8) -> bool {
        let is_control = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
        let line = &self.message;
        if byte == b'\n' {
            let is_http = line.starts_with(b"HTTP/1.") || excerpt::find(line, b" HTTP/1.").is_some();
            self.state = match is_http {
                true => FrameState::HttpHead,
                false if self.is_http => FrameState::Lost,
                false => FrameState::Between,
            };
            self.is_http |= is_http;
        } else if byte == b'{' && (!line.iter().any(u8::is_ascii_alphabetic) || line.iter().any(is_control)) {
            self.state = FrameState::Object { depth: 1, in_string: false, is_escaped: false };
        }
        self.is_between()
    }

    fn http_head(&mut self) -> bool {
        if self.message.len() >= MAX_HEAD {
            self.state = FrameState::Lost;
        }
        if !self.message.ends_with(b"\n\r\n") && !self.message.ends_with(b"\n\n") {
            return false;
        }
        let head = &self.message;
        let header = |wanted: &str| {
            memchr::memchr_iter(b'\n', head).find_map(|end| {
                let (name, rest) = head[end + 1..].split_at_checked(wanted.len())?;
                let rest = rest
                    .trim_ascii_start()
                    .strip_prefix(b":")
                    .filter(|_| name.eq_ignore_ascii_case(wanted.as_bytes()))?;
                Some(String::from_utf8_lossy(rest[..memchr::memchr(b'\n', rest)?].trim_ascii()))
            })
        };
        let status = head.strip_prefix(b"HTTP/1.").map(|rest| {
            let status = rest.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()).nth(1)?;
            str::from_utf8(status).ok()?.parse::<u16>().ok()
        });
        let is_chunked =
            header("transfer-encoding").is_some_and(|how| how.to_ascii_lowercase().contains("chunked"));
        self.state = match (status, header("content-length").map(|length| length.parse())) {
            (Some(None | Some(101)), _) | (_, Some(Err(_))) => FrameState::Lost,
            (Some(Some(100..=199)), _) => {
                // The final response follows.
                self.forget_last();
                self.state = FrameState::Between;
                return false;
            }
            (Some(Some(204 | 304)), _) => FrameState::Between,
            _ if is_chunked => FrameState::ChunkLength(0, false),
            (_, Some(Ok(0))) | (None, None) => FrameState::Between,
            (_, Some(Ok(length))) => FrameState::Body(length),
            (Some(_), None) => FrameState::Rest,
        };
        self.is_between()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The messages in `bytes`, which come in pieces of `size`.
    fn messages(bytes: &[u8], size: usize) -> Vec<String> {
        let (mut framing, mut all) = (Framing::default(), Vec::new());
        for mut piece in bytes.chunks(size) {
            while let Some(event) = framing.next(&mut piece) {
                if event == Event::Ends {
                    all.push(String::from_utf8_lossy(&framing.message).trim_end().to_owned());
                }
            }
        }
        assert!(framing.is_between());
        all
    }

    #[test]
    fn messages_are_told_apart_wherever_they_are_split() {
        let http = [
            "POST /a HTTP/1.1\r\nContent-Length: 19\r\n\r\n{\"a\":\"\\nHTTP/1.1 \"}",
            "GET /b HTTP/1.1\r\nHost: x",
            "POST /c HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n2;x\r\nab\r\n1A\r\nabcdefghijklmnopqrstuvwxyz\r\n0\r\nX: y",
            "HTTP/1.1 200 OK\r\ncontent-length:3\r\n\r\nabc",
            "HTTP/1.1 204 No Content",
        ];
        let json = ["{\"a\":\"}\\\"{\",\n\"b\":{}}", "{}"];
        let lines = ["SET k {1}", "GET k HTTP", "PUT k 1"];
        let all = |messages: &[&str], end: &str| {
            let text: String = messages.iter().map(|message| format!("{message}{end}")).collect();
            for size in 1..text.len() {
                assert_eq!(self::messages(text.as_bytes(), size), messages, "in pieces of {size}");
            }
        };
        all(&[http[1], http[4]], "\r\n\r\n");
        all(&[http[1], http[2]], "\r\n\r\n");
        let bodies = [http[0], http[3], http[0]].concat();
        for size in 1..bodies.len() {
            assert_eq!(messages(bodies.as_bytes(), size), [http[0], http[3], http[0]], "{size}");
        }
        all(&json, "");
        all(&json, "\r\n");
        all(&lines, "\n");
        assert_eq!(messages(b"\0\0\0\x02{}\0\0\0\x07{\"a\":1}", 3).len(), 2, "with their length");
    }

    #[test]
    fn what_is_not_the_answer_yet_does_not_count() {
        let mut framing = Framing::default();
        let mut bytes = &b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n\r\n and so on"[..];
        while framing.next(&mut bytes).is_some() {}
        assert_eq!((framing.count, framing.is_between()), (1, false));
        let mut upgraded = &b"HTTP/1.1 101 Switching Protocols\r\n\r\n\x81\x05hello"[..];
        let mut framing = Framing::default();
        while framing.next(&mut upgraded).is_some() {}
        assert!(framing.is_lost());
    }
}
