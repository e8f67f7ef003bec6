//! The connection below HTTP: plain TCP, or TLS.

use std::io;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[derive(Debug)]
pub(super) enum Socket {
    Plain(TcpStream),
    #[cfg(feature = "https")]
    Tls(Box<super::tls::TlsStream>),
}

impl Socket {
    /// `alpn`: the protocols that TLS offers. Errors: the TLS handshake failed.
    #[cfg_attr(not(feature = "https"), expect(unused_variables, reason = "only TLS needs `alpn`"))]
    pub async fn new(stream: TcpStream, is_tls: bool, alpn: &[&str]) -> io::Result<Self> {
        match is_tls {
            false => Ok(Self::Plain(stream)),
            #[cfg(feature = "https")]
            true => Ok(Self::Tls(Box::new(super::tls::connect(stream, alpn).await?))),
            #[cfg(not(feature = "https"))]
            true => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// The TCP connection, unless TLS has buffered unread data or the end of the stream.
    pub fn drained(&self) -> Option<&TcpStream> {
        match self {
            Self::Plain(stream) => Some(stream),
            #[cfg(feature = "https")]
            Self::Tls(stream) => stream.get_ref().1.wants_read().then_some(stream.get_ref().0),
        }
    }

    /// Sends all of `bytes`. Sets `sent` as soon as one of them may have left, also if this is then dropped.
    pub async fn send(&mut self, mut bytes: &[u8], sent: &mut bool) -> io::Result<()> {
        match self {
            Self::Plain(stream) => {
                while !bytes.is_empty() {
                    let written = stream.write(bytes).await?;
                    if written == 0 {
                        return Err(io::ErrorKind::WriteZero.into());
                    }
                    *sent = true;
                    bytes = &bytes[written..];
                }
                Ok(())
            }
            #[cfg(feature = "https")]
            Self::Tls(stream) => {
                // A write that fails may have sent some of its records.
                *sent = true;
                stream.write_all(bytes).await?;
                stream.flush().await
            }
        }
    }

    /// Appends what has arrived to `buffer`; 0 at the end of the stream.
    pub async fn receive(&mut self, buffer: &mut Vec<u8>) -> io::Result<usize> {
        match self {
            Self::Plain(stream) => stream.read_buf(buffer).await,
            #[cfg(feature = "https")]
            Self::Tls(stream) => match stream.read_buf(buffer).await {
                // Many servers close without TLS's `close_notify`.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(0),
                read => read,
            },
        }
    }
}
