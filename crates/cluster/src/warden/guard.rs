//! The guard (Linux): the kernel passes each node's calls of bind(2) and connect(2), and its datagrams with
//! an address, to the warden (seccomp_unotify(2)).
//!
//! - A node that binds `0.0.0.0:port` or `[::]:port` is bound to loopback only. The links to a node listen on
//!   addresses 127.x.y.z with the node's real port; a wildcard bind would claim that port on every address
//!   and conflict with them. The warden therefore carries out a wildcard bind of a TCP or UDP socket to one
//!   of the cluster's ports as a bind to 127.0.0.1; all other binds proceed unchanged.
//! - A node that connects or sends to one of the cluster's ports at an address that is none of its links is
//!   detected, however short the connection. The call itself proceeds unchanged. Calls without an address
//!   (send(2), write(2)) are not intercepted. The address of a sendmsg(2) is not visible to the filter, so
//!   all of these are intercepted. Calls via io_uring are not seen.
//! - listen(2) at one of the cluster's ports returns only when the links to it are open, so that no peer that hears of it is refused.
//!
//! A process in an image has its own network, and another guard: the warden opens its raw sockets for ICMP. An engine allows
//! these, and some `ping`s need them, but the process has no capabilities.
//!
//! If the kernel or a container forbids this, nodes run without a guard.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs::File;
use std::io;
use std::mem::{offset_of, size_of};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd, FromRawFd as _, OwnedFd, RawFd};
use std::os::unix::fs::FileExt as _;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use nix::sys::socket::{self, ControlMessage, ControlMessageOwned, MsgFlags};
use nix::sys::uio::{RemoteIoVec, process_vm_readv};
use socket2::SockAddr;
use tracer::descriptors::Owner;
use tracer::seccomp::{Filter, If, Rule};

use crate::sandbox::descriptors::opened;
use crate::wire::Report;
use network::machine::Namespace;

/// Flags by which the filter recognises the one message that must not wait for the warden: the one that
/// transfers the listener to it. The second flag has no effect on sending, so nodes do not use it.
const HANDOVER: MsgFlags = MsgFlags::MSG_NOSIGNAL.union(MsgFlags::MSG_CMSG_CLOEXEC);

/// `SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP` (linux/seccomp.h).
const SYNC_WAKE_UP: libc::c_ulong = 1;

/// Minimum interval between reports of datagrams to the same address, as a node may send many thousand per second.
const REPORT_INTERVAL: Duration = Duration::from_millis(10);
/// Maximum number of messages checked per sendmmsg(2).
const MESSAGES: usize = 64;

/// Transfers the listener from the forked child to the warden.
pub(crate) struct Handover {
    warden: UnixStream,
    child: UnixStream,
}

impl Handover {
    /// `None` if the kernel does not support guards.
    pub(crate) fn new() -> Option<Self> {
        if !supported() {
            return None;
        }
        let (warden, child) = UnixStream::pair().ok()?;
        Some(Self { warden, child })
    }

    /// Open in the child until exec.
    pub(crate) fn child_end(&self) -> RawFd {
        self.child.as_raw_fd()
    }

    /// The listener that the child sent before exec, if its filter was installed.
    pub(crate) fn receive(self) -> Option<OwnedFd> {
        drop(self.child);
        let mut byte = [0_u8];
        let mut iov = [io::IoSliceMut::new(&mut byte)];
        let mut space = nix::cmsg_space!(RawFd);
        let flags = MsgFlags::MSG_CMSG_CLOEXEC;
        let message =
            socket::recvmsg::<()>(self.warden.as_raw_fd(), &mut iov, Some(&mut space), flags).ok()?;
        for control in message.cmsgs().ok()? {
            if let ControlMessageOwned::ScmRights(fds) = control {
                // SAFETY: the kernel has just created this descriptor for this process.
                return fds.first().map(|fd| unsafe { OwnedFd::from_raw_fd(*fd) });
            }
        }
        None
    }
}

/// Whether sockets of other processes can be duplicated: old kernels and some containers forbid it.
fn supported() -> bool {
    Owner::of(std::process::id().cast_signed()).and_then(|own| own.borrow(libc::STDIN_FILENO)).is_some()
}

