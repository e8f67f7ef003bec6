//! Unary calls over one HTTP/2 connection, as gRPC's `PROTOCOL-HTTP2.md` describes them. No call is ever sent twice.

use std::io::Read;
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use flate2::read::{GzDecoder, ZlibDecoder};
use h2::Reason;
use h2::client::{ResponseFuture, SendRequest};
use http::HeaderMap;
use percent_encoding::percent_decode;
use serde_json::{Value as Json, json};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::task::JoinHandle;

use super::json::{MESSAGE, METADATA, STATUS};
use crate::client::answer::status::Status;
use crate::client::http::{Address, RequestError};
use crate::client::socket::Socket;
use crate::client::wire::{self, MAX_HEAD_BYTES};

/// A message begins with a flag for compression and its length.
const PREFIX_BYTES: usize = 5;

/// Whether the server answers the preface of HTTP/2, without TLS, as every gRPC server does.
pub async fn speaks_http2(address: &Address, timeout: Duration) -> bool {
    let greet = async {
        let (mut stream, mut frame) = (address.open().await.ok()?, [0; 9]);
        stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.ok()?;
        stream.read_exact(&mut frame).await.ok()?;
        Some(wire::is_http2(&frame))
    };
    tokio::time::timeout(timeout, greet).await == Ok(Some(true))
}

/// A call that ended with another status than OK.
#[derive(Debug)]
pub(in crate::client) struct Failure {
    pub status: Status,
    pub message: String,
    pub metadata: HeaderMap,
}

impl Failure {
    /// The answer in which a protocol file finds its places.
    pub fn to_json(&self) -> Json {
        let own = self.metadata.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
        let own = own.filter(|(name, _)| !name.starts_with("grpc-") && *name != "content-type");
        let own: Json = own.map(|(name, value)| (name, String::from_utf8_lossy(value))).collect();
        json!({ STATUS: self.status.to_string(), MESSAGE: self.message, METADATA: own })
    }
}

/// What the server made of a call: its message, or why there is none.
pub(in crate::client) type Reply = Result<Bytes, Failure>;

#[derive(Debug)]
struct Connection {
    sender: SendRequest<Bytes>,
    /// It also runs between calls, to answer pings and to notice that the node has gone.
    driver: JoinHandle<Result<(), h2::Error>>,
}

