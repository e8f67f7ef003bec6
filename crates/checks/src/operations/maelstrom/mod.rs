//! Maelstrom's `echo` and `kafka`, which have no model. Their operations are translated to those of our loads of the same names,
//! and judged by the rules of runs.

mod echo;
mod kafka;
mod translate;

use crate::plain::PlainCheck;
use histories::history::calls::Calls;

/// Each check with the functions that it knows.
static KNOWN: [(&PlainCheck, &[&str]); 2] = [(&echo::ECHO, &["echo"]), (&kafka::KAFKA, &kafka::FUNCTIONS)];

/// What stands in for the check of runs that has this name.
pub(super) fn find(name: &str) -> Option<&'static PlainCheck> {
    KNOWN.iter().map(|(check, _)| *check).find(|check| check.name == name)
}

/// The check that knows all these operations.
pub(super) fn of(calls: &Calls) -> Option<&'static PlainCheck> {
    let knows = |functions: &[&str]| calls.calls.iter().all(|call| functions.contains(&calls.name(call)));
    KNOWN.iter().find(|(_, functions)| knows(functions)).map(|(check, _)| *check)
}
