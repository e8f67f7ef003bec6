//! The pieces of HTML and SVG that all parts of the page use.

use crate::problems::{Found, Problem};
use crate::results::ViolationRow;
use crate::style::{clean, one_line};

/// Maximum number of findings drawn per problem; the page states the total.
pub(super) const DRAWN: usize = 20;
/// Number of these that are visible initially; the others usually tell the same about another key.
pub(super) const AT_ONCE: usize = 3;

/// A picture as two SVG elements; the style sheet shows the one that fits the screen.
pub(super) struct Drawing {
    pub(super) wide: String,
    pub(super) narrow: String,
}

/// Shades the times of faults, each given as `[x, y, width, height]`. They are one shape, which is filled once, so that
/// the shade does not deepen where faults overlap.
pub(super) fn shaded(areas: impl Iterator<Item = [f64; 4]>) -> String {
    let outline = |[x, y, width, height]: [f64; 4]| format!("M{x:.1} {y:.1}h{width:.1}v{height:.1}H{x:.1}z");
    let outlines: String = areas.map(outline).collect();
    if outlines.is_empty() { outlines } else { format!("<path class=\"during\" d=\"{outlines}\"/>") }
}

/// Breaks a text between words into rows of at most `letters` characters, as SVG does not. At most three rows.
pub(super) fn rows(text: &str, letters: usize) -> Vec<String> {
    let mut rows: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        let is_full = rows.len() == 3;
        match rows.last_mut() {
            Some(row) if is_full || row.chars().count() + word.chars().count() < letters => {
                row.extend([" ", word]);
            }
            _ => rows.push(word.to_owned()),
        }
    }
    rows.iter().map(|row| one_line(row, letters)).collect()
}

/// Escapes text as the content of an element or a quoted attribute.
pub fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\'' => out.push_str("&#39;"),
            letter => out.push(letter),
        }
    }
    out
}

/// Makes untrusted text safe to show.
pub fn shown(text: &str) -> String {
    escape(&clean(text))
}

/// The findings of a problem that are drawn, most informative first.
pub(super) fn drawn_of<'r>(problem: &Problem<'r>) -> Vec<Found<'r>> {
    let chosen = problem.chosen(AT_ONCE);
    let place = |found: &ViolationRow| chosen.iter().position(|chosen| std::ptr::eq(*chosen, found));
    let mut found = problem.found.clone();
    found.sort_by_key(|(_, found)| place(found).unwrap_or(AT_ONCE));
    found.truncate(DRAWN);
    found
}
