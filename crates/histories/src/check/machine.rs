//! Prepares a specification for the searches: states, operations and transitions are interned as numbers, and each step
//! is computed once.

use std::collections::hash_map::Entry;
use std::rc::Rc;

use crate::check::models::{
    Counter, Initial, KvAppend, Meaning, Model, MultiRegister, Mutex, Queue, RawOp, Register, Set, Spec,
};
use crate::history::Outcome;
use crate::history::calls::{Call, Calls, OPEN};
use crate::history::hash::{FastMap, FastSet};

/// Result of an impossible step.
pub(super) const NONE: u32 = u32::MAX;
/// Stands for every state at once. Each operation is possible in it, and only one that changes the state and always
/// results in the same one leaves it.
pub(super) const ANY: u32 = u32::MAX - 1;
/// Maximum size of the memo tables; they are cleared when full.
const MAX_MEMO: usize = 1 << 20;
/// From this size of a state on, a step costs far more than a look at the clock.
const LARGE_STATE_BYTES: usize = 1 << 16;

/// An operation as input of the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SearchOp {
    /// Position of its invocation.
    pub(super) invoke: u32,
    /// Position of its completion; [`OPEN`] if it may not have taken effect.
    pub(super) ret: u32,
    /// Equal operations have equal kinds.
    pub(super) kind: u32,
    /// Its index in [`Calls::calls`].
    pub(super) call: u32,
}

/// An interned specification.
pub(super) trait Machine {
    fn initial(&mut self) -> u32;
    /// The state after an operation of this kind, or [`NONE`].
    fn step(&mut self, state: u32, kind: u32) -> u32;
    /// Whether operations of this kind never change the state.
    fn is_read_only(&self, kind: u32) -> bool;
    /// Whether operations of this kind always result in the same state.
    fn settles(&self, kind: u32) -> bool;
    /// The state that operations of this kind always result in, if there is one.
    fn resulting_state(&mut self, kind: u32) -> Option<u32>;
    /// Whether operations of this kind are possible in every state and always result in the same one.
    fn overwrites(&self, kind: u32) -> bool;
    /// The needs of operations of this kind, as kinds: see [`Spec::needs`].
    fn needs(&mut self, _kind: u32) -> Rc<[u32]> {
        Rc::default()
    }
    /// Whether a need is impossible from this state on, until an operation restores it.
    fn is_lost(&self, _state: u32, _need: u32) -> bool {
        false
    }
    /// Whether operations of this kind may restore a need.
    fn may_restore(&mut self, _kind: u32, _need: u32) -> bool {
        true
    }
    /// The state as text.
    fn show(&self, state: u32) -> String;
    fn bytes(&self) -> usize;
    /// Whether each step copies so much that only few can be kept.
    fn has_large_states(&self) -> bool;
    /// Whether the steps since the last call were so slow that a search has to check its limits now.
    fn was_slow(&mut self) -> bool {
        self.has_large_states()
    }
    /// Announces the items of a search, by invocation, to a machine that computes steps ahead of need.
    fn announce(&mut self, _items: &[SearchOp]) {}
    /// Tells such a machine the position that the search has reached.
    fn move_to(&mut self, _now: u32) {}
    /// Removes all other states and renumbers these in place.
    fn keep_only(&mut self, live: &mut dyn Iterator<Item = &mut u32>);
    /// Merges states that none of these calls can distinguish.
    ///
    /// # Errors
    /// As [`Machine::item`].
    fn learn(&mut self, _calls: &Calls, _order: &[u32]) -> Result<(), String> {
        Ok(())
    }
    /// Converts a call to an item; `None` if it is irrelevant. If `relaxed`, its result and its
    /// [condition](Spec::unconditional) are ignored and its outcome is unknown.
    fn item(&mut self, calls: &Calls, call: u32, relaxed: bool) -> Result<Option<SearchOp>, String>;
    /// Removes operations of unknown outcome that no other operation could have observed.
    fn prune(&self, _items: &mut Vec<SearchOp>) {}
}

