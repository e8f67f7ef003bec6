//! `harness node`: the bundled systems under test.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::EXIT_USAGE;
use nodes::broadcast::{self, table::Table};
use nodes::http::Url;
use nodes::lww;
use nodes::maelstrom;
use nodes::pubsub;
use nodes::quorum::{self, spelling::Spelling};
use nodes::serve::NodeError;

/// Run a bundled node, for testing: correct unless --bug is given
#[derive(Args, Debug)]
pub struct NodeArgs {
    #[command(subcommand)]
    kind: BundledSystem,
}

#[derive(Subcommand, Debug)]
enum BundledSystem {
    Lww(LwwArgs),
    Quorum(QuorumArgs),
    Broadcast(BroadcastArgs),
    Pubsub(PubsubArgs),
    Maelstrom(MaelstromArgs),
}

/// Run a replicated key-value store with Lamport clocks, where the last writer wins ("Lab 2")
///
/// HTTP with JSON: POST /put {"key","value"}, GET /get?key=, GET /status; between nodes POST /replicate
/// {"key","value","ts","origin"}. A put is acknowledged once it is on disk. Stops on SIGTERM with exit code 0.
#[derive(Args, Debug)]
struct LwwArgs {
    /// The node's name: letters, digits, `-`, `_` and `.`; of two writes with equal timestamps, that of the greater
    /// name wins
    #[arg(long, value_name = "NAME", value_parser = parse_id)]
    id: String,
    /// The port to listen on; 0 chooses a free one and prints it
    #[arg(long)]
    port: u16,
    /// The other nodes, separated by commas: http://127.0.0.1:8001,http://127.0.0.1:8002
    #[arg(long, value_name = "URL,URL", value_delimiter = ',', value_parser = parse_peer, default_value = "",
          hide_default_value = true)]
    peers: Vec<Option<Url>>,
    /// The address to listen on
    #[arg(long, env = "HARNESS_HOST", default_value = "127.0.0.1")]
    host: String,
    /// The directory of the node's log, created if missing
    #[arg(long, value_name = "DIR", default_value = ".")]
    data_dir: PathBuf,
    /// Give the node this bug
    #[arg(long, value_name = "NAME")]
    bug: Option<lww::bug::Bug>,
}

/// Run a replicated store with a leader, write quorum W, read quorum R and reads at three levels
///
/// HTTP with JSON: PUT, GET and DELETE /key/{key}?consistency=strong|eventual|read_your_writes (a PUT's body is the
/// value), GET /status; between nodes POST /internal/{heartbeat,replicate,get,vote,repair,sync}. A leader is elected
/// by a majority; a write is acknowledged once W replicas have it on disk. Stops on SIGTERM with exit code 0.
#[derive(Args, Debug)]
struct QuorumArgs {
    /// The node's name, which must be unique: letters, digits, `-`, `_` and `.`
    #[arg(long, value_name = "NAME", env = "NODE_ID", value_parser = parse_id)]
    id: String,
    /// The port to listen on; 0 chooses a free one and prints it
    #[arg(long, env = "PORT")]
    port: u16,
    /// The other nodes, separated by commas: http://127.0.0.1:8001,http://127.0.0.1:8002
    #[arg(long, value_name = "URL,URL", env = "PEERS", value_delimiter = ',', value_parser = parse_peer,
          default_value = "", hide_default_value = true)]
    peers: Vec<Option<Url>>,
    /// W: the number of replicas that must have a write [default: a majority]
    #[arg(long, value_name = "W", env = "WRITE_QUORUM")]
    write_quorum: Option<usize>,
    /// R: the number of replicas that a strong read asks [default: a majority]
    #[arg(long, value_name = "R", env = "READ_QUORUM")]
    read_quorum: Option<usize>,
    /// The address to listen on
    #[arg(long, env = "HARNESS_HOST", default_value = "127.0.0.1")]
    host: String,
    /// The directory of the node's log, created if missing
    #[arg(long, value_name = "DIR", default_value = ".")]
    data_dir: PathBuf,
    /// The names of fields in answers: achievedQuorum (camel) or achieved_quorum (snake)
    #[arg(long, value_name = "SPELLING", default_value = "camel")]
    spelling: Spelling,
    /// The isolation level of transactions (POST /txn)
    #[arg(long, value_name = "LEVEL", default_value = "strict-serializable")]
    isolation: quorum::Isolation,
    /// Give the node this bug
    #[arg(long, value_name = "NAME")]
    bug: Option<quorum::bug::Bug>,
}

