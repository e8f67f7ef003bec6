//! Determines when there are always enough operations of unknown outcome, so that they need not be counted.
//!
//! Consider a legal order and an operation `k` that always results in the same state (it *settles*). An operation that
//! certainly took effect is *demanding* unless it is possible in every state and settles, too (a plain write). Between
//! two demanding operations `k` is needed at most once: everything before the last plain write in between can be
//! removed, because that write makes up for it; after it, everything between the first and the last `k` can be removed,
//! because the same state recurs. So at any moment `k` was needed at most once more often than demanding operations had
//! been invoked, and in total at most as often as there are demanding operations. Once at least that many `k` have been
//! invoked at every later moment, one is always left.

use crate::check::machine::{Machine, SearchOp};
use crate::history::calls::OPEN;
use crate::history::hash::FastMap;

/// When operations of a kind need not be counted.
pub(super) enum Supply {
    /// By kind: from this position on.
    From(FastMap<u32, u32>),
    /// Always, for kinds that settle, even if there are not enough. A history without a legal order under this
    /// assumption certainly has none.
    Unlimited(FastMap<u32, bool>),
}

struct KindSupply {
    invoked: u32,
    /// The last moment at which there were too few.
    too_few: u32,
}

impl Supply {
    /// Computes the supply of the operations of unknown outcome among `items`, which are in order of invocation.
    pub(super) fn of(machine: &dyn Machine, items: &[SearchOp]) -> Supply {
        let mut kinds: FastMap<u32, KindSupply> = FastMap::default();
        let mut demanding = 0;
        for item in items {
            if item.ret != OPEN {
                demanding += u32::from(!machine.overwrites(item.kind));
            } else if machine.settles(item.kind) {
                let kind_supply = kinds.entry(item.kind).or_insert(KindSupply { invoked: 0, too_few: 0 });
                if kind_supply.invoked < demanding + 1 {
                    kind_supply.too_few = item.invoke;
                }
                kind_supply.invoked += 1;
            }
        }
        // Kinds with too few operations at the end are always counted.
        kinds.retain(|_, kind_supply| kind_supply.invoked >= demanding);
        Supply::From(kinds.into_iter().map(|(kind, kind_supply)| (kind, kind_supply.too_few + 1)).collect())
    }

    pub(super) fn unlimited(machine: &dyn Machine, items: &[SearchOp]) -> Supply {
        let unknown = items.iter().filter(|item| item.ret == OPEN);
        Supply::Unlimited(unknown.map(|item| (item.kind, machine.settles(item.kind))).collect())
    }

    pub(super) fn is_sufficient(&self, kind: u32, now: u32) -> bool {
        match self {
            Supply::From(from) => from.get(&kind).is_some_and(|from| *from <= now),
            Supply::Unlimited(settles) => settles.get(&kind).copied().unwrap_or(false),
        }
    }
}
