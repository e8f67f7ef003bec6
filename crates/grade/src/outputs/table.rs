//! Formats the class for the terminal.

use std::fmt::Write as _;

use super::common::{NOT_RUN, failures};
use super::feedback::word;
use crate::rubric::Rubric;
use crate::score::{CheckScore, ClassScore, ItemScore, show};
use reports::style::{Paint, Style, clean, one_line};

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
                let mark = if item.checks.iter().any(CheckScore::needs_review) { " ?" } else { "" };
                let mut cell = item.shown() + mark;
                let unscored = item.unscored.iter().map(String::as_str).collect();
                for (sign, names) in [('✗', failed(item)), ('!', unscored)] {
                    if !names.is_empty() {
                        let _ = write!(cell, " {sign} {}", names.join(", "));
                    }
                }
                cell
            }));
            row
        })
        .collect();
    let paint = |column: usize, text: &str| match column {
        0 | 1 => None,
        _ if text.contains('✗') => Some(Paint::Bad),
        _ if text.contains(['?', '!']) => Some(Paint::Doubt),
        _ => Some(Paint::Good),
    };
    let mut out = style.table(&headers, &rows, paint) + "\n";
    let worst = failures(class);
    if !worst.is_empty() {
        out.push_str("\nWhat most of the class fails\n");
        for common in worst.iter().take(5) {
            let _ = writeln!(out, "  {}: {} of {}", common.title(), common.failing.len(), common.decided);
        }
    }
    out + &remarks(class)
}

/// What has cost points in an item: checks, and failures of the program itself.
pub(super) fn failed(item: &ItemScore) -> Vec<&str> {
    let found = item.checks.iter().filter(|check| check.found_something());
    let mut failed: Vec<&str> = found.map(|check| check.check.as_str()).collect();
    failed.extend(own_failures(item));
    failed
}

fn own_failures(item: &ItemScore) -> Vec<&'static str> {
    let breakdowns = item.checks.iter().flat_map(|check| &check.breakdowns).map(|it| it.words());
    let is_idle = item.checks.iter().any(|check| check.not_run as usize > check.breakdowns.len());
    histories::sorted(breakdowns.chain(is_idle.then_some(NOT_RUN)))
}

/// The violations that cost no points, and what needs a review.
pub(super) fn remarks(class: &ClassScore) -> String {
    let (mut unscored, mut review) = (String::new(), String::new());
    for scored in &class.submissions {
        let line = |text: &str| format!("  {}: {}\n", scored.name, one_line(&clean(text), usize::MAX));
        if let Some(why) = &scored.refused {
            review.extend(scored.needs_review().then(|| line(why)));
            continue;
        }
        let mut violated = Vec::new();
        for item in &scored.items {
            violated.extend(item.unscored.iter().map(|check| format!("{} {check}", item.name)));
            let open: Vec<&CheckScore> = item.checks.iter().filter(|check| check.needs_review()).collect();
            for alike in open.chunk_by(|one, other| one.why_undecided == other.why_undecided) {
                let names: Vec<&str> = alike.iter().map(|check| check.check.as_str()).collect();
                let why = alike[0].why_undecided.as_deref().unwrap_or(word(alike[0]));
                review.push_str(&line(&format!("{} {} ({why})", item.name, names.join(", "))));
            }
        }
        unscored.extend((!violated.is_empty()).then(|| line(&violated.join(", "))));
    }
    let parts = [
        ("! violations that cost no points; the feedback has them", unscored),
        ("? somebody has to look", review),
    ];
    parts.map(|(title, lines)| if lines.is_empty() { lines } else { format!("\n{title}\n{lines}") }).concat()
}