/// Run a chat: total-order broadcast after ISIS, with Lamport clocks
///
/// Each line on stdin is a message to all; deliveries are lines on stdout, in the same order at all processes:
/// DELIVER POSITION SENDER ID TEXT. Other lines there: READY ID ADDRESS, VIEW GROUP NUMBER POSITION MEMBER,MEMBER…,
/// SENT ID TEXT (a line was accepted), REFUSED WHY, EVICTED VIEW and DISSOLVED VIEW (the process starts again from
/// scratch). The processes exchange JSON over UDP or TCP. The process continues after the end of stdin, and stops on
/// SIGTERM with exit code 0.
#[derive(Args, Debug)]
struct BroadcastArgs {
    /// As the assignment starts a process: short for --id NAME --config config.py --evict-after 0
    #[arg(value_parser = parse_id, conflicts_with_all = ["id", "config", "evict_after"])]
    name: Option<String>,
    /// The process's name, one of those in the peer table
    #[arg(long, value_name = "NAME", value_parser = parse_id, required_unless_present = "name")]
    id: Option<String>,
    /// The peer table of this process: lines of ID HOST PORT, or JSON {"peers": [{"id", "host", "port"}, …]}. It
    /// listens on the address in its own row
    #[arg(long, value_name = "FILE", required_unless_present = "name")]
    config: Option<PathBuf>,
    /// Use TCP instead of UDP, with one JSON frame per line
    #[arg(long)]
    tcp: bool,
    /// Milliseconds after which a majority removes a process that does not answer; 0: never
    #[arg(long, value_name = "MS", default_value_t = 3000)]
    evict_after: u64,
    /// Give the process this bug
    #[arg(long, value_name = "NAME")]
    bug: Option<broadcast::bug::Bug>,
    /// Milliseconds after which timeout-fallback goes on (300), or duplicates-on-retry sends a message again (50)
    #[arg(long, value_name = "MS", requires = "bug")]
    bug_after: Option<std::num::NonZeroU64>,
}

impl BroadcastArgs {
    fn id(&self) -> String {
        // The command line has one of the two.
        self.name.clone().or_else(|| self.id.clone()).unwrap_or_default()
    }
}

/// Run a publish/subscribe log, replicated by Raft
///
/// Text lines over TCP: PING, PUB topic [--id id] message, SUB topic [--from offset], HISTORY topic n [--from offset]
/// [--strong], STATUS, QUIT. A message is acknowledged when a majority has it on disk, and an id is published once.
/// The table is YAML: a list `nodes` with id, host and port, and optionally rpc_port [port + 1000] and timesync_port
/// [port + 200]; the addresses of the others are those by which this node reaches them. Stops on SIGTERM with exit
/// code 0.
#[derive(Args, Debug)]
struct PubsubArgs {
    /// The node's name in the table
    #[arg(long, value_name = "NAME", value_parser = parse_id)]
    id: String,
    /// The table of all nodes, this one included
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// The folder in which the node creates a directory for its log
    #[arg(long, value_name = "DIR", default_value = ".")]
    data_root: PathBuf,
    /// Number of applied entries to keep for nodes that are behind; one that is further behind receives the whole
    /// state
    #[arg(long, value_name = "N", default_value_t = 10_000)]
    keep_entries: usize,
    /// Give the node this bug
    #[arg(long, value_name = "NAME")]
    bug: Option<pubsub::bug::Bug>,
}

/// Run a node for one of Maelstrom's workloads
///
/// One JSON message a line on stdin and stdout. Broadcasts, sets and counters are gossiped through the first node;
/// registers, logs and transactions are ordered through the service lin-kv. Stops at the end of stdin.
#[derive(Args, Debug)]
struct MaelstromArgs {
    /// The workload to serve
    workload: maelstrom::workload::Workload,
    /// Give the node this bug
    #[arg(long, value_name = "NAME")]
    bug: Option<maelstrom::bug::Bug>,
}

fn parse_id(text: &str) -> Result<String, String> {
    if nodes::serve::is_id(text) {
        return Ok(text.to_owned());
    }
    Err("expected 1 to 64 letters, digits, `-`, `_` or `.`".into())
}

