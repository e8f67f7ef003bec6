//! The general algorithm: just-in-time linearization over a frontier of configurations.
//!
//! After Wing & Gong (1993) and Lowe (*Testing for linearizability*, 2017). Processes the events in order. A
//! **configuration** is one possible past: the object's state, the open operations that have already taken effect, and
//! the number of operations of unknown outcome that were used. The **frontier** contains all configurations consistent
//! with the events so far. It changes at a completion: each configuration in which the completing operation has not
//! taken effect is extended by other open operations, one after another, until it has. If none survives, the history is
//! not linearizable and the search is stuck at this completion.
//!
//! *Just in time* is complete: an operation that takes effect after the completing one can wait until a completion
//! needs it.
//!
//! Sound reductions of the frontier:
//! - **Eager reads.** An operation that never changes the state (a read, a failed compare-and-set that observed another
//!   value) takes effect as soon as possible: any continuation without it is also one with it. This does *not* hold for
//!   writes, not even for a write of the current value, which may be needed later.
//! - **Equal operations in order of deadline.** Of two equal open operations (two writes of 3), the one that completes
//!   first goes first: exchanging them in a legal order gives a legal order.
//! - **Operations of unknown outcome are counted by kind.** Equal ones are interchangeable after their invocation, and
//!   one that certainly took effect goes before one that need not have.
//! - **Sufficient supplies are not counted.** If an operation always results in the same state (a write, a
//!   compare-and-set), using it twice between two operations that certainly took effect is redundant, because the same
//!   state recurs. So if at least as many are left as there are completions to come, there will always be one. Neither
//!   are they counted once, at every later time, more were invoked than *demanding* operations, which are not possible
//!   in every state: see [`Supply`].
//! - **Lookahead.** Results known to be observed later must still be possible: see [`lookahead`](super::lookahead).
//! - **Dominance.** Of two configurations with the same state and the same open operations done, the one that used
//!   fewer operations of unknown outcome can do everything the other one can.
//!
//! Complexity: exponential in the number of concurrent operations (the problem is NP-complete: Gibbons & Korach 1997);
//! otherwise linear in the length of the history. A [`Budget`] limits time and memory.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};

use super::lookahead::Lookahead;
use super::supply::Supply;
use super::table::{Config, ConfigSet, Counts};
use crate::check::budget::Budget;
use crate::check::machine::{Machine, NONE, SearchOp};
use crate::history::calls::OPEN;
use crate::history::hash::FastMap;

pub(super) struct Limits<'a> {
    /// Shared with all other searches under the same budget.
    pub(super) budget: &'a Budget,
    /// Maximum number of configurations to expand.
    pub(super) steps: u64,
    /// Number of configurations expanded.
    pub(super) steps_taken: Cell<u64>,
    /// Set when the result is no longer needed.
    pub(super) cancelled: &'a AtomicBool,
}

/// Where no configuration could continue.
#[derive(Clone, Debug)]
pub(super) struct DeadEnd {
    /// The call whose completion contradicts all configurations.
    pub(super) call: u32,
    /// Possible states of the object just before, as text.
    pub(super) states: Vec<String>,
    /// Calls open at that moment.
    pub(super) open: Vec<u32>,
    /// The last event considered: the completion of that call, or a later one due to lookahead.
    pub(super) until: u32,
}

#[derive(Clone, Debug)]
pub(super) enum SearchResult {
    Legal,
    Stuck(DeadEnd),
    GivenUp(String),
    /// The search reached its step limit or was cancelled, but the budget is not used up.
    Paused,
}

/// Why a search ends without a result.
enum SearchAbort {
    GivenUp(String),
    Paused,
}

const MAX_SHOWN: usize = 8;

/// Searches for a legal order. `items` are in order of invocation.
pub(super) fn search(machine: &mut dyn Machine, items: &[SearchOp], limits: &Limits) -> SearchResult {
    let supply = Supply::of(machine, items);
    search_with(machine, items, supply, limits)
}

