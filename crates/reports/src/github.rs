//! Output for GitHub Actions: annotations and the summary of a job's step.

use std::fs;
use std::io::{self, Write as _};
use std::path::Path;

use super::results::{CheckRow, Results};
use super::style::{clean, one_line};
use super::verdict::{EXIT_VALID, beside_checks, is_open};
use super::{markdown, problems, violations};
use checks::{CheckMode, Verdict};

/// GitHub rejects step summaries above 1 MiB.
const SUMMARY_LIMIT: u64 = 1 << 20;
/// Bytes reserved for the note that something was omitted.
const RESERVED: u64 = 512;
/// Maximum length of an annotation's message, in characters; GitHub truncates at 4 KiB.
const MESSAGE_WIDTH: usize = 1000;

/// `::error …` lines: one per problem, one per check that could not be judged, and one for the run itself.
pub fn annotations(results: &Results) -> String {
    let mut out = String::new();
    let mut error = |title: &str, message: &str| {
        // GitHub ignores annotations for paths outside the checkout.
        let relative = !results.file.is_empty() && Path::new(&results.file).is_relative();
        let file = if relative { format!("file={},", property(&results.file)) } else { String::new() };
        let title = format!("{}: {title} (seed {})", results.workload, results.seed);
        let message = data(&one_line(&clean(message), MESSAGE_WIDTH));
        out.push_str(&format!("::error {file}title={}::{message}\n", property(&clean(&title))));
    };
    if results.exit_code == EXIT_VALID {
        return out;
    }
    let why = beside_checks(results);
    if !why.is_empty() {
        error("the run could not be judged", &why.join("; "));
    }
    for problem in problems::group(&results.checks).iter().filter(|problem| problem.mode.forbids_violations())
    {
        error(&problem.seen_by(), &format!("{}: {}", problem.title(), violations::in_short(problem.first())));
    }
    for check in &results.checks {
        if let Some(message) = message(check, &results.checks) {
            error(&check.name, &message);
        }
    }
    out
}

/// The message of a check, or `None` if it came out as expected.
fn message(check: &CheckRow, checks: &[CheckRow]) -> Option<String> {
    match (check.mode, check.verdict) {
        (CheckMode::Reported, _)
        | (CheckMode::Required | CheckMode::Optional, Verdict::Valid)
        | (CheckMode::ExpectedToFail, Verdict::Invalid) => None,
        (_, Verdict::Unknown) => is_open(check, checks).then(|| {
            format!("could not be decided: {}", check.reason.as_deref().unwrap_or("no reason given"))
        }),
        (CheckMode::ExpectedToFail, Verdict::Valid) => {
            Some("was expected to fail, but no violation was found".to_owned())
        }
        // Otherwise its problems are reported.
        (CheckMode::Required | CheckMode::Optional, Verdict::Invalid) => {
            check.violations.is_empty().then(|| "is violated".to_owned())
        }
    }
}

/// Appends as many sections of the run as fit to a step's summary.
pub fn append_summary(results: &Results, path: &Path) -> io::Result<()> {
    let taken = fs::metadata(path).map_or(0, |metadata| metadata.len());
    let text = fitting(&markdown::sections(results), SUMMARY_LIMIT.saturating_sub(taken));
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
