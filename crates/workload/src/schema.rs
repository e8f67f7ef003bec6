//! The JSON Schema of a workload file, derived from the keys that decode it.

use serde_json::Value as Json;

use super::decode::{KEYS, REQUIRED};
use config::document_schema;

/// The JSON Schema (draft 2020-12) of a workload file, for editors.
///
/// It does not cover rules that depend on other parts of the file (nodes, times, templates): these are checked by
/// [`Workload::load`](super::Workload::load).
pub fn schema() -> Json {
    let about = "One scenario: a cluster, its clients' load, the faults and the checks.";
    document_schema("harness workload", about, KEYS, REQUIRED)
}
