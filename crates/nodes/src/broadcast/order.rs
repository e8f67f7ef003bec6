//! The ISIS algorithm within one view: proposals, agreed timestamps and deliveries.
//!
//! Independent of networks and clocks. For the proof see `super`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::bug::Bug;
use super::message::{Entry, Next, Rank, Report};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// Its position in the total order, from 1.
    pub position: u64,
    /// Its sender.
    pub rank: Rank,
    /// The line number at its sender.
    pub line: u64,
    pub text: Arc<str>,
}

/// The order of entries: by timestamp, sender and number. Messages of one sender have different timestamps.
type Key = (u64, u64, Rank, u64);

#[derive(Debug)]
struct Known {
    entry: Entry,
    /// The number of messages received before it.
    arrival: u64,
    /// The time of its arrival, in ms.
    at: u64,
}

/// The state of one process in a view.
#[derive(Debug)]
pub struct Order {
    me: Rank,
    bug: Option<Bug>,
    /// Whether each rank is a member.
    is_member: Vec<bool>,
    /// The Lamport clock.
    clock: u64,
    /// All messages that a member may still need, by sender and number.
    known: BTreeMap<(Rank, u64), Known>,
    /// The undelivered ones.
    held_back: BTreeSet<Key>,
    arrivals: u64,
    /// The number of duplicates, for the bug `duplicates-on-retry`.
    again: BTreeMap<(Rank, u64), u64>,
    /// By rank: the number of received messages.
    accepted: Vec<u64>,
    /// By rank: the number of delivered messages.
    delivered: Vec<u64>,
    /// By member and sender: the number of agreed messages that the member has.
    held: Vec<Vec<u64>>,
    /// The proposed timestamps, by rank, for each message of this process without an agreement.
    proposals: BTreeMap<u64, Vec<Option<u64>>>,
    position: u64,
}

impl Order {
    /// The initial state in the view `next`.
    pub fn new(me: Rank, bug: Option<Bug>, next: &Next, clock: u64) -> Self {
        let ranks = next.cut.len();
        let mut is_member = vec![false; ranks];
        next.members.iter().for_each(|member| is_member[member.rank] = true);
        Order {
            me,
            bug,
            is_member,
            clock: clock.max(next.clock),
            known: BTreeMap::new(),
            held_back: BTreeSet::new(),
            arrivals: 0,
            again: BTreeMap::new(),
            accepted: next.cut.clone(),
            delivered: next.cut.clone(),
            held: vec![next.cut.clone(); ranks],
            proposals: BTreeMap::new(),
            position: next.position,
        }
    }

    /// This process's clock.
    pub fn clock(&self) -> u64 {
        self.clock
    }

    /// By rank: the number of agreed messages at this process.
    pub fn held(&self) -> &[u64] {
        &self.held[self.me]
    }

    /// The number of this process's messages that are not known to be at all members.
    pub fn outstanding(&self) -> u64 {
        self.accepted[self.me] - self.held_by_all(self.me)
    }

    /// Adds a message of this process. Returns its number and proposed timestamp.
    pub fn say(&mut self, now: u64, line: u64, text: Arc<str>) -> (u64, u64) {
        let n = self.accepted[self.me] + 1;
        let ts = self.accept(now, self.me, n, line, text);
        let mut proposals = vec![None; self.is_member.len()];
        proposals[self.me] = Some(ts);
        self.proposals.insert(n, proposals);
        (n, ts)
    }

    /// Adds a message of another process, with the sender's proposed timestamp. Returns that of this process.
    pub fn hear(&mut self, now: u64, rank: Rank, message: (u64, u64, u64), text: &Arc<str>) -> Option<u64> {
        let (n, line, ts) = message;
        // Channels preserve the order, so other messages are invalid.
        if n != self.accepted[rank] + 1 {
            return None;
        }
        self.clock = self.clock.max(ts);
        Some(self.accept(now, rank, n, line, Arc::clone(text)))
    }

