//! Formats the results of plain checks: the checks, the ladder, and a picture of each violation.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::evidence::describe_check;
use super::shorten;
use super::style::{Paint, Style};
use checks::isolation::{Level, is_cycle};
use checks::models::Model;
use checks::operations::{Judged, Levels, picture};
use checks::plain::CheckOptions;
use checks::{CheckResult, Verdict, Violation};
use histories::history::calls::Calls;

/// Maximum number of violations drawn per check.
const SHOWN_PER_CHECK: usize = 3;
/// Maximum number of further violations listed by name.
const NAMED_PER_CHECK: usize = 8;
/// Indentation of pictures.
const INDENT: usize = 2;

fn paint(column: usize, text: &str) -> Option<Paint> {
    Verdict::from_name(text).filter(|_| column > 0).map(Paint::of)
}

/// A table of the checks, followed by their violations.
pub fn checks(asked: &[Judged], calls: &Calls, style: &Style) -> String {
    let rows: Vec<Vec<String>> = asked
        .iter()
        .map(|asked| {
            let model = asked.options.model.map_or("–".into(), |model| model.name().to_owned());
            let verdict = asked.result.verdict.name().to_owned();
            vec![asked.check.name.to_owned(), model, verdict, judged(&asked.result)]
        })
        .collect();
    let mut out = style.table(&["check", "model", "verdict", "what it judged"], &rows, paint);
    out.push('\n');
    for asked in asked {
        out.push_str(&violations(asked, calls, style));
    }
    out
}

fn judged(result: &CheckResult) -> String {
    shorten::text(&result.reason.clone().unwrap_or_else(|| describe_check(&result.evidence)))
}

/// Each level of the ladder, with its verdict and the reason.
pub(crate) fn rungs(ladder: &Levels, model: Option<Model>) -> Vec<Vec<String>> {
    let mut rows: Vec<Vec<String>> = Vec::new();
    for rung in &ladder.rungs {
        let why = match (rung.implied_by, &rung.judged) {
            (Some(other), _) if rung.verdict == Verdict::Invalid => {
                format!("{other} is less, and is violated")
            }
            (Some(other), _) => format!("follows from {other}"),
            // Each isolation level forbids other anomalies, and only those of one are drawn.
            (None, Some(own))
                if rung.verdict == Verdict::Invalid && Level::from_name(rung.name).is_some() =>
            {
                histories::sorted(own.result.violations.iter().map(|violation| violation.kind)).join(", ")
            }
            (None, Some(own)) => judged(&own.result),
            (None, None) => String::new(),
        };
        rows.push(vec![rung.name.to_owned(), rung.verdict.name().to_owned(), why]);
    }
    for name in &ladder.not_for_model {
        let model = model.map_or("such objects".into(), |model| format!("a {model}"));
        rows.push(vec![(*name).to_owned(), "–".into(), format!("not judged for {model}")]);
    }
    rows
}

/// Says which levels hold.
pub(crate) fn strongest(ladder: &Levels) -> String {
    match ladder.strongest.as_slice() {
        [] => "No level is known to hold.".to_owned(),
        [only] => format!("The strongest level that holds: {only}."),
        several => format!("The strongest levels that hold: {}.", several.join(", ")),
    }
}

/// A table of the ladder, the strongest level that holds, and a picture of the first failure.
pub fn ladder(ladder: &Levels, calls: &Calls, model: Option<Model>, style: &Style) -> String {
    let (rows, mut out) = (rungs(ladder, model), String::new());
    if !rows.is_empty() {
        out.push_str(&style.table(&["level", "verdict", "why"], &rows, paint));
        out.push('\n');
    }
    let _ = writeln!(out, "{}", style.wrap(&strongest(ladder), 2));
    if let Some(failure) = &ladder.failure {
        out.push_str(&violations(failure, calls, style));
    }
    out
}

