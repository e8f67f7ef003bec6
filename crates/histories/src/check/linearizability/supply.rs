//! The operations of unknown outcome. Equal ones are interchangeable after their invocation, so they are counted by
//! kind.

use std::cmp::Reverse;

use crate::check::machine::{Machine, SearchOp};
use crate::history::calls::OPEN;
use crate::history::hash::FastMap;

/// The operations of unknown outcome of one kind.
pub(super) struct Stock {
    pub(super) kind: u32,
    pub(super) overwrites: bool,
    /// Whether they always result in the same state. Only then are there finitely many states if they are `unlimited`.
    pub(super) settles: bool,
    /// Whether the search assumes that any number of them take effect once the first one is invoked.
    pub(super) unlimited: bool,
    /// Positions of their invocations, ascending.
    invoked: Vec<u32>,
}

impl Stock {
    /// Whether one can take effect before the position `now` if `used` of them already did.
    pub(super) fn has_more(&self, used: u32, now: u32) -> bool {
        let next = if self.unlimited { 0 } else { used as usize };
        self.invoked.get(next).is_some_and(|invoke| *invoke < now)
    }
}

pub(super) struct Supply {
    /// In order of their first invocation.
    pub(super) stocks: Vec<Stock>,
}

impl Supply {
    /// `items` are in order of invocation.
    pub(super) fn of(machine: &dyn Machine, items: &[SearchOp]) -> Supply {
        let mut ids: FastMap<u32, usize> = FastMap::default();
        let mut stocks: Vec<Stock> = Vec::new();
        for &SearchOp { kind, invoke, .. } in items.iter().filter(|item| item.ret == OPEN) {
            let id = *ids.entry(kind).or_insert_with(|| {
                let (overwrites, settles) = (machine.overwrites(kind), machine.settles(kind));
                stocks.push(Stock { kind, overwrites, settles, unlimited: false, invoked: Vec::new() });
                stocks.len() - 1
            });
            stocks[id].invoked.push(invoke);
        }
        Supply { stocks }
    }

    /// The stocks of which an operation was invoked before the position `now`.
    pub(super) fn begun(&self, now: u32) -> &[Stock] {
        &self.stocks[..self.stocks.partition_point(|stock| stock.invoked[0] < now)]
    }

    /// Lists up to `limit` stocks that are not used up, as (preference, index). The largest come first, which saves
    /// scarce operations for results that nothing else explains; then the most recently invoked, because an operation
    /// that takes effect mostly does so soon. Returns whether the list is complete.
    pub(super) fn list(&self, now: u32, spent: &[u32], limit: usize, into: &mut Vec<(u64, u32)>) -> bool {
        into.clear();
        for ((id, stock), spent) in (0..).zip(self.begun(now)).zip(spent) {
            if stock.has_more(*spent, now) {
                let invoked = stock.invoked.partition_point(|invoke| *invoke < now);
                let left = invoked as u64 - u64::from(*spent);
                into.push((left << 32 | u64::from(stock.invoked[invoked - 1]), id));
            }
        }
        let complete = into.len() <= limit;
        if !complete {
            into.select_nth_unstable_by_key(limit, |entry| Reverse(*entry));
            into.truncate(limit);
        }
        into.sort_unstable_by_key(|entry| Reverse(*entry));
        complete
    }
}
