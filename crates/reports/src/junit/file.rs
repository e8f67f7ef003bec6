//! Writes suites as a JUnit file.
//!
//! There is no single standard. The output satisfies both common schemas, Jenkins's `jenkins-junit.xsd` and
//! Ant's (windyroad's) `JUnit.xsd`. Both allow a suite with properties, cases with at most one outcome each,
//! and `system-out` and `system-err` at the end of the suite.

use std::time::Duration;

use quick_junit::{NonSuccessKind, Property, Report, TestCase, TestCaseStatus, TestSuite};

use crate::ci_log::{Escape, defuse};

/// A suite of cases: a run, or a submission.
pub struct Suite {
    pub name: String,
    pub package: String,
    /// The `classname` of all its cases.
    pub class: String,
    /// In UTC, as `2026-01-31T10:15:00Z`; empty if it is unknown.
    pub started: String,
    /// Names and values. Ant's schema needs at least one.
    pub properties: Vec<(String, String)>,
    pub cases: Vec<Case>,
    /// Information that is not the outcome of any case.
    pub remarks: String,
}

pub struct Case {
    pub name: String,
    pub took: Duration,
    pub outcome: Outcome,
}

/// The outcome of a case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Passed,
    /// A violation: its kind, a one-sentence message, and the details.
    Failed(String, String, String),
    /// It could not be judged: the kind of error, and the reason.
    Error(String, String),
    /// It is not meaningful, for this reason.
    Skipped(String),
}

/// The text of the file.
pub fn write(suites: &[Suite]) -> String {
    let mut report = Report::unnamed();
    report.add_test_suites(suites.iter().enumerate().map(|(id, suite)| test_suite(id, suite)));
    // Writing to memory cannot fail.
    let mut xml = report.to_string().expect("the report is written to memory");
    // quick-junit gives the root totals, but Ant's schema allows no attribute there, and Jenkins's not `skipped`.
    if let Some(start) = xml.find("<testsuites")
        && let Some(length) = xml[start..].find('>')
    {
        xml.replace_range(start..start + length, "<testsuites");
    }
    defuse(&xml, Escape::Xml)
}

fn test_suite(id: usize, suite: &Suite) -> TestSuite {
    let mut out = TestSuite::new(line(&suite.name));
    out.set_time(suite.cases.iter().map(|case| case.took).sum());
    for (name, value) in [
        ("package", line(&suite.package).as_str()),
        ("id", &id.to_string()),
        ("timestamp", timestamp(&suite.started)),
        ("hostname", "localhost"),
    ] {
        out.extra.insert(name.into(), value.into());
    }
    out.add_properties(suite.properties.iter().map(|(name, value)| Property::new(line(name), line(value))));
    for case in &suite.cases {
        let mut written = TestCase::new(line(&case.name), status(&case.outcome));
        written.set_classname(line(&suite.class)).set_time(case.took);
        out.add_test_case(written);
    }
    out.set_system_out(text(&suite.remarks)).set_system_err("");
    out
}

fn status(outcome: &Outcome) -> TestCaseStatus {
    let (how, kind, message, body) = match outcome {
        Outcome::Passed => return TestCaseStatus::success(),
        Outcome::Skipped(why) => {
            let mut status = TestCaseStatus::skipped();
            status.set_message(line(why));
            return status;
        }
        Outcome::Failed(kind, message, body) => (NonSuccessKind::Failure, kind, line(message), text(body)),
        Outcome::Error(kind, why) => {
            (NonSuccessKind::Error, kind, line(why.lines().next().unwrap_or_default()), text(why))
        }
    };
    // Most readers show the message, some only the body, so the body contains both.
    let body = if body.starts_with(&message) { body } else { format!("{message}\n{body}") };
    let mut status = TestCaseStatus::non_success(how);
    status.set_type(line(kind)).set_message(message).set_description(body);
    status
}

/// Ant's schema does not allow a time zone; the time is UTC. The schemas require a time even if it is
/// unknown, as for a history alone.
fn timestamp(started: &str) -> &str {
    let plain = started.trim_end_matches('Z');
    let like = |letter: char| if letter.is_ascii_digit() { '0' } else { letter };
    if plain.chars().map(like).eq("0000-00-00T00:00:00".chars()) { plain } else { "1970-01-01T00:00:00" }
}

/// Replaces what XML 1.0 forbids (section 2.2), as nodes do print control characters. quick-junit would keep
/// U+FFFE, and drop tabs and whatever follows an escape.
fn text(text: &str) -> String {
    let allowed = |letter: char| match letter {
        '\t' | '\r' => ' ',
        '\n' | ' '..='\u{fffd}' | '\u{10000}'.. => letter,
        _ => '\u{fffd}',
    };
    text.chars().map(allowed).collect()
}

/// The value of an attribute, in which readers take a line end for a space.
fn line(value: &str) -> String {
    text(value).replace('\n', " ")
}
