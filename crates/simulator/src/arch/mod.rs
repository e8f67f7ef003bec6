//! What differs between processors: instructions, registers, and the clock's stub.

#[cfg_attr(target_arch = "x86_64", path = "x86_64.rs")]
#[cfg_attr(target_arch = "aarch64", path = "aarch64.rs")]
mod native;

pub(crate) use native::{CALL, DATA, before_call, clock_stub, jump, read_counter, rewind};
