//! Per-test servers on raw sockets and threads, so that they can send malformed responses.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clients::client::{Answer, Client, Protocol, Request, connect};
use cluster::files;
use histories::history::Value;

use crate::ports::free_port;

/// Longer than any operation here should take, also on a busy machine.
pub const PATIENT: Duration = Duration::from_secs(60);
/// For operations that must time out.
pub const HASTY: Duration = Duration::from_millis(300);

/// Serves each connection on its own thread; `serve` gets its index, from 0.
pub fn server(serve: impl Fn(usize, TcpStream) + Send + Sync + 'static) -> SocketAddr {
    // Servers last as long as the process.
    files::raise().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let serve = Arc::new(serve);
    std::thread::spawn(move || {
        for (number, stream) in listener.incoming().enumerate() {
            let serve = Arc::clone(&serve);
            std::thread::spawn(move || serve(number, stream.unwrap()));
        }
    });
    address
}

/// One request's head and body as text; `None` when the client has closed the connection.
pub fn request(stream: &mut TcpStream) -> Option<String> {
    let mut bytes = Vec::new();
    loop {
        let mut chunk = [0; 4096];
        let count = stream.read(&mut chunk).ok()?;
        if count == 0 {
            return None;
        }
        bytes.extend_from_slice(&chunk[..count]);
        let text = String::from_utf8_lossy(&bytes).into_owned();
        let Some((head, body)) = text.split_once("\r\n\r\n") else { continue };
        let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: "));
        if body.len() >= length.map_or(0, |length| length.parse().unwrap()) {
            return Some(text);
        }
    }
}

/// A server that answers every request with these bytes, and keeps the connection.
pub fn answering(bytes: impl Into<Vec<u8>>) -> SocketAddr {
    let bytes = bytes.into();
    server(move |_, mut stream| while request(&mut stream).is_some() && stream.write_all(&bytes).is_ok() {})
}

/// A complete response with Content-Length.
pub fn http(status: u16, body: impl AsRef<[u8]>) -> Vec<u8> {
    let body = body.as_ref();
    let mut bytes = format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n", body.len()).into_bytes();
    bytes.extend_from_slice(body);
    bytes
}

/// An address with no listener.
pub fn nobody() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], free_port()))
}

pub fn lab2() -> Arc<Protocol> {
    Protocol::load("lab2", Path::new(".")).unwrap()
}

pub async fn write(client: &mut Box<dyn Client>) -> Answer {
    client.perform(&Request::new("write", "k1", &Value::int(17))).await
}

pub async fn read(client: &mut Box<dyn Client>) -> Answer {
    client.perform(&Request::new("read", "k1", &Value::Nil)).await
}

/// The results of a write and a read by a new lab2 client.
pub async fn both(address: SocketAddr, timeout: Duration) -> (Answer, Answer) {
    let mut client = connect(lab2(), address, timeout);
    let written = write(&mut client).await;
    (written, read(&mut client).await)
}
