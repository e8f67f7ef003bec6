//! Searches for a sequential order: depth-first over the progress of each process, with memoisation.
//!
//! A **configuration** consists of the number of placed operations per process, the placed operations of unknown
//! outcome, and the state of each object. The remaining search depends on nothing else, so no configuration is visited
//! twice. Sound reductions:
//! - **Eager reads.** A process's next operation is placed as soon as it is possible if it never changes the state: in
//!   any order that continues from here it can be moved to this position.
//! - **Operations of unknown outcome that change nothing are not placed**, and those that no operation could have
//!   observed are removed.
//! - **Hints**, if the caller has any: pairs that every order must contain, and values that are written only once,
//!   which must not be replaced before all their reads.
//!
//! Complexity: at most (operations per process)^processes × states; linear if the first choice is always right: the
//! operation with the earliest deadline (see [`ForcedOrder::deadlines`]) or invocation. In a long history the search gives
//! up when it makes no more progress.

use std::cmp::Reverse;

use super::saturate::ForcedOrder;
use crate::check::budget::Budget;
use crate::check::machine::{self, Machine, NONE, SearchOp};
use crate::check::models::{Initial, Model};
use crate::history::calls::{Calls, OPEN};
use crate::history::hash::{FastMap, FastSet};

/// Longer histories are not searched exhaustively, only for an order that is nearly found.
const LONG_HISTORY: usize = 5_000;
/// Maximum number of configurations of a long history visited without progress: if the first choices of some hundred
/// operations are wrong, undoing the last few does not help, and trying all is infeasible.
const MAX_WITHOUT_PROGRESS: usize = 30_000;

pub(super) enum SearchResult {
    /// There is an order.
    Ordered,
    /// There is no order.
    None,
    GivenUp(String),
}

/// Known properties of every order. Calls are identified by index.
#[derive(Default)]
pub(super) struct Hints {
    /// Pairs that every order contains, and the order in which to try operations.
    pub(super) forced: ForcedOrder,
    /// (read, write of the value it returns), for values that are written only once.
    pub(super) reads: Vec<(u32, u32)>,
}

/// Searches a history, or what remains of it after relaxing operations.
pub(super) struct Searcher<'a> {
    calls: &'a Calls,
    machine: Box<dyn Machine>,
    by_key: bool,
    /// By call; `None` if it is irrelevant.
    decoded: Vec<Option<SearchOp>>,
}

impl<'a> Searcher<'a> {
    /// # Errors
    /// If the model does not know the history's operations or the initial value does not fit it.
    pub(super) fn new(calls: &'a Calls, model: Model, initial: &Initial) -> Result<Self, String> {
        let mut machine = machine::of_model(model, initial)?;
        let decoded = (0..calls.calls.len() as u32).map(|call| machine.item(calls, call, false));
        let decoded = decoded.collect::<Result<_, _>>()?;
        Ok(Searcher { calls, machine, by_key: model.by_key(), decoded })
    }

    /// `kept`: the calls that are not relaxed, ascending; `None` for all.
    pub(super) fn search(&mut self, kept: Option<&[u32]>, hints: &Hints, budget: &Budget) -> SearchResult {
        // The states of earlier searches must not count against this one's memory.
        self.machine.keep_only(&mut std::iter::empty());
        let mut search = OrderSearch::new(&mut *self.machine);
        let mut processes: FastMap<u32, u32> = FastMap::default();
        let mut objects: FastMap<u32, u32> = FastMap::default();
        for (index, call) in (0_u32..).zip(&self.calls.calls) {
            let op = match kept.is_some_and(|kept| kept.binary_search(&index).is_err()) {
                false => self.decoded[index as usize],
                // The request was valid when its result was decoded.
                true => search.machine.item(self.calls, index, true).unwrap_or(None),
            };
            let Some(op) = op else { continue };
            let next = processes.len() as u32;
            let process = *processes.entry(call.process).or_insert(next);
            let next = objects.len() as u32;
            let object = *objects.entry(if self.by_key { call.key } else { 0 }).or_insert(next);
            search.add(SearchCall { op, reads: search.machine.is_read_only(op.kind), object, process });
        }
        search.objects = objects.len();
        search.remove_unobserved();
        search.add_hints(hints);
        search.run(budget)
    }
}

struct SearchCall {
    op: SearchOp,
    reads: bool,
    object: u32,
    process: u32,
}

/// A placed item, the state of its object before, and the item that wrote that state.
#[derive(Clone, Copy)]
struct Placement {
    item: u32,
    state: u32,
    writer: u32,
}

/// A position to backtrack to.
struct Branch {
    steps: usize,
    /// Untried choices, the most promising last.
    untried: Vec<u32>,
}

