//! Puts the parts of one violation into words: its title, the operations that prove it, and what the nodes hold at the end.

use std::fmt::Write as _;

use serde_json::Value as Json;

use super::evidence::scalar;
use super::results::{HeldRow, ProofRow, ViolationRow};
use super::style::one_line;
use checks::CheckMode;
use histories::history::Version;

/// Maximum number of other violations named.
const NAMED_PER_PROBLEM: usize = 8;
/// Maximum length of a value, in characters.
const VALUE_WIDTH: usize = 40;
/// Maximum length of the steps of a transaction, in characters.
const STEPS_WIDTH: usize = 300;
/// Maximum length of a key, in characters.
const KEY_WIDTH: usize = 24;

/// Such as `41 more examples: diverged of k1, k2, k7 …`. A key may have several, and a check lists only so many.
pub(super) fn name_others(others: &[&ViolationRow]) -> String {
    let mut kinds: Vec<(&str, Vec<String>)> = Vec::new();
    for violation in others.iter().take(NAMED_PER_PROBLEM) {
        let key = known_key(violation).map(|key| one_line(key, KEY_WIDTH));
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
    format!(
        "{}: {}{more}",
        checks::counted(others.len(), "more example"),
        named.collect::<Vec<_>>().join("; ")
    )
}

/// How the check's mode qualifies its violations.
pub(super) fn note(mode: CheckMode) -> &'static str {
    match mode {
        CheckMode::Required | CheckMode::Optional => "",
        CheckMode::Reported => " (reported only)",
        CheckMode::ExpectedToFail => " (expected)",
    }
}

/// Such as `The replicas disagree on 28 keys [diverged]`.
pub(super) fn headline(violation: &ViolationRow) -> String {
    match violation.headline.trim_end_matches('.') {
        "" => title(violation),
        sentence => format!("{sentence} [{}]", violation.kind),
    }
}

/// Its key, unless the proof has none: the history files broadcasts under a key of which the nodes know nothing.
pub(super) fn known_key(violation: &ViolationRow) -> Option<&str> {
    let is_keyless = |op: &ProofRow| op.known_key().is_none() && !op.is_transaction();
    let is_hidden = !violation.proof.is_empty() && violation.proof.iter().all(is_keyless);
    violation.key.as_deref().filter(|_| !is_hidden)
}

/// Such as `diverged: k3`.
pub(super) fn title(violation: &ViolationRow) -> String {
    match known_key(violation) {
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
    let who = op
        .process
        .map_or_else(|| node.to_owned(), |process| format!("{} {node}", checks::client(process, [node])));
    let key = op.known_key().map(|key| one_line(key, KEY_WIDTH)).unwrap_or_default();
    // An unanswered read has no value; `= nothing` would be wrong.
    let saw = op.spec().has_input() || op.outcome == "ok";
    let sign = if op.known_key().is_some() { "=" } else { "" };
    let value = match (saw, op.custom) {
        (false, _) => String::new(),
        (true, true) if op.value.is_null() => String::new(),
        (true, true) => format!("{}{}", if sign.is_empty() { "" } else { " " }, value_of(op)),
        (true, false) => format!("{sign}{}", value_of(op)),
    };
    let what =
        if op.is_transaction() { format!("T{}", op.op) } else { format!("{} {key}{value}", op.name()) };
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

/// The same for the value of `op`. That of a custom operation is in words already.
fn value_of(op: &ProofRow) -> String {
    match op.value.as_str().filter(|_| op.custom) {
        Some(words) => one_line(words, VALUE_WIDTH),
        None => value(&op.value),
    }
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
