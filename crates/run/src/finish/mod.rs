//! After the processes have ended: checking, reporting and tidying up.

pub mod checkers;
pub(crate) mod conclude;
pub mod memory;
pub(crate) mod node_data;
pub(crate) mod outcome;
