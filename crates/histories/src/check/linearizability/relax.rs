//! Determines in one pass which operations of a proof are necessary.
//!
//! An operation is necessary if the history becomes legal when it is relaxed, too. Testing each one separately takes as
//! many searches as there are operations. This search processes the events once and splits every configuration without
//! a relaxed operation at each invocation: into one in which this operation is relaxed, and one in which it is not.
//! After that, only the remaining effect of the relaxed operation matters: none ([`SPENT`]), or one operation of its
//! kind. Configurations that agree in that are merged, and the set of relaxed operations that lead to them is kept with
//! structural sharing. The operations in the sets of the final configurations are necessary.
//!
//! The result is sound but not complete: to avoid counting operations of unknown outcome, the search uses only some of
//! them. When an operation is invoked that is not possible in every state, an unused operation of unknown outcome that
//! makes it possible from any state is reserved for it (for a read of 3, a relaxed write of 3); likewise for one
//! relaxed operation of each kind. A reserved operation is available in every configuration. Every order found is
//! legal; if none is found, that proves nothing.
//!
//! The order of equal operations is still sound: a relaxed operation counts as done until it would have completed, so
//! that no other one waits for it, and it may take effect whenever it is possible.
//!
//! Complexity: linear in the events, times the configurations, each with one variant per kind. Within a step,
//! configurations that lead to each other (mostly through recurring states) have the same origins, which are computed
//! by strongly connected components (Tarjan 1972).

use std::time::Instant;

use super::open::{Open, has, is_subset, members, set, unset, without};
use crate::check::groups::Groups;
use crate::check::machine::{Machine, NONE, SearchOp};
use crate::history::calls::OPEN;
use crate::history::hash::FastMap;

/// An operation as input of this search.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    /// The operation if it is not relaxed; `None` if it is irrelevant.
    pub(super) kept: Option<SearchOp>,
    /// Its kind if it is relaxed; `None` if it then has no effect.
    pub(super) relaxed: Option<u32>,
    /// Position of its invocation.
    pub(super) invoke: u32,
    /// Index in the caller's list, if the caller asks about it.
    pub(super) asked: Option<u32>,
}

/// In [`Config::extra`]: no operation is relaxed.
const WHOLE: u32 = 0;
/// In [`Config::extra`]: an operation is relaxed and has no further effect.
const SPENT: u32 = 1;
/// In [`Config::extra`]: an operation is relaxed and may still take effect: its kind plus this.
const FIRST_KIND: u32 = 2;

const MAX_CONFIGURATIONS: usize = 1 << 14;
/// Maximum total size of the sets.
const MAX_ENTRIES: usize = 1 << 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Config<const W: usize> {
    state: u32,
    extra: u32,
    done: [u64; W],
}

/// Sets of operations with structural sharing: each is a list of other sets, or a single operation.
struct Origins {
    lists: Vec<Box<[u32]>>,
    ids: FastMap<Box<[u32]>, u32>,
    entries: usize,
}

impl Origins {
    /// The empty set, and one set for each operation.
    fn new(operations: u32) -> Self {
        let lists = (0..=operations).map(|_| Box::default()).collect();
        Origins { lists, ids: FastMap::default(), entries: 0 }
    }

    fn one(operation: u32) -> u32 {
        operation + 1
    }

    fn union(&mut self, mut parts: Vec<u32>) -> u32 {
        parts.sort_unstable();
        parts.dedup();
        if parts.first() == Some(&0) {
            parts.remove(0);
        }
        match parts[..] {
            [] => 0,
            [one] => one,
            _ => {
                let parts = parts.into_boxed_slice();
                if let Some(id) = self.ids.get(&parts) {
                    return *id;
                }
                let id = self.lists.len() as u32;
                self.entries += 2 * parts.len() + 8;
                self.lists.push(parts.clone());
                self.ids.insert(parts, id);
                id
            }
        }
    }

