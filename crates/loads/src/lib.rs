//! The kinds of load: what clients ask of a system, and what follows from that for the rest of a run.
//!
//! Each kind is one file with a [`Load`] and one row in [`LOADS`]. Everything else asks a [`Load`] or an [`OpSpec`] for its
//! properties and never compares the name of an operation; `tests/tidy` holds that.

mod bank;
pub mod broadcast;
mod counter;
mod generator;
mod listing;
mod load;
mod lock;
pub mod log;
mod op;
mod queue;
pub mod register;
mod registry;
mod set;
mod steps;
mod txn;
mod unique_ids;

pub use generator::{Generator, Invoke, Settings, Turn};
pub use histories::history::Keys;
pub use load::{Load, Replica};
pub use op::{Effect, OpSpec, Shape};
pub use registry::{IMPLIED, LOADS, find, judged_by, names, of, spec};
pub use steps::{Action, Step, Style};
