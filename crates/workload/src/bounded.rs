//! Evaluates a template in a forked process with limited memory and time.
//!
//! The fuel of the template engine does not bound a comparison of nested lists, and its compiler recurses for each operator.
//! Rust cannot recover from exhausted memory or stack, so only a process of its own bounds every such way.

use std::io::{self, Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::panic::{AssertUnwindSafe, catch_unwind};

use nix::errno::Errno;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{SigHandler, Signal, signal};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, fork};
use serde::Serialize;
use serde::de::DeserializeOwned;

use cluster::sandbox::descriptors::close_all_but;

/// The most memory that the work may add to that of the harness, in bytes.
const MAX_MEMORY: libc::rlim_t = 128 << 20;
/// The most CPU time, in seconds.
const MAX_CPU_S: libc::rlim_t = 2;
/// The most time on the clock, in seconds. Only a process that waits for a lock of another thread comes near it.
const MAX_WAIT_S: u32 = 60;

/// The result of `work`. Where no process can be forked, it runs in this one.
///
/// # Errors
/// A limit was exceeded: which one, as the rest of a sentence about the template.
pub(super) fn run<T: Serialize + DeserializeOwned>(work: impl FnOnce() -> T) -> Result<T, String> {
    let Ok((mut reader, mut writer)) = io::pipe() else { return Ok(work()) };
    // SAFETY: the child never returns. It only computes and allocates, which the C libraries allow after a fork.
    let child = match unsafe { fork() } {
        Ok(ForkResult::Parent { child }) => child,
        Ok(ForkResult::Child) => {
            // Standard error too, where Rust would describe the crash.
            close_all_but(writer.as_raw_fd());
            limit();
            if let Ok(Ok(result)) = catch_unwind(AssertUnwindSafe(|| serde_json::to_vec(&work()))) {
                let _ = writer.write_all(&result);
            }
            // SAFETY: _exit(2) is always allowed.
            unsafe { libc::_exit(0) }
        }
        Err(_) => return Ok(work()),
    };
    drop(writer);
    let mut result = Vec::new();
    let _ = reader.read_to_end(&mut result);
    let ended = loop {
        match waitpid(child, None) {
            Err(Errno::EINTR) => {}
            ended => break ended,
        }
    };
    serde_json::from_slice(&result).map_err(|_| match ended {
        Ok(WaitStatus::Signaled(_, Signal::SIGSEGV | Signal::SIGBUS, _)) => {
            "has too many operators or brackets in one expression".to_owned()
        }
        Ok(WaitStatus::Signaled(_, Signal::SIGKILL | Signal::SIGXCPU | Signal::SIGALRM, _)) => {
            format!("takes more than {MAX_CPU_S} s")
        }
        // A failed allocation aborts, and one of an impossible size panics.
        _ => format!("needs more than {} MiB of memory", MAX_MEMORY >> 20),
    })
}

/// Limits this process, and lets it end without a core dump.
fn limit() {
    let lower = |resource, most: libc::rlim_t| {
        let most = getrlimit(resource).map_or(most, |(soft, _)| soft.min(most));
        let _ = setrlimit(resource, most, most);
    };
    lower(Resource::RLIMIT_CORE, 0);
    lower(Resource::RLIMIT_CPU, MAX_CPU_S);
    // A program that collects core dumps ignores their limit.
    let _ = nix::sys::prctl::set_dumpable(false);
    if let Some(size) = address_space() {
        lower(Resource::RLIMIT_AS, size + MAX_MEMORY);
    }
    // Rust's handlers would turn an overflow of the stack into the same abort as exhausted memory.
    for which in [Signal::SIGSEGV, Signal::SIGBUS, Signal::SIGALRM] {
        // SAFETY: the default disposition runs no code.
        let _ = unsafe { signal(which, SigHandler::SigDfl) };
    }
    nix::unistd::alarm::set(MAX_WAIT_S);
}

/// The size of this process's address space, in bytes.
fn address_space() -> Option<libc::rlim_t> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let size = status.lines().find_map(|line| line.strip_prefix("VmSize:"))?;
    Some(size.split_whitespace().next()?.parse::<libc::rlim_t>().ok()? << 10)
}
