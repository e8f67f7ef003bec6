//! The assertions inside the nodes, and which of them the run has made true.

use std::collections::BTreeMap;

use crate::results::AssertionRow;
use crate::style::one_line;
use checks::Run;

/// The most assertions that a sentence names, and the most characters of each.
const NAMED: usize = 5;
const WIDTH: usize = 80;

/// Each assertion once, by kind and message.
pub(crate) fn rows(run: &Run) -> Vec<AssertionRow> {
    let mut rows = BTreeMap::new();
    for sighting in &run.history.assertions.sightings {
        let row = rows.entry((sighting.kind, &sighting.message)).or_insert_with(|| AssertionRow {
            kind: sighting.kind,
            message: sighting.message.clone(),
            file: sighting.file.clone(),
            line: sighting.line,
            true_at: Vec::new(),
            false_at: Vec::new(),
        });
        let Some(holds) = sighting.holds else { continue };
        let nodes = if holds { &mut row.true_at } else { &mut row.false_at };
        if let Err(place) = nodes.binary_search(&sighting.node) {
            nodes.insert(place, sighting.node.clone());
        }
    }
    rows.into_values().collect()
}

/// A message as sentences quote it.
pub fn quoted(message: &str) -> String {
    format!("`{}`", one_line(message, WIDTH))
}

/// Such as ``2 of 3 assertions covered; never true: `a leader stepped down` ``, of messages and whether each was covered.
pub fn coverage<'a>(all: impl Iterator<Item = (&'a str, bool)>) -> Option<String> {
    let (covered, missed): (Vec<_>, Vec<_>) = all.partition(|(_, is_covered)| *is_covered);
    let total = covered.len() + missed.len();
    let mut named: Vec<String> = missed.iter().take(NAMED).map(|(message, _)| quoted(message)).collect();
    named.extend((missed.len() > NAMED).then(|| format!("{} more", missed.len() - NAMED)));
    let never =
        if named.is_empty() { String::new() } else { format!("; never true: {}", checks::list(&named)) };
    let assertions = checks::counted(total as u64, "assertion");
    (total > 0).then(|| format!("{} of {assertions} covered{never}", covered.len()))
}

/// The [`coverage`] of one run.
pub(crate) fn sentence(rows: &[AssertionRow]) -> Option<String> {
    coverage(rows.iter().filter_map(|row| Some((row.message.as_str(), row.is_covered()?))))
}
