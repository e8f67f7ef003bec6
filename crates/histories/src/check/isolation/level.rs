//! The isolation levels, and which dependencies between transactions each of them respects.
//!
//! A new level needs a variant of `Level`, a line in `checks.rs` and in the `REGISTRY` of plain checks, and
//! its definition in `crates/checks/tests/checks/isolation/oracle.rs`.

use std::str::FromStr;

use crate::names::unknown;

/// An isolation level. [`Level::ALL`] has each before those that it implies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Level {
    StrictSerializable,
    StrongSessionSerializable,
    Serializable,
    SnapshotIsolation,
    /// Adya's PL-2.99. Without predicates it differs from serializability only in that a transaction need not see its own
    /// writes. What databases call so is often snapshot isolation, or less.
    RepeatableRead,
    ReadAtomic,
    ReadCommitted,
    ReadUncommitted,
    /// Snapshot isolation in which a snapshot has every transaction that had completed before (Daudjee and Salem 2006).
    StrongSnapshotIsolation,
    /// The same only for the earlier transactions of its own client.
    StrongSessionSnapshotIsolation,
}

crate::named!(Level {
    StrictSerializable = "strict-serializable",
    StrongSessionSerializable = "strong-session-serializable",
    Serializable = "serializable",
    StrongSnapshotIsolation = "strong-snapshot-isolation",
    StrongSessionSnapshotIsolation = "strong-session-snapshot-isolation",
    SnapshotIsolation = "snapshot-isolation",
    RepeatableRead = "repeatable-read",
    ReadAtomic = "read-atomic",
    ReadCommitted = "read-committed",
    ReadUncommitted = "read-uncommitted",
});

impl FromStr for Level {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Level::from_name(name).ok_or_else(|| unknown("isolation level", name, &Level::NAMES))
    }
}

impl Level {
    /// Whether each history at this level is also at the `other` one.
    pub fn implies(self, other: Level) -> bool {
        let next: &[Level] = match self {
            Level::StrictSerializable => &[Level::StrongSessionSerializable, Level::StrongSnapshotIsolation],
            Level::StrongSessionSerializable => &[Level::Serializable, Level::StrongSessionSnapshotIsolation],
            Level::Serializable => &[Level::SnapshotIsolation, Level::RepeatableRead],
            Level::StrongSnapshotIsolation => &[Level::StrongSessionSnapshotIsolation],
            Level::StrongSessionSnapshotIsolation => &[Level::SnapshotIsolation],
            Level::SnapshotIsolation => &[Level::ReadAtomic],
            Level::RepeatableRead | Level::ReadAtomic => &[Level::ReadCommitted],
            Level::ReadCommitted => &[Level::ReadUncommitted],
            Level::ReadUncommitted => &[],
        };
        self == other || next.iter().any(|next| next.implies(other))
    }

    /// The rules that define the level, and the weaker ones, whose cycles are worse anomalies, worst first.
    pub(super) fn rules(self) -> (Rules, &'static [Rules]) {
        use Rules::{
            Atomic, Reads, Serial, Sessions, Snapshot, SnapshotSessions, SnapshotTime, Time, Writes,
        };
        match self {
            Level::StrictSerializable => (Time, &[Writes, Reads, Snapshot, Serial]),
            Level::StrongSessionSerializable => (Sessions, &[Writes, Reads, Snapshot, Serial]),
            Level::Serializable | Level::RepeatableRead => (Serial, &[Writes, Reads, Snapshot]),
            Level::StrongSnapshotIsolation => (SnapshotTime, &[Writes, Reads, Snapshot]),
            Level::StrongSessionSnapshotIsolation => (SnapshotSessions, &[Writes, Reads, Snapshot]),
            Level::SnapshotIsolation => (Snapshot, &[Writes, Reads]),
            Level::ReadAtomic => (Atomic, &[Writes, Reads]),
            Level::ReadCommitted => (Reads, &[Writes]),
            Level::ReadUncommitted => (Writes, &[]),
        }
    }
}

/// The dependencies that may not form a cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Rules {
    /// ww among transactions that are known to have committed. A dirty read does not show that.
    Writes,
    /// ww and wr.
    Reads,
    /// The same, where whoever saw one write of a transaction saw all of them.
    Atomic,
    /// ww, wr and rw, but no rw directly after another.
    Snapshot,
    /// These and the order of each process.
    SnapshotSessions,
    /// These and the order in time.
    SnapshotTime,
    /// ww, wr and rw.
    Serial,
    /// These and the order of each process.
    Sessions,
    /// These and the order in time.
    Time,
}

/// An order of transactions that clients know without reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    Process,
    Realtime,
}

impl Rules {
    /// Whether a transaction reads at its beginning and writes at its commit, instead of doing all at one moment.
    pub(super) fn has_snapshots(self) -> bool {
        matches!(self, Rules::Snapshot | Rules::SnapshotSessions | Rules::SnapshotTime)
    }

    pub(super) fn order(self) -> Option<Order> {
        match self {
            Rules::Sessions | Rules::SnapshotSessions => Some(Order::Process),
            Rules::Time | Rules::SnapshotTime => Some(Order::Realtime),
            _ => None,
        }
    }

    pub(super) fn has_wr(self) -> bool {
        self >= Rules::Reads
    }

    pub(super) fn has_rw(self) -> bool {
        self >= Rules::Snapshot
    }
}
