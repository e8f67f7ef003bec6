//! Reading `history.jsonl` with all that a run records.
//!
//! The file is decoded, parsed and limited as [any other history](super::import), and its events are paired by the same
//! rules. The text is never in memory as a whole. Keys, nodes and operation names are stored once. An operation without
//! a completion, for example because the harness was killed, has the outcome [`Info`](super::Outcome::Info): it may have
//! taken effect.
//!
//! The recorder writes whole lines, so only the last one may be incomplete after a kill. It is ignored, as are the
//! NUL bytes that some file systems leave after a power failure. Anything else is an error with file and line:
//! checking a history that was repaired by guessing would prove nothing.

mod harness;
mod line;
mod nodes;
mod operations;
mod problem;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, Read};
use std::path::Path;

use self::line::{Names, Process, RunLine};
use self::operations::Operations;
#[doc(hidden)]
pub use self::operations::{REFUSAL, STALE_TOKEN, UNCONFIRMED};
pub use self::problem::{MAX_LINE, Problem, ReadError};
use super::assertion::{self, Assertions};
use super::machine::{self, MachineEvidence};
use super::model::{History, Settled};
use super::nemesis::Declared;
use super::sent::SentWrites;
use super::suspended::{self, Suspension};
use super::syntax::bytes::Bytes;
use super::syntax::decode::decoded;
use super::syntax::line::Line;

/// Reads the history in `path`, and the [writes that nodes sent each other](super::sent) beside it.
pub fn read(path: &Path) -> Result<History, ReadError> {
    read_observed(path).map(|(history, _)| history)
}

/// Reads a history from `source`; `name` is used in errors.
pub fn read_from(source: impl BufRead, name: &Path) -> Result<History, ReadError> {
    read_observed_from(source, name).map(|(history, _)| history)
}

/// All that the harness has recorded and a [`History`] has no place for.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Observed {
    /// What the first event says besides the contract and the checks.
    pub declared: Declared,
    /// What faults did to the machines of nodes.
    pub machines: Vec<MachineEvidence>,
    /// When the harness stood still, in order.
    pub suspensions: Vec<Suspension>,
    /// How a reply answers something else than was asked, by the index of the operation.
    pub mismatches: BTreeMap<u64, String>,
    /// What nodes reported of the assertions inside them.
    #[doc(hidden)]
    pub assertions: Assertions,
    /// When the last wait for watchers ended (ns), and how.
    #[doc(hidden)]
    pub watched: Option<(u64, Settled)>,
    /// The last end of the final operations.
    #[doc(hidden)]
    pub ending: Option<super::ending::Ending>,
    /// Why a violation may be the doing of the harness or of its hosts.
    #[doc(hidden)]
    pub doubt: Option<String>,
    /// What has ended the load before its time.
    #[doc(hidden)]
    pub cut_short: Option<String>,
    /// What clients have returned for operations that did not succeed, by their index.
    #[doc(hidden)]
    pub failed_outputs: BTreeMap<u64, serde_json::Value>,
    /// The indices of the writes that are marked [`UNCONFIRMED`].
    #[doc(hidden)]
    pub unconfirmed: BTreeSet<u64>,
    /// The indices of the operations that are marked as a [`REFUSAL`].
    #[doc(hidden)]
    pub refusals: BTreeSet<u64>,
}

/// As [`read`], with all else that the harness has observed.
pub fn read_observed(path: &Path) -> Result<(History, Observed), ReadError> {
    let at = |problem| ReadError { file: path.into(), line: None, problem };
    let mut file = File::open(path).map_err(|error| at(Problem::Io(error)))?;
    let (read, sent) = std::thread::scope(|scope| {
        let beside = std::thread::Builder::new().spawn_scoped(scope, || SentWrites::beside(path));
        let read = read_lines(&mut file, path);
        (read, beside.ok().and_then(|thread| thread.join().ok()).unwrap_or_else(|| SentWrites::beside(path)))
    });
    read.map(|(history, observed)| (History { sent, ..history }, observed))
}

/// As [`read_from`], with the same.
pub fn read_observed_from(mut source: impl BufRead, name: &Path) -> Result<(History, Observed), ReadError> {
    read_lines(&mut source, name)
}

