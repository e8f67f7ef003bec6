//! A TCP connection for lines of text: requests and answers are of one line or more.
//!
//! As over HTTP, it is always known whether any byte of a request was sent, and nothing that changes the store is sent
//! twice.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::http::{Address, RequestError};
use super::timer::show_timeout;

const READ_BYTES: usize = 16 * 1024;
/// The longest line, in bytes.
pub(super) const MAX_LINE_BYTES: usize = 1 << 20;

/// Where an answer ends.
pub(super) enum AnswerEnd<F> {
    /// With the first line for which this is true.
    Line(F),
    /// Where this is true for the text so far, which has no line end.
    Text(F),
    /// With the connection.
    Close,
}

/// A connection to one node, opened when it is first needed.
#[derive(Debug)]
pub(super) struct Line {
    address: Address,
    /// Whether the connection is kept for the next request.
    keep_alive: bool,
    stream: Option<TcpStream>,
    sent: bool,
    /// Whether anything was received since the request.
    heard: bool,
    /// Whether an answer is outstanding, possibly for a request that was dropped.
    outstanding: bool,
    /// Received bytes; those before `taken` have been returned already.
    received: Vec<u8>,
    taken: usize,
}

impl Line {
    pub fn new(address: Address, keep_alive: bool) -> Self {
        Self {
            address,
            keep_alive,
            stream: None,
            sent: false,
            heard: false,
            outstanding: false,
            received: Vec::new(),
            taken: 0,
        }
    }

    pub fn disconnect(&mut self) {
        self.stream = None;
        self.outstanding = false;
        self.received.clear();
        self.taken = 0;
    }

    /// Sends `request` (whole lines) and reads the answer. If the exchange does not complete within `timeout`, or is
    /// dropped, the connection is closed: a late answer would be taken for that to the next request. Only a request that
    /// `mutates` nothing is sent again, if the node had closed a kept connection.
    pub async fn exchange(
        &mut self,
        (request, mutates): (&[u8], bool),
        end: AnswerEnd<impl Fn(&str) -> bool>,
        timeout: Duration,
        limit_bytes: usize,
    ) -> Result<String, RequestError> {
        if self.outstanding {
            self.disconnect();
        }
        let done = tokio::time::timeout(timeout, self.attempt((request, mutates), &end, limit_bytes)).await;
        let outcome = match done {
            Ok(outcome) => outcome,
            Err(_) if self.taken < self.received.len() => Err(RequestError::Invalid(
                format!("the end of the answer did not come within {}", show_timeout(timeout)),
                self.received.split_off(self.taken),
            )),
            Err(_) => Err(RequestError::late(self.sent, timeout)),
        };
        self.outstanding = false;
        if outcome.is_err() || !self.keep_alive {
            self.disconnect();
        }
        outcome
    }

    async fn attempt<F: Fn(&str) -> bool>(
        &mut self,
        (request, mutates): (&[u8], bool),
        end: &AnswerEnd<F>,
        limit_bytes: usize,
    ) -> Result<String, RequestError> {
        // Unexpected lines belong to no request, so the connection cannot be reused.
        if self.stream.is_some() && (self.taken < self.received.len() || !self.is_quiet()) {
            self.disconnect();
        }
        let reused = self.stream.is_some();
        let done = self.ask(request, end, limit_bytes).await;
        // A node may close an idle connection whenever it likes, also while a request is under way.
        if done.is_err() && reused && !self.heard && !(self.sent && mutates) {
            self.disconnect();
            return self.ask(request, end, limit_bytes).await;
        }
        done
    }

    async fn ask<F: Fn(&str) -> bool>(
        &mut self,
        request: &[u8],
        end: &AnswerEnd<F>,
        limit_bytes: usize,
    ) -> Result<String, RequestError> {
        (self.sent, self.heard, self.outstanding) = (false, false, true);
        self.send(request).await?;
        match end {
            AnswerEnd::Line(is_last) => self.lines(is_last, limit_bytes).await,
            AnswerEnd::Text(is_whole) => self.text(Some(is_whole), limit_bytes).await,
            AnswerEnd::Close => self.text(None::<&F>, limit_bytes).await,
        }
    }

