//! When the agreement of replicas counts. Reads that are repeated until they agree would let any node pass that is right by
//! turns, so they have to agree in several rounds in a row.

use std::time::Duration;

/// A replica that is wrong in two reads of five, at random, gets through so many rounds in fewer than 1 run of 200.
const ROUNDS: u32 = 12;
/// If rounds are slow, so many are enough once they have taken [`LONG`].
const SLOW_ROUNDS: u32 = 4;
const LONG: Duration = Duration::from_secs(2);
/// So many relapses may be accidents: a write of unknown outcome has arrived late, or a leader has changed.
const ACCIDENTS: u32 = 2;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Streak {
    /// The rounds in a row in which the replicas have agreed.
    pub rounds: u32,
    /// The end of the first of them.
    pub since: Duration,
    /// How often a round has disagreed after one that had agreed.
    pub relapses: u32,
    /// The digest of what all replicas showed in the last round.
    shown: Option<u64>,
}

/// What one round of reads has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Round {
    /// The replicas have agreed in enough rounds.
    Confirmed,
    /// They agree, but not yet for long enough.
    Unconfirmed,
    /// They are alike, but all showed something else a round ago. That is no agreement: replicas that are stale by turns may be
    /// so in step, and a single one always is.
    Changed { is_accident: bool },
    /// They are not alike. After an accident the nodes get all their time again.
    Differed { is_accident: bool },
}

impl Streak {
    /// Counts the round that ended at `now`. `shown` is the digest of what all replicas show, if they are alike.
    pub fn count(&mut self, shown: Option<u64>, now: Duration) -> Round {
        match (std::mem::replace(&mut self.shown, shown), shown) {
            (_, None) => Round::Differed { is_accident: self.end() },
            (Some(before), Some(shown)) if before != shown => Round::Changed { is_accident: self.end() },
            _ if self.extend(now) => Round::Confirmed,
            _ => Round::Unconfirmed,
        }
    }

    /// Counts a round that has agreed at `now`, and tells whether there were enough. Each relapse doubles what is asked, as it
    /// has given luck another try.
    fn extend(&mut self, now: Duration) -> bool {
        if self.rounds == 0 {
            self.since = now;
        }
        self.rounds += 1;
        let factor = 1 << self.relapses.min(ACCIDENTS + 1);
        self.rounds >= ROUNDS * factor
            || self.rounds >= SLOW_ROUNDS * factor && now - self.since >= LONG * factor
    }

    /// Counts a round that has not agreed, and tells whether it may be an accident.
    fn end(&mut self) -> bool {
        let is_relapse = std::mem::take(&mut self.rounds) > 0;
        self.relapses += u32::from(is_relapse);
        is_relapse && self.relapses <= ACCIDENTS
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use histories::seed::Rng;

    /// The first of 1000 rounds, each of `ms`, after which the agreement counts.
    fn confirmed(ms: u64, mut shown: impl FnMut(u64) -> Option<u64>) -> Option<u64> {
        let mut streak = Streak::default();
        (1..=1000)
            .find(|round| streak.count(shown(*round), Duration::from_millis(round * ms)) == Round::Confirmed)
    }

    /// The same for replicas that have one state whenever they agree.
    fn accepted(ms: u64, mut agrees: impl FnMut(u64) -> bool) -> Option<u64> {
        confirmed(ms, |round| agrees(round).then_some(0))
    }

    #[test]
    fn two_late_writes_are_accidents_and_a_third_is_not() {
        let mut streak = Streak::default();
        let rounds = [1, 2, 2, 3, 3, 4].map(|shown| streak.count(Some(shown), Duration::ZERO));
        let expected =
            [true, true, false].map(|is_accident| [Round::Unconfirmed, Round::Changed { is_accident }]);
        assert_eq!(rounds, expected.as_flattened());
    }

    #[test]
    fn agreement_that_lasts_counts_also_after_a_relapse() {
        assert_eq!([accepted(20, |_| true), accepted(3000, |_| true)], [Some(12), Some(4)]);
        assert_eq!([accepted(20, |round| round > 5), accepted(20, |round| round != 5)], [Some(17), Some(29)]);
    }

    #[test]
    fn replicas_that_change_in_step_agree_only_once_they_have_stopped() {
        let in_step = |state: fn(u64) -> u64| confirmed(20, |round| Some(state(round)));
        assert_eq!([in_step(|_| 7), in_step(|round| round.min(5))], [Some(12), Some(29)]);
        assert_eq!([in_step(|round| round % 2), in_step(|round| round / 5 % 2)], [None, None]);
    }

    #[test]
    fn agreement_by_turns_does_not_count() {
        assert!((2..=12).all(|period| accepted(20, |round| round % period > 0).is_none()));
        let mut rng = Rng::new(1, "turns");
        let lucky = (0..2000).filter(|_| accepted(20, |_| rng.below(5) >= 2).is_some()).count();
        assert!(lucky <= 14, "{lucky} of 2000");
    }
}
