//! Writing histories for other tools: Jepsen's EDN, which Knossos and Elle read, and JSON lines.
//!
//! The file is read twice: first to find errors before anything is written, and to count the keys; then to convert
//! each event. Memory is needed as for reading (28 bytes per operation).
//!
//! Functions, types, the parts of transactions and keys of maps become keywords if they are valid names; strings stay
//! strings. Importing the result gives the same history.

mod edn;
mod jsonl;
mod time;

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::path::Path;
use std::str::FromStr;

use serde_json::Value as Json;

use self::edn::Keys;
use super::calls::Calls;
use super::import::{self, ImportError, Options, ReadEvent};

/// An output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// Jepsen's EDN, one event per line.
    Edn,
    /// JSON lines, as written by our own recorder.
    Jsonl,
}

crate::named!(Target { Edn = "edn", Jsonl = "jsonl" });

impl FromStr for Target {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Target::from_name(name).ok_or_else(|| {
            format!("histories are written as {}, not as `{name}`", Target::NAMES.join(" or "))
        })
    }
}

/// The result of a conversion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Converted {
    /// Number of events written.
    pub events: u64,
    /// Number of events of snapshots that were left out, because Knossos and Elle do not support them.
    pub snapshots_left_out: u64,
    /// Number of events without a time, whose position was written instead.
    pub without_time: u64,
    /// The only key, if it was left out of the values.
    pub key_left_out: Option<String>,
}

/// Writes the history in `path` to the output that `open` returns. `open` is called after the history was checked,
/// and each write is one whole line.
///
/// # Errors
/// [`ImportError`]; [`ImportError::Refused`] is an error of the output.
pub fn convert<W: Write>(
    path: &Path,
    options: Options,
    target: Target,
    open: impl FnOnce() -> io::Result<W>,
) -> Result<Converted, ImportError> {
    let calls = import::read(path, options)?;
    let (keys, only) = keys(&calls);
    // Pairs that were first taken for keys and values have turned out to be elements.
    let has_pairs = calls.keys.len() > 1 && calls.calls.iter().all(|call| call.key == 0);
    let options = Options { keyed: options.keyed.or(has_pairs.then_some(false)), ..options };
    drop(calls);
    let mut out = open().map_err(ImportError::Refused)?;
    let mut converted = Converted::default();
    if target == Target::Edn && keys == Keys::None {
        converted.key_left_out = only;
    }
    let mut ours = None;
    let mut line = String::new();
    import::read_watched(path, options, &mut |seen| {
        let ours = *ours.get_or_insert(begins_a_run(&seen));
        if ours && target == Target::Edn && seen.f == "snapshot" {
            converted.snapshots_left_out += 1;
            return Ok(());
        }
        converted.events += 1;
        converted.without_time += u64::from(seen.time.is_none());
        line.clear();
        match target {
            Target::Edn if ours && keys == Keys::None => edn::event(&seen, Keys::Field, &mut line),
            Target::Edn => edn::event(&seen, keys, &mut line),
            Target::Jsonl => jsonl::event(&seen, &mut line),
        }
        line.push('\n');
        out.write_all(line.as_bytes())
    })?;
    out.flush().map_err(ImportError::Refused)?;
    Ok(converted)
}

fn begins_a_run(seen: &ReadEvent<'_>) -> bool {
    seen.process == "nemesis" && seen.f == "run"
}

/// Converts the EDN of a recorded run back to JSON lines, which go to the output that `open` returns. `path` is only for
/// messages.
///
/// The result is `None` if `input` is another history, cannot be read, or has lost something in [`convert`]: snapshots, or the
/// keys of deliveries.
///
/// # Errors
/// Those of the output.
pub fn restore_run<W: Write>(
    input: impl Read,
    path: &Path,
    mut open: impl FnMut() -> io::Result<W>,
) -> io::Result<Option<W>> {
    let (mut out, mut line, mut next, mut is_whole) = (None, String::new(), 0, true);
    let read = import::read_watched_from(input, path, Options::default(), &mut |seen| {
        let is_ours = next > 0 || begins_a_run(&seen) && seen.value.get("nodes").is_some();
        is_whole = is_ours && seen.position == next && seen.process != "node";
        if !is_whole {
            return Err(io::ErrorKind::InvalidData.into());
        }
        next += 1;
        line.clear();
        jsonl::event(&seen, &mut line);
        line.push('\n');
        let opened = out.take().map_or_else(&mut open, Ok)?;
        out.insert(opened).write_all(line.as_bytes())
    });
    match read {
        Ok(_) => Ok(out),
        Err(ImportError::Refused(error)) if is_whole => Err(error),
        Err(_) => Ok(None),
    }
}

/// How to write keys, and the only key if it is left out.
fn keys(calls: &Calls) -> (Keys, Option<String>) {
    let mut used = BTreeSet::new();
    for call in &calls.calls {
        used.insert(call.key);
        if used.len() > 1 {
            return (Keys::Tuples, None);
        }
    }
    let only = used.first().and_then(|key| calls.keys.get(*key as usize)).filter(|key| !key.is_nil());
    // Readers decide by the first invocation whether values are `[key value]`, and would misinterpret a pair.
    let pair = |call: &super::calls::Call| match calls.values.get(call.input).to_json() {
        Json::Array(items) => items.len() == 2,
        _ => false,
    };
    if only.is_some() && calls.calls.first().is_some_and(pair) {
        return (Keys::Tuples, None);
    }
    (Keys::None, only.map(ToString::to_string))
}
