//! The table of the assertions inside the nodes.

use super::html::{shown, table_of};
use crate::assertions::sentence;
use crate::results::AssertionRow;

/// The most rows; `results.json` has all.
const MAX_ROWS: usize = 500;

/// The section, with failed assertions first and then those that were not covered. Empty if no node has any.
pub(super) fn section(assertions: &[AssertionRow]) -> String {
    if assertions.is_empty() {
        return String::new();
    }
    let mut sorted: Vec<&AssertionRow> = assertions.iter().collect();
    sorted.sort_by_key(|row| (!row.has_failed(), row.is_covered() != Some(false)));
    let rows: Vec<Vec<String>> = sorted.into_iter().take(MAX_ROWS).map(cells).collect();
    let mut out = "<section><h2>Assertions</h2>\n".to_owned();
    out.extend(sentence(assertions).map(|sentence| format!("<p>{}.</p>\n", shown(&sentence))));
    out += &table_of(&["assertion", "kind", "in this run", "source"], &rows);
    if assertions.len() > MAX_ROWS {
        out += &format!("<p class=\"faint\">{} more are in results.json.</p>", assertions.len() - MAX_ROWS);
    }
    out + "</section>\n"
}

fn cells(row: &AssertionRow) -> Vec<String> {
    let open = if row.is_covered() == Some(false) { "unknown" } else { "faint" };
    let (class, outcome) = match () {
        () if row.has_failed() => ("invalid", format!("failed at {}", row.false_at.join(", "))),
        () if !row.true_at.is_empty() => ("valid", format!("true at {}", row.true_at.join(", "))),
        () if !row.false_at.is_empty() => (open, "never true".to_owned()),
        () => (open, "never reached".to_owned()),
    };
    let source = if row.line == 0 { row.file.clone() } else { format!("{}:{}", row.file, row.line) };
    let outcome = format!("<span class=\"{class}\">{}</span>", shown(&outcome));
    vec![shown(&row.message), row.kind.name().to_owned(), outcome, shown(&source)]
}
