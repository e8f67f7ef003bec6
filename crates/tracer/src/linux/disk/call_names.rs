//! The names of system calls in a record. Forms that do the same have the name that people know.

use libc::c_long;

use crate::arch::old_calls;

pub(super) fn name_of(number: c_long) -> &'static str {
    match number {
        libc::SYS_write | libc::SYS_writev => "write",
        libc::SYS_pwrite64 | libc::SYS_pwritev | libc::SYS_pwritev2 => "pwrite",
        libc::SYS_sendfile => "sendfile",
        libc::SYS_splice => "splice",
        libc::SYS_copy_file_range => "copy_file_range",
        libc::SYS_io_submit => "io_submit",
        libc::SYS_ftruncate => "ftruncate",
        libc::SYS_truncate => "truncate",
        libc::SYS_fallocate => "fallocate",
        libc::SYS_fsync => "fsync",
        libc::SYS_fdatasync => "fdatasync",
        libc::SYS_msync => "msync",
        libc::SYS_sync => "sync",
        libc::SYS_syncfs => "syncfs",
        old_calls::SYS_open | libc::SYS_openat | libc::SYS_openat2 | old_calls::SYS_creat => "open",
        old_calls::SYS_mkdir | libc::SYS_mkdirat => "mkdir",
        old_calls::SYS_mknod | libc::SYS_mknodat => "mknod",
        old_calls::SYS_link | libc::SYS_linkat => "link",
        old_calls::SYS_symlink | libc::SYS_symlinkat => "symlink",
        old_calls::SYS_unlink | libc::SYS_unlinkat => "unlink",
        old_calls::SYS_rmdir => "rmdir",
        old_calls::SYS_rename | libc::SYS_renameat | libc::SYS_renameat2 => "rename",
        _ => "mmap",
    }
}
