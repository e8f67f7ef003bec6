//! The checks of logs that are polled by offset: their messages, and the offsets that consumers have committed.

mod commits;
mod messages;

pub use commits::{COMMITTED_OFFSETS, COMMITTED_VISIBLE, LISTED_OFFSETS};
pub use messages::{KAFKA, judge_answers};
