//! Formats the measurements of checks. `availability` and `staleness` have special formats; all others are
//! shown as lines and tables.

use std::collections::BTreeMap;

use checks::Measures;
use serde_json::{Map, Value as Json};

use super::document::{Doc, detail, more, paragraph, paragraphs, table};
use super::evidence::{duration, json_text, scalar};
use super::in_order;
use super::results::{CheckRow, FaultRow, Results};
use super::verdict::is_link_fault;
use crate::cells;

/// Maximum number of faults in a table for the terminal.
pub const SHOWN_FAULTS: usize = 8;
/// Maximum number of sentences about recovery, slowest first.
const SHOWN_RECOVERIES: usize = 4;

/// After a fault on links, only recoveries slower than this are attributed to it.
const SLOW_MS: f64 = 1000.0;

/// Words for the figures whose names in results.json would mislead. Those without words are for programs alone.
const RENAMED: [(&str, Option<&str>); 2] = [
    ("vanished", Some("missing from a read after another had shown them")),
    ("stale_worst_lag_events", None),
];

/// Formats the measurements of all checks. Of the phases under faults it shows the `most` with unanswered operations.
pub fn section(results: &Results, most: usize) -> Doc {
    let mut out = Doc::default();
    for check in &results.checks {
        let text = match check.measures() {
            // Shown in the head of the summary.
            Measures::Agreement if check.stats.keys().all(|name| name == "converged_ms") => continue,
            Measures::Availability => availability(check, results, most),
            Measures::Staleness => staleness(check),
            Measures::Failover => many_failovers(check),
            Measures::Agreement | Measures::Other => None,
        };
        out += text.unwrap_or_else(|| generic(&check.stats)).under(format!("{} measured", check.name));
    }
    out
}

fn number(row: &Json, name: &str) -> Option<f64> {
    row.get(name)?.as_f64()
}

fn availability(check: &CheckRow, results: &Results, most: usize) -> Option<Doc> {
    let list = |name: &str| check.stats.get(name).and_then(Json::as_array);
    let (phases, operations, recovery) = (list("phases")?, list("operations")?, list("recovery")?);
    let mut rows = Vec::new();
    let hidden = phases.len().saturating_sub(2).saturating_sub(most);
    let kept = worst_phases(phases, most)?;
    for phase in phases.iter().filter(|phase| hidden == 0 || kept.contains(phase)) {
        rows.push(counts(phase.get("phase")?.as_str()?.to_owned(), phase)?);
    }
    for operation in operations {
        rows.push(counts(format!("every {}", operation.get("f")?.as_str()?), operation)?);
    }
    let header = cells!["phase", "ok", "fail", "info", "p50 ms", detail("p90 ms"), "p99 ms", "max ms"];
    let on_links = |fault: &&FaultRow| is_link_fault(fault);
    let faults_on_links: Vec<&str> =
        results.faults.iter().filter(on_links).map(|fault| fault.label.as_str()).collect();
    let is_chat = operations
        .iter()
        .filter_map(|operation| operation["f"].as_str())
        .any(|f| !loads::spec(f).is_answered);
    let recoveries = paragraphs(recoveries(recovery, &faults_on_links, is_chat)?);
    Some(table(header, rows) + more(hidden, "phases in results.json") + recoveries)
}

/// The phases without faults, and those of the faults with the largest share of unanswered operations.
fn worst_phases(phases: &[Json], most: usize) -> Option<Vec<Json>> {
    let mut faults: Vec<(f64, &Json)> = Vec::new();
    let mut kept = Vec::new();
    for phase in phases {
        if ["healthy", "recovered"].contains(&phase.get("phase")?.as_str()?) {
            kept.push(phase.clone());
            continue;
        }
        let (ok, fail, info) = (number(phase, "ok")?, number(phase, "fail")?, number(phase, "info")?);
        faults.push(((fail + info) / (ok + fail + info).max(1.0), phase));
    }
    faults.sort_by(|one, other| other.0.total_cmp(&one.0));
    kept.extend(faults.into_iter().take(most).map(|(_, phase)| phase.clone()));
    Some(kept)
}

