//! The state of the router: where each message goes, and when.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::{Duration, Instant};

use serde::Deserialize;
use tokio::sync::oneshot;

use super::envelope::{self, Envelope, quoted};
use super::inbox::Inbox;
use super::journal::{Journal, Moment};
use super::latency::{Latency, Lateness};
use super::services::{SERVICES, Services};
use crate::clock::Clock;
use crate::link::DirectedLink;
use crate::link::transit::{Passage, Transit};
use histories::history::hash::FastMap;
use histories::seed::Rng;

/// The most memory for messages that are not read yet and for what the services store, bytes.
const MAX_BYTES: usize = 256 << 20;
/// The most remarks kept.
const MAX_REMARKS: usize = 3;

/// A mistake of a node after which the run cannot go on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slip {
    /// The index of the node.
    pub node: usize,
    /// Words that follow its name.
    pub what: String,
    /// Whether only a limit of the harness was reached, which a right node may cause under a fault.
    pub is_of_limit: bool,
}

/// What the router has counted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Messages with no client at either end, lost ones included.
    pub of_servers: u64,
    pub of_clients: u64,
    /// Messages to services.
    pub to_services: u64,
    /// Messages between nodes whose `src` was not their sender.
    pub forged: u64,
    /// The 99th percentile of the time from when a message was due until it was delivered, µs.
    pub late_p99_us: u64,
    /// What was tolerated although the protocol does not allow it: at most one sentence of each kind.
    pub remarks: Vec<String>,
}

/// An end of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Party {
    /// A node or, after them, a service.
    Server(usize),
    Client(u64),
}

/// All of a message but its body and its receiver.
#[derive(Clone, Copy)]
struct Label {
    id: u64,
    src: Party,
}

/// The current process of a node.
pub(super) struct Process {
    /// Counts the starts of the node.
    pub life: u64,
    pub inbox: Inbox,
    /// Whether clients may use it.
    pub is_ready: bool,
    /// The beginning of its last line, and of what it has printed after that.
    pub last_line: Vec<u8>,
    pub unfinished: Vec<u8>,
    /// Requests that it has answered in time, and that were given up.
    pub answered: u64,
    pub timeouts: u64,
    /// Successful replies that came when their client no longer waited.
    pub late_replies: u64,
}

/// A client's open request.
pub(super) struct Waiter {
    pub node: usize,
    pub msg_id: u64,
    pub reply: oneshot::Sender<String>,
    /// The last body for this client that answers none of its requests, and the node that sent it.
    pub stray: Option<(usize, String)>,
}

struct Link {
    transit: Transit<Label>,
    latencies: Rng,
    /// Its entry of `timers`; others are outdated.
    timer: Option<Instant>,
}

pub(super) struct Switch {
    /// Of nodes, then services.
    names: Arc<[String]>,
    servers: FastMap<String, usize>,
    pub processes: Vec<Process>,
    /// Indexed by `from * names.len() + to`.
    links: Vec<Link>,
    timers: BinaryHeap<Reverse<(Instant, usize)>>,
    /// Memory used by messages in transit, bytes.
    in_transit: usize,
    latency: Latency,
    lateness: Lateness,
    services: Services,
    /// The number of clients so far.
    pub clients: u64,
    pub waiters: FastMap<u64, Waiter>,
    totals: Totals,
    /// By their first words.
    remarks: BTreeMap<String, String>,
    pub slip: Option<Slip>,
    pub journal: Option<Journal>,
    clock: Arc<Clock>,
    /// Of the task that calls [`Self::advance`] when a message is due or a pipe has room.
    pub waker: Waker,
    armed: Option<Instant>,
}

