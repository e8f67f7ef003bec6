//! `gradescope/NAME.json`: the `results/results.json` of a Gradescope autograder, as documented at
//! <https://gradescope-autograders.readthedocs.io/en/latest/specs/>: `score`, `output`, `visibility`, `tests`
//! with `score`, `max_score`, `status`, `name`, `number`, `output`, `visibility`.
//!
//! Students see only this, so `output` contains the text of `feedback.md`. The optional `execution_time` is
//! omitted, as it is different each time. Items that students may not see are `hidden`.

use serde_json::{Value as Json, json};

use super::feedback::{self, describe_result};
use crate::journal::KnownResults;
use crate::rubric::Rubric;
use crate::score::{CheckScore, SubmissionScore, show};
use reports::results::json_text;
use reports::style::clean;

pub fn render(rubric: &Rubric, scored: &SubmissionScore, known: &KnownResults) -> String {
    let mut tests = Vec::new();
    for (at, item) in scored.items.iter().enumerate() {
        for (place, check) in item.checks.iter().enumerate() {
            let visibility = if item.visible { "visible" } else { "hidden" };
            tests.push(json!({
                "name": format!("{}: {}", item.name, check.check),
                "name_format": "text",
                "number": format!("{}.{}", at + 1, place + 1),
                "score": check.points.unwrap_or_default(),
                "max_score": check.of,
                "status": if !check.is_failed() && !check.needs_review() { "passed" } else { "failed" },
                "output": clean(&describe_result(check)),
                "output_format": "text",
                "tags": [item.name],
                "visibility": visibility,
                "extra_data": extra(check),
            }));
        }
    }
    if let [_, hidden] = scored.by_visibility()
        && !hidden.items.is_empty()
    {
        // Gradescope withholds the total only while a test is still to be shown.
        let output = format!("{} of {} points", show(hidden.points().0), show(hidden.points().1));
        tests.push(json!({"name": "Hidden tests", "output": output, "visibility": "after_published"}));
    }
    let whole = json!({
        "score": scored.points().0,
        "output": feedback::render(rubric, scored, known),
        "output_format": "md",
        "visibility": "visible",
        "stdout_visibility": "hidden",
        "tests": tests,
    });
    json_text(&whole)
}

fn extra(check: &CheckScore) -> Json {
    json!({"passed": check.passed, "failed": check.failed, "undecided": check.undecided, "missing": check.missing})
}
