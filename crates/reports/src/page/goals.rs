//! What a run cost and how fast it was, in the figures that Maelstrom's workloads set goals for.

use serde_json::Value as Json;

use crate::cells;
use crate::document::{Doc, heading, painted, paragraph, paragraphs, table};
use crate::evidence::scalar;
use crate::results::Results;
use crate::style::Paint;
use checks::counted;

/// The section; empty unless the harness routed the messages of the run.
pub(super) fn section(results: &Results) -> Doc {
    let Some(counts) = results.messages else { return Doc::default() };
    let stats = |name: &str| results.checks.iter().find_map(|check| check.stats.get(name));
    let goals = stats("goals").and_then(Json::as_array);
    let row = |goal: &Json| {
        let [figure, measured, wanted, verdict] =
            ["figure", "measured", "goal", "verdict"].map(|name| scalar(&goal[name]));
        let paint = match verdict.as_str() {
            "met" => Paint::Good,
            "missed" => Paint::Bad,
            _ => Paint::Doubt,
        };
        cells![figure, measured, wanted, painted(paint, verdict)]
    };
    let each = match counts.operations {
        0 => String::new(),
        all => format!(
            ", which is {:.2} for each of {}",
            counts.of_servers as f64 / all as f64,
            counted(all, "operation")
        ),
    };
    let [servers, clients] = [counts.of_servers, counts.of_clients].map(|count| counted(count, "message"));
    let latency = stats("visible_after_ms").map(|latency| {
        let [median, longest] = ["p50", "max"].map(|name| scalar(&latency[name]));
        format!(
            "For the values that were not lost, the time until they were in every read had a median of {median} ms, and a maximum of {longest} ms."
        )
    });
    heading(if goals.is_some() { "Goals" } else { "Messages and latency" })
        + table(["figure", "measured", "goal", "verdict"], goals.into_iter().flatten().map(row))
        + paragraph(format!(
            "Servers sent each other {servers}{each}. They exchanged {clients} with clients."
        ))
        + paragraphs(latency)
}
