//! The writes of each watched key, the streams of its watchers, and what is known of the order of two writes.

use std::collections::BTreeMap;

use crate::Run;
use histories::history::hash::{FastMap, FastSet};
use histories::history::{Delivery, Op, Outcome, Value};
use loads::Effect;
use loads::watch::{Promise, Watch};

/// An index into [`Key::writes`].
pub type WriteId = usize;

/// Moments are compared by the indexes of their events, which never tie.
pub struct Write<'h> {
    pub value: Value,
    pub op: &'h Op,
    /// The first event that shows that it took effect.
    pub done: Option<Done>,
    /// Its first delivery with a position.
    pub placed: Option<&'h Delivery>,
    /// The streams that have it, with its place in their [`Stream::got`].
    pub seen: Vec<(usize, usize)>,
    /// Whether several operations wrote this value.
    pub is_repeated: bool,
}

#[derive(Clone, Copy)]
pub struct Done {
    pub index: u64,
    pub ns: u64,
    /// The operation or the delivery.
    pub proof: u64,
}

impl Write<'_> {
    pub fn position(&self) -> Option<u64> {
        self.placed?.entry.offset
    }

    pub fn done_index(&self) -> u64 {
        self.done.map_or(u64::MAX, |done| done.index)
    }
}

#[derive(Clone, Copy)]
pub struct Got<'h> {
    pub write: WriteId,
    pub delivery: &'h Delivery,
}

/// What one resumption may rightly have skipped: events that were compacted, or the rest of those at the position after which it
/// resumed.
pub struct Hole {
    pub is_compacted: bool,
    /// The positions, inclusive.
    from: u64,
    pub to: u64,
    /// The `subscribe` that resumed. Nothing can be gone before it is written.
    pub index: u64,
    /// For writes of unknown position: one that was done before this index is older, and one sent after `until` is newer.
    since: u64,
    until: u64,
}

impl Hole {
    pub fn covers(&self, write: &Write, promise: Promise) -> bool {
        match write.position() {
            // A position may then be that of the moment at which the value was fetched.
            _ if promise == Promise::Latest => write.op.index < self.until,
            Some(position) => (self.from..=self.to).contains(&position) && write.op.index < self.index,
            None => write.done_index() > self.since && write.op.index < self.until,
        }
    }
}

/// A subscription, and those that resume it.
#[derive(Default)]
pub struct Stream<'h> {
    pub watcher: u64,
    /// Of its last subscription.
    pub node: &'h str,
    /// Each `subscribe`, with its input.
    pub subscribes: Vec<(&'h Op, Watch)>,
    /// The first one that was confirmed.
    pub confirmed: Option<&'h Op>,
    /// The last one, if it was confirmed and has not ended.
    pub open: Option<&'h Op>,
    /// Whether it is the last stream of its watcher.
    pub is_last: bool,
    /// How many subscriptions were confirmed that resume.
    pub resumptions: u64,
    pub deliveries: Vec<&'h Delivery>,
    /// The first delivery of each write.
    pub has: FastMap<WriteId, &'h Delivery>,
    /// These in order, without the replays of older events.
    pub got: Vec<Got<'h>>,
    pub holes: Vec<Hole>,
}

impl<'h> Stream<'h> {
    /// The first confirmed `subscribe` with a position after which its events begin.
    pub fn begins_after(&self) -> Option<(&'h Op, u64)> {
        let mut confirmed = self.subscribes.iter().filter(|(op, _)| op.is_ok());
        confirmed.find_map(|(op, watch)| Some((*op, watch.after.or_else(|| op.output().to_json().as_u64())?)))
    }

    /// How many different events its open subscription has brought, also those that it had got before.
    pub fn replayed(&self) -> usize {
        let is_of_open = |delivery: &&&Delivery| delivery.subscriber == self.open.map(|op| op.process);
        let values =
            self.deliveries.iter().rev().take_while(is_of_open).map(|delivery| &delivery.entry.value);
        values.collect::<FastSet<_>>().len()
    }

    /// Whether `write` was sent after it was confirmed.
    pub fn precedes(&self, write: &Write) -> bool {
        self.confirmed.and_then(|op| op.end_index()).is_some_and(|confirmed| confirmed < write.op.index)
    }
}

