//! Carries all IPv4 between machines that no proxy carries: other ports, broadcast, multicast and ICMP.
//!
//! A packet socket beside each node reads its frames, and writes those for it. A frame is a datagram on the link from its
//! sender to its receiver, so the policy of that link applies as it is, with these additions for TCP:
//!
//! - a damaged segment is lost, as its checksum shows the damage;
//! - segments that were lost arrive late, when the policy changes, if their sender would still repeat them. TCP doubles its timeout
//!   with each loss, so a connection would otherwise stay silent after a fault for as long again.

mod claims;
mod flows;
pub(crate) mod frame;

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::io::{self, IoSlice, Read as _};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use socket2::Socket;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use self::claims::Claims;
use self::flows::Flows;
use self::frame::{FIN, Head, ICMP, TCP};
use crate::error::LinkProblem;
use crate::link::counters::add;
use crate::link::transit::{Form, Passage, Transit};
use crate::machine::Machine;
use crate::state::Core;

/// The most bytes in transit on a link, and the most that are kept of its lost segments.
const UNDER_WAY: usize = 16 << 20;
const KEPT: usize = 4 << 20;
/// What a kept segment costs besides its data, bytes.
const COST: usize = size_of::<Head>();
/// So many frames of a node are read before the others have their turn.
const TURN: usize = 32;

pub(super) struct Relay(Arc<Mutex<Switch>>);

struct Switch {
    core: Arc<Core>,
    sides: Vec<Side>,
    /// By sender and receiver; only those that have carried a frame.
    ways: BTreeMap<(usize, usize), Way>,
    flows: Flows,
    waker: Option<Waker>,
    /// The deadline registered with the clock.
    armed: Option<Instant>,
}

struct Side {
    machine: Machine,
    claims: Claims,
    socket: AsyncFd<Socket>,
}

struct Way {
    transit: Transit<Head>,
    /// The latest segments that were lost, and their memory.
    lost: VecDeque<(Head, Box<[u8]>)>,
    lost_bytes: usize,
}

impl Relay {
    /// # Errors
    /// The kernel has no packet sockets or no rules for routing, or does not allow them.
    pub fn start(core: &Arc<Core>, machines: &[Machine]) -> io::Result<Self> {
        let (_runtime, mut sides) = (core.handle.enter(), Vec::new());
        for (node, machine) in machines.iter().enumerate() {
            let claims = Claims::of(node, core.links.iter().map(|link| &**link));
            let socket = claims.socket(machine)?;
            let broadcasts = machine.attachments().iter().map(|attachment| attachment.broadcast());
            let peers: Vec<Ipv4Addr> = machine.peers(machines).chain(broadcasts).collect();
            claims.enforce(machine, &peers, !core.has_timers())?;
            // SAFETY: a socket is the same open descriptor until it is dropped, and AsyncFd drops it.
            let socket = unsafe { AsyncFd::register_with_interest(socket, Interest::READABLE) }?;
            sides.push(Side { machine: machine.clone(), claims, socket });
        }
        let (ways, flows) = Default::default();
        let switch = Switch { core: Arc::clone(core), sides, ways, flows, waker: None, armed: None };
        let relay = Self(Arc::new(Mutex::new(switch)));
        let (switch, mut buffer) = (Arc::clone(&relay.0), vec![0; frame::LONGEST]);
        core.handle.spawn(poll_fn(move |cx| switch.lock().poll(cx, &mut buffer)));
        Ok(relay)
    }

    /// On return, no frame from `from` to `to` is forwarded under an older policy.
    pub fn policy_changed(&self, from: usize, to: usize) {
        let mut switch = self.0.lock();
        let core = Arc::clone(&switch.core);
        let link = &core.directed(from, to).0;
        let policy = link.state().policy;
        if policy.reset {
            switch.flows.reset(link).into_iter().for_each(|(node, head)| _ = switch.write(node, head, &[]));
        }
        let Some(way) = switch.ways.get_mut(&(from, to)) else { return };
        way.transit.refresh();
        if !policy.cut {
            way.lost_bytes = 0;
            for (head, data) in std::mem::take(&mut way.lost) {
                let has_end = |node: usize, [own, other]: [SocketAddrV4; 2]| {
                    core.nodes[node].sockets[1].lock().sender(own.into(), other.into()).is_some()
                };
                // Nobody repeats a bare acknowledgement, and an end that is gone would answer it with a reset.
                let is_bare = data.is_empty() && head.flags & FIN == 0;
                if has_end(from, [head.source, head.destination])
                    && (!is_bare || has_end(to, [head.destination, head.source]))
                {
                    switch.send((from, to), head, &data);
                }
            }
        }
        switch.waker.iter().for_each(Waker::wake_by_ref);
    }

    /// Ends the connections of `node` in its kernel, which would go on with the sockets of the killed processes.
    pub fn lose_power(&self, node: usize) {
        let mut switch = self.0.lock();
        switch.flows.forget(node).into_iter().for_each(|(node, head)| _ = switch.write(node, head, &[]));
        for (_, way) in switch.ways.range_mut((node, 0)..(node + 1, 0)) {
            (way.lost, way.lost_bytes) = Default::default();
        }
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        // The waker keeps the task alive, and the task the switch.
        self.0.lock().waker = None;
    }
}

