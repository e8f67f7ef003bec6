//! `grades.json`: all points, for programs. Documented for users in `docs/guides/grading.md`.
//!
//! `unscored` has the violated checks that carry no points. `not_run` counts those of `failed` in which the
//! submission did not run. If it did start, `breakdowns` says why it stopped: `crash`, `limit`, `bypass`, or
//! `midway` for another failure of a node.

use serde_json::{Value as Json, json};

use crate::rubric::{Credit, Rubric};
use crate::score::{CheckScore, ClassScore, ItemScore, SubmissionScore};
use reports::results::json_text;

/// The schema version written by this build. Fields may be added without a new version.
pub const SCHEMA: u64 = 1;

pub fn render(rubric: &Rubric, class: &ClassScore) -> String {
    let items: Vec<Json> = rubric
        .items
        .iter()
        .map(|item| {
            let checks: Vec<Json> =
                item.checks.iter().map(|check| json!({"check": check.check, "of": check.points})).collect();
            let credit = match item.credit {
                Credit::Share => "share",
                Credit::AllOrNothing => "all-or-nothing",
            };
            json!({"item": item.name, "repeats": item.repeats, "credit": credit, "visible": item.visible, "checks": checks})
        })
        .collect();
    let submissions: Vec<Json> = class.submissions.iter().map(of_submission).collect();
    let whole = json!({
        "schema": SCHEMA,
        "rubric": rubric.name,
        "seed": rubric.seed,
        "of": rubric.points(),
        "items": items,
        "submissions": submissions,
    });
    json_text(&whole)
}

fn of_submission(scored: &SubmissionScore) -> Json {
    let (points, of) = scored.points();
    let mut whole = json!({
        "submission": scored.name,
        "points": points,
        "of": of,
        "needs_review": scored.needs_review(),
        "refused": scored.refused,
        "items": scored.items.iter().map(of_item).collect::<Vec<_>>(),
    });
    if !scored.added.is_empty() {
        whole["added"] =
            scored.added.iter().map(|(points, note)| json!({"points": points, "note": note})).collect();
    }
    whole
}

fn of_item(item: &ItemScore) -> Json {
    let (points, of) = item.points();
    let checks: Vec<Json> = item.checks.iter().map(of_check).collect();
    let mut whole = json!({"item": item.name, "points": points, "of": of, "checks": checks});
    // These are absent if empty, so that the files of stored gradings stay as they are.
    if !item.unscored.is_empty() {
        whole["unscored"] = json!(item.unscored);
    }
    let breakdowns = histories::sorted(item.checks.iter().flat_map(|check| &check.breakdowns));
    if !breakdowns.is_empty() {
        whole["breakdowns"] = json!(breakdowns);
    }
    whole
}

fn of_check(check: &CheckScore) -> Json {
    let share = check.failed_share();
    let rounded = |value: f64| (value * 1e4).round() / 1e4;
    let mut whole = json!({
        "check": check.check,
        "points": check.points,
        "of": check.of,
        "passed": check.passed,
        "failed": check.failed,
        "not_run": check.not_run,
        "undecided": check.undecided,
        "missing": check.missing,
        "skipped": check.skipped,
        "failed_share": share.map(|(share, _, _)| rounded(share)),
        "failed_share_95": share.map(|(_, low, high)| [rounded(low), rounded(high)]),
    });
    if let Some(note) = &check.by_hand {
        whole["by_hand"] = json!(note);
    }
    whole
}
