//! `[checkers]`: the user's own checks, which are programs.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value as Json, json};

use super::{by_plain_name, is_plain_name, with_either};
use crate::render::render_program;
use config::types::{millis, one_of, text, truth};
use config::units::{DAY, MS};
use config::{Entry, Field, Keys, Section, built_in, keys};
use histories::history::checker::{Checker, Role};

keys! {
    struct CheckerKeys {
        /// a checker: it reads all operations, and prints what it found
        "command" = text();
        /// in place of `command`, a model against which the operations must be linearizable
        "model" = text();
        /// its working directory, in which its files are found (default: the workload's folder)
        "dir" = text();
        /// whether the model is that of one key, and each key is checked alone
        "by-key" by_key: bool = truth().or(true);
        /// the promise that it checks, in a sentence, which reports show with its violations
        "about" about: Option<String> = text();
        /// what a checker gets besides the operations: `faults`, and the `failed-outputs` of a client program
        "sees" sees: Vec<&'static str> =
            one_of(&Checker::SIGHTS).list("words").with(json!({ "uniqueItems": true })).or_empty();
        /// how long a checker may run, and a model may take for one answer
        "timeout" timeout_ms: u64 = millis(100 * MS..=DAY).or("60s");
    }
}

pub(crate) fn schema() -> Json {
    by_plain_name(with_either(CheckerKeys::schema(), "command", "model"))
}

/// The checkers, without those that have mistakes.
pub(crate) fn checkers(table: &Field<'_>, vars: &BTreeMap<String, String>) -> Vec<Checker> {
    let entries = table.entries("a table for each checker: [checkers.seats]").unwrap_or_default();
    entries.iter().filter_map(|(entry, field)| checker(entry, field, vars)).collect()
}

fn checker(entry: &Entry, field: &Field<'_>, vars: &BTreeMap<String, String>) -> Option<Checker> {
    let name = &entry.key;
    if !is_plain_name(name) {
        let title = format!("{name:?} is no name for a checker");
        field.sink.fail(&entry.key_at, title, "expected letters, digits, -, _ and .", None);
    }
    let section = field.section(&format!("[checkers.{name}]"), CheckerKeys::keys())?;
    let CheckerKeys { by_key, about, sees, timeout_ms } = CheckerKeys::read_leniently(&section)?;
    let (command, role) = match (section.field("command"), section.field("model")) {
        (Some(_), Some(model)) => {
            return model
                .refuse("does not go with `command`", "expected a table of its own for each program");
        }
        (None, Some(model)) => {
            section.reject(
                "sees",
                "is for a `command`",
                "a model gets only the operations that may have happened",
            );
            (model, Role::of_model(by_key))
        }
        _ => {
            section.reject("by-key", "is for a `model`", "a checker gets the operations on all keys");
            (section.required("command", "command = \"python3 seats.py\", or a `model`")?, Role::Checker)
        }
    };
    let mut checker = program(&section, &command, vars)?;
    checker.about = about.unwrap_or_else(|| role.promise(name));
    (checker.name, checker.role, checker.timeout_ms) = (name.clone(), role, timeout_ms);
    sees.into_iter().for_each(|sight| checker.show(sight));
    Some(checker)
}

/// The words and the folder of a program that runs unconfined: `command`, and `dir` of its `section`.
pub(super) fn program(
    section: &Section<'_>,
    command: &Field<'_>,
    vars: &BTreeMap<String, String>,
) -> Option<Checker> {
    // In a grading this is the submission, which must have no part in judging itself.
    let mut vars = vars.clone();
    vars.remove("node");
    // What a file says does not fall back on the current directory, which may be that of a submission.
    let base =
        |field: &Field<'_>| if field.node.at.flag.is_some() { Path::new(".") } else { section.sink().folder };
    let dir = section.field("dir").map_or(Some(base(command).to_owned()), |field| {
        let dir = base(&field).join(field.text()?);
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
