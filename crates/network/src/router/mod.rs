//! The router: links for nodes that have no sockets, and print and read their messages as in Maelstrom.
//!
//! A message between two nodes is a datagram on their ordinary link, with its policy, counters and records. It takes the
//! [`Latency`] on top. Messages of clients pass at once and are never lost, and no fault affects the [services](services).
//!
//! One task reads each node's output. Nothing waits for a node: what it has not read is kept, up to a limit.

mod envelope;
mod inbox;
mod journal;
mod latency;
mod services;
mod switch;

use std::future::poll_fn;
use std::io::{self, PipeReader, PipeWriter};
use std::sync::Arc;
use std::task::Poll;

use parking_lot::Mutex;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

pub use self::envelope::quoted;
pub use self::journal::{Journal, Moment};
pub use self::latency::{Distribution, Latency};
pub use self::services::SERVICES;
pub use self::switch::{Slip, Totals};

use self::inbox::Inbox;
use self::switch::{Party, Process, Switch, Waiter};
use super::state::Core;

/// The longest line, bytes.
const MAX_LINE_BYTES: usize = 16 << 20;
/// What a pipe holds by default, bytes.
const PIPE_BYTES: usize = 64 << 10;
/// How much of a line is kept for sentences about it, bytes.
const KEPT_BYTES: usize = 256;

/// Routes the messages of nodes, which it knows by their index. Methods can be called from any thread.
pub struct Router {
    switch: Mutex<Switch>,
    runtime: Handle,
}

/// What a node's current process has printed, for saying why it does not answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Conduct {
    /// Its last line, [`quoted`].
    pub last_line: Option<String>,
    /// The same for what it has printed after that.
    pub unfinished: Option<String>,
    /// Requests that it has answered in time, and that were given up.
    pub answered: u64,
    pub timeouts: u64,
    /// Successful replies that came when their client no longer waited.
    pub late_replies: u64,
}

/// A request that waits for its reply. Dropping it ends that.
pub struct OpenRequest<'r> {
    router: &'r Router,
    client: u64,
    reply: oneshot::Receiver<String>,
}

impl Router {
    pub(super) fn start(core: &Core, latency: Latency) -> Arc<Self> {
        let nodes: Vec<String> = core.nodes.iter().map(|node| node.id.clone()).collect();
        let between = |from, to| Arc::clone(&core.directed(from, to).0);
        let switch = Switch::new(&nodes, between, (latency, core.seed), Arc::clone(&core.clock));
        let router = Arc::new(Self { switch: Mutex::new(switch), runtime: core.handle.clone() });
        let own = Arc::clone(&router);
        let (has_begun, begun) = std::sync::mpsc::channel();
        let mut has_begun = Some(has_begun);
        core.handle.spawn(poll_fn(move |cx| {
            own.change(|switch| switch.waker.clone_from(cx.waker()));
            drop(has_begun.take());
            Poll::<()>::Pending
        }));
        // Until then, a timer would wake nobody. The error says that the sender is dropped.
        let _: Result<(), _> = begun.recv();
        router
    }

    fn change<T>(&self, change: impl FnOnce(&mut Switch) -> T) -> T {
        let mut switch = self.switch.lock();
        let result = change(&mut switch);
        switch.advance();
        result
    }

    pub(super) fn policy_changed(&self, from: usize, to: usize) {
        self.change(|switch| switch.policy_changed(from, to));
    }

    /// Writes all further messages to `journal`.
    pub fn record_in(&self, journal: Journal) {
        self.switch.lock().journal = Some(journal);
    }

    /// Connects a process that was just started. Messages from other nodes wait until it is [introduced](Self::introduced).
    ///
    /// # Errors
    /// These are no pipes.
    pub fn attach(self: &Arc<Self>, node: usize, input: PipeWriter, output: PipeReader) -> io::Result<()> {
        let _runtime = self.runtime.enter();
        let input = pipe::Sender::from_owned_fd(input.into())?;
        let output = pipe::Receiver::from_owned_fd(output.into())?;
        let life = self.change(|switch| {
            let process = &mut switch.processes[node];
            *process = Process::new(process.life + 1, Inbox::new(input));
            process.life
        });
        self.runtime.spawn(Arc::clone(self).listen(node, life, output));
        Ok(())
    }

    /// Messages to the node are lost from now on; what it has printed is still routed.
    pub(super) fn node_down(&self, node: usize) {
        self.switch.lock().processes[node].inbox.abandon();
    }

    /// The same, and its input is closed.
    pub fn detach(&self, node: usize) {
        self.switch.lock().processes[node].inbox = Inbox::closed();
    }

    /// Lets messages from other nodes pass. If it `is_ready`, those of all clients too.
    pub fn introduced(&self, node: usize, is_ready: bool) {
        self.change(|switch| {
            switch.processes[node].inbox.release();
            switch.processes[node].is_ready = is_ready;
        });
    }

    pub fn is_ready(&self, node: usize) -> bool {
        let process = &self.switch.lock().processes[node];
        process.is_ready && process.inbox.is_open()
    }

