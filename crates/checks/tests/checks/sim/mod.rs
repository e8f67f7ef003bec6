//! Simulated systems, correct or with a bug, whose histories the checks judge. They share no code with the checks or the
//! bundled nodes.

pub mod chat;
pub mod lww;
pub mod quorum;
mod views;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use histories::seed::Rng;

pub const NAMES: [&str; 5] = ["A", "B", "C", "D", "E"];

/// Time, chance, the events to come and the history so far.
pub struct World<Event> {
    pub rng: Rng,
    /// In ticks.
    pub now: u64,
    /// By time, and by the order in which they were added.
    pub events: BTreeMap<(u64, u64), Event>,
    /// Ends the simulation, even if there are more events.
    pub done: bool,
    /// As in `history.jsonl`.
    pub history: String,
    tick_ns: u64,
    added: u64,
    lines: u64,
    last_ns: u64,
}

impl<Event> World<Event> {
    pub fn new(rng: Rng, tick_ns: u64) -> Self {
        let (events, history) = Default::default();
        World { rng, now: 0, events, done: false, history, tick_ns, added: 0, lines: 0, last_ns: 0 }
    }

    /// Adds an event that happens `after` so many ticks.
    pub fn at(&mut self, after: u64, event: Event) {
        self.added += 1;
        self.events.insert((self.now + after, self.added), event);
    }

    /// Advances the time to the next event.
    pub fn next(&mut self) -> Option<Event> {
        let ((time, _), event) = self.events.pop_first().filter(|_| !self.done)?;
        self.now = time;
        Some(event)
    }

    /// Records an event with these JSON fields.
    pub fn line(&mut self, fields: &str) {
        // Events in one tick get different times, as with a real clock.
        self.last_ns = (self.now * self.tick_ns).max(self.last_ns + 1);
        let _ = writeln!(self.history, r#"{{"index":{},"time":{},{fields}}}"#, self.lines, self.last_ns);
        self.lines += 1;
    }

    pub fn nemesis(&mut self, f: &str, node: Option<usize>, value: &str) {
        let node = node.map(|node| format!(r#","node":"{}""#, NAMES[node])).unwrap_or_default();
        self.line(&format!(r#""process":"nemesis","type":"info","f":"{f}","value":{value}{node}"#));
    }

    pub fn started(&mut self, node: usize, life: u32) {
        self.nemesis("start", Some(node), &format!(r#"{{"pid":{}}}"#, pid(node, life)));
    }

    pub fn killed(&mut self, node: usize, life: u32) {
        let value = format!(r#"{{"pid":{},"signal":9,"expected":true}}"#, pid(node, life));
        self.nemesis("exit", Some(node), &value);
    }
}

fn pid(node: usize, life: u32) -> u32 {
    node as u32 + 100 + 10 * life
}
