//! Short texts for messages: of HTTP the request or status and the body, of everything else the line.

use std::borrow::Cow;
use std::ops::Range;

/// The longest text of a message, in characters.
const MAX_LEN: usize = 160;
const METHODS: [&[u8]; 5] = [b"POST ", b"PUT ", b"GET ", b"DELETE ", b"PATCH "];
const VERSION: &[u8] = b"HTTP/1.";
const HEAD_END: &[u8] = b"\r\n\r\n";

/// Where `wanted` begins. Most messages are too short to gain from the preparation that `memmem` needs.
pub(super) fn find(bytes: &[u8], wanted: &[u8]) -> Option<usize> {
    memchr::memchr_iter(wanted[0], bytes).find(|at| bytes[*at..].starts_with(wanted))
}

/// Whether the data is the beginning of an HTTP message.
pub(super) fn begins_http(bytes: &[u8]) -> bool {
    bytes.starts_with(VERSION) || begins_request(bytes)
}

/// Whether it is the beginning of an HTTP request.
pub(super) fn begins_request(bytes: &[u8]) -> bool {
    // Other protocols have lines such as `PUT k9 412`.
    let method = bytes.iter().take_while(|byte| byte.is_ascii_uppercase() || **byte == b'-').count();
    (method > 0 && bytes.get(method) == Some(&b' '))
        && (has_start_line(bytes)
            || !bytes.contains(&b'\n') && METHODS.iter().any(|it| bytes.starts_with(it)))
}

/// The first HTTP message, shortened: `400 {"error":"too old"}`.
pub(super) fn whole(bytes: &[u8]) -> String {
    let first = first_line(bytes);
    let Some(body) = body(bytes) else { return masked(first.trim_end().to_owned()) };
    let mut text = shorten([&first, " "], bytes, body.clone(), body.start);
    text.truncate(text.trim_end().len());
    text
}

/// Whether the first line is that of an HTTP message, of any method.
pub(super) fn has_start_line(bytes: &[u8]) -> bool {
    find(&bytes[..memchr::memchr(b'\n', bytes).unwrap_or(0)], VERSION).is_some()
}

/// Whether it may be a part of an HTTP head: it has the end of one, or a line such as `Name: value`.
pub(super) fn has_header(bytes: &[u8]) -> bool {
    let is_header = |line: &[u8]| {
        let name = line.iter().take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'-').count();
        line.ends_with(b"\r") && name > 0 && line[name] == b':'
    };
    find(bytes, HEAD_END).is_some() || bytes.split(|byte| *byte == b'\n').any(is_header)
}

/// As [`whole`], but without a body that is no text.
pub(super) fn of_http(bytes: &[u8]) -> String {
    match body(bytes).and_then(|body| of_text(&bytes[body])) {
        Some(body) => format!("{} {body}", first_line(bytes)),
        None => first_line(bytes).into_owned(),
    }
}

/// The beginning of a text, which may follow a binary length. `None`: it is no text.
pub(super) fn of_text(bytes: &[u8]) -> Option<String> {
    const LENGTH_BYTES: usize = 8;
    let is_control = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    let object = bytes.iter().take(LENGTH_BYTES + 1).position(|byte| *byte == b'{');
    let bytes = &bytes[object.filter(|at| bytes[..*at].iter().any(is_control)).unwrap_or(0)..];
    let shown = &bytes[..bytes.len().min(MAX_LEN)];
    let others: usize = shown
        .utf8_chunks()
        .map(|it| it.invalid().len() + it.valid().bytes().filter(is_control).count())
        .sum();
    let text = printable(shown);
    (others * 10 <= shown.len() && !text.is_empty())
        .then(|| format!("{text}{}", if shown.len() < bytes.len() { "…" } else { "" }))
}

/// Data with messages to shorten. One message may have thousands of writes, so what is the same for all is searched once.
pub(super) struct Messages<'b> {
    bytes: &'b [u8],
    /// Of HTTP: the request, and where the body is.
    http: Option<(Cow<'b, str>, Option<Range<usize>>)>,
}

impl<'b> Messages<'b> {
    pub fn new(bytes: &'b [u8]) -> Self {
        Messages { bytes, http: begins_http(bytes).then(|| (first_line(bytes), body(bytes))) }
    }

