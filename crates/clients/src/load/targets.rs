//! The nodes, as seen by clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::directed::{Listener, Unique};
use super::messages::Messages;
use super::plan::Stream;
use super::written::WrittenValues;
use super::{Leaders, Live};
use crate::client::program::{Library, Performer};
use crate::client::{Address, Answer, Client, Console, NodeRoute, Protocol, connect};
use histories::history::recorder::{RecordedRequest, Recorder};
use histories::history::{Op, Outcome, Value};
use loads::{Effect, Load, OpSpec, Shape};

/// The nodes and the state that clients and probers share.
#[derive(Debug)]
pub struct Targets {
    pub(super) protocol: Arc<Protocol>,
    pub(super) recorder: Arc<Recorder>,
    pub(super) live: Arc<Live>,
    pub(super) leaders: Leaders,
    pub(super) list: Vec<Target>,
    /// Number of acknowledged messages.
    pub(super) acked: AtomicU64,
    /// Number of messages with an unknown outcome.
    pub(super) unknown: AtomicU64,
    /// The schedule and the process of each client, once the load has ended.
    pub(super) ended_clients: Mutex<BTreeMap<u32, (Stream, u64)>>,
    pub(super) listener: OnceLock<Listener>,
    pub(super) unique: Unique,
    pub(super) messages: Messages,
    pub(super) written: WrittenValues,
    /// Keys of a [`ManualClient`](super::ManualClient), which are not in the plan.
    manual_keys: Mutex<BTreeSet<Arc<str>>>,
    pub(super) timeout: Duration,
    /// Set if the nodes hold other data too: what the keys of this run begin with.
    pub(super) prefix: OnceLock<Arc<str>>,
    /// Set once probes write to keys of their own: what these begin with.
    pub(super) probed: OnceLock<Arc<str>>,
}

#[derive(Debug)]
pub(super) struct Target {
    pub id: Arc<str>,
    way: NodeRoute,
    permits: Option<Semaphore>,
    is_member: AtomicBool,
}

impl Targets {
    /// `nodes`: ids and how to reach them, in the workload's order. `timeout`: of each operation. `max_in_flight`: limit
    /// of concurrent operations per node, including probes except status probes.
    pub fn new(
        protocol: Arc<Protocol>,
        recorder: Arc<Recorder>,
        nodes: &[(String, impl Into<NodeRoute> + Clone)],
        timeout: Duration,
        max_in_flight: Option<u32>,
    ) -> Arc<Self> {
        let permits = || max_in_flight.map(|most| Semaphore::new(most.max(1) as usize));
        let live = Live::new(nodes.iter().map(|(id, _)| id.as_str()));
        let mut list = Vec::new();
        for (id, way) in nodes {
            let is_member = AtomicBool::new(true);
            list.push(Target {
                id: id.as_str().into(),
                way: way.clone().into(),
                permits: permits(),
                is_member,
            });
        }
        let leaders = Leaders::new(list.iter().map(|target| &target.id), protocol.has("status"));
        Arc::new(Self {
            protocol,
            recorder,
            live,
            leaders,
            list,
            acked: AtomicU64::new(0),
            unknown: AtomicU64::new(0),
            ended_clients: Mutex::default(),
            listener: OnceLock::new(),
            unique: Unique::default(),
            messages: Messages::default(),
            written: WrittenValues::default(),
            manual_keys: Mutex::default(),
            timeout,
            prefix: OnceLock::new(),
            probed: OnceLock::new(),
        })
    }

    /// Leaves all keys without `prefix` out of the nodes' snapshots.
    pub fn keep_to(&self, prefix: Arc<str>) {
        self.prefix.get_or_init(|| prefix);
    }

    /// From now on `listener` hears of the operations of the load.
    pub fn tell(&self, listener: Listener) {
        self.listener.get_or_init(|| listener);
    }

    pub fn has_prefix(&self) -> bool {
        self.prefix.get().is_some()
    }

    /// The clients' protocol.
    pub fn protocol(&self) -> &Arc<Protocol> {
        &self.protocol
    }

    /// The counters of the load.
    pub fn live(&self) -> &Arc<Live> {
        &self.live
    }

    /// The leader according to the nodes.
    pub fn leaders(&self) -> &Leaders {
        &self.leaders
    }

