//! The table of the assertions inside the nodes.

use crate::assertions::sentence;
use crate::cells;
use crate::document::{Doc, Text, more, painted, paragraphs, table, with_code};
use crate::results::AssertionRow;
use crate::style::Paint;

/// The most rows; `results.json` has all.
const MAX_ROWS: usize = 500;

/// The section, with failed assertions first and then those that were not covered. Empty if no node has any.
pub(super) fn section(assertions: &[AssertionRow]) -> Doc {
    let mut sorted: Vec<&AssertionRow> = assertions.iter().collect();
    sorted.sort_by_key(|row| (!row.has_failed(), row.is_covered() != Some(false)));
    let rows =
        table(["assertion", "kind", "in this run", "source"], sorted.into_iter().take(MAX_ROWS).map(row));
    let hidden = more(assertions.len().saturating_sub(MAX_ROWS), "in results.json");
    (paragraphs(sentence(assertions).map(with_code)) + rows + hidden).under("Assertions")
}

fn row(row: &AssertionRow) -> Vec<Text> {
    let open = if row.is_covered() == Some(false) { Paint::Doubt } else { Paint::Faint };
    let outcome = match () {
        () if row.has_failed() => painted(Paint::Bad, format!("failed at {}", row.false_at.join(", "))),
        () if !row.true_at.is_empty() => painted(Paint::Good, format!("true at {}", row.true_at.join(", "))),
        () if !row.false_at.is_empty() => painted(open, "never true"),
        () => painted(open, "never reached"),
    };
    let source = if row.line == 0 { row.file.clone() } else { format!("{}:{}", row.file, row.line) };
    cells![&row.message, row.kind.name(), outcome, source]
}
