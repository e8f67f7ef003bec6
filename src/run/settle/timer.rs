//! When to stop waiting for the replicas to agree.
//!
//! How long a correct program needs is unknown: one with a single retry queue may need minutes. So the run waits
//! while there is progress, and ends when there has been none for the time that the workload sets. Each change counts
//! as progress only once, so a program that alternates between states does not keep the run waiting for ever.

use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::time::Duration;

use crate::run::time_limit;
use cluster::CpuWaits;
use histories::history::model::Agreement;

/// A thread that sleeps for longer than this is not waiting for a retry.
pub const LONGEST_RETRY: Duration = Duration::from_secs(300);
/// This long after a change, the thread that caused it is asleep again.
const ASLEEP_AFTER: Duration = Duration::from_secs(2);
/// A sleep longer by this much is a new timer.
const LONGER: Duration = Duration::from_secs(2);
/// How long after a thread has woken its message may reach the receiver.
const AFTER_WAKING: Duration = Duration::from_secs(3);

/// The state of all nodes at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Observation {
    /// Nodes that did not answer.
    pub silent: u64,
    /// Keys, messages or entries that are not the same everywhere.
    pub missing: u64,
    /// Writes replicated since the first poll. Bounded, as each write counts once per pair of nodes.
    pub passed_on: u64,
    /// Whether no retry that waits for a timer can bring what is missing, as when all nodes answer alike, without a write that
    /// one of them had shown.
    pub awaits_no_retry: bool,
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
    /// Time until the last of their threads in a timed sleep wakes; at most [`LONGEST_RETRY`]. `None`: no thread
    /// sleeps.
    fn wake_within(&self) -> Option<Duration>;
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
    /// When every thread that was asleep after the last change has woken.
    woken: Option<Duration>,
    /// The longest sleep seen since.
    slept: Duration,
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

    /// Time until the timers that extend the wait have fired.
    pub fn timer(&self, now: Duration) -> Option<Duration> {
        let fired = self.woken.unwrap_or_default().max(self.not_before);
        fired.checked_sub(now).filter(|_| self.is_extended(now))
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
            self.woken = None;
            self.slept = Duration::ZERO;
        }
        let unchanged = self.unchanged(now);
        let wake_within = || (!look.awaits_no_retry).then(|| processes.wake_within()).flatten();
        if unchanged >= ASLEEP_AFTER.min(self.within) && (self.woken.is_none() || look.awaits_no_retry) {
            self.wait_for(wake_within(), now);
        }
        if unchanged >= ASLEEP_AFTER.min(self.within / 2) {
            self.talk.get_or_insert_with(|| processes.unread_talk());
        }
        let starved = || processes.cpu_waits().longest_since(&self.cpu_waits);
        if unchanged >= self.within
            && now >= self.not_before
            && self.woken.is_some_and(|woken| now >= woken)
            && time_limit::is_over(self.within, unchanged, starved())
            // Nodes may saturate the CPUs themselves, so their waits are capped. Harness waits stall the links and are not.
            && unchanged >= self.within + processes.harness_waits().longest_since(&self.harness_waits)
        {
            // An event loop runs all timers on one thread, so a longer one is visible only after shorter ones fire.
            let sleep = wake_within().filter(|sleep| *sleep > self.slept + LONGER);
            if sleep.is_some() && now < self.at_most {
                self.wait_for(sleep, now);
                return None;
            }
            let unseen =
                processes.bypass_count() > self.bypasses || Some(processes.unread_talk()) > self.talk;
            return Some(if unseen { Agreement::Unseen } else { Agreement::Stuck });
        }
        (now >= self.at_most).then_some(Agreement::Moving)
    }

    fn wait_for(&mut self, sleep: Option<Duration>, now: Duration) {
        self.woken = Some(sleep.map_or(now, |sleep| now + sleep + AFTER_WAKING));
        self.slept = sleep.unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// Processes with a thread in a timed sleep, which never wait for a CPU.
    struct Sleeping(Option<Duration>);

    impl Processes for Sleeping {
        fn cpu_waits(&self) -> CpuWaits {
            CpuWaits::default()
        }
        fn wake_within(&self) -> Option<Duration> {
            self.0
        }
        fn bypass_count(&self) -> u64 {
            0
        }
    }

    /// Processes that bypass their links all the time.
    struct Bypassing(std::cell::Cell<u64>);

    impl Processes for Bypassing {
        fn cpu_waits(&self) -> CpuWaits {
            CpuWaits::default()
        }
        fn wake_within(&self) -> Option<Duration> {
            None
        }
        fn bypass_count(&self) -> u64 {
            self.0.replace(self.0.get() + 1)
        }
    }

    const AWAKE: Sleeping = Sleeping(None);

    fn s(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Polls once a second; returns the end time and the result.
    fn waited(
        settle_timer: &mut SettleTimer,
        looks: impl Iterator<Item = Observation>,
        nodes: &impl Processes,
    ) -> (u64, Agreement) {
        let judged = (0..).zip(looks).find_map(|(second, look)| {
            settle_timer.judge(look, s(second), nodes).map(|agreement| (second, agreement))
        });
        judged.expect("it never ended")
    }

    fn missing(missing: u64) -> Observation {
        Observation { missing, ..Observation::default() }
    }

    #[test]
    fn whoever_is_waited_for_longer_is_told_why() {
        let told = |not_before, nodes: &Sleeping| {
            let mut settle_timer = SettleTimer::new(s(20), s(600), s(not_before));
            for second in [0, 3] {
                assert_eq!(settle_timer.judge(missing(1), s(second), nodes), None);
            }
            [10, 25].map(|second| (settle_timer.timer(s(second)), settle_timer.is_starved(s(second))))
        };
        let nothing = (None, false);
        assert_eq!(told(0, &AWAKE), [nothing, (None, true)]);
        assert_eq!(told(40, &AWAKE), [nothing, (Some(s(15)), false)]);
        assert_eq!(told(0, &Sleeping(Some(s(30)))), [nothing, (Some(s(11)), false)], "3 s to send it");
    }

    #[test]
    fn a_slowly_draining_queue_is_waited_for_and_a_stuck_one_is_not() {
        let drains = (0..).map(|second: u64| missing(40 - (second / 10).min(40)));
        let mut settle_timer = SettleTimer::new(s(20), s(600), s(0));
        assert_eq!(waited(&mut settle_timer, drains, &AWAKE), (400, Agreement::Agreed));
        let stays = std::iter::repeat(missing(40));
        let mut settle_timer = SettleTimer::new(s(20), s(600), s(0));
        assert_eq!(waited(&mut settle_timer, stays, &AWAKE), (20, Agreement::Stuck));
    }

    #[test]
    fn alternating_between_states_is_no_progress() {
        let flaps = (0..).map(|second| missing(3 + second % 2));
        let mut settle_timer = SettleTimer::new(s(20), s(600), s(0));
        assert_eq!(waited(&mut settle_timer, flaps, &AWAKE), (20, Agreement::Stuck));
    }

    #[test]
    fn a_node_that_answers_again_is_progress() {
        let looks = (0..).map(|second| match second {
            0..15 => Observation { silent: 1, missing: 2, ..Observation::default() },
            _ => Observation { silent: 0, missing: 9, ..Observation::default() },
        });
        let mut settle_timer = SettleTimer::new(s(20), s(600), s(0));
        assert_eq!(waited(&mut settle_timer, looks, &AWAKE), (35, Agreement::Stuck));
    }

    #[test]
    fn a_sleeping_thread_is_waited_for() {
        let looks = || (0..).map(|second| missing(if second < 33 { 1 } else { 0 }));
        let asleep = Sleeping(Some(s(30)));
        let mut settle_timer = SettleTimer::new(s(20), s(600), s(0));
        assert_eq!(waited(&mut settle_timer, looks(), &asleep), (33, Agreement::Agreed));
        let mut settle_timer = SettleTimer::new(s(20), s(600), s(0));
        assert_eq!(waited(&mut settle_timer, std::iter::repeat(missing(1)), &asleep), (35, Agreement::Stuck));
        // If the wait ends before the thread wakes, the nodes are not stuck.
        let mut settle_timer = SettleTimer::new(s(20), s(25), s(0));
        assert_eq!(waited(&mut settle_timer, looks(), &asleep), (25, Agreement::Moving));
    }

    #[test]
    fn no_timer_is_waited_for_while_all_nodes_lack_what_one_had_shown() {
        let ended = |lost: std::ops::Range<u64>| {
            let looks =
                (0..).map(|second| Observation { awaits_no_retry: lost.contains(&second), ..missing(1) });
            waited(&mut SettleTimer::new(s(20), s(600), s(0)), looks, &Sleeping(Some(s(300)))).0
        };
        assert_eq!([ended(0..0), ended(10..999), ended(100..999), ended(5..10)], [305, 20, 100, 323]);
    }

    /// A harness starved for `.0` of every ten seconds; `.1` is the current time.
    struct Overloaded(u64, std::cell::Cell<u64>);

    impl Processes for Overloaded {
        fn cpu_waits(&self) -> CpuWaits {
            self.harness_waits()
        }
        fn harness_waits(&self) -> CpuWaits {
            CpuWaits::of_thread(1, Duration::from_millis(100 * self.0 * self.1.get()))
        }
        fn wake_within(&self) -> Option<Duration> {
            None
        }
        fn bypass_count(&self) -> u64 {
            0
        }
    }

    #[test]
    fn nodes_are_not_stuck_while_their_links_have_no_cpu() {
        let waited = |tenths| {
            let nodes = Overloaded(tenths, 0.into());
            let looks = (0..).inspect(|second| nodes.1.set(*second)).map(|_| missing(1));
            waited(&mut SettleTimer::new(s(10), s(600), s(0)), looks, &nodes)
        };
        assert_eq!(
            [5, 9, 10].map(waited),
            [(20, Agreement::Stuck), (100, Agreement::Stuck), (600, Agreement::Moving)]
        );
    }

    /// Shows one timer until it has fired, and then a longer one.
    struct EventLoop(std::cell::Cell<u64>);

    impl Processes for EventLoop {
        fn cpu_waits(&self) -> CpuWaits {
            CpuWaits::default()
        }
        fn wake_within(&self) -> Option<Duration> {
            Some(s(self.0.replace(30)))
        }
        fn bypass_count(&self) -> u64 {
            0
        }
    }

    #[test]
    fn a_timer_behind_another_one_is_waited_for() {
        let looks = (0..).map(|second| missing(if second < 52 { 1 } else { 0 }));
        let mut settle_timer = SettleTimer::new(s(20), s(600), s(0));
        assert_eq!(waited(&mut settle_timer, looks, &EventLoop(1.into())), (52, Agreement::Agreed));
        let mut settle_timer = SettleTimer::new(s(20), s(600), s(0));
        let stays = std::iter::repeat(missing(1));
        assert_eq!(waited(&mut settle_timer, stays, &EventLoop(1.into())), (53, Agreement::Stuck));
    }

    #[test]
    fn nodes_that_bypass_their_links_are_not_called_stuck() {
        let mut settle_timer = SettleTimer::new(s(20), s(600), s(0));
        let stays = std::iter::repeat(missing(1));
        assert_eq!(waited(&mut settle_timer, stays, &Bypassing(0.into())), (20, Agreement::Unseen));
    }

    /// Nodes on hosts that talk until the second `.0`; `.1` is the current time.
    struct Talking(u64, std::cell::Cell<u64>);

    impl Processes for Talking {
        fn cpu_waits(&self) -> CpuWaits {
            CpuWaits::default()
        }
        fn wake_within(&self) -> Option<Duration> {
            None
        }
        fn bypass_count(&self) -> u64 {
            0
        }
        fn unread_talk(&self) -> u64 {
            self.0.min(self.1.get())
        }
    }

    #[test]
    fn nodes_without_links_are_stuck_only_once_they_have_fallen_silent() {
        let waited = |until| {
            let nodes = Talking(until, 0.into());
            let looks = (0..).inspect(|second| nodes.1.set(*second)).map(|_| missing(1));
            waited(&mut SettleTimer::new(s(20), s(600), s(0)), looks, &nodes).1
        };
        assert_eq!([1, 12].map(waited), [Agreement::Stuck, Agreement::Unseen]);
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
            sleep in prop::option::of(0_u64..40),
            not_before in 0_u64..40,
        ) {
            let at_most = within + more;
            let nodes = Sleeping(sleep.map(s));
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
                    Some(Agreement::Stuck) => prop_assert!(now - changed >= within.max(sleep.unwrap_or(0)) && now >= not_before),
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
