//! The section for the whole run: all operations on a timeline, latency and rate, and the nodes' logs.
//!
//! The script (`script/*.js`, combined in [`script`]) draws it from the columns that [`columns`](super::columns)
//! embeds. Without a script, there are static pictures of latency and rate ([`series`](super::series)).

use std::fmt::Write as _;

use serde_json::{Map, Value as Json, json};

use super::logs::{NodeLog, moments_ms, of_violation};
use super::run_files::RunFiles;
use super::sample::Sample;
use super::{columns, series, shown};
use crate::evidence::describe_fault;
use crate::problems::Found;
use crate::results::{FaultRow, Results};
use crate::style::{clean, one_line};
use crate::{problems, violations};
use histories::history::{Fault, History};

/// The parts of the script in the order of their dependencies; all share one scope.
const PARTS: [&str; 11] = [
    include_str!("script/data.js"),
    include_str!("script/view.js"),
    include_str!("script/draw.js"),
    include_str!("script/timeline.js"),
    include_str!("script/charts.js"),
    include_str!("script/messages.js"),
    include_str!("script/moment.js"),
    include_str!("script/screen.js"),
    include_str!("script/logs.js"),
    include_str!("script/save.js"),
    include_str!("script/main.js"),
];
/// The most bytes of this section, which leaves the page below 20 MB.
const MOST_BYTES: usize = 19_000_000;
/// The operations get this much of it, however long logs and messages are.
const LEAST_BYTES: usize = 4_000_000;
/// No operation takes fewer bytes in practice.
const ROW_BYTES: usize = 15;
/// Maximum length of a fault's label, in characters.
const LABEL_WIDTH: usize = 200;

/// All parts of the script in one scope.
pub(super) fn script() -> String {
    format!("(() => {{\n'use strict';\n{}}})();\n", PARTS.join("\n"))
}

const CONTROLS: &str = r#"<form id="filters" aria-label="Which operations are shown">
<label>rows <select name="rows"><option value="node" class="of-runs">by node</option><option value="process">by process</option><option value="key">by key</option><option value="f">by operation</option></select></label>
<label class="of-runs">node <select name="node"><option value="">all</option></select></label>
<label>operation <select name="f"><option value="">all</option></select></label>
<label>outcome <select name="outcome"><option value="">all</option><option value="0">ok</option><option value="1">fail</option><option value="2">info</option></select></label>
<label>key <input name="key" list="keys" size="8" placeholder="all" autocomplete="off"></label><datalist id="keys"></datalist>
<label>process <input name="process" size="5" placeholder="all" inputmode="numeric" autocomplete="off"></label>
<label><input type="checkbox" name="proof"> proofs only</label>
<button type="button" data-act="clear">clear</button>
</form>
<div class="tools" role="group" aria-label="Which part of the run is shown">
<button type="button" data-act="left" aria-label="earlier">←</button><button type="button" data-act="right" aria-label="later">→</button>
<button type="button" data-act="in" aria-label="zoom in">+</button><button type="button" data-act="out" aria-label="zoom out">−</button>
<button type="button" data-act="whole">whole run</button>
<button type="button" data-act="before">previous</button><button type="button" data-act="next">next operation</button>
<details><summary class="plain">colours and keys</summary>
<p class="legend"><span><i class="ok"></i>ok</span> <span><i class="fail"></i>fail: certainly did not happen</span> <span><i class="info"></i>info: outcome unknown</span> <span class="of-runs"><i class="shade"></i>fault in force</span> <span class="of-runs"><i class="phase"></i>a phase begins: load, heal, settle</span> <span class="of-proofs"><i class="proof"></i>part of a proof</span></p>
<p id="help" class="faint"><span class="of-runs">The timeline also counts deliveries and the harness's own reads.</span> Drag to move, pinch or use the wheel to zoom (click first), double-click to look closer, drag on the small picture to choose a part.
<span class="keys">With the keyboard: <kbd>←</kbd> <kbd>→</kbd> move, <kbd>+</kbd> <kbd>−</kbd> zoom, <kbd>Home</kbd> the whole run, <kbd>↑</kbd> <kbd>↓</kbd> rows, <kbd>n</kbd> <kbd>p</kbd> next and previous operation, <kbd>/</kbd> filter, <kbd>Esc</kbd> clear.</span></p>
<p class="faint of-runs">A message in which a written value was recognised is blue. A lost one is red, and ends before the node that it was for. Point at an arrow for its details; drag across the picture to look closer.</p>
</details>
</div>
<p id="status" role="status" aria-live="polite"></p>
<canvas id="overview" aria-hidden="true"></canvas>
<div class="stack"><canvas id="timeline" tabindex="0" role="application" aria-label="Timeline of all operations" aria-describedby="help status"></canvas><div id="tip" hidden></div></div>
"#;
const MOMENT: &str = r#"<div id="moment"><h3><span id="when"></span><span id="in-force"></span></h3>
<ol id="events" tabindex="0" aria-label="Operations, messages and faults around that moment"></ol>
<dl id="told" role="status" aria-live="polite"></dl></div>
"#;
const CHARTS: &str = r#"<section class="scripted" hidden><h2>Latency</h2>
<p class="faint"><button type="button" data-act="whole">whole run</button> Each operation in the timeline's part of the run, on a logarithmic scale. Lines: of those that ended ok, <b>p50</b> (solid), <b>p95</b> (dashed), <b>p99</b> (dotted).</p>
<canvas id="latency" role="img" aria-label="Latency of each operation over time"></canvas>
<h2>Rate</h2>
<p class="faint">Operations a second by when they were sent, coloured by how they ended.</p>
<canvas id="rate" role="img" aria-label="Operations a second over time"></canvas></section>
"#;
const MESSAGES: &str = r#"<p id="message-status" role="status"></p>
<div class="stack"><canvas id="messages" role="img" aria-label="Messages between the nodes over time" aria-describedby="message-status"></canvas><div id="message-tip" hidden></div></div>
"#;

