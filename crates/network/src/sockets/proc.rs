//! Socket queries via /proc/net/tcp, /proc/net/udp and their IPv6 variants: slower, as they list all sockets,
//! but always available.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::{ConnectionEnd, Listening};

const TIME_WAIT: u8 = 6;
const CLOSE: u8 = 7;
const LISTEN: u8 = 10;

struct SocketRow {
    state: u8,
    end: ConnectionEnd,
}

pub(super) fn listening(port: u16, own: Option<Ipv4Addr>) -> Option<Listening> {
    let listen = lines("tcp").ok()?.into_iter().filter(|line| line.state == LISTEN);
    at_port(listen.map(|line| (line.end.local.ip(), line.end.local.port())), port, own)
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
    let live = |line: &SocketRow| ![TIME_WAIT, CLOSE, LISTEN].contains(&line.state);
    Ok(lines("tcp")?.into_iter().filter(live).map(|line| line.end).collect())
}

/// Addresses of all TCP listeners.
pub(super) fn listeners() -> io::Result<Vec<SocketAddr>> {
    let listen = lines("tcp")?.into_iter().filter(|line| line.state == LISTEN);
    Ok(listen.map(|line| line.end.local).collect())
}

/// Addresses of all UDP sockets.
pub(super) fn datagrams() -> io::Result<Vec<SocketAddr>> {
    Ok(lines("udp")?.into_iter().map(|line| line.end.local).collect())
}

fn lines(protocol: &str) -> io::Result<Vec<SocketRow>> {
    let mut text = std::fs::read_to_string(format!("/proc/thread-self/net/{protocol}"))?;
    // Absent if IPv6 is disabled.
    text.push_str(&std::fs::read_to_string(format!("/proc/thread-self/net/{protocol}6")).unwrap_or_default());
    Ok(text.lines().filter_map(parse).collect())
}

/// `None` for the heading.
fn parse(line: &str) -> Option<SocketRow> {
    let mut fields = line.split_ascii_whitespace();
    let local = address(fields.nth(1)?)?;
    let remote = address(fields.next()?)?;
    let state = u8::from_str_radix(fields.next()?, 16).ok()?;
    let inode = fields.nth(5)?.parse().ok()?;
    Some(SocketRow { state, end: ConnectionEnd { local, remote, inode } })
}

/// The address is in words of native byte order, the port is a plain number.
fn address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let port = u16::from_str_radix(port, 16).ok()?;
    let mut octets = [0; 16];
    for (at, chunk) in ip.as_bytes().chunks(8).enumerate() {
        let word = u32::from_str_radix(std::str::from_utf8(chunk).ok()?, 16).ok()?;
        octets.get_mut(at * 4..at * 4 + 4)?.copy_from_slice(&word.to_ne_bytes());
    }
    let ip = if ip.len() == 8 {
        IpAddr::V4(Ipv4Addr::new(octets[0], octets[1], octets[2], octets[3]))
    } else {
        Ipv6Addr::from(octets).to_canonical()
    };
    Some(SocketAddr::new(ip, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_proc_net_tcp_is_parsed() {
        let line = "   1: 0100007F:1F90 0101007F:A3C2 01 00000000:00000000 00:00000000 00000000  1000        0 21562 2 0";
        let line = parse(line).unwrap();
        assert_eq!(line.state, 1);
        if cfg!(target_endian = "little") {
            assert_eq!(line.end.local, "127.0.0.1:8080".parse().unwrap());
            assert_eq!(line.end.remote, "127.0.1.1:41922".parse().unwrap());
        }
        assert_eq!(line.end.inode, 21562);
        assert!(parse("  sl  local_address rem_address   st tx_queue rx_queue").is_none());
    }
}
