//! Formats the problems of a run: the cause, if known, then what happened, where, under which fault, the
//! operations that prove it, and which nodes disagree at the end.

use std::fmt::Write as _;

use serde_json::Value as Json;

use super::evidence::scalar;
use super::problems::Problem;
use super::results::{HeldRow, ProofRow, ViolationRow};
use super::style::{Paint, Style, one_line};
use checks::{CheckMode, Verdict};
use histories::history::Version;

/// Maximum number of findings written out per problem; others are named, and `results.json` has all.
pub const SHOWN_PER_PROBLEM: usize = 3;
/// Maximum number of other findings named.
const NAMED_PER_PROBLEM: usize = 8;
/// Maximum number of faults shown per violation.
const SHOWN_FAULTS: usize = 3;
/// Maximum number of lines for a story and its cause in the shortened form.
const FEW_LINES: usize = 4;
/// Maximum length of a value, in characters.
const VALUE_WIDTH: usize = 40;
/// Maximum length of the steps of a transaction, in characters.
const STEPS_WIDTH: usize = 300;
/// Maximum length of a key, in characters.
const KEY_WIDTH: usize = 24;

/// Formats a problem in several forms, each shorter than the previous one: all findings; the first finding;
/// the same without details; a few lines; one line.
pub fn of_problem(problem: &Problem, style: &Style) -> Vec<String> {
    let said = format!("{}{}; seen by {}", problem.title(), note(problem.mode), problem.seen_by());
    let heading = style.paint(Paint::Strong, &style.wrap(&said, 2));
    let line = one_line(&style.text(&said), style.width);
    let chosen = problem.chosen(SHOWN_PER_PROBLEM);
    let mut whole = format!("\n{heading}\n");
    for check in problem.checks().iter().filter(|check| !check.promise.is_empty()) {
        let _ = writeln!(whole, "{}", style.wrap(&format!("{} promised: {}", check.name, check.promise), 2));
    }
    for (at, violation) in chosen.iter().enumerate() {
        let _ = writeln!(whole, "{}", one(at + 1, violation, style, &[]));
    }
    let is_shown = |violation: &ViolationRow| chosen.iter().any(|chosen| std::ptr::eq(*chosen, violation));
    let others: Vec<&ViolationRow> = problem
        .found
        .iter()
        .map(|(_, violation)| *violation)
        .filter(|violation| !is_shown(violation))
        .collect();
    if !others.is_empty() {
        let _ = writeln!(whole, "{}", style.wrap(&name_others(&others), 2));
    }
    let first = problem.first();
    let table = |without: &[&str]| format!("\n{heading}\n{}\n", one(1, first, style, without));
    let few = format!(
        "\n{heading}\n{}\n",
        style.wrap(&format!("  {}", one_line(&in_short(first), FEW_LINES * style.width)), 2)
    );
    vec![
        whole,
        table(&[]),
        table(&["now", "node"]),
        table(&["now", "node", "under", "proof", ""]),
        few,
        format!("{line}\n"),
    ]
}

/// Such as `and 41 more: diverged of k1, k2, k7 …`.
fn name_others(others: &[&ViolationRow]) -> String {
    let mut kinds: Vec<(&str, Vec<String>)> = Vec::new();
    for violation in others.iter().take(NAMED_PER_PROBLEM) {
        let key = violation.key.as_deref().map(|key| one_line(key, KEY_WIDTH));
        match kinds.iter_mut().find(|(kind, _)| *kind == violation.kind) {
            Some((_, keys)) => keys.extend(key.filter(|key| !keys.contains(key))),
            None => kinds.push((&violation.kind, key.into_iter().collect())),
        }
    }
    let named = kinds.iter().map(|(kind, keys)| match keys.as_slice() {
        [] => (*kind).to_owned(),
        keys => format!("{kind} of {}", keys.join(", ")),
    });
    let more = if others.len() > NAMED_PER_PROBLEM { " …" } else { "" };
    format!("and {} more: {}{more}", others.len(), named.collect::<Vec<_>>().join("; "))
}

