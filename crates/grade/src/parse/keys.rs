//! The keys of a rubric.

use std::collections::BTreeMap;
use std::path::{Component, Path};
use std::time::Duration;

use serde_json::{Value as Json, json};

use crate::rubric::{CheckPoints, Credit, DIR, Time};
use config::types::{Type, by_hand, duration, number, one_of, scalar, size, text, truth, whole};
use config::units::{DAY, SECOND};
use config::{Field, Keys, Node, Val, document_schema, keys};
use workload::title;

pub(super) const EXAMPLE_OF_NODE: &str = "node = \"python3 {{ dir }}/node.py\"";

keys! {
    pub(super) struct RubricKeys {
        /// the rubric's name
        "name" name: String = name().required("name = \"Lab 2\"");
        /// what it is about
        "about" about: String = text().or_empty();
        /// the seed from which that of each run is derived
        "seed" seed: u64 = whole(0..=i64::MAX as u64).or(1);
        /// how often each item is run, unless it says otherwise
        "repeats" repeats: u32 = repeats().or(1);
        /// how long a run may take, unless its item says otherwise
        "timeout" timeout: Duration = time_limit().or("5m");
        /// whether items run in real or in simulated time, unless they say otherwise
        "time" time: Time = one_of(&Time::ALL).or(Time::Real);
        /// what is asked of a submission, and how it starts
        "submission" = SubmissionKeys::table().required("[submission]");
        /// a workload and its points
        "item" = ItemKeys::table().list("tables").with(json!({ "minItems": 1 })).required("[[item]]");
        /// a solution with the points that it should get, for `harness grade --references`
        "reference" = ReferenceKeys::table().list("tables");
    }
}

keys! {
    /// How a submission is built and started.
    pub(super) struct StartKeys in "[[submission.alternative]]" {
        /// how a node starts; {{ dir }} is the submission's folder
        "node" node: Option<String> = text().and_then(own_command);
        /// further commands like `node`, each for the workloads' variable of that name
        "programs" programs: BTreeMap<String, String> = Type::new(|| table_of(&text()), programs).or_empty();
        /// files that must be there
        "requires" requires: Vec<String> = text().and_then(required_file).list("file names").or_empty();
        /// a command that is run once in the submission's folder
        "build" build: Option<String> = text().and_then(command);
    }
}

keys! {
    pub(super) struct SubmissionKeys in "[submission]" {
        /// another way to build and start, for submissions that have its files instead
        "alternative" = StartKeys::table().with(json!({ "required": ["node", "requires"] })).list("tables");
        /// instead of `node`: true if the submission's Compose file starts the nodes, or the path of that file
        "compose" = by_hand(|| json!({ "type": ["boolean", "string"] }));
        /// with `compose`: the images that a submission may use and build on
        "images" images: Vec<String> = text().list("names of images").or_empty();
        /// how long the build may take (default 60s, and 10m for each image of `compose`)
        "build-timeout" build_timeout: Option<Duration> = time_limit();
        /// whether the build may use the network
        "build-network" build_network: bool = truth().or(false);
        /// environment of the build and of the nodes
        "env" env: BTreeMap<String, String> = scalars();
        /// what a node may use, as in a workload's [cluster.limits]
        "limits" limits: Vec<String> = Type::new(|| table_of(&scalar()), assignments).or_empty();
        /// the most a submission may have, unpacked
        "max-size" max_size: u64 = size("50MiB").or("50MiB");
        ..StartKeys;
    }
}

keys! {
    pub(super) struct ItemKeys in "[[item]]" {
        /// the workload file, relative to the rubric
        "workload" workload: String = text().required("workload = \"../lab2/outage.toml\"");
        /// its name; absent: that of the workload file
        "name" name: Option<String> = name();
        /// what it tests
        "about" about: String = text().or_empty();
        /// how often it is run
        "repeats" repeats: Option<u32> = repeats();
        /// how long a run may take
        "timeout" timeout: Option<Duration> = time_limit();
        /// real for an item about data races or speed, which simulated time does not test
        "time" time: Option<Time> = one_of(&Time::ALL);
        /// settings that override the workload's
        "set" set: Vec<String> = Type::new(|| json!({ "type": "object" }), assignments).or_empty();
        /// variables that override the workload's
        "vars" vars: BTreeMap<String, String> = scalars();
        /// the points of each check
        "checks" checks: Vec<CheckPoints> = Type::new(|| table_of(&points()), check_points)
            .with(json!({ "minProperties": 1 }))
            .required("checks = { convergence = 10 }");
        /// how repeats become points
        "credit" credit: Credit = one_of(&Credit::ALL).or(Credit::Share);
        /// whether students see it
        "visible" visible: bool = truth().or(true);
    }
}

