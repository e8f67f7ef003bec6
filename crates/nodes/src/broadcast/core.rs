//! One process as a pure state machine. Its inputs are frames, lines and the time; its outputs are frames and lines.
//!
//! It uses no sockets and clocks, so it can be tested with simulated networks (`tests`).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::num::NonZeroU64;
use std::sync::Arc;

use super::agreement::Change;
use super::bug::Bug;
use super::channel::{Channel, MIN_RESEND_MS};
use super::message::{Frame, Member, Message, Rank, Status};
use super::order::{Delivery, Order};

/// The interval between two statuses, in ms.
const BEAT_MS: u64 = 100;
/// A peer counts as reachable for this long after a message, in ms.
const HEARD_MS: u64 = 500;
/// If the clock advances by more than this, in ms, the process was not running and must not suspect its peers.
const STALL_MS: u64 = 500;
/// How long a message waits for missing answers with the bug `timeout-fallback`, in ms.
const FALLBACK_MS: u64 = 300;
/// The greatest delay of a line with the bug `not-fifo`, in ms.
const OVERTAKE_MS: u64 = 40;
/// The most messages of a process that are not known to be at all members. Further lines have to wait.
const MAX_OUTSTANDING: u64 = 128;

#[derive(Clone, Debug)]
pub struct Settings {
    /// The ids of all processes, sorted.
    pub ids: Vec<Arc<str>>,
    /// The index of this process.
    pub me: Rank,
    /// Its incarnation, which increases with each restart.
    pub inc: u64,
    /// How long a member may be silent before it is removed, in ms; 0: it is never removed.
    pub evict_after_ms: u64,
    /// Its bug, if any.
    pub bug: Option<Bug>,
    /// The timeout of the bugs `timeout-fallback` and `duplicates-on-retry`, in ms, if it is not the usual one.
    pub bug_after_ms: Option<NonZeroU64>,
}

/// A line of output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Line {
    View {
        group: u64,
        number: u64,
        position: u64,
        members: String,
    },
    /// A line was accepted as a message.
    Sent {
        id: String,
        text: Arc<str>,
    },
    Deliver {
        position: u64,
        sender: Arc<str>,
        id: String,
        text: Arc<str>,
    },
    /// This process was removed: it is not a member of this view.
    Evicted {
        view: u64,
    },
    /// The view has ended because so many members died that it is unknown what they had delivered.
    Dissolved {
        view: u64,
    },
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Line::View { group, number, position, members } => {
                write!(f, "VIEW {group} {number} {position} {members}")
            }
            Line::Sent { id, text } => write!(f, "SENT {id} {text}"),
            Line::Deliver { position, sender, id, text } => {
                write!(f, "DELIVER {position} {sender} {id} {text}")
            }
            Line::Evicted { view } => write!(f, "EVICTED {view}"),
            Line::Dissolved { view } => write!(f, "DISSOLVED {view}"),
        }
    }
}

/// What is known of another process.
#[derive(Debug, Default)]
pub(super) struct Peer {
    /// Its latest incarnation; 0: unknown.
    pub inc: u64,
    pub channel: Channel,
    /// Messages to send once, with the next frame, without retransmission.
    pub(super) once: Vec<Arc<Message>>,
    /// The time of its last frame, in ms.
    pub heard_at: Option<u64>,
    /// When it last reported that it receives messages of this process and is in the same or a later view, in ms.
    pub with_us_at: u64,
    pub status: Option<Status>,
}

#[derive(Debug)]
pub(super) struct View {
    pub group: u64,
    pub number: u64,
    pub members: Vec<Member>,
    pub order: Order,
    /// The last counts sent in [`Message::Held`].
    told: Vec<u64>,
    pub change: Change,
}

/// A proposed first view.
#[derive(Debug)]
pub(super) struct Founding {
    pub(super) members: Vec<Member>,
    pub(super) agreed: BTreeSet<Rank>,
}