/// How the check's mode qualifies its violations.
pub(super) fn note(mode: CheckMode) -> &'static str {
    match mode {
        CheckMode::Required | CheckMode::Optional => "",
        CheckMode::Reported => " (reported only)",
        CheckMode::ExpectedToFail => " (expected)",
    }
}

fn one(number: usize, violation: &ViolationRow, style: &Style, without: &[&str]) -> String {
    let mut rows: Vec<Vec<String>> = Vec::new();
    let mut row = |label: &str, text: String| {
        if !text.is_empty() && !without.contains(&label) {
            rows.push(vec![label.to_owned(), text]);
        }
    };
    row("cause", violation.cause.clone());
    row("log", violation.logged.clone().unwrap_or_default());
    row("what", sentence(&violation.story));
    row("node", violation.nodes.join(", "));
    row("under", under(&violation.faults));
    row("proof", proof(violation));
    row("", violation.diagram.clone().unwrap_or_default());
    row("now", now(&violation.now));
    let title = title(violation);
    style.table(&[&format!("#{number}"), &title], &rows, |column, text| match (column, text) {
        (0, _) => Some(Paint::Faint),
        (1, text) if text == title => Some(Paint::of(Verdict::Invalid)),
        _ => None,
    })
}

/// The known reasons and then the story, as one paragraph.
pub(super) fn in_short(violation: &ViolationRow) -> String {
    match (violation.why(), sentence(&violation.story)) {
        (why, story) if why.is_empty() => story,
        (why, story) if why.ends_with('.') => format!("{why} {story}"),
        (why, story) => format!("{why}. {story}"),
    }
}

/// The same as [`one`] without a table.
pub(super) fn as_text(violation: &ViolationRow) -> String {
    let parts = [
        title(violation),
        if violation.cause.is_empty() { String::new() } else { format!("cause: {}", violation.cause) },
        violation.logged.clone().unwrap_or_default(),
        format!("what: {}", sentence(&violation.story)),
        if violation.faults.is_empty() {
            String::new()
        } else {
            format!("under: {}", violation.faults.join("; "))
        },
        if violation.ops.is_empty() { String::new() } else { format!("proof:\n{}", proof(violation)) },
        violation.diagram.clone().unwrap_or_default(),
        if violation.now.is_empty() { String::new() } else { format!("now:\n{}", now(&violation.now)) },
    ];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n")
}

/// Such as `diverged: k3`.
pub(super) fn title(violation: &ViolationRow) -> String {
    match &violation.key {
        Some(key) => format!("{}: {}", violation.kind, one_line(key, KEY_WIDTH)),
        None => violation.kind.clone(),
    }
}

/// Capitalises a story that begins with a process. Node names keep their spelling.
pub(super) fn sentence(story: &str) -> String {
    match story.strip_prefix("process ") {
        Some(rest) => format!("Process {rest}"),
        None => story.to_owned(),
    }
}

fn under(faults: &[String]) -> String {
    let mut lines: Vec<String> = faults.iter().take(SHOWN_FAULTS).cloned().collect();
    let hidden = faults.len() - lines.len();
    if hidden > 0 {
        lines.push(format!("and {hidden} more"));
    }
    lines.join("\n")
}

/// One line per operation, in aligned columns: `p3 B  write k1=17  ok  1.874–1.875 s  ts 9 of B`. A transaction has the name
/// that the story gives it, and its steps on a line of their own.
pub fn proof(violation: &ViolationRow) -> String {
    /// How many operations are shown at each end of a long proof. That of a counter may have all its additions.
    const END: usize = 12;
    let all = &violation.proof;
    let hidden = if all.len() > 3 * END { all.len() - 2 * END } else { 0 };
    let shown: Vec<&ProofRow> = all.iter().take(END).chain(all.iter().skip(END + hidden)).collect();
    let columns = histories::in_columns(&shown.iter().copied().map(parts).collect::<Vec<_>>());
    let mut out = String::new();
    for (number, (op, line)) in (1..).zip(shown.iter().zip(columns.lines())) {
        let _ = writeln!(out, "{line}");
        // The picture of a cycle has the steps already.
        if op.is_transaction() && violation.diagram.is_none() {
            let steps = op.value.as_str().map_or_else(|| op.value.to_string(), str::to_owned);
            let _ = writeln!(out, "T{}: {}", op.op, one_line(&steps, STEPS_WIDTH));
        }
        if number == END && hidden > 0 {
            let _ = writeln!(out, "… {hidden} more, which are in results.json …");
        }
    }
    let missing = violation.ops.len().saturating_sub(all.len());
    if missing > 0 {
        let _ = writeln!(out, "({} of it not found in the history)", checks::counted(missing, "operation"));
    }
    out.trim_end().to_owned()
}

