//! `harness warden`: the process that supervises the nodes and cleans up after the harness. Internal.

use cluster::warden;

/// Serves the harness on stdin.
pub(super) fn main() -> u8 {
    match warden::serve() {
        Ok(()) => 0,
        Err(error) => {
            let code = match error.kind() {
                std::io::ErrorKind::InvalidInput => super::EXIT_USAGE,
                _ => super::EXIT_BROKEN,
            };
            eprintln!("harness warden: {error}");
            code
        }
    }
}