fn read_lines(source: &mut dyn Read, name: &Path) -> Result<(History, Observed), ReadError> {
    let at = |line, problem| ReadError { file: name.into(), line: Some(line), problem };
    let mut bytes = Bytes::new(decoded(source).map_err(|error| at(1, Problem::Io(error)))?);
    bytes.look_ahead();
    let mut reader = Reader::default();
    loop {
        let line = bytes.whole_line();
        let (length, is_whole) = (line.len(), line.ends_with(b"\n"));
        let added = reader.add(line.trim_ascii(), is_whole);
        if let Some(error) = bytes.failed.take_if(|_| !is_whole) {
            return Err(at(bytes.line, Problem::Io(error)));
        }
        if !is_whole && length as u64 >= MAX_LINE {
            return Err(at(bytes.line, Problem::TooLong));
        }
        added.map_err(|problem| at(bytes.line, problem))?;
        if !is_whole {
            drop(bytes);
            return Ok(reader.finish());
        }
        bytes.skip(length);
        bytes.line += 1;
    }
}

#[derive(Default)]
struct Reader {
    history: History,
    observed: Observed,
    names: Names,
    operations: Operations,
    /// The index and the time of the last event.
    last: Option<(u64, u64)>,
}

impl Reader {
    /// Adds the event on a line, which `is_whole` if it has a line break.
    fn add(&mut self, text: &[u8], is_whole: bool) -> Result<(), Problem> {
        let Reader { history, observed, names, operations, last } = self;
        let padding = text.iter().rev().take_while(|byte| !is_whole && **byte == 0).count();
        history.torn = padding > 0;
        let text = &text[..text.len() - padding];
        if text.is_empty() {
            return Ok(());
        }
        let mut members = Line::default();
        if let Err(problem) = line::parse(text, &mut members) {
            history.torn = !is_whole;
            return if is_whole { Err(problem) } else { Ok(()) };
        }
        let line = &RunLine::new(text, &members, names)?;
        match last.replace((line.index, line.time)) {
            Some((before, _)) if line.index <= before => {
                return Err(Problem::IndexBackwards { index: line.index, before });
            }
            Some((_, before)) if line.time < before => {
                return Err(Problem::TimeBackwards { time: line.time, before });
            }
            _ => {}
        }
        match (line.process, line.outcome) {
            (Process::Nemesis, _) if &*line.f == machine::EVENT => {
                observed.machines.extend(harness::machine_evidence(line));
                Ok(())
            }
            (Process::Nemesis, _) if &*line.f == suspended::EVENT => {
                observed.suspensions.extend(harness::suspension(line));
                Ok(())
            }
            (Process::Nemesis, _) if [assertion::EVENT, assertion::GAP_EVENT].contains(&&*line.f) => {
                harness::add_assertion(&mut observed.assertions, names, line)
            }
            (Process::Nemesis, _) if &*line.f == "doubt" => {
                let why = line.members.value.to_json();
                observed
                    .doubt
                    .get_or_insert_with(|| why.as_str().unwrap_or("the run is in doubt").to_owned());
                Ok(())
            }
            (Process::Nemesis, _) if &*line.f == "cut-short" => {
                observed.cut_short = line.members.value.to_json().as_str().map(str::to_owned);
                Ok(())
            }
            (Process::Nemesis, _) if &*line.f == "failed-output" => {
                let value = line.members.value.to_json();
                observed.failed_outputs.extend(value["of"].as_u64().map(|of| (of, value["output"].clone())));
                Ok(())
            }
            (Process::Nemesis, _) if &*line.f == "watched" => {
                observed.watched = harness::watched(line);
                Ok(())
            }
            (Process::Nemesis, _) if &*line.f == super::ending::EVENT => {
                observed.ending = serde_json::from_value(line.members.value.to_json()).ok();
                Ok(())
            }
            // The fault of that name declares nothing.
            (Process::Nemesis, _)
                if &*line.f == "run" && line.members.value.to_json().get("fault").is_none() =>
            {
                observed.declared = harness::declared(line);
                operations.is_custom = observed.declared.load.as_deref() == Some(super::CUSTOM_LOAD);
                harness::add(history, names, line)
            }
            (Process::Nemesis, _) => harness::add(history, names, line),
            (Process::Node, _) => nodes::add(history, names, line),
            (Process::Client(process), None) => operations.invoke(history, names, process, line),
            (Process::Client(process), Some(outcome)) => {
                operations.complete(history, names, (process, outcome), line)
            }
        }
    }

    fn finish(self) -> (History, Observed) {
        let Reader { mut history, observed, names, operations, .. } = self;
        drop(names);
        operations.versions.finish(&mut history);
        (
            history,
            Observed {
                mismatches: operations.mismatches,
                unconfirmed: operations.unconfirmed,
                refusals: operations.refusals,
                ..observed
            },
        )
    }
}
