//! What a file may also mean.

use crate::history::calls::Calls;

/// Another meaning that a file may have. If it gives another verdict, the file does not decide.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct OtherReading {
    /// The history with that meaning.
    pub calls: Calls,
    /// What is open, and how the user can decide it.
    pub why: &'static str,
}
