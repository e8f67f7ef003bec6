//! Tells the mistakes of a client program from those of the system.
//!
//! A line that breaks the protocol is a mistake at once. A timeout or a crash may be caused by a fault, so it is one only if
//! the program never does better: if it answers nothing at all, or no request for some operation.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::launcher::Ended;
use crate::client::protocol::Protocol;
use loads::Shape;

/// So many requests for an operation must have gone unanswered, with no answer to any, to be more than bad luck.
const ENOUGH: u64 = 5;

/// Something that a client program must not do. Its answers cannot be trusted then, so the run ends and is not judged.
#[derive(Clone, Debug)]
pub struct Mistake {
    /// Completes "the client program …".
    pub what: String,
    /// The last lines of its standard error.
    pub log: Vec<String>,
}

/// How the requests for one operation went.
#[derive(Debug, Default)]
struct Tally {
    name: &'static str,
    /// Whether an `ok` without any `value` would be taken for "there is none".
    needs_value: bool,
    answered: AtomicU64,
    unanswered: AtomicU64,
    with_value: AtomicBool,
    without_value: AtomicU64,
}

#[derive(Debug, Default)]
struct Endings {
    crashes: u64,
    last_crash: Option<Ended>,
    /// The last process that was killed after a timeout.
    last_killed: Option<Ended>,
}

/// What all processes of a client program have done so far.
#[derive(Debug)]
pub(super) struct Conduct {
    timeout: Duration,
    /// How long the program may answer nothing at all, from the first request that it left unanswered.
    patience: Duration,
    first_unanswered: OnceLock<Instant>,
    /// In the order of the protocol's operations.
    tallies: Vec<Tally>,
    endings: Mutex<Endings>,
    mistake: OnceLock<Mistake>,
}

impl Conduct {
    pub fn new(protocol: &Protocol, timeout: Duration, patience: Duration) -> Self {
        let tallies = protocol.operations.iter().map(|operation| Tally {
            name: operation.name,
            needs_value: operation.spec.is_some_and(|op| op.output != Shape::Nothing && !op.may_fail),
            ..Tally::default()
        });
        Self {
            timeout,
            patience,
            first_unanswered: OnceLock::new(),
            tallies: tallies.collect(),
            endings: Mutex::default(),
            mistake: OnceLock::new(),
        }
    }

    /// The first mistake.
    pub fn mistake(&self) -> Option<&Mistake> {
        self.mistake.get()
    }

    pub fn blame(&self, what: String, log: Vec<String>) {
        self.mistake.get_or_init(|| Mistake { what, log });
    }

    /// Counts an answer to the operation with this index. `has_value`: of an `ok`, whether it has that member.
    pub fn answered(&self, operation: usize, has_value: Option<bool>) {
        let tally = &self.tallies[operation];
        tally.answered.fetch_add(1, Relaxed);
        match has_value {
            Some(true) => tally.with_value.store(true, Relaxed),
            Some(false) => drop(tally.without_value.fetch_add(1, Relaxed)),
            None => {}
        }
    }

    pub fn unanswered(&self, operation: usize) {
        self.tallies[operation].unanswered.fetch_add(1, Relaxed);
        if !self.has_answered() && self.first_unanswered.get_or_init(Instant::now).elapsed() >= self.patience
        {
            self.conclude();
        }
    }

    pub fn has_answered(&self) -> bool {
        self.tallies.iter().any(|tally| tally.answered.load(Relaxed) > 0)
    }

    /// A process was killed after a timeout.
    pub fn killed(&self, ended: Ended) {
        self.endings.lock().last_killed = Some(ended);
    }

    /// A process ended by itself. `has_begun`: it had read its first line.
    pub fn crashed(&self, ended: Ended, has_begun: bool) {
        let mut endings = self.endings.lock();
        endings.crashes += 1;
        if !self.has_answered() && (!has_begun || endings.crashes >= ENOUGH) {
            let when =
                if has_begun { "before it answered anything" } else { "before it read its first line" };
            self.blame(format!("ended {when} ({})", ended.summary()), ended.log.clone());
        }
        endings.last_crash = Some(ended);
    }

    /// If processes have ended by themselves: how often, and the last one. Completes "the client program …".
    pub fn crashes(&self) -> Option<Mistake> {
        let endings = self.endings.lock();
        let last = endings.last_crash.as_ref()?;
        let times =
            if endings.crashes == 1 { "once".to_owned() } else { format!("{} times", endings.crashes) };
        let what = format!("ended {times} by itself ({}); see {}", last.summary(), last.log_file);
        Some(Mistake { what, log: last.log.clone() })
    }

    /// Finds the mistakes that show only in all answers together.
    pub fn conclude(&self) {
        let count = |counter: &AtomicU64| counter.load(Relaxed);
        let all: u64 = self.tallies.iter().map(|tally| count(&tally.unanswered)).sum();
        if all > 0 && !self.has_answered() {
            self.blame_silence(&format!("answered no request, of {all}"));
        }
        for Tally { name, needs_value, answered, unanswered, with_value, without_value } in &self.tallies {
            if count(answered) == 0 && count(unanswered) >= ENOUGH {
                self.blame_silence(&format!("answered no request for `{name}`, of {}", count(unanswered)));
            }
            if *needs_value && count(without_value) > 0 && !with_value.load(Relaxed) {
                let what = format!(
                    "never gave a `value` in an `ok` answer to `{name}`: expected one, or null for none"
                );
                self.blame(what, Vec::new());
            }
        }
    }

    fn blame_silence(&self, what: &str) {
        if let Some(crashes) = self.crashes() {
            return self.blame(format!("{what}: it {}", crashes.what), crashes.log);
        }
        let timeout = humantime::format_duration(self.timeout);
        let what = format!(
            "{what}: it has to print one line for each and flush it within `client.timeout`, {timeout}, so its driver's own \
             timeouts have to be shorter"
        );
        let log = self.endings.lock().last_killed.as_ref().map(|ended| ended.log.clone());
        self.blame(what, log.unwrap_or_default());
    }
}
