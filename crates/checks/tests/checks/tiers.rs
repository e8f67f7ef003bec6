//! Tests of random histories run twice: with few cases in `cargo test`, and with all of them in the slow tier.

use proptest::test_runner::{Config, RngSeed, contextualize_config};

/// How many cases a test tries.
#[derive(Clone, Copy, Debug)]
pub enum Size {
    Quick,
    Full,
}

impl Size {
    pub fn pick<T>(self, quick: T, full: T) -> T {
        match self {
            Size::Quick => quick,
            Size::Full => full,
        }
    }
}

/// Makes two tests of each function that takes a [`Size`]: `quick::NAME` and `full::NAME`.
macro_rules! in_both_tiers {
    ($($test:ident),+ $(,)?) => {
        mod quick {
            $(#[test]
            fn $test() {
                super::$test($crate::tiers::Size::Quick);
            })+
        }

        mod full {
            $(#[test]
            #[ignore = "slow tier: many cases"]
            fn $test() {
                super::$test($crate::tiers::Size::Full);
            })+
        }
    };
}
pub(crate) use in_both_tiers;

/// The same `cases` in every run, unless `PROPTEST_RNG_SEED` or `PROPTEST_CASES` asks for others.
pub fn seeded(cases: u32) -> Config {
    let rng_seed = RngSeed::Fixed(1);
    contextualize_config(Config { cases, rng_seed, failure_persistence: None, ..Config::default() })
}

/// The number of simulated runs: `runs` times `HARNESS_SOAK_FACTOR`. One number for all would not do, as their runs differ in cost.
pub fn soak(runs: u64) -> u64 {
    let factor = std::env::var("HARNESS_SOAK_FACTOR").ok().and_then(|text| text.parse().ok());
    runs * factor.unwrap_or(1).max(1)
}
