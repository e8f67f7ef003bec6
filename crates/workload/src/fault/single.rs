//! One fault that begins now, as the lab, a director and a hunt ask for it: `{"kill": "n2", "for": "4s"}`.

use std::time::Duration;

use toml::Table;

use super::roster::Roster;
use super::{ScheduledFault, schedule};
use config::{Field, Sink};

/// Decodes the keys of a `[[fault]]` without its times, for a fault that begins `at`.
///
/// # Errors
/// Its mistakes, in sentences.
pub fn decode(mut table: Table, nodes: &Roster, at: Duration, seed: u64) -> Result<ScheduledFault, String> {
    if let Some(key) = ["at", "every", "follows"].into_iter().find(|key| table.contains_key(*key)) {
        return Err(format!("`{key}` is for workloads: this fault begins now"));
    }
    table.insert("at".into(), "0s".into());
    let document = Table::from_iter([("fault".to_owned(), toml::Value::Array(vec![table.into()]))]);
    let text = toml::to_string(&document).map_err(|error| error.to_string())?;
    let told = |problems: config::Problems| {
        let told: Vec<String> = problems.list.iter().map(ToString::to_string).collect();
        told.join(". ").replace("fault.0.", "")
    };
    let (source, root) = config::parse("the request", text).map_err(told)?;
    let sink = Sink::new(&source);
    let mut faults = Vec::new();
    if let Some(entry) = root.get("fault") {
        let field = Field { path: "fault".to_owned(), node: &entry.node, sink: &sink };
        faults = schedule::expand(&schedule::decode(&field, Some(nodes), None), nodes, Duration::MAX, seed);
    }
    sink.finish(Some(())).map_err(told)?;
    let mut fault = faults.pop().ok_or("this names no fault")?;
    fault.until = fault.until.map(|until| at + until);
    fault.at = at;
    Ok(fault)
}
