//! Links between nodes that can be cut, and can lose datagrams. They run until the test process exits.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex};

/// A link for each ordered pair of nodes.
pub struct Links {
    /// Where each node listens.
    ports: Vec<u16>,
    links: Vec<Link>,
}

struct Link {
    ends: [usize; 2],
    port: u16,
    gate: Arc<Gate>,
}

/// Shut while the link is cut. Waiters block, as a cut link accumulates hundreds of connections.
#[derive(Default)]
struct Gate {
    shut: Mutex<bool>,
    opened: Condvar,
    /// Datagrams dropped per 1000; as many are duplicated.
    loss: AtomicU64,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Transport {
    /// Nodes reach each other without links.
    Direct,
    /// While a link is cut, bytes are held without an error.
    Tcp,
    Udp,
}

impl Links {
    pub fn new(ports: &[u16], transport: Transport) -> Links {
        let count = ports.len();
        let link = |pair: usize| {
            let (from, to, gate) = (pair / count, pair % count, Arc::<Gate>::default());
            let port = match transport {
                _ if from == to => return None,
                Transport::Direct => return None,
                Transport::Tcp => streams(ports[to], Arc::clone(&gate)),
                Transport::Udp => datagrams(ports[to], Arc::clone(&gate), pair as u64),
            };
            Some(Link { ends: [from, to], port, gate })
        };
        Links { ports: ports.to_vec(), links: (0..count * count).filter_map(link).collect() }
    }

    /// The port at which one node reaches another, or itself.
    pub fn port(&self, from: usize, to: usize) -> u16 {
        self.links.iter().find(|link| link.ends == [from, to]).map_or(self.ports[to], |link| link.port)
    }

    /// Isolates or reconnects a node.
    pub fn isolate(&self, node: usize, cut: bool) {
        assert!(!self.links.is_empty(), "these nodes have no links");
        for link in self.links.iter().filter(|link| link.ends.contains(&node)) {
            *link.gate.shut.lock().unwrap() = cut;
            link.gate.opened.notify_all();
        }
    }

    /// Drops `loss` of 1000 datagrams on the links whose ends (from, to) fit, and duplicates as many.
    pub fn lose(&self, loss: u64, fits: impl Fn([usize; 2]) -> bool) {
        let links = self.links.iter().filter(|link| fits(link.ends));
        links.for_each(|link| link.gate.loss.store(loss, Ordering::Relaxed));
    }
}

fn streams(target: u16, held: Arc<Gate>) -> u16 {
    let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(far) = TcpStream::connect(("127.0.0.1", target)) else { continue };
            for (from, to) in [(&near, &far), (&far, &near)] {
                let (from, to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                let held = Arc::clone(&held);
                std::thread::spawn(move || forward(from, to, &held));
            }
        }
    });
    port
}

fn forward(mut from: TcpStream, mut to: TcpStream, gate: &Gate) {
    let mut bytes = [0; 16 << 10];
    loop {
        let count = from.read(&mut bytes).unwrap_or(0);
        drop(gate.opened.wait_while(gate.shut.lock().unwrap(), |shut| *shut).unwrap());
        if count == 0 || to.write_all(&bytes[..count]).is_err() {
            // The other end may be gone already.
            let _ = to.shutdown(std::net::Shutdown::Both);
            return;
        }
    }
}

fn datagrams(target: u16, held: Arc<Gate>, seed: u64) -> u16 {
    let socket = UdpSocket::bind(("127.0.0.1", 0)).unwrap();
    let port = socket.local_addr().unwrap().port();
    std::thread::spawn(move || {
        let mut buffer = [0; 65_536];
        let mut draw = seed;
        while let Ok((length, _)) = socket.recv_from(&mut buffer) {
            draw = draw.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let chance = (draw >> 33) % 1000;
            let loss = held.loss.load(Ordering::Relaxed);
            if *held.shut.lock().unwrap() || chance < loss {
                continue;
            }
            let copies = if chance >= 1000 - loss { 2 } else { 1 };
            for _ in 0..copies {
                let _ = socket.send_to(&buffer[..length], ("127.0.0.1", target));
            }
        }
    });
    port
}
