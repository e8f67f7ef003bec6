//! Output for GitHub Actions: annotations and the summary of a job's step.

use std::fs;
use std::io::{self, Write as _};
use std::path::Path;

use super::finding::Finding;
use super::results::Results;
use super::style::{clean, one_line};
use super::verdict::{EXIT_VALID, beside_checks};
use super::{markdown, problems};

/// GitHub rejects step summaries above 1 MiB.
const SUMMARY_LIMIT: u64 = 1 << 20;
/// Bytes reserved for the note that something was omitted.
const RESERVED: u64 = 512;
/// Maximum length of an annotation's message, in characters; GitHub truncates at 4 KiB.
const MESSAGE_WIDTH: usize = 1000;

/// `::error …` lines: one for the run itself, one per problem, and one for each other reason of the verdict.
pub fn annotations(results: &Results) -> String {
    let mut out = String::new();
    let mut error = |title: &str, message: &str| {
        let title = format!("{}: {title} (seed {})", results.workload, results.seed);
        out.push_str(&annotation(&results.file, &title, message));
    };
    if results.exit_code == EXIT_VALID {
        return out;
    }
    let mut why = beside_checks(results);
    if !why.is_empty() {
        error("the run could not be judged", &why.join("; "));
    }
    for problem in problems::group(&results.checks).iter().filter(|problem| problem.mode.forbids_violations())
    {
        let found = Finding::of(problem);
        error(&checks::list(&found.checks), &of_finding(&found));
        why.push(problem.title());
    }
    for other in results.why.iter().filter(|other| !why.contains(other)) {
        error(results.verdict.name(), other);
    }
    out
}

/// One `::error …` line about the workload `file`.
pub(crate) fn annotation(file: &str, title: &str, message: &str) -> String {
    // GitHub ignores annotations for paths outside the checkout.
    let is_relative = !file.is_empty() && Path::new(file).is_relative();
    let file = if is_relative { format!("file={},", property(file)) } else { String::new() };
    let message = data(&one_line(&clean(message), MESSAGE_WIDTH));
    format!("::error {file}title={}::{message}\n", property(&clean(title)))
}

pub(crate) fn of_finding(finding: &Finding) -> String {
    let rule = if finding.rule.is_empty() { String::new() } else { format!(" Rule: {}", finding.rule) };
    format!("{}.{rule} {} {}", finding.heading(), finding.in_short(), finding.hint).trim_end().to_owned()
}

/// Whether this process is a step of GitHub Actions.
pub fn is_running() -> bool {
    std::env::var_os("GITHUB_ACTIONS").is_some_and(|value| value == "true")
}

/// Appends as many sections of the run as fit to a step's summary.
pub fn append_summary(results: &Results, path: &Path) -> io::Result<()> {
    let taken = fs::metadata(path).map_or(0, |metadata| metadata.len());
    let text = fitting(&markdown::document(results).markdown_sections(), SUMMARY_LIMIT.saturating_sub(taken));
    let mut file = fs::OpenOptions::new().append(true).create(true).open(path)?;
    file.write_all(text.as_bytes())
}

/// The first sections, up to `limit` bytes, with a note if others are omitted.
fn fitting(sections: &[String], limit: u64) -> String {
    let whole: u64 = sections.iter().map(|section| section.len() as u64 + 1).sum();
    if whole < limit {
        return format!("{}\n", sections.join("\n"));
    }
    let mut out = String::new();
    for section in sections {
        if (out.len() + section.len() + 1) as u64 + RESERVED > limit {
            break;
        }
        out.push_str(section);
        out.push('\n');
    }
    // Earlier runs of the step may have used all available space.
    if RESERVED < limit {
        out.push_str("\n_The rest did not fit here; the artifacts of the run have it._\n");
    }
    out
}

/// Escapes the message of a workflow command.
fn data(text: &str) -> String {
    text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

/// Escapes a property of a workflow command.
fn property(text: &str) -> String {
    data(text).replace(':', "%3A").replace(',', "%2C")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_characters_of_workflow_commands_are_escaped() {
        assert_eq!(data("100%\r\n::error::x"), "100%25%0D%0A::error::x");
        assert_eq!(property("a: b, c"), "a%3A b%2C c");
    }

    #[test]
    fn a_summary_is_truncated_after_a_section() {
        let sections = ["a".repeat(600), "b".repeat(600), "c".repeat(600)];
        assert_eq!(fitting(&sections, 1900).len(), 1803);
        let cut = fitting(&sections, 1800);
        assert!(cut.starts_with("aaa") && cut.contains("bbb") && !cut.contains("ccc"), "{cut}");
        assert!(cut.ends_with("of the run have it._\n") && cut.len() < 1800, "{cut}");
        assert!(fitting(&sections, 100).is_empty(), "no room at all");
    }
}