/// Called in the forked child: installs the filter. On failure the node runs unguarded.
pub(crate) fn install(handover: RawFd, is_guest: bool) {
    if let Ok(listener) = install_filter(is_guest) {
        let fds = [listener.as_raw_fd()];
        let rights = [ControlMessage::ScmRights(&fds)];
        let byte = [io::IoSlice::new(&[0])];
        let sent = socket::sendmsg::<()>(handover, &byte, &rights, HANDOVER, None);
        if sent.is_err() {
            // Without a listener the filter would make every bind fail, so do not start the node.
            // SAFETY: _exit is always allowed.
            unsafe { libc::_exit(127) }
        }
    }
}

const OF_NODE: &[Rule] = &[
    (libc::SYS_bind, &[]),
    (libc::SYS_listen, &[]),
    (libc::SYS_connect, &[]),
    (libc::SYS_sendmmsg, &[]),
    (libc::SYS_sendto, &[If::NotNull(4)]),
    (libc::SYS_sendmsg, &[If::IsNot(2, HANDOVER.bits())]),
];
/// The type of a socket is in the lowest four bits, beside flags. Those of `SOCK_RAW` are 0011.
const OF_GUEST: &[Rule] = &[(
    libc::SYS_socket,
    &[
        If::Is(0, libc::AF_INET),
        If::AnyBit(1, 0b0001),
        If::AnyBit(1, 0b0010),
        If::NoBit(1, 0b1100),
        If::Is(2, libc::IPPROTO_ICMP),
    ],
)];

fn install_filter(is_guest: bool) -> io::Result<OwnedFd> {
    let mut filter = Filter::new(libc::SECCOMP_RET_ALLOW);
    for rule in if is_guest { OF_GUEST } else { OF_NODE } {
        filter.rule(*rule, libc::SECCOMP_RET_USER_NOTIF);
    }
    let listener = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
    // Without SPEC_ALLOW older kernels slow the node down. Without WAIT_KILLABLE_RECV, a signal during a
    // bind would make the node repeat the call, which then fails as the socket is already bound.
    let fine = listener | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    let finest = fine | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
    let installed = filter.install_with(finest).or_else(|_| filter.install_with(fine));
    // SAFETY: with these flags, seccomp(2) returns a new descriptor.
    unsafe { opened(installed.or_else(|_| filter.install_with(listener))?) }
}

/// The listener for one node and its descendants.
pub(crate) struct Guard {
    listener: OwnedFd,
    node: String,
    links: HashSet<SocketAddr>,
    /// When a datagram to each address was last reported.
    last_reported: HashMap<SocketAddr, Instant>,
}

/// The kernel's struct may be longer than libc's, but not longer than this.
#[repr(C)]
union Padded<T: Copy> {
    value: T,
    space: [u64; 64],
}

#[derive(Debug, PartialEq, Eq)]
enum Answer {
    /// The kernel proceeds with the call.
    Continue,
    /// The call has been carried out; 0, or the error number.
    Done(i32),
    /// It returns this descriptor.
    Opened(RawFd),
}

