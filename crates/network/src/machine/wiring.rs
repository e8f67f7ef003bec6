//! A machine's addresses, and whom it reaches with them.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::AtomicU16;

use super::namespace::Namespace;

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
