//! A small model of a last-writer-wins cluster, correct or with a bug, that writes histories like the harness.
//!
//! Discrete events with a seed: random delivery delays, partitions, crashes by durability mode, requests that arrive long
//! after the client's timeout, snapshots composed of single reads.

use std::collections::BTreeMap;

use histories::seed::Rng;

use super::World;

mod crash;
mod record;
mod tests;

const CLIENTS: usize = 5;
const TIMEOUT: u64 = 30;
const MAIN: u64 = 600;
const SETTLE: u64 = 800;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    NoTieBreak,
    LastArrivalWins,
    NoReceiveRule,
    NoTick,
    RacyTick,
    ForgetsOnCrash,
    ClockReset,
    AckBeforeApply,
    CachedReads,
    RelabelsOrigin,
    KeyCollision,
    NilDefault,
    LostReplication,
    NoCatchUp,
    /// One of this many writes is not replicated.
    Untold(u64),
    /// One of this many reads returns the previous value.
    OldAnswers(u64),
}

/// All bugs.
pub const BUGS: [Bug; 14] = [
    Bug::NoTieBreak,
    Bug::LastArrivalWins,
    Bug::NoReceiveRule,
    Bug::NoTick,
    Bug::RacyTick,
    Bug::ForgetsOnCrash,
    Bug::ClockReset,
    Bug::AckBeforeApply,
    Bug::CachedReads,
    Bug::RelabelsOrigin,
    Bug::KeyCollision,
    Bug::NilDefault,
    Bug::LostReplication,
    Bug::NoCatchUp,
];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Durability {
    Disk,
    Replicated,
    Memory,
}

/// How answers show versions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Shown {
    Full,
    NoOrigin,
    OnlyAcks,
    OnlyReads,
    Nothing,
}

#[derive(Clone, Debug)]
pub struct Config {
    pub bug: Option<Bug>,
    pub durability: Durability,
    pub shown: Shown,
    pub lower_wins: bool,
    pub crashes: bool,
    /// Without a disk: whether clocks restart at 0.
    pub clock_restarts: bool,
    /// Whether nodes retry each update until it arrives and read from their peers at the start, but never compare stores.
    pub tells_once: bool,
}

impl Config {
    /// A cluster with `bug` whose nodes crash sometimes, with defaults otherwise.
    pub fn new(bug: Option<Bug>, durability: Durability, shown: Shown) -> Self {
        Config {
            bug,
            durability,
            shown,
            lower_wins: false,
            crashes: true,
            clock_restarts: false,
            tells_once: false,
        }
    }
}

/// The result of a run.
pub struct Run {
    pub history: String,
    /// Whether two writes may have the same version, as clocks restart.
    pub version_twice: bool,
}

type Version = (i64, usize);
type Entry = (i64, Version);

#[derive(Clone, Default)]
struct Node {
    up: bool,
    life: u32,
    clock: i64,
    disk_clock: i64,
    store: BTreeMap<usize, Entry>,
    disk: BTreeMap<usize, Entry>,
    cache: BTreeMap<usize, Entry>,
    before: BTreeMap<usize, Option<Entry>>,
    last_put: Option<u64>,
}

#[derive(Clone)]
struct Call {
    client: usize,
    process: usize,
    node: usize,
    key: usize,
    write: Option<i64>,
    closed: bool,
    arrived: Option<u32>,
    answer: Option<Option<Entry>>,
}

struct Snap {
    node: usize,
    process: usize,
    left: usize,
    life: u32,
    dead: bool,
    settling: bool,
    held: BTreeMap<usize, Entry>,
}

