//! Just-in-time linearization over a frontier of configurations, one completion at a time.
//!
//! After Wing & Gong (1993) and Lowe (*Testing for linearizability*, 2017). A **configuration** is one possible past:
//! the object's state, the open operations that have already taken effect, and the number of operations of unknown
//! outcome that were used. The **frontier** contains the configurations consistent with the events so far. It changes
//! at a completion: each configuration in which the completing operation has not taken effect is extended by other open
//! operations, one after another, until it has.
//!
//! *Just in time* is complete: an operation that takes effect after the completing one can wait until a completion
//! needs it. These reductions of the frontier lose no legal order either:
//! - **Eager reads.** An operation that never changes the state (a read, a failed compare-and-set that observed another
//!   value) takes effect as soon as possible: any continuation without it is also one with it. This does *not* hold for
//!   writes, not even for a write of the current value, which may be needed later.
//! - **Writes in hindsight.** A plain write and the reads of its value leave no trace if another plain write follows at
//!   once. So two plain writes are never tried in a row. Instead a configuration remembers when the state was last
//!   overwritten, and when a write or read completes that was open then, that write, or one for that read, may be
//!   inserted just before that moment. This replaces a choice among all subsets of the open writes.
//! - **Equal operations in order of deadline.** Of two equal open operations (two writes of 3), the one that completes
//!   first goes first, and one of unknown outcome goes last.
//! - **Lookahead.** Results known to be observed later must still be possible: see [`lookahead`](super::lookahead).
//! - **Dominance.** A configuration is dropped if another one can do all that it can: see [`ConfigSet`].
//!
//! Configurations are extended in order of the number of operations of unknown outcome that they use, and a [`Beam`]
//! says when to stop. Every configuration found is a legal order, whatever the beam; an empty frontier proves something
//! only if it is [exhaustive](Frontier::exhaustive).

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};

use super::lookahead::Lookahead;
use super::open::{Open, count, has, members, set, unset, without};
use super::supply::{Stock, Supply};
use super::table::{Config, ConfigSet, Counts};
use crate::check::budget::Budget;
use crate::check::machine::{ANY, Machine, NONE, SearchOp};
use crate::history::calls::OPEN;

/// Maximum number of states in a [`DeadEnd`].
const MAX_SHOWN: usize = 8;
/// Units of [work](Sweep::work) between two looks at the clock.
const WORK_PER_CHECK: u64 = 1 << 13;
/// Per unit of a beam's width: the configurations to try at a completion once one has survived, and while none has.
const TRIED_WITH_SURVIVOR: usize = 8;
const TRIED_WITHOUT_SURVIVOR: usize = 64;
/// Per unit of a beam's width: the kinds of operations of unknown outcome to try.
const KINDS: usize = 4;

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
    /// States of the object just before, as text; empty if they are not known. Each possible one is among them, or follows
    /// from one by operations that are open or of unknown outcome.
    pub(super) states: Vec<String>,
    /// Calls open at that moment.
    pub(super) open: Vec<u32>,
    /// The last event considered: the completion of that call, or a later one due to lookahead.
    pub(super) until: u32,
}

/// How much of the frontier is kept.
#[derive(Clone, Copy)]
pub(super) struct Beam {
    /// Maximum number of configurations.
    pub(super) width: usize,
    /// Whether an operation of unknown outcome is used only if no configuration survives without one.
    pub(super) frugal: bool,
    /// Whether configurations are compared by how many operations of unknown outcome they used, whatever their kinds.
    pub(super) by_total: bool,
}

impl Beam {
    pub(super) const EVERYTHING: Beam = Beam { width: usize::MAX, frugal: false, by_total: false };
}

/// All that a sweep knows between two completions.
#[derive(Clone)]
pub(super) struct Frontier<const W: usize> {
    /// Number of completions passed.
    pub(super) completed: usize,
    /// Whether no beam has dropped a configuration so far.
    pub(super) exhaustive: bool,
    /// Number of items invoked.
    invoked: usize,
    /// Position of the latest completion.
    now: u32,
    open: Open<W>,
    /// Ordered by the number of operations of unknown outcome that they used.
    configs: Vec<Config<W>>,
    /// By stock: the operations of unknown outcome that all configurations have used. Their own counts add to these.
    spent: Vec<u32>,
    counts: Counts,
}

