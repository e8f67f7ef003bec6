//! The levels by their definitions: tries each choice of the transactions that committed, in each order. It knows no
//! graph and no anomaly.

use checks::isolation::Level;
use histories::history::Outcome;

#[derive(Clone, Debug)]
pub enum Step {
    Write {
        key: usize,
        value: u32,
    },
    /// Of a register, at most one value.
    Read {
        key: usize,
        found: Vec<u32>,
    },
}

#[derive(Clone, Debug)]
pub struct Txn {
    pub process: usize,
    pub invoke: usize,
    pub ret: usize,
    pub outcome: Outcome,
    pub steps: Vec<Step>,
}

impl Txn {
    /// What the first `count` steps write to the key.
    pub fn written(&self, wanted: usize, count: usize) -> Vec<u32> {
        let of_key = |step: &Step| match step {
            Step::Write { key, value } if *key == wanted => Some(*value),
            _ => None,
        };
        self.steps.iter().take(count).filter_map(of_key).collect()
    }

    fn writes(&self, key: usize) -> bool {
        !self.written(key, usize::MAX).is_empty()
    }

    /// The reads whose answers are known: the key, what was found, and the transaction's own writes before.
    fn reads(&self) -> Vec<(usize, &[u32], Vec<u32>)> {
        let mut reads = Vec::new();
        for (at, step) in self.steps.iter().enumerate() {
            if let (Step::Read { key, found }, Outcome::Ok) = (step, self.outcome) {
                reads.push((*key, found.as_slice(), self.written(*key, at)));
            }
        }
        reads
    }
}

#[derive(Clone, Debug)]
pub struct Small {
    pub registers: bool,
    pub keys: usize,
    pub txns: Vec<Txn>,
}

impl Small {
    /// What a read finds after these transactions and its own writes.
    pub fn view(&self, key: usize, before: &[&Txn], own: &[u32]) -> Vec<u32> {
        let mut all: Vec<u32> = before.iter().flat_map(|txn| txn.written(key, usize::MAX)).collect();
        all.extend(own);
        if self.registers { all.pop().into_iter().collect() } else { all }
    }

    pub fn allows(&self, level: Level) -> bool {
        self.can_complete(level, &mut Vec::new())
    }

    /// Whether the order of commits that begins so can become an execution at the level.
    fn can_complete<'a>(&'a self, level: Level, order: &mut Vec<&'a Txn>) -> bool {
        let is_left =
            |txn: &&Txn| txn.outcome != Outcome::Fail && order.iter().all(|done| done.invoke != txn.invoke);
        let left: Vec<&Txn> = self.txns.iter().filter(is_left).collect();
        let is_whole = left.iter().all(|txn| txn.outcome == Outcome::Info);
        if is_whole && (0..order.len()).all(|at| self.fits(level, order, at)) {
            return true;
        }
        left.into_iter().any(|next| {
            order.push(next);
            let is_possible = self.can_complete(level, order);
            order.pop();
            is_possible
        })
    }

    fn fits(&self, level: Level, order: &[&Txn], at: usize) -> bool {
        let (txn, before, after) = (order[at], &order[..at], &order[at + 1..]);
        let reads = txn.reads();
        let sees = |snapshot: &[&Txn]| {
            reads.iter().all(|(key, found, own)| self.view(*key, snapshot, own) == *found)
        };
        let had_ended = |other: &&Txn| other.outcome == Outcome::Ok && other.ret < txn.invoke;
        let is_newest = |key: usize, found: &[u32], own: &[u32]| {
            (0..=own.len()).any(|count| self.view(key, before, &own[..count]) == found)
        };
        let has_snapshot = |must_have: &dyn Fn(&&Txn) -> bool| {
            let conflicts = |other: &&Txn| (0..self.keys).any(|key| other.writes(key) && txn.writes(key));
            (0..=at).any(|start| {
                sees(&order[..start])
                    && !order[start..at].iter().any(conflicts)
                    && !order[start..].iter().any(must_have)
            })
        };
        match level {
            Level::StrictSerializable => sees(before) && !after.iter().any(had_ended),
            Level::StrongSessionSerializable => {
                sees(before) && !after.iter().any(|other| had_ended(other) && other.process == txn.process)
            }
            Level::Serializable => sees(before),
            Level::StrongSnapshotIsolation => has_snapshot(&had_ended),
            Level::StrongSessionSnapshotIsolation => {
                has_snapshot(&|other| had_ended(other) && other.process == txn.process)
            }
            Level::SnapshotIsolation => has_snapshot(&|_| false),
            Level::RepeatableRead => reads.iter().all(|(key, found, own)| is_newest(*key, found, own)),
            Level::ReadAtomic => self.reads_atomically(txn, before),
            Level::ReadCommitted => reads.iter().all(|(key, found, own)| {
                is_newest(*key, found, own)
                    || (0..=at).any(|end| self.view(*key, &order[..end], &[]) == *found)
            }),
            Level::ReadUncommitted => reads.iter().all(|(key, found, _)| self.is_ordered(*key, found, order)),
            other => panic!("{other} has no definition"),
        }
    }

    /// All reads of a key find one committed version, and none is older than a write of a transaction that was read from.
    fn reads_atomically(&self, txn: &Txn, before: &[&Txn]) -> bool {
        // For each read: its key, and how many transactions come up to the writer of its version.
        let mut versions: Vec<(usize, usize)> = Vec::new();
        for (key, found, own) in txn.reads() {
            // An append goes on top of all that came before.
            let first = if own.is_empty() { 0 } else { before.len() };
            let Some(end) = (first..=before.len()).find(|end| self.view(key, &before[..*end], &own) == found)
            else {
                return false;
            };
            if own.is_empty() || !self.registers {
                versions.push((
                    key,
                    before[..end].iter().rposition(|txn| txn.writes(key)).map_or(0, |at| at + 1),
                ));
            }
        }
        let misses = |(key, end): &(usize, usize)| {
            versions.iter().any(|(_, seen)| seen > end && before[*seen - 1].writes(*key))
        };
        !versions.iter().any(misses)
    }

    /// A read shows only what somebody wrote, once, and the appends that are known to have committed in their order.
    fn is_ordered(&self, key: usize, found: &[u32], order: &[&Txn]) -> bool {
        let is_written =
            |value: &u32| self.txns.iter().any(|txn| txn.written(key, usize::MAX).contains(value));
        let is_once = |value: &u32| found.iter().filter(|other| *other == value).count() == 1;
        let known = order.iter().filter(|txn| txn.outcome == Outcome::Ok);
        let all: Vec<u32> = known.flat_map(|txn| txn.written(key, usize::MAX)).collect();
        let shown: Vec<u32> = found.iter().copied().filter(|value| all.contains(value)).collect();
        found.iter().all(|value| is_written(value) && is_once(value))
            && (self.registers || all.starts_with(&shown))
    }
}
