//! Connects a node's network with that of its peers' addresses.

use std::io;
use std::net::Ipv4Addr;

use super::Namespace;
use super::netlink::{AROUND, INSIDE, Netlink};

/// Creates a veth pair: one end with `address` in `inside`, the other with the addresses of all peers in `around`.
pub(super) fn connect(
    inside: &Namespace,
    around: &Namespace,
    address: Ipv4Addr,
    peers: &[Ipv4Addr],
) -> io::Result<()> {
    around.run(|| {
        settings(&[("ip_forward", "1"), ("tcp_tw_reuse", "1")]);
        let mut netlink = Netlink::open()?;
        netlink.up(c"lo")?;
        netlink.veth_pair(inside.descriptor().unwrap_or(-1))?;
        let device = netlink.up(AROUND)?;
        peers.iter().try_for_each(|peer| netlink.address(device, *peer, address, 32))
    })?;
    inside.run(|| {
        settings(&[("tcp_tw_reuse", "1")]);
        // Retries connects every second, for the usual time. With the default backoff a connect could hang for
        // minutes after its peer is back.
        if std::fs::write("/proc/sys/net/ipv4/tcp_syn_linear_timeouts", "127").is_ok() {
            settings(&[("tcp_syn_retries", "127")]);
        }
        let mut netlink = Netlink::open()?;
        netlink.up(c"lo")?;
        let device = netlink.up(INSIDE)?;
        netlink.address(device, address, address, 24)?;
        netlink.default_route(device)
    })
}

/// Sets sysctls: ports can be reused after a second, as on loopback, not after a minute; and unknown addresses are
/// reported as unreachable. Errors are ignored, as these are only faster.
fn settings(settings: &[(&str, &str)]) {
    for (name, value) in settings {
        let _ = std::fs::write(format!("/proc/sys/net/ipv4/{name}"), value);
    }
}
