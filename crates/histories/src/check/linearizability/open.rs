//! The open operations that certainly took effect. Each has a slot, so that a set of them is a mask of `W` words.

use crate::check::machine::{Machine, NONE, SearchOp};

#[derive(Clone, Copy)]
pub(super) struct Slot<const W: usize> {
    pub(super) op: SearchOp,
    /// Open operations of the same kind that complete earlier. They go first: exchanging two equal operations in a
    /// legal order gives a legal order.
    pub(super) before: [u64; W],
}

#[derive(Clone)]
pub(super) struct Open<const W: usize> {
    pub(super) slots: Vec<Option<Slot<W>>>,
    /// Operations that never change the state.
    pub(super) readers: [u64; W],
    /// All other operations.
    pub(super) writers: [u64; W],
    /// Writers that are possible in every state and always result in the same one.
    pub(super) overwriters: [u64; W],
}

impl<const W: usize> Open<W> {
    pub(super) fn new() -> Self {
        Open { slots: Vec::new(), readers: [0; W], writers: [0; W], overwriters: [0; W] }
    }

    /// Adds an operation and returns its slot.
    pub(super) fn insert(&mut self, machine: &dyn Machine, op: SearchOp) -> usize {
        let slot = self.slots.iter().position(Option::is_none).unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        let mut before = [0; W];
        for (other, held) in self.slots.iter_mut().enumerate() {
            if let Some(held) = held
                && held.op.kind == op.kind
            {
                if held.op.ret < op.ret { set(&mut before, other) } else { set(&mut held.before, slot) }
            }
        }
        self.slots[slot] = Some(Slot { op, before });
        if machine.is_read_only(op.kind) {
            set(&mut self.readers, slot);
        } else {
            set(&mut self.writers, slot);
            if machine.overwrites(op.kind) {
                set(&mut self.overwriters, slot);
            }
        }
        slot
    }

    pub(super) fn remove(&mut self, slot: usize) {
        self.slots[slot] = None;
        unset(&mut self.readers, slot);
        unset(&mut self.writers, slot);
        unset(&mut self.overwriters, slot);
        for other in self.slots.iter_mut().flatten() {
            unset(&mut other.before, slot);
        }
    }

    /// The operations in the slots of a mask.
    #[inline]
    pub(super) fn among(&self, mask: [u64; W]) -> impl Iterator<Item = (usize, &Slot<W>)> {
        members(mask).filter_map(|slot| Some((slot, self.slots[slot].as_ref()?)))
    }

    /// Marks every reader as `done` that is possible in `state` and was invoked before the position `now`.
    #[inline]
    pub(super) fn read(&self, machine: &mut dyn Machine, state: u32, now: u32, done: &mut [u64; W]) {
        for (slot, held) in self.among(without(&self.readers, done)) {
            if held.op.invoke < now && machine.step(state, held.op.kind) != NONE {
                set(done, slot);
            }
        }
    }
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

pub(super) fn without<const W: usize>(mask: &[u64; W], other: &[u64; W]) -> [u64; W] {
    std::array::from_fn(|word| mask[word] & !other[word])
}

pub(super) fn count<const W: usize>(mask: &[u64; W]) -> u32 {
    mask.iter().map(|word| word.count_ones()).sum()
}

/// The bits of a mask, lowest first.
#[inline]
pub(super) fn members<const W: usize>(mut mask: [u64; W]) -> impl Iterator<Item = usize> {
    let mut word = 0;
    std::iter::from_fn(move || {
        while *mask.get(word)? == 0 {
            word += 1;
        }
        let bit = mask[word].trailing_zeros() as usize;
        mask[word] &= mask[word] - 1;
        Some(word * 64 + bit)
    })
}
