//! Guesses a sequential order and verifies it.
//!
//! An order of each key's writes determines everything: a read comes after the write it read and before the next write
//! of the key. A legal order exists exactly if these constraints and the processes' orders are acyclic, and any
//! topological order is one. This takes linear time, so the order of the writes may be guessed: first from real time,
//! since many stores with stale reads still order their writes by it, then from their deadlines
//! ([`Closure::deadlines`]). If the guess is cyclic, guesses that are not on a cycle are kept, plus one in each cyclic
//! component; their consequences are derived before guessing again. A guess that contradicts earlier ones is reversed.
//!
//! A failed guess proves nothing.

use std::time::Duration;

use super::cpu_timer::CpuTimer;
use super::graph::{Edge, Graph};
use super::registers::{INITIAL, NONE, Sessions, WRITE};
use super::saturate::Closure;
use crate::check::budget::Budget;
use crate::history::calls::{Call, Calls, OPEN};
use crate::history::hash::FastSet;

const MAX_TIME: Duration = Duration::from_secs(3);

/// Whether a legal order was found. Not for compare-and-sets, whose read and write could be separated.
pub(super) fn find_order(calls: &Calls, sessions: &Sessions, budget: &Budget) -> bool {
    let timer = CpuTimer::start();
    let keys = calls.keys.len();
    let has_cas = sessions.nodes.windows(2).any(|pair| pair[0].call == pair[1].call);
    if has_cas || sessions.left_out > 0 || !sessions.thin_air.is_empty() {
        return false;
    }
    let call = |node: u32| &calls.calls[sessions.nodes[node as usize].call as usize];
    let ends = |index: u32| calls.calls[index as usize].ret;
    let mut writes: Vec<Vec<u32>> = vec![Vec::new(); keys];
    for (at, node) in (0_u32..).zip(&sessions.nodes).filter(|(_, node)| node.source == WRITE) {
        writes[node.key as usize].push(at);
    }
    let follows = |assumed: &[Edge]| Closure::new(sessions, keys, budget, assumed);
    let mut assumed = real_time_order(&writes, &call);
    let mut closure = match follows(&assumed) {
        Some(closure) => closure,
        None => {
            assumed.clear();
            match follows(&assumed) {
                Some(closure) => closure,
                None => return false,
            }
        }
    };
    while !timer.exceeds(MAX_TIME) && !budget.is_over() {
        let next = next_writes(sessions, &closure, &mut writes, &ends);
        let guesses = guesses(sessions, &writes, &next);
        let graph = Graph::new(sessions.nodes.len(), &[&closure.edges[..], &guesses].concat());
        if graph.topological_order().is_some() {
            return true;
        }
        let (acyclic, cyclic) = split_by_cycle(sessions, &graph, &guesses, &assumed);
        let Some(first) = cyclic.first().copied() else { return false };
        let reversed = Edge { from: first.to, to: first.from, via: NONE };
        // Try all guesses first. If a single guess contradicts the assumptions, its opposite follows from them.
        let found = [[acyclic, cyclic].concat(), vec![first], vec![reversed]].into_iter().find_map(|more| {
            let more = [&assumed[..], &more].concat();
            follows(&more).map(|closure| (more, closure))
        });
        let Some((more, concluded)) = found else { return false };
        (assumed, closure) = (more, concluded);
        assumed.sort_unstable_by_key(|edge| (edge.from, edge.to));
        assumed.dedup();
    }
    false
}

/// For each write, the next one of its key by deadline. Sorts `writes` accordingly.
fn next_writes(
    sessions: &Sessions,
    closure: &Closure,
    writes: &mut [Vec<u32>],
    ends: &dyn Fn(u32) -> u32,
) -> Vec<u32> {
    let deadlines = closure.deadlines(sessions, ends);
    let mut place = vec![0_u32; sessions.nodes.len()];
    for (at, node) in (0_u32..).zip(&closure.order) {
        place[*node as usize] = at;
    }
    let mut next = vec![NONE; sessions.nodes.len()];
    for writes in writes {
        writes.sort_unstable_by_key(|write| (deadlines[*write as usize], place[*write as usize]));
        for pair in writes.windows(2) {
            next[pair[0] as usize] = pair[1];
        }
    }
    next
}

/// Splits new guesses about pairs of writes: those on no cycle, and one per cyclic component.
fn split_by_cycle(
    sessions: &Sessions,
    graph: &Graph,
    guesses: &[Edge],
    assumed: &[Edge],
) -> (Vec<Edge>, Vec<Edge>) {
    let assumed: FastSet<(u32, u32)> = assumed.iter().map(|edge| (edge.from, edge.to)).collect();
    let component = graph.components();
    let mut seen: Vec<bool> = vec![false; sessions.nodes.len()];
    let (mut acyclic, mut cyclic) = (Vec::new(), Vec::new());
    let new = |guess: &&Edge| {
        sessions.nodes[guess.from as usize].source == WRITE && !assumed.contains(&(guess.from, guess.to))
    };
    for guess in guesses.iter().filter(new) {
        let part = component[guess.from as usize];
        if part != component[guess.to as usize] {
            acyclic.push(*guess);
        } else if !std::mem::replace(&mut seen[part as usize], true) {
            cyclic.push(*guess);
        }
    }
    (acyclic, cyclic)
}

/// From each write to the writes of its key that began after it had completed, without transitive edges.
fn real_time_order<'a>(writes: &[Vec<u32>], call: &impl Fn(u32) -> &'a Call) -> Vec<Edge> {
    let mut edges = Vec::new();
    for writes in writes {
        let mut ended: Vec<u32> = writes.iter().copied().filter(|write| call(*write).ret != OPEN).collect();
        ended.sort_unstable_by_key(|write| call(*write).ret);
        for write in writes {
            let before = ended.partition_point(|other| call(*other).ret < call(*write).invoke);
            let mut since = 0;
            for other in ended[..before].iter().rev() {
                if call(*other).ret < since {
                    break;
                }
                since = since.max(call(*other).invoke);
                edges.push(Edge { from: *other, to: *write, via: NONE });
            }
        }
    }
    edges
}

/// The constraints implied by an order of each key's writes. `next`: the next write after each.
fn guesses(sessions: &Sessions, writes: &[Vec<u32>], next: &[u32]) -> Vec<Edge> {
    let mut edges = Vec::new();
    for (at, node) in (0_u32..).zip(&sessions.nodes) {
        let to = match node.source {
            WRITE => next[at as usize],
            INITIAL => writes[node.key as usize].first().copied().unwrap_or(NONE),
            source => next[source as usize],
        };
        if to != NONE {
            edges.push(Edge { from: at, to, via: NONE });
        }
    }
    edges
}
