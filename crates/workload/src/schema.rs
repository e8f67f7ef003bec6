//! The JSON Schema of a workload file, derived from the keys that decode it.

use serde_json::{Value as Json, json};

use super::decode::{Document, REQUIRED};
use checks::CHECKS;
use config::{Keys, document_schema};

/// The JSON Schema (draft 2020-12) of a workload file, for editors.
///
/// It does not cover rules that depend on other parts of the file (nodes, times, templates): these are checked by
/// [`Workload::load`](super::Workload::load).
pub fn schema() -> Json {
    let about = "One scenario: a cluster, its clients' load, the faults and the checks.";
    let mut schema = document_schema("harness workload", about, Document::keys());
    // Checkers bring their own names and kinds of violation.
    let only = |names: Vec<&str>| json!({ "propertyNames": { "enum": names } });
    schema["if"] = json!({ "anyOf": [{ "required": ["checkers"] }, { "required": ["include"] }] });
    schema["else"] = json!({ "required": ["checks"], "properties": {
        "checks": only(CHECKS.iter().map(|check| check.name).collect()),
        "hints": only(crate::sections::hints::keys().collect()),
    } });
    // What must be there may come from an included file.
    let mut whole = json!({ "required": REQUIRED });
    for name in REQUIRED {
        for rule in ["required", "oneOf", "anyOf"] {
            if let Some(own) =
                schema["properties"][name].as_object_mut().and_then(|table| table.shift_remove(rule))
            {
                whole["properties"][name][rule] = own;
            }
        }
    }
    schema["anyOf"] = json!([whole, { "required": ["include"] }]);
    schema
}

/// The same for a file that workloads include. It need not have anything, as others may have the rest.
pub fn of_part() -> Json {
    let mut schema =
        document_schema("part of a harness workload", "Keys that workloads include.", Document::keys());
    let tables = schema["properties"].as_object_mut().into_iter().flat_map(|keys| keys.values_mut());
    for table in tables.filter(|it| it["type"] == "object").filter_map(Json::as_object_mut) {
        table.retain(|rule, _| !["required", "oneOf", "anyOf"].contains(&&**rule));
    }
    schema
}