impl Connection {
    async fn new(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Result<Self, h2::Error> {
        let mut builder = h2::client::Builder::new();
        builder.enable_push(false).max_header_list_size(MAX_HEAD_BYTES as u32);
        let (sender, connection) = builder.handshake(stream).await?;
        Ok(Self { sender, driver: tokio::spawn(connection) })
    }

    async fn ready(mut self) -> Result<Self, h2::Error> {
        std::future::poll_fn(|context| self.sender.poll_ready(context)).await?;
        Ok(self)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// A client's connection to one node.
#[derive(Debug)]
pub(in crate::client) struct Channel {
    address: Address,
    is_tls: bool,
    /// `None` during a call, so that the connection is closed if the call is dropped.
    connection: Option<Connection>,
}

impl Channel {
    pub fn new(address: Address, is_tls: bool) -> Self {
        Self { address, is_tls, connection: None }
    }

    pub fn disconnect(&mut self) {
        self.connection = None;
    }

    /// Calls `method`, as in `package.Service/Method`. Sets `sent` as soon as a byte of the call may have left.
    pub async fn call(
        &mut self,
        (method, metadata): (&str, &[(&str, Vec<u8>)]),
        message: &[u8],
        limit_bytes: usize,
        sent: &mut bool,
    ) -> Result<Reply, RequestError> {
        let scheme = if self.is_tls { "https" } else { "http" };
        let head = http::Request::post(format!("{scheme}://{}/{method}", self.address.shown()))
            .header("content-type", "application/grpc")
            .header("grpc-accept-encoding", "identity")
            .header("te", "trailers");
        let head = metadata.iter().fold(head, |head, (name, value)| head.header(*name, value.as_slice()));
        let head = head.body(()).map_err(not_sent)?;
        let mut body = Vec::with_capacity(PREFIX_BYTES + message.len());
        body.put_u8(0);
        body.put_u32(u32::try_from(message.len()).map_err(not_sent)?);
        body.put_slice(message);

        let mut connection = self.connect().await?;
        let (response, mut stream) = connection.sender.send_request(head, false).map_err(not_sent)?;
        *sent = true;
        // This fails if the server has ended the call already, and the response then tells how.
        let _ = stream.send_data(body.into(), true);
        let reply = receive(response, limit_bytes).await?;
        self.connection = Some(connection);
        Ok(reply)
    }

    async fn connect(&mut self) -> Result<Connection, RequestError> {
        if let Some(kept) = self.connection.take()
            && let Ok(kept) = kept.ready().await
        {
            return Ok(kept);
        }
        let socket = Socket::new(self.address.open().await?, self.is_tls, &["h2"]).await;
        let socket =
            socket.map_err(|error| RequestError::NotSent(format!("the TLS handshake failed: {error}")));
        let connection = match socket? {
            Socket::Plain(stream) => Connection::new(stream).await,
            #[cfg(feature = "https")]
            Socket::Tls(stream) => Connection::new(stream).await,
        };
        connection.map_err(not_sent)?.ready().await.map_err(not_sent)
    }
}

fn not_sent(error: impl std::fmt::Display) -> RequestError {
    RequestError::NotSent(format!("nothing could be sent: {error}"))
}

fn broken(error: h2::Error) -> RequestError {
    RequestError::NoAnswer(match error.is_library() {
        true => format!("the answer is not HTTP/2, which gRPC needs: {error}"),
        false => format!("the call broke off: {error}"),
    })
}

async fn receive(response: ResponseFuture, limit_bytes: usize) -> Result<Reply, RequestError> {
    let response = response.await.map_err(|error| {
        // Both promise that the call was not processed (RFC 9113, 8.7). `h2` reports a GOAWAY only to the streams after its
        // last one.
        match error.is_remote() && (error.is_go_away() || error.reason() == Some(Reason::REFUSED_STREAM)) {
            true => RequestError::NotSent(format!("the node did not take the call: {error}")),
            false => broken(error),
        }
    });
    let (head, mut stream) = response?.into_parts();
    let (mut metadata, mut body) = (head.headers, Vec::new());
    // A call that fails at once has its trailers in place of the headers.
    if !stream.is_end_stream() {
        while let Some(data) = stream.data().await {
            let data = data.map_err(broken)?;
            body.extend_from_slice(&data);
            if body.len() > limit_bytes {
                return Err(RequestError::Invalid(wire::too_long(limit_bytes), body));
            }
            stream.flow_control().release_capacity(data.len()).map_err(broken)?;
        }
        metadata.extend(stream.trailers().await.map_err(broken)?.unwrap_or_default());
    }
    let Some(status) =
        metadata.get(STATUS).and_then(|code| code.to_str().ok()?.parse().ok()).map(Status::Grpc)
    else {
        return Err(RequestError::Invalid(
            format!("not gRPC: HTTP status {} without `{STATUS}`", head.status),
            body,
        ));
    };
    if status != Status::OK {
        let message = metadata.get(MESSAGE).map(|text| percent_decode(text.as_bytes()).decode_utf8_lossy());
        return Ok(Err(Failure { status, message: message.unwrap_or_default().into_owned(), metadata }));
    }
    let encoding = metadata.get("grpc-encoding").map(|name| name.as_bytes());
    unpack(&body, encoding, limit_bytes).map(Ok).map_err(|why| RequestError::Invalid(why, body))
}

/// The message in `body`. Some servers compress it although the client did not offer that.
fn unpack(body: &[u8], encoding: Option<&[u8]>, limit_bytes: usize) -> Result<Bytes, String> {
    let framed = body.split_first_chunk::<PREFIX_BYTES>();
    let framed = framed.filter(|([_, length @ ..], rest)| u32::from_be_bytes(*length) as usize == rest.len());
    let (prefix, packed) = framed.ok_or("the answer is not one message")?;
    let reader: Box<dyn Read + '_> = match (prefix[0], encoding) {
        (0, _) => return Ok(Bytes::copy_from_slice(packed)),
        (1, Some(b"gzip")) => Box::new(GzDecoder::new(packed)),
        (1, Some(b"deflate")) => Box::new(ZlibDecoder::new(packed)),
        _ => return Err("the answer is compressed with neither gzip nor deflate".into()),
    };
    let mut message = Vec::new();
    match reader.take(limit_bytes as u64 + 1).read_to_end(&mut message) {
        Ok(length) if length > limit_bytes => Err(wire::too_long(limit_bytes)),
        Ok(_) => Ok(message.into()),
        Err(error) => Err(format!("the answer cannot be decompressed: {error}")),
    }
}
