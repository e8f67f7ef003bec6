//! Writes `history.jsonl` during a run.
//!
//! Each call returns after the event's `write(2)` (except those that defer it). So an invocation is in
//! the kernel's page cache before its request is sent, and a SIGKILL of the harness loses no events and can only
//! truncate the last line. Only [`Recorder::finish`] syncs to the disk, as the machine itself is not expected to
//! crash.
//!
//! `index` and `time` are assigned under the lock that also orders the writes, so all three orders agree. Lines are
//! formatted manually in a reused buffer, because a JSON library would need more CPU time than the HTTP client
//! (`benches/load.rs`).

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde_json::Value as Json;

use super::assertion;
use super::machine::{self, MachineEvidence};
use super::nemesis::Event;
pub use super::oversized::Deliverer;
use super::oversized::{MAX_EVENT, Oversized};
use super::printed::{FORBIDDEN, ForbiddenLine};
use super::reader::ReadError;
use super::table::Table;
use super::{Claim, Entry, Held, History, Number, Outcome, Value, Version};

/// A larger line buffer is freed after use; lines with snapshots may have megabytes.
const KEPT_CAPACITY_BYTES: usize = 1 << 20;
/// Deferred lines are written at the latest when they have this many bytes.
const MAX_DEFERRED_BYTES: usize = 1 << 16;
/// The pause between two reads of [`Recorder::keep_table_filled`].
const FILL_PAUSE: Duration = Duration::from_millis(100);

/// A request. Both events of an operation contain it.
#[derive(Clone, Copy, Debug)]
pub struct RecordedRequest<'a> {
    /// The client process.
    pub process: u64,
    /// `read`, `write`, `snapshot` …
    pub f: &'a str,
    /// The key, if the operation has one.
    pub key: Option<&'a str>,
    /// The argument; [`Value::Nil`] for operations without one.
    pub value: &'a Value,
    /// The receiving node; in a completion the one that answered, which differs after a redirect. Empty: not known.
    pub node: &'a str,
}

/// The result of an operation. The default is an unknown outcome.
#[derive(Clone, Copy, Debug)]
pub struct Completion<'a> {
    /// The event's `type`.
    pub outcome: Outcome,
    /// The value read; `None` repeats the argument, as in completions of writes.
    pub value: Option<&'a Value>,
    /// The version in the answer.
    pub version: Option<&'a Version>,
    /// Members of the answer that may be its version.
    pub fields: Option<&'a Json>,
    /// The value of an `ok` snapshot: the keys and values of the node.
    pub snapshot: Option<&'a BTreeMap<Arc<str>, Held>>,
    /// The value of an `ok` history: its entries.
    pub entries: Option<&'a [Entry]>,
    /// Metadata of the answer.
    pub claim: Option<&'a Claim>,
    /// The error, as a sentence.
    pub error: Option<&'a str>,
    /// The body of an answer that was not understood, shortened by the caller.
    pub raw: Option<&'a str>,
}

/// A [`Completion`] whose `fields` may be JSON text already, so that no tree of values has to be built for each operation.
#[derive(Clone, Copy, Debug)]
pub struct Answered<'a> {
    pub completion: Completion<'a>,
    /// An object on one line. It is recorded in the place of [`Completion::fields`].
    pub fields: Option<&'a str>,
}

impl<'a> From<Completion<'a>> for Answered<'a> {
    fn from(completion: Completion<'a>) -> Self {
        Self { completion, fields: None }
    }
}

impl Default for Completion<'_> {
    fn default() -> Self {
        Self {
            outcome: Outcome::Info,
            value: None,
            version: None,
            fields: None,
            snapshot: None,
            entries: None,
            claim: None,
            error: None,
            raw: None,
        }
    }
}

/// The size of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistorySize {
    /// Number of events.
    pub events: u64,
    /// Number of bytes, including line ends.
    pub bytes: u64,
}

/// Appends events to a history. Shared by all clients and the nemesis.
#[derive(Debug)]
pub struct Recorder {
    epoch: Instant,
    path: PathBuf,
    failed: AtomicBool,
    log: Mutex<Log>,
    /// `None` once it has been taken.
    table: Mutex<Option<Table>>,
    pub oversized: Oversized,
}

