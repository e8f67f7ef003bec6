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
mod older;
mod operations;
mod problem;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, Read};
use std::path::Path;

use self::line::{Names, Process, RunLine};
use self::operations::Operations;
#[doc(hidden)]
pub use self::operations::{REFUSAL, STALE_TOKEN, UNCONFIRMED};
pub use self::problem::{MAX_LINE, Problem, ReadError};
use super::sent::SentWrites;
use super::syntax::bytes::Bytes;
use super::syntax::decode::decoded;
use super::syntax::line::Line;
use super::{History, Op, Phase};

/// Reads the history in `path`, and the [writes that nodes sent each other](super::sent) beside it.
pub fn read(path: &Path) -> Result<History, ReadError> {
    with_sent(path, || {
        let file = File::open(path).map_err(|error| ReadError {
            file: path.into(),
            line: None,
            problem: Problem::Io(error),
        })?;
        read_from(std::io::BufReader::new(file), path)
    })
}

/// What `read` makes of the history in `path`, with the writes beside it, which another thread reads meanwhile.
pub(super) fn with_sent(
    path: &Path,
    read: impl FnOnce() -> Result<History, ReadError>,
) -> Result<History, ReadError> {
    std::thread::scope(|scope| {
        let beside = std::thread::Builder::new().spawn_scoped(scope, || SentWrites::beside(path));
        let history = read()?;
        let sent =
            beside.ok().and_then(|thread| thread.join().ok()).unwrap_or_else(|| SentWrites::beside(path));
        Ok(history.with_sent(sent))
    })
}

/// Reads a history from `source`; `name` is used in errors.
pub fn read_from(source: impl BufRead, name: &Path) -> Result<History, ReadError> {
    let at = |error| ReadError { file: name.into(), line: Some(1), problem: Problem::Io(error) };
    let mut reader = Reader::default();
    reader.read(&mut decoded(source).map_err(at)?, name)?;
    Ok(reader.finish())
}

/// The table of a history, which grows with each line.
#[derive(Default)]
pub(super) struct Reader {
    history: History,
    names: Names,
    operations: Operations,
    /// The index and the time of the last event.
    last: Option<(u64, u64)>,
    lines: u64,
}

impl Reader {
    /// Adds the next lines. Only the last part of a history may end within one.
    pub(super) fn read(&mut self, source: &mut dyn Read, name: &Path) -> Result<(), ReadError> {
        let mut bytes = Bytes::new(source);
        bytes.look_ahead();
        loop {
            let number = self.lines + 1;
            let at = |problem| ReadError { file: name.into(), line: Some(number), problem };
            let line = bytes.whole_line();
            let (length, is_whole) = (line.len(), line.ends_with(b"\n"));
            let added = self.add(line.trim_ascii(), is_whole);
            if let Some(error) = bytes.failed.take_if(|_| !is_whole) {
                return Err(at(Problem::Io(error)));
            }
            if !is_whole && length as u64 >= MAX_LINE {
                return Err(at(Problem::TooLong));
            }
            added.map_err(at)?;
            if !is_whole {
                return Ok(());
            }
            bytes.skip(length);
            self.lines += 1;
        }
    }

    /// Adds the event on a line, which `is_whole` if it has a line break.
    fn add(&mut self, text: &[u8], is_whole: bool) -> Result<(), Problem> {
        let Reader { history, names, operations, last, .. } = self;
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
            (Process::Nemesis, _) => harness::add(history, names, line),
            (Process::Node, _) => nodes::add(history, names, line),
            (Process::Client(process), None) => operations.invoke(history, names, process, line),
            (Process::Client(process), Some(outcome)) => {
                operations.complete(history, names, (process, outcome), line)
            }
        }
    }

    pub(super) fn count(&self) -> usize {
        self.history.ops.len()
    }

    /// A copy of what has been read: the operations from row `first` on, the deliveries since then, and all else.
    pub(super) fn copy(&mut self, first: usize) -> History {
        let whole = &mut self.history;
        // They are set aside, so that only a part of them is cloned.
        let (ops, deliveries) = (std::mem::take(&mut whole.ops), std::mem::take(&mut whole.deliveries));
        let since = ops.get(first).filter(|_| first > 0).map_or(0, |op| op.index);
        let later = deliveries[deliveries.partition_point(|it| it.index < since)..].to_vec();
        let mut part = History { ops: ops[first..].to_vec(), deliveries: later, ..whole.clone() };
        (whole.ops, whole.deliveries) = (ops, deliveries);
        self.operations.versions.apply(&mut part, first);
        concluded(part)
    }

    pub(super) fn finish(self) -> History {
        let Reader { mut history, operations, .. } = self;
        history.ops.shrink_to_fit();
        operations.versions.apply(&mut history, 0);
        concluded(history)
    }
}

/// Adds what follows from all events together.
fn concluded(mut history: History) -> History {
    older::migrate(&mut history);
    let done_ns = history.phase_began_ns(Phase::Done);
    history.suspensions.retain(|suspension| done_ns.is_none_or(|done_ns| suspension.began_ns() < done_ns));
    // The lab goes on after an ending.
    history.ending.take_if(|_| done_ns.is_none());
    history.unchanged_since_ns = unchanged_since_ns(&history);
    history
}

/// The time of the last snapshot before the restart of the ending, if each node held the same after it.
fn unchanged_since_ns(history: &History) -> Option<u64> {
    let (restarted_ms, finals) = (history.ending.as_ref()?.restarted_ms?, history.final_snapshots());
    let earlier =
        history.ops.iter().filter(|op| op.snapshot().is_some() && op.end_ns() / 1_000_000 <= restarted_ms);
    let before: BTreeMap<_, &Op> = earlier.filter_map(|op| Some((op.node.as_ref()?, op))).collect();
    let probes = history.ops.iter().filter(|op| op.probed().is_some());
    let probed = Vec::from_iter(probes.filter_map(|op| op.key.as_ref()));
    let unchanged = finals.iter().map(|(node, after)| {
        let before = *before.get(node)?;
        let [held, holds] = [before, after]
            .map(|op| op.snapshot().into_iter().flatten().filter(|(key, _)| !probed.contains(key)));
        held.eq(holds).then(|| before.end_ns())
    });
    unchanged.collect::<Option<Vec<u64>>>()?.into_iter().max()
}
