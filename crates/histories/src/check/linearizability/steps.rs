//! Computes the possible states of the object after each operation of a proof, for the story and the diagram. All other
//! operations are relaxed, as the proof requires; all configurations are tracked in parallel until none is left.
//!
//! These states differ from those in which the search got stuck, which are restricted by operations outside the proof.
//! Beside a proof those would be misleading, because the proof holds without that restriction.
//!
//! Unlike the search, this tracks all states that were possible at a moment, not only those needed by a completion.
//! Proofs are small, and most relaxed operations are removed as unobserved, to be [put back](add_unobserved) in the end. If the
//! limits are exceeded, story and diagram omit the states.

use std::cmp::Reverse;
use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, VecDeque};

use crate::check::machine::{Machine, NONE, SearchOp};
use crate::history::calls::{Calls, OPEN};
use crate::history::hash::{FastMap, FastSet};

/// Maximum number of steps between configurations.
const MAX_STEPS: usize = 200_000;
/// Maximum size of the states and counts that these steps copy.
const MAX_BYTES: usize = 16 << 20;
/// With more at once there are too many states to show. Appends in any order come to that at once.
const MAX_CONFIGURATIONS: usize = 5_000;

/// Operations that certainly took effect are tracked as bits of a word.
const MAX_CERTAIN: usize = 64;

/// The possible states after one completion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) call: u32,
    /// Possible states at its completion; if the operation contradicts all of them, the states before it.
    pub(super) states: Vec<String>,
    /// Whether the operation is consistent with any configuration.
    pub(super) fits: bool,
    /// If not: the operations of the proof that can have taken effect until then, in an order that fits.
    pub(super) order: Vec<u32>,
}

/// Configurations: (state, open operations done) → counts of used operations of unknown outcome by kind. Of several
/// count vectors only the minimal ones are kept.
type Configurations = FastMap<(u32, u64), Vec<Way>>;

/// One way to reach a configuration.
#[derive(Clone)]
struct Way {
    used: Vec<u16>,
    /// The operations on it that certainly took effect.
    order: Vec<u32>,
}

/// The completions of `proof` in order, up to the contradiction; `None` if a limit was exceeded. `order` contains all
/// operations on the object, by invocation.
pub(super) fn steps(
    calls: &Calls,
    machine: &mut dyn Machine,
    order: &[u32],
    proof: &[u32],
) -> Option<Vec<Step>> {
    let mut proof = proof.to_vec();
    proof.sort_unstable();
    if proof.len() > MAX_CERTAIN {
        return None;
    }
    let last = proof.iter().map(|call| calls.calls[*call as usize].ret).filter(|ret| *ret != OPEN).max()?;
    let mut items: Vec<SearchOp> = Vec::new();
    for index in order {
        // Later invocations cannot contribute to the contradiction.
        if calls.calls[*index as usize].invoke < last {
            items.extend(machine.item(calls, *index, proof.binary_search(index).is_err()).ok()?);
        }
    }
    let unpruned = items.len();
    machine.prune(&mut items);
    if items.iter().filter(|item| item.ret != OPEN).count() > MAX_CERTAIN {
        return None;
    }
    machine.announce(&items);
    let mut tracker = StateTracker::new(machine, &items);
    let mut events: Vec<(u32, usize)> = Vec::new();
    for (at, item) in items.iter().enumerate() {
        events.push((item.invoke, at));
        if item.ret != OPEN {
            events.push((item.ret, at));
        }
    }
    events.sort_unstable();
    let mut steps = Vec::new();
    for (position, at) in events {
        let item = items[at];
        if position == item.invoke {
            tracker.invoke(item);
            continue;
        }
        let step = tracker.complete(item)?;
        let fits = step.fits;
        steps.push(step);
        if !fits {
            if items.len() < unpruned {
                add_unobserved(calls, machine, order, &items, &mut steps);
            }
            return Some(steps);
        }
    }
    // Every proof ends in a contradiction, so this one was truncated.
    None
}

/// Adds the values of the writes that are not among the `tracked` items. No operation of the proof saw them, but the object may
/// have held each until another write, or an operation of the proof, had certainly followed it.
fn add_unobserved(
    calls: &Calls,
    machine: &mut dyn Machine,
    order: &[u32],
    tracked: &[SearchOp],
    steps: &mut [Step],
) {
    let tracked: FastSet<u32> = tracked.iter().map(|item| item.call).collect();
    let mut writes: Vec<SearchOp> =
        order.iter().filter_map(|call| machine.item(calls, *call, false).ok()?).collect();
    writes.retain(|item| !machine.is_read_only(item.kind) && machine.settles(item.kind));
    // What completed before this position has been replaced.
    let mut replaced = 0;
    for step in steps {
        let call = &calls.calls[step.call as usize];
        let completed = writes.iter().filter(|write| write.ret < call.ret).map(|write| write.invoke);
        replaced = completed.chain(step.fits.then_some(call.invoke)).fold(replaced, u32::max);
        let mut known: FastSet<String> = step.states.iter().cloned().collect();
        for write in writes.iter().rev().filter(|write| write.invoke < call.ret && write.ret > replaced) {
            let state = machine.resulting_state(write.kind).filter(|_| !tracked.contains(&write.call));
            step.states
                .extend(state.map(|state| machine.show(state)).filter(|state| known.insert(state.clone())));
        }
    }
}

