//! `report.html`: a run, or a history of any origin, as a single self-contained page, for e-mails, artifacts and paper.
//!
//! It uses no network, no fonts and only its own script; its content security policy blocks all others.
//! Its texts are [documents](crate::document), and those in pictures pass through [`shown`]. The data for the script contains
//! no `<`.
//!
//! # Changing the page
//!
//! - `columns.rs` puts the operations into the page and `script/data.js` takes them out, so change them
//!   together.
//! - The parts of the script share one scope, and `whole.rs` joins them. There is no build step and no
//!   library. The script shows a node's text only through `textContent`.
//! - `imported.rs` puts another tool's history into the terms of a run, so that there is only one page.
//! - The page of `harness lab` (`crates/lab/src/page/`) uses these styles, and this drawing of time and
//!   faults.

mod assertions;
mod axes;
mod columns;
mod curves;
mod cycle;
mod diagram;
mod disputed;
mod finding;
mod goals;
mod html;
mod imported;
mod logs;
mod messages;
mod picture;
mod run_files;
mod sample;
mod sequence;
mod series;
mod whole;

use std::fmt::Write as _;
use std::hash::{Hash as _, Hasher as _};

use super::document::html::page;
use super::document::{Doc, code, command, heading, list, painted, paragraph, paragraphs, title, with_code};
use super::problems::{self, Problem};
use super::results::{CheckRow, Results};
use super::settled::settled;
use super::shrunk::Shrinking;
use super::style::Paint;
use super::{figures, isolation, sections};
use html::{drawn_of, escape, figure, rows, shown};

pub(crate) use diagram::in_text;
pub(crate) use disputed::disputed;
pub use imported::{Findings, Imported};
pub use logs::NodeLog;
pub use messages::{Message, Messages};
pub use picture::pictures;
pub use run_files::RunFiles;
pub use sequence::messages_picture;

/// The layout of the page, which the other pages do not share.
const SCREEN: &str = include_str!("screen.css");
/// The part of the script that draws time axes and faults on a canvas.
pub const DRAWING: &str = include_str!("script/draw.js");

/// The complete page, with all files of the run that are available.
pub fn render(results: &Results, files: &RunFiles<'_>) -> String {
    let seed = if files.is_imported() { String::new() } else { format!(" (seed {})", results.seed) };
    let problems = problems::group(&results.checks);
    let (judged, troubles) = (judged(results, &problems, files).html(), sections::troubles(results).html());
    let (findings, tables) = match problems.is_empty() {
        true if results.failures.is_empty() => (judged + &troubles, String::new()),
        true => (troubles + &judged, String::new()),
        false => (finding::sections(results, &problems, files) + &troubles, judged),
    };
    let mut out = format!(
        "{}<nav id=\"views\" aria-label=\"Parts of the report\"></nav>\n<main>\n<div id=\"debugger\" data-view=\"Run\">\
         <div id=\"findings\">\n{}{findings}</div>\n{}</div>\n",
        head(results, &problems, files),
        files.shrunk.as_ref().map(needed).unwrap_or_default(),
        whole::section(results, files)
    );
    let measured = match files.is_imported() {
        true => String::new(),
        false => {
            whole::charts(files).to_owned()
                + &figures::section(results, usize::MAX).html()
                + &agreement(results, files)
        }
    };
    let views = [
        ("Checks", tables),
        ("Faults", sections::faults(results, usize::MAX).html()),
        ("Measurements", measured),
        ("Reproduce", about(results, &problems, files)),
    ];
    for (name, view) in views.iter().filter(|(_, view)| !view.is_empty()) {
        let _ = writeln!(out, "<div data-view=\"{name}\">\n{view}</div>");
    }
    out.push_str("</main>\n");
    let nonce = nonce(results);
    if whole::has_timeline(files) {
        let _ = writeln!(out, "<script nonce=\"{nonce}\">\n{}</script>", whole::script());
    }
    page(
        &format!("{}: {}{seed}", results.verdict.name(), results.workload),
        &format!("'nonce-{nonce}'"),
        SCREEN,
        &out,
    )
}

/// The nonce that authorises the page's own script. Equal results yield equal pages. A value in the history
/// cannot contain the nonce, as guessing it requires knowing the complete results, including times.
fn nonce(results: &Results) -> String {
    let mut hasher = std::hash::DefaultHasher::new();
    results.to_json().hash(&mut hasher);
    let first = hasher.finish();
    first.hash(&mut hasher);
    format!("{first:016x}{:016x}", hasher.finish())
}

