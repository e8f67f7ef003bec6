//! Reading histories of other tools: Jepsen's EDN and JSON, Porcupine's logs; and our own JSONL.
//!
//! The format is detected from the content. Files are read as a stream: memory is needed for the operations
//! ([`Calls`], 28 bytes each, and 16 for their times) and one window of the file. It may be compressed with gzip, and
//! may be UTF-16.
//!
//! | format | content |
//! |---|---|
//! | `jsonl` | one JSON object a line, as `docs/reference/history-format.md` describes; also Jepsen's JSON one object after another |
//! | `jepsen-json` | a JSON array of such objects |
//! | `jepsen-edn` | EDN maps `{:process 0, :type :invoke, :f :read, :value nil}` in a vector, a list or one after another |
//! | `porcupine-log` | lines `0 :invoke :read nil`, alone as in Jepsen's `history.txt` or in its logs |
//! | `porcupine-kv` | EDN maps with `:key`, `:f` one of `:get :put :append` |
//!
//! The list of events may be a field of an object. Clients have numbers or names; events of the nemesis are not
//! operations. Whatever is not used is counted in [`Calls::notes`]. Values may be
//! `[key value]`, as written by Jepsen's `independent`. This is decided by the first invocation, since a read of a
//! plain register has the value `nil`, and one with a key `[key nil]`. An operation without a completion has an
//! unknown outcome. Transactions may come without invocations and without processes, as Elle takes them.
//!
//! A new format needs a reader here that pushes `Draft`s into `Pairing`, a name in `Format`, and a way to
//! tell it in `Format::sniff`. Writers are in `export/`; test one by reading its output with somebody else's
//! library and ours.

mod clients;
mod draft;
mod echo;
mod edn;
mod event;
mod finals;
mod json;
mod log;
mod order;
mod outcomes;
mod pairing;
mod reading;
mod steps;
mod tuples;
mod uninvoked;

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

pub use self::finals::with_final_reads_only;
pub use self::order::Order;
use self::pairing::Pairing;
pub use self::pairing::{ReadEvent, Watch};
pub use self::reading::OtherReading;
use super::calls::Calls;
use super::syntax::bytes::Bytes;
pub use super::syntax::decode::decoded;
pub use super::syntax::error::ParseError;
use super::syntax::error::printable;
use super::syntax::json::Cursor;
use super::syntax::limits::Size;
use super::syntax::line::Line;
use super::syntax::wrapper::{contains, is_list_of_events};
use super::transactions::Transactions;
use super::transactions::decode::{Decoder, Refusal};
use crate::names::unknown;

/// A format of histories that can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Our own format, and Jepsen's JSON with one object after another.
    Jsonl,
    /// A JSON array of events.
    JepsenJson,
    /// EDN maps in a vector, in a list or one after another.
    JepsenEdn,
    /// Jepsen's `history.txt` and its logs, as in Porcupine's tests.
    PorcupineLog,
    /// Porcupine's key-value histories: EDN maps with a `:key`.
    PorcupineKv,
}

crate::named!(Format {
    Jsonl = "jsonl",
    JepsenJson = "jepsen-json",
    JepsenEdn = "jepsen-edn",
    PorcupineLog = "porcupine-log",
    PorcupineKv = "porcupine-kv",
});

impl Format {
    /// Detects the format from the first bytes of a file; `None` if it matches none.
    pub fn sniff(head: &[u8]) -> Option<Format> {
        let mut rest = head;
        loop {
            let skipped = rest.iter().take_while(|byte| byte.is_ascii_whitespace() || **byte == b',').count();
            rest = &rest[skipped..];
            match rest.first() {
                None => return Some(Format::Jsonl),
                Some(b';') => {
                    let line = rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len());
                    rest = &rest[line..];
                }
                Some(_) => break,
            }
        }
        let next = |skip: usize| rest.iter().skip(skip).find(|byte| !byte.is_ascii_whitespace()).copied();
        let begins_as_data = match rest {
            [b'[' | b'(', ..] => matches!(next(1), Some(b'{' | b'#' | b';')),
            [b'#', tag, ..] => tag.is_ascii_alphabetic() || matches!(tag, b'_' | b':'),
            _ => false,
        };
        match rest[0] {
            b'{' if next(1) == Some(b'"') && wraps_a_list(rest) => Some(Format::JepsenJson),
            b'{' if matches!(next(1), Some(b'"') | None) => Some(Format::Jsonl),
            b'{' if contains(rest, b":key") && contains(rest, b":get") | contains(rest, b":append") => {
                Some(Format::PorcupineKv)
            }
            b'{' => Some(Format::JepsenEdn),
            // A log may begin with a date in brackets, or with a comment.
            _ if !begins_as_data && log::is_log(rest) => Some(Format::PorcupineLog),
            b'(' | b'#' => Some(Format::JepsenEdn),
            b'[' => {
                let brace = rest.iter().position(|byte| *byte == b'{');
                let json = brace.is_some_and(|at| next(at + 1) == Some(b'"'));
                Some(if json { Format::JepsenJson } else { Format::JepsenEdn })
            }
            _ => None,
        }
    }
}

