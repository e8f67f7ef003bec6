//! One process of a client program, from its start to its end: its pipes and its open requests.

use std::collections::BTreeMap;
use std::io::{self, PipeWriter};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::Value as Json;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::unix::pipe::{Receiver, Sender};
use tokio::sync::{Notify, oneshot};

use super::stream::{Meaning, Stream, Teller, Told};
use super::words::{self, Question};
use crate::client::performing::MAX_SNAPSHOT_BYTES;

/// How often a starting process is checked.
const POLL: Duration = Duration::from_millis(2);

/// An answer, or why there will be none.
pub(super) type Reply = Result<Json, String>;

#[derive(Debug)]
pub(super) struct Life {
    input: Sender,
    pub began: Instant,
    state: Mutex<Requests>,
    answers: AtomicU64,
    /// Notified to have the process killed.
    pub given_up: Notify,
}

#[derive(Debug, Default)]
struct Requests {
    last_id: u64,
    /// One that has timed out stays here, so that a late answer is no mistake.
    open: BTreeMap<u64, oneshot::Sender<Reply>>,
    /// The subscriptions that the program has not ended, by the id of their request.
    streams: BTreeMap<u64, Stream>,
    /// What the pipe has not taken yet. It is written before later lines, which would be garbled without it.
    unwritten: Vec<u8>,
    /// Why no more answers will come.
    ended: Option<String>,
}

impl Life {
    /// Takes over the standard input of a new process. `init`, its first line, is written by [`Life::flush`].
    pub fn new(input: PipeWriter, init: &str) -> io::Result<Self> {
        Ok(Self {
            input: Sender::from_owned_fd(OwnedFd::from(input))?,
            began: Instant::now(),
            state: Mutex::new(Requests { unwritten: init.into(), ..Requests::default() }),
            answers: AtomicU64::new(0),
            given_up: Notify::new(),
        })
    }

    /// How many answers it has printed.
    pub fn answers(&self) -> u64 {
        self.answers.load(Ordering::Relaxed)
    }

    /// Whether it has answered nothing, and has not even read what it was sent. `init` gets no answer, so only this tells
    /// that an interpreter is still loading its libraries.
    pub fn is_starting(&self) -> bool {
        if self.answers() > 0 {
            return false;
        }
        let (state, mut unread): (_, libc::c_int) = (self.state.lock(), 0);
        // SAFETY: FIONREAD stores one int, and `unread` outlives the call (pipe(7)).
        unsafe { libc::ioctl(self.input.as_raw_fd(), libc::FIONREAD, &raw mut unread) };
        unread > 0 || !state.unwritten.is_empty()
    }

    /// Whether it was ever sent a request.
    pub fn was_asked(&self) -> bool {
        self.state.lock().last_id > 0
    }

    /// Whether it was closed.
    pub fn has_ended(&self) -> bool {
        self.state.lock().ended.is_some()
    }

    /// Waits until it has started. False: it has ended instead.
    pub async fn has_started(&self) -> bool {
        loop {
            if self.has_ended() {
                return false;
            }
            if !self.is_starting() {
                return true;
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Sends a request and waits for its answer. May be cancelled. `line`, if given, gets the request as text. `teller`
    /// makes it a subscription, and gets its events.
    pub async fn ask(
        &self,
        question: &Question<'_>,
        line: Option<&mut String>,
        teller: Option<Teller>,
    ) -> Reply {
        let (answer, answered) = oneshot::channel();
        {
            let mut state = self.state.lock();
            if let Some(why) = &state.ended {
                return Err(why.clone());
            }
            state.last_id += 1;
            let (id, before) = (state.last_id, state.unwritten.len());
            state.open.insert(id, answer);
            state.streams.extend(teller.map(|teller| (id, Stream::new(teller))));
            question.write(id, &mut state.unwritten);
            if let Some(line) = line {
                *line = String::from_utf8_lossy(&state.unwritten[before..]).trim_end().to_owned();
            }
        }
        self.flush().await;
        answered.await.unwrap_or_else(|_| Err("the run has ended".to_owned()))
    }

    /// Writes what is waiting. An error means that the process has ended, which the end of its output reports.
    pub async fn flush(&self) {
        loop {
            {
                let unwritten = &mut self.state.lock().unwritten;
                match self.input.try_write(unwritten) {
                    Ok(count) => drop(unwritten.drain(..count)),
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    Err(_) => return,
                }
                if unwritten.is_empty() {
                    return;
                }
            }
            if self.input.writable().await.is_err() {
                return;
            }
        }
    }

    /// Hands answers to their requests until the output ends.
    ///
    /// # Errors
    /// A line is a mistake; the text completes "the client program …".
    pub async fn listen(&self, output: Receiver) -> Result<(), String> {
        let (mut output, mut line) = (BufReader::new(output), Vec::new());
        loop {
            line.clear();
            let read = (&mut output).take(MAX_SNAPSHOT_BYTES as u64).read_until(b'\n', &mut line).await;
            if read.is_err() || !line.ends_with(b"\n") {
                if line.len() < MAX_SNAPSHOT_BYTES {
                    return Ok(());
                }
                return Err(words::flood(&line));
            }
            let Some(json) = words::object(&line)? else { continue };
            if let Some((teller, told)) = self.hand_over(json, &line)? {
                // Nobody listens to a subscription that was confirmed too late.
                let _ = teller.send(told).await;
            }
        }
    }

    /// Answers a request with `json`, which was on `line`. Returns what is left to tell its subscription.
    pub fn hand_over(&self, json: Json, line: &[u8]) -> Result<Option<(Teller, Told)>, String> {
        let id = words::id(&json, line)?;
        let mut state = self.state.lock();
        if state.ended.is_some() {
            // It is being killed, and may have printed events until then.
            return Ok(None);
        }
        let (is_open, is_known) = (state.open.contains_key(&id), (1..=state.last_id).contains(&id));
        let (answer, told) = match state.streams.get_mut(&id) {
            Some(stream) => {
                let Meaning { answer, told, is_end } = stream.read(json).map_err(|expected| {
                    format!("answered `subscribe` with {}: {expected}", words::quoted(line))
                })?;
                let told = told.map(|told| (stream.teller.clone(), told));
                if is_end {
                    state.streams.remove(&id);
                }
                (answer, told)
            }
            None if is_open => (json, None),
            None if !is_known => {
                return Err(format!("printed {}, but no request had the id {id}", words::quoted(line)));
            }
            None if json["type"] == "event" => {
                return Err(format!(
                    "printed {}, but request {id} is no open subscription",
                    words::quoted(line)
                ));
            }
            None => {
                return Err(format!(
                    "answered request {id} twice, the second time with {}",
                    words::quoted(line)
                ));
            }
        };
        let waiting = state.open.remove(&id);
        drop(state);
        if let Some(waiting) = waiting {
            self.answers.fetch_add(1, Ordering::Relaxed);
            // Nobody waits for a late answer.
            let _ = waiting.send(Ok(answer));
        }
        Ok(told)
    }

    /// Closes it, and has the process killed.
    pub fn give_up(&self, why: &str) {
        self.close(why);
        self.given_up.notify_one();
    }

    /// Tells all open and later requests why they get no answer.
    pub fn close(&self, why: &str) {
        let mut state = self.state.lock();
        state.ended.get_or_insert_with(|| why.to_owned());
        state.streams.clear();
        for waiting in std::mem::take(&mut state.open).into_values() {
            // Nobody waits for one that has timed out.
            let _ = waiting.send(Err(why.to_owned()));
        }
    }
}
