//! Connections between nodes. Each node sends on the connections that it opened and receives on those that it
//! accepted. So a partition in one direction does not affect the other.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::config::Member;
use super::node::Node;
use super::rpc::Envelope;
use crate::serve::accept;
use crate::task;

/// The most queued messages for one peer.
pub const QUEUE: usize = 512;
/// The most messages in one write.
const BATCH: usize = 64;
/// The timeout for connecting and for writing.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The delay between two attempts.
const PAUSE: Duration = Duration::from_millis(50);
/// The longest message, in bytes.
const MAX_LINE: u64 = 32 << 20;

/// Sends messages from `queue` to `member`, for ever. Messages are dropped while there is no connection, as they
/// would be outdated.
pub async fn speak(member: Member, mut queue: mpsc::Receiver<Bytes>) {
    loop {
        let address = (member.host.as_str(), member.rpc_port);
        if let Ok(Ok(stream)) = timeout(TIMEOUT, TcpStream::connect(address)).await {
            while queue.try_recv().is_ok() {}
            // The cause does not matter: it reconnects in any case.
            let _ = stream.set_nodelay(true);
            deliver(stream, &mut queue).await;
        }
        if queue.is_closed() {
            return;
        }
        sleep(PAUSE).await;
    }
}

async fn deliver(mut stream: TcpStream, queue: &mut mpsc::Receiver<Bytes>) {
    let (mut reader, mut writer) = stream.split();
    let mut batch = Vec::new();
    let mut nothing = [0; 1];
    loop {
        batch.clear();
        tokio::select! {
            // The peer never sends on this connection, so reading only detects its end.
            _ = reader.read(&mut nothing) => return,
            count = queue.recv_many(&mut batch, BATCH) => {
                if count == 0 || !matches!(timeout(TIMEOUT, writer.write_all(&batch.concat())).await, Ok(Ok(()))) {
                    return;
                }
            }
        }
    }
}

/// Receives messages of the other nodes, for ever.
pub async fn listen(node: Arc<Node>, listener: TcpListener) {
    loop {
        let stream = accept(&listener, PAUSE).await;
        let node = Arc::clone(&node);
        task::spawn(async move {
            if let Err(error) = hear(&node, stream).await {
                say!("{}: a connection between nodes is closed: {error}", node.id);
            }
        });
    }
}

async fn hear(node: &Node, stream: TcpStream) -> Result<(), String> {
    let mut stream = BufReader::with_capacity(64 << 10, stream);
    let mut line = Vec::new();
    loop {
        line.clear();
        // An incomplete last line means that the sender has ended.
        let Ok(count) = (&mut stream).take(MAX_LINE).read_until(b'\n', &mut line).await else {
            return Ok(());
        };
        if count == 0 || (line.last() != Some(&b'\n') && (count as u64) < MAX_LINE) {
            return Ok(());
        }
        let envelope: Envelope =
            serde_json::from_slice(&line).map_err(|error| format!("no message: {error}"))?;
        let Envelope { from, to, rpc } = envelope;
        if to != node.id {
            return Err(format!("{from} takes this node for {to}"));
        }
        let Some(sender) = node.peer(&from) else {
            return Err(format!("{from} is not among the others in this node's table"));
        };
        if !rpc.is_possible() {
            return Err(format!("{from} sends a message no node could send"));
        }
        node.change(|replica, now| replica.step(sender, rpc, now));
    }
}