impl Switch {
    fn poll(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<()> {
        self.waker.get_or_insert_with(|| cx.waker().clone());
        for from in 0..self.sides.len() {
            for turn in 1..=TURN {
                let Poll::Ready(Ok(mut ready)) = self.sides[from].socket.poll_read_ready(cx) else { break };
                // An error of the socket is told once, and concerns one frame.
                if let Ok(Ok(length)) = ready.try_io(|socket| socket.get_ref().read(buffer))
                    && let Some((head, data)) = Head::split(&buffer[..length])
                {
                    self.route(from, head, data);
                }
                if turn == TURN {
                    cx.waker().wake_by_ref();
                }
            }
        }
        let mut arrived = Vec::new();
        for (ends, way) in &mut self.ways {
            arrived.extend(std::iter::from_fn(|| way.transit.due()).map(|frame| (*ends, frame)));
        }
        for (ends, frame) in arrived {
            self.arrive(ends, frame.address, &frame.bytes, frame.passage);
        }
        let next = self.ways.values().filter_map(|way| way.transit.next_due()).min();
        if let Some(at) = next.filter(|at| self.armed != Some(*at)) {
            self.armed = Some(at);
            self.core.clock.wake_at(at, cx.waker());
        }
        Poll::Pending
    }

    /// Sends a frame of the node `from` to all who are meant.
    fn route(&mut self, from: usize, head: Head, data: &[u8]) {
        let (Side { machine: sender, claims, .. }, address) = (&self.sides[from], *head.destination.ip());
        // The node's kernel tells a mute proxy that it has dropped its packet.
        if claims.has(&head) || head.is_parameter_problem(data) {
            return;
        }
        let is_for_all = address.is_broadcast() || address.is_multicast();
        let network = sender.attachment(if is_for_all { *head.source.ip() } else { address });
        let is_for_all = is_for_all || network.is_some_and(|network| network.broadcast() == address);
        let is_meant = |machine: &Machine| {
            let own = network.and_then(|network| machine.attachment(network.address));
            own.is_some_and(|own| is_for_all || own.address == address)
        };
        let receivers: Vec<usize> =
            (0..self.sides.len()).filter(|to| *to != from && is_meant(&self.sides[*to].machine)).collect();
        // A container reaches the machine that it runs on, and all that this reaches.
        let is_host = network.is_some_and(|network| network.gateway == Some(address));
        let is_outside = self.sides.iter().all(|side| side.machine.attachment(address).is_none())
            && sender.attachments().iter().any(|network| !network.is_internal);
        if sender.gateway().is_some() && !is_for_all && (is_outside || is_host && head.is_request()) {
            self.core.note_way_out(from, &head.destination);
        }
        for to in receivers {
            if head.protocol != TCP || self.admits((from, to), &head, data) {
                self.send((from, to), head, data);
            }
        }
    }

    /// Whether a segment goes on.
    fn admits(&mut self, (from, to): (usize, usize), head: &Head, data: &[u8]) -> bool {
        let (core, port) = (Arc::clone(&self.core), head.destination.port());
        let [link, back] = [(from, to), (to, from)].map(|(from, to)| &*core.directed(from, to).0);
        let listening = || core.nodes[to].sockets[1].lock().listening(port);
        if !core.has_timers() {
            if head.is_request() && listening().is_some() {
                core.trouble(LinkProblem::Undeclared { from: core.id(from), to: core.id(to), port });
            }
            return false;
        }
        if head.is_request() {
            let is_declared = core.nodes[to].ports.iter().any(|declared| declared.number == port);
            if is_declared && listening().is_some_and(|how| !how.wildcard && !how.only_own) {
                core.trouble(LinkProblem::OnlyLoopback { node: core.id(to), port });
            }
            // The answer would be lost, and the receiver must not get a connection whose opener gives up meanwhile.
            let cut: Vec<_> = [link, back].into_iter().filter(|link| link.state().policy.cut).collect();
            cut.iter().for_each(|link| add(&link.counters.lost_connects, 1));
            if !cut.is_empty() {
                return false;
            }
        }
        let Some(reset) = self.flows.follow(head, data, [link, back]) else { return true };
        _ = self.write(from, reset, &[]);
        false
    }

    fn send(&mut self, (from, to): (usize, usize), head: Head, data: &[u8]) {
        let core = &self.core;
        let way = self.ways.entry((from, to)).or_insert_with(|| Way {
            transit: Transit::new(&core.directed(from, to).0, core.seed, "frames", UNDER_WAY),
            lost: VecDeque::new(),
            lost_bytes: 0,
        });
        let form = match head.protocol {
            TCP => Form::Segment,
            ICMP => Form::Control,
            _ => Form::Datagram,
        };
        let queued = way.transit.queued();
        if let Some(passage) = way.transit.take_as(form, data, head, Duration::ZERO) {
            self.arrive((from, to), head, data, passage);
        } else if form == Form::Segment && !head.is_request() && way.transit.queued() == queued {
            way.lost.push_back((head, data.into()));
            way.lost_bytes += COST + data.len();
            while way.lost_bytes > KEPT
                && let Some((_, oldest)) = way.lost.pop_front()
            {
                way.lost_bytes -= COST + oldest.len();
            }
        }
    }

    fn arrive(&mut self, ends: (usize, usize), head: Head, data: &[u8], passage: Passage) {
        let written = self.write(ends.1, head, data);
        self.ways.get_mut(&ends).into_iter().for_each(|way| way.transit.ended(passage, written.is_ok()));
        // The receiver's queue may be full, and a program with a raw socket may send what no kernel takes.
        if let Err(error) = written
            && ![libc::ENOBUFS, libc::EINVAL].contains(&error.raw_os_error().unwrap_or_default())
        {
            self.core.report_send_error(ends.0, ends.1, &error);
        }
    }

    fn write(&self, to: usize, mut head: Head, data: &[u8]) -> io::Result<usize> {
        let Side { machine, socket, .. } = &self.sides[to];
        socket.get_ref().send_vectored(&[head.addressed_to(machine.address), data].map(IoSlice::new))
    }
}
