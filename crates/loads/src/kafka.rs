//! `kafka`: producers send messages to logs, and consumers poll them by offset and commit how far they have come.

use std::sync::Arc;

use histories::history::{Op, Outcome, Value};
use histories::seed::Rng;

use crate::common::Common;
use crate::generator::{CatchUp, Generator, Invoke, Settings, Turn};
use crate::load::{Load, Replica};
use crate::offsets::{self, Offsets};
use crate::op::{Effect, OpSpec, Shape};

/// Returns the offset of its message.
static SEND: OpSpec =
    OpSpec { output: Shape::Offset, ..OpSpec::changing("send", Effect::Other, Shape::Value) };
/// Returns any number of successive messages of each log, from the offset that it names.
static POLL: OpSpec =
    OpSpec { has_key: false, input: Shape::Offsets, output: Shape::Polled, ..OpSpec::reading("poll") };
static COMMIT: OpSpec =
    OpSpec { has_key: false, ..OpSpec::changing("commit", Effect::Other, Shape::Offsets) };
/// Returns the committed offset of each of its keys that has one.
static LIST: OpSpec = OpSpec {
    has_key: false,
    input: Shape::Keys,
    output: Shape::Offsets,
    ..OpSpec::reading("list-committed")
};

/// The most keys in use that a consumer takes at a time.
const MAX_ASSIGNED: u64 = 4;
/// The most logs with unpolled messages that it takes besides.
const MAX_UNPOLLED: usize = 32;
/// The most keys of a final request. A node may have to fetch each message from another one, within the timeout.
const KEYS_PER_REQUEST: usize = 8;

pub static KAFKA: Load = Load {
    name: "kafka",
    about: "sends messages to logs, polls them by offset and commits offsets",
    ops: &[&SEND, &POLL, &COMMIT, &LIST],
    default_mix: &[(&SEND, 63), (&POLL, 63), (&LIST, 2)],
    always: &[&POLL, &COMMIT, &LIST],
    settings: &["writes-per-key"],
    counts_writes: |_| true,
    generator: |settings| Box::new(Client::new(settings)),
    final_ops: |_, _| Vec::new(),
    catch_up: Some(|settings| Box::new(Consumer::new(&settings.common))),
    replica: Replica::Nothing,
    shows_change: |op| *op.f == *POLL.name && !offsets::highest(op.output()).is_empty(),
    describe,
    ..Load::DEFAULT
};

fn poll(from: &Offsets) -> Invoke {
    Invoke::new(&POLL, &Arc::default(), offsets::to_value(from))
}

fn list<'k>(keys: impl Iterator<Item = &'k Arc<str>>) -> Invoke {
    Invoke::new(&LIST, &Arc::default(), Value::from_json(&keys.map(|key| &**key).collect()))
}

/// A producer and a consumer in one. It commits what each poll has returned. When it lists committed offsets, it takes those
/// logs in the place of the ones that it has polled so far.
#[derive(Debug)]
struct Client {
    rng: Rng,
    common: Arc<Common>,
    writes_per_key: u32,
    /// The next offset of each log that it consumes.
    positions: Offsets,
    /// The highest offsets of its last poll, until they are committed.
    uncommitted: Offsets,
    has_polled: bool,
}

impl Client {
    fn new(settings: &Settings) -> Self {
        Self {
            rng: Rng::new(settings.seed, &format!("logs-{}", settings.client)),
            common: Arc::clone(&settings.common),
            writes_per_key: settings.inputs.writes_per_key,
            positions: Offsets::new(),
            uncommitted: Offsets::new(),
            has_polled: false,
        }
    }

    /// A log that is new to it is read from its beginning, so that a wrong committed offset hides no message.
    fn assign(&mut self) -> Invoke {
        let mut shared = self.common.lock();
        let count = self.rng.between(1, MAX_ASSIGNED);
        let mut keys: Vec<Arc<str>> = (0..count).map(|_| shared.key_to_read(&mut self.rng)).collect();
        if self.rng.below(3) == 0 {
            keys.extend(shared.unpolled.keys().take(MAX_UNPOLLED).cloned());
        }
        let before = std::mem::take(&mut self.positions);
        for key in keys {
            let position = before.get(&key).copied().unwrap_or(0);
            self.positions.insert(key, position);
        }
        list(self.positions.keys())
    }

