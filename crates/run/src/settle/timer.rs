//! When to stop waiting for the replicas to agree.
//!
//! How long a correct program needs is unknown: one with a single retry queue may need minutes. So the run waits
//! while there is progress, and ends when there has been none for the time that the workload sets. Each change counts
//! as progress only once, so a program that alternates between states does not keep the run waiting for ever.

use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::time::Duration;

use crate::time_limit;
use cluster::CpuWaits;
use histories::history::model::Agreement;

/// This long after the last progress, the talk about it has come to its end.
const QUIET_AFTER: Duration = Duration::from_secs(2);

/// The state of all nodes at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Observation {
    /// Nodes that did not answer.
    pub silent: u64,
    /// Keys, messages or entries that are not the same everywhere.
    pub missing: u64,
    /// Writes replicated since the first poll. Bounded, as each write counts once per pair of nodes.
    pub passed_on: u64,
    /// A hash of the values that were shown, for loads in which `missing` does not count what an earlier look had.
    pub digest: u64,
}

impl Observation {
    pub fn is_agreed(&self) -> bool {
        self.silent == 0 && self.missing == 0
    }

    pub fn add_to_digest(&mut self, shown: impl Hash) {
        let mut hasher = DefaultHasher::new();
        (self.digest, shown).hash(&mut hasher);
        self.digest = hasher.finish();
    }
}

/// Process state consulted when there is no progress.
pub trait Processes {
    /// How long they have waited for a CPU so far.
    fn cpu_waits(&self) -> CpuWaits;
    /// The same for the harness, whose waits delay the links.
    fn harness_waits(&self) -> CpuWaits {
        CpuWaits::default()
    }
    /// The number of connections that bypassed their links so far.
    fn bypass_count(&self) -> u64;
    /// A number that grows while nodes that have no links exchange anything.
    fn unread_talk(&self) -> u64 {
        0
    }
}

/// Decides after each poll whether to go on.
#[derive(Debug, Default)]
pub struct SettleTimer {
    within: Duration,
    at_most: Duration,
    /// The fewest silent nodes so far, and the least that was missing then.
    least: Option<(u64, u64)>,
    /// The greatest `passed_on` so far.
    most: u64,
    /// Time of the last progress.
    changed: Duration,
    /// How long the nodes had waited for a CPU by then.
    cpu_waits: CpuWaits,
    /// The same for the harness.
    harness_waits: CpuWaits,
    /// The number of bypassing connections by then: they may replicate unobserved.
    bypasses: u64,
    /// [`Processes::unread_talk`] once the last progress had come to its end.
    talk: Option<u64>,
    /// Until then, nodes with exponential backoff may not have retried yet.
    not_before: Duration,
}

impl SettleTimer {
    /// Waiting ends after `within` without progress, but not before `not_before`; in any case after `at_most`.
    pub fn new(within: Duration, at_most: Duration, not_before: Duration) -> Self {
        Self { within, at_most, not_before, ..Self::default() }
    }

    /// Lets the next look count as progress, whatever it shows.
    pub fn begin_anew(&mut self) {
        self.least = None;
    }

    /// Time since the last progress.
    pub fn unchanged(&self, now: Duration) -> Duration {
        now.saturating_sub(self.changed)
    }

    /// Whether the wait has outlasted the no-progress timeout.
    fn is_extended(&self, now: Duration) -> bool {
        self.unchanged(now) >= self.within
    }

    /// If the wait is extended for nodes that back off: until when.
    pub fn timer(&self, now: Duration) -> Option<Duration> {
        self.not_before.checked_sub(now).filter(|_| self.is_extended(now))
    }

    /// Time left without progress, and until the hard limit.
    pub fn left(&self, now: Duration) -> (Duration, Duration) {
        (self.within.saturating_sub(self.unchanged(now)), self.at_most.saturating_sub(now))
    }

    /// Whether the wait is extended only due to CPU starvation.
    pub fn is_starved(&self, now: Duration) -> bool {
        self.is_extended(now) && self.timer(now).is_none()
    }

