//! UDP proxies of undeclared sockets: each gets one while it is active, as behind a NAT.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::forwarder;
use super::{RealSocket, UdpProxy};
use crate::error::LinkProblem;
use crate::machine::Site;
use crate::state::Core;

/// Maximum number of proxies; the one idle for longest is closed to make room. Each needs a file descriptor.
const MOST: usize = 512;
/// Idle proxies are closed after this time, the minimum that RFC 4787 (REQ-5) requires of NATs.
const IDLE: Duration = Duration::from_secs(120);

impl Core {
    /// The UDP proxy that represents the socket of `owner` at `real` to `viewer`. `on_loopback` matters only for
    /// nodes with machines. Must be called within the network's runtime.
    ///
    /// Errors: no UDP proxy exists and none can be created.
    pub fn udp_proxy(
        self: &Arc<Self>,
        owner: usize,
        viewer: usize,
        real: SocketAddr,
        on_loopback: bool,
    ) -> io::Result<Arc<UdpProxy>> {
        let machine = self.nodes[viewer].machine.as_ref();
        let on_loopback = on_loopback && machine.is_some();
        let mut seen = self.links.iter().filter(|link| {
            link.has_udp && (link.to, link.from, link.is_on_own_loopback) == (owner, viewer, on_loopback)
        });
        if (machine.is_some() || real.ip() == Ipv4Addr::LOCALHOST)
            && let Some(link) = seen.clone().find(|link| link.port.number == real.port())
        {
            return Ok(Arc::clone(&link.udp_proxy));
        }
        let key = (owner, viewer, real, on_loopback);
        let mut undeclared = self.undeclared.lock();
        if let Some((udp_proxy, _)) = undeclared.open.get(&key) {
            return Ok(Arc::clone(udp_proxy));
        }
        if undeclared.open.len() >= MOST {
            let silent =
                undeclared.open.iter().min_by_key(|(_, (udp_proxy, _))| udp_proxy.used_ms.load(Relaxed));
            if let Some(key) = silent.map(|(key, _)| *key) {
                undeclared.end(&key);
            }
        }
        // At the owner's address as the viewer knows it, so that the viewer recognises it.
        let mut site = match (machine, &self.nodes[owner].machine) {
            // With the same port too, if that is free.
            (Some(viewers), Some(owners)) if !on_loopback => {
                Site { network: viewers.around.clone(), address: (owners.address, real.port()).into() }
            }
            (Some(viewers), _) => {
                Site { network: viewers.inside.clone(), address: (Ipv4Addr::LOCALHOST, 0).into() }
            }
            (None, _) => {
                let ip = seen.next().map_or(Ipv4Addr::LOCALHOST.into(), |link| link.site.address.ip());
                SocketAddr::new(ip, 0).into()
            }
        };
        let udp_proxy =
            Arc::new(UdpProxy::new(owner, viewer, RealSocket::Socket(real), site.clone(), machine));
        udp_proxy.open(|| {
            super::bound(&site).or_else(|_| {
                site.address.set_port(0);
                super::bound(&site)
            })
        })?;
        udp_proxy.touch(self.now_ms());
        let number = undeclared.begun;
        undeclared.begun += 1;
        let task = forwarder::serve(self, &udp_proxy, &format!("flow {number}"));
        undeclared.open.insert(key, (Arc::clone(&udp_proxy), task));
        Ok(udp_proxy)
    }

    /// Closes proxies that have been idle for [`IDLE`].
    pub fn sweep_flows(&self) {
        let before_ms = self.now_ms().saturating_sub(IDLE.as_millis() as u64);
        let mut undeclared = self.undeclared.lock();
        let silent =
            undeclared.open.iter().filter(|(_, (udp_proxy, _))| udp_proxy.used_ms.load(Relaxed) < before_ms);
        for key in silent.map(|(key, _)| *key).collect::<Vec<_>>() {
            undeclared.end(&key);
        }
    }

    pub fn end_flows(&self) {
        let mut undeclared = self.undeclared.lock();
        for key in undeclared.open.keys().copied().collect::<Vec<_>>() {
            undeclared.end(&key);
        }
    }

    /// Called when a datagram from `from` to `to` could not be forwarded.
    pub fn report_send_error(&self, from: usize, to: usize, error: &io::Error) {
        // Expected: the sender may be too fast, and the receiver may have gone.
        let usual =
            [io::ErrorKind::WouldBlock, io::ErrorKind::ConnectionRefused, io::ErrorKind::NotConnected];
        if !usual.contains(&error.kind()) {
            let (from, to) = (self.nodes[from].id.clone(), self.nodes[to].id.clone());
            self.trouble(LinkProblem::CannotSend { from, to, error: error.to_string() });
        }
    }
}
