//! Configurations, and a set that keeps only those that no other one dominates.

use std::hash::Hasher;

use super::open::{Open, without};
use crate::history::hash::{FastMap, Mix};

/// One possible past.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Config<const W: usize> {
    pub(super) state: u32,
    /// Number of used operations of unknown outcome by kind: an id in [`Counts`].
    pub(super) used: u32,
    /// Position at which a plain write last took effect; 0 if none has.
    pub(super) overwritten: u32,
    /// Open operations that have taken effect, by slot.
    pub(super) done: [u64; W],
}

/// Interned vectors of counts: sorted lists of (kind, count) without zeros. Id 0 is the empty one.
#[derive(Clone)]
pub(super) struct Counts {
    lists: Vec<Box<[(u32, u32)]>>,
    totals: Vec<u32>,
    ids: FastMap<Box<[(u32, u32)]>, u32>,
    steps: FastMap<u64, u32>,
    held: usize,
}

impl Counts {
    pub(super) fn new() -> Self {
        let (ids, steps) = (FastMap::default(), FastMap::default());
        Counts { lists: vec![Box::new([])], totals: vec![0], ids, steps, held: 0 }
    }

    pub(super) fn list(&self, id: u32) -> &[(u32, u32)] {
        &self.lists[id as usize]
    }

    /// The sum of the counts.
    pub(super) fn total(&self, id: u32) -> u32 {
        self.totals[id as usize]
    }

    pub(super) fn get(&self, id: u32, kind: u32) -> u32 {
        let list = &self.lists[id as usize];
        list.binary_search_by_key(&kind, |(kind, _)| *kind).map_or(0, |at| list[at].1)
    }

    pub(super) fn increment(&mut self, id: u32, kind: u32) -> u32 {
        let step = u64::from(id) << 32 | u64::from(kind);
        if let Some(next) = self.steps.get(&step) {
            return *next;
        }
        let mut list = self.lists[id as usize].to_vec();
        match list.binary_search_by_key(&kind, |(kind, _)| *kind) {
            Ok(at) => list[at].1 += 1,
            Err(at) => list.insert(at, (kind, 1)),
        }
        let next = self.intern(list.into());
        self.steps.insert(step, next);
        next
    }

    fn intern(&mut self, list: Box<[(u32, u32)]>) -> u32 {
        if list.is_empty() {
            return 0;
        }
        if let Some(id) = self.ids.get(&list) {
            return *id;
        }
        let id = self.lists.len() as u32;
        self.held += 2 * (list.len() * 8 + 32);
        self.totals.push(list.iter().map(|(_, count)| count).sum());
        self.lists.push(list.clone());
        self.ids.insert(list, id);
        id
    }

    /// Whether each count of `left` is at most that of `right`.
    fn at_most(&self, left: u32, right: u32) -> bool {
        if left == right || left == 0 {
            return true;
        }
        if self.total(left) >= self.total(right) {
            return false;
        }
        let (left, right) = (&self.lists[left as usize], &self.lists[right as usize]);
        let mut rest = right.iter();
        left.iter().all(|(kind, count)| {
            rest.find(|(other, _)| other >= kind).is_some_and(|(other, most)| other == kind && count <= most)
        })
    }

    pub(super) fn bytes(&self) -> usize {
        self.held + self.steps.capacity() * 16
    }

    /// Subtracts from the vectors of `configs` what they all have in common, and adds that to `common`, by kind.
    /// Removes all other vectors.
    pub(super) fn subtract_common<const W: usize>(&mut self, configs: &mut [Config<W>], common: &mut [u32]) {
        let Some(first) = configs.first().filter(|_| self.lists.len() > 1) else { return };
        let old = std::mem::replace(self, Counts::new());
        let least = |kind: u32| configs.iter().map(|config| old.get(config.used, kind)).min().unwrap_or(0);
        let shared: FastMap<u32, u32> =
            old.list(first.used).iter().map(|(kind, _)| (*kind, least(*kind))).collect();
        for config in configs {
            let rest = old
                .list(config.used)
                .iter()
                .map(|(kind, count)| (*kind, count - shared.get(kind).unwrap_or(&0)));
            config.used = self.intern(rest.filter(|(_, count)| *count > 0).collect());
        }
        for (kind, count) in shared {
            common[kind as usize] += count;
        }
    }
}

