//! Closes the descriptors that a forked process has inherited.
//!
//! close_range(2) came with Linux 5.9, its flag for exec with 5.11, and some containers forbid it. Where it fails, the
//! descriptors are handled one by one.

use std::ops::RangeInclusive;
use std::os::fd::RawFd;

use nix::sys::resource::{Resource, getrlimit};

/// The folder that lists the open descriptors of a process.
const LIST: &str = "/proc/self/fd";
/// The most descriptors that are tried without that list: a limit may be as high as a billion.
const MAX_TRIED: RawFd = 1 << 20;

#[derive(Clone, Copy)]
enum When {
    Now,
    AtExec,
}

/// Closes the pipes of others, so that they end with these and not with this helper process.
pub fn close_all_but(kept: RawFd) {
    close(0..=kept - 1, When::Now);
    close(kept + 1..=RawFd::MAX, When::Now);
}

pub(super) fn close_all() {
    close(0..=RawFd::MAX, When::Now);
}

/// Leaves the next program only standard input, output and error.
pub(super) fn close_others_at_exec() {
    close(3..=RawFd::MAX, When::AtExec);
}

/// Takes over the descriptor that a system call has returned, or gives the call's error.
///
/// # Safety
/// `returned` must come straight from a call that creates a descriptor.
pub(crate) unsafe fn opened(returned: libc::c_long) -> std::io::Result<std::os::fd::OwnedFd> {
    let descriptor = nix::errno::Errno::result(returned)? as RawFd;
    // SAFETY: the kernel has just created this descriptor for this process.
    Ok(unsafe { std::os::fd::FromRawFd::from_raw_fd(descriptor) })
}

fn close(range: RangeInclusive<RawFd>, when: When) {
    let flags = if matches!(when, When::AtExec) { libc::CLOSE_RANGE_CLOEXEC } else { 0 };
    // SAFETY: the closed descriptors are not used again in this process.
    if range.is_empty()
        || unsafe { libc::syscall(libc::SYS_close_range, *range.start(), *range.end(), flags) } == 0
    {
        return;
    }
    close_each(range, when);
}

/// It allocates, which the C libraries allow after a fork.
fn close_each(range: RangeInclusive<RawFd>, when: When) {
    let open: Vec<RawFd> = match std::fs::read_dir(LIST) {
        Ok(entries) => {
            entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
        }
        Err(_) => {
            let limit =
                getrlimit(Resource::RLIMIT_NOFILE).ok().and_then(|(_, hard)| RawFd::try_from(hard).ok());
            (0..limit.unwrap_or(MAX_TRIED).min(MAX_TRIED)).collect()
        }
    };
    for descriptor in open.into_iter().filter(|descriptor| range.contains(descriptor)) {
        // SAFETY: the closed descriptors are not used again in this process; for those that are not open, the calls fail.
        unsafe {
            match when {
                When::Now => libc::close(descriptor),
                When::AtExec => libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC),
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::CommandExt as _;
    use std::process::Command;

    use super::*;

    #[test]
    fn without_close_range_exactly_the_range_is_closed() {
        for when in [When::Now, When::AtExec] {
            let mut shell = Command::new("sh");
            shell.args(["-c", "for n in 200 201 202 203; do [ -e /proc/$$/fd/$n ] && echo $n; done"]);
            // SAFETY: only descriptors that are opened here are closed.
            unsafe {
                shell.pre_exec(move || {
                    for descriptor in 200..=203 {
                        libc::dup2(libc::STDERR_FILENO, descriptor);
                    }
                    close_each(201..=202, when);
                    Ok(())
                })
            };
            assert_eq!(String::from_utf8(shell.output().unwrap().stdout).unwrap(), "200\n203\n");
        }
    }
}
