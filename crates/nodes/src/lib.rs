//! The bundled systems under test. They share no code with the harness, which must not depend on their internals:
//! testing them must not be easier than testing any other program.
//!
//! # Adding a bundled node
//!
//! 1. Give it a folder here, and a subcommand in `src/cli/node.rs`. Like any submission, it has only its
//!    command line, sockets, files and SIGTERM.
//! 2. Make each bug one deviation, switched in one place, and name a workload that finds it in
//!    `src/cli/selftest/cases.rs`. `.ci/slow --ignore-default-filter selftest::` runs it.
//! 3. Put its workloads into `workloads/`.
//!
//! The correct node must pass every workload with every seed. If it does not, find out whether the node is
//! wrong or a check is unsound before you change either.

/// Prints a line on stderr. Unlike `eprintln!` it does not panic if stderr is closed, so the node continues.
macro_rules! say {
    ($($part:tt)*) => {{
        use std::io::Write as _;
        let mut line = format!($($part)*);
        line.push('\n');
        // A single write, so that lines of several threads are not mixed. Errors cannot be reported.
        let _ = std::io::stderr().write_all(line.as_bytes());
    }};
}

pub mod answer;
pub mod broadcast;
pub mod http;
pub mod kept;
pub mod log;
pub mod lww;
pub mod maelstrom;
pub mod pool;
pub mod pubsub;
pub mod quorum;
pub mod random;
mod rare;
pub mod serve;
pub mod task;
