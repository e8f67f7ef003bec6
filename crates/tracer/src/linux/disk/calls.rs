//! What a system call means for files, whichever of its many forms was used.

use libc::{AT_FDCWD, c_int};

use crate::arch::{old_calls, page_size};
use crate::linux::tracee::{Call, Tid};

/// The kernel refuses longer lists of buffers.
const MAX_BUFFERS: u64 = 1024;
/// So many requests of one io_submit(2) are read.
const MAX_REQUESTS: u64 = 65_536;
/// The commands of `struct iocb` that change files (linux/aio_abi.h).
const PWRITE: u16 = 1;
const FSYNC: u16 = 2;
const FDSYNC: u16 = 3;
const PWRITEV: u16 = 8;

/// A path in the node's memory, and the descriptor of the folder in which it starts if it is relative.
#[derive(Clone, Copy)]
pub(super) struct Name {
    pub(super) folder: c_int,
    pub(super) address: u64,
}

pub(super) struct Write {
    pub(super) fd: c_int,
    /// `None`: at the position of the descriptor.
    pub(super) offset: Option<u64>,
    pub(super) length: u64,
    /// The `RWF_` flags.
    pub(super) flags: c_int,
}

/// A control block of Linux AIO.
pub(super) enum Request {
    Write {
        write: Write,
        /// The address and length of each.
        buffers: Vec<(u64, u64)>,
    },
    Sync {
        fd: c_int,
    },
    /// It changes no file.
    Other,
}

pub(super) enum NameCall {
    /// With `O_CREAT` or `O_TRUNC`. The name is `None` if the call has its own rules for resolving it.
    Open {
        name: Option<Name>,
        flags: c_int,
    },
    Truncate {
        name: Name,
        size: u64,
    },
    MakeFolder(Name),
    /// A symbolic link, or a special file.
    MakeOther(Name),
    Link {
        from: Name,
        to: Name,
    },
    Remove(Name),
    Rename {
        from: Name,
        to: Name,
        flags: u32,
    },
}

pub(super) enum FileCall {
    Write(Write),
    Resize {
        fd: c_int,
        size: u64,
    },
    Allocate {
        fd: c_int,
        mode: c_int,
        start: u64,
        end: u64,
    },
    /// Shared and writable.
    Map {
        fd: c_int,
    },
    /// Shared, and not writable so far.
    MapToRead {
        fd: c_int,
    },
    /// mprotect(2) makes memory writable.
    Unprotect {
        address: u64,
        length: u64,
    },
    /// io_submit(2), which returns how many of them it has begun.
    Submit(Vec<Request>),
    Sync {
        fd: c_int,
        is_data_only: bool,
    },
    SyncMapped {
        address: u64,
        length: u64,
    },
    SyncAll {
        fd: Option<c_int>,
    },
    Name(NameCall),
}

/// The descriptor from which a call reads.
pub(super) fn source(call: &Call) -> Option<c_int> {
    let index = match call.number {
        libc::SYS_read | libc::SYS_pread64 | libc::SYS_readv | libc::SYS_preadv | libc::SYS_preadv2 => 0,
        libc::SYS_splice | libc::SYS_copy_file_range => 0,
        libc::SYS_sendfile => 1,
        _ => return None,
    };
    Some(call.arguments[index] as c_int)
}

/// `None` if the call does nothing to files.
pub(super) fn decode(call: &Call) -> Option<FileCall> {
    let [a, b, c, d, e, f] = call.arguments;
    let write = |fd: u64, offset, length, flags: u64| {
        FileCall::Write(Write { fd: fd as c_int, offset, length, flags: flags as c_int })
    };
    let in_pages = || b.checked_next_multiple_of(page_size()).unwrap_or(b);
    let gathered = || total(&buffers(call.tid, b, c));
    let pointed = || (d != 0).then(|| call.tid.read_words(d, 1)).flatten().map(|words| words[0]);
    Some(match call.number {
        libc::SYS_write => write(a, None, c, 0),
        libc::SYS_pwrite64 => write(a, Some(d), c, 0),
        libc::SYS_writev => write(a, None, gathered(), 0),
        libc::SYS_pwritev => write(a, Some(d), gathered(), 0),
        libc::SYS_pwritev2 => write(a, (d != u64::MAX).then_some(d), gathered(), f),
        libc::SYS_sendfile => write(a, None, d, 0),
        libc::SYS_splice | libc::SYS_copy_file_range => write(c, pointed(), e, 0),
        libc::SYS_ftruncate => FileCall::Resize { fd: a as c_int, size: b },
        libc::SYS_fallocate => {
            FileCall::Allocate { fd: a as c_int, mode: b as c_int, start: c, end: c.saturating_add(d) }
        }
        libc::SYS_mmap if c as c_int & libc::PROT_WRITE == 0 => FileCall::MapToRead { fd: e as c_int },
        libc::SYS_mmap => FileCall::Map { fd: e as c_int },
        libc::SYS_mprotect => FileCall::Unprotect { address: a, length: in_pages() },
        libc::SYS_io_submit => {
            let pointers = (0..b.min(MAX_REQUESTS)).map(|index| c.wrapping_add(8 * index));
            FileCall::Submit(pointers.map_while(|pointer| request(call.tid, pointer)).collect())
        }
        libc::SYS_fsync | libc::SYS_fdatasync => {
            FileCall::Sync { fd: a as c_int, is_data_only: call.number == libc::SYS_fdatasync }
        }
        libc::SYS_msync => FileCall::SyncMapped { address: a, length: in_pages() },
        libc::SYS_sync => FileCall::SyncAll { fd: None },
        libc::SYS_syncfs => FileCall::SyncAll { fd: Some(a as c_int) },
        _ => FileCall::Name(decode_name(call)?),
    })
}