#[derive(Debug)]
struct Log {
    file: File,
    /// Lines that are not written yet. Empty between calls, except for deferred events.
    lines: Vec<u8>,
    events: u64,
    /// What was written to the file.
    written: HistorySize,
    error: Option<io::Error>,
}

impl Recorder {
    /// Starts a history at `path`, replacing an existing file. The run's clock starts now.
    ///
    /// # Errors
    /// When the file cannot be created.
    pub fn create(path: impl AsRef<Path>) -> io::Result<Arc<Self>> {
        let path = path.as_ref().to_path_buf();
        let file = OpenOptions::new().write(true).create(true).truncate(true).open(&path)?;
        Ok(Arc::new(Self {
            epoch: Instant::now(),
            path,
            failed: AtomicBool::new(false),
            log: Mutex::new(Log {
                file,
                lines: Vec::with_capacity(1024),
                events: 0,
                written: HistorySize { events: 0, bytes: 0 },
                error: None,
            }),
            table: Mutex::new(Some(Table::default())),
            oversized: Oversized::default(),
        }))
    }

    /// The start of the run: time 0 of the history.
    pub fn clock(&self) -> Instant {
        self.epoch
    }

    /// The time since the start of the run.
    pub fn elapsed(&self) -> Duration {
        self.epoch.elapsed()
    }

    /// The path of the history.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Records an invocation and returns the event's `index`.
    pub fn invoke(&self, asked: RecordedRequest<'_>) -> u64 {
        self.invocation(true, asked)
    }

    /// As [`Recorder::invoke`], but the caller must call [`Recorder::flush_through`] before it sends the request. Clients
    /// that are ready at the same time then share one `write(2)`.
    pub fn invoke_deferred(&self, asked: RecordedRequest<'_>) -> u64 {
        self.invocation(false, asked)
    }

    fn invocation(&self, at_once: bool, asked: RecordedRequest<'_>) -> u64 {
        self.event(at_once, |line| {
            let begin = line.len();
            process(line, asked.process);
            line.extend_from_slice(b",\"type\":\"invoke\"");
            f_and_key(line, &asked);
            line.extend_from_slice(b",\"value\":");
            value_json(line, asked.value);
            member(line, "node", Some(asked.node).filter(|node| !node.is_empty()));
            if !asked.value.is_nil() {
                self.oversized.wrote(line.len() - begin);
            }
        })
    }

