//! Which of a node's packets are for the proxies. The network around the node takes these, and the relay all others.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd as _;

use socket2::{Domain, SockFilter, Socket, Type};

use super::frame::{Head, IGMP, TCP, UDP};
use crate::machine::Machine;
use crate::machine::netlink::{AROUND, Netlink, Rule};
use crate::state::Link;

/// The first of the ports that a new network chooses for connections (ip(7)), and so for those of the proxies.
const FIRST_CHOSEN: u16 = 32_768;
/// The kernel limits the memory of a filter, and a jump to 255 steps. What it lets pass is compared again.
const MOST_STEPS: usize = 1000;
const MOST_OF_AN_ADDRESS: usize = 80;

/// Packets to one address, by their protocol and port.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    /// A proxy listens at this port.
    To(u8, u16),
    /// A proxy connects to this port of the node, which answers from it.
    From(u16),
}

pub(super) struct Claims(BTreeSet<(Ipv4Addr, Claim)>);

impl Claims {
    pub fn of<'a>(node: usize, links: impl Iterator<Item = &'a Link>) -> Self {
        let mut claims = BTreeSet::new();
        for link in links {
            if let (IpAddr::V4(address), port) = (link.site.address.ip(), link.site.address.port())
                && link.from == node
                && !address.is_loopback()
            {
                claims.insert((address, Claim::To(TCP, port)));
                claims.extend(link.has_udp.then_some((address, Claim::To(UDP, port))));
            }
            let sources = link.upstreams.iter().filter_map(|way| way.from).filter(|_| link.to == node);
            claims.extend(sources.map(|source| (source, Claim::From(link.port.number))));
        }
        Self(claims)
    }

    pub fn has(&self, head: &Head) -> bool {
        let (address, port) = (*head.destination.ip(), head.destination.port());
        let is_answer = head.protocol == TCP && port >= FIRST_CHOSEN;
        self.0.contains(&(address, Claim::To(head.protocol, port)))
            || is_answer && self.0.contains(&(address, Claim::From(head.source.port())))
    }

    /// Has the network around `machine` take what is claimed, and leave all else that goes to `peers` unanswered. `all_tcp`: it
    /// takes all TCP, and so refuses connections to other ports.
    pub fn enforce(&self, machine: &Machine, peers: &[Ipv4Addr], all_tcp: bool) -> io::Result<()> {
        machine.around.run(|| {
            let mut netlink = Netlink::open()?;
            let device = netlink.up(AROUND)?;
            for address in histories::sorted(self.0.iter().map(|(address, _)| *address)) {
                // Those of peers are there already.
                let _ = netlink.address(device, address, machine.address, 32);
            }
            let claimed = self.0.iter().map(|&(address, claim)| {
                let (protocol, from, to) = match claim {
                    Claim::To(protocol, port) => (protocol, None, (port, port)),
                    Claim::From(port) => (TCP, Some((port, port)), (FIRST_CHOSEN, u16::MAX)),
                };
                Rule { address: Some(address), protocol: Some(protocol), from, to: Some(to) }
            });
            let streams = all_tcp.then_some(Rule { protocol: Some(TCP), ..Rule::default() });
            netlink.take_only(claimed.chain(streams), peers)
        })
    }

    /// A socket that receives what `machine` sends and is not claimed, and whose frames arrive at `machine`.
    pub fn socket(&self, machine: &Machine) -> io::Result<Socket> {
        /// From linux/if_packet.h.
        const PACKET_VNET_HDR: libc::c_int = 15;
        machine.around.run(|| {
            // Without a protocol it receives nothing until it is bound.
            let socket = Socket::new(Domain::PACKET, Type::RAW, None)?;
            socket.set_nonblocking(true)?;
            socket.attach_filter(&self.filter())?;
            crate::udp::enlarge(&socket);
            // SAFETY: zeros are valid for the struct.
            let mut address: libc::sockaddr_ll = unsafe { std::mem::zeroed() };
            address.sll_family = libc::AF_PACKET as u16;
            address.sll_protocol = (libc::ETH_P_IP as u16).to_be();
            address.sll_ifindex = nix::net::if_::if_nametoindex(AROUND)?.cast_signed();
            let (fd, on) = (socket.as_raw_fd(), 1_i32);
            // SAFETY: both values have the stated lengths, and outlive the calls.
            let is_done = unsafe {
                libc::setsockopt(fd, libc::SOL_PACKET, PACKET_VNET_HDR, (&raw const on).cast(), 4) == 0
                    && libc::bind(fd, (&raw const address).cast(), size_of_val(&address) as _) == 0
            };
            if is_done { Ok(socket) } else { Err(io::Error::last_os_error()) }
        })
    }

    /// A program of classic BPF that refuses claimed packets, so that the proxies' traffic is not copied.
    fn filter(&self) -> Vec<SockFilter> {
        use libc::{BPF_ABS, BPF_ALU, BPF_B, BPF_H, BPF_JEQ, BPF_JGE, BPF_JMP, BPF_LD, BPF_LSH, BPF_MEM};
        use libc::{BPF_MISC, BPF_OR, BPF_RET, BPF_ST, BPF_W, BPF_X};
        let step = |code: u32, value: u32| SockFilter::new(code as u16, 0, 0, value);
        let unless = |test: u32, value: u32, skip: usize| {
            SockFilter::new((BPF_JMP | test) as u16, 0, skip as u8, value)
        };
        let load = |size: u32, offset: u32| step(BPF_LD | BPF_ABS | size, offset);
        let (refuse, accept) = (|| step(BPF_RET, 0), || step(BPF_RET, u32::MAX));
        // Word 0 of its memory gets the protocol and the destination port. Word 1 gets the protocol and the source port, if the
        // packet may be an answer to a proxy.
        let mut program = vec![
            load(BPF_B, 23),
            // The kernel sends these by timers of its own, and no node needs them.
            unless(BPF_JEQ, IGMP.into(), 1),
            refuse(),
            step(BPF_ALU | BPF_LSH, 16),
            step(BPF_MISC, 0),
            step(BPF_ST, 1),
            load(BPF_B, 14),
            SockFilter::new((BPF_JMP | BPF_JEQ) as u16, 1, 0, 0x45),
            accept(),
            load(BPF_H, 36),
            unless(BPF_JGE, FIRST_CHOSEN.into(), 3),
            load(BPF_H, 34),
            step(BPF_ALU | BPF_OR | BPF_X, 0),
            step(BPF_ST, 1),
            load(BPF_H, 36),
            step(BPF_ALU | BPF_OR | BPF_X, 0),
            step(BPF_ST, 0),
        ];
        let claims: Vec<_> = self.0.iter().collect();
        for group in claims.chunk_by(|one, other| one.0 == other.0) {
            let tests = group.iter().take(MOST_OF_AN_ADDRESS).flat_map(|(_, claim)| {
                let (word, protocol, port) = match *claim {
                    Claim::To(protocol, port) => (0, protocol, port),
                    Claim::From(port) => (1, TCP, port),
                };
                let value = u32::from(protocol) << 16 | u32::from(port);
                [step(BPF_LD | BPF_MEM, word), unless(BPF_JEQ, value, 1), refuse()]
            });
            let tests: Vec<_> = tests.collect();
            if program.len() + tests.len() < MOST_STEPS {
                program.extend([load(BPF_W, 30), unless(BPF_JEQ, group[0].0.into(), tests.len())]);
                program.extend(tests);
            }
        }
        program.push(accept());
        program
    }
}
