//! What a run must see before it is valid.

mod entry;

pub use entry::{Because, Entry};
