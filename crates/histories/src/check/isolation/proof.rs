//! Turns a cycle of the graph into a proof: shortens it, names it, tells it and draws it.

use super::findings::{Kind, violation};
use super::graph::Edges;
use super::level::{Order, Rules};
use super::links::{Dependency, Link, Links};
use super::versions::Why;
use crate::check::plain::{Edge, PlainViolation};
use crate::history::transactions::steps::Action;
use crate::sorted;

/// Up to this length, every shortcut through a cycle is tried.
const MAX_COMPARED: usize = 200;
/// The most transactions that are drawn.
pub const MAX_DRAWN: usize = 24;
/// The width of the text in a picture, which with its frame fits a table on a terminal of 80 columns.
const TEXT_WIDTH: usize = 56;

pub(super) const FRACTURED_READ: &str = "fractured-read";
/// For a cycle that exists under each order of versions, but not always with the same name.
const NO_VERSION_ORDER: &str = "no-version-order";
pub(super) const G2_ITEM: &str = "G2-item";

/// Adya's names: plain, with the order of a process, and with that of time; and what the cycle means.
const CYCLES: [([&str; 3], &str); 5] = [
    (["G0", "G0-process", "G0-realtime"], "Their writes are in contradictory orders"),
    (["G1c", "G1c-process", "G1c-realtime"], "Information flows in a circle"),
    (["G-single", "G-single-process", "G-single-realtime"], "One of them missed a write that came before it"),
    (
        ["G-nonadjacent", "G-nonadjacent-process", "G-nonadjacent-realtime"],
        "Several of them missed writes, and their snapshots fit no common order",
    ),
    ([G2_ITEM, "G2-item-process", "G2-item-realtime"], "Several of them missed what the next one wrote"),
];

/// The proof by a cycle, and its edges.
pub(super) type Cycle = (PlainViolation, Vec<Edge>);

/// The drawing of the cycle that proves a violation of an isolation level; `None` for any other violation.
pub fn picture(proof: &PlainViolation) -> Option<String> {
    (is_cycle(proof.kind) && !proof.states.is_empty()).then(|| proof.states.join("\n"))
}

/// Whether violations of this kind are proven by a cycle of transactions.
pub fn is_cycle(kind: &str) -> bool {
    CYCLES.iter().any(|(names, _)| names.contains(&kind))
        || [FRACTURED_READ, NO_VERSION_ORDER, Kind::CyclicVersions.name()].contains(&kind)
}

/// The proof from the transactions of a cycle, in order. `None` if their steps show no cycle.
pub(super) fn of_cycle(links: &Links<'_>, ring: &[u32]) -> Option<Cycle> {
    let (mut ring, is_shortest) = shortened(links, ring)?;
    let history = links.observed.history;
    let first = (0..ring.len()).min_by_key(|at| history.position(ring[*at]))?;
    ring.rotate_left(first);
    let cycle: Vec<Link<'_>> =
        hops(&ring).map(|(one, other)| links.between(one, other)).collect::<Option<_>>()?;
    let (reasons, witnesses): (Vec<String>, Vec<Vec<u32>>) =
        cycle.iter().map(|link| links.explain(link, &ring)).unzip();
    let keys = sorted(cycle.iter().filter_map(|link| links.key(link)));
    let (kind, meaning) = named(links, &cycle, &keys);
    let story = format!("{}. {meaning}", contradiction(links, &ring));
    let mut txns = ring.iter().copied().chain(witnesses.into_iter().flatten()).collect();
    add_longest_reads(links, &keys, &mut txns);
    let proof = violation(history, kind, keys.first().copied().filter(|_| keys.len() == 1), txns, story);
    let minimal = is_shortest && proof.ops.len() == ring.len();
    let edge = |(link, reason): (&Link<'_>, String)| Edge {
        from: history.position(link.txns[0]).into(),
        steps: history.describe_steps(link.txns[0]),
        dependency: link.dependency.name().to_owned(),
        reason,
    };
    let edges: Vec<Edge> = cycle.iter().zip(reasons).map(edge).collect();
    Some((PlainViolation { minimal, states: drawn(&edges), ..proof }, edges))
}

/// Where one of `txns` contradicts the longest read of a list, only that read shows which order the cycle goes by.
fn add_longest_reads(links: &Links<'_>, keys: &[u32], txns: &mut Vec<u32>) {
    let observed = links.observed;
    let mut looked = 0;
    while let Some(&txn) = txns.get(looked) {
        looked += 1;
        for step in observed.steps.of(txn).map(|step| observed.steps.get(step)) {
            if matches!(step.action, Action::Stray(_)) && keys.binary_search(&step.key).is_ok() {
                let longest = observed.txn(observed.longest[step.key as usize]);
                txns.extend((!txns.contains(&longest)).then_some(longest));
            }
        }
    }
}

fn hops(ring: &[u32]) -> impl Iterator<Item = (u32, u32)> {
    ring.iter().copied().zip(ring.iter().copied().cycle().skip(1))
}

