//! Protocol between harness and warden: JSON lines over a Unix socket, accompanied by file descriptors.
//!
//! Descriptors are sent with the first byte of their message, so they have arrived, in order, when the line
//! is complete.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::io::{self, IoSlice, IoSliceMut, Write as _};
use std::net::SocketAddr;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;

use nix::sys::socket::{self, ControlMessage, ControlMessageOwned, MsgFlags};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::process::Pid;
use crate::sandbox::Jail;

/// Messages from the harness to the warden. The end of the stream means: kill all processes and exit.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Always first: the run's mark, and the cluster's ports, for which wildcard binds are narrowed to loopback.
    Hello { run: String, guarded_ports: Vec<u16> },
    /// Starts a process. Accompanied by three descriptors: stdin, stdout and stderr. `links`: the addresses
    /// the node was given for its peers. `jail`: limits and isolation. If it is `traced`, a fourth descriptor leads to its
    /// tracer.
    Start {
        node: String,
        argv: Vec<String>,
        env: Vec<(String, String)>,
        cwd: OsString,
        links: Vec<SocketAddr>,
        jail: Box<Jail>,
        traced: Option<tracer::Traced>,
    },
    /// The answer to [`Report::Listens`].
    Release { node: String, call: u64 },
    /// The end of this process has been noted: its pid may be reused.
    Collect { pid: Pid },
}

/// Number of descriptors that accompany a [`Request::Start`].
pub(crate) const STDIO: usize = 3;

/// Messages from the warden to the harness.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Report {
    /// Ready for requests.
    Ready,
    /// The process runs. `guard`: whether its binds and connects are intercepted.
    Started { node: String, pid: Pid, guard: bool },
    /// The node connects or sends to one of the cluster's ports at an address that is none of its links.
    BypassesLink { node: String, address: SocketAddr, datagrams: bool },
    /// The node listens at one of the cluster's ports, and waits in that call.
    Listens { node: String, call: u64 },
    /// The process could not be started.
    Refused { node: String, error: String },
    /// The process has ended; its pid is not reused until [`Request::Collect`].
    Exited { node: String, pid: Pid, code: Option<i32>, signal: Option<i32> },
}

/// Sends one message.
///
/// # Errors
/// Those of sendmsg(2); `BrokenPipe` if the other side has disconnected.
pub(crate) fn send(stream: &UnixStream, message: &impl Serialize, fds: &[RawFd]) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    let mut sent = 0;
    if !fds.is_empty() {
        let rights = [ControlMessage::ScmRights(fds)];
        sent = loop {
            match socket::sendmsg::<()>(
                stream.as_raw_fd(),
                &[IoSlice::new(&line)],
                &rights,
                MsgFlags::MSG_NOSIGNAL,
                None,
            ) {
                Err(nix::errno::Errno::EINTR) => {}
                done => break done?,
            }
        };
    }
    let mut stream = stream;
    stream.write_all(&line[sent..])
}

/// Receives messages and descriptors from a socket.
#[derive(Debug, Default)]
pub(crate) struct Inbox {
    bytes: Vec<u8>,
    fds: VecDeque<OwnedFd>,
}

impl Inbox {
    /// Waits for data and buffers it. `false`: the other side has disconnected.
    pub(crate) fn fill(&mut self, stream: &UnixStream) -> io::Result<bool> {
        let mut chunk = [0_u8; 16 * 1024];
        let mut space = nix::cmsg_space!([RawFd; 8 * STDIO]);
        let mut iov = [IoSliceMut::new(&mut chunk)];
        let message =
            socket::recvmsg::<()>(stream.as_raw_fd(), &mut iov, Some(&mut space), MsgFlags::MSG_CMSG_CLOEXEC);
        let message = match message {
            Ok(message) => message,
            Err(nix::errno::Errno::EINTR) => return Ok(true),
            Err(nix::errno::Errno::ECONNRESET) => return Ok(false),
            Err(error) => return Err(error.into()),
        };
        for control in message.cmsgs()? {
            if let ControlMessageOwned::ScmRights(fds) = control {
                // SAFETY: the kernel has just created these descriptors for this process; nothing else owns them.
                self.fds.extend(fds.into_iter().map(|fd| unsafe { OwnedFd::from_raw_fd(fd) }));
            }
        }
        let count = message.bytes;
        self.bytes.extend_from_slice(&chunk[..count]);
        Ok(count > 0)
    }

    /// The next complete message in the buffer.
    ///
    /// # Errors
    /// `InvalidData` if it cannot be parsed.
    pub(crate) fn next<T: DeserializeOwned>(&mut self) -> io::Result<Option<T>> {
        let Some(end) = memchr::memchr(b'\n', &self.bytes) else { return Ok(None) };
        let message = serde_json::from_slice(&self.bytes[..end]);
        self.bytes.drain(..=end);
        message.map(Some).map_err(io::Error::from)
    }

    /// Waits for the next message; `None`: the other side has disconnected.
    pub(crate) fn receive<T: DeserializeOwned>(&mut self, stream: &UnixStream) -> io::Result<Option<T>> {
        loop {
            if let Some(message) = self.next()? {
                return Ok(Some(message));
            }
            if !self.fill(stream)? {
                return Ok(None);
            }
        }
    }

    /// The descriptors of the last message.
    pub(crate) fn take_fds(&mut self) -> Option<[OwnedFd; STDIO]> {
        if self.fds.len() < STDIO {
            return None;
        }
        Vec::from_iter(self.fds.drain(..STDIO)).try_into().ok()
    }

    /// The descriptor that follows them.
    pub(crate) fn take_fd(&mut self) -> Option<OwnedFd> {
        self.fds.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    #[test]
    fn messages_of_any_size_arrive_with_their_descriptors() {
        let (left, right) = UnixStream::pair().unwrap();
        let sender = std::thread::spawn(move || {
            for size in [1, 300_000] {
                let (reader, mut writer) = io::pipe().unwrap();
                write!(writer, "pipe {size}").unwrap();
                let start = Request::Start {
                    node: "A".into(),
                    argv: vec!["x".repeat(size)],
                    env: vec![],
                    cwd: "/".into(),
                    jail: Box::default(),
                    links: vec![],
                    traced: None,
                };
                let spare = [reader.as_raw_fd(), writer.as_raw_fd(), writer.as_raw_fd()];
                send(&left, &start, &spare).unwrap();
            }
        });
        let mut inbox = Inbox::default();
        for size in [1, 300_000] {
            let Some(Request::Start { argv, .. }) = inbox.receive(&right).unwrap() else {
                panic!("a start was expected")
            };
            assert_eq!(argv[0].len(), size);
            let [reader, writer, other] = inbox.take_fds().unwrap();
            drop((writer, other));
            let mut text = String::new();
            std::fs::File::from(reader).read_to_string(&mut text).unwrap();
            assert_eq!(text, format!("pipe {size}"));
        }
        sender.join().unwrap();
        assert!(inbox.receive::<Request>(&right).unwrap().is_none(), "the sender is gone");
    }
}
