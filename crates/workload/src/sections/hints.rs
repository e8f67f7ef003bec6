//! `[hints]`: the advice of a workload's author for each kind of violation, and for each mistake that a cause shows.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use checks::Mistake;
use checks::kinds::KINDS;
use config::{Field, did_you_mean};

/// The maximum length of a hint, in characters. It has to fit on a screen with its finding.
const MAX_LENGTH: usize = 600;

pub(crate) fn schema() -> Json {
    json!({ "type": "object", "additionalProperties": { "type": "string", "pattern": "\\S", "maxLength": MAX_LENGTH } })
}

/// What a hint can be for, in a workload without checkers.
pub(crate) fn keys() -> impl Iterator<Item = &'static str> + Clone {
    KINDS.iter().map(|kind| kind.name).chain(Mistake::ALL.map(Mistake::name))
}

/// The valid hints by key. With `has_checkers` any kind may occur.
pub(crate) fn hints(table: &Field<'_>, has_checkers: bool) -> BTreeMap<String, String> {
    let mut hints = BTreeMap::new();
    for (entry, field) in table.entries("a table").unwrap_or_default() {
        let name = entry.key.as_str();
        if !keys().any(|key| key == name) && !has_checkers {
            let label = match checks::find(name) {
                Some(_) => format!("this is a check; `harness explain {name}` lists its kinds"),
                None => did_you_mean(name, keys(), "`harness explain` lists the kinds"),
            };
            field.sink.fail(
                &entry.key_at,
                format!("unknown kind of violation `{name}` in [hints]"),
                label,
                None,
            );
        } else if let Some(text) = field.text() {
            match text.chars().count() {
                _ if text.trim().is_empty() => field.fail("is empty", "expected a sentence or two"),
                length if length > MAX_LENGTH => {
                    field.fail(format!("has {length} characters"), format!("expected at most {MAX_LENGTH}"));
                }
                _ => hints.extend([(name.to_owned(), text.trim().to_owned())]),
            }
        }
    }
    hints
}
