//! The seccomp filter (seccomp(2)) that selects the calls at which a node stops. All others run at full speed.

use std::io;

use libc::c_long;

use crate::arch::old_calls;
use crate::seccomp::{Filter, If, Rule};
use crate::settings::Traced;

/// futex_wait(2), of Linux 6.7.
pub(super) const SYS_FUTEX_WAIT: c_long = 455;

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
    (old_calls::SYS_open, &[If::AnyBit(1, CHANGES_NAME)]),
    (libc::SYS_openat, &[If::AnyBit(2, CHANGES_NAME)]),
    (libc::SYS_openat2, &[]),
    (old_calls::SYS_creat, &[]),
    (old_calls::SYS_mkdir, &[]),
    (libc::SYS_mkdirat, &[]),
    (old_calls::SYS_mknod, &[]),
    (libc::SYS_mknodat, &[]),
    (old_calls::SYS_link, &[]),
    (libc::SYS_linkat, &[]),
    (old_calls::SYS_symlink, &[]),
    (libc::SYS_symlinkat, &[]),
    (old_calls::SYS_unlink, &[]),
    (libc::SYS_unlinkat, &[]),
    (old_calls::SYS_rmdir, &[]),
    (old_calls::SYS_rename, &[]),
    (libc::SYS_renameat, &[]),
    (libc::SYS_renameat2, &[]),
    (libc::SYS_io_submit, &[]),
];

const READS: &[Rule] = &[
    (libc::SYS_read, &[]),
    (libc::SYS_pread64, &[]),
    (libc::SYS_readv, &[]),
    (libc::SYS_preadv, &[]),
    (libc::SYS_preadv2, &[]),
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
    (old_calls::SYS_time, &[]),
    // The commands with a deadline are 9, 11 and 13, which have the bits 8 and 1, and 6.
    (libc::SYS_futex, &[If::AnyBit(1, 8), If::AnyBit(1, 1), If::NotNull(3)]),
    (libc::SYS_futex, &[If::AnyBit(1, 4), If::AnyBit(1, 2), If::NoBit(1, 1), If::NotNull(3)]),
    (libc::SYS_futex_waitv, &[If::NotNull(3)]),
    (SYS_FUTEX_WAIT, &[If::NotNull(4)]),
    (libc::SYS_clock_nanosleep, &[If::AnyBit(1, libc::TIMER_ABSTIME)]),
    (libc::SYS_timerfd_settime, &[]),
    (libc::SYS_timer_settime, &[]),
    (libc::SYS_timer_delete, &[]),
    (libc::SYS_mq_timedsend, &[If::NotNull(4)]),
    (libc::SYS_mq_timedreceive, &[If::NotNull(4)]),
];

const HIDES_MEMORY: Rule = (libc::SYS_prctl, &[If::Is(0, libc::PR_SET_DUMPABLE), If::Is(1, 0)]);

pub(super) fn install(what: Traced) -> io::Result<()> {
    // Another ABI has other numbers, so its syncs would be missed.
    let refuse = libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32;
    let mut filter = Filter::new(if what.has_files() { refuse } else { libc::SECCOMP_RET_ALLOW });
    let (disk, clock) = (DISK.iter().filter(|_| what.has_files()), CLOCK.iter().filter(|_| what.clock));
    for rule in disk
        .chain(clock)
        .chain(READS.iter().filter(|_| what.reads))
        .chain(&[(libc::SYS_io_uring_setup, &[] as &[If])])
    {
        filter.rule(*rule, libc::SECCOMP_RET_TRACE);
    }
    // The error number 0 is success.
    filter.rule(HIDES_MEMORY, libc::SECCOMP_RET_ERRNO);
    filter.install()
}
