//! How long messages take without any fault, and how much later than that the router delivered them.

use std::time::Duration;

use histories::seed::Rng;

/// The latency of messages between nodes, and to and from services. It is drawn for each, so they may overtake each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Latency {
    pub mean: Duration,
    pub distribution: Distribution,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Distribution {
    #[default]
    Constant,
    /// From 0 to twice the mean.
    Uniform,
    Exponential,
}

histories::named!(Distribution { Constant = "constant", Uniform = "uniform", Exponential = "exponential" });

impl Latency {
    pub(super) fn draw(&self, rng: &mut Rng) -> Duration {
        match self.distribution {
            Distribution::Constant => self.mean,
            Distribution::Uniform => self.mean.mul_f64(2.0 * rng.unit()),
            Distribution::Exponential => self.mean.mul_f64((1.0 - rng.unit()).ln().abs()),
        }
    }
}

/// The width of a bucket, µs.
const STEP_US: u64 = 100;
/// The last one has everything from a second on.
const BUCKETS: usize = 10_001;

/// A histogram of the time from when messages were due until they were delivered.
#[derive(Debug, Default)]
pub(super) struct Lateness(Vec<u64>);

impl Lateness {
    pub fn add(&mut self, late: Duration) {
        self.0.resize(BUCKETS, 0);
        self.0[(late.as_micros() / u128::from(STEP_US)).min(BUCKETS as u128 - 1) as usize] += 1;
    }

    /// The 99th percentile, rounded up, µs; 0 if no message had to wait.
    pub fn p99_us(&self) -> u64 {
        let (all, mut below) = (self.0.iter().sum::<u64>(), 0);
        let bucket = self.0.iter().position(|count| {
            below += count;
            100 * below >= 99 * all
        });
        bucket.map_or(0, |bucket| (bucket as u64 + 1) * STEP_US)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_distribution_has_the_mean_and_its_own_spread() {
        let spreads = [
            (Distribution::Constant, 100..101),
            (Distribution::Uniform, 195..200),
            (Distribution::Exponential, 600..2000),
        ];
        for (distribution, longest_ms) in spreads {
            let (latency, mut rng) =
                (Latency { mean: Duration::from_millis(100), distribution }, Rng::new(1, ""));
            let drawn: Vec<Duration> = (0..10_000).map(|_| latency.draw(&mut rng)).collect();
            assert!((97..=103).contains(&(drawn.iter().sum::<Duration>() / 10_000).as_millis()));
            assert!(longest_ms.contains(&drawn.iter().max().unwrap().as_millis()));
        }
    }

    #[test]
    fn one_late_message_in_a_hundred_does_not_count() {
        let mut lateness = Lateness::default();
        assert_eq!(lateness.p99_us(), 0);
        (0..99).for_each(|_| lateness.add(Duration::from_micros(250)));
        lateness.add(Duration::from_secs(9));
        assert_eq!(lateness.p99_us(), 300);
        lateness.add(Duration::from_secs(9));
        assert!(lateness.p99_us() > 1_000_000);
    }
}