    /// Records a completion and returns the event's `index`.
    pub fn complete<'a>(&self, asked: RecordedRequest<'_>, how: impl Into<Answered<'a>>) -> u64 {
        self.completion(true, asked, how.into())
    }

    /// As [`Recorder::complete`], but written together with the next event. The caller must either record one soon or
    /// call [`Recorder::flush`]. If the harness is killed in between, the outcome is unknown, as if it had been
    /// killed before the answer arrived.
    pub fn complete_deferred<'a>(&self, asked: RecordedRequest<'_>, how: impl Into<Answered<'a>>) -> u64 {
        self.completion(false, asked, how.into())
    }

    /// Writes deferred events.
    pub fn flush(&self) {
        self.write_lines(&mut self.lock());
    }

    /// Writes deferred events, unless the one with `index` has been written.
    pub fn flush_through(&self, index: u64) {
        let mut log = self.lock();
        if log.written.events <= index {
            self.write_lines(&mut log);
        }
    }

    fn completion(&self, at_once: bool, asked: RecordedRequest<'_>, answered: Answered<'_>) -> u64 {
        let how = answered.completion;
        // Arbitrary JSON from a node, formatted by the library.
        let formatted = how.fields.map(Json::to_string);
        let fields = answered.fields.or(formatted.as_deref());
        self.event(at_once, |line| {
            let begin = line.len();
            completion(line, &asked, &how, fields);
            let (bytes, is_listing) = (line.len() - begin, how.snapshot.is_some() || how.entries.is_some());
            self.oversized.answered(asked.node, bytes, is_listing);
            if bytes >= MAX_EVENT {
                line.truncate(begin);
                // A snapshot or history without its content has failed; other outcomes stay the same.
                let outcome = if is_listing { Outcome::Fail } else { how.outcome };
                let error = format!("its answer takes {} MiB to write down", bytes >> 20);
                let short = Completion { outcome, error: Some(&error), ..Completion::default() };
                completion(line, &asked, &short, None);
            }
        })
    }

    /// Records a delivery and returns the event's `index`. It is written with the next event or by
    /// [`Recorder::flush`], which the caller must call after a batch of deliveries: a node may deliver thousands at
    /// once.
    pub fn deliver(&self, by: Deliverer<'_>, key: Option<&str>, entry: &Entry) -> u64 {
        self.unasked(false, by, "deliver", |line| {
            member(line, "key", key);
            line.push(b',');
            entry_json(line, entry);
        })
    }

    /// Records the end of a subscription's connection and returns the event's `index`.
    pub fn unsubscribed(&self, node: &str, subscriber: u64) -> u64 {
        let by = Deliverer { node, life: None, subscriber: Some(subscriber) };
        self.unasked(true, by, "unsubscribed", |line| line.extend_from_slice(b",\"value\":null"))
    }

    /// Records that a node reported its removal from the group, and returns the event's `index`.
    pub fn removed(&self, node: &str, life: u64) -> u64 {
        let by = Deliverer { node, life: Some(life), subscriber: None };
        self.unasked(false, by, "removed", |line| line.extend_from_slice(b",\"value\":null"))
    }

    /// Records a line that matches no pattern of the protocol, and returns the event's `index`. `message_at`: see
    /// [`UnmatchedLine`](super::UnmatchedLine).
    pub fn unread(&self, node: &str, subscriber: Option<u64>, text: &str, message_at: Option<usize>) -> u64 {
        self.unasked(false, Deliverer { node, life: None, subscriber }, "unread", |line| {
            member(line, "value", Some(&secrets::mask(text)));
            number(line, "offset", message_at.map(|at| at as u64));
        })
    }

    fn unasked(&self, at_once: bool, by: Deliverer<'_>, f: &str, body: impl FnOnce(&mut Vec<u8>)) -> u64 {
        self.event(at_once, |line| {
            let begin = line.len();
            line.extend_from_slice(b"\"process\":\"node\",\"type\":\"info\"");
            member(line, "f", Some(f));
            body(line);
            member(line, "node", Some(by.node));
            number(line, "life", by.life);
            number(line, "subscriber", by.subscriber);
            self.oversized.delivered(by, line.len() - begin);
        })
    }

    /// Records an event of the harness, of `node` if one is named, and returns its `index`.
    pub fn nemesis(&self, node: Option<&str>, event: &Event) -> u64 {
        self.of_harness(node, event)
    }

    /// Records the first event of a history.
    pub fn begin(&self, run: &super::nemesis::Run, declared: &super::nemesis::Declared) -> u64 {
        #[derive(serde::Serialize)]
        #[serde(tag = "f", content = "value", rename_all = "lowercase")]
        enum First<'a> {
            Run {
                #[serde(flatten)]
                run: &'a super::nemesis::Run,
                #[serde(flatten)]
                declared: &'a super::nemesis::Declared,
            },
        }
        self.of_harness(None, &First::Run { run, declared })
    }

    /// Records what a fault did to a node's machine.
    pub fn machine(&self, evidence: &MachineEvidence) -> u64 {
        self.of_harness(None, &serde_json::json!({ "f": machine::EVENT, "value": evidence }))
    }

    /// Records a line that `node` must not print.
    pub fn forbidden(&self, node: &str, line: &ForbiddenLine) -> u64 {
        self.of_harness(Some(node), &serde_json::json!({ "f": FORBIDDEN, "value": line }))
    }

    /// Records what a node has reported of an assertion.
    #[doc(hidden)]
    pub fn assertion(&self, sighting: &assertion::Sighting) -> u64 {
        self.of_harness(
            Some(&sighting.node),
            &serde_json::json!({ "f": assertion::EVENT, "value": sighting }),
        )
    }

    /// Records that a node may have reported more of them.
    #[doc(hidden)]
    pub fn assertion_gap(&self, gap: &assertion::Gap) -> u64 {
        self.of_harness(Some(&gap.node), &serde_json::json!({ "f": assertion::GAP_EVENT, "value": gap }))
    }

    /// Records that the harness has stood still until now.
    pub fn suspended(&self, suspension: &super::suspended::Suspension) -> u64 {
        self.of_harness(None, &serde_json::json!({ "f": super::suspended::EVENT, "value": suspension }))
    }

    /// Records why a violation in this history may be the doing of the harness or of its hosts.
    #[doc(hidden)]
    pub fn doubt(&self, why: &str) -> u64 {
        self.of_harness(None, &serde_json::json!({ "f": "doubt", "value": why }))
    }

    /// Records what a client has returned for the operation with the index `of`, which did not succeed.
    #[doc(hidden)]
    pub fn failed_output(&self, of: u64, output: &Value) -> u64 {
        let value = serde_json::json!({ "of": of, "output": output.to_json() });
        self.of_harness(None, &serde_json::json!({ "f": "failed-output", "value": value }))
    }

    /// Records what has ended the load before its time.
    #[doc(hidden)]
    pub fn cut_short(&self, by: &str) -> u64 {
        self.of_harness(None, &serde_json::json!({ "f": "cut-short", "value": by }))
    }

    /// Records that the final operations are over.
    #[doc(hidden)]
    pub fn ending(&self, ending: &super::ending::Ending) -> u64 {
        self.of_harness(None, &serde_json::json!({ "f": super::ending::EVENT, "value": ending }))
    }

    /// Records how the wait for watchers has ended.
    #[doc(hidden)]
    pub fn watched(&self, how: &super::model::Settled) -> u64 {
        self.of_harness(None, &serde_json::json!({ "f": "watched", "value": how }))
    }

    fn of_harness(&self, node: Option<&str>, event: &impl serde::Serialize) -> u64 {
        // These are rare, so the library may format them, outside the lock.
        let mut event = serde_json::to_value(event).unwrap_or_default();
        secrets::mask_json(&mut event);
        let event = event.to_string();
        self.event(true, |line| {
            line.extend_from_slice(b"\"process\":\"nemesis\",\"type\":\"info\",");
            // An event is an object, and becomes part of the line's.
            line.extend_from_slice(event.get(1..event.len() - 1).unwrap_or_default().as_bytes());
            member(line, "node", node);
        })
    }

    /// Whether the run has to end: a node has filled the history ([`Oversized`]), or writing has failed, for example on a
    /// full disk. After that failure no events are recorded.
    pub fn is_full(&self) -> bool {
        self.failed.load(Ordering::Relaxed) || self.oversized.is_exceeded()
    }

    /// Why writing failed, if it did: the file and the error.
    pub fn error(&self) -> Option<String> {
        self.lock().error.as_ref().map(|error| format!("{}: {error}", self.path.display()))
    }

    /// The size of the file so far.
    pub fn written(&self) -> HistorySize {
        self.lock().written
    }

    /// Syncs the history to the disk. More events may follow.
    ///
    /// # Errors
    /// The first error of any write, or the sync's.
    pub fn finish(&self) -> io::Result<HistorySize> {
        let mut log = self.lock();
        self.write_lines(&mut log);
        if let Some(error) = &log.error {
            return Err(io::Error::new(error.kind(), format!("{}: {error}", self.path.display())));
        }
        log.file.sync_data()?;
        Ok(log.written)
    }

    /// Has a thread fill the table for as long as the recorder lives and the table has not been taken. Without it, the table is filled
    /// when it is asked for.
    pub fn keep_table_filled(self: &Arc<Self>) {
        let recorder = Arc::downgrade(self);
        let fill = |it: Arc<Self>| it.lock_table().as_mut()?.fill(&it.path, it.written().bytes).ok();
        let _ = std::thread::Builder::new().name("table".into()).spawn(move || {
            while recorder.upgrade().and_then(fill).is_some() {
                std::thread::sleep(FILL_PAUSE);
            }
        });
    }

    /// A copy of all that has been recorded, without the operations before row `first`.
    ///
    /// # Errors
    /// The file has been damaged.
    pub fn history_from(&self, first: usize) -> Result<History, ReadError> {
        self.flush();
        let mut table = self.lock_table();
        let table = table.get_or_insert_default();
        table.fill(&self.path, self.written().bytes).map(|()| table.copy(first))
    }

    /// The table itself, with the [writes that nodes sent each other](super::sent) beside the file.
    ///
    /// # Errors
    /// The file has been damaged.
    pub fn take_history(&self) -> Result<History, ReadError> {
        self.flush();
        let table = self.lock_table().take().unwrap_or_default();
        table.finish(&self.path, self.written().bytes)
    }

    fn lock_table(&self) -> MutexGuard<'_, Option<Table>> {
        // A panic while it is filled leaves it empty.
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn event(&self, at_once: bool, body: impl FnOnce(&mut Vec<u8>)) -> u64 {
        let mut guard = self.lock();
        let log = &mut *guard;
        let index = log.events;
        let time_ns = self.epoch.elapsed().as_nanos() as u64;
        log.lines.extend_from_slice(b"{\"index\":");
        integer(&mut log.lines, index);
        log.lines.extend_from_slice(b",\"time\":");
        integer(&mut log.lines, time_ns);
        log.lines.push(b',');
        let begin = log.lines.len();
        body(&mut log.lines);
        if secrets::has_known(&log.lines[begin..]) {
            let event = log.lines.split_off(begin);
            log.lines.extend_from_slice(secrets::mask_known(&String::from_utf8_lossy(&event)).as_bytes());
        }
        log.lines.extend_from_slice(b"}\n");
        log.events += 1;
        if at_once || log.lines.len() >= MAX_DEFERRED_BYTES {
            self.write_lines(log);
        }
        index
    }

    fn write_lines(&self, log: &mut Log) {
        if log.error.is_none() && !log.lines.is_empty() {
            match log.file.write_all(&log.lines) {
                Ok(()) => {
                    log.written =
                        HistorySize { events: log.events, bytes: log.written.bytes + log.lines.len() as u64 };
                }
                Err(error) => {
                    // Removes a partial line. If that fails too, it is the last line, which the reader ignores.
                    let _ = log.file.set_len(log.written.bytes);
                    log.error = Some(error);
                    self.failed.store(true, Ordering::Relaxed);
                }
            }
        }
        log.lines.clear();
        if log.lines.capacity() > KEPT_CAPACITY_BYTES {
            log.lines = Vec::with_capacity(1024);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Log> {
        // Nothing panics while holding the lock.
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn completion(line: &mut Vec<u8>, asked: &RecordedRequest<'_>, how: &Completion<'_>, fields: Option<&str>) {
    process(line, asked.process);
    line.extend_from_slice(match how.outcome {
        Outcome::Ok => b",\"type\":\"ok\"",
        Outcome::Fail => b",\"type\":\"fail\"",
        Outcome::Info => b",\"type\":\"info\"",
    });
    f_and_key(line, asked);
    line.extend_from_slice(b",\"value\":");
    match (how.snapshot, how.entries) {
        (Some(held), _) => snapshot_json(line, held),
        (None, Some(entries)) => entries_json(line, entries),
        (None, None) => value_json(line, how.value.unwrap_or(asked.value)),
    }
    member(line, "node", Some(asked.node).filter(|node| !node.is_empty()));
    if let Some(version) = how.version {
        line.extend_from_slice(b",\"version\":");
        version_json(line, version);
    }
    if let Some(fields) = fields {
        line.extend_from_slice(b",\"fields\":");
        line.extend_from_slice(fields.as_bytes());
    }
    if let Some(claim) = how.claim.filter(|claim| !claim.is_empty()) {
        claim_json(line, claim);
    }
    member(line, "error", how.error.map(secrets::mask).as_deref());
    member(line, "raw", how.raw.map(secrets::mask).as_deref());
}

fn process(line: &mut Vec<u8>, process: u64) {
    line.extend_from_slice(b"\"process\":");
    integer(line, process);
}

fn f_and_key(line: &mut Vec<u8>, asked: &RecordedRequest<'_>) {
    member(line, "f", Some(asked.f));
    member(line, "key", asked.key);
}

/// Appends `,"name":value`, if there is a value.
fn number(line: &mut Vec<u8>, name: &str, value: Option<u64>) {
    if let Some(value) = value {
        line.extend_from_slice(b",\"");
        line.extend_from_slice(name.as_bytes());
        line.extend_from_slice(b"\":");
        integer(line, value);
    }
}

fn member(line: &mut Vec<u8>, name: &str, text: Option<&str>) {
    if let Some(text) = text {
        line.extend_from_slice(b",\"");
        line.extend_from_slice(name.as_bytes());
        line.extend_from_slice(b"\":");
        string_json(line, text);
    }
}

fn integer(line: &mut Vec<u8>, integer: impl itoa::Integer) {
    line.extend_from_slice(itoa::Buffer::new().format(integer).as_bytes());
}

/// Appends `value` as JSON on one line.
pub fn value_json(line: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Nil => line.extend_from_slice(b"null"),
        Value::Bool(true) => line.extend_from_slice(b"true"),
        Value::Bool(false) => line.extend_from_slice(b"false"),
        Value::Number(number) => number_json(line, *number),
        Value::Text(text) => string_json(line, text),
        Value::Json(text) => line.extend_from_slice(text.as_bytes()),
    }
}

fn number_json(line: &mut Vec<u8>, number: Number) {
    match number {
        Number::Int(int) => integer(line, int),
        // The library finds the shortest representation, and writes NaN and infinities as `null`.
        other => line.extend_from_slice(other.to_json().to_string().as_bytes()),
    }
}

fn version_json(line: &mut Vec<u8>, version: &Version) {
    line.extend_from_slice(b"{\"ts\":");
    number_json(line, version.ts);
    if !version.origin.is_empty() {
        member(line, "origin", Some(&version.origin));
    }
    line.push(b'}');
}

fn claim_json(line: &mut Vec<u8>, claim: &Claim) {
    let Claim { achieved, acks, role, term, leader } = claim;
    line.extend_from_slice(b",\"claim\":{");
    let first = line.len();
    if let Some(achieved) = achieved {
        line.extend_from_slice(if *achieved { b",\"achieved\":true" } else { b",\"achieved\":false" });
    }
    for (name, number) in [("acks", acks), ("term", term)] {
        if let Some(number) = number {
            line.extend_from_slice(b",\"");
            line.extend_from_slice(name.as_bytes());
            line.extend_from_slice(b"\":");
            integer(line, *number);
        }
    }
    member(line, "role", role.as_deref());
    member(line, "leader", leader.as_deref());
    // Each member begins with a comma, the first of an object does not.
    line.remove(first);
    line.push(b'}');
}

fn snapshot_json(line: &mut Vec<u8>, held: &BTreeMap<Arc<str>, Held>) {
    line.push(b'{');
    for (place, (key, held)) in held.iter().enumerate() {
        if place > 0 {
            line.push(b',');
        }
        string_json(line, key);
        line.extend_from_slice(b":{\"value\":");
        value_json(line, &held.value);
        if let Some(version) = &held.version {
            line.extend_from_slice(b",\"version\":");
            version_json(line, version);
        }
        line.push(b'}');
    }
    line.push(b'}');
}

fn entries_json(line: &mut Vec<u8>, entries: &[Entry]) {
    line.push(b'[');
    for (place, entry) in entries.iter().enumerate() {
        line.extend_from_slice(if place > 0 { b",{" } else { b"{" });
        entry_json(line, entry);
        line.push(b'}');
    }
    line.push(b']');
}

/// The members of an entry, without braces.
fn entry_json(line: &mut Vec<u8>, entry: &Entry) {
    line.extend_from_slice(b"\"value\":");
    value_json(line, &entry.value);
    if let Some(offset) = entry.offset {
        line.extend_from_slice(b",\"offset\":");
        integer(line, offset);
    }
    if let Some(ts) = entry.ts {
        line.extend_from_slice(b",\"ts\":");
        number_json(line, ts);
    }
}

/// Appends `text` as a JSON string.
pub fn string_json(line: &mut Vec<u8>, text: &str) {
    line.push(b'"');
    let bytes = text.as_bytes();
    let mut plain = 0;
    for (at, &byte) in bytes.iter().enumerate() {
        if byte >= 0x20 && byte != b'"' && byte != b'\\' {
            continue;
        }
        line.extend_from_slice(&bytes[plain..at]);
        plain = at + 1;
        match byte {
            b'"' => line.extend_from_slice(b"\\\""),
            b'\\' => line.extend_from_slice(b"\\\\"),
            b'\n' => line.extend_from_slice(b"\\n"),
            b'\r' => line.extend_from_slice(b"\\r"),
            b'\t' => line.extend_from_slice(b"\\t"),
            _ => {
                const HEX: &[u8; 16] = b"0123456789abcdef";
                line.extend_from_slice(b"\\u00");
                line.push(HEX[usize::from(byte >> 4)]);
                line.push(HEX[usize::from(byte & 15)]);
            }
        }
    }
    line.extend_from_slice(&bytes[plain..]);
    line.push(b'"');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_escaped_as_in_json() {
        for text in ["", "k1", "a\"b\\c", "\u{0}\u{1f}\n\r\t", "Grüße, 世界 \u{2028}"] {
            let mut line = Vec::new();
            string_json(&mut line, text);
            assert_eq!(serde_json::from_slice::<String>(&line).unwrap(), text);
        }
    }

    #[test]
    fn written_values_are_read_back() {
        let values = [
            Value::Nil,
            Value::Bool(true),
            Value::int(i64::MIN),
            Value::Number(Number::Float(1e300)),
            Value::Number(Number::Float(0.1)),
            Value::Text("x\ny".into()),
            Value::Json("[1,{\"a\":null}]".into()),
        ];
        for value in values {
            let mut line = Vec::new();
            value_json(&mut line, &value);
            assert!(!line.contains(&b'\n'));
            assert_eq!(Value::from_json(&serde_json::from_slice(&line).unwrap()), value);
        }
    }

    #[test]
    fn written_claims_are_read_back() {
        let claims = [
            Claim { achieved: Some(true), acks: Some(2), ..Claim::default() },
            Claim { role: Some("leader".into()), leader: Some("n\"1".into()), ..Claim::default() },
            Claim { term: Some(7), ..Claim::default() },
        ];
        for claim in claims {
            let mut line = Vec::new();
            claim_json(&mut line, &claim);
            let text = format!("{{\"time\":0{}}}", String::from_utf8(line).unwrap());
            let json: Json = serde_json::from_str(&text).unwrap();
            assert_eq!(serde_json::from_value::<Claim>(json["claim"].clone()).unwrap(), claim);
        }
    }

    #[test]
    fn deferred_invocations_share_one_write() {
        let folder = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(folder.path().join("history.jsonl")).unwrap();
        let invoke = |process| {
            recorder.invoke_deferred(RecordedRequest {
                process,
                f: "read",
                key: None,
                value: &Value::Nil,
                node: "A",
            })
        };
        let written_after = |index| {
            recorder.flush_through(index);
            recorder.written().events
        };
        let [first, second] = [0, 1].map(invoke);
        assert_eq!(written_after(first), 2);
        let third = invoke(2);
        assert_eq!([second, third].map(written_after), [2, 3]);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_full_disk_is_reported() {
        // Writing to /dev/full always fails.
        let recorder = Recorder::create("/dev/full").unwrap();
        assert!(!recorder.is_full());
        recorder.nemesis(None, &Event::Ready {});
        assert!(recorder.is_full());
        assert!(recorder.error().unwrap().contains("/dev/full"));
        recorder.nemesis(None, &Event::Ready {});
        assert_eq!(recorder.written().events, 0);
        assert!(recorder.finish().is_err());
    }
}
