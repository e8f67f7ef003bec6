//! `report.html`: a run, or a history of any origin, as a single self-contained page, for e-mails, artifacts and paper.
//!
//! It uses no network, no fonts and only its own script; its content security policy blocks all others.
//! Everything written by nodes, workloads or users passes through [`clean`](super::style::clean), which makes control characters
//! visible, and [`escape`]. The data for the script contains no `<`.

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

use crate::settled::settled;
use std::fmt::Write as _;
use std::hash::{Hash as _, Hasher as _};

use super::evidence::{describe_check, describe_fault, outcomes, scalar};
use super::isolation;
use super::problems::{self, Problem};
use super::results::{CheckRow, LoadRow, Results};
use super::shrunk::{self, Shrinking};
use super::style::one_line;
use super::table;
use checks::{Measures, Verdict};
use html::{drawn_of, figure, rows, table_of};

pub(crate) use diagram::in_text;
pub use html::{escape, shown};
pub use imported::{Findings, Imported};
pub use logs::NodeLog;
pub use messages::{Message, Messages};
pub use picture::pictures;
pub use run_files::RunFiles;
pub use sequence::messages_picture;

/// The style sheet of the page.
pub const STYLE: &str = include_str!("page.css");
/// Its layout, which the other pages do not share.
const SCREEN: &str = include_str!("screen.css");
/// The part of the script that draws time axes and faults on a canvas.
pub const DRAWING: &str = include_str!("script/draw.js");
/// Maximum length of a cell, in characters.
const CELL_WIDTH: usize = 2000;

/// The complete page, with all files of the run that are available.
pub fn render(results: &Results, files: &RunFiles<'_>) -> String {
    let seed = if files.is_imported() { String::new() } else { format!(" (seed {})", results.seed) };
    let title = format!("{}: {}{seed}", results.verdict.name(), results.workload);
    let nonce = nonce(results);
    let mut out = format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; img-src data:; style-src 'unsafe-inline'; script-src 'nonce-{nonce}'\">\n\
         <title>{}</title>\n<style>\n{STYLE}{SCREEN}</style>\n</head>\n<body>\n",
        shown(&title)
    );
    let problems = problems::group(&results.checks);
    out.push_str(&head(results, &problems, files));
    let (findings, tables) = match problems.is_empty() {
        true if results.failures.is_empty() => (judged(results, files) + &troubles(results), String::new()),
        true => (troubles(results) + &judged(results, files), String::new()),
        false => (finding::sections(results, &problems, files) + &troubles(results), judged(results, files)),
    };
    let _ = writeln!(
        out,
        "<nav id=\"views\" aria-label=\"Parts of the report\"></nav>\n<main>\n<div id=\"debugger\" data-view=\"Run\">\
         <div id=\"findings\">\n{}{findings}</div>\n{}</div>",
        files.shrunk.as_ref().map(needed).unwrap_or_default(),
        whole::section(results, files)
    );
    let measured = match files.is_imported() {
        true => String::new(),
        false => whole::charts(files).to_owned() + &figures(results) + &agreement(results, files),
    };
    let views = [
        ("Checks", tables),
        ("Faults", faults(results)),
        ("Measurements", measured),
        ("Reproduce", about(results, files)),
    ];
    for (name, view) in views.iter().filter(|(_, view)| !view.is_empty()) {
        let _ = writeln!(out, "<div data-view=\"{name}\">\n{view}</div>");
    }
    out.push_str("</main>\n");
    if whole::has_timeline(files) {
        let _ = writeln!(out, "<script nonce=\"{nonce}\">\n{}</script>", whole::script());
    }
    out.push_str("</body>\n</html>\n");
    out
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

fn class(verdict: Verdict) -> &'static str {
    verdict.name()
}

