//! Why a node did not catch up: what it lacks was not sent again, or it refuses what is sent.

use crate::causes::Cause;
use crate::causes::sent::lost_in;
use crate::causes::timeline::{Timeline, was_received};
use crate::findings::gone::shows;
use crate::findings::text::{at, written};
use histories::history::sent::{MAX_REPEATS, MIN_RECOGNISED, SentWrite};
use histories::history::{History, Op};

/// If `node` refused many writes, none of which it showed afterwards, and confirmed none in that time.
pub fn refuses_all(history: &History, node: &str) -> Cause {
    let find = || {
        let all = history.sent.as_ref()?;
        let to_node = |op: &Op| {
            all.of(&op.value).iter().filter(move |sent| &*sent.to == node && !sent.is_misdirected())
        };
        let writes = || history.ops.iter().filter(|op| op.writes());
        let may_be_taken = |sent: &&SentWrite| sent.unclear || sent.answer.is_some() && !sent.is_refused();
        let taken_ns =
            writes().flat_map(to_node).filter(may_be_taken).map(|sent| sent.time).max().unwrap_or(0);
        let is_refused = |sent: &&SentWrite| sent.time > taken_ns && sent.is_refused();
        let refused: Vec<(&Op, &SentWrite)> =
            writes().filter_map(|op| Some((op, to_node(op).find(is_refused)?))).collect();
        let first = refused.iter().map(|(_, sent)| *sent).min_by_key(|sent| sent.time)?;
        // Only the first messages with each write are recorded, and a later one may have been taken.
        let answers = || history.ops.iter().rev().filter(|op| op.node.as_deref() == Some(node));
        let was_taken = |(write, _): &(&Op, _)| {
            let last =
                answers().find(|op| op.snapshot().is_some() || op.entries().is_some() && op.key == write.key);
            last.is_none_or(|last| shows(last, write.key.as_deref(), &write.value))
        };
        let since =
            match history.last_restart(node, first.time).filter(|restarted_ns| *restarted_ns > taken_ns) {
                Some(restarted_ns) => format!("its restart at {}", at(restarted_ns)),
                None => at(first.time),
            };
        let told = format!("{node} told {}: `{}`.", first.from, first.answer.as_ref()?.text);
        (refused.len() >= MIN_RECOGNISED && !refused.iter().any(was_taken)).then(|| {
            format!("Since {since} {node} has refused every replication message that it answered. {told}")
        })
    };
    Cause::of(find(), |text| text)
}

/// If `write` was refused or lost when it was sent to `node` after its last restart, or was not sent.
pub fn sent_since_restart(history: &History, write: &Op, node: &str) -> Cause {
    let Some((since_ns, after)) = last_restart(history, node) else { return Cause::none() };
    let again =
        Timeline::of(history, &write.value, node).messages.into_iter().filter(|sent| sent.time > since_ns);
    let again = again.max_by_key(|sent| (was_received(sent), !sent.lost));
    Cause::of(again.filter(|sent| !was_received(sent)), |sent| {
        let then = match &sent.answer {
            Some(answer) => format!("which refused it: `{}`", answer.text),
            None => format!("and that message was lost{}", lost_in(history, sent)),
        };
        format!("{after} {} sent {} to {node} at {}, {then}.", sent.from, written(write), at(sent.time))
    })
    .or(|| not_sent_since_restart(history, write, node))
}

/// If nobody sent `write` to `node` after its last restart.
pub fn not_sent_since_restart(history: &History, write: &Op, node: &str) -> Cause {
    let Some((since_ns, after)) = last_restart(history, node) else { return Cause::none() };
    let Some(all) = history.all_sent() else { return Cause::none() };
    let to_node = |sent: &SentWrite| &*sent.to == node;
    let came_before = |sent: &&SentWrite| sent.time.max(all.arrival(sent).unwrap_or(0)) < since_ns;
    let came = Timeline::of(history, &write.value, node).messages;
    // Later ones may not have been recorded.
    let is_known =
        came.len() < MAX_REPEATS && came.iter().all(came_before) && all.count(to_node) >= MIN_RECOGNISED;
    Cause::when(is_known, || {
        // Responses to queries for a client's read need not be stored.
        let is_other = |sent: &SentWrite| sent.time > since_ns && sent.asked.is_none() && was_received(sent);
        let has_others = all.count(|sent| to_node(sent) && is_other(sent)) > 0;
        let others = if has_others { ", which received other writes" } else { "" };
        format!("{after} no message with {} came to {node}{others}.", written(write))
    })
}

/// When `node` was last restarted, ns, and the words for the time since.
fn last_restart(history: &History, node: &str) -> Option<(u64, &'static str)> {
    let since_ns = history.last_restart(node, history.final_ns())?;
    let is_only = history.restarts(node).count() == 1;
    Some((since_ns, if is_only { "After the restart" } else { "After the last restart" }))
}
