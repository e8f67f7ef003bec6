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
pub(crate) mod netlink;
mod veth;
mod wiring;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

pub use namespace::Namespace;
pub use namespace::{enter_entirely, enter_user_namespace, give_up_rights, is_privileged, leave, prepare};
pub use netlink::{hasten_routes, loopback_up};
pub(crate) use wiring::hardware_address;
pub use wiring::{Attachment, Machine, Published, Wiring};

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
    machines.iter().try_for_each(|machine| veth::connect(machine, &machines))?;
    Ok(machines)
}

#[cfg(test)]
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
