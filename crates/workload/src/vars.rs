//! `[vars]`: variables for templates, set in the file or by `--var` and `--node`.

use std::collections::BTreeMap;
use std::sync::Arc;

use minijinja::Value;

use super::Overrides;
use super::command::absolute_words;
use super::template::{self, NODE_NAMES};
use config::{Entry, Field, Node, Origin, Problem, Sink, Table, Val, did_you_mean, split_assignment};

/// Applies `--var` and `--node` to the document.
pub fn override_vars(root: &mut Table, overrides: &Overrides, problems: &mut Vec<Problem>) {
    let mut assignments: Vec<(Arc<str>, &str, String, usize)> = Vec::new();
    for text in &overrides.vars {
        let flag: Arc<str> = format!("--var {text}").into();
        match split_assignment(&flag, "--var ".len(), "name=value") {
            Ok((name, value, start)) => {
                assignments.push((Arc::clone(&flag), "", format!("{name}={value}"), start))
            }
            Err(problem) => problems.push(problem),
        }
    }
    if let Some(command) = &overrides.node {
        let flag: Arc<str> = format!("--node {command}").into();
        if is_complete(command) {
            let at = Origin::flag(&flag, "--node ".len()..flag.len());
            if let Some(node) = root.table_mut("cluster").and_then(|cluster| cluster.get_mut("command")) {
                *node = Node { val: Val::Text(with_absolute_start(command)), at };
            }
        } else {
            assignments.push((flag, "node", command.clone(), "--node ".len()));
        }
    }
    for (flag, fixed, text, start) in assignments {
        let (name, value) = match fixed {
            "" => text.split_once('=').unwrap_or((&text, "")),
            name => (name, text.as_str()),
        };
        let at = Origin::flag(&flag, start..flag.len());
        let vars = root.table_mut("vars");
        let names: Vec<String> =
            vars.iter().flat_map(|vars| &vars.entries).map(|entry| entry.key.clone()).collect();
        match vars.and_then(|vars| vars.get_mut(name)) {
            Some(node) => *node = Node { val: Val::Text(value.to_owned()), at },
            None if fixed == "node" => problems.push(Problem {
                title: "this workload does not support --node: it has no variable `node`".to_owned(),
                at: Some(at),
                label: "has no effect here".to_owned(),
                help: Some("define `node` in [vars] and begin the command with {{ node }}".to_owned()),
                unrunnable: None,
            }),
            None => {
                let fallback = match names.is_empty() {
                    true => "it has no [vars]".to_owned(),
                    false => format!("its variables are {}", names.join(", ")),
                };
                let at = Origin::flag(&flag, "--var ".len()..start.saturating_sub(1));
                let label = did_you_mean(name, names.iter().map(String::as_str), &fallback);
                problems.push(Problem::at(at, format!("the workload has no variable `{name}`"), label));
            }
        }
    }
}

/// Whether a command uses variables such as `port` itself and therefore replaces `cluster.command`.
fn is_complete(command: &str) -> bool {
    let own = |name: &String| name != "harness" && NODE_NAMES.contains(&name.as_str());
    template::variables(command).is_ok_and(|names| names.iter().any(own))
}

/// Applies [`with_absolute_files`] to the part of a template before its first variable.
fn with_absolute_start(command: &str) -> String {
    let (before, rest) = command.split_at(command.find("{{").unwrap_or(command.len()));
    let words = before.trim_end();
    format!("{}{}{rest}", with_absolute_files(words.to_owned()), &before[words.len()..])
}

