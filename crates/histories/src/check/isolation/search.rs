//! Searches for an order of the open versions under which the graph has no cycle. The problem is NP-complete
//! (Papadimitriou 1979), so the search has a budget.
//!
//! It keeps one topological order of the graph, which is an attempt at an execution. If each read in it finds the newest
//! version, and no two writers of a key overlap, the level holds. Otherwise a pair of versions is to blame, and one of its
//! two orders is added to the graph: the only one that closes no cycle, or else a guess. So pairs that are never in the way
//! cost nothing.
//!
//! If both orders close a cycle, the last guess that these cycles rest on is reversed. Guesses that have nothing to do with
//! them stay (Ginsberg 1993, dynamic backtracking). If they rest on no guess, there is no order.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use super::graph::Graph;
use super::observed::Observed;
use super::versions::{Fact, Versions, Why};
use crate::check::budget::Budget;
use crate::check::groups::NONE;
use crate::history::Outcome;
use crate::history::hash::{FastMap, FastSet};

/// Up to so many pairs of versions, all that are forced are found before any guess, which gives plainer proofs.
const FEW_PAIRS: usize = 2_000;
/// Up to so many, that is done once [`MANY_REVERSALS`] guesses have been wrong, and one more for each
/// [`PAIRS_PER_REVERSAL`]: a long history has some wrong guesses even if it is easy.
const MAX_PAIRS: usize = 2_000_000;
const MANY_REVERSALS: usize = 200;
const PAIRS_PER_REVERSAL: usize = 100;
/// The memory of a choice without its grounds, roughly.
const CHOICE_BYTES: usize = 256;

/// Why the search found no order.
pub(super) enum Failure {
    /// There is none: these facts are forced, and with them the graph has a cycle.
    Refuted(Vec<Fact>),
    OutOfTime,
    OutOfMemory,
}

/// Two versions of a key, the older one first.
type Pair = (u32, u32);

/// What a conclusion rests on.
#[derive(Clone, Default)]
struct Grounds {
    /// Ids of choices, in order.
    guesses: Vec<u32>,
    txns: Vec<u32>,
    /// Whether one of the cycles has several rw. Only the graph of snapshots shows that.
    is_mild: bool,
}

impl Grounds {
    fn add(&mut self, other: &Grounds) {
        self.is_mild |= other.is_mild;
        for (own, more) in [(&mut self.guesses, &other.guesses), (&mut self.txns, &other.txns)] {
            own.extend(more);
            own.sort();
            own.dedup();
        }
    }

    fn bytes(&self) -> usize {
        CHOICE_BYTES + size_of::<u32>() * (self.guesses.len() + self.txns.len())
    }
}

/// Why a pair cannot be in an order.
struct Obstacle {
    grounds: Grounds,
    /// Whether the cycle has several rw, and whether it has one of that pair.
    rank: (bool, bool),
}

struct Search<'a> {
    observed: &'a Observed<'a>,
    versions: &'a Versions,
    graph: &'a Graph,
    keys: &'a [u32],
    budget: Budget,
    /// The vertices in topological order, and the place of each.
    order: Vec<u32>,
    place: Vec<u32>,
    /// By id, which grows with each.
    choices: BTreeMap<u32, (Pair, Grounds)>,
    next_id: u32,
    chosen: FastSet<Pair>,
    /// The edges of the choices, by the vertex that they leave: the other vertex and the id.
    added: FastMap<u32, Vec<(u32, u32)>>,
    /// By vertex: the number of the last walk that reached it, from which vertex, and by which choice.
    reached: Vec<(u64, u32, u32)>,
    walks: u64,
    queue: Vec<u32>,
    reversals: usize,
    bytes: usize,
}

/// Orders the open versions of `keys`. The graph must have no cycle.
pub(super) fn find_order(
    observed: &Observed<'_>,
    versions: &Versions,
    graph: &Graph,
    keys: &[u32],
    budget: Budget,
) -> Result<(), Failure> {
    let order = by_time(observed, graph);
    let mut place = vec![0; order.len()];
    for (at, vertex) in (0_u32..).zip(&order) {
        place[*vertex as usize] = at;
    }
    let mut search = Search {
        observed,
        versions,
        graph,
        keys,
        budget,
        reached: vec![(0, NONE, NONE); order.len()],
        order,
        place,
        choices: BTreeMap::new(),
        next_id: 0,
        chosen: FastSet::default(),
        added: FastMap::default(),
        walks: 0,
        queue: Vec::new(),
        reversals: 0,
        bytes: 0,
    };
    search.run()
}