/// Whether the page has a timeline, and therefore needs the script.
pub(super) fn has_timeline(files: &RunFiles<'_>) -> bool {
    files.history.is_some_and(|history| !history.ops.is_empty() || !history.deliveries.is_empty())
}

/// The pictures of latency and rate, which follow the timeline.
pub(super) fn charts(files: &RunFiles<'_>) -> &'static str {
    if has_timeline(files) { CHARTS } else { "" }
}

/// The section, followed by the data for the script.
pub(super) fn section(results: &Results, files: &RunFiles<'_>) -> String {
    let logs = logs(&files.logs);
    let Some(history) = files.history else {
        return format!(
            "<section><h2>The whole run</h2>\n<p>This page was made without the history, so it has no timeline; <code>harness \
             report</code> makes one from a run's folder.</p>\n{logs}</section>\n"
        );
    };
    let operations = history.ops.len() + history.deliveries.len();
    if operations == 0 {
        // If the system never started, the logs are the only information.
        let none = "<p>There are no operations: no requests were sent.</p>";
        return match logs.is_empty() {
            true => String::new(),
            false => format!("<section><h2>The whole run</h2>\n{none}\n{logs}</section>\n"),
        };
    }
    let mut out = String::from(match files.is_imported() {
        true => {
            "<section id=\"whole\"><h2>The whole history</h2>\n<p class=\"faint\">From left to right are the invocations and \
             completions in the order in which they were judged, not their times.</p>\n"
        }
        false => "<section id=\"whole\"><h2>The whole run</h2>\n",
    });
    let file = if files.is_imported() { "the history" } else { "history.jsonl" };
    let mut embedded = String::new();
    let focus_ms = moments_ms(results, files.history, files.load).first().copied();
    let mut facts = Map::from_iter([("focus_us".into(), focus_ms.map(|ms| ms * 1e3).into())]);
    if !files.messages.list().is_empty() {
        let tables =
            columns::embed_messages(&files.messages, history, focus_ms.unwrap_or(0.0), &mut embedded);
        facts.insert("messages".into(), tables);
    }
    let room = MOST_BYTES.saturating_sub(logs.len() + embedded.len()).max(LEAST_BYTES);
    let (every, timeline) = timeline(results, (files, history), facts, room);
    let of_run = if files.is_imported() { String::new() } else { messages(results, files) };
    let sampled = match every {
        1 => String::new(),
        _ => format!(
            "<p class=\"missing\">There are {operations} operations. The timeline has all that are near the violations shown above, and 1 in \
             {every} of the others; {file} has them all.</p>\n"
        ),
    };
    let _ = writeln!(
        out,
        "<div id=\"explore\" hidden>\n<div id=\"charts\">{sampled}{CONTROLS}{of_run}</div>{MOMENT}</div>"
    );
    let pictures = if files.is_imported() { Vec::new() } else { series::pictures(history) };
    let still: String = pictures
        .into_iter()
        .map(|(_, caption, svg)| {
            format!("<figure tabindex=\"0\">{svg}<figcaption>{}</figcaption></figure>\n", shown(&caption))
        })
        .collect();
    // Not a noscript element: some viewers (such as Jenkins, by its policy) block scripts without disabling them.
    let missing = format!(
        "<p class=\"missing\">The script of this page has not run: scripts are off, or blocked where it is shown. The timeline of \
         all operations, its filters and the details of each operation are missing. The rest of the page is complete, and \
         {file} has every operation.</p>\n"
    );
    let _ = writeln!(out, "<div id=\"still\">{missing}{still}</div>");
    out + "</section>\n" + &logs + &embedded + &timeline
}

/// The operations and all other data for the script, in about `room` bytes, and of how many operations it has one.
fn timeline(
    results: &Results,
    (files, history): (&RunFiles<'_>, &History),
    mut facts: Map<String, Json>,
    room: usize,
) -> (usize, String) {
    let found = problems::group(&results.checks);
    let proofs =
        found.iter().flat_map(super::drawn_of).flat_map(|(_, violation)| violation.ops.iter().copied());
    let mut sample = Sample::new(history, &histories::sorted(proofs));
    sample.every = (sample.total() * ROW_BYTES).div_ceil(room);
    let told = |(check, violation): Found| {
        let title = clean(&one_line(&violations::title(violation), LABEL_WIDTH));
        let moments = of_violation(results, violation, files.history.zip(files.load));
        let moments_us = Vec::from_iter(moments.iter().map(|ms| ms * 1e3));
        json!({"title": format!("{}: {title}", clean(&check.name)), "ops": violation.ops, "moments_us": moments_us})
    };
    facts.insert("violations".into(), found.iter().flat_map(super::drawn_of).map(told).collect());
    loop {
        let mut out = String::new();
        let mut tables =
            columns::embed(history, &sample, files.load.is_some_and(|load| load.custom.is_some()), &mut out);
        tables.extend(facts.clone());
        tables.insert("events".into(), files.is_imported().into());
        let data = data(results, history, tables);
        let _ = writeln!(out, "<script type=\"application/json\" id=\"run-data\">{data}</script>");
        // With few rows left, it is not they that take the room.
        if out.len() <= room || sample.total() / sample.every * ROW_BYTES < LEAST_BYTES / 4 {
            return (sample.every, out);
        }
        sample.every = (sample.every * out.len()).div_ceil(room);
    }
}

/// The picture of the messages between nodes, which the script draws, and what it lacks.
fn messages(results: &Results, files: &RunFiles<'_>) -> String {
    if results.nodes.len() < 2 {
        return String::new();
    }
    let gaps = files.messages.gaps(results, files.history);
    let picture = match files.messages.list() {
        [] if gaps.is_empty() => "<p>No message passed the links.</p>\n",
        [] => "",
        _ => MESSAGES,
    };
    let gaps: String = gaps.iter().map(|gap| format!("<p class=\"missing\">{}</p>\n", shown(gap))).collect();
    format!("<h3>Messages between nodes</h3>\n{gaps}{picture}")
}

/// Data for the script besides the columns.
fn data(results: &Results, history: &History, mut tables: Map<String, Json>) -> String {
    let faults: Vec<Json> = history.faults.iter().zip(&results.faults).map(fault).collect();
    let phases: Vec<Json> = history
        .phases
        .iter()
        .map(|(phase, began_ns)| json!({"name": phase, "from": began_ns / 1000}))
        .collect();
    tables.insert("name".into(), clean(&results.workload).into());
    tables.insert("pictureStyle".into(), super::picture::STYLE.into());
    tables.insert("faults".into(), faults.into());
    tables.insert("phases".into(), phases.into());
    // Escaped, so that the data can neither close the script element nor start a comment that hides its end.
    Json::Object(tables).to_string().replace('<', "\\u003c").replace('>', "\\u003e")
}

fn fault((fault, row): (&Fault, &FaultRow)) -> Json {
    let nodes: Vec<String> = fault.target.iter().map(|node| clean(node)).collect();
    json!({
        "label": clean(&one_line(&fault.label, LABEL_WIDTH)),
        "from": fault.began_ns / 1000,
        "to": fault.ended_ns.map(|ns| ns / 1000),
        "nodes": nodes,
        "evidence": clean(&one_line(&describe_fault(row), LABEL_WIDTH)),
    })
}

/// The nodes' logs, side by side if there is enough space.
fn logs(logs: &[NodeLog]) -> String {
    if logs.is_empty() {
        return String::new();
    }
    let mut out = String::from(
        "<div id=\"logs\"><h3>Node logs</h3>\n<p class=\"faint\">What each node printed, with the second it was received in place of its own timestamp. Of a long log, the lines around the violations and the last ones \
         are here. <span class=\"scripted\" hidden>Choose an \
         operation, and every log scrolls to that moment; click a line, and the timeline does.</span></p>\n<div class=\"logs\">\n",
    );
    for log in logs {
        let cut = match log.left_out {
            0 => String::new(),
            bytes => format!(
                " <span class=\"faint\">{} KiB are left out; the file has them</span>",
                bytes.div_ceil(1024)
            ),
        };
        // Some browsers break lines at these characters, so make them visible.
        let text =
            shown(&log.narrow_text()).replace('\u{2028}', "\\u{2028}").replace('\u{2029}', "\\u{2029}");
        let _ = writeln!(
            out,
            "<figure class=\"log\"><figcaption>nodes/{0}.log{cut}</figcaption>\
             <pre class=\"log\" tabindex=\"0\" aria-label=\"log of {0}\">{text}</pre></figure>",
            shown(&log.node)
        );
    }
    out.push_str("</div></div>\n");
    out
}