fn head(results: &Results, problems: &[Problem], files: &RunFiles<'_>) -> String {
    let nodes: Vec<&str> = results.nodes.iter().map(|node| node.id.as_str()).collect();
    let cell: String = results.cell.iter().map(|(name, value)| format!(" · {name}={value}")).collect();
    let started = match results.started.as_str() {
        "" => String::new(),
        started => format!(" · {started}"),
    };
    let LoadRow { ok, fail, info, .. } = results.load;
    let counts =
        format!("{}: {}", checks::counted(ok + fail + info, "operation"), outcomes([ok, fail, info]));
    let facts = match files.is_imported() {
        true => format!("<p>{counts}</p>"),
        false => format!(
            "<p>{}</p>\n<p>{counts} · {:.1} s</p>",
            shown(&format!("seed {}{cell} · nodes {}{started}", results.seed, nodes.join(", "))),
            results.duration_ms as f64 / 1e3
        ),
    };
    let mut out = format!(
        "<header class=\"{0}\">\n<p class=\"verdict\">{0}</p>\n<h1>{1}</h1>\n{facts}\n",
        class(results.verdict),
        shown(&results.workload),
    );
    // The findings follow under the same words.
    let titles = Vec::from_iter(problems.iter().map(Problem::title));
    let others = results.why.iter().filter(|why| !titles.contains(why));
    let lines: String = others.map(|why| format!("<li>{}</li>", finding::with_code(why))).collect();
    if !lines.is_empty() {
        let _ = writeln!(out, "<ul>{lines}</ul>");
    }
    out.push_str("</header>\n");
    out
}

/// Which faults the violation needs, according to the runs that shrank it.
fn needed(shrunk: &Shrinking) -> String {
    let kept =
        shrunk.kept.iter().map(|fault| [fault.what(), fault.at(), fault.finding()].map(|text| shown(&text)));
    let rows: Vec<Vec<String>> = kept.map(Vec::from).collect();
    let mut out = format!(
        "<section><h2>What the violation needs</h2>\n<p>{}</p>\n<p><strong>{}</strong></p>\n",
        shown(&shrunk.violation),
        shown(&shrunk.sentence())
    );
    if !rows.is_empty() {
        out.push_str(&table_of(&["fault", "at", "what further runs showed"], &rows));
    }
    if !shrunk.removed.is_empty() {
        let items: String = shrunk.removed.iter().map(|label| format!("<li>{}</li>", shown(label))).collect();
        let title = "<summary class=\"plain\">The faults that are not needed</summary>";
        let _ = writeln!(out, "<details>{title}<ul>{items}</ul></details>");
    }
    let _ = writeln!(out, "<p class=\"faint\">{}</p></section>", shown(&shrunk.remarks().join(" ")));
    out
}

/// The tables of all that was judged.
fn judged(results: &Results, files: &RunFiles<'_>) -> String {
    let levels = files.ladder.unwrap_or_default();
    let is_level = |check: &&CheckRow| levels.iter().any(|level| level.first() == Some(&check.name));
    let others: Vec<&CheckRow> = results.checks.iter().filter(|check| !is_level(check)).collect();
    ladder(levels)
        + &checks(results, &others)
        + &goals::section(results)
        + &assertions::section(&results.assertions)
}

fn ladder(levels: &[Vec<String>]) -> String {
    let row = |level: &Vec<String>| {
        let [name, verdict, why] = &level[..] else { return None };
        let class = Verdict::from_name(verdict).map_or("", class);
        let promise = checks::find_of_operations(name).map_or("", |check| check.about);
        Some(vec![
            shown(name),
            format!("<span class=\"{class}\">{}</span>", shown(verdict)),
            shown(promise),
            shown(why),
        ])
    };
    let rows: Vec<Vec<String>> = levels.iter().filter_map(row).collect();
    if rows.is_empty() {
        return String::new();
    }
    let table = table_of(&["level", "verdict", "promised", "why"], &rows);
    format!("<section class=\"levels\"><h2>Levels, strongest first</h2>\n{table}</section>\n")
}

