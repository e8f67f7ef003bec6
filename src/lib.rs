//! `harness`: a Jepsen-style fault-injection test harness.
//!
//! Data flows one way, and imports have no cycles (`tests/tidy.rs` checks this):
//!
//! ```text
//! workload ─► cluster ─► network ─► load ─┐
//!                             faults ─────┴─► history ─► check ─► report
//! ```
//!
//! Here the parts are brought together. Nothing imports [`cli`]; [`check`] and [`report`] see only the [`history`]; [`node`]
//! (the bundled systems under test) shares nothing with the rest: the harness must not know its subject from inside.

// `println!` panics if the reader has closed the pipe.
#![cfg_attr(not(test), deny(clippy::print_stdout))]

pub mod attach;
pub mod cli;
pub mod grade;
pub mod lab;
pub mod run;

pub use checks as check;
pub use dataplane::{client, load, machine, network, traffic};
pub use document;
pub use histories::{history, seed};
pub use nodes as node;
pub use reports as report;
pub use testbed::{cluster, fault, sandbox, workload};
