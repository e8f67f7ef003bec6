//! The time of the load. In a run it is real time; `harness lab` changes its speed and stops it.

use std::future::pending;
use std::time::{Duration, Instant};

use tokio::sync::watch;

/// The time since the start of the load, by which operations are scheduled.
#[derive(Clone, Debug)]
pub struct LoadClock(watch::Receiver<Pace>);

/// Sets the speed of a [`LoadClock`].
#[derive(Debug)]
pub struct LoadSpeed(watch::Sender<Pace>);

#[derive(Clone, Copy, Debug)]
struct Pace {
    /// Since when the speed is `factor`,
    since: Instant,
    /// and the time of the load then.
    elapsed: Duration,
    factor: f64,
}

impl Pace {
    fn elapsed(&self) -> Duration {
        self.elapsed + self.since.elapsed().mul_f64(self.factor)
    }

    /// When the load's time will be `at`; `None`: never at this speed.
    fn instant(&self, at: Duration) -> Option<Instant> {
        let left_s = at.saturating_sub(self.elapsed).as_secs_f64();
        let left = Duration::try_from_secs_f64(left_s / self.factor).ok()?;
        self.since.checked_add(left)
    }
}

impl From<Instant> for LoadClock {
    /// Real time since `start`.
    fn from(start: Instant) -> Self {
        Self::starting(start, 1.0).1
    }
}

impl LoadClock {
    /// A clock that starts at `start`. `factor`: its speed in relation to real time; 0: it does not run.
    pub fn starting(start: Instant, factor: f64) -> (LoadSpeed, Self) {
        let pace = Pace { since: start, elapsed: Duration::ZERO, factor };
        let (sender, receiver) = watch::channel(pace);
        (LoadSpeed(sender), Self(receiver))
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.0.borrow().elapsed()
    }

    /// When `at` will be reached; `None`: never at the current speed.
    pub(super) fn instant(&self, at: Duration) -> Option<Instant> {
        self.0.borrow().instant(at)
    }

    pub(super) async fn sleep_until(&mut self, at: Duration) {
        loop {
            let instant = self.0.borrow_and_update().instant(at);
            let reached = async {
                match instant {
                    Some(instant) => tokio::time::sleep_until(instant.into()).await,
                    None => pending().await,
                }
            };
            let changed = async {
                // An error means that the speed can no longer change.
                if self.0.changed().await.is_err() {
                    pending().await
                }
            };
            tokio::select! {
                biased;
                () = reached => return,
                () = changed => {}
            }
        }
    }
}

impl LoadSpeed {
    /// Changes the speed; 0 stops the clock.
    pub fn set(&self, factor: f64) {
        self.0.send_modify(|pace| {
            *pace = Pace { since: Instant::now(), elapsed: pace.elapsed(), factor };
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_depends_on_the_speed() {
        let s = Duration::from_secs;
        let pace = |factor| Pace { since: Instant::now(), elapsed: s(10), factor };
        let (double, stopped) = (pace(2.0), pace(0.0));
        assert_eq!(double.instant(s(30)).unwrap() - double.since, s(10));
        assert_eq!(double.instant(s(5)).unwrap(), double.since);
        assert_eq!((stopped.instant(s(30)), stopped.elapsed()), (None, s(10)));
    }

    #[tokio::test]
    async fn who_sleeps_notices_a_change_of_speed() {
        let (speed, mut clock) = LoadClock::starting(Instant::now(), 0.0);
        // time itself is tested
        let sleeper = tokio::spawn(async move { clock.sleep_until(Duration::from_secs(3600)).await });
        tokio::task::yield_now().await;
        speed.set(1e9);
        tokio::time::timeout(Duration::from_secs(60), sleeper).await.unwrap().unwrap();
    }
}
