//! The seccomp filter (seccomp(2)) that selects the calls at which a node stops. All others run at full speed.

use std::io;

use libc::{BPF_JEQ, BPF_JGE, BPF_JSET, c_long, sock_filter};

use super::system::checked;
use crate::settings::Traced;

/// `AUDIT_ARCH_X86_64` (linux/audit.h).
const NATIVE: u32 = 0xc000_003e;
/// Set in the numbers of the x32 ABI.
const X32: u32 = 0x4000_0000;
/// Offsets in `struct seccomp_data`.
const NUMBER: u32 = 0;
const ARCHITECTURE: u32 = 4;
const ARGUMENTS: u32 = 16;

/// futex_wait(2), of Linux 6.7.
pub(super) const SYS_FUTEX_WAIT: c_long = 455;

/// A condition on the argument with some index. All but `NotNull` look at its lower half.
#[derive(Clone, Copy)]
pub enum If {
    AnyBit(u32, i32),
    NoBit(u32, i32),
    Is(u32, i32),
    IsNot(u32, i32),
    Below(u32, i32),
    NotNull(u32),
}

/// A call, and conditions that must all hold. A call may have several rules.
type Rule = (c_long, &'static [If]);

const CHANGES_NAME: i32 = libc::O_CREAT | libc::O_TRUNC;

const DISK: &[Rule] = &[
    (libc::SYS_write, &[]),
    (libc::SYS_pwrite64, &[]),
    (libc::SYS_writev, &[]),
    (libc::SYS_pwritev, &[]),
    (libc::SYS_pwritev2, &[]),
    (libc::SYS_sendfile, &[]),
    (libc::SYS_splice, &[]),
    (libc::SYS_copy_file_range, &[]),
    (libc::SYS_ftruncate, &[]),
    (libc::SYS_truncate, &[]),
    (libc::SYS_fallocate, &[]),
    (libc::SYS_mmap, &[If::AnyBit(3, libc::MAP_SHARED), If::NoBit(3, libc::MAP_ANONYMOUS)]),
    // Compilers at run time change the protection of their code often.
    (libc::SYS_mprotect, &[If::AnyBit(2, libc::PROT_WRITE), If::NoBit(2, libc::PROT_EXEC)]),
    (libc::SYS_fsync, &[]),
    (libc::SYS_fdatasync, &[]),
    (libc::SYS_msync, &[If::AnyBit(2, libc::MS_SYNC)]),
    (libc::SYS_sync, &[]),
    (libc::SYS_syncfs, &[]),
    (libc::SYS_open, &[If::AnyBit(1, CHANGES_NAME)]),
    (libc::SYS_openat, &[If::AnyBit(2, CHANGES_NAME)]),
    (libc::SYS_openat2, &[]),
    (libc::SYS_creat, &[]),
    (libc::SYS_mkdir, &[]),
    (libc::SYS_mkdirat, &[]),
    (libc::SYS_mknod, &[]),
    (libc::SYS_mknodat, &[]),
    (libc::SYS_link, &[]),
    (libc::SYS_linkat, &[]),
    (libc::SYS_symlink, &[]),
    (libc::SYS_symlinkat, &[]),
    (libc::SYS_unlink, &[]),
    (libc::SYS_unlinkat, &[]),
    (libc::SYS_rmdir, &[]),
    (libc::SYS_rename, &[]),
    (libc::SYS_renameat, &[]),
    (libc::SYS_renameat2, &[]),
    (libc::SYS_io_submit, &[]),
];

const CLOCK: &[Rule] = &[
    // The vDSO leaves the clocks of CPU time to the kernel, and programs read them often.
    (
        libc::SYS_clock_gettime,
        &[
            If::Below(0, libc::CLOCK_TAI + 1),
            If::IsNot(0, libc::CLOCK_PROCESS_CPUTIME_ID),
            If::IsNot(0, libc::CLOCK_THREAD_CPUTIME_ID),
        ],
    ),
    (libc::SYS_gettimeofday, &[]),
    (libc::SYS_time, &[]),
    // The commands with a deadline are 9, 11 and 13, which have the bits 8 and 1, and 6.
    (libc::SYS_futex, &[If::AnyBit(1, 8), If::AnyBit(1, 1), If::NotNull(3)]),
    (libc::SYS_futex, &[If::AnyBit(1, 4), If::AnyBit(1, 2), If::NoBit(1, 1), If::NotNull(3)]),
    (libc::SYS_futex_waitv, &[If::NotNull(3)]),
    (SYS_FUTEX_WAIT, &[If::NotNull(4)]),
    (libc::SYS_clock_nanosleep, &[If::AnyBit(1, libc::TIMER_ABSTIME)]),
    (libc::SYS_timerfd_settime, &[If::AnyBit(1, libc::TFD_TIMER_ABSTIME)]),
    (libc::SYS_timer_settime, &[If::AnyBit(1, libc::TIMER_ABSTIME)]),
    (libc::SYS_mq_timedsend, &[If::NotNull(4)]),
    (libc::SYS_mq_timedreceive, &[If::NotNull(4)]),
];

const HIDES_MEMORY: Rule = (libc::SYS_prctl, &[If::Is(0, libc::PR_SET_DUMPABLE), If::Is(1, 0)]);

pub(super) fn install(what: Traced) -> io::Result<()> {
    // Another ABI has other numbers, so its syncs would be missed.
    let refuse = libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32;
    let mut filter = Filter::new(if what.has_files() { refuse } else { libc::SECCOMP_RET_ALLOW });
    let (disk, clock) = (DISK.iter().filter(|_| what.has_files()), CLOCK.iter().filter(|_| what.clock));
    for rule in disk.chain(clock).chain(&[(libc::SYS_io_uring_setup, &[] as &[If])]) {
        filter.rule(*rule, libc::SECCOMP_RET_TRACE);
    }
    // The error number 0 is success.
    filter.rule(HIDES_MEMORY, libc::SECCOMP_RET_ERRNO);
    filter.install()
}

/// Classic BPF, built without allocating. Jumps count the instructions that they skip.
pub struct Filter {
    code: [sock_filter; 384],
    length: usize,
}

impl Filter {
    /// `foreign` is the verdict on the calls of other ABIs.
    pub fn new(foreign: u32) -> Self {
        let mut filter = Self { code: [sock_filter { code: 0, jt: 0, jf: 0, k: 0 }; 384], length: 0 };
        filter.load(ARCHITECTURE);
        filter.jump(BPF_JEQ, NATIVE, 0, 2);
        filter.load(NUMBER);
        filter.jump(BPF_JGE, X32, 0, 1);
        filter.end(foreign);
        filter
    }

    /// Installs it in the calling thread. Calls without a rule are allowed.
    pub fn install(mut self) -> io::Result<()> {
        self.end(libc::SECCOMP_RET_ALLOW);
        let program = libc::sock_fprog { len: self.length as u16, filter: self.code.as_mut_ptr() };
        // Without SPEC_ALLOW older kernels slow the node down.
        let (mode, flags) =
            (c_long::from(libc::SECCOMP_SET_MODE_FILTER), libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW);
        // SAFETY: `program` points to instructions that outlive the call.
        let attempt =
            || checked(unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program) });
        match attempt() {
            Err(error) if error.raw_os_error() == Some(libc::EACCES) => {
                // SAFETY: all arguments are numbers.
                checked(unsafe { libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_u64, 0_u64, 0_u64, 0_u64) })?;
                attempt().map(drop)
            }
            result => result.map(drop),
        }
    }

    pub fn rule(&mut self, (number, conditions): Rule, verdict: u32) {
        let length = |condition: &If| if matches!(condition, If::NotNull(_)) { 4 } else { 2 };
        // The distance to the next rule.
        let mut rest: u8 = conditions.iter().map(length).sum::<u8>() + 1;
        self.load(NUMBER);
        self.jump(BPF_JEQ, number as u32, 0, rest);
        for condition in conditions {
            rest -= length(condition);
            let (offset, test, value, wanted) = match *condition {
                If::AnyBit(index, bits) => (8 * index, BPF_JSET, bits, true),
                If::NoBit(index, bits) => (8 * index, BPF_JSET, bits, false),
                If::Is(index, value) => (8 * index, BPF_JEQ, value, true),
                If::IsNot(index, value) => (8 * index, BPF_JEQ, value, false),
                If::Below(index, value) => (8 * index, BPF_JGE, value, false),
                If::NotNull(index) => {
                    self.load(ARGUMENTS + 8 * index);
                    self.jump(BPF_JEQ, 0, 0, 2);
                    (8 * index + 4, BPF_JEQ, 0, false)
                }
            };
            let (if_true, if_false) = if wanted { (0, rest) } else { (rest, 0) };
            self.load(ARGUMENTS + offset);
            self.jump(test, value as u32, if_true, if_false);
        }
        self.end(verdict);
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
