//! Listening addresses of links: the addresses a node is given for its peers.

use std::collections::HashSet;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{SystemTime, UNIX_EPOCH};

use socket2::{Domain, Protocol, Socket, Type};

use super::error::NetworkError;
use super::sockets::Sockets;
use super::udp;
use crate::machine::{Machine, Namespace, Site};
use histories::seed::Rng;

/// A node of the network. It listens on 127.0.0.1 or ::1.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// The node's id.
    pub id: String,
    /// Its real ports. Each gets links. None, unless there is a router: it stands for the clients, whose traffic is neither listed nor searched.
    pub ports: Vec<u16>,
}

/// How links are distinguished.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Addressing {
    /// Each link has its own address, 127.x.y.z, with the peer's real port number, so nodes can recognise
    /// each other by port.
    #[default]
    Loopback,
    /// Each link has its own port on 127.0.0.1.
    Ports,
}

/// What carries TCP between machines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Streams {
    /// Proxies at the declared ports, and the relay at all others.
    #[default]
    Proxied,
    /// The relay at all ports, so that faults of datagrams hit its packets.
    AsPackets,
    /// Proxies alone, as the kernel's timers of TCP do not follow a simulated clock.
    OnlyProxied,
}

/// The address at which `from` reaches `port` of `to`.
pub(super) struct LinkAddress {
    pub from: usize,
    pub to: usize,
    pub port: u16,
    pub site: Site,
    /// With machines: the address from which `to` gets the connections.
    pub source: Option<Ipv4Addr>,
    /// Whether it carries datagrams too.
    pub has_udp: bool,
    /// Reserves the port (`Addressing::Ports` only) while connections are refused.
    pub reserved: Option<Socket>,
    /// Receives datagrams at the same address (`Addressing::Ports` only).
    pub datagrams: Option<Socket>,
}

/// Attempts to draw a free address range before giving up.
const DRAWS: u32 = 16;

/// One address per port and ordered pair of nodes; with machines, up to two.
pub(super) fn addresses(
    endpoints: &[Endpoint],
    addressing: Addressing,
    machines: Option<&[Machine]>,
    streams: Streams,
) -> Result<Vec<LinkAddress>, NetworkError> {
    if let Some(machines) = machines {
        return Ok(at_machines(endpoints, machines, streams));
    }
    // Not seeded by the run: two runs with the same seed may be in progress.
    let nanos = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos() as u64);
    let mut rng = Rng::new(nanos ^ u64::from(std::process::id()) << 40, "addresses");
    let mut draw = 1;
    loop {
        match try_addresses(endpoints, addressing, &mut rng) {
            Err(NetworkError::NoAddress { .. }) if draw < DRAWS => draw += 1,
            settled => return settled,
        }
    }
}

/// Each peer has its own address. A port that only one peer has, and not the node itself, is also served on the node's
/// loopback, where programs written to run side by side look for it. Containers have published ports instead.
fn at_machines(endpoints: &[Endpoint], machines: &[Machine], streams: Streams) -> Vec<LinkAddress> {
    let mut addresses = Vec::new();
    for (from, machine) in machines.iter().enumerate() {
        for (to, (peer, its)) in endpoints.iter().zip(machines).enumerate() {
            let mut add = |port, (network, address): (&Namespace, (Ipv4Addr, u16)), source, has_udp| {
                let site = Site { network: network.clone(), address: address.into() };
                addresses.push(LinkAddress {
                    from,
                    to,
                    port,
                    site,
                    source,
                    has_udp,
                    reserved: None,
                    datagrams: None,
                });
            };
            let source = machine.attachment(its.address).map(|own| own.address).filter(|_| to != from);
            let is_proxied = streams != Streams::AsPackets || endpoints[from].ports.is_empty();
            // No rule of routing can name the highest port.
            for port in peer.ports.iter().filter(|port| is_proxied && source.is_some() && **port < u16::MAX) {
                // The proxies of datagrams know each machine by its first address.
                add(*port, (&machine.around, (its.address, *port)), source, source == Some(machine.address));
            }
            let is_only_there =
                |port: &&u16| endpoints.iter().filter(|other| other.ports.contains(port)).count() == 1;
            for port in
                peer.ports.iter().filter(is_only_there).filter(|_| to != from && its.gateway().is_none())
            {
                add(
                    *port,
                    (&machine.inside, (Ipv4Addr::LOCALHOST, *port)),
                    source.filter(|_| is_proxied),
                    true,
                );
            }
            for published in &its.wiring.published {
                let own = machine.is_host().then_some((&machine.inside, Ipv4Addr::LOCALHOST));
                let around =
                    machine.gateway().into_iter().chain(published.address).map(|ip| (&machine.around, ip));
                for (network, ip) in own.into_iter().chain(around) {
                    add(published.target, (network, (ip, published.port)), its.gateway(), false);
                }
            }
        }
    }
    addresses
}

