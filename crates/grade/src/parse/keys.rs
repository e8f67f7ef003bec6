//! The keys of a rubric, used for decoding, suggestions and the schema for editors.

use serde_json::{Value as Json, json};

use config::{Key, document_schema, key, table_schema};

pub(super) const MAX_REPEATS: u64 = 1000;
pub(super) const MAX_POINTS: f64 = 1e6;

fn text() -> Json {
    json!({ "type": "string" })
}

fn name() -> Json {
    json!({ "type": "string", "pattern": workload::title::PATTERN })
}

fn duration() -> Json {
    json!({ "type": "string", "examples": ["90s", "5m"] })
}

fn repeats() -> Json {
    json!({ "type": "integer", "minimum": 1, "maximum": MAX_REPEATS })
}

fn scalars() -> Json {
    json!({ "type": "object", "additionalProperties": { "type": ["string", "number", "boolean"] } })
}

/// Top-level keys.
pub(super) const TOP: &[Key] = &[
    key("name", "the rubric's name", name),
    key("about", "what it is about", text),
    key(
        "seed",
        "the seed from which that of each run is derived (default 1)",
        || json!({ "type": "integer", "minimum": 0, "maximum": i64::MAX }),
    ),
    key("repeats", "how often each item is run, unless it says otherwise (default 1)", repeats),
    key("timeout", "how long a run may take, unless its item says otherwise (default 5m)", duration),
    key("submission", "what is asked of a submission, and how it starts", || table_schema(SUBMISSION, &[])),
    key(
        "item",
        "a workload and its points",
        || json!({ "type": "array", "minItems": 1, "items": table_schema(ITEM, &["workload", "checks"]) }),
    ),
    key(
        "reference",
        "a solution with the points that it should get, for `harness grade --references`",
        || json!({ "type": "array", "items": table_schema(REFERENCE, &["name", "points"]) }),
    ),
];

const NODE: Key = key("node", "how a node starts; {{ dir }} is the submission's folder", text);
const PROGRAMS: Key = key(
    "programs",
    "further commands like `node`, each for the workloads' variable of that name",
    || json!({ "type": "object", "additionalProperties": { "type": "string" } }),
);
const REQUIRES: Key =
    key("requires", "files that must be there", || json!({ "type": "array", "items": { "type": "string" } }));
const BUILD: Key = key("build", "a command that is run once in the submission's folder", text);

pub(super) const ALTERNATIVE: &[Key] = &[NODE, PROGRAMS, REQUIRES, BUILD];

pub(super) const SUBMISSION: &[Key] = &[
    NODE,
    PROGRAMS,
    key(
        "alternative",
        "another way to build and start, for submissions that have its files instead",
        || json!({ "type": "array", "items": table_schema(ALTERNATIVE, &["node", "requires"]) }),
    ),
    key(
        "compose",
        "instead of `node`: true if the submission's Compose file starts the nodes, or the path of that file",
        || json!({ "type": ["boolean", "string"] }),
    ),
    key(
        "images",
        "with `compose`: the images that a submission may use and build on",
        || json!({ "type": "array", "items": { "type": "string" } }),
    ),
    REQUIRES,
    BUILD,
    key(
        "build-timeout",
        "how long the build may take (default 60s, and 10m for each image of `compose`)",
        duration,
    ),
    key(
        "build-network",
        "whether the build may use the network (default false)",
        || json!({ "type": "boolean" }),
    ),
    key("env", "environment of the build and of the nodes", scalars),
    key("limits", "what a node may use, as in a workload's [cluster.limits]", scalars),
    key("max-size", "the most a submission may have, unpacked (default 50MiB)", text),
];

pub(super) const ITEM: &[Key] = &[
    key("workload", "the workload file, relative to the rubric", text),
    key("name", "its name; absent: that of the workload file", name),
    key("about", "what it tests", text),
    key("repeats", "how often it is run", repeats),
    key("timeout", "how long a run may take", duration),
    key("set", "settings that override the workload's", || json!({ "type": "object" })),
    key("vars", "variables that override the workload's", scalars),
    key("checks", "the points of each check", || {
        json!({ "type": "object", "minProperties": 1,
                    "additionalProperties": { "type": "number", "minimum": 0, "maximum": MAX_POINTS } })
    }),
    key(
        "credit",
        "how repeats become points (default share)",
        || json!({ "enum": ["share", "all-or-nothing"] }),
    ),
    key("visible", "whether students see it (default true)", || json!({ "type": "boolean" })),
];

pub(super) const REFERENCE: &[Key] = &[
    key("name", "its name", name),
    key("dir", "its folder, relative to the rubric, which is graded as a submission", text),
    key("node", "how its nodes start, instead of the command of [submission]", text),
    key("points", "the points that it should get, or the least and the most", || {
        json!({ "type": ["number", "array"], "minimum": 0, "minItems": 2, "maxItems": 2,
                "items": { "type": "number", "minimum": 0 } })
    }),
];

/// JSON Schema (draft 2020-12) of a rubric, for editors.
pub fn schema() -> Json {
    let about = "What a class's submissions are graded on.";
    document_schema("harness rubric", about, TOP, &["name", "submission", "item"])
}
