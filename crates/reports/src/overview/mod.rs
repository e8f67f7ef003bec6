//! The output of a command that runs several workloads: a [line](WorkloadRow::line) for each, then each distinct finding and each
//! other reason for a verdict once, and one verdict for all.

mod row;

use std::path::Path;

pub use row::WorkloadRow;
use row::{Ending, Remark, RunRef, Weight};

use super::document::{
    Doc, brief, choice, code, command, field, gap, if_shortened, line, painted, paragraph,
};
use super::finding::{self, Finding};
use super::finding_text::{self, Context};
use super::github;
use super::style::{Paint, Style, one_line};
use super::table::MORE;
use super::verdict::EXIT_VALID;
use checks::list;

/// The most lines of the whole command, if it passes and if it does not.
const PASSING_LINES: usize = 40;
const FAILING_LINES: usize = 80;
/// The lines of a summary that has only the advice and the verdict.
const LEAST_LINES: usize = 5;
/// Maximum number of other workloads that are named beside the one shown.
const NAMED: usize = 7;
/// GitHub shows no more annotations of one step.
const ANNOTATIONS: usize = 10;

/// Where something was seen.
type Place<'r> = (&'r WorkloadRow, &'r RunRef);

/// Formats what follows the lines of the workloads, with a final newline. The verdict is that of `exit_code`, the command's.
/// It is shortened so that it fits on a screen with the lines that were `printed` before it; `None`: it is complete.
pub fn render(rows: &[WorkloadRow], exit_code: u8, printed: Option<usize>, style: &Style) -> String {
    let (findings, remarks) = (findings(rows), remarks(rows));
    let mut out = Doc::default();
    for (at, (finding, places)) in findings.iter().enumerate() {
        let context = Context {
            found: Some(found_in(places)),
            report: report_command(places[0].1),
            has_ending: at == 0,
        };
        out += choice(if at == 0 { 0 } else { 2 }, finding_text::forms(finding, &context));
    }
    out += remarks.iter().map(|(remark, places)| of_remark(remark, places, style.width)).collect();
    let decisive = remarks.iter().filter(|(remark, _)| remark.weight == Weight::Decisive);
    let first = findings.iter().map(|(_, places)| places).chain(decisive.map(|(_, places)| places)).next();
    let advice = advice(first.map(|places| places[0]));
    let any = rows.iter().filter_map(|row| row.last.as_ref());
    let folder = first.map(|places| places[0].1).into_iter().chain(any).find_map(short_folder);
    let page = folder.map(|folder| format!("{folder}/report.html"));
    let advice = match findings.first() {
        Some((finding, _)) => advice + gap() + finding_text::ending(finding, true, page.as_deref()),
        None => command("To see a run in the browser", &page.unwrap_or_default()) + advice,
    };
    out += gap() + if_shortened(line(MORE)) + advice + verdict(rows, exit_code);
    let all = if exit_code == EXIT_VALID { PASSING_LINES } else { FAILING_LINES };
    // If the workloads alone fill the screen, a shorter summary gains nothing.
    let room = |printed: usize| if printed + LEAST_LINES <= all { all - printed } else { all / 2 };
    out.on_screen(style, printed.map(room))
}

/// GitHub's `::error …` lines: one for each distinct finding, and for each other reason why a run is not valid.
pub fn annotations(rows: &[WorkloadRow]) -> String {
    let of = |places: &[Place], message: &str| {
        let (row, run) = places[0];
        let title = format!("{} (seed {})", row.workload(), run.seed);
        github::annotation(&run.file, &title, &format!("{message} Found {}.", found_in(places)))
    };
    let (findings, remarks) = (findings(rows), remarks(rows));
    let decisive = remarks.iter().filter(|(remark, _)| remark.weight == Weight::Decisive);
    let found = findings.iter().map(|(finding, places)| of(places, &github::of_finding(finding)));
    found
        .chain(decisive.map(|(remark, places)| of(places, &format!("{}.", remark.text))))
        .take(ANNOTATIONS)
        .collect()
}

fn findings(rows: &[WorkloadRow]) -> Vec<(Finding, Vec<Place<'_>>)> {
    let mut found = Vec::new();
    for row in rows {
        found.extend(row.findings.iter().map(|(finding, run)| (finding.clone(), (row, run))));
    }
    // The run with the fewest faults is the easiest to understand.
    found.sort_by_key(|(_, (_, run))| run.faults);
    finding::distinct(found)
}

