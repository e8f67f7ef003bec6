//! Writes pictures as separate files, for papers and lab reports.

use std::collections::BTreeMap;

use super::html::DRAWN;
use super::run_files::RunFiles;
use super::{curves, diagram, series};
use crate::results::Results;

/// The page's styles for pictures, in colours suitable for paper.
pub(super) const STYLE: &str = "svg{background:#fff}text{font:12px system-ui,sans-serif;fill:#1c2126}\
    .lane{stroke:#d5dae0}.lane-name{font-weight:600}.fault{fill:#b3261e;fill-opacity:.12}\
    path.during{fill:#5b6570;fill-opacity:.11;stroke:none}\
    .fault-name{fill:#b3261e;font-size:11px}.tick{stroke:#5b6570}.tick-name{fill:#5b6570;text-anchor:middle;font-size:11px}\
    .level{fill:#5b6570;text-anchor:end;font-size:11px}.ok{fill:#2f6fde}.fail{fill:#8a929b}.info{fill:#c98a12}\
    .message line{stroke:#5b6570}.message polygon{fill:#5b6570}.message.lost line{stroke:#b3261e;stroke-dasharray:5 3}.message.lost text,.message.refused text{fill:#b3261e}.message text{font-size:10px}.sequence .message text{font-size:12px}.held{font-weight:600}.missing{fill:#b3261e;font-size:11px}\
    .v0 line{stroke:#2f6fde}.v0 polygon,.message.v0 text,.held.v0{fill:#2f6fde}.v1 line{stroke:#b4561a}.v1 polygon,.message.v1 text,.held.v1,.op.ok.v1 rect{fill:#b4561a}\
    .v2 line{stroke:#8a3ab9}.v2 polygon,.message.v2 text,.held.v2,.op.ok.v2 rect{fill:#8a3ab9}\
    .op.ok rect{fill:#2f6fde}.op.fail rect{fill:#8a929b}.op.info rect{fill:none;stroke:#c98a12;stroke-dasharray:4 3}\
    .op.impossible rect{stroke:#b3261e;stroke-width:3}.impossible text{fill:#b3261e}.order{stroke:#1c2126;fill:#fff}.order.broken line{stroke:#b3261e;stroke-dasharray:4 3}\
    path{fill:none;stroke:#1c2126;stroke-width:1.5}path.p95{stroke-dasharray:7 4}path.p99{stroke-dasharray:2 3}\
    .curve{stroke-width:2}.c0{stroke:#2f6fde}.c1{stroke:#c2571a}.c2{stroke:#14702f}.c3{stroke:#8a3ab9}.c4{stroke:#8a5a00}.c5{stroke:#5b6570}";

/// All pictures of a run: a unique file name without extension, and a complete SVG file.
pub fn pictures(results: &Results, files: &RunFiles<'_>) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for check in &results.checks {
        for (at, violation) in check.violations.iter().take(DRAWN).enumerate() {
            let name = format!("{}-{}-{}", plain(&check.name), at + 1, plain(&violation.kind));
            found.extend(diagram::draw(results, violation, files).map(|drawing| (name, drawing.wide)));
        }
    }
    if let Some(history) = files.history.filter(|_| !files.is_imported()) {
        let over_time = series::pictures(history).into_iter().map(|(name, _, svg)| (name.to_owned(), svg));
        found.extend(over_time);
        found.extend(curves::convergence(history).map(|drawing| ("convergence".to_owned(), drawing.wide)));
    }
    found.extend(curves::staleness(results).map(|drawing| ("staleness".to_owned(), drawing.wide)));
    let mut taken: BTreeMap<String, usize> = BTreeMap::new();
    let mut numbered = Vec::new();
    for (name, svg) in found {
        let times = taken.entry(name.clone()).or_default();
        *times += 1;
        let name = if *times == 1 { name } else { format!("{name}-{times}") };
        numbered.push((name, alone(&svg)));
    }
    numbered
}

/// Replaces everything but letters and digits with hyphens.
fn plain(name: &str) -> String {
    let letter = |letter: char| if letter.is_ascii_alphanumeric() { letter } else { '-' };
    name.chars().take(60).map(letter).collect()
}

/// Makes a picture of the page a standalone SVG file. Replaces two characters that HTML allows and XML does not.
pub(super) fn alone(svg: &str) -> String {
    let svg = svg.replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");
    let inside = svg.replacen("<svg ", "<svg xmlns=\"http://www.w3.org/2000/svg\" ", 1);
    let inside = inside.replacen('>', &format!("><style>{STYLE}</style>"), 1);
    format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n{inside}\n")
}
