//! `index.html`: the class on a single self-contained page.

use std::fmt::Write as _;
use std::path::Path;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::common::failures;
use super::feedback::{UNSCORED, describe_result, word};
use super::machine::missing_isolation;
use crate::journal::KnownResults;
use crate::record::{Mark, UnitId, UnitRecord};
use crate::rubric::Rubric;
use crate::score::{ClassScore, SubmissionScore, show};
use reports::page::{STYLE, shown};
use reports::style::one_line;

/// With more, the grades would not begin on the first screen.
const COMMON_ROWS: usize = 8;
const ESCAPED_IN_LINKS: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'/');

/// Sorts the table when a column header is clicked. The page is complete without it.
const SCRIPT: &str = "for (const head of document.querySelectorAll('th button')) head.onclick = () => {\
  const column = head.closest('th').cellIndex, body = document.querySelector('#class tbody');\
  const value = row => row.cells[column].dataset.value ?? row.cells[column].textContent;\
  const turn = head.dataset.turn = head.dataset.turn === '1' ? '-1' : '1';\
  [...body.rows].sort((one, other) => turn * value(one).localeCompare(value(other), undefined, {numeric: true})).forEach(row => body.append(row)); };";

/// Additional styles besides those of run reports.
const MORE: &str = "th button { all: unset; cursor: pointer; font-weight: 600; } th button:focus-visible { outline: 2px solid var(--ok); }\n\
.bar { min-width: 8rem; background: var(--soft); border-radius: .3rem; } .bar i { display: block; height: .9rem; background: var(--bad); border-radius: .3rem; }\n\
td.failed { color: var(--bad); } td.passed { color: var(--good); } td.review { color: var(--doubt); }\n\
.runs { display: block; white-space: normal; } .runs a { white-space: nowrap; margin-right: .4rem; }\n\
.runs .failed { color: var(--bad); } .runs .passed { color: var(--good); } .runs .undecided, .runs .invalid { color: var(--doubt); }\n";

/// The complete page.
pub fn render(rubric: &Rubric, class: &ClassScore, known: &KnownResults) -> String {
    let missing_isolation = missing_isolation(known);
    let count = class.submissions.len();
    let of = rubric.points();
    let sum: f64 = class.submissions.iter().map(|scored| scored.points().0).sum();
    let review = class.submissions.iter().filter(|scored| scored.needs_review()).count();
    let mut out = format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'\">\n\
         <title>{0}</title>\n<style>\n{STYLE}{MORE}</style>\n</head>\n<body>\n<header class=\"{1}\">\n<h1>{0}</h1>\n\
         <p>{count} submissions; {2} of {3} points on average{4}</p>\n",
        shown(&rubric.name),
        if review > 0 { "unknown" } else { "valid" },
        show(crate::score::round(sum / count.max(1) as f64)),
        show(of),
        if review > 0 { format!("; at {review} somebody has to look") } else { String::new() },
    );
    if !rubric.about.is_empty() {
        let _ = writeln!(out, "<p>{}</p>", shown(&rubric.about));
    }
    if !missing_isolation.is_empty() {
        let _ = writeln!(out, "<p><strong>{}</strong></p>", shown(&missing_isolation));
    }
    out.push_str("</header>\n<main>\n");
    out.push_str(&worst(class));
    out.push_str(&grades(rubric, class, known));
    let _ = write!(out, "</main>\n<script>{SCRIPT}</script>\n</body>\n</html>\n");
    out
}

fn worst(class: &ClassScore) -> String {
    let worst = failures(class);
    if worst.is_empty() {
        return String::new();
    }
    let mut out = String::from(
        "<h2>What most of the class fails</h2>\n<div class=\"wide\"><table>\n<thead><tr><th>check</th><th>submissions</th><th>share</th><th>who</th></tr></thead>\n<tbody>\n",
    );
    for common in worst.iter().take(COMMON_ROWS) {
        let (failing, all) = (common.failing.len(), common.decided);
        let share = 100.0 * failing as f64 / all.max(1) as f64;
        let _ = writeln!(
            out,
            "<tr><td data-name=\"check\" title=\"{}\">{}</td><td data-name=\"submissions\">{failing} of {all}</td>\
             <td data-name=\"share\"><div class=\"bar\"><i style=\"width:{share:.0}%\"></i></div></td><td data-name=\"who\">{}</td></tr>",
            shown(&common.names.join("\n")),
            shown(&common.title()),
            shown(&one_line(&common.failing.join(", "), 80)),
        );
    }
    out.push_str("</tbody>\n</table></div>\n");
    out
}