/// Each distinct remark once, the weightiest first.
fn remarks(rows: &[WorkloadRow]) -> Vec<(&Remark, Vec<Place<'_>>)> {
    let mut all: Vec<_> =
        rows.iter().flat_map(|row| row.remarks.iter().map(move |remark| (row, remark))).collect();
    all.sort_by_key(|(_, remark)| remark.weight);
    let mut out: Vec<(&Remark, Vec<Place>)> = Vec::new();
    for (row, remark) in all {
        match out.iter_mut().find(|(known, _)| known.gist == remark.gist) {
            Some((_, places)) => places.push((row, &remark.run)),
            None => out.push((remark, vec![(row, &remark.run)])),
        }
    }
    out
}

/// `in outage (shown here), and in chaos and delay`
fn found_in(places: &[Place]) -> String {
    let (shown, run) = places[0];
    let names = places.iter().map(|(row, _)| row.workload()).filter(|name| *name != shown.workload());
    let mut others: Vec<String> = histories::unique(names).map(str::to_owned).collect();
    if others.len() > NAMED {
        let hidden = others.split_off(NAMED - 1).len();
        others.push(format!("{hidden} more"));
    }
    let seed = if shown.is_repeated() && !run.rerun.is_empty() {
        format!(" with seed {}", run.seed)
    } else {
        String::new()
    };
    match others.is_empty() {
        true => format!("in {}{seed}", shown.workload()),
        false => format!("in {}{seed} (shown here), and in {}", shown.workload(), list(&others)),
    }
}

fn of_remark(remark: &Remark, places: &[Place], width: usize) -> Doc {
    let text = format!("{}{}", if remark.weight == Weight::Note { "note: " } else { "" }, remark.text);
    let short = gap() + paragraph(painted(Paint::Doubt, &text)) + field("found", paragraph(found_in(places)));
    let least = brief(1, text, &format!(" ({})", places[0].0.workload()));
    if remark.weight != Weight::Decisive {
        return choice(if remark.weight == Weight::Note { 4 } else { 3 }, [short, least, Doc::default()]);
    }
    let log: Vec<String> = remark.log.iter().map(|line| one_line(line.trim_end(), 2 * width)).collect();
    let next = line(report_command(places[0].1).unwrap_or_default());
    choice(1, [short.clone() + field("log", code(&log.join("\n"))) + field("next", next), short, least])
}

/// The folder of a run, by the shorter path through the link `latest` if that leads to it.
fn short_folder(run: &RunRef) -> Option<String> {
    let folder = Path::new(run.folder.as_ref()?);
    let latest = folder.with_file_name("latest");
    let is_latest = latest.read_link().is_ok_and(|target| Some(target.as_os_str()) == folder.file_name());
    Some(if is_latest { &latest } else { folder }.display().to_string())
}

fn report_command(run: &RunRef) -> Option<String> {
    short_folder(run).map(|folder| format!("harness report {}", shell_words::quote(&folder)))
}

/// What to do next, with the run that was shown `first`.
fn advice(first: Option<Place>) -> Doc {
    let mut out = Doc::default();
    let Some((row, run)) = first else { return out };
    if let Some(folder) = short_folder(run).filter(|_| run.can_shrink && run.faults > 0) {
        let shrink = format!("harness shrink {}", shell_words::quote(&folder));
        out += command(&format!("To find which faults make {} fail", row.workload()), &shrink);
    }
    out + command(&format!("To run {} again with the same seed", row.workload()), &run.rerun)
}

fn verdict(rows: &[WorkloadRow], exit_code: u8) -> Doc {
    let count = |ending: Ending| {
        let count = rows.iter().filter(|row| row.ending() == ending).count();
        (count > 0).then(|| format!("{count} {}", ending.name()))
    };
    let counts: Vec<String> = Ending::WORST_FIRST.into_iter().filter_map(count).collect();
    let ending = Ending::of(exit_code);
    let name = painted(ending.paint(), ending.name().to_uppercase());
    // Not wrapped, so that the last line always begins with the verdict.
    line(name + format!(" {} workloads: {}", rows.len(), counts.join(", ")))
}
