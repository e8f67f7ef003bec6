//! Records the beginning of each message of text, whether it has a written value or not: `excerpts.jsonl`.

use std::sync::Arc;

use super::excerpt;
use super::framing::Framing;
use histories::history::excerpts::Excerpt;
use histories::history::hash::FastMap;
use network::Piece;

/// A piece that comes later than this after the first is a message of its own, so that a streamed body is not one arrow; ns.
const JOINED_WITHIN_NS: u64 = 250_000_000;
const MAX_PIECES: usize = 16;
/// Enough for a head and the beginning of its body, bytes.
const MAX_KEPT: usize = 8 << 10;
/// The most characters of a text. A path can be of any length.
const MAX_TEXT: usize = 200;

#[derive(Default)]
pub(super) struct Transcript {
    /// By link, connection, and whether the sender has opened that.
    streams: FastMap<(usize, u64, bool), Stream>,
    /// For the caller to take.
    pub done: Vec<Excerpt>,
}

#[derive(Default)]
struct Stream {
    framing: Framing,
    last_ns: u64,
    open: Option<Open>,
}

/// A message of which more may come.
struct Open {
    excerpt: Excerpt,
    bytes: Vec<u8>,
    /// How many messages had begun before it.
    before: usize,
    /// Whether it begins where a message does, and whether within a body.
    is_start: bool,
    is_body: bool,
}

impl Transcript {
    pub fn read(&mut self, (link, [from, to]): (usize, [&Arc<str>; 2]), piece: &Piece, time: u64) {
        let mut datagram = Stream::default();
        let stream = match piece.connection {
            Some(connection) => self.streams.entry((link, connection, piece.is_opener)).or_default(),
            None => &mut datagram,
        };
        if stream.open.as_ref().is_some_and(|open| time > open.excerpt.pieces[0].0 + JOINED_WITHIN_NS) {
            self.done.extend(stream.close());
        }
        let Stream { framing, open, last_ns } = stream;
        let open = open.get_or_insert_with(|| Open {
            excerpt: Excerpt { from: from.clone(), to: to.clone(), pieces: Vec::new(), text: String::new() },
            bytes: Vec::new(),
            before: framing.count,
            is_start: framing.is_between(),
            is_body: framing.is_in_body(),
        });
        *last_ns = time;
        open.excerpt.pieces.push((time, piece.bytes.len() as u64));
        open.bytes.extend_from_slice(&piece.bytes[..piece.bytes.len().min(MAX_KEPT - open.bytes.len())]);
        let mut rest = &piece.bytes[..];
        while framing.next(&mut rest).is_some() {}
        let goes_on = piece.connection.is_some() && open.is_start && framing.is_unfinished();
        if !goes_on || open.excerpt.pieces.len() == MAX_PIECES {
            self.done.extend(stream.close());
        }
    }

    /// Forgets the connections that have carried nothing since `time`.
    pub fn forget(&mut self, time: u64) {
        let idle = self.streams.extract_if(|_, stream| stream.last_ns < time);
        self.done.extend(idle.filter_map(|(_, mut stream)| stream.close()));
    }
}

impl Stream {
    /// `None`: nothing is open, or nothing of it may be shown.
    fn close(&mut self) -> Option<Excerpt> {
        let Open { excerpt, bytes, before, is_start, is_body } = self.open.take()?;
        let begun = self.framing.count.saturating_sub(before);
        self.framing.forget_message();
        let text = match self.framing.is_http {
            true if is_start && excerpt::has_start_line(&bytes) => excerpt::of_http(&bytes),
            true if !is_body || begun > 0 => return None,
            // The copies of a connection may begin in the middle of a head.
            _ if excerpt::has_header(&bytes) => return None,
            _ => excerpt::of_text(&bytes)?,
        };
        let mut text = secrets::mask(&text).into_owned();
        if let Some((end, _)) = text.char_indices().nth(MAX_TEXT) {
            text.replace_range(end.., "…");
        }
        if self.framing.is_http && begun > 1 {
            text += &format!(" (and {} more)", begun - 1);
        }
        Some(Excerpt { text, ..excerpt })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The texts of one connection whose pieces are so many ms apart, each with the number of its pieces.
    fn texts(pieces: &[&[u8]], apart_ms: u64) -> Vec<String> {
        let (mut transcript, at) = (Transcript::default(), std::time::Instant::now());
        for (number, bytes) in (0..).zip(pieces) {
            let piece = Piece {
                connection: Some(1),
                is_opener: true,
                bytes: bytes.to_vec().into(),
                at,
                is_lost: false,
            };
            transcript.read((0, [&"A".into(), &"B".into()]), &piece, number * apart_ms * 1_000_000);
        }
        transcript.forget(u64::MAX);
        transcript.done.iter().map(|it| format!("{}: {}", it.pieces.len(), it.text)).collect()
    }

    #[test]
    fn a_header_and_its_body_are_one_message() {
        let head = b"POST /prepare HTTP/1.1\r\nContent-Length: 8\r\n\r\n";
        let said = texts(&[head, b"{\"tx\":7}", b"OPTIONS /x HTTP/1.1\r\n\r\n", head, &[1; 8]], 1);
        assert_eq!(said, ["2: POST /prepare {\"tx\":7}", "1: OPTIONS /x", "2: POST /prepare"]);
        assert_eq!(texts(&[b"HTTP/1.0 409 No\r\n\r\n", b"abort"], 1), ["2: 409 abort"]);
        assert_eq!(texts(&[b"HTTP/1.0 200 OK\r\n\r\n", b"a", b"b"], 300), ["1: 200", "1: a", "1: b"]);
    }

    #[test]
    fn text_is_shown_and_binary_data_is_not() {
        let said = texts(
            &[b"{\"to\":", "\"Жанна\"}\n".as_bytes(), b"PING", b"PING", &[0x16, 3, 1, 0, 0xfe, b'a']],
            1,
        );
        assert_eq!(said, ["2: {\"to\":\"Жанна\"}", "1: PING", "1: PING"]);
    }

    #[test]
    fn no_header_is_kept_wherever_the_data_is_split_or_its_copies_begin() {
        let all = "PUT /k HTTP/1.1\r\nX-Own: hunter2\r\nContent-Length: 2\r\n\r\n{}".repeat(2).into_bytes();
        for (split, apart_ms) in (1..all.len()).flat_map(|split| [(split, 1), (split, 300)]) {
            let (first, rest) = all.split_at(split);
            let said = [texts(&[first, rest], apart_ms), texts(&[rest], 1)].concat().join("\n");
            assert!(said.contains('P') && !said.contains("hunter2"), "{split}: {said}");
        }
    }

    #[test]
    fn a_password_is_masked() {
        assert_eq!(texts(&[b"*2\r\n$4\r\nAUTH\r\n$7\r\nhunter2\r\n"], 1), ["1: *2 $4 AUTH [secret]"]);
        assert_eq!(texts(&[b"GET /k?api_key=hunter22 HTTP/1.1\r\n\r\n"], 1), ["1: GET /k?api_key=[secret]"]);
    }
}
