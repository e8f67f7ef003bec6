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
use crate::check::models::{
    Counter, Initial, KvAppend, Meaning, Model, MultiRegister, Mutex, Queue, RawOp, Register, Set, Spec,
};
use crate::history::Outcome;
use crate::history::calls::Calls;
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
pub(super) trait Searcher {
    /// `kept`: the calls that are not relaxed, ascending; `None` for all.
    fn search(&mut self, kept: Option<&[u32]>, hints: &Hints, budget: &Budget) -> SearchResult;
}

/// Creates a searcher for the model.
///
/// # Errors
/// If the model does not know the history's operations or the initial value does not fit it.
pub(super) fn searcher<'a>(
    calls: &'a Calls,
    model: Model,
    initial: &Initial,
) -> Result<Box<dyn Searcher + 'a>, String> {
    let by_key = model.by_key();
    Ok(match model {
        Model::Register | Model::CasRegister | Model::EtcdCasRegister => {
            Box::new(DecodedCalls::new(calls, Register::new(model, initial)?, by_key)?)
        }
        Model::MultiRegister => Box::new(DecodedCalls::new(calls, MultiRegister::new(initial)?, by_key)?),
        Model::KvAppend => Box::new(DecodedCalls::new(calls, KvAppend::new(initial)?, by_key)?),
        Model::Counter => Box::new(DecodedCalls::new(calls, Counter::new(initial)?, by_key)?),
        Model::Set => Box::new(DecodedCalls::new(calls, Set::new(initial)?, by_key)?),
        Model::Queue => Box::new(DecodedCalls::new(calls, Queue::new(initial)?, by_key)?),
        Model::Mutex => Box::new(DecodedCalls::new(calls, Mutex::new(initial)?, by_key)?),
    })
}

/// The calls of a history, decoded by a specification.
struct DecodedCalls<'a, S: Spec> {
    calls: &'a Calls,
    spec: S,
    by_key: bool,
    meanings: Vec<Meaning<S::Op>>,
}

impl<'a, S: Spec> DecodedCalls<'a, S> {
    fn new(calls: &'a Calls, spec: S, by_key: bool) -> Result<Self, String> {
        let mut decoded =
            DecodedCalls { calls, spec, by_key, meanings: Vec::with_capacity(calls.calls.len()) };
        for index in 0..calls.calls.len() as u32 {
            let meaning = decoded.meaning(index, false)?;
            decoded.meanings.push(meaning);
        }
        Ok(decoded)
    }

    fn meaning(&self, index: u32, relaxed: bool) -> Result<Meaning<S::Op>, String> {
        let call = &self.calls.calls[index as usize];
        let f = self.calls.name(call);
        if f == "snapshot" {
            // Snapshots are taken outside the clients' order.
            return Ok(Meaning::Nothing);
        }
        let outcome = if relaxed { Outcome::Info } else { call.outcome };
        let input = self.calls.values.get(call.input);
        let output = match outcome {
            Outcome::Ok => self.calls.values.get(call.output),
            _ => crate::history::Value::Nil,
        };
        self.spec.decode(RawOp { f, input: &input, output: &output, outcome })
    }
}

impl<S: Spec> Searcher for DecodedCalls<'_, S> {
    fn search(&mut self, kept: Option<&[u32]>, hints: &Hints, budget: &Budget) -> SearchResult {
        let mut search = OrderSearch::new(&self.spec);
        let mut processes: FastMap<u32, u32> = FastMap::default();
        let mut objects: FastMap<u32, u32> = FastMap::default();
        for index in 0..self.calls.calls.len() as u32 {
            let call = &self.calls.calls[index as usize];
            let relaxed = kept.is_some_and(|kept| kept.binary_search(&index).is_err());
            let meaning = match relaxed {
                false => self.meanings[index as usize].clone(),
                // The request was valid when its result was decoded.
                true => self.meaning(index, true).unwrap_or(Meaning::Nothing),
            };
            let (op, must) = match meaning {
                Meaning::Must(op) => (op, true),
                Meaning::May(op) => (op, false),
                Meaning::Nothing => continue,
            };
            let next = processes.len() as u32;
            let process = *processes.entry(call.process).or_insert(next);
            let next = objects.len() as u32;
            let object = *objects.entry(if self.by_key { call.key } else { 0 }).or_insert(next);
            search.add(
                SearchCall {
                    reads: self.spec.is_read_only(&op),
                    op,
                    call: index,
                    invoke: call.invoke,
                    object,
                    process,
                },
                must,
            );
        }
        search.objects = objects.len();
        search.remove_unobserved();
        search.add_hints(hints);
        search.run(budget)
    }
}