    fn accept(&mut self, at: u64, rank: Rank, n: u64, line: u64, text: Arc<str>) -> u64 {
        self.accepted[rank] = n;
        self.clock += 1;
        self.arrivals += 1;
        let entry = Entry { rank, n, line, ts: self.clock, agreed: false, text };
        let known = Known { entry, arrival: self.arrivals, at };
        self.held_back.insert(self.key(&known));
        self.known.insert((rank, n), known);
        self.clock
    }

    /// Adds the proposal of a member for this process's message `n`.
    pub fn propose(&mut self, rank: Rank, n: u64, ts: u64) {
        self.clock = self.clock.max(ts);
        if let Some(proposals) = self.proposals.get_mut(&n) {
            proposals[rank] = Some(ts);
        }
    }

    /// This process's messages for which all members have proposed, with their agreed timestamps. Messages from
    /// before `impatient` do not wait for missing proposals.
    pub fn agree(&mut self, impatient: u64) -> Vec<(u64, u64)> {
        let mut agreed = Vec::new();
        while let Some(first) = self.proposals.first_entry() {
            let mut proposals = first.get().iter().zip(&self.is_member);
            let is_missing = proposals.any(|(ts, is_member)| *is_member && ts.is_none());
            let came_at = self.known.get(&(self.me, *first.key())).map(|known| known.at);
            if is_missing && came_at.is_none_or(|at| at >= impatient) {
                break;
            }
            let (n, proposals) = first.remove_entry();
            let proposals = proposals.into_iter().flatten();
            let ts = if self.bug == Some(Bug::MinProposal) { proposals.min() } else { proposals.max() };
            // Never empty: it has this process's own proposal.
            let ts = ts.unwrap_or(0);
            agreed.push((n, ts));
            self.settle(self.me, n, ts);
        }
        agreed
    }

    /// Sets the agreed timestamp of a message.
    pub fn settle(&mut self, rank: Rank, n: u64, ts: u64) {
        self.clock = self.clock.max(ts);
        let Some(mut known) = self.known.remove(&(rank, n)) else { return };
        if self.held_back.remove(&self.key(&known)) {
            known.entry.ts = ts;
            self.held_back.insert(self.key(&known));
        }
        known.entry.ts = ts;
        known.entry.agreed = true;
        self.known.insert((rank, n), known);
        let held = &mut self.held[self.me][rank];
        while self.known.get(&(rank, *held + 1)).is_some_and(|known| known.entry.agreed) {
            *held += 1;
        }
    }

    /// Updates the numbers of messages that a member has.
    pub fn note_held(&mut self, rank: Rank, counts: &[u64]) {
        for (held, told) in self.held[rank].iter_mut().zip(counts) {
            *held = (*held).max(*told);
        }
    }

    /// Handles a duplicate of a message.
    pub fn hear_again(&mut self, rank: Rank, n: u64, line: u64, text: &Arc<str>) -> Option<Delivery> {
        if n > self.delivered[rank] {
            *self.again.entry((rank, n)).or_insert(0) += 1;
            return None;
        }
        self.position += 1;
        Some(Delivery { position: self.position, rank, line, text: Arc::clone(text) })
    }

    /// Delivers messages with an agreed timestamp that a majority has, in order: a view change cannot alter these.
    /// Messages from before `impatient` are delivered without a majority, and do not block others.
    pub fn deliver(&mut self, impatient: u64) -> Vec<Delivery> {
        let mut deliveries = Vec::new();
        while let Some(key) = self.deliverable(impatient) {
            self.held_back.remove(&key);
            let (_, _, rank, n) = key;
            self.delivered[rank] = n;
            let Some(known) = self.known.get(&(rank, n)) else { continue };
            let copies = 1 + self.again.remove(&(rank, n)).unwrap_or(0);
            for _ in 0..copies {
                self.position += 1;
                let Entry { line, text, .. } = &known.entry;
                deliveries.push(Delivery {
                    position: self.position,
                    rank,
                    line: *line,
                    text: Arc::clone(text),
                });
            }
        }
        if self.bug != Some(Bug::NeverForgets) {
            self.forget();
        }
        deliveries
    }