/// Renders every variable; they may use each other and `harness`. `None` if an error was reported.
pub fn decode(field: Option<&Field<'_>>, harness: &str) -> Option<BTreeMap<String, String>> {
    let Some(field) = field else { return Some(BTreeMap::new()) };
    let mut raw: BTreeMap<String, (String, Field<'_>)> = BTreeMap::new();
    let mut is_valid = true;
    for (entry, value) in field.entries("a table of variables")? {
        is_valid &= name_is_right(entry, field.sink);
        let Some(text) = value.scalar() else {
            is_valid = false;
            continue;
        };
        raw.insert(entry.key.clone(), (text, value));
    }
    let mut rendered = Rendered::default();
    for name in raw.keys() {
        is_valid &= resolve(name, &raw, harness, &mut rendered, &mut Vec::new());
    }
    is_valid.then_some(rendered.values)
}

#[derive(Default)]
struct Rendered {
    values: BTreeMap<String, String>,
    /// Their size, in bytes.
    total: usize,
    /// Whether a template has exceeded a limit. No others are tried then, as each might take as long.
    is_exhausted: bool,
}

fn name_is_right(entry: &Entry, sink: &Sink<'_>) -> bool {
    let name = entry.key.as_str();
    let identifier = crate::sections::is_identifier(name);
    if !identifier {
        let title = format!("{name:?} is no name for a variable");
        sink.fail(&entry.key_at, title, "expected letters, digits and _", None);
    } else if NODE_NAMES.contains(&name) {
        sink.fail(
            &entry.key_at,
            format!("the variable `{name}` is set by the harness"),
            "expected another name",
            None,
        );
    }
    identifier && !NODE_NAMES.contains(&name)
}

/// Renders a variable after those that it uses. Returns `false` if an error was reported.
fn resolve(
    name: &str,
    raw: &BTreeMap<String, (String, Field<'_>)>,
    harness: &str,
    rendered: &mut Rendered,
    pending: &mut Vec<String>,
) -> bool {
    if rendered.values.contains_key(name) {
        return true;
    }
    if rendered.is_exhausted {
        return false;
    }
    let Some((text, field)) = raw.get(name) else { return true };
    if let Some(first) = pending.iter().position(|other| other == name) {
        // Starts at the alphabetically first name, so that each cycle is reported only once.
        let mut cycle: Vec<&str> = pending[first..].iter().map(String::as_str).collect();
        let least = (0..cycle.len()).min_by_key(|at| cycle[*at]).unwrap_or_default();
        cycle.rotate_left(least);
        cycle.push(cycle[0]);
        let field = raw.get(cycle[0]).map_or(field, |(_, field)| field);
        field.fail(format!("uses itself: {}", cycle.join(" → ")), "expected no cycle");
        return false;
    }
    // Limits the recursion.
    if pending.len() > 50 {
        field.fail("is at the end of a chain of more than 50 variables", "expected fewer");
        return false;
    }
    let used = match template::variables(text) {
        Ok(used) => used,
        Err(error) => {
            rendered.is_exhausted |= error.is_of_limit();
            return fail(field, &error);
        }
    };
    pending.push(name.to_owned());
    let is_valid = used.iter().all(|other| resolve(other, raw, harness, rendered, pending));
    pending.pop();
    if !is_valid {
        return false;
    }
    let value = |name: &String| Some((name.clone(), Value::from(rendered.values.get(name)?.clone())));
    let mut values: BTreeMap<String, Value> = used.iter().filter_map(value).collect();
    values.insert("harness".to_owned(), Value::from(harness));
    if let Some(node_name) =
        used.iter().find(|used| NODE_NAMES.contains(&used.as_str()) && *used != "harness")
    {
        let mut error = template::unknown_variable(text, node_name, &[]);
        error.message = format!("uses `{node_name}`, which differs from node to node");
        error.hint = "only cluster.command, cluster.env and cluster.files can use it".to_owned();
        return fail(field, &error);
    }
    if let Some(unknown) =
        used.iter().find(|name| !values.contains_key(*name) && !template::is_function(name))
    {
        let known: Vec<&str> = raw.keys().map(String::as_str).chain(["harness"]).collect();
        return fail(field, &template::unknown_variable(text, unknown, &known));
    }
    match template::render(text, &values).and_then(|value| template::count(value, &mut rendered.total)) {
        Ok(value) => {
            let value = if field.node.at.flag.is_some() { with_absolute_files(value) } else { value };
            rendered.values.insert(name.to_owned(), value);
            true
        }
        Err(error) => {
            rendered.is_exhausted |= error.is_of_limit();
            fail(field, &error)
        }
    }
}

fn fail(field: &Field<'_>, error: &template::TemplateError) -> bool {
    error.report(field);
    false
}

/// Makes file names in a flag's value absolute, as nodes do not start in the current directory.
fn with_absolute_files(value: String) -> String {
    let (Ok(mut words), Ok(here)) = (shell_words::split(&value), std::env::current_dir()) else {
        return value;
    };
    let before = words.clone();
    absolute_words(&mut words, &[&here], |_| false);
    if words == before { value } else { shell_words::join(words) }
}
