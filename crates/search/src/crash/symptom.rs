//! How a state has failed, and what tells that from other failures.

use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;

use crate::kind::ViolationKind;
use histories::history::History;
use histories::history::printed::{crashed_frame, is_frame, last_panic};
use reports::results::Results;

/// How many of the last lines of a log may have the error, and how many letters of it count.
const LAST_LINES: usize = 12;
const LETTERS: usize = 160;

fn pattern(text: &str) -> Regex {
    // The patterns are fixed.
    Regex::new(text).expect("a valid pattern")
}

/// A value of the load with its padding, also where a report has left out a part of it.
static PADDED: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"([vm]\d+\.[A-Za-z]{4})[A-Za-z]{12,}(… \(\d+ more bytes\) …[A-Za-z]*)?"));
static ALARMING: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?i)error|fatal|panic|exception|corrupt|fail"));
/// What differs between two occurrences of one error: paths, quoted data, numbers, hashes and padding.
static VARYING: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"\S*/\S*|b'.*'|\\[ux]\S*|\w*\d\w*|\b[a-f]+\b|[A-Za-z]{24,}"#));

#[derive(Clone, Debug)]
pub struct Symptom {
    pub kind: ViolationKind,
    /// Other violations of the same state.
    pub also: Vec<ViolationKind>,
    pub story: String,
    /// The indices of the operations that show it.
    pub proof: Vec<u64>,
    /// What the program has said of it, as [`gist`] gives it.
    pub error: String,
    /// Whether it is about the process, and not about what that has kept.
    pub is_of_process: bool,
}

impl Symptom {
    /// The first violation among `results`, which are those of `history`.
    pub fn of(results: &Results, history: &History) -> Option<Self> {
        let mut also = ViolationKind::all(results).into_iter();
        let kind = also.next()?;
        let violation = kind.violations(results).next()?;
        let is_of_process =
            results.checks.iter().any(|check| check.name == kind.check && check.is_of_processes());
        let refusal = violation.ops.iter().rev().find_map(|index| history.op(*index)?.error());
        let log =
            || history.lives.values().next().and_then(|lives| lives.last()).map(|life| life.log.clone());
        let said = refusal
            .map(|error| vec![error.to_string()])
            .or_else(log)
            .filter(|_| is_of_process && kind.assertion.is_none());
        Some(Self {
            story: PADDED.replace_all(&violation.story, "$1…").into_owned(),
            proof: violation.ops.clone(),
            error: gist(&said.unwrap_or_default()),
            also: also.collect(),
            is_of_process,
            kind,
        })
    }
}

/// The lines of a log that name its error: a panic, the last that sounds like one, or else the last.
pub fn error_lines(log: &[String]) -> Range<usize> {
    let lines = (0..log.len()).rev().filter(|at| !is_frame(&log[*at])).take(LAST_LINES);
    let line = lines.clone().find(|at| ALARMING.is_match(&log[*at])).or_else(|| lines.clone().next());
    last_panic(log).or(line.map(|at| at..at + 1)).unwrap_or_default()
}

/// Those lines, with `*` for all that may differ the next time.
pub fn gist(log: &[String]) -> String {
    let text = log[error_lines(log)].join(" ");
    let masked = VARYING.replace_all(&text, "*");
    let mut words: Vec<&str> = masked.split_whitespace().collect();
    words.dedup();
    let frame = crashed_frame(log);
    words.extend(frame.iter().flat_map(|(_, function)| ["in", function]));
    words.join(" ").chars().take(LETTERS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_error_has_one_gist_and_two_have_two() {
        let of = |log: &str| gist(&log.lines().map(str::to_owned).collect::<Vec<_>>());
        let bad = |at: &str| {
            of(&format!("opening\n12:00:0{at} error: bad record at {at} in /tmp/x{at}/log\n  at read\nbye"))
        };
        assert_eq!((bad("1"), bad("7")), ("*:*:* error: * record at * in *".to_owned(), bad("1")));
        assert_ne!(of("error: ragged tail"), of("error: count too high"));
        assert_eq!(of(""), "");
    }
}