impl<const W: usize> Frontier<W> {
    /// A frontier at the same moment that can do all that any past could: the object may be in any state, any open
    /// operations may have taken effect, and none of unknown outcome is used. `None` if it would be too large.
    pub(super) fn with_any_past(&self) -> Option<Self> {
        const MAX_UNDECIDED: u32 = 12;
        // Plain writes need no choice, because they can be inserted in hindsight.
        let undecided = without(&self.open.writers, &self.open.overwriters);
        if count(&undecided) > MAX_UNDECIDED {
            return None;
        }
        let mut configs =
            vec![Config { state: ANY, used: 0, overwritten: self.now, done: self.open.readers }];
        for slot in members(undecided) {
            let half = configs.len();
            configs.extend_from_within(..);
            configs[half..].iter_mut().for_each(|config| set(&mut config.done, slot));
        }
        let (open, spent) = (self.open.clone(), vec![0; self.spent.len()]);
        Some(Frontier { exhaustive: true, open, configs, spent, counts: Counts::new(), ..*self })
    }

    /// Moves the counts that all configurations share to `spent`, which keeps their own counts short.
    pub(super) fn compact(&mut self) {
        self.counts.subtract_common(&mut self.configs, &mut self.spent);
    }

    pub(super) fn bytes(&self) -> usize {
        self.counts.bytes() + self.configs.capacity() * size_of::<Config<W>>()
    }
}

/// Why a sweep ends without a result.
pub(super) enum Abort {
    GivenUp(String),
    Paused,
    /// [`Sweep::max_work`] is reached.
    OutOfWork,
}

/// A configuration in which the completing operation has not taken effect.
#[derive(Clone, Copy)]
struct Node {
    /// Its entry in [`Sweep::tried`].
    entry: u32,
    /// Whether it was reached by a plain write.
    overwrote: bool,
    /// Whether it was dominated before its turn came.
    skipped: bool,
}

/// Where an operation is placed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Placement {
    Now,
    /// Now, directly after a plain write, so it must not be one itself.
    AfterOverwrite,
    /// Just before the last plain write, so it must be one itself.
    Hindsight,
}

pub(super) struct Sweep<'a, const W: usize> {
    pub(super) frontier: Frontier<W>,
    /// The [work](Sweep::work) at which to stop.
    pub(super) max_work: u64,
    /// Memory that the caller holds, which counts towards the budget.
    pub(super) other_bytes: usize,
    machine: &'a mut dyn Machine,
    items: &'a [SearchOp],
    /// Indices of the items that certainly took effect, in order of completion.
    completions: &'a [u32],
    limits: &'a Limits<'a>,
    supply: Supply,
    lookahead: Lookahead<W>,
    slot_of: Vec<u16>,
    /// The slot of the completing operation.
    target: usize,
    tried: ConfigSet<W>,
    survivors: ConfigSet<W>,
    queue: Vec<Node>,
    /// The stocks to try at this completion, as [`Supply::list`] gives them.
    usable: Vec<(u64, u32)>,
    any_unlimited: bool,
    moves: u64,
    next_check: u64,
    states_kept: usize,
}

impl<'a, const W: usize> Sweep<'a, W> {
    pub(super) fn new(
        machine: &'a mut dyn Machine,
        items: &'a [SearchOp],
        completions: &'a [u32],
        limits: &'a Limits<'a>,
    ) -> Self {
        let supply = Supply::of(machine, items);
        let frontier = Frontier {
            completed: 0,
            exhaustive: true,
            invoked: 0,
            now: 0,
            open: Open::new(),
            configs: vec![Config { state: machine.initial(), used: 0, overwritten: 0, done: [0; W] }],
            spent: vec![0; supply.stocks.len()],
            counts: Counts::new(),
        };
        Sweep {
            frontier,
            max_work: u64::MAX,
            other_bytes: 0,
            lookahead: Lookahead::new(machine, items),
            machine,
            items,
            completions,
            limits,
            supply,
            slot_of: vec![0; items.len()],
            target: 0,
            tried: ConfigSet::new(),
            survivors: ConfigSet::new(),
            queue: Vec::new(),
            usable: Vec::new(),
            any_unlimited: false,
            moves: 0,
            next_check: WORK_PER_CHECK,
            states_kept: 0,
        }
    }

    /// A deterministic measure of the time taken: operations tried and configurations compared.
    pub(super) fn work(&self) -> u64 {
        self.moves + self.tried.comparisons + self.survivors.comparisons
    }

