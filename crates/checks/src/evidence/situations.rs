//! The situations that a workload was written to provoke have occurred. Its faults and requests only make them likely.

use std::collections::BTreeMap;

use super::{Because, Entry};
use crate::Run;
use crate::facts::reach::answers::leads;
use histories::history::{History, Name, Op};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Situation {
    Tie,
    SplitVote,
    StaleLeader,
}

histories::named!(Situation { Tie = "tie", SplitVote = "split-vote", StaleLeader = "stale-leader" });

pub(super) fn entries(run: &Run) -> Vec<Entry> {
    let entry = |situation| {
        let (what, seen) = match situation {
            Situation::Tie => ("two nodes give writes of one key the same timestamp", tie(run)),
            Situation::SplitVote => ("two nodes stand for election in one term", split_vote(run.history)),
            Situation::StaleLeader => {
                ("a write is sent to a leader that has been replaced", stale_leader(run))
            }
        };
        let seen = seen.map(|ops| histories::sorted(ops.map(|op| op.index)));
        let open = || format!("this workload tests its case only if {what}, and no answers showed that");
        Entry::new(Because::Premise, what, seen.ok_or_else(open))
    };
    run.history.declared.situations.iter().filter_map(|name| Situation::from_name(name)).map(entry).collect()
}

fn tie<'h>(run: &'h Run) -> Option<[&'h Op; 2]> {
    let mut first = BTreeMap::new();
    run.facts().writes.iter().find_map(|write| {
        let other = *first.entry((write.key, write.stamp?.ts)).or_insert(write);
        (other.node != write.node).then_some([other.op, write.op])
    })
}

/// The answers to `status` in the order of their requests, each with its node, its role and its term.
fn statuses(history: &History) -> impl Iterator<Item = (&Op, Name, &str, u64)> {
    let answered = history.ops.iter().filter(|op| &*op.f == "status" && op.is_ok());
    answered.filter_map(|op| Some((op, op.node?, op.claim()?.role.as_deref()?, op.claim()?.term?)))
}

fn split_vote(history: &History) -> Option<[&Op; 2]> {
    let mut first = BTreeMap::new();
    let mut standing =
        statuses(history).filter(|(op, _, role, _)| role.eq_ignore_ascii_case("candidate") || leads(op));
    standing.find_map(|(op, node, _, term)| {
        let (other, of) = *first.entry(term).or_insert((op, node));
        (of != node).then_some([other, op])
    })
}

/// A write to a node whose last word was that it leads, when another had been seen to lead in a later term.
fn stale_leader<'h>(run: &'h Run) -> Option<[&'h Op; 2]> {
    let history = run.history;
    let mut said = Vec::from_iter(statuses(history));
    said.sort_by_key(|(op, ..)| op.end_ns());
    let (mut said, mut terms, mut newest) =
        (said.into_iter().peekable(), BTreeMap::new(), None::<(u64, &Op)>);
    history.ops.iter().filter(|op| op.is_load() && run.load.spec(&op.f).mutates()).find_map(|write| {
        while let Some((op, node, _, term)) = said.next_if(|(op, ..)| op.end_ns() < write.invoked_ns) {
            terms.insert(node, leads(op).then_some(term));
            if leads(op) && newest.is_none_or(|(known, _)| known < term) {
                newest = Some((term, op));
            }
        }
        let (own, (term, successor)) = ((*terms.get(&write.node?)?)?, newest?);
        (own < term).then_some([successor, write])
    })
}