/// The same with a precomputed [`Supply`].
pub(super) fn search_with(
    machine: &mut dyn Machine,
    items: &[SearchOp],
    supply: Supply,
    limits: &Limits,
) -> SearchResult {
    let mut open = 0_usize;
    let mut widest = 0;
    let mut events: Vec<(u32, u32)> = Vec::with_capacity(items.len() * 2);
    for (at, item) in items.iter().enumerate() {
        let at = at as u32;
        events.push((item.invoke, at << 1));
        if item.ret != OPEN {
            events.push((item.ret, at << 1 | 1));
        }
    }
    events.sort_unstable();
    for (_, event) in &events {
        if items[(event >> 1) as usize].ret != OPEN {
            open = if event & 1 == 0 { open + 1 } else { open - 1 };
            widest = widest.max(open);
        }
    }
    match widest {
        0..=64 => ConfigSearch::<1>::new(machine, items, supply, limits).run(&events),
        65..=256 => ConfigSearch::<4>::new(machine, items, supply, limits).run(&events),
        257..=1024 => ConfigSearch::<16>::new(machine, items, supply, limits).run(&events),
        _ => SearchResult::GivenUp(format!(
            "{widest} operations are open at once, more than the 1024 the general search can follow"
        )),
    }
}

/// An open operation that certainly took effect.
#[derive(Clone, Copy)]
pub(super) struct Slot<const W: usize> {
    pub(super) kind: u32,
    pub(super) ret: u32,
    pub(super) call: u32,
    /// Open operations of the same kind that go first.
    pub(super) before: [u64; W],
}

/// Operations of unknown outcome of one kind.
struct UnknownKind<const W: usize> {
    kind: u32,
    /// Number invoked so far.
    invoked: u32,
    settles: bool,
    /// Open operations of this kind that certainly took effect, and go first.
    before: [u64; W],
}

struct ConfigSearch<'a, const W: usize> {
    machine: &'a mut dyn Machine,
    items: &'a [SearchOp],
    limits: &'a Limits<'a>,
    slots: Vec<Option<Slot<W>>>,
    slot_of: Vec<u32>,
    /// Open operations that never change the state, and all others.
    readers: [u64; W],
    writers: [u64; W],
    unknown_kinds: Vec<UnknownKind<W>>,
    unknown_kind_ids: FastMap<u32, u32>,
    counts: Counts,
    frontier: Vec<Config<W>>,
    tried: ConfigSet<W>,
    next: ConfigSet<W>,
    stack: Vec<u32>,
    /// Number of completions to come.
    remaining_completions: u32,
    supply: Supply,
    lookahead: Lookahead<W>,
    /// Number of invoked items.
    invoked: usize,
    now: u32,
    states_kept: usize,
}

impl<'a, const W: usize> ConfigSearch<'a, W> {
    fn new(
        machine: &'a mut dyn Machine,
        items: &'a [SearchOp],
        supply: Supply,
        limits: &'a Limits<'a>,
    ) -> Self {
        let initial = machine.initial();
        let lookahead = Lookahead::new(machine, items);
        ConfigSearch {
            machine,
            items,
            limits,
            slots: Vec::new(),
            slot_of: vec![u32::MAX; items.len()],
            readers: [0; W],
            writers: [0; W],
            unknown_kinds: Vec::new(),
            unknown_kind_ids: FastMap::default(),
            counts: Counts::new(),
            frontier: vec![Config { state: initial, used: 0, done: [0; W] }],
            tried: ConfigSet::new(),
            next: ConfigSet::new(),
            stack: Vec::new(),
            remaining_completions: items.iter().filter(|item| item.ret != OPEN).count() as u32,
            supply,
            lookahead,
            invoked: 0,
            now: 0,
            states_kept: 0,
        }
    }

    fn run(mut self, events: &[(u32, u32)]) -> SearchResult {
        for (seen, (position, event)) in events.iter().enumerate() {
            self.now = *position;
            let item = event >> 1;
            if event & 1 == 0 {
                self.invoke(item);
                continue;
            }
            let survived = match self.complete(item) {
                Ok(survived) => survived,
                Err(SearchAbort::Paused) => return SearchResult::Paused,
                Err(SearchAbort::GivenUp(why)) => {
                    return SearchResult::GivenUp(format!(
                        "{why} after {seen} of {} events, with {} configurations in question",
                        events.len(),
                        self.frontier.len() + self.tried.len()
                    ));
                }
            };
            if !survived {
                return SearchResult::Stuck(self.stuck(item));
            }
        }
        SearchResult::Legal
    }

