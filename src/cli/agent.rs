//! `harness agent`: this program on a host, where it runs a node for a harness elsewhere. Internal.

use cluster::remote::agent;

/// Serves the harness on stdin and stdout.
pub(super) fn main(is_home: bool) -> u8 {
    let Err(error) = agent::serve(is_home) else {
        // At once: its other threads may be blocked on a connection that is cut.
        std::process::exit(0)
    };
    eprintln!("harness agent: {error}");
    let is_usage = error.kind() == std::io::ErrorKind::InvalidInput;
    if is_usage { super::EXIT_USAGE } else { super::EXIT_BROKEN }
}
