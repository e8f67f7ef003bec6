//! Formats the test of a rubric for the terminal.

use super::table::{failed, remarks};
use crate::reference::{Outcome, compare};
use crate::rubric::Rubric;
use crate::score::{CheckScore, ClassScore, SubmissionScore, show};
use checks::counted;
use reports::cells;
use reports::document::{Doc, gap, painted, paragraph, table};
use reports::style::Paint;

/// One row for each reference that was graded.
pub fn document(rubric: &Rubric, class: &ClassScore) -> Doc {
    let compared = compare(rubric, class);
    let mut rows = Vec::new();
    for (reference, scored, outcome) in &compared {
        let (least, most) = (show(*reference.points.start()), show(*reference.points.end()));
        let expected = if least == most { least } else { format!("{least} to {most}") };
        let (paint, sign) = match outcome {
            Outcome::AsExpected => (Paint::Good, "✓"),
            Outcome::Undecided => (Paint::Doubt, "? not decided"),
            Outcome::TooFew => (Paint::Bad, "✗ too few"),
            Outcome::TooMany => (Paint::Bad, "✗ too many"),
        };
        let got = painted(paint, format!("{} {sign}", show(scored.points().0)));
        rows.push(cells![&scored.name, expected, got, lost(scored)]);
    }
    let right = compared.iter().filter(|(.., outcome)| *outcome == Outcome::AsExpected).count();
    table(["reference", "expected", "got", "lost"], rows)
        + remarks(class)
        + gap()
        + paragraph(format!("{right} of {} got the points expected.", counted(compared.len(), "reference")))
}

/// `10 in outage (lww); 5 in delay (crashes)`
fn lost(scored: &SubmissionScore) -> String {
    if let Some(why) = &scored.refused {
        return why.clone();
    }
    let each = scored.items.iter().filter_map(|item| {
        let (points, of) = item.points();
        let mut reasons = failed(item);
        reasons.extend(item.checks.iter().any(CheckScore::needs_review).then_some("not decided"));
        (!reasons.is_empty())
            .then(|| format!("{} in {} ({})", show(of - points), item.name, reasons.join(", ")))
    });
    each.collect::<Vec<_>>().join("; ")
}
