//! A keep-alive HTTP/1.1 connection that always knows whether any byte of a request was sent.
//!
//! The outcome `fail` (certainly without effect) depends on this. General-purpose clients do not tell: they pool
//! connections and resend requests. Here no write is ever sent twice.
//!
//! It is also cheap, because the harness shares its machine with the nodes. In `benches/load.rs`, hyper's connections
//! take 20 µs of CPU time per request, including the server's; this takes the same with timeouts, templates and the
//! parsing of answers.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use socket2::SockRef;
use tokio::net::{TcpSocket, TcpStream};

use super::protocol::Operation;
use super::request::Request;
use super::socket::Socket;
use super::timer::{ReusableTimer, show_timeout};
use super::wire::{self, Dechunker, Framing};
use network::machine::{Machine, Site};

/// Larger buffers are freed after use.
const KEPT_CAPACITY_BYTES: usize = 1 << 20;
const READ_BYTES: usize = 8 * 1024;
/// A connection that was idle for less than this is checked without a system call.
const RECENTLY_USED: Duration = Duration::from_micros(200);
/// Connections idle this long are not reused: servers close them (some after 2 s, Node.js after 5 s), which can race
/// with the next request.
const LONGEST_IDLE: Duration = Duration::from_secs(1);
/// Keep-alive is disabled after the node has closed this many idle connections in a row: it closes after every response
/// without announcing it.
const MOST_CLOSED: u8 = 2;
/// The length of an excerpt from an invalid answer.
const EXCERPT_BYTES: usize = 4 * 512;

/// The address of a node. Clones share which of the candidates works.
///
/// Some nodes take `localhost` to be `::1`, others listen only on their external address. All candidates are tried
/// until one accepts a connection; until the node is restarted only that one is used, as another process may listen on
/// the others later.
#[derive(Clone, Debug)]
pub struct Address {
    /// Candidates, at least one; the most likely first.
    places: Arc<[Site]>,
    /// The number of the candidate that works, from 1; 0: not known yet.
    known: Arc<AtomicUsize>,
    /// If set, this `host:port` takes the place of the candidates.
    name: Option<Arc<str>>,
    /// Unless it is 0, this port takes the place of theirs.
    found_port: Arc<AtomicU16>,
}

impl From<SocketAddr> for Address {
    fn from(main: SocketAddr) -> Self {
        let localhost = main.ip() == IpAddr::V4(Ipv4Addr::LOCALHOST);
        let other = localhost.then(|| SocketAddr::new(Ipv6Addr::LOCALHOST.into(), main.port()));
        Self::new([main].into_iter().chain(other).map(Site::from))
    }
}

impl Address {
    fn new(places: impl Iterator<Item = Site>) -> Self {
        Self { places: places.collect(), known: Arc::default(), name: None, found_port: Arc::default() }
    }

    /// The address of a node on any machine. `name` is `host:port`. It is resolved for each connection, as a node that was
    /// started again may have moved.
    pub fn named(name: &str, port: u16) -> Self {
        Self { name: Some(name.into()), ..Self::from(SocketAddr::from((Ipv4Addr::UNSPECIFIED, port))) }
    }

    /// As in [`Address::named`].
    pub fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    pub(super) fn shown(&self) -> String {
        self.name().map_or_else(|| self.place(0).address.to_string(), str::to_owned)
    }

    /// The address of a node with a private network. Clients connect from inside it, so that they reach any address
    /// on which the node listens, but for the loopback of a container.
    pub fn inside(machine: &Machine, port: u16) -> Self {
        let loopback = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        let ips =
            loopback.into_iter().filter(|_| machine.gateway().is_none()).chain([IpAddr::V4(machine.address)]);
        let places =
            ips.map(|ip| Site { network: machine.inside.clone(), address: SocketAddr::new(ip, port) });
        Self { found_port: Arc::clone(&machine.client_port), ..Self::new(places) }
    }

    /// The node's own port, which may differ from the port of a link to it.
    pub fn port(&self) -> u16 {
        match self.found_port.load(Ordering::Relaxed) {
            0 => self.places[0].address.port(),
            found => found,
        }
    }

    /// The candidate with this index.
    fn place(&self, index: usize) -> Site {
        let Site { network, address } = &self.places[index];
        Site { network: network.clone(), address: SocketAddr::new(address.ip(), self.port()) }
    }

    /// Whether `host` is the address of the node's own network.
    pub(crate) fn has_host(&self, host: &str) -> bool {
        let ip = host.parse::<IpAddr>().ok().filter(|ip| !ip.is_loopback() && !ip.is_unspecified());
        self.places.iter().any(|place| Some(place.address.ip()) == ip)
    }

