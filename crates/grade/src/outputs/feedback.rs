//! `feedback.md`: the feedback for a student, without hidden items. Each problem is told once, with all the points that it cost.

use std::fmt::Write as _;

use crate::journal::KnownResults;
use crate::record::{Breakdown, CheckMark, Mark, UnitRecord};
use crate::rubric::{Rubric, RubricItem};
use crate::score::{CheckScore, ItemScore, SubmissionScore, runs, show};
use reports::finding::{self, Finding};
use reports::markdown::{cell_of, fenced, of_finding, plain};
use reports::problems::without_numbers;

/// The result of a check that found a violation, and that its item does not list.
pub(super) const UNSCORED: &str = "found a violation, which costs no points";

pub fn render(rubric: &Rubric, scored: &SubmissionScore, known: &KnownResults) -> String {
    let [visible, hidden] = scored.by_visibility();
    let (shown, (points, of)) = (Vec::from_iter(&visible.items), visible.points());
    let mut out = format!("# {}: {}\n\n", plain(&rubric.name), plain(&scored.name));
    let open = shown.iter().flat_map(|item| &item.checks).filter(|check| check.points.is_none());
    let open: f64 = open.map(|check| check.of).sum();
    let open = if open > 0.0 { format!(" Not decided yet: {} more.", show(open)) } else { String::new() };
    let _ = match hidden.points().1 {
        0.0 => writeln!(out, "**{} of {} points.**{open}\n", show(points), show(of)),
        more => writeln!(
            out,
            "**{} of {} points in the visible tests.**{open} {}.\n",
            show(points),
            show(of),
            of_hidden(more)
        ),
    };
    let assumed = known.prepared.get(&scored.name).map_or(&[][..], |prepared| &prepared.assumed);
    if !assumed.is_empty() {
        let lines: Vec<String> = assumed.iter().map(|what| format!("- {}", plain(what))).collect();
        let _ = writeln!(out, "What was assumed about your files:\n\n{}\n", lines.join("\n"));
    }
    if let Some(why) = &scored.refused {
        let end = if why.ends_with('?') { "" } else { "." };
        let _ = writeln!(out, "It could not be graded: {}{end}\n", plain(why));
        if scored.needs_review() {
            out.push_str("It is marked for review, and earns nothing until somebody has looked at it.\n");
        }
        let log =
            known.prepared.get(&scored.name).map(|prepared| prepared.log.join("\n")).unwrap_or_default();
        if !log.is_empty() {
            let _ = writeln!(out, "The last lines that the build printed:\n\n{}\n", fenced(&log));
        }
        return out;
    }
    out.push_str("| test | check | points | result |\n|---|---|---|---|\n");
    for item in &shown {
        for check in &item.checks {
            let points = check.points.map_or("–".to_owned(), show);
            let _ = writeln!(
                out,
                "| {} | {} | {points} of {} | {} |",
                cell_of(&item.name),
                cell_of(&check.check),
                show(check.of),
                cell_of(&describe_result(check))
            );
        }
        for check in &item.unscored {
            let _ = writeln!(out, "| {} | {} | | {UNSCORED} |", cell_of(&item.name), cell_of(check));
        }
    }
    let losses = losses(rubric, &shown, &scored.name, known);
    let sections = sections(&losses);
    let mut counted: Vec<&Loss> = Vec::new();
    for (number, section) in (1..).zip(&sections) {
        out.push_str(&of_section(number, section, &counted));
        counted.extend(&section.losses);
    }
    out + &unscored(rubric, &scored.name, known, &sections)
}

/// All that students learn of hidden items.
pub(super) fn of_hidden(points: f64) -> String {
    format!("Hidden tests are worth {} more", show(points))
}