struct OrderSearch<'m> {
    machine: &'m mut dyn Machine,
    items: Vec<SearchCall>,
    /// For each process: items that certainly took effect.
    required: Vec<Vec<u32>>,
    /// Items of unknown outcome, and the progress of their process that they require.
    optional: Vec<(u32, u32)>,
    objects: usize,
    /// Number of placed items per process.
    progress: Vec<u32>,
    placed: Vec<bool>,
    state_of: Vec<u32>,
    steps: Vec<Placement>,
    /// By item: number of items that must still be placed before it, and the items that wait for it.
    waits_for: Vec<u32>,
    waiting: Vec<Vec<u32>>,
    /// By item: the item whose value it reads, if that value is written once; and the number of such reads not yet
    /// placed.
    source: Vec<u32>,
    unread: Vec<u32>,
    /// By item: how early it should be placed.
    deadline: Vec<u32>,
    /// The item that wrote the current state of each object.
    writer: Vec<u32>,
}

impl<'m> OrderSearch<'m> {
    fn new(machine: &'m mut dyn Machine) -> Self {
        OrderSearch {
            machine,
            items: Vec::new(),
            required: Vec::new(),
            optional: Vec::new(),
            objects: 0,
            progress: Vec::new(),
            placed: Vec::new(),
            state_of: Vec::new(),
            steps: Vec::new(),
            waits_for: Vec::new(),
            waiting: Vec::new(),
            source: Vec::new(),
            unread: Vec::new(),
            deadline: Vec::new(),
            writer: Vec::new(),
        }
    }

    fn add(&mut self, item: SearchCall) {
        let process = item.process as usize;
        if self.required.len() <= process {
            self.required.resize(process + 1, Vec::new());
        }
        let at = self.items.len() as u32;
        match item.op.ret != OPEN {
            true => self.required[process].push(at),
            false => self.optional.push((at, self.required[process].len() as u32)),
        }
        self.items.push(item);
    }

    fn remove_unobserved(&mut self) {
        if self.optional.is_empty() {
            return;
        }
        let mut by_object = vec![Vec::new(); self.objects];
        self.items.iter().for_each(|item| by_object[item.object as usize].push(item.op));
        by_object.iter_mut().for_each(|ops| self.machine.prune(ops));
        self.optional.retain(|(item, _)| {
            let SearchCall { op, object, .. } = &self.items[*item as usize];
            by_object[*object as usize].binary_search_by_key(&op.call, |op| op.call).is_ok()
        });
    }

    fn add_hints(&mut self, hints: &Hints) {
        let count = self.items.len();
        self.waits_for = vec![0; count];
        self.waiting = vec![Vec::new(); count];
        self.source = vec![NONE; count];
        self.unread = vec![0; count];
        let item_of = |call: u32| self.items.binary_search_by_key(&call, |item| item.op.call).ok();
        for (before, after) in &hints.forced.pairs {
            if let (Some(before), Some(after)) = (item_of(*before), item_of(*after)) {
                self.waits_for[after] += 1;
                self.waiting[before].push(after as u32);
            }
        }
        self.deadline = self.items.iter().map(|item| item.op.invoke).collect();
        for (call, deadline) in &hints.forced.deadlines {
            if let Ok(item) = self.items.binary_search_by_key(call, |item| item.op.call) {
                self.deadline[item] = *deadline;
            }
        }
        for (read, write) in &hints.reads {
            if let (Some(read), Some(write)) = (item_of(*read), item_of(*write)) {
                self.source[read] = write as u32;
                self.unread[write] += 1;
            }
        }
    }

    /// The state after an item; [`NONE`] if the item is impossible now.
    fn after(&mut self, item: u32) -> u32 {
        if self.waits_for[item as usize] > 0 {
            return NONE;
        }
        let object = self.items[item as usize].object as usize;
        let state = self.state_of[object];
        let next = self.machine.step(state, self.items[item as usize].op.kind);
        // A value that is written once must not be replaced before all its reads.
        let writer = self.writer[object];
        let own = u32::from(writer != NONE && self.source[item as usize] == writer);
        if !self.items[item as usize].reads && writer != NONE && self.unread[writer as usize] > own {
            return NONE;
        }
        next
    }

    fn place(&mut self, item: u32, next: u32) {
        let (object, process) =
            (self.items[item as usize].object as usize, self.items[item as usize].process);
        self.steps.push(Placement { item, state: self.state_of[object], writer: self.writer[object] });
        self.state_of[object] = next;
        if !self.items[item as usize].reads {
            self.writer[object] = item;
        }
        match self.optional.binary_search_by_key(&item, |(item, _)| *item) {
            Ok(optional) => self.placed[optional] = true,
            Err(_) => self.progress[process as usize] += 1,
        }
        if self.source[item as usize] != NONE {
            self.unread[self.source[item as usize] as usize] -= 1;
        }
        for at in 0..self.waiting[item as usize].len() {
            let waiting = self.waiting[item as usize][at];
            self.waits_for[waiting as usize] -= 1;
        }
    }