struct StateTracker<'a> {
    machine: &'a mut dyn Machine,
    /// Open operations that certainly took effect: (bit, kind, call).
    open: Vec<(u64, u32, u32)>,
    free: u64,
    /// Kinds of operations of unknown outcome, and the number invoked so far.
    kinds: Vec<u32>,
    available: Vec<u16>,
    configurations: Configurations,
    /// The maximum useful number of operations of a kind that always results in the same state.
    enough: u16,
    steps_taken: usize,
    /// What the machine held from earlier searches.
    bytes_before: usize,
}

impl<'a> StateTracker<'a> {
    fn new(machine: &'a mut dyn Machine, items: &[SearchOp]) -> Self {
        let kinds = crate::sorted(items.iter().filter(|item| item.ret == OPEN).map(|item| item.kind));
        let start = machine.initial();
        StateTracker {
            open: Vec::new(),
            free: u64::MAX,
            available: vec![0; kinds.len()],
            configurations: FastMap::from_iter([(
                (start, 0),
                vec![Way { used: vec![0; kinds.len()], order: Vec::new() }],
            )]),
            enough: (items.len() - items.iter().filter(|item| item.ret == OPEN).count() + 1) as u16,
            kinds,
            bytes_before: machine.bytes(),
            machine,
            steps_taken: 0,
        }
    }

    fn invoke(&mut self, item: SearchOp) {
        if item.ret == OPEN {
            if let Ok(at) = self.kinds.binary_search(&item.kind) {
                self.available[at] = self.available[at].saturating_add(1);
            }
            return;
        }
        // There are at most 64 such operations, so a bit is free.
        let bit = 1 << self.free.trailing_zeros().min(63);
        self.free &= !bit;
        self.open.push((bit, item.kind, item.call));
    }

    fn complete(&mut self, item: SearchOp) -> Option<Step> {
        self.machine.move_to(item.ret);
        self.expand()?;
        let at = self.open.iter().position(|(_, _, call)| *call == item.call)?;
        let (bit, ..) = self.open.swap_remove(at);
        self.free |= bit;
        let show = |configurations: &Configurations, machine: &dyn Machine| {
            let states: BTreeSet<u32> = configurations.keys().map(|(state, _)| *state).collect();
            let mut shown: Vec<String> = states.into_iter().map(|state| machine.show(state)).collect();
            shown.sort_by(|left, right| (left.len(), left).cmp(&(right.len(), right)));
            shown
        };
        let before = std::mem::take(&mut self.configurations);
        let (done, not): (Configurations, Configurations) =
            before.into_iter().partition(|((_, done), _)| done & bit != 0);
        if done.is_empty() {
            let orders = not.values().flatten().map(|way| &way.order);
            let order = orders.min_by_key(|order| (Reverse(order.len()), *order))?.clone();
            return Some(Step { call: item.call, states: show(&not, self.machine), fits: false, order });
        }
        self.configurations =
            done.into_iter().map(|((state, done), ways)| ((state, done & !bit), ways)).collect();
        Some(Step {
            call: item.call,
            states: show(&self.configurations, self.machine),
            fits: true,
            order: Vec::new(),
        })
    }

    /// Adds every configuration that is reachable through open operations.
    fn expand(&mut self) -> Option<()> {
        // Breadth first, so that the small counts are found before the larger ones that they dominate.
        let mut queue: VecDeque<(u32, u64, Way)> = VecDeque::new();
        for ((state, done), all) in &self.configurations {
            queue.extend(all.iter().map(|way| (*state, *done, way.clone())));
        }
        while let Some((state, done, way)) = queue.pop_front() {
            for at in 0..self.open.len() {
                let (bit, kind, call) = self.open[at];
                if done & bit == 0 {
                    let mut way = way.clone();
                    way.order.push(call);
                    self.reach(state, kind, (done | bit, way), &mut queue)?;
                }
            }
            for at in 0..self.kinds.len() {
                let kind = self.kinds[at];
                let plenty = self.machine.settles(kind) && self.available[at] >= self.enough;
                if way.used[at] < self.available[at] {
                    let mut way = way.clone();
                    way.used[at] += u16::from(!plenty);
                    self.reach(state, kind, (done, way), &mut queue)?;
                }
            }
        }
        Some(())
    }

    /// `None` once a limit is exceeded.
    fn reach(
        &mut self,
        state: u32,
        kind: u32,
        (done, way): (u64, Way),
        queue: &mut VecDeque<(u32, u64, Way)>,
    ) -> Option<()> {
        self.steps_taken += 1;
        let bytes = self.machine.bytes().saturating_sub(self.bytes_before)
            + self.steps_taken * size_of_val(&way.used[..]);
        if self.steps_taken > MAX_STEPS || bytes > MAX_BYTES || self.configurations.len() > MAX_CONFIGURATIONS
        {
            return None;
        }
        let state = self.machine.step(state, kind);
        if state == NONE {
            return Some(());
        }
        let no_more =
            |less: &Way, more: &Way| less.used.iter().zip(&more.used).all(|(less, more)| less <= more);
        match self.configurations.entry((state, done)) {
            Entry::Occupied(mut known) => {
                if known.get().iter().any(|other| no_more(other, &way)) {
                    return Some(());
                }
                known.get_mut().retain(|other| !no_more(&way, other));
                known.get_mut().push(way.clone());
            }
            Entry::Vacant(new) => {
                new.insert(vec![way.clone()]);
            }
        }
        queue.push_back((state, done, way));
        Some(())
    }
}