/// The machine of a built-in model.
///
/// # Errors
/// The initial value does not fit the model.
pub(super) fn of_model(model: Model, initial: &Initial) -> Result<Box<dyn Machine>, String> {
    Ok(match model {
        Model::Register | Model::CasRegister | Model::EtcdCasRegister => {
            Box::new(Interned::new(Register::new(model, initial)?))
        }
        Model::MultiRegister => Box::new(Interned::new(MultiRegister::new(initial)?)),
        Model::KvAppend => Box::new(Interned::new(KvAppend::new(initial)?)),
        Model::Counter => Box::new(Interned::new(Counter::new(initial)?)),
        Model::Set => Box::new(Interned::new(Set::new(initial)?)),
        Model::Queue => Box::new(Interned::new(Queue::new(initial)?)),
        Model::Mutex => Box::new(Interned::new(Mutex::new(initial)?)),
    })
}

/// Implements [`Machine`] for a [`Spec`].
pub(super) struct Interned<S: Spec> {
    spec: S,
    states: Vec<S::State>,
    state_ids: FastMap<S::State, u32>,
    kinds: Vec<S::Op>,
    reads: Vec<bool>,
    kind_ids: FastMap<S::Op, u32>,
    memo: FastMap<u64, u32>,
    decoded: FastMap<u128, Option<(u32, bool)>>,
    needs: FastMap<u32, Rc<[u32]>>,
    may_restore: FastMap<u64, bool>,
    heap: usize,
    has_large_states: bool,
}

impl<S: Spec> Interned<S> {
    pub(super) fn new(spec: S) -> Self {
        Interned {
            spec,
            states: Vec::new(),
            state_ids: FastMap::default(),
            kinds: Vec::new(),
            reads: Vec::new(),
            kind_ids: FastMap::default(),
            memo: FastMap::default(),
            decoded: FastMap::default(),
            needs: FastMap::default(),
            may_restore: FastMap::default(),
            heap: 0,
            has_large_states: false,
        }
    }

    fn state(&mut self, state: S::State) -> u32 {
        match self.state_ids.entry(state) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(new) => {
                // Stored twice: in the list and as the map's key.
                let bytes = self.spec.heap_bytes(new.key());
                self.heap += 2 * (bytes + size_of::<S::State>() + 16);
                self.has_large_states |= bytes >= LARGE_STATE_BYTES;
                self.states.push(new.key().clone());
                *new.insert(self.states.len() as u32 - 1)
            }
        }
    }

    fn kind(&mut self, op: S::Op) -> u32 {
        match self.kind_ids.entry(op) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(new) => {
                self.reads.push(self.spec.is_read_only(new.key()));
                self.kinds.push(new.key().clone());
                *new.insert(self.kinds.len() as u32 - 1)
            }
        }
    }

    /// The kind of a call and whether it certainly took effect; `None` if it is irrelevant.
    fn decode(&mut self, calls: &Calls, call: &Call, relaxed: bool) -> Result<Option<(u32, bool)>, String> {
        let outcome = if relaxed { Outcome::Info } else { call.outcome };
        let output = if outcome == Outcome::Info { 0 } else { call.output.raw() };
        let record = u128::from(call.input.raw())
            | u128::from(output) << 32
            | u128::from(call.f) << 64
            | (outcome as u128) << 80
            | u128::from(relaxed) << 88;
        if let Some(known) = self.decoded.get(&record) {
            return Ok(*known);
        }
        let f = calls.name(call);
        let (input, output) = (calls.values.get(call.input), calls.values.get(call.output));
        let meaning = if f == "snapshot" {
            // Snapshots are taken outside the clients' order.
            Meaning::Nothing
        } else {
            self.spec.decode(RawOp { f, input: &input, output: &output, outcome })?
        };
        let known = match meaning {
            Meaning::Must(op) => Some((self.kind(op), true)),
            Meaning::May(op) if relaxed => Some((self.kind(self.spec.unconditional(op)), false)),
            Meaning::May(op) => Some((self.kind(op), false)),
            Meaning::Nothing => None,
        };
        self.decoded.insert(record, known);
        Ok(known)
    }
}

impl<S: Spec> Machine for Interned<S> {
    fn initial(&mut self) -> u32 {
        let initial = self.spec.initial();
        self.state(initial)
    }