struct ConfigEntry<const W: usize> {
    config: Config<W>,
    /// The next entry in the same bucket that is not dominated; [`END`] for the last.
    next: u32,
    dominated: bool,
}

const END: u32 = u32::MAX;

/// A set of configurations, none of which dominates another.
///
/// A configuration **dominates** another one with the same state if it has done at least the same reads, at most the
/// same plain writes and exactly the same other operations, was overwritten no earlier, and used no more operations of
/// unknown outcome of any kind. It can do all that the other one can: the plain writes that it lacks were open when it
/// was last overwritten, so they can be inserted there.
pub(super) struct ConfigSet<const W: usize> {
    /// (generation, first entry); buckets of earlier generations are empty.
    buckets: Vec<(u32, u32)>,
    generation: u32,
    heads: usize,
    entries: Vec<ConfigEntry<W>>,
    /// Number of entries that are not dominated.
    len: usize,
    readers: [u64; W],
    overwriters: [u64; W],
    /// Whether operations of unknown outcome are compared by their total. Then the set may lose a legal order.
    by_total: bool,
    /// Number of comparisons of two configurations so far.
    pub(super) comparisons: u64,
}

impl<const W: usize> ConfigSet<W> {
    pub(super) fn new() -> Self {
        ConfigSet {
            buckets: vec![(0, 0); 64],
            generation: 1,
            heads: 0,
            entries: Vec::new(),
            len: 0,
            readers: [0; W],
            overwriters: [0; W],
            by_total: false,
            comparisons: 0,
        }
    }

