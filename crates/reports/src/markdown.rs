//! Formats a run as Markdown, for pull requests, job summaries and submissions.

use std::fmt::Write as _;

use super::evidence::{describe_check, describe_fault};
use super::finding::{self, Finding};
use super::results::{CheckRow, Results};
use super::style::{clean, one_line};
use super::{power, shrunk, table};
use checks::{CheckMode, Verdict};

/// Maximum length of a table cell, in characters.
const CELL_WIDTH: usize = 300;
/// Maximum number of faults listed.
const SHOWN_FAULTS: usize = 50;
/// Maximum length of a proof, in bytes.
const PROOF_LIMIT: usize = 16 << 10;

/// The run in sections, most important first, so that the text can be truncated after any section.
pub fn sections(results: &Results) -> Vec<String> {
    let mut out = vec![head(results)];
    for found in finding::all(&results.checks) {
        let checks = format!("Found by {}.", plain(&checks::list(&found.checks)));
        out.push(format!(
            "### {}\n\n{checks}\n\n{}\n",
            plain(found.heading()),
            of_finding(&found).trim_end()
        ));
    }
    out.push(faults(results));
    out.push(tail(results));
    out.retain(|section| !section.is_empty());
    out
}

/// All sections.
pub fn render(results: &Results) -> String {
    sections(results).join("\n")
}

fn mark(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "✅",
        Verdict::Invalid => "❌",
        Verdict::Unknown => "❔",
    }
}

fn head(results: &Results) -> String {
    let cell: String = results.cell.iter().map(|(name, value)| format!(" {name}={value}")).collect();
    let mut out = format!(
        "## {} {}: {}{} · seed {}\n\n",
        mark(results.verdict),
        results.verdict.name(),
        plain(&results.workload),
        plain(&cell),
        results.seed
    );
    for why in results.why.iter().chain(&results.downtime).chain(&results.unpromised()) {
        let _ = writeln!(out, "- {}", plain(why));
    }
    if let Some(line) = power::line(results) {
        let _ = writeln!(out, "{line}");
    }
    let load = &results.load;
    let nodes: Vec<&str> = results.nodes.iter().map(|node| node.id.as_str()).collect();
    let _ = writeln!(
        out,
        "\n{} operations ({} ok, {} fail, {} info) on {} in {:.1} s.\n",
        load.ok + load.fail + load.info,
        load.ok,
        load.fail,
        load.info,
        plain(&nodes.join(", ")),
        results.duration_ms as f64 / 1e3
    );
    if results.checks.is_empty() {
        return out;
    }
    out.push_str("| | check | mode | verdict | what it judged |\n|---|---|---|---|---|\n");
    for check in &results.checks {
        let count = if check.violations_total == 0 { String::new() } else { format!(", {}", check.count()) };
        let judged = check.reason.clone().unwrap_or_else(|| describe_check(&check.evidence));
        let (sign, word) = (sign(check), check.outcome());
        let mode = table::mode(check.mode);
        let _ = writeln!(
            out,
            "| {sign} | {} | {mode} | {word}{count} | {} |",
            plain(&check.name),
            cell_of(&judged)
        );
    }
    out
}

/// Whether the check came out as expected.
fn sign(check: &CheckRow) -> &'static str {
    match (check.mode, check.verdict) {
        (CheckMode::Reported, Verdict::Invalid) => "ℹ️",
        (CheckMode::ExpectedToFail, Verdict::Invalid) => mark(Verdict::Valid),
        (CheckMode::ExpectedToFail, Verdict::Valid) => mark(Verdict::Invalid),
        _ if check.figure().is_some() => "ℹ️",
        (_, verdict) => mark(verdict),
    }
}

/// What follows the heading of a finding, in paragraphs that each end with an empty line.
pub fn of_finding(finding: &Finding) -> String {
    let paragraph = |label: &str, text: &str| match text {
        "" => String::new(),
        _ => format!("**{label}:** {}\n\n", plain(text)),
    };
    let mut out = paragraph("Rule", &finding.rule);
    out += &paragraph("Cause", &finding.cause);
    out += &paragraph("Log", &finding.logged);
    out += &paragraph("Proof", &finding.story);
    let drawn = [finding.proof.join("\n"), finding.diagram.clone()].join("\n\n");
    if !drawn.trim().is_empty() {
        let _ = writeln!(out, "The operations that prove it:\n\n{}\n", fenced(drawn.trim_matches('\n')));
    }
    out += &paragraph("Faults at that time", &finding.faults.join("; "));
    out += &paragraph("Held in the end", &finding.now.replace('\n', "; "));
    for other in &finding.related {
        let text = if other.title.is_empty() {
            format!("{} [{}]", other.rule, other.kind)
        } else {
            format!("{}. {}", other.title, other.rule)
        };
        out += &paragraph("Also violated", text.trim());
    }
    out += &paragraph("Hint", &finding.hint);
    if let Some(command) = finding.explain() {
        let _ =
            writeln!(out, "**Next:** `{command}` describes this kind of violation and its usual causes.\n");
    }
    out
}

fn faults(results: &Results) -> String {
    if results.faults.is_empty() {
        return String::new();
    }
    let mut out = "### Faults\n\n| fault | from | to | took effect | operations meanwhile | evidence |\n|---|---|---|---|---|---|\n".to_owned();
    let seconds = |ms: u64| format!("{:.1} s", ms as f64 / 1e3);
    for fault in results.faults.iter().take(SHOWN_FAULTS) {
        let _ = writeln!(
            out,
            "| {} | {} | {} | {} | {} | {} |",
            cell_of(&fault.label),
            seconds(fault.began_ms),
            fault.ended_ms.map_or_else(|| "the end".to_owned(), seconds),
            match fault.took_effect {
                true if fault.touched_no_data() => "no",
                true => "yes",
                false if fault.is_unobserved() => "unknown",
                false => "**no**",
            },
            fault.overlapping_ops,
            cell_of(&describe_fault(fault)),
        );
    }
    let hidden = results.faults.len().saturating_sub(SHOWN_FAULTS);
    if hidden > 0 {
        let _ = writeln!(out, "\nand {hidden} more.");
    }
    out
}

fn tail(results: &Results) -> String {
    if results.rerun.is_empty() {
        return String::new();
    }
    let shrink = shrunk::command(results)
        .map(|command| format!("{}:\n\n{}\n\n", shrunk::purpose(results), fenced(&command).trim_end()));
    format!("{}Run it again with the same seed:\n\n{}\n", shrink.unwrap_or_default(), fenced(&results.rerun))
}

/// Escapes text so that nothing in it is interpreted as Markdown or HTML.
pub fn plain(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for letter in clean(text).replace('\n', " ").chars() {
        match letter {
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '&' => out.push_str("&amp;"),
            // Otherwise GitHub would notify a user, and link a number to an issue.
            '@' => out.push_str("&#64;"),
            '\\' | '`' | '*' | '_' | '[' | ']' | '#' | '|' | '~' | '!' | '$' => out.extend(['\\', letter]),
            letter => out.push(letter),
        }
    }
    out
}

pub fn cell_of(text: &str) -> String {
    plain(&one_line(text, CELL_WIDTH))
}

/// Formats text as a code block whose fence cannot be closed by the text.
pub fn fenced(text: &str) -> String {
    let mut text = clean(text);
    if text.len() > PROOF_LIMIT {
        text.truncate(text.floor_char_boundary(PROOF_LIMIT));
        text.push('…');
    }
    let longest = text.split(|letter| letter != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}text\n{text}\n{fence}")
}
