//! A private network for each node, as on a separate machine: it contains only the node and the addresses of its
//! peers.
//!
//! ```text
//!   inside: the node's network           around: the addresses of its peers
//!   lo    127.0.0.1                      10.0.0.2, 10.0.0.3 … where links listen
//!   eth0  10.0.0.1  ────── veth(4) ────── peers
//! ```
//!
//! Both are network namespaces (network_namespaces(7)). The harness creates its sockets in them; a socket stays in
//! the namespace where it was created. So nodes can only connect through links, every node has the same address for
//! all others and for itself, and it can bind any port on any address.
//!
//! A container has an address in each of several networks, all on `eth0`. It reaches those who share one with it.

mod namespace;
#[cfg(target_os = "linux")]
pub(crate) mod netlink;
#[cfg(target_os = "linux")]
mod veth;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicU16;

pub use namespace::Namespace;
#[cfg(target_os = "linux")]
pub use namespace::{enter_entirely, enter_user_namespace, give_up_rights, is_privileged, leave, prepare};
#[cfg(target_os = "linux")]
pub use netlink::{hasten_routes, loopback_up};

/// An address in a certain network.
#[derive(Clone, Debug)]
pub struct Site {
    /// The network in which to create sockets for the address.
    pub network: Namespace,
    /// The address in that network.
    pub address: SocketAddr,
}

impl From<SocketAddr> for Site {
    /// An address in the network of this process.
    fn from(address: SocketAddr) -> Self {
        Self { network: Namespace::default(), address }
    }
}

/// The most nodes, limited by the addresses.
const MAX_NODES: usize = 250;

/// An address of a machine, and the network that it is in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attachment {
    pub address: Ipv4Addr,
    /// The length of the network's prefix, at most 30.
    pub bits: u8,
    /// In a network of containers: the address of the machine that runs them, at which their ports are published.
    pub gateway: Option<Ipv4Addr>,
    /// What the others in a network of containers call it. The first is its name for a reverse lookup.
    pub names: Vec<String>,
    /// Whether an engine too would give the network no way out.
    pub is_internal: bool,
}

impl Attachment {
    pub(crate) fn plain(address: Ipv4Addr) -> Self {
        Self { address, bits: 24, gateway: None, names: Vec::new(), is_internal: true }
    }

    pub fn contains(&self, address: Ipv4Addr) -> bool {
        (address.to_bits() ^ self.address.to_bits()).leading_zeros() >= self.bits.into()
    }

    pub fn broadcast(&self) -> Ipv4Addr {
        (self.address.to_bits() | u32::MAX >> self.bits).into()
    }
}

/// A TCP port of a container that is also a port of the machine that runs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Published {
    /// A further address of that machine.
    pub address: Option<Ipv4Addr>,
    pub port: u16,
    /// The port in the container.
    pub target: u16,
}

/// How a machine is connected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Wiring {
    /// Empty: it is in one network with all others, at an address that its place gives it.
    pub attachments: Vec<Attachment>,
    pub published: Vec<Published>,
}

impl Wiring {
    /// That of a machine which comes after `others` and reaches them all. For containers it is the machine that runs them.
    pub fn of_host(others: &[Wiring]) -> Self {
        let mut attachments: Vec<Attachment> = Vec::new();
        for other in others {
            let plain = Attachment::plain(Ipv4Addr::new(10, 0, 0, (others.len() + 1) as u8));
            let gateways = other
                .attachments
                .iter()
                .filter_map(|its| Some(Attachment { address: its.gateway?, names: Vec::new(), ..*its }));
            for own in gateways.chain(other.attachments.is_empty().then_some(plain)) {
                if attachments.iter().all(|known| known.address != own.address) {
                    attachments.push(own);
                }
            }
        }
        Self { attachments, published: Vec::new() }
    }
}

/// The private network of one node.
#[derive(Clone, Debug)]
pub struct Machine {
    pub inside: Namespace,
    /// The namespace with the addresses of its peers.
    pub around: Namespace,
    /// The node's first address.
    pub address: Ipv4Addr,
    /// The port at which the node was found to serve clients; 0: its first one.
    pub client_port: Arc<AtomicU16>,
    pub(crate) wiring: Arc<Wiring>,
}

impl Machine {
    pub fn attachments(&self) -> &[Attachment] {
        &self.wiring.attachments
    }

    /// Its own address in the network that `address` is in.
    pub(crate) fn attachment(&self, address: Ipv4Addr) -> Option<&Attachment> {
        self.attachments().iter().find(|own| own.contains(address))
    }

    /// The address of the machine that runs it, if it is a container. Its loopback is then its own affair, as under an engine.
    pub fn gateway(&self) -> Option<Ipv4Addr> {
        self.attachments()[0].gateway.filter(|gateway| *gateway != self.address)
    }