    /// The message with the word at `at`: `POST /replicate {"key":"k9","value":412}`.
    pub fn with(&self, at: usize) -> String {
        let Some((first, body)) = &self.http else {
            return shorten([""; 2], self.bytes, line(self.bytes, at), at);
        };
        match body.as_ref().filter(|body| body.contains(&at)) {
            Some(body) => shorten([first, " "], self.bytes, body.clone(), at),
            None => masked(first.to_string()),
        }
    }
}

/// A message that is an answer, shortened: `400 {"error":"too old"}`.
pub(super) fn answer(bytes: &[u8]) -> String {
    if begins_http(bytes) { whole(bytes) } else { shorten([""; 2], bytes, 0..bytes.len(), 0) }
}

/// The body of the first HTTP message, as far as it is there.
fn body(bytes: &[u8]) -> Option<Range<usize>> {
    let start = find(bytes, HEAD_END)? + HEAD_END.len();
    if let Some(part) = chunk(bytes, start).filter(|part| !part.is_empty()) {
        return Some(part);
    }
    // A body may mention the protocol too, but a start line has a blank or its end after the version.
    let is_of_start_line = |at: &usize| bytes.get(at + VERSION.len() + 1).is_none_or(u8::is_ascii_whitespace);
    let mut versions = memchr::memchr_iter(VERSION[0], &bytes[start..]).map(|at| start + at);
    let next = versions.find(|at| bytes[*at..].starts_with(VERSION) && is_of_start_line(at));
    let next = next.map(|at| line(bytes, at).start);
    Some(start..next.unwrap_or(bytes.len())).filter(|body| !body.is_empty())
}

/// The part of a chunked body that begins at `start`, as far as it is there: the line before it has its length.
fn chunk(bytes: &[u8], start: usize) -> Option<Range<usize>> {
    let first = line(bytes, start);
    let length = usize::from_str_radix(std::str::from_utf8(&bytes[first.clone()]).ok()?, 16).ok()?;
    let part_start = first.end + 2;
    bytes[first.end..]
        .starts_with(b"\r\n")
        .then(|| part_start..bytes.len().min(part_start.saturating_add(length)))
}

/// `POST /replicate` of a request, `400` of an answer.
fn first_line(bytes: &[u8]) -> Cow<'_, str> {
    let line = &bytes[line(bytes, 0)];
    let mut spaces = memchr::memchr_iter(b' ', line);
    let (first_end, second_end) = (spaces.next(), spaces.next().unwrap_or(line.len()));
    let start = if line.starts_with(VERSION) { first_end.map_or(line.len(), |end| end + 1) } else { 0 };
    String::from_utf8_lossy(&line[start..second_end])
}

/// The line around `at`. Of a long one, more on both sides than is shown.
fn line(bytes: &[u8], at: usize) -> Range<usize> {
    let near = at.saturating_sub(2 * MAX_LEN)..bytes.len().min(at + 2 * MAX_LEN);
    let start =
        memchr::memrchr2(b'\r', b'\n', &bytes[near.start..at]).map_or(near.start, |end| near.start + end + 1);
    let end = memchr::memchr2(b'\r', b'\n', &bytes[at..near.end]).map_or(near.end, |end| at + end);
    start..end
}

/// The largest JSON object around `at` that is short enough.
fn object(bytes: &[u8], part: &Range<usize>, at: usize) -> Option<Range<usize>> {
    let near = part.start.max(at.saturating_sub(MAX_LEN))..part.end.min(at + MAX_LEN);
    let (mut start, mut end, mut largest) = (at, at, None);
    while let (Some(before), Some(after)) = (
        unmatched(bytes[near.start..start].iter().rev(), *b"}{"),
        unmatched(bytes[end..near.end].iter(), *b"{}"),
    ) {
        (start, end) = (start - before - 1, end + after + 1);
        if end - start > MAX_LEN {
            break;
        }
        largest = Some(start..end);
    }
    largest
}

/// The number of bytes before the first `close` without its `open`.
fn unmatched<'b>(mut bytes: impl Iterator<Item = &'b u8>, [open, close]: [u8; 2]) -> Option<usize> {
    let mut depth = 0;
    bytes.position(|byte| {
        depth += i32::from(*byte == open) - i32::from(*byte == close);
        depth < 0
    })
}

