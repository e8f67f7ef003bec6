//! The report of one run for the terminal. It ends with what a small screen must still show.

use super::document::{
    Doc, brief, choice, command, gap, if_shortened, line, painted, paragraph, paragraphs, title,
};
use super::finding::Finding;
use super::problems::{self, Problem};
use super::results::{CheckRow, FaultRow, Results};
use super::sections::{self, LOG_LINES};
use super::style::{Paint, Style};
use super::{figures, finding_text, power};
use checks::{CheckMode, Verdict};

/// Number of lines of a screen.
const LINES: usize = 50;
/// Maximum number of faults listed.
const SHOWN_FAULTS: usize = 20;
/// The number of reasons for the verdict in its short form.
const FEW_REASONS: usize = 3;
/// The advice below a report that was shortened.
pub(crate) const MORE: &str = "To see all that was found, add --verbose.";

/// Formats the report, with a final newline: complete if `verbose`, otherwise shortened to fit on a screen.
pub fn render(results: &Results, style: &Style, verbose: bool) -> String {
    let problems = problems::group(&results.checks);
    let decisive =
        problems.first().map(Finding::of).filter(|it| results.verdict == Verdict::Invalid && !it.is_allowed);
    let report = title(format!("{} · {}", results.workload, sections::facts(results)))
        + sections::load(results)
        + of_checks(results, &problems, decisive.is_some())
        + choice(1, [LOG_LINES, 3, 0].map(|most| sections::exits(results, most)))
        + choice(1, [LOG_LINES, 2, 0].map(|most| sections::not_understood(results, most)))
        + choice(3, [LOG_LINES, 3, 0].map(|most| sections::failures(results, most)))
        + ending(results, &problems, decisive.as_ref());
    report.on_screen(style, (!verbose).then_some(LINES))
}

/// Formats the checks' results for an existing history, without information that is only available for runs.
pub fn render_checks(results: &Results, style: &Style, verbose: bool) -> String {
    let checks =
        of_checks(results, &problems::group(&results.checks), false) + if_shortened(line(MORE).apart());
    sections::answer_versions(results).terminal(style) + &checks.on_screen(style, (!verbose).then_some(LINES))
}

/// `has_ending`: the cause of the first problem is told at the end.
fn of_checks(results: &Results, problems: &[Problem], has_ending: bool) -> Doc {
    sections::checks(&Vec::from_iter(&results.checks), problems)
        + sections::coverage(results)
        + choice(1, [usize::MAX, 1].map(|most| sections::downtime(results, most)))
        + choice(9, [figures::section(results, figures::SHOWN_FAULTS), Doc::default()])
        + sections::faults(results, SHOWN_FAULTS)
        + sections::problems(problems, has_ending)
}

/// Last come the cause of the `decisive` finding and the next step, or else the command that repeats the run and what was not
/// promised.
fn ending(results: &Results, problems: &[Problem], decisive: Option<&Finding>) -> Doc {
    let whole = results.folder.iter().map(|folder| {
        command(
            "To see the whole report",
            &format!("harness report {} --verbose", shell_words::quote(folder)),
        )
    });
    let commands = if_shortened(whole.collect()) + sections::commands(results, problems, true);
    let page = results.folder.as_ref().map(|folder| format!("{folder}/report.html"));
    let Some(finding) = decisive else {
        let has_proof = results.checks.iter().any(|check| !check.violations.is_empty());
        let pictures =
            command("To see the proof in pictures", &page.filter(|_| has_proof).unwrap_or_default());
        return verdict(results) + pictures + commands + paragraphs(results.unpromised());
    };
    gap()
        + commands
        + verdict(results)
        + finding_text::ending(finding, results.why.len() > 1, page.as_deref())
}

fn verdict(results: &Results) -> Doc {
    let name = painted(Paint::of(results.verdict), results.verdict.name().to_uppercase()) + " ";
    let sentence = match (results.verdict, results.exit_code) {
        (Verdict::Valid, _) => &describe_valid(results),
        (Verdict::Invalid, _) => match results.failing_checks().next().map(|check| check.mode) {
            Some(CheckMode::ExpectedToFail) => "an expected violation was not found",
            _ => "guarantees were violated",
        },
        (Verdict::Unknown, 4) => "the run did not go as planned",
        (Verdict::Unknown, _) => "not every guarantee could be checked",
    };
    if results.why.len() <= 1 {
        let sentence = results.why.first().map_or(sentence, String::as_str);
        return gap() + paragraph(name + sentence) + paragraphs(power::line(results));
    }
    let few = results.why.iter().take(FEW_REASONS).map(|why| brief(1, format!("- {why}"), ""));
    let hidden = results.why.len().saturating_sub(FEW_REASONS);
    let short = (hidden > 0).then(|| Doc::from_iter(few) + line(format!("- and {hidden} more")));
    gap()
        + paragraph(name + sentence + ":")
        + choice(0, [sections::reasons(results)].into_iter().chain(short))
}

fn describe_valid(results: &Results) -> String {
    let held = |check: &&CheckRow| check.mode == CheckMode::Required && check.verdict == Verdict::Valid;
    let required = results.checks.iter().filter(held).filter(|check| check.figure().is_none()).count();
    let checks = match required {
        0 => "nothing was required".to_owned(),
        1 => "the required check held".to_owned(),
        2 => "both required checks held".to_owned(),
        count => format!("all {count} required checks held"),
    };
    let took = results.faults.iter().filter(|fault| fault.has_struck()).count();
    let are_all_idle = results.faults.iter().all(FaultRow::touched_no_data);
    let faults = match results.faults.len() {
        0 => "; no fault was injected".to_owned(),
        1 if are_all_idle => ", but the fault touched no data".to_owned(),
        count if are_all_idle => format!(", but the {count} faults touched no data"),
        // A fault drawn by `[chaos]` may not apply to the program.
        count if took < count => format!(", and {took} of {count} faults took effect"),
        1 => ", and the fault took effect".to_owned(),
        count => format!(", and all {count} faults took effect"),
    };
    /// ` (not required, and violated: lww)`: the names between `before` and `after`; empty without names.
    fn named<'n>(before: &str, names: impl Iterator<Item = &'n str>, after: &str) -> String {
        let names: Vec<&str> = names.collect();
        if names.is_empty() { String::new() } else { format!("{before}{}{after}", names.join(", ")) }
    }
    let violated = results.checks.iter().filter(|check| check.verdict == Verdict::Invalid);
    let reported = named(" (not required, and violated: ", violated.map(|check| &*check.name), ")");
    let is_open = |check: &&CheckRow| check.mode == CheckMode::Optional && check.verdict == Verdict::Unknown;
    let open = results.checks.iter().filter(is_open).map(|check| &*check.name);
    let open = named(" (optional, and not decided: ", open, ")");
    format!("{checks}{faults}{reported}{open}")
}
