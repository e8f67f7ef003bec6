//! Runs a program and all that it starts one thread at a time, in simulated time. The same seed gives the same execution.
//!
//! The simulator is the first process of new pid, mount and network namespaces, and traces all others. Sockets and files are real.
//! No thread sleeps in the kernel: it stays stopped before a system call until that can finish. Time passes with each call that
//! others can notice, and jumps to the next deadline when no thread is ready. `docs/guides/simulated-time.md` has the limits.
//! `.ci/slow calls_do_what` compares the simulated system calls with the kernel's.
//!
//! This crate is internal to the harness, and its items may change in any version.

mod arch;
mod job;
mod linux;

use std::io;

pub use job::{Ending, Job, OUTPUT, Report, SCHEDULE};

/// Reads a [`Job`] as a line of JSON from standard input, and prints a `Result<Report, String>`. All is killed when the input ends.
/// The process must have one thread.
pub fn serve() -> io::Result<()> {
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    linux::serve(&serde_json::from_str(&line)?)
}
