//! Devices, addresses, routes and rules, by rtnetlink(7).

use std::ffi::CStr;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd as _, OwnedFd};

use nix::errno::Errno;
use nix::net::if_::if_nametoindex;
use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket};

// linux/rtnetlink.h, linux/if_link.h, linux/if_addr.h, linux/veth.h
const NEW_LINK: u16 = 16;
const NEW_ADDRESS: u16 = 20;
const NEW_ROUTE: u16 = 24;
const GET_ROUTE: u16 = 26;
const NEW_RULE: u16 = 32;
const DELETE_RULE: u16 = 33;
const LINK_ADDRESS: u16 = 1;
const LINK_NAME: u16 = 3;
const LINK_MTU: u16 = 4;
const LINK_INFO: u16 = 18;
const LINK_NAMESPACE: u16 = 28;
const INFO_KIND: u16 = 1;
const INFO_DATA: u16 = 2;
const VETH_PEER: u16 = 1;
const ADDRESS: u16 = 1;
const LOCAL: u16 = 2;
const BROADCAST: u16 = 4;
const ROUTE_DEVICE: u16 = 4;
const ROUTE_GATEWAY: u16 = 5;
const ROUTE_METRICS: u16 = 8;
const FIRST_CONGESTION_WINDOW: u16 = 11;
const FIRST_RECEIVE_WINDOW: u16 = 14;
const QUICK_ACK: u16 = 15;
const REQUEST_DUMP: u16 = 0x1 | 0x300;
const REPLACE: u16 = 0x100;
const REQUEST_ACK: u16 = 0x1 | 0x4;
const CREATE: u16 = 0x400;
const APPEND: u16 = 0x800;
const ERROR: u16 = 2;

// linux/fib_rules.h
const RULE_DESTINATION: u16 = 1;
const RULE_DEVICE: u16 = 3;
const RULE_PRIORITY: u16 = 6;
const RULE_PROTOCOL: u16 = 22;
const RULE_FROM_PORTS: u16 = 23;
const RULE_TO_PORTS: u16 = 24;
/// A table and an action.
const TAKE: [u8; 2] = [255, 1];
const DROP: [u8; 2] = [0, 6];

/// The maximum: packets that never leave the machine need no fragmentation.
const MTU: u32 = 65_535;
pub(super) const INSIDE: &CStr = c"eth0";
pub(crate) const AROUND: &CStr = c"peers";

/// Brings up the loopback device, which is down in a new namespace.
pub fn loopback_up() -> io::Result<()> {
    Netlink::open()?.up(c"lo").map(drop)
}

/// Has TCP acknowledge at once and begin with large windows on all IPv4 routes, so that no data waits for a timer of the kernel.
pub fn hasten_routes() -> io::Result<()> {
    let (mut netlink, mut metrics, mut routes) = (Netlink::open()?, Vec::new(), Vec::new());
    for (kind, value) in [(QUICK_ACK, 1_u32), (FIRST_CONGESTION_WINDOW, 1000), (FIRST_RECEIVE_WINDOW, 1000)] {
        attribute(&mut metrics, kind, &value.to_ne_bytes());
    }
    netlink.send(GET_ROUTE, REQUEST_DUMP, &[&[libc::AF_INET as u8], &[0; 11][..]].concat())?;
    let mut buffer = vec![0; 1 << 15];
    while let Ok(length) = recv(netlink.0.as_raw_fd(), &mut buffer, MsgFlags::MSG_DONTWAIT) {
        routes.extend_from_slice(&buffer[..length]);
    }
    let mut rest = &routes[..];
    while let [a, b, c, d, e, f, ..] = *rest
        && u16::from_ne_bytes([e, f]) == NEW_ROUTE
    {
        let (message, others) = rest.split_at(u32::from_ne_bytes([a, b, c, d]) as usize);
        let mut route = message[16..].to_vec();
        // The flags of struct rtmsg are only reported.
        route[8..12].fill(0);
        attribute(&mut route, ROUTE_METRICS, &metrics);
        netlink.request(NEW_ROUTE, REQUEST_ACK | REPLACE, &route)?;
        rest = others;
    }
    Ok(())
}