    fn deliverable(&self, impatient: u64) -> Option<Key> {
        let ready = |key: &&Key| {
            let (_, _, rank, n) = **key;
            let known = self.known.get(&(rank, n)).filter(|known| known.entry.agreed);
            known.is_some_and(|known| known.at < impatient || self.is_held_by_majority(rank, n))
        };
        let is_overdue = |key: &Key| {
            let known = self.known.get(&(key.2, key.3));
            known.is_some_and(|known| !known.entry.agreed && known.at < impatient)
        };
        match self.bug {
            Some(Bug::DeliverOnArrival) => self.held_back.first().copied(),
            Some(Bug::NotCausal) => {
                let is_next = |key: &&Key| key.3 == self.delivered[key.2] + 1;
                self.held_back.iter().filter(is_next).find(ready).copied()
            }
            _ => self.held_back.iter().find(|key| !is_overdue(key)).filter(ready).copied(),
        }
    }

    fn is_held_by_majority(&self, rank: Rank, n: u64) -> bool {
        let members = || self.held.iter().zip(&self.is_member).filter(|(_, is_member)| **is_member);
        let holders = members().filter(|(held, _)| held[rank] >= n).count();
        holders * 2 > members().count()
    }

    fn held_by_all(&self, rank: Rank) -> u64 {
        let members = self.held.iter().zip(&self.is_member).filter(|(_, is_member)| **is_member);
        // Never empty: this process is a member.
        members.map(|(held, _)| held[rank]).min().unwrap_or(0)
    }

    /// Removes messages that are delivered here and agreed at all members.
    fn forget(&mut self) {
        for rank in 0..self.is_member.len() {
            let last = self.held_by_all(rank).min(self.delivered[rank]);
            while let Some((&(of, n), _)) = self.known.range((rank, 0)..).next()
                && of == rank
                && n <= last
            {
                self.known.remove(&(of, n));
            }
        }
    }

    fn key(&self, known: &Known) -> Key {
        let Known { entry, arrival, .. } = known;
        let ts = if self.bug == Some(Bug::DeliverOnArrival) { *arrival } else { entry.ts };
        let tie = if self.bug == Some(Bug::NoSenderTieBreak) { *arrival } else { entry.rank as u64 };
        (ts, tie, entry.rank, entry.n)
    }

    /// The report for the agreement on the next view.
    pub fn report(&self) -> Report {
        Report {
            entries: self.known.values().map(|known| known.entry.clone()).collect(),
            delivered: self.delivered.clone(),
            position: self.position,
            clock: self.clock,
        }
    }

    /// Ends the view. Returns the remaining deliveries, and this process's lines that are not in `next`, which can be
    /// sent again in the next view.
    pub fn finish(mut self, next: &Next) -> (Vec<Delivery>, Vec<(u64, Arc<str>)>) {
        // Agreed messages that are not in `flush` were removed by all reporting members, so they are delivered there
        // and agreed everywhere. They keep their position.
        let mut last: BTreeMap<(u64, Rank), &Entry> = BTreeMap::new();
        let agreed = self.known.values().map(|known| &known.entry).filter(|entry| entry.agreed);
        let in_flush: BTreeSet<(Rank, u64)> = next.flush.iter().map(|entry| (entry.rank, entry.n)).collect();
        let others = agreed.filter(|entry| !in_flush.contains(&(entry.rank, entry.n)));
        for entry in next.flush.iter().chain(others) {
            last.insert((entry.ts, entry.rank), entry);
        }
        let mut deliveries = Vec::new();
        for entry in last.into_values() {
            let Some(delivered) = self.delivered.get_mut(entry.rank) else { continue };
            if entry.n > *delivered {
                *delivered = entry.n;
                self.position += 1;
                let (position, text) = (self.position, Arc::clone(&entry.text));
                deliveries.push(Delivery { position, rank: entry.rank, line: entry.line, text });
            }
        }
        let mine = self.known.range((self.me, self.delivered[self.me] + 1)..);
        let unsaid = mine
            .take_while(|((rank, _), _)| *rank == self.me)
            .map(|(_, known)| (known.entry.line, Arc::clone(&known.entry.text)))
            .collect();
        (deliveries, unsaid)
    }
}