    #[inline]
    fn step(&mut self, state: u32, kind: u32) -> u32 {
        let transition = u64::from(state) << 32 | u64::from(kind);
        if let Some(next) = self.memo.get(&transition) {
            return *next;
        }
        let next = match state {
            ANY if self.is_read_only(kind) => ANY,
            ANY => self.resulting_state(kind).unwrap_or(ANY),
            _ => match self.spec.step(&self.states[state as usize], &self.kinds[kind as usize]) {
                Some(next) => self.state(next),
                None => NONE,
            },
        };
        if self.memo.len() >= MAX_MEMO {
            self.memo.clear();
        }
        self.memo.insert(transition, next);
        next
    }

    fn is_read_only(&self, kind: u32) -> bool {
        self.reads[kind as usize]
    }

    fn settles(&self, kind: u32) -> bool {
        self.spec.resulting_state(&self.kinds[kind as usize]).is_some()
    }

    fn resulting_state(&mut self, kind: u32) -> Option<u32> {
        let state = self.spec.resulting_state(&self.kinds[kind as usize])?;
        Some(self.state(state))
    }

    fn overwrites(&self, kind: u32) -> bool {
        self.spec.overwrites(&self.kinds[kind as usize])
    }

    fn needs(&mut self, kind: u32) -> Rc<[u32]> {
        if let Some(known) = self.needs.get(&kind) {
            return known.clone();
        }
        let needs = self.spec.needs(&self.kinds[kind as usize]);
        let needs: Rc<[u32]> = needs.into_iter().map(|need| self.kind(need)).collect();
        self.needs.insert(kind, needs.clone());
        needs
    }

    fn is_lost(&self, state: u32, need: u32) -> bool {
        state != ANY && self.spec.is_lost(&self.states[state as usize], &self.kinds[need as usize])
    }

    fn may_restore(&mut self, kind: u32, need: u32) -> bool {
        if self.may_restore.len() >= MAX_MEMO {
            self.may_restore.clear();
        }
        let pair = u64::from(kind) << 32 | u64::from(need);
        let (spec, kinds) = (&self.spec, &self.kinds);
        *self
            .may_restore
            .entry(pair)
            .or_insert_with(|| spec.may_restore(&kinds[kind as usize], &kinds[need as usize]))
    }

    fn show(&self, state: u32) -> String {
        self.spec.show(&self.states[state as usize])
    }

    fn bytes(&self) -> usize {
        self.heap + self.memo.capacity() * 16
    }

    fn has_large_states(&self) -> bool {
        self.has_large_states
    }

    fn keep_only(&mut self, live: &mut dyn Iterator<Item = &mut u32>) {
        let old = std::mem::take(&mut self.states);
        self.state_ids.clear();
        self.memo.clear();
        self.heap = 0;
        let mut renumbered: FastMap<u32, u32> = FastMap::default();
        for state in live {
            *state = match renumbered.get(state) {
                Some(id) => *id,
                None => {
                    let id = self.state(old[*state as usize].clone());
                    renumbered.insert(*state, id);
                    id
                }
            };
        }
    }

    fn learn(&mut self, calls: &Calls, order: &[u32]) -> Result<(), String> {
        if S::MERGES_STATES {
            for index in order {
                self.decode(calls, &calls.calls[*index as usize], false)?;
            }
            self.spec.prepare(&self.kinds);
        }
        Ok(())
    }

    fn item(&mut self, calls: &Calls, index: u32, relaxed: bool) -> Result<Option<SearchOp>, String> {
        let call = &calls.calls[index as usize];
        let decoded = self.decode(calls, call, relaxed)?;
        Ok(decoded.map(|(kind, must)| SearchOp {
            invoke: call.invoke,
            ret: if must { call.ret } else { OPEN },
            kind,
            call: index,
        }))
    }

    fn prune(&self, items: &mut Vec<SearchOp>) {
        // The machine may have kinds from other keys; consider only those of this object.
        let mut seen = FastSet::default();
        let present: Vec<u32> =
            items.iter().map(|item| item.kind).filter(|kind| seen.insert(*kind)).collect();
        let ops: Vec<S::Op> = present.iter().map(|kind| self.kinds[*kind as usize].clone()).collect();
        let unobserved =
            present.into_iter().zip(self.spec.unobserved(&ops)).filter(|(_, unobserved)| *unobserved);
        let removable: FastSet<u32> = unobserved.map(|(kind, _)| kind).collect();
        if !removable.is_empty() {
            items.retain(|item| item.ret != OPEN || !removable.contains(&item.kind));
        }
    }
}