    /// The index of the node that an answer names: by its id, or by a URL or address. The host counts only where the port
    /// does not decide, as nodes may know each other by the addresses of links.
    pub fn place_of(&self, hint: &str) -> Option<usize> {
        let hint = hint.trim();
        if let Some(place) = self.list.iter().position(|target| *target.id == *hint) {
            return Some(place);
        }
        let authority = hint.split_once("://").map_or(hint, |(_, rest)| rest);
        let authority = authority.split(['/', '?', '#']).next().unwrap_or_default();
        let (host, port) = authority.rsplit_once(':').unwrap_or((authority, ""));
        let port = port.parse::<u16>().ok();
        let at = self.list.iter().enumerate().filter_map(|(place, target)| match &target.way {
            NodeRoute::Net(address) if Some(address.port()) == port => Some((place, address)),
            _ => None,
        });
        let at: Vec<_> = at.collect();
        // Nodes with networks of their own may share a port, and a hint may have none, or that for peers.
        let has_host = |target: &Target| {
            *target.id == *host && port.is_some()
                || matches!(&target.way, NodeRoute::Net(address) if address.has_host(host))
        };
        let hosts: Vec<usize> = (0..self.list.len()).filter(|place| has_host(&self.list[*place])).collect();
        if let [place] = hosts[..]
            && at.len() != 1
        {
            return Some(place);
        }
        let is_meant = |name: &str| at.len() == 1 || name.eq_ignore_ascii_case(authority);
        at.iter().find(|(_, address)| address.name().is_none_or(is_meant)).map(|(place, _)| *place)
    }

    /// If the node with index `place` has referred its client to another one, the history has to say so.
    pub(super) fn name_leader(&self, place: usize, answer: &mut Answer) {
        let named = answer.hints.iter().find_map(|hint| self.place_of(hint));
        if let Some(leader) = named.filter(|named| *named != place && !self.fails_over()) {
            answer
                .claim
                .get_or_insert_default()
                .leader
                .get_or_insert_with(|| self.list[leader].id.as_ref().into());
        }
    }

    /// Whether the node with index `place` is a member. Others get no operations and no probes.
    pub fn is_member(&self, place: usize) -> bool {
        self.list.get(place).is_some_and(|target| target.is_member.load(Ordering::Relaxed))
    }

    /// The indexes of the members.
    pub fn members(&self) -> Vec<usize> {
        (0..self.list.len()).filter(|place| self.is_member(*place)).collect()
    }

    pub fn set_member(&self, node: &str, is_member: bool) {
        let Some(place) = self.place_of(node) else { return };
        self.list[place].is_member.store(is_member, Ordering::Relaxed);
        if !is_member {
            self.leaders.left(place);
        }
    }

    /// `place`, or the member that gets its operations while that node is none.
    pub(super) fn member_for(&self, place: usize) -> usize {
        if self.is_member(place) {
            return place;
        }
        let members = self.members();
        members.get(place % members.len().max(1)).copied().unwrap_or(place)
    }

    /// The member after the node with index `place`, in a circle.
    pub(super) fn member_after(&self, place: usize) -> usize {
        let mut others = (1..=self.list.len()).map(|step| (place + step) % self.list.len());
        others.find(|other| self.is_member(*other)).unwrap_or(place)
    }

    /// `node` is about to be started, and may then listen on another of its addresses.
    pub fn restarting(&self, node: &str) {
        if let Some(NodeRoute::Net(address)) = self.place_of(node).map(|place| &self.list[place].way) {
            address.forget();
        }
    }

    /// The node that the history names for a client's operation at the node with index `place`. Empty if the driver may have
    /// gone elsewhere: checks would blame a node for what another one did.
    pub(super) fn recorded_node(&self, place: usize) -> &str {
        if self.fails_over() { "" } else { &self.list[place].id }
    }

    /// How many nodes can be asked separately: one, if the driver chooses the node by itself.
    pub fn separate_nodes(&self) -> usize {
        if self.fails_over() { 1 } else { self.list.len() }
    }

    /// Whether a client program chooses the node by itself, as the workload says or as was noticed.
    fn fails_over(&self) -> bool {
        let is_noticed = |target: &Target| matches!(&target.way, NodeRoute::Program { programs, .. } if programs.unasked_node().is_some());
        self.protocol.fails_over() || self.list.first().is_some_and(is_noticed)
    }

    /// Whether the protocol supports subscriptions.
    pub fn can_subscribe(&self) -> bool {
        self.protocol.can_subscribe()
    }

