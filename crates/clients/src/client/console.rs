//! Sending to a node's standard input, and reading messages from its standard output.
//!
//! All clients of a node share its standard input: lines are written whole, one after another. A line that could not
//! be written in time is withdrawn if none of it was written. Otherwise its rest is written before the next line,
//! which would be garbled without it.

use std::collections::{BTreeMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::io::PipeWriter;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use humantime::format_duration;
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe::Sender;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::answer;
use super::http::RequestError;
use super::line::MAX_LINE_BYTES;
use super::protocol::Protocol;
use super::sampler::{DeliveryPrefixes, LineSampler};
use histories::history::Value;
use histories::history::recorder::{Deliverer, Recorder};

/// Standard input and output of one node, across restarts. Shared by all clients of the node.
#[derive(Debug)]
pub struct Console {
    node: Arc<str>,
    protocol: Arc<Protocol>,
    recorder: Arc<Recorder>,
    /// The standard input of a newly started process, until the first line is sent.
    new_input: Mutex<Option<(u64, PipeWriter)>>,
    input: tokio::sync::Mutex<Option<Input>>,
    output: Mutex<Output>,
    /// Wakes the sender that waits for the node to ask for the next message.
    question: Notify,
}

#[derive(Debug)]
struct Input {
    sender: Sender,
    /// The unwritten rest of a line.
    pending: Vec<u8>,
}

#[derive(Debug, Default)]
struct Output {
    life: Option<u64>,
    ready: bool,
    /// Whether the node has asked for a message since the last one was sent, if it does so each time.
    asked: bool,
    /// The unfinished line of each life. The output of an earlier life may still arrive after the next one has begun,
    /// and must not be mixed with it.
    partial: BTreeMap<u64, Partial>,
    /// Hashes of the delivered messages.
    delivered: HashSet<u64>,
    /// Hashes of the messages that it was asked to send and has not delivered.
    own: HashSet<u64>,
    /// How many of `delivered` it had been asked to send.
    own_delivered: u64,
    sampler: LineSampler,
    beginnings: DeliveryPrefixes,
}

#[derive(Debug, Default)]
struct Partial {
    bytes: Vec<u8>,
    /// Whether the line was too long, so that its rest is skipped.
    overlong: bool,
    /// The length of the line when a message was last sent: prompts before this offset are answered.
    answered: usize,
}

impl Partial {
    /// Ends the line with these bytes and returns it; `None` if it was too long.
    fn end(&mut self, bytes: &[u8]) -> Option<String> {
        let Partial { bytes: begun, overlong, .. } = std::mem::take(self);
        (!overlong).then(|| String::from_utf8_lossy(&[begun.as_slice(), bytes].concat()).into_owned())
    }

    fn extend(&mut self, bytes: &[u8]) {
        if !self.overlong {
            self.bytes.extend_from_slice(bytes);
        }
        if self.bytes.len() > MAX_LINE_BYTES {
            *self = Partial { overlong: true, ..Partial::default() };
        }
    }

    /// What the node has printed on this line since a message was last sent.
    fn unanswered(&self, bytes: &[u8]) -> String {
        String::from_utf8_lossy(&[&self.bytes[self.answered..], bytes].concat()).into_owned()
    }
}

impl Console {
    /// The console of `node`, which has not been started yet.
    pub fn new(node: &str, protocol: Arc<Protocol>, recorder: Arc<Recorder>) -> Arc<Self> {
        Arc::new(Self {
            node: node.into(),
            protocol,
            recorder,
            new_input: Mutex::default(),
            input: tokio::sync::Mutex::default(),
            output: Mutex::default(),
            question: Notify::new(),
        })
    }

    /// The node was started, with this standard input.
    pub fn opened(&self, life: u64, input: PipeWriter) {
        *self.new_input.lock() = Some((life, input));
        let mut output = self.output.lock();
        // Output of the previous life may still arrive.
        let partial =
            output.life.and_then(|before| output.partial.remove_entry(&before)).into_iter().collect();
        output.life = Some(life);
        output.partial = partial;
        output.ready = false;
        output.asked = false;
    }

    pub fn printed(&self, life: u64, bytes: &[u8]) {
        let mut output = self.output.lock();
        let mut rest = bytes;
        while let Some(length) = memchr::memchr(b'\n', rest) {
            self.look_for_question(&mut output, life, &rest[..length]);
            let line = output.partial.entry(life).or_default().end(&rest[..length]);
            rest = &rest[length + 1..];
            if let Some(line) = line {
                self.read(&mut output, life, &line);
            }
        }
        self.look_for_question(&mut output, life, rest);
        let begun = output.partial.entry(life).or_default();
        begun.extend(rest);
        // A prompt does not end the line, and may be all that a node prints before its first input.
        let prompts = self.protocol.announces_ready(&String::from_utf8_lossy(&begun.bytes));
        output.ready |= prompts && output.life == Some(life);
        drop(output);
        self.recorder.flush();
    }

    /// Notes whether the node asks for the next message on the unfinished line, continued by `bytes`.
    fn look_for_question(&self, output: &mut Output, life: u64, bytes: &[u8]) {
        if !self.protocol.asks_each_time || output.life != Some(life) {
            return;
        }
        let text = output.partial.entry(life).or_default().unanswered(bytes);
        if self.protocol.cleaner.split_erased(&text).any(|part| self.protocol.announces_ready(part)) {
            output.asked = true;
            self.question.notify_one();
        }
    }

    /// Waits until the node asks for a message, which the caller then sends.
    async fn asked(&self) {
        while !self.take_question() {
            self.question.notified().await;
        }
    }

    fn take_question(&self) -> bool {
        let output = &mut *self.output.lock();
        if let Some(partial) =
            output.life.and_then(|life| output.partial.get_mut(&life)).filter(|_| output.asked)
        {
            partial.answered = partial.bytes.len();
        }
        std::mem::take(&mut output.asked)
    }

    fn read(&self, output: &mut Output, life: u64, line: &str) {
        for part in self.protocol.cleaner.split_erased(line) {
            let mut rest = self.read_one(output, life, part);
            while let Some(line) = rest {
                rest = self.read_one(output, life, &line);
            }
        }
    }

    /// Reads a line; returns what another thread printed on it after a message.
    fn read_one(&self, output: &mut Output, life: u64, line: &str) -> Option<String> {
        let announces_ready = self.protocol.announces_ready(line);
        let line = self.protocol.cleaner.read(line);
        if announces_ready && output.life == Some(life) {
            output.ready = true;
        }
        let announces_removal = self.protocol.announces_removal(&line);
        if announces_removal {
            self.recorder.removed(&self.node, life);
        }
        let Some(mut seen) = self.protocol.delivery(&line) else {
            let expected = announces_ready || announces_removal;
            let message_at = output.beginnings.message_at(&line);
            let sample = match message_at {
                // The pattern may miss some deliveries, which must not count as missing.
                Some(_) => Some(answer::quote(line.as_bytes())),
                None => output.sampler.sample(&line),
            };
            if let Some(sample) = sample.filter(|_| !expected) {
                self.recorder.unread(&self.node, None, &sample, message_at);
            }
            return None;
        };
        let mut rest = None;
        if let Value::Text(text) = &seen.entry.value
            && let Some((message, after)) = self.protocol.cleaner.split(text)
        {
            rest = Some(after.to_owned());
            seen.entry.value = Value::Text(message.into());
        }
        output.beginnings.add(&line, &seen.entry.value);
        if output.delivered.insert(hash((seen.key, &seen.entry.value))) {
            output.own_delivered += u64::from(output.own.remove(&hash(&seen.entry.value)));
        }
        let by = Deliverer { node: &self.node, life: Some(life), subscriber: None };
        self.recorder.deliver(by, seen.key, &seen.entry);
        rest
    }

    /// The number of different messages that the node has delivered, across restarts.
    pub fn delivered(&self) -> u64 {
        self.output.lock().delivered.len() as u64
    }

    /// The same without those that it has sent itself.
    pub fn delivered_of_others(&self) -> u64 {
        let output = self.output.lock();
        output.delivered.len() as u64 - output.own_delivered
    }

    /// Notes that the node is about to be asked to send `message`.
    pub(super) fn note_own(&self, message: &Value) {
        self.output.lock().own.insert(hash(message));
    }

    /// Whether the node was started and has printed that it is ready, if the protocol has a pattern for that.
    pub fn is_ready(&self) -> bool {
        let output = self.output.lock();
        output.life.is_some() && (output.ready || !self.protocol.has_ready_line())
    }

    /// Writes `line`, which includes its end, within `timeout`.
    pub(super) async fn send(&self, line: &[u8], timeout: Duration) -> Result<(), RequestError> {
        let deadline = Instant::now() + timeout;
        let late = || format!("the node did not read its input for {}", format_duration(timeout));
        let Ok(mut input) = tokio::time::timeout_at(deadline, self.input.lock()).await else {
            return Err(RequestError::NotSent(late()));
        };
        if self.protocol.asks_each_time && tokio::time::timeout_at(deadline, self.asked()).await.is_err() {
            let timeout = format_duration(timeout);
            return Err(RequestError::NotSent(format!("the node did not ask for a message for {timeout}")));
        }
        if let Some((_, new_input)) = self.new_input.lock().take() {
            let sender = Sender::from_owned_fd(OwnedFd::from(new_input));
            let sender =
                sender.map_err(|error| RequestError::NotSent(format!("its standard input: {error}")))?;
            *input = Some(Input { sender, pending: Vec::new() });
        }
        let Some(open) = input.as_mut() else {
            return Err(RequestError::Refused("the node is not running".into()));
        };
        let pending = open.pending.len();
        open.pending.extend_from_slice(line);
        let outcome = tokio::time::timeout_at(deadline, open.write_pending()).await;
        let line_written = (pending + line.len()).saturating_sub(open.pending.len()).saturating_sub(pending);
        match outcome {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => {
                *input = None;
                match line_written {
                    0 => Err(RequestError::Refused(format!("the node has closed its input: {error}"))),
                    _ => Err(RequestError::NoAnswer(format!(
                        "the node ended in the middle of the line: {error}"
                    ))),
                }
            }
            Err(_) if line_written == 0 => {
                // Nothing of this line was written: it is withdrawn, earlier pending bytes stay.
                let keep = open.pending.len() - line.len();
                open.pending.truncate(keep);
                self.output.lock().asked = true;
                Err(RequestError::NotSent(late()))
            }
            Err(_) => Err(RequestError::NoAnswer(format!("{}, in the middle of the line", late()))),
        }
    }
}

fn hash(message: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    message.hash(&mut hasher);
    hasher.finish()
}

impl Input {
    /// Writes the pending bytes. What was not written stays pending, also when this future is dropped.
    async fn write_pending(&mut self) -> std::io::Result<()> {
        while !self.pending.is_empty() {
            let written = self.sender.write(&self.pending).await?;
            if written == 0 {
                return Err(std::io::ErrorKind::WriteZero.into());
            }
            self.pending.drain(..written);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use histories::history::{History, reader};

    #[test]
    fn output_of_two_lives_is_not_mixed() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("history.jsonl");
        let recorder = Recorder::create(file.clone()).unwrap();
        let protocol = Protocol::load("broadcast", folder.path()).unwrap();
        let console = Console::new("A", protocol, Arc::clone(&recorder));
        let open = |life| console.opened(life, std::io::pipe().unwrap().1);
        let line = |number: u8| format!("DELIVER {number} B id m{number}");
        let whole = |number: u8| line(number) + "\n";
        open(1);
        ["m1", "m9"].into_iter().for_each(|own| console.note_own(&Value::Text(own.into())));
        console.printed(1, (whole(1) + &line(2)[..12]).as_bytes());
        open(2);
        console.printed(2, (whole(1) + &line(3)[..9]).as_bytes());
        console.printed(1, format!("{}\n{}", &line(2)[12..], &line(4)[..5]).as_bytes());
        console.printed(2, (line(3)[9..].to_owned() + "\n").as_bytes());
        // A line that is too long is skipped, the next one is not.
        console
            .printed(2, &[vec![b'x'; MAX_LINE_BYTES + 1], format!("\n{}", whole(5)).into_bytes()].concat());
        console.printed(2, &vec![b'x'; MAX_LINE_BYTES + 1]);
        console.printed(2, format!("{}{}", whole(6), whole(7)).as_bytes());
        recorder.finish().unwrap();
        let history = reader::read(&file).unwrap();
        let said: Vec<String> =
            history.deliveries.iter().map(|delivery| delivery.entry.value.to_string()).collect();
        assert_eq!(said, ["\"m1\"", "\"m1\"", "\"m2\"", "\"m3\"", "\"m5\"", "\"m7\""]);
        assert_eq!(console.delivered(), 5, "one of them was delivered twice");
        assert_eq!(console.delivered_of_others(), 4);
    }

    /// A program with a menu may lose what is typed while it shows none.
    #[tokio::test]
    async fn a_message_waits_until_the_node_asks_for_it() {
        let text = "transport = \"stdio\"\ndeliver = '^got (?P<value>.*)$'\n[broadcast]\nline = \"1\\n{{ value }}\"\n\
                    [ready]\nmatch = '^choose: '\n";
        let folder = tempfile::tempdir().unwrap();
        let console = |text: &str| {
            let recorder = Recorder::create(folder.path().join("history.jsonl")).unwrap();
            let protocol = Protocol::parse(text, std::path::Path::new("chat.toml"), "chat").unwrap();
            let blindly = protocol.types_blindly();
            let console = Console::new("A", Arc::new(protocol), recorder);
            let (typed, input) = std::io::pipe().unwrap();
            console.opened(1, input);
            console.printed(1, b"hello\nchoose: ");
            (console, typed, blindly)
        };
        let (short, long) = (Duration::from_millis(1), Duration::from_secs(60));
        let (asks, _typed, blindly) = console(&format!("{text}again = true\n"));
        assert!(!blindly);
        asks.send(b"1\nm1\n", long).await.unwrap();
        // The answered question is still on the line, which another thread continues.
        for other in [&b""[..], b"got m7\n", b"got m8"] {
            asks.printed(1, other);
            let error = asks.send(b"1\nm2\n", short).await.unwrap_err();
            assert!(matches!(&error, RequestError::NotSent(why) if why.contains("did not ask")), "{error:?}");
        }
        let (sent, ()) = tokio::join!(asks.send(b"1\nm2\n", long), async { asks.printed(1, b"\nchoose: ") });
        sent.unwrap();
        // Without `again`, one message follows another.
        let (blind, _typed, blindly) = console(text);
        assert!(blindly);
        blind.send(b"1\nm1\n", long).await.unwrap();
        blind.send(b"1\nm2\n", long).await.unwrap();
    }

    /// What is recorded if a node prints `output`, with the protocol file `text`.
    fn history_of(text: &str, output: &[&[u8]]) -> History {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("history.jsonl");
        let recorder = Recorder::create(file.clone()).unwrap();
        let protocol = Protocol::parse(text, std::path::Path::new("chat.toml"), "chat").unwrap();
        let console = Console::new("A", Arc::new(protocol), Arc::clone(&recorder));
        console.opened(1, std::io::pipe().unwrap().1);
        output.iter().for_each(|bytes| console.printed(1, bytes));
        recorder.finish().unwrap();
        reader::read(&file).unwrap()
    }

    #[test]
    fn lines_that_begin_like_a_delivery_are_recorded() {
        let text = "transport = \"stdio\"\ndeliver = '^show (?P<value>\\w+), left: \\[\\]$'\n[broadcast]\nline = \"{{ value }}\"\n";
        let output = b"show m1, left: []\ngot m2\nshow m2, left: [m3]\ngot m3\nshow m30, left: [m4]\n";
        let history = history_of(text, &[output]);
        let begun = history.unread.iter().filter(|unread| unread.message_at == Some("show ".len()));
        let begun: Vec<&str> = begun.map(|unread| &*unread.line).collect();
        assert_eq!(begun, ["show m2, left: [m3]", "show m30, left: [m4]"]);
        assert_eq!(history.unread.len(), 4, "{:?}", history.unread);
    }

    #[test]
    fn output_of_concurrent_threads_is_separated() {
        let text = "transport = \"stdio\"\nprompt = '^\\w+> '\ndeliver = '^\\[\\w\\] (?P<value>.*)$'\n[broadcast]\nline = \"{{ value }}\"\n";
        let padded: String = "m3.".chars().chain(loads::padding("m3.")).take(5).collect();
        let first = format!("[B] m1\x1b[0myou> \n[B] m2[C] {padded}\n\n[B] m4you> [C] m5 sent m6\n\n");
        let output: [&[u8]; 4] = [
            // A message followed by a prompt, another delivery, both, or other text before its line end.
            first.as_bytes(),
            // A colour that ends after the message, and an erased line.
            b"\x1b[96m[B] m20\x1b[0mpop from empty list\n",
            b"you> Error: [B] x\r\x1b[K\x1b[96m[B] m21\n\r\x1b[2K[B] m22\r\x1b[Kyou> \n",
            // Messages that were really joined or changed are not separated.
            b"[B] m7m8\n[B] m9.xy\n[B] hello m1\n",
        ];
        let history = history_of(text, &output);
        let said: Vec<String> = history.deliveries.iter().map(|seen| seen.entry.value.plain()).collect();
        assert_eq!(said, ["m1", "m2", &padded, "m4", "m5", "m20", "m21", "m22", "m7m8", "m9.xy", "hello m1"]);
    }
}