/// Some of the packets that a node sends. The ports are ranges with both ends.
#[derive(Default)]
pub(crate) struct Rule {
    pub address: Option<Ipv4Addr>,
    pub protocol: Option<u8>,
    pub from: Option<(u16, u16)>,
    pub to: Option<(u16, u16)>,
}

pub(crate) struct Netlink(OwnedFd);

impl Netlink {
    pub(crate) fn open() -> io::Result<Self> {
        let (family, kind) = (AddressFamily::Netlink, SockType::Raw);
        Ok(Self(socket(family, kind, SockFlag::SOCK_CLOEXEC, SockProtocol::NetlinkRoute)?))
    }

    /// Creates a veth pair with one end in this namespace and the other in that of descriptor `namespace`. Both have one
    /// `address`: without ARP, frames are sent to the sender's own.
    pub(super) fn veth_pair(&mut self, namespace: i32, address: [u8; 6]) -> io::Result<()> {
        let end = |name: &CStr| {
            let mut end = link(0, libc::IFF_NOARP);
            attribute(&mut end, LINK_NAME, name.to_bytes_with_nul());
            attribute(&mut end, LINK_ADDRESS, &address);
            attribute(&mut end, LINK_MTU, &MTU.to_ne_bytes());
            end
        };
        let mut peer = end(INSIDE);
        attribute(&mut peer, LINK_NAMESPACE, &namespace.to_ne_bytes());
        let (mut data, mut info) = (Vec::new(), Vec::new());
        attribute(&mut data, VETH_PEER, &peer);
        attribute(&mut info, INFO_KIND, b"veth");
        attribute(&mut info, INFO_DATA, &data);
        let mut message = end(AROUND);
        attribute(&mut message, LINK_INFO, &info);
        self.request(NEW_LINK, REQUEST_ACK | CREATE, &message)
    }

    /// Brings `device` up and returns its index.
    pub(crate) fn up(&mut self, device: &CStr) -> io::Result<u32> {
        let index = if_nametoindex(device)?;
        self.request(NEW_LINK, REQUEST_ACK, &link(index, libc::IFF_UP))?;
        Ok(index)
    }

    /// Adds the address `own` to `device`, with `other` as the address of its peer.
    pub(crate) fn address(
        &mut self,
        device: u32,
        own: Ipv4Addr,
        other: Ipv4Addr,
        bits: u8,
    ) -> io::Result<()> {
        // struct ifaddrmsg
        let mut message = vec![libc::AF_INET as u8, bits, 0, 0];
        message.extend(device.to_ne_bytes());
        attribute(&mut message, LOCAL, &own.octets());
        attribute(&mut message, ADDRESS, &other.octets());
        if let Some(hosts) = u32::MAX.checked_shr(bits.into()) {
            attribute(&mut message, BROADCAST, &(own.to_bits() | hosts).to_be_bytes());
        }
        self.request(NEW_ADDRESS, REQUEST_ACK | CREATE | APPEND, &message)
    }

    pub(super) fn default_route(&mut self, device: u32, gateway: Option<Ipv4Addr>) -> io::Result<()> {
        // struct rtmsg: the main table, set at start, reached directly or not, one destination.
        let scope = if gateway.is_some() { 0 } else { 253 };
        let mut message = vec![libc::AF_INET as u8, 0, 0, 0, 254, 3, scope, 1, 0, 0, 0, 0];
        gateway.into_iter().for_each(|gateway| attribute(&mut message, ROUTE_GATEWAY, &gateway.octets()));
        attribute(&mut message, ROUTE_DEVICE, &device.to_ne_bytes());
        self.request(NEW_ROUTE, REQUEST_ACK | CREATE, &message)
    }

