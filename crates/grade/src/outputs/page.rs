//! `index.html`: the class on a single self-contained page.

use super::machine::missing_isolation;
use super::table::{grades, most_failed};
use crate::journal::KnownResults;
use crate::rubric::Rubric;
use crate::score::{ClassScore, round, show};
use reports::document::{html, painted, paragraph, title};
use reports::style::Paint;

/// Sorts the grades when a column header is clicked. The page is complete without it.
const SCRIPT: &str = "for (const head of document.querySelectorAll('#class th')) {
  const button = document.createElement('button'), text = row => row.cells[head.cellIndex].textContent;
  const points = row => parseFloat(text(row)) || 0;
  const order = head.cellIndex ? (one, other) => points(one) - points(other) : (one, other) => text(one).localeCompare(text(other), undefined, {numeric: true});
  let turn = -1;
  button.onclick = () => {
    turn = -turn;
    document.querySelector('#class tbody').append(...[...document.querySelectorAll('#class tbody tr')].sort((one, other) => turn * order(one, other)));
  };
  button.append(...head.childNodes);
  head.append(button);
}";

const STYLE: &str =
    "th button { all: unset; cursor: pointer; } th button:focus-visible { outline: 2px solid var(--ok); }
td span:has(> a) { white-space: nowrap; margin-right: .3rem; font-size: .85rem; font-weight: 400; }
body { max-width: 100rem; }
@media (min-width: 64rem) {
  #class table { width: 100%; table-layout: fixed; font-size: .8rem; }
  #class :is(th, td) { padding: .3rem .25rem; white-space: normal; overflow-wrap: anywhere; }
  #class th:first-child { width: 9rem; }
}
";

/// The complete page.
pub fn render(rubric: &Rubric, class: &ClassScore, known: &KnownResults) -> String {
    let count = class.submissions.len();
    let sum: f64 = class.submissions.iter().map(|scored| scored.points().0).sum();
    let (average, of) = (show(round(sum / count.max(1) as f64)), show(rubric.points()));
    let (state, review) = match class.submissions.iter().filter(|scored| scored.needs_review()).count() {
        0 => ("valid", String::new()),
        open => ("unknown", format!("; at {open} somebody has to look")),
    };
    let head = title(&rubric.name)
        + paragraph(format!("{count} submissions; {average} of {of} points on average{review}"))
        + paragraph(&rubric.about)
        + paragraph(painted(Paint::Strong, missing_isolation(known)));
    let body = format!(
        "<header class=\"{state}\">\n{}</header>\n<main>\n{}<div id=\"class\">{}</div>\n</main>\n<script>{SCRIPT}</script>\n",
        head.html(),
        most_failed(class).html(),
        grades(rubric, class, known).under("Grades").html()
    );
    html::page(&rubric.name, "'unsafe-inline'", STYLE, &body)
}
