//! The kinds of load: what clients ask of a system, and what follows from that for the rest of a run.
//!
//! Each kind is one file with a [`Load`] and one row in [`LOADS`]. Everything else asks a [`Load`] or an [`OpSpec`] for its
//! properties and never compares the name of an operation; `tests/tidy` holds that.

mod bank;
pub mod broadcast;
mod common;
mod counter;
pub mod custom;
pub mod echo;
mod generator;
mod inputs;
mod kafka;
mod listing;
mod load;
mod lock;
pub mod log;
pub mod offsets;
mod op;
mod queue;
pub mod register;
mod registry;
mod set;
mod steps;
mod txn;
mod unique_ids;
pub mod watch;

pub use common::{Common, LIVE_KEYS};
pub use generator::{CatchUp, FIRST_NUMBER, Generator, Invoke, Settings, Turn, padding};
pub use inputs::{Inputs, Values};
pub use load::{Keys, Load, Replica, is_blank};
pub use lock::WRITE as FENCED_WRITE;
pub use op::{Effect, OpSpec, Shape};
pub use registry::{IMPLIED, LOADS, OF_MAELSTROM, find, names, of, spec, spec_in};
pub use steps::{Action, Step, Style};

pub use self::{
    bank::BANK, broadcast::BROADCAST, counter::COUNTER, custom::CUSTOM, echo::ECHO, kafka::KAFKA, lock::LOCK,
    log::LOG, queue::QUEUE, register::REGISTER, set::SET, txn::TXN, unique_ids::UNIQUE_IDS,
};
