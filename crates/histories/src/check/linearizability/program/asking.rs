//! The machine for an object with many states: steps are asked for during the search, each with others that are likely to be
//! needed soon. Which ones are chosen affects only the speed. Of an operation it knows no more than the model declares.

use super::model::{Form, Model, Promise, question};
use crate::check::budget::Budget;
use crate::check::machine::{ANY, Machine, NONE, SearchOp};
use crate::history::calls::{Calls, OPEN};
use crate::history::hash::FastMap;

/// Number of items before and after a moment among which its operations are sought.
const WINDOW: usize = 64;
/// Number of operations that are asked for before their invocation.
const AHEAD: usize = 4;
/// Number of states in which all operations of a moment are tried at once.
const SIBLINGS: usize = 6;
/// Number of operations of unknown outcome that a state is tried with at first.
const FIRST_UNKNOWN: usize = 32;
/// A state or kind that is missed again is asked with twice as many others, up to this often.
const MAX_DOUBLINGS: u32 = 8;
/// Limits the states in the questions that are asked ahead of need, at each miss.
const AHEAD_BYTES: usize = 64 << 10;

pub(super) struct Asking<'m, 'a> {
    model: &'m mut Model<'a>,
    /// Whether reads leave the search's state as it is. They do not if it is a set, which they narrow.
    trusts_reads: bool,
    /// The states of this object, as they became known: those from one line of questions are neighbours.
    pub(super) states: Vec<u32>,
    places: FastMap<u32, usize>,
    /// The items of the search that certainly took effect, and the others, without those that overwrite.
    certain: Vec<SearchOp>,
    unknown: Vec<SearchOp>,
    now: u32,
    /// How often a step was not known: by state, for operations of unknown outcome, and by kind.
    misses_of_states: FastMap<u32, u32>,
    misses_of_kinds: FastMap<u32, u32>,
    has_asked: bool,
}

impl<'m, 'a> Asking<'m, 'a> {
    /// `foreseen` are states of the object that are known already.
    pub(super) fn new(model: &'m mut Model<'a>, kinds: &[u32], foreseen: &[u32], budget: &Budget) -> Self {
        let initial = model.initial;
        let mut machine = Asking {
            trusts_reads: !model.states.has_sets,
            model,
            states: vec![initial],
            places: FastMap::from_iter([(initial, 0)]),
            certain: Vec::new(),
            unknown: Vec::new(),
            now: 0,
            misses_of_states: FastMap::default(),
            misses_of_kinds: FastMap::default(),
            has_asked: false,
        };
        foreseen.iter().for_each(|state| machine.add(*state));
        let is_missing = |kind: &u32| machine.overwrites(*kind) && machine.model.result(*kind).is_none();
        let writes: Vec<u32> = kinds.iter().copied().filter(is_missing).collect();
        machine.model.fetch(writes.iter().map(|kind| question(*kind, initial)), Some(budget));
        writes.into_iter().for_each(|kind| machine.note(kind, initial));
        let results: Vec<u32> = kinds.iter().filter_map(|kind| machine.model.result(*kind)).collect();
        results.into_iter().for_each(|state| machine.add(state));
        machine
    }

    /// Whether a search took reads to change nothing while states were sets, and has to be repeated.
    pub(super) fn was_misled(&self) -> bool {
        let has_reads = || self.model.kinds.iter().any(|kind| kind.promise == Promise::ReadOnly);
        self.trusts_reads && self.model.states.has_sets && has_reads()
    }

    fn promise(&self, kind: u32) -> Promise {
        self.model.kinds[kind as usize].promise
    }

    fn add(&mut self, state: u32) {
        if !self.model.states.members(&state).is_empty() {
            self.places.entry(state).or_insert_with(|| {
                self.states.push(state);
                self.states.len() - 1
            });
        }
    }

    /// Adds the state after a step, if that is known.
    fn note(&mut self, kind: u32, state: u32) {
        if let Some(next) = self.model.known(kind, state) {
            self.add(next);
        }
    }

