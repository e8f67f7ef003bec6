//! Draws the proof of a violation as a space-time diagram: nodes and clients as horizontal lines, time from
//! left to right, operations as bars, and messages between nodes as arrows.

mod axis;
mod narrow;
mod shapes;
mod story;
mod text;

use std::fmt::Write as _;

use super::html::{Drawing, shaded};
use super::{RunFiles, escape};
use crate::results::{HeldRow, ProofRow, Results, ViolationRow};
use crate::style::{clean, one_line};
use axis::Axis;
use histories::history::Value;
use shapes::{HEAD, LETTER, THINNEST, arrow, holds, lane, op_class, op_label, opening};
use story::Story;
pub use text::in_text;

/// Width of the drawing, in user units; scaled by the page.
const WIDTH: f64 = 960.0;
/// Where the lines start, to the right of their names.
const LEFT: f64 = 84.0;
/// Space to the right of the last point in time,
const RIGHT: f64 = 24.0;
/// and if the nodes' final values are shown there.
const RIGHT_WITH_VALUES: f64 = 170.0;
/// Height of a client's line.
const ROW: f64 = 62.0;
/// Height of the line of a node, which only sends and receives messages.
const NODE_ROW: f64 = 44.0;
/// Height of a fault's label.
const FAULT_ROW: f64 = 16.0;

/// Returns the drawing, or `None` if no operation of the proof is known.
///
/// Times are in order, with distances that grow with the logarithm of the time between them: a proof often has two
/// operations that last a millisecond and are ten seconds apart, which would be two dots on a linear scale.
///
/// See [`Story`] for what it contains.
pub(super) fn draw(results: &Results, violation: &ViolationRow, files: &RunFiles<'_>) -> Option<Drawing> {
    if violation.proof.is_empty() {
        return None;
    }
    let story = Story::new(violation, files);
    Some(Drawing { wide: wide(results, violation, &story), narrow: narrow::draw(results, violation, &story) })
}

fn wide(results: &Results, violation: &ViolationRow, story: &Story) -> String {
    let right = if story.held.is_empty() { RIGHT } else { RIGHT_WITH_VALUES };
    let axis = Axis::new(results, story).across(LEFT, WIDTH - right);
    let faults = axis.faults(results);
    let lanes = Lanes::new(story, HEAD + FAULT_ROW * faults.len() as f64);
    let floor = lanes.floor;
    let mut out = opening("diagram", violation, (WIDTH, floor + 30.0));
    let spans: Vec<(f64, f64)> = faults.iter().map(|fault| axis.span(fault, WIDTH - right)).collect();
    let top = 4.0 + FAULT_ROW * faults.len() as f64;
    out.push_str(&shaded(spans.iter().map(|(from, to)| [*from, top, (to - from).max(2.0), floor - top])));
    // Each fault has a bar of its own above the lines, which shows when it began and ended.
    for (at, (fault, (from, to))) in faults.iter().zip(spans).enumerate() {
        let y = 4.0 + FAULT_ROW * at as f64;
        let name = escape(&one_line(&clean(&fault.label), ((WIDTH - from) / LETTER).max(8.0) as usize));
        let _ = write!(
            out,
            "<rect class=\"fault\" x=\"{from:.1}\" y=\"{y:.1}\" width=\"{:.1}\" height=\"{:.1}\"/>\
             <text class=\"fault-name\" x=\"{:.1}\" y=\"{:.1}\">{name}</text>",
            (to - from).max(2.0),
            FAULT_ROW - 1.0,
            from + 4.0,
            y + 11.5
        );
    }
    for (lane, y) in &lanes.list {
        let name = escape(&one_line(&clean(lane), 11));
        let _ = write!(
            out,
            "<line class=\"lane\" x1=\"{LEFT}\" y1=\"{y}\" x2=\"{:.1}\" y2=\"{y}\"/>\
             <text class=\"lane-name\" x=\"6\" y=\"{:.1}\">{name}</text>",
            WIDTH - 8.0,
            y + 4.0
        );
    }
    for message in &story.arrows {
        let (Some(y1), Some(y2)) = (lanes.y(&message.from), lanes.y(&message.to)) else { continue };
        let x1 = axis.at(message.sent_ms);
        let lost = (x1 + 14.0, y1 + (y2 - y1) * 0.6);
        let end = message.received_ms.map_or(lost, |ms| (axis.at(ms), y2));
        // Next to the sender's line, where no operation has its label.
        let label = (x1 + 8.0, if y2 > y1 { y1 + 13.0 } else { y1 - 6.0 });
        arrow(message, [(x1, y1), end, label], story, &mut out);
    }
    for (number, op) in story.ops.iter().enumerate() {
        bar(&axis, op, number, &lanes, story, &mut out);
    }
    for held in &story.held {
        final_value(held, &lanes, story, &mut out);
    }
    for (ms, x) in axis.ticks(80.0) {
        let _ = write!(
            out,
            "<line class=\"tick\" x1=\"{x:.1}\" y1=\"{floor:.1}\" x2=\"{x:.1}\" y2=\"{:.1}\"/>\
             <text class=\"tick-name\" x=\"{x:.1}\" y=\"{:.1}\">{:.3} s</text>",
            floor + 5.0,
            floor + 19.0,
            ms / 1e3
        );
    }
    out.push_str("</svg>");
    out
}