    fn commit(&mut self) -> Invoke {
        Invoke::new(&COMMIT, &Arc::default(), offsets::to_value(&std::mem::take(&mut self.uncommitted)))
    }
}

impl Generator for Client {
    fn next(&mut self, turn: Turn) -> Invoke {
        if *turn.op == SEND {
            let (key, message) = self.common.lock().key_to_write(&mut self.rng, self.writes_per_key);
            Invoke::new(&SEND, &key, message)
        } else if *turn.op == COMMIT {
            self.commit()
        } else if *turn.op == LIST || self.has_polled && self.positions.is_empty() {
            self.assign()
        } else {
            self.has_polled = true;
            poll(&self.positions)
        }
    }

    fn completed(&mut self, asked: &Invoke, outcome: Outcome, output: &Value) {
        let (is_ok, mut shared) = (outcome == Outcome::Ok, self.common.lock());
        if *asked.op == COMMIT && outcome != Outcome::Fail {
            for (key, offset) in offsets::offsets(&asked.input).unwrap_or_default() {
                let commits = shared.commits.entry(key).or_default();
                commits.is_acknowledged |= is_ok;
                commits.has_zero |= offset <= 0;
            }
        } else if let Some(offset) = offsets::offset(output).filter(|_| *asked.op == SEND && is_ok) {
            shared.acknowledged.entry(Arc::clone(&asked.key)).or_default().push(output.clone());
            let highest = shared.unpolled.entry(Arc::clone(&asked.key)).or_insert(offset);
            *highest = offset.max(*highest);
        } else if *asked.op == POLL && is_ok {
            self.uncommitted = offsets::highest(output);
            for (key, highest) in &self.uncommitted {
                if let Some(position) = self.positions.get_mut(key) {
                    *position = highest.saturating_add(1).max(*position);
                }
                if shared.unpolled.get(key).is_some_and(|sent| sent <= highest) {
                    shared.unpolled.remove(key);
                }
            }
        }
    }

    fn follow_up(&mut self) -> Option<Invoke> {
        (!self.uncommitted.is_empty()).then(|| self.commit())
    }
}

/// Polls every log from its beginning to its last acknowledged message, and lists every commit.
#[derive(Debug)]
struct Consumer {
    /// The next offset of each log that is not read to its end.
    positions: Offsets,
    ends: Offsets,
    /// The logs for which no committed offset was listed yet, although there must be one.
    unlisted: Vec<Arc<str>>,
}

impl Consumer {
    fn new(common: &Common) -> Self {
        let shared = common.lock();
        let end = |(key, sent): (&Arc<str>, &Vec<Value>)| {
            Some((Arc::clone(key), sent.iter().filter_map(offsets::offset).max()?))
        };
        let ends: Offsets = shared.acknowledged.iter().filter_map(end).collect();
        let committed =
            shared.commits.iter().filter(|(_, commits)| commits.is_acknowledged && !commits.has_zero);
        Self {
            positions: ends.keys().map(|key| (Arc::clone(key), 0)).collect(),
            ends,
            unlisted: committed.map(|(key, _)| Arc::clone(key)).collect(),
        }
    }
}

impl CatchUp for Consumer {
    fn round(&self) -> Vec<Invoke> {
        let positions: Vec<(Arc<str>, i64)> = self.positions.clone().into_iter().collect();
        let polls = positions.chunks(KEYS_PER_REQUEST).map(|some| poll(&some.iter().cloned().collect()));
        polls.chain(self.unlisted.chunks(KEYS_PER_REQUEST).map(|some| list(some.iter()))).collect()
    }

    fn answered(&mut self, asked: &Invoke, output: &Value) -> Option<Invoke> {
        if *asked.op == LIST {
            let listed = offsets::offsets(output).unwrap_or_default();
            let keys: Vec<Value> = asked.input.items()?.collect();
            let is_asked = |key: &Arc<str>| keys.contains(&Value::Text(Arc::clone(key)));
            self.unlisted.retain(|key| !(listed.get(key).is_some_and(|offset| *offset > 0) && is_asked(key)));
            return None;
        }
        let (from, mut further) = (offsets::offsets(&asked.input)?, Offsets::new());
        for (key, highest) in offsets::highest(output) {
            if from.get(&key).is_none_or(|from| highest < *from) {
                continue;
            }
            if self.ends.get(&key).is_none_or(|end| *end <= highest) {
                self.positions.remove(&key);
            } else {
                self.positions.insert(Arc::clone(&key), highest + 1);
                further.insert(key, highest + 1);
            }
        }
        (!further.is_empty()).then(|| poll(&further))
    }

