//! x86-64.

use libc::{c_long, user_regs_struct};
use tracer::ptrace::Tid;

/// The address of the shared page in each process, where sanitizers allow a program's own memory.
pub const DATA: u64 = 0x7f00_0000_0000;
/// The instruction `syscall`.
pub const CALL: &[u8] = &[0x0f, 0x05];

macro_rules! clock_stub {
    () => {
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/arch/x86_64.s"))
    };
}
pub(crate) use clock_stub;

/// `movabs rax, to; jmp rax`
pub fn jump(to: u64) -> Vec<u8> {
    [&[0x48, 0xb8], &to.to_le_bytes()[..], &[0xff, 0xe0]].concat()
}

/// The registers with which a thread makes a call by the instruction `at` this address.
pub fn before_call(all: user_regs_struct, at: u64, number: c_long, arguments: [u64; 6]) -> user_regs_struct {
    let [rdi, rsi, rdx, r10, r8, r9] = arguments;
    user_regs_struct { rip: at, rax: number as u64, rdi, rsi, rdx, r10, r8, r9, ..all }
}

/// The registers with which it makes the call at which it has stopped once more.
pub fn rewind(all: user_regs_struct) -> user_regs_struct {
    user_regs_struct { rax: all.orig_rax, rip: all.rip - CALL.len() as u64, ..all }
}

/// Its registers after `rdtsc` or `rdtscp`, as of a CPU with 1 GHz. `None`: it is before another instruction.
pub fn read_counter(tid: Tid, now: u64) -> Option<user_regs_struct> {
    let all = user_regs_struct { rax: now & 0xffff_ffff, rdx: now >> 32, ..tid.registers()? };
    match tid.read_bytes(all.rip, 3)?[..] {
        [0x0f, 0x31, _] => Some(user_regs_struct { rip: all.rip + 2, ..all }),
        [0x0f, 0x01, 0xf9] => Some(user_regs_struct { rip: all.rip + 3, rcx: 0, ..all }),
        _ => None,
    }
}