    fn invoke(&mut self, at: u32) {
        self.invoked = at as usize + 1;
        let item = self.items[at as usize];
        if item.ret == OPEN {
            let id = *self.unknown_kind_ids.entry(item.kind).or_insert_with(|| {
                let mut before = [0; W];
                for (slot, held) in self.slots.iter().enumerate() {
                    if held.is_some_and(|held| held.kind == item.kind) {
                        set(&mut before, slot);
                    }
                }
                let settles = self.machine.settles(item.kind);
                self.unknown_kinds.push(UnknownKind { kind: item.kind, invoked: 0, settles, before });
                self.unknown_kinds.len() as u32 - 1
            });
            self.unknown_kinds[id as usize].invoked += 1;
            return;
        }
        let slot = self.slots.iter().position(Option::is_none).unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        let mut before = [0; W];
        for (other, held) in self.slots.iter_mut().enumerate() {
            if let Some(held) = held
                && held.kind == item.kind
            {
                if held.ret < item.ret { set(&mut before, other) } else { set(&mut held.before, slot) }
            }
        }
        if let Some(id) = self.unknown_kind_ids.get(&item.kind) {
            set(&mut self.unknown_kinds[*id as usize].before, slot);
        }
        self.slots[slot] = Some(Slot { kind: item.kind, ret: item.ret, call: item.call, before });
        self.slot_of[at as usize] = slot as u32;
        if self.machine.is_read_only(item.kind) {
            set(&mut self.readers, slot);
            for config in &mut self.frontier {
                if self.machine.step(config.state, item.kind) != NONE {
                    set(&mut config.done, slot);
                }
            }
        } else {
            set(&mut self.writers, slot);
        }
    }

    /// Processes a completion. Returns whether any configuration survives.
    fn complete(&mut self, at: u32) -> Result<bool, SearchAbort> {
        let slot = self.slot_of[at as usize] as usize;
        if self.frontier.iter().any(|config| !has(&config.done, slot)) && !self.advance(slot)? {
            return Ok(false);
        }
        for config in &mut self.frontier {
            unset(&mut config.done, slot);
        }
        self.remaining_completions -= 1;
        self.slots[slot] = None;
        unset(&mut self.readers, slot);
        unset(&mut self.writers, slot);
        for other in self.slots.iter_mut().flatten() {
            unset(&mut other.before, slot);
        }
        if let Some(id) = self.unknown_kind_ids.get(&self.items[at as usize].kind) {
            unset(&mut self.unknown_kinds[*id as usize].before, slot);
        }
        self.collect_garbage();
        Ok(true)
    }

    /// Extends every configuration until the operation in `slot` has taken effect.
    fn advance(&mut self, slot: usize) -> Result<bool, SearchAbort> {
        self.tried.clear();
        self.next.clear();
        let unknown = self.unknown_kinds.iter().map(|unknown| unknown.kind);
        self.lookahead.update(self.machine, &self.slots, unknown, &self.items[self.invoked..]);
        for config in &self.frontier {
            if self.lookahead.is_dead_end(self.machine, config.state, &config.done) {
                continue;
            }
            if has(&config.done, slot) {
                self.next.insert(*config, &self.counts);
            } else {
                self.tried.insert(*config, &self.counts);
            }
        }
        self.stack.clear();
        self.stack.extend(0..self.tried.len() as u32);
        while let Some(node) = self.stack.pop() {
            self.spend()?;
            let Some(config) = self.tried.get(node) else { continue };
            for word in 0..W {
                let mut bits = self.writers[word] & !config.done[word];
                while bits != 0 {
                    let chosen = word * 64 + bits.trailing_zeros() as usize;
                    bits &= bits - 1;
                    if let Some(held) = self.slots[chosen]
                        && is_subset(&held.before, &config.done)
                    {
                        let mut next = config;
                        set(&mut next.done, chosen);
                        self.reach(next, held.kind, slot);
                    }
                }
            }
            for id in 0..self.unknown_kinds.len() {
                let unknown = &self.unknown_kinds[id];
                let left = unknown.invoked.saturating_sub(self.counts.get(config.used, id as u32));
                if left > 0 && is_subset(&unknown.before, &config.done) {
                    let kind = unknown.kind;
                    let plenty = self.supply.is_sufficient(kind, self.now)
                        || unknown.settles && left >= self.remaining_completions;
                    let mut next = config;
                    let state = self.machine.step(config.state, kind);
                    if state != NONE && state != config.state {
                        if !plenty {
                            next.used = self.counts.increment(config.used, id as u32);
                        }
                        self.reach(next, kind, slot);
                    }
                }
            }
        }
        if self.next.is_empty() {
            return Ok(false);
        }
        self.frontier.clear();
        self.frontier.extend(self.next.iter());
        Ok(true)
    }

