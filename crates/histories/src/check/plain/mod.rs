//! Checks on plain operations: process, operation, start, end and result. They judge histories of any origin in the
//! compact form of [`Calls`](crate::history::calls::Calls).

mod check;
mod registration;
mod registry;

pub use check::{CheckOptions, Edge, PlainCheck, PlainResult, PlainViolation, judge, observes};
pub use registration::Registration;
pub use registry::{PLAIN, REGISTRY, find, of_object, registration, without_model};
