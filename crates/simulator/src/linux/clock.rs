//! The clocks as programs see them. A stop for each reading would double the CPU time, so the functions of each process's vDSO jump
//! to a stub, which takes the time from a page that the simulator shares.

use std::arch::global_asm;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileExt as _;

use libc::c_int;
use tracer::ptrace::{Call, MONOTONIC_CLOCKS, Tid, WALL_CLOCKS};

use crate::arch::DATA;

pub const MICRO: u64 = 1000;
pub const MILLI: u64 = 1000 * MICRO;
pub const SECOND: u64 = 1000 * MILLI;
pub const NEVER: u64 = u64::MAX;
/// The time of a step, which is a call that other threads can notice.
pub const STEP: u64 = 2 * MICRO;
/// How often a call is attempted whose wait the simulator cannot watch, as for a lock.
pub const RETRY: u64 = 2 * MILLI;

/// The time of a reading, so that no two are equal. .NET lengthens a loop until it measures more than a microsecond for it.
pub const READING: u64 = 1200;
/// After so many readings without a call, a thread lets others run: it may be waiting for the time to pass.
const READINGS: u64 = 500;

pub const PAGE: u64 = 4096;
/// The stub follows the shared page.
const STUB: u64 = DATA + PAGE;
/// The functions of the stub, each in a slot of equal length.
const FUNCTIONS: [&str; 5] = ["clock_gettime", "gettimeofday", "time", "getcpu", "getrandom"];
const SLOT: usize = 160;

global_asm!(
    ".pushsection .rodata.simulator_clock_stub, \"a\"",
    ".globl simulator_clock_stub",
    ".hidden simulator_clock_stub",
    "simulator_clock_stub:",
    crate::arch::clock_stub!(),
    ".org .Lsimulated + 5 * {slot}",
    ".popsection",
    clocks = const WALL_CLOCKS | MONOTONIC_CLOCKS,
    wall = const WALL_CLOCKS,
    data = const DATA,
    readings = const READINGS,
    reading = const READING,
    second = const SECOND,
    slot = const SLOT,
    sched_yield = const libc::SYS_sched_yield,
    clock_gettime = const libc::SYS_clock_gettime,
    missing = const libc::ENOSYS,
);

// SAFETY: the assembly above defines the symbol with this length, in memory that is never written.
unsafe extern "C" {
    #[link_name = "simulator_clock_stub"]
    safe static CODE: [u8; FUNCTIONS.len() * SLOT];
}

/// The simulator's view of the shared page.
pub struct Page(*mut [u64; 2]);

impl Page {
    pub fn new(file: &File, epoch: u64) -> Option<Self> {
        file.write_all_at(&(epoch / SECOND).to_ne_bytes(), 16).ok()?;
        file.write_all_at(&CODE, PAGE).ok()?;
        let rights = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: the kernel chooses an unused address.
        let page = unsafe {
            libc::mmap(std::ptr::null_mut(), PAGE as usize, rights, libc::MAP_SHARED, file.as_raw_fd(), 0)
        };
        (page != libc::MAP_FAILED).then(|| Self(page.cast()))
    }

    pub fn set(&self, now: u64) {
        // SAFETY: it is mapped until it is dropped, and nobody else runs.
        unsafe { self.0.write_volatile([now, 0]) }
    }

    /// The time of the readings since it was set.
    pub fn used(&self) -> u64 {
        // SAFETY: as above.
        (unsafe { self.0.read_volatile() })[1].min(2 * READINGS) * READING
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        // SAFETY: nothing else refers to it.
        unsafe { libc::munmap(self.0.cast(), PAGE as usize) };
    }
}

/// The offsets of functions in the vDSO, each with the address of its replacement.
pub fn detours() -> io::Result<Vec<(u64, u64)>> {
    let known = tracer::ptrace::vdso_functions()?;
    let found = |(slot, name): (usize, &&str)| Some((*known.get(*name)? as u64, STUB + (slot * SLOT) as u64));
    let all = Vec::from_iter(FUNCTIONS.iter().enumerate().filter_map(found));
    // A function may be shorter than the jump that replaces it, but its padding is not.
    let has_room = !all.is_empty() && all.iter().all(|(offset, _)| offset.is_multiple_of(16));
    has_room
        .then_some(all)
        .ok_or_else(|| io::Error::other("the vDSO of this kernel has no room for a simulated clock"))
}

pub fn is_from_stub(call: &Call) -> bool {
    (STUB..STUB + PAGE).contains(&call.origin)
}

/// How far a clock is ahead of the monotonic one. `None`: it measures CPU time.
pub fn base(clock: c_int, epoch: u64) -> Option<u64> {
    let bit = 1_u32.checked_shl(clock as u32)?;
    (bit & WALL_CLOCKS != 0).then_some(epoch).or((bit & MONOTONIC_CLOCKS != 0).then_some(0))
}

/// Seconds, and the rest in this unit.
pub fn parts(time: u64, unit: u64) -> [u64; 2] {
    [time / SECOND, time % SECOND / unit]
}

/// Such parts in a thread's memory. Without an address it is [`NEVER`], and a negative time is zero.
pub fn read_time(tid: Tid, address: u64, unit: u64) -> u64 {
    match (address != 0).then(|| tid.read_words(address, 2)).flatten().as_deref() {
        Some(&[seconds, rest]) if ((seconds | rest) as i64) < 0 => 0,
        Some(&[seconds, rest]) => seconds.saturating_mul(SECOND).saturating_add(rest.saturating_mul(unit)),
        _ => NEVER,
    }
}

/// Whether the kernel would refuse these seconds and nanoseconds, or their address.
pub fn is_malformed(tid: Tid, address: u64) -> bool {
    address != 0 && tid.read_words(address, 2).is_none_or(|time| (time[0] as i64) < 0 || time[1] >= SECOND)
}

/// Whether a clock exists. Those of the CPU time of other processes have negative numbers.
pub fn exists(clock: c_int) -> bool {
    clock < 0
        || base(clock, 0).is_some()
        || matches!(clock, libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID)
}

/// A time of `clock` in a thread's memory, as one of the monotonic clock.
pub fn read_deadline(tid: Tid, address: u64, clock: c_int, epoch: u64) -> u64 {
    let time = read_time(tid, address, 1);
    base(clock, epoch).filter(|_| time < NEVER).map_or(NEVER, |base| time.saturating_sub(base))
}