/// The sections for violations that cost no points, unless they are among those `told`.
fn unscored(rubric: &Rubric, submission: &str, known: &KnownResults, told: &[Section]) -> String {
    let mut found = Vec::new();
    for item in rubric.items.iter().filter(|item| item.visible) {
        for unit in runs(item, submission, &known.units) {
            found.extend(unit.unscored.iter().map(|it| (it.finding.clone(), (item, unit, it.is_doubtful))));
        }
    }
    found
        .retain(|(new, _)| !told.iter().flat_map(|section| &section.finding).any(|old| old.kind == new.kind));
    let mut out = String::new();
    for (number, (finding, places)) in (told.len() + 1..).zip(finding::distinct(found)) {
        let (item, unit, _) = places[0];
        let reason = match places.iter().all(|(.., is_doubtful)| *is_doubtful) {
            true => "The machine was busy, so your program may not be to blame.",
            false => "It breaks a rule all the same.",
        };
        let title =
            format!("\n## {number}. {}\n\n**This cost no points.** {reason}\n\n", plain(finding.heading()));
        out.push_str(&with_rerun(title + &origin(item, unit) + &of_finding(&finding), unit));
    }
    out
}

/// Such as `failed 1 of 3 runs (6–79% at 95% confidence)`.
pub(super) fn describe_result(check: &CheckScore) -> String {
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
    let distinct = finding::distinct(found.collect()).into_iter();
    sections.extend(distinct.map(|(finding, losses)| Section { finding: Some(finding), losses }));
    sections
        .sort_by_key(|section| (section.losses[0].mark.mark == Mark::Undecided, section.finding.is_some()));
    sections
}

/// `counted`: the losses of the sections before it.
fn of_section(number: usize, Section { finding, losses }: &Section, counted: &[&Loss]) -> String {
    let Loss { item, unit, mark, .. } = losses[0];
    let failure = format!("Your program {}", mark.breakdown.map_or("could not be tested", Breakdown::words));
    let title = match finding {
        Some(finding) => finding.heading(),
        None if mark.mark == Mark::Undecided => "Some checks could not be decided",
        None if mark.not_run => &failure,
        None => "Some checks failed",
    };
    let mut out = format!("\n## {number}. {}\n\n{}\n\n", plain(title), cost(losses, counted));
    out.push_str(&origin(item, unit));
    match finding {
        Some(finding) => out.push_str(&of_finding(finding)),
        None => {
            let _ = writeln!(out, "{}.\n", plain(&capital(mark.why.trim_end_matches('.'))));
            if mark.mark == Mark::Undecided {
                out.push_str("These checks earn nothing until somebody has looked at them.\n\n");
            }
            if !unit.log.is_empty() {
                let _ =
                    writeln!(out, "The last lines of the node's log:\n\n{}\n", fenced(&unit.log.join("\n")));
            }
        }
    }
    with_rerun(out, unit)
}

fn origin(item: &RubricItem, unit: &UnitRecord) -> String {
    let about = if item.about.is_empty() { String::new() } else { format!(" {}", plain(&item.about)) };
    format!("What follows is from run {} of the test {}.{about}\n\n", unit.unit.repeat, plain(&item.name))
}

/// Ends the section `out` with the ways to see its run.
fn with_rerun(mut out: String, unit: &UnitRecord) -> String {
    if !unit.rerun.is_empty() {
        let commands = fenced(&unit.rerun);
        let _ = writeln!(
            out,
            "To see it yourself, paste this into a shell in the folder of your program:\n\n{commands}\n"
        );
    }
    if !unit.folder.is_empty() {
        let _ = writeln!(out, "The files of that run are in `{}`.\n", unit.folder.replace('`', "'"));
    }
    out.truncate(out.trim_end().len());
    out + "\n"
}

/// `**This cost 30 points:** convergence and lww in outage; lww in delay.` Points that several problems lost together count for
/// the first, so that the costs add up to what is missing.
fn cost(losses: &[&Loss], counted: &[&Loss]) -> String {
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
    let own = (!own.is_empty()).then(|| format!("**{cost}:** {}.", named(&own)));
    let too = if own.is_some() { "It also fails" } else { "This fails" };
    let shared =
        (!shared.is_empty()).then(|| format!("{too} {}; those points are counted above.", named(&shared)));
    own.into_iter().chain(shared).collect::<Vec<_>>().join(" ")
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
    plain(&each.collect::<Vec<_>>().join("; "))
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
