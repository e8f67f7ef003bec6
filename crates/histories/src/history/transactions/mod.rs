//! Histories of transactions: operations whose values are lists of steps `["append", key, value]`, `["w", key, value]`
//! and `["r", key, what was read]`.
//!
//! [`Calls`](super::calls::Calls) keeps such values as texts, in which a list is repeated by each read of it.
//! [`Transactions`] keeps each list once. [`read_transactions`](super::import::read_transactions) makes them from a file
//! without ever holding the texts.

pub(crate) mod decode;
mod parse;
pub(crate) mod steps;
mod whole;

pub use whole::Transactions;