impl Guard {
    /// `links`: the addresses `node` was given for its peers. Always `Some` here; `None` on systems without guards.
    pub(crate) fn new(listener: OwnedFd, node: String, links: Vec<SocketAddr>) -> Option<Self> {
        // Node and warden alternate anyway: running them on the same CPU is a third faster. Refused by
        // kernels before 6.6.
        // SAFETY: the third argument is a number.
        unsafe { libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SET_FLAGS, SYNC_WAKE_UP) };
        Some(Self { listener, node, links: links.into_iter().collect(), last_reported: HashMap::new() })
    }

    pub(crate) fn node(&self) -> &str {
        &self.node
    }

    pub(crate) fn as_fd(&self) -> BorrowedFd<'_> {
        self.listener.as_fd()
    }

    /// Takes one pending call; must be called when the listener is readable. Returns what the harness has to know of it.
    pub(crate) fn answer(&mut self, ports: &BTreeSet<u16>) -> Option<Report> {
        let mut request: Padded<libc::seccomp_notif> = Padded { space: [0; 64] };
        let fd = self.listener.as_raw_fd();
        // SAFETY: the buffer is zeroed as the kernel demands, and large enough.
        if unsafe { libc::ioctl(fd, libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut request) } < 0 {
            // ENOENT: the calling process has died.
            return None;
        }
        // SAFETY: filled in by the kernel; all fields are plain integers.
        let request = unsafe { request.value };
        let (answer, past) = match libc::c_long::from(request.data.nr) {
            libc::SYS_bind => (self.narrow_bind(&request, ports).unwrap_or(Answer::Continue), None),
            libc::SYS_listen if self.listen(&request, ports).is_some() => {
                return Some(Report::Listens { node: self.node.clone(), call: request.id });
            }
            libc::SYS_listen => (Answer::Continue, None),
            libc::SYS_socket => (self.lend_socket(&request).map_or(Answer::Continue, Answer::Opened), None),
            _ => (Answer::Continue, self.bypass_attempt(&request, ports).unwrap_or(None)),
        };
        self.respond(request.id, answer);
        past
    }

    /// Lets a call of listen(2) return. Does nothing if it is of another guard.
    pub(crate) fn release(&self, call: u64) {
        self.respond(call, Answer::Done(0));
    }

    fn respond(&self, id: u64, answer: Answer) {
        let fd = self.listener.as_raw_fd();
        let (val, error, flags) = match answer {
            Answer::Continue => (0, 0, libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32),
            Answer::Done(errno) => (0, -errno, 0),
            Answer::Opened(fd) => (fd.into(), 0, 0),
        };
        let mut response: Padded<libc::seccomp_notif_resp> = Padded { space: [0; 64] };
        response.value = libc::seccomp_notif_resp { id, val, error, flags };
        // SAFETY: as above. ENOENT: the calling process has died, and its socket with it.
        let send = || unsafe { libc::ioctl(fd, libc::SECCOMP_IOCTL_NOTIF_SEND, &raw mut response) };
        // Without an answer the caller would block forever.
        retry_interrupted(send);
    }

    /// Carries out listen(2) at one of `ports`. `None`: that is left to the kernel.
    fn listen(&self, request: &libc::seccomp_notif, ports: &BTreeSet<u16>) -> Option<()> {
        let [fd, backlog, ..] = request.data.args;
        let (socket, _) = self.socket(request, fd as RawFd).ok()??;
        ports.get(&socket.local_addr().ok()?.as_socket()?.port())?;
        socket.listen(backlog as libc::c_int).ok()
    }

    /// Opens a raw socket for ICMP in the caller's network, and returns the descriptor that the caller has for it.
    fn lend_socket(&self, request: &libc::seccomp_notif) -> io::Result<RawFd> {
        let network = Namespace::of_process(request.pid)?;
        // Only this check guarantees that the pid has not been reused.
        if !self.still_waits(request.id) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let (kind, flags) = (socket2::Type::from(libc::SOCK_RAW), request.data.args[1] as libc::c_int);
        let socket = network
            .run(|| socket2::Socket::new(socket2::Domain::IPV4, kind, Some(socket2::Protocol::ICMPV4)))?;
        socket.set_nonblocking(flags & libc::SOCK_NONBLOCK != 0)?;
        let (srcfd, newfd_flags) = (socket.as_raw_fd() as u32, (flags & libc::SOCK_CLOEXEC) as u32);
        let added = libc::seccomp_notif_addfd { id: request.id, flags: 0, srcfd, newfd: 0, newfd_flags };
        // SAFETY: the kernel reads `added` only during the call.
        let fd = unsafe {
            libc::ioctl(self.listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_ADDFD, &raw const added)
        };
        if fd < 0 { Err(io::Error::last_os_error()) } else { Ok(fd) }
    }

    /// The target of a connect or datagram to one of the cluster's ports, if it is none of the node's links.
    fn bypass_attempt(
        &mut self,
        request: &libc::seccomp_notif,
        ports: &BTreeSet<u16>,
    ) -> io::Result<Option<Report>> {
        let connects = libc::c_long::from(request.data.nr) == libc::SYS_connect;
        let fd = request.data.args[0] as RawFd;
        for (at, length) in addresses(request)? {
            let Some(address) = local(&read_address(request.pid, at, length)?) else { continue };
            if !ports.contains(&address.port()) || self.links.contains(&address) {
                continue;
            }
            let recently = self.last_reported.get(&address).is_some_and(|at| at.elapsed() < REPORT_INTERVAL);
            if !connects && recently {
                continue;
            }
            let Some((_, datagrams)) = self.socket(request, fd)? else { return Ok(None) };
            if !connects {
                self.last_reported.insert(address, Instant::now());
            }
            return Ok(Some(Report::BypassesLink { node: self.node.clone(), address, datagrams }));
        }
        Ok(None)
    }

    /// The caller's socket `fd` and whether it is UDP. `None` if it is neither TCP nor UDP, or if the
    /// caller no longer waits.
    fn socket(
        &self,
        request: &libc::seccomp_notif,
        fd: RawFd,
    ) -> io::Result<Option<(socket2::Socket, bool)>> {
        let file = Owner::of(request.pid.cast_signed()).and_then(|owner| owner.borrow(fd));
        // Only this check guarantees that the pid has not been reused.
        let Some(file) = file.filter(|_| self.still_waits(request.id)) else { return Ok(None) };
        let socket = socket2::Socket::from(OwnedFd::from(file));
        let protocol = socket.protocol()?.map(i32::from);
        let datagrams = protocol == Some(libc::IPPROTO_UDP);
        let known = datagrams || matches!(protocol, Some(libc::IPPROTO_TCP | libc::IPPROTO_MPTCP));
        Ok(known.then_some((socket, datagrams)))
    }

    fn still_waits(&self, id: u64) -> bool {
        // SAFETY: the kernel reads `id` only during the call.
        unsafe {
            libc::ioctl(self.listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_ID_VALID, &raw const id) == 0
        }
    }

    /// Carries out a wildcard bind on loopback. On any error the kernel proceeds with the original call.
    fn narrow_bind(&self, request: &libc::seccomp_notif, ports: &BTreeSet<u16>) -> io::Result<Answer> {
        let [fd, address, length, ..] = request.data.args;
        let address = read_address(request.pid, address, length as usize)?;
        let Some(port) = wildcard_port(&address).filter(|port| ports.contains(port)) else {
            return Ok(Answer::Continue);
        };
        let Some((socket, _)) = self.socket(request, fd as RawFd)? else {
            return Ok(Answer::Continue);
        };
        let narrowed = match socket.domain()? {
            socket2::Domain::IPV4 => SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, port)),
            socket2::Domain::IPV6 => {
                let dual = Ipv4Addr::LOCALHOST.to_ipv6_mapped();
                let host = if socket.only_v6()? { Ipv6Addr::LOCALHOST } else { dual };
                SocketAddr::V6(SocketAddrV6::new(host, port, 0, 0))
            }
            _ => return Ok(Answer::Continue),
        };
        Ok(match socket.bind(&SockAddr::from(narrowed)) {
            Ok(()) => Answer::Done(0),
            Err(error) => match error.raw_os_error() {
                // This machine has no ::1.
                Some(libc::EADDRNOTAVAIL) | None => Answer::Continue,
                Some(errno) => Answer::Done(errno),
            },
        })
    }
}

