//! Socket queries via sock_diag(7): two system calls per socket, however many sockets exist. Where that is
//! unavailable (some sandboxes), via /proc/net/tcp and /proc/net/udp.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket};

use super::{ConnectionEnd, Listening, Sender, proc};
use crate::machine::{Machine, Namespace};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const NLM_F_REQUEST: u16 = 1;
const NLM_F_DUMP: u16 = 0x300;
const HEADER: usize = 16;
/// Size of struct inet_diag_msg without attributes.
const ENTRY: usize = 72;

const TCP_LISTEN: u8 = 10;
/// All states in which data can still be sent: all but TIME_WAIT (6), CLOSE (7) and LISTEN.
const LIVE: u32 = 0xfff & !(1 << 6) & !(1 << 7) & !(1 << 10);
const ANY: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);
const ANY_V6: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 0);

/// Maximum age of the list of all datagram sockets. Building it takes 40 µs or more, growing with the number
/// of sockets.
const LIST_FOR: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(in super::super) struct Sockets {
    /// The network namespace to query, and the machine's own address there. Default: this process's namespace.
    network: Namespace,
    own: Option<Ipv4Addr>,
    /// Whether nobody reaches its loopback.
    is_container: bool,
    netlink: Option<OwnedFd>,
    sequence: u32,
    /// All datagram sockets, and when they were listed.
    datagrams: Option<(Instant, Vec<SocketAddr>)>,
}

struct SocketEntry {
    state: u8,
    /// The accept queue of this listener is full.
    full: bool,
    sender: Sender,
    end: ConnectionEnd,
}

impl Sockets {
    /// Queries the sockets of a machine.
    pub fn inside(machine: &Machine) -> Self {
        let (network, is_container) = (machine.inside.clone(), machine.gateway().is_some());
        Self { network, own: Some(machine.address), is_container, ..Self::default() }
    }

    /// How `port` is listened on, on loopback or at the machine's own address.
    pub fn listening(&mut self, port: u16) -> Option<Listening> {
        let asked = self.addresses(port).map(|place| match place {
            Some(place) => self.query(libc::IPPROTO_TCP, place, if place.is_ipv4() { ANY } else { ANY_V6 }),
            None => Ok(None),
        });
        let mut found = [None, None, None];
        for (found, asked) in found.iter_mut().zip(asked) {
            match asked {
                Ok(entry) => *found = entry.filter(|entry| entry.state == TCP_LISTEN),
                Err(_) => return self.network.run(|| Ok(proc::listening(port, self.own))).ok()?,
            }
        }
        combine(&found)
    }

    /// All TCP listeners and all UDP sockets of a machine. `None` without a machine.
    pub fn all(&mut self) -> Option<[Vec<SocketAddr>; 2]> {
        self.own?;
        let local = |ends: Vec<ConnectionEnd>| ends.into_iter().map(|end| end.local).collect();
        let listeners = self.list(libc::IPPROTO_TCP, 1 << TCP_LISTEN).map(local);
        let datagrams = self.list(libc::IPPROTO_UDP, u32::MAX).map(local);
        let listeners = listeners.or_else(|_| self.network.run(proc::listeners)).ok()?;
        Some([listeners, datagrams.or_else(|_| self.network.run(proc::datagrams)).ok()?])
    }

    /// Whether the accept queue of a listener at `port` is full; the kernel ignores further connections.
    pub fn is_full(&mut self, port: u16) -> bool {
        let asked = self.addresses(port).into_iter().flatten();
        let any = |place: SocketAddr| if place.is_ipv4() { ANY } else { ANY_V6 };
        asked
            .filter_map(|place| self.query(libc::IPPROTO_TCP, place, any(place)).ok()?)
            .any(|found| found.full)
    }