    /// Two guesses at the stocks whose shortage made the sweep get stuck, each with a flag for every stock: those that
    /// make the completing operation possible, and those that the most frugal configuration has used up.
    pub(super) fn shortages(&mut self) -> [Vec<bool>; 2] {
        let Frontier { configs, counts, spent, now, completed, .. } = &self.frontier;
        let target = self.items[self.completions[*completed] as usize].kind;
        let helps = |stock: &Stock| {
            let state = self.machine.resulting_state(stock.kind);
            state.is_some_and(|state| self.machine.step(state, target) != NONE)
        };
        let is_used_up = |(id, stock): (u32, &Stock)| {
            let used = spent[id as usize] + counts.get(configs[0].used, id);
            used > 0 && !stock.has_more(used, *now)
        };
        let stocks = &self.supply.stocks;
        [stocks.iter().map(helps).collect(), (0..).zip(stocks).map(is_used_up).collect()]
    }

    /// Makes these stocks unlimited, as far as they can be, and counts all others.
    pub(super) fn set_unlimited(&mut self, unlimited: impl Fn(usize) -> bool) {
        for (id, stock) in self.supply.stocks.iter_mut().enumerate() {
            stock.unlimited = stock.settles && unlimited(id);
        }
        self.any_unlimited = self.supply.stocks.iter().any(|stock| stock.unlimited);
    }

    /// Passes the next completion. Returns false, and keeps the configurations before it, if none survives. After
    /// an [`Abort`] it can be tried again.
    pub(super) fn complete(&mut self, beam: Beam) -> Result<bool, Abort> {
        let at = self.completions[self.frontier.completed] as usize;
        self.invoke_until(self.items[at].ret);
        let slot = usize::from(self.slot_of[at]);
        self.target = slot;
        if self.frontier.configs.iter().any(|config| !has(&config.done, slot)) {
            self.frontier.exhaustive &= self.extend(beam)?;
            if self.survivors.is_empty() {
                return Ok(false);
            }
            self.select(beam.width);
        }
        self.frontier.configs.iter_mut().for_each(|config| unset(&mut config.done, slot));
        self.frontier.open.remove(slot);
        self.frontier.completed += 1;
        Ok(true)
    }

    fn invoke_until(&mut self, now: u32) {
        let frontier = &mut self.frontier;
        frontier.now = now;
        self.machine.move_to(now);
        while let Some(item) = self.items.get(frontier.invoked).filter(|item| item.invoke < now) {
            if item.ret != OPEN {
                let slot = frontier.open.insert(self.machine, *item);
                self.slot_of[frontier.invoked] = slot as u16;
                if has(&frontier.open.readers, slot) {
                    for config in &mut frontier.configs {
                        if self.machine.step(config.state, item.kind) != NONE {
                            set(&mut config.done, slot);
                        }
                    }
                }
            }
            frontier.invoked += 1;
        }
    }

    /// Extends the configurations until the target has taken effect. Returns whether all survivors were found.
    fn extend(&mut self, beam: Beam) -> Result<bool, Abort> {
        let Frontier { open, now, invoked, .. } = &self.frontier;
        self.tried.reset(open, beam.by_total);
        self.survivors.reset(open, beam.by_total);
        self.queue.clear();
        let begun = self.supply.begun(*now);
        let all_certain = begun.is_empty();
        let unknown = begun.iter().map(|stock| stock.kind);
        self.lookahead.update(self.machine, &open.slots, unknown, &self.items[*invoked..]);
        let mut listed = self.any_unlimited.then(|| self.list_usable(beam));
        // Each round handles the configurations that used `total` operations of unknown outcome.
        let mut total = self.frontier.counts.total(self.frontier.configs[0].used);
        let (mut entered, mut expanded) = (0, 0);
        loop {
            let (first_config, first_node) = (entered, expanded);
            while let Some(&config) = self.frontier.configs.get(entered)
                && self.frontier.counts.total(config.used) <= total
            {
                entered += 1;
                self.keep(config, false);
                if self.has_hindsight(&config) {
                    self.place_free(config, Placement::Hindsight);
                }
            }
            while let Some(&node) = self.queue.get(expanded) {
                if self.has_tried_enough(beam) {
                    return Ok(false);
                }
                self.queue[expanded].skipped = self.tried.is_dominated(node.entry);
                if let Some((config, placement)) = self.node(expanded) {
                    self.spend()?;
                    self.place_free(config, placement);
                }
                expanded += 1;
            }
            if all_certain {
                return Ok(true);
            }
            if self.survivors.len() >= if beam.frugal { 1 } else { beam.width } {
                return Ok(false);
            }
            let complete = *listed.get_or_insert_with(|| self.list_usable(beam));
            for at in first_config..entered {
                let config = self.frontier.configs[at];
                if self.has_hindsight(&config) {
                    self.place_unknown(config, Placement::Hindsight, false);
                }
            }
            for at in first_node..expanded {
                if self.has_tried_enough(beam) {
                    return Ok(false);
                }
                if let Some((config, placement)) = self.node(at) {
                    self.check_limits()?;
                    self.place_unknown(config, placement, false);
                }
            }
            if expanded == self.queue.len() && entered == self.frontier.configs.len() {
                return Ok(complete && !beam.by_total);
            }
            total += 1;
        }
    }