/// The horizontal lines from top to bottom: for each node its clients, then the node itself.
struct Lanes {
    list: Vec<(String, f64)>,
    /// The y coordinate below all lines.
    floor: f64,
}

impl Lanes {
    fn new(story: &Story, top: f64) -> Self {
        let mut lanes = Lanes { list: Vec::new(), floor: top };
        let of_arrows = story.arrows.iter().flat_map(|arrow| [&arrow.from, &arrow.to]);
        let own: Vec<&String> = story.held.iter().map(|held| &held.node).chain(of_arrows).collect();
        let of_ops = story.ops.iter().filter_map(|op| op.node.as_ref());
        let nodes = histories::sorted(own.iter().copied().chain(of_ops));
        for node in nodes {
            for op in story.ops.iter().filter(|op| op.node.as_ref() == Some(node)) {
                lanes.add(&lane(op), ROW);
            }
            if own.contains(&node) {
                lanes.add(node, NODE_ROW);
            }
        }
        for op in story.ops.iter().filter(|op| op.node.is_none()) {
            lanes.add(&lane(op), ROW);
        }
        lanes
    }

    fn add(&mut self, name: &str, height: f64) {
        if self.y(name).is_none() {
            self.list.push((name.to_owned(), self.floor + height - 20.0));
            self.floor += height;
        }
    }

    fn y(&self, name: &str) -> Option<f64> {
        self.list.iter().find(|(lane, _)| lane == name).map(|(_, y)| *y)
    }
}

/// Draws what a node held in the end, at the right end of its line.
fn final_value(held: &HeldRow, lanes: &Lanes, story: &Story, out: &mut String) {
    let Some(y) = lanes.y(&held.node) else { return };
    let text = clean(&one_line(&holds(held), 20));
    let (x, class) =
        (WIDTH - RIGHT_WITH_VALUES + 12.0, story.class_of(&Value::from_json(&held.value).plain()));
    let _ =
        write!(out, "<text class=\"held{class}\" x=\"{x:.1}\" y=\"{:.1}\">{}</text>", y - 6.0, escape(&text));
    if let Some((_, value)) = story.never_sent.iter().find(|(node, _)| *node == held.node) {
        let text = escape(&clean(&one_line(&format!("never got {value}"), 22)));
        let _ = write!(out, "<text class=\"missing\" x=\"{x:.1}\" y=\"{:.1}\">{text}</text>", y + 12.0);
    }
}

fn bar(axis: &Axis, op: &ProofRow, number: usize, lanes: &Lanes, story: &Story, out: &mut String) {
    let line = lanes.y(&lane(op)).unwrap_or(lanes.floor);
    let from = axis.at(op.invoked_ms);
    // An unanswered operation may still take effect, so its bar extends to the edge.
    let open = op.returned_ms.is_none();
    let to = op.returned_ms.map_or(WIDTH - 8.0, |ms| axis.at(ms)).max(from + THINNEST);
    let label = clean(&one_line(&op_label(op), 48));
    let width = label.chars().count() as f64 * LETTER;
    let x = from.min(WIDTH - 8.0 - width).max(LEFT);
    // Alternates the height of labels, as neighbours would often overlap.
    let y = line - if number.is_multiple_of(2) { 12.0 } else { 26.0 };
    let _ = write!(
        out,
        "<g class=\"{}\"><title>operation {}</title>\
         <rect x=\"{from:.1}\" y=\"{:.1}\" width=\"{:.1}\" height=\"14\" rx=\"2\"/>\
         <text class=\"op-name\" x=\"{x:.1}\" y=\"{y:.1}\">{}</text>",
        op_class(op, story),
        op.op,
        line - 7.0,
        to - from,
        escape(&label)
    );
    if open {
        let _ = write!(out, "<text x=\"{:.1}\" y=\"{:.1}\">…</text>", WIDTH - 12.0, line + 4.0);
    }
    out.push_str("</g>");
}
