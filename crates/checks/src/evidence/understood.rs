//! Answers to reads of written keys are understood. One that is not counts as a failed read, but it may say that the key is gone.

use super::common::errors;
use super::{Because, Entry};
use crate::Run;
use crate::facts::followers::names_another;
use crate::findings::text::at;
use histories::history::Op;
use histories::history::hash::{FastMap, FastSet};
use loads::Effect;

pub(super) fn entry(run: &Run) -> Option<Entry> {
    run.history.ending.as_ref()?;
    let history = run.history;
    let is_read =
        |op: &&Op| op.is_load() && op.key.is_some() && !op.is_ok() && !run.load.spec(&op.f).mutates();
    let reads = history.not_understood.keys().filter_map(|index| history.op(*index)).filter(is_read);
    // A page of a web server says nothing about a key. Only the first answers are kept, so the others are told by their error.
    let of_store: FastSet<_> = reads
        .clone()
        .filter(|op| history.not_understood[&op.index].starts_with('{'))
        .map(|op| op.error())
        .collect();
    if of_store.is_empty() {
        return None;
    }
    let writes = history
        .ops
        .iter()
        .rev()
        .filter(|op| op.is_ok() && op.is_load() && run.load.spec(&op.f).effect == Effect::Replaces);
    let written_ns: FastMap<_, u64> = writes.map(|op| (&op.key, op.end_ns())).collect();
    let read = reads.into_iter().find(|op| {
        of_store.contains(&op.error())
            && written_ns.get(&op.key).is_some_and(|ns| *ns < op.invoked_ns)
            && !names_another(op)
    })?;
    let why = format!(
        "the answer to a `{}` of {} at {} was not understood{}, and may show that a write was lost; a rule of the protocol has to say \
         whether it is a `miss` or a `fail`",
        read.f,
        read.key.as_deref()?,
        at(read.invoked_ns),
        errors(run, &[read])
    );
    Some(Entry::new(Because::Operation, "answers to reads of written keys are understood", Err(why)))
}
