//! A system under test as a [`workload`] describes it: its processes, their isolation, and faults.
//!
//! Records a [history](histories::history), and judges nothing. Clients and links are in [`dataplane`].

// `println!` panics if the reader has closed the pipe.
#![cfg_attr(not(test), deny(clippy::print_stdout))]

pub mod cluster;
pub mod fault;
pub mod sandbox;
pub mod workload;
