//! `forbid-in-log`: what nodes must not print or log.

use regex::Regex;
use serde_json::json;

use crate::fault::files::FilePattern;
use cluster::Pattern;
use config::types::{Type, either, text, truth};
use config::{Field, Keys, keys};

/// One entry of `forbid-in-log`.
#[derive(Clone, Debug)]
pub struct LogRule {
    pub pattern: Pattern,
    /// `None`: it is for the node's output.
    pub file: Option<FilePattern>,
    /// Whether there need not be such a file.
    pub is_optional: bool,
}

keys! {
    struct RuleKeys {
        /// the regular expression
        "pattern" pattern: Regex = regex().required("pattern = \"^panic:\"");
        /// one or several; a line that matches one of them is allowed
        "except" except: Vec<Regex> =
            either(|val| !val.is_list(), regex().map(|one| vec![one]), regex().list("regular expressions")).or_empty();
        /// a pattern for the end of the path of the node's files that are searched in place of its output
        "file" file: Option<FilePattern> = text().and_then(|_, field| FilePattern::decode(field));
        /// whether the run also counts if no node has such a file
        "optional" is_optional: bool = truth().or(false);
    }
}

pub(super) fn rule() -> Type<LogRule> {
    let short =
        regex().map(|pattern| RuleKeys { pattern, except: Vec::new(), file: None, is_optional: false });
    either(|val| !val.is_table(), short, RuleKeys::table()).map(|keys| {
        let RuleKeys { pattern: regex, except, file, is_optional } = keys;
        LogRule { pattern: Pattern { regex, except }, file, is_optional }
    })
}

fn regex() -> Type<Regex> {
    text().with(json!({ "minLength": 1 })).and_then(compile)
}

fn compile(source: String, item: &Field<'_>) -> Option<Regex> {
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
    Regex::new(&source).map_err(refuse).ok()
}
