//! Reading histories of other tools: Jepsen's EDN and JSON, Porcupine's logs; and our own JSONL.
//!
//! The format is detected from the content. Files are read as a stream: memory is needed for the operations
//! ([`Calls`], 28 bytes each) and one window of the file.
//!
//! | format | content |
//! |---|---|
//! | `jsonl` | one JSON object a line, as `docs/history-format.md` describes; also Jepsen's JSON one object after another |
//! | `jepsen-json` | a JSON array of such objects |
//! | `jepsen-edn` | EDN maps `{:process 0, :type :invoke, :f :read, :value nil}` in a vector, a list or one after another |
//! | `porcupine-log` | lines `… jepsen.util - 0 :invoke :read nil` |
//! | `porcupine-kv` | EDN maps with `:key`, `:f` one of `:get :put :append` |
//!
//! Processes are integers; events of other processes (`:nemesis`) are not operations and are skipped. Values may be
//! `[key value]`, as written by Jepsen's `independent`. This is decided by the first invocation, since a read of a
//! plain register has the value `nil`, and one with a key `[key nil]`. An operation without a completion has an
//! unknown outcome.

mod bytes;
mod echo;
mod edn;
mod json;
mod log;
mod pairing;
mod strings;

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::str::FromStr;

pub(super) use self::bytes::BYTE_ORDER_MARK;
use self::bytes::Bytes;
use self::pairing::Pairing;
pub use self::pairing::{ReadEvent, Watch};
use super::calls::Calls;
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
    /// Jepsen's log lines, as in Porcupine's tests.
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
        match rest[0] {
            b'{' if matches!(next(1), Some(b'"') | None) => Some(Format::Jsonl),
            b'{' if contains(rest, b":key") && contains(rest, b":get") | contains(rest, b":append") => {
                Some(Format::PorcupineKv)
            }
            b'{' | b'(' | b'#' => Some(Format::JepsenEdn),
            b'[' => {
                let brace = rest.iter().position(|byte| *byte == b'{');
                let json = brace.is_some_and(|at| next(at + 1) == Some(b'"'));
                Some(if json { Format::JepsenJson } else { Format::JepsenEdn })
            }
            _ if contains(rest, b"jepsen.util") => Some(Format::PorcupineLog),
            _ => None,
        }
    }
}

fn contains(haystack: &[u8], needle: &[u8]) -> bool {
    memchr::memmem::find(haystack, needle).is_some()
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
    /// The file is UTF-16, as written by PowerShell's `>`.
    #[error("{}: the file is UTF-16: expected UTF-8", path.display())]
    Utf16 {
        /// The file.
        path: PathBuf,
    },
    /// The format is unknown.
    #[error(
        "{}: the format is not recognised: expected JSON objects, EDN maps (`{{:process 0, :type :invoke, …}}`) or `jepsen.util` log lines; --format forces one",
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

/// An error of a parser, without the file's name.
pub enum ParseError {
    /// (line, expected and found)
    Malformed(u64, String),
    /// (line, rule)
    Broken(u64, String),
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
    pair(open(path)?, path, options, Some(watch))
}

fn open(path: &Path) -> Result<File, ImportError> {
    File::open(path).map_err(|source| ImportError::Io { path: path.into(), source })
}

/// Detects the format of a file, and whether it was written by our own recorder: JSON lines that begin with an event
/// of the harness.
///
/// # Errors
/// [`ImportError::Io`].
pub fn sniff_file(path: &Path) -> Result<(Option<Format>, bool), ImportError> {
    sniff(open(path)?, path)
}

/// As [`sniff_file`], for any input; `path` is only for messages.
///
/// # Errors
/// [`ImportError::Io`].
pub fn sniff(input: impl Read, path: &Path) -> Result<(Option<Format>, bool), ImportError> {
    let mut bytes = Bytes::new(input);
    let head = bytes.head();
    let format = Format::sniff(head);
    let ours = format == Some(Format::Jsonl) && is_ours(head);
    match bytes.failed {
        Some(source) => Err(ImportError::Io { path: path.into(), source }),
        None => Ok((format, ours)),
    }
}

/// Whether the first line is a `run` event, with which every recorded history begins.
fn is_ours(head: &[u8]) -> bool {
    #[derive(serde::Deserialize)]
    struct First<'a> {
        process: &'a str,
        f: &'a str,
    }
    let first = head.trim_ascii_start().split(|byte| *byte == b'\n').next().unwrap_or_default();
    serde_json::from_slice::<First>(first).is_ok_and(|first| first.process == "nemesis" && first.f == "run")
}

/// Reads a history from any input; `path` is only for messages.
///
/// # Errors
/// As [`read()`].
pub fn read_from(input: impl Read, path: &Path, options: Options) -> Result<Calls, ImportError> {
    pair(input, path, options, None)
}

fn pair<'a>(
    input: impl Read,
    path: &Path,
    options: Options,
    watch: Option<&'a mut Watch<'a>>,
) -> Result<Calls, ImportError> {
    let mut bytes = Bytes::new(input);
    let sniffed = Format::sniff(bytes.head());
    if bytes.head().trim_ascii().is_empty() && bytes.ended() {
        return Err(ImportError::Empty { path: path.into() });
    }
    if matches!(bytes.head(), [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..]) {
        return Err(ImportError::Utf16 { path: path.into() });
    }
    let Some(format) = options.format.or(sniffed) else {
        return Err(match bytes.failed.take() {
            Some(source) => ImportError::Io { path: path.into(), source },
            None => ImportError::Unrecognised { path: path.into() },
        });
    };
    let mut pairing = Pairing::new(options.keyed, watch);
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
    match parsed {
        Ok(()) => Ok(pairing.finish()),
        Err(ParseError::Malformed(line, what)) => {
            Err(ImportError::Malformed { path: path.into(), line, what })
        }
        Err(ParseError::Broken(line, what)) => Err(ImportError::Broken { path: path.into(), line, what }),
    }
}