fn try_addresses(
    endpoints: &[Endpoint],
    addressing: Addressing,
    rng: &mut Rng,
) -> Result<Vec<LinkAddress>, NetworkError> {
    // 127.0 and 127.1 are in use by others (127.0.0.53, 127.0.1.1 …).
    let (x, first_y) = (rng.between(16, 250) as u8, rng.below(256) as u8);
    let mut addresses = Vec::new();
    let mut number = 0_u32;
    for (from, opener) in endpoints.iter().enumerate() {
        for (to, peer) in endpoints.iter().enumerate().filter(|(to, _)| *to != from) {
            let ip = match addressing {
                Addressing::Ports => Ipv4Addr::LOCALHOST,
                Addressing::Loopback => {
                    let y = first_y.wrapping_add((number / 254) as u8);
                    Ipv4Addr::new(127, x, y, 1 + (number % 254) as u8)
                }
            };
            number += 1;
            // Keeps the distance between a peer's ports: nodes may compute one port from another.
            let mut shift: Option<i32> = None;
            for &port in &peer.ports {
                let shifted = shift.and_then(|shift| u16::try_from(i32::from(port) + shift).ok());
                let number = if addressing == Addressing::Ports { shifted.unwrap_or(0) } else { port };
                let wanted = SocketAddr::from((ip, number));
                let refused = |error| NetworkError::NoAddress {
                    from: opener.id.clone(),
                    to: peer.id.clone(),
                    address: wanted,
                    error,
                };
                let (address, reserved, datagrams) = match bound(&wanted.into()) {
                    Ok(socket) if addressing == Addressing::Ports => {
                        let address = socket.local_addr().map_err(refused)?.as_socket().unwrap_or(wanted);
                        // The same port may be taken for UDP; then try another draw.
                        (address, Some(socket), Some(udp::bound(&address.into()).map_err(refused)?))
                    }
                    Ok(_) => (wanted, None, None),
                    // Another address would not help: reported as `Trouble` when the link starts to listen.
                    Err(error) if error.kind() == ErrorKind::AddrInUse && wildcard(port) => {
                        (wanted, None, None)
                    }
                    Err(error) => return Err(refused(error)),
                };
                shift.get_or_insert(i32::from(address.port()) - i32::from(port));
                let (site, source) = (address.into(), None);
                addresses.push(LinkAddress {
                    from,
                    to,
                    port,
                    site,
                    source,
                    has_udp: true,
                    reserved,
                    datagrams,
                });
            }
        }
    }
    Ok(addresses)
}

/// Creates a TCP socket bound to `site` that does not listen yet.
pub(super) fn bound(site: &Site) -> io::Result<Socket> {
    let (domain, protocol) = (Domain::for_address(site.address), Some(Protocol::TCP));
    let socket = site.network.run(|| Socket::new(domain, Type::STREAM, protocol))?;
    socket.set_reuse_address(true)?;
    // Accepted sockets inherit these.
    socket.set_tcp_nodelay(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&site.address.into())?;
    Ok(socket)
}

fn wildcard(port: u16) -> bool {
    Sockets::default().listening(port).is_some_and(|listening| listening.wildcard)
}

/// Errors: duplicate ids, or duplicate ports among nodes that share their addresses.
pub(super) fn validate(endpoints: &[Endpoint], shared: bool) -> Result<(), NetworkError> {
    let mut ids = HashSet::new();
    for endpoint in endpoints {
        if !ids.insert(&endpoint.id) {
            return Err(NetworkError::SameId(endpoint.id.clone()));
        }
    }
    for (at, second) in endpoints.iter().enumerate() {
        for (other, first) in endpoints[..=at].iter().enumerate() {
            for (number, port) in second.ports.iter().enumerate() {
                let earlier = match other == at {
                    true => &first.ports[..number],
                    false if shared => &first.ports[..],
                    false => &[],
                };
                if earlier.contains(port) {
                    let (first, second) = (first.id.clone(), second.id.clone());
                    return Err(NetworkError::SamePort { first, second, port: *port });
                }
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rebind::once_free;

    #[test]
    fn once_free_waits_for_an_address_that_is_released() {
        let held = udp::bound(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).unwrap();
        let address = held.local_addr().unwrap().as_socket().unwrap();
        assert_eq!(udp::bound(&address.into()).unwrap_err().kind(), ErrorKind::AddrInUse);
        let held = std::cell::Cell::new(Some(held));
        let bind = || {
            let bound = udp::bound(&address.into());
            // Released after the first refusal.
            drop(held.take());
            bound
        };
        once_free(bind).unwrap();
    }

    #[test]
    fn once_free_fails_for_an_address_that_stays_in_use() {
        let held = udp::bound(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).unwrap();
        let address = held.local_addr().unwrap().as_socket().unwrap();
        assert_eq!(once_free(|| udp::bound(&address.into())).unwrap_err().kind(), ErrorKind::AddrInUse);
    }
}
