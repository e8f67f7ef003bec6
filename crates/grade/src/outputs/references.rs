//! Formats the test of a rubric for the terminal.

use super::table::{failed, remarks};
use crate::reference::{Outcome, compare};
use crate::rubric::Rubric;
use crate::score::{ClassScore, SubmissionScore, show};
use checks::counted;
use reports::style::{Paint, Style, clean, one_line};

/// One row for each reference that was graded.
pub fn render(rubric: &Rubric, class: &ClassScore, style: &Style) -> String {
    let compared = compare(rubric, class);
    let mut rows = Vec::new();
    for (reference, scored, outcome) in &compared {
        let (least, most) = (show(*reference.points.start()), show(*reference.points.end()));
        let expected = if least == most { least } else { format!("{least} to {most}") };
        let sign = match outcome {
            Outcome::AsExpected => "✓",
            Outcome::Undecided => "? not decided",
            Outcome::TooFew => "✗ too few",
            Outcome::TooMany => "✗ too many",
        };
        rows.push(vec![
            scored.name.clone(),
            expected,
            format!("{} {sign}", show(scored.points().0)),
            lost(scored),
        ]);
    }
    let paint = |column: usize, text: &str| match column {
        2 if text.contains('✗') => Some(Paint::Bad),
        2 if text.contains('?') => Some(Paint::Doubt),
        2 => Some(Paint::Good),
        _ => None,
    };
    format!(
        "{}\n{}\n{} of {} got the points expected.\n",
        style.table(&["reference", "expected", "got", "lost"], &rows, paint),
        remarks(class),
        compared.iter().filter(|(.., outcome)| *outcome == Outcome::AsExpected).count(),
        counted(compared.len(), "reference")
    )
}

/// `10 in outage (lww); 5 in delay (crashes)`
fn lost(scored: &SubmissionScore) -> String {
    if let Some(why) = &scored.refused {
        return one_line(&clean(why), usize::MAX);
    }
    let each = scored.items.iter().filter_map(|item| {
        let (points, of) = item.points();
        let mut reasons = failed(item);
        reasons.extend(item.checks.iter().any(|check| check.needs_review()).then_some("not decided"));
        (!reasons.is_empty())
            .then(|| format!("{} in {} ({})", show(of - points), item.name, reasons.join(", ")))
    });
    each.collect::<Vec<_>>().join("; ")
}
