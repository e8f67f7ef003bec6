//! Finds what is wrong with the streams of one key.

use super::streams::{Got, Key, Stream, WriteId};
use crate::Run;
use histories::history::Delivery;
use histories::history::hash::FastMap;
use loads::watch::Promise;

/// What is wrong. `stream` is an index into [`Key::streams`].
pub enum Anomaly<'h> {
    FromNowhere {
        stream: usize,
        delivery: &'h Delivery,
    },
    OfFailed {
        stream: usize,
        got: Got<'h>,
    },
    Twice {
        stream: usize,
        deliveries: [&'h Delivery; 2],
    },
    /// `older` came after `newer`.
    Backwards {
        stream: usize,
        newer: Got<'h>,
        older: Got<'h>,
    },
    /// A value came again after another one.
    Returned {
        stream: usize,
        deliveries: [&'h Delivery; 3],
    },
    TwoPositions {
        deliveries: [&'h Delivery; 2],
    },
    /// The first stream has the writes in this order, the second in the other.
    Crossed {
        streams: [usize; 2],
        writes: [WriteId; 2],
    },
    DifferentEnds {
        streams: [usize; 2],
        ends: [Got<'h>; 2],
    },
    /// `next` is the first event that is after the missing one.
    Gap {
        stream: usize,
        missing: WriteId,
        next: Got<'h>,
    },
    Behind {
        stream: usize,
        missing: WriteId,
    },
}

impl Anomaly<'_> {
    pub fn kind(&self) -> &'static str {
        match self {
            Anomaly::FromNowhere { .. } => "from-nowhere",
            Anomaly::OfFailed { .. } => "failed-write-visible",
            Anomaly::Twice { .. } => "subscriber-duplicate",
            Anomaly::Backwards { .. } | Anomaly::Returned { .. } => "subscriber-order",
            Anomaly::TwoPositions { .. } => "two-offsets",
            Anomaly::Crossed { .. } | Anomaly::DifferentEnds { .. } => "watchers-disagree",
            Anomaly::Gap { .. } => "subscriber-gap",
            Anomaly::Behind { .. } => "watcher-behind",
        }
    }

    /// Until when a loss of data may have caused it. `None`: no loss can.
    pub fn shown_ns(&self, key: &Key) -> Option<u64> {
        match self {
            Anomaly::FromNowhere { .. } | Anomaly::OfFailed { .. } => None,
            Anomaly::Twice { deliveries: [_, last], .. }
            | Anomaly::Returned { deliveries: [_, _, last], .. }
            | Anomaly::TwoPositions { deliveries: [_, last] } => Some(last.time_ns),
            Anomaly::Backwards { older: got, .. } | Anomaly::Gap { next: got, .. } => {
                Some(got.delivery.time_ns)
            }
            Anomaly::Crossed { streams, writes } => Some(
                key.streams[streams[0]].has[&writes[1]]
                    .time_ns
                    .max(key.streams[streams[1]].has[&writes[0]].time_ns),
            ),
            Anomaly::DifferentEnds { .. } | Anomaly::Behind { .. } => Some(u64::MAX),
        }
    }
}

/// A stream that lacks its end so far.
pub struct Lag<'h> {
    pub stream: usize,
    pub events: u64,
    /// What it is if it stays so.
    pub anomaly: Anomaly<'h>,
}

#[derive(Default)]
pub struct Judged<'h> {
    pub anomalies: Vec<Anomaly<'h>>,
    pub lags: Vec<Lag<'h>>,
    /// By stream: the events that it would have been owed, had they not been compacted.
    pub compacted: Vec<u64>,
}

/// Writes that were not known to be done by `due_ns` may still be on their way.
pub fn judge<'h>(key: &Key<'h>, run: &Run, due_ns: u64) -> Judged<'h> {
    let mut judged = Judged::default();
    for at in 0..key.streams.len() {
        deliveries(key, at, &mut judged.anomalies);
        judged.anomalies.extend(backwards(key, at));
    }
    let is_order = |anomaly: &Anomaly| {
        matches!(anomaly, Anomaly::Backwards { .. } | Anomaly::Returned { .. } | Anomaly::TwoPositions { .. })
    };
    if !judged.anomalies.iter().any(is_order) {
        judged.anomalies.extend((0..key.streams.len()).find_map(|at| crossed(key, at)));
    }
    // Where the order contradicts itself, it cannot tell who lacks something.
    if judged.anomalies.iter().any(|anomaly| is_order(anomaly) || matches!(anomaly, Anomaly::Crossed { .. }))
    {
        judged.compacted = vec![0; key.streams.len()];
        return judged;
    }
    let is_awaited = |stream: &Stream| {
        let life = run.history.lives.get(stream.node).and_then(|lives| lives.last());
        let has_ended = life.is_some_and(|life| life.ended_ns.is_some_and(|ended_ns| ended_ns <= due_ns));
        stream.is_last && !has_ended && !run.history.may_stay_away(stream.node)
    };
    let awaited: Vec<bool> = key.streams.iter().map(is_awaited).collect();
    for (at, is_awaited) in awaited.iter().enumerate() {
        missing(key, at, is_awaited.then_some(due_ns), &mut judged);
    }
    if key.promise == Promise::Latest && judged.lags.is_empty() {
        judged.lags.extend(different_ends(key, &awaited, due_ns));
    }
    judged
}