#[derive(Debug)]
pub struct Core {
    pub(super) ids: Vec<Arc<str>>,
    table: u32,
    pub(super) me: Rank,
    pub(super) inc: u64,
    pub(super) evict_after_ms: u64,
    pub(super) bug: Option<Bug>,
    bug_after_ms: Option<NonZeroU64>,
    /// By rank; that of this process is not used.
    pub(super) peers: Vec<Peer>,
    pub(super) view: Option<View>,
    pub(super) founding: Option<Founding>,
    pub(super) clock: u64,
    /// The number of lines accepted by this incarnation.
    pub(super) lines: u64,
    /// Unsent lines, by time and order.
    pub(super) unsaid: BTreeMap<(u64, u64), (u64, Arc<str>)>,
    /// Messages from this process to itself.
    pub(super) own: VecDeque<Arc<Message>>,
    pub(super) now: u64,
    beat_at: u64,
    random: u64,
    pub(super) told: Vec<Line>,
}

impl Core {
    /// A process that was just started, at the time `now`, ms.
    pub fn new(settings: Settings, now: u64) -> Self {
        let Settings { ids, me, inc, evict_after_ms, bug, bug_after_ms } = settings;
        let peers = ids.iter().map(|_| Peer::default()).collect();
        Core {
            table: crc32fast::hash(ids.join("\n").as_bytes()),
            ids,
            me,
            inc,
            evict_after_ms,
            bug,
            bug_after_ms,
            peers,
            view: None,
            founding: None,
            clock: 0,
            lines: 0,
            unsaid: BTreeMap::new(),
            own: VecDeque::new(),
            now,
            beat_at: now,
            random: inc | 1,
            told: Vec::new(),
        }
    }

    /// Whether a line may be accepted. This limits the number of messages that wait for peers.
    pub fn has_room(&self) -> bool {
        self.view.as_ref().is_some_and(|view| {
            let waiting = view.order.outstanding() + self.unsaid.len() as u64;
            !view.change.is_under_way() && waiting < MAX_OUTSTANDING
        })
    }

    /// Accepts a line of the user. [`Core::has_room`] must be true.
    pub fn say(&mut self, now: u64, text: &str) {
        self.advance(now);
        self.lines += 1;
        let text: Arc<str> = text.into();
        let id = self.message_id(self.me, self.inc, self.lines);
        self.told.push(Line::Sent { id, text: Arc::clone(&text) });
        let late_ms = if self.bug == Some(Bug::NotFifo) { self.draw(OVERTAKE_MS + 1) } else { 0 };
        self.unsaid.insert((now + late_ms, self.lines), (self.lines, text));
        self.work();
    }

    /// Handles a frame.
    pub fn hear(&mut self, now: u64, frame: Frame) {
        self.advance(now);
        let known = self.ids.iter().position(|id| *id == frame.from);
        let Some(rank) = known.filter(|rank| *rank != self.me) else { return };
        if *frame.to != *self.ids[self.me] || frame.table != self.table || frame.inc < self.peers[rank].inc {
            return;
        }
        if frame.inc > self.peers[rank].inc {
            self.restarted(rank, frame.inc);
        }
        // The clock was set back since an earlier incarnation, so peers consider this one to be outdated.
        if frame.to_inc > self.inc {
            if let Some(view) = self.view.as_ref().map(|view| view.number) {
                self.leave(Line::Evicted { view });
            }
            self.reincarnate(frame.to_inc + 1);
        }
        self.peers[rank].heard_at = Some(now);
        if let Some(status) = frame.status.filter(|status| status.fits(self.ids.len())) {
            self.note(rank, status);
        }
        if frame.to_inc == self.inc {
            let now = self.time_of_channels();
            let channel = &mut self.peers[rank].channel;
            channel.acknowledge(frame.ack, now);
            let again = channel.receive(frame.first, frame.messages);
            if self.bug == Some(Bug::DuplicatesOnRetry) {
                again.iter().for_each(|message| self.hear_again(rank, message));
            }
            for message in frame.once {
                self.handle(rank, &message);
            }
        }
        self.work();
    }

    /// Handles timeouts; must be called about every 10 ms.
    pub fn tick(&mut self, now: u64) {
        self.advance(now);
        self.tick_founding();
        self.tick_change();
        self.work();
    }

    fn advance(&mut self, now: u64) {
        let gap = now.saturating_sub(self.now);
        self.now = now;
        if gap > STALL_MS {
            self.peers.iter_mut().for_each(|peer| peer.with_us_at += gap);
        }
    }