    fn backtrack_to(&mut self, steps: usize) {
        while self.steps.len() > steps {
            let Some(Placement { item, state, writer }) = self.steps.pop() else { return };
            let (object, process) =
                (self.items[item as usize].object as usize, self.items[item as usize].process);
            self.state_of[object] = state;
            self.writer[object] = writer;
            match self.optional.binary_search_by_key(&item, |(item, _)| *item) {
                Ok(optional) => self.placed[optional] = false,
                Err(_) => self.progress[process as usize] -= 1,
            }
            if self.source[item as usize] != NONE {
                self.unread[self.source[item as usize] as usize] += 1;
            }
            for at in 0..self.waiting[item as usize].len() {
                let waiting = self.waiting[item as usize][at];
                self.waits_for[waiting as usize] += 1;
            }
        }
    }

    /// Places all possible reads.
    fn read_eagerly(&mut self) {
        for line in 0..self.required.len() {
            while let Some(item) = self.required[line].get(self.progress[line] as usize).copied()
                && self.items[item as usize].reads
            {
                let next = self.after(item);
                if next == NONE {
                    break;
                }
                self.place(item, next);
            }
        }
    }

    /// The possible next items, the most promising last.
    fn choices(&mut self) -> Vec<u32> {
        let mut choices = Vec::new();
        for line in 0..self.required.len() {
            if let Some(item) = self.required[line].get(self.progress[line] as usize).copied()
                && self.after(item) != NONE
            {
                choices.push(item);
            }
        }
        for optional in 0..self.optional.len() {
            let (item, from) = self.optional[optional];
            let (object, process) = (self.items[item as usize].object, self.items[item as usize].process);
            if self.placed[optional] || self.progress[process as usize] < from {
                continue;
            }
            let next = self.after(item);
            if next != NONE && next != self.state_of[object as usize] {
                choices.push(item);
            }
        }
        choices.sort_unstable_by_key(|item| Reverse((self.deadline[*item as usize], *item)));
        choices
    }

    fn configuration(&self) -> Box<[u32]> {
        let mut key = self.progress.clone();
        key.extend_from_slice(&self.state_of);
        let words = self.placed.chunks(32).map(|bits| {
            bits.iter().enumerate().fold(0_u32, |word, (at, placed)| word | u32::from(*placed) << at)
        });
        key.extend(words);
        key.into_boxed_slice()
    }

    fn run(mut self, budget: &Budget) -> SearchResult {
        let start = self.machine.initial();
        self.state_of = vec![start; self.objects];
        self.writer = vec![NONE; self.objects];
        self.progress = vec![0; self.required.len()];
        self.placed = vec![false; self.optional.len()];
        let required_count: usize = self.required.iter().map(Vec::len).sum();
        let each =
            (self.progress.len() + self.state_of.len() + self.placed.len() / 32 + 8) * size_of::<u32>();
        let mut visited: FastSet<Box<[u32]>> = FastSet::default();
        let mut branches: Vec<Branch> = Vec::new();
        let (mut farthest, mut visited_then) = (0, 0);
        loop {
            self.read_eagerly();
            let progress: usize = self.progress.iter().map(|progress| *progress as usize).sum();
            if progress > farthest {
                (farthest, visited_then) = (progress, visited.len());
            }
            if progress == required_count {
                return SearchResult::Ordered;
            }
            if visited.insert(self.configuration()) {
                let untried = self.choices();
                branches.push(Branch { steps: self.steps.len(), untried });
            }
            let given_up = |why: &str| {
                SearchResult::GivenUp(format!(
                    "{why} after {} configurations; the longest order found has {farthest} of {required_count} operations",
                    visited.len()
                ))
            };
            if required_count > LONG_HISTORY && visited.len() - visited_then > MAX_WITHOUT_PROGRESS {
                return given_up("the search for an order comes no farther");
            }
            if visited.len() * each + self.machine.bytes() > budget.memory_bytes {
                return given_up("the search for an order needs too much memory");
            }
            // Check the time rarely, so that small histories are searched completely even on a busy machine.
            if (visited.len().is_multiple_of(512) || self.machine.has_large_states()) && budget.is_over() {
                return given_up("the search for an order takes too long");
            }
            loop {
                let Some(branch) = branches.last_mut() else { return SearchResult::None };
                let (steps, next) = (branch.steps, branch.untried.pop());
                self.backtrack_to(steps);
                let Some(item) = next else {
                    branches.pop();
                    continue;
                };
                let after = self.after(item);
                self.place(item, after);
                break;
            }
        }
    }
}