/// Events that should not have come at all, or not again.
fn deliveries<'h>(key: &Key<'h>, at: usize, anomalies: &mut Vec<Anomaly<'h>>) {
    let (stream, mut previous) = (&key.streams[at], None::<Got>);
    for &delivery in stream.deliveries.iter().filter(|delivery| !delivery.entry.value.is_nil()) {
        let Some(write) = key.write_of(delivery) else {
            anomalies.push(Anomaly::FromNowhere { stream: at, delivery });
            continue;
        };
        let got = Got { write, delivery };
        let Some(&first) = stream.has.get(&write) else {
            anomalies
                .extend((!key.writes[write].is_repeated).then_some(Anomaly::OfFailed { stream: at, got }));
            continue;
        };
        let moved =
            |placed: &&Delivery| delivery.entry.offset.is_some_and(|own| Some(own) != placed.entry.offset);
        if let Some(placed) =
            key.writes[write].placed.filter(moved).filter(|_| key.promise != Promise::Latest)
        {
            anomalies.push(Anomaly::TwoPositions { deliveries: [placed, delivery] });
        }
        match (key.promise, previous.replace(got)) {
            _ if first.index == delivery.index => {}
            (Promise::ExactlyOnce, _) => {
                anomalies.push(Anomaly::Twice { stream: at, deliveries: [first, delivery] })
            }
            (Promise::Latest, Some(other)) if other.write != write && other.delivery.index > first.index => {
                anomalies
                    .push(Anomaly::Returned { stream: at, deliveries: [first, other.delivery, delivery] });
            }
            _ => {}
        }
    }
}

/// The first event of a stream that is older than an earlier one, by its position or by real time.
fn backwards<'h>(key: &Key<'h>, at: usize) -> Option<Anomaly<'h>> {
    let got = &key.streams[at].got;
    let write = |got: Got| &key.writes[got.write];
    let (mut highest, mut newest) = (*got.first()?, *got.first()?);
    for &older in &got[1..] {
        let position = write(older).position();
        if position.is_some() && position < write(highest).position() {
            return Some(Anomaly::Backwards { stream: at, newer: highest, older });
        }
        if write(older).done_index() < write(newest).op.index {
            return Some(Anomaly::Backwards { stream: at, newer: newest, older });
        }
        if position.is_some() {
            highest = older;
        }
        if write(older).op.index > write(newest).op.index {
            newest = older;
        }
    }
    None
}

/// Two writes that a later stream has in the other order.
fn crossed<'h>(key: &Key<'h>, at: usize) -> Option<Anomaly<'h>> {
    let mut furthest: FastMap<usize, (usize, WriteId)> = FastMap::default();
    for got in &key.streams[at].got {
        for &(other, place) in key.writes[got.write].seen.iter().filter(|(other, _)| *other > at) {
            if let Some((_, earlier)) =
                furthest.insert(other, (place, got.write)).filter(|(before, _)| *before > place)
            {
                return Some(Anomaly::Crossed { streams: [at, other], writes: [earlier, got.write] });
            }
        }
    }
    None
}

/// The few events of a stream with which a write has to be compared to know whether any is before it, or after it.
struct Ends<'h> {
    first: Vec<Got<'h>>,
    last: Vec<Got<'h>>,
    /// By other stream: the first and the last event that both have.
    shared: FastMap<usize, [Got<'h>; 2]>,
}

