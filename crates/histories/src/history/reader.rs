//! Reading `history.jsonl`.
//!
//! Lines are parsed one at a time into typed fields, so the text is never in memory as a whole. Keys, nodes and
//! operation names are stored once. An operation without a completion, for example because the harness was killed,
//! has the outcome [`Outcome::Info`]: it may have taken effect.
//!
//! The recorder writes whole lines, so only the last one may be incomplete after a kill. It is ignored, as are the
//! NUL bytes that some file systems leave after a power failure. Anything else is an error with file and line:
//! checking a history that was repaired by guessing would prove nothing.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::Value as Json;

use super::import::BYTE_ORDER_MARK;
use super::line::{ClaimField, HistoryLine, LineType, Payload, Process, VersionField};
use super::model::{
    Claim, Delivery, Entry, Fault, Held, History, Life, Logged, MAX_NOT_UNDERSTOOD, Op, Outcome, Removal,
    UnmatchedLine,
};
use super::nemesis::{Edge, Event, Evidence, FaultChange};
use super::starved::Starved;
use super::{Number, SentWrites, Value, Version, refused, spelling};
use crate::history::hash::{FastMap, FastSet};

/// The longest line, in bytes: enough for a snapshot of some hundred thousand keys.
pub const MAX_LINE: u64 = 64 << 20;
/// The most values in a line, each of which takes over a hundred bytes while it is read. A snapshot has five for a key.
const MAX_VALUES: usize = 6_000_000;

/// Why a history cannot be read, with the position.
#[derive(Debug, thiserror::Error)]
#[error("{}{}: {problem}", .file.display(), .line.map(|line| format!(":{line}")).unwrap_or_default())]
pub struct ReadError {
    /// The file, as given by the caller.
    pub file: PathBuf,
    /// The line, from 1; `None` if the file cannot be opened.
    pub line: Option<u64>,
    /// What is wrong.
    pub problem: Problem,
}

/// What is wrong with a history.
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    /// The file cannot be opened or read.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The line is not an event.
    #[error("column {column}: {what}; expected one event, such as {EXAMPLE}")]
    Malformed {
        /// Byte position in the line, from 1.
        column: usize,
        /// The parser's message.
        what: String,
    },
    /// The line is longer than [`MAX_LINE`].
    #[error("the line is longer than {} MiB; expected one event a line", MAX_LINE >> 20)]
    TooLong,
    /// A field has an invalid value.
    #[error("`{field}` of a {event} event is {found}; expected {expected}")]
    Field {
        field: &'static str,
        event: String,
        /// Its value.
        found: String,
        /// What was expected.
        expected: &'static str,
    },
    /// `index` does not increase.
    #[error("index {index} after index {before}; expected indices that increase from line to line")]
    IndexBackwards {
        /// The value of this line.
        index: u64,
        /// The value of the previous line.
        before: u64,
    },
    /// `time` decreases.
    #[error("time {time} ns after time {before} ns; expected times that never decrease")]
    TimeBackwards {
        /// The value of this line.
        time: u64,
        /// The value of the previous line.
        before: u64,
    },
    /// A completion without an invocation.
    #[error("process {process} completes a {f} ({kind}) that it never invoked")]
    NotInvoked {
        process: u64,
        /// The completed operation.
        f: String,
        /// `ok`, `fail` or `info`.
        kind: &'static str,
    },
    /// An invocation while another operation of the process is open.
    #[error(
        "process {process} invokes a {f} while its operation {open} is still open; a process performs one operation at a time"
    )]
    TwoOpen {
        process: u64,
        /// The invoked operation.
        f: String,
        /// Index of the open invocation.
        open: u64,
    },
    /// A completion of another operation than the invoked one.
    #[error("process {process} invoked {invoked} (operation {open}) but completes {completed}")]
    Mismatch {
        process: u64,
        /// Index of the open invocation.
        open: u64,
        /// What was invoked: operation and key.
        invoked: String,
        /// What is completed.
        completed: String,
    },
}

const EXAMPLE: &str = r#"{"index":12,"time":1873465021,"process":3,"type":"invoke","f":"write","key":"k1","value":17,"node":"B"}"#;

