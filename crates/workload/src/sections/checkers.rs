//! `[checkers]`: the user's own checks, which are programs.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::{is_plain_name, or_default, plain_name_schema, text_schema, truth_schema};
use crate::fault::kinds::duration_schema;
use crate::render::render_program;
use config::{Entry, Field, Key, Section, built_in, key, table_schema};
use histories::history::checker::{Checker, Role};

const TIMEOUT: Duration = Duration::from_secs(60);

const KEYS: &[Key] = &[
    key("command", "a checker: it reads all operations, and prints what it found", text_schema),
    key(
        "model",
        "in place of `command`, a model against which the operations must be linearizable",
        text_schema,
    ),
    key(
        "dir",
        "its working directory, in which its files are found (default: the workload's folder)",
        text_schema,
    ),
    key("by-key", "whether the model is that of one key, and each key is checked alone", truth_schema)
        .or("true"),
    key(
        "about",
        "the promise that it checks, in a sentence, which reports show with its violations",
        text_schema,
    ),
    key(
        "sees",
        "what a checker gets besides the operations: `faults`, and the `failed-outputs` of a client program",
        || json!({ "type": "array", "uniqueItems": true, "items": { "enum": Checker::SIGHTS } }),
    ),
    key("timeout", "how long a checker may run, and a model may take for one answer", duration_schema)
        .or("60s"),
];

pub(crate) fn schema() -> Json {
    let mut checker = table_schema(KEYS, &[]);
    checker["oneOf"] = json!([{ "required": ["command"] }, { "required": ["model"] }]);
    json!({ "type": "object", "propertyNames": plain_name_schema(), "additionalProperties": checker })
}

/// The checkers, without those that have mistakes.
pub(crate) fn checkers(
    table: &Field<'_>,
    vars: &BTreeMap<String, String>,
    workload_dir: &Path,
) -> Vec<Checker> {
    let entries = table.entries("a table for each checker: [checkers.seats]").unwrap_or_default();
    entries.iter().filter_map(|(entry, field)| checker(entry, field, vars, workload_dir)).collect()
}

fn checker(
    entry: &Entry,
    field: &Field<'_>,
    vars: &BTreeMap<String, String>,
    workload_dir: &Path,
) -> Option<Checker> {
    let name = &entry.key;
    let refuse =
        |why: &str, expected| field.sink.fail(&entry.key_at, format!("{name:?} {why}"), expected, None);
    if !is_plain_name(name) {
        refuse("is no name for a checker", "expected letters, digits, -, _ and .");
    } else if !checks::own::is_free(name) {
        refuse("is the name of a built-in check", "expected another name for your checker");
    }
    let section = field.section(&format!("[checkers.{name}]"), KEYS)?;
    let by_key = or_default(section.field("by-key"), true, |field| field.truth());
    let (command, role) = match (section.field("command"), section.field("model")) {
        (Some(_), Some(model)) => {
            return model
                .refuse("does not go with `command`", "expected a table of its own for each program");
        }
        (None, Some(model)) => (model, Role::of_model(by_key?)),
        _ => {
            if let Some(field) = section.field("by-key") {
                field.fail("is for a `model`", "a checker gets the operations on all keys");
            }
            (section.required("command", "command = \"python3 seats.py\", or a `model`")?, Role::Checker)
        }
    };
    let timeout = or_default(section.field("timeout"), TIMEOUT, |field| {
        field.duration(Duration::from_millis(100)..=Duration::from_secs(24 * 3600))
    });
    let about =
        or_default(section.field("about"), role.promise(name), |field| field.text().map(str::to_owned));
    let mut checker = program(&section, &command, vars, workload_dir)?;
    (checker.name, checker.about, checker.role) = (name.clone(), about?, role);
    checker.timeout_ms = timeout?.as_millis() as u64;
    if let Some(field) = section.field("sees") {
        if role != Role::Checker {
            return field
                .refuse("is for a `command`", "a model gets only the operations that may have happened");
        }
        let sights = field.items("words")?.into_iter().filter_map(|item| item.word(&Checker::SIGHTS));
        sights.for_each(|sight| checker.show(sight));
    }
    Some(checker)
}

/// The words and the folder of a program that runs unconfined: `command`, and `dir` of its `section`.
pub(super) fn program(
    section: &Section<'_>,
    command: &Field<'_>,
    vars: &BTreeMap<String, String>,
    workload_dir: &Path,
) -> Option<Checker> {
    // In a grading this is the submission, which must have no part in judging itself.
    let mut vars = vars.clone();
    vars.remove("node");
    // What a file says does not fall back on the current directory, which may be that of a submission.
    let base = |field: &Field<'_>| if field.node.at.flag.is_some() { Path::new(".") } else { workload_dir };
    let dir = or_default(section.field("dir"), base(command).to_owned(), |field| {
        let dir = base(field).join(field.text()?);
        let is_built_in = |name: String| built_in::within(&format!("{name}/")).next().is_some();
        if !dir.is_dir() && !built_in::below_folder(&dir).is_some_and(is_built_in) {
            return field
                .refuse(format!("is {}, which is no folder", dir.display()), "expected one that exists");
        }
        Some(dir)
    })?;
    let words = render_program(command.text()?, &vars, &[&dir]);
    let mut program = Checker::default();
    program.command = words.map_err(|error| command.fail(error.message, error.hint)).ok()?;
    program.dir = std::path::absolute(&dir).unwrap_or(dir);
    Some(program)
}
