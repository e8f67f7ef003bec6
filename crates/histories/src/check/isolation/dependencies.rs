//! Builds the graph of the dependencies that hold in every execution that could have given the history. Its size is linear
//! in the number of steps.
//!
//! - ww: one transaction wrote a version of a key, and the other a newer one.
//! - wr: one wrote what the other read.
//! - rw: one read a version, and the other wrote a newer one.

use super::graph::{Edges, Graph};
use super::level::{Order, Rules};
use super::observed::{INITIAL, Observed};
use super::versions::{Fact, Versions};
use crate::check::groups::NONE;
use crate::history::Outcome;
use crate::history::hash::FastMap;

/// `more`: what is known of the order of versions besides the facts of `versions`.
pub(super) fn graph(observed: &Observed<'_>, versions: &Versions, rules: Rules, more: &[Fact]) -> Graph {
    let calls = &observed.history.calls;
    let mut edges = Edges::new(calls.len(), rules);
    let counts = |txn: &u32| rules.has_wr() || calls[*txn as usize].outcome == Outcome::Ok;
    for key in 0..observed.order.count() as u32 {
        let mut last = None;
        let shown = observed.order.get(key).iter().filter(|write| **write != NONE);
        for writer in shown.map(|write| observed.txn(*write)).filter(counts) {
            edges.precedes(last.replace(writer).unwrap_or(writer), writer);
        }
        for writer in versions.open.get(key).iter().map(|write| observed.txn(*write)).filter(counts) {
            edges.precedes(last.unwrap_or(writer), writer);
        }
    }
    for fact in versions.facts(rules).chain(more) {
        let (earlier, later) = (observed.txn(fact.earlier), observed.txn(fact.later));
        if counts(&earlier) && counts(&later) {
            edges.precedes(earlier, later);
        }
        if rules.has_rw() {
            versions.readers.get(fact.earlier).iter().for_each(|reader| edges.misses(*reader, later));
        }
    }
    if rules.has_wr() {
        add_reads(observed, rules, &mut edges);
    }
    if rules.has_rw() {
        add_missed_open_versions(observed, versions, &mut edges);
    }
    match rules.order() {
        Some(Order::Process) => add_sessions(observed, &mut edges),
        Some(Order::Realtime) => add_time(observed, &mut edges),
        None => {}
    }
    edges.finish()
}

fn add_reads(observed: &Observed<'_>, rules: Rules, edges: &mut Edges) {
    for (at, step) in (0_u32..).zip(&observed.steps.all) {
        let source = observed.source[at as usize];
        if source != NONE && source != INITIAL {
            edges.precedes(observed.txn(source), step.txn);
        }
        if rules.has_rw()
            && let Some(length) = observed.length(at)
            && let Some(next) = observed.order.get(step.key).get(length as usize)
            && *next != NONE
        {
            edges.misses(step.txn, observed.txn(*next));
        }
    }
}

/// Whoever read the state before a key's open versions missed all of them.
fn add_missed_open_versions(observed: &Observed<'_>, versions: &Versions, edges: &mut Edges) {
    let shape = edges.shape;
    for key in 0..versions.open.count() as u32 {
        let (open, readers) = (versions.open.get(key), versions.before_open.get(key));
        if open.is_empty() || readers.is_empty() {
            continue;
        }
        let writers = || open.iter().map(|write| observed.txn(*write));
        let junction = edges.junction();
        writers().for_each(|writer| edges.join(junction, shape.commit(writer)));
        // Through the junction, a reader that is a writer too would miss itself. Two of them are an anomaly already, so
        // only the first needs all its edges.
        let mut first = None;
        for &reader in readers {
            match (open.binary_search_by_key(&reader, |write| observed.txn(*write)), first) {
                (Err(_), _) => edges.join(shape.begin(reader), junction),
                (Ok(_), Some(first)) => edges.misses(reader, first),
                (Ok(_), None) => {
                    first = Some(reader);
                    writers().for_each(|writer| edges.misses(reader, writer));
                }
            }
        }
    }
}

/// The committed transactions, by invocation.
fn invoked(observed: &Observed<'_>) -> Vec<u32> {
    let all = 0..observed.committed.len() as u32;
    let mut txns: Vec<u32> = all.filter(|txn| observed.committed[*txn as usize]).collect();
    txns.sort_unstable_by_key(|txn| observed.history.position(*txn));
    txns
}

/// Nothing follows a transaction of unknown outcome, here and in time: it may commit at any later moment.
fn add_sessions(observed: &Observed<'_>, edges: &mut Edges) {
    let mut last: FastMap<u32, u32> = FastMap::default();
    for txn in invoked(observed) {
        let call = &observed.history.calls[txn as usize];
        if let Some(before) = last.get(&call.process) {
            edges.precedes(*before, txn);
        }
        if call.outcome == Outcome::Ok {
            last.insert(call.process, txn);
        }
    }
}

/// Time is a chain of junctions, one for each moment at which an invocation follows a completion.
fn add_time(observed: &Observed<'_>, edges: &mut Edges) {
    let (calls, shape) = (&observed.history.calls, edges.shape);
    let completed = (0_u32..).zip(calls).filter(|(_, call)| call.outcome == Outcome::Ok);
    let mut ends: Vec<(u32, u32)> = completed.map(|(txn, call)| (call.ret, txn)).collect();
    ends.sort_unstable();
    let (mut ends, mut moment) = (ends.as_slice(), None);
    for txn in invoked(observed) {
        let count = ends.iter().take_while(|(ret, _)| *ret < calls[txn as usize].invoke).count();
        if count > 0 {
            let now = edges.junction();
            let before = ends[..count].iter().map(|(_, ended)| shape.commit(*ended)).chain(moment);
            before.for_each(|vertex| edges.join(vertex, now));
            (ends, moment) = (&ends[count..], Some(now));
        }
        if let Some(moment) = moment {
            edges.join(moment, shape.begin(txn));
        }
    }
}
