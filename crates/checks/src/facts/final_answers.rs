//! The answers that show what nodes hold in the end, for loads whose replicas are compared by their answers.
//!
//! A replica may lag for any time, so only an answer after the replicas have settled can prove that something is lost.

use std::collections::BTreeMap;

use crate::Setup;
use crate::copies::Copies;
use histories::history::{History, Op, Phase};
use loads::{Effect, Load, Replica, Shape};

/// The last operation at each node on each key in the settle phase, where it was answered. An earlier answer of that phase
/// is not final, as the node may have caught up since. There are none if the replicas were not given their time.
pub fn of<'h>(history: &'h History, load: &Load) -> impl Iterator<Item = &'h Op> + use<'h> {
    let has_settled = ends_with_answers(load) && history.unfinished().is_none();
    let settle_ns = history.phase_began_ns(Phase::Settle).filter(|_| has_settled);
    let late =
        history.ops.iter().filter(|op| settle_ns.is_some_and(|ns| op.invoked_ns >= ns) && op.is_load());
    // A node that stops answering is not asked for the other keys, so its last answers for them are older.
    let still_answers: BTreeMap<_, _> = late.clone().map(|op| (&op.node, op.is_ok())).collect();
    let last: BTreeMap<_, _> = late.map(|op| ((&op.node, &op.key, &op.f), op)).collect();
    last.into_values().filter(move |op| op.is_ok() && still_answers[&op.node])
}

/// The transactions that looked at the replicas while these settled. A node is not asked again for what it has shown, so any
/// of them may be its last word on a key.
pub fn of_transactions(history: &History) -> impl Iterator<Item = &Op> {
    let settle_ns = history.settled.and(history.phase_began_ns(Phase::Settle));
    let late = history.ops.iter().filter(move |op| settle_ns.is_some_and(|ns| op.invoked_ns >= ns));
    late.filter(|op| op.is_ok() && loads::spec(&op.f).input == Shape::Steps)
}

/// Whether the history is of a run that was to end with such answers. One without phases was made in another way.
pub fn are_expected(history: &History, load: &Load) -> bool {
    !history.phases.is_empty() && ends_with_answers(load)
}

fn ends_with_answers(load: &Load) -> bool {
    matches!(load.replica, Replica::Answers | Replica::Drained)
}

/// A node that was not drained in the last round of the settle phase. Unlike a read, the null of one node says nothing
/// of what the others hold.
pub fn undrained<'h>(history: &'h History, load: &Load) -> Option<&'h str> {
    let settled = history.settled.filter(|_| load.replica == Replica::Drained)?;
    let ops = || history.ops.iter().filter(|op| op.is_load());
    let end_ns = ops().filter_map(|op| op.returned_ns()).max()?;
    // The duration of the round is rounded down.
    let round_ns = end_ns.saturating_sub(settled.look_ms.saturating_add(1).saturating_mul(1_000_000));
    Some(ops().find(|op| op.invoked_ns >= round_ns && !op.is_ok())?.node.as_deref().unwrap_or("a node"))
}

/// Why it stays open whether a node has lost all: its last answer for a key was empty, but it may not have been done.
pub fn left_empty(history: &History, load: &Load) -> Option<String> {
    let why = history.unfinished().filter(|_| load.replica == Replica::Answers)?;
    let settle_ns = history.phase_began_ns(Phase::Settle)?;
    let late = history.ops.iter().filter(|op| op.invoked_ns >= settle_ns && op.is_load() && op.is_ok());
    let last: BTreeMap<_, _> = late.map(|op| ((&op.node, &op.key), op.output())).collect();
    last.values().any(|shown| shown.is_nil() || ["{}", "[]"].contains(&&*shown.plain())).then_some(why)
}

/// Why the final answers do not show all that was kept; `None` if they do.
pub fn gap(history: &History, load: &Load, setup: Setup) -> Option<String> {
    if let Some(why) = history.unfinished() {
        return Some(why);
    }
    if history.phase_began_ns(Phase::Settle).is_none() {
        return Some(
            "the nodes have not been given time to settle, and only the answers after that show a loss"
                .to_owned(),
        );
    }
    let finals = histories::sorted(of(history, load).map(|op| &op.key));
    // What was only taken from has nothing to lose.
    let keeps = |op: &Op| !matches!(loads::spec(&op.f).effect, Effect::None | Effect::Takes);
    let mut changed = history.ops.iter().filter(|op| op.is_ok() && keeps(op));
    let unread = changed.find(|op| finals.binary_search(&&op.key).is_err())?;
    let what = unread.key.as_deref().unwrap_or("what it holds");
    Some(format!("no node showed {what} after the load; {} shows requests and answers", setup.tracer()))
}

/// Explains why what `write` did, or any write if it is not known, may rightly be missing from the final `read`. `None` means that it is lost.
/// `undrained`: see [`undrained`].
pub fn why_loss_is_unproven(
    history: &History,
    copies: &Copies,
    undrained: Option<&str>,
    write: Option<&Op>,
    read: &Op,
) -> Option<String> {
    let runs = |node: &str| {
        let life = history.lives.get(node).and_then(|lives| lives.last());
        life.is_none_or(|life| life.ready_ns.is_some() && life.ended_ns.is_none_or(|ns| ns > read.end_ns()))
    };
    let may_have_it = |node: &&str| {
        !runs(node) && history.is_final_member(node) && !history.refuses_after_wipe(node, read.end_ns())
    };
    let mut holders = history.lives.keys().map(|node| &**node).filter(|node| copies.may_hold_data(node));
    if let Some(node) = holders.find(may_have_it) {
        return Some(format!(
            "something is missing in the end, but {node} did not run then, and may have it"
        ));
    }
    if let Some(node) = undrained {
        return Some(format!(
            "something is missing in the end, but {node} could not be drained, and may have it; if only the leader serves clients, \
             add --set load.route=leader"
        ));
    }
    let is_gone =
        write.map_or_else(|| copies.may_be_gone(0, read.end_ns()), |write| copies.may_lack(write, read));
    let loss = copies
        .losses(write.map_or(0, |write| write.invoked_ns), read.end_ns())
        .next_back()
        .filter(|_| is_gone)?;
    Some(format!("something is missing in the end, but that is after {}", loss.told(history)))
}
