//! Pubsub clusters: kills, pauses, partitions and a line protocol client.

use std::fs;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use serde_json::Value as Json;

use crate::bundled::links::{Links, Transport};
use crate::bundled::support::{Node, agreed_leader, eventually};
use crate::common::harness;
use crate::ports::free_port;

/// A line of HISTORY or MSG.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    pub topic: String,
    pub id: String,
    pub offset: u64,
    pub ts: u64,
    /// (corrected_ts, logical)
    pub hybrid: (u64, u64),
    pub clock: String,
    pub text: String,
}

impl Message {
    pub fn parse(line: &str, word: &str) -> Message {
        let parts: Vec<&str> = line.splitn(9, ' ').collect();
        assert_eq!((parts.len(), parts[0]), (9, word), "{line}");
        let number = |at: usize| parts[at].parse().unwrap_or_else(|error| panic!("{error}: {line}"));
        Message {
            topic: parts[1].into(),
            id: parts[2].into(),
            offset: number(3),
            ts: number(4),
            hybrid: (number(5), number(6)),
            clock: parts[7].into(),
            text: parts[8].into(),
        }
    }
}

/// A connection to a node.
pub struct Client(BufReader<TcpStream>);

impl Client {
    pub fn to(port: u16) -> io::Result<Client> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_read_timeout(Some(Duration::from_secs(30)))?;
        Ok(Client(BufReader::new(stream)))
    }

    pub fn send(&mut self, line: &str) -> io::Result<()> {
        self.0.get_mut().write_all(format!("{line}\n").as_bytes())
    }

    /// The next line; an error at end of stream.
    pub fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        line.strip_suffix('\n').map(str::to_owned).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    pub fn ask(&mut self, line: &str) -> String {
        self.send(line).and_then(|()| self.line()).unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    pub fn message(&mut self) -> Message {
        Message::parse(&self.line().unwrap(), "MSG")
    }

    /// The lines of HISTORY, or the ERR.
    pub fn history(&mut self, asked: &str) -> Result<Vec<Message>, String> {
        let mut line = self.ask(&format!("HISTORY {asked}"));
        let mut messages = Vec::new();
        while line.starts_with("HISTORY ") {
            messages.push(Message::parse(&line, "HISTORY"));
            line = self.line().unwrap();
        }
        if line == "OK history_end" { Ok(messages) } else { Err(line) }
    }
}

/// What a pubsub node can be asked.
pub trait Pubsub {
    fn client(&self) -> Client;
    /// STATUS; null without a response.
    fn status(&self) -> Json;
}

impl Pubsub for Node {
    fn client(&self) -> Client {
        Client::to(self.port).unwrap_or_else(|error| panic!("{}: {error}", self.id))
    }

    fn status(&self) -> Json {
        let answer = Client::to(self.port).and_then(|mut client| {
            client.send("STATUS")?;
            client.line()
        });
        answer.map_or(Json::Null, |line| serde_json::from_str(&line).unwrap())
    }
}

/// Nodes n1, n2 …, with a link for each ordered pair.
pub struct Cluster {
    pub nodes: Vec<Node>,
    pub links: Links,
}

impl Cluster {
    pub fn start(count: usize, words: &[&str], root: &Path) -> Cluster {
        let mut cluster = Cluster::new(count, words, root);
        cluster.nodes.iter_mut().for_each(Node::start);
        cluster
    }

    pub fn new(count: usize, words: &[&str], root: &Path) -> Cluster {
        let ports: Vec<[u16; 3]> = (0..count).map(|_| [free_port(), free_port(), free_port()]).collect();
        let links = Links::new(&ports.iter().map(|[_, rpc, _]| *rpc).collect::<Vec<_>>(), Transport::Tcp);
        let node = |from: usize| {
            let row = |to: usize| {
                let [port, _, timesync] = ports[to];
                let rpc = links.port(from, to);
                format!(
                    "  - id: n{}\n    host: 127.0.0.1\n    port: {port}\n    rpc_port: {rpc}\n    timesync_port: {timesync}\n",
                    to + 1
                )
            };
            let table: String = (0..count).map(row).collect();
            let id = format!("n{}", from + 1);
            let own =
                [harness(), "node", "pubsub", "--id", &id, "--config", "cluster.yaml", "--data-root", "data"];
            let node = Node::of_command(&[&own[..], words].concat(), &id, ports[from][0], root);
            fs::write(node.dir.join("cluster.yaml"), format!("nodes:\n{table}")).unwrap();
            node
        };
        Cluster { nodes: (0..count).map(node).collect(), links }
    }

    pub fn others(&self, node: usize) -> Vec<usize> {
        (0..self.nodes.len()).filter(|at| *at != node).collect()
    }

    /// Waits until `among` agree on a leader that has committed in its term; returns it.
    pub fn leader_among(&self, among: &[usize]) -> usize {
        agreed_leader(among, ["id", "leader"], |at| self.nodes[at].status())
    }

    pub fn leader(&self) -> usize {
        self.leader_among(&(0..self.nodes.len()).collect::<Vec<_>>())
    }

    /// Waits until all nodes have applied the same entries; returns the topic's messages.
    pub fn agree(&self, topic: &str) -> Vec<Message> {
        eventually("all have applied the same", || {
            let all: Vec<Json> = self.nodes.iter().map(Node::status).collect();
            let state = |at: usize| (&all[at]["applied_index"], &all[at]["last_index"], &all[at]["digest"]);
            let same = all.iter().enumerate().all(|(at, status)| {
                status["applied_index"] == status["last_index"] && !status.is_null() && state(at) == state(0)
            });
            if same { Ok(()) } else { Err(format!("{all:?}")) }
        });
        self.nodes[0].client().history(&format!("{topic} 1000000")).unwrap()
    }

    /// Publishes as a producer does: with the same id at each node, until one acknowledges it. Returns the response.
    pub fn publish(&self, topic: &str, id: &str) -> String {
        eventually("a message is published", || {
            let mut last = String::new();
            for node in &self.nodes {
                let Ok(mut client) = Client::to(node.port) else { continue };
                let line = format!("PUB {topic} --id {id} text of {id}");
                match client.send(&line).and_then(|()| client.line()) {
                    Ok(answer) if answer.starts_with("OK ") => return Ok(answer),
                    other => last = format!("{other:?}"),
                }
            }
            Err(last)
        })
    }
}

pub fn ids(messages: &[Message]) -> Vec<&str> {
    messages.iter().map(|message| message.id.as_str()).collect()
}
