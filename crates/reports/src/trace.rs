//! The path of one written value through the cluster: who wrote it where, which messages carried it to which node and
//! how they were answered, who read it, and which nodes hold it in the end.

use std::collections::{BTreeMap, BTreeSet};

use super::document::table;
use super::style::{Paint, Style, one_line};
use checks::at;
use checks::client;
use histories::history::hash::FastMap;
use histories::history::sent::{SentWrite, word_of};
use histories::history::{History, Level, Op, Outcome, Phase, Value};
use loads::{Effect, Load, Shape, Step, spec};

/// The most messages listed.
const MAX_MESSAGES: usize = 40;
/// The most characters of a custom operation.
const CUSTOM_WIDTH: usize = 200;
/// If a message takes longer, the time at which it arrived is shown.
const LATE_NS: u64 = 50_000_000;

/// What happened, in order.
#[derive(Clone, Debug)]
struct TraceEvent {
    at_ns: u64,
    /// `A → B`
    who: String,
    what: String,
}

/// Describes what happened to `wanted`, a written value or a key.
pub fn render(history: &History, wanted: &str, style: &Style) -> Result<String, String> {
    let load = loads::of(history);
    let written = |op: &Op| load.spec(&op.f).written(&op.value);
    let is_it = |value: &Value| word_of(value.plain().as_bytes()) == word_of(wanted.as_bytes());
    if load.custom.is_some() {
        return of_custom(history, load, wanted);
    }
    if load.has_transactions() {
        return of_transactions(history, load, wanted, &is_it, style);
    }
    if let Some((write, value)) = history.ops.iter().find_map(|op| Some((op, written(op).filter(is_it)?))) {
        let mut write = write.clone();
        write.value = value;
        return Ok(of_value(history, &write, style));
    }
    let writes: Vec<&Op> =
        history.ops.iter().filter(|op| spec(&op.f).mutates() && op.key.as_deref() == Some(wanted)).collect();
    if writes.is_empty() {
        let example = history.ops.iter().rev().find_map(|op| Some((op, written(op)?)));
        let example = example.map(|(op, value)| match &op.key {
            Some(key) => format!(", such as {key} or {}", word_of(value.plain().as_bytes())),
            None => format!(", such as {}", word_of(value.plain().as_bytes())),
        });
        return Err(format!(
            "no client wrote {wanted}; expected a key or a written value{}",
            example.unwrap_or_default()
        ));
    }
    Ok(of_key(history, load, wanted, &writes, style))
}

/// The custom operations on the key `wanted`, or with that word in their input or output. Their messages are not followed.
fn of_custom(history: &History, load: &Load, wanted: &str) -> Result<String, String> {
    let row = |op: &Op| {
        let (key, values) = (op.key.as_deref(), (load.describe)(op, &[]));
        let values = if values.is_nil() { String::new() } else { values.plain() };
        let mut words = values.split(|letter: char| !letter.is_alphanumeric() && !"-_.".contains(letter));
        (key == Some(wanted) || words.any(|word| word == wanted)).then(|| {
            let what = [&op.f, key.unwrap_or_default(), &values].join(" ");
            let node = op.node.as_deref().unwrap_or_default().to_owned();
            [
                at(op.invoked_ns),
                client(op.process, op.node.as_deref()),
                node,
                outcome(op).to_owned(),
                one_line(&what, CUSTOM_WIDTH),
            ]
        })
    };
    let rows: Vec<_> = history.ops.iter().filter(|op| op.is_load()).filter_map(row).collect();
    if rows.is_empty() {
        return Err(format!("no operation has {wanted}; expected a key, or a word of an input or output"));
    }
    // JSON is one long word, for which a table has no room.
    Ok(histories::in_columns(&rows))
}

/// The transactions that use the key `wanted`, or write or read that value. Their messages are not followed.
fn of_transactions(
    history: &History,
    load: &Load,
    wanted: &str,
    is_it: &dyn Fn(&Value) -> bool,
    style: &Style,
) -> Result<String, String> {
    let has_it = |step: &Step| match step.value.items() {
        _ if *step.key == *wanted => true,
        Some(mut elements) => elements.any(|element| is_it(&element)),
        None => !step.value.is_nil() && is_it(&step.value),
    };
    let mut rows = Vec::new();
    for op in &history.ops {
        let steps = load.spec(&op.f).steps(if op.is_ok() { op.output() } else { op.input() });
        if steps.iter().any(has_it) {
            rows.push(vec![
                at(op.invoked_ns),
                client(op.process, op.node.as_deref()),
                op.node.as_deref().unwrap_or_default().to_owned(),
                outcome(op).to_owned(),
                (load.describe)(op, &[]).plain(),
            ]);
        }
    }
    if rows.is_empty() {
        return Err(format!("no transaction has {wanted}; expected a key or a written value"));
    }
    Ok(table(["time", "client", "node", "outcome", "steps"], rows).terminal(style))
}