fn head(results: &Results, problems: &[Problem], files: &RunFiles<'_>) -> String {
    let started = if results.started.is_empty() { String::new() } else { format!(" · {}", results.started) };
    // The findings follow under the same words.
    let titles = Vec::from_iter(problems.iter().map(Problem::title));
    let head = title(&results.workload)
        + paragraphs((!files.is_imported()).then(|| sections::facts(results) + &started))
        + paragraph(sections::operations(&results.load))
        + list(results.why.iter().filter(|why| !titles.contains(why)).map(with_code));
    format!(
        "<header class=\"{0}\">\n<p class=\"verdict\">{0}</p>\n{1}</header>\n",
        results.verdict.name(),
        head.html()
    )
}

/// `body` behind a line to click on.
fn folded(summary: &'static str, body: &Doc) -> String {
    match body.is_empty() {
        true => String::new(),
        false => format!("<details><summary class=\"plain\">{summary}</summary>{}</details>\n", body.html()),
    }
}

/// Which faults the violation needs, according to the runs that shrank it.
fn needed(shrunk: &Shrinking) -> String {
    let kept = heading("What the violation needs")
        + paragraph(&shrunk.violation)
        + paragraph(painted(Paint::Strong, shrunk.sentence()))
        + shrunk.faults(usize::MAX);
    kept.html()
        + &folded("The faults that are not needed", &list(&shrunk.removed))
        + &paragraph(painted(Paint::Faint, shrunk.remarks().join(" "))).html()
}

/// The tables of all that was judged.
fn judged(results: &Results, problems: &[Problem], files: &RunFiles<'_>) -> Doc {
    let (ladder, levels) = files.ladder.cloned().unwrap_or_default();
    let others: Vec<&CheckRow> =
        results.checks.iter().filter(|check| !levels.contains(&&*check.name)).collect();
    ladder.under("Levels, strongest first")
        + sections::checks(&others, problems)
        + goals::section(results)
        + assertions::section(&results.assertions)
}

/// Staleness of reads, and convergence of the nodes.
fn agreement(results: &Results, files: &RunFiles<'_>) -> String {
    let mut out = String::new();
    if let Some(drawing) = curves::staleness(results) {
        let caption = "P(stale | age): of the reads that came so long after the last acknowledged write to their key, how many \
                       showed an older version. Ages at which nobody read have no point.";
        out += &(heading("Staleness").html() + &figure(&drawing, caption));
    }
    let mut text = paragraphs(settled(results).map(|text| with_code(text + ".")));
    let removals = files.history.map_or(&[][..], |history| &history.removals);
    let removed = histories::sorted(removals.iter().map(|removal| &*removal.node)).join(", ");
    if !removed.is_empty() {
        text += paragraph(format!(
            "For a while the group had removed {removed}; a removed node rejoins as a new member."
        ));
    }
    let Some(drawing) = files.history.and_then(curves::convergence) else {
        return out + &text.under("Convergence").html();
    };
    let caption =
        "How many keys, entries or messages of the final state each node lacked. Gaps: it did not answer.";
    out + &(heading("Convergence") + text).html() + &figure(&drawing, caption)
}

fn about(results: &Results, problems: &[Problem], files: &RunFiles<'_>) -> String {
    let versions = &results.versions;
    let commit = versions.commit.as_ref().map(|commit| format!(" ({commit:.7})")).unwrap_or_default();
    let kernel = versions.kernel.as_deref().unwrap_or("");
    let (name, beside) = match files.is_imported() {
        true => ("How this page was made", ""),
        false => ("Reproduce this run", " Everything is in results.json and history.jsonl beside this page."),
    };
    let commands = heading(name)
        + command("The command", results.command.as_deref().unwrap_or_default())
        + sections::commands(results, problems, files.shrunk.is_none());
    let machine = format!(
        "harness {}{commit} on {} {kernel}, {} CPUs.{beside}",
        versions.harness, versions.os, versions.cpus
    );
    let remarks = results.isolation.iter().map(isolation::line).chain([machine]);
    commands.html()
        + &folded("The workload as it was run", &code(files.workload.as_deref().unwrap_or_default()))
        + &paragraphs(remarks.map(|remark| painted(Paint::Faint, remark))).html()
}
