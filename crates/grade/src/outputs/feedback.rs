//! `feedback.html` and `feedback.md`: the feedback for a student, without hidden items. Each problem is told once, with all the points that it cost.

use std::fmt::Write as _;

use crate::journal::KnownResults;
use crate::record::{Breakdown, CheckMark, Mark, UnitRecord};
use crate::rubric::{Rubric, RubricItem};
use crate::score::{CheckScore, ItemScore, SubmissionScore, runs, show};
use reports::document::{
    Doc, Text, code, command, heading, html, list, literal, painted, paragraph, paragraphs, table, title,
};
use reports::finding::{self, Finding};
use reports::finding_text;
use reports::problems::without_numbers;
use reports::style::Paint;

/// The result of a check that found a violation, and that its item does not list.
pub(super) const UNSCORED: &str = "found a violation, which costs no points";

pub(super) const BY_HAND: &str = "Points by hand";

/// Whether the reader has other files.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    BesideRuns,
    Alone,
}

pub fn render(rubric: &Rubric, scored: &SubmissionScore, known: &KnownResults) -> String {
    document(rubric, scored, known, Form::BesideRuns).markdown()
}

/// One file that can be sent to the student.
pub fn page(rubric: &Rubric, scored: &SubmissionScore, known: &KnownResults) -> String {
    let body = format!("<main>\n{}</main>\n", document(rubric, scored, known, Form::Alone).html());
    html::page(&format!("{}: {}", rubric.name, scored.name), "'none'", "", &body)
}

/// What a person has decided, with the reasons.
pub(super) fn by_hand(items: &[ItemScore], added: &[(f64, String)]) -> Vec<String> {
    let noted = |what: String, note: &str| if note.is_empty() { what } else { format!("{what} ({note})") };
    let decided = items.iter().flat_map(|item| {
        item.checks.iter().filter_map(|check| {
            let (points, note) = check.points.zip(check.by_hand.as_deref())?;
            Some(noted(
                format!("{} of {} for {} in {}", show(points), show(check.of), check.check, item.name),
                note,
            ))
        })
    });
    let added = added.iter().map(|(points, note)| {
        noted(format!("{} {}", show(points.abs()), if *points < 0.0 { "taken away" } else { "added" }), note)
    });
    decided.chain(added).collect()
}

fn document(rubric: &Rubric, scored: &SubmissionScore, known: &KnownResults, form: Form) -> Doc {
    let [visible, hidden] = scored.by_visibility();
    let (points, of) = visible.points();
    let shown = Vec::from_iter(&visible.items);
    let open = shown.iter().flat_map(|item| &item.checks).filter(|check| check.points.is_none());
    let open: f64 = open.map(|check| check.of).sum();
    let open = if open > 0.0 { format!(" Not decided yet: {} more.", show(open)) } else { String::new() };
    let (scope, more) = match hidden.points().1 {
        0.0 => ("", String::new()),
        more => (" in the visible tests", format!(" {}.", of_hidden(more))),
    };
    let mut out = title(format!("{}: {}", rubric.name, scored.name))
        + paragraph(
            painted(Paint::Strong, format!("{} of {} points{scope}.", show(points), show(of))) + open + more,
        );
    out += introduced(&format!("{BY_HAND}:"), list(by_hand(&visible.items, &scored.added)));
    let prepared = known.prepared.get(&scored.name);
    out += introduced("What was assumed about your files:", list(prepared.iter().flat_map(|it| &it.assumed)));
    if let Some(why) = &scored.refused {
        let end = if why.ends_with('?') { "" } else { "." };
        let review = "It is marked for review, and its tests earn nothing until somebody has looked at it.";
        let log = prepared.map(|prepared| prepared.log.join("\n")).unwrap_or_default();
        return out
            + paragraph(format!("It could not be graded: {why}{end}"))
            + paragraphs(scored.needs_review().then_some(review))
            + introduced("The last lines that the build printed:", code(&log));
    }
    let mut rows = Vec::new();
    for item in &shown {
        for check in &item.checks {
            let points = format!("{} of {}", check.points.map_or("–".to_owned(), show), show(check.of));
            rows.push([&item.name, &check.check, &points, &describe_result(check)].map(Text::from));
        }
        rows.extend(item.unscored.iter().map(|check| [&item.name, check, "", UNSCORED].map(Text::from)));
    }
    out += table(["test", "check", "points", "result"], rows);
    let losses = losses(rubric, &shown, &scored.name, known);
    let sections = sections(&losses);
    let mut counted: Vec<&Loss> = Vec::new();
    for (number, section) in (1..).zip(&sections) {
        out += of_section(number, section, &counted, form);
        counted.extend(&section.losses);
    }
    out + unscored(rubric, &scored.name, known, &sections, form)
}

/// `body` after a sentence, unless it is empty.
fn introduced(sentence: &str, body: Doc) -> Doc {
    if body.is_empty() { body } else { paragraph(sentence) + body }
}

/// All that students learn of hidden items.
pub(super) fn of_hidden(points: f64) -> String {
    format!("Hidden tests are worth {} more", show(points))
}