#[derive(Default)]
pub struct Key<'h> {
    pub name: &'h str,
    pub promise: Promise,
    pub writes: Vec<Write<'h>>,
    by_value: FastMap<Value, WriteId>,
    /// Whether it had changes whose events do not tell which they were.
    pub has_untold: bool,
    pub streams: Vec<Stream<'h>>,
}

/// Why one write is before another.
#[derive(Clone, Copy)]
pub enum Before {
    Position,
    /// It was done before the other was sent.
    Time,
    /// So it came in the stream with this index.
    Stream(usize),
}

impl<'h> Key<'h> {
    /// The write of which `delivery` is the event, if one had been sent.
    pub fn write_of(&self, delivery: &Delivery) -> Option<WriteId> {
        let id = *self.by_value.get(&delivery.entry.value)?;
        (self.writes[id].op.index < delivery.index).then_some(id)
    }

    /// The same, if it is known which write that is, and it may have taken effect.
    pub fn judged(&self, delivery: &Delivery) -> Option<WriteId> {
        let is_judged = |write: &Write| !write.is_repeated && write.op.outcome != Outcome::Fail;
        self.write_of(delivery).filter(|id| is_judged(&self.writes[*id]))
    }

    pub fn before(&self, first: WriteId, second: WriteId) -> Option<Before> {
        let (first, second) = (&self.writes[first], &self.writes[second]);
        if first.position().zip(second.position()).is_some_and(|(first, second)| first < second) {
            return Some(Before::Position);
        }
        if first.done_index() < second.op.index {
            return Some(Before::Time);
        }
        let is_followed = |(stream, place): &&(usize, usize)| {
            let found = second.seen.binary_search_by_key(stream, |(stream, _)| *stream);
            found.is_ok_and(|at| second.seen[at].1 > *place)
        };
        first.seen.iter().find(is_followed).map(|(stream, _)| Before::Stream(*stream))
    }

    /// A position that `stream` was told to be compacted, although a write that was sent afterwards did not get beyond it.
    pub fn false_compaction(&self, stream: &Stream) -> Option<u64> {
        let is_refuted = |hole: &&Hole| {
            let mut later = self.writes.iter().filter(|write| write.op.index > hole.index);
            hole.is_compacted
                && later.any(|write| write.position().is_some_and(|position| position < hole.to))
        };
        stream.holes.iter().find(is_refuted).map(|hole| hole.to)
    }

    fn subscribe(&mut self, op: &'h Op, watch: Watch, latest: &mut FastMap<u64, usize>) -> usize {
        let earlier = latest.get(&watch.watcher).copied();
        // Attempts that came to nothing do not each get a stream.
        let goes_on = |at: &usize| watch.after.is_some() || self.streams[*at].confirmed.is_none();
        let at = earlier.filter(goes_on).unwrap_or_else(|| {
            earlier.into_iter().for_each(|at| self.streams[at].is_last = false);
            self.streams.push(Stream { watcher: watch.watcher, is_last: true, ..Stream::default() });
            self.streams.len() - 1
        });
        latest.insert(watch.watcher, at);
        let stream = &mut self.streams[at];
        if watch.after.is_none() {
            stream.subscribes.clear();
        }
        stream.subscribes.push((op, watch));
        stream.node = op.node.as_deref().unwrap_or_default();
        stream.confirmed = stream.confirmed.or(op.is_ok().then_some(op));
        stream.resumptions += u64::from(op.is_ok() && watch.after.is_some());
        at
    }

    fn write(&mut self, op: &'h Op, value: Value) {
        let id = *self.by_value.entry(value.clone()).or_insert(self.writes.len());
        if let Some(earlier) = self.writes.get_mut(id) {
            (earlier.is_repeated, earlier.done, self.has_untold) = (true, None, true);
            return;
        }
        let acked = op.end_index().filter(|_| op.is_ok());
        let done = acked.map(|index| Done { index, ns: op.end_ns(), proof: op.index });
        self.writes.push(Write { value, op, done, placed: None, seen: Vec::new(), is_repeated: false });
    }

    fn deliver(&mut self, stream: usize, delivery: &'h Delivery) {
        self.streams[stream].deliveries.push(delivery);
        let Some(id) = self.judged(delivery) else { return };
        let write = &mut self.writes[id];
        if delivery.index < write.done_index() {
            write.done = Some(Done { index: delivery.index, ns: delivery.time_ns, proof: delivery.index });
        }
        write.placed = write.placed.or(delivery.entry.offset.map(|_| delivery));
        self.streams[stream].has.entry(id).or_insert(delivery);
    }

