//! `feedback.md`: the feedback for a student, without hidden items.

use std::fmt::Write as _;

use crate::grade::journal::KnownResults;
use crate::grade::record::{CheckMark, FoundViolation, Mark, UnitRecord};
use crate::grade::rubric::{Rubric, RubricItem};
use crate::grade::score::{CheckScore, ItemScore, SubmissionScore, show};
use crate::report::markdown::{cell_of, fenced, plain};

pub fn render(rubric: &Rubric, scored: &SubmissionScore, known: &KnownResults) -> String {
    let visible = |item: &&ItemScore| item.visible;
    let shown: Vec<&ItemScore> = scored.items.iter().filter(visible).collect();
    let (points, of) =
        shown.iter().map(|item| item.points()).fold((0.0, 0.0), |sum, item| (sum.0 + item.0, sum.1 + item.1));
    let mut out = format!("# {}: {}\n\n", plain(&rubric.name), plain(&scored.name));
    let _ = writeln!(out, "**{} of {} points.**\n", show(points), show(of));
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
            let _ = writeln!(out, "The last that was printed:\n\n{}\n", fenced(&log));
        }
        return out;
    }
    out.push_str("| what | check | points | how it went |\n|---|---|---|---|\n");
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
    }
    for score in &shown {
        let Some(item) = rubric.items.iter().find(|item| item.name == score.name) else { continue };
        out.push_str(&of_item(item, score, &scored.name, known));
    }
    out
}

/// Such as `failed 1 of 3 repeats (6–79% at 95% confidence)`.
pub(super) fn describe_result(check: &CheckScore) -> String {
    let decided = check.passed + check.failed;
    let mut text = match check.failed_share() {
        None => word(check).to_owned(),
        Some(_) if check.failed == 0 && decided == 1 => "passed".to_owned(),
        Some(_) if check.failed == 0 => format!("passed all {decided} repeats"),
        Some(_) if check.never_ran() => "it did not run".to_owned(),
        Some((_, low, high)) => {
            let percent = |share: f64| (share * 100.0).round();
            let repeats = if decided == 1 { "repeat" } else { "repeats" };
            let bounds = format!("{}–{}% at 95% confidence", percent(low), percent(high));
            match decided {
                1 => format!("failed the only {repeats}"),
                _ => format!("failed {} of {decided} {repeats} ({bounds})", check.failed),
            }
        }
    };
    if check.not_run > 0 && !check.never_ran() {
        let _ = write!(text, ", {} of them because it did not run", check.not_run);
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

fn of_item(item: &RubricItem, score: &ItemScore, submission: &str, known: &KnownResults) -> String {
    let units: Vec<&UnitRecord> = known
        .units
        .values()
        .filter(|unit| unit.unit.submission == submission && unit.unit.item == item.name)
        .collect();
    let troubled = |check: &&CheckScore| check.failed > 0 || check.undecided > 0;
    let checks: Vec<&CheckScore> = score.checks.iter().filter(troubled).collect();
    if checks.is_empty() {
        return String::new();
    }
    let mut out = format!("\n## {}\n\n", plain(&item.name));
    if !item.about.is_empty() {
        let _ = writeln!(out, "{}\n", plain(&item.about));
    }
    let mut mentioned = Vec::new();
    for check in checks {
        let marks = units
            .iter()
            .filter_map(|unit| Some((*unit, unit.checks.iter().find(|mark| mark.check == check.check)?)));
        // The most informative unit.
        let worst = marks.filter(|(_, mark)| mark.mark != Mark::Passed).max_by_key(|(unit, mark)| {
            (mark.mark == Mark::Failed, !mark.found.is_empty(), std::cmp::Reverse(unit.unit.repeat))
        });
        let Some((unit, mark)) = worst else { continue };
        // The same reason often applies to all checks of a run, so it is given only once.
        let same = mark.found.is_empty().then(|| mark.why.clone());
        if same.as_ref().is_some_and(|why| mentioned.contains(why)) {
            continue;
        }
        mentioned.extend(same);
        // Several checks of one run can be reproduced with a single command.
        let again = !mentioned.contains(&unit.rerun);
        mentioned.push(unit.rerun.clone());
        out.push_str(&of_check(unit, mark, again));
    }
    out
}

/// `again`: whether to include the command that repeats the run, and the run's folder.
fn of_check(unit: &UnitRecord, mark: &CheckMark, again: bool) -> String {
    // Without violations, the reason applies to the whole run.
    let title = if mark.found.is_empty() { "Nothing to judge".to_owned() } else { plain(&mark.check) };
    let mut out = format!("### {title}\n\n");
    if mark.mark == Mark::Undecided {
        let why = plain(&mark.why);
        let _ = writeln!(out, "Not decided, and earns nothing until somebody has looked at it: {why}.\n");
    } else if mark.found.is_empty() {
        let _ = writeln!(out, "{}.\n", plain(&capital(&mark.why)));
    }
    for found in &mark.found {
        out.push_str(&of_found(found));
    }
    if mark.found.is_empty() && !unit.log.is_empty() {
        let _ = writeln!(out, "The last lines of its log:\n\n{}\n", fenced(&unit.log.join("\n")));
    }
    if !again {
        return out;
    }
    if !unit.rerun.is_empty() {
        let _ = writeln!(
            out,
            "To see it yourself (repeat {}), paste this into a shell in the folder of your program:\n\n{}\n",
            unit.unit.repeat,
            fenced(&unit.rerun)
        );
    }
    if !unit.folder.is_empty() {
        let _ = writeln!(out, "All of that run: `{}`\n", unit.folder.replace('`', "'"));
    }
    out
}

fn of_found(found: &FoundViolation) -> String {
    let mut out = format!("**{}**: ", plain(&found.kind));
    if !found.cause.is_empty() {
        let _ = write!(out, "Where to look first: {}\n\nWhat happened: ", plain(&found.cause));
    }
    let _ = writeln!(out, "{}\n", plain(&found.story));
    if !found.proof.is_empty() {
        let _ = writeln!(out, "The operations that prove it:\n\n{}\n", fenced(&found.proof.join("\n")));
    }
    if !found.faults.is_empty() {
        let _ = writeln!(out, "Meanwhile: {}.\n", plain(&found.faults.join("; ")));
    }
    out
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
