//! Formats the results of plain checks: the checks, the ladder, and a picture of each violation.

use std::collections::BTreeSet;

use super::document::{Doc, code, detail, heading, painted, paragraph, paragraphs, table};
use super::evidence::describe_check;
use super::shorten;
use super::style::{Paint, Style};
use crate::cells;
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

/// A table of the checks, followed by their violations.
pub fn checks(asked: &[Judged], calls: &Calls, style: &Style) -> String {
    let row = |Judged { check, options, result }: &Judged| {
        let verdict = painted(Paint::of(result.verdict), result.verdict.name());
        cells![check.name, options.model.map_or("–", Model::name), verdict, judged(result)]
    };
    let found = asked.iter().map(|asked| violations(asked, calls, style.width)).collect();
    (table(["check", "model", "verdict", "what it judged"], asked.iter().map(row)) + found).terminal(style)
}

fn judged(result: &CheckResult) -> String {
    shorten::text(&result.reason.clone().unwrap_or_else(|| describe_check(&result.evidence)))
}

/// A table of each level of the ladder, with its verdict and the reason.
pub(crate) fn rungs(ladder: &Levels, model: Option<Model>) -> Doc {
    let promise = |name: &str| checks::find_of_operations(name).map_or("", |check| check.about);
    let mut rows = Vec::new();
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
        rows.push(cells![
            rung.name,
            painted(Paint::of(rung.verdict), rung.verdict.name()),
            why,
            promise(rung.name)
        ]);
    }
    for name in &ladder.not_for_model {
        let model = model.map_or("such objects".into(), |model| format!("a {model}"));
        rows.push(cells![name, "–", format!("not judged for {model}"), promise(name)]);
    }
    table(cells!["level", "verdict", "why", detail("promised")], rows)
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
    let found = ladder.failure.iter().map(|failure| violations(failure, calls, style.width)).collect();
    (rungs(ladder, model) + paragraph(strongest(ladder)) + found).terminal(style)
}

/// Draws the violations found by one check.
fn violations(judged: &Judged, calls: &Calls, width: usize) -> Doc {
    let Judged { check, options, result } = judged;
    if result.violations.is_empty() {
        return Doc::default();
    }
    let total = result.violations_total.max(result.violations.len() as u64);
    let mut out = heading(format!("{}: {}", check.name, checks::counted(total, "violation")))
        + paragraph(format!("promised: {}", check.about));
    // One per kind: others of the same kind usually tell the same about another key.
    let mut kinds = BTreeSet::new();
    let shown: Vec<&Violation> =
        result.violations.iter().filter(|proof| kinds.insert(proof.kind)).take(SHOWN_PER_CHECK).collect();
    for (at, proof) in shown.iter().enumerate() {
        out += heading(painted(Paint::Bad, format!("#{} {}", at + 1, title(proof))))
            + paragraph(format!("{}.", judged.headline(proof.kind, calls)))
            + paragraph(sentence(&shorten::text(&proof.story)))
            + drawn(calls, options, proof, width)
            + paragraph(size(proof));
    }
    let hidden = total.saturating_sub(shown.len() as u64);
    if hidden > 0 {
        let is_shown = |proof: &&Violation| shown.iter().any(|shown| std::ptr::eq(*shown, *proof));
        let others = result.violations.iter().filter(|proof| !is_shown(proof) && proof.key.is_some());
        let mut named: Vec<String> = others.map(title).collect();
        named.truncate(NAMED_PER_CHECK);
        let more = if (named.len() as u64) < hidden && !named.is_empty() { " …" } else { "" };
        let named = if named.is_empty() { String::new() } else { format!(": {}", named.join(", ")) };
        out += paragraph(format!("and {hidden} more{named}{more}"));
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

/// Draws a proof for a terminal of `width`, with a legend; empty if there is nothing to draw.
pub fn drawn(calls: &Calls, options: &CheckOptions, proof: &Violation, width: usize) -> Doc {
    let Some(picture) = picture(calls, options, proof, width - INDENT) else { return Doc::default() };
    let signs = [
        (
            '✗',
            "= is what the value could be at that moment, whatever the order of the other operations; ✗ fits no order",
        ),
        ('┄', "┄┄ only helps to understand"),
    ];
    let legend: Vec<&str> =
        signs.iter().filter(|(sign, _)| picture.contains(*sign)).map(|(_, words)| *words).collect();
    let legend = (!legend.is_empty()).then(|| format!("({})", legend.join("; ")));
    code(&shorten::text(&picture)).apart() + paragraphs(legend).apart()
}