    fn list_usable(&mut self, beam: Beam) -> bool {
        let limit = beam.width.saturating_mul(KINDS);
        self.supply.list(self.frontier.now, &self.frontier.spent, limit, &mut self.usable)
    }

    fn has_tried_enough(&self, beam: Beam) -> bool {
        let factor = if self.survivors.is_empty() { TRIED_WITHOUT_SURVIVOR } else { TRIED_WITH_SURVIVOR };
        self.queue.len() > beam.width.saturating_mul(factor)
    }

    fn node(&self, at: usize) -> Option<(Config<W>, Placement)> {
        let Node { entry, overwrote, skipped } = self.queue[at];
        let placement = if overwrote { Placement::AfterOverwrite } else { Placement::Now };
        (!skipped).then(|| (self.tried.get(entry), placement))
    }

    /// Whether the target may have taken effect just before the last plain write.
    fn has_hindsight(&self, config: &Config<W>) -> bool {
        let (open, target) = (&self.frontier.open, self.target);
        !has(&config.done, target)
            && (has(&open.readers, target) || has(&open.overwriters, target))
            && open.slots[target].is_some_and(|held| held.op.invoke < config.overwritten)
    }

    /// The position before which an operation must have been invoked to be placed so.
    fn moment(&self, config: &Config<W>, placement: Placement) -> u32 {
        if placement == Placement::Hindsight { config.overwritten } else { self.frontier.now }
    }

    /// Extends a configuration by each operation that is not counted.
    fn place_free(&mut self, config: Config<W>, placement: Placement) {
        let open = &self.frontier.open;
        let candidates = match placement {
            Placement::Now => open.writers,
            Placement::AfterOverwrite => without(&open.writers, &open.overwriters),
            Placement::Hindsight => open.overwriters,
        };
        let moment = self.moment(&config, placement);
        for slot in members(without(&candidates, &config.done)) {
            let open = &self.frontier.open;
            if let Some(held) = &open.slots[slot]
                && held.op.invoke < moment
                && open.among(without(&held.before, &config.done)).all(|(_, equal)| equal.op.invoke > moment)
            {
                let (mut next, overwrites) = (config, has(&open.overwriters, slot));
                set(&mut next.done, slot);
                if let Some(next) = self.apply(next, held.op.kind, overwrites, placement) {
                    self.keep(next, overwrites);
                }
            }
        }
        if self.any_unlimited {
            self.place_unknown(config, placement, true);
        }
    }

    /// Extends a configuration by each operation of unknown outcome whose stock is `unlimited`, or is not.
    fn place_unknown(&mut self, config: Config<W>, placement: Placement, unlimited: bool) {
        let moment = self.moment(&config, placement);
        for at in 0..self.usable.len() {
            let (id, Frontier { open, spent, counts, .. }) = (self.usable[at].1, &self.frontier);
            let stock = &self.supply.stocks[id as usize];
            let (kind, overwrites) = (stock.kind, stock.overwrites);
            let fits = match placement {
                Placement::Now => true,
                Placement::AfterOverwrite => !overwrites,
                Placement::Hindsight => overwrites,
            };
            if !fits || stock.unlimited != unlimited {
                continue;
            }
            self.moves += 1;
            let state = self.machine.step(config.state, kind);
            // A plain write of the current value has a use: others can be inserted before it.
            if state == NONE
                || state == config.state && !overwrites
                || !stock.has_more(spent[id as usize] + counts.get(config.used, id), moment)
                || open
                    .among(without(&open.writers, &config.done))
                    .any(|(_, held)| held.op.kind == kind && held.op.invoke < moment)
            {
                continue;
            }
            if let Some(mut next) = self.apply(config, kind, overwrites, placement) {
                if !unlimited {
                    next.used = self.frontier.counts.increment(config.used, id);
                }
                self.keep(next, overwrites);
            }
        }
    }

