//! Takes real time and chance out of TCP and UDP.

use std::collections::{BTreeSet, VecDeque};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, AsRawFd as _, FromRawFd as _};
use std::os::unix::fs::MetadataExt as _;

use libc::c_int;
use nix::errno::Errno;
use nix::sched::{CloneFlags, setns};
use socket2::{Domain, SockRef, Socket, Type};
use tracer::ptrace::Tid;

use super::calls::RETRY;
use super::state::{Entry, SECOND, Served, Simulation, Turn, Wait, Wakes, fail};
use super::transfers::{deadline, is_blocking};

const IP_LOCAL_PORT_RANGE: c_int = 51;
const SO_BINDTOIFINDEX: c_int = 62;
const SO_NETNS_COOKIE: c_int = 71;
const SIOCGSKNS: u32 = 0x894c;
const SYN_SENT: u8 = 2;
/// The usual range of ports that the kernel chooses.
const PORTS: std::ops::Range<u32> = 32_768..61_000;
/// So many ports are tried for a call, which may fail in the same way for another reason.
const MOST_PORTS: usize = 1000;

/// What TCP would tune by real time, in /proc/sys/net/ipv4.
const SETTINGS: [(&str, &str); 13] = [
    ("tcp_congestion_control", "reno"),
    ("tcp_slow_start_after_idle", "0"),
    ("tcp_moderate_rcvbuf", "0"),
    ("tcp_autocorking", "0"),
    ("tcp_early_retrans", "0"),
    ("tcp_no_metrics_save", "1"),
    ("tcp_rmem", "4096 4000000 4000000"),
    ("tcp_wmem", "4096 4000000 4000000"),
    ("tcp_tso_rtt_log", "0"),
    ("tcp_min_tso_segs", "64"),
    ("tcp_pingpong_thresh", "255"),
    ("tcp_max_tw_buckets", "0"),
    ("icmp_ratemask", "0"),
];

#[derive(Default)]
pub struct Sockets {
    ports_given: u32,
    /// The networks that have the [`SETTINGS`].
    networks: BTreeSet<u64>,
    /// By their time.
    unanswered: VecDeque<Request>,
}

/// A request to connect that was lost, and is sent again by the simulated clock.
struct Request {
    due: u64,
    process: Tid,
    fd: u64,
    inode: u64,
    address: Vec<u8>,
}

fn set(socket: &impl AsFd, level: c_int, name: c_int, value: u32) -> nix::Result<c_int> {
    // SAFETY: the value has the stated length.
    Errno::result(unsafe {
        libc::setsockopt(socket.as_fd().as_raw_fd(), level, name, (&raw const value).cast(), 4)
    })
}

/// The first bytes of an option; 0 if the socket has none such.
fn get(socket: &File, level: c_int, name: c_int) -> u64 {
    let (mut value, mut length) = (0_u64, 8);
    // SAFETY: the kernel writes at most the stated length.
    unsafe { libc::getsockopt(socket.as_raw_fd(), level, name, (&raw mut value).cast(), &raw mut length) };
    value
}

fn is_connecting(socket: &File) -> bool {
    get(socket, libc::IPPROTO_TCP, libc::TCP_INFO) as u8 == SYN_SENT
}

fn connect(socket: &File, address: &[u8]) -> nix::Result<c_int> {
    // SAFETY: the address has the stated length.
    Errno::result(unsafe { libc::connect(socket.as_raw_fd(), address.as_ptr().cast(), address.len() as _) })
}

pub fn probe() -> io::Result<()> {
    let chosen =
        set(&Socket::new(Domain::IPV4, Type::STREAM, None)?, libc::IPPROTO_IP, IP_LOCAL_PORT_RANGE, 0);
    chosen.map(drop).map_err(|_| io::Error::other("simulated time needs Linux 6.3 or later"))
}

impl Sockets {
    pub fn next_due(&self) -> Option<u64> {
        self.unanswered.front().map(|request| request.due)
    }

    /// Decides which port a socket gets if the kernel is to choose one. `false`: it needs none.
    pub fn choose_port(&mut self, socket: &File) -> bool {
        let has_none = SockRef::from(socket)
            .local_addr()
            .is_ok_and(|own| own.as_socket().is_some_and(|own| own.port() == 0));
        has_none && self.next_port(socket)
    }

    fn next_port(&mut self, socket: &File) -> bool {
        self.ports_given = (self.ports_given + 1) % PORTS.len() as u32;
        set(socket, libc::IPPROTO_IP, IP_LOCAL_PORT_RANGE, (PORTS.start + self.ports_given) * 0x1_0001)
            .is_ok()
    }

