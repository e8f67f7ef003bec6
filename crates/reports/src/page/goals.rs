//! What a run cost and how fast it was, in the figures that Maelstrom's workloads set goals for.

use std::fmt::Write as _;

use serde_json::Value as Json;

use super::html::{shown, table_of};
use crate::evidence::scalar;
use crate::results::Results;

/// The section; empty unless the harness routed the messages of the run.
pub(super) fn section(results: &Results) -> String {
    let Some(counts) = results.messages else { return String::new() };
    let stats = |name: &str| results.checks.iter().find_map(|check| check.stats.get(name));
    let goals = stats("goals").and_then(Json::as_array);
    let title = if goals.is_some() { "Goals" } else { "Messages and latency" };
    let mut out = format!("<section><h2>{title}</h2>\n");
    if let Some(goals) = goals {
        let row = |goal: &Json| {
            let cell = |name: &str| shown(&scalar(&goal[name]));
            let class = match goal["verdict"].as_str() {
                Some("met") => "valid",
                Some("missed") => "invalid",
                _ => "unknown",
            };
            let verdict = format!("<span class=\"{class}\">{}</span>", cell("verdict"));
            vec![cell("figure"), cell("measured"), cell("goal"), verdict]
        };
        let rows: Vec<Vec<String>> = goals.iter().map(row).collect();
        out.push_str(&table_of(&["figure", "measured", "goal", "verdict"], &rows));
    }
    let _ = write!(out, "<p>Servers sent each other {}", checks::counted(counts.of_servers, "message"));
    if counts.operations > 0 {
        let each = counts.of_servers as f64 / counts.operations as f64;
        let _ = write!(
            out,
            ", which is {each:.2} for each of {}",
            checks::counted(counts.operations, "operation")
        );
    }
    let _ = write!(out, ". They exchanged {} with clients.", checks::counted(counts.of_clients, "message"));
    if let Some(latency) = stats("visible_after_ms") {
        let [median, longest] = ["p50", "max"].map(|name| shown(&scalar(&latency[name])));
        let _ = write!(
            out,
            " For the values that were not lost, the time until they were in every read had a median of {median} ms, and a maximum of {longest} ms."
        );
    }
    out + "</p></section>\n"
}