    /// The time by which channels retransmit, in ms. `duplicates-on-retry` gets another timeout by its pace.
    fn time_of_channels(&self) -> u64 {
        let after_ms = self.bug_after_ms.filter(|_| self.bug == Some(Bug::DuplicatesOnRetry));
        after_ms.map_or(self.now, |after_ms| self.now * MIN_RESEND_MS / after_ms)
    }

    /// Takes the lines to print.
    pub fn take_lines(&mut self) -> Vec<Line> {
        std::mem::take(&mut self.told)
    }

    /// Takes the frames to send, with their receivers.
    pub fn take_frames(&mut self) -> Vec<(Rank, Frame)> {
        self.tell_held();
        let beat = self.now >= self.beat_at;
        if beat {
            self.beat_at = self.now + BEAT_MS;
        }
        let now = self.time_of_channels();
        let mut frames = Vec::new();
        for rank in (0..self.ids.len()).filter(|rank| *rank != self.me) {
            let mut status = beat.then(|| self.status());
            let peer = &mut self.peers[rank];
            let mut batches = peer.channel.batches(now);
            if batches.is_empty() && (beat || peer.channel.ack_due || !peer.once.is_empty()) {
                batches.push((0, Vec::new()));
            }
            peer.channel.ack_due = false;
            for (first, messages) in batches {
                let frame = Frame {
                    from: Arc::clone(&self.ids[self.me]),
                    inc: self.inc,
                    to: Arc::clone(&self.ids[rank]),
                    to_inc: peer.inc,
                    table: self.table,
                    ack: peer.channel.ack(),
                    first,
                    messages,
                    once: std::mem::take(&mut peer.once),
                    status: status.take(),
                };
                frames.push((rank, frame));
            }
        }
        frames
    }

    /// Handles all messages that are due.
    fn work(&mut self) {
        loop {
            let mut moved = self.make_progress();
            while let Some(message) = self.own.pop_front() {
                self.handle(self.me, &message);
                moved = true;
            }
            for rank in 0..self.peers.len() {
                while let Some(message) = self.peers[rank].channel.next()
                    && self.is_due(message)
                    && let Some(message) = self.peers[rank].channel.take()
                {
                    self.handle(rank, &message);
                    moved = true;
                }
            }
            if !moved {
                return;
            }
        }
    }

    /// Whether this process has reached the view of a message. If not, the message waits in its channel until the
    /// start of that view arrives through another channel.
    fn is_due(&self, message: &Message) -> bool {
        let number = self.view.as_ref().map_or(0, |view| view.number);
        match message {
            Message::Decide { next } => number == 0 || next.number <= number + 1,
            _ => message.view().is_none_or(|view| view <= number),
        }
    }

    fn handle(&mut self, rank: Rank, message: &Message) {
        if !message.fits(self.ids.len()) {
            return;
        }
        let now = self.now;
        match message {
            Message::Data { view, n, line, ts, text } => {
                let proposal =
                    self.active(*view).and_then(|view| view.order.hear(now, rank, (*n, *line, *ts), text));
                if let Some(ts) = proposal {
                    self.send(rank, Message::Propose { view: *view, n: *n, ts });
                }
            }
            Message::Propose { view, n, ts } => {
                self.active(*view).into_iter().for_each(|view| view.order.propose(rank, *n, *ts));
            }
            Message::Agreed { view, n, ts } => {
                self.active(*view).into_iter().for_each(|view| view.order.settle(rank, *n, *ts));
            }
            Message::Held { view, counts } => {
                self.active(*view).into_iter().for_each(|view| view.order.note_held(rank, counts));
            }
            Message::Decide { next } => self.decided(next),
            Message::Found { members } => self.found(rank, members),
            Message::Founded { members } => self.founded(rank, members),
            _ => self.handle_change(rank, message),
        }
    }

    /// The view with this number, if it is the current one and no view change has begun.
    fn active(&mut self, number: u64) -> Option<&mut View> {
        self.view.as_mut().filter(|view| view.number == number && !view.change.is_under_way())
    }