    /// Applies one operation and then every read that became possible. `None` if it is impossible or useless.
    #[inline]
    fn apply(
        &mut self,
        mut config: Config<W>,
        kind: u32,
        overwrites: bool,
        placement: Placement,
    ) -> Option<Config<W>> {
        self.moves += 1;
        let state = self.machine.step(config.state, kind);
        if state == NONE {
            return None;
        }
        let (moment, open) = (self.moment(&config, placement), &self.frontier.open);
        if placement == Placement::Hindsight {
            let target = open.slots[self.target]?.op.kind;
            let is_read = has(&open.readers, self.target) && self.machine.step(state, target) != NONE;
            if !is_read && !has(&config.done, self.target) {
                return None;
            }
        } else {
            config.state = state;
            if overwrites {
                config.overwritten = moment;
            }
        }
        open.read(self.machine, state, moment, &mut config.done);
        Some(config)
    }

    /// Keeps a configuration as a survivor or to be extended, unless it is dominated or contradicts later results.
    #[inline]
    fn keep(&mut self, config: Config<W>, overwrote: bool) {
        if self.lookahead.is_dead_end(self.machine, config.state, &config.done) {
            return;
        }
        if has(&config.done, self.target) {
            self.survivors.insert(config, &self.frontier.counts);
        } else if let Some(entry) = self.tried.insert(config, &self.frontier.counts) {
            self.queue.push(Node { entry, overwrote, skipped: false });
        }
    }

    /// Makes the most promising survivors the frontier: those that used the fewest operations of unknown outcome, then
    /// those with the fewest reads left to explain and the most plain writes to explain them with.
    fn select(&mut self, width: usize) {
        let Frontier { configs, counts, open, exhaustive, .. } = &mut self.frontier;
        configs.clear();
        configs.extend(self.survivors.iter());
        if configs.len() <= width {
            configs.sort_by_key(|config| counts.total(config.used));
            return;
        }
        configs.sort_by_cached_key(|config| {
            let left = |mask| i64::from(count(&without(mask, &config.done)));
            (counts.total(config.used), left(&open.readers) - left(&open.overwriters))
        });
        configs.truncate(width);
        *exhaustive = false;
    }

    fn spend(&mut self) -> Result<(), Abort> {
        self.limits.steps_taken.set(self.limits.steps_taken.get() + 1);
        self.check_limits()
    }

    fn check_limits(&mut self) -> Result<(), Abort> {
        let work = self.work();
        if work > self.max_work {
            return Err(Abort::OutOfWork);
        }
        if work < self.next_check && !self.machine.was_slow() {
            return Ok(());
        }
        self.next_check = work + WORK_PER_CHECK;
        let Limits { budget, steps, steps_taken, cancelled } = self.limits;
        if steps_taken.get() > *steps || cancelled.load(Ordering::Relaxed) {
            return Err(Abort::Paused);
        }
        let tables = self.tried.bytes() + self.survivors.bytes() + self.queue.capacity() * size_of::<Node>();
        let what = if budget.is_over() {
            format!("time of {}", budget.show())
        } else if tables + self.frontier.bytes() + self.machine.bytes() + self.other_bytes
            > budget.memory_bytes
        {
            format!("memory of {} MiB", budget.memory_bytes >> 20)
        } else {
            return Ok(());
        };
        Err(Abort::GivenUp(format!(
            "the {what} was used up after {} of {} events, with {} configurations in question",
            self.frontier.invoked + self.frontier.completed,
            self.items.len() + self.completions.len(),
            self.frontier.configs.len() + self.tried.len()
        )))
    }

    /// Removes the states that neither the frontier nor the `others` use, if there are many.
    pub(super) fn collect_garbage(&mut self, others: &mut [Frontier<W>]) {
        const MANY: usize = 16 << 20;
        if self.machine.bytes() > MANY + 2 * self.states_kept {
            let configs = others.iter_mut().chain([&mut self.frontier]).flat_map(|held| &mut held.configs);
            self.machine
                .keep_only(&mut configs.map(|config| &mut config.state).filter(|state| **state != ANY));
            self.states_kept = self.machine.bytes();
        }
    }

    /// Describes the completion that no configuration survived.
    pub(super) fn dead_end(&self) -> DeadEnd {
        let Frontier { configs, open, completed, now, .. } = &self.frontier;
        let mut states = crate::sorted(configs.iter().map(|config| config.state));
        // Lookahead drops states that were possible.
        states.truncate(if states.contains(&ANY) || self.lookahead.horizon > 0 { 0 } else { MAX_SHOWN });
        DeadEnd {
            call: self.items[self.completions[*completed] as usize].call,
            states: states.into_iter().map(|state| self.machine.show(state)).collect(),
            open: open.slots.iter().flatten().map(|held| held.op.call).collect(),
            until: self.lookahead.horizon.max(*now),
        }
    }
}
