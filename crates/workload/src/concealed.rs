//! A stored workload has marks in the place of its secrets, which are looked up when it is read again.

use config::{Node, Problem, Table, Val};
use toml::Value;

/// Replaces the marks in `root` by their values, and learns its other secrets. Returns the marks that have no value.
pub(super) fn reveal(root: &mut Table) -> Vec<Problem> {
    fn walk(key: &str, node: &mut Node, problems: &mut Vec<Problem>) {
        match &mut node.val {
            Val::Text(text) => match secrets::reveal(text).map(String::from) {
                Ok(value) => {
                    secrets::learn_value(key, &value);
                    *text = value;
                }
                Err(name) => problems.push(Problem::at(
                    node.at.clone(),
                    format!("the secret {name} is not stored, and was not found"),
                    format!("expected it in the environment variable {name}"),
                )),
            },
            Val::List(items) => items.iter_mut().for_each(|item| walk(key, item, problems)),
            Val::Table(table) => {
                table.entries.iter_mut().for_each(|it| walk(&it.key, &mut it.node, problems))
            }
            _ => {}
        }
    }
    let mut problems = Vec::new();
    root.entries.iter_mut().for_each(|entry| walk(&entry.key, &mut entry.node, &mut problems));
    // A variable with a harmless name may be what follows `--password`.
    let text = root.to_toml().to_string();
    for entry in root.table("vars").into_iter().flat_map(|vars| &vars.entries) {
        if let (Val::Text(value), tag) = (&entry.node.val, format!("{{{{ {} }}}}", entry.key)) {
            text.lines()
                .filter(|line| line.contains(&tag))
                .for_each(|line| secrets::learn_text(&line.replace(&tag, value)));
        }
    }
    problems
}

/// The value of `key`, with marks for its secrets.
pub(super) fn conceal(key: &str, value: Value) -> Value {
    match value {
        Value::String(text) => secrets::conceal(key, &text).into(),
        Value::Array(items) => items.into_iter().map(|item| conceal(key, item)).collect::<Vec<_>>().into(),
        Value::Table(table) => {
            Value::Table(table.into_iter().map(|(key, value)| (key.clone(), conceal(&key, value))).collect())
        }
        other => other,
    }
}
