//! Asks for most of the steps of many searches before they begin, in few rounds. This affects only the speed.
//!
//! A search learns of one state after the other, and would wait for the model at each. But the initial states of all objects are
//! known from the start, and so are those that overwriting operations leave. Each is tried with the operations that may meet it,
//! and so are the states that these lead to. The number of rounds is the length of the longest such chain.

use super::model::{Model, Promise, question};
use crate::check::budget::Budget;
use crate::check::machine::{NONE, SearchOp};
use crate::history::calls::OPEN;

/// Number of items before and after an operation among which those are sought that may follow it.
const WINDOW: usize = 64;
/// Number of later operations that a state is tried with at first, if it is not known how long it lasts.
const AHEAD: usize = 2;
/// An operation of unknown outcome mostly takes effect before so many others have begun.
const SOON: usize = 8;
/// Number of next states that are followed for each operation. There may be one for each order.
const MAX_RESULTS: u8 = 2;
/// Number of items for which a state is followed. Many may last for ever.
const MAX_LIFE: usize = 128;
/// Larger states are not followed.
const MAX_STATE_BYTES: usize = 1 << 10;

/// A state that an object may be in for a while.
struct Lead {
    object: usize,
    state: u32,
    /// The positions between which it began.
    from: u32,
    to: u32,
    /// The item that left it.
    after: Option<usize>,
    /// The position by which it is certainly gone, as far as is known.
    gone: u32,
    /// The first item that it was not tried with.
    next: usize,
}

struct Object {
    items: Vec<SearchOp>,
    /// By item: the completion, or for an unknown outcome a guess; the first completion of an overwriting one from there on; and the
    /// number of its results so far.
    ends: Vec<u32>,
    overwritten: Vec<u32>,
    results: Vec<u8>,
}

impl Object {
    fn new(model: &Model, order: &[u32], resets: &impl Fn(&SearchOp) -> bool) -> Self {
        let promise = |item: &SearchOp| model.kinds[item.kind as usize].promise;
        let items = order.iter().filter_map(|call| model.item(*call, false));
        let items: Vec<_> =
            items.filter(|item| item.ret != OPEN || promise(item) != Promise::ReadOnly).collect();
        let end = |(at, item): (usize, &SearchOp)| match item.ret {
            OPEN => items.get(at + SOON).map_or(OPEN, |later| later.invoke),
            ret => ret,
        };
        let mut overwritten = vec![OPEN; items.len() + 1];
        for (at, item) in items.iter().enumerate().rev() {
            let own = if resets(item) { item.ret } else { OPEN };
            overwritten[at] = own.min(overwritten[at + 1]);
        }
        Object {
            ends: items.iter().enumerate().map(end).collect(),
            overwritten,
            results: vec![0; items.len()],
            items,
        }
    }

    /// The first item from `at` on that is not invoked before this position, within the window.
    fn first_from(&self, at: usize, position: u32) -> usize {
        at + self.items[at..self.items.len().min(at + WINDOW)].partition_point(|item| item.invoke < position)
    }

    fn lead(&self, object: usize, at: usize, state: u32) -> Lead {
        let (from, to) = (self.items[at].invoke, self.ends[at]);
        let gone = self.overwritten[self.first_from(at, to)];
        Lead { object, state, from, to, after: Some(at), gone, next: at.saturating_sub(WINDOW) }
    }

    /// The end of the items to try next.
    fn reach(&self, lead: &Lead) -> usize {
        let at = lead.after.unwrap_or(0).max(lead.next);
        let (later, gone) = (self.first_from(at, lead.to), self.first_from(at, lead.gone));
        let lasted = lead.next.saturating_sub(lead.after.unwrap_or(0));
        if gone <= later + 4 * AHEAD { gone } else { gone.min(later + AHEAD + lasted) }
    }
}

/// By function: whether its operations seem to overwrite, because the second of an object leaves the same state after the first as
/// without it. The search cannot rely on that, but it tells which states to expect.
fn guess_resets(model: &mut Model, order: &[u32], budget: &Budget) -> Vec<bool> {
    let (initial, calls) = (model.initial, model.calls);
    let mut firsts = vec![Vec::new(); calls.functions.len()];
    for kind in model.kinds_of(&order[..order.len().min(4 * WINDOW)]) {
        let of_function = &mut firsts[usize::from(calls.calls[model.kinds[kind as usize].call as usize].f)];
        of_function.extend((of_function.len() < 2).then_some(kind));
    }
    model.fetch(firsts.iter().flatten().map(|kind| question(*kind, initial)), Some(budget));
    let mut seems_to = |kinds: &[u32]| {
        let [first, second] = *kinds else { return None };
        let between = model.known(first, initial).filter(|next| ![NONE, initial].contains(next))?;
        let end = model.known(second, initial).filter(|next| ![NONE, initial].contains(next))?;
        model.fetch([question(second, between)], Some(budget));
        Some(model.known(second, between)? == end)
    };
    firsts.iter().map(|kinds| seems_to(kinds) == Some(true)).collect()
}