    /// The result after a poll at `now` since the start; `None`: keep waiting.
    pub fn judge(
        &mut self,
        look: Observation,
        now: Duration,
        processes: &impl Processes,
    ) -> Option<Agreement> {
        if look.is_agreed() {
            return Some(Agreement::Agreed);
        }
        let missing = (look.silent, look.missing);
        if self.least.is_none_or(|least| missing < least) || look.passed_on > self.most {
            self.least = Some(self.least.map_or(missing, |least| least.min(missing)));
            self.most = self.most.max(look.passed_on);
            self.changed = now;
            self.cpu_waits = processes.cpu_waits();
            self.harness_waits = processes.harness_waits();
            self.bypasses = processes.bypass_count();
            self.talk = None;
        }
        let unchanged = self.unchanged(now);
        if unchanged >= QUIET_AFTER.min(self.within / 2) {
            self.talk.get_or_insert_with(|| processes.unread_talk());
        }
        let starved = || processes.cpu_waits().longest_since(&self.cpu_waits);
        if unchanged >= self.within
            && now >= self.not_before
            && time_limit::is_over(self.within, unchanged, starved())
            // Nodes may saturate the CPUs themselves, so their waits are capped. Harness waits stall the links and are not.
            && unchanged >= self.within + processes.harness_waits().longest_since(&self.harness_waits)
        {
            let unseen =
                processes.bypass_count() > self.bypasses || Some(processes.unread_talk()) > self.talk;
            return Some(if unseen { Agreement::Unseen } else { Agreement::Stuck });
        }
        (now >= self.at_most).then_some(Agreement::Moving)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// Processes at the second `now`.
    #[derive(Default)]
    struct Nodes {
        now: Cell<u64>,
        /// They and the harness wait for a CPU for so many tenths of the time.
        starved: u64,
        /// Until which second they bypass their links, and talk without any.
        bypass_until: u64,
        talk_until: u64,
    }

    impl Processes for Nodes {
        fn cpu_waits(&self) -> CpuWaits {
            self.harness_waits()
        }
        fn harness_waits(&self) -> CpuWaits {
            CpuWaits::of_thread(1, Duration::from_millis(100 * self.starved * self.now.get()))
        }
        fn bypass_count(&self) -> u64 {
            self.bypass_until.min(self.now.get())
        }
        fn unread_talk(&self) -> u64 {
            self.talk_until.min(self.now.get())
        }
    }

    fn s(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Polls once a second, with 20 s of patience; returns the end time and the result.
    fn waited(nodes: Nodes, look: impl Fn(u64) -> Observation) -> (u64, Agreement) {
        let mut timer = SettleTimer::new(s(20), s(600), s(0));
        let mut seconds = (0..).inspect(|second| nodes.now.set(*second));
        seconds.find_map(|second| Some((second, timer.judge(look(second), s(second), &nodes)?))).unwrap()
    }

    fn missing(missing: u64) -> Observation {
        Observation { missing, ..Observation::default() }
    }

    #[test]
    fn whoever_is_waited_for_longer_is_told_why() {
        let told = |not_before| {
            let timer = SettleTimer::new(s(20), s(600), s(not_before));
            [10, 25].map(|second| (timer.timer(s(second)), timer.is_starved(s(second))))
        };
        assert_eq!(
            [told(0), told(40)],
            [[(None, false), (None, true)], [(None, false), (Some(s(15)), false)]]
        );
    }

    #[test]
    fn only_what_was_never_reached_before_is_progress() {
        let waited = |look: fn(u64) -> Observation| waited(Nodes::default(), look);
        assert_eq!(waited(|second| missing(40 - (second / 10).min(40))), (400, Agreement::Agreed));
        assert_eq!(
            [waited(|_| missing(40)), waited(|second| missing(3 + second % 2))],
            [(20, Agreement::Stuck); 2]
        );
        let answers_again =
            |second| if second < 15 { Observation { silent: 1, ..missing(2) } } else { missing(9) };
        assert_eq!(waited(answers_again), (35, Agreement::Stuck));
    }

    #[test]
    fn nodes_are_not_stuck_while_their_links_have_no_cpu() {
        let waited = [5, 9, 10].map(|starved| waited(Nodes { starved, ..Nodes::default() }, |_| missing(1)));
        assert_eq!(waited, [(40, Agreement::Stuck), (200, Agreement::Stuck), (600, Agreement::Moving)]);
    }

    #[test]
    fn nodes_whose_talk_is_not_seen_are_stuck_only_once_they_have_fallen_silent() {
        let how = |bypass_until, talk_until| {
            waited(Nodes { bypass_until, talk_until, ..Nodes::default() }, |_| missing(1)).1
        };
        assert_eq!(
            [how(0, 1), how(0, 12), how(99, 0)],
            [Agreement::Stuck, Agreement::Unseen, Agreement::Unseen]
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn it_never_ends_during_progress_and_always_before_the_limit(
            steps in prop::collection::vec((1_u64..8, 0_u64..4, 0_u64..50, 0_u64..6), 1..60),
            within in 1_u64..30,
            more in 0_u64..100,
            not_before in 0_u64..40,
        ) {
            let at_most = within + more;
            let nodes = Nodes::default();
            let mut settle_timer = SettleTimer::new(s(within), s(at_most), s(not_before));
            let (mut now, mut changed) = (0, 0);
            let (mut least, mut most) = (None, 0);
            let mut ended = None;
            for (gap, silent, missing, passed_on) in steps {
                let look = Observation { silent, missing, passed_on, ..Observation::default() };
                if least.is_none_or(|least| (silent, missing) < least) || passed_on > most {
                    changed = now;
                    least = Some(least.map_or((silent, missing), |least: (u64, u64)| least.min((silent, missing))));
                    most = most.max(passed_on);
                }
                ended = settle_timer.judge(look, s(now), &nodes);
                match ended {
                    Some(Agreement::Agreed) => prop_assert!((silent, missing) == (0, 0)),
                    Some(Agreement::Stuck) => prop_assert!(now - changed >= within && now >= not_before),
                    Some(Agreement::Unseen) => prop_assert!(false, "no link was bypassed"),
                    Some(Agreement::Moving) => prop_assert!(now >= at_most),
                    None => prop_assert!(now < at_most && (silent, missing) != (0, 0)),
                }
                if ended.is_some() {
                    break;
                }
                now += gap;
            }
            if ended.is_none() {
                let last = Observation { silent: 1, missing: 1, ..Observation::default() };
                prop_assert!(settle_timer.judge(last, s(at_most), &nodes).is_some());
            }
        }
    }
}