    /// Counts that `op` is about to be sent to the node with index `place`. `at`: its scheduled time.
    pub(super) fn begin(
        &self,
        op: &OpSpec,
        place: usize,
        key: &Arc<str>,
        asked: RecordedRequest<'_>,
        at: Duration,
    ) {
        if let Some(value) = op.written(asked.value) {
            self.written.note(asked.key, &value);
        }
        if op.effect == Effect::Adds && op.has_key {
            self.messages.publish(key, asked.value);
        }
        self.live.begun(place, op.mutates(), at);
    }

    /// Counts the answer of the node with index `place`, which took `took`.
    pub(super) fn end(
        &self,
        op: &OpSpec,
        place: usize,
        key: &str,
        value: &Value,
        answer: &Answer,
        took: Duration,
    ) {
        self.live.ended(place, op.name, op.mutates(), answer, took);
        self.shown(op, key, answer);
        self.note_effect(op, key, value, (answer.outcome, &answer.value));
    }

    /// Forgets all operations, and takes `ops` of `load` for those that clients have performed. For a node that has been given the
    /// files of another run.
    pub fn recall(&self, load: &Load, ops: &[Op]) {
        self.written.clear();
        self.messages.clear();
        let mut keys = BTreeSet::new();
        for op in ops.iter().filter(|op| op.is_load()) {
            let (spec, key) = (load.spec(&op.f), Arc::<str>::from(op.key.as_deref().unwrap_or_default()));
            spec.written(op.input()).iter().for_each(|value| self.written.note(op.key.as_deref(), value));
            if spec.effect == Effect::Adds && spec.has_key {
                self.messages.publish(&key, op.input());
            }
            self.note_effect(spec, &key, op.input(), (op.outcome, op.output()));
            keys.extend(
                op.key
                    .map(|_| key)
                    .into_iter()
                    .chain(spec.steps(op.input()).into_iter().map(|step| step.key)),
            );
        }
        *self.manual_keys.lock() = keys;
    }

    fn note_effect(&self, op: &OpSpec, key: &str, input: &Value, (outcome, output): (Outcome, &Value)) {
        match (op.effect, outcome) {
            (Effect::Adds, outcome) => self.sent(key, input, outcome),
            (Effect::Increases, outcome) => self.messages.increased(key, input, outcome),
            (Effect::Takes, Outcome::Ok) => self.messages.taken(key, Some(output)),
            (Effect::Takes, Outcome::Info) => self.messages.taken(key, None),
            _ => {}
        }
    }

    /// Records the outcome of sending a message or adding a value.
    fn sent(&self, topic: &str, value: &Value, outcome: Outcome) {
        match outcome {
            Outcome::Ok => {
                self.messages.seen(topic, value);
                self.acked.fetch_add(1, Ordering::Relaxed);
            }
            Outcome::Info => {
                self.unknown.fetch_add(1, Ordering::Relaxed);
            }
            Outcome::Fail => {}
        }
    }

    /// Records the items of a list that a node returned, or the last entry of a log, which stands for those before it.
    pub(super) fn shown(&self, op: &OpSpec, key: &str, answer: &Answer) {
        if let Some(last) = answer.entries.as_deref().and_then(|entries| entries.last()) {
            self.messages.seen(key, &last.value);
        }
        if op.output == Shape::List {
            answer.value.items().into_iter().flatten().for_each(|item| self.messages.seen(key, &item));
        }
    }

    /// Returns `(present, missing)` for the values of `key` that `held` must contain: those acknowledged, delivered or read.
    pub fn count_expected(&self, key: &str, held: &[Value]) -> (u64, u64) {
        self.messages.count_expected(key, held)
    }

    /// Of what was added to `key`: how much clients have taken away, and how much the nodes must still hold.
    pub fn count_taken(&self, key: &str) -> (u64, u64) {
        self.messages.count_taken(key)
    }

    /// The values that clients have written or tried to write.
    pub fn written(&self) -> &WrittenValues {
        &self.written
    }

    pub(super) fn note_manual_key(&self, key: &Arc<str>) {
        self.manual_keys.lock().insert(Arc::clone(key));
    }

    /// `planned` and all other keys that were used.
    pub fn all_keys(&self, mut planned: Vec<Arc<str>>) -> Vec<Arc<str>> {
        let manual = self.manual_keys.lock();
        let others: Vec<_> = manual.iter().filter(|key| !planned.contains(key)).cloned().collect();
        planned.extend(others);
        planned
    }