    /// The operations in any of `sets`.
    fn operations(&self, sets: impl Iterator<Item = u32>, operations: u32) -> Vec<u32> {
        let mut seen = vec![false; self.lists.len()];
        let mut stack: Vec<u32> = sets.collect();
        while let Some(id) = stack.pop() {
            if !std::mem::replace(&mut seen[id as usize], true) {
                stack.extend(&self.lists[id as usize]);
            }
        }
        (0..operations).filter(|operation| seen[Self::one(*operation) as usize]).collect()
    }
}

/// Relaxes each of the given operations of a proof separately (indices `0..asked`), and returns those that are
/// certainly necessary; none if a limit is exceeded. `candidates` are in order of invocation.
pub(super) fn relax(
    machine: &mut dyn Machine,
    candidates: &[Candidate],
    asked: u32,
    deadline: Instant,
) -> Vec<u32> {
    let mut events: Vec<(u32, u32)> = Vec::with_capacity(candidates.len() * 2);
    for (at, candidate) in candidates.iter().enumerate() {
        events.push((candidate.invoke, (at as u32) << 1));
        if let Some(item) = candidate.kept.filter(|item| item.ret != OPEN) {
            events.push((item.ret, (at as u32) << 1 | 1));
        }
    }
    events.sort_unstable();
    let (mut open, mut widest) = (0_usize, 0);
    for (_, event) in &events {
        if candidates[(event >> 1) as usize].kept.is_some_and(|item| item.ret != OPEN) {
            open = if event & 1 == 0 { open + 1 } else { open - 1 };
            widest = widest.max(open);
        }
    }
    match widest {
        0..=64 => RelaxSearch::<1>::new(machine, candidates, asked, deadline).run(&events),
        65..=256 => RelaxSearch::<4>::new(machine, candidates, asked, deadline).run(&events),
        _ => None,
    }
    .unwrap_or_default()
}

struct RelaxSearch<'a, const W: usize> {
    machine: &'a mut dyn Machine,
    candidates: &'a [Candidate],
    asked: u32,
    deadline: Instant,
    open: Open<W>,
    slot_of: Vec<u32>,
    /// Operations of unknown outcome that overwrite the state and are not reserved: (kind, count).
    free: Vec<(u32, u32)>,
    /// For each slot: the state that the operation reserved for it results in.
    reserved: Vec<u32>,
    /// The same for a relaxed operation of each kind. One per kind is enough, because only one operation is relaxed.
    reserved_extra: Vec<(u32, u32)>,
    /// Configurations with the sets of operations whose relaxation leads to them.
    frontier: Vec<(Config<W>, u32)>,
    origins: Origins,
    step: ConfigGraph<W>,
}

struct ConfigGraph<const W: usize> {
    ids: FastMap<Config<W>, u32>,
    configs: Vec<Config<W>>,
    /// The origins with which each configuration entered the step.
    own: Vec<u32>,
    /// (from, to)
    edges: Vec<(u32, u32)>,
}

impl<const W: usize> ConfigGraph<W> {
    fn enter(&mut self, config: Config<W>) -> u32 {
        let next = self.configs.len() as u32;
        let id = *self.ids.entry(config).or_insert(next);
        if id == next {
            self.configs.push(config);
            self.own.push(0);
        }
        id
    }
}

impl<'a, const W: usize> RelaxSearch<'a, W> {
    fn new(machine: &'a mut dyn Machine, candidates: &'a [Candidate], asked: u32, deadline: Instant) -> Self {
        let config = Config { state: machine.initial(), extra: WHOLE, done: [0; W] };
        RelaxSearch {
            machine,
            candidates,
            asked,
            deadline,
            open: Open::new(),
            slot_of: vec![u32::MAX; candidates.len()],
            free: Vec::new(),
            reserved: Vec::new(),
            reserved_extra: Vec::new(),
            frontier: vec![(config, 0)],
            origins: Origins::new(asked),
            step: ConfigGraph {
                ids: FastMap::default(),
                configs: Vec::new(),
                own: Vec::new(),
                edges: Vec::new(),
            },
        }
    }

