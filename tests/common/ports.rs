//! Ports that no other test and no other run of the harness takes.

use std::net::{TcpStream, UdpSocket};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use cluster::files;
use cluster::ports::{self, PortBlock};

/// A port that is free for TCP and UDP on every address, and reserved until the process ends. It is outside the ephemeral range,
/// so it stays free while its node is down.
pub fn free_port() -> u16 {
    free_ports(1)[0]
}

/// `count` successive ports like [`free_port`].
pub fn free_ports(count: u16) -> Vec<u16> {
    static KEPT: Mutex<Vec<PortBlock>> = Mutex::new(Vec::new());
    // The reservations and servers of all tests together exceed the usual soft limit.
    files::raise().unwrap();
    let block = ports::allocate(count, None).unwrap();
    let ports: Vec<u16> = block.ports().collect();
    KEPT.lock().unwrap().push(block);
    // They were found by binding them.
    ports.iter().copied().for_each(wait_until_closed);
    ports
}

/// Waits until no socket has the port. A process that another test starts has a copy of every socket from fork to exec, so that a
/// socket may outlive its closing.
pub fn wait_until_closed(port: u16) {
    let address = ("127.0.0.1", port);
    let sender = UdpSocket::bind("127.0.0.1:0").unwrap();
    sender.connect(address).unwrap();
    // The refusal of a datagram is reported to the next call.
    let refuses_datagrams = || sender.send(&[]).is_err() || sender.send(&[]).is_err();
    let deadline = Instant::now() + Duration::from_secs(60);
    while TcpStream::connect(address).is_ok() || !refuses_datagrams() {
        assert!(Instant::now() < deadline, "port {port} stays open");
        std::thread::sleep(Duration::from_millis(1));
    }
}
