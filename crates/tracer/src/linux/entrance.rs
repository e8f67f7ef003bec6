//! How a process comes to be traced. It need not be a child of this one, and may have another pid in its own namespace. So it
//! writes to a socket, and the kernel adds its pid as the reader sees it (`SO_PASSCRED`, unix(7)).

use std::io;
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;

use super::filter;
use super::system::{checked, uninterrupted};
use super::tracee::Tid;
use crate::settings::Traced;

/// Announces this process, waits until it is traced, and installs the filter. It is called in a forked child, last before exec,
/// and allocates nothing, so the parent may have threads.
///
/// # Errors
/// The tracer is gone or may not trace this process, or the kernel refuses the filter.
pub fn enter(entrance: RawFd, what: Traced) -> io::Result<()> {
    let mut answer = [0_u8];
    // SAFETY: the calls get numbers, and buffers of the stated length.
    let read = unsafe {
        // A change of user has cleared this, and exec would set it again.
        libc::prctl(libc::PR_SET_DUMPABLE, 1_u64, 0_u64, 0_u64, 0_u64);
        // Yama wants the tracer to be an ancestor or to be named, and it has no pid in this namespace. Fails without Yama.
        libc::prctl(libc::PR_SET_PTRACER, libc::PR_SET_PTRACER_ANY, 0_u64, 0_u64, 0_u64);
        // Not sendmsg(2), which another filter may hand to a process that is waiting for this exec.
        uninterrupted(|| libc::send(entrance, [0_u8].as_ptr().cast(), 1, libc::MSG_NOSIGNAL))?;
        let read = uninterrupted(|| libc::read(entrance, answer.as_mut_ptr().cast(), 1));
        libc::prctl(libc::PR_SET_PTRACER, 0_u64, 0_u64, 0_u64, 0_u64);
        read?
    };
    match (read, answer) {
        (1, [0]) => filter::install(what),
        (1, [error]) => Err(io::Error::from_raw_os_error(error.into())),
        _ => Err(io::Error::from_raw_os_error(libc::EPIPE)),
    }
}

/// The tracer's end of an entrance.
pub(super) struct Door(UnixStream);

/// What has happened at a [`Door`].
pub(super) enum Visit {
    NotYet,
    /// This process is traced. The door has served its purpose.
    Admitted(Tid),
    /// Nobody will come, or the process could not be traced and was told why.
    Over,
}

impl Door {
    /// With the entrance that belongs to it.
    pub(super) fn new() -> io::Result<(Self, OwnedFd)> {
        let (door, entrance) = UnixStream::pair()?;
        let on: libc::c_int = 1;
        // SAFETY: `on` has the stated length and outlives the call.
        checked(unsafe {
            libc::setsockopt(door.as_raw_fd(), libc::SOL_SOCKET, libc::SO_PASSCRED, (&raw const on).cast(), 4)
        })?;
        Ok((Self(door), entrance.into()))
    }

    /// Traces the process that has announced itself. Does not block.
    pub(super) fn admit(&self) -> Visit {
        let tid = match self.visitor() {
            Ok(Some(tid)) => tid,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Visit::NotYet,
            Ok(None) | Err(_) => return Visit::Over,
        };
        let error = tid.seize(0).err().map(|error| error.raw_os_error().unwrap_or(libc::EPERM));
        let answer = [error.unwrap_or(0) as u8];
        // SAFETY: the buffer has the stated length.
        unsafe { libc::send(self.0.as_raw_fd(), answer.as_ptr().cast(), 1, libc::MSG_NOSIGNAL) };
        if error.is_none() { Visit::Admitted(tid) } else { Visit::Over }
    }

    fn visitor(&self) -> io::Result<Option<Tid>> {
        /// One control message with credentials. It leaves no room for descriptors.
        #[repr(C)]
        struct Control(libc::cmsghdr, libc::ucred);

        let mut byte = 0_u8;
        let mut data = libc::iovec { iov_base: (&raw mut byte).cast(), iov_len: 1 };
        // SAFETY: zeros are valid for both structs, and the buffers outlive the call.
        unsafe {
            let (mut message, mut control): (libc::msghdr, Control) = std::mem::zeroed();
            (message.msg_iov, message.msg_iovlen) = (&raw mut data, 1);
            (message.msg_control, message.msg_controllen) =
                ((&raw mut control).cast(), size_of::<Control>() as _);
            let read = checked(libc::recvmsg(self.0.as_raw_fd(), &raw mut message, libc::MSG_DONTWAIT))?;
            Ok((read == 1 && control.0.cmsg_type == libc::SCM_CREDENTIALS).then_some(Tid(control.1.pid)))
        }
    }
}

impl AsFd for Door {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}