    /// Agrees, delivers and sends as far as possible. Returns whether there was progress.
    fn make_progress(&mut self) -> bool {
        let (now, fallback) = (self.now, self.bug == Some(Bug::TimeoutFallback));
        let Some(view) = self.view.as_mut().filter(|view| !view.change.is_under_way()) else { return false };
        let patience_ms = self.bug_after_ms.map_or(FALLBACK_MS, NonZeroU64::get);
        let impatient = if fallback { now.saturating_sub(patience_ms) } else { 0 };
        let agreed = view.order.agree(impatient);
        let deliveries = view.order.deliver(impatient);
        let number = view.number;
        let mut moved = !agreed.is_empty() || !deliveries.is_empty();
        for (n, ts) in agreed {
            let message = Message::Agreed { view: number, n, ts };
            if self.bug == Some(Bug::NoRetransmit) { self.send_once(message) } else { self.send_all(message) }
        }
        self.tell(deliveries);
        while let Some(first) = self.unsaid.first_entry()
            && first.key().0 <= now
            && let Some(view) = &mut self.view
        {
            let (line, text) = first.remove();
            let (n, ts) = view.order.say(now, line, Arc::clone(&text));
            self.send_all(Message::Data { view: number, n, line, ts, text });
            moved = true;
        }
        moved
    }

    fn hear_again(&mut self, rank: Rank, message: &Message) {
        if let Message::Data { view, n, line, text, .. } = message {
            let delivery = self.active(*view).and_then(|view| view.order.hear_again(rank, *n, *line, text));
            self.tell(delivery.into_iter().collect());
        }
    }

    pub(super) fn tell(&mut self, deliveries: Vec<Delivery>) {
        for Delivery { position, rank, line, text } in deliveries {
            let inc = self.view.as_ref().map_or(0, |view| view.inc_of(rank));
            let (sender, id) = (Arc::clone(&self.ids[rank]), self.message_id(rank, inc, line));
            self.told.push(Line::Deliver { position, sender, id, text });
        }
    }

    fn message_id(&self, rank: Rank, inc: u64, line: u64) -> String {
        format!("{}:{inc}:{line}", self.ids[rank])
    }

    /// Sends the counts of held messages, if they have changed.
    fn tell_held(&mut self) {
        let Some(view) = self.view.as_mut().filter(|view| !view.change.is_under_way()) else { return };
        if view.told != view.order.held() {
            view.told = view.order.held().to_vec();
            let message = Message::Held { view: view.number, counts: view.told.clone() };
            self.send_all(message);
        }
    }

    pub(super) fn send(&mut self, rank: Rank, message: Message) {
        let message = Arc::new(message);
        if rank == self.me {
            self.own.push_back(message);
        } else {
            self.peers[rank].channel.push(&message);
        }
    }

    /// Sends to all other members.
    pub(super) fn send_all(&mut self, message: Message) {
        let message = Arc::new(message);
        for rank in self.others() {
            self.peers[rank].channel.push(&message);
        }
    }

    fn send_once(&mut self, message: Message) {
        let message = Arc::new(message);
        for rank in self.others() {
            self.peers[rank].once.push(Arc::clone(&message));
        }
    }

    /// The other members, without those that were restarted.
    fn others(&self) -> Vec<Rank> {
        let members = self.view.iter().flat_map(|view| &view.members);
        let lives = |member: &&Member| member.rank != self.me && member.inc == self.peers[member.rank].inc;
        members.filter(lives).map(|member| member.rank).collect()
    }

    fn status(&self) -> Status {
        Status {
            view: self.view.as_ref().map_or(0, |view| view.number),
            members: self.view.as_ref().map_or_else(Vec::new, |view| view.members.clone()),
            hears: (0..self.ids.len())
                .map(|rank| if self.hears(rank) { self.peers[rank].inc } else { 0 })
                .collect(),
        }
    }

    /// Whether a frame of this peer was received recently.
    pub(super) fn hears(&self, rank: Rank) -> bool {
        self.peers[rank].heard_at.is_some_and(|at| self.now <= at + HEARD_MS)
    }

    /// A random number below `bound` (splitmix64).
    fn draw(&mut self, bound: u64) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random ^ (self.random >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % bound
    }
}

impl View {
    pub(super) fn new(group: u64, number: u64, members: Vec<Member>, order: Order) -> Self {
        let told = order.held().to_vec();
        View { group, number, members, order, told, change: Change::default() }
    }

    fn inc_of(&self, rank: Rank) -> u64 {
        self.members.iter().find(|member| member.rank == rank).map_or(0, |member| member.inc)
    }
}