    /// Sets up the network of a socket when it is first used, and so has its routes.
    fn calm(&mut self, socket: &File) -> io::Result<()> {
        // This one is older than the settings. UDP has no such option.
        let _ = SockRef::from(socket).set_tcp_congestion(b"reno");
        if self.networks.insert(get(socket, libc::SOL_SOCKET, SO_NETNS_COOKIE)) {
            // SAFETY: the request has no argument, and returns a new descriptor.
            let network =
                unsafe { File::from_raw_fd(Errno::result(libc::ioctl(socket.as_raw_fd(), SIOCGSKNS as _))?) };
            setns(network, CloneFlags::CLONE_NEWNET)?;
            for (name, value) in SETTINGS {
                // Older kernels lack some.
                let _ = fs::write(format!("/proc/sys/net/ipv4/{name}"), value);
            }
            network::machine::hasten_routes()?;
        }
        Ok(())
    }

    /// Keeps the kernel from repeating a lost request by its own clock: a socket on a device that does not exist sends nothing.
    fn postpone(&mut self, socket: &File, request: Request) {
        if is_connecting(socket) && set(socket, libc::SOL_SOCKET, SO_BINDTOIFINDEX, i32::MAX as u32).is_ok() {
            self.unanswered.push_back(request);
        }
    }
}

impl Simulation<'_> {
    pub fn bind_or_connect(&mut self, entry: &Entry) -> Turn<Served> {
        let (call, tid, [fd, address, length, ..]) = (&entry.call, entry.call.tid, entry.call.arguments);
        let address = tid.read_bytes(address, (length as u32).clamp(4, 28) as usize);
        let Some((socket, address)) = self.borrow(tid, fd).zip(address) else { return Ok(Served::Run) };
        let is_internet = [libc::AF_INET, libc::AF_INET6].contains(&address[0].into());
        if is_internet && let Err(error) = self.sockets.calm(&socket) {
            return self
                .refuse(tid, &format!("uses a network that cannot be set up for simulated time ({error})"));
        }
        if call.number == libc::SYS_bind && !(is_internet && address[2..4] == [0, 0]) {
            return Ok(Served::Run);
        }
        let (was_connecting, is_chosen) = (is_connecting(&socket), self.sockets.choose_port(&socket));
        let mut result = self.attempt(call, &[])?;
        for _ in 0..MOST_PORTS {
            let is_taken = result.is_some_and(|it| {
                [libc::EADDRINUSE, libc::EADDRNOTAVAIL, libc::EAGAIN].contains(&(-it as c_int))
            });
            if !(is_chosen && is_taken && self.sockets.next_port(&socket) && self.repeat(tid)?) {
                break;
            }
            result = self.attempt(call, &[])?;
        }
        if !was_connecting && let Ok(about) = socket.metadata() {
            let process = self.thread(tid)?.process;
            self.sockets.postpone(
                &socket,
                Request { due: self.now + SECOND, process, fd, inode: about.ino(), address },
            );
        }
        let until = deadline(entry, &socket, libc::POLLOUT);
        Ok(match result {
            Some(_) => Served::Done,
            None if self.now >= until => fail(if is_internet { libc::EINPROGRESS } else { libc::EAGAIN }),
            None if is_internet => {
                Served::Wait(Wait { until, files: vec![(socket, libc::POLLOUT)], also: Wakes::Signals })
            }
            None => Served::Wait(Wait::new(until.min(self.now + RETRY), Wakes::Signals)),
        })
    }

    pub fn connect_again(&mut self) {
        while self.sockets.next_due().is_some_and(|due| due <= self.now)
            && let Some(request) = self.sockets.unanswered.pop_front()
        {
            let socket = self.threads_of(request.process).next().and_then(|tid| self.borrow(tid, request.fd));
            let is_same = |socket: &File| socket.metadata().is_ok_and(|about| about.ino() == request.inode);
            let Some(socket) = socket.filter(is_same).filter(is_connecting) else { continue };
            let was_blocking = is_blocking(&socket);
            // None of these fails on a socket that is connecting. Its owner must not see the errors of the abandoned request.
            let _ = SockRef::from(&socket).set_nonblocking(true);
            let _ = connect(&socket, &[0; 16]);
            let _ = set(&socket, libc::SOL_SOCKET, SO_BINDTOIFINDEX, 0);
            while get(&socket, libc::SOL_SOCKET, libc::SO_ERROR) != 0 {}
            let _ = (0..MOST_PORTS).find(|_| {
                self.sockets.next_port(&socket)
                    && connect(&socket, &request.address) != Err(Errno::EADDRNOTAVAIL)
            });
            let _ = SockRef::from(&socket).set_nonblocking(!was_blocking);
            self.sockets.postpone(&socket, Request { due: self.now + SECOND, ..request });
        }
    }
}