/// Reads the history in `path`, and the [writes that nodes sent each other](super::sent) beside it.
pub fn read(path: &Path) -> Result<History, ReadError> {
    let at = |problem| ReadError { file: path.into(), line: None, problem };
    let file = File::open(path).map_err(|error| at(Problem::Io(error)))?;
    let history = read_from(BufReader::with_capacity(1 << 18, file), path)?;
    Ok(History { sent: SentWrites::beside(path), ..history })
}

/// Reads a history from `source`; `name` is used in errors.
pub fn read_from(mut source: impl BufRead, name: &Path) -> Result<History, ReadError> {
    let mut reader = Reader::default();
    let mut line = Vec::new();
    let mut number = 0;
    loop {
        number += 1;
        let at = |problem| ReadError { file: name.into(), line: Some(number), problem };
        line.clear();
        let length = source
            .by_ref()
            .take(MAX_LINE)
            .read_until(b'\n', &mut line)
            .map_err(|error| at(Problem::Io(error)))?;
        if length == 0 {
            return Ok(reader.finish());
        }
        let complete = line.last() == Some(&b'\n');
        if !complete && length as u64 == MAX_LINE {
            return Err(at(Problem::TooLong));
        }
        let text = match line.strip_prefix(BYTE_ORDER_MARK) {
            Some(rest) if number == 1 => rest.trim_ascii(),
            _ => line.trim_ascii(),
        };
        if text.is_empty() {
            continue;
        }
        if let Some(column) = too_many_values(text) {
            let what = format!("this line has more than {} million values", MAX_VALUES / 1_000_000);
            return Err(at(Problem::Malformed { column, what }));
        }
        match serde_json::from_slice::<HistoryLine>(text) {
            Ok(event) => reader.event(event).map_err(at)?,
            Err(_) if !complete => reader.history.torn = true,
            Err(error) => return Err(at(malformed(&error))),
        }
    }
}

/// The column at which a line of JSON exceeds [`MAX_VALUES`].
fn too_many_values(line: &[u8]) -> Option<usize> {
    if line.len() <= MAX_VALUES {
        return None;
    }
    let (mut in_string, mut escaped, mut values) = (false, false, 0);
    line.iter().position(|byte| {
        in_string ^= *byte == b'"' && !escaped;
        escaped = *byte == b'\\' && !escaped;
        values += usize::from(!in_string && matches!(byte, b',' | b'[' | b'{'));
        values > MAX_VALUES
    })
}

fn malformed(error: &serde_json::Error) -> Problem {
    let text = error.to_string();
    let what = text.rsplit_once(" at line ").map_or(text.as_str(), |(what, _)| what);
    Problem::Malformed { column: error.column(), what: what.to_owned() }
}

#[derive(Default)]
struct Reader {
    history: History,
    names: FastSet<Arc<str>>,
    open: FastMap<u64, usize>,
    /// Members of answers that may be versions, with the index of the operation in `ops`.
    fields: Vec<(usize, Json)>,
    last: Option<(u64, u64)>,
}

impl Reader {
    fn event(&mut self, line: HistoryLine) -> Result<(), Problem> {
        if let Some((index, time)) = self.last {
            if line.index <= index {
                return Err(Problem::IndexBackwards { index: line.index, before: index });
            }
            if line.time < time {
                return Err(Problem::TimeBackwards { time: line.time, before: time });
            }
        }
        self.last = Some((line.index, line.time));
        match line.process {
            Process::Nemesis => self.nemesis(line),
            Process::Node => self.deliver(line),
            Process::Client(process) if line.kind == LineType::Invoke => self.invoke(process, line),
            Process::Client(process) => self.complete(process, line),
        }
    }

