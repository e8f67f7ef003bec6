//! Discards configurations that contradict later observations.
//!
//! A get of `abc` that has not taken effect yet requires a state that is a prefix of it: appending never turns `ac`
//! into `abc`. Without lookahead, the search tries every order of the open appends and discards the wrong ones only
//! when the get completes: 15 appends have more than 10^12 orders, of which one was observed.
//!
//! So each configuration is compared with the next operations that certainly took effect and have requirements on the
//! state ([`Spec::needs`](crate::check::models::Spec::needs)). It is discarded if such a need is *lost*: impossible now
//! and until an operation *restores* it, such as a put of `a`. This is sound if no such operation is left: none of
//! unknown outcome, none invoked before the completion of the operation with the need, and all open ones have already
//! taken effect.

use super::open::{Slot, has, is_subset, set};
use crate::check::machine::{Machine, SearchOp};
use crate::history::calls::OPEN;

/// Maximum number of future operations with needs to consider.
const MAX_AHEAD: usize = 8;
/// Maximum number of future invocations to consider.
const MAX_INVOCATIONS: usize = 128;

/// A need that only open operations can restore.
#[derive(Clone, Copy)]
struct RequiredState<const W: usize> {
    kind: u32,
    /// The slot of its operation, if that is open.
    slot: Option<usize>,
    /// Completion of its operation.
    ret: u32,
    /// The open operations that can restore it.
    restorers: [u64; W],
}

/// The needs to satisfy at the current event.
pub(super) struct Lookahead<const W: usize> {
    /// Whether any operation of the history has a need.
    any: bool,
    needs: Vec<RequiredState<W>>,
    /// The latest completion that caused a configuration to be discarded.
    pub(super) horizon: u32,
}

impl<const W: usize> Lookahead<W> {
    pub(super) fn new(machine: &mut dyn Machine, items: &[SearchOp]) -> Self {
        let any = items.iter().any(|item| item.ret != OPEN && !machine.needs(item.kind).is_empty());
        Lookahead { any, needs: Vec::new(), horizon: 0 }
    }

    /// Collects the needs at an event. `slots` are the open operations, `unknown` the kinds of operations that may take
    /// effect, and `next` the items invoked later.
    pub(super) fn update(
        &mut self,
        machine: &mut dyn Machine,
        slots: &[Option<Slot<W>>],
        unknown: impl Iterator<Item = u32> + Clone,
        next: &[SearchOp],
    ) {
        self.needs.clear();
        if !self.any {
            return;
        }
        let next = &next[..next.len().min(MAX_INVOCATIONS)];
        let beyond = if next.len() < MAX_INVOCATIONS { OPEN } else { next[MAX_INVOCATIONS - 1].invoke };
        let open = (0..)
            .zip(slots)
            .filter_map(|(at, held)| held.as_ref().map(|held| (Some(at), held.op.kind, held.op.ret)));
        let ahead = next.iter().filter(|item| item.ret != OPEN).map(|item| (None, item.kind, item.ret));
        let mut ahead_count = 0;
        for (slot, kind, ret) in open.chain(ahead).filter(|(_, _, ret)| *ret < beyond) {
            if ahead_count == MAX_AHEAD {
                return;
            }
            let needs = machine.needs(kind);
            ahead_count += usize::from(slot.is_none() && !needs.is_empty());
            for need in needs.iter().copied() {
                let mut restores = |kind: u32| machine.may_restore(kind, need);
                let later = next.iter().take_while(|item| item.invoke < ret).map(|item| item.kind);
                if later.chain(unknown.clone()).any(&mut restores) {
                    continue;
                }
                let mut restorers = [0; W];
                for (at, held) in slots.iter().enumerate() {
                    if Some(at) != slot && held.is_some_and(|held| restores(held.op.kind)) {
                        set(&mut restorers, at);
                    }
                }
                self.needs.push(RequiredState { kind: need, slot, ret, restorers });
            }
        }
    }

    /// Whether a need can no longer be satisfied.
    pub(super) fn is_dead_end(&mut self, machine: &dyn Machine, state: u32, done: &[u64; W]) -> bool {
        let binds = |need: &&RequiredState<W>| {
            need.slot.is_none_or(|slot| !has(done, slot)) && is_subset(&need.restorers, done)
        };
        let lost = self.needs.iter().filter(binds).find(|need| machine.is_lost(state, need.kind));
        self.horizon = self.horizon.max(lost.map_or(0, |need| need.ret));
        lost.is_some()
    }
}
