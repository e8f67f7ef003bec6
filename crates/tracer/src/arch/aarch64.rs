//! 64-bit ARM. A call's first argument and its result share `x0`, so that argument cannot be put back after the call.

use std::arch::asm;

use libc::{c_int, c_long, pid_t};

use super::request::{exchange, registers, set_registers};

/// The set of registers with the number of the current call (linux/elf.h).
const NT_ARM_SYSTEM_CALL: c_int = 0x404;

/// The calls that newer ones have replaced. This processor never had them, so they get numbers that no call has.
#[expect(non_upper_case_globals, reason = "the names of the C library")]
pub mod old_calls {
    pub const SYS_access: i64 = 2000;
    pub const SYS_alarm: i64 = 2001;
    pub const SYS_chown: i64 = 2002;
    pub const SYS_creat: i64 = 2003;
    pub const SYS_epoll_wait: i64 = 2004;
    pub const SYS_lchown: i64 = 2005;
    pub const SYS_link: i64 = 2006;
    pub const SYS_lstat: i64 = 2007;
    pub const SYS_mkdir: i64 = 2008;
    pub const SYS_mknod: i64 = 2009;
    pub const SYS_open: i64 = 2010;
    pub const SYS_pause: i64 = 2011;
    pub const SYS_poll: i64 = 2012;
    pub const SYS_rename: i64 = 2013;
    pub const SYS_rmdir: i64 = 2014;
    pub const SYS_select: i64 = 2015;
    pub const SYS_stat: i64 = 2016;
    pub const SYS_symlink: i64 = 2017;
    pub const SYS_time: i64 = 2018;
    pub const SYS_unlink: i64 = 2019;
}

macro_rules! clock_stub {
    () => {
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/arch/aarch64.s"))
    };
}
pub(crate) use clock_stub;

/// The number and the arguments of a call that has not begun, the address after its instruction, and the stack pointer.
pub(crate) fn call(tid: pid_t) -> Option<(c_long, [u64; 6], u64, u64)> {
    let (number, all) = (exchange(tid, libc::PTRACE_GETREGSET, NT_ARM_SYSTEM_CALL, 0_i32)?, registers(tid)?);
    Some((number.into(), *all.regs.first_chunk()?, all.pc, all.sp))
}

pub(crate) fn cancel(tid: pid_t) {
    exchange(tid, libc::PTRACE_SETREGSET, NT_ARM_SYSTEM_CALL, -1_i32);
}

pub(crate) fn result(tid: pid_t) -> Option<u64> {
    Some(registers(tid)?.regs[0])
}

pub(crate) fn set_result(tid: pid_t, value: u64) {
    set_argument(tid, 0, value);
}

pub(crate) fn set_argument(tid: pid_t, index: usize, value: u64) {
    if let Some(mut all) = registers(tid) {
        all.regs[index] = value;
        set_registers(tid, &all);
    }
}

/// A system call without the C library and its `errno`.
///
/// # Safety
/// The arguments are valid for the call.
pub(crate) unsafe fn bare(number: i64, [first, second, third, fourth]: [i64; 4]) -> i64 {
    let result;
    // SAFETY: the kernel changes only `x0`.
    unsafe {
        asm!(
            "svc #0",
            in("x8") number,
            inlateout("x0") first => result,
            in("x1") second, in("x2") third, in("x3") fourth,
            options(nostack),
        );
    }
    result
}