    fn invoke(&mut self, process: u64, line: HistoryLine) -> Result<(), Problem> {
        if let Some(&open) = self.open.get(&process) {
            let open = self.history.ops[open].index;
            return Err(Problem::TwoOpen { process, f: line.f.into_owned(), open });
        }
        self.open.insert(process, self.history.ops.len());
        let op = Op {
            index: line.index,
            end_index: None,
            process,
            f: self.name(&line.f),
            key: line.key.map(|key| self.name(&key)),
            value: line.value.into_value(),
            node: line.node.map(|node| self.name(&node)),
            version: None,
            invoked_ns: line.time,
            returned_ns: None,
            outcome: Outcome::Info,
            error: None,
            snapshot: None,
            claim: None,
            entries: None,
        };
        self.history.ops.push(op);
        Ok(())
    }

    fn complete(&mut self, process: u64, line: HistoryLine) -> Result<(), Problem> {
        let Some(open) = self.open.remove(&process) else {
            return Err(Problem::NotInvoked {
                process,
                f: line.f.into_owned(),
                kind: line.kind.outcome().name(),
            });
        };
        let invoked = &self.history.ops[open];
        let same_key = line.key.as_deref().is_none_or(|key| invoked.key.as_deref() == Some(key));
        if *invoked.f != *line.f || !same_key {
            let named = |f: &str, key: Option<&str>| key.map_or(f.to_owned(), |key| format!("{f} {key}"));
            return Err(Problem::Mismatch {
                process,
                open: invoked.index,
                invoked: named(&invoked.f, invoked.key.as_deref()),
                completed: named(&line.f, line.key.as_deref()),
            });
        }
        let version = line.version.map(|version| self.version(version)).transpose()?;
        let claim = line.claim.map(|claim| Box::new(self.claim(claim)));
        let error = line.error.map(|error| self.name(&error));
        let node = line.node.map(|node| self.name(&node));
        let ok = line.kind == LineType::Ok;
        let snapshot = match (ok, &*line.f, &line.value) {
            (true, "snapshot", Payload::Json(Json::Object(held))) => Some(Arc::new(self.snapshot(held)?)),
            (true, "snapshot", other) => {
                return Err(Problem::Field {
                    field: "value",
                    event: "snapshot".into(),
                    found: other.to_string(),
                    expected: r#"an object, such as {"k1":{"value":17}}"#,
                });
            }
            _ => None,
        };
        let entries = match (ok, &*line.f, &line.value) {
            (true, "history", Payload::Json(Json::Array(shown))) => Some(Arc::new(entries(shown)?)),
            _ => None,
        };
        let op = &mut self.history.ops[open];
        op.end_index = Some(line.index);
        op.returned_ns = Some(line.time);
        op.outcome = line.kind.outcome();
        op.snapshot = snapshot;
        op.entries = entries;
        if ok && op.snapshot.is_none() && op.entries.is_none() {
            op.succeed(line.value.into_value());
        }
        op.version = version;
        op.error = error;
        op.claim = claim;
        if let Some(fields) = line.fields.filter(|_| ok || &*line.f == "snapshot") {
            self.fields.push((open, fields));
        }
        if let Some(raw) = line.raw {
            let end = if self.history.not_understood.len() < MAX_NOT_UNDERSTOOD { raw.len() } else { 0 };
            self.history.not_understood.insert(op.index, Arc::from(&raw[..end]));
        }
        // Differs from the first node if the client was redirected.
        if node.is_some() && node != op.node {
            let first = std::mem::replace(&mut op.node, node);
            self.history.asked_first.extend(first.map(|first| (op.index, first)));
        }
        Ok(())
    }

