//! The pieces of HTML and SVG that the pictures of the page share.

pub(super) use crate::document::html::{escape, shown};
pub(super) use crate::document::rows;
use crate::problems::{Found, Problem};
use crate::results::ViolationRow;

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

/// The head of an arrow between these points.
pub(super) fn arrowhead((x1, y1): (f64, f64), (x2, y2): (f64, f64)) -> String {
    const LENGTH: f64 = 7.0;
    let angle = (y2 - y1).atan2(x2 - x1);
    let corner = |side: f64| {
        format!("{:.1},{:.1}", x2 - LENGTH * (angle + side).cos(), y2 - LENGTH * (angle + side).sin())
    };
    format!("<polygon points=\"{x2:.1},{y2:.1} {} {}\"/>", corner(0.4), corner(-0.4))
}

pub(super) fn figure(Drawing { wide, narrow }: &Drawing, caption: &str) -> String {
    format!("<figure tabindex=\"0\">{wide}{narrow}<figcaption>{caption}</figcaption></figure>\n")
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
