//! What the harness and an agent say to each other: frames of JSON, each followed by raw bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::PathBuf;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tracer::{FileSystem, Traced};

use crate::Change;

/// How long an agent goes on without a word from the harness.
pub(super) const LEASE: Duration = Duration::from_secs(15);
/// How often each side says that it is still there.
pub(super) const PULSE: Duration = Duration::from_millis(250);
/// The line with which an agent begins. Both sides must be of one version.
pub(super) const GREETING: &str = concat!("harness-agent ", env!("CARGO_PKG_VERSION"));
/// The most bytes of either part of a frame.
const MAX_PART: usize = 16 << 20;

/// Places in the agent's folder: the agent itself, the node's directory, what that held at first, and temporary files.
pub(super) const PROGRAM: &str = "harness";
pub(super) const NODE: &str = "node";
pub(super) const INITIAL: &str = "initial";
pub(super) const TEMPORARY: &str = "tmp";
/// A script that is run when the agent has ended.
pub(super) const UNDO: &str = "undo";

/// From the harness to an agent.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Order {
    Pulse,
    /// Is answered by the [`Report::Answer`] with this number.
    Call(u64, Call),
    /// Creates an entry in the agent's folder. A failure is the answer to the next [`Call::Stored`].
    Put(PathBuf, Entry),
    /// Bytes for the standard input of this process.
    Input(String),
    /// Is answered by [`Report::Started`].
    Start(Start),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Entry {
    Folder,
    Link(PathBuf),
    /// With the first of its bytes.
    File {
        mode: u32,
    },
    /// Further bytes of a file.
    More,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Start {
    pub name: String,
    pub argv: Vec<String>,
    pub env: BTreeMap<String, String>,
    /// Whether it prints to a terminal.
    pub has_terminal: bool,
    /// Whether its standard input stays open.
    pub has_input: bool,
    /// A variable that is to name a new file, whose content comes back as [`Stream::Followed`]. The file keeps its name, and
    /// variables that name its folder move with it.
    pub follow: Option<String>,
}

/// What an agent can be asked. Each names the type of its answer.
#[derive(Debug, Serialize, Deserialize)]
pub enum Call {
    /// [`Host`]
    Describe,
    /// `()`, once all entries so far are stored.
    Stored,
    /// Makes the node's directory what it was at first. `(u64, u64)`: how many files were new or changed, and their length.
    Renew,
    /// Reserves these ports, and answers knocks at them with the token. `()`
    Open { ports: Vec<u16>, token: String },
    /// Leaves the ports to the node. `()`
    Close,
    /// Knocks at these ports of another agent. `Vec<Option<Passage>>`
    Knock { at: Vec<SocketAddrV4>, token: String },
    /// Knocks with datagrams. `Vec<bool>`
    KnockByUdp { at: Vec<SocketAddrV4>, token: String },
    /// Gives the node files of its own, if it sees one of these folders of other agents.
    /// `Option<String>`: what it has to share all the same.
    Separate(Vec<PathBuf>),
    /// Has the process of this name traced, except in these folders. `()`
    Trace(String, Traced, FileSystem, Vec<PathBuf>),
    /// `()`
    Change(Change),
    /// [`tracer::Counts`]
    CountCalls,
    /// `(Loss, Vec<Option<Duration>>)`: with the time since each file was last synced.
    LosePower(Option<u64>),
    /// `u32`: the pid.
    Signal { name: String, signal: i32 },
    /// `bool`
    IsStopped(String),
    /// `bool`
    IsIdle(String, Duration),
    /// `Option<Duration>`
    /// `Vec<Listener>`: all of the host. Those of this process are marked.
    Listeners(String),
    /// `u64`: a number that grows while this node and its peers exchange anything.
    Talk(String, Rules),
    /// Creates the table of rules, and the queues if `delays`. `()`
    Guard { rules: Rules, delays: bool },
    /// Replaces the rules, and answers as to [`Call::Stalled`].
    Impair(Rules),
    /// `Vec<Counts>`, one for each of [`Rules::peers`].
    Count,
    /// `Vec<u64>`: for each peer, the bytes that wait for TCP to send them again after it has backed off.
    Stalled,
}

/// From an agent to the harness.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Report {
    /// With how long the threads of each process have waited for a CPU.
    Pulse(BTreeMap<String, Vec<(i32, Duration)>>),
    Answer(u64, Result<serde_json::Value, String>),
    /// The pid, or why there is none.
    Started(String, Result<u32, String>),
    Output(String, Stream),
    /// Comes after all output.
    Exited {
        name: String,
        code: Option<i32>,
        signal: Option<i32>,
        left_behind: usize,
    },
    /// The agent cannot keep what it has promised.
    Broken(String),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Stream {
    Out,
    Err,
    Followed,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Host {
    /// The agent's folder.
    pub folder: PathBuf,
    /// The address at which ssh has arrived, if it came by IPv4.
    pub entered_at: Option<Ipv4Addr>,
    /// Those of all its devices.
    pub addresses: Vec<Ipv4Addr>,
}

/// The ends of a connection as its receiver has seen them. Address translation makes them differ from what the sender sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Passage {
    pub source: Ipv4Addr,
    pub destination: Ipv4Addr,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listener {
    pub address: SocketAddrV4,
    pub is_udp: bool,
    pub is_own: bool,
}

/// What a host does to the packets between its node and the others.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Rules {
    /// The ports of its node.
    pub ports: BTreeSet<u16>,
    pub peers: Vec<Peer>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Peer {
    /// Its addresses as this host sees them; at least one.
    pub addresses: BTreeSet<Ipv4Addr>,
    pub ports: BTreeSet<u16>,
    /// Whether all that comes from it is lost.
    pub is_cut: bool,
    /// The share of its packets that is lost.
    pub loss: f64,
    /// What goes to it waits for this long, and for up to `jitter` more.
    pub delay: Duration,
    pub jitter: Duration,
}

/// The packets from one peer since the start, and the delayed ones to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    pub passed_packets: u64,
    pub passed_bytes: u64,
    /// Requests to connect that were lost to a cut.
    pub cut_connects: u64,
    /// Other packets that were lost to a cut.
    pub cut_packets: u64,
    pub lost_packets: u64,
    pub delayed_bytes: u64,
}

pub(super) fn frame(message: &impl Serialize, bytes: &[u8]) -> io::Result<Vec<u8>> {
    let json = serde_json::to_vec(message)?;
    let length = |part: &[u8]| match u32::try_from(part.len()) {
        Ok(length) if part.len() <= MAX_PART => Ok(length.to_be_bytes()),
        _ => Err(io::Error::other("a message is too long")),
    };
    Ok([&length(&json)?[..], &length(bytes)?, &json, bytes].concat())
}

pub(super) fn read_frame<T: DeserializeOwned>(input: &mut impl Read) -> io::Result<(T, Vec<u8>)> {
    let mut lengths = [[0; 4]; 2];
    input.read_exact(lengths.as_flattened_mut())?;
    let lengths = lengths.map(|length| u32::from_be_bytes(length) as usize);
    if lengths.iter().any(|length| *length > MAX_PART) {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "something else has written into the connection",
        ));
    }
    let [mut json, mut bytes] = lengths.map(|length| vec![0; length]);
    input.read_exact(&mut json)?;
    input.read_exact(&mut bytes)?;
    Ok((serde_json::from_slice(&json)?, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_carries_any_bytes_and_stray_text_is_an_error() {
        let sent = frame(&Order::Input("A".into()), b"\0\n\xff").unwrap();
        let (order, bytes) = read_frame::<Order>(&mut &sent[..]).unwrap();
        assert!(matches!(order, Order::Input(name) if name == "A"));
        assert_eq!(bytes, b"\0\n\xff");
        let error = read_frame::<Order>(&mut &b"You have new mail.\n"[..]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
}