    /// Empties the set, for configurations of these open operations.
    pub(super) fn reset(&mut self, open: &Open<W>, by_total: bool) {
        (self.readers, self.overwriters, self.by_total) = (open.readers, open.overwriters, by_total);
        self.generation = self.generation.wrapping_add(1);
        if self.generation == 0 {
            self.buckets.fill((0, 0));
            self.generation = 1;
        }
        self.heads = 0;
        self.len = 0;
        self.entries.clear();
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn get(&self, entry: u32) -> Config<W> {
        self.entries[entry as usize].config
    }

    /// Whether a configuration that was inserted later dominates this entry.
    pub(super) fn is_dominated(&self, entry: u32) -> bool {
        self.entries[entry as usize].dominated
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Config<W>> {
        self.entries.iter().filter(|entry| !entry.dominated).map(|entry| entry.config)
    }

    pub(super) fn bytes(&self) -> usize {
        self.buckets.capacity() * 8 + self.entries.capacity() * size_of::<ConfigEntry<W>>()
    }

    /// Inserts a configuration unless another one dominates it. Returns the index of its entry.
    pub(super) fn insert(&mut self, config: Config<W>, counts: &Counts) -> Option<u32> {
        let entry = self.entries.len() as u32;
        let bucket = self.find(&config);
        let (generation, head) = self.buckets[bucket];
        let mut next = END;
        if generation == self.generation {
            let mut at = head;
            while at != END {
                self.comparisons += 1;
                let other = &self.entries[at as usize];
                if self.dominates(&other.config, &config, counts) {
                    return None;
                }
                at = other.next;
            }
            // Link the entries that stay.
            let mut at = head;
            while at != END {
                let dominated = self.dominates(&config, &self.entries[at as usize].config, counts);
                let other = &mut self.entries[at as usize];
                let following = other.next;
                if dominated {
                    other.dominated = true;
                    self.len -= 1;
                } else {
                    (other.next, next) = (next, at);
                }
                at = following;
            }
        } else {
            self.heads += 1;
        }
        self.buckets[bucket] = (self.generation, entry);
        self.entries.push(ConfigEntry { config, next, dominated: false });
        self.len += 1;
        if self.heads * 2 > self.buckets.len() {
            self.grow();
        }
        Some(entry)
    }

    /// Compares two configurations of one bucket.
    #[inline]
    fn dominates(&self, one: &Config<W>, other: &Config<W>, counts: &Counts) -> bool {
        let lacks = |word: usize| {
            let (one, other) = (one.done[word], other.done[word]);
            other & !one & self.readers[word] | one & !other & self.overwriters[word] != 0
        };
        one.overwritten >= other.overwritten
            && !(0..W).any(lacks)
            && match self.by_total {
                true => counts.total(one.used) <= counts.total(other.used),
                false => counts.at_most(one.used, other.used),
            }
    }

    /// What must be equal for one configuration to dominate another.
    fn key(&self, config: &Config<W>) -> (u32, [u64; W]) {
        (config.state, without(&without(&config.done, &self.readers), &self.overwriters))
    }

    /// The bucket for the key of this configuration, or an empty one.
    fn find(&self, config: &Config<W>) -> usize {
        let mut hash = Mix::default();
        let key = self.key(config);
        hash.write_u32(key.0);
        key.1.iter().for_each(|word| hash.write_u64(*word));
        let mask = self.buckets.len() - 1;
        let mut bucket = (hash.finish() >> 7) as usize & mask;
        loop {
            let (generation, head) = self.buckets[bucket];
            if generation != self.generation {
                return bucket;
            }
            if self.key(&self.entries[head as usize].config) == key {
                return bucket;
            }
            bucket = (bucket + 1) & mask;
        }
    }

    fn grow(&mut self) {
        let size = self.buckets.len() * 4;
        let old = std::mem::replace(&mut self.buckets, vec![(0, 0); size]);
        for (generation, head) in old {
            if generation == self.generation {
                let bucket = self.find(&self.entries[head as usize].config);
                self.buckets[bucket] = (generation, head);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_compared_by_kind() {
        let mut counts = Counts::new();
        let a = counts.increment(0, 3);
        let ab = counts.increment(a, 7);
        let ba = counts.increment(0, 7);
        let ba = counts.increment(ba, 3);
        let aa = counts.increment(a, 3);
        assert_eq!(ab, ba);
        assert_eq!((counts.get(aa, 3), counts.get(aa, 7), counts.get(ab, 7)), (2, 0, 1));
        assert!(counts.at_most(0, a) && counts.at_most(a, ab) && counts.at_most(a, aa));
        assert!(!counts.at_most(ab, aa) && !counts.at_most(aa, ab) && !counts.at_most(ab, a));
    }

    #[test]
    fn dominated_configurations_are_dropped() {
        let mut counts = Counts::new();
        let (one, other) = (counts.increment(0, 0), counts.increment(0, 1));
        let both = counts.increment(one, 1);
        let config = |used| Config { state: 4, used, overwritten: 0, done: [9] };
        let mut table = ConfigSet::<1>::new();
        assert_eq!(table.insert(config(both), &counts), Some(0));
        assert_eq!(table.insert(config(one), &counts), Some(1));
        assert_eq!(table.insert(config(both), &counts), None);
        assert_eq!(table.insert(config(other), &counts), Some(2));
        assert!(table.is_dominated(0));
        assert_eq!(table.iter().count(), 2);
        for state in 0..1000 {
            table.insert(Config { state, used: 0, overwritten: 0, done: [1] }, &counts);
            table.insert(Config { state, used: one, overwritten: 0, done: [1] }, &counts);
        }
        assert_eq!(table.iter().count(), 1002);
        table.reset(&Open::new(), false);
        assert!(table.is_empty());
        assert_eq!(table.insert(config(both), &counts), Some(0));
    }
}