    fn deliver(&mut self, line: HistoryLine) -> Result<(), Problem> {
        let field = |field, found: String, expected| {
            Err(Problem::Field { field, event: "deliver".into(), found, expected })
        };
        if let ("unsubscribed", Some(subscriber)) = (&*line.f, line.subscriber) {
            self.history.unsubscribed.insert(subscriber, line.time);
            return Ok(());
        }
        if !["deliver", "removed", "unread"].contains(&&*line.f) {
            return field(
                "f",
                format!("{:?}", &*line.f),
                r#""deliver", "removed" or "unread", the only events of nodes"#,
            );
        }
        let Some(node) = line.node else {
            return field("node", "absent".into(), "the node of the event");
        };
        let ts = match line.ts.into_value() {
            Value::Number(ts) => Some(ts),
            _ => None,
        };
        if &*line.f == "unread" {
            let Value::Text(text) = line.value.into_value() else { return Ok(()) };
            let node = self.name(&node);
            let message_at = line.offset.and_then(|at| usize::try_from(at).ok());
            self.history.unread.push(UnmatchedLine {
                node,
                subscriber: line.subscriber,
                line: text,
                message_at,
            });
            return Ok(());
        }
        let life = line.life.and_then(|life| usize::try_from(life).ok());
        let life = life.unwrap_or_else(|| self.history.life_at(&node, line.time));
        if &*line.f == "removed" {
            let node = self.name(&node);
            self.history.removals.push(Removal { node, life, index: line.index });
            return Ok(());
        }
        let delivery = Delivery {
            life,
            index: line.index,
            time_ns: line.time,
            node: self.name(&node),
            subscriber: line.subscriber,
            key: line.key.map(|key| self.name(&key)),
            entry: Entry { value: line.value.into_value(), offset: line.offset, ts },
        };
        self.history.deliveries.push(delivery);
        Ok(())
    }

    fn nemesis(&mut self, line: HistoryLine) -> Result<(), Problem> {
        let time = line.time;
        let node = line.node.as_deref().map(|node| self.name(node));
        let Some(event) = Event::read(&line.f, line.value.into_json())? else { return Ok(()) };
        match (event, node) {
            (Event::Run(run), _) => (self.history.contract, self.history.asked) = (run.contract, run.checks),
            (Event::Phase(phase), _) => self.history.begin_phase(phase, time),
            (Event::Converged { ms }, _) => self.history.converged_ms = Some(ms),
            (Event::Settled(settled), _) => self.history.settled = Some(settled),
            (Event::Bypass { from, to, seen }, _) => {
                let [from, to] = [from, to].map(|node| self.name(&node));
                self.history.bypasses.push((from, to, seen));
            }
            (Event::Starved { waited_ms, watched_ms }, node) => {
                let watched_ns = (time.saturating_sub(ns(watched_ms)), time);
                self.history.starved.push(Starved { node, watched_ns, waited_ns: ns(waited_ms) });
            }
            (Event::Logged { at_ms, text, place }, Some(node)) => {
                self.history.logged.push(Logged { node, at_ns: ns(at_ms), text, place });
            }
            (Event::Start { pid }, Some(node)) => {
                let life = Life { pid, started_ns: time, ..Life::default() };
                self.history.lives.entry(node).or_default().push(life);
            }
            (Event::Ready {}, Some(node)) => {
                if let Some(life) = self.history.lives.get_mut(&node).and_then(|lives| lives.last_mut()) {
                    life.ready_ns.get_or_insert(time);
                }
            }
            (Event::Exit { exit, expected, log }, Some(node)) => {
                let life = self.ended_life(node, exit.pid);
                life.ended_ns = Some(time);
                (life.signal, life.code, life.expected, life.log) = (exit.signal, exit.code, expected, log);
            }
            (Event::Limit { pid, limit }, Some(node)) => {
                let lives = self.history.lives.get_mut(&node).into_iter().flatten();
                for life in lives.filter(|life| life.pid == pid) {
                    life.limit = Some(limit.clone());
                    life.ended_ns.get_or_insert(time);
                    life.signal.get_or_insert(libc::SIGKILL);
                }
            }
            (Event::Fault { f, value }, _) => self.fault(&f, *value, time),
            (_, None) => {
                return Err(Problem::Field {
                    field: "node",
                    event: line.f.into_owned(),
                    found: "absent".into(),
                    expected: "the node whose process it was",
                });
            }
        }
        Ok(())
    }

    /// The process of `node` that ended.
    fn ended_life(&mut self, node: Arc<str>, pid: Option<u64>) -> &mut Life {
        let lives = self.history.lives.entry(node).or_default();
        // If it was killed for exceeding a limit, its end was already recorded.
        let open = |life: &Life| life.ended_ns.is_none() || life.limit.is_some();
        let ended = lives.iter().rposition(|life| open(life) && pid.is_none_or(|pid| life.pid == pid));
        let ended = ended.unwrap_or_else(|| {
            // The history has no start event, for example because it was written by hand.
            lives.push(Life { pid: pid.unwrap_or_default(), ..Life::default() });
            lives.len() - 1
        });
        &mut lives[ended]
    }

