//! The tables of a class, for the terminal and the page.

use std::path::Path;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::common::{Common, NOT_RUN, failures};
use super::feedback::{BY_HAND, UNSCORED, by_hand, describe_result, word};
use crate::journal::KnownResults;
use crate::record::{Mark, UnitId, UnitRecord};
use crate::rubric::{Rubric, RubricItem};
use crate::score::{CheckScore, ClassScore, ItemScore, SubmissionScore, show};
use reports::cells;
use reports::document::{Doc, Text, detail, link, list, painted, table};
use reports::style::{Paint, one_line};

/// With more, the grades would not begin on the first screen of the page.
const COMMON_ROWS: usize = 8;
const ESCAPED_IN_LINKS: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'/');

/// One row per submission, followed by the checks that most submissions fail.
pub fn document(rubric: &Rubric, class: &ClassScore, known: &KnownResults) -> Doc {
    grades(rubric, class, known) + most_failed(class) + remarks(class)
}

pub(super) fn grades(rubric: &Rubric, class: &ClassScore, known: &KnownResults) -> Doc {
    let row = |scored: &SubmissionScore| {
        let (points, of) = scored.points();
        let review = if scored.needs_review() { " ?" } else { "" };
        let points = Text::from(format!("{} of {}{review}", show(points), show(of)));
        let name = link_to(&format!("submissions/{}/feedback.html", scored.name), &scored.name);
        let items = scored.items.iter().zip(&rubric.items);
        let items = items.map(|(item, asked)| result(item) + runs(&scored.name, asked, known));
        Vec::from_iter(
            [name, points + scored.refused.as_deref().map(note).unwrap_or_default()].into_iter().chain(items),
        )
    };
    let header =
        ["submission", "points"].into_iter().chain(rubric.items.iter().map(|item| item.name.as_str()));
    table(header, class.submissions.iter().map(row))
}

/// A further line of a cell, for which only the page has room.
fn note(text: &str) -> Text {
    detail(painted(Paint::Faint, format!("\n{text}")))
}

fn link_to(path: &str, text: &str) -> Text {
    link(&utf8_percent_encode(path, ESCAPED_IN_LINKS).to_string(), text)
}

/// Such as `5 of 12.5 ✗ convergence`.
fn result(item: &ItemScore) -> Text {
    let (is_open, failed) = (item.checks.iter().any(CheckScore::needs_review), failed(item));
    let paint = match () {
        () if !failed.is_empty() => Paint::Bad,
        () if is_open || !item.unscored.is_empty() => Paint::Doubt,
        () => Paint::Good,
    };
    let mut points = item.shown() + if is_open { " ?" } else { "" };
    for (sign, names) in [('✗', failed.join(", ")), ('!', item.unscored.join(", "))] {
        points.extend((!names.is_empty()).then(|| format!(" {sign} {names}")));
    }
    let lost = item.checks.iter().filter(|check| check.failed > 0 || check.needs_review());
    let lost = lost.map(|check| format!("{}: {}", check.check, describe_result(check)));
    let unscored = item.unscored.iter().map(|check| format!("{check}: {UNSCORED}"));
    lost.chain(unscored).fold(painted(paint, points), |cell, line| cell + note(&line))
}

/// A line of links to the pages of an item's runs.
fn runs(submission: &str, item: &RubricItem, known: &KnownResults) -> Text {
    let unit = |repeat| UnitId { submission: submission.to_owned(), item: item.name.clone(), repeat };
    let links =
        (1..=item.repeats).filter_map(|repeat| link_to_run(known.units.get(&unit(repeat))?, item.visible));
    links
        .reduce(|all, next| all + " " + next)
        .map(|links| detail(Text::from("\n") + links))
        .unwrap_or_default()
}

/// A link to the page of a unit's run; `None`: the run did not begin. It leads through `latest`, as the name of the run's
/// folder has a date, and this page must be the same for the same marks.
fn link_to_run(record: &UnitRecord, is_visible: bool) -> Option<Text> {
    // runs/ITEM-REPEAT/results/WORKLOAD
    let runs = Path::new(&record.folder).parent().filter(|runs| runs.iter().count() == 4)?;
    let page = format!(
        "{}/latest/report.html",
        super::names::above_runs(&record.unit.submission, is_visible).join(runs).display()
    );
    let has = |mark: Mark| record.checks.iter().any(|check| check.mark == mark);
    let (paint, sign) = match () {
        () if has(Mark::Failed) => (Paint::Bad, '✗'),
        () if has(Mark::Undecided) => (Paint::Doubt, '?'),
        () if !record.unscored.is_empty() => (Paint::Doubt, '!'),
        () => (Paint::Good, '✓'),
    };
    Some(painted(paint, link_to(&page, &format!("run {} {sign}", record.unit.repeat))))
}

pub(super) fn most_failed(class: &ClassScore) -> Doc {
    let row = |common: &Common| {
        let (failing, all) = (common.failing.len(), common.decided);
        let others = (common.names.len() > 1).then(|| note(&one_line(&common.names[1..].join(", "), 300)));
        let bar = painted(Paint::Bad, "█".repeat((10 * failing).div_ceil(all.max(1))));
        let who = one_line(&common.failing.join(", "), 80);
        cells![
            Text::from(common.title()) + others.unwrap_or_default(),
            format!("{failing} of {all}"),
            bar,
            who
        ]
    };
    let header = cells!["check", "submissions", detail("share"), detail("who")];
    table(header, failures(class).iter().take(COMMON_ROWS).map(row)).under("What most of the class fails")
}

/// What has cost points in an item: checks, and failures of the program itself.
pub(super) fn failed(item: &ItemScore) -> Vec<&str> {
    let found = item.checks.iter().filter(|check| check.found_something() && check.is_failed());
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
pub(super) fn remarks(class: &ClassScore) -> Doc {
    let (mut unscored, mut review, mut decided) = (Vec::new(), Vec::new(), Vec::new());
    for scored in &class.submissions {
        let line = |text: &str| format!("{}: {text}", scored.name);
        decided.extend(by_hand(&scored.items, &scored.added).iter().map(|what| line(what)));
        decided.extend(
            scored.lapsed.iter().map(|what| line(&format!("{what} needs no review, so its row is not used"))),
        );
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
                review.push(line(&format!("{} {} ({why})", item.name, names.join(", "))));
            }
        }
        unscored.extend((!violated.is_empty()).then(|| line(&violated.join(", "))));
    }
    list(unscored).under("! violations that cost no points; the feedback has them")
        + list(decided).under(BY_HAND)
        + list(review).under("? somebody has to look")
}
