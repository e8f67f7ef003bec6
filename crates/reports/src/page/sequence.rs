//! Draws the messages of a window of time as a sequence diagram: clients and nodes as vertical lines, time from top to bottom.
//! Each message has a row of its own with its label beside the lines, so that no label covers another.

use std::fmt::Write as _;
use std::ops::Range;
use std::time::Duration;

use super::axes::tick;
use super::html::{arrowhead, rows, shaded, shown};
use super::messages::{LATE_MS, Message};
use super::picture::alone;
use super::run_files::RunFiles;
use crate::results::{FaultRow, Results};
use crate::style::one_line;
use checks::{BROADCAST, counted, counted_as};
use histories::history::sent::SentWrite;
use histories::history::{Delivery, Op, Outcome};
use loads::Shape;

/// Maximum number of rows; a browser shows that many at once, and they take some 300 KB.
const MAX_ROWS: usize = 1000;
/// Maximum length of a value or an error, in characters.
const VALUE_WIDTH: usize = 160;
/// Height of a row.
const ROW: f64 = 18.0;
/// Space for the times.
const LEFT: f64 = 76.0;
/// More than the average width of a character at a font size of 12 units, as messages have many digits.
const LETTER: f64 = 7.4;
/// The column of the clients. Those of the nodes follow.
const CLIENTS: usize = 0;

