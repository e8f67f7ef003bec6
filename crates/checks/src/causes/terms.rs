//! Causes inferred from reported terms: a node must ignore leaders of earlier terms.

use crate::causes::Cause;
use crate::causes::timeline::Timeline;
use crate::facts::reach::answers::leads;
use crate::facts::{Facts, NodeId, Observation, Write};
use crate::findings::text::{at, written};
use histories::history::sent::SentWrite;
use histories::history::{History, Op};

/// The answers to `status` that name a term, in order of invocation: (answer, node, term).
pub fn reported(history: &History) -> impl DoubleEndedIterator<Item = (&Op, &str, u64)> {
    let told = history.ops.iter().filter(|op| &*op.f == "status" && op.is_ok());
    told.filter_map(|op| Some((op, op.node.as_deref()?, op.claim()?.term?)))
}

/// Whether the node reported being a follower.
fn follows(op: &Op) -> bool {
    op.claim().is_some_and(|claim| claim.role.as_deref() == Some("follower"))
}

/// If a node confirmed `write` to the leader that acknowledged it, although it had been in a later term before.
pub fn confirmed_in_later_term(history: &History, write: &Op) -> Cause {
    let find = || {
        let (leader, term) = (write.node.as_deref()?, write.claim()?.term?);
        let sent = history.sent.as_ref().filter(|_| write.writes())?.of(&write.value).iter();
        let is_counted = |sent: &&SentWrite| sent.confirmed_ns().is_some_and(|ns| ns <= write.end_ns());
        sent.filter(|sent| &*sent.from == leader).filter(is_counted).find_map(|sent| {
            // A restart may have erased the term, which is a different bug.
            let (ahead, node, later) = reported(history).find(|(op, node, later)| {
                **node == *sent.to
                    && *later > term
                    && op.end_ns() < sent.time
                    && !history.restarted_between(node, op.invoked_ns, write.end_ns())
            })?;
            Some(format!(
                "{node} had reported term {later} at {}, and did not refuse {}, a write of the earlier term {term}: {leader} sent it \
                 at {}, and {node} answered `{}`.",
                at(ahead.end_ns()),
                written(write),
                at(sent.time),
                sent.answer.as_ref()?.text
            ))
        })
    };
    Cause::of(find(), |text| text)
}

/// If a node had been in `term`, and was restarted without it before `until_ns`: it then reported an earlier term, or led in
/// the one in which it had been a follower.
pub fn forgot_term(history: &History, term: u64, until_ns: u64) -> Cause {
    let find = |node: &String| {
        let own = || reported(history).filter(|(op, other, _)| other == node && op.end_ns() <= until_ns);
        let (before, ..) = own().find(|(.., told)| *told == term)?;
        let mut since = own().filter(|(op, ..)| op.invoked_ns > before.end_ns());
        let (after, _, told) = since.find(|(op, _, told)| {
            (*told < term || *told == term && follows(before) && leads(op))
                && history.restarted_between(node, before.end_ns(), op.invoked_ns)
        })?;
        let [had, has] = [before, after].map(|op| at(op.end_ns()));
        Some(match told < term {
            true => format!(
                "{node} did not keep its term over a restart: it reported term {term} at {had}, and term {told} at {has}."
            ),
            false => format!(
                "{node} did not keep its term over a restart: it was a follower in term {term} at {had}, and led in the same term at \
                 {has}."
            ),
        })
    };
    Cause::of(history.contract.nodes.iter().find_map(find), |text| text)
}

/// If each node of `group` was a follower in one term throughout an interval, ns. An election raises the term.
pub fn nobody_stood(history: &History, group: &[&str], (from_ns, to_ns): (u64, u64)) -> Cause {
    let told = || {
        let within = reported(history).filter(|(op, ..)| from_ns <= op.invoked_ns && op.end_ns() <= to_ns);
        within.filter(|(_, node, _)| group.contains(node))
    };
    let term = told().next().map(|(.., term)| term).filter(|term| {
        told().all(|(op, _, told)| told == *term && follows(op))
            && group.iter().all(|node| told().filter(|(_, other, _)| other == node).count() > 1)
    });
    Cause::of(term, |term| {
        format!(
            "No node was seen as a candidate, and none raised its term: each of their {} answers in this time says follower, term \
             {term}.",
            told().count()
        )
    })
}

/// If `node` lacks a write because it came when the node was in a later term than every leader.
pub fn in_a_later_term(facts: &Facts, write: &Write, node: NodeId) -> Cause {
    let (history, name) = (facts.history, facts.node_name(node));
    let told = || {
        let ops = history.ops.iter().filter(|op| op.is_ok());
        ops.filter_map(|op| op.claim().and_then(|claim| Some((op, claim.leads(), claim.term?))))
    };
    let Some(led) = told().filter(|(_, leads, _)| *leads).map(|(.., term)| term).max() else {
        return Cause::none();
    };
    let own = || {
        told().filter(|(op, ..)| {
            let is_own = &*op.f == "status" && op.node.as_deref() == Some(name);
            is_own && facts.in_final_life(node, op.invoked_ns)
        })
    };
    let ahead = own().filter(|(.., term)| *term > led).min_by_key(|(op, ..)| op.end_ns());
    let Some((ahead, _, term)) = ahead else { return Cause::none() };
    // Its term advanced between these two responses.
    let ahead_ns = ahead.end_ns();
    let before =
        own().filter(|(op, ..)| op.end_ns() < ahead.invoked_ns).map(|(op, ..): (&Op, _, _)| op.invoked_ns);
    let before_ns = before.max().unwrap_or(ahead_ns);
    let sent = Timeline::of(history, &write.op.value, name).brought;
    let may_be_ignored = |sent: &&SentWrite| match sent.confirmed_ns() {
        Some(confirmed_ns) => confirmed_ns > before_ns,
        None => sent.time > ahead_ns,
    };
    let was_taken = |sent: &&SentWrite| sent.unclear || sent.confirmed_ns().is_some_and(|ns| ns <= before_ns);
    let came = match sent.is_empty() {
        true => write.op.invoked_ns > ahead_ns,
        // An unanswered message may have been lost or never read.
        false => sent.iter().any(may_be_ignored) && !sent.iter().any(was_taken),
    };
    let from_others = |observation: &Observation| {
        let writer = observation.writer.map(|id| facts.write(id));
        writer.is_some_and(|writer| writer.node != node && writer.op.invoked_ns > before_ns)
    };
    let mut shown =
        facts.observations.iter().filter(|observation| observation.node == node && observation.is_local());
    Cause::when(came && !shown.any(from_others), || {
        format!(
            "{name} was in term {term} at {}, and no leader was ever seen in a later term than {led}: it took nothing from \
             them any more.",
            at(ahead_ns)
        )
    })
}