    fn missing(&self) -> u64 {
        (self.positions.len() + self.unlisted.len()) as u64
    }
}

/// `9 at offset 3`, `k1 from 3: offsets 3 4 7; k2 from 0: none`, `k1 at 3; k2 at none`
fn describe(op: &Op, _: &[&Op]) -> Value {
    let parts: Vec<String> = if !op.is_ok() || *op.f == *COMMIT.name {
        return op.input().clone();
    } else if *op.f == *SEND.name {
        vec![format!("{} at offset {}", op.input().plain(), op.output())]
    } else if *op.f == *POLL.name {
        let logs = offsets::polled(op.output()).unwrap_or_default();
        let shown = |key: &Arc<str>| logs.get(key).filter(|messages| !messages.is_empty());
        let mut asked: Vec<_> = offsets::offsets(op.input()).unwrap_or_default().into_iter().collect();
        // The end may be cut off.
        asked.sort_by_key(|(key, _)| shown(key).is_none());
        let part = |(key, from): &(Arc<str>, i64)| {
            let offsets: String =
                shown(key).into_iter().flatten().map(|(offset, _)| format!(" {offset}")).collect();
            format!("{key} from {from}: {}{offsets}", if offsets.is_empty() { "none" } else { "offsets" })
        };
        asked.iter().map(part).collect()
    } else {
        let listed = offsets::offsets(op.output()).unwrap_or_default();
        let part =
            |key: String| format!("{key} at {}", listed.get(&*key).map_or("none".to_owned(), i64::to_string));
        op.input().items().into_iter().flatten().map(|key| part(key.plain())).collect()
    };
    Value::Text(parts.join("; ").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(text: &str) -> Value {
        Value::Json(text.into())
    }

    #[test]
    fn a_consumer_commits_what_it_has_polled_and_goes_on_after_that() {
        let mut client = Client::new(&Settings { common: Arc::new(Common::new(1)), ..Settings::default() });
        let turn = || Turn::new(&POLL, "k1".into(), 1);
        let inputs = [(); 3].map(|()| client.next(turn()));
        assert_eq!(inputs.each_ref().map(|asked| asked.input.plain()), ["{}", r#"["k0"]"#, r#"{"k0":0}"#]);
        client.completed(&inputs[2], Outcome::Ok, &value(r#"{"k0":[[2,1],[5,2]]}"#));
        assert_eq!(
            client.follow_up().map(|asked| (asked.op, asked.input)),
            Some((&COMMIT, value(r#"{"k0":5}"#)))
        );
        assert_eq!((client.follow_up(), client.next(turn()).input), (None, value(r#"{"k0":6}"#)));
    }

    #[test]
    fn in_the_end_each_log_is_polled_to_its_last_acknowledged_message() {
        let settings = Settings::default();
        let mut client = Client::new(&settings);
        client.completed(&Invoke::new(&SEND, &"k3".into(), Value::int(1)), Outcome::Ok, &Value::int(7));
        client.completed(&Invoke::new(&COMMIT, &"".into(), value(r#"{"k3":7}"#)), Outcome::Ok, &Value::Nil);
        let mut consumer = Consumer::new(&settings.common);
        let [first, listing] = &consumer.round()[..] else { panic!("a poll and a list") };
        let second = consumer.answered(first, &value(r#"{"k3":[[4,2]]}"#)).unwrap();
        assert_eq!(second.input, value(r#"{"k3":5}"#));
        assert_eq!((consumer.answered(&second, &value(r#"{"k3":[[4,2]]}"#)), consumer.missing()), (None, 2));
        consumer.answered(&second, &value(r#"{"k3":[[7,1]]}"#));
        consumer.answered(listing, &value(r#"{"k3":7}"#));
        assert_eq!((consumer.missing(), consumer.round()), (0, Vec::new()));
    }
}