#[derive(Clone)]
enum Event {
    Invoke(usize),
    Arrive(usize),
    Reply(usize),
    Timeout(usize),
    Apply(usize, u32, usize, Entry),
    Deliver { from: usize, to: usize, key: usize, entry: Entry },
    Sync(usize, u32, usize, Entry),
    Gossip,
    Refresh(usize),
    Crash(usize),
    Exited(usize, u32),
    Start(usize),
    Poll(usize),
    Peek(usize, usize),
    Phase(&'static str),
    Judge,
}

pub struct Sim {
    config: Config,
    world: World<Event>,
    nodes: Vec<Node>,
    calls: Vec<Call>,
    snaps: Vec<Snap>,
    last: Vec<Option<BTreeMap<usize, Entry>>>,
    process: Vec<usize>,
    home: Vec<usize>,
    next_value: i64,
    keys: usize,
    rotate: bool,
    partition: Option<(usize, u64, u64)>,
    settling: bool,
    versions: BTreeMap<Version, i64>,
    version_twice: bool,
}

pub fn run(seed: u64, config: &Config) -> Run {
    let mut rng = Rng::new(seed, "sim");
    // Rotated keys keep their last write.
    let rotate = rng.below(2) == 0;
    let keys = if rotate { MAIN as usize / 60 + 3 } else { rng.between(2, 4) as usize };
    let from = rng.below(MAIN / 2);
    let partition = (rng.below(2) == 0 && !config.tells_once)
        .then(|| (rng.below(3) as usize, from, from + rng.between(50, 250)));
    let mut sim = Sim {
        config: config.clone(),
        world: World::new(rng, 1_000_000),
        nodes: vec![Node { up: true, ..Node::default() }; 3],
        calls: Vec::new(),
        snaps: Vec::new(),
        last: vec![None; 3],
        process: (0..CLIENTS).collect(),
        home: (0..CLIENTS).map(|client| client % 3).collect(),
        next_value: 1,
        keys,
        rotate,
        partition,
        settling: false,
        versions: BTreeMap::new(),
        version_twice: false,
    };
    sim.begin();
    while let Some(event) = sim.world.next() {
        sim.step(event);
    }
    Run { history: sim.world.history, version_twice: sim.version_twice }
}

impl Sim {
    fn begin(&mut self) {
        let durability = format!("{:?}", self.config.durability).to_lowercase();
        let tie = if self.config.lower_wins { "lower" } else { "higher" };
        let contract = format!(
            r#"{{"contract":{{"nodes":["A","B","C"],"durability":"{durability}","tie":"{tie}","settle_within_ms":{SETTLE}}},"seed":1}}"#
        );
        self.world.nemesis("run", None, &contract);
        self.world.nemesis("phase", None, "\"setup\"");
        for node in 0..3 {
            self.world.started(node, 0);
            self.world.at(1, Event::Refresh(node));
        }
        self.world.at(1, Event::Phase("main"));
        for client in 0..CLIENTS {
            let after = self.world.rng.between(2, 3);
            self.world.at(after, Event::Invoke(client));
        }
        self.world.at(5, Event::Gossip);
        if self.config.crashes {
            for _ in 0..self.world.rng.between(1, 3) {
                let (mut node, mut at) =
                    (self.world.rng.below(3) as usize, self.world.rng.between(20, MAIN - 100));
                // A crash can lose what a node did while it was partitioned.
                if let Some((alone, began, ended)) = self.partition
                    && self.world.rng.below(2) == 0
                {
                    (node, at) = (alone, self.world.rng.between(began, ended));
                }
                self.world.at(at, Event::Crash(node));
            }
        }
        for _ in 0..self.world.rng.below(4) {
            let (node, at) = (self.world.rng.below(3) as usize, self.world.rng.between(20, MAIN));
            self.world.at(at, Event::Poll(node));
        }
        self.world.at(MAIN, Event::Phase("heal"));
        self.world.at(MAIN + 1, Event::Phase("settle"));
    }

    fn step(&mut self, event: Event) {
        match event {
            Event::Invoke(client) => self.invoke(client),
            Event::Arrive(call) => self.arrive(call),
            Event::Reply(call) => self.reply(call),
            Event::Timeout(call) => self.give_up(call, "timeout"),
            Event::Apply(node, life, key, entry) => {
                if self.nodes[node].life == life && self.nodes[node].up {
                    self.merge(node, key, entry);
                    self.keep(node, key, entry);
                }
            }
            Event::Deliver { to, .. } if self.config.tells_once && !self.nodes[to].up => {
                self.world.at(10, event);
            }
            Event::Deliver { to, key, entry, .. } => self.deliver(to, key, entry),
            Event::Sync(node, life, key, entry) => {
                if self.nodes[node].life == life && self.nodes[node].up {
                    self.keep(node, key, entry);
                }
            }
            Event::Gossip => self.gossip(),
            Event::Refresh(node) => {
                self.nodes[node].cache = self.nodes[node].store.clone();
                self.world.at(150, Event::Refresh(node));
            }
            Event::Crash(node) => self.crash(node),
            Event::Exited(node, life) => self.world.killed(node, life),
            Event::Start(node) => self.start(node),
            Event::Poll(node) => self.poll(node),
            Event::Peek(snap, key) => self.peek(snap, key),
            Event::Phase(phase) => self.phase(phase),
            Event::Judge => self.judge(),
        }
    }

