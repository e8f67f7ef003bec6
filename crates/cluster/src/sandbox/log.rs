//! Reports errors between fork and exec.

use std::fs;
use std::io::{self, Write as _};
use std::os::fd::FromRawFd as _;

/// Writes the error to the node's log, as the caller only receives an errno.
pub(super) fn log_error(what: &str, error: io::Error) -> io::Error {
    let line = format!("isolation: {what}: {error}\n");
    // SAFETY: the descriptor is only borrowed and never closed.
    let mut log = std::mem::ManuallyDrop::new(unsafe { fs::File::from_raw_fd(libc::STDERR_FILENO) });
    let _ = log.write_all(line.as_bytes());
    error
}