    /// Whether it stands for the machine that runs the containers.
    pub(crate) fn is_host(&self) -> bool {
        self.attachments()[0].gateway == Some(self.address)
    }

    /// The addresses of others that it reaches.
    pub(crate) fn peers<'a>(&'a self, all: &'a [Machine]) -> impl Iterator<Item = Ipv4Addr> + 'a {
        let addresses = all.iter().flat_map(Machine::attachments).map(|other| other.address);
        addresses.filter(|address| self.attachment(*address).is_some_and(|own| own.address != *address))
    }
}

/// Programs make unique ids of it, so each machine has its own. Docker derives it in the same way.
pub(crate) fn hardware_address(address: Ipv4Addr) -> [u8; 6] {
    let [a, b, c, d] = address.octets();
    [2, 0x42, a, b, c, d]
}

/// Creates a network for each node. The kernel removes them once they are dropped and no process uses them.
pub fn build(wirings: Vec<Wiring>) -> io::Result<Vec<Machine>> {
    if wirings.len() > MAX_NODES {
        return Err(io::Error::other(format!("there are addresses for {MAX_NODES} nodes")));
    }
    let machine = |(number, mut wiring): (u8, Wiring)| {
        if wiring.attachments.is_empty() {
            wiring.attachments.push(Attachment::plain(Ipv4Addr::new(10, 0, 0, number)));
        }
        let (inside, around, address) =
            (Namespace::create()?, Namespace::create()?, wiring.attachments[0].address);
        Ok(Machine { inside, around, address, client_port: Arc::default(), wiring: Arc::new(wiring) })
    };
    let machines = (1..).zip(wirings).map(machine).collect::<io::Result<Vec<_>>>()?;
    #[cfg(target_os = "linux")]
    machines.iter().try_for_each(|machine| veth::connect(machine, &machines))?;
    Ok(machines)
}

/// Not supported.
#[cfg(not(target_os = "linux"))]
pub fn prepare() -> io::Result<()> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "only Linux has network namespaces"))
}

#[cfg(all(test, target_os = "linux"))]
mod as_root {
    use std::io::{Read as _, Write as _};
    use std::net::{TcpListener, TcpStream, UdpSocket};

    use super::*;

    #[test]
    #[ignore = "slow tier: needs root and network namespaces"]
    fn a_node_reaches_only_the_addresses_of_its_peers() {
        let machines = build(vec![Wiring::default(); 3]).unwrap();
        let [a, b, _] = &machines[..] else { panic!("three machines") };
        // The node binds all addresses, and a peer's address has the same port.
        let everywhere = a.inside.run(|| TcpListener::bind("0.0.0.0:8000")).unwrap();
        let peer = a.around.run(|| TcpListener::bind((b.address, 8000))).unwrap();
        let mut opened = a.inside.run(|| TcpStream::connect((b.address, 8000))).unwrap();
        let (mut accepted, from) = peer.accept().unwrap();
        assert_eq!(from.ip(), a.address);
        opened.write_all(b"hello").unwrap();
        drop(opened);
        let mut received = String::new();
        accepted.read_to_string(&mut received).unwrap();
        assert_eq!(received, "hello");
        a.inside.run(|| TcpStream::connect((a.address, 8000))).unwrap();
        everywhere.accept().unwrap();
        let refused = [
            a.inside.run(|| TcpStream::connect((b.address, 8001))),
            b.inside.run(|| TcpStream::connect((a.address, 8000))),
            a.inside.run(|| TcpStream::connect("10.0.0.77:80")),
        ];
        for attempt in refused {
            attempt.unwrap_err();
        }
    }

    #[test]
    #[ignore = "slow tier: needs root and network namespaces"]
    fn datagrams_of_any_length_pass() {
        let machines = build(vec![Wiring::default(); 3]).unwrap();
        let [a, b, _] = &machines[..] else { panic!("three machines") };
        let node = a.inside.run(|| UdpSocket::bind("0.0.0.0:9000")).unwrap();
        let peer = a.around.run(|| UdpSocket::bind((b.address, 9000))).unwrap();
        let mut into = vec![0; 1 << 16];
        for length in [0, 1, 1400, 65_507] {
            node.send_to(&vec![7; length], (b.address, 9000)).unwrap();
            let (received, from) = peer.recv_from(&mut into).unwrap();
            assert_eq!((received, from), (length, SocketAddr::from((a.address, 9000))));
        }
        // The usual way for a program to find out its own address.
        let probe = a.inside.run(|| UdpSocket::bind("0.0.0.0:0")).unwrap();
        probe.connect("192.0.2.1:80").unwrap();
        assert_eq!(probe.local_addr().unwrap().ip(), a.address);
    }
}