    /// Number of messages with an unknown outcome.
    pub fn unknown(&self) -> u64 {
        self.unknown.load(Ordering::Relaxed)
    }

    /// Number of acknowledged messages.
    pub fn acked(&self) -> u64 {
        self.acked.load(Ordering::Relaxed)
    }

    /// The port of the node with index `place`; `None`: clients use its standard input and output.
    pub fn port(&self, place: usize) -> Option<u16> {
        match &self.list.get(place)?.way {
            NodeRoute::Net(address) => Some(address.port()),
            NodeRoute::Program { port, .. } => Some(*port),
            NodeRoute::Console(_) | NodeRoute::Library(..) | NodeRoute::Routed(..) => None,
        }
    }

    /// The node's standard input and output, if clients use these.
    pub fn console(&self, place: usize) -> Option<&Arc<Console>> {
        match &self.list.get(place)?.way {
            NodeRoute::Console(console) => Some(console),
            _ => None,
        }
    }

    /// The node with index `place`, if it reads the lines of a client program by itself.
    pub fn library(&self, place: usize) -> Option<&Arc<Library>> {
        match &self.list.get(place)?.way {
            NodeRoute::Library(library, _) => Some(library),
            _ => None,
        }
    }

    /// All such nodes.
    pub fn libraries(&self) -> impl Iterator<Item = &Arc<Library>> {
        (0..self.list.len()).filter_map(|place| self.library(place))
    }

    /// Who reads the lines of a client program for the node with index `place`, if anybody does.
    pub fn performer(&self, place: usize) -> Option<Performer> {
        match &self.list.get(place)?.way {
            NodeRoute::Program { programs, .. } => Some(Performer::Programs(Arc::clone(programs))),
            _ => self.library(place).cloned().map(Performer::Library),
        }
    }

    /// A new client of the node with index `place`; `None`: there is no such node.
    pub fn client(&self, place: usize) -> Option<Box<dyn Client>> {
        self.client_with(place, &self.protocol)
    }

    /// Like [`Targets::client`], with another protocol.
    pub fn client_with(&self, place: usize, protocol: &Arc<Protocol>) -> Option<Box<dyn Client>> {
        let target = self.list.get(place)?;
        Some(connect(Arc::clone(protocol), target.way.clone(), self.timeout))
    }

    /// The address of the node with index `place`, if clients reach it over TCP.
    pub fn address(&self, place: usize) -> Option<&Address> {
        match &self.list.get(place)?.way {
            NodeRoute::Net(address) => Some(address),
            _ => None,
        }
    }
}

impl Target {
    /// Waits until the node is below its limit of operations in flight. `None`: there is no limit.
    pub async fn permit(&self) -> Option<SemaphorePermit<'_>> {
        self.permit_or(|| {}).await
    }

    /// Like [`Target::permit`], but calls `before_waiting` if it must wait.
    pub async fn permit_or(&self, before_waiting: impl FnOnce()) -> Option<SemaphorePermit<'_>> {
        let permits = self.permits.as_ref()?;
        if let Ok(permit) = permits.try_acquire() {
            return Some(permit);
        }
        before_waiting();
        // The semaphore is never closed, so this cannot fail.
        permits.acquire().await.ok()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// `nodes`: the id, address and port of each.
    fn targets<const N: usize>(nodes: [(&str, &str, u16); N]) -> Arc<Targets> {
        let folder = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(folder.path().join("history.jsonl")).unwrap();
        let nodes = nodes.map(|(id, name, port)| (id.to_owned(), NodeRoute::Net(Address::named(name, port))));
        let protocol = Protocol::load("lab2", Path::new("")).unwrap();
        Targets::new(protocol, recorder, &nodes, Duration::from_secs(1), None)
    }

    #[test]
    fn among_given_addresses_with_one_port_the_host_of_a_hint_counts() {
        let targets = targets([("A", "db1:80", 80), ("B", "[::1]:80", 80), ("C", "db3:81", 81)]);
        let places = ["http://[::1]:80/put", "DB1:80", "other:80", "other:81"].map(|it| targets.place_of(it));
        assert_eq!(places, [Some(1), Some(0), None, Some(2)]);
        assert_eq!(["B:80", "B:4000", "B:81"].map(|it| targets.place_of(it)), [Some(1), Some(1), Some(2)]);
    }
}