fn grades(rubric: &Rubric, class: &ClassScore, known: &KnownResults) -> String {
    let mut out = String::from("<h2>Grades</h2>\n<div class=\"wide\"><table id=\"class\">\n<thead><tr>");
    let heads =
        ["submission", "points"].into_iter().chain(rubric.items.iter().map(|item| item.name.as_str()));
    for head in heads {
        let _ = write!(out, "<th scope=\"col\"><button>{}</button></th>", shown(head));
    }
    out.push_str("</tr></thead>\n<tbody>\n");
    for scored in &class.submissions {
        out.push_str(&row(rubric, scored, known));
    }
    out.push_str("</tbody>\n</table></div>\n");
    out
}

fn row(rubric: &Rubric, scored: &SubmissionScore, known: &KnownResults) -> String {
    let (points, of) = scored.points();
    let folder = utf8_percent_encode(&scored.name, ESCAPED_IN_LINKS);
    let mut out = format!(
        "<tr><td data-name=\"submission\"><a href=\"submissions/{folder}/feedback.md\">{}</a></td>\
         <td data-name=\"points\" data-value=\"{points}\">{} of {}{}</td>",
        shown(&scored.name),
        show(points),
        show(of),
        scored
            .refused
            .as_ref()
            .map(|why| format!("<br><span class=\"faint\">{}</span>", shown(why)))
            .unwrap_or_default(),
    );
    for (item, asked) in scored.items.iter().zip(&rubric.items) {
        let (points, _) = item.points();
        let open = item.checks.iter().any(|check| check.needs_review());
        let failed = item.checks.iter().any(|check| check.failed > 0);
        let class = if failed {
            "failed"
        } else if open || !item.unscored.is_empty() {
            "review"
        } else {
            "passed"
        };
        let mut cell = item.shown();
        for check in item.checks.iter().filter(|check| check.failed > 0 || check.needs_review()) {
            let _ = write!(
                cell,
                "<br><span class=\"faint\">{}: {}</span>",
                shown(&check.check),
                shown(&describe_result(check))
            );
        }
        for check in &item.unscored {
            let _ = write!(cell, "<br><span class=\"faint\">{}: {UNSCORED}</span>", shown(check));
        }
        let unit = |repeat| UnitId { submission: scored.name.clone(), item: item.name.clone(), repeat };
        let links: Vec<String> = (1..=asked.repeats)
            .filter_map(|repeat| link(known.units.get(&unit(repeat))?, item.visible))
            .collect();
        if !links.is_empty() {
            let _ = write!(cell, "<span class=\"faint runs\">{}</span>", links.join(" "));
        }
        let title = item.checks.iter().map(|check| format!("{} {}", check.check, word(check)));
        let _ = write!(
            out,
            "<td class=\"{class}\" data-name=\"{}\" data-value=\"{points}\" title=\"{}\">{cell}</td>",
            shown(&item.name),
            shown(&title.collect::<Vec<_>>().join(", ")),
        );
    }
    out.push_str("</tr>\n");
    out
}

/// A link to the page of a unit's run; `None`: the run did not begin. It leads through `latest`, as the name of the run's
/// folder has a date, and this page must be the same for the same marks.
fn link(record: &UnitRecord, is_visible: bool) -> Option<String> {
    // runs/ITEM-REPEAT/results/WORKLOAD
    let runs = Path::new(&record.folder).parent().filter(|runs| runs.iter().count() == 4)?;
    let page = format!(
        "{}/latest/report.html",
        super::names::above_runs(&record.unit.submission, is_visible).join(runs).display()
    );
    let has = |mark: Mark| record.checks.iter().any(|check| check.mark == mark);
    let (word, sign) = match () {
        () if has(Mark::Failed) => ("failed", '✗'),
        () if has(Mark::Undecided) => ("undecided", '?'),
        () if !record.unscored.is_empty() => ("invalid", '!'),
        () => ("passed", '✓'),
    };
    Some(format!(
        "<a class=\"{word}\" href=\"{}\" title=\"{word}\">run {} {sign}</a>",
        utf8_percent_encode(&page, ESCAPED_IN_LINKS),
        record.unit.repeat
    ))
}