    fn phase(&mut self, phase: &'static str) {
        self.world.nemesis("phase", None, &format!("{phase:?}"));
        if phase == "settle" {
            self.settling = true;
            self.partition = None;
            (0..3).for_each(|node| self.world.at(1, Event::Poll(node)));
            self.world.at(SETTLE, Event::Judge);
        }
    }

    // Clients.

    fn invoke(&mut self, client: usize) {
        if self.world.now > MAIN {
            return;
        }
        if self.world.now > 10 && self.world.rng.below(6) == 0 {
            self.home[client] = self.world.rng.below(3) as usize;
        }
        let first = self.process[client] == client && self.world.now < 4;
        let node = self.home[client];
        let key = match self.rotate {
            // Clocks are equal only at the beginning, so that ties occur there.
            true if first => 0,
            true => 1 + (self.world.now / 60) as usize + self.world.rng.below(2) as usize,
            false => self.world.rng.below(self.keys as u64) as usize,
        };
        let write = (first || self.world.rng.below(2) == 0).then(|| {
            self.next_value += 1;
            self.next_value
        });
        let process = self.process[client];
        let id = self.calls.len();
        self.calls.push(Call {
            client,
            process,
            node,
            key,
            write,
            closed: false,
            arrived: None,
            answer: None,
        });
        self.event(id, "invoke", None);
        // Sometimes a request is in flight for very long, as with a paused node or a full backlog.
        let way = if self.world.rng.below(25) == 0 {
            self.world.rng.between(20, 900)
        } else {
            self.world.rng.between(0, 4)
        };
        self.world.at(way, Event::Arrive(id));
        self.world.at(TIMEOUT, Event::Timeout(id));
    }

    fn arrive(&mut self, id: usize) {
        let Call { node, key, write, closed, .. } = self.calls[id].clone();
        if !self.nodes[node].up {
            if !closed {
                self.close(id, "fail", "refused", true);
            }
            return;
        }
        self.calls[id].arrived = Some(self.nodes[node].life);
        let place = if self.config.bug == Some(Bug::KeyCollision) { key & !1 } else { key };
        let answer = match write {
            Some(value) => Some(self.put(node, place, value)),
            None if self.config.bug == Some(Bug::CachedReads) => self.nodes[node].cache.get(&place).copied(),
            None if self.rarely(|bug| matches!(bug, Bug::OldAnswers(_))) => {
                self.nodes[node].before.get(&place).copied().flatten()
            }
            None => self.nodes[node].store.get(&place).copied(),
        };
        let default = (0, (0, node));
        let nil = self.config.bug == Some(Bug::NilDefault);
        self.calls[id].answer = Some(if nil { Some(answer.unwrap_or(default)) } else { answer });
        let way = self.world.rng.between(0, 5);
        self.world.at(way, Event::Reply(id));
    }

    fn put(&mut self, node: usize, key: usize, value: i64) -> Entry {
        let now = self.world.now;
        let bug = self.config.bug;
        let place = &mut self.nodes[node];
        let racy = bug == Some(Bug::RacyTick) && place.last_put.is_some_and(|last| now - last < 4);
        if bug == Some(Bug::NoTick) {
            place.clock = place.clock.max(1);
        } else if !racy {
            place.clock += 1;
        }
        place.last_put = Some(now);
        let version = (place.clock, node);
        let entry = (value, version);
        self.version_twice |= self.versions.insert(version, value).is_some();
        if bug == Some(Bug::AckBeforeApply) {
            let (life, after) = (self.nodes[node].life, self.world.rng.between(20, 120));
            self.world.at(after, Event::Apply(node, life, key, entry));
        } else {
            self.merge(node, key, entry);
            self.keep(node, key, entry);
        }
        if !self.rarely(|bug| matches!(bug, Bug::Untold(_))) {
            for peer in (0..3).filter(|peer| *peer != node) {
                self.send(node, peer, key, entry);
            }
        }
        entry
    }

    /// Whether a bug that affects one of `n` operations affects this one.
    fn rarely(&mut self, is: impl Fn(Bug) -> bool) -> bool {
        match self.config.bug {
            Some(bug @ (Bug::Untold(one_in) | Bug::OldAnswers(one_in))) if is(bug) => {
                self.world.rng.below(one_in) == 0
            }
            _ => false,
        }
    }

