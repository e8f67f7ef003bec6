//! `forbid-in-log`: what nodes must not print or log.

use regex::Regex;
use serde_json::{Value as Json, json};

use super::{text_schema, truth_schema};
use crate::LogRule;
use crate::fault::files::FilePattern;
use cluster::Pattern;
use config::{Field, Key, Val, key, table_schema};

const KEYS: &[Key] = &[
    key("pattern", "the regular expression", text_schema),
    key(
        "except",
        "one or several; a line that matches one of them is allowed",
        || json!({ "anyOf": [text_schema(), { "type": "array", "items": text_schema() }] }),
    ),
    key(
        "file",
        "a pattern for the end of the path of the node's files that are searched in place of its output",
        text_schema,
    ),
    key("optional", "whether the run also counts if no node has such a file (default false)", truth_schema),
];

pub(super) fn schema() -> Json {
    json!({ "type": "array", "items": { "anyOf": [{ "type": "string", "minLength": 1 }, table_schema(KEYS, &["pattern"])] } })
}

pub(super) fn rules(field: &Field<'_>) -> Option<Vec<LogRule>> {
    Some(field.items("regular expressions")?.iter().filter_map(rule).collect())
}

fn rule(item: &Field<'_>) -> Option<LogRule> {
    if !matches!(item.node.val, Val::Table(_)) {
        return Some(LogRule {
            pattern: Pattern { regex: regex(item)?, except: Vec::new() },
            file: None,
            is_optional: false,
        });
    }
    let section = item.section(&item.path, KEYS)?;
    let except = section.field("except").into_iter().flat_map(|field| match field.node.val {
        Val::List(_) => field.items("regular expressions").unwrap_or_default(),
        _ => vec![field],
    });
    let except = except.filter_map(|field| regex(&field)).collect();
    Some(LogRule {
        file: section.field("file").and_then(|field| FilePattern::decode(&field)),
        is_optional: section.field("optional").and_then(|field| field.truth()).unwrap_or_default(),
        pattern: Pattern { regex: regex(&section.required("pattern", "pattern = \"^panic:\"")?)?, except },
    })
}

fn regex(item: &Field<'_>) -> Option<Regex> {
    let source = item.text()?;
    if source.is_empty() {
        item.fail("is empty, and so matches every line", "expected a regular expression such as \"^panic:\"");
    }
    let refuse = |error: regex::Error| {
        // The message has several lines; the last one is the reason.
        let text = error.to_string();
        let reason = text.lines().last().unwrap_or_default().trim().trim_start_matches("error: ");
        let help = source
            .contains("(?!")
            .then(|| "an exception is written { pattern = \"…\", except = \"…\" }".to_owned());
        item.fail_help("is not a regular expression", reason, help);
    };
    Regex::new(source).map_err(refuse).ok()
}