impl Switch {
    /// `between`: the link from one node to another.
    pub fn new(
        nodes: &[String],
        between: impl Fn(usize, usize) -> Arc<DirectedLink>,
        (latency, seed): (Latency, u64),
        clock: Arc<Clock>,
    ) -> Self {
        let names: Arc<[String]> = nodes.iter().cloned().chain(SERVICES.map(str::to_owned)).collect();
        let link = |at: usize| {
            let (from, to) = (at / names.len(), at % names.len());
            // No fault reaches a service, or what a node sends itself.
            let is_between_nodes = from != to && from.max(to) < nodes.len();
            let directed =
                if is_between_nodes { between(from, to) } else { Arc::new(DirectedLink::new(from, to)) };
            Link {
                transit: Transit::new(&directed, seed, "router", usize::MAX),
                latencies: Rng::new(seed, &format!("latencies {from}>{to}")),
                timer: None,
            }
        };
        Self {
            servers: names.iter().cloned().zip(0..).collect(),
            processes: nodes.iter().map(|_| Process::new(0, Inbox::closed())).collect(),
            links: (0..names.len() * names.len()).map(link).collect(),
            names,
            timers: BinaryHeap::new(),
            in_transit: 0,
            latency,
            lateness: Lateness::default(),
            services: Services::new(seed),
            clients: 0,
            waiters: FastMap::default(),
            totals: Totals::default(),
            remarks: BTreeMap::new(),
            slip: None,
            journal: None,
            clock,
            waker: Waker::noop().clone(),
            armed: None,
        }
    }

    pub fn totals(&self) -> Totals {
        let remarks = self.remarks.values().cloned().collect();
        Totals { late_p99_us: self.lateness.p99_us(), remarks, ..self.totals.clone() }
    }

    /// Notes the first slip, which ends all open requests.
    pub fn blame(&mut self, node: usize, what: String) {
        self.slip.get_or_insert(Slip { node, what, is_of_limit: false });
        self.waiters.clear();
    }

    /// `what`: words that follow the name of the node.
    pub fn remark(&mut self, node: usize, what: &str) {
        let kind = what.split('`').next().unwrap_or_default();
        if self.remarks.len() < MAX_REMARKS && !self.remarks.contains_key(kind) {
            self.remarks.insert(kind.to_owned(), format!("{} {what}", self.names[node]));
        }
    }

    fn party(&self, name: &str) -> Option<Party> {
        let client = || name.strip_prefix('c')?.parse().ok().filter(|client| *client < self.clients);
        self.servers.get(name).copied().map(Party::Server).or_else(|| client().map(Party::Client))
    }

    /// Routes what the node with this index has printed.
    pub fn printed(&mut self, node: usize, Envelope { src, dest, body }: &Envelope<'_>) {
        // Nodes may send under another name: a follower that forwards a client's request lets the leader answer it.
        if let (Some(src), Some(dest)) = (self.party(src), self.party(dest)) {
            // After a slip nothing more may pile up. Replies may still show why a node seemed silent.
            if self.slip.is_none() || matches!(dest, Party::Client(_)) {
                self.send(Party::Server(node), [src, dest], body.as_bytes());
            }
            return;
        }
        let nodes = match &self.names[..self.processes.len()] {
            [only] => format!("the only node is {only}"),
            [first, _, _, _, _, _, .., last] => format!("the nodes are {first} to {last}"),
            few => format!("the nodes are {}", few.join(", ")),
        };
        let [src, shown, body] = [src, dest, body].map(|text| quoted(text.as_bytes()));
        let what = match self.party(dest) {
            None => format!(
                "sent {body} to {shown}, which is no node, client or service: {nodes}, as `node_ids` of `init` says"
            ),
            Some(_) => format!(
                "sent {body} with the `src` {src}, which is no node, client or service: its own id is `node_id` of `init`"
            ),
        };
        self.blame(node, what);
    }