    /// Whether the node has been started more than once.
    pub fn was_restarted(&self, node: usize) -> bool {
        self.switch.lock().processes[node].life > 1
    }

    /// The number of a new client: 3 is `c3`.
    pub fn new_client(&self) -> u64 {
        let mut switch = self.switch.lock();
        switch.clients += 1;
        switch.clients - 1
    }

    /// Sends a body with this `msg_id`. `None`: it was not sent, since the node is not running or the run is ending.
    pub fn ask(&self, client: u64, node: usize, msg_id: u64, body: &str) -> Option<OpenRequest<'_>> {
        let (reply, replied) = oneshot::channel();
        self.change(|switch| {
            (switch.slip.is_none() && switch.processes[node].inbox.is_open()).then(|| {
                switch.waiters.insert(client, Waiter { node, msg_id, reply, stray: None });
                let src = Party::Client(client);
                switch.send(src, [src, Party::Server(node)], body.as_bytes());
            })
        })?;
        Some(OpenRequest { router: self, client, reply: replied })
    }

    /// Ends the run, unless there is a slip already. `what`: words that follow the name of the node.
    pub fn blame(&self, node: usize, what: String) {
        self.switch.lock().blame(node, what);
    }

    /// Notes something that is tolerated although the protocol does not allow it. `what`: words that follow the name of the node.
    pub fn remark(&self, node: usize, what: &str) {
        self.switch.lock().remark(node, what);
    }

    pub fn slip(&self) -> Option<Slip> {
        self.switch.lock().slip.clone()
    }

    pub fn conduct(&self, node: usize) -> Conduct {
        let switch = self.switch.lock();
        let Process { last_line, unfinished, answered, timeouts, late_replies, .. } = &switch.processes[node];
        let [last_line, unfinished] =
            [last_line, unfinished].map(|line| (!line.is_empty()).then(|| quoted(line)));
        Conduct {
            last_line,
            unfinished,
            answered: *answered,
            timeouts: *timeouts,
            late_replies: *late_replies,
        }
    }

    /// What was counted so far. The journal is complete up to here.
    pub fn totals(&self) -> Totals {
        let mut switch = self.switch.lock();
        switch.journal.iter_mut().for_each(Journal::flush);
        switch.totals()
    }

    /// Routes the output of one process until it ends.
    async fn listen(self: Arc<Self>, node: usize, life: u64, mut output: pipe::Receiver) {
        let mut buffer = Vec::new();
        loop {
            buffer.reserve(PIPE_BYTES);
            // What is left without a line end was cut off by a kill.
            let Ok(count @ 1..) = output.read_buf(&mut buffer).await else { return };
            let fresh = buffer.len() - count;
            let whole = memchr::memrchr(b'\n', &buffer[fresh..]).map(|end| fresh + end);
            let (lines, rest) = buffer.split_at(whole.map_or(0, |end| end + 1));
            // Parsed before the lock is taken, so that a node that floods does not keep the others from it.
            let printed = whole.map(|end| envelope::read(&lines[..end])).unwrap_or_default();
            let is_too_long = rest.len() > MAX_LINE_BYTES;
            self.change(|switch| {
                if switch.processes[node].life == life {
                    keep(&mut switch.processes[node], lines, rest);
                }
                printed.messages.iter().for_each(|message| switch.printed(node, message));
                printed.remark.iter().for_each(|what| {
                    switch.remark(node, &format!("{what}, which Maelstrom does not understand"))
                });
                let too_long =
                    || format!("printed a line of more than {} MiB: {}", MAX_LINE_BYTES >> 20, quoted(rest));
                let slip = printed.slip.or_else(|| is_too_long.then(too_long));
                slip.into_iter().for_each(|what| switch.blame(node, what));
            });
            if is_too_long {
                // A closed pipe would end the node, which would look like a second mistake.
                return std::future::pending().await;
            }
            buffer.drain(..whole.map_or(0, |end| end + 1));
            if count >= PIPE_BYTES / 2 {
                tokio::task::yield_now().await;
            }
        }
    }
}

fn keep(process: &mut Process, lines: &[u8], rest: &[u8]) {
    let last = lines.trim_ascii_end();
    let last = &last[memchr::memrchr(b'\n', last).map_or(0, |end| end + 1)..];
    if !last.is_empty() {
        last[..last.len().min(KEPT_BYTES)].clone_into(&mut process.last_line);
    }
    rest[..rest.len().min(KEPT_BYTES)].clone_into(&mut process.unfinished);
}

impl OpenRequest<'_> {
    /// The body of the reply. `None`: the run is ending.
    pub async fn reply(&mut self) -> Option<String> {
        (&mut self.reply).await.ok()
    }

    /// Ends the wait. Returns the last body for this client that answers none of its requests, and the node that sent it.
    pub fn give_up(self) -> Option<(usize, String)> {
        let mut switch = self.router.switch.lock();
        let waiter = switch.waiters.remove(&self.client)?;
        switch.processes[waiter.node].timeouts += 1;
        waiter.stray
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        self.router.switch.lock().waiters.remove(&self.client);
    }
}

impl std::fmt::Debug for Router {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Router")
    }
}
