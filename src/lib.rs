//! `harness`: a Jepsen-style fault-injection test harness.
//!
//! Data flows one way, and imports have no cycles (`tests/tidy/` checks this):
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

/// Replaces the standard macro in this crate, because errors and warnings quote nodes, histories and file names. It
/// [cleans](report::style::clean) the line, so that none of them can control the terminal or a CI system.
macro_rules! eprintln {
    ($($part:tt)*) => {{
        let line = reports::style::clean(&format!($($part)*)) + "\n";
        // The standard macro panics if its file is on a full disk.
        let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
    }};
}

/// The same for text that is laid out already. The standard macro panics if the reader has closed the pipe.
macro_rules! eprint {
    ($($part:tt)*) => {{
        let _ = std::io::Write::write_all(&mut std::io::stderr(), secrets::mask_known(&format!($($part)*)).as_bytes());
    }};
}

pub mod attach;
pub mod checkers;
pub mod cli;
pub mod grade;
pub mod lab;
pub mod output;
pub mod run;
pub mod runner;
pub mod search;
pub mod serve;
pub mod web;

// These paths are released. The modules of this package use the names of the crates.
pub use checks as check;
pub use clients::{client, load, traffic};
pub use cluster::{self, sandbox};
pub use config as document;
pub use histories::{history, seed};
pub use images;
pub use loads;
pub use network::{self, machine};
pub use nodes as node;
pub use reports as report;
pub use workload::{self, fault};
