//! The diagram for narrow screens: nodes as vertical lines, time from top to bottom. Each label has a row of its own, so
//! that none covers another.

use std::fmt::Write as _;

use super::axis::Axis;
use super::shapes::{LETTER, THINNEST, arrow, holds, lane, op_class, op_label, opening};
use super::story::Story;
use crate::page::html::shaded;
use crate::page::shown;
use crate::results::{ProofRow, Results, ViolationRow};
use crate::style::one_line;
use checks::client;
use histories::history::Value;

/// Width of the drawing: what a screen of 390 px leaves for it.
const WIDTH: f64 = 328.0;
/// Space for the times.
const LEFT: f64 = 54.0;
/// Space for the names of the nodes.
const TOP: f64 = 22.0;
/// Height of a row of text.
const ROW: f64 = 16.0;
/// Width of an operation's bar.
const BAR: f64 = 8.0;
/// The most characters in a row.
const LETTERS: usize = ((WIDTH - LEFT) / LETTER) as usize;

/// A row of text above a point in time.
struct Label {
    ms: f64,
    class: &'static str,
    /// The x coordinate of its middle, if it fits there.
    x: f64,
    text: String,
}

/// Returns the drawing as an SVG element.
pub(super) fn draw(results: &Results, violation: &ViolationRow, story: &Story) -> String {
    // Operations are drawn on the line of their node; those without one share a line.
    let node_of = |op: &ProofRow| op.node.clone().unwrap_or_default();
    let of_arrows = story.arrows.iter().flat_map(|arrow| [arrow.from.clone(), arrow.to.clone()]);
    let of_held = story.held.iter().map(|held| held.node.clone());
    let nodes = histories::sorted(story.ops.iter().map(node_of).chain(of_arrows).chain(of_held));
    let column = (WIDTH - LEFT) / nodes.len() as f64;
    let x = |node: &str| LEFT + column * (nodes.iter().position(|id| id == node).unwrap_or(0) as f64 + 0.5);

    let axis = Axis::new(results, story);
    let mut labels = Vec::new();
    for fault in axis.faults(results) {
        let ms = axis.first_ms().max(fault.began_ms as f64);
        labels.extend(rows(ms, "fault-name", LEFT, &fault.label));
    }
    for op in &story.ops {
        let text = match op.process {
            Some(process) => format!("{}: {}", client(process, op.node.as_deref()), op_label(op, story)),
            None => format!("{}: {}", lane(op), op_label(op, story)),
        };
        labels.extend(rows(op.invoked_ms, "op-name", x(&node_of(op)), &text));
    }
    let height_at = |ms: f64| ROW * labels.iter().filter(|label| label.ms == ms).count() as f64;
    let named_at = |ms: f64| story.arrows.iter().any(|arrow| arrow.sent_ms == ms && story.is_named(arrow));
    let axis = axis.downwards(TOP, |ms| height_at(ms) + if named_at(ms) { ROW } else { 0.0 });
    let floor = axis.last() + ROW;

    let mut out = shaded(axis.faults(results).into_iter().map(|fault| {
        let (from, to) = axis.span(fault, floor);
        let from = from - height_at(axis.first_ms().max(fault.began_ms as f64)) - 3.0;
        [LEFT, from, WIDTH - LEFT, to - from]
    }));
    for node in &nodes {
        let _ = write!(
            out,
            "<line class=\"lane\" x1=\"{0:.1}\" y1=\"{TOP}\" x2=\"{0:.1}\" y2=\"{floor:.1}\"/>\
             <text class=\"lane-name\" x=\"{0:.1}\" y=\"14\">{1}</text>",
            x(node),
            shown(&one_line(node, ((column / LETTER) as usize).max(2)))
        );
    }
    // Where each bar is, and where it ends.
    let mut bars: Vec<(f64, f64)> = Vec::new();
    for op in &story.ops {
        let from = axis.at(op.invoked_ms);
        let to = op.returned_ms.map_or(floor, |ms| axis.at(ms)).max(from + THINNEST);
        let mut left = x(&node_of(op)) - BAR / 2.0;
        while left + 2.0 * BAR < WIDTH && bars.iter().any(|(taken, end)| *taken == left && *end >= from) {
            left += BAR + 1.0;
        }
        bars.push((left, to));
        let _ = write!(
            out,
            "<g class=\"{}\"><rect x=\"{left:.1}\" y=\"{from:.1}\" width=\"{BAR}\" height=\"{:.1}\" rx=\"2\"/></g>",
            op_class(op, story),
            to - from
        );
    }
    for message in &story.arrows {
        let (from, to) = ((x(&message.from), axis.at(message.sent_ms)), x(&message.to));
        let lost = (to + 9.0_f64.copysign(from.0 - to), from.1 + 5.0);
        let end = message.received_ms.map_or(lost, |ms| (to, axis.at(ms)));
        arrow(message, [from, end, (from.0.min(end.0) + 8.0, from.1 - 3.0)], WIDTH, story, &mut out);
    }
    for (at, label) in labels.iter().enumerate() {
        let below = labels[at + 1..].iter().filter(|later| later.ms == label.ms).count();
        let width = label.text.chars().count() as f64 * LETTER;
        let left = (label.x - width / 2.0).min(WIDTH - width).max(LEFT + 3.0);
        text(label.class, (left, axis.at(label.ms) - 5.0 - ROW * below as f64), &label.text, &mut out);
    }
    for (ms, y) in axis.ticks(ROW * 1.5) {
        text("level", (LEFT - 4.0, y + 4.0), &story.time(ms, if ms < 1e4 { 3 } else { 1 }), &mut out);
    }
    let mut y = floor;
    for held in &story.held {
        let class = format!("held{}", story.class_of(&Value::from_json(&held.value).plain()));
        let missing = story.never_sent.iter().filter(|(node, _)| *node == held.node);
        let missing = missing.map(|(_, value)| ("missing", format!("never got {value}")));
        for (class, said) in std::iter::once((&*class, holds(held))).chain(missing) {
            for row in crate::page::rows(&format!("{} {said}", held.node), LETTERS - 4) {
                y += ROW;
                text(class, (LEFT, y), &row, &mut out);
            }
        }
    }
    format!("{}{out}</svg>", opening("diagram narrow", violation, (WIDTH, y + 6.0)))
}

/// A text in as many rows as it needs.
fn rows(ms: f64, class: &'static str, x: f64, text: &str) -> Vec<Label> {
    crate::page::rows(text, LETTERS).into_iter().map(|text| Label { ms, class, x, text }).collect()
}

fn text(class: &str, (x, y): (f64, f64), text: &str, out: &mut String) {
    let _ = write!(out, "<text class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\">{}</text>", shown(text));
}
