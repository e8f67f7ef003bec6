//! An anomaly in words, with the events that prove it.

use super::judge::Anomaly;
use super::streams::{Before, Got, Key, Stream, WriteId};
use crate::findings::text::{at, brief, duration};
use crate::{Violation, hides_nodes};
use histories::history::{Delivery, History};
use loads::watch::Promise;

/// `watcher 12 at n1`, without the node if the driver chooses it.
pub fn watcher(history: &History, stream: &Stream) -> String {
    let node = if hides_nodes(history) { String::new() } else { format!(" at {}", stream.node) };
    format!("watcher {}{node}", stream.watcher)
}

/// `17 (position 42)`
fn event(delivery: &Delivery) -> String {
    let position = delivery.entry.offset.map(|position| format!(" (position {position})"));
    brief(&delivery.entry.value) + &position.unwrap_or_default()
}

/// Collects the proof while the story is told.
struct Telling<'t, 'h> {
    history: &'t History,
    key: &'t Key<'h>,
    ops: Vec<u64>,
    nodes: Vec<String>,
}

pub fn of(history: &History, key: &Key, anomaly: &Anomaly) -> Violation {
    let mut telling = Telling { history, key, ops: Vec::new(), nodes: Vec::new() };
    let story = telling.story(anomaly);
    let ops = histories::sorted(telling.ops);
    let time_ns = |index: &u64| {
        history.op(*index).map(|op| op.invoked_ns).or_else(|| Some(history.delivery(*index)?.time_ns))
    };
    let [from_ns, to_ns] = [ops.first(), ops.last()].map(|index| index.and_then(time_ns).unwrap_or(0));
    let story = story.strip_prefix("watcher").map_or_else(|| story.clone(), |rest| format!("Watcher{rest}"));
    Violation {
        key: Some(key.name.to_owned()),
        nodes: if hides_nodes(history) { Vec::new() } else { histories::sorted(telling.nodes) },
        faults: history.faults_during(from_ns, to_ns),
        ops,
        ..Violation::new(anomaly.kind(), story)
    }
}

