//! Clock synchronization between nodes: requests and answers are lines over TCP.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::config::Member;
use super::node::Node;
use crate::serve::accept;
use crate::task;

/// The interval between two requests.
const PERIOD: Duration = Duration::from_millis(500);
/// The timeout of a request; slower answers are not precise enough.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The longest line, in bytes.
const MAX_LINE: u64 = 1024;

#[derive(Debug, Serialize, Deserialize)]
struct Question {
    /// The requesting node's clock, in µs since 1970; the answer repeats it.
    t1: i64,
}

#[derive(Debug, Serialize, Deserialize)]
struct Answer {
    t1: i64,
    /// The time of receipt, by the answering node's clock.
    t2: i64,
    /// The time of the answer.
    t3: i64,
}

/// Answers requests, for ever.
pub async fn tell(node: Arc<Node>, listener: TcpListener) {
    loop {
        let stream = accept(&listener, PERIOD).await;
        let node = Arc::clone(&node);
        task::spawn(async move {
            let _ = stream.set_nodelay(true);
            let mut stream = BufReader::new(stream);
            while let Some(Question { t1 }) = read(&mut stream).await {
                let t2 = node.clock.wall_us();
                if write(&mut stream, &Answer { t1, t2, t3: node.clock.wall_us() }).await.is_none() {
                    return;
                }
            }
        });
    }
}

/// Requests the time of a member, for ever.
pub async fn ask(node: Arc<Node>, index: usize, member: Member) {
    loop {
        let address = (member.host.as_str(), member.timesync_port);
        if let Ok(Ok(stream)) = timeout(TIMEOUT, TcpStream::connect(address)).await {
            let _ = stream.set_nodelay(true);
            let mut stream = BufReader::new(stream);
            // Closes the connection, or a late answer would be taken for that to the next request.
            while let Ok(Some(())) = timeout(TIMEOUT, exchange(&node, index, &mut stream)).await {
                sleep(PERIOD).await;
            }
        }
        sleep(PERIOD).await;
    }
}

async fn exchange(node: &Node, index: usize, stream: &mut BufReader<TcpStream>) -> Option<()> {
    let sent = node.clock.wall_us();
    write(stream, &Question { t1: sent }).await?;
    let answer: Answer = read(stream).await?;
    let back = node.clock.wall_us();
    if answer.t1 == sent {
        node.clock.sample(index, sent, [answer.t2, answer.t3], back);
    }
    Some(())
}

async fn read<T: serde::de::DeserializeOwned>(stream: &mut BufReader<TcpStream>) -> Option<T> {
    let mut line = String::new();
    stream.take(MAX_LINE).read_line(&mut line).await.ok()?;
    serde_json::from_str(&line).ok()
}

async fn write(stream: &mut BufReader<TcpStream>, message: &impl Serialize) -> Option<()> {
    let mut line = serde_json::to_vec(message).ok()?;
    line.push(b'\n');
    stream.write_all(&line).await.ok()
}
