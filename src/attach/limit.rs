//! Time limit, interruption and progress reporting of an attempt.

use std::cell::Cell;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use super::ask::Stop;
use super::search::OperationTable;
use super::{Obstacle, RETRY_INTERVAL, Running};
use crate::run::interrupt::Interrupt;
use crate::run::time_limit::CpuAwareTimeout;

/// The attempt's current activity, for display.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<Mutex<String>>);

impl Progress {
    pub(super) fn tell(&self, what: String) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = what;
    }

    pub fn now(&self) -> String {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// The time budget for an attempt's requests, from when the nodes are up.
pub(super) struct Limit {
    within: Duration,
    interrupt: Interrupt,
    progress: Progress,
    /// How many requests were sent.
    asked: Cell<u32>,
    began: Option<Instant>,
    /// Whether something was skipped because time ran out.
    is_over: Cell<bool>,
}

impl Limit {
    pub(super) fn new(within: Duration, interrupt: Interrupt, progress: Progress) -> Self {
        Self { within, interrupt, progress, asked: Cell::default(), began: None, is_over: Cell::default() }
    }
}

/// A timeout for a node action, capped by the attempt's limit.
pub(super) struct AttemptTimeout<'a> {
    own: CpuAwareTimeout<'a>,
    system: &'a Running,
}

impl AttemptTimeout<'_> {
    pub(super) fn is_over(&self) -> bool {
        self.own.is_over() || self.system.is_over()
    }
}

impl Running {
    /// Starts a timeout for a node action.
    pub(super) fn allow(&self, within: Duration) -> AttemptTimeout<'_> {
        AttemptTimeout { own: CpuAwareTimeout::new(within, &self.shared, &self.nodes), system: self }
    }

    /// Starts the clock, once the nodes are up.
    pub(super) fn begin(&mut self) {
        self.limit.began = Some(Instant::now());
    }

    /// Time used so far.
    pub(super) fn used(&self) -> Duration {
        self.limit.began.map_or(Duration::ZERO, |began| began.elapsed())
    }

    /// Whether time ran out or the user interrupted the attempt.
    pub(super) fn is_over(&self) -> bool {
        let limit = &self.limit;
        if !limit.is_over.get() && (limit.interrupt.asked() || self.used() >= limit.within) {
            limit.is_over.set(true);
        }
        limit.is_over.get()
    }

    /// Whether to stop searching, leaving time to test what was found.
    pub(super) fn is_search_over(&self) -> bool {
        self.is_over() || self.used() >= self.limit.within * 3 / 4
    }

    /// Returns once [`Running::is_over`].
    pub(super) async fn over(&self) {
        while !self.is_over() {
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    pub(super) fn note_request(&self, node: usize, asked: &str) {
        let count = self.limit.asked.get() + 1;
        self.limit.asked.set(count);
        let node = self.nodes.get(node).map_or("", String::as_str);
        self.limit.progress.tell(format!("{count} requests so far, the last one to {node}: {asked}"));
    }

    /// `tried`, unless time ran out: skipped requests prove nothing.
    pub(super) fn if_in_time<T>(&self, tried: Result<T, Stop>) -> Result<T, Stop> {
        match self.limit.is_over.get() {
            true => Err(Stop::Trouble(Obstacle::new(ENDED).help(LONGER))),
            false => tried,
        }
    }

    /// Adds the search result `found` to `obstacle`. An incomplete search is reported first.
    pub(super) fn after_search(&self, obstacle: Obstacle, found: String) -> Obstacle {
        if !self.is_search_over() {
            return obstacle.help(found);
        }
        let help = [vec![LONGER.to_owned(), obstacle.what, found], obstacle.help].concat();
        Obstacle { what: ENDED.to_owned(), help, ..obstacle }
    }

    /// The partial search result; `None`: time did not run out.
    pub(super) fn found_so_far(&self, write: &OperationTable, read: &OperationTable) -> Option<String> {
        let found =
            || format!("`{}` writes and `{}` reads, as far as was tried.", write.request(), read.request());
        self.limit.is_over.get().then(found)
    }
}

const ENDED: &str = "The time was over before everything was tried";
const LONGER: &str = "`--within SECONDS` gives it longer.";