/// `objects` are the calls of each. Returns the states that each was found to have.
pub(super) fn foresee(model: &mut Model, objects: &[&[u32]], budget: &Budget) -> Vec<Vec<u32>> {
    let (initial, calls) = (model.initial, model.calls);
    let guessed = guess_resets(model, objects[0], budget);
    let promises: Vec<Promise> = model.kinds.iter().map(|kind| kind.promise).collect();
    let overwrites = |item: &SearchOp| promises[item.kind as usize] == Promise::Overwrites;
    let resets =
        |item: &SearchOp| overwrites(item) || guessed[usize::from(calls.calls[item.call as usize].f)];
    let mut objects: Vec<Object> = objects.iter().map(|order| Object::new(model, order, &resets)).collect();
    let writes = objects.iter().flat_map(|object| &object.items).filter(|item| resets(item));
    model.fetch(writes.map(|item| question(item.kind, initial)), Some(budget));
    let mut leads = Vec::new();
    for (id, object) in objects.iter_mut().enumerate() {
        let gone = object.overwritten[0];
        leads.push(Lead { object: id, state: initial, from: 0, to: 0, after: None, gone, next: 0 });
        for at in 0..object.items.len() {
            let item = object.items[at];
            if resets(&item)
                && let Some(state) = model.known(item.kind, initial).filter(|next| *next != NONE)
            {
                object.results[at] = MAX_RESULTS;
                leads.push(object.lead(id, at, state));
            }
        }
    }
    let mut states = vec![Vec::new(); objects.len()];
    leads.iter().for_each(|lead| states[lead.object].push(lead.state));
    let (mut tries, mut counts) = (Vec::new(), Vec::new());
    while !leads.is_empty() && !budget.is_over() && model.mistake.is_none() {
        tries.clear();
        counts.clear();
        for lead in &mut leads {
            let (object, before) = (&objects[lead.object], tries.len());
            let reach = object.reach(lead);
            let may_follow = |at: &usize| {
                object.ends[*at] > lead.from && Some(*at) != lead.after && !overwrites(&object.items[*at])
            };
            tries.extend(
                (lead.next..reach)
                    .filter(may_follow)
                    .map(|at| (at, question(object.items[at].kind, lead.state))),
            );
            counts.push(tries.len() - before);
            lead.next = reach;
        }
        model.fetch(tries.iter().map(|(_, asked)| *asked), Some(budget));
        let mut tried = tries.iter().map(|(at, _)| *at);
        for (mut lead, count) in std::mem::take(&mut leads).into_iter().zip(&counts) {
            let object = &mut objects[lead.object];
            // By invocation, so that those which end the state come before those that begin too late for it.
            for at in tried.by_ref().take(*count) {
                let item = object.items[at];
                let is_later = item.invoke >= lead.to;
                if item.invoke >= lead.gone || !is_later && promises[item.kind as usize] == Promise::ReadOnly
                {
                    continue;
                }
                let Some(next) = model.known(item.kind, lead.state).filter(|next| *next != lead.state) else {
                    continue;
                };
                if is_later {
                    lead.gone = lead.gone.min(item.ret);
                }
                let is_new = |states: &[u32]| !states.iter().rev().take(SOON).any(|state| *state == next);
                if next != NONE
                    && object.results[at] < MAX_RESULTS
                    && model.states.size(next) <= MAX_STATE_BYTES
                    && (object.results[at] == 0 || is_new(&states[lead.object]))
                {
                    object.results[at] += 1;
                    states[lead.object].push(next);
                    leads.push(object.lead(lead.object, at, next));
                }
            }
            let is_young = lead.next < lead.after.unwrap_or(0) + MAX_LIFE;
            if is_young && object.items.get(lead.next).is_some_and(|item| item.invoke < lead.gone) {
                leads.push(lead);
            }
        }
    }
    states
}