    /// Ends the connections that a machine has accepted at `ports`, also those in `TIME_WAIT`. A kernel may lack that call.
    pub fn forget(&mut self, ports: &[u16]) {
        let all =
            self.own.and_then(|_| self.list(libc::IPPROTO_TCP, !(1 << TCP_LISTEN)).ok()).unwrap_or_default();
        let ends =
            all.iter().filter(|end| ports.contains(&end.local.port())).map(|end| (end.local, end.remote));
        // In one order, for simulated time.
        for (local, remote) in histories::sorted(ends) {
            let family = if local.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 };
            let _ = self.ask((family, libc::IPPROTO_TCP), local, remote, u32::MAX, (SOCK_DESTROY, 0));
        }
        // It has the answers to the requests that failed.
        self.netlink = None;
    }

    /// The end of a connection that has these addresses.
    pub fn sender(&mut self, local: SocketAddr, remote: SocketAddr) -> Option<Sender> {
        let found = self.query(libc::IPPROTO_TCP, local, remote).ok()??;
        (found.state != TCP_LISTEN).then_some(found.sender)
    }

    /// 127.0.0.1, ::1 and the machine's own address, if any.
    fn addresses(&self, port: u16) -> [Option<SocketAddr>; 3] {
        let v4 = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let v6 = SocketAddr::from((Ipv6Addr::LOCALHOST, port));
        let [v4, v6] = [v4, v6].map(|loopback| (!self.is_container).then_some(loopback));
        [v4, v6, self.own.map(|own| (own, port).into())]
    }

    /// How datagrams are received at `port`; see [`Self::listening`].
    pub fn receiving(&mut self, port: u16) -> Option<Listening> {
        // For UDP the kernel swaps source and destination ("historical reasons").
        let found = self.addresses(port).map(|place| {
            let place = place?;
            self.query(libc::IPPROTO_UDP, if place.is_ipv4() { ANY } else { ANY_V6 }, place).ok()?
        });
        if let Some(listening) = combine(&found) {
            return Some(listening);
        }
        // Connected sockets do not match the query above, and some kernels support sock_diag for TCP only.
        let list = match self.datagrams.take() {
            Some((at, list)) if at.elapsed() < LIST_FOR => (at, list),
            _ => (Instant::now(), self.network.run(proc::datagrams).unwrap_or_default()),
        };
        let receiving = proc::at_port(list.1.iter().map(|local| (local.ip(), local.port())), port, self.own);
        self.datagrams = Some(list);
        receiving
    }

    /// All ends of live TCP connections. Errors: neither sock_diag nor /proc works.
    pub fn ends(&mut self) -> io::Result<Vec<ConnectionEnd>> {
        self.list(libc::IPPROTO_TCP, LIVE).or_else(|_| self.network.run(proc::ends))
    }

    fn query(
        &mut self,
        protocol: i32,
        local: SocketAddr,
        remote: SocketAddr,
    ) -> io::Result<Option<SocketEntry>> {
        let family = if local.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 };
        self.ask((family, protocol), local, remote, u32::MAX, (SOCK_DIAG_BY_FAMILY, 0))?;
        let mut answer = [0; 4096];
        let length = self.receive(&mut answer)?;
        let mut found = None;
        let absent = |errno| matches!(errno, Errno::ENOENT | Errno::EADDRNOTAVAIL);
        match messages(&answer[..length], |entry| found = Some(entry)) {
            Err(errno) if !absent(errno) => Err(errno.into()),
            _ => Ok(found),
        }
    }

    /// All sockets in one of `states`, a set of bits.
    fn list(&mut self, protocol: i32, states: u32) -> io::Result<Vec<ConnectionEnd>> {
        let (mut ends, mut answer) = (Vec::new(), vec![0; 32 * 1024]);
        for (family, any) in [(AddressFamily::Inet, ANY), (AddressFamily::Inet6, ANY_V6)] {
            self.ask((family, protocol), any, any, states, (SOCK_DIAG_BY_FAMILY, NLM_F_DUMP))?;
            let mut is_complete = false;
            while !is_complete {
                let length = self.receive(&mut answer)?;
                is_complete = messages(&answer[..length], |found| ends.push(found.end))?;
            }
        }
        Ok(ends)
    }

    fn ask(
        &mut self,
        (family, protocol): (AddressFamily, i32),
        local: SocketAddr,
        remote: SocketAddr,
        states: u32,
        (kind, flags): (u16, u16),
    ) -> io::Result<()> {
        self.sequence = self.sequence.wrapping_add(1);
        let mut request = Vec::with_capacity(HEADER + 56);
        request.extend(((HEADER + 56) as u32).to_ne_bytes());
        request.extend(kind.to_ne_bytes());
        request.extend((NLM_F_REQUEST | flags).to_ne_bytes());
        request.extend(self.sequence.to_ne_bytes());
        request.extend([0; 4]);
        request.extend([family as u8, protocol as u8, 0, 0]);
        request.extend(states.to_ne_bytes());
        request.extend(local.port().to_be_bytes());
        request.extend(remote.port().to_be_bytes());
        for address in [local, remote] {
            match address.ip() {
                IpAddr::V4(ip) => {
                    request.extend(ip.octets());
                    request.extend([0; 12]);
                }
                IpAddr::V6(ip) => request.extend(ip.octets()),
            }
        }
        // Any interface, no cookie.
        request.extend([0; 4]);
        request.extend([0xff; 8]);

        // A failed query can leave unread responses: the next query uses a new socket.
        let netlink = match self.netlink.take() {
            Some(netlink) => netlink,
            None => self.network.run(|| {
                let (family, kind) = (AddressFamily::Netlink, SockType::Datagram);
                Ok(socket(family, kind, SockFlag::SOCK_CLOEXEC, SockProtocol::NetlinkSockDiag)?)
            })?,
        };
        send(netlink.as_raw_fd(), &request, MsgFlags::empty())?;
        self.netlink = Some(netlink);
        Ok(())
    }

    fn receive(&mut self, answer: &mut [u8]) -> io::Result<usize> {
        let netlink = self.netlink.take().ok_or(io::ErrorKind::NotConnected)?;
        // The kernel answers before `send` returns.
        let length = recv(netlink.as_raw_fd(), answer, MsgFlags::MSG_DONTWAIT)?;
        self.netlink = Some(netlink);
        Ok(length)
    }
}

