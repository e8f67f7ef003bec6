//! What the wide and the narrow diagram have in common.

use std::fmt::Write as _;

use serde_json::Value as Json;

use super::story::{Arrow, Story};
use crate::page::axes::svg_start;
use crate::page::html::{arrowhead, escape, shown};
use crate::results::{HeldRow, ProofRow, ViolationRow};
use crate::style::{clean, one_line};
use crate::violations::version;
use checks::client;
use histories::history::Value;
use loads::Effect;

/// Space at the top.
pub(super) const HEAD: f64 = 8.0;
/// Minimum width of a bar, so that short operations are visible.
pub(super) const THINNEST: f64 = 5.0;
/// Width of a character at a font size of 12 units. It is above the average, as labels have many digits.
pub(super) const LETTER: f64 = 7.3;

/// Maximum length of a value or a name, in characters: two whole lines. The history has longer ones.
pub(super) const LONGEST: usize = 200;
/// The same for the value on an arrow, which has one line. Values differ in their first word, and the label of their write is whole.
const CARRIED: usize = 24;

/// The width that a text needs.
pub(super) fn room(text: &str) -> f64 {
    text.chars().count() as f64 * LETTER
}

fn value(json: &Json) -> String {
    one_line(&Value::from_json(json).to_string(), LONGEST)
}

/// That of a custom operation is in words already.
fn value_of(op: &ProofRow) -> String {
    op.value.as_str().filter(|_| op.custom).map_or_else(|| value(&op.value), |words| one_line(words, LONGEST))
}

/// The start tag of a drawing.
pub(super) fn opening(class: &str, violation: &ViolationRow, (width, height): (f64, f64)) -> String {
    let about = format!("Space-time diagram of {}: {}", violation.kind, violation.story);
    svg_start(class, [width, height], &one_line(&clean(&about), 300))
}

/// The name of an operation's line: its client, or the node that did it on its own.
pub(super) fn lane(op: &ProofRow) -> String {
    match (op.process, &op.node) {
        (Some(process), Some(node)) => format!("{} at {node}", client(process, [&**node])),
        (Some(process), None) => format!("p{process}"),
        (None, Some(node)) => node.clone(),
        (None, None) => "?".to_owned(),
    }
}

/// What a node held in the end, in words.
pub(super) fn holds(held: &HeldRow) -> String {
    if held.answered { format!("holds {}", value(&held.value)) } else { "not shown".to_owned() }
}

/// Draws a message between the first two points; the third is for its label. Texts stay within `width`.
pub(super) fn arrow(
    message: &Arrow,
    [(x1, y1), (x2, y2), (x, y)]: [(f64, f64); 3],
    width: f64,
    story: &Story,
    out: &mut String,
) {
    let took = match message.received_ms {
        Some(ms) => format!("{:.3} ms in the link", ms - message.sent_ms),
        None => "lost".to_owned(),
    };
    let Arrow { from, to, sent_ms, about, .. } = message;
    let about = format!("{from} to {to} at {:.3} s, {took}: {about}", sent_ms / 1e3);
    let class = match (message.received_ms, message.is_refused) {
        (None, _) => "message lost",
        (_, true) => "message refused",
        _ => "message",
    };
    let value = story.class_of(&message.label);
    let _ = write!(
        out,
        "<g class=\"{class}{value}\"><title>{}</title><line x1=\"{x1:.1}\" y1=\"{y1:.1}\" x2=\"{x2:.1}\" y2=\"{y2:.1}\"/>",
        escape(&clean(&about))
    );
    if story.is_named(message) {
        let refused = if message.is_refused { " refused" } else { "" };
        let carried =
            story.timestamp_of(message).map_or_else(|| message.label.clone(), |ts| format!("ts {ts}"));
        let label = format!("{}{refused}", one_line(&clean(&carried), CARRIED));
        let (x, label) = (x.min(width - room(&label)), escape(&label));
        let _ = write!(out, "<text class=\"carried\" x=\"{x:.1}\" y=\"{y:.1}\">{label}</text>");
    }
    if message.received_ms.is_some() {
        out.push_str(&arrowhead((x1, y1), (x2, y2)));
    } else {
        let whom = if story.is_first_lost(message) { format!("for {}", shown(to)) } else { String::new() };
        let (anchor, x, text) = match x2 + room(&whom) + LETTER < width {
            true => ("start", x2 - 4.0, format!("✕ {whom}")),
            false => ("end", x2 + 4.0, format!("{whom} ✕")),
        };
        let _ = write!(
            out,
            "<text class=\"cross\" text-anchor=\"{anchor}\" x=\"{x:.1}\" y=\"{:.1}\">{text}</text>",
            y2 + 3.5
        );
    }
    out.push_str("</g>");
}

pub(super) fn op_class(op: &ProofRow, story: &Story) -> String {
    let outcome = if matches!(&*op.outcome, "ok" | "fail") { &op.outcome } else { "info" };
    let impossible = if story.impossible == Some(op.op) { " impossible" } else { "" };
    format!("op {outcome}{}{impossible}", story.class_of(&Value::from_json(&op.value).plain()))
}

pub(super) fn op_label(op: &ProofRow, story: &Story) -> String {
    match story.order.iter().position(|index| *index == op.op) {
        Some(place) => format!("{}. {}", place + 1, in_words(op, story)),
        None if story.impossible == Some(op.op) => format!("✗ {}", in_words(op, story)),
        None => in_words(op, story),
    }
}

fn in_words(op: &ProofRow, story: &Story) -> String {
    if op.is_transaction() {
        let outcome = if op.outcome == "ok" { String::new() } else { format!(" ({})", op.outcome) };
        return format!("T{}{outcome}", op.op);
    }
    let shown = match (op.spec().effect, &*op.outcome) {
        (Effect::Removes, "ok") => String::new(),
        (Effect::Replaces | Effect::Adds, "info") | (_, "ok") => format!(" {}", value_of(op)),
        (_, outcome) if !op.value.is_null() => format!(" {} ({outcome})", value_of(op)),
        (_, outcome) => format!(" ({outcome})"),
    };
    let stamp = op.version.as_ref().map(|found| format!(" · {}", version(found))).unwrap_or_default();
    let key =
        op.known_key().filter(|_| op.key != story.key).map(|key| format!(" {}:", one_line(key, LONGEST)));
    format!("{}{}{shown}{stamp}", op.name(), key.unwrap_or_default())
}