    fn run(mut self, events: &[(u32, u32)]) -> Option<Vec<u32>> {
        for (_, event) in events {
            if event & 1 == 0 {
                self.invoke(event >> 1);
            } else {
                self.complete(event >> 1)?;
            }
            if self.frontier.is_empty() {
                return None;
            }
        }
        let left = self.frontier.iter().map(|(_, origin)| *origin);
        Some(self.origins.operations(left, self.asked))
    }

    fn invoke(&mut self, at: u32) {
        let candidate = self.candidates[at as usize];
        let mut own_slot = None;
        match candidate.kept {
            Some(item) if item.ret == OPEN => self.invoke_unknown(item.kind),
            Some(item) => own_slot = Some(self.invoke_certain(at, item)),
            None => {}
        }
        let Some(asked) = candidate.asked else { return };
        if let Some(kind) = candidate.relaxed
            && self.reserved_extra.iter().all(|(known, _)| *known != kind)
        {
            let reserve = self.reserve(kind);
            self.reserved_extra.push((kind, reserve));
        }
        let one = Origins::one(asked);
        for which in 0..self.frontier.len() {
            let (mut config, _) = self.frontier[which];
            if config.extra != WHOLE {
                continue;
            }
            config.extra = candidate.relaxed.map_or(SPENT, |kind| FIRST_KIND + kind);
            if let Some(slot) = own_slot {
                set(&mut config.done, slot);
            }
            match self.frontier.iter_mut().find(|(other, _)| *other == config) {
                Some((_, origin)) => *origin = self.origins.union(vec![*origin, one]),
                None => self.frontier.push((config, one)),
            }
        }
    }

    fn invoke_unknown(&mut self, kind: u32) {
        if !self.machine.overwrites(kind) {
            return;
        }
        match self.free.iter_mut().find(|(known, _)| *known == kind) {
            Some((_, count)) => *count += 1,
            None => self.free.push((kind, 1)),
        }
        // Serve relaxed operations that had no reservation so far.
        for at in 0..self.reserved_extra.len() {
            if let (kind, NONE) = self.reserved_extra[at] {
                self.reserved_extra[at].1 = self.reserve(kind);
            }
        }
    }

    /// Reserves an operation of unknown outcome that makes `kind` possible. Returns the state it results in, or
    /// [`NONE`].
    fn reserve(&mut self, kind: u32) -> u32 {
        if self.machine.overwrites(kind) {
            return NONE;
        }
        let initial = self.machine.initial();
        // Prefer the kind with most operations left.
        let mut best: Option<(usize, u32)> = None;
        for (at, (helper, count)) in self.free.iter().enumerate() {
            if *count > best.map_or(0, |(best, _)| self.free[best].1) {
                let state = self.machine.step(initial, *helper);
                if self.machine.step(state, kind) != NONE {
                    best = Some((at, state));
                }
            }
        }
        let Some((at, state)) = best else { return NONE };
        self.free[at].1 -= 1;
        state
    }

    fn invoke_certain(&mut self, at: u32, item: SearchOp) -> usize {
        let slot = self.open.insert(self.machine, item);
        self.reserved.resize(self.open.slots.len(), NONE);
        self.reserved[slot] = self.reserve(item.kind);
        self.slot_of[at as usize] = slot as u32;
        if has(&self.open.readers, slot) {
            for (config, _) in &mut self.frontier {
                if self.machine.step(config.state, item.kind) != NONE {
                    set(&mut config.done, slot);
                }
            }
        }
        slot
    }

    fn complete(&mut self, at: u32) -> Option<()> {
        let slot = self.slot_of[at as usize] as usize;
        if self.frontier.iter().any(|(config, _)| !has(&config.done, slot)) {
            self.advance(slot)?;
        }
        for (config, _) in &mut self.frontier {
            unset(&mut config.done, slot);
        }
        self.open.remove(slot);
        self.merge();
        Some(())
    }

    fn merge(&mut self) {
        let frontier = std::mem::take(&mut self.frontier);
        self.step.ids.clear();
        let mut parts: Vec<(Config<W>, Vec<u32>)> = Vec::with_capacity(frontier.len());
        for (config, origin) in frontier {
            let next = parts.len() as u32;
            let at = *self.step.ids.entry(config).or_insert(next);
            match parts.get_mut(at as usize) {
                Some((_, origins)) => origins.push(origin),
                None => parts.push((config, vec![origin])),
            }
        }
        self.frontier =
            parts.into_iter().map(|(config, origins)| (config, self.origins.union(origins))).collect();
    }

