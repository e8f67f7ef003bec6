//! The code that runs in the node in place of the vDSO's clock functions. It is only copied from here, and works at any address.
//!
//! It begins with its data. The tracer makes the sequence number odd while it changes the shifts. A reader waits until it is even,
//! and starts again if it has changed meanwhile, so no reading combines a later time with an earlier shift.

use std::arch::global_asm;
use std::mem::offset_of;

use super::shift::{MONOTONIC_CLOCKS, RATE_PLACES, SECOND, Shift, WALL_CLOCKS};

/// Offsets of the data. The first word is the distance from the stub to the original `clock_gettime`.
pub(super) const SEQUENCE: usize = 8;
pub(super) const SHIFTS: usize = 16;
/// Offsets of the entries.
pub(super) const CLOCK_GETTIME: usize = 256;
pub(super) const GETTIMEOFDAY: usize = 96;
pub(super) const TIME: usize = 192;
pub(super) const LENGTH: usize = 576;

global_asm!(
    ".pushsection .rodata.tracer_clock_stub, \"a\"",
    ".balign 64",
    ".globl tracer_clock_stub",
    ".hidden tracer_clock_stub",
    "tracer_clock_stub:",
    ".Lstub:",
    crate::arch::clock_stub!(),
    ".org .Lstub + {length}",
    ".popsection",
    sequence = const SEQUENCE,
    shifts = const SHIFTS,
    gettimeofday = const GETTIMEOFDAY,
    time = const TIME,
    clock_gettime = const CLOCK_GETTIME,
    length = const LENGTH,
    shift_length = const size_of::<Shift>(),
    since = const offset_of!(Shift, since),
    offset = const offset_of!(Shift, offset),
    rate = const offset_of!(Shift, rate),
    strobe = const offset_of!(Shift, strobe),
    half_period = const offset_of!(Shift, half_period),
    places = const RATE_PLACES,
    second = const SECOND,
    wall = const WALL_CLOCKS,
    monotonic = const MONOTONIC_CLOCKS,
    base = const libc::CLOCK_MONOTONIC,
    coarse = const libc::CLOCK_REALTIME_COARSE,
    sched_yield = const libc::SYS_sched_yield,
);

// SAFETY: the assembly above defines the symbol with this length, in memory that is never written.
unsafe extern "C" {
    #[link_name = "tracer_clock_stub"]
    pub(super) safe static CODE: [u8; LENGTH];
}