enum Event<'a> {
    /// With the writes that were recognised in it.
    Message(&'a Message, &'a [&'a SentWrite]),
    Request(&'a Op),
    Completion(&'a Op),
    Delivery(&'a Delivery),
    Fault(&'a FaultRow, &'static str),
}

/// An event as it is drawn.
struct Row {
    ms: f64,
    text: String,
    class: &'static str,
    /// The columns of sender and receiver, and when it arrived, unless it was lost.
    arrow: Option<(usize, usize, Option<f64>)>,
}

/// The diagram of all that was sent in `window`, which is time since the start of the run, as a complete SVG file.
pub fn messages_picture(results: &Results, files: &RunFiles<'_>, window: Range<Duration>) -> String {
    let ms = |time: Duration| time.as_nanos() as f64 / 1e6;
    let is_open = window.end == Duration::MAX;
    let window = ms(window.start)..ms(window.end);
    let carried = files.messages.carried(files.history);
    let mut events = events(results, files, &window);
    let between =
        files.messages.list().iter().zip(&carried).filter(|(message, _)| window.contains(&message.sent_ms));
    events.extend(between.map(|(message, writes)| (message.sent_ms, Event::Message(message, writes))));
    events.sort_by(|one, other| one.0.total_cmp(&other.0));

    let count = |is_it: fn(&Event<'_>) -> bool| events.iter().filter(|(_, event)| is_it(event)).count();
    let until = if is_open { "the end".to_owned() } else { seconds(window.end) };
    let mut notes = vec![format!(
        "{}, from {} to {until}: {} between nodes ({} lost) and {}.",
        results.workload,
        seconds(window.start),
        counted(count(|event| matches!(event, Event::Message(..))), "message"),
        count(|event| matches!(event, Event::Message(Message { received_ms: None, .. }, _))),
        counted_as(
            count(|event| matches!(event, Event::Request(_))),
            "request of a client",
            "requests of clients"
        ),
    )];
    if let Some((next_ms, _)) = events.get(MAX_ROWS) {
        notes.push(format!(
            "Only the first {MAX_ROWS} of {} rows are drawn. `harness report FOLDER --messages --from {}us` goes on from there.",
            events.len(),
            (next_ms * 1e3).floor()
        ));
    }
    notes.push("Rows are in order, not to scale. Requests are drawn as clients saw them; the harness's own are left out. Of a message \
         without an excerpt, only the length is known.".into());
    notes.extend(files.messages.gaps(results, files.history));
    let nodes: Vec<&str> = results.nodes.iter().map(|node| node.id.as_str()).collect();
    let rows: Vec<Row> =
        events.iter().take(MAX_ROWS).map(|(ms, event)| row(*ms, event, &nodes, files)).collect();
    alone(&draw(&notes, &nodes, &rows, &results.faults))
}

/// All in the window but the messages between nodes.
fn events<'a>(results: &'a Results, files: &RunFiles<'a>, window: &Range<f64>) -> Vec<(f64, Event<'a>)> {
    let mut events = Vec::new();
    let mut add = |ms: f64, event: Event<'a>| events.extend(window.contains(&ms).then_some((ms, event)));
    for fault in &results.faults {
        let (began_ms, ended_ms) = (fault.began_ms as f64, fault.ended_ms.map(|ms| ms as f64));
        if began_ms < window.start && ended_ms.is_none_or(|ms| ms >= window.start) {
            add(window.start, Event::Fault(fault, "is in force"));
        }
        add(began_ms, Event::Fault(fault, "begins"));
        ended_ms.into_iter().for_each(|ms| add(ms, Event::Fault(fault, "ends")));
    }
    if let Some(history) = files.history {
        let load = files.load.unwrap_or(loads::LOADS[0]);
        for op in history.ops.iter().filter(|op| op.is_load()) {
            add(op.invoked_ns as f64 / 1e6, Event::Request(op));
            let returned_ns =
                op.returned_ns().filter(|_| !op.is_ok() || loads::spec_in(load, &op.f).is_answered);
            returned_ns.into_iter().for_each(|ns| add(ns as f64 / 1e6, Event::Completion(op)));
        }
        history.deliveries.iter().for_each(|it| add(it.time_ns as f64 / 1e6, Event::Delivery(it)));
    }
    events
}

fn row(ms: f64, event: &Event<'_>, nodes: &[&str], files: &RunFiles<'_>) -> Row {
    let load = files.load.unwrap_or(loads::LOADS[0]);
    // The history has a broadcast as an addition to a set with a key, of which the nodes know nothing.
    let is_of_broadcasts =
        files.history.is_some_and(|it| it.declared.maelstrom.as_deref() == Some(BROADCAST));
    let asked =
        |op: &Op| if is_of_broadcasts && load.spec(&op.f).mutates() { BROADCAST } else { &*op.f }.to_owned();
    let column = |node: Option<&str>| nodes.iter().position(|known| Some(*known) == node).map(|at| at + 1);
    let at_once = |ends: Option<(usize, usize)>| ends.map(|(from, to)| (from, to, Some(ms)));
    let client = |op: &Op| checks::client(op.process, nodes.iter().copied());
    let short = |text: String| one_line(&text, VALUE_WIDTH);
    let (text, class, arrow) = match event {
        Event::Message(message, writes) => {
            let (from, to) = (usize::from(message.from), usize::from(message.to));
            let fate = match message.received_ms {
                None => " (lost)".to_owned(),
                Some(came_ms) if came_ms - ms >= LATE_MS => format!(" (arrived at {})", seconds(came_ms)),
                Some(_) => String::new(),
            };
            // The texts of a long message are the parts around each of its values.
            let mut texts: Vec<&str> = writes.iter().map(|sent| &*sent.message).collect();
            texts.dedup();
            let what = match texts[..] {
                [] => message.about(),
                [only] => only.to_owned(),
                [first, ..] => format!("{first} and more, with {} written values in all", writes.len()),
            };
            let class = if message.received_ms.is_some() { "message" } else { "message lost" };
            let name = |node: usize| nodes.get(node).unwrap_or(&"?");
            let text = format!("{} → {}{fate}: {what}", name(from), name(to));
            (text, class, Some((from + 1, to + 1, message.received_ms)))
        }
        Event::Request(op) => {
            let node = op.node.as_deref();
            let input = Some(op.input()).filter(|input| !input.is_nil()).map(ToString::to_string);
            let words =
                [Some(asked(op)), op.key.as_deref().filter(|_| !is_of_broadcasts).map(str::to_owned), input];
            let what = short(words.into_iter().flatten().collect::<Vec<_>>().join(" "));
            let text = format!("{} → {}: {what}", client(op), node.unwrap_or("?"));
            (text, "message v0", at_once(column(node).map(|to| (CLIENTS, to))))
        }
        Event::Completion(op) if op.is_ok() => {
            let node = op.node.as_deref();
            let output = match load.spec(&op.f).output {
                Shape::Nothing => String::new(),
                shape if shape != Shape::Any && op.input().is_nil() => {
                    short(format!(": {}", (load.describe)(op, &[]).plain()))
                }
                _ => short(format!(": {}", op.output())),
            };
            let text = format!("{} → {}: {} ok{output}", node.unwrap_or("?"), client(op), asked(op));
            (text, "message v0", at_once(column(node).map(|from| (from, CLIENTS))))
        }
        // The history does not tell whether the node has answered, so there is no arrow.
        Event::Completion(op) => {
            let outcome = if op.outcome == Outcome::Fail { "failed" } else { "has an unknown outcome" };
            let error = op.error().map(|error| short(format!(": {error}"))).unwrap_or_default();
            (format!("{}'s {} {outcome}{error}", client(op), asked(op)), "message", None)
        }
        Event::Delivery(delivery) => {
            let text = short(format!("{} delivers {}", delivery.node, delivery.entry.value));
            (text, "message v0", at_once(column(Some(&delivery.node)).map(|from| (from, CLIENTS))))
        }
        Event::Fault(fault, what) => (format!("{} {what}", fault.label), "message refused", None),
    };
    Row { ms, text: one_line(&text, 2 * VALUE_WIDTH), class, arrow }
}

fn draw(notes: &[String], nodes: &[&str], all: &[Row], faults: &[FaultRow]) -> String {
    let room = |text: &str| text.chars().count() as f64 * LETTER;
    let apart =
        nodes.iter().map(|node| room(node) + 10.0).fold(if nodes.len() > 8 { 44.0 } else { 90.0 }, f64::max);
    let x = |column: usize| LEFT + apart * (column as f64 + 0.5);
    let right = LEFT + apart * (nodes.len() + 1) as f64;
    let width = all.iter().map(|row| right + room(&row.text) + 10.0).fold(960.0, f64::max).ceil();
    let notes: Vec<String> = notes.iter().flat_map(|note| rows(note, 130)).collect();
    let top = ROW * (notes.len() + 3) as f64;
    let floor = top + ROW * all.len() as f64;
    // A time lies between the rows before and after it.
    let y = |ms: f64| {
        let next = all.partition_point(|row| row.ms <= ms);
        let Some(before) = next.checked_sub(1) else { return top };
        let share = all.get(next).map_or(1.0, |row| (ms - all[before].ms) / (row.ms - all[before].ms));
        top + ROW * (before as f64 + 0.2 + 0.6 * share)
    };
    let height = floor + ROW;
    let mut out = format!(
        "<svg class=\"sequence\" width=\"{width}\" height=\"{height}\" viewBox=\"0 0 {width} {height}\" role=\"img\" \
         aria-label=\"Sequence diagram of messages\">"
    );
    for (line, note) in (1..).zip(&notes) {
        let _ = write!(out, "<text x=\"8\" y=\"{}\">{}</text>", ROW * f64::from(line), shown(note));
    }
    let span = |fault: &FaultRow| (y(fault.began_ms as f64), fault.ended_ms.map_or(floor, |ms| y(ms as f64)));
    let spans = faults.iter().map(span).filter(|(from, to)| to - from > ROW / 2.0);
    out.push_str(&shaded(spans.map(|(from, to)| [LEFT, from, right - LEFT, to - from])));
    for (column, name) in std::iter::once(&"clients").chain(nodes).enumerate() {
        tick(&mut out, x(column), top - ROW, name);
        let _ = write!(
            out,
            "<line class=\"lane\" x1=\"{0}\" y1=\"{1}\" x2=\"{0}\" y2=\"{floor}\"/>",
            x(column),
            top - 12.0
        );
    }
    for (at, row) in all.iter().enumerate() {
        let line = top + ROW * at as f64;
        let _ = write!(
            out,
            "\n<text class=\"level\" x=\"{0}\" y=\"{1}\">{2}</text><g class=\"{3}\"><text x=\"{right}\" y=\"{1}\">{4}</text>",
            LEFT - 8.0,
            line + 4.0,
            seconds(row.ms),
            row.class,
            shown(&row.text)
        );
        if let Some((from, to, received_ms)) = row.arrow {
            let end = match received_ms {
                Some(ms) => (x(to), if ms > row.ms { y(ms) } else { line }),
                None => (x(to) + 12.0_f64.copysign(x(from) - x(to)), line),
            };
            let _ =
                write!(out, "<line x1=\"{}\" y1=\"{line}\" x2=\"{}\" y2=\"{:.1}\"/>", x(from), end.0, end.1);
            out.push_str(&match received_ms {
                Some(_) => arrowhead((x(from), line), end),
                None => format!("<text x=\"{}\" y=\"{}\">✕</text>", end.0 - 5.0, line + 4.0),
            });
        }
        out.push_str("</g>");
    }
    out + "</svg>"
}

fn seconds(ms: f64) -> String {
    format!("{:.3} s", ms / 1e3)
}