fn parts(op: &ProofRow) -> [String; 5] {
    let node = op.node.as_deref().unwrap_or("?");
    let who = op.process.map_or_else(|| node.to_owned(), |process| format!("p{process} {node}"));
    let key = op.key.as_deref().map(|key| one_line(key, KEY_WIDTH)).unwrap_or_default();
    // An unanswered read has no value; `= nothing` would be wrong.
    let saw = loads::spec(&op.f).has_input() || op.outcome == "ok";
    let sign = if op.key.is_some() { "=" } else { "" };
    let value = if saw { format!("{sign}{}", value(&op.value)) } else { String::new() };
    let what = if op.is_transaction() { format!("T{}", op.op) } else { format!("{} {key}{value}", op.f) };
    let tail = match (&op.version, &op.error) {
        (Some(json), _) => version(json),
        (None, Some(error)) => one_line(error, VALUE_WIDTH),
        (None, None) => String::new(),
    };
    [who, what, op.outcome.clone(), times(op.invoked_ms, op.returned_ms), tail]
}

/// `1.874–1.875 s`, or `from 1.874 s` if the operation never returned.
pub(super) fn times(invoked_ms: f64, returned_ms: Option<f64>) -> String {
    let seconds = |ms: f64| ms / 1e3;
    match returned_ms {
        Some(returned_ms) if returned_ms == invoked_ms => format!("{:.3} s", seconds(invoked_ms)),
        Some(returned_ms) => format!("{:.3}–{:.3} s", seconds(invoked_ms), seconds(returned_ms)),
        None => format!("from {:.3} s", seconds(invoked_ms)),
    }
}

/// Formats a value: `17`, `"x"`, `nothing`.
pub(super) fn value(json: &Json) -> String {
    let text = match json {
        Json::Null => "nothing".to_owned(),
        Json::String(text) => format!("\"{text}\""),
        other => scalar(other),
    };
    one_line(&text, VALUE_WIDTH)
}

pub(super) fn version(json: &Json) -> String {
    Version::from_json(json)
        .map_or_else(|| one_line(&json.to_string(), VALUE_WIDTH), |found| found.to_string())
}

/// Groups nodes by the value they hold, one per line, largest first: `A, C: 118 (ts 41 of A)`.
pub(super) fn now(held: &[HeldRow]) -> String {
    let mut groups: Vec<(String, &Json, Vec<&str>)> = Vec::new();
    for row in held {
        let what = match (row.answered, &row.version) {
            (false, _) => "not shown".to_owned(),
            (true, Some(json)) => format!("{} ({})", value(&row.value), version(json)),
            (true, None) => value(&row.value),
        };
        // Different values may be shortened to the same text.
        match groups.iter_mut().find(|(known, value, _)| *known == what && **value == row.value) {
            Some((.., nodes)) => nodes.push(&row.node),
            None => groups.push((what, &row.value, vec![&row.node])),
        }
    }
    if let [(what, _, nodes)] = groups.as_slice() {
        let all = if nodes.len() == 1 { nodes[0].to_owned() } else { "all nodes".to_owned() };
        return format!("{all}: {what}");
    }
    groups.sort_by_key(|(.., nodes)| std::cmp::Reverse(nodes.len()));
    let line = |(what, _, nodes): &(String, &Json, Vec<&str>)| format!("{}: {what}", nodes.join(", "));
    groups.iter().map(line).collect::<Vec<_>>().join("\n")
}
