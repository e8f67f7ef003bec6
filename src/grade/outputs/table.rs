//! Formats the class for the terminal.

use std::fmt::Write as _;

use super::feedback::word;
use crate::grade::rubric::Rubric;
use crate::grade::score::{CheckScore, ClassScore, ItemScore, SubmissionScore, show};
use crate::report::style::{Paint, Style, clean, one_line};

/// One row per submission, followed by the checks that most submissions fail.
pub fn render(rubric: &Rubric, class: &ClassScore, style: &Style) -> String {
    let mut headers = vec!["submission", "points"];
    headers.extend(rubric.items.iter().map(|item| item.name.as_str()));
    let rows: Vec<Vec<String>> = class
        .submissions
        .iter()
        .map(|scored| {
            let (points, of) = scored.points();
            let review = if scored.needs_review() { " ?" } else { "" };
            let mut row = vec![scored.name.clone(), format!("{} of {}{review}", show(points), show(of))];
            row.extend(scored.items.iter().map(|item| {
                let (points, of) = item.points();
                let found = item.checks.iter().filter(|check| check.found_something());
                let mut failed: Vec<&str> = found.map(|check| check.check.as_str()).collect();
                failed.extend(item.checks.iter().any(|check| check.not_run > 0).then_some(NOT_RUN));
                let open = item.checks.iter().any(|check| check.needs_review());
                let mark = if open { " ?" } else { "" };
                match failed.is_empty() {
                    true => format!("{} of {}{mark}", show(points), show(of)),
                    false => format!("{} of {}{mark} ✗ {}", show(points), show(of), failed.join(", ")),
                }
            }));
            row
        })
        .collect();
    let paint = |column: usize, text: &str| match column {
        0 | 1 => None,
        _ if text.contains('✗') => Some(Paint::Bad),
        _ if text.contains('?') => Some(Paint::Doubt),
        _ => Some(Paint::Good),
    };
    let mut out = style.table(&headers, &rows, paint) + "\n";
    let worst = failures(class);
    if !worst.is_empty() {
        out.push_str("\nWhat most of the class fails\n");
        for (name, failing, all) in worst.iter().take(5) {
            let _ = writeln!(out, "  {name}: {failing} of {all}");
        }
    }
    let review: Vec<String> = class
        .submissions
        .iter()
        .filter(|scored| scored.needs_review())
        .map(|scored| {
            if let Some(why) = &scored.refused {
                return format!("  {}: {}", scored.name, one_line(&clean(why), usize::MAX));
            }
            let checks = scored.items.iter().flat_map(|item| {
                let open = item.checks.iter().filter(|check| check.needs_review());
                open.map(move |check| format!("{} {} ({})", item.name, check.check, word(check)))
            });
            format!("  {}: {}", scored.name, checks.collect::<Vec<_>>().join(", "))
        })
        .collect();
    if !review.is_empty() {
        let _ = writeln!(out, "\n? somebody has to look\n{}", review.join("\n"));
    }
    out
}

/// Shown in place of the check's name if a submission did not run.
const NOT_RUN: &str = "does not run";

/// (`item: check`, number of submissions that failed it, number for which it was decided), most failures first, without
/// checks that nobody failed. A submission that did not run is counted once for that, not for each check.
pub(super) fn failures(class: &ClassScore) -> Vec<(String, usize, usize)> {
    let Some(first) = class.submissions.first() else { return Vec::new() };
    let mut found = Vec::new();
    let idle_in = |item: &ItemScore| item.checks.iter().all(CheckScore::never_ran);
    let (idle, running): (Vec<&SubmissionScore>, Vec<&SubmissionScore>) =
        class.submissions.iter().partition(|scored| scored.items.iter().all(idle_in));
    if !idle.is_empty() {
        found.push((NOT_RUN.to_owned(), idle.len(), class.submissions.len()));
    }
    for (at, item) in first.items.iter().enumerate() {
        let idle = running.iter().filter(|scored| idle_in(&scored.items[at])).count();
        if idle > 0 {
            found.push((format!("{}: {NOT_RUN}", item.name), idle, running.len()));
        }
        for (place, check) in item.checks.iter().enumerate() {
            let scores = running.iter().map(|scored| &scored.items[at].checks[place]);
            let decided: Vec<_> =
                scores.filter(|score| score.points.is_some() && !score.never_ran()).collect();
            let failing = decided.iter().filter(|score| score.found_something()).count();
            if failing > 0 {
                found.push((format!("{}: {}", item.name, check.check), failing, decided.len()));
            }
        }
    }
    found.sort_by(|one, other| other.1.cmp(&one.1).then_with(|| one.0.cmp(&other.0)));
    found
}