    /// Routes a message. Faults are those of the link from its real `sender`; latency and counts go by `src`, as in Maelstrom.
    pub fn send(&mut self, sender: Party, [src, dest]: [Party; 2], body: &[u8]) {
        let label = Label { id: self.totals.of_servers + self.totals.of_clients, src };
        let is_of_servers = matches!((src, dest), (Party::Server(_), Party::Server(_)));
        *if is_of_servers { &mut self.totals.of_servers } else { &mut self.totals.of_clients } += 1;
        self.record(Moment::Send, label, dest, body);
        let (Party::Server(from), Party::Server(to)) = (sender, dest) else {
            self.deliver(sender, label, dest, body);
            return;
        };
        if from.max(to) < self.processes.len() {
            self.totals.forged += u64::from(src != sender);
            // It may need an answer before it can finish its start.
            self.processes[from].inbox.release();
        }
        let at = from * self.names.len() + to;
        let latency =
            if is_of_servers { self.latency.draw(&mut self.links[at].latencies) } else { Duration::ZERO };
        if let Some(passage) = self.on_link(at, |transit| transit.take(body, label, latency)) {
            self.arrive(at, passage, label, body);
        }
    }

    pub fn policy_changed(&mut self, from: usize, to: usize) {
        self.on_link(from * self.names.len() + to, Transit::refresh);
    }

    /// Changes the messages of a link, and keeps its timer and the sum of all in step.
    fn on_link<T>(&mut self, at: usize, change: impl FnOnce(&mut Transit<Label>) -> T) -> T {
        let link = &mut self.links[at];
        self.in_transit -= link.transit.queued();
        let result = change(&mut link.transit);
        self.in_transit += link.transit.queued();
        if let Some(due) = link.transit.next_due().filter(|due| link.timer.is_none_or(|timer| *due < timer)) {
            link.timer = Some(due);
            self.timers.push(Reverse((due, at)));
        }
        result
    }

    fn arrive(&mut self, at: usize, passage: Passage, label: Label, body: &[u8]) {
        let (from, to) = (at / self.names.len(), at % self.names.len());
        let is_delivered = self.deliver(Party::Server(from), label, Party::Server(to), body);
        self.links[at].transit.ended(passage, is_delivered);
    }

    /// Returns whether the receiver was there.
    fn deliver(&mut self, sender: Party, label: Label, dest: Party, body: &[u8]) -> bool {
        let nodes = self.processes.len();
        if matches!(dest, Party::Server(node) if node < nodes && !self.processes[node].inbox.is_open()) {
            return false;
        }
        self.record(Moment::Receive, label, dest, body);
        let by_node = match sender {
            Party::Server(node) if node < nodes => Some(node),
            _ => None,
        };
        match dest {
            Party::Client(client) => self.reply(by_node, client, body),
            Party::Server(node) if node < nodes => {
                let Inbox { lines, held, .. } = &mut self.processes[node].inbox;
                let out = held.as_mut().filter(|_| by_node.is_some()).unwrap_or(lines);
                envelope::write(out, label.id, [&name(&self.names, label.src), &self.names[node]], body);
            }
            Party::Server(service) => {
                self.totals.to_services += 1;
                let caller = name(&self.names, label.src);
                match (self.services.answer(&self.names[service], &caller, body, Instant::now()), by_node) {
                    (Ok(reply), _) => self.send(dest, [dest, label.src], reply.as_bytes()),
                    (Err(why), Some(node)) => self.remark(node, &why),
                    (Err(_), None) => {}
                }
            }
        }
        true
    }

    /// Replies match by `in_reply_to` alone, so any node may answer.
    fn reply(&mut self, by_node: Option<usize>, client: u64, body: &[u8]) {
        #[derive(Default, Deserialize)]
        #[serde(default)]
        struct Head {
            r#type: serde_json::Value,
            in_reply_to: serde_json::Value,
        }
        let head: Head = serde_json::from_slice(body).unwrap_or_default();
        let text = || String::from_utf8_lossy(body).into_owned();
        let open = self.waiters.get(&client).map(|waiter| waiter.msg_id);
        match head.in_reply_to.as_u64().filter(|id| *id > 0 && open.is_none_or(|open| *id <= open)) {
            Some(id) if Some(id) == open => {
                let Some(waiter) = self.waiters.remove(&client) else { return };
                self.processes[waiter.node].answered += 1;
                // The client may just have given up.
                let _ = waiter.reply.send(text());
            }
            Some(_) => {
                let is_ok = head.r#type.as_str().is_some_and(|kind| kind.ends_with("_ok"));
                by_node.into_iter().for_each(|node| self.processes[node].late_replies += u64::from(is_ok));
            }
            None => {
                if let Some((waiter, node)) = self.waiters.get_mut(&client).zip(by_node) {
                    waiter.stray = Some((node, text()));
                }
            }
        }
    }

