//! Performs single operations with one protocol, and keeps what they showed.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::recorded::Answers;
use super::running::AttemptTimeout;
use super::writers::{Refusal, Writer};
use super::{Row, Running};
use clients::client::{Answer, Exchange, Protocol, Request};
use histories::history::Value;
use histories::history::spelling::names_a_node;
use workload::Workload;

/// Written values exceed this, to distinguish them from other numbers in responses.
pub(super) const FIRST_VALUE: i64 = 730_100;

/// How long a write may take to be replicated. Some stores retry only after 1 or 2 s.
pub(super) const REPLICATION_LIMIT: Duration = Duration::from_secs(5);

/// Performs operations with one protocol.
pub(super) struct OperationRunner<'a> {
    pub(super) workload: &'a Workload,
    pub(super) system: &'a Running,
    pub(super) protocol: Arc<Protocol>,
    pub(super) answers: RefCell<Answers>,
    /// Until this expires, nodes may reject writes as unsupported.
    pub(super) starting: AttemptTimeout<'a>,
    pub(super) rows: Vec<Row>,
    pub(super) notes: Vec<String>,
    /// The version fields, as in `client.version`, if the protocol does not define them.
    pub(super) version: Option<String>,
    /// A response field that may be the version.
    pub(super) possible_version: Option<String>,
    /// The number of keys used.
    pub(super) keys: u32,
    /// Whether a run would detect versions in the answers.
    pub(super) shows_versions: bool,
    /// Whether a response identified the leader.
    pub(super) has_roles: bool,
    /// Whether a read made the node contact its peers.
    pub(super) asks_others: bool,
    /// Whether writes are acknowledged before they are done.
    pub(super) writes_later: bool,
    /// How a follower rejected a read.
    pub(super) refused_read: Option<(usize, Refusal)>,
    /// The only node that accepts writes, if any.
    pub(super) only_writer: Option<Writer>,
}

impl<'a> OperationRunner<'a> {
    pub(super) fn is_node(&self, name: &str) -> bool {
        names_a_node(name, &self.workload.cluster.nodes)
    }

    pub(super) fn node(&self, place: usize) -> &'a str {
        self.workload.cluster.nodes.get(place).map_or("", String::as_str)
    }

    pub(super) fn nodes(&self) -> usize {
        self.workload.cluster.nodes.len()
    }

    /// An unused key and value.
    pub(super) fn fresh(&mut self) -> (String, Value) {
        self.keys += 1;
        (format!("try{}", self.keys), Value::int(FIRST_VALUE + i64::from(self.keys)))
    }

    pub(super) fn ask(&self, place: usize, f: &str, key: &str, value: &Value) -> (Answer, Exchange) {
        let request = Request::new(f, key, value);
        let asked = Instant::now();
        let (answer, exchange) =
            self.system.ask(place, &self.protocol, &request, self.workload.client.timeout);
        self.answers.borrow_mut().add(self.node(place), &request, &answer, asked.elapsed());
        (answer, exchange)
    }

    /// Reads until the answer has the value; `None` after [`REPLICATION_LIMIT`].
    pub(super) fn read_until(
        &self,
        place: usize,
        f: &str,
        key: &str,
        value: &Value,
    ) -> Option<(Answer, Exchange)> {
        let (answer, exchange) = self.read(place, f, key, value, &self.system.allow(REPLICATION_LIMIT));
        (answer.value == *value).then_some((answer, exchange))
    }
}
