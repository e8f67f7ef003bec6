//! The clients of a run: how one speaks to a node ([`client`]), when each performs which operation ([`load`]), and where
//! their values then travel between the nodes ([`traffic`]).
//!
//! This crate is internal to the harness: its items may change in any version.

// `println!` panics if the reader has closed the pipe.
#![cfg_attr(not(test), deny(clippy::print_stdout))]

pub mod client;
pub mod load;
pub mod traffic;