/// Repeats a call that was interrupted by a signal.
fn retry_interrupted(mut call: impl FnMut() -> libc::c_int) {
    while call() < 0 && io::Error::last_os_error().kind() == io::ErrorKind::Interrupted {}
}

/// Addresses and lengths of the sockaddrs in the caller's memory to which it connects or sends.
fn addresses(request: &libc::seccomp_notif) -> io::Result<Vec<(u64, usize)>> {
    let [_, second, third, _, fifth, sixth] = request.data.args;
    let (size, count) = match libc::c_long::from(request.data.nr) {
        libc::SYS_connect => return Ok(vec![(second, third as usize)]),
        libc::SYS_sendto => return Ok(vec![(fifth, sixth as usize)]),
        libc::SYS_sendmmsg => (size_of::<libc::mmsghdr>(), (third as usize).min(MESSAGES)),
        _ => (size_of::<libc::msghdr>(), 1),
    };
    let headers = read_memory(request.pid, second, size * count)?;
    let named = headers.chunks_exact(size).filter_map(|header| {
        let name = header.get(offset_of!(libc::msghdr, msg_name)..)?.first_chunk()?;
        let length = header.get(offset_of!(libc::msghdr, msg_namelen)..)?.first_chunk()?;
        let name = u64::from_ne_bytes(*name);
        (name != 0).then_some((name, u32::from_ne_bytes(*length) as usize))
    });
    Ok(named.collect())
}

