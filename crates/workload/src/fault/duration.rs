//! How a duration is written.

use serde_json::{Value as Json, json};

/// JSON Schema of a duration.
pub fn duration_schema() -> Json {
    json!({
        "type": "string",
        "description": "a duration with its unit: \"200ms\", \"3s\", \"1m 30s\"",
        "pattern": "^\\s*([0-9]+(\\.[0-9]+)?\\s*(nanos|nsec|ns|usec|us|µs|millis|msec|ms|seconds|second|secs|sec|s|\
            minutes|minute|mins|min|m|hours|hour|hrs|hr|h|days|day|d)\\s*)+$"
    })
}
