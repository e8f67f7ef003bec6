//! The host's sockets, from `/proc/net` (proc_net(5)).

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddrV4};

use crate::remote::protocol::{Listener, Rules};

/// States of TCP, as in the kernel's `tcp_states.h`.
const SYN_RECV: u64 = 3;
const CLOSE: u64 = 7;
const LISTEN: u64 = 10;

#[derive(Debug, PartialEq, Eq)]
struct Socket {
    local: SocketAddrV4,
    remote: SocketAddrV4,
    state: u64,
    /// Bytes that were not acknowledged; a request to connect and the end of a stream count as one.
    unsent: u64,
    /// How often in a row its timer has run out.
    timeouts: u64,
    /// 0: no process holds it any more.
    inode: u64,
}

/// The sockets of `protocol` that IPv4 can reach.
fn all(protocol: &str) -> Vec<Socket> {
    let read =
        |version| std::fs::read_to_string(format!("/proc/net/{protocol}{version}")).unwrap_or_default();
    (read("") + &read("6")).lines().filter_map(parse).collect()
}

fn parse(line: &str) -> Option<Socket> {
    let fields: Vec<&str> = line.split_ascii_whitespace().collect();
    let [_, local, remote, state, queues, _, timeouts, _, _, inode, ..] = fields[..] else { return None };
    let hex = |text: &str| u64::from_str_radix(text, 16).ok();
    Some(Socket {
        local: address(local)?,
        remote: address(remote)?,
        state: hex(state)?,
        unsent: hex(queues.split_once(':')?.0)?,
        timeouts: hex(timeouts)?,
        inode: inode.parse().ok()?,
    })
}

fn address(text: &str) -> Option<SocketAddrV4> {
    let (host, port) = text.split_once(':')?;
    let word = |at: usize| Some(u32::from_str_radix(host.get(8 * at..8 * at + 8)?, 16).ok()?.to_ne_bytes());
    let bytes = (0..host.len() / 8).map(word).collect::<Option<Vec<_>>>()?.concat();
    let host = match <[u8; 16]>::try_from(&bytes[..]).map(Ipv6Addr::from) {
        Ok(Ipv6Addr::UNSPECIFIED) => Ipv4Addr::UNSPECIFIED,
        Ok(Ipv6Addr::LOCALHOST) => Ipv4Addr::LOCALHOST,
        Ok(v6) => v6.to_ipv4_mapped()?,
        Err(_) => <[u8; 4]>::try_from(&bytes[..]).ok()?.into(),
    };
    Some(SocketAddrV4::new(host, u16::from_str_radix(port, 16).ok()?))
}

/// All that listens or receives datagrams. Those that the processes `own` hold are marked.
pub(super) fn listeners(own: &[u32]) -> Vec<Listener> {
    let open = own
        .iter()
        .flat_map(|pid| std::fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten());
    let inode = |file: std::fs::DirEntry| {
        let target = std::fs::read_link(file.path()).ok()?;
        target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse::<u64>().ok()
    };
    let inodes: BTreeSet<u64> = open.filter_map(inode).collect();
    let inodes = &inodes;
    let of = |protocol, state, is_udp| {
        let open = all(protocol).into_iter().filter(move |socket| socket.state == state);
        open.map(move |socket| Listener {
            address: socket.local,
            is_udp,
            is_own: inodes.contains(&socket.inode),
        })
    };
    of("tcp", LISTEN, false).chain(of("udp", CLOSE, true)).collect()
}

/// For each peer, the bytes to it that TCP sends again only when a timer runs out which it has doubled.
pub(super) fn stalled(rules: &Rules) -> Vec<u64> {
    stalled_of(&all("tcp"), rules)
}

fn stalled_of(sockets: &[Socket], rules: &Rules) -> Vec<u64> {
    // Nobody waits for the bare end of a stream that its process has closed.
    let is_awaited = |socket: &&Socket| socket.state != SYN_RECV && (socket.inode != 0 || socket.unsent > 1);
    let stalled: Vec<_> = sockets.iter().filter(|socket| socket.timeouts > 0).filter(is_awaited).collect();
    let bytes = rules.peers.iter().map(|peer| {
        let is_to_it = |socket: &&&Socket| {
            peer.addresses.contains(socket.remote.ip())
                && (peer.ports.contains(&socket.remote.port()) || rules.ports.contains(&socket.local.port()))
        };
        stalled.iter().filter(is_to_it).map(|socket| socket.unsent).sum()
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
        let sockets: Vec<_> = table.lines().filter_map(parse).collect();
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
