//! Tells a thread that polls from one that works. Both make many calls without a wait, but only the first repeats itself.
//!
//! One that polls is made to sleep now and then, or simulated time would pass far more slowly than real time. One that works must
//! not be, or its node would be blamed for a pause that the simulator has made.

#![allow(non_upper_case_globals)]

use std::io::Seek as _;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;

use tracer::ptrace::{Call, Tid};

use super::clock::MILLI;
use super::objects::{Descriptor, Kind, Subject};
use super::polls::ready;
use super::state::{Simulation, Turn};

/// A thread may be polling after so many steps without a wait, or so many other calls without a step.
const MOST_STEPS: u64 = 2000;
const MOST_FREE_CALLS: u64 = 50_000;
/// After a call that does something new, so many are not looked at.
const TRUSTED: u64 = 1000;
/// It sleeps for a millisecond after so many that do not.
const REST_EVERY: u64 = 32;

impl Simulation<'_> {
    /// Counts a stop of a thread, and returns for how long it has to sleep. `call`: `None` if it has stopped at an instruction.
    pub fn rest(&mut self, tid: Tid, call: Option<&Call>, is_step: bool) -> Turn<u64> {
        let streak = &mut self.thread(tid)?.streak;
        (streak.steps, streak.free) =
            if is_step { (streak.steps + 1, 0) } else { (streak.steps, streak.free + 1) };
        let excess = match is_step {
            true => streak.steps.saturating_sub(MOST_STEPS),
            false => streak.free.saturating_sub(MOST_FREE_CALLS),
        };
        if excess == 0 {
            return Ok(0);
        }
        let subject = call.and_then(|call| self.subject(call));
        let streak = &mut self.thread(tid)?.streak;
        if subject.is_some_and(|it| it == Subject::NewData || streak.subjects.insert(it)) {
            *(if is_step { &mut streak.steps } else { &mut streak.free }) -= excess + TRUSTED;
            return Ok(0);
        }
        Ok(if excess.is_multiple_of(REST_EVERY) { MILLI } else { 0 })
    }

    /// `None`: the call only asks whether there is something to do, or there is nothing.
    fn subject(&self, &Call { tid, number, arguments: [first, second, ..], .. }: &Call) -> Option<Subject> {
        use libc::*;
        use tracer::old_calls::{
            SYS_access, SYS_link, SYS_lstat, SYS_mkdir, SYS_open, SYS_rename, SYS_rmdir, SYS_stat, SYS_unlink,
        };
        match number {
            SYS_write | SYS_writev | SYS_pwrite64 | SYS_pwritev | SYS_pwritev2 | SYS_sendto | SYS_sendmsg
            | SYS_sendmmsg | SYS_sendfile => {
                ready([&(self.borrow(tid, first)?, POLLOUT)])[0].then_some(Subject::NewData)
            }
            SYS_read | SYS_readv | SYS_recvfrom | SYS_recvmsg | SYS_recvmmsg => {
                let Descriptor { mut file, kind } = self.descriptor(tid, first)?;
                if kind == Kind::File {
                    return Some(Subject::Place(file.metadata().ok()?.ino(), file.stream_position().ok()?));
                }
                // A connection that has ended is readable too, but has no bytes.
                let mut waiting: c_int = 0;
                // SAFETY: the kernel writes one integer.
                unsafe { ioctl(file.as_raw_fd(), FIONREAD, &raw mut waiting) };
                (waiting > 0 || kind == Kind::Random).then_some(Subject::NewData)
            }
            SYS_getrandom => Some(Subject::NewData),
            SYS_open | SYS_stat | SYS_lstat | SYS_access | SYS_mkdir | SYS_rmdir | SYS_unlink
            | SYS_rename | SYS_link => tid.read_path(first).map(Subject::Path),
            SYS_openat | SYS_newfstatat | SYS_statx | SYS_faccessat | SYS_mkdirat | SYS_unlinkat
            | SYS_renameat | SYS_renameat2 | SYS_linkat => tid.read_path(second).map(Subject::Path),
            _ => None,
        }
    }
}