    /// Has the network around a node drop what the node sends to `addresses`, but for the packets that are `taken`.
    pub(crate) fn take_only(
        &mut self,
        taken: impl Iterator<Item = Rule>,
        addresses: &[Ipv4Addr],
    ) -> io::Result<()> {
        let message = |priority: u32, [table, action]: [u8; 2], rule: Option<Rule>| {
            let bits = if rule.as_ref().is_some_and(|rule| rule.address.is_some()) { 32 } else { 0 };
            // struct fib_rule_hdr
            let mut message = vec![libc::AF_INET as u8, bits, 0, 0, table, 0, 0, action, 0, 0, 0, 0];
            attribute(&mut message, RULE_PRIORITY, &priority.to_ne_bytes());
            let Some(Rule { address, protocol, from, to }) = rule else { return message };
            attribute(&mut message, RULE_DEVICE, AROUND.to_bytes_with_nul());
            address
                .into_iter()
                .for_each(|address| attribute(&mut message, RULE_DESTINATION, &address.octets()));
            protocol.into_iter().for_each(|protocol| attribute(&mut message, RULE_PROTOCOL, &[protocol]));
            for (kind, ports) in [(RULE_FROM_PORTS, from), (RULE_TO_PORTS, to)] {
                // The kernel refuses a range that includes the highest port.
                let ends =
                    ports.map(|(first, last)| [first, last].map(|port| port.min(u16::MAX - 1).to_ne_bytes()));
                ends.into_iter().for_each(|ends| attribute(&mut message, kind, ends.as_flattened()));
            }
            message
        };
        let dropped = addresses.iter().map(|address| Rule { address: Some(*address), ..Rule::default() });
        let rules = taken
            .map(|rule| message(1, TAKE, Some(rule)))
            .chain(dropped.map(|rule| message(2, DROP, Some(rule))));
        // The first rule of every network takes all that is for its addresses, so it is moved behind these.
        rules
            .chain([message(3, TAKE, None)])
            .try_for_each(|rule| self.request(NEW_RULE, REQUEST_ACK | CREATE, &rule))?;
        self.request(DELETE_RULE, REQUEST_ACK, &message(0, TAKE, None))
    }

    fn send(&mut self, kind: u16, flags: u16, payload: &[u8]) -> io::Result<()> {
        let mut message = Vec::new();
        message.extend((16 + payload.len() as u32).to_ne_bytes());
        message.extend(kind.to_ne_bytes());
        message.extend(flags.to_ne_bytes());
        message.extend([0; 8]);
        message.extend(payload);
        send(self.0.as_raw_fd(), &message, MsgFlags::empty())?;
        Ok(())
    }

    fn request(&mut self, kind: u16, flags: u16, payload: &[u8]) -> io::Result<()> {
        self.send(kind, flags, payload)?;
        let mut answer = [0; 4096];
        let length = recv(self.0.as_raw_fd(), &mut answer, MsgFlags::empty())?;
        let word = |at: usize| answer.get(at..at + 4)?.try_into().ok().map(i32::from_ne_bytes);
        match (u16::from_ne_bytes([answer[4], answer[5]]), word(16)) {
            (ERROR, Some(0)) if length >= 20 => Ok(()),
            (ERROR, Some(code)) if length >= 20 => Err(Errno::from_raw(-code).into()),
            _ => Err(Errno::EBADMSG.into()),
        }
    }
}

/// struct ifinfomsg: sets `flags` of the device `index`.
fn link(index: u32, flags: i32) -> Vec<u8> {
    let mut message = vec![0; 4];
    message.extend(index.to_ne_bytes());
    message.extend(flags.to_ne_bytes());
    message.extend(flags.to_ne_bytes());
    message
}

fn attribute(message: &mut Vec<u8>, kind: u16, value: &[u8]) {
    message.extend((4 + value.len() as u16).to_ne_bytes());
    message.extend(kind.to_ne_bytes());
    message.extend(value);
    // Attributes are aligned to four bytes.
    message.resize(message.len().next_multiple_of(4), 0);
}