    /// Tries all candidates again: the node's next process may listen on another one.
    pub(crate) fn forget(&self) {
        self.known.store(0, Ordering::Relaxed);
    }

    /// Opens a new connection.
    pub(super) async fn open(&self) -> Result<TcpStream, RequestError> {
        self.connect().await.map_err(|error| self.unreachable(&error))
    }

    fn unreachable(&self, error: &io::Error) -> RequestError {
        let address = self.shown();
        match error.kind() {
            io::ErrorKind::ConnectionRefused => {
                RequestError::Refused(format!("connection refused by {address}"))
            }
            _ => RequestError::NotSent(format!("no connection to {address}: {error}")),
        }
    }

    /// # Errors
    /// No candidate takes a connection.
    pub async fn connect(&self) -> io::Result<TcpStream> {
        if let Some(name) = self.name() {
            let mut opened = Err(io::ErrorKind::AddrNotAvailable.into());
            for address in tokio::net::lookup_host(name).await? {
                // A refusal tells more than the failure of an address that this machine cannot use.
                match (open(&address.into()).await, &opened) {
                    (Ok(stream), _) => return Ok(stream),
                    (_, Err(error)) if io::Error::kind(error) == io::ErrorKind::ConnectionRefused => {}
                    (failed, _) => opened = failed,
                }
            }
            return opened;
        }
        if let Some(known) = self.known.load(Ordering::Relaxed).checked_sub(1) {
            return open(&self.place(known)).await;
        }
        let mut refused = None;
        for number in 1..=self.places.len() {
            match open(&self.place(number - 1)).await {
                Ok(stream) => {
                    self.known.store(number, Ordering::Relaxed);
                    return Ok(stream);
                }
                Err(error) if refused.is_some() || error.kind() == io::ErrorKind::ConnectionRefused => {
                    refused.get_or_insert(error);
                }
                Err(error) => return Err(error),
            }
        }
        Err(refused.unwrap_or_else(|| io::ErrorKind::ConnectionRefused.into()))
    }
}

