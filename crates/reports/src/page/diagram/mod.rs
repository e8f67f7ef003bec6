//! Draws the proof of a violation as a space-time diagram: nodes and clients as horizontal lines, time from
//! left to right, operations as bars, and messages between nodes as arrows.

mod axis;
mod narrow;
mod shapes;
mod story;
mod text;

use std::fmt::Write as _;
use std::ops::Range;

use super::axes::tick;
use super::html::{Drawing, rows, shaded};
use super::{RunFiles, escape};
use crate::results::{HeldRow, ProofRow, Results, ViolationRow};
use crate::style::{clean, one_line};
use axis::Axis;
use histories::history::Value;
use shapes::{HEAD, LETTER, LONGEST, THINNEST, arrow, holds, lane, op_class, op_label, opening, room};
pub(super) use story::MAX_OPS;
use story::Story;
pub use text::in_text;

/// Width of the drawing, in user units; scaled by the page.
const WIDTH: f64 = 700.0;
/// Where the lines start, unless their names need more space.
const LEFT: f64 = 84.0;
/// Space to the right of the last point in time,
const RIGHT: f64 = 24.0;
/// and if the nodes' final values are shown there.
const RIGHT_WITH_VALUES: f64 = 160.0;
/// The most characters in a row of these values, which are bold.
const HELD_LETTERS: usize = 16;
/// Height of a row of text.
const TEXT_ROW: f64 = 14.0;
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
    let names = lane_names(story);
    let left = names.iter().map(|name| room(&lane_name(name)) + 14.0).fold(LEFT, f64::max);
    let axis = Axis::new(results, story).across(left, WIDTH - right);
    let faults = axis.faults(results);
    let labels = labels(story, &axis, left..WIDTH - right + 16.0);
    let lanes = Lanes::new(names, story, &labels, HEAD + FAULT_ROW * faults.len() as f64);
    let floor = lanes.floor;
    let mut out = opening("diagram", violation, (WIDTH, floor + 30.0));
    let spans: Vec<(f64, f64)> = faults.iter().map(|fault| axis.span(fault, WIDTH - right)).collect();
    let top = 4.0 + FAULT_ROW * faults.len() as f64;
    out.push_str(&shaded(spans.iter().map(|(from, to)| [*from, top, (to - from).max(2.0), floor - top])));
    // Each fault has a bar of its own above the lines, which shows when it began and ended.
    for (at, (fault, (from, to))) in faults.iter().zip(spans).enumerate() {
        let y = 4.0 + FAULT_ROW * at as f64;
        let name = one_line(&clean(&fault.label), (WIDTH / LETTER) as usize);
        let _ = write!(
            out,
            "<rect class=\"fault\" x=\"{from:.1}\" y=\"{y:.1}\" width=\"{:.1}\" height=\"{:.1}\"/>\
             <text class=\"fault-name\" x=\"{:.1}\" y=\"{:.1}\">{}</text>",
            (to - from).max(2.0),
            FAULT_ROW - 1.0,
            (from + 4.0).min(WIDTH - room(&name)),
            y + 11.5,
            escape(&name)
        );
    }
    for (lane, y) in &lanes.list {
        let _ = write!(
            out,
            "<line class=\"lane\" x1=\"{left:.1}\" y1=\"{y}\" x2=\"{:.1}\" y2=\"{y}\"/>\
             <text class=\"lane-name\" x=\"6\" y=\"{:.1}\">{}</text>",
            WIDTH - 8.0,
            y + 4.0,
            escape(&lane_name(lane))
        );
    }
    for message in &story.arrows {
        let (Some(y1), Some(y2)) = (lanes.y(&message.from), lanes.y(&message.to)) else { continue };
        let x1 = axis.at(message.sent_ms);
        // It ends just before the line of the node that it was for.
        let lost = (x1 + 14.0, y2 + 9.0_f64.copysign(y1 - y2));
        let end = message.received_ms.map_or(lost, |ms| (axis.at(ms), y2));
        // Next to the sender's line, where no operation has its label.
        let label = (x1 + 8.0, if y2 > y1 { y1 + 13.0 } else { y1 - 6.0 });
        arrow(message, [(x1, y1), end, label], WIDTH, story, &mut out);
    }
    for (op, label) in story.ops.iter().zip(&labels) {
        bar(&axis, op, label, &lanes, story, &mut out);
    }
    order(story, &axis, &lanes, &mut out);
    for held in &story.held {
        final_value(held, &lanes, story, &mut out);
    }
    for (ms, x) in axis.ticks(80.0) {
        let _ = write!(
            out,
            "<line class=\"tick\" x1=\"{x:.1}\" y1=\"{floor:.1}\" x2=\"{x:.1}\" y2=\"{:.1}\"/>",
            floor + 5.0
        );
        tick(&mut out, x, floor + 19.0, &story.time(ms, 3));
    }
    out.push_str("</svg>");
    out
}