/// The sections for violations that cost no points, unless they are among those `told`.
fn unscored(rubric: &Rubric, submission: &str, known: &KnownResults, told: &[Section], form: Form) -> Doc {
    let mut found = Vec::new();
    for item in rubric.items.iter().filter(|item| item.visible) {
        for unit in runs(item, submission, &known.units) {
            found.extend(unit.unscored.iter().map(|it| (it.finding.clone(), (item, unit, it.is_doubtful))));
        }
    }
    found
        .retain(|(new, _)| !told.iter().flat_map(|section| &section.finding).any(|old| old.kind == new.kind));
    let mut out = Doc::default();
    for (number, (finding, places)) in (told.len() + 1..).zip(finding::distinct(found)) {
        let (item, unit, _) = places[0];
        let reason = match places.iter().all(|(.., is_doubtful)| *is_doubtful) {
            true => "The machine was busy, so your program may not be to blame.",
            false => "It breaks a rule all the same.",
        };
        out += heading(format!("{number}. {}", finding.heading()))
            + paragraph(painted(Paint::Strong, "This cost no points.") + " " + reason)
            + of_run(item, unit, explained(&finding, form), form);
    }
    out
}

/// Such as `failed 1 of 3 runs (6–79% at 95% confidence)`.
pub(super) fn describe_result(check: &CheckScore) -> String {
    if check.by_hand.is_some() {
        return "decided by hand".to_owned();
    }
    let decided = check.passed + check.failed;
    let failure = match histories::sorted(&check.breakdowns)[..] {
        [only] if check.breakdowns.len() == check.not_run as usize => only.words(),
        _ => "could not be tested",
    };
    let mut text = match check.failed_share() {
        None => word(check).to_owned(),
        Some(_) if check.failed == 0 && check.beside_unscored => {
            "found nothing, but another check did".to_owned()
        }
        Some(_) if check.failed == 0 && decided == 1 => "passed".to_owned(),
        Some(_) if check.failed == 0 => format!("passed all {decided} runs"),
        Some(_) if check.never_ran() => format!("the program {failure}"),
        Some((_, low, high)) => {
            let percent = |share: f64| (share * 100.0).round();
            let bounds = format!("{}–{}% at 95% confidence", percent(low), percent(high));
            match decided {
                1 => "failed (1 run)".to_owned(),
                _ => format!("failed {} of {decided} runs ({bounds})", check.failed),
            }
        }
    };
    if check.not_run > 0 && !check.never_ran() {
        let _ = write!(text, ", {} of them because the program {failure}", check.not_run);
    }
    if check.undecided > 0 {
        let _ = write!(text, ", {} not decided", check.undecided);
    }
    if check.skipped > 0 {
        let _ = write!(text, ", {} not needed", check.skipped);
    }
    if check.missing > 0 {
        let _ = write!(text, ", {} not run yet", check.missing);
    }
    text
}

/// A check that did not pass in one run.
struct Loss<'a> {
    item: &'a RubricItem,
    unit: &'a UnitRecord,
    mark: &'a CheckMark,
    /// This run's share of the points that the check lost.
    points: f64,
}

impl Loss<'_> {
    /// Violations that were found on an overloaded machine prove nothing.
    fn findings(&self) -> &[Finding] {
        if self.mark.mark == Mark::Failed { &self.mark.found } else { &[] }
    }
}

/// One problem of the program.
struct Section<'a> {
    /// `None`: there is only a reason why the checks did not pass, as when the program did not run.
    finding: Option<Finding>,
    /// All that it has a part in. The first is the example.
    losses: Vec<&'a Loss<'a>>,
}

fn losses<'a>(
    rubric: &'a Rubric,
    shown: &[&ItemScore],
    submission: &str,
    known: &'a KnownResults,
) -> Vec<Loss<'a>> {
    let mut out = Vec::new();
    for score in shown {
        let Some(item) = rubric.items.iter().find(|item| item.name == score.name) else { continue };
        for unit in runs(item, submission, &known.units) {
            for mark in unit.checks.iter().filter(|mark| mark.mark != Mark::Passed) {
                let Some(check) = score.checks.iter().find(|check| check.check == mark.check) else {
                    continue;
                };
                if check.by_hand.is_some() && (mark.mark == Mark::Undecided || !check.is_failed()) {
                    continue;
                }
                let lost = check.of - check.points.unwrap_or_default();
                out.push(Loss {
                    item,
                    unit,
                    mark,
                    points: lost / f64::from((check.failed + check.undecided).max(1)),
                });
            }
        }
    }
    out
}

