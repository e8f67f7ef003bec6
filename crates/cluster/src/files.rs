//! The harness's limit of open files: each link and each client needs some.

use std::io;
use std::sync::OnceLock;

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The soft limit (RLIMIT_NOFILE) that this process was started with.
static GIVEN: OnceLock<u64> = OnceLock::new();

/// Raises the soft limit to the hard limit and returns it. Nodes still get the original limit: soft limits
/// are low for the benefit of programs that use select(2).
pub fn raise() -> io::Result<u64> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    GIVEN.get_or_init(|| soft);
    if soft < hard {
        setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?;
    }
    Ok(hard)
}

/// Restores the original soft limit. Called between fork and exec.
pub(super) fn restore() -> io::Result<()> {
    let Some(given) = GIVEN.get() else { return Ok(()) };
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    Ok(setrlimit(Resource::RLIMIT_NOFILE, *given, hard)?)
}
