//! Quorum clusters: reads, writes and partitions.

use std::path::Path;

use serde_json::{Value as Json, json};

use crate::bundled::links::{Links, Transport};
use crate::bundled::support::{Node, agreed_leader, answer, eventually, parse, request};
use crate::common::harness;
use crate::ports::free_port;

/// Three nodes, n1 to n3.
pub struct Cluster {
    pub nodes: Vec<Node>,
    pub links: Links,
}

/// The arguments before `--id`.
pub fn command<'a>(w: &'a str, r: &'a str, bug: &'a str) -> Vec<&'a str> {
    let mut words = vec![harness(), "node", "quorum", "--write-quorum", w, "--read-quorum", r];
    if !bug.is_empty() {
        words.extend(["--bug", bug]);
    }
    words
}

impl Cluster {
    pub fn start(words: &[&str], root: &Path) -> Cluster {
        Cluster::start_with(Transport::Direct, words, root)
    }

    pub fn start_with(transport: Transport, words: &[&str], root: &Path) -> Cluster {
        let ports = [free_port(), free_port(), free_port()];
        let links = Links::new(&ports, transport);
        let node = |from: usize| {
            let peers: Vec<u16> = (0..3).filter(|to| *to != from).map(|to| links.port(from, to)).collect();
            Node::new(words, &format!("n{}", from + 1), ports[from], &peers, root)
        };
        let mut nodes: Vec<Node> = (0..3).map(node).collect();
        nodes.iter_mut().for_each(Node::start);
        Cluster { nodes, links }
    }

    /// Waits until `among` agree on a leader that accepts writes; returns it.
    pub fn leader_among(&self, among: &[usize]) -> usize {
        agreed_leader(among, ["nodeId", "leaderId"], |at| status(&self.nodes[at]))
    }

    pub fn leader(&self) -> usize {
        self.leader_among(&[0, 1, 2])
    }

    /// Waits until all stores are equal and satisfy `expected`.
    pub fn agree(&self, expected: impl Fn(&Json) -> bool) -> Json {
        eventually("the replicas agree", || {
            let stores: Vec<Json> = self.nodes.iter().map(store).collect();
            let agreed = stores.iter().all(|store| *store == stores[0]) && expected(&stores[0]);
            if agreed { Ok(stores[0].clone()) } else { Err(format!("{stores:#?}")) }
        })
    }

    pub fn others(&self, than: usize) -> [usize; 2] {
        [(than + 1) % 3, (than + 2) % 3]
    }
}

/// `/status`; null without a response.
pub fn status(node: &Node) -> Json {
    ask(node, "GET", "/status", "").map_or(Json::Null, |(_, answer)| answer)
}

/// A node's store, including tombstones.
pub fn store(node: &Node) -> Json {
    let mut status = status(node);
    json!({"store": status["store"].take(), "tombstones": status["tombstones"].take()})
}

pub fn ask(node: &Node, method: &str, path: &str, body: &str) -> reqwest::Result<(u16, Json)> {
    answer(request(node.port, method, path).body(body.to_owned())).map(|answer| parse(&answer))
}

pub fn put(node: &Node, key: &str, value: impl Into<Json>) -> (u16, Json) {
    ask(node, "PUT", &format!("/key/{key}"), &value.into().to_string()).unwrap()
}

/// A write that must succeed; returns its version.
pub fn put_ok(node: &Node, key: &str, value: impl Into<Json>) -> u64 {
    let (status, answer) = put(node, key, value);
    assert_eq!((status, &answer["success"], &answer["achievedQuorum"]), (200, &json!(true), &json!(true)));
    answer["version"].as_u64().unwrap()
}

/// Writes at whichever node leads, and waits for one to do so. Returns the node and the version.
pub fn put_somewhere(cluster: &Cluster, key: &str, value: impl Into<Json> + Clone) -> (usize, u64) {
    eventually("a write succeeds", || {
        let mut last = String::new();
        for (at, node) in cluster.nodes.iter().enumerate() {
            match ask(node, "PUT", &format!("/key/{key}"), &value.clone().into().to_string()) {
                Ok((200, answer)) => return Ok((at, answer["version"].as_u64().unwrap())),
                other => last = format!("{other:?}"),
            }
        }
        Err(last)
    })
}

pub fn read(node: &Node, key: &str, query: &str) -> (u16, Json) {
    ask(node, "GET", &format!("/key/{key}?{query}"), "").unwrap()
}

/// The value at a consistency level; `None` for 404; panics otherwise.
pub fn value(node: &Node, key: &str, query: &str) -> Option<Json> {
    match read(node, key, query) {
        (200, mut answer) => Some(answer["value"].take()),
        (404, _) => None,
        other => panic!("{key}?{query} at {}: {other:?}", node.id),
    }
}

pub fn internal(node: &Node, message: &str, body: &Json) -> (u16, Json) {
    ask(node, "POST", &format!("/internal/{message}"), &body.to_string()).unwrap()
}

/// Writes a version to one replica, bypassing the leader.
pub fn repair(node: &Node, key: &str, value: impl Into<Json>, version: u64) {
    let item = json!({"item": {"key": key, "value": value.into(), "version": version}});
    assert_eq!(internal(node, "repair", &item).0, 200);
}