fn counts(name: String, row: &Json) -> Option<Vec<String>> {
    let mut cells = vec![name];
    for count in ["ok", "fail", "info"] {
        cells.push(row.get(count)?.as_u64()?.to_string());
    }
    for latency in ["p50_ms", "p90_ms", "p99_ms", "max_ms"] {
        cells.push(number(row, latency).map_or_else(|| "–".to_owned(), |ms| format!("{ms:.2}")));
    }
    Some(cells)
}

/// Sentences such as `B answered again 66 ms after kill B ended`, slowest first, with one sentence for all
/// nodes of a fault. Clients can reach nodes regardless of the links between them, so for faults on links
/// only slow recoveries are reported.
fn recoveries(rows: &[Json], faults_on_links: &[&str], is_chat: bool) -> Option<Vec<String>> {
    // A chat node does not respond to input, so deliveries show its recovery.
    let (answered, nothing) = match is_chat {
        true => ("delivered", "delivered nothing"),
        false => ("answered", "answered none of the clients' requests"),
    };
    // By fault: the recovery times of each node, in order of the faults with this label; `None`: it never answered.
    type Nodes<'r> = BTreeMap<&'r str, Vec<Option<f64>>>;
    let mut faults: Vec<(&str, Nodes)> = Vec::new();
    for row in rows {
        let (fault, node) = (row.get("fault")?.as_str()?, row.get("node")?.as_str()?);
        let (_, nodes) = in_order::entry(&mut faults, |(known, _)| *known == fault, || (fault, Nodes::new()));
        nodes.entry(node).or_default().push(number(row, "ms"));
    }
    let mut sentences: Vec<(f64, String)> = Vec::new();
    for (fault, nodes) in &faults {
        let (mut names, mut times, mut slowest) = (Vec::new(), 0, 0_f64);
        for (node, took) in nodes {
            if took.iter().any(Option::is_none) {
                let line = format!("{node} {nothing} after {fault} ended.");
                sentences.push((f64::INFINITY, line));
                continue;
            }
            names.push(*node);
            times = times.max(took.len());
            slowest = took.iter().flatten().copied().fold(slowest, f64::max);
        }
        if faults_on_links.contains(fault) && slowest < SLOW_MS {
            continue;
        }
        if names.is_empty() {
            continue;
        }
        let who = checks::list(&names);
        let within = if names.len() > 1 || times > 1 { "at most " } else { "" };
        let each = if times > 1 { " each time" } else { "" };
        let line = format!("{who} {answered} again {within}{} after {fault} ended{each}.", duration(slowest));
        sentences.push((slowest, line));
    }
    sentences.sort_by(|one, other| other.0.total_cmp(&one.0));
    let hidden = sentences.len().saturating_sub(SHOWN_RECOVERIES);
    let mut lines: Vec<String> =
        sentences.into_iter().take(SHOWN_RECOVERIES).map(|(_, sentence)| sentence).collect();
    if hidden > 0 {
        lines.push(format!("After {hidden} other faults the nodes answered sooner."));
    }
    Some(lines)
}

