//! When a process may have been removed from the group without reporting it.
//!
//! With views, as in virtual synchrony (Birman and Joseph, *Exploiting Virtual Synchrony in Distributed Systems*, 1987), a
//! group may remove an unreachable member. It rejoins as a new member and need not deliver messages sent in between. So an
//! outage excuses missed messages only from its start until the process delivers a message that another node sent after it.
//! From then on it must deliver everything.
//!
//! The others may agree on the removal before the process is reachable again, so it can take effect late ([`LATE_NS`]).
//! While half of the nodes are out, there is no majority: the group may re-form, and any node may miss messages.

use std::collections::{BTreeMap, BTreeSet};

use crate::facts::reach::merge;
use histories::history::{Fault, History, Impact, Phase};

/// How long after an outage a process may still be removed for it.
const LATE_NS: u64 = 2_000_000_000;
/// Shorter outages cause no removal.
const SHORTEST_NS: u64 = 500_000_000;

/// Intervals, ns.
type Spans = Vec<(u64, u64)>;

/// A message of another node that was delivered.
pub struct PeerDelivery<'h> {
    pub node: &'h str,
    pub sender: &'h str,
    pub asked_ns: u64,
    pub delivered_ns: u64,
}

/// When one node may have been out of the group.
#[derive(Clone, Default)]
pub struct Absences {
    spans: Spans,
    /// When the last outage ended, ns.
    pub over_ns: u64,
}

impl Absences {
    pub fn is_never(&self) -> bool {
        self.spans.is_empty()
    }

    /// Whether it may have been out at some time in the interval.
    pub fn overlaps(&self, from_ns: u64, to_ns: u64) -> bool {
        let next = self.spans.partition_point(|(_, until_ns)| *until_ns < from_ns);
        self.spans.get(next).is_some_and(|(since_ns, _)| *since_ns <= to_ns)
    }

    /// Whether it never rejoined, although the others kept sending.
    pub fn is_for_ever(&self) -> bool {
        self.spans.last().is_some_and(|(_, until_ns)| *until_ns == u64::MAX)
    }
}

