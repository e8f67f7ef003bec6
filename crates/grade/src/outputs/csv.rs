//! `grades.csv` (RFC 4180): one row per submission, for spreadsheets and learning platforms.

use crate::record::Decision;
use crate::rubric::Rubric;
use crate::score::{ClassScore, show};

/// The complete file. Columns: `submission`, `points`, `of`, `review` (whether it must be reviewed), then
/// `ITEM: CHECK` with the points of each check; empty if undecided. `added` is last, if anybody has such points.
pub fn render(rubric: &Rubric, class: &ClassScore) -> String {
    let mut header = ["submission", "points", "of", "review"].map(str::to_owned).to_vec();
    for item in &rubric.items {
        header.extend(item.checks.iter().map(|check| format!("{}: {}", item.name, check.check)));
    }
    let has_added = class.submissions.iter().any(|scored| !scored.added.is_empty());
    header.extend(has_added.then(|| "added".to_owned()));
    let mut out = line(&header);
    for scored in &class.submissions {
        let (points, of) = scored.points();
        let review = if scored.needs_review() { "yes" } else { "no" };
        let mut row = vec![scored.name.clone(), show(points), show(of), review.to_owned()];
        let checks = scored.items.iter().flat_map(|item| &item.checks);
        row.extend(checks.map(|check| check.points.map(show).unwrap_or_default()));
        row.extend(has_added.then(|| show(scored.added.iter().fold(0.0, |sum, (points, _)| sum + points))));
        out.push_str(&line(&row));
    }
    out
}

/// `review.csv`: a row for each check that needs a review, in the form of a [decision](crate::decisions) without its points.
pub fn review(class: &ClassScore) -> String {
    let mut out =
        line(&Vec::from_iter(Decision::HEADINGS.iter().chain(&["of", "why"]).map(|it| (*it).to_owned())));
    for scored in &class.submissions {
        for item in &scored.items {
            for check in item.checks.iter().filter(|check| check.needs_review()) {
                let why = scored.refused.as_deref().or(check.why_undecided.as_deref()).unwrap_or("not run");
                out += &line(
                    &[&scored.name, &item.name, &check.check, "", "", &show(check.of), why]
                        .map(str::to_owned),
                );
            }
        }
    }
    out
}

pub fn line(cells: &[String]) -> String {
    cells.iter().map(|text| cell(text, ',')).collect::<Vec<_>>().join(",") + "\r\n"
}

pub fn cell(text: &str, separator: char) -> String {
    // Prevents spreadsheets from interpreting the text as a formula.
    let formula =
        text.starts_with(['=', '+', '-', '@', '\t', '\r']) && text != "-" && text.parse::<f64>().is_err();
    let text = if formula { format!("'{text}") } else { text.to_owned() };
    if text.contains([separator, '"', '\n', '\r']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text
    }
}
