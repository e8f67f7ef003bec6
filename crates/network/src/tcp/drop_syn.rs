//! Makes a listening socket ignore requests to connect, as behind a cut: connect(2) waits, and the opener's kernel
//! repeats the request until it is answered or gives up. Where the system cannot do that, connections are accepted
//! during a cut, and held until its end.

use std::io;

use socket2::SockRef;

/// Ignores requests from now on.
#[cfg(target_os = "linux")]
pub(crate) fn begin(listener: &SockRef<'_>) -> io::Result<()> {
    // Accepted sockets inherit the filter, but the handshake never completes, so none is accepted.
    match listener.attach_filter(&[DROP_ALL]) {
        // Recent kernels allow it on TCP sockets only with CAP_NET_ADMIN, which users lack on the machine's own network.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => least_ttl(listener, 255),
        result => result,
    }
}

/// Answers requests again.
#[cfg(target_os = "linux")]
pub(crate) fn end(listener: &SockRef<'_>) -> io::Result<()> {
    match listener.detach_filter() {
        // The kernel has refused the filter.
        Err(error) if error.kind() == io::ErrorKind::NotFound => least_ttl(listener, 0),
        result => result,
    }
}

/// Lets an accepted socket receive. It inherits [`least_ttl`] if a cut began in the middle of its handshake.
#[cfg(target_os = "linux")]
pub(crate) fn accepted(socket: &SockRef<'_>) {
    // Where the option is unknown, there is nothing to undo.
    let _ = least_ttl(socket, 0);
}

/// Drops IPv4 packets that arrive with a lower time to live (RFC 5082). Any user may ask for this, and packets start with 64.
#[cfg(target_os = "linux")]
fn least_ttl(socket: &SockRef<'_>, ttl: libc::c_int) -> io::Result<()> {
    use std::os::fd::AsRawFd as _;
    let (value, length) = ((&raw const ttl).cast(), size_of_val(&ttl) as libc::socklen_t);
    // SAFETY: the kernel reads `length` bytes of `ttl`, which outlives the call.
    match unsafe { libc::setsockopt(socket.as_raw_fd(), libc::IPPROTO_IP, libc::IP_MINTTL, value, length) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// A packet filter that lets nothing pass.
#[cfg(target_os = "linux")]
pub(crate) const DROP_ALL: socket2::SockFilter =
    socket2::SockFilter::new((libc::BPF_RET | libc::BPF_K) as u16, 0, 0, 0);

/// The number of requests ignored so far, repeated ones included. It wraps around.
#[cfg(target_os = "linux")]
pub(crate) fn ignored(listener: &SockRef<'_>) -> u32 {
    use std::os::fd::AsRawFd as _;
    /// Index of the dropped packets in the answer, of `linux/sock_diag.h`.
    const SK_MEMINFO_DROPS: usize = 8;
    let mut counters = [0u32; SK_MEMINFO_DROPS + 1];
    let mut length = size_of_val(&counters) as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes to `counters`, and both outlive the call.
    let result = unsafe {
        let to = counters.as_mut_ptr().cast();
        libc::getsockopt(listener.as_raw_fd(), libc::SOL_SOCKET, libc::SO_MEMINFO, to, &raw mut length)
    };
    // Without a count the cut still works; only this evidence of it is missing.
    if result == 0 { counters[SK_MEMINFO_DROPS] } else { 0 }
}

#[cfg(not(target_os = "linux"))]
mod unsupported {
    use super::{SockRef, io};

    pub fn begin(_: &SockRef<'_>) -> io::Result<()> {
        Ok(())
    }

    pub fn end(_: &SockRef<'_>) -> io::Result<()> {
        Ok(())
    }

    pub fn accepted(_: &SockRef<'_>) {}

    pub fn ignored(_: &SockRef<'_>) -> u32 {
        0
    }
}

#[cfg(not(target_os = "linux"))]
pub(crate) use unsupported::{accepted, begin, end, ignored};
