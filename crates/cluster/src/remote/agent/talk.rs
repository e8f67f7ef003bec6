//! Whether the node still exchanges anything with its peers, as far as an ordinary user can see that.
//!
//! A node that works through a queue of writes, which its peer has overwritten since, changes nothing that a client can read. Only
//! silence shows that it is done.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};

use super::tool::Tool;
use crate::remote::protocol::{Listener, Rules};

/// The segments with data of each connection, by its two ends.
type Segments = BTreeMap<(SocketAddr, SocketAddr), u64>;

#[derive(Default)]
pub(super) struct Talk {
    segments: Segments,
    datagrams: u64,
    count: u64,
}

impl Talk {
    /// A number that has grown since the last call if anything was exchanged, or if that cannot be seen.
    pub fn count(&mut self, rules: &Rules, listeners: &[Listener]) -> u64 {
        let own = || listeners.iter().filter(|it| it.is_own || rules.ports.contains(&it.address.port()));
        let ports = own().map(|listener| listener.address.port()).collect();
        // A connection that has been closed stays in the list of one end for a minute.
        let listed = Tool::find("ss", "iproute2").and_then(|ss| ss.run(&["-Htina"], ""));
        let segments = listed.ok().map(|listed| segments(&listed, &ports, rules));
        let is_new = |(ends, now): (_, &u64)| self.segments.get(ends).is_none_or(|before| now > before);
        // The kernel counts datagrams only for the whole host.
        let datagrams =
            if own().any(|listener| listener.is_udp) { datagrams() } else { Some(self.datagrams) };
        let has_talked =
            segments.as_ref().is_none_or(|all| all.iter().any(is_new)) || datagrams != Some(self.datagrams);
        (self.segments, self.datagrams) = (segments.unwrap_or_default(), datagrams.unwrap_or_default());
        self.count += u64::from(has_talked);
        self.count
    }
}

/// Of the connections with peers in what `ss` has `listed`. `ports`: those of the node.
fn segments(listed: &str, ports: &BTreeSet<u16>, rules: &Rules) -> Segments {
    let connection = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let (local, remote): (SocketAddr, SocketAddr) =
            (words.get(3)?.parse().ok()?, words.get(4)?.parse().ok()?);
        let address: Ipv4Addr = remote.ip().to_canonical().to_string().parse().ok()?;
        let mut peers = rules.peers.iter().filter(|peer| peer.addresses.contains(&address));
        let counts = words
            .iter()
            .filter_map(|word| word.strip_prefix("data_segs_")?.split_once(':')?.1.parse::<u64>().ok());
        let is_of_nodes =
            peers.any(|peer| peer.ports.contains(&remote.port()) || ports.contains(&local.port()));
        is_of_nodes.then(|| ((local, remote), counts.sum()))
    };
    // The counters are on a line of their own.
    listed.replace("\n\t", " ").lines().filter_map(connection).collect()
}

/// How many the host has received.
fn datagrams() -> Option<u64> {
    let counters = std::fs::read_to_string("/proc/net/snmp").ok()?;
    counters.lines().find_map(|line| line.strip_prefix("Udp: ")?.split(' ').next()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remote::protocol::Peer;

    #[test]
    fn only_connections_between_the_nodes_count() {
        let listed = "LISTEN 0 128 0.0.0.0:8000 0.0.0.0:*\n\t cubic cwnd:10\n\
            ESTAB 0 0 192.0.2.1:40000 192.0.2.2:8001\n\t cubic segs_out:90 data_segs_out:3 data_segs_in:4\n\
            ESTAB 0 0 [::ffff:192.0.2.1]:8000 [::ffff:192.0.2.2]:40001\n\t cubic data_segs_in:1\n\
            TIME-WAIT 0 0 192.0.2.1:40002 192.0.2.2:8001\n\t\n\
            ESTAB 0 0 192.0.2.1:8000 192.0.2.254:40003\n\t cubic data_segs_in:100\n\
            ESTAB 0 0 192.0.2.1:22 192.0.2.2:40004\n\t cubic data_segs_in:100\n";
        let peer =
            Peer { addresses: [Ipv4Addr::new(192, 0, 2, 2)].into(), ports: [8001].into(), ..Peer::default() };
        let rules = Rules { ports: [8000].into(), peers: vec![peer] };
        assert_eq!(Vec::from_iter(segments(listed, &rules.ports, &rules).into_values()), [7, 0, 1]);
    }
}