/// The topological order that stays closest to the recorded one, in which most systems do execute.
fn by_time(observed: &Observed<'_>, graph: &Graph) -> Vec<u32> {
    let vertices = 0..graph.next.count() as u32;
    let timed = |vertex: u32| {
        let time = graph.shape.txn(vertex).map(|txn| {
            let call = &observed.history.calls[txn as usize];
            if vertex == graph.shape.commit(txn) && call.outcome == Outcome::Ok {
                call.ret
            } else {
                call.invoke
            }
        });
        Reverse((time.unwrap_or(0), vertex))
    };
    let mut waiting = vec![0_u32; vertices.len()];
    for next in vertices.clone().flat_map(|vertex| graph.next.get(vertex)) {
        waiting[*next as usize] += 1;
    }
    let mut order = Vec::with_capacity(vertices.len());
    let mut ready: BinaryHeap<_> =
        vertices.filter(|vertex| waiting[*vertex as usize] == 0).map(timed).collect();
    while let Some(Reverse((_, vertex))) = ready.pop() {
        order.push(vertex);
        for next in graph.next.get(vertex) {
            waiting[*next as usize] -= 1;
            if waiting[*next as usize] == 0 {
                ready.push(timed(*next));
            }
        }
    }
    order
}

impl Search<'_> {
    fn run(&mut self) -> Result<(), Failure> {
        let sizes = self.keys.iter().map(|key| self.versions.open.get(*key).len());
        let pairs: usize = sizes.map(|size| size * (size - 1) / 2).sum();
        let (mut may_guess, mut may_saturate) = (false, pairs <= MAX_PAIRS);
        loop {
            let blamed = self.blamed();
            if blamed.is_empty() {
                return Ok(());
            }
            self.check_budget()?;
            if may_saturate
                && (pairs <= FEW_PAIRS || self.reversals > MANY_REVERSALS + pairs / PAIRS_PER_REVERSAL)
            {
                may_saturate = false;
                self.saturate()?;
                continue;
            }
            let mut has_progressed = false;
            for pair in blamed {
                has_progressed |= self.settle(pair, may_guess)?;
            }
            may_guess |= !has_progressed;
        }
    }

    /// The successive versions that keep the current order from being an execution, by time. None of them is chosen, since
    /// the edges of a choice rule that out.
    fn blamed(&self) -> Vec<Pair> {
        let shape = self.graph.shape;
        let begin = |txn: u32| self.place[shape.begin(txn) as usize];
        let commit = |write: u32| self.place[shape.commit(self.observed.txn(write)) as usize];
        let (mut blamed, mut writes) = (Vec::new(), Vec::new());
        for key in self.keys {
            writes.clear();
            writes.extend(self.versions.open.get(*key).iter().map(|write| (commit(*write), *write)));
            writes.sort_unstable();
            for pair in writes.windows(2) {
                let ((first, earlier), (second, later)) = (pair[0], pair[1]);
                let is_stale = |reader: &u32| begin(*reader) > second;
                if begin(self.observed.txn(later)) < first
                    || self.versions.readers.get(earlier).iter().any(is_stale)
                {
                    blamed.push((earlier, later));
                }
            }
        }
        blamed.sort_by_cached_key(|(_, later)| commit(*later));
        blamed
    }

    /// Takes back all guesses, and adds every order that is forced.
    fn saturate(&mut self) -> Result<(), Failure> {
        self.retract(0, |grounds| !grounds.guesses.is_empty());
        let (versions, keys) = (self.versions, self.keys);
        let mut has_progressed = true;
        while std::mem::take(&mut has_progressed) {
            for open in keys.iter().map(|key| versions.open.get(*key)) {
                for (at, later) in open.iter().enumerate() {
                    for earlier in open[..at].iter().rev() {
                        has_progressed |= self.settle((*earlier, *later), false)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Orders two versions, in the given order if it has to guess. Returns whether anything changed.
    fn settle(&mut self, pair: Pair, may_guess: bool) -> Result<bool, Failure> {
        let reversed = (pair.1, pair.0);
        if self.chosen.contains(&pair) || self.chosen.contains(&reversed) {
            return Ok(false);
        }
        self.check_budget()?;
        match (self.obstacle(pair), self.obstacle(reversed)) {
            (None, None) if !may_guess => return Ok(false),
            (None, None) => self.choose(pair, Grounds { guesses: vec![self.next_id], ..Grounds::default() }),
            (None, Some(obstacle)) => self.choose(pair, obstacle.grounds),
            (Some(obstacle), None) => self.choose(reversed, obstacle.grounds),
            // A proof shows one of the two cycles and only mentions the other. The milder one is what is certain, and
            // one with a read tells more.
            (Some(one), Some(other)) if other.rank > one.rank => self.insist(reversed, one.grounds)?,
            (Some(_), Some(other)) => self.insist(pair, other.grounds)?,
        }
        Ok(true)
    }

    fn check_budget(&self) -> Result<(), Failure> {
        if self.budget.is_over() || self.next_id >= NONE - 1 {
            return Err(Failure::OutOfTime);
        }
        if self.bytes > self.budget.memory_bytes { Err(Failure::OutOfMemory) } else { Ok(()) }
    }

    /// Chooses an order that follows from `grounds`. If it closes a cycle, a guess is reversed instead.
    fn insist(&mut self, mut pair: Pair, mut grounds: Grounds) -> Result<(), Failure> {
        while let Some(Obstacle { grounds: mut both, .. }) = self.obstacle(pair) {
            both.add(&grounds);
            let Some(guess) = both.guesses.pop() else {
                let certain = self.choices.values().filter(|(_, grounds)| grounds.guesses.is_empty());
                let fact = |((earlier, later), grounds): (Pair, Grounds)| Fact {
                    earlier,
                    later,
                    why: Why::Forced { txns: grounds.txns, is_mild: grounds.is_mild },
                };
                return Err(Failure::Refuted(certain.cloned().chain([(pair, grounds)]).map(fact).collect()));
            };
            let (earlier, later) = self.choices[&guess].0;
            self.retract(guess, |grounds| grounds.guesses.binary_search(&guess).is_ok());
            self.reversals += 1;
            (pair, grounds) = ((later, earlier), both);
        }
        self.choose(pair, grounds);
        Ok(())
    }

    /// The edges that an order of two versions adds; the first is the ww. All lead to the later writer, so if they close a
    /// cycle together, one of them does alone.
    fn edges(&self, (earlier, later): Pair) -> Vec<(u32, u32)> {
        let (shape, writer) = (self.graph.shape, self.observed.txn(later));
        let readers = self.versions.readers.get(earlier).iter().filter(|reader| **reader != writer);
        let ww = (shape.commit(self.observed.txn(earlier)), shape.begin(writer));
        std::iter::once(ww)
            .chain(readers.map(|reader| (shape.begin(*reader), shape.commit(writer))))
            .collect()
    }

    fn obstacle(&mut self, pair: Pair) -> Option<Obstacle> {
        let edges = self.edges(pair);
        let closing = edges.iter().position(|(from, to)| self.leads(*to, *from))?;
        let mut grounds = Grounds::default();
        let mut txns = vec![self.observed.txn(pair.0)];
        let mut vertex = edges[closing].0;
        let mut misses = usize::from(closing > 0);
        while vertex != NONE {
            let (_, before, choice) = self.reached[vertex as usize];
            misses += usize::from(before != NONE && self.graph.shape.is_anti_dependency(before, vertex));
            txns.extend(self.graph.shape.txn(vertex));
            if let Some((_, more)) = self.choices.get(&choice) {
                grounds.add(more);
            }
            vertex = before;
        }
        grounds.add(&Grounds { guesses: Vec::new(), txns, is_mild: misses > 1 });
        Some(Obstacle { grounds, rank: (misses > 1, closing > 0) })
    }

    /// Whether there is a path. If `start` is before `goal` and there is none, all that it reaches before `goal` is marked.
    fn leads(&mut self, start: u32, goal: u32) -> bool {
        let bound = self.place[goal as usize];
        if self.place[start as usize] > bound {
            return false;
        }
        self.walks += 1;
        self.reached[start as usize] = (self.walks, NONE, NONE);
        self.queue.clear();
        self.queue.push(start);
        let mut done = 0;
        while let Some(&vertex) = self.queue.get(done) {
            done += 1;
            let known = self.graph.next.get(vertex).iter().map(|next| (*next, NONE));
            for (next, choice) in known.chain(self.added.get(&vertex).into_iter().flatten().copied()) {
                if self.place[next as usize] > bound || self.reached[next as usize].0 == self.walks {
                    continue;
                }
                self.reached[next as usize] = (self.walks, vertex, choice);
                if next == goal {
                    return true;
                }
                self.queue.push(next);
            }
        }
        false
    }

    /// Adds an order that closes no cycle.
    fn choose(&mut self, pair: Pair, grounds: Grounds) {
        for (from, to) in self.edges(pair) {
            let (low, high) = (self.place[to as usize] as usize, self.place[from as usize] as usize);
            // All that must follow `to` moves behind `from` (Marchetti-Spaccamela, Nanni and Rohnert 1996).
            if low < high && !self.leads(to, from) {
                self.order[low..=high].sort_by_key(|vertex| self.reached[*vertex as usize].0 == self.walks);
                for at in low..=high {
                    self.place[self.order[at] as usize] = at as u32;
                }
            }
            self.added.entry(from).or_default().push((to, self.next_id));
        }
        self.bytes += grounds.bytes();
        self.chosen.insert(pair);
        self.choices.insert(self.next_id, (pair, grounds));
        self.next_id += 1;
    }

    /// Removes choices, from the id `first` on. The order stays topological.
    fn retract(&mut self, first: u32, is_void: impl Fn(&Grounds) -> bool) {
        let void = self.choices.range(first..).filter(|(_, (_, grounds))| is_void(grounds));
        let void: Vec<u32> = void.map(|(id, _)| *id).collect();
        let mut left = FastSet::default();
        for id in void {
            let Some((pair, grounds)) = self.choices.remove(&id) else { continue };
            self.bytes -= grounds.bytes();
            self.chosen.remove(&pair);
            left.extend(self.edges(pair).into_iter().map(|(from, _)| from));
        }
        // Once for each vertex: that of a giant transaction has an edge for each of its keys.
        for from in left {
            self.added.entry(from).or_default().retain(|(_, choice)| self.choices.contains_key(choice));
        }
    }
}