/// The address and length of each buffer of a write. `None`: its data is not in the node's memory.
pub(super) fn sources(call: &Call) -> Option<Vec<(u64, u64)>> {
    let [_, address, count, ..] = call.arguments;
    match call.number {
        libc::SYS_write | libc::SYS_pwrite64 => Some(vec![(address, count)]),
        libc::SYS_writev | libc::SYS_pwritev | libc::SYS_pwritev2 => Some(buffers(call.tid, address, count)),
        _ => None,
    }
}

/// A list of `struct iovec`. The kernel fails on memory that cannot be read, and then writes nothing.
fn buffers(tid: Tid, address: u64, count: u64) -> Vec<(u64, u64)> {
    let words = tid.read_words(address, 2 * count.min(MAX_BUFFERS) as usize).unwrap_or_default();
    words.as_chunks().0.iter().map(|[address, length]| (*address, *length)).collect()
}

fn total(buffers: &[(u64, u64)]) -> u64 {
    buffers.iter().map(|(_, length)| *length).fold(0, u64::saturating_add)
}

/// `pointer` is the address of the address of a `struct iocb`.
fn request(tid: Tid, pointer: u64) -> Option<Request> {
    let block = tid.read_words(tid.read_words(pointer, 1)?[0], 6)?;
    let [_, key_and_flags, command_and_fd, address, count, offset] = block[..] else { return None };
    let (flags, fd) = ((key_and_flags >> 32) as c_int, (command_and_fd >> 32) as c_int);
    let buffers = match command_and_fd as u16 {
        PWRITE => vec![(address, count)],
        PWRITEV => buffers(tid, address, count),
        FSYNC | FDSYNC => return Some(Request::Sync { fd }),
        _ => return Some(Request::Other),
    };
    Some(Request::Write {
        write: Write { fd, offset: Some(offset), length: total(&buffers), flags },
        buffers,
    })
}

fn decode_name(call: &Call) -> Option<NameCall> {
    let [a, b, c, d, e, _] = call.arguments;
    let here = |address| Name { folder: AT_FDCWD, address };
    let at = |folder: u64, address| Name { folder: folder as c_int, address };
    Some(match call.number {
        old_calls::SYS_open => NameCall::Open { name: Some(here(a)), flags: b as c_int },
        libc::SYS_openat => NameCall::Open { name: Some(at(a, b)), flags: c as c_int },
        old_calls::SYS_creat => NameCall::Open { name: Some(here(a)), flags: libc::O_CREAT | libc::O_TRUNC },
        libc::SYS_openat2 => {
            // `struct open_how` has the flags, the mode, and the rules for resolving.
            let how = call.tid.read_words(c, 3)?;
            let flags = Some(how[0] as c_int).filter(|flags| flags & (libc::O_CREAT | libc::O_TRUNC) != 0)?;
            NameCall::Open { name: (how[2] & libc::RESOLVE_IN_ROOT == 0).then(|| at(a, b)), flags }
        }
        libc::SYS_truncate => NameCall::Truncate { name: here(a), size: b },
        old_calls::SYS_mkdir => NameCall::MakeFolder(here(a)),
        libc::SYS_mkdirat => NameCall::MakeFolder(at(a, b)),
        old_calls::SYS_mknod => NameCall::MakeOther(here(a)),
        libc::SYS_mknodat => NameCall::MakeOther(at(a, b)),
        old_calls::SYS_link => NameCall::Link { from: here(a), to: here(b) },
        libc::SYS_linkat => NameCall::Link { from: at(a, b), to: at(c, d) },
        old_calls::SYS_symlink => NameCall::MakeOther(here(b)),
        libc::SYS_symlinkat => NameCall::MakeOther(at(b, c)),
        old_calls::SYS_unlink | old_calls::SYS_rmdir => NameCall::Remove(here(a)),
        libc::SYS_unlinkat => NameCall::Remove(at(a, b)),
        old_calls::SYS_rename => NameCall::Rename { from: here(a), to: here(b), flags: 0 },
        libc::SYS_renameat => NameCall::Rename { from: at(a, b), to: at(c, d), flags: 0 },
        libc::SYS_renameat2 => NameCall::Rename { from: at(a, b), to: at(c, d), flags: e as u32 },
        _ => return None,
    })
}
