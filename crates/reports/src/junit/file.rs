//! Writes suites as a JUnit file.
//!
//! There is no single standard. The output satisfies both common schemas, Jenkins's `jenkins-junit.xsd` and
//! Ant's (windyroad's) `JUnit.xsd`. Both allow a suite with properties, cases with at most one outcome each,
//! and `system-out` and `system-err` at the end of the suite.

use std::time::Duration;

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
    let suites: String = suites.iter().enumerate().map(|(id, suite)| test_suite(id, suite)).collect();
    // Ant's schema allows no totals at the root.
    defuse(
        &format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n{suites}</testsuites>\n"),
        Escape::Xml,
    )
}

fn test_suite(id: usize, suite: &Suite) -> String {
    let count =
        |is: fn(&Outcome) -> bool| suite.cases.iter().filter(|case| is(&case.outcome)).count().to_string();
    let head = attributes(&[
        ("name", &suite.name),
        ("tests", &count(|_| true)),
        ("skipped", &count(|it| matches!(it, Outcome::Skipped(_)))),
        ("errors", &count(|it| matches!(it, Outcome::Error(..)))),
        ("failures", &count(|it| matches!(it, Outcome::Failed(..)))),
        ("time", &seconds(suite.cases.iter().map(|case| case.took).sum())),
        ("package", &suite.package),
        ("id", &id.to_string()),
        ("timestamp", timestamp(&suite.started)),
        ("hostname", "localhost"),
    ]);
    let mut xml = format!("    <testsuite{head}>\n        <properties>\n");
    for (name, value) in &suite.properties {
        xml += &format!("            <property{}/>\n", attributes(&[("name", name), ("value", value)]));
    }
    xml += "        </properties>\n";
    for case in &suite.cases {
        let head =
            attributes(&[("name", &case.name), ("classname", &suite.class), ("time", &seconds(case.took))]);
        xml += &match outcome(&case.outcome) {
            Some(outcome) => {
                format!("        <testcase{head}>\n            {outcome}\n        </testcase>\n")
            }
            None => format!("        <testcase{head}/>\n"),
        };
    }
    xml += &format!("        <system-out>{}</system-out>\n", text(&suite.remarks));
    xml + "        <system-err></system-err>\n    </testsuite>\n"
}

/// The element of an outcome; a case that has passed has none.
fn outcome(outcome: &Outcome) -> Option<String> {
    let (tag, kind, message, body) = match outcome {
        Outcome::Passed => return None,
        Outcome::Skipped(why) => return Some(format!("<skipped{}/>", attributes(&[("message", why)]))),
        Outcome::Failed(kind, message, body) => ("failure", kind, message.as_str(), text(body)),
        Outcome::Error(kind, why) => ("error", kind, why.lines().next().unwrap_or_default(), text(why)),
    };
    // Most readers show the message, some only the body, so the body contains both.
    let body = if body.starts_with(&line(message)) { body } else { format!("{}\n{body}", line(message)) };
    Some(format!("<{tag}{}>{body}</{tag}>", attributes(&[("message", message), ("type", kind)])))
}

fn attributes(all: &[(&str, &str)]) -> String {
    all.iter().map(|(name, value)| format!(" {name}=\"{}\"", line(value))).collect()
}

fn seconds(time: Duration) -> String {
    format!("{:.3}", time.as_secs_f64())
}

/// Ant's schema does not allow a time zone; the time is UTC. The schemas require a time even if it is
/// unknown, as for a history alone.
fn timestamp(started: &str) -> &str {
    let plain = started.trim_end_matches('Z');
    let like = |letter: char| if letter.is_ascii_digit() { '0' } else { letter };
    if plain.chars().map(like).eq("0000-00-00T00:00:00".chars()) { plain } else { "1970-01-01T00:00:00" }
}

/// Escapes `text`, and replaces what XML 1.0 forbids (section 2.2), as nodes do print control characters.
fn text(text: &str) -> String {
    let allowed = |letter: char| match letter {
        '\t' | '\r' => ' ',
        '\n' | ' '..='\u{fffd}' | '\u{10000}'.. => letter,
        _ => '\u{fffd}',
    };
    let text: String = text.chars().map(allowed).collect();
    let entities = [('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('"', "&quot;"), ('\'', "&apos;")];
    entities.into_iter().fold(text, |text, (letter, entity)| text.replace(letter, entity))
}

/// The value of an attribute, in which readers take a line end for a space.
fn line(value: &str) -> String {
    text(value).replace('\n', " ")
}