    /// Extends every configuration until the operation in `slot` has taken effect or was relaxed.
    fn advance(&mut self, slot: usize) -> Option<()> {
        self.step.ids.clear();
        self.step.configs.clear();
        self.step.own.clear();
        self.step.edges.clear();
        let frontier = std::mem::take(&mut self.frontier);
        for (config, origin) in &frontier {
            let id = self.step.enter(*config);
            self.step.own[id as usize] = *origin;
        }
        let mut at = 0;
        while at < self.step.configs.len() {
            if at.is_multiple_of(256) || self.machine.was_slow() {
                let too_many = at > MAX_CONFIGURATIONS || self.origins.entries > MAX_ENTRIES;
                if too_many || Instant::now() > self.deadline {
                    return None;
                }
            }
            let config = self.step.configs[at];
            if !has(&config.done, slot) {
                self.expand(config, at as u32);
            }
            at += 1;
        }
        let origins = components(&self.step, &mut self.origins);
        let survivors = self.step.configs.iter().zip(origins);
        self.frontier.extend(
            survivors.filter(|(config, _)| has(&config.done, slot)).map(|(config, origin)| (*config, origin)),
        );
        Some(())
    }

    fn expand(&mut self, config: Config<W>, from: u32) {
        let pending = [self.open.writers, self.open.readers].map(|mask| without(&mask, &config.done));
        for chosen in pending.into_iter().flat_map(members) {
            if let Some(held) = self.open.slots[chosen]
                && is_subset(&held.before, &config.done)
            {
                let mut next = config;
                set(&mut next.done, chosen);
                // Reads that are possible in the current state were already applied.
                self.reach(next, held.op.kind, from);
                if self.reserved[chosen] != NONE {
                    self.reach(Config { state: self.reserved[chosen], ..next }, held.op.kind, from);
                }
            }
        }
        if config.extra >= FIRST_KIND {
            let kind = config.extra - FIRST_KIND;
            let next = Config { extra: SPENT, ..config };
            self.reach(next, kind, from);
            let reserve = self.reserved_extra.iter().find(|(known, _)| *known == kind);
            if let Some((_, state)) = reserve.filter(|(_, state)| *state != NONE) {
                self.reach(Config { state: *state, ..next }, kind, from);
            }
        }
    }

    /// Applies one step and then every read that became possible.
    fn reach(&mut self, mut config: Config<W>, kind: u32, from: u32) {
        config.state = self.machine.step(config.state, kind);
        if config.state == NONE {
            return;
        }
        self.open.read(self.machine, config.state, OPEN, &mut config.done);
        let to = self.step.enter(config);
        // Configurations without a relaxed operation have no origins.
        if config.extra != WHOLE && to != from {
            self.step.edges.push((from, to));
        }
    }
}

/// The origins of each configuration of a step: its own and those of all configurations that lead to it.
fn components<const W: usize>(step: &ConfigGraph<W>, origins: &mut Origins) -> Vec<u32> {
    const INCOMPLETE: u32 = u32::MAX;
    let count = step.configs.len();
    // Along incoming edges, so that a component is complete once all its predecessors are.
    let leading = Groups::new(count, step.edges.iter().map(|(from, to)| (*to, *from)));
    let mut found = vec![INCOMPLETE; count];
    let complete = |members: &[u32]| {
        let mut parts = Vec::new();
        for member in members {
            parts.push(step.own[*member as usize]);
            // Predecessors that are not complete belong to this component.
            let before = leading.get(*member).iter().map(|other| found[*other as usize]);
            parts.extend(before.filter(|origin| *origin != INCOMPLETE));
        }
        let origin = origins.union(parts);
        members.iter().for_each(|member| found[*member as usize] = origin);
    };
    leading.components(0..count as u32, |from| from, complete);
    found
}