/// The sockaddr in the calling thread's memory.
fn read_address(thread: u32, address: u64, length: usize) -> io::Result<Vec<u8>> {
    read_memory(thread, address, length.min(size_of::<libc::sockaddr_storage>()))
}

fn read_memory(thread: u32, address: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    let remote = [RemoteIoVec { base: address as usize, len: length }];
    let mut local = [io::IoSliceMut::new(&mut bytes)];
    // Three times as fast as opening /proc/PID/mem, but forbidden in some containers.
    let read = process_vm_readv(nix::unistd::Pid::from_raw(thread.cast_signed()), &mut local, &remote);
    if read != Ok(length) {
        File::open(format!("/proc/{thread}/mem"))?.read_exact_at(&mut bytes, address)?;
    }
    Ok(bytes)
}

/// Parses a sockaddr (ip(7), ipv6(7)). IPv4-mapped IPv6 addresses are returned as IPv4.
fn socket_address(bytes: &[u8]) -> Option<SocketAddr> {
    let family = u16::from_ne_bytes(*bytes.first_chunk()?);
    let port = u16::from_be_bytes(*bytes.get(2..)?.first_chunk()?);
    let ip = match i32::from(family) {
        // The kernel refuses a short sockaddr_in.
        libc::AF_INET | libc::AF_UNSPEC if bytes.len() >= 16 => {
            IpAddr::V4(Ipv4Addr::from(*bytes.get(4..)?.first_chunk::<4>()?))
        }
        libc::AF_INET6 if bytes.len() >= 24 => {
            Ipv6Addr::from(*bytes.get(8..)?.first_chunk::<16>()?).to_canonical()
        }
        _ => return None,
    };
    Some(SocketAddr::new(ip, port))
}

/// The port of a wildcard sockaddr.
pub(super) fn wildcard_port(address: &[u8]) -> Option<u16> {
    socket_address(address).filter(|address| address.ip().is_unspecified()).map(|address| address.port())
}

/// The loopback address at which a connect to this sockaddr arrives. Connecting to the wildcard address
/// means loopback.
pub(super) fn local(address: &[u8]) -> Option<SocketAddr> {
    let mut address = socket_address(address)?;
    match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(ip) if ip.is_unspecified() => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    address.ip().is_loopback().then_some(address)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::{local, wildcard_port};

    fn bytes(address: &str) -> Vec<u8> {
        let address = socket2::SockAddr::from(address.parse::<SocketAddr>().unwrap());
        // SAFETY: a SockAddr is valid for its length.
        unsafe { std::slice::from_raw_parts(address.as_ptr().cast::<u8>(), address.len() as usize) }.to_vec()
    }

    #[test]
    fn only_wildcard_addresses_have_a_wildcard_port() {
        assert_eq!(wildcard_port(&bytes("0.0.0.0:8000")), Some(8000));
        assert_eq!(wildcard_port(&bytes("[::]:8000")), Some(8000));
        assert_eq!(wildcard_port(&bytes("[::ffff:0.0.0.0]:8000")), Some(8000));
        assert_eq!(wildcard_port(&bytes("127.0.0.1:8000")), None);
        assert_eq!(wildcard_port(&bytes("[::1]:8000")), None);
        assert_eq!(wildcard_port(&bytes("0.0.0.0:8000")[..8]), None);
        assert_eq!(wildcard_port(&[]), None);
    }

    #[test]
    fn only_loopback_and_wildcard_addresses_are_local() {
        let local = |address: &str| local(&bytes(address)).map(|address| address.to_string());
        for (asked, arrives) in [
            ("127.0.0.1:8000", "127.0.0.1:8000"),
            ("127.33.2.1:8000", "127.33.2.1:8000"),
            ("[::ffff:127.0.0.1]:8000", "127.0.0.1:8000"),
            ("[::1]:8000", "[::1]:8000"),
            ("0.0.0.0:8000", "127.0.0.1:8000"),
            ("[::]:8000", "[::1]:8000"),
        ] {
            assert_eq!(local(asked).as_deref(), Some(arrives), "{asked}");
        }
        assert_eq!(local("192.0.2.1:8000"), None);
    }
}
