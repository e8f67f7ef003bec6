//! The levels as plain checks.

use super::judge::judge;
use super::level::Level;
use super::options::Options;
use crate::check::models::Model;
use crate::check::plain::{CheckOptions, PlainCheck, PlainResult};
use crate::history::calls::Calls;
use crate::history::transactions::Transactions;

fn of_calls(level: Level, calls: &Calls, options: &CheckOptions) -> Result<PlainResult, String> {
    let options = Options::new(options.initial.clone(), Vec::new(), options.budget);
    judge(&Transactions::from_calls(calls)?, level, &options)
}

macro_rules! checks {
    ($($check:ident = $level:ident: $about:literal,)+) => {$(
        #[doc = $about]
        pub static $check: PlainCheck = PlainCheck {
            name: Level::$level.name(),
            about: $about,
            models: &[Model::MultiRegister],
            judge: |calls, options| of_calls(Level::$level, calls, options),
        };
    )+};
}

checks! {
    STRICT_SERIALIZABLE = StrictSerializable:
        "Transactions take effect one at a time, each between its beginning and its completion.",
    STRONG_SESSION_SERIALIZABLE = StrongSessionSerializable:
        "Transactions take effect one at a time, those of each client in its order.",
    SERIALIZABLE = Serializable: "Transactions take effect one at a time, in some order.",
    STRONG_SNAPSHOT_ISOLATION = StrongSnapshotIsolation:
        "Snapshot isolation, where each snapshot has all transactions that had completed before it was taken.",
    STRONG_SESSION_SNAPSHOT_ISOLATION = StrongSessionSnapshotIsolation:
        "Snapshot isolation, where each snapshot has the earlier transactions of its client.",
    SNAPSHOT_ISOLATION = SnapshotIsolation:
        "Each transaction reads from one snapshot, and of two concurrent ones that write the same key at most one commits.",
    REPEATABLE_READ = RepeatableRead: "No key that a transaction has read is changed by another before it commits.",
    READ_ATOMIC = ReadAtomic: "A transaction sees its own writes, and of each other one all writes or none.",
    READ_COMMITTED = ReadCommitted: "Of other transactions, a transaction sees only what they have committed.",
    READ_UNCOMMITTED = ReadUncommitted: "The writes of committed transactions are in the same order on all keys.",
}
