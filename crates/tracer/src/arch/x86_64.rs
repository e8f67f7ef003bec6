//! x86-64.

use std::arch::asm;
use std::mem::offset_of;

use libc::{c_long, pid_t, user_regs_struct};

use super::request::{registers, request};

/// The calls that newer ones have replaced, and that other processors lack.
pub mod old_calls {
    pub use libc::{
        SYS_access, SYS_alarm, SYS_chown, SYS_creat, SYS_epoll_wait, SYS_lchown, SYS_link, SYS_lstat,
        SYS_mkdir, SYS_mknod, SYS_open, SYS_pause, SYS_poll, SYS_rename, SYS_rmdir, SYS_select, SYS_stat,
        SYS_symlink, SYS_time, SYS_unlink,
    };
}

macro_rules! clock_stub {
    () => {
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/arch/x86_64.s"))
    };
}
pub(crate) use clock_stub;

/// The number and the arguments of a call that has not begun, the address after its instruction, and the stack pointer.
pub(crate) fn call(tid: pid_t) -> Option<(c_long, [u64; 6], u64, u64)> {
    let all = registers(tid)?;
    Some((all.orig_rax as c_long, [all.rdi, all.rsi, all.rdx, all.r10, all.r8, all.r9], all.rip, all.rsp))
}

pub(crate) fn cancel(tid: pid_t) {
    set(tid, offset_of!(user_regs_struct, orig_rax), u64::MAX);
}

pub(crate) fn result(tid: pid_t) -> Option<u64> {
    Some(registers(tid)?.rax)
}

pub(crate) fn set_result(tid: pid_t, value: u64) {
    set(tid, offset_of!(user_regs_struct, rax), value);
}

pub(crate) fn set_argument(tid: pid_t, index: usize, value: u64) {
    let offsets = [
        offset_of!(user_regs_struct, rdi),
        offset_of!(user_regs_struct, rsi),
        offset_of!(user_regs_struct, rdx),
        offset_of!(user_regs_struct, r10),
        offset_of!(user_regs_struct, r8),
        offset_of!(user_regs_struct, r9),
    ];
    set(tid, offsets[index], value);
}

fn set(tid: pid_t, offset: usize, value: u64) {
    // SAFETY: `data` is a number.
    let _ = unsafe { request(tid, libc::PTRACE_POKEUSER, offset, value) };
}

/// A system call without the C library and its `errno`.
///
/// # Safety
/// The arguments are valid for the call.
pub(crate) unsafe fn bare(number: i64, [first, second, third, fourth]: [i64; 4]) -> i64 {
    let result;
    // SAFETY: the kernel changes only the registers that are named here.
    unsafe {
        asm!(
            "syscall",
            inlateout("rax") number => result,
            in("rdi") first, in("rsi") second, in("rdx") third, in("r10") fourth,
            lateout("rcx") _, lateout("r11") _,
            options(nostack),
        );
    }
    result
}
