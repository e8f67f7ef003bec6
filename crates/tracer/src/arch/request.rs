//! Requests of ptrace(2) about a stopped thread.

use std::io;

use libc::{c_int, c_long, pid_t, user_regs_struct};

/// # Safety
/// If the request writes to `data`, that is the address of enough memory.
pub(crate) unsafe fn request(
    tid: pid_t,
    request: impl Into<c_long>,
    address: usize,
    data: u64,
) -> io::Result<()> {
    // SAFETY: the caller's promise.
    match unsafe { libc::syscall(libc::SYS_ptrace, request.into(), c_long::from(tid), address, data) } {
        ..0 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}

/// Reads or writes the set of registers of this `kind`, which consists of integers.
pub(super) fn exchange<T: Copy>(tid: pid_t, how: impl Into<c_long>, kind: c_int, mut set: T) -> Option<T> {
    let mut place = libc::iovec { iov_base: (&raw mut set).cast(), iov_len: size_of::<T>() };
    // SAFETY: the kernel writes at most the stated length.
    unsafe { request(tid, how, kind as usize, &raw mut place as u64) }.ok().map(|()| set)
}

pub(crate) fn registers(tid: pid_t) -> Option<user_regs_struct> {
    // SAFETY: zeros are valid registers.
    exchange(tid, libc::PTRACE_GETREGSET, libc::NT_PRSTATUS, unsafe { std::mem::zeroed() })
}

pub(crate) fn set_registers(tid: pid_t, all: &user_regs_struct) {
    exchange(tid, libc::PTRACE_SETREGSET, libc::NT_PRSTATUS, *all);
}