    /// Reads lines until `last` is true for one; returns all of them, joined.
    async fn lines(
        &mut self,
        last: impl Fn(&str) -> bool,
        limit_bytes: usize,
    ) -> Result<String, RequestError> {
        let mut answer = String::new();
        loop {
            let line = self.next(MAX_LINE_BYTES).await?.ok_or_else(|| {
                let how = if answer.is_empty() { "without an answer" } else { "in mid-answer" };
                RequestError::NoAnswer(format!("the connection was closed {how}"))
            })?;
            let done = last(&line);
            if !answer.is_empty() {
                answer.push('\n');
            }
            answer.push_str(&line);
            if done {
                return Ok(answer);
            }
            if answer.len() > limit_bytes {
                let reason = format!("the answer is longer than {limit_bytes} bytes");
                return Err(RequestError::Invalid(reason, answer.into_bytes()));
            }
        }
    }

    /// Reads until `is_whole` is true or, without it, until the node closes the connection. Packet boundaries are ignored:
    /// programs may send byte by byte.
    async fn text(
        &mut self,
        is_whole: Option<impl Fn(&str) -> bool>,
        limit_bytes: usize,
    ) -> Result<String, RequestError> {
        while let Some(stream) = self.stream.as_mut() {
            let is_first = self.received.is_empty();
            self.received.reserve(READ_BYTES);
            let read = stream.read_buf(&mut self.received).await.map_err(|error| {
                RequestError::NoAnswer(format!("the connection broke before the end of the answer: {error}"))
            })?;
            self.heard |= read > 0;
            let text = String::from_utf8_lossy(&self.received);
            match &is_whole {
                _ if read == 0 && is_first => break,
                Some(is_whole) if is_whole(&text) => {
                    let text = text.into_owned();
                    self.received.clear();
                    return Ok(text);
                }
                None if read == 0 => {
                    let text = text.into_owned();
                    self.disconnect();
                    return Ok(text);
                }
                _ if read == 0 => {
                    return Err(RequestError::NoAnswer("the connection was closed in mid-answer".into()));
                }
                // Many programs wait for the client to close. Half-close only after data, or some never respond.
                None if is_first => drop(stream.shutdown().await),
                _ => {}
            }
            if self.received.len() > limit_bytes {
                let reason = format!("the answer is longer than {limit_bytes} bytes");
                return Err(RequestError::Invalid(reason, std::mem::take(&mut self.received)));
            }
        }
        Err(RequestError::NoAnswer("the connection was closed without an answer".into()))
    }

    /// Sends a line, on a new connection if there is none.
    pub async fn send(&mut self, request: &[u8]) -> Result<(), RequestError> {
        if self.stream.is_none() {
            self.stream = Some(self.address.open().await?);
        }
        let Some(stream) = self.stream.as_mut() else { return Ok(()) };
        let mut rest = request;
        while !rest.is_empty() {
            match stream.write(rest).await {
                Ok(written) if written > 0 => {
                    self.sent = true;
                    rest = &rest[written..];
                }
                Ok(_) => return Err(self.send_error("nothing was written")),
                Err(error) => return Err(self.send_error(&error.to_string())),
            }
        }
        Ok(())
    }

    fn send_error(&self, error: &str) -> RequestError {
        match self.sent {
            true => RequestError::NoAnswer(format!("the connection broke while sending: {error}")),
            false => RequestError::NotSent(format!("nothing could be sent: {error}")),
        }
    }

