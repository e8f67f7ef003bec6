//! Nodes that still follow a leader that is gone.
//!
//! Whoever learns of an election names the new leader from then on. So nodes that name none but one that they cannot
//! reach have heard of no election, however seldom they answered.

use crate::facts::reach::answers::{Answers, leads};
use crate::facts::reach::{NodeSet, Reach, members};
use histories::history::hash::FastMap;
use histories::history::{History, Op};

/// The last answer of each node of `group` in an interval, if none of their answers in it names one of them as leader.
/// `None` also if answers do not name leaders, or in a way that is not understood.
pub fn last_words<'h>(
    history: &'h History,
    reach: &Reach,
    answers: &Answers<'h>,
    group: NodeSet,
    (from_ns, to_ns): (u64, u64),
) -> Option<Vec<&'h Op>> {
    let names = names(history, reach);
    let is_elsewhere = |op: &&Op| match named(op) {
        Some(name) => names.get(name).is_some_and(|node| group >> node & 1 == 0),
        None => !names.is_empty(),
    };
    let last = members(group).map(|node| {
        let said = answers.statuses(node, from_ns, to_ns);
        said.iter().all(is_elsewhere).then(|| said.last().copied()).flatten()
    });
    last.collect()
}

fn named(op: &Op) -> Option<&str> {
    op.claim().and_then(|claim| claim.leader.as_deref())
}

/// What nodes call themselves when they lead: their name, a URL …
fn names<'h>(history: &'h History, reach: &Reach) -> FastMap<&'h str, usize> {
    let own = history.ops.iter().filter(|op| &*op.f == "status" && op.is_ok() && leads(op));
    own.filter_map(|op| Some((named(op)?, reach.find(op.node.as_deref()?)?))).collect()
}
