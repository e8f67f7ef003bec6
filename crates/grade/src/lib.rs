//! Grades a class: each submission according to a rubric, with evidence for each lost point.
//!
//! A *unit* is one repeat of one item of the rubric for one submission: one run of the harness, as a separate
//! process. Its result is a [`UnitRecord`], one line of the journal. Everything else (scores, feedback,
//! tables for the class) is computed only from the rubric and these records. A class that was interrupted and
//! resumed, or distributed over machines and merged, therefore yields identical files.

pub mod assignment;
pub mod blame;
pub mod build;
mod child;
pub mod class;
pub mod compose;
pub mod decisions;
pub mod discover;
mod fingerprint;
mod grading;
mod intake;
pub mod journal;
mod layout;
pub mod merge;
pub mod mutants;
pub mod outputs;
mod own_lines;
pub mod parse;
pub mod plan;
mod platform;
pub mod prepare;
pub mod record;
pub mod reference;
pub mod roster;
pub mod rubric;
pub mod run_unit;
pub mod schedule;
pub mod score;
mod scripts;
pub mod submission;
mod supersede;
pub mod tree;
pub mod unpack;

pub use record::{Blame, CheckMark, ClassPart, HostLoad, JournalLine, Mark, Prepared, UnitId, UnitRecord};
pub use rubric::{CheckPoints, Credit, Rubric, RubricItem, SubmissionRules};
pub use runner::{host, own_network};

/// Settings for property tests that try the same cases in every run.
#[cfg(test)]
fn seeded(cases: u32) -> proptest::test_runner::Config {
    use proptest::test_runner::{Config, RngSeed};
    Config { cases, rng_seed: RngSeed::Fixed(2026), failure_persistence: None, ..Config::default() }
}
