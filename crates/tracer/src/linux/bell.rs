//! Wakes the tracer's thread, which sleeps in waitpid(2), when a descriptor is readable or a time has come.
//!
//! Only a signal handler or a child can end that sleep, and handlers belong to the whole process. So the bell is a child: it
//! polls, and then stops itself, which waitpid reports. A ring cannot be lost, because the bell rings again for as long as
//! there is a reason. It shares the memory and the descriptors of this process, so it copies nothing and keeps nothing open,
//! and the kernel kills it when the thread ends.

use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd, OwnedFd};
use std::ptr::null_mut;
use std::time::Duration;

use super::system::{checked, descriptor, uninterrupted};
use super::tracee::Tid;
use crate::arch::bare;

const STACK_BYTES: usize = 32 << 10;

pub(super) struct Bell {
    /// An epoll(7) instance with all reasons to ring.
    reasons: OwnedFd,
    timer: OwnedFd,
    stack: Vec<u128>,
    process: Option<Tid>,
}

impl Bell {
    /// The calling thread is the one that is woken. It must block all signals, since the bell inherits its mask and handlers.
    pub(super) fn new() -> io::Result<Self> {
        // SAFETY: both calls create a descriptor.
        let (reasons, timer) = unsafe {
            let reasons = descriptor(libc::epoll_create1(libc::EPOLL_CLOEXEC))?;
            (reasons, descriptor(libc::timerfd_create(libc::CLOCK_MONOTONIC, libc::TFD_CLOEXEC))?)
        };
        let mut bell = Self { reasons, timer, stack: vec![0; STACK_BYTES / 16], process: None };
        bell.watch(bell.timer.as_fd())?;
        bell.start()?;
        Ok(bell)
    }

    /// Starts the process; again only after its end was reported.
    pub(super) fn start(&mut self) -> io::Result<()> {
        self.process = None;
        let top = self.stack.as_mut_ptr_range().end.cast();
        let argument = (std::process::id() as usize) << 32 | self.reasons.as_raw_fd() as usize;
        // Without a signal for its end, only a wait with `__WALL` sees it. If `strace -f` followed it, it would not ring.
        let flags = libc::CLONE_VM | libc::CLONE_FILES | libc::CLONE_UNTRACED;
        // SAFETY: `ring` touches only its own stack, which is freed after the process has ended.
        let pid = checked(unsafe { libc::clone(ring, top, flags, argument as *mut _) })?;
        self.process = Some(Tid(pid));
        Ok(())
    }

    pub(super) fn is(&self, tid: Tid) -> bool {
        self.process == Some(tid)
    }

    /// Rings while `fd` is readable.
    pub(super) fn watch(&self, fd: BorrowedFd) -> io::Result<()> {
        self.control(libc::EPOLL_CTL_ADD, fd)
    }

    /// Closing is not enough, since a forked process may have a copy of the descriptor.
    pub(super) fn ignore(&self, fd: BorrowedFd) {
        let _ = self.control(libc::EPOLL_CTL_DEL, fd);
    }

    fn control(&self, operation: libc::c_int, fd: BorrowedFd) -> io::Result<()> {
        let mut event = libc::epoll_event { events: libc::EPOLLIN as u32, u64: 0 };
        // SAFETY: `event` outlives the call.
        checked(unsafe {
            libc::epoll_ctl(self.reasons.as_raw_fd(), operation, fd.as_raw_fd(), &raw mut event)
        })
        .map(drop)
    }

    /// Replaces the time at which it rings.
    pub(super) fn ring_in(&self, time: Duration) {
        // Zero would switch the timer off.
        let time = time.max(Duration::from_nanos(1));
        let it_value = libc::timespec { tv_sec: time.as_secs() as i64, tv_nsec: time.subsec_nanos().into() };
        let setting = libc::itimerspec { it_interval: libc::timespec { tv_sec: 0, tv_nsec: 0 }, it_value };
        // SAFETY: `setting` outlives the call.
        unsafe { libc::timerfd_settime(self.timer.as_raw_fd(), 0, &raw const setting, null_mut()) };
    }

    /// Lets it poll again after it has rung.
    pub(super) fn rearm(&self) {
        if let Some(process) = self.process {
            process.signal(libc::SIGCONT);
        }
    }
}

impl Drop for Bell {
    fn drop(&mut self) {
        if let Some(process) = self.process {
            process.signal(libc::SIGKILL);
            // SAFETY: no status is asked for.
            let _ = uninterrupted(|| unsafe { libc::waitpid(process.0, null_mut(), libc::__WALL) });
        }
    }
}

/// The bell's process. `argument` has the parent's pid in its upper half, and the descriptor to poll in the lower. It shares
/// `errno` with the tracer's thread, so it makes its calls itself.
extern "C" fn ring(argument: *mut libc::c_void) -> libc::c_int {
    let (parent, fd) = (argument as i64 >> 32, argument as i32);
    let mut reasons = libc::pollfd { fd, events: libc::POLLIN, revents: 0 };
    // SAFETY: the only addresses are those of a constant and of `reasons`.
    unsafe {
        bare(libc::SYS_prctl, [libc::PR_SET_PDEATHSIG as i64, libc::SIGKILL as i64, 0, 0]);
        if bare(libc::SYS_getppid, [0, 0, 0, 0]) != parent {
            return 0;
        }
        bare(libc::SYS_prctl, [libc::PR_SET_NAME as i64, c"tracer-bell".as_ptr() as i64, 0, 0]);
        // A group gets SIGHUP if it is orphaned while one of its members is stopped.
        bare(libc::SYS_setpgid, [0, 0, 0, 0]);
        let own = bare(libc::SYS_getpid, [0, 0, 0, 0]);
        loop {
            bare(libc::SYS_ppoll, [&raw mut reasons as i64, 1, 0, 0]);
            bare(libc::SYS_kill, [own, libc::SIGSTOP as i64, 0, 0]);
        }
    }
}