/// Whether the first object of a JSON text has a list of events before it has a process.
fn wraps_a_list(head: &[u8]) -> bool {
    let before = memchr::memmem::find(head, b"\"process\"").unwrap_or(0);
    memchr::memchr_iter(b'[', &head[..before]).rev().take(8).any(|at| is_list_of_events(b"", &head[at..]))
}

impl FromStr for Format {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Format::from_name(name).ok_or_else(|| unknown("format", name, &Format::NAMES))
    }
}

/// How to read a history.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The format; `None`: detected from the content.
    pub format: Option<Format>,
    /// Whether values are `[key value]`; `None`: decided by the first invocation.
    pub keyed: Option<bool>,
}

/// Why a history could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The file cannot be read.
    #[error("{}: cannot be read: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The format is unknown.
    #[error(
        "{}: the format is not recognised: expected JSON objects, EDN maps (`{{:process 0, :type :invoke, …}}`) or lines of Jepsen's history.txt or log; --format forces one",
        path.display()
    )]
    Unrecognised {
        /// The file.
        path: PathBuf,
    },
    /// The file is empty.
    #[error("{}: the file is empty: expected a history", path.display())]
    Empty {
        /// The file.
        path: PathBuf,
    },
    /// A line does not match the format.
    #[error("{}:{line}: {what}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: u64,
        /// What was expected and what was found.
        what: String,
    },
    /// The events contradict each other.
    #[error("{}:{line}: this history is inconsistent: {what}", path.display())]
    Broken {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: u64,
        /// The contradiction.
        what: String,
    },
    /// The callback of [`read_watched`] failed.
    #[error("{0}")]
    Refused(std::io::Error),
}

/// Reads a history from a file.
///
/// # Errors
/// [`ImportError`]: with file, line and what was expected.
pub fn read(path: &Path, options: Options) -> Result<Calls, ImportError> {
    read_from(open(path)?, path, options)
}

/// As [`read()`], and calls `watch` for each event.
///
/// # Errors
/// As [`read()`]; and [`ImportError::Refused`] with an error of `watch`.
pub fn read_watched(path: &Path, options: Options, watch: &mut Watch<'_>) -> Result<Calls, ImportError> {
    read_watched_from(open(path)?, path, options, watch)
}

pub(super) fn read_watched_from(
    input: impl Read,
    path: &Path,
    options: Options,
    watch: &mut Watch<'_>,
) -> Result<Calls, ImportError> {
    pair(input, path, options, None, Purpose::Watch(watch)).map(|(calls, _)| calls)
}

fn open(path: &Path) -> Result<File, ImportError> {
    File::open(path).map_err(|source| ImportError::Io { path: path.into(), source })
}

/// Detects the format of a file, and whether it was written by our own recorder: JSON lines that begin with an event
/// of the harness.
///
/// # Errors
/// [`ImportError::Io`].
pub fn sniff(input: impl Read, path: &Path) -> Result<(Option<Format>, bool), ImportError> {
    let mut bytes = bytes_of(input, path)?;
    let head = bytes.look_ahead();
    let format = Format::sniff(head);
    let ours = format == Some(Format::Jsonl) && is_ours(head);
    match bytes.failed {
        Some(source) => Err(ImportError::Io { path: path.into(), source }),
        None => Ok((format, ours)),
    }
}

/// Whether the first line is a `run` event, with which every recorded history begins.
fn is_ours(head: &[u8]) -> bool {
    let first = head.trim_ascii_start().split(|byte| *byte == b'\n').next().unwrap_or_default();
    let (mut cursor, mut line) = (Cursor::new(first, 1, Size::new(true)), Line::default());
    first.starts_with(b"{")
        && line.read(&mut cursor).is_ok()
        && cursor.next_byte().is_none()
        && *line.process.name() == *b"nemesis"
        && *line.f.name() == *b"run"
}

/// Reads a history from any input; `path` is only for messages.
///
/// # Errors
/// As [`read()`].
pub fn read_from(input: impl Read, path: &Path, options: Options) -> Result<Calls, ImportError> {
    read_ordered(input, path, options, None).map(|(calls, _)| calls)
}

/// As [`read_from`], with the other meanings that the file may have. Without `order`, the file shows it.
///
/// # Errors
/// As [`read()`]; also if `order` is [`Order::Time`] and an operation has no time.
pub fn read_ordered(
    input: impl Read,
    path: &Path,
    options: Options,
    order: Option<Order>,
) -> Result<(Calls, Vec<OtherReading>), ImportError> {
    pair(input, path, options, order, Purpose::Calls)
}