fn staleness(check: &CheckRow) -> Option<Doc> {
    let ages = check.stats.get("by_age")?.as_array()?;
    let share = check.stats.get("p_stale")?.as_f64()?;
    let mut rows = Vec::new();
    let (mut reads, mut stale) = (0, 0);
    for age in ages {
        let (of, p_stale) = (age.get("reads")?.as_u64()?, number(age, "p_stale")?);
        let behind = (p_stale * of as f64).round() as u64;
        reads += of;
        stale += behind;
        if of > 0 {
            let from = number(age, "from_ms")?;
            let when = match number(age, "until_ms") {
                None => format!("over {} ago", duration(from)),
                Some(until) if from == 0.0 => format!("up to {} ago", duration(until)),
                Some(until) => format!("{} to {} ago", duration(from), duration(until)),
            };
            rows.push(vec![when, of.to_string(), behind.to_string(), percent(p_stale)]);
        }
    }
    if reads == 0 {
        return Some(Doc::default());
    }
    if stale == 0 {
        let line = format!(
            "None of {reads} reads was stale: each showed the write of the highest version acknowledged, at any node, \
             before it was asked, or a higher one."
        );
        return Some(paragraph(line));
    }
    let behind = check.stats.get("behind_ms")?;
    let versions = check.stats.get("versions_behind").and_then(|versions| number(versions, "max"))?;
    let plural = if versions == 1.0 { "version" } else { "versions" };
    let line = format!(
        "{stale} of {reads} reads ({}) were stale: they missed a write that some node had acknowledged before. Of these \
         the median was {} behind, the worst {}, and none more than {versions} {plural}.",
        percent(share),
        duration(number(behind, "p50")?),
        duration(number(behind, "max")?)
    );
    Some(paragraph(line) + table(["key last acknowledged", "reads", "stale", "P(stale)"], rows))
}

/// If a log has more failovers than can be shown: those after which publishers waited longest.
fn many_failovers(check: &CheckRow) -> Option<Doc> {
    let rows = check.stats.get("failover")?.as_array()?;
    if rows.len() <= SHOWN_FAULTS {
        return None;
    }
    // If nothing was acknowledged any more, the wait is the longest of all.
    let wait = |row: &Json| number(row, "next_ack_ms").unwrap_or(f64::INFINITY);
    let mut ranked: Vec<usize> = (0..rows.len()).collect();
    ranked.sort_by(|one, other| wait(&rows[*other]).total_cmp(&wait(&rows[*one])));
    let median = wait(&rows[ranked[ranked.len() / 2]]);
    let mut worst = ranked[..SHOWN_FAULTS].to_vec();
    worst.sort_unstable();
    let mut stats = check.stats.clone();
    stats.insert("failover".into(), worst.into_iter().map(|at| rows[at].clone()).collect());
    let median = match median.is_finite() {
        true => format!("the median of all is {}", duration(median)),
        false => "after most of them nothing was acknowledged any more".to_owned(),
    };
    let line = format!(
        "Of {} faults these are the {SHOWN_FAULTS} after which publishers waited longest; {median}.",
        rows.len()
    );
    Some(generic(&stats) + paragraph(line))
}

fn percent(share: f64) -> String {
    format!("{:.1}%", share * 100.0)
}

/// Formats single values as a line, and rows with equal columns as a table.
fn generic(stats: &Map<String, Json>) -> Doc {
    let nested = |value: &Json| value.is_object() || value.is_array();
    let (tables, plain): (Map<String, Json>, Map<String, Json>) =
        // Booleans are reported in sentences elsewhere.
        stats.clone().into_iter().filter(|(_, value)| !value.is_boolean()).partition(|(_, value)| nested(value));
    let renamed = |(name, value): (String, Json)| match RENAMED.iter().find(|(field, _)| *field == name) {
        Some((_, words)) => words.map(|words| (words.to_owned(), value)),
        None => Some((name, value)),
    };
    let plain: Map<String, Json> = plain.into_iter().filter_map(renamed).collect();
    let mut out = paragraph(json_text(&Json::Object(plain)));
    // Objects become rows of a common table; each list of objects becomes its own table.
    let mut named = Vec::new();
    for (name, value) in &tables {
        match value {
            Json::Object(row) if !row.values().any(nested) => named.push((name.replace('_', " "), row)),
            Json::Array(items) if !items.is_empty() && items.iter().all(flat) => {
                let rows = items.iter().filter_map(Json::as_object).map(|row| (String::new(), row)).collect();
                out += paragraph(format!("{}:", name.replace('_', " "))) + grid(rows);
            }
            other => out += paragraph(format!("{}: {}", name.replace('_', " "), json_text(other))),
        }
    }
    out + grid(named)
}

fn flat(item: &Json) -> bool {
    item.as_object()
        .is_some_and(|row| !row.is_empty() && row.values().all(|cell| !cell.is_object() && !cell.is_array()))
}

