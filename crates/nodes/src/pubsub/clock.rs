//! The clocks of a node: awake time for timeouts, the machine's clock, and a clock synchronized with the other nodes.
//!
//! Offsets are estimated as in SNTP (RFC 4330, section 5): with a request sent at t1 and received at t2, and an
//! answer sent at t3 and received at t4, the other clock is ahead by ((t2 - t1) + (t3 - t4)) / 2. The error is at
//! most half the difference between the two delays. Of the last samples the one with the shortest round trip is used.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::entry::Now;

/// The number of samples per peer.
const SAMPLES: usize = 8;
/// How long a sample is valid.
const FRESH: Duration = Duration::from_secs(30);
/// The greatest step of awake time. A process that was paused or had no CPU has not received messages, and must not
/// conclude that the leader is down.
const LONGEST_STEP: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Instant,
    offset_us: i64,
    round_trip_us: i64,
}

#[derive(Debug)]
pub struct Clock {
    skew_ms: i64,
    inner: Mutex<Inner>,
}

#[derive(Debug)]
struct Inner {
    last: Instant,
    awake: Duration,
    /// The samples, by member.
    samples: Vec<VecDeque<Sample>>,
}

impl Clock {
    /// The clocks of a node in a cluster of `members`, with a skew of `skew_ms`.
    pub fn new(members: usize, skew_ms: i64) -> Self {
        let samples = vec![VecDeque::new(); members];
        let inner = Inner { last: Instant::now(), awake: Duration::ZERO, samples };
        Clock { skew_ms, inner: Mutex::new(inner) }
    }

    /// The machine's clock plus the skew, in µs since 1970.
    pub fn wall_us(&self) -> i64 {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let now_us = i64::try_from(since.as_micros()).unwrap_or(i64::MAX);
        now_us.saturating_add(self.skew_ms.saturating_mul(1000))
    }

    /// The current readings.
    pub fn now(&self) -> Now {
        let wall_us = self.wall_us();
        let mut inner = self.inner.lock();
        let instant = Instant::now();
        let step = instant.duration_since(inner.last).min(LONGEST_STEP);
        inner.awake += step;
        inner.last = instant;
        let ms = |us: i64| u64::try_from(us / 1000).unwrap_or(0);
        let corrected_us = wall_us.saturating_add(offset_us(&inner.samples, instant));
        Now { awake_ms: inner.awake.as_millis() as u64, wall_ms: ms(wall_us), corrected_ms: ms(corrected_us) }
    }

    /// The difference between the synchronized and the machine's clock, in µs.
    pub fn offset_us(&self) -> i64 {
        offset_us(&self.inner.lock().samples, Instant::now())
    }

    /// Adds a sample of `member`: the times t1 to t4, in µs.
    pub fn sample(&self, member: usize, sent: i64, [received, answered]: [i64; 2], back: i64) {
        let ahead = received.saturating_sub(sent).saturating_add(answered.saturating_sub(back)) / 2;
        let round_trip_us = back.saturating_sub(sent).saturating_sub(answered.saturating_sub(received));
        let mut inner = self.inner.lock();
        if let Some(samples) = inner.samples.get_mut(member) {
            samples.truncate(SAMPLES - 1);
            samples.push_front(Sample { at: Instant::now(), offset_us: ahead, round_trip_us });
        }
    }
}

/// The median offset of all known clocks, including this one. So all nodes choose the same clock, and a single wrong
/// one has no effect. Of two in the middle, the one nearer to this clock is used.
fn offset_us(samples: &[VecDeque<Sample>], now: Instant) -> i64 {
    let best = |samples: &VecDeque<Sample>| {
        let fresh = samples.iter().filter(|sample| now.duration_since(sample.at) < FRESH);
        fresh.min_by_key(|sample| sample.round_trip_us).map(|sample| sample.offset_us)
    };
    let mut offsets: Vec<i64> = samples.iter().filter_map(best).collect();
    offsets.push(0);
    offsets.sort_unstable();
    let (lower, upper) = (offsets[(offsets.len() - 1) / 2], offsets[offsets.len() / 2]);
    if lower.unsigned_abs() <= upper.unsigned_abs() { lower } else { upper }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortest_exchange_tells_the_offset_and_the_median_counts() {
        let clock = Clock::new(3, 0);
        assert_eq!(clock.offset_us(), 0);
        // The other clock is 1 s ahead. First the request takes 40 ms and the answer none, then both take 1 ms.
        clock.sample(1, 0, [1_040_000, 1_040_000], 40_000);
        assert_eq!(clock.offset_us(), 0, "of two clocks, its own");
        clock.sample(2, 0, [90_000_000, 90_000_000], 0);
        assert_eq!(clock.offset_us(), 1_020_000, "of three, the middle one");
        clock.sample(1, 100_000, [1_101_000, 1_102_000], 103_000);
        assert_eq!(clock.offset_us(), 1_000_000);
        clock.sample(2, 0, [-90_000_000, -90_000_000], -2);
        assert_eq!(clock.offset_us(), 0);
        for _ in 0..SAMPLES {
            clock.sample(1, 0, [2_005_000, 2_005_000], 10_000);
        }
        assert_eq!(clock.offset_us(), 0);
        clock.sample(2, 0, [90_000_000, 90_000_000], -4);
        assert_eq!(clock.offset_us(), 2_000_000, "old samples go");
    }

    #[test]
    fn a_skewed_clock_is_wrong_by_as_much() {
        let (right, wrong) = (Clock::new(1, 0).now(), Clock::new(1, -5_000).now());
        let behind = right.wall_ms - wrong.wall_ms;
        assert!((3_000..=5_000).contains(&behind), "{behind}");
    }
}
