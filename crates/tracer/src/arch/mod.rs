//! What differs between processors: the registers of a system call, its instruction, old calls, and the clock's stub.

#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
compile_error!(
    "harness needs Linux on x86-64 or aarch64; on macOS and Windows, its wheel runs it in a container, as the page Installing of the manual says"
);

#[cfg_attr(target_arch = "x86_64", path = "x86_64.rs")]
#[cfg_attr(target_arch = "aarch64", path = "aarch64.rs")]
mod native;
mod request;

pub use native::old_calls;
pub(crate) use native::{bare, call, cancel, clock_stub, result, set_argument, set_result};
pub(crate) use request::{registers, request, set_registers};

/// The size of this kernel's pages. On ARM it may be 16 or 64 KiB.
pub fn page_size() -> u64 {
    // SAFETY: the argument is a number.
    unsafe { libc::sysconf(libc::_SC_PAGESIZE) as u64 }
}
