//! What the clients of a run have in common: values that count up, keys that are replaced after a number of writes, and
//! what was acknowledged, which the final reads look for.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use histories::history::Value;
use histories::seed::Rng;

use crate::custom::draw::Earlier;

/// The number of keys in use, if they are replaced after a number of writes and the workload does not say.
pub const LIVE_KEYS: u32 = 10;
/// Each key is half as likely as the next, so no more than these would ever be drawn.
const MAX_LIVE_KEYS: u32 = 32;
/// Unique numbers still fit 32 bits, and those that count up do not meet those that count down.
const MAX_SHIFT: u64 = 900_000_000;

#[derive(Debug)]
pub struct Common(Mutex<Shared>);

#[derive(Debug, Default)]
pub(crate) struct Shared {
    /// The number of elements that were given out; in a custom load, of operations outside the schedule.
    pub elements: i64,
    /// The keys in use, the most likely last, each with the number of its writes.
    live: Vec<(Arc<str>, u32)>,
    /// The number of keys that have been in use.
    made: u64,
    is_drawn_from: bool,
    /// What all keys begin with.
    prefix: Arc<str>,
    /// By key: the values of acknowledged writes, or the offsets of acknowledged messages.
    pub acknowledged: BTreeMap<Arc<str>, Vec<Value>>,
    /// The highest acknowledged offset of each log that nobody has polled that far.
    pub unpolled: BTreeMap<Arc<str>, i64>,
    pub commits: BTreeMap<Arc<str>, Commits>,
    /// By the name of a custom operation and its key, or `None` for all keys.
    pub earlier: BTreeMap<(&'static str, Option<Arc<str>>), Earlier>,
}

/// What clients have committed for one log.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Commits {
    pub is_acknowledged: bool,
    /// Whether the offset 0 is among them, which programs also list for a log without a commit.
    pub has_zero: bool,
}

impl Common {
    /// With `keys` keys in use at a time.
    pub fn new(keys: u32) -> Self {
        Self::with_prefix(keys, "")
    }

    /// The same with keys that begin with `prefix`.
    pub fn with_prefix(keys: u32, prefix: &str) -> Self {
        let made = u64::from(keys.clamp(1, MAX_LIVE_KEYS));
        let live = (0..made).map(|number| (key(prefix, number), 0)).collect();
        Self(Mutex::new(Shared { live, made, prefix: prefix.into(), ..Shared::default() }))
    }

    /// Goes on counting where this has got to, and knows of no operation.
    pub fn resumed(&self) -> Self {
        let Shared { elements, live, made, prefix, .. } = &*self.lock();
        let (live, prefix) = (live.clone(), Arc::clone(prefix));
        Self(Mutex::new(Shared { elements: *elements, live, made: *made, prefix, ..Shared::default() }))
    }

    /// `message` as one of this run. A log may take it for an id that holds in all topics.
    pub fn own_message(&self, message: Value) -> Value {
        match &*self.lock().prefix {
            "" => message,
            prefix => Value::Text(format!("{prefix}{}", message.plain()).into()),
        }
    }

    /// How far the unique numbers of a custom load are moved, as they may be ids that earlier runs have left in the cluster.
    pub(crate) fn shift(&self) -> i64 {
        match &*self.lock().prefix {
            "" => 0,
            prefix => Rng::new(0, prefix).below(MAX_SHIFT) as i64,
        }
    }

    /// All keys that clients may have drawn from here; `None` if they use those of the schedule.
    pub fn keys(&self) -> Option<Vec<Arc<str>>> {
        let shared = self.lock();
        shared.is_drawn_from.then(|| (0..shared.made).map(|number| key(&shared.prefix, number)).collect())
    }

    /// Takes these steps for those of a transaction that was acknowledged.
    pub fn acknowledge(&self, steps: Vec<crate::Step>) {
        for step in steps.into_iter().filter(crate::Step::writes) {
            self.lock().acknowledged.entry(step.key).or_default().push(step.value);
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock()
    }
}

impl Default for Common {
    fn default() -> Self {
        Self::new(LIVE_KEYS)
    }
}

impl Shared {
    /// One of the keys in use.
    pub fn key_to_read(&mut self, rng: &mut Rng) -> Arc<str> {
        let place = self.draw(rng);
        Arc::clone(&self.live[place].0)
    }

    /// One of the keys in use and its next value, from 1. With its write number `most`, a new key takes its place.
    pub fn key_to_write(&mut self, rng: &mut Rng, most: u32) -> (Arc<str>, Value) {
        let place = self.draw(rng);
        self.live[place].1 += 1;
        let (written, count) = self.live[place].clone();
        if count >= most {
            self.live[place] = (key(&self.prefix, self.made), 0);
            self.made += 1;
        }
        (written, Value::int(count.into()))
    }

    /// The place `n` with the weight 2 to the power of `n`.
    fn draw(&mut self, rng: &mut Rng) -> usize {
        self.is_drawn_from = true;
        rng.between(1, (1 << self.live.len()) - 1).ilog2() as usize
    }
}

fn key(prefix: &str, number: u64) -> Arc<str> {
    format!("{prefix}k{number}").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_is_twice_as_likely_as_the_one_before() {
        let (common, mut rng) = (Common::new(3), Rng::new(1, "keys"));
        assert_eq!(common.keys(), None);
        let drawn: Vec<_> = (0..7000).map(|_| common.lock().key_to_read(&mut rng)).collect();
        for (key, expected) in [("k0", 1000), ("k1", 2000), ("k2", 4000)] {
            let count = drawn.iter().filter(|drawn| ***drawn == *key).count();
            assert!(count.abs_diff(expected) < 150, "{key}: {count}");
        }
    }

    #[test]
    fn a_prefix_keeps_keys_messages_and_numbers_apart() {
        let own = |prefix| {
            let common = Common::with_prefix(1, prefix);
            let (first, _) = common.lock().key_to_write(&mut Rng::new(1, "keys"), 1);
            let message = common.own_message(Value::Text("m1".into())).plain();
            (format!("{first} {} {message}", common.keys().unwrap()[1]), common.shift())
        };
        assert_eq!(own(""), ("k0 k1 m1".to_owned(), 0));
        assert_eq!(own("a_").0, "a_k0 a_k1 a_m1");
        assert!(own("a_").1.abs_diff(own("b_").1) > 1_000_000);
    }

    #[test]
    fn values_count_up_until_their_key_is_replaced() {
        let (common, mut rng) = (Common::new(1), Rng::new(1, "keys"));
        let writes = (0..5).map(|_| common.lock().key_to_write(&mut rng, 2));
        let writes: Vec<String> = writes.map(|(key, value)| format!("{key}={value}")).collect();
        assert_eq!(writes, ["k0=1", "k0=2", "k1=1", "k1=2", "k2=1"]);
        assert_eq!(common.keys().unwrap().len(), 3);
    }
}