fn of_key(history: &History, load: &Load, key: &str, writes: &[&Op], style: &Style) -> String {
    let holders = holders(history, load, key);
    let row = |op: &&Op| {
        let mut all_lost: BTreeMap<&str, bool> = BTreeMap::new();
        sent(history, &op.value).for_each(|sent| *all_lost.entry(&sent.to).or_insert(true) &= sent.lost);
        let to = all_lost.iter().map(|(to, lost)| format!("{to}{}", if *lost { " (lost)" } else { "" }));
        let to = to.collect::<Vec<_>>().join(", ");
        let version = op.version().map(|version| version.to_string()).unwrap_or_default();
        vec![
            at(op.invoked_ns),
            op.node.as_deref().unwrap_or_default().to_owned(),
            if spec(&op.f).effect == Effect::Removes { "deleted".into() } else { op.value.to_string() },
            version,
            outcome(op).to_owned(),
            to,
            holders.get(&op.value).into_iter().flatten().copied().collect::<Vec<_>>().join(", "),
        ]
    };
    let rows: Vec<_> = writes.iter().map(row).collect();
    let headers = ["time", "written at", key, "version", "outcome", "sent to", "held at the end by"];
    let table = table(headers, rows).terminal(style);
    format!("{table}For the messages of one write: harness trace RESULT VALUE\n")
}

fn of_value(history: &History, write: &Op, style: &Style) -> String {
    let (node, value) = (write.node.as_deref().unwrap_or("?"), &write.value);
    let client = client(write.process, [node]);
    let key = write.key.as_deref();
    let named =
        crate::shorten::text(&key.map_or_else(|| value.to_string(), |key| format!("{key} = {value}")));
    let mut steps = vec![TraceEvent {
        at_ns: write.invoked_ns,
        who: format!("{client} → {node}"),
        what: format!("{} {named}", write.f),
    }];
    if let Some(at_ns) = write.returned_ns() {
        let version = write.version().map(|version| format!(", version {version}")).unwrap_or_default();
        let error = write.error().map(|error| format!(": {error}")).unwrap_or_default();
        let what = format!("{}{version}{error}", outcome(write));
        steps.push(TraceEvent { at_ns, who: format!("{node} → {client}"), what });
    }
    let all = sent(history, value).count();
    // An answer that has the value is shown after its request.
    let is_echo = |sent: &SentWrite| history.sent.as_ref().is_some_and(|all| all.is_echo(sent));
    for sent in sent(history, value).take(MAX_MESSAGES).filter(|sent| !is_echo(sent)) {
        let who = format!("{} → {}", sent.from, sent.to);
        let came = history.sent.as_ref().and_then(|all| all.arrival(sent));
        let late = came.filter(|came_ns| came_ns.saturating_sub(sent.time) >= LATE_NS);
        let fate = match (sent.lost, late) {
            (true, _) => " (lost)".to_owned(),
            (false, Some(came_ns)) => format!(" (arrived at {})", at(came_ns)),
            (false, None) => String::new(),
        };
        steps.push(TraceEvent { at_ns: sent.time, who, what: format!("{}{fate}", sent.message) });
        steps.extend(sent.answer.as_ref().map(|answer| TraceEvent {
            at_ns: answer.time,
            who: format!("{} → {}", sent.to, sent.from),
            what: answer.text.clone(),
        }));
    }
    steps.extend(first_seen(history, write));
    let until_ns = steps.iter().map(|step| step.at_ns).max().unwrap_or_default();
    for fault in history.faults.iter().filter(|fault| fault.overlaps(write.invoked_ns, until_ns)) {
        steps.push(TraceEvent {
            at_ns: fault.began_ns,
            who: String::new(),
            what: format!("fault: {}", fault.describe()),
        });
    }
    steps.sort_by_key(|step| step.at_ns);
    let width = steps.iter().map(|step| step.who.chars().count()).max().unwrap_or_default();
    let mut out = style.paint(Paint::Strong, &style.text(&named)) + "\n\n";
    for TraceEvent { at_ns, who, what } in &steps {
        let head = format!("{:>10}  {who:<width$}  ", at(*at_ns));
        // Wrapping removes the spaces that align the columns.
        let indent = head.chars().count();
        let narrow = Style { width: style.width.saturating_sub(indent).max(20), ..*style };
        out += &style.text(&head);
        out += &narrow.wrap(what, 0).replace('\n', &format!("\n{}", " ".repeat(indent)));
        out.push('\n');
    }
    out.push('\n');
    for line in summary(history, write, all) {
        out += &style.wrap(&line, 2);
        out.push('\n');
    }
    out
}