fn checks(results: &Results, listed: &[&CheckRow]) -> String {
    if listed.is_empty() {
        return String::new();
    }
    let problems = problems::group(&results.checks);
    let row = |check: &CheckRow| {
        let sees = |problem: &Problem| problem.checks().iter().any(|seen| seen.name == check.name);
        let name = match problems.iter().position(sees) {
            None => shown(&check.name),
            Some(at) => format!("<a href=\"#problem-{}\">{}</a>", at + 1, shown(&check.name)),
        };
        let found = match (check.verdict, check.violations_total) {
            (Verdict::Unknown, _) => check.reason.clone().unwrap_or_default(),
            (_, 0) => "nothing".to_owned(),
            _ => check.count(),
        };
        let excused = check.excuse().map(|excuse| format!(", {excuse}")).unwrap_or_default();
        vec![
            name,
            check.figure().unwrap_or_else(|| format!("<span class=\"{0}\">{0}</span>", class(check.verdict))),
            table::mode(check.mode),
            shown(&check.promise),
            shown(&(found + &excused)),
            shown(&one_line(&describe_check(&check.evidence), CELL_WIDTH)),
        ]
    };
    let rows: Vec<Vec<String>> = listed.iter().copied().map(row).collect();
    let headers = ["check", "verdict", "mode", "promised", "found", "what it judged"];
    format!("<section><h2>Checks</h2>\n{}</section>\n", table_of(&headers, &rows))
}

fn faults(results: &Results) -> String {
    if results.faults.is_empty() {
        return String::new();
    }
    let seconds = |ms: u64| format!("{:.1} s", ms as f64 / 1e3);
    let rows: Vec<Vec<String>> = results
        .faults
        .iter()
        .enumerate()
        .map(|(at, fault)| {
            let took = match fault.took_effect {
                true if fault.touched_no_data() => ("unknown", "no"),
                true => ("valid", "yes"),
                false if fault.is_unobserved() => ("unknown", "unknown"),
                false => ("invalid", "no"),
            };
            vec![
                format!("<span data-fault=\"{at}\">{}</span>", shown(&fault.label)),
                seconds(fault.began_ms),
                fault.ended_ms.map_or_else(|| "the end".to_owned(), seconds),
                format!("<span class=\"{}\">{}</span>", took.0, took.1),
                fault.overlapping_ops.to_string(),
                shown(&one_line(&describe_fault(fault), CELL_WIDTH)),
            ]
        })
        .collect();
    let headers = ["fault", "from", "to", "took effect", "operations meanwhile", "evidence"];
    format!("<section><h2>Faults</h2>\n{}</section>\n", table_of(&headers, &rows))
}

/// Operations and latency by phase, as measured by `availability`.
fn figures(results: &Results) -> String {
    let measured = results.measured(Measures::Availability);
    let phases = measured.and_then(|check| check.stats.get("phases")?.as_array());
    let Some(phases) = phases.filter(|phases| !phases.is_empty()) else { return String::new() };
    const COLUMNS: [&str; 8] = ["phase", "ok", "fail", "info", "p50_ms", "p90_ms", "p99_ms", "max_ms"];
    let row = |phase: &serde_json::Value| {
        COLUMNS
            .iter()
            .map(|name| shown(&scalar(phase.get(name).unwrap_or(&serde_json::Value::Null))))
            .collect()
    };
    let rows: Vec<Vec<String>> = phases.iter().map(row).collect();
    let headers = ["phase", "ok", "fail", "info", "p50 ms", "p90 ms", "p99 ms", "max ms"];
    format!("<section><h2>Operations and latency</h2>\n{}</section>\n", table_of(&headers, &rows))
}