/// The problems in the order in which they are best mended: a program that does not run, findings, and what was not decided.
fn sections<'a>(losses: &'a [Loss<'a>]) -> Vec<Section<'a>> {
    let mut sections: Vec<Section> = Vec::new();
    for loss in losses.iter().filter(|loss| loss.findings().is_empty()) {
        let gist = |loss: &Loss| (loss.mark.mark, without_numbers(&loss.mark.why));
        match sections.iter_mut().find(|section| gist(section.losses[0]) == gist(loss)) {
            Some(section) => section.losses.push(loss),
            None => sections.push(Section { finding: None, losses: vec![loss] }),
        }
    }
    let found =
        losses.iter().flat_map(|loss| loss.findings().iter().map(move |finding| (finding.clone(), loss)));
    // Two mistakes often show as one kind. Each workload's hint names the rule that it tests.
    let distinct = finding::distinct_by(found.collect(), |one, other| one.hint == other.hint).into_iter();
    sections.extend(distinct.map(|(finding, losses)| Section { finding: Some(finding), losses }));
    sections
        .sort_by_key(|section| (section.losses[0].mark.mark == Mark::Undecided, section.finding.is_some()));
    sections
}

/// `counted`: the losses of the sections before it.
fn of_section(number: usize, Section { finding, losses }: &Section, counted: &[&Loss], form: Form) -> Doc {
    let Loss { item, unit, mark, .. } = losses[0];
    let failure = format!("Your program {}", mark.breakdown.map_or("could not be tested", Breakdown::words));
    let title = match finding {
        Some(finding) => finding.heading(),
        None if mark.mark == Mark::Undecided => "Some checks could not be decided",
        None if mark.not_run => &failure,
        None => "Some checks failed",
    };
    let body = finding.as_ref().map(|finding| explained(finding, form)).unwrap_or_else(|| {
        let undecided = "These checks earn nothing until somebody has looked at them.";
        paragraph(capital(mark.why.trim_end_matches('.')) + ".")
            + paragraphs((mark.mark == Mark::Undecided).then_some(undecided))
            + introduced("The last lines of the node's log:", code(&unit.log.join("\n")))
    });
    let body = body + introduced("Your lines in the trace of that error:", code(&unit.own_lines.join("\n")));
    heading(format!("{number}. {title}")) + paragraph(cost(losses, counted)) + of_run(item, unit, body, form)
}

fn explained(finding: &Finding, form: Form) -> Doc {
    match form {
        Form::BesideRuns => finding_text::body(finding),
        Form::Alone => finding_text::explained(finding),
    }
}

/// Puts `body` between the name of its run and the ways to see that run.
fn of_run(item: &RubricItem, unit: &UnitRecord, body: Doc, form: Form) -> Doc {
    let files = Text::from("The files of that run are in ") + literal(&unit.folder) + ".";
    paragraph(format!(
        "What follows is from run {} of the test {}. {}",
        unit.unit.repeat, item.name, item.about
    )) + body
        + command("To see it yourself, paste this into a shell in the folder of your program", &unit.rerun)
        + paragraphs((form == Form::BesideRuns && !unit.folder.is_empty()).then_some(files))
}

/// `**This cost 30 points:** convergence and lww in outage; lww in delay.` Points that several problems lost together count for
/// the first, so that the costs add up to what is missing.
fn cost(losses: &[&Loss], counted: &[&Loss]) -> Text {
    let (mut own, mut shared): (Vec<&Loss>, Vec<&Loss>) = (Vec::new(), Vec::new());
    for &loss in losses {
        let is_among = |others: &[&Loss]| others.iter().any(|other| std::ptr::eq(other.mark, loss.mark));
        if is_among(counted) {
            shared.push(loss);
        } else if !is_among(&own) {
            own.push(loss);
        }
    }
    let points = show(own.iter().map(|loss| loss.points).sum());
    let unit = if points == "1" { "point" } else { "points" };
    let cost = match losses[0].mark.mark {
        Mark::Undecided => format!("This leaves {points} {unit} open"),
        _ => format!("This cost {points} {unit}"),
    };
    let own = (!own.is_empty()).then(|| painted(Paint::Strong, cost + ":") + format!(" {}. ", named(&own)));
    let too = if own.is_some() { "It also fails" } else { "This fails" };
    let shared =
        (!shared.is_empty()).then(|| format!("{too} {}; those points are counted above.", named(&shared)));
    own.unwrap_or_default() + shared.unwrap_or_default()
}

/// `convergence and lww in outage; lww in delay`
fn named(losses: &[&Loss]) -> String {
    let mut items: Vec<(&str, Vec<&str>)> = Vec::new();
    for Loss { item, mark, .. } in losses {
        match items.iter_mut().find(|(name, _)| *name == item.name) {
            Some((_, checks)) if checks.contains(&&*mark.check) => {}
            Some((_, checks)) => checks.push(&mark.check),
            None => items.push((&item.name, vec![&mark.check])),
        }
    }
    let each = items.iter().map(|(name, checks)| format!("{} in {name}", checks::list(checks)));
    each.collect::<Vec<_>>().join("; ")
}

fn capital(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or(String::new(), |first| first.to_uppercase().chain(letters).collect())
}

/// The state of a submission's check in one or two words.
pub(super) fn word(score: &CheckScore) -> &'static str {
    match (score.points, score.failed) {
        (None, _) if score.missing > 0 && score.undecided == 0 => "not run",
        _ if score.needs_review() => "review",
        (_, 0) => "passed",
        (_, failed) if failed < score.passed + failed => "partly failed",
        _ => "failed",
    }
}