/// The graph has only the dependencies between neighbours, so its cycles pass through transactions that are not needed.
/// Returns the shortest cycle among these, and whether all were compared.
fn shortened(links: &Links<'_>, ring: &[u32]) -> Option<(Vec<u32>, bool)> {
    let mut kept: Vec<u32> = Vec::new();
    for (txn, next) in hops(ring) {
        let shortcut = kept.last().and_then(|before| links.between(*before, next));
        // With snapshots, a new rw might come to stand beside another.
        let is_safe = |link: Link<'_>| !links.rules.has_snapshots() || link.dependency != Dependency::Rw;
        if ring.len() <= MAX_COMPARED || !shortcut.is_some_and(is_safe) {
            kept.push(txn);
        }
    }
    let members = sorted(kept.iter().copied());
    let is_complete = members.len() <= MAX_COMPARED;
    let pairs: Vec<(u32, u32)> = match is_complete {
        true => members.iter().flat_map(|one| members.iter().map(move |other| (*one, *other))).collect(),
        false => hops(&kept).collect(),
    };
    let mut edges = Edges::new(members.len(), links.rules);
    for link in pairs.into_iter().filter_map(|(one, other)| links.between(one, other)) {
        let [one, other] = link.txns.map(|txn| members.partition_point(|member| *member < txn) as u32);
        if link.dependency == Dependency::Rw { edges.misses(one, other) } else { edges.precedes(one, other) }
    }
    let shortest = edges.finish().shortest_cycle()?;
    Some((shortest.into_iter().map(|at| members[at as usize]).collect(), is_complete))
}

/// The name of a cycle, and a sentence on what it means.
fn named(links: &Links<'_>, cycle: &[Link<'_>], keys: &[u32]) -> (&'static str, &'static str) {
    use Dependency::{Process, Realtime, Rw, Wr, Ww};
    let edges: Vec<Dependency> = cycle.iter().map(|link| link.dependency).collect();
    let count = |dependency: Dependency| edges.iter().filter(|edge| **edge == dependency).count();
    let rests_on =
        |is: fn(&Why) -> bool| cycle.iter().any(|link| link.fact.is_some_and(|fact| is(&fact.why)));
    let is_deduced = rests_on(|why| matches!(why, Why::Forced { .. }));
    let may_be_milder = rests_on(|why| matches!(why, Why::Forced { is_mild: true, .. }));
    if rests_on(|why| matches!(why, Why::SeenBy(_))) {
        return (FRACTURED_READ, "A transaction saw some writes of another and missed the rest");
    }
    if count(Ww) == edges.len() && keys.len() == 1 && !is_deduced && cycle[0].fact.is_some() {
        return (
            Kind::CyclicVersions.name(),
            "The versions of the key cannot be in the order that is assumed",
        );
    }
    let has_adjacent = (0..edges.len()).any(|at| edges[at] == Rw && edges[(at + 1) % edges.len()] == Rw);
    let row = match count(Rw) {
        0 => usize::from(count(Wr) > 0),
        1 => 2,
        _ => 3 + usize::from(has_adjacent),
    };
    // An order that was deduced under these rules need not hold under weaker ones, so the cycle may not have the name of
    // an anomaly that those forbid.
    let column = match links.rules.order() {
        Some(Order::Process) if is_deduced || count(Process) > 0 => 1,
        Some(Order::Realtime) if is_deduced || count(Realtime) > 0 => 2,
        _ => 0,
    };
    let mildest = if links.rules == Rules::Serial { 4 } else { 2 + usize::from(may_be_milder) };
    if is_deduced && row < mildest {
        return (NO_VERSION_ORDER, "Each order of the versions leads to a cycle, of which this is one");
    }
    let read_of = |link: &Link<'_>| match (link.dependency, link.steps) {
        (Wr, Some([_, read])) | (Rw, Some([read, _])) => Some(read),
        _ => None,
    };
    let reads = sorted(cycle.iter().filter_map(read_of));
    let meaning = match (row, edges.len(), count(Wr), keys.len()) {
        (2, 2, 1, 1) if reads.len() == 2 => {
            "This is a non-repeatable read: a transaction saw a key before and after a write"
        }
        (2, 2, 1, 2) => "This is read skew: a transaction saw one write of the other and missed another",
        (2, 2, 0, _) if count(Ww) == 0 => {
            "This is a stale read: it missed a write that had completed before it"
        }
        (3, 4, 2, 2) => "This is a long fork: two readers saw two writes in opposite orders",
        (4, 2, _, 2) => "This is write skew: each changed what the other had read, and neither saw the other",
        _ => CYCLES[row].1,
    };
    (CYCLES[row].0[column], meaning)
}

fn contradiction(links: &Links<'_>, ring: &[u32]) -> String {
    const MAX_NAMED: usize = 6;
    let names: Vec<String> = ring.iter().take(MAX_NAMED).map(|txn| links.name(*txn)).collect();
    let first = &names[0];
    match ring.len() {
        2 => format!("{first} must come both before and after {}", names[1]),
        count if count <= MAX_NAMED => {
            format!("{} must each come before the next, and the last before {first}", names.join(", "))
        }
        count => format!(
            "{count} transactions must each come before the next, and the last before the first, {first}"
        ),
    }
}

/// The transactions from top to bottom, each arrow with its reason, and a line from the last back to the first.
fn drawn(cycle: &[Edge]) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for (at, Edge { from, steps, dependency, reason }) in cycle.iter().take(MAX_DRAWN).enumerate() {
        if at > 0 {
            lines.push("|    v".to_owned());
        }
        for row in wrapped(&format!("T{from} {steps}")) {
            lines.push(format!("{} {row}", if lines.is_empty() { "+->" } else { "|  " }));
        }
        lines.push("|    |".to_owned());
        lines.extend(
            wrapped(&format!("{dependency}: {reason}")).into_iter().map(|row| format!("|    | {row}")),
        );
    }
    if cycle.len() > MAX_DRAWN {
        lines.push(format!("|    : and so on, through {} more", cycle.len() - MAX_DRAWN));
    }
    lines.push("+----+".to_owned());
    lines
}

fn wrapped(text: &str) -> Vec<String> {
    let mut rows: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match rows.last_mut() {
            Some(row) if row.chars().count() + word.chars().count() < TEXT_WIDTH => row.extend([" ", word]),
            _ => rows.push(word.to_owned()),
        }
    }
    rows
}
