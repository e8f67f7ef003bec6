//! What a system call means for clocks.

use std::fs;

use libc::{CLOCK_MONOTONIC, CLOCK_REALTIME, c_int, clockid_t};

use crate::arch::old_calls;
use crate::linux::filter::SYS_FUTEX_WAIT;
use crate::linux::tracee::{Call, Tid};

/// An absolute time to which an argument points.
pub(super) struct Deadline {
    pub(super) clock: clockid_t,
    /// The index of the argument.
    pub(super) argument: usize,
    /// The length of the struct in words: 2 for a `timespec`, 4 for an `itimerspec`. The time is in its last two.
    pub(super) words: usize,
}

/// Each has the addresses of its results.
pub(super) enum ClockCall {
    ClockGettime { clock: clockid_t, time: u64 },
    Gettimeofday { time: u64, zone: u64 },
    Time { seconds: u64 },
    Wait(Deadline),
}

/// `None` if the call neither reads a clock nor has a deadline. The filter has checked the flags that make a wait absolute.
pub(super) fn decode(call: &Call) -> Option<ClockCall> {
    let [a, b, _, _, e, f] = call.arguments;
    let wait = |clock, argument, words| ClockCall::Wait(Deadline { clock, argument, words });
    Some(match call.number {
        libc::SYS_clock_gettime => ClockCall::ClockGettime { clock: a as clockid_t, time: b },
        libc::SYS_gettimeofday => ClockCall::Gettimeofday { time: a, zone: b },
        old_calls::SYS_time => ClockCall::Time { seconds: a },
        libc::SYS_futex => wait(of_futex(b as c_int)?, 3, 2),
        libc::SYS_futex_waitv => wait(e as clockid_t, 3, 2),
        SYS_FUTEX_WAIT => wait(f as clockid_t, 4, 2),
        libc::SYS_clock_nanosleep => wait(a as clockid_t, 2, 2),
        libc::SYS_timerfd_settime | libc::SYS_timer_settime if b as c_int & libc::TIMER_ABSTIME == 0 => {
            return None;
        }
        libc::SYS_timerfd_settime => wait(of_timerfd(call.tid, a as c_int)?, 2, 4),
        libc::SYS_timer_settime => wait(of_timer(call.tid, a as c_int)?, 2, 4),
        libc::SYS_mq_timedsend | libc::SYS_mq_timedreceive => wait(CLOCK_REALTIME, 4, 2),
        _ => return None,
    })
}

fn of_futex(operation: c_int) -> Option<clockid_t> {
    match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_LOCK_PI => Some(CLOCK_REALTIME),
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAIT_REQUEUE_PI | libc::FUTEX_LOCK_PI2 => {
            Some(if operation & libc::FUTEX_CLOCK_REALTIME != 0 { CLOCK_REALTIME } else { CLOCK_MONOTONIC })
        }
        _ => None,
    }
}

fn of_timerfd(tid: Tid, fd: c_int) -> Option<clockid_t> {
    let about = fs::read_to_string(tid.entry(format_args!("fdinfo/{fd}"))).ok()?;
    about.lines().find_map(|line| line.strip_prefix("clockid:"))?.trim().parse().ok()
}

/// See proc_pid_timers(5).
fn of_timer(tid: Tid, timer: c_int) -> Option<clockid_t> {
    let (timers, heading) = (fs::read_to_string(tid.entry("timers")).ok()?, format!("ID: {timer}"));
    let mut lines = timers.lines().skip_while(|line| *line != heading);
    lines.find_map(|line| line.strip_prefix("ClockID:"))?.trim().parse().ok()
}