/// A part of `bytes` as text, after `head`. If it is too long, the JSON object or the text around `at`.
fn shorten(head: [&str; 2], bytes: &[u8], part: Range<usize>, at: usize) -> String {
    let start = part.start.max(at.saturating_sub(MAX_LEN / 2));
    let shown = match part.len() {
        ..=MAX_LEN => part.clone(),
        _ => object(bytes, &part, at).unwrap_or(start..part.end.min(start + MAX_LEN)),
    };
    let before = if shown.start > part.start { "…" } else { "" };
    let after = if shown.end < part.end { "…" } else { "" };
    masked([head[0], head[1], before, &printable(&bytes[shown]), after].concat())
}

fn masked(text: String) -> String {
    match secrets::mask(&text) {
        Cow::Owned(masked) => masked,
        Cow::Borrowed(_) => text,
    }
}

/// The text without control characters, with single spaces between its words.
fn printable(bytes: &[u8]) -> Cow<'_, str> {
    let is_plain = !bytes.iter().fold(false, |found, byte| found | !(b' '..=b'~').contains(byte))
        && find(bytes, b"  ").is_none();
    if is_plain && let Ok(text) = str::from_utf8(bytes.trim_ascii()) {
        return text.into();
    }
    let is_shown = |letter: &char| {
        letter.is_whitespace() || !letter.is_control() && *letter != char::REPLACEMENT_CHARACTER
    };
    let text: String = String::from_utf8_lossy(bytes).chars().filter(is_shown).collect();
    text.split_whitespace().collect::<Vec<_>>().join(" ").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(bytes: &[u8], at: usize) -> String {
        Messages::new(bytes).with(at)
    }

    #[test]
    fn http_is_shortened_to_request_and_body() {
        let bytes = b"POST /replicate HTTP/1.1\r\nHost: x\r\n\r\n{\"key\":\"k9\",\"value\":412}";
        assert_eq!(message(bytes, 60), r#"POST /replicate {"key":"k9","value":412}"#);
        let bytes = b"PUT /key/k9?value=412 HTTP/1.1\r\nHost: x\r\n\r\n";
        assert_eq!(message(bytes, 18), "PUT /key/k9?value=412");
        assert_eq!(message(b"HEAD /k9 HTTP/1.1\r\nAuthorization: 412\r\n\r\n", 34), "HEAD /k9");
        assert_eq!(answer(b"HTTP/1.1 200 OK\r\n\r\n[\"HTTP/1.1\"]"), r#"200 ["HTTP/1.1"]"#);
        let refused = b"HTTP/1.0 400 Bad Request\r\nA: b\r\n\r\n{\"error\":\"too old\"}\n";
        assert_eq!(answer(refused), r#"400 {"error":"too old"}"#);
        let indented = b"HTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\n\r\n1c\r\n{\n  \"error\": \"too old\"\n}\n\r\n";
        assert_eq!(answer(indented), r#"503 { "error": "too old" }"#);
        assert_eq!(answer(b"HTTP/1.1 204 No Content\r\n\r\n"), "204");
    }

    #[test]
    fn other_protocols_are_shortened_to_the_line() {
        assert_eq!(message(b"PING\nAPPEND 7 m12\nPING\n", 14), "APPEND 7 m12");
        assert_eq!(message(b"PUT k9 412\n", 7), "PUT k9 412");
        assert_eq!(answer(b"OK 7\n"), "OK 7");
        assert_eq!(answer(b"\0\0\0\x0b{\n\"ok\": 1}"), "{ \"ok\": 1}");
        let long = format!("{{\"all\":[{}m12,{}]}}", "x,".repeat(200), "y,".repeat(200));
        let short = message(long.as_bytes(), 408);
        assert!(short.starts_with('…') && short.ends_with('…') && short.contains("m12"), "{short}");
        let others = "{\"n\":3},".repeat(50);
        let nested = format!("{{\"entries\":[{others}{{\"id\":{{\"n\":4}},\"text\":\"m12\"}}]}}");
        let at = nested.find("m12").unwrap();
        assert_eq!(message(nested.as_bytes(), at), r#"…{"id":{"n":4},"text":"m12"}…"#);
    }
}
