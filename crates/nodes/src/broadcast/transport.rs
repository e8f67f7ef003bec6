//! Frames over UDP, one per datagram, or over TCP, one per line. Frames may be lost if a buffer is full, a connection
//! ends or the peer is down; `super::channel` sends them again.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::mpsc::{self, Receiver, Sender};

use super::message::{Frame, MAX_FRAME_BYTES};
use super::table::Table;
use crate::serve::{self, NodeError};
use crate::task;

/// The requested size of socket buffers in bytes, for bursts from many peers.
const BUFFER_BYTES: usize = 1 << 20;
/// The most queued frames to one peer, and from all peers; further ones are dropped.
const QUEUE: usize = 256;
/// The delay between two attempts to connect.
const RECONNECT: Duration = Duration::from_millis(100);
/// The timeout for writing to a connection.
const STUCK: Duration = Duration::from_secs(10);

/// The sockets of a process.
#[derive(Debug)]
pub enum Transport {
    Udp {
        /// The socket for all peers.
        socket: UdpSocket,
        /// The peers' addresses, by rank.
        peers: Vec<SocketAddr>,
    },
    /// TCP. Each process writes to the connections that it opened and reads from those that it accepted.
    Tcp {
        /// Queues to the peers, by rank; that of this process is not used.
        peers: Vec<Sender<Vec<u8>>>,
        frames: Receiver<Frame>,
    },
}

impl Transport {
    /// Opens the sockets for `table`.
    ///
    /// # Errors
    /// [`NodeError`], also if a host cannot be resolved.
    pub async fn open(table: &Table, tcp: bool) -> Result<(Transport, SocketAddr), NodeError> {
        let own = &table.rows[table.me];
        let mut peers = Vec::new();
        for row in &table.rows {
            let host = format!("{}:{}", row.host, row.port);
            let address = (row.host.as_str(), row.port)
                .to_socket_addrs()
                .and_then(|mut found| found.next().ok_or_else(|| io::Error::other("it has no address")));
            peers.push(address.map_err(|error| NodeError::Peer { id: row.id.to_string(), host, error })?);
        }
        if tcp {
            let (listener, address) = serve::listen(&own.host, own.port).await?;
            let (sender, frames) = mpsc::channel(QUEUE);
            task::spawn(accept(listener, sender));
            let peers = peers.into_iter().enumerate().map(|(rank, address)| {
                let (sender, frames) = mpsc::channel(QUEUE);
                if rank != table.me {
                    task::spawn(write_lines(address, frames));
                }
                sender
            });
            return Ok((Transport::Tcp { peers: peers.collect(), frames }, address));
        }
        let refused = |error| NodeError::Listen { address: format!("{}:{}", own.host, own.port), error };
        let socket = UdpSocket::bind(peers[table.me]).await.map_err(refused)?;
        // Errors are ignored: with a smaller buffer more frames are lost and sent again.
        let _ = socket2::SockRef::from(&socket).set_recv_buffer_size(BUFFER_BYTES);
        let address = socket.local_addr().map_err(refused)?;
        Ok((Transport::Udp { socket, peers }, address))
    }

    /// Sends `frame` to the peer with this rank; it may be lost.
    pub fn send(&self, rank: usize, frame: &Frame) {
        match self {
            Transport::Udp { socket, peers } => {
                // On errors, such as a full buffer, the frame is lost.
                let _ = socket.try_send_to(&frame.encode(), peers[rank]);
            }
            Transport::Tcp { peers, .. } => {
                let mut line = frame.encode();
                line.push(b'\n');
                let _ = peers[rank].try_send(line);
            }
        }
    }

    /// Waits for a valid frame.
    pub async fn receive(&mut self, buffer: &mut [u8]) -> Option<Frame> {
        match self {
            Transport::Udp { socket, .. } => loop {
                // Errors are those of earlier datagrams to unreachable peers.
                if let Ok((length, _)) = socket.recv_from(buffer).await
                    && let Some(frame) = Frame::decode(&buffer[..length])
                {
                    return Some(frame);
                }
            },
            Transport::Tcp { frames, .. } => frames.recv().await,
        }
    }

    /// A frame that has already arrived.
    pub fn try_receive(&mut self, buffer: &mut [u8]) -> Option<Frame> {
        match self {
            Transport::Udp { socket, .. } => {
                let (length, _) = socket.try_recv_from(buffer).ok()?;
                // An invalid frame only ends this round.
                Frame::decode(&buffer[..length])
            }
            Transport::Tcp { frames, .. } => frames.try_recv().ok(),
        }
    }
}

async fn accept(listener: TcpListener, frames: Sender<Frame>) {
    loop {
        task::spawn(read_lines(serve::accept(&listener, RECONNECT).await, frames.clone()));
    }
}

/// Reads frames until the connection ends or sends an invalid line.
async fn read_lines(stream: TcpStream, frames: Sender<Frame>) {
    let mut reader = BufReader::new(stream);
    let mut line = Vec::new();
    let limit = MAX_FRAME_BYTES as u64 + 1;
    loop {
        line.clear();
        match (&mut reader).take(limit).read_until(b'\n', &mut line).await {
            Ok(length) if length > 0 && line.ends_with(b"\n") => line.truncate(length - 1),
            _ => return,
        }
        if let Some(frame) = Frame::decode(&line)
            && frames.send(frame).await.is_err()
        {
            return;
        }
    }
}

/// Writes frames to one peer, reconnecting if necessary, until the queue is closed.
async fn write_lines(address: SocketAddr, mut lines: Receiver<Vec<u8>>) {
    loop {
        let Ok(mut stream) = TcpStream::connect(address).await else {
            tokio::time::sleep(RECONNECT).await;
            // Drops queued frames, which are outdated.
            while lines.try_recv().is_ok() {}
            if lines.is_closed() {
                return;
            }
            continue;
        };
        // If the connection is closed already, writing to it reports that.
        let _ = stream.set_nodelay(true);
        loop {
            let Some(line) = lines.recv().await else { return };
            match tokio::time::timeout(STUCK, stream.write_all(&line)).await {
                Ok(Ok(())) => {}
                _ => break,
            }
        }
    }
}
