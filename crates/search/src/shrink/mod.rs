//! Reruns a failed run with less, for as long as the same kind of violation returns.
//!
//! `decide` chooses among the plans that `candidates` proposes, and `failure` makes workloads of them.

mod candidates;
mod decide;
mod failure;
mod plan;
mod running;
mod tally;
#[cfg(test)]
mod tests;

pub use failure::Failure;
pub use running::{Shrunk, shrink};
