//! What each operation and each byte of a run passes through: clients, the load, the links between nodes, their logs.
//!
//! A crate of its own so that it can be optimised without `testbed`, which configures and controls it.

// `println!` panics if the reader has closed the pipe.
#![cfg_attr(not(test), deny(clippy::print_stdout))]

pub mod client;
pub mod load;
pub mod log;
pub mod machine;
pub mod network;
pub mod traffic;