fn sent<'h>(history: &'h History, value: &Value) -> impl Iterator<Item = &'h SentWrite> + use<'h> {
    history.sent.as_ref().map_or(&[][..], |sent| sent.of(value)).iter()
}

/// When each node first showed the value: in a read, a delivery or its log.
fn first_seen(history: &History, write: &Op) -> Vec<TraceEvent> {
    let mut seen = BTreeSet::new();
    let mut steps = Vec::new();
    let reads = history.ops.iter().filter(|op| {
        op.is_ok() && Level::from_name(&op.f).is_some() && op.key == write.key && op.value == write.value
    });
    for op in reads {
        let node = op.node.as_deref().unwrap_or("?");
        if seen.insert((node, None)) {
            let who = format!("{node} → {}", client(op.process, [node]));
            steps.push(TraceEvent { at_ns: op.end_ns(), who, what: format!("{}: {}", op.f, op.value) });
        }
    }
    for delivery in history.deliveries.iter().filter(|delivery| delivery.entry.value == write.value) {
        if seen.insert((&delivery.node, delivery.subscriber)) {
            let who = delivery.subscriber.map_or_else(
                || delivery.node.to_string(),
                |subscriber| format!("{} → {}", delivery.node, client(subscriber, [&*delivery.node])),
            );
            steps.push(TraceEvent { at_ns: delivery.time_ns, who, what: "delivered".into() });
        }
    }
    steps
}

/// What the messages and the final states show together.
fn summary(history: &History, write: &Op, messages: usize) -> Vec<String> {
    let mut lines = Vec::new();
    if messages > MAX_MESSAGES {
        lines.push(format!("{} more messages carried it.", messages - MAX_MESSAGES));
    }
    match &history.sent {
        None => lines.push("What nodes sent each other was not recorded.".into()),
        Some(sent) if sent.is_empty() => lines.push(
            "No written value was recognised in any message between nodes: they may send values compressed, encrypted or \
             in a binary format."
                .into(),
        ),
        Some(sent) => {
            if !sent.is_complete {
                lines.push("More passed the links than was recorded: messages may be missing here.".into());
            }
            let is_missed = |node: &&String| {
                write.node.as_deref() != Some(node) && history.never_sent(&write.value, node)
            };
            let missed: Vec<_> = history.contract.nodes.iter().filter(is_missed).map(String::as_str).collect();
            if !missed.is_empty() {
                lines.push(format!("No message with it came to {}.", missed.join(" or ")));
            }
        }
    }
    if let Some(key) = write.key.as_deref().filter(|_| spec(&write.f).effect == Effect::Replaces) {
        for (node, op) in history.final_snapshots() {
            let held = op.snapshot().and_then(|snapshot| snapshot.get(key));
            let version = held.and_then(|held| held.version.as_ref()).map(|version| format!(" ({version})"));
            lines.push(match held {
                Some(held) => {
                    format!("At the end {node} holds {key} = {}{}", held.value, version.unwrap_or_default())
                }
                None => format!("At the end {node} has no {key}"),
            });
        }
    }
    lines
}

/// The nodes that hold each value under `key` at the end.
fn holders<'h>(history: &'h History, load: &Load, key: &str) -> FastMap<Value, BTreeSet<&'h str>> {
    let settle_ns = history.phase_began_ns(Phase::Settle).unwrap_or(u64::MAX);
    let mut holders: FastMap<Value, BTreeSet<&str>> = FastMap::default();
    for op in history.final_snapshots().into_values() {
        let held = op.snapshot().and_then(|snapshot| snapshot.get(key));
        if let Some((held, node)) = held.zip(op.node.as_deref()) {
            holders.entry(held.value.clone()).or_default().insert(node);
        }
    }
    let mut last_lists = BTreeMap::new();
    for op in history.ops.iter().filter(|op| op.invoked_ns >= settle_ns && op.key.as_deref() == Some(key)) {
        for entry in op.shown_entries() {
            holders.entry(entry.value.clone()).or_default().extend(op.node.as_deref());
        }
        if op.is_ok() && load.spec(&op.f).output == Shape::List {
            last_lists.extend(op.node.as_deref().map(|node| (node, op.output())));
        }
    }
    for (node, list) in last_lists {
        for element in list.items().into_iter().flatten() {
            holders.entry(element).or_default().insert(node);
        }
    }
    holders
}

fn outcome(op: &Op) -> &'static str {
    match op.outcome {
        Outcome::Ok => "ok",
        Outcome::Fail => "failed",
        Outcome::Info => "unknown outcome",
    }
}