    /// The next line, without its end; `None`: the connection was closed. Invalid UTF-8 is replaced by U+FFFD.
    pub async fn next(&mut self, limit_bytes: usize) -> Result<Option<String>, RequestError> {
        loop {
            if let Some(length) = memchr::memchr(b'\n', &self.received[self.taken..]) {
                let line = &self.received[self.taken..self.taken + length];
                let line = line.strip_suffix(b"\r").unwrap_or(line);
                let line = String::from_utf8_lossy(line).into_owned();
                self.taken += length + 1;
                return Ok(Some(line));
            }
            if self.taken > 0 {
                self.received.drain(..self.taken);
                self.taken = 0;
            }
            if self.received.len() > limit_bytes {
                let begin = self.received[..512.min(self.received.len())].to_vec();
                return Err(RequestError::Invalid(
                    format!("a line is longer than {limit_bytes} bytes"),
                    begin,
                ));
            }
            let Some(stream) = self.stream.as_mut() else { return Ok(None) };
            self.received.reserve(READ_BYTES);
            match stream.read_buf(&mut self.received).await {
                Ok(0) => return Ok(None),
                Ok(_) => self.heard = true,
                Err(error) => {
                    return Err(RequestError::NoAnswer(format!(
                        "the connection broke before the answer: {error}"
                    )));
                }
            }
        }
    }

    /// Whether a complete line has been received already.
    pub fn has_line(&self) -> bool {
        memchr::memchr(b'\n', &self.received[self.taken..]).is_some()
    }

    fn is_quiet(&self) -> bool {
        let would_block = |error: io::Error| error.kind() == io::ErrorKind::WouldBlock;
        self.stream.as_ref().is_some_and(|stream| stream.try_read(&mut [0]).is_err_and(would_block))
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    const SOON: Duration = Duration::from_secs(60);

    /// Reads a request; false at the end of the stream.
    async fn request(stream: &mut TcpStream) -> bool {
        let mut byte = [0];
        while byte != *b"\n" {
            if stream.read_exact(&mut byte).await.is_err() {
                return false;
            }
        }
        true
    }

    #[test]
    fn a_late_answer_is_not_taken_for_the_next_one() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let mut line = Line::new(listener.local_addr().unwrap().into(), true);
            let mut first = {
                let asked = line.exchange((b"one\n", false), AnswerEnd::Line(|_: &str| true), SOON, 100);
                let mut asked = std::pin::pin!(asked);
                let heard = async {
                    let mut stream = listener.accept().await.unwrap().0;
                    assert!(request(&mut stream).await);
                    stream
                };
                // The node has received the request; the exchange is dropped.
                tokio::select! {
                    _ = &mut asked => unreachable!("nobody has answered"),
                    stream = heard => stream,
                }
            };
            let node = async {
                tokio::select! {
                    true = request(&mut first) => first.write_all(b"1\n2\n").await.unwrap(),
                    accepted = listener.accept() => {
                        let mut second = accepted.unwrap().0;
                        assert!(request(&mut second).await);
                        second.write_all(b"2\n").await.unwrap();
                    }
                }
            };
            let (answer, ()) = tokio::join!(
                line.exchange((b"two\n", false), AnswerEnd::Line(|_: &str| true), SOON, 100),
                node
            );
            assert_eq!(answer, Ok("2".into()));
        });
    }

    /// The response of a node that sends a part, and the rest only after the client's half-close.
    fn answer_in_parts(end: AnswerEnd<fn(&str) -> bool>) -> Result<String, RequestError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let mut line = Line::new(listener.local_addr().unwrap().into(), true);
            let node = async {
                let mut stream = listener.accept().await.unwrap().0;
                assert!(request(&mut stream).await);
                stream.write_all(b"value=1").await.unwrap();
                assert!(!request(&mut stream).await);
                stream.write_all(b"00005").await.unwrap();
            };
            tokio::join!(line.exchange((b"get\n", false), end, SOON, 100), node).0
        })
    }

    #[test]
    fn an_answer_without_a_line_end_ends_with_its_connection() {
        assert_eq!(answer_in_parts(AnswerEnd::Close), Ok("value=100005".into()));
    }
}
