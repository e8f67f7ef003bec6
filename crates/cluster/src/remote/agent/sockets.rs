//! The host's sockets, from `/proc/net` (proc_net(5)).

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};

use crate::remote::protocol::{Listener, Rules};
use network::socket_table::{CLOSE, LISTEN, Row, SYN_RECV, held_by, table};

/// `address` as IPv4 reaches it, if it does.
fn by_ipv4(address: SocketAddr) -> Option<SocketAddrV4> {
    let host = match address.ip() {
        IpAddr::V4(host) => host,
        host if host.is_unspecified() => Ipv4Addr::UNSPECIFIED,
        host => host.is_loopback().then_some(Ipv4Addr::LOCALHOST)?,
    };
    Some(SocketAddrV4::new(host, address.port()))
}

/// All that listens or receives datagrams. Those that the processes `own` hold are marked.
pub(super) fn listeners(own: &[u32]) -> Vec<Listener> {
    let inodes = &BTreeSet::from_iter(own.iter().flat_map(|pid| held_by(*pid)));
    let of = |protocol, state, is_udp| {
        let open =
            table(protocol).unwrap_or_default().into_iter().filter(move |socket| socket.state == state);
        open.filter_map(move |it| {
            Some(Listener { address: by_ipv4(it.local)?, is_udp, is_own: inodes.contains(&it.inode) })
        })
    };
    of("tcp", LISTEN, false).chain(of("udp", CLOSE, true)).collect()
}

/// For each peer, the bytes to it that TCP sends again only when a timer runs out which it has doubled.
pub(super) fn stalled(rules: &Rules) -> Vec<u64> {
    stalled_of(&table("tcp").unwrap_or_default(), rules)
}

fn stalled_of(sockets: &[Row], rules: &Rules) -> Vec<u64> {
    // Nobody waits for the bare end of a stream that its process has closed.
    let is_awaited = |socket: &&Row| socket.state != SYN_RECV && (socket.inode != 0 || socket.unsent > 1);
    let stalled: Vec<_> = sockets.iter().filter(|socket| socket.timeouts > 0).filter(is_awaited).collect();
    let bytes = rules.peers.iter().map(|peer| {
        let is_to_it = |socket: &&&Row| {
            by_ipv4(socket.remote).is_some_and(|remote| peer.addresses.contains(remote.ip()))
                && (peer.ports.contains(&socket.remote.port()) || rules.ports.contains(&socket.local.port()))
        };
        stalled.iter().filter(is_to_it).map(|socket| u64::from(socket.unsent)).sum()
    });
    bytes.collect()
}

#[cfg(all(test, target_endian = "little"))]
mod tests {
    use super::*;
    use crate::remote::protocol::Peer;

    #[test]
    fn only_connections_to_a_peer_that_have_backed_off_are_stalled() {
        let table = "\
            sl local_address rem_address st tx_queue rx_queue tr tm->when retrnsmt uid timeout inode
            0: 010200C0:9C40 020200C0:1F41 01 00000064:00000000 01:00000140 00000004 0 0 71
            1: 0000000000000000FFFF0000010200C0:1F40 0000000000000000FFFF0000020200C0:9C41 01 00000007:00000000 01:00000140 00000001 0 0 72
            2: 010200C0:9C42 020200C0:1F41 01 00001000:00000000 01:00000014 00000000 0 0 73
            3: 010200C0:9C43 020200C0:0016 01 00001000:00000000 01:00000140 00000004 0 0 74
            4: 010200C0:9C44 020200C0:1F41 04 00000001:00000000 01:00000140 00000004 0 0 0";
        let sockets: Vec<_> = table.lines().filter_map(network::socket_table::parse).collect();
        assert_eq!(sockets.len(), 5);
        let peer = |last| Peer {
            addresses: [Ipv4Addr::new(192, 0, 2, last)].into(),
            ports: [8001].into(),
            ..Peer::default()
        };
        assert_eq!(
            stalled_of(&sockets, &Rules { ports: [8000].into(), peers: vec![peer(2), peer(3)] }),
            [107, 0]
        );
    }
}
