//! The history of a run: the operations of all clients with their results, and the faults.
//!
//! On disk it has one JSON object per line (`history.jsonl`, see `docs/reference/history-format.md`). In memory it is a [`History`], with
//! invocations and completions paired, and the processes, faults and phases of the run.

pub mod assertion;
pub mod calls;
pub mod checker;
mod contract;
pub mod ending;
pub mod event;
pub mod excerpts;
mod excuses;
pub mod export;
pub mod hash;
mod impact;
pub mod import;
pub mod machine;
mod members;
pub mod model;
mod name;
mod native;
pub mod nemesis;
mod op;
mod open;
pub mod oversized;
pub mod printed;
pub mod promises;
pub mod reader;
pub mod recorder;
pub mod refused;
pub mod routed;
pub mod sent;
pub mod spelling;
pub mod starved;
pub mod suspended;
pub(crate) mod syntax;
mod table;
pub mod transactions;

pub use event::{Number, Value, Version};
pub use impact::{Impact, Maintenance};
pub use machine::Harm;
pub use model::{
    Contract, Delivery, Durability, Fault, History, Life, Logged, MAX_UNREAD_FORMS, Phase, Removal, Sessions,
    Spelling, Tie, UnmatchedLine,
};
pub use name::{ByName, Name};
pub use op::{Body, Claim, Details, Entry, Held, Level, Op, Outcome, Snapshot, single_copy_name};
pub use sent::SentWrites;

/// The kind of load whose operations mean what its user says, whatever their names.
pub const CUSTOM_LOAD: &str = "custom";

/// The JSON Schema of a line of `history.jsonl`.
pub const JSON_SCHEMA: &str = include_str!("history.schema.json");
