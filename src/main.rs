//! The `harness` binary: parse, dispatch, exit code.

use std::process::ExitCode;

fn main() -> ExitCode {
    harness::cli::start(std::env::args_os().collect())
}