/// Draws the violations found by one check.
fn violations(judged: &Judged, calls: &Calls, style: &Style) -> String {
    let Judged { check, options, result } = judged;
    if result.violations.is_empty() {
        return String::new();
    }
    let total = result.violations_total.max(result.violations.len() as u64);
    let mut out = String::new();
    let heading = format!("{}: {}", check.name, checks::counted(total, "violation"));
    let _ = writeln!(out, "\n{}", style.paint(Paint::Strong, &heading));
    let _ = writeln!(out, "{}", style.wrap(&format!("promised: {}", check.about), 2));
    // One per kind: others of the same kind usually tell the same about another key.
    let mut kinds = BTreeSet::new();
    let shown: Vec<&Violation> =
        result.violations.iter().filter(|proof| kinds.insert(proof.kind)).take(SHOWN_PER_CHECK).collect();
    for (at, proof) in shown.iter().enumerate() {
        let title = format!("#{} {}", at + 1, title(proof));
        let _ = writeln!(out, "\n{}", style.paint(Paint::of(Verdict::Invalid), &style.wrap(&title, 2)));
        let _ = writeln!(out, "{}", style.wrap(&format!("{}.", judged.headline(proof.kind, calls)), 0));
        let _ = writeln!(out, "{}", style.wrap(&sentence(&shorten::text(&proof.story)), 0));
        out.push_str(&drawn(calls, options, proof, style));
        let _ = writeln!(out, "{}", style.wrap(&size(proof), 2));
    }
    let hidden = total.saturating_sub(shown.len() as u64);
    if hidden > 0 {
        let is_shown = |proof: &&Violation| shown.iter().any(|shown| std::ptr::eq(*shown, *proof));
        let others = result.violations.iter().filter(|proof| !is_shown(proof) && proof.key.is_some());
        let mut named: Vec<String> = others.map(title).collect();
        named.truncate(NAMED_PER_CHECK);
        let more = if (named.len() as u64) < hidden && !named.is_empty() { " …" } else { "" };
        let named = if named.is_empty() { String::new() } else { format!(": {}", named.join(", ")) };
        let _ = writeln!(out, "{}", style.wrap(&format!("and {hidden} more{named}{more}"), 2));
    }
    out
}

/// Turns a story into a sentence: capitalises the first word, unless it is a process (`p3`), and adds a full stop.
pub(crate) fn sentence(story: &str) -> String {
    let mut letters = story.chars();
    let (first, second) = (letters.next(), letters.next());
    let word = second.is_some_and(|second| !second.is_ascii_digit());
    let head = first.filter(|first| word && first.is_ascii_lowercase());
    match head {
        Some(head) => full_stop(&format!("{}{}", head.to_ascii_uppercase(), &story[1..])),
        None => full_stop(story),
    }
}

fn full_stop(text: &str) -> String {
    format!("{}.", text.trim_end_matches('.'))
}

/// The kind and the key, written as in the history.
fn title(proof: &Violation) -> String {
    let key = proof.details.as_ref().map(|details| details.key()).filter(|key| !key.is_nil());
    key.map_or_else(|| proof.kind.to_owned(), |key| shorten::text(&format!("{} of {key}", proof.kind)))
}

/// Says whether a proof is minimal.
pub(crate) fn size(proof: &Violation) -> String {
    match (proof.ops.len(), proof.details.as_ref().is_some_and(|details| details.minimal)) {
        (0, _) => "No operation is named as proof.".to_owned(),
        (1, _) => "This operation alone is proof.".to_owned(),
        (count, true) => format!("These {count} operations are proof; none of them can be spared."),
        (count, false) if is_cycle(proof.kind) => {
            format!("These {count} operations are proof: the cycle, and those that its arrows rest on.")
        }
        (count, false) => format!("These {count} operations are proof; fewer may do."),
    }
}

/// Draws a proof, with a legend; empty if there is nothing to draw.
pub fn drawn(calls: &Calls, options: &CheckOptions, proof: &Violation, style: &Style) -> String {
    let Some(picture) = picture(calls, options, proof, style.width - INDENT) else { return String::new() };
    let mut out = String::from("\n");
    let line = |letter: char| match letter {
        '├' | '┤' => '|',
        '─' => '-',
        '┄' => '.',
        '✗' => 'x',
        other => other,
    };
    for row in shorten::text(&picture).lines() {
        let row: String = if style.ascii { row.chars().map(line).collect() } else { row.to_owned() };
        let _ = writeln!(out, "{:INDENT$}{}", "", style.text(&row));
    }
    let mut legend = Vec::new();
    if picture.contains('✗') {
        legend.push(format!(
            "= is what the value could be at that moment, whatever the order of the other operations; {} fits no order",
            if style.ascii { "x" } else { "✗" }
        ));
    }
    if picture.contains('┄') {
        legend.push(format!("{} only helps to understand", if style.ascii { ".." } else { "┄┄" }));
    }
    if !legend.is_empty() {
        let _ = writeln!(out, "\n{}", style.wrap(&format!("({})", legend.join("; ")), 1));
    }
    out
}
