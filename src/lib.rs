//! The command line of `harness`, a Jepsen-style fault-injection test harness. `ARCHITECTURE.md` is a map of its crates.

// `println!` panics if the reader has closed the pipe.
#![cfg_attr(not(test), deny(clippy::print_stdout))]

#[macro_use(eprint, eprintln)]
extern crate reports;

pub mod cli;
pub mod serve;
