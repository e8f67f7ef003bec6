//! Presents the results of runs to people and programs.
//!
//! [`results`] defines `results.json` as typed data. It is built once from a history and the checks' results
//! ([`build`]), with the verdict computed in a single place ([`verdict`]). Reports for people are built from it as a
//! [`document`], which is rendered for the terminal, as Markdown or as HTML: [`sections`] has the parts of one run, [`repeat`]
//! several runs, [`matrix`] those of a matrix, [`overview`] several workloads, and [`selftest`] the bundled bugs. Each shows a
//! violation as a [`finding`]. [`progress`] shows a run while it is in progress.

// `println!` panics if the reader has closed the pipe.
#![cfg_attr(not(test), deny(clippy::print_stdout))]

pub mod assertions;
pub mod build;
pub mod ci_log;
pub mod document;
pub mod finding;
pub mod finding_text;
pub mod github;
mod isolation;
pub mod junit;
pub mod markdown;
pub mod matrix;
pub mod overview;
pub mod page;
pub mod plain;
pub mod progress;
pub mod repeat;
pub mod results;
pub mod sections;
pub mod selftest;
pub mod shorten;
pub mod shrunk;
pub mod style;
pub mod table;
pub mod trace;
pub mod verdict;

mod evidence;
mod figures;
mod in_order;
mod load;
mod machines;
mod older;
mod power;
pub mod problems;
mod proof;
mod run_facts;
mod run_period;
mod settled;
mod violation_row;
pub mod violations;

#[cfg(test)]
mod tests;

pub use matrix::MatrixSummary;
pub use progress::{Counters, Progress, ProgressMode, RunEvent, Unsettled};
pub use repeat::RepeatSummary;
pub use results::Results;
pub use run_facts::RunFacts;
pub use selftest::SelftestRow;
pub use style::Style;