/// When each node may have been out of the group. `heard`: in delivery order, excluding those too late to reach all.
pub fn away<'h>(history: &'h History, heard: &[PeerDelivery<'h>]) -> BTreeMap<&'h str, Absences> {
    let nodes = &history.contract.nodes;
    let outages = outages(history);
    let joins: BTreeMap<&str, Joins> =
        nodes.iter().map(|node| (node.as_str(), Joins::new(node, heard))).collect();
    let out = |(node, outages): (&&'h str, &Spans)| -> Spans {
        outages.iter().map(|(from_ns, to_ns)| (*from_ns, joins[node].after(*to_ns))).collect()
    };
    let lost = without_majority(outages.iter().map(out), nodes.len());
    let away = |(node, mut outages): (&'h str, Spans)| {
        outages.extend(&lost);
        let over_ns = outages.iter().map(|(_, to_ns)| *to_ns).filter(|to_ns| *to_ns < u64::MAX).max();
        let until_ns = |to_ns: u64| joins[node].after(to_ns).max(to_ns.saturating_add(LATE_NS));
        let mut spans = outages.iter().map(|(from_ns, to_ns)| (*from_ns, until_ns(*to_ns))).collect();
        merge(&mut spans);
        (node, Absences { spans, over_ns: over_ns.unwrap_or_default() })
    };
    outages.into_iter().map(away).collect()
}

/// Evidence of when a node rejoined.
struct Joins {
    /// Its deliveries of others' messages: (delivered, sent), ns.
    heard: Vec<(u64, u64)>,
    /// Send time of the last message delivered between two other nodes, ns.
    last_ns: u64,
}

impl Joins {
    fn new(node: &str, heard: &[PeerDelivery]) -> Self {
        let here = heard.iter().filter(|heard| heard.node == node);
        let elsewhere = heard.iter().filter(|heard| heard.node != node && heard.sender != node);
        Joins {
            heard: here.map(|heard| (heard.delivered_ns, heard.asked_ns)).collect(),
            last_ns: elsewhere.map(|heard| heard.asked_ns).max().unwrap_or_default(),
        }
    }

    /// Its first delivery of a message that another node was given after `to_ns`; never, if only others delivered one.
    fn after(&self, to_ns: u64) -> u64 {
        let next = self.heard.partition_point(|(delivered_ns, _)| *delivered_ns <= to_ns);
        let joined = self.heard[next..].iter().find(|(_, asked_ns)| *asked_ns > to_ns);
        match joined {
            Some((joined_ns, _)) => *joined_ns,
            None if self.last_ns > to_ns.saturating_add(SHORTEST_NS) => u64::MAX,
            None => to_ns,
        }
    }
}

/// When at least half of the nodes were out.
fn without_majority(out: impl Iterator<Item = Spans>, nodes: usize) -> Spans {
    let mut edges: Vec<(u64, i64)> = Vec::new();
    for mut spans in out {
        merge(&mut spans);
        edges.extend(spans.into_iter().flat_map(|(from_ns, to_ns)| [(from_ns, 1), (to_ns, -1)]));
    }
    edges.sort_unstable();
    let mut gone = 0;
    let mut lost = Spans::new();
    for pair in edges.windows(2) {
        gone += pair[0].1;
        if usize::try_from(gone).is_ok_and(|gone| gone * 2 >= nodes) {
            lost.push((pair[0].0, pair[1].0));
        }
    }
    merge(&mut lost);
    lost
}

/// When a node was unreachable for most others, according to the applied faults.
fn outages(history: &History) -> BTreeMap<&str, Spans> {
    let nodes = &history.contract.nodes;
    // Duplicated messages still arrive.
    let faults = history
        .faults
        .iter()
        .filter(|fault| !fault.did_nothing() && !fault.does(&[Impact::DuplicatesDatagrams]));
    let (of_nodes, mut of_links): (Vec<_>, Vec<_>) = faults.partition(|fault| fault.links().is_empty());
    of_links.retain(|fault| !only_delays(history, fault));
    let span = |fault: &Fault| (fault.began_ns, fault.ended_ns.unwrap_or(u64::MAX));
    let down = |node: &str| -> Spans {
        let mine = of_nodes.iter().filter(|fault| fault.target.iter().any(|target| &**target == node));
        mine.map(|fault| span(fault)).chain(dead(history, node)).chain(starved(history, node)).collect()
    };
    let down: BTreeMap<&str, Spans> = nodes.iter().map(|node| (node.as_str(), down(node))).collect();
    let is_cut = |node: &str, (from_ns, to_ns): (u64, u64)| {
        let links =
            of_links.iter().filter(|fault| fault.overlaps(from_ns, to_ns)).flat_map(|fault| fault.links());
        let peers = links.filter_map(|(from, to)| match (from == node, to == node) {
            (true, _) => Some(to),
            (_, true) => Some(from),
            _ => None,
        });
        let is_down = |spans: &Spans| spans.iter().any(|(since, until)| *since <= to_ns && from_ns <= *until);
        let dead = down.iter().filter(|(other, spans)| **other != node && is_down(spans));
        let silent: BTreeSet<&str> = peers.chain(dead.map(|(other, _)| *other)).collect();
        // A node that still reaches a majority, including itself, is not removed.
        2 * nodes.len().saturating_sub(silent.len()) <= nodes.len()
    };
    let touches =
        |fault: &Fault, node: &str| fault.links().iter().any(|(from, to)| [from, to].contains(&&node));
    let all = |node: &str| {
        let cuts = of_links.iter().filter(|fault| touches(fault, node)).map(|fault| span(fault));
        down[node].iter().copied().chain(cuts.filter(|span| is_cut(node, *span))).collect()
    };
    nodes.iter().map(|node| (node.as_str(), all(node))).collect()
}

/// When no process of the node ran.
fn dead(history: &History, node: &str) -> impl Iterator<Item = (u64, u64)> {
    let done_ns = history.phase_began_ns(Phase::Done).unwrap_or(u64::MAX);
    let lives = history.lives.get(node).map_or(&[][..], Vec::as_slice);
    let ends = lives.iter().enumerate().filter_map(|(life, ended)| Some((life, ended.ended_ns?)));
    ends.filter(move |(_, ended_ns)| *ended_ns < done_ns)
        .map(|(life, ended_ns)| (ended_ns, lives.get(life + 1).map_or(u64::MAX, |next| next.started_ns)))
}

/// When the node may have had no CPU at all: its threads together waited that long.
fn starved(history: &History, node: &str) -> impl Iterator<Item = (u64, u64)> {
    let here = history.starved.iter().filter(move |starved| starved.node.as_deref() == Some(node));
    here.filter_map(|starved| {
        let (from_ns, to_ns) = starved.watched_ns;
        (starved.waited_ns >= to_ns - from_ns).then(|| (to_ns.saturating_sub(starved.waited_ns), to_ns))
    })
}

/// Whether a link fault is known to have caused no delay long enough for a removal.
fn only_delays(history: &History, fault: &Fault) -> bool {
    let is_short = |(from, to): (&str, &str)| {
        let pieces = history.all_sent().and_then(|sent| sent.pieces(from, to));
        pieces.is_some_and(|pieces| {
            let during = pieces.iter().filter(|(sent_ns, _)| fault.overlaps(*sent_ns, *sent_ns));
            let mut held = during
                .filter_map(|(sent_ns, came_ns)| came_ns.map(|came_ns| came_ns.saturating_sub(*sent_ns)));
            held.all(|held_ns| held_ns < SHORTEST_NS)
        })
    };
    fault.does(&[Impact::DelaysMessages]) && fault.links().into_iter().all(is_short)
}