/// Staleness of reads, and convergence of the nodes.
fn agreement(results: &Results, files: &RunFiles<'_>) -> String {
    let mut out = String::new();
    if let Some(drawing) = curves::staleness(results) {
        let caption = "P(stale | age): of the reads that came so long after the last acknowledged write to their key, how many \
                       showed an older version. Ages at which nobody read have no point.";
        let _ = writeln!(out, "<section><h2>Staleness</h2>\n{}</section>", figure(&drawing, caption));
    }
    let mut text = settled(results).map_or(String::new(), |text| format!("{text}."));
    let removals = files.history.map_or(&[][..], |history| &history.removals);
    let removed = histories::sorted(removals.iter().map(|removal| &*removal.node));
    if !removed.is_empty() {
        let _ = write!(
            text,
            " For a while the group had removed {}; a removed node rejoins as a new member.",
            shown(&removed.join(", "))
        );
    }
    let drawing = files.history.and_then(curves::convergence);
    if drawing.is_some() || !text.is_empty() {
        let _ = writeln!(out, "<section><h2>Convergence</h2>\n<p>{text}</p>");
        if let Some(drawing) = drawing {
            let caption = "How many keys, entries or messages of the final state each node lacked. Gaps: it did not answer.";
            out.push_str(&figure(&drawing, caption));
        }
        out.push_str("</section>\n");
    }
    out
}

/// Problems besides those of the checks, and unexpected exits of nodes with their last log lines.
fn troubles(results: &Results) -> String {
    let mut out = String::new();
    let mut tell = |what: &str, log: &[String]| {
        let _ = writeln!(out, "<p>{}</p>", shown(what));
        if !log.is_empty() {
            let _ = writeln!(out, "<pre tabindex=\"0\">{}</pre>", shown(&log.join("\n")));
        }
    };
    for failure in &results.failures {
        tell(&failure.what, &failure.log);
    }
    for node in &results.nodes {
        for exit in node.exits.iter().filter(|exit| !exit.expected) {
            let how = match (exit.signal, exit.code) {
                (Some(signal), _) => format!("by signal {signal}"),
                (None, Some(code)) => format!("with exit code {code}"),
                (None, None) => "for an unknown reason".to_owned(),
            };
            let at_s = exit.at_ms as f64 / 1e3;
            let what = match &exit.limit {
                Some(limit) => format!("{} was stopped at {at_s:.1} s: {limit}", node.id),
                None => format!("{} ended unexpectedly at {at_s:.1} s, {how}", node.id),
            };
            tell(&what, &exit.log);
        }
    }
    results
        .downtime
        .iter()
        .chain(&results.notes)
        .chain(&results.unpromised())
        .for_each(|note| tell(note, &[]));
    if out.is_empty() { out } else { format!("<section><h2>What else happened</h2>\n{out}</section>\n") }
}

fn about(results: &Results, files: &RunFiles<'_>) -> String {
    let versions = &results.versions;
    let commit = versions.commit.as_ref().map(|commit| format!(" ({commit:.7})")).unwrap_or_default();
    let kernel = versions.kernel.as_deref().unwrap_or("");
    let workload = match &files.workload {
        Some(text) => format!(
            "<details><summary class=\"plain\">The workload as it was run</summary><pre tabindex=\"0\">{}</pre></details>\n",
            shown(text)
        ),
        None => String::new(),
    };
    let isolation = results.isolation.as_ref().map(isolation::line);
    let isolation =
        isolation.map(|line| format!("<p class=\"faint\">{}</p>\n", shown(&line))).unwrap_or_default();
    let purpose = format!("{}:", shrunk::purpose(results));
    let commands = [
        ("The command:", results.command.clone()),
        ("The same operations and faults:", Some(results.rerun.clone()).filter(|rerun| !rerun.is_empty())),
        (&purpose, shrunk::command(results).filter(|_| files.shrunk.is_none())),
    ];
    let command = |(what, command): (&str, Option<String>)| {
        Some(format!("<p>{what}</p>\n<pre tabindex=\"0\">{}</pre>\n", shown(&command?)))
    };
    let commands: String = commands.into_iter().filter_map(command).collect();
    let (title, files) = match files.is_imported() {
        true => ("How this page was made", ""),
        false => ("Reproduce this run", " Everything is in results.json and history.jsonl beside this page."),
    };
    format!(
        "<section><h2>{title}</h2>\n{commands}{workload}{isolation}<p class=\"faint\">{}</p></section>\n",
        shown(&format!(
            "harness {}{commit} on {} {kernel}, {} CPUs.{files}",
            versions.harness, versions.os, versions.cpus
        ))
    )
}
