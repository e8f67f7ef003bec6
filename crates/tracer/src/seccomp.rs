//! Assembles seccomp filters (seccomp(2)) from rules. It does not allocate, so a child may use it between fork and exec.

use std::io;

use libc::{BPF_JEQ, BPF_JGE, BPF_JSET, c_long, c_ulong, sock_filter};

/// The ABIs of system calls (linux/audit.h). A kernel of 64 bits also runs that of 32 bits, which has other numbers.
pub const X86_64: u32 = 0xc000_003e;
pub const I386: u32 = 0x4000_0003;
pub const AARCH64: u32 = 0xc000_00b7;
pub const ARM: u32 = 0x4000_0028;
const NATIVE: u32 = if cfg!(target_arch = "aarch64") { AARCH64 } else { X86_64 };
/// Set in the numbers of the x32 variant of x86-64.
pub const X32: c_long = 0x4000_0000;

/// Offsets in `struct seccomp_data`. On these architectures the lower half of an argument is first.
const NUMBER: u32 = 0;
const ARCHITECTURE: u32 = 4;
const ARGUMENTS: u32 = 16;

/// A condition on the ABI, or on the argument with some index. All but `NotNull` look at its lower half.
#[derive(Clone, Copy)]
pub enum If {
    Abi(u32),
    AnyBit(u32, i32),
    NoBit(u32, i32),
    Is(u32, i32),
    IsNot(u32, i32),
    Below(u32, i32),
    NotNull(u32),
}

/// A call, and conditions that must all hold. A call may have several rules, and the first that holds decides.
pub type Rule<'a> = (c_long, &'a [If]);

/// Classic BPF. Jumps count the instructions that they skip.
pub struct Filter {
    code: [sock_filter; 384],
    length: usize,
}

impl Filter {
    /// For rules about native calls. `foreign` is the verdict on the calls of other ABIs.
    pub fn new(foreign: u32) -> Self {
        let mut filter = Self::of_all_abis();
        filter.load(ARCHITECTURE);
        filter.jump(BPF_JEQ, NATIVE, 0, 2);
        filter.load(NUMBER);
        filter.jump(BPF_JGE, X32 as u32, 0, 1);
        filter.end(foreign);
        filter
    }

    /// For rules that each name their [`If::Abi`].
    pub fn of_all_abis() -> Self {
        Self { code: [sock_filter { code: 0, jt: 0, jf: 0, k: 0 }; 384], length: 0 }
    }

    /// Installs it in the calling thread. Calls without a rule are allowed.
    pub fn install(self) -> io::Result<()> {
        // Without this flag older kernels slow the node down.
        self.install_with(libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW).map(drop)
    }

    /// The same with these flags. Returns what seccomp(2) does.
    pub fn install_with(&self, flags: c_ulong) -> io::Result<c_long> {
        let mut whole = Self { ..*self };
        whole.end(libc::SECCOMP_RET_ALLOW);
        let program = libc::sock_fprog { len: whole.length as u16, filter: whole.code.as_mut_ptr() };
        let mode = c_long::from(libc::SECCOMP_SET_MODE_FILTER);
        // SAFETY: `program` points to instructions that outlive the call.
        let attempt = || match unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program) } {
            ..0 => Err(io::Error::last_os_error()),
            returned => Ok(returned),
        };
        match attempt() {
            // A process without privileges must first renounce those of setuid programs.
            Err(error) if error.raw_os_error() == Some(libc::EACCES) => {
                // SAFETY: all arguments are numbers.
                unsafe { libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_u64, 0_u64, 0_u64, 0_u64) };
                attempt()
            }
            result => result,
        }
    }

    pub fn rule(&mut self, (number, conditions): Rule, verdict: u32) {
        let length = |condition: &If| if matches!(condition, If::NotNull(_)) { 4 } else { 2 };
        let argument = |index: u32| ARGUMENTS + 8 * index;
        // The distance to the next rule.
        let mut rest: u8 = conditions.iter().map(length).sum::<u8>() + 1;
        self.load(NUMBER);
        self.jump(BPF_JEQ, number as u32, 0, rest);
        for condition in conditions {
            rest -= length(condition);
            let (offset, test, value, wanted) = match *condition {
                If::Abi(abi) => (ARCHITECTURE, BPF_JEQ, abi as i32, true),
                If::AnyBit(index, bits) => (argument(index), BPF_JSET, bits, true),
                If::NoBit(index, bits) => (argument(index), BPF_JSET, bits, false),
                If::Is(index, value) => (argument(index), BPF_JEQ, value, true),
                If::IsNot(index, value) => (argument(index), BPF_JEQ, value, false),
                If::Below(index, value) => (argument(index), BPF_JGE, value, false),
                If::NotNull(index) => {
                    self.load(argument(index));
                    self.jump(BPF_JEQ, 0, 0, 2);
                    (argument(index) + 4, BPF_JEQ, 0, false)
                }
            };
            let (if_true, if_false) = if wanted { (0, rest) } else { (rest, 0) };
            self.load(offset);
            self.jump(test, value as u32, if_true, if_false);
        }
        self.end(verdict);
    }

    /// The rules so far, for tests of ABIs that this machine cannot run.
    pub fn instructions(&self) -> &[sock_filter] {
        &self.code[..self.length]
    }

    fn load(&mut self, offset: u32) {
        self.push(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset, 0, 0);
    }

    fn jump(&mut self, test: u32, value: u32, if_true: u8, if_false: u8) {
        self.push(libc::BPF_JMP | test | libc::BPF_K, value, if_true, if_false);
    }

    fn end(&mut self, verdict: u32) {
        self.push(libc::BPF_RET | libc::BPF_K, verdict, 0, 0);
    }

    fn push(&mut self, code: u32, k: u32, jt: u8, jf: u8) {
        self.code[self.length] = sock_filter { code: code as u16, jt, jf, k };
        self.length += 1;
    }
}