keys! {
    pub(super) struct ReferenceKeys in "[[reference]]" {
        /// its name
        "name" name: String = name().required("name = \"solution\"");
        /// its folder, relative to the rubric, which is graded as a submission
        "dir" dir: Option<String> = text();
        /// how its nodes start, instead of the command of [submission]
        "node" node: Option<String> = text();
        /// the points that it should get, or the least and the most
        "points" = by_hand(|| {
            json!({ "type": ["number", "array"], "minimum": 0, "minItems": 2, "maxItems": 2,
                    "items": { "type": "number", "minimum": 0 } })
        })
        .required("points = 100");
    }
}

/// JSON Schema (draft 2020-12) of a rubric, for editors.
pub fn schema() -> Json {
    document_schema("harness rubric", "What a class's submissions are graded on.", RubricKeys::keys())
}

fn table_of<T: 'static>(value: &Type<T>) -> Json {
    json!({ "type": "object", "additionalProperties": value.schema() })
}

fn name() -> Type<String> {
    text().with(json!({ "pattern": title::PATTERN })).and_then(|name, field| match title::is_title(&name) {
        true => Some(name),
        false => field.refuse(format!("is {name:?}"), title::EXPECTED),
    })
}

fn repeats() -> Type<u32> {
    whole(1..=1000)
}

fn time_limit() -> Type<Duration> {
    duration(SECOND..=DAY)
}

fn points() -> Type<f64> {
    number(0.0..=1e6)
}

fn check_points(field: &Field<'_>) -> Option<Vec<CheckPoints>> {
    let all: Vec<_> =
        field.each_entry("a table of points, { convergence = 10 }", |_, value| points().decode(value))?;
    if all.is_empty() {
        return field.refuse("is empty", "expected at least one check, { convergence = 10 }");
    }
    Some(all.into_iter().map(|(check, points)| CheckPoints { check, points }).collect())
}

/// A table of strings, numbers and booleans, as text.
fn scalars() -> Type<BTreeMap<String, String>> {
    let text = |value: &Field<'_>| match value.node.val {
        // As TOML writes it, so that 1.0 keeps its point.
        Val::Float(_) => Some(value.node.to_toml().to_string()),
        _ => value.scalar(),
    };
    Type::new(|| table_of(&scalar()), move |field| field.each_entry("a table", |_, value| text(value)))
        .or_empty()
}

fn programs(field: &Field<'_>) -> Option<BTreeMap<String, String>> {
    field.each_entry("a table of commands", |entry, value| match entry.key.as_str() {
        "node" => value.refuse("is no further program", "expected `node` beside `programs`"),
        _ => own_command(value.text()?.to_owned(), value),
    })
}

fn own_command(text: String, field: &Field<'_>) -> Option<String> {
    if !text.contains(DIR) {
        return field.refuse(
            format!("is {text:?}"),
            format!("expected a command with {DIR}, the submission's folder"),
        );
    }
    Some(text)
}

pub(super) fn required_file(text: String, field: &Field<'_>) -> Option<String> {
    let inside = |part: Component<'_>| matches!(part, Component::Normal(_) | Component::CurDir);
    if text.is_empty() || !Path::new(&text).components().all(inside) {
        return field.refuse(format!("is {text:?}"), "expected a path within the submission's folder");
    }
    Some(text)
}

fn command(text: String, field: &Field<'_>) -> Option<String> {
    if !shell_words::split(&text).is_ok_and(|words| !words.is_empty()) {
        return field.refuse(format!("is {text:?}"), "expected a command, as in \"make\"");
    }
    Some(text)
}

/// Converts `{ "load.rate" = 50 }` or `{ load = { rate = 50 } }` to `load.rate=50`.
fn assignments(field: &Field<'_>) -> Option<Vec<String>> {
    fn flatten(path: &str, node: &Node) -> Vec<String> {
        let Val::Table(table) = &node.val else { return vec![format!("{path}={}", node.to_toml())] };
        table
            .entries
            .iter()
            .flat_map(|entry| flatten(&format!("{path}.{}", entry.key), &entry.node))
            .collect()
    }
    Some(field.entries("a table")?.iter().flat_map(|(entry, _)| flatten(&entry.key, &entry.node)).collect())
}
