//! `[[setup]]`: steps that are performed before the load, and after each start of a node.

use super::{by_any_name, by_identifier, is_identifier};
use crate::layout::Layout;
use crate::render::{check_program, render_command, render_request};
use crate::step::{Action, SetupStep, StepTime};
use crate::template::{self, NODE_NAMES, TemplateError};
use clients::client::steps::{Selector, StepRequest};
use config::types::{by_hand, one_of, text};
use config::{Field, Keys, Section, Table, Val, did_you_mean, keys, list};

keys! {
    pub(crate) struct StepKeys in "[[setup]]" {
        /// a command: a template, split into words as in a shell
        "run" = text();
        /// an HTTP request to the node: method and path, a template
        "request" = text();
        /// the headers of the request: templates
        "headers" = by_hand(|| by_any_name(text().schema()));
        /// the body of the request, a template
        "body" body: Option<String> = text();
        /// the node that runs the command or receives the request, a group, or `all` (default: the first)
        "node" = text();
        /// once all nodes are ready; once they listen; or then, and again after every start of its node (default: ready)
        "when" when: StepTime = one_of(&StepTime::ALL).or_empty();
        /// variables for later templates, each with a selector for the output: `{ token = "/auth/token" }`; `""` is all of it
        "keep" = by_hand(|| by_identifier(text().schema()));
    }
}

/// The variables that the steps of the document keep. Templates that are read before the steps may use them.
pub(crate) fn kept_names(root: &Table) -> Vec<String> {
    let Some(Val::List(steps)) = root.get("setup").map(|entry| &entry.node.val) else { return Vec::new() };
    let tables = steps
        .iter()
        .filter_map(|step| if let Val::Table(step) = &step.val { step.table("keep") } else { None });
    tables.flat_map(|table| &table.entries).map(|entry| entry.key.clone()).collect()
}

/// Reads the steps, and validates them by rendering them with example values. `is_installed`: whether their programs must be found now.
pub(crate) fn steps(field: &Field<'_>, layout: &Layout<'_>, is_installed: bool) -> Option<Vec<SetupStep>> {
    let mut kept = Vec::new();
    field.each_table(|item| {
        let (section, earlier) = (StepKeys::open(item)?, kept.len());
        let keep = section.field("keep").map_or(Some(Vec::new()), |field| keep(&field, layout, &mut kept));
        let StepKeys { body, when } = StepKeys::read(&section)?;
        let nodes = section.field("node").map_or(Some(vec![0]), |field| nodes(&field, layout))?;
        if nodes.len() > 1 || when == StepTime::EveryStart {
            section.reject(
                "keep",
                "would get several values",
                "expected a step that is performed once, at one node",
            );
        }
        let (field, action) = action(&section, body)?;
        let mut used =
            action.templates().into_iter().flat_map(|text| template::variables(text).unwrap_or_default());
        if let Some(name) = used.find(|name| layout.kept.contains(name) && !kept[..earlier].contains(name)) {
            return field.refuse(
                format!("uses `{name}`, which no earlier step keeps"),
                "expected this step after that one",
            );
        }
        for place in nodes.iter().copied() {
            let (node, now) = ((place, &layout.example_facts(place)), layout.first_situation());
            let argv = match &action {
                Action::Run(command) => render_command(layout, command, node, &now),
                Action::Request(request) => render_request(layout, request, node, &now).map(|_| Vec::new()),
            };
            let argv = argv
                .map_err(|error| culprit(&section, &field, &error).fail(error.message, error.hint))
                .ok()?;
            if let Some(Err(error)) =
                argv.first().filter(|_| is_installed).map(|word| check_program(layout, place, word))
            {
                field.fail_to_run(error.word, error.message, error.hint);
                return None;
            }
        }
        Some(SetupStep { nodes, action, when, keep: keep? })
    })
}

/// The key of a step that has the variable which `error` names, or else `field`.
fn culprit<'a>(section: &Section<'a>, field: &Field<'a>, error: &TemplateError) -> Field<'a> {
    let headers = section.field("headers").and_then(|table| table.entries("a table")).into_iter().flatten();
    let uses_it = |part: &Field<'_>| {
        let used = part.text().and_then(|text| template::variables(text).ok()).unwrap_or_default();
        used.iter().any(|name| error.message.contains(&format!("`{name}`")))
    };
    headers
        .map(|(_, value)| value)
        .chain(section.field("body"))
        .find(uses_it)
        .unwrap_or_else(|| field.clone())
}

/// With the field that has it.
fn action<'a>(section: &Section<'a>, body: Option<String>) -> Option<(Field<'a>, Action)> {
    match (section.field("run"), section.field("request"), section.field("headers")) {
        (Some(run), None, None) if body.is_none() => {
            let command = run.text()?.to_owned();
            Some((run, Action::Run(command)))
        }
        (None, Some(request), headers) => {
            let words = request
                .text()?
                .split_once(' ')
                .map(|(method, path)| (method.to_owned(), path.trim().to_owned()));
            let Some((method, path)) = words else {
                return request.refuse("has no path", "expected a method and a path, such as \"POST /join\"");
            };
            let header = |_, field: &Field<'_>| field.text().map(str::to_owned);
            let headers =
                headers.map_or(Some(Vec::new()), |field| field.each_entry("a table of headers", header))?;
            Some((request, Action::Request(StepRequest { method, path, headers, body })))
        }
        _ => {
            // An unknown key was reported already and is the likely cause.
            if section.fields().all(|(entry, _)| StepKeys::keys().iter().any(|key| key.name == entry.key)) {
                let expected = "expected either `run` or `request`, with its `body`";
                section.fail("this [[setup]] is not exactly one step", expected, None);
            }
            None
        }
    }
}

/// Adds the names to those that are `kept`.
fn keep(field: &Field<'_>, layout: &Layout<'_>, kept: &mut Vec<String>) -> Option<Vec<(String, Selector)>> {
    let variable = |(entry, selector): &(&config::Entry, Field<'_>)| {
        let name = &entry.key;
        let is_taken = kept.contains(name) || layout.vars.contains_key(name) || NODE_NAMES.contains(&&**name);
        kept.push(name.clone());
        match is_identifier(name) && !is_taken && !["key", "value"].contains(&&**name) {
            true => Some((name.clone(), Selector::decode(selector)?)),
            false => selector.refuse(
                "cannot be a new variable",
                "expected a name of letters, digits and _ that no other has",
            ),
        }
    };
    Vec::from_iter(field.entries("a table such as { token = \"/auth/token\" }")?.iter().map(variable))
        .into_iter()
        .collect()
}

/// The indexes of the nodes that `field` names: one, those of a group, or all.
fn nodes(field: &Field<'_>, layout: &Layout<'_>) -> Option<Vec<usize>> {
    let (name, roster) = (field.text()?, layout.roster);
    let several = if name == "all" { Some(&roster[..]) } else { roster.group(name) };
    match several.filter(|_| roster.iter().all(|id| id != name)) {
        Some(ids) => Some((0..roster.len()).filter(|place| ids.contains(&roster[*place])).collect()),
        None => node(field, roster).map(|place| vec![place]),
    }
}

/// The index of the node that `field` names.
pub(crate) fn node(field: &Field<'_>, nodes: &[String]) -> Option<usize> {
    let id = field.text()?;
    let place = nodes.iter().position(|node| node == id);
    if place.is_none() {
        let known = format!("the nodes are {}", list(nodes, "and"));
        let label = did_you_mean(id, nodes.iter().map(String::as_str), &known);
        field.fail(format!("names {id:?}, which is not a node"), label);
    }
    place
}
