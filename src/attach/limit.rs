//! How long an attempt may ask the nodes, whether the user has ended it, and what it does meanwhile.

use std::cell::Cell;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use super::ask::Stop;
use super::search::OperationTable;
use super::{Obstacle, RETRY_INTERVAL, Running};
use crate::run::interrupt::Interrupt;
use crate::run::time_limit::CpuAwareTimeout;

/// What an attempt does at the moment, for those who wait for it.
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

/// The time for all requests of an attempt, from when the nodes are up.
pub(super) struct Limit {
    within: Duration,
    interrupt: Interrupt,
    progress: Progress,
    /// How many requests were sent.
    asked: Cell<u32>,
    began: Option<Instant>,
    /// Whether something was left out because the time was over.
    is_over: Cell<bool>,
}

impl Limit {
    pub(super) fn new(within: Duration, interrupt: Interrupt, progress: Progress) -> Self {
        Self { within, interrupt, progress, asked: Cell::default(), began: None, is_over: Cell::default() }
    }
}

/// A timeout for an action of the nodes, which ends at the latest with the attempt.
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
    /// A timeout for an action of the nodes, starting now.
    pub(super) fn allow(&self, within: Duration) -> AttemptTimeout<'_> {
        AttemptTimeout { own: CpuAwareTimeout::new(within, &self.shared, &self.nodes), system: self }
    }

    /// Begins the time for requests: the nodes are up.
    pub(super) fn begin(&mut self) {
        self.limit.began = Some(Instant::now());
    }

    /// How much of the time was used.
    pub(super) fn used(&self) -> Duration {
        self.limit.began.map_or(Duration::ZERO, |began| began.elapsed())
    }

    /// Whether nothing is asked any more, as the time is over or the user has ended the attempt.
    pub(super) fn is_over(&self) -> bool {
        let limit = &self.limit;
        if !limit.is_over.get() && (limit.interrupt.asked() || self.used() >= limit.within) {
            limit.is_over.set(true);
        }
        limit.is_over.get()
    }

    /// Whether no other requests are searched for any more: what was found has to be tried in the rest of the time.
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

    /// `tried`, unless the time was over: what was not asked says nothing of the program.
    pub(super) fn if_in_time<T>(&self, tried: Result<T, Stop>) -> Result<T, Stop> {
        match self.limit.is_over.get() {
            true => Err(Stop::Trouble(Obstacle::new(ENDED).help(LONGER))),
            false => tried,
        }
    }

    /// The `obstacle` for which other requests were searched for, of which `found` is known. Says first if the search was not
    /// complete.
    pub(super) fn after_search(&self, obstacle: Obstacle, found: String) -> Obstacle {
        if !self.is_search_over() {
            return obstacle.help(found);
        }
        let help = [vec![LONGER.to_owned(), obstacle.what, found], obstacle.help].concat();
        Obstacle { what: ENDED.to_owned(), help, ..obstacle }
    }

    /// What a search had found when the time was over; `None`: it was not.
    pub(super) fn found_so_far(&self, write: &OperationTable, read: &OperationTable) -> Option<String> {
        let found =
            || format!("`{}` writes and `{}` reads, as far as was tried.", write.request(), read.request());
        self.limit.is_over.get().then(found)
    }
}

const ENDED: &str = "The time was over before everything was tried";
const LONGER: &str = "`--within SECONDS` gives it longer.";