/// Draws a line through a moment at which each operation can have taken effect, and a broken one on to the impossible operation.
fn order(story: &Story, axis: &Axis, lanes: &Lanes, out: &mut String) {
    const APART: f64 = 10.0;
    let all = story.order.iter().chain(&story.impossible).filter(|_| !story.order.is_empty());
    let ops: Vec<&ProofRow> = all.filter_map(|index| story.ops.iter().find(|op| op.op == *index)).collect();
    let mut before: Option<(f64, f64)> = None;
    for (place, op) in ops.iter().enumerate() {
        let earliest = axis.at(op.invoked_ms).max(before.map_or(0.0, |(x, _)| x));
        // The later operations need their moments before they end.
        let latest =
            ops[place..].iter().filter_map(|op| op.returned_ms).map(|ms| axis.at(ms)).fold(WIDTH, f64::min);
        let (x, y) =
            (earliest + APART.min((latest - earliest) / 2.0), lanes.y(&lane(op)).unwrap_or(lanes.floor));
        let class = if story.impossible == Some(op.op) { "order broken" } else { "order" };
        let _ = write!(out, "<g class=\"{class}\">");
        if let Some((x1, y1)) = before.replace((x, y)) {
            let _ = write!(out, "<line x1=\"{x1:.1}\" y1=\"{y1:.1}\" x2=\"{x:.1}\" y2=\"{y:.1}\"/>");
        }
        let _ = write!(out, "<circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"3.5\"/></g>");
    }
}

/// The label of an operation, above its line.
struct Label {
    lane: String,
    rows: Vec<String>,
    /// Where it begins and ends.
    x: Range<f64>,
    /// The rows of text above the line that it takes, from 0.
    levels: Range<usize>,
}

/// Places the label of each operation between the coordinates `within`, as low as it covers no other.
fn labels(story: &Story, axis: &Axis, within: Range<f64>) -> Vec<Label> {
    let mut labels: Vec<Label> = Vec::new();
    for op in &story.ops {
        let rows = rows(&clean(&op_label(op, story)), ((within.end - within.start) / LETTER) as usize);
        let width = rows.iter().map(|row| room(row)).fold(0.0, f64::max);
        let from = axis.at(op.invoked_ms).min(within.end - width).max(within.start);
        let mut label = Label { lane: lane(op), x: from..from + width, levels: 0..rows.len(), rows };
        while let Some(other) = labels.iter().find(|other| other.is_covered_by(&label)) {
            label.levels = other.levels.end..other.levels.end + label.rows.len();
        }
        labels.push(label);
    }
    labels
}

impl Label {
    fn is_covered_by(&self, other: &Label) -> bool {
        self.lane == other.lane
            && self.x.start < other.x.end + 6.0
            && other.x.start < self.x.end + 6.0
            && self.levels.start < other.levels.end
            && other.levels.start < self.levels.end
    }
}

/// The horizontal lines from top to bottom: for each node its clients, then the node itself.
fn lane_names(story: &Story) -> Vec<String> {
    let of_arrows = story.arrows.iter().flat_map(|arrow| [&arrow.from, &arrow.to]);
    let own: Vec<&String> = story.held.iter().map(|held| &held.node).chain(of_arrows).collect();
    let of_ops = story.ops.iter().filter_map(|op| op.node.as_ref());
    let mut names = Vec::new();
    for node in histories::sorted(own.iter().copied().chain(of_ops)).into_iter().map(Some).chain([None]) {
        let clients = story.ops.iter().filter(|op| op.node.as_ref() == node).map(lane);
        names.extend(clients.chain(node.filter(|node| own.contains(node)).cloned()));
    }
    histories::unique(names).collect()
}

