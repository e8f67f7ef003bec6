//! `[matrix]`: variables with several values.

use std::collections::BTreeSet;

use serde_json::{Value as Json, json};

use super::by_identifier;
use crate::{Axis, Overrides};
use config::types::scalar;
use config::{Field, Node, Table, Val, did_you_mean, list};

/// The most combinations.
pub(crate) const MAX_CELLS: usize = 64;

pub(crate) fn schema() -> Json {
    let mut table =
        by_identifier(scalar().list("values").with(json!({ "minItems": 1, "uniqueItems": true })).schema());
    table["minProperties"] = 1.into();
    table
}

/// Reads `[matrix]` without the variables that were set by a flag. `None` if an error was reported.
pub(crate) fn matrix(field: &Field<'_>, root: &Table) -> Option<Vec<Axis>> {
    let entries = field.entries("a table of variables, each with a list of values")?;
    if entries.is_empty() {
        return field.refuse("is empty", "expected a line such as W = [1, 2, 3]");
    }
    let vars = root.table("vars");
    let known: Vec<&str> =
        vars.iter().flat_map(|vars| &vars.entries).map(|entry| entry.key.as_str()).collect();
    let (mut axes, mut is_valid) = (Vec::new(), true);
    for (entry, axis) in entries {
        let Some(var) = vars.and_then(|vars| vars.get(&entry.key)) else {
            let fallback = match known.as_slice() {
                [] => "the workload has no [vars]".to_owned(),
                known => format!("the variables are {}", list(known, "and")),
            };
            let label = did_you_mean(&entry.key, known.iter().copied(), &fallback);
            let title = format!("[matrix] has `{}`, which is not a variable of [vars]", entry.key);
            field.sink.fail(&entry.key_at, title, label, None);
            is_valid = false;
            continue;
        };
        match values(&axis) {
            Some(values) if var.node.at.flag.is_none() => axes.push(Axis { name: entry.key.clone(), values }),
            Some(_) => {}
            None => is_valid = false,
        }
    }
    let cells = axes.iter().map(|axis| axis.values.len()).fold(1, usize::saturating_mul);
    if cells > MAX_CELLS {
        return field.refuse(format!("has {cells} combinations"), format!("expected at most {MAX_CELLS}"));
    }
    is_valid.then_some(axes)
}

fn values(axis: &Field<'_>) -> Option<Vec<String>> {
    let items = axis.items("values")?;
    if items.is_empty() {
        return axis.refuse("has no values", "expected a list such as [1, 2, 3]");
    }
    let mut seen = BTreeSet::new();
    let mut values = Vec::new();
    for item in &items {
        let text = item.scalar()?;
        if !seen.insert(text.clone()) {
            return item.refuse(format!("is {text} a second time"), "each value once");
        }
        values.push(text);
    }
    Some(values)
}

/// Copies the values of one cell from `[matrix]` to `[vars]`. Errors refer to their position in `[matrix]`.
pub(crate) fn choose(root: &mut Table, overrides: &Overrides) {
    for (name, value) in &overrides.cell {
        let chosen = written(root, name, value).cloned();
        let var = root.table_mut("vars").and_then(|vars| vars.get_mut(name));
        if let (Some(chosen), Some(var)) = (chosen, var) {
            *var = chosen;
        }
    }
}

fn written<'a>(root: &'a Table, name: &str, value: &str) -> Option<&'a Node> {
    let Val::List(values) = &root.table("matrix")?.get(name)?.node.val else { return None };
    values.iter().find(|item| item.val.scalar().is_some_and(|text| text == value))
}
