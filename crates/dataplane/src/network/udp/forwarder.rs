//! Forwards datagrams from one node to one socket of another, under their directed link's policy.
//!
//! Without a policy a datagram is forwarded immediately. Otherwise its faults are drawn on receipt and it waits
//! in a queue ordered by due time, so datagrams can overtake each other.

use std::collections::{BinaryHeap, HashMap};
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use tokio::io::ReadBuf;
use tokio::task::AbortHandle;

use super::UdpProxy;
use super::draws::{Draws, Waiting};
use crate::network::buffer;
use crate::network::link::counters::add;
use crate::network::link::policy::LinkPolicy;
use crate::network::link::{DirectedLink, PolicyState, Supervised, TaskKind};
use crate::network::state::Core;

/// Maximum bytes in transit, as for a link. Under a rate the queue is that of a small router; the excess is lost.
const UNDER_WAY: usize = 16 * 1024 * 1024;
const THROTTLED: usize = 256 * 1024;
/// Bookkeeping cost per datagram, bytes.
const COST: usize = 128;
/// Cached senders, to avoid a lookup per datagram.
const REMEMBERED: usize = 256;

/// Starts the task that forwards what is sent to `udp_proxy`. Forwarders with the same `name`, directed link and seed draw
/// the same faults. Must be called within the network's runtime.
pub(in crate::network) fn serve(core: &Arc<Core>, udp_proxy: &Arc<UdpProxy>, name: &str) -> AbortHandle {
    let (directed, pair) = core.directed(udp_proxy.viewer, udp_proxy.owner);
    let number = core.forwarders.fetch_add(1, Relaxed);
    let mut forwarder = Forwarder {
        draws: Draws::new(core.seed, &format!("datagrams {}>{} {name}", directed.from, directed.to)),
        state: directed.state(),
        core: Arc::clone(core),
        udp_proxy: Arc::clone(udp_proxy),
        directed: Arc::clone(directed),
        queue: BinaryHeap::new(),
        held_back: Vec::new(),
        queued: 0,
        received: 0,
        newest: 0,
        senders: HashMap::new(),
        armed: None,
    };
    let task = poll_fn(move |cx| forwarder.poll(cx));
    core.handle.spawn(Supervised::new(Arc::clone(pair), TaskKind::Forwarder, number, task)).abort_handle()
}

struct Forwarder {
    core: Arc<Core>,
    udp_proxy: Arc<UdpProxy>,
    directed: Arc<DirectedLink>,
    state: PolicyState,
    draws: Draws,
    queue: BinaryHeap<Waiting>,
    /// Datagrams that are due but held back until later ones have overtaken them or their time is up.
    held_back: Vec<(Instant, Waiting)>,
    /// Memory used by queued datagrams, bytes.
    queued: usize,
    /// Number of datagrams received, and the highest number forwarded so far.
    received: u64,
    newest: u64,
    senders: HashMap<SocketAddr, Arc<UdpProxy>>,
    /// The deadline registered with the clock.
    armed: Option<Instant>,
}