fn lane_name(name: &str) -> String {
    one_line(&clean(name), 40)
}

/// The lines with their y coordinates.
struct Lanes {
    list: Vec<(String, f64)>,
    /// The y coordinate below all lines.
    floor: f64,
}

impl Lanes {
    /// Each is as high as its labels need.
    fn new(names: Vec<String>, story: &Story, labels: &[Label], top: f64) -> Self {
        let mut lanes = Lanes { list: Vec::new(), floor: top };
        for name in names {
            let of_ops = labels.iter().filter(|label| label.lane == name).map(|label| label.levels.end);
            let held = story.held.iter().filter(|held| held.node == name).map(|held| held_rows(held).len());
            let line = lanes.floor + 12.0 + TEXT_ROW * of_ops.chain(held).fold(1, usize::max) as f64;
            lanes.floor = line + 4.0 + TEXT_ROW * missing_rows(&name, story).len().max(1) as f64;
            lanes.list.push((name, line));
        }
        lanes
    }

    fn y(&self, name: &str) -> Option<f64> {
        self.list.iter().find(|(lane, _)| lane == name).map(|(_, y)| *y)
    }
}

fn held_rows(held: &HeldRow) -> Vec<String> {
    rows(&clean(&holds(held)), HELD_LETTERS)
}

fn missing_rows(node: &str, story: &Story) -> Vec<String> {
    let missing = story.never_sent.iter().filter(|(known, _)| known == node);
    missing
        .flat_map(|(_, value)| rows(&clean(&format!("never got {}", one_line(value, LONGEST))), HELD_LETTERS))
        .collect()
}

/// Draws rows of text, of which the last is at the coordinate `y`.
fn text(class: &str, rows: &[String], (x, y): (f64, f64), out: &mut String) {
    for (at, row) in rows.iter().enumerate() {
        let y = y - TEXT_ROW * (rows.len() - 1 - at) as f64;
        let _ = write!(out, "<text class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\">{}</text>", escape(row));
    }
}

/// Draws what a node held in the end, at the right end of its line.
fn final_value(held: &HeldRow, lanes: &Lanes, story: &Story, out: &mut String) {
    let Some(y) = lanes.y(&held.node) else { return };
    let x = WIDTH - RIGHT_WITH_VALUES + 16.0;
    let class = format!("held{}", story.class_of(&Value::from_json(&held.value).plain()));
    text(&class, &held_rows(held), (x, y - 6.0), out);
    let missing = missing_rows(&held.node, story);
    text("missing", &missing, (x, y - 1.0 + TEXT_ROW * missing.len() as f64), out);
}

fn bar(axis: &Axis, op: &ProofRow, label: &Label, lanes: &Lanes, story: &Story, out: &mut String) {
    let line = lanes.y(&label.lane).unwrap_or(lanes.floor);
    let from = axis.at(op.invoked_ms);
    // An unanswered operation may still take effect, so its bar extends to the edge.
    let to = op.returned_ms.map_or(WIDTH - 8.0, |ms| axis.at(ms)).max(from + THINNEST);
    let _ = write!(
        out,
        "<g class=\"{}\"><title>operation {}</title>\
         <rect x=\"{from:.1}\" y=\"{:.1}\" width=\"{:.1}\" height=\"14\" rx=\"2\"/>",
        op_class(op, story),
        op.op,
        line - 7.0,
        to - from,
    );
    text("op-name", &label.rows, (label.x.start, line - 12.0 - TEXT_ROW * label.levels.start as f64), out);
    if op.returned_ms.is_none() {
        let _ = write!(out, "<text x=\"{:.1}\" y=\"{:.1}\">…</text>", WIDTH - 22.0, line + 4.0);
    }
    out.push_str("</g>");
}