    fn holes(&self, stream: &Stream) -> Vec<Hole> {
        let mut holes: Vec<Hole> = Vec::new();
        let mut deliveries = stream.deliveries.iter().peekable();
        // The highest position so far, the newest invocation, and the last delivery. A system may give one position to all writes
        // of a period, which is over when an event of it is delivered.
        let (mut held, mut since, mut last) = (None, 0, 0);
        for (op, watch) in &stream.subscribes {
            while let Some(delivery) = deliveries.next_if(|delivery| delivery.index < op.index) {
                held = held.max(delivery.entry.offset);
                let write = self.judged(delivery).map(|id| &self.writes[id]);
                since = since.max(write.map_or(0, |write| write.op.index));
                last = delivery.index;
            }
            let Some(to) = watch.after else { continue };
            let is_new = holes.last().is_none_or(|hole| hole.to != to);
            if watch.is_compacted {
                let beyond = self.writes.iter().filter(|write| write.position() > Some(to));
                let until = beyond.map(Write::done_index).fold(op.index, u64::min);
                holes.push(Hole {
                    is_compacted: true,
                    from: held.unwrap_or(0),
                    to,
                    index: op.index,
                    since,
                    until,
                });
            } else if held == Some(to) && is_new {
                holes.push(Hole { is_compacted: false, from: to, to, index: op.index, since, until: last });
            }
        }
        holes
    }

    /// The first deliveries of a stream. One that may repeat events may also go back to before its beginning, or into a hole.
    fn in_order(&self, stream: &Stream<'h>) -> Vec<Got<'h>> {
        let mut got: Vec<Got> = Vec::new();
        for delivery in &stream.deliveries {
            let Some(id) = self.judged(delivery).filter(|id| stream.has[id].index == delivery.index) else {
                continue;
            };
            let write = &self.writes[id];
            let is_past = |earlier: &Got| earlier.delivery.entry.offset < delivery.entry.offset;
            let is_owed = || {
                (stream.precedes(write) || got.first().is_some_and(is_past))
                    && !stream.holes.iter().any(|hole| hole.covers(write, self.promise))
            };
            if self.promise != Promise::AtLeastOnce || got.last().is_none_or(is_past) || is_owed() {
                got.push(Got { write: id, delivery });
            }
        }
        got
    }
}

/// The keys that have watchers, by name.
pub fn keys<'h>(run: &Run<'h>) -> Vec<Key<'h>> {
    let history = run.history;
    let mut keys: BTreeMap<&str, (Key, FastMap<u64, usize>)> = BTreeMap::new();
    let mut of_process: FastMap<u64, (&str, usize)> = FastMap::default();
    for op in history.ops.iter().filter(|op| &*op.f == "subscribe") {
        let Some((name, watch)) = op.key.as_deref().zip(Watch::of(op.input())) else { continue };
        let promise = run.delivery.unwrap_or_default();
        let (key, latest) =
            keys.entry(name).or_insert_with(|| (Key { name, promise, ..Key::default() }, FastMap::default()));
        let at = key.subscribe(op, watch, latest);
        key.streams[at].open = (op.is_ok() && !history.unsubscribed.contains_key(&op.process)).then_some(op);
        of_process.insert(op.process, (name, at));
    }
    for op in &history.ops {
        let Some((key, _)) = op.key.as_deref().and_then(|name| keys.get_mut(name)) else { continue };
        let spec = run.load.spec(&op.f);
        key.has_untold |= spec.effect == Effect::Removes && op.outcome != Outcome::Fail;
        spec.written(op.input()).into_iter().for_each(|value| key.write(op, value));
    }
    for delivery in &history.deliveries {
        let Some((name, at)) = delivery.subscriber.and_then(|process| of_process.get(&process)) else {
            continue;
        };
        keys.entry(name).and_modify(|(key, _)| key.deliver(*at, delivery));
    }
    let mut keys: Vec<Key> = keys.into_values().map(|(key, _)| key).collect();
    for key in &mut keys {
        for at in 0..key.streams.len() {
            key.streams[at].holes = key.holes(&key.streams[at]);
            key.streams[at].got = key.in_order(&key.streams[at]);
            for (place, got) in key.streams[at].got.iter().enumerate() {
                key.writes[got.write].seen.push((at, place));
            }
        }
    }
    keys
}