/// An empty name is no peer: `--peers ""` is a cluster of one node.
fn parse_peer(text: &str) -> Result<Option<Url>, String> {
    if text.trim().is_empty() { Ok(None) } else { Url::parse(text).map(Some) }
}

/// Runs `harness node`. Exit codes: 0 after SIGTERM, 1 if the node cannot run, 2 for bad usage.
pub fn main(args: NodeArgs) -> u8 {
    let (id, outcome) = match args.kind {
        BundledSystem::Lww(args) => (args.id.clone(), run_lww(args)),
        BundledSystem::Quorum(args) => (args.id.clone(), run_quorum(args)),
        BundledSystem::Broadcast(args) => (args.id(), run_broadcast(args)),
        BundledSystem::Pubsub(args) => (args.id.clone(), run_pubsub(args)),
        // The only error is that nobody reads its output any more.
        BundledSystem::Maelstrom(args) => {
            return maelstrom::run(args.workload, args.bug).map_or(1, |()| 0);
        }
    };
    match outcome {
        Ok(Ok(())) => 0,
        Ok(Err(error)) => {
            eprintln!("{id}: {error}");
            1
        }
        Err(usage) => {
            eprintln!("harness node: {usage}");
            EXIT_USAGE
        }
    }
}

/// The result of running the node, or a usage error.
type Outcome = Result<Result<(), NodeError>, String>;

/// The clock skew of the node, from the environment.
fn clock_skew_ms() -> Result<i64, String> {
    match std::env::var("NODE_CLOCK_SKEW_MS") {
        Err(_) => Ok(0),
        Ok(text) => text
            .trim()
            .parse()
            .map_err(|_| format!("NODE_CLOCK_SKEW_MS is {text:?}, expected a whole number of milliseconds")),
    }
}

fn run_lww(args: LwwArgs) -> Outcome {
    let clock_skew_ms = clock_skew_ms()?;
    Ok(lww::run(lww::Options {
        id: args.id,
        host: args.host,
        port: args.port,
        peers: args.peers.into_iter().flatten().collect(),
        data_dir: args.data_dir,
        bug: args.bug,
        clock_skew_ms,
    }))
}

fn run_quorum(args: QuorumArgs) -> Outcome {
    let peers: Vec<Url> = args.peers.into_iter().flatten().collect();
    for (index, peer) in peers.iter().enumerate() {
        if peers[..index].contains(peer) {
            return Err(format!(
                "{} is listed twice among the peers: its vote would count twice",
                peer.as_str()
            ));
        }
    }
    let total = peers.len() + 1;
    let quorum = |name: &str, asked: Option<usize>| match asked {
        None => Ok(total / 2 + 1),
        Some(size) if (1..=total).contains(&size) => Ok(size),
        Some(size) => Err(format!("{name} is {size}, expected 1 to {total}, the number of nodes")),
    };
    Ok(quorum::run(quorum::Options {
        id: args.id,
        host: args.host,
        port: args.port,
        write_quorum: quorum("the write quorum", args.write_quorum)?,
        read_quorum: quorum("the read quorum", args.read_quorum)?,
        peers,
        data_dir: args.data_dir,
        spelling: args.spelling,
        isolation: args.isolation,
        bug: args.bug,
    }))
}

fn run_broadcast(args: BroadcastArgs) -> Outcome {
    Ok(broadcast::run(broadcast::Options {
        table: Table::read(args.config.as_deref().unwrap_or("config.py".as_ref()), &args.id())?,
        tcp: args.tcp,
        evict_after_ms: if args.name.is_some() { 0 } else { args.evict_after },
        bug_after_ms: args.bug_after,
        bug: args.bug,
    }))
}

fn run_pubsub(args: PubsubArgs) -> Outcome {
    let path = args.config.display();
    let text =
        std::fs::read_to_string(&args.config).map_err(|error| format!("cannot read {path}: {error}"))?;
    let table = pubsub::Table::parse(&text).map_err(|error| format!("{path}: {error}"))?;
    if !table.ids().any(|id| id == args.id) {
        let ids: Vec<&str> = table.ids().collect();
        return Err(format!("{path} has no node {}, it has {}", args.id, ids.join(", ")));
    }
    Ok(pubsub::run(pubsub::Options {
        id: args.id,
        table,
        data_root: args.data_root,
        keep_entries: args.keep_entries,
        bug: args.bug,
        clock_skew_ms: clock_skew_ms()?,
    }))
}
