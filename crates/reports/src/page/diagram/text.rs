//! The diagram in lines of text, for the terminal: a line for each node, time from left to right (Lamport 1978, figure 1,
//! rotated).

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::story::Story;
use crate::page::RunFiles;
use crate::results::{ProofRow, ViolationRow};
use crate::violations::value;
use checks::{DiagramEvent, Run, space_time};
use histories::history::{History, Impact, Level};
use loads::{Effect, Replica, Shape};

/// Maximum width in characters; more does not fit into the tables of a terminal with 80 columns.
const WIDTH: usize = 68;

/// What happened at a node.
struct Event {
    node: String,
    /// Events at the same time share a column, µs.
    at_us: u64,
    /// Such as `write` or `got`.
    what: &'static str,
    /// The value that was written, read, received or held.
    value: String,
}

impl Event {
    /// One without a value.
    fn plain(node: &str, at_ms: f64, what: &'static str) -> Self {
        Event { node: node.to_owned(), at_us: us(at_ms), what, value: String::new() }
    }
}

/// Which node took, got, refused or missed the values that a violation is about. `None` if the links and the nodes' lives show
/// nothing of that, or if it is too wide.
pub fn in_text(run: &Run, violation: &ViolationRow) -> Option<String> {
    let history = run.history;
    let files = RunFiles { history: Some(history), load: Some(run.load), ..RunFiles::default() };
    let story = Story::new(violation, &files);
    // Of an answer that is not a single value, only a summary is known.
    let has_values = run.load.replica == Replica::Values;
    let mut events: Vec<Event> =
        story.ops.iter().filter_map(|op| of_operation(run, op, has_values)).collect();
    // If one write is the whole proof, the violation is the time of its ack.
    if let [write] = &violation.proof[..]
        && let (Some(node), Some(returned_ms)) = (&write.node, write.returned_ms)
        && write.outcome == "ok"
        && is_publication(write)
    {
        events.push(Event::plain(node, returned_ms, "acknowledged"));
    }
    let known = events.len();
    // In a chat, receipt is not yet delivery.
    let got = if story.ops.iter().any(|op| !op.spec().is_answered) { "received" } else { "got" };
    for arrow in &story.arrows {
        let what = match (arrow.received_ms, arrow.is_refused) {
            (None, _) => "lost",
            (Some(_), true) => "refused",
            (Some(_), false) => got,
        };
        let at_us = us(arrow.received_ms.unwrap_or(arrow.sent_ms));
        events.push(Event { node: arrow.to.clone(), at_us, what, value: arrow.label.clone() });
    }
    let nodes: Vec<&str> = history.contract.nodes.iter().map(String::as_str).collect();
    for write in story.ops.iter().filter(|op| op.spec().writes() && !op.spec().sends()) {
        let others = nodes.iter().filter(|node| write.node.as_deref() != Some(**node));
        let away = others.filter_map(|node| Some((node, away(history, node, write.invoked_ms)?)));
        events.extend(away.map(|(node, what)| Event::plain(node, write.invoked_ms, what)));
    }
    if events.len() == known {
        return None;
    }
    let held = story.held.iter().filter(|_| has_values);
    events.extend(held.map(|held| Event {
        node: held.node.clone(),
        at_us: u64::MAX,
        what: if held.answered { "holds" } else { "not shown" },
        value: if held.answered { plain(&held.value) } else { String::new() },
    }));
    let fits = |text: &String| text.lines().all(|line| line.chars().count() <= WIDTH);
    Some(draw(&nodes, &events)).filter(fits).or_else(|| Some(with_letters(&nodes, events)).filter(fits))
}

fn is_publication(op: &ProofRow) -> bool {
    op.spec().sends() && op.spec().is_answered
}

fn of_operation(run: &Run, op: &ProofRow, has_values: bool) -> Option<Event> {
    let kind = loads::spec_in(run.load, &op.f);
    let (what, at_ms) = match kind.mutates() {
        true if run.is_of_broadcasts() => (checks::BROADCAST, op.invoked_ms),
        true if kind.is_answered => (kind.name, op.invoked_ms),
        // Reads at all levels have one short name.
        false if kind.output == Shape::Value && op.outcome == "ok" && has_values => {
            (Level::Plain.name(), op.returned_ms?)
        }
        _ => return None,
    };
    let value = if kind.effect == Effect::Removes { String::new() } else { plain(&op.value) };
    Some(Event { node: op.node.clone()?, at_us: us(at_ms), what, value })
}

/// A value as in the messages with it: texts without quotes.
fn plain(json: &Json) -> String {
    json.as_str().map_or_else(|| value(json), str::to_owned)
}

/// Why a node was unreachable at that time.
fn away(history: &History, node: &str, at_ms: f64) -> Option<&'static str> {
    let at_ns = (at_ms * 1e6) as u64;
    let lives = history.lives.get(node)?;
    let runs =
        lives.iter().any(|life| life.started_ns <= at_ns && life.ended_ns.is_none_or(|end| end > at_ns));
    let is_paused = history.faults.iter().any(|fault| {
        fault.does(&[Impact::PausesProcess])
            && fault.overlaps(at_ns, at_ns)
            && fault.target.iter().any(|target| &**target == node)
    });
    match (runs, is_paused) {
        (false, _) => Some("down"),
        (true, true) => Some("paused"),
        (true, false) => None,
    }
}

fn us(ms: f64) -> u64 {
    (ms * 1e3) as u64
}

/// The same with a letter in place of each value, and what these stand for.
fn with_letters(nodes: &[&str], mut events: Vec<Event>) -> String {
    let mut letters: BTreeMap<String, char> = BTreeMap::new();
    for event in events.iter_mut().filter(|event| !event.value.is_empty() && event.value != "nothing") {
        let next = ('a'..='z').nth(letters.len()).unwrap_or('?');
        let letter = *letters.entry(event.value.clone()).or_insert(next);
        event.value = letter.to_string();
    }
    let mut meant: Vec<(char, String)> = letters.into_iter().map(|(value, letter)| (letter, value)).collect();
    meant.sort_unstable();
    let meant: Vec<String> = meant.iter().map(|(letter, value)| format!("{letter} = {value}")).collect();
    format!("{}\n{}", meant.join(", "), draw(nodes, &events))
}

/// Draws one line per node.
fn draw(nodes: &[&str], events: &[Event]) -> String {
    let events = events.iter().map(|event| DiagramEvent {
        place: event.node.clone(),
        at: event.at_us,
        label: format!("{} {}", event.what, event.value).trim_end().to_owned(),
    });
    space_time(nodes, &events.collect::<Vec<_>>())
}
