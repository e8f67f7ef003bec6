//! The anomalies that need no cycle, and the levels that forbid them.

use super::level::Level;
use crate::check::MAX_VIOLATIONS;
use crate::check::plain::PlainViolation;
use crate::history::Value;
use crate::history::hash::FastSet;
use crate::history::transactions::Transactions;

/// Worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Kind {
    Garbage,
    Duplicate,
    CyclicVersions,
    Aborted,
    DirtyUpdate,
    Intermediate,
    Future,
    Incompatible,
    Internal,
    LostUpdate,
}

const KINDS: [(Kind, &str); 10] = [
    (Kind::Garbage, "garbage-read"),
    (Kind::Duplicate, "duplicate-elements"),
    (Kind::CyclicVersions, "cyclic-versions"),
    (Kind::Aborted, "G1a"),
    (Kind::DirtyUpdate, "dirty-update"),
    (Kind::Intermediate, "G1b"),
    (Kind::Future, "future-read"),
    (Kind::Incompatible, "incompatible-order"),
    (Kind::Internal, "internal"),
    (Kind::LostUpdate, "lost-update"),
];

impl Kind {
    pub(super) fn name(self) -> &'static str {
        KINDS[self as usize].1
    }

    fn is_forbidden_at(self, level: Level) -> bool {
        match self {
            Kind::Garbage | Kind::Duplicate | Kind::CyclicVersions => true,
            Kind::Internal => level.implies(Level::ReadAtomic),
            Kind::LostUpdate => {
                level.implies(Level::SnapshotIsolation) || level.implies(Level::RepeatableRead)
            }
            _ => level.implies(Level::ReadCommitted),
        }
    }
}

/// At most one anomaly for each kind and key.
#[derive(Default)]
pub(super) struct Findings {
    seen: FastSet<(Kind, u32)>,
    /// By kind: the first proofs, and the number of keys.
    kinds: [(Vec<PlainViolation>, u64); KINDS.len()],
}

impl Findings {
    /// Adds an anomaly that these steps prove. The first is of the key that it concerns.
    #[cold]
    pub(super) fn add(
        &mut self,
        history: &Transactions,
        kind: Kind,
        steps: &[u32],
        story: impl FnOnce() -> String,
    ) {
        let key = history.steps.get(steps[0]).key;
        if !self.seen.insert((kind, key)) {
            return;
        }
        let (proofs, count) = &mut self.kinds[kind as usize];
        *count += 1;
        if proofs.len() < MAX_VIOLATIONS {
            let txns = steps.iter().map(|step| history.steps.get(*step).txn).collect();
            let proof = violation(history, kind.name(), Some(key), txns, story());
            proofs.push(PlainViolation { minimal: true, ..proof });
        }
    }

    /// The proofs of what the level forbids, worst first, and the number of keys for each kind.
    pub(super) fn against(&self, level: Level) -> (Vec<PlainViolation>, Vec<(&'static str, u64)>) {
        let forbidden = KINDS.iter().filter(|(kind, _)| kind.is_forbidden_at(level));
        let found = forbidden.map(|(kind, name)| (*name, &self.kinds[*kind as usize]));
        let proofs = found.clone().flat_map(|(_, (proofs, _))| proofs.clone()).collect();
        (proofs, found.map(|(name, (_, count))| (name, *count)).collect())
    }
}

pub(super) fn violation(
    history: &Transactions,
    kind: &'static str,
    key: Option<u32>,
    mut txns: Vec<u32>,
    story: String,
) -> PlainViolation {
    txns.sort_unstable_by_key(|txn| history.position(*txn));
    txns.dedup();
    let key = key.map_or(Value::Nil, |key| history.steps.values.get(history.steps.keys[key as usize].name));
    PlainViolation { kind, key, ops: txns, minimal: false, context: Vec::new(), states: Vec::new(), story }
}

/// The name of the transaction that made a step: `T7`.
pub(super) fn who(history: &Transactions, step: u32) -> String {
    format!("T{}", history.position(history.steps.get(step).txn))
}

/// A step with its transaction: `T7 read x=[1 2]`.
pub(super) fn told(history: &Transactions, step: u32) -> String {
    format!("{} {}", who(history, step), history.steps.show(step))
}