/// Combines the results for 127.0.0.1, ::1 and the machine's own address.
fn combine(found: &[Option<SocketEntry>; 3]) -> Option<Listening> {
    let [v4, v6, own] = found.each_ref().map(Option::is_some);
    let any = |found: &SocketEntry| found.end.local.ip().to_canonical().is_unspecified();
    let wildcard = found.iter().flatten().any(any);
    (v4 || v6 || own).then_some(Listening {
        only_v6: v6 && !v4 && !own,
        wildcard,
        only_own: own && !v4 && !v6,
    })
}

/// Returns whether the last message of a dump was included.
fn messages(mut bytes: &[u8], mut entry: impl FnMut(SocketEntry)) -> Result<bool, Errno> {
    while let Some(length) = word(bytes, 0) {
        let length = length as usize;
        if length < HEADER || length > bytes.len() {
            return Err(Errno::EBADMSG);
        }
        let payload = &bytes[HEADER..length];
        match u16::from_ne_bytes([bytes[4], bytes[5]]) {
            NLMSG_DONE => return Ok(true),
            NLMSG_ERROR => {
                let code = word(payload, 0).ok_or(Errno::EBADMSG)?;
                return Err(Errno::from_raw((code as i32).wrapping_neg()));
            }
            SOCK_DIAG_BY_FAMILY => entry(parse(payload).ok_or(Errno::EBADMSG)?),
            _ => {}
        }
        // Messages are aligned to 4 bytes.
        bytes = bytes.get((length + 3) & !3..).unwrap_or_default();
    }
    Ok(false)
}

fn word(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}

