//! One register and its watchers, step by step from a seed: a correct system, or one with a bug in its last watcher.

use histories::seed::Rng;
use loads::watch::{Promise, Watch};
use serde_json::{Value as Json, json};

use super::Lines;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Positions {
    Absent,
    /// They grow by different steps, as the revisions of a store with other keys do.
    Sparse,
    /// Writes that take effect together have the same.
    Shared,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    Skips,
    Repeats,
    Swaps,
    ResumesLate,
    ResumesEarly,
    Invents,
    ShowsFailed,
    Stalls,
    /// After a compaction it also skips the first event that is left.
    LosesMore,
}

#[derive(Clone, Copy, Debug)]
pub struct Setting {
    pub promise: Promise,
    pub positions: Positions,
    pub bug: Option<Bug>,
    pub writes: usize,
    /// Whether the first watcher gets everything, so that all positions are known.
    pub has_witness: bool,
}

/// What can be seen of a write. Its value is its place among the writes, and times are indexes of events.
#[derive(Clone, Copy, Debug, Default)]
pub struct Write {
    pub sent: u64,
    pub acked: Option<u64>,
    pub has_failed: bool,
}

#[derive(Clone, Copy, Debug)]
pub enum Step {
    Event { value: usize, position: Option<u64>, index: u64 },
    Resume { after: u64, is_compacted: bool, index: u64 },
}

#[derive(Clone, Debug, Default)]
pub struct Stream {
    pub confirmed: u64,
    pub begins_after: Option<u64>,
    pub steps: Vec<Step>,
    pub is_last: bool,
}

#[derive(Default)]
pub struct Simulated {
    pub lines: Lines,
    pub writes: Vec<Write>,
    pub streams: Vec<Stream>,
}

#[derive(Clone, Copy, Default)]
struct Watcher {
    /// The process of its open subscription.
    process: Option<u64>,
    subscriptions: u64,
    watch: Watch,
    stream: usize,
    /// The place in the log of its next event.
    next: usize,
    highest: Option<u64>,
    is_stalled: bool,
}

struct World {
    setting: Setting,
    rng: Rng,
    seen: Simulated,
    /// The values that took effect, with their positions.
    log: Vec<(usize, u64)>,
    /// How many of them are compacted.
    gone: usize,
    /// The writes that may still take effect, and those without an answer.
    pending: Vec<usize>,
    open: Vec<usize>,
    watchers: Vec<Watcher>,
}

pub fn simulate(seed: u64, setting: Setting) -> Simulated {
    let mut rng = Rng::new(seed, "watches");
    let count = rng.between(1, 2) + u64::from(setting.has_witness);
    let watcher =
        |number| Watcher { watch: Watch { watcher: 100 + number, ..Watch::default() }, ..Watcher::default() };
    let watchers = (0..count).map(watcher).collect();
    let seen = Simulated { lines: Lines::new(setting.promise, "disk"), ..Simulated::default() };
    let mut world = World {
        setting,
        rng,
        seen,
        log: Vec::new(),
        gone: 0,
        pending: Vec::new(),
        open: Vec::new(),
        watchers,
    };
    if setting.has_witness {
        world.subscribe(0);
    }
    for _ in 0..setting.writes * 12 {
        world.step();
    }
    world.seen.lines.phase("heal");
    for at in 0..world.watchers.len() {
        while world.watchers[at].process.is_none() || world.has_more(at) {
            world.advance(at);
        }
        world.seen.streams[world.watchers[at].stream].is_last = true;
    }
    world.seen.lines.wait("stuck");
    world.seen
}

impl World {
    fn chance(&mut self, one_in: u64) -> bool {
        self.rng.below(one_in) == 0
    }

    fn is_witness(&self, at: usize) -> bool {
        self.setting.has_witness && at == 0
    }

    fn does(&mut self, at: usize, bug: Bug) -> bool {
        self.setting.bug == Some(bug) && at + 1 == self.watchers.len() && self.chance(2)
    }

    fn position(&self, position: u64) -> Option<u64> {
        (self.setting.positions != Positions::Absent).then_some(position)
    }

    fn step(&mut self) {
        let at = self.rng.below(self.watchers.len() as u64) as usize;
        match self.rng.below(14) {
            0 | 1 if self.seen.writes.len() < self.setting.writes => {
                let value = self.seen.writes.len();
                let sent = self.seen.lines.write(value as u64, "invoke");
                self.seen.writes.push(Write { sent, ..Write::default() });
                self.pending.push(value);
                self.open.push(value);
            }
            2..=4 => {
                let position = self.log.last().map_or(0, |last| last.1) + 2 * self.rng.between(1, 2);
                let together = if self.setting.positions == Positions::Shared { 2 } else { 1 };
                self.rng.shuffle(&mut self.pending);
                let left = self.pending.len().saturating_sub(together);
                self.log.extend(self.pending.drain(left..).map(|value| (value, position)));
            }
            5 | 6 => self.answer(),
            7 if !self.is_witness(at) => self.end(at),
            8 if self.setting.positions != Positions::Absent && self.chance(2) => self.gone = self.log.len(),
            _ => self.advance(at),
        }
    }