/// As [`read_ordered`], for a program of the user: outcomes and values stay as they are, whatever the operations are called.
///
/// # Errors
/// As [`read_ordered`].
#[doc(hidden)]
pub fn read_verbatim(
    input: impl Read,
    path: &Path,
    options: Options,
    order: Option<Order>,
) -> Result<(Calls, Vec<OtherReading>), ImportError> {
    pair(input, path, options, order, Purpose::Verbatim)
}

/// Why a history could not be read as transactions.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TransactionsError {
    /// The file cannot be read, or has a mistake such as a malformed step.
    #[error(transparent)]
    Unreadable(ImportError),
    /// The file has other operations, or repeats a value for a key, so that reads do not show who wrote it.
    /// [`read_from`] may read it.
    #[error(transparent)]
    Unsuitable(ImportError),
}

/// Reads a history of transactions, in less time and memory than [`read_ordered`] and [`Transactions::from_calls`] take.
///
/// # Errors
/// [`TransactionsError`]: with file, line and what was expected.
pub fn read_transactions(
    input: impl Read,
    path: &Path,
    options: Options,
    order: Option<Order>,
) -> Result<Transactions, TransactionsError> {
    let mut decoder = Decoder::default();
    let paired = pair(input, path, options, order, Purpose::Transactions(&mut decoder));
    let (calls, readings) = paired.map_err(|error| match (error, decoder.refusal) {
        (ImportError::Broken { path, line, what }, Some(Refusal::Unsuitable)) => {
            TransactionsError::Unsuitable(ImportError::Malformed { path, line, what })
        }
        (ImportError::Broken { path, line, what }, Some(Refusal::Malformed)) => {
            TransactionsError::Unreadable(ImportError::Malformed { path, line, what })
        }
        (error, _) => TransactionsError::Unreadable(error),
    })?;
    let steps = Arc::new(decoder.finish(calls.keys.clone()));
    let mut transactions = Transactions::of_decoded(calls, steps.clone());
    let other = |reading: OtherReading| (Transactions::of_decoded(reading.calls, steps.clone()), reading.why);
    transactions.other_orders = readings.into_iter().map(other).collect();
    Ok(transactions)
}

fn bytes_of<'a>(input: impl Read + 'a, path: &Path) -> Result<Bytes<Box<dyn Read + 'a>>, ImportError> {
    decoded(input).map(Bytes::new).map_err(|source| ImportError::Io { path: path.into(), source })
}

/// What the events are read for.
enum Purpose<'a> {
    Calls,
    Verbatim,
    Watch(&'a mut Watch<'a>),
    Transactions(&'a mut Decoder),
}

fn pair<'a>(
    input: impl Read,
    path: &Path,
    options: Options,
    order: Option<Order>,
    purpose: Purpose<'a>,
) -> Result<(Calls, Vec<OtherReading>), ImportError> {
    let mut bytes = bytes_of(input, path)?;
    let sniffed = Format::sniff(bytes.look_ahead());
    if bytes.rest().trim_ascii().is_empty() && bytes.ended() {
        return Err(ImportError::Empty { path: path.into() });
    }
    let Some(format) = options.format.or(sniffed) else {
        return Err(match bytes.failed.take() {
            Some(source) => ImportError::Io { path: path.into(), source },
            None => ImportError::Unrecognised { path: path.into() },
        });
    };
    // The recorder has a field for the key, so a value with two elements is not `[key value]`.
    let keyed = options.keyed.or_else(|| is_ours(bytes.rest()).then_some(false));
    let mut pairing = Pairing::new(keyed);
    match purpose {
        Purpose::Calls => {}
        Purpose::Verbatim => pairing.is_verbatim = true,
        Purpose::Watch(watch) => pairing.watch = Some(watch),
        Purpose::Transactions(decoder) => pairing.decoder = Some(decoder),
    }
    let parsed = match format {
        Format::Jsonl | Format::JepsenJson => json::read(&mut bytes, &mut pairing),
        Format::JepsenEdn | Format::PorcupineKv => edn::read(&mut bytes, &mut pairing),
        Format::PorcupineLog => log::read(&mut bytes, &mut pairing),
    };
    if let Some(source) = bytes.failed {
        return Err(ImportError::Io { path: path.into(), source });
    }
    if let Some(why) = pairing.refused {
        return Err(ImportError::Refused(why));
    }
    let parsed = parsed.and_then(|()| match pairing.times.missing.filter(|_| order == Some(Order::Time)) {
        Some(line) => {
            Err(ParseError::Malformed(line, "expected a time in this event, to order it by".into()))
        }
        None => Ok(()),
    });
    let path = path.into();
    match parsed {
        Ok(()) => Ok(pairing.finish(order)),
        Err(ParseError::Malformed(line, what)) => {
            Err(ImportError::Malformed { path, line, what: printable(&what) })
        }
        Err(ParseError::Broken(line, what)) => {
            Err(ImportError::Broken { path, line, what: printable(&what) })
        }
    }
}