async fn open(place: &Site) -> io::Result<TcpStream> {
    let v4 = place.address.is_ipv4();
    let socket = place.network.run(|| if v4 { TcpSocket::new_v4() } else { TcpSocket::new_v6() })?;
    let stream = socket.connect(place.address).await?;
    if stream.local_addr()? == stream.peer_addr()? {
        // TCP self-connect: nothing listens there, and the kernel chose that port as our source port.
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Why a request has no valid answer.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RequestError {
    /// The connection was refused.
    Refused(String),
    /// Not a byte of the request was sent.
    NotSent(String),
    /// At least a part was sent, but no complete answer arrived.
    NoAnswer(String),
    /// The answer is invalid: the reason, and the beginning of the answer.
    Invalid(String, Vec<u8>),
}

impl RequestError {
    /// The time ran out, before or after anything was `sent`.
    pub fn late(sent: bool, timeout: Duration) -> Self {
        match sent {
            true => Self::NoAnswer(format!("no answer within {}", show_timeout(timeout))),
            false => Self::NotSent(format!("no connection within {}", show_timeout(timeout))),
        }
    }
}

#[derive(Debug)]
pub(super) struct Reply<'a> {
    pub status: u16,
    /// Where a redirect leads.
    pub location: Option<String>,
    pub body: &'a [u8],
}

/// A client's connection to one node.
#[derive(Debug)]
pub(super) struct Http {
    address: Address,
    /// The value of the header `Host`.
    host: String,
    keep_alive: bool,
    is_tls: bool,
    /// `None` during an operation, so that the connection is closed if the operation is dropped.
    stream: Option<(Socket, Instant)>,
    /// Kept connections in a row that the node closed.
    closed: u8,
    /// Whether the request changes nothing, so that it may be sent twice.
    is_read: bool,
    sent: bool,
    timer: Option<ReusableTimer>,
    request: Vec<u8>,
    scratch: Vec<u8>,
    received: Vec<u8>,
    chunks: Dechunker,
}

impl Http {
    pub fn new(address: Address, keep_alive: bool, is_tls: bool) -> Self {
        Self {
            host: address.shown(),
            address,
            keep_alive,
            is_tls,
            stream: None,
            closed: 0,
            is_read: false,
            sent: false,
            timer: None,
            request: Vec::with_capacity(512),
            scratch: Vec::with_capacity(128),
            received: Vec::with_capacity(READ_BYTES),
            chunks: Dechunker::default(),
        }
    }

    pub fn disconnect(&mut self) {
        self.stream = None;
    }

    /// Renders the next request.
    pub fn prepare(&mut self, operation: &Operation, request: &Request<'_>) {
        self.is_read = !operation.purpose.mutates();
        let out = &mut self.request;
        out.clear();
        out.extend_from_slice(operation.method.as_bytes());
        out.push(b' ');
        operation.path.render(out, request);
        out.extend_from_slice(b" HTTP/1.1\r\nHost: ");
        out.extend_from_slice(self.host.as_bytes());
        if !self.keep_alive {
            out.extend_from_slice(b"\r\nConnection: close");
        }
        for (name, template) in &operation.headers {
            out.extend_from_slice(b"\r\n");
            out.extend_from_slice(name.as_bytes());
            out.extend_from_slice(b": ");
            template.render(out, request);
        }
        if let Some(body) = &operation.body {
            self.scratch.clear();
            body.render(&mut self.scratch, request);
        }
        if operation.body.is_some() || operation.method == "POST" || operation.method == "PUT" {
            let length = if operation.body.is_some() { self.scratch.len() } else { 0 };
            out.extend_from_slice(b"\r\nContent-Length: ");
            out.extend_from_slice(itoa::Buffer::new().format(length).as_bytes());
        }
        out.extend_from_slice(b"\r\n\r\n");
        if operation.body.is_some() {
            out.extend_from_slice(&self.scratch);
        }
    }

    /// The prepared request in short form: method, path and body.
    pub fn prepared(&self) -> String {
        let text = String::from_utf8_lossy(&self.request);
        let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
        let line = head.lines().next().unwrap_or_default().trim_end_matches(" HTTP/1.1");
        format!("{line} {body}").trim_end().to_owned()
    }

    /// Sends the prepared request and reads the answer; both within `timeout`. Only a request that changes nothing is sent
    /// again, if the node had closed a kept connection.
    pub async fn exchange(
        &mut self,
        timeout: Duration,
        limit_bytes: usize,
    ) -> Result<Reply<'_>, RequestError> {
        self.sent = false;
        if self.received.capacity() > KEPT_CAPACITY_BYTES {
            self.received = Vec::with_capacity(READ_BYTES);
        }
        if self.chunks.body.capacity() > 0 {
            self.chunks = Dechunker::default();
        }
        let mut timer = self.timer.take().unwrap_or_default();
        let done = timer.guard(timeout, self.attempt(limit_bytes)).await;
        self.timer = Some(timer);
        let place = done.ok_or_else(|| RequestError::late(self.sent, timeout))??;
        let body = match place.body {
            Some((start, end)) => &self.received[start..end],
            None => &self.chunks.body,
        };
        Ok(Reply { status: place.status, location: place.location, body })
    }

    async fn attempt(&mut self, limit_bytes: usize) -> Result<ReplyRange, RequestError> {
        let mut kept = self.stream.take().filter(|(_, since)| since.elapsed() < LONGEST_IDLE);
        if let Some((stream, since)) = &kept
            && !stream.drained().is_some_and(|stream| is_quiet(stream, *since))
        {
            (kept, self.closed) = (None, self.closed.saturating_add(1));
        }
        loop {
            let reused = kept.is_some();
            let mut stream = match kept.take() {
                Some((stream, _)) => stream,
                None => Socket::new(self.address.open().await?, self.is_tls, &[])
                    .await
                    .map_err(|error| RequestError::NotSent(format!("the TLS handshake failed: {error}")))?,
            };
            self.received.clear();
            let done = match stream.send(&self.request, &mut self.sent).await {
                Ok(()) => self.receive(&mut stream, limit_bytes).await,
                Err(error) if self.sent => {
                    Err(RequestError::NoAnswer(format!("the connection broke while sending: {error}")))
                }
                Err(error) => Err(RequestError::NotSent(format!("nothing could be sent: {error}"))),
            };
            match done {
                Ok((place, reusable)) => {
                    self.closed = if reused { 0 } else { self.closed };
                    if reusable && self.keep_alive && self.closed < MOST_CLOSED {
                        self.stream = Some((stream, Instant::now()));
                    }
                    return Ok(place);
                }
                // A node may close an idle connection whenever it likes (RFC 9112, 9.3.1), also while a request is under way.
                Err(error) if reused && self.received.is_empty() => {
                    self.closed = self.closed.saturating_add(1);
                    if self.sent && !self.is_read {
                        return Err(error);
                    }
                    self.sent = false;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Reads one complete answer. Returns the position of its body, and whether the connection can be reused.
    async fn receive(
        &mut self,
        stream: &mut Socket,
        limit_bytes: usize,
    ) -> Result<(ReplyRange, bool), RequestError> {
        let mut head = loop {
            match wire::head(&self.received).map_err(|reason| self.invalid(reason))? {
                // 100 Continue and the like precede the answer.
                Some(head) if head.status / 100 == 1 && head.status != 101 => {
                    self.received.drain(..head.len);
                }
                Some(head) => break head,
                None if self.more(stream).await? => {}
                None if self.received.is_empty() => {
                    return Err(RequestError::NoAnswer("the connection was closed without an answer".into()));
                }
                None => return Err(RequestError::NoAnswer("the connection was closed in mid-answer".into())),
            }
        };
        if self.request.starts_with(b"HEAD ") {
            // The headers describe a body that is not sent (RFC 9110, 9.3.2). A hand-written server may send it all the
            // same, and on a kept connection it would be taken for the next answer.
            (head.body, head.keep_alive) = (Framing::Length(0), false);
        }
        let body = match head.body {
            Framing::Length(length) => {
                let end = head.len.saturating_add(length);
                if length > limit_bytes {
                    return Err(self.invalid(wire::too_long(limit_bytes)));
                }
                while self.received.len() < end {
                    if !self.more(stream).await? {
                        return Err(RequestError::NoAnswer("the connection was closed in mid-answer".into()));
                    }
                }
                Some((head.len, end))
            }
            Framing::UntilClose => {
                while self.more(stream).await? {
                    if self.received.len() - head.len > limit_bytes {
                        return Err(self.invalid(wire::too_long(limit_bytes)));
                    }
                }
                Some((head.len, self.received.len()))
            }
            Framing::Chunked => {
                let mut at = head.len;
                loop {
                    let done = self.chunks.advance(&self.received, &mut at, limit_bytes);
                    if done.map_err(|reason| self.invalid(reason))? {
                        break;
                    }
                    // A chunk of one byte takes six bytes.
                    if self.received.len() > limit_bytes.saturating_mul(8) + wire::MAX_HEAD_BYTES {
                        return Err(self.invalid(wire::too_long(limit_bytes)));
                    }
                    if !self.more(stream).await? {
                        return Err(RequestError::NoAnswer("the connection was closed in mid-answer".into()));
                    }
                }
                return Ok((
                    ReplyRange { status: head.status, location: head.location, body: None },
                    head.keep_alive && at == self.received.len(),
                ));
            }
        };
        // Bytes after the answer belong to no request, so the connection cannot be reused.
        let reusable = body.is_some_and(|(_, end)| end == self.received.len());
        let place = ReplyRange { status: head.status, location: head.location, body };
        Ok((place, head.keep_alive && reusable))
    }

    /// Waits for more bytes; false at the end of the stream.
    async fn more(&mut self, stream: &mut Socket) -> Result<bool, RequestError> {
        if self.received.capacity() - self.received.len() < READ_BYTES / 2 {
            self.received.reserve(READ_BYTES);
        }
        match stream.receive(&mut self.received).await {
            Ok(count) => Ok(count > 0),
            Err(error) => {
                Err(RequestError::NoAnswer(format!("the connection broke before the answer: {error}")))
            }
        }
    }

    fn invalid(&self, reason: String) -> RequestError {
        let kept = self.received.len().min(EXCERPT_BYTES);
        RequestError::Invalid(reason, self.received[..kept].to_vec())
    }
}

/// The relevant headers of an answer, and the range of its body in the received bytes; `None` if it was chunked.
struct ReplyRange {
    status: u16,
    location: Option<String>,
    body: Option<(usize, usize)>,
}

/// Whether a connection that is idle `since` can be used: it is still open, also for a moment longer, and has received
/// nothing unexpected.
fn is_quiet(stream: &TcpStream, since: Instant) -> bool {
    let idle = since.elapsed();
    if idle >= LONGEST_IDLE {
        return false;
    }
    if idle < RECENTLY_USED {
        // tokio's driver ran a moment ago, so its cached readiness is recent enough.
        let would_block = |error: io::Error| error.kind() == io::ErrorKind::WouldBlock;
        return stream.try_read(&mut [0]).is_err_and(would_block);
    }
    let mut byte = [std::mem::MaybeUninit::uninit()];
    // Asks the kernel: tokio notices a close only when its driver runs next.
    SockRef::from(stream).peek(&mut byte).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_connection_that_the_node_may_be_about_to_close_is_not_used_again() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let now = Instant::now();
        assert!(is_quiet(&stream, now + LONGEST_IDLE));
        assert!(!is_quiet(&stream, now.checked_sub(LONGEST_IDLE).unwrap()));
    }
}