    fn fault(&mut self, f: &str, change: FaultChange, time: u64) {
        let FaultChange { fault: id, edge, target, label, took_effect, evidence } = change;
        let took_effect = took_effect.unwrap_or(false);
        if edge == Edge::Begin {
            let fault = Fault {
                id,
                f: self.name(f),
                target: target.iter().map(|node| self.name(node)).collect(),
                label: if label.is_empty() { f.to_owned() } else { label },
                began_ns: time,
                ended_ns: None,
                took_effect,
                evidence,
            };
            self.history.faults.push(fault);
        } else if let Some(fault) = self.history.faults.iter_mut().rev().find(|fault| fault.id == id) {
            fault.ended_ns = Some(time);
            fault.took_effect |= took_effect;
            // The evidence of its end includes that of its start.
            if evidence != Evidence::default() {
                fault.evidence = evidence;
            }
        }
    }

    fn snapshot(
        &mut self,
        held: &serde_json::Map<String, Json>,
    ) -> Result<BTreeMap<Arc<str>, Held>, Problem> {
        let mut keys = BTreeMap::new();
        for (key, json) in held {
            let Json::Object(entry) = json else {
                return Err(Problem::Field {
                    field: "value",
                    event: "snapshot".into(),
                    found: format!("{json} under {key:?}"),
                    expected: r#"an object with "value" and, where exposed, "version" for each key"#,
                });
            };
            let version = match entry.get("version") {
                None | Some(Json::Null) => None,
                Some(json) => Some(Version::from_json(json).ok_or_else(|| bad_version("snapshot", json))?),
            };
            let version = version.map(|version| Version { origin: self.name(&version.origin), ..version });
            let value = entry.get("value").map_or(Value::Nil, Value::from_json);
            keys.insert(self.name(key), Held { value, version });
        }
        Ok(keys)
    }

    fn claim(&mut self, field: ClaimField) -> Claim {
        Claim {
            achieved: field.achieved,
            acks: field.acks,
            term: field.term,
            role: field.role.map(|role| self.name(&role)),
            leader: field.leader.map(|leader| self.name(&leader)),
        }
    }

    fn version(&mut self, field: VersionField) -> Result<Version, Problem> {
        let ts = field.ts.into_value();
        let ts = Number::of_version(&ts).ok_or_else(|| bad_version("completion", &ts.to_json()))?;
        Ok(Version { ts, origin: self.name(field.origin.as_deref().unwrap_or_default()) })
    }

    fn name(&mut self, name: &str) -> Arc<str> {
        match self.names.get(name) {
            Some(known) => known.clone(),
            None => {
                let new: Arc<str> = name.into();
                self.names.insert(new.clone());
                new
            }
        }
    }

    fn finish(mut self) -> History {
        refused::take(&mut self.history, &mut self.fields);
        spelling::detect_versions(&mut self.history, self.fields);
        self.history
    }
}

/// The value of an `ok` `history`: `[{"value":"m1","offset":0,"ts":17}, …]`.
fn entries(shown: &[Json]) -> Result<Vec<Entry>, Problem> {
    let entry = |json: &Json| {
        let value = json.get("value").ok_or_else(|| Problem::Field {
            field: "value",
            event: "history".into(),
            found: json.to_string(),
            expected: r#"entries such as {"value":"m1","offset":0,"ts":17}"#,
        })?;
        Ok(Entry {
            value: Value::from_json(value),
            offset: json.get("offset").and_then(Json::as_u64),
            ts: json.get("ts").and_then(Number::from_json),
        })
    };
    shown.iter().map(entry).collect()
}

fn bad_version(event: &str, found: &Json) -> Problem {
    Problem::Field {
        field: "version",
        event: event.into(),
        found: found.to_string(),
        expected: r#"a version whose ts is a number, such as {"ts":9,"origin":"B"}"#,
    }
}

fn ns(ms: u64) -> u64 {
    ms.saturating_mul(1_000_000)
}
