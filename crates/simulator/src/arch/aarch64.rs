//! 64-bit ARM.

use libc::{c_long, user_regs_struct};
use tracer::ptrace::Tid;

/// The address of the shared page in each process. Some kernels have addresses of only 39 bits.
pub const DATA: u64 = 0x7f_0000_0000;
/// The instruction `svc #0`.
pub const CALL: &[u8] = &0xd400_0001_u32.to_le_bytes();

macro_rules! clock_stub {
    () => {
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/arch/aarch64.s"))
    };
}
pub(crate) use clock_stub;

/// `bti c; movz x16, …; movk x16, …, lsl 32; br x16`, for an address in the first 64 KiB from [`DATA`].
pub fn jump(to: u64) -> Vec<u8> {
    let part = |shift: u32| u32::from((to >> shift) as u16) << 5;
    [0xd503_245f, 0xd280_0010 | part(0), 0xf2c0_0010 | part(32), 0xd61f_0200].map(u32::to_le_bytes).concat()
}

/// The registers with which a thread makes a call by the instruction `at` this address.
pub fn before_call(
    mut all: user_regs_struct,
    at: u64,
    number: c_long,
    arguments: [u64; 6],
) -> user_regs_struct {
    all.regs[..6].copy_from_slice(&arguments);
    (all.regs[8], all.pc) = (number as u64, at);
    all
}

/// The registers with which it makes the call at which it has stopped once more.
pub fn rewind(all: user_regs_struct) -> user_regs_struct {
    user_regs_struct { pc: all.pc - CALL.len() as u64, ..all }
}

/// Its registers after a reading of a counter with 1 GHz, or of that frequency. `None`: it is before another instruction.
pub fn read_counter(tid: Tid, now: u64) -> Option<user_regs_struct> {
    /// `mrs x0, …`. The lowest five bits are the register.
    const CNTFRQ: u32 = 0xd53b_e000;
    const CNTVCT: u32 = 0xd53b_e040;
    const CNTVCTSS: u32 = 0xd53b_e0c0;
    let mut all = tid.registers()?;
    let instruction = u32::from_le_bytes(tid.read_bytes(all.pc, 4)?.try_into().ok()?);
    let value = match instruction & !31 {
        CNTFRQ => 1_000_000_000,
        CNTVCT | CNTVCTSS => now,
        _ => return None,
    };
    // Number 31 discards it.
    if let Some(register) = all.regs.get_mut(instruction as usize & 31) {
        *register = value;
    }
    all.pc += 4;
    Some(all)
}
