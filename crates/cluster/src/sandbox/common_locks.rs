//! Prevents nodes from communicating through locks on files that no namespace separates.
//!
//! File locks (flock(2), fcntl(2)) are visible to every process that opens the file, so they are a covert channel. All
//! anonymous files of a machine (eventfd(2), epoll(7) …) share their locks, as do those of a namespace
//! (`/proc/self/ns/user`) and of a device. So the harness first takes a shared lock on each whole file. Exclusive locks then
//! fail, and queries for shared ones return the harness's, as the kernel reports the oldest. Several harnesses can do this
//! concurrently.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;

use super::descriptors::opened;
use super::files::DEVICES;

const NAMESPACES: [&str; 3] = ["user", "cgroup", "time"];

/// Locks them until the files are closed. What cannot be locked is left out.
pub(super) fn take() -> Vec<File> {
    let namespaces = NAMESPACES.map(|name| format!("/proc/thread-self/ns/{name}"));
    let named = DEVICES.iter().copied().chain(namespaces.iter().map(String::as_str));
    let files = named.filter_map(|path| File::open(path).ok()).chain(anonymous().ok());
    files.filter(lock).collect()
}

fn anonymous() -> io::Result<File> {
    // SAFETY: eventfd(2) takes two integers.
    unsafe { opened(libc::eventfd(0, libc::EFD_CLOEXEC).into()) }.map(File::from)
}

/// Locks a whole file with both fcntl(2) and flock(2), which are independent.
fn lock(file: &File) -> bool {
    // SAFETY: an all-zero `flock` is valid: everything from the start.
    let mut all: libc::flock = unsafe { std::mem::zeroed() };
    all.l_type = libc::F_RDLCK as libc::c_short;
    // Unlike F_SETLK, it belongs to this descriptor and not to the process.
    // SAFETY: `all` outlives the call.
    let ranges = unsafe { libc::fcntl(file.as_raw_fd(), libc::F_OFD_SETLK, &raw const all) } == 0;
    flock(file, libc::LOCK_SH) && ranges
}

fn flock(file: &File, how: libc::c_int) -> bool {
    // SAFETY: flock(2) takes two integers.
    unsafe { libc::flock(file.as_raw_fd(), how | libc::LOCK_NB) == 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locks_of_others_cannot_be_seen() {
        let _held = take();
        let [one, other] = [anonymous().unwrap(), anonymous().unwrap()];
        assert!(flock(&one, libc::LOCK_SH) && !flock(&other, libc::LOCK_EX));
        let ask = |file: &File, command, kind: libc::c_int, start, length| {
            // SAFETY: an all-zero `flock` is valid.
            let mut range: libc::flock = unsafe { std::mem::zeroed() };
            (range.l_type, range.l_start, range.l_len) = (kind as libc::c_short, start, length);
            // SAFETY: `range` outlives the call.
            let done = unsafe { libc::fcntl(file.as_raw_fd(), command, &raw mut range) };
            (done, range.l_start, range.l_len)
        };
        assert_eq!(ask(&one, libc::F_OFD_SETLK, libc::F_RDLCK, 40, 2).0, 0);
        assert_eq!(ask(&other, libc::F_OFD_GETLK, libc::F_WRLCK, 41, 1), (0, 0, 0));
        assert_eq!(ask(&other, libc::F_OFD_SETLK, libc::F_WRLCK, 90, 1).0, -1);
    }
}
