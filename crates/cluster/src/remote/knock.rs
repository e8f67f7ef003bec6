//! Finding out whether a node's ports can be reached, before the node is there to be blamed for it.
//!
//! The agent answers at these ports with a token of the run, so that nothing else at such an address is mistaken for it.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, TcpStream, UdpSocket};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::Duration;

use super::protocol::Passage;

/// Long enough for a lost request to connect to be sent again.
const PATIENCE: Duration = Duration::from_secs(4);
const DATAGRAMS: u32 = 4;
const DATAGRAM_PATIENCE: Duration = Duration::from_millis(250);
const POLL: Duration = Duration::from_millis(2);

/// How a connection to `address` has arrived at the agent with this token, if it has.
pub fn by_tcp(address: SocketAddrV4, token: &str) -> Option<Passage> {
    let stream = TcpStream::connect_timeout(&address.into(), PATIENCE).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).ok()?;
    // A reset leaves nothing in TIME_WAIT, which would keep some nodes from binding the port.
    socket2::SockRef::from(&stream).set_linger(Some(Duration::ZERO)).ok()?;
    let mut line = String::new();
    BufReader::new(stream.take(256)).read_line(&mut line).ok()?;
    serde_json::from_str(line.strip_prefix(token)?).ok()
}

pub(super) fn by_udp(address: SocketAddrV4, token: &str) -> bool {
    let knock = || -> io::Result<bool> {
        let (socket, mut answer) = (UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?, [0; 256]);
        socket.set_read_timeout(Some(DATAGRAM_PATIENCE))?;
        socket.send_to(token.as_bytes(), address)?;
        let count = socket.recv(&mut answer)?;
        Ok(answer[..count] == *token.as_bytes())
    };
    (0..DATAGRAMS).any(|_| knock().unwrap_or(false))
}

/// Answers knocks until it is dropped.
pub(super) struct Door {
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Door {
    pub fn open(port: u16, token: String) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port))?;
        listener.set_nonblocking(true)?;
        let datagrams = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port))?;
        datagrams.set_nonblocking(true)?;
        let (stop, stopped) = mpsc::channel();
        let serve = move || {
            // The other end closes first.
            let (mut answered, mut buffer) = (Vec::new(), [0; 256]);
            while stopped.recv_timeout(POLL) == Err(RecvTimeoutError::Timeout) {
                answered.extend(listener.accept().ok().and_then(|(stream, _)| answer(stream, &token)));
                if let Ok((count, from)) = datagrams.recv_from(&mut buffer)
                    && buffer[..count] == *token.as_bytes()
                {
                    // The sender tries again.
                    let _ = datagrams.send_to(token.as_bytes(), from);
                }
            }
        };
        Ok(Self { stop: Some(stop), thread: Some(std::thread::Builder::new().spawn(serve)?) })
    }
}

fn answer(mut stream: TcpStream, token: &str) -> Option<TcpStream> {
    let v4 = |address: io::Result<std::net::SocketAddr>| address.ok()?.ip().to_string().parse().ok();
    let passage = Passage { source: v4(stream.peer_addr())?, destination: v4(stream.local_addr())? };
    socket2::SockRef::from(&stream).set_linger(Some(Duration::ZERO)).ok()?;
    stream.write_all(format!("{token}{}\n", serde_json::to_string(&passage).ok()?).as_bytes()).ok()?;
    Some(stream)
}

impl Drop for Door {
    fn drop(&mut self) {
        self.stop = None;
        // A panic of the thread has been printed already.
        drop(self.thread.take().map(JoinHandle::join));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_agent_with_the_token_counts_as_reached() {
        let ports = crate::ports::allocate(1, None).unwrap();
        let address = SocketAddrV4::new(Ipv4Addr::LOCALHOST, ports.first());
        let door = Door::open(ports.first(), "ours".into()).unwrap();
        let passage = Passage { source: Ipv4Addr::LOCALHOST, destination: Ipv4Addr::LOCALHOST };
        assert_eq!((by_tcp(address, "ours"), by_udp(address, "ours")), (Some(passage), true));
        assert_eq!(by_tcp(address, "other"), None);
        drop(door);
    }
}
