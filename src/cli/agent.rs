//! `harness agent`: this program on a host, where it runs a node for a harness elsewhere. Internal.

use std::process::ExitCode;

use cluster::remote::agent;

/// Serves the harness on stdin and stdout.
pub(super) fn main(is_home: bool) -> ExitCode {
    let Err(error) = agent::serve(is_home) else {
        // At once: its other threads may be blocked on a connection that is cut.
        std::process::exit(0)
    };
    eprintln!("harness agent: {error}");
    let is_usage = error.kind() == std::io::ErrorKind::InvalidInput;
    ExitCode::from(if is_usage { super::EXIT_USAGE } else { super::EXIT_BROKEN })
}