    /// Applies one step and then every read that became possible.
    #[inline]
    fn reach(&mut self, mut config: Config<W>, kind: u32, target: usize) {
        let (done, readers) = (&mut config.done, &self.readers);
        let Some(state) = step_and_read(self.machine, config.state, done, kind, readers, &self.slots) else {
            return;
        };
        config.state = state;
        if self.lookahead.is_dead_end(self.machine, state, &config.done) {
            return;
        }
        if has(&config.done, target) {
            self.next.insert(config, &self.counts);
        } else if let Some(node) = self.tried.insert(config, &self.counts) {
            self.stack.push(node);
        }
    }

    fn spend(&mut self) -> Result<(), SearchAbort> {
        let steps_taken = self.limits.steps_taken.get() + 1;
        self.limits.steps_taken.set(steps_taken);
        if !steps_taken.is_multiple_of(512) {
            return Ok(());
        }
        let budget = self.limits.budget;
        if steps_taken > self.limits.steps || self.limits.cancelled.load(Ordering::Relaxed) {
            return Err(SearchAbort::Paused);
        }
        if budget.is_over() {
            return Err(SearchAbort::GivenUp(format!("the time of {} was used up", budget.show())));
        }
        let bytes = self.tried.bytes()
            + self.next.bytes()
            + self.counts.bytes()
            + self.machine.bytes()
            + self.frontier.capacity() * size_of::<Config<W>>();
        if bytes > budget.memory_bytes {
            let why = format!("the memory of {} MiB was used up", budget.memory_bytes >> 20);
            return Err(SearchAbort::GivenUp(why));
        }
        Ok(())
    }

    /// Removes states and counts that no configuration uses, if there are many.
    fn collect_garbage(&mut self) {
        const MANY: usize = 16 << 20;
        if self.machine.bytes() > MANY + 2 * self.states_kept {
            self.machine.keep_only(&mut self.frontier.iter_mut().map(|config| &mut config.state));
            self.states_kept = self.machine.bytes();
        }
        if self.counts.is_large() {
            self.counts.keep_only(&mut self.frontier.iter_mut().map(|config| &mut config.used));
        }
    }

    fn stuck(&self, at: u32) -> DeadEnd {
        let mut seen = crate::sorted(self.frontier.iter().map(|config| config.state));
        seen.truncate(MAX_SHOWN);
        DeadEnd {
            call: self.items[at as usize].call,
            states: seen.into_iter().map(|state| self.machine.show(state)).collect(),
            open: self.slots.iter().flatten().map(|held| held.call).collect(),
            until: self.lookahead.horizon.max(self.items[at as usize].ret),
        }
    }
}

/// The state after one step. Also marks every read as `done` that is possible then (`readers` are the slots of reads).
/// `None` if the step is impossible.
#[inline]
pub(super) fn step_and_read<const W: usize>(
    machine: &mut dyn Machine,
    state: u32,
    done: &mut [u64; W],
    kind: u32,
    readers: &[u64; W],
    slots: &[Option<Slot<W>>],
) -> Option<u32> {
    let state = machine.step(state, kind);
    if state == NONE {
        return None;
    }
    for word in 0..W {
        let mut bits = readers[word] & !done[word];
        while bits != 0 {
            let reader = word * 64 + bits.trailing_zeros() as usize;
            bits &= bits - 1;
            if let Some(held) = &slots[reader]
                && machine.step(state, held.kind) != NONE
            {
                set(done, reader);
            }
        }
    }
    Some(state)
}

pub(super) fn set<const W: usize>(mask: &mut [u64; W], bit: usize) {
    mask[bit / 64] |= 1 << (bit % 64);
}

pub(super) fn unset<const W: usize>(mask: &mut [u64; W], bit: usize) {
    mask[bit / 64] &= !(1 << (bit % 64));
}

pub(super) fn has<const W: usize>(mask: &[u64; W], bit: usize) -> bool {
    mask[bit / 64] >> (bit % 64) & 1 == 1
}

pub(super) fn is_subset<const W: usize>(inner: &[u64; W], outer: &[u64; W]) -> bool {
    inner.iter().zip(outer).all(|(inner, outer)| inner & !outer == 0)
}
