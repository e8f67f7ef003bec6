//! Socket queries via /proc/net/tcp, /proc/net/udp and their IPv6 variants: slower, as they list all sockets,
//! but always available.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::{ConnectionEnd, Listening};
use crate::socket_table::{CLOSE, LISTEN, Row, TIME_WAIT, table};

pub(super) fn listening(port: u16, own: Option<Ipv4Addr>) -> Option<Listening> {
    let listen = table("tcp").ok()?.into_iter().filter(|line| line.state == LISTEN);
    at_port(listen.map(|line| (line.local.ip(), line.local.port())), port, own)
}

/// How `port` is bound by those of `sockets` that can be reached on loopback or at the machine's `own` address.
pub(super) fn at_port(
    sockets: impl Iterator<Item = (IpAddr, u16)>,
    port: u16,
    own: Option<Ipv4Addr>,
) -> Option<Listening> {
    let mut listening: Option<Listening> = None;
    for (ip, _) in sockets.filter(|(_, bound)| *bound == port) {
        let wildcard = ip.is_unspecified();
        let only_own = own.is_some_and(|own| ip == IpAddr::V4(own));
        if !wildcard
            && !only_own
            && ip != IpAddr::V4(Ipv4Addr::LOCALHOST)
            && ip != IpAddr::V6(Ipv6Addr::LOCALHOST)
        {
            continue;
        }
        // /proc does not show whether [::] serves IPv4 too; it does by default.
        let only_v6 = ip == IpAddr::V6(Ipv6Addr::LOCALHOST);
        let known = listening.unwrap_or(Listening { only_v6, wildcard, only_own });
        listening = Some(Listening {
            only_v6: known.only_v6 && only_v6,
            wildcard: known.wildcard || wildcard,
            only_own: known.only_own && only_own,
        });
    }
    listening
}

pub(super) fn ends() -> io::Result<Vec<ConnectionEnd>> {
    let live = |line: &Row| ![TIME_WAIT, CLOSE, LISTEN].contains(&line.state);
    Ok(table("tcp")?
        .into_iter()
        .filter(live)
        .map(|Row { local, remote, inode, .. }| ConnectionEnd { local, remote, inode })
        .collect())
}

/// Addresses of all TCP listeners.
pub(super) fn listeners() -> io::Result<Vec<SocketAddr>> {
    let listen = table("tcp")?.into_iter().filter(|line| line.state == LISTEN);
    Ok(listen.map(|line| line.local).collect())
}

/// Addresses of all UDP sockets.
pub(super) fn datagrams() -> io::Result<Vec<SocketAddr>> {
    Ok(table("udp")?.into_iter().map(|line| line.local).collect())
}
