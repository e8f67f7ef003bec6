//! `classroom/NAME.json`: the result of a GitHub Classroom grader, in the format that
//! `classroom-resources/autograding-grading-reporter` reads (encoded in base64, from a step's output
//! `result`): `version`, `status`, `max_score`, and `tests` with `name`, `status` and `score`. Students read its log, so it has no hidden items.

use serde_json::{Value as Json, json};

use super::feedback::{BY_HAND, describe_result, of_hidden};
use crate::score::{CheckScore, SubmissionScore, show};
use reports::results::json_text;

pub fn render(scored: &SubmissionScore) -> String {
    let [scored, hidden] = scored.by_visibility();
    let mut tests: Vec<Json> = scored
        .items
        .iter()
        .flat_map(|item| item.checks.iter().map(move |check| (item, check)))
        .map(|(item, check)| {
            json!({
                "name": format!("{}: {}", item.name, check.check),
                "status": status(check),
                "score": check.points.unwrap_or_default(),
                "max_score": check.of,
                "message": format!("{} of {}: {}", show(check.points.unwrap_or_default()), show(check.of), describe_result(check)),
                "test_code": "",
                "filename": "",
                "line_no": 0,
            })
        })
        .collect();
    tests.extend(scored.added.iter().map(|(points, note)| {
        json!({"name": BY_HAND, "status": "pass", "score": points, "max_score": 0, "message": note})
    }));
    if !hidden.items.is_empty() {
        let name = of_hidden(hidden.points().1);
        tests.push(json!({"name": name, "status": "pass", "score": 0, "max_score": 0, "message": ""}));
    }
    let (points, of) = scored.points();
    let status = match (scored.needs_review(), points < of) {
        (true, _) => "error",
        (false, true) => "fail",
        (false, false) => "pass",
    };
    let whole = json!({"version": 1, "status": status, "max_score": of, "tests": tests});
    json_text(&whole)
}

fn status(check: &CheckScore) -> &'static str {
    match (check.needs_review(), check.is_failed()) {
        (true, _) => "error",
        (false, false) => "pass",
        _ => "fail",
    }
}