    fn record(&mut self, moment: Moment, label: Label, dest: Party, body: &[u8]) {
        if let Some(journal) = self.journal.as_mut().filter(|journal| journal.wants(moment)) {
            let (mut line, [src, dest]) =
                (Vec::new(), [label.src, dest].map(|party| name(&self.names, party)));
            envelope::write(&mut line, label.id, [&src, &dest], body);
            journal.add(moment, &line);
        }
    }

    /// Delivers what is due and writes to the pipes. Every change ends with this.
    pub fn advance(&mut self) {
        let now = Instant::now();
        while let Some(Reverse((due, at))) = self.timers.peek().copied().filter(|timer| timer.0.0 <= now) {
            self.timers.pop();
            if self.links[at].timer != Some(due) {
                continue;
            }
            while let Some(mut message) = self.on_link(at, Transit::due) {
                self.lateness.add(message.due.elapsed());
                // A flipped bit must not split the line.
                message.bytes.iter_mut().filter(|byte| **byte == b'\n').for_each(|byte| *byte = b' ');
                self.arrive(at, message.passage, message.address, &message.bytes);
            }
            self.links[at].timer = None;
            self.on_link(at, |_| {});
        }
        let next = self.timers.peek().map(|timer| timer.0.0);
        if let Some(at) = next.filter(|at| self.armed.is_none_or(|armed| armed <= now || *at < armed)) {
            self.armed = Some(at);
            self.clock.wake_at(at, &self.waker);
        }
        let (mut cx, mut unread) = (Context::from_waker(&self.waker), 0);
        for process in &mut self.processes {
            process.inbox.flush(&mut cx);
            unread += process.inbox.bytes();
        }
        if self.slip.is_none() && unread + self.in_transit + self.services.bytes > MAX_BYTES {
            self.overflow(unread);
        }
    }

    /// Ends the run, since a node that lost a message without a fault would be blamed for something else.
    fn overflow(&mut self, unread: usize) {
        let (mib, nodes, servers) = (|bytes: usize| bytes >> 20, 0..self.processes.len(), self.names.len());
        let sent = |node: &usize| {
            self.links[node * servers..][..servers].iter().map(|link| link.transit.queued()).sum::<usize>()
        };
        let (node, what) = if unread >= self.in_transit.max(self.services.bytes) {
            let node = nodes.max_by_key(|node| self.processes[*node].inbox.bytes()).unwrap_or_default();
            let waiting = mib(self.processes[node].inbox.bytes());
            (node, format!("does not read its messages as fast as they are sent: {waiting} MiB wait for it"))
        } else if self.in_transit >= self.services.bytes {
            let node = nodes.max_by_key(sent).unwrap_or_default();
            (node, format!("floods the network: {} MiB of its messages are in transit", mib(sent(&node))))
        } else {
            (0, format!("and the other nodes have stored {} MiB in the services", mib(self.services.bytes)))
        };
        self.blame(node, format!("{what}, and the harness holds at most {} MiB in all", mib(MAX_BYTES)));
        self.slip.iter_mut().for_each(|slip| slip.is_of_limit = true);
    }
}

impl Process {
    pub fn new(life: u64, inbox: Inbox) -> Self {
        let (last_line, unfinished) = (Vec::new(), Vec::new());
        Self {
            life,
            inbox,
            is_ready: false,
            last_line,
            unfinished,
            answered: 0,
            timeouts: 0,
            late_replies: 0,
        }
    }
}

fn name(names: &[String], party: Party) -> Cow<'_, str> {
    match party {
        Party::Server(server) => names[server].as_str().into(),
        Party::Client(client) => format!("c{client}").into(),
    }
}