fn parse(entry: &[u8]) -> Option<SocketEntry> {
    if entry.len() < ENTRY {
        return None;
    }
    let address = |at: usize, port: usize| -> Option<SocketAddr> {
        let ip = if i32::from(entry[0]) == libc::AF_INET {
            IpAddr::V4(Ipv4Addr::from(<[u8; 4]>::try_from(&entry[at..at + 4]).ok()?))
        } else {
            Ipv6Addr::from(<[u8; 16]>::try_from(&entry[at..at + 16]).ok()?).to_canonical()
        };
        Some(SocketAddr::new(ip, u16::from_be_bytes([entry[port], entry[port + 1]])))
    };
    let end = ConnectionEnd { local: address(8, 4)?, remote: address(24, 6)?, inode: word(entry, 68)? };
    // For a listener, these fields are the length of the accept queue and its limit.
    let full = entry[1] == TCP_LISTEN && word(entry, 56)? > word(entry, 60)?;
    // The timers of retransmission and of probes for a closed window.
    let repeats_in =
        Duration::from_millis(if [1, 4].contains(&entry[2]) { word(entry, 52)?.into() } else { 0 });
    let sender = Sender { unacknowledged: word(entry, 60)?, repeats_in, is_closed: end.inode == 0 };
    Some(SocketEntry { state: entry[1], full, sender, end })
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream, UdpSocket};
    use std::os::linux::fs::MetadataExt;

    use super::*;

    fn inode(socket: &impl std::os::fd::AsFd) -> u32 {
        let fd = socket.as_fd().try_clone_to_owned().unwrap();
        u32::try_from(std::fs::File::from(fd).metadata().unwrap().st_ino()).unwrap()
    }

    /// Waits, as a child forked by another test may hold our sockets until it calls exec.
    fn closes(address: &str, mut is_closed: impl FnMut() -> bool) {
        let deadline = Instant::now() + Duration::from_secs(30);
        while !is_closed() {
            assert!(Instant::now() < deadline, "{address}, closed");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Addresses to bind, and how they are seen.
    type Cases = [(&'static str, Listening); 2];

    const V4: Cases = [
        ("127.0.0.1", Listening { only_v6: false, wildcard: false, only_own: false }),
        ("0.0.0.0", Listening { only_v6: false, wildcard: true, only_own: false }),
    ];
    const V6: Cases = [
        ("::1", Listening { only_v6: true, wildcard: false, only_own: false }),
        ("::", Listening { only_v6: false, wildcard: true, only_own: false }),
    ];

    /// A port from `first` on that nobody uses. An ephemeral one may be in use at another address at the same time, and would be seen.
    fn unused_port(first: u16) -> u16 {
        let mut sockets = Sockets::default();
        (first..).find(|port| sockets.listening(*port).or(sockets.receiving(*port)).is_none()).unwrap()
    }

    fn listeners_are_seen(cases: Cases, port: u16) {
        let mut sockets = Sockets::default();
        for (address, expected) in cases {
            let listener = TcpListener::bind((address, port)).unwrap();
            assert_eq!(sockets.listening(port), Some(expected), "{address}");
            assert_eq!(proc::listening(port, None), Some(expected), "{address} by /proc");
            drop(listener);
            closes(address, || sockets.listening(port).is_none() && proc::listening(port, None).is_none());
        }
    }

    fn receivers_are_seen(cases: Cases, port: u16) {
        let mut sockets = Sockets::default();
        for (address, expected) in cases {
            let socket = UdpSocket::bind((address, port)).unwrap();
            assert_eq!(sockets.receiving(port), Some(expected), "{address}");
            sockets.datagrams = None;
            drop(socket);
            closes(address, || {
                let seen = sockets.receiving(port);
                sockets.datagrams = None;
                seen.is_none()
            });
        }
    }

    #[test]
    fn sockets_of_ipv4_are_seen_by_address() {
        let port = unused_port(9_640);
        listeners_are_seen(V4, port);
        receivers_are_seen(V4, port);
    }

    #[test]
    #[ignore = "slow tier: needs IPv6"]
    fn sockets_of_ipv6_are_seen_by_address() {
        let port = unused_port(9_660);
        listeners_are_seen(V6, port);
        receivers_are_seen(V6, port);
    }

    #[test]
    fn a_connected_receiver_is_seen() {
        let mut sockets = Sockets::default();
        let (one, other) = (UdpSocket::bind("127.0.0.1:0").unwrap(), UdpSocket::bind("127.0.0.1:0").unwrap());
        one.connect(other.local_addr().unwrap()).unwrap();
        let seen = sockets.receiving(one.local_addr().unwrap().port());
        assert_eq!(seen, Some(Listening { only_v6: false, wildcard: false, only_own: false }), "connected");
    }

    #[test]
    fn ends_of_connections_are_listed() {
        let mut sockets = Sockets::default();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let opener = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (accepted, _) = listener.accept().unwrap();
        let (local, remote) = (opener.local_addr().unwrap(), opener.peer_addr().unwrap());
        let expected = ConnectionEnd { local, remote, inode: inode(&opener) };
        assert!(sockets.ends().unwrap().contains(&expected));
        assert!(proc::ends().unwrap().contains(&expected));
        drop(accepted);
    }
}
