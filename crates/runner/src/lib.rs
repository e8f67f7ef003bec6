//! Runs many runs, side by side or one after another: for `harness run`, `selftest` and `grade`.
//!
//! The caller says what is to be done by [`Jobs`], which is asked for one job at a time and may choose it by the results
//! so far. [`run`] decides when there is room for it. Runs that overlap each need a [`process`] of their own, which ends
//! with this one however that ends.

pub mod allowance;
pub mod host;
pub mod own_network;
pub mod process;
pub mod progress;
pub mod request;
mod room;

use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};

pub use room::{Capacity, default_jobs, most_jobs};

/// How often it is checked whether a job has ended or another one fits.
const PACE: Duration = Duration::from_millis(20);

/// Tells whether all work should end early, as after Ctrl-C. Once true, it must stay true.
pub type Stop<'a> = &'a (dyn Fn() -> bool + Sync);

/// A source of jobs, and the receiver of their outcomes. Both methods are called on the thread that calls [`run`].
pub trait Jobs {
    type Job: Clone + Send;
    type Outcome: Send;

    /// Returns a job that may start beside those that are `running`, after the outcomes of all others were delivered.
    /// With `None` it is asked again later, unless nothing is running: then the work is done.
    fn next(&mut self, running: &[&Self::Job]) -> Option<Self::Job>;

    /// Receives the outcome of a job, also of one that was stopped.
    fn ended(&mut self, job: Self::Job, outcome: Self::Outcome);
}

/// Performs jobs until there are no more or `stop` is true, and returns when all that were started have ended.
/// `perform` should give the same `stop` to the run that it starts.
pub fn run<J: Jobs>(
    jobs: &mut J,
    capacity: Capacity<'_>,
    stop: Stop<'_>,
    perform: impl Fn(&J::Job) -> J::Outcome + Sync,
) {
    if capacity.most <= 1 {
        // A run within this process gets the calling thread, with its larger stack.
        while !stop()
            && let Some(job) = jobs.next(&[])
        {
            let outcome = perform(&job);
            jobs.ended(job, outcome);
        }
        return;
    }
    let perform = &perform;
    std::thread::scope(|scope| {
        let mut running: Vec<(J::Job, Instant, ScopedJoinHandle<'_, J::Outcome>)> = Vec::new();
        loop {
            for (job, _, thread) in running.extract_if(.., |(_, _, thread)| thread.is_finished()) {
                jobs.ended(job, thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            }
            let mut next = None;
            if capacity.has_room(running.iter().map(|(_, began, _)| began.elapsed())) && !stop() {
                next = jobs.next(&running.iter().map(|(job, ..)| job).collect::<Vec<_>>());
            }
            match next {
                Some(job) => running.push((job.clone(), Instant::now(), scope.spawn(move || perform(&job)))),
                None if running.is_empty() => return,
                None => std::thread::sleep(PACE),
            }
        }
    });
}

/// Like [`run`], for jobs that are known in advance. They start in the order of `list`.
pub fn run_all<Job: Clone + Send, Outcome: Send>(
    list: impl IntoIterator<Item = Job>,
    capacity: Capacity<'_>,
    stop: Stop<'_>,
    perform: impl Fn(&Job) -> Outcome + Sync,
    mut ended: impl FnMut(Job, Outcome),
) {
    run(&mut Listed { list: &mut list.into_iter(), ended: &mut ended }, capacity, stop, perform);
}

struct Listed<'a, Job, Outcome> {
    list: &'a mut dyn Iterator<Item = Job>,
    ended: &'a mut dyn FnMut(Job, Outcome),
}

impl<Job: Clone + Send, Outcome: Send> Jobs for Listed<'_, Job, Outcome> {
    type Job = Job;
    type Outcome = Outcome;

    fn next(&mut self, _running: &[&Job]) -> Option<Job> {
        self.list.next()
    }

    fn ended(&mut self, job: Job, outcome: Outcome) {
        (self.ended)(job, outcome);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// Searches the smallest number that fails, with as many tries at a time as it is allowed.
    struct Search {
        passes: u32,
        fails: u32,
        most_running: usize,
    }

    impl Jobs for Search {
        type Job = u32;
        type Outcome = bool;

        fn next(&mut self, running: &[&u32]) -> Option<u32> {
            self.most_running = self.most_running.max(running.len() + 1);
            let middle = self.passes.midpoint(self.fails);
            (middle..self.fails).take(4).find(|number| *number > self.passes && !running.contains(&number))
        }

        fn ended(&mut self, number: u32, fails: bool) {
            match fails {
                true => self.fails = self.fails.min(number),
                false => self.passes = self.passes.max(number),
            }
        }
    }

    #[test]
    fn a_job_can_be_chosen_by_the_outcomes_before_it() {
        for most in [1, 3] {
            let mut search = Search { passes: 0, fails: 64, most_running: 0 };
            run(&mut search, Capacity::fixed(most), &|| false, |number| *number >= 23);
            assert_eq!((search.passes, search.fails), (22, 23));
            assert!(search.most_running <= most);
        }
    }

    #[test]
    fn as_many_jobs_as_allowed_run_at_once() {
        // None of three jobs ends before all of them have started.
        let together = Barrier::new(3);
        let mut outcomes = Vec::new();
        let perform = |number: &u32| {
            together.wait();
            10 * number
        };
        run_all(1..=6, Capacity::fixed(3), &|| false, perform, |job, outcome| outcomes.push((job, outcome)));
        outcomes.sort_unstable();
        assert_eq!(outcomes, [1, 2, 3, 4, 5, 6].map(|job| (job, 10 * job)));
    }

    #[test]
    fn after_a_stop_nothing_starts_and_what_ran_is_delivered() {
        for most in [1, 2] {
            let (begun, together) = (AtomicUsize::new(0), Barrier::new(most));
            let perform = |_: &u32| {
                begun.fetch_add(1, Ordering::SeqCst);
                together.wait();
            };
            let mut ended = 0;
            let stop = || begun.load(Ordering::SeqCst) >= most;
            run_all(0..100, Capacity::fixed(most), &stop, perform, |_, ()| ended += 1);
            assert_eq!((begun.into_inner(), ended), (most, most));
        }
    }
}