fn grid(rows: Vec<(String, &Map<String, Json>)>) -> Doc {
    let columns: Vec<&String> = histories::unique(rows.iter().flat_map(|(_, row)| row.keys())).collect();
    let named = rows.iter().any(|(name, _)| !name.is_empty());
    let lead = |text: &str| named.then(|| text.to_owned());
    let header = lead("").into_iter().chain(columns.iter().map(|column| column.replace('_', " ")));
    let cells = |(name, row): &(String, &Map<String, Json>)| {
        let cells = columns.iter().map(|column| row.get(*column).map_or_else(|| "–".to_owned(), scalar));
        lead(name).into_iter().chain(cells).collect::<Vec<_>>()
    };
    table(header, rows.iter().map(cells))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::Style;

    fn stats(json: Json) -> Map<String, Json> {
        json.as_object().cloned().unwrap()
    }

    #[test]
    fn recoveries_are_described_in_sentences() {
        let rows = json!([
            {"fault": "kill B", "node": "B", "ms": 65.961},
            {"fault": "partition A | B", "node": "A", "ms": 3.2},
            {"fault": "partition A | B", "node": "B", "ms": 0.4},
            {"fault": "pause C", "node": "C", "ms": 12.0},
            {"fault": "pause C", "node": "C", "ms": 1250.0},
            {"fault": "kill A", "node": "A", "ms": null},
            {"fault": "delay A→B by 2s", "node": "A", "ms": 12.0},
        ]);
        let told = |is_chat| recoveries(rows.as_array().unwrap(), &["delay A→B by 2s"], is_chat).unwrap();
        // A chat node does not respond to input.
        let chat = told(true);
        assert_eq!(chat[0], "A delivered nothing after kill A ended.");
        assert_eq!(chat[2], "B delivered again 66 ms after kill B ended.");
        assert_eq!(
            told(false),
            [
                "A answered none of the clients' requests after kill A ended.",
                "C answered again at most 1.2 s after pause C ended each time.",
                "B answered again 66 ms after kill B ended.",
                "A and B answered again at most 3 ms after partition A | B ended.",
            ]
        );
    }

    #[test]
    fn only_the_longest_of_many_failovers_are_shown() {
        let rows = |count: u64| -> Vec<Json> {
            let ms = |at: u64| if at == 3 { Json::Null } else { json!(at * 10) };
            (0..count).map(|at| json!({"fault": format!("kill {at}"), "next_ack_ms": ms(at)})).collect()
        };
        let check = |count| CheckRow {
            name: "log".into(),
            promise: String::new(),
            built_in: None,
            mode: checks::CheckMode::Required,
            verdict: checks::Verdict::Valid,
            reason: None,
            evidence: Map::new(),
            violations: Vec::new(),
            violations_total: 0,
            excused: 0,
            why_unknown: None,
            stats: stats(json!({"failover": rows(count)})),
        };
        assert!(many_failovers(&check(8)).is_none());
        let text = many_failovers(&check(20)).unwrap().terminal(&Style::PLAIN);
        let shown: Vec<&str> = text.lines().filter(|line| line.contains("kill")).collect();
        assert_eq!(shown.len(), 8, "{text}");
        assert!(shown[0].contains("kill 3 ") && shown[7].contains("kill 19"), "{text}");
        let text = text.replace("\n  ", " ");
        assert!(text.contains(
            "Of 20 faults these are the 8 after which publishers waited longest; the median of all is 100 ms."
        ));
    }

    #[test]
    fn figures_of_any_shape_are_shown() {
        let figures = json!({"total": 3, "shares": [{"first_one": 1.5}], "deep": {"a": {"b": 1}},
            "queue": {"p50": 1, "p99": 4.25}, "disk": {"p50": 7}});
        let text = generic(&stats(figures)).markdown();
        for part in ["total 3", "| first one |", "deep: a b 1", "| queue | 1 | 4.25 |", "| disk | 7 | – |"]
        {
            assert!(text.contains(part), "{text}");
        }
    }
}