impl Forwarder {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let mut buffer = buffer::take();
        loop {
            self.refresh();
            self.deliver(cx);
            let mut into = ReadBuf::new(&mut buffer);
            match self.udp_proxy.poll_receive(cx, &mut into) {
                Poll::Ready(Ok(from)) => self.receive(into.filled_mut(), from),
                Poll::Ready(Err(_)) => {
                    // The OS may report that an earlier datagram was refused; the next one can still be received.
                    cx.waker().wake_by_ref();
                    break;
                }
                Poll::Pending => break,
            }
        }
        buffer::give(buffer);
        Poll::Pending
    }

    /// Applies a changed policy.
    fn refresh(&mut self) {
        if self.directed.generation() == self.state.generation {
            return;
        }
        let before = std::mem::replace(&mut self.state, self.directed.state()).policy;
        let policy = self.state.policy;
        if policy.cut && !before.cut {
            // Datagrams in transit are lost when the link is cut.
            add(&self.directed.counters.cut_datagrams, self.queue.len() + self.held_back.len());
            self.drop_queued();
            return;
        }
        let mut waiting = std::mem::take(&mut self.queue).into_vec();
        waiting.sort_by_key(|datagram| datagram.number);
        for datagram in &mut waiting {
            let now = Instant::now();
            if policy.rate != before.rate && datagram.leaves > now {
                datagram.leaves = self.departure(datagram.bytes.len(), now, policy);
            }
            // Datagrams in transit benefit from a shorter delay and are not affected by a longer one.
            if policy.datagram_faults.reorder == 0.0 {
                datagram.overtaken_by = 0;
            }
            let jitter = datagram.jitter.min(policy.jitter);
            datagram.due = datagram.due.min(policy.arrival(datagram.leaves, jitter));
        }
        self.queue = waiting.into();
        for (until, _) in &mut self.held_back {
            *until = (*until).min(Instant::now() + policy.datagram_faults.reorder_within);
        }
    }

    /// When the rate allows a datagram that is ready `now` to leave.
    fn departure(&self, length: usize, now: Instant, policy: LinkPolicy) -> Instant {
        policy.rate.map_or(now, |rate| self.directed.reserve(length.max(1), rate, now))
    }

    fn receive(&mut self, bytes: &mut [u8], from: SocketAddr) {
        self.received += 1;
        self.record_activity(&self.udp_proxy);
        let policy = self.state.policy;
        if policy.is_plain() && self.queue.is_empty() && self.held_back.is_empty() {
            self.directed.tap.push_datagram(bytes, false);
            return self.forward(bytes, from, self.received, Instant::now());
        }
        let counters = &self.directed.counters;
        let draw = self.draws.draw(&policy);
        if policy.cut {
            add(&counters.cut_datagrams, 1);
            return self.lose(bytes);
        }
        if draw.dropped {
            add(&counters.dropped_datagrams, 1);
            return self.lose(bytes);
        }
        let limit = if policy.rate.is_some() { THROTTLED } else { UNDER_WAY };
        if self.queued + bytes.len() + COST > limit {
            add(&counters.overflowed_datagrams, 1);
            return self.lose(bytes);
        }
        self.directed.tap.push_datagram(bytes, false);
        if let Some(flips) = draw.corrupted.filter(|_| !bytes.is_empty()) {
            flips.apply(bytes);
            add(&counters.corrupted_datagrams, 1);
        }
        let received = Instant::now();
        if let Some(jitter) = draw.duplicated {
            add(&counters.duplicated_datagrams, 1);
            // The copy is never held back: otherwise the original could not be overtaken.
            self.enqueue(bytes, from, received, jitter, 0);
        }
        self.enqueue(bytes, from, received, draw.jitter, draw.overtaken_by);
    }

    fn lose(&self, bytes: &[u8]) {
        self.directed.tap.push_datagram(bytes, true);
        self.directed.record_transfer(TaskKind::Forwarder, Instant::now(), None, bytes.len());
    }

    fn enqueue(
        &mut self,
        bytes: &[u8],
        from: SocketAddr,
        received: Instant,
        jitter: Duration,
        overtaken_by: u8,
    ) {
        let policy = self.state.policy;
        let leaves = self.departure(bytes.len(), received, policy);
        if leaves > received {
            add(&self.directed.counters.throttled_datagrams, 1);
        }
        if policy.has_delay() {
            add(&self.directed.counters.delayed_datagrams, 1);
        }
        let (number, due) = (self.received, policy.arrival(leaves, jitter));
        self.queued += bytes.len() + COST;
        let bytes = bytes.into();
        self.queue.push(Waiting { due, number, received, leaves, jitter, from, overtaken_by, bytes });
    }

    /// Forwards datagrams that are due.
    fn deliver(&mut self, cx: &mut Context<'_>) {
        while !self.queue.is_empty() || !self.held_back.is_empty() {
            let now = Instant::now();
            let over =
                self.held_back.iter().position(|(until, waiting)| *until <= now || waiting.overtaken_by == 0);
            if let Some(over) = over {
                let (_, datagram) = self.held_back.remove(over);
                self.arrive(&datagram);
                continue;
            }
            let next = self.queue.peek().map(|datagram| datagram.due);
            if next.is_some_and(|due| due <= now)
                && let Some(datagram) = self.queue.pop()
            {
                // Held datagrams count as overtaking too: otherwise nothing would move if all were held.
                for (_, held) in &mut self.held_back {
                    held.overtaken_by = held.overtaken_by.saturating_sub(1);
                }
                if datagram.overtaken_by > 0 {
                    self.held_back.push((now + self.state.policy.datagram_faults.reorder_within, datagram));
                } else {
                    self.arrive(&datagram);
                }
                continue;
            }
            let earliest = self.held_back.iter().map(|(until, _)| *until).chain(next).min();
            if let Some(at) = earliest.filter(|at| self.armed != Some(*at)) {
                self.armed = Some(at);
                self.core.clock.wake_at(at, cx.waker());
            }
            return;
        }
    }

    fn arrive(&mut self, datagram: &Waiting) {
        self.queued -= datagram.bytes.len() + COST;
        if datagram.due > datagram.leaves {
            let added = u64::try_from(datagram.received.elapsed().as_nanos()).unwrap_or(u64::MAX);
            self.directed.counters.max_delay_added_ns.fetch_max(added, Relaxed);
        }
        self.forward(&datagram.bytes, datagram.from, datagram.number, datagram.received);
    }

    fn forward(&mut self, bytes: &[u8], from: SocketAddr, number: u64, received: Instant) {
        let sent = self.sender(from).and_then(|sender| {
            let to = self.udp_proxy.real(&sender);
            self.record_activity(&sender);
            if let Some(sent) = sender.send(bytes, to) {
                return sent;
            }
            // The sender's port may have opened just now and not have been noticed yet.
            if let Some(port) = sender.port() {
                self.core.check_port(sender.owner, port);
            }
            sender.send(bytes, to).unwrap_or_else(|| sender.send_posthumously(bytes, to))
        });
        self.directed.record_transfer(
            TaskKind::Forwarder,
            received,
            sent.is_ok().then(Instant::now),
            bytes.len(),
        );
        let counters = &self.directed.counters;
        match sent {
            Ok(_) => {
                add(&counters.datagrams, 1);
                add(&counters.bytes, bytes.len());
                if number < self.newest {
                    add(&counters.reordered_datagrams, 1);
                }
                self.newest = self.newest.max(number);
            }
            Err(error) => {
                add(&counters.discarded_datagrams, 1);
                self.core.report_send_error(self.directed.from, self.directed.to, &error);
            }
        }
    }

    /// Records activity of undeclared sockets: their proxies expire when idle, declared ports do not.
    fn record_activity(&self, udp_proxy: &UdpProxy) {
        if udp_proxy.port().is_none() {
            udp_proxy.touch(self.core.now_ms());
        }
    }

    /// The UDP proxy that represents the sender at `from` to the receiver.
    fn sender(&mut self, from: SocketAddr) -> std::io::Result<Arc<UdpProxy>> {
        let known =
            self.senders.get(&from).filter(|udp_proxy| udp_proxy.port().is_some() || udp_proxy.is_open());
        if let Some(udp_proxy) = known {
            return Ok(Arc::clone(udp_proxy));
        }
        let on_loopback = self.udp_proxy.is_heard_on_loopback(from);
        let udp_proxy =
            self.core.udp_proxy(self.udp_proxy.viewer, self.udp_proxy.owner, from, on_loopback)?;
        if self.senders.len() >= REMEMBERED {
            self.senders.clear();
        }
        self.senders.insert(from, Arc::clone(&udp_proxy));
        Ok(udp_proxy)
    }

    /// Drops all queued datagrams.
    fn drop_queued(&mut self) {
        for waiting in self.queue.drain().chain(self.held_back.drain(..).map(|(_, waiting)| waiting)) {
            self.directed.record_transfer(TaskKind::Forwarder, waiting.received, None, waiting.bytes.len());
        }
        self.queued = 0;
    }
}

impl Drop for Forwarder {
    fn drop(&mut self) {
        add(&self.directed.counters.discarded_datagrams, self.queue.len() + self.held_back.len());
        self.drop_queued();
    }
}
