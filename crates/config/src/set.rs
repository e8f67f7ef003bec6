//! Overrides from the command line: `--set path.to.key=value`, `--unset path.to.key`.

use std::sync::Arc;

use toml::de::{DeTable, DeValue};

use super::depth::{dismantle, too_deep};
use super::words::did_you_mean;
use super::{Entry, Node, Origin, Problem, Table, Val};

/// Splits `name=value` at the first `=`; only the name is trimmed.
///
/// `flag` is the whole flag (`--var a=b`), in which `name=value` begins at `start`. Also returns the start of the
/// value.
pub fn split_assignment<'a>(
    flag: &'a Arc<str>,
    start: usize,
    what: &str,
) -> Result<(&'a str, &'a str, usize), Problem> {
    let text = &flag[start..];
    match text.split_once('=') {
        Some((name, value)) if !name.trim().is_empty() => Ok((name.trim(), value, start + name.len() + 1)),
        _ => {
            let at = Origin::flag(flag, start..flag.len());
            Err(Problem::at(at, format!("`{text}` is not of the form {what}"), format!("expected {what}")))
        }
    }
}

/// Applies `--set path=value` to `root`. The value is parsed as TOML; if that fails, it is a string.
///
/// # Errors
/// When the path is malformed, goes through a scalar, or past the end of a list.
pub fn set(root: &mut Table, assignment: &str) -> Result<(), Problem> {
    const PREFIX: &str = "--set ";
    let flag: Arc<str> = format!("{PREFIX}{assignment}").into();
    let (path, value, value_start) = split_assignment(&flag, PREFIX.len(), "path.to.key=value")?;
    let path_at = Origin::flag(&flag, PREFIX.len()..value_start - 1);
    let value_at = Origin::flag(&flag, value_start..flag.len());
    let wrong = |title: String, label: &str| Problem::at(path_at.clone(), title, label);
    let steps = split_path(path).ok_or_else(|| {
        wrong(format!("`{path}` is not a path of keys"), "expected a path such as load.rate or fault.0.at")
    })?;

    let node = Node { val: parse_value(value, &value_at), at: value_at.clone() };
    let Some((last, parents)) = steps.split_last() else { return Ok(()) };
    let mut walked = String::new();
    let mut current = Container::Table(root);
    for step in parents {
        let next = current
            .step(step, &path_at)
            .map_err(|(title, label)| wrong(title.replace("HERE", &walked), &label))?;
        if !walked.is_empty() {
            walked.push('.');
        }
        walked.push_str(step);
        current = match &mut next.val {
            Val::Table(table) => Container::Table(table),
            Val::List(items) => Container::List(items),
            other => {
                let what = other.describe();
                return Err(wrong(
                    format!("`{walked}` is {what}: there is no `{path}`"),
                    "expected a path through tables",
                ));
            }
        };
    }
    let target = current
        .step(last, &path_at)
        .map_err(|(title, label)| wrong(title.replace("HERE", &walked), &label))?;
    *target = node;
    Ok(())
}

/// Applies `--unset path` to `root`: removes the key with its value.
///
/// # Errors
/// When the path is malformed or does not exist.
pub fn unset(root: &mut Table, path: &str) -> Result<(), Problem> {
    const PREFIX: &str = "--unset ";
    let wrong = |title: String, label: String| {
        let flag: Arc<str> = format!("{PREFIX}{path}").into();
        Problem::at(Origin::flag(&flag, PREFIX.len()..flag.len()), title, label)
    };
    let steps = split_path(path).unwrap_or_default();
    let Some((last, parents)) = steps.split_last() else {
        let label = "expected a path such as cluster.elect-within or fault.0";
        return Err(wrong(format!("`{path}` is not a path of keys"), label.to_owned()));
    };
    let nothing = |label| wrong(format!("there is no `{path}` to remove"), label);
    let mut current = Container::Table(root);
    for step in parents {
        let place = current.place(step).map_err(nothing)?;
        let found = match current {
            Container::Table(table) => &mut table.entries[place].node,
            Container::List(items) => &mut items[place],
        };
        current = match &mut found.val {
            Val::Table(table) => Container::Table(table),
            Val::List(items) => Container::List(items),
            _ => return Err(nothing("expected a path through tables".to_owned())),
        };
    }
    let place = current.place(last).map_err(nothing)?;
    match current {
        Container::Table(table) => drop(table.entries.remove(place)),
        Container::List(items) => drop(items.remove(place)),
    }
    Ok(())
}

enum Container<'a> {
    Table(&'a mut Table),
    List(&'a mut Vec<Node>),
}

impl<'a> Container<'a> {
    /// The index of `step`; otherwise what was expected.
    fn place(&self, step: &str) -> Result<usize, String> {
        match self {
            Container::Table(table) => {
                let keys = || table.entries.iter().map(|entry| entry.key.as_str());
                let known = format!("expected one of {}", keys().collect::<Vec<_>>().join(", "));
                keys().position(|key| key == step).ok_or_else(|| did_you_mean(step, keys(), &known))
            }
            Container::List(items) => {
                let place = step.parse().ok().filter(|place| *place < items.len());
                place.ok_or_else(|| format!("there are {}, counted from 0", items.len()))
            }
        }
    }

    /// The node of `step`; a table without it gets an empty table there.
    fn step(self, step: &str, at: &Origin) -> Result<&'a mut Node, (String, String)> {
        match self {
            Container::Table(table) => {
                let index = match table.entries.iter().position(|entry| entry.key == step) {
                    Some(index) => index,
                    None => {
                        let node = Node { val: Val::Table(Table::default()), at: at.clone() };
                        table.entries.push(Entry { key: step.to_owned(), key_at: at.clone(), node });
                        table.entries.len() - 1
                    }
                };
                Ok(&mut table.entries[index].node)
            }
            Container::List(items) => {
                let count = items.len();
                let range = match count {
                    0 => "it is empty".to_owned(),
                    1 => "there is only 0".to_owned(),
                    _ => format!("expected 0 to {}", count - 1),
                };
                match step.parse::<usize>().ok().filter(|index| *index < count) {
                    Some(index) => Ok(&mut items[index]),
                    None => Err((format!("`HERE` is a list of {count}: there is no `{step}` in it"), range)),
                }
            }
        }
    }
}

/// The keys of a dotted TOML key.
fn split_path(path: &str) -> Option<Vec<String>> {
    if path.contains(['\n', '\r', '=', '#']) {
        return None;
    }
    let text = format!("{path} = 0");
    let parsed = DeTable::parse(&text).ok()?;
    let mut steps = Vec::new();
    let mut table = parsed.get_ref();
    loop {
        let (key, value) = table.iter().next()?;
        steps.push(key.get_ref().to_string());
        match value.get_ref() {
            DeValue::Table(inner) => table = inner,
            _ => return Some(steps),
        }
    }
}

pub(super) fn parse_value(value: &str, at: &Origin) -> Val {
    let text = format!("value = {value}");
    let (parsed, errors) = DeTable::parse_recoverable(&text);
    let table = parsed.into_inner();
    // A value with a line break could add further keys: then it is text.
    let is_value = errors.is_empty() && table.len() == 1 && too_deep(&table).is_none();
    let only = table.values().next().filter(|_| is_value);
    let val = only.map(|only| Node::from_toml(only.get_ref(), at.clone(), &|_| at.clone()).val);
    dismantle(table);
    val.unwrap_or_else(|| Val::Text(value.to_owned()))
}