struct SearchCall<O> {
    op: O,
    reads: bool,
    call: u32,
    invoke: u32,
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

const NONE: u32 = u32::MAX;

struct OrderSearch<'s, S: Spec> {
    spec: &'s S,
    items: Vec<SearchCall<S::Op>>,
    /// For each process: items that certainly took effect.
    required: Vec<Vec<u32>>,
    /// Items of unknown outcome, and the progress of their process that they require.
    optional: Vec<(u32, u32)>,
    objects: usize,
    /// Number of placed items per process.
    progress: Vec<u32>,
    placed: Vec<bool>,
    state_of: Vec<u32>,
    states: Vec<S::State>,
    state_ids: FastMap<S::State, u32>,
    memo: FastMap<(u32, u32), u32>,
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

impl<'s, S: Spec> OrderSearch<'s, S> {
    fn new(spec: &'s S) -> Self {
        OrderSearch {
            spec,
            items: Vec::new(),
            required: Vec::new(),
            optional: Vec::new(),
            objects: 0,
            progress: Vec::new(),
            placed: Vec::new(),
            state_of: Vec::new(),
            states: Vec::new(),
            state_ids: FastMap::default(),
            memo: FastMap::default(),
            steps: Vec::new(),
            waits_for: Vec::new(),
            waiting: Vec::new(),
            source: Vec::new(),
            unread: Vec::new(),
            deadline: Vec::new(),
            writer: Vec::new(),
        }
    }

    fn add(&mut self, item: SearchCall<S::Op>, must: bool) {
        let process = item.process as usize;
        if self.required.len() <= process {
            self.required.resize(process + 1, Vec::new());
        }
        let at = self.items.len() as u32;
        match must {
            true => self.required[process].push(at),
            false => self.optional.push((at, self.required[process].len() as u32)),
        }
        self.items.push(item);
    }

    fn remove_unobserved(&mut self) {
        if self.optional.is_empty() {
            return;
        }
        let mut ops: Vec<Vec<&S::Op>> = vec![Vec::new(); self.objects];
        let mut seen: FastSet<(u32, &S::Op)> = FastSet::default();
        for item in &self.items {
            if seen.insert((item.object, &item.op)) {
                ops[item.object as usize].push(&item.op);
            }
        }
        let mut needless: FastSet<(u32, S::Op)> = FastSet::default();
        for (object, ops) in (0_u32..).zip(ops) {
            let ops: Vec<S::Op> = ops.into_iter().cloned().collect();
            let unobserved = self.spec.unobserved(&ops);
            let of_object = ops.into_iter().zip(unobserved).filter(|(_, needless)| *needless);
            needless.extend(of_object.map(|(op, _)| (object, op)));
        }
        let items = &self.items;
        self.optional.retain(|(item, _)| {
            let item = &items[*item as usize];
            !needless.contains(&(item.object, item.op.clone()))
        });
    }

    fn add_hints(&mut self, hints: &Hints) {
        let count = self.items.len();
        self.waits_for = vec![0; count];
        self.waiting = vec![Vec::new(); count];
        self.source = vec![NONE; count];
        self.unread = vec![0; count];
        let item_of = |call: u32| self.items.binary_search_by_key(&call, |item| item.call).ok();
        for (before, after) in &hints.forced.pairs {
            if let (Some(before), Some(after)) = (item_of(*before), item_of(*after)) {
                self.waits_for[after] += 1;
                self.waiting[before].push(after as u32);
            }
        }
        self.deadline = self.items.iter().map(|item| item.invoke).collect();
        for (call, deadline) in &hints.forced.deadlines {
            if let Ok(item) = self.items.binary_search_by_key(call, |item| item.call) {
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

    fn intern(&mut self, state: S::State) -> u32 {
        if let Some(id) = self.state_ids.get(&state) {
            return *id;
        }
        let id = self.states.len() as u32;
        self.states.push(state.clone());
        self.state_ids.insert(state, id);
        id
    }

    /// The state after an item; [`NONE`] if the item is impossible now.
    fn after(&mut self, item: u32) -> u32 {
        if self.waits_for[item as usize] > 0 {
            return NONE;
        }
        let object = self.items[item as usize].object as usize;
        let state = self.state_of[object];
        let next = match self.memo.get(&(state, item)) {
            Some(next) => *next,
            None => {
                let next = self.spec.step(&self.states[state as usize], &self.items[item as usize].op);
                let next = next.map_or(NONE, |next| self.intern(next));
                self.memo.insert((state, item), next);
                next
            }
        };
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
        let start = self.intern(self.spec.initial());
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
            if visited.len() * each + self.memo.len() * 24 > budget.memory_bytes {
                return given_up("the search for an order needs too much memory");
            }
            // Check the time rarely, so that small histories are searched completely even on a busy machine.
            if visited.len().is_multiple_of(512) && budget.is_over() {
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
