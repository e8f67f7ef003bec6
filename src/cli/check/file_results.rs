//! What `harness check` found in one file.

use serde_json::{Map, Value as Json};

use crate::check::Verdict;

/// The results for one file: as text and as JSON.
pub(super) struct FileResults {
    pub(super) verdict: Verdict,
    pub(super) text: String,
    pub(super) checks: Vec<Json>,
    /// Fields of the file's object in addition to `checks`.
    pub(super) more: Map<String, Json>,
}