    fn reply(&mut self, id: usize) {
        let call = self.calls[id].clone();
        if call.closed || call.arrived != Some(self.nodes[call.node].life) || !self.nodes[call.node].up {
            return;
        }
        self.calls[id].closed = true;
        self.event(id, "ok", None);
        let think = self.world.rng.between(1, 12);
        self.world.at(think, Event::Invoke(call.client));
    }

    fn give_up(&mut self, id: usize, why: &str) {
        if self.calls[id].closed {
            return;
        }
        let write = self.calls[id].write.is_some();
        self.close(id, if write { "info" } else { "fail" }, why, !write);
    }

    fn close(&mut self, id: usize, kind: &str, why: &str, same_process: bool) {
        self.calls[id].closed = true;
        self.event(id, kind, Some(why));
        let client = self.calls[id].client;
        if !same_process {
            self.process[client] += CLIENTS + 3;
        }
        let think = self.world.rng.between(3, 20);
        self.world.at(think, Event::Invoke(client));
    }

    // Nodes.

    fn merge(&mut self, node: usize, key: usize, entry: Entry) {
        let wins = |new: Version, old: Version| {
            let tie = if self.config.lower_wins { new.1 < old.1 } else { new.1 > old.1 };
            match self.config.bug {
                Some(Bug::LastArrivalWins) => true,
                Some(Bug::NoTieBreak) => new.0 > old.0,
                _ => new.0 > old.0 || (new.0 == old.0 && tie),
            }
        };
        let newer = self.nodes[node].store.get(&key).is_none_or(|(_, old)| wins(entry.1, *old));
        if newer {
            let before = self.nodes[node].store.insert(key, entry);
            self.nodes[node].before.insert(key, before);
        }
    }

    /// Writes to disk.
    fn keep(&mut self, node: usize, key: usize, entry: Entry) {
        let newest = self.nodes[node].store.get(&key).copied().unwrap_or(entry);
        let place = &mut self.nodes[node];
        place.disk.insert(key, newest);
        place.disk_clock = place.disk_clock.max(entry.1.0).max(newest.1.0);
    }

    fn deliver(&mut self, node: usize, key: usize, entry: Entry) {
        if !self.nodes[node].up {
            return;
        }
        let mut entry = entry;
        if self.config.bug != Some(Bug::NoReceiveRule) && self.config.bug != Some(Bug::NoTick) {
            let clock = self.nodes[node].clock.max(entry.1.0) + 1;
            self.nodes[node].clock = clock;
        }
        if self.config.bug == Some(Bug::RelabelsOrigin) && self.world.rng.below(4) == 0 {
            entry.1.1 = node;
        }
        self.merge(node, key, entry);
        // Received updates are synced some time later.
        let (life, after) = (self.nodes[node].life, self.world.rng.between(0, 40));
        self.world.at(after, Event::Sync(node, life, key, entry));
    }

    fn send(&mut self, from: usize, to: usize, key: usize, entry: Entry) {
        let lossy = matches!(self.config.bug, Some(Bug::LostReplication));
        if lossy && self.world.rng.below(6) == 0 {
            return;
        }
        let mut way = match self.world.rng.below(10) {
            0 => self.world.rng.between(20, 200),
            _ => self.world.rng.between(1, 15),
        };
        if let Some((alone, began, ended)) = self.partition
            && (alone == from || alone == to)
            && (began..ended).contains(&self.world.now)
        {
            way += ended - self.world.now;
        }
        self.world.at(way, Event::Deliver { from, to, key, entry });
    }

    fn gossip(&mut self) {
        let bug = self.config.bug;
        let every = if self.settling { 10 } else { 60 };
        self.world.at(every, Event::Gossip);
        let never = matches!(bug, Some(Bug::LostReplication | Bug::NoCatchUp | Bug::LastArrivalWins));
        if never || self.config.tells_once {
            return;
        }
        for from in 0..3 {
            for to in (0..3).filter(|to| *to != from) {
                if !self.nodes[from].up || !self.nodes[to].up {
                    continue;
                }
                let entries: Vec<_> =
                    self.nodes[from].store.iter().map(|(key, entry)| (*key, *entry)).collect();
                for (key, entry) in entries {
                    if self.nodes[to].store.get(&key) != Some(&entry) {
                        self.send(from, to, key, entry);
                    }
                }
            }
        }
    }
}