impl<'h> Telling<'_, 'h> {
    fn story(&mut self, anomaly: &Anomaly<'h>) -> String {
        let (key, name) = (self.key, self.key.name);
        match *anomaly {
            Anomaly::FromNowhere { stream, delivery } => {
                format!(
                    "{} got {}, which nobody had written to {name}.",
                    self.blame(stream),
                    self.got(delivery)
                )
            }
            Anomaly::OfFailed { stream, got } => {
                self.ops.push(key.writes[got.write].op.index);
                let (who, got) = (self.blame(stream), self.got(got.delivery));
                format!("{who} got {got}, although the write of that value to {name} had certainly failed.")
            }
            Anomaly::Twice { stream, deliveries: [first, second] } => {
                let (who, got, again) = (self.blame(stream), self.got(first), self.got(second));
                let resumed = self.resumed(stream, first.index, second.index);
                format!(
                    "{who} got {got}{resumed} and got {again}, although each event of {name} is promised once."
                )
            }
            Anomaly::Backwards { stream, newer, older } => {
                let (who, first, second) =
                    (self.blame(stream), self.got(newer.delivery), self.got(older.delivery));
                format!(
                    "{who} got {first} and then the older {second}{}.",
                    self.why(older.write, newer.write, stream)
                )
            }
            Anomaly::Returned { stream, deliveries } => {
                let [first, second, third] = deliveries.map(|delivery| self.got(delivery));
                format!(
                    "{} got {first}, then {second}, and went back to {third}, which was written once.",
                    self.blame(stream)
                )
            }
            Anomaly::TwoPositions { deliveries } => {
                self.nodes.extend(deliveries.map(|delivery| delivery.node.to_string()));
                let [first, second] = deliveries.map(|delivery| self.got(delivery));
                format!("One write of {name} came as {first} and as {second}.")
            }
            Anomaly::Crossed { streams, writes: [one, other] } => {
                let [first, second] =
                    [(streams[0], one, other), (streams[1], other, one)].map(|(stream, one, other)| {
                        let has = &key.streams[stream].has;
                        format!(
                            "{} got {} and then {}",
                            self.blame(stream),
                            self.got(has[&one]),
                            self.got(has[&other])
                        )
                    });
                format!("{first}, but {second}.")
            }
            Anomaly::DifferentEnds { streams, ends } => {
                let [first, second] = [0, 1].map(|at| {
                    format!("{} ended with {}", self.blame(streams[at]), self.got(ends[at].delivery))
                });
                format!("{first}, but {second}. {}", self.patience())
            }
            Anomaly::Gap { stream, missing, next } => {
                let (begun, since) = self.begun(stream, missing);
                let (resumed, then) =
                    (self.resumed(stream, since, next.delivery.index), self.got(next.delivery));
                let (never, why) = (self.missing(missing), self.why(missing, next.write, stream));
                format!("{}{resumed} and then got {then}, but never {never}{}{why}.", begun.0, begun.1)
            }
            Anomaly::Behind { stream, missing } => {
                let ((begun, why), since) = self.begun(stream, missing);
                let resumed = self.resumed(stream, since, u64::MAX);
                self.ops.extend(key.streams[stream].open.map(|op| op.index));
                let never = self.missing(missing);
                let newer = if key.promise == Promise::Latest { " or anything newer" } else { "" };
                format!(
                    "{begun}{resumed} and stayed subscribed, but never got {never}{newer}{why}. {}",
                    self.patience()
                )
            }
        }
    }

    fn blame(&mut self, stream: usize) -> String {
        self.nodes.push(self.key.streams[stream].node.to_owned());
        watcher(self.history, &self.key.streams[stream])
    }

    /// `17 (position 42) at 3.214 s`
    fn got(&mut self, delivery: &Delivery) -> String {
        self.ops.push(delivery.index);
        format!("{} at {}", event(delivery), at(delivery.time_ns))
    }

    /// A write that a stream lacks, by the event that shows that it took effect.
    fn missing(&mut self, id: WriteId) -> String {
        let write = &self.key.writes[id];
        self.ops.extend(write.placed.map(|placed| placed.index).or(write.done.map(|done| done.proof)));
        write.placed.map_or_else(|| brief(&write.value), event)
    }

    /// What shows that a stream had begun before a write: the beginning of a sentence, a clause with the reason, and the index.
    fn begun(&mut self, at: usize, id: WriteId) -> ((String, String), u64) {
        let (key, who) = (self.key, self.blame(at));
        let (stream, write) = (&key.streams[at], &key.writes[id]);
        if let Some(&Got { write, delivery }) =
            stream.got.iter().rfind(|got| key.before(got.write, id).is_some())
        {
            return ((format!("{who} got {}", self.got(delivery)), self.why(write, id, at)), delivery.index);
        }
        let beyond = stream.begins_after().filter(|(_, after)| write.position() > Some(*after));
        let Some(op) = beyond.map(|(op, _)| op).or(stream.confirmed) else {
            return ((who, String::new()), 0);
        };
        self.ops.push(op.index);
        let subscribed = format!("{who} was subscribed to {} at {}", key.name, self::at(op.end_ns()));
        if let Some((_, after)) = beyond {
            return ((format!("{subscribed} for all after position {after}"), String::new()), op.index);
        }
        self.ops.push(write.op.index);
        (
            (subscribed, format!("; {} was sent at {}", brief(&write.value), self::at(write.op.invoked_ns))),
            op.index,
        )
    }

    /// The last resumption between two indexes, as a clause.
    fn resumed(&mut self, stream: usize, from: u64, to: u64) -> String {
        let subscribes = self.key.streams[stream].subscribes.iter();
        let mut between = subscribes.filter(|(op, _)| op.is_ok() && from < op.index && op.index < to);
        let Some((op, after)) = between.next_back().and_then(|(op, watch)| Some((op, watch.after?))) else {
            return String::new();
        };
        self.ops.push(op.index);
        let is_gone = self.key.streams[stream].holes.iter().any(|hole| hole.is_compacted && hole.to == after);
        let gone = if is_gone { "the compacted " } else { "" };
        format!(", resumed after {gone}position {after} at {},", at(op.invoked_ns))
    }

    /// Why one write is before another, as a clause; none if the positions say it, which are told with the events of `stream`.
    fn why(&mut self, first: WriteId, second: WriteId, stream: usize) -> String {
        let key = self.key;
        let (one, other) = (&key.writes[first], &key.writes[second]);
        let (earlier, later) = (brief(&one.value), brief(&other.value));
        match key.before(first, second) {
            Some(Before::Position) => {
                for (id, write) in [(first, one), (second, other)] {
                    let own = key.streams[stream].has.get(&id).and_then(|own| own.entry.offset);
                    self.ops
                        .extend(write.placed.filter(|_| own != write.position()).map(|placed| placed.index));
                }
                String::new()
            }
            Some(Before::Time) => {
                self.ops.extend(one.done.map(|done| done.proof).into_iter().chain([other.op.index]));
                let done = at(one.done.map_or(0, |done| done.ns));
                format!(
                    "; {earlier} had taken effect by {done}, before {later} was sent at {}",
                    at(other.op.invoked_ns)
                )
            }
            Some(Before::Stream(witness)) => {
                let witness = &key.streams[witness];
                self.ops.extend([witness.has[&first].index, witness.has[&second].index]);
                format!("; {} got {earlier} before {later}", watcher(self.history, witness))
            }
            None => String::new(),
        }
    }

    fn patience(&self) -> String {
        let waited_ms = self.history.watched.map_or(0, |(_, how)| how.unchanged_ms);
        format!(
            "After the heal, no watcher got anything new for {}.",
            duration(waited_ms.saturating_mul(1_000_000))
        )
    }
}
