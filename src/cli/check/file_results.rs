//! What `harness check` found in one file.

use serde_json::{Map, Value as Json, json};

use crate::check::models::Model;
use crate::check::operations::{Judged, Rung};
use crate::check::{CheckMode, CheckResult, Verdict};

/// The results for one file: as text and as JSON.
pub(super) struct FileResults {
    pub(super) verdict: Verdict,
    pub(super) text: String,
    pub(super) checks: Vec<Json>,
    /// Fields of the file's object in addition to `checks`.
    pub(super) more: Map<String, Json>,
}

impl Default for FileResults {
    fn default() -> Self {
        FileResults { verdict: Verdict::Valid, text: String::new(), checks: Vec::new(), more: Map::new() }
    }
}

/// One check in the output of `--json`. `model` is `None` for a check that has no such field.
pub(super) fn check_json(name: &str, mode: CheckMode, model: Option<Json>, result: &CheckResult) -> Json {
    let fields = [
        ("name", Some(json!(name))),
        ("mode", Some(json!(mode))),
        ("model", model),
        ("verdict", Some(json!(result.verdict))),
        ("reason", Some(json!(result.reason))),
        ("evidence", Some(json!(result.evidence))),
        ("violations", Some(json!(result.violations))),
        ("violations_total", Some(json!(result.violations_total))),
        ("excused", Some(json!(result.excused))),
        ("stats", Some(json!(result.stats))),
    ];
    Json::Object(fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect())
}

pub(super) fn rung_json(rung: &Rung) -> Json {
    json!({
        "name": rung.name,
        "verdict": rung.verdict,
        "implied_by": rung.implied_by,
        "check": rung.judged.as_ref().map(judged_json),
    })
}

pub(super) fn judged_json(Judged { check, options, result }: &Judged) -> Json {
    check_json(check.name, CheckMode::Required, Some(json!(options.model.map(Model::name))), result)
}