    fn answer(&mut self) {
        self.rng.shuffle(&mut self.open);
        let Some(value) = self.open.pop() else { return };
        if self.chance(4) {
            self.seen.lines.write(value as u64, "info");
        } else if !self.pending.contains(&value) {
            self.seen.writes[value].acked = Some(self.seen.lines.write(value as u64, "ok"));
        } else if self.chance(3) {
            self.pending.retain(|other| *other != value);
            self.seen.lines.write(value as u64, "fail");
            self.seen.writes[value].has_failed = true;
        } else {
            self.open.push(value);
        }
    }

    fn has_more(&self, at: usize) -> bool {
        !self.watchers[at].is_stalled && self.watchers[at].next < self.log.len()
    }

    fn end(&mut self, at: usize) {
        if let Some(process) = self.watchers[at].process.take() {
            self.seen.lines.unsubscribed(process);
        }
    }

    fn subscribe(&mut self, at: usize) {
        let mut watcher = self.watchers[at];
        let process = watcher.watch.watcher + 100 * watcher.subscriptions;
        let is_refused = !self.is_witness(at) && self.chance(5);
        // A node that lags behind begins earlier.
        let begins = self.rng.between(self.gone as u64, self.log.len() as u64) as usize;
        let now = self
            .position(begins.checked_sub(1).map_or(0, |last| self.log[last].1))
            .filter(|_| self.chance(2));
        let answer = if is_refused { None } else { Some(json!(now)) };
        let (index, confirmed) = self.seen.lines.subscribe(process, watcher.watch, answer);
        let first_after = |after| self.log.partition_point(|(_, position)| *position <= after);
        match watcher.watch.after {
            Some(after) => {
                let is_compacted = watcher.watch.is_compacted;
                self.seen.streams[watcher.stream].steps.push(Step::Resume { after, is_compacted, index });
                watcher.next = first_after(after);
                if self.does(at, Bug::ResumesLate) || is_compacted && self.does(at, Bug::LosesMore) {
                    watcher.next += 1;
                } else if self.does(at, Bug::ResumesEarly) {
                    watcher.next = watcher.next.saturating_sub(1);
                }
            }
            None if is_refused => {}
            None => {
                (watcher.next, watcher.stream) = (now.map_or(begins, first_after), self.seen.streams.len());
                watcher.watch.after = now;
                self.seen.streams.push(Stream { confirmed, begins_after: now, ..Stream::default() });
            }
        }
        (watcher.process, watcher.watch.is_compacted) = ((!is_refused).then_some(process), false);
        watcher.subscriptions += 1;
        self.watchers[at] = watcher;
    }

    /// Lets a watcher subscribe, learn of a compaction, or get events.
    fn advance(&mut self, at: usize) {
        if self.watchers[at].process.is_none() {
            return self.subscribe(at);
        }
        if !self.has_more(at) {
            return;
        }
        let (mut next, is_free) = (self.watchers[at].next, !self.is_witness(at));
        let gone = self.gone.checked_sub(1).map(|last| self.log[last].1);
        if is_free && next < self.gone && gone > self.watchers[at].watch.after {
            (self.watchers[at].watch.after, self.watchers[at].watch.is_compacted) = (gone, true);
            return self.end(at);
        }
        if self.setting.promise == Promise::Latest && is_free {
            next = self.rng.between(next as u64, self.log.len() as u64 - 1) as usize;
        }
        let mut events = vec![self.log[next]];
        let failed = self.seen.writes.iter().position(|write| write.has_failed);
        let promise = self.setting.promise;
        match promise {
            Promise::AtLeastOnce if self.chance(3) => {
                events.push(self.log[self.rng.below(next as u64 + 1) as usize])
            }
            Promise::Latest if self.chance(3) => events.push(self.log[next]),
            _ => {}
        }
        if self.does(at, Bug::Skips) {
            events.clear();
        } else if self.does(at, Bug::Repeats) {
            events.push(events[0]);
        } else if next + 1 < self.log.len() && self.does(at, Bug::Swaps) {
            next += 1;
            events.insert(0, self.log[next]);
        } else if self.does(at, Bug::Invents) {
            events.push((99, events[0].1));
        } else if let Some(failed) = failed.filter(|_| self.does(at, Bug::ShowsFailed)) {
            events.push((failed, events[0].1));
        } else if self.does(at, Bug::Stalls) {
            self.watchers[at].is_stalled = true;
            return;
        }
        for (value, position) in events {
            let (position, watcher) = (self.position(position), &mut self.watchers[at]);
            let index = self.seen.lines.event(watcher.process.unwrap(), Json::from(value), position);
            self.seen.streams[watcher.stream].steps.push(Step::Event { value, position, index });
            watcher.highest = watcher.highest.max(position);
            watcher.watch.after = watcher.watch.after.max(watcher.highest);
        }
        self.watchers[at].next = next + 1;
    }
}