impl<'h> Ends<'h> {
    fn new(key: &Key<'h>, stream: &Stream<'h>) -> Self {
        let (all, write) = (|| stream.got.iter().copied(), |got: &Got| &key.writes[got.write]);
        let placed = || all().filter(|got| write(got).position().is_some());
        let mut shared: FastMap<usize, [Got; 2]> = FastMap::default();
        for got in all() {
            write(&got).seen.iter().for_each(|(other, _)| shared.entry(*other).or_insert([got; 2])[1] = got);
        }
        let first = placed().next().into_iter().chain(all().min_by_key(|got| write(got).done_index()));
        let last = placed().next_back().into_iter().chain(all().max_by_key(|got| write(got).op.index));
        Self { first: first.collect(), last: last.collect(), shared }
    }

    /// Whether the stream has an event before the write, and one after it.
    fn around(&self, key: &Key, id: WriteId) -> (bool, bool) {
        let shared = || key.writes[id].seen.iter().filter_map(|(other, _)| self.shared.get(other));
        let mut first = self.first.iter().chain(shared().map(|ends| &ends[0]));
        let mut last = self.last.iter().chain(shared().map(|ends| &ends[1]));
        (
            first.any(|got| key.before(got.write, id).is_some()),
            last.any(|got| key.before(id, got.write).is_some()),
        )
    }
}

/// The writes that a stream lacks. `due_ns`: its end is awaited, with those that were done by then.
fn missing<'h>(key: &Key<'h>, at: usize, due_ns: Option<u64>, judged: &mut Judged<'h>) {
    let stream = &key.streams[at];
    let (ends, is_latest) = (Ends::new(key, stream), key.promise == Promise::Latest);
    let begins_after = stream.begins_after().filter(|_| !is_latest);
    let (mut gap, mut tail, mut compacted) = (None, Vec::new(), 0);
    for (id, write) in key.writes.iter().enumerate().filter(|(id, _)| !stream.has.contains_key(id)) {
        let Some(done) = write.done else { continue };
        let (follows, is_followed) = ends.around(key, id);
        let is_beyond = begins_after.is_some_and(|(_, after)| write.position() > Some(after));
        if !(follows || is_beyond || stream.precedes(write)) {
            continue;
        }
        if let Some(hole) = stream.holes.iter().find(|hole| hole.covers(write, key.promise)) {
            compacted += u64::from(hole.is_compacted && !(is_latest && is_followed));
        } else if is_followed {
            gap = gap.or((!is_latest).then_some(id));
        } else if due_ns.is_some_and(|due_ns| done.ns <= due_ns)
            && (!is_latest || is_overdue(key, stream, id))
        {
            tail.push(id);
        }
    }
    if let Some(missing) = gap
        && let Some(&next) = stream.got.iter().find(|got| key.before(missing, got.write).is_some())
    {
        judged.anomalies.push(Anomaly::Gap { stream: at, missing, next });
    }
    if let Some(&missing) = if is_latest { tail.last() } else { tail.first() } {
        judged.lags.push(Lag {
            stream: at,
            events: tail.len() as u64,
            anomaly: Anomaly::Behind { stream: at, missing },
        });
    }
    judged.compacted.push(compacted);
}

/// Whether a stream that may skip events cannot have skipped this one, as nothing that it got can have replaced it.
fn is_overdue(key: &Key, stream: &Stream, id: WriteId) -> bool {
    match stream.deliveries.last() {
        Some(last) => key.judged(last).is_some_and(|last| key.before(last, id).is_some()),
        // A value that was deleted again may come to no event at all.
        None => !key.has_untold,
    }
}

/// Two streams that end with different values, of which nobody knows the newer one.
fn different_ends<'h>(key: &Key<'h>, awaited: &[bool], due_ns: u64) -> Vec<Lag<'h>> {
    let end = |(at, stream): (usize, &Stream<'h>)| {
        let delivery = *stream.deliveries.last()?;
        let is_current = awaited[at] && stream.holes.iter().all(|hole| hole.index < delivery.index);
        let is_steady = stream.open?.end_ns() <= due_ns && delivery.time_ns <= due_ns;
        (is_current && is_steady).then_some((at, Got { write: key.judged(delivery)?, delivery }))
    };
    let ends: Vec<(usize, Got)> = key.streams.iter().enumerate().filter_map(end).collect();
    let differing = ends.windows(2).filter(|pair| pair[0].1.write != pair[1].1.write);
    let lag = |pair: &[(usize, Got<'h>)]| {
        let anomaly =
            Anomaly::DifferentEnds { streams: [pair[0].0, pair[1].0], ends: [pair[0].1, pair[1].1] };
        Lag { stream: pair[0].0, events: 1, anomaly }
    };
    differing.map(lag).collect()
}
