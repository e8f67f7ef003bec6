//! Text space-time diagrams: processes as rows, time from left to right (Lamport 1978, figure 1, rotated).

use crate::isolation::Edge;

/// A drawing of a violation in text.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(transparent)]
pub struct Diagram {
    pub text: String,
    /// What it shows, if that is a cycle of transactions.
    #[serde(skip)]
    pub cycle: Vec<Edge>,
}

impl From<String> for Diagram {
    fn from(text: String) -> Self {
        Diagram { text, cycle: Vec::new() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiagramEvent {
    /// Name of the row.
    pub place: String,
    /// Time in any unit; events at the same time share a column.
    pub at: u64,
    /// Text in the diagram: `sent m1`, `got m2`.
    pub label: String,
}

/// Draws one row per place, in the order of `places`; places that occur only in `events` follow.
pub fn space_time(places: &[&str], events: &[DiagramEvent]) -> String {
    let mut rows: Vec<&str> = places.to_vec();
    for event in events {
        if !rows.contains(&&*event.place) {
            rows.push(&event.place);
        }
    }
    let columns = histories::sorted(events.iter().map(|event| event.at));
    let cell = |row: &str, at: u64| -> String {
        let here = events.iter().filter(|event| event.place == row && event.at == at);
        here.map(|event| &*event.label).collect::<Vec<_>>().join(", ")
    };
    let width = |text: &str| text.chars().count();
    let widths: Vec<usize> = columns
        .iter()
        .map(|at| rows.iter().map(|row| width(&cell(row, *at))).max().unwrap_or_default())
        .collect();
    let head = rows.iter().map(|row| width(row)).max().unwrap_or_default();
    let line = |row: &&str| {
        let mut line = format!("{row}{} ─", " ".repeat(head - width(row)));
        for (at, wide) in columns.iter().zip(&widths) {
            let text = cell(row, *at);
            let rest = wide - width(&text);
            match text.is_empty() {
                true => line.push_str(&"─".repeat(wide + 3)),
                false => line.push_str(&format!(" {text} {}─", "─".repeat(rest))),
            }
        }
        line
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_time_is_a_column_and_each_place_a_row() {
        let event = |place: &str, at, label: &str| DiagramEvent {
            place: place.to_owned(),
            at,
            label: label.to_owned(),
        };
        let events = [
            event("B", 10, "sent m1"),
            event("A", 12, "got m1"),
            event("A", 15, "sent m2"),
            event("Carol", 19, "got m2"),
            event("Carol", 30, "got m1"),
        ];
        insta::assert_snapshot!(space_time(&["A", "B"], &events), @r"
        A     ─────────── got m1 ─ sent m2 ───────────────────
        B     ─ sent m1 ──────────────────────────────────────
        Carol ────────────────────────────── got m2 ─ got m1 ─
        ");
    }
}