    /// Asks for a step that is not known, and for its neighbours.
    #[cold]
    fn ask(&mut self, state: u32, kind: u32) -> u32 {
        let more = |misses: &mut FastMap<u32, u32>, of: u32| {
            let misses = misses.entry(of).or_default();
            *misses += 1;
            1_usize << (*misses - 1).min(MAX_DOUBLINGS)
        };
        let begun = |items: &[SearchOp]| items.partition_point(|item| item.invoke < self.now);
        let next = begun(&self.certain);
        let near = &self.certain[next.saturating_sub(WINDOW)..self.certain.len().min(next + AHEAD)];
        let open: Vec<u32> = near.iter().filter(|item| item.ret >= self.now).map(|item| item.kind).collect();
        let later = self.places.get(&state).map_or(&[][..], |place| &self.states[place + 1..]);
        let mut steps = vec![(kind, state)];
        for state in [state].iter().chain(later).take(SIBLINGS) {
            steps.extend(open.iter().map(|kind| (*kind, *state)));
        }
        if self.model.kinds[kind as usize].form == Form::Ok {
            let count = SIBLINGS * more(&mut self.misses_of_kinds, kind);
            steps.extend(later.iter().take(count).map(|state| (kind, *state)));
        } else {
            let count = FIRST_UNKNOWN * more(&mut self.misses_of_states, state);
            for state in [state].iter().chain(later).take(SIBLINGS) {
                // The search tries the latest first.
                let unknown = self.unknown[..begun(&self.unknown)].iter().rev();
                steps.extend(unknown.take(count).map(|item| (item.kind, *state)));
            }
        }
        let mut bytes = 0;
        steps.retain(|(kind, state)| {
            if self.model.steps.contains_key(&question(*kind, *state)) {
                return false;
            }
            let fits = bytes < AHEAD_BYTES;
            bytes += self.model.states.size(*state);
            fits
        });
        self.model.fetch(steps.iter().map(|(kind, state)| question(*kind, *state)), None);
        self.has_asked = true;
        steps.into_iter().for_each(|(kind, state)| self.note(kind, state));
        self.model.known(kind, state).unwrap_or(NONE)
    }
}

impl Machine for Asking<'_, '_> {
    fn initial(&mut self) -> u32 {
        self.model.initial
    }

    fn step(&mut self, mut state: u32, kind: u32) -> u32 {
        if self.overwrites(kind) {
            match self.model.result(kind) {
                Some(result) => return result,
                None => state = self.model.initial,
            }
        }
        match state {
            ANY => ANY,
            _ => self.model.known(kind, state).unwrap_or_else(|| self.ask(state, kind)),
        }
    }

    fn is_read_only(&self, kind: u32) -> bool {
        self.trusts_reads && self.promise(kind) == Promise::ReadOnly
    }

    fn settles(&self, kind: u32) -> bool {
        self.overwrites(kind)
    }

    fn resulting_state(&mut self, kind: u32) -> Option<u32> {
        self.overwrites(kind).then(|| self.step(ANY, kind))
    }

    fn overwrites(&self, kind: u32) -> bool {
        self.promise(kind) == Promise::Overwrites
    }

    fn show(&self, state: u32) -> String {
        self.model.states.show(state)
    }

    fn bytes(&self) -> usize {
        self.model.bytes()
    }

    fn has_large_states(&self) -> bool {
        self.model.states.has_large
    }

    fn was_slow(&mut self) -> bool {
        std::mem::take(&mut self.has_asked) || self.has_large_states()
    }

    fn announce(&mut self, items: &[SearchOp]) {
        let asked = items.iter().copied().filter(|item| !self.overwrites(item.kind));
        (self.unknown, self.certain) = asked.partition(|item| item.ret == OPEN);
    }

    fn move_to(&mut self, now: u32) {
        self.now = now;
    }

    fn keep_only(&mut self, live: &mut dyn Iterator<Item = &mut u32>) {
        if self.model.collect_garbage(live.map(|state| *state)) {
            self.states.retain(|state| !self.model.states.members(state).is_empty());
            self.places = self.states.iter().copied().zip(0..).collect();
            self.misses_of_states.clear();
        }
    }

    fn item(&mut self, _calls: &Calls, call: u32, relaxed: bool) -> Result<Option<SearchOp>, String> {
        let item = self.model.item(call, relaxed);
        Ok(item.filter(|item| item.ret != OPEN || self.promise(item.kind) != Promise::ReadOnly))
    }
}
