//! `[[setup]]`: steps performed once, when all nodes are ready and before the load starts.

use crate::render::{check_program, render_step};
use crate::{Action, Layout, SetupStep};
use config::types::text;
use config::{Field, Keys, did_you_mean, keys, list};

keys! {
    pub(crate) struct StepKeys in "[[setup]]" {
        /// a command: a template, split into words as in a shell
        "run" = text();
        /// an HTTP request to the node: method and path, a template
        "request" = text();
        /// the body of the request, a template
        "body" body: Option<String> = text();
        /// the node that runs the command or receives the request (default: the first)
        "node" = text();
    }
}

/// Reads one `[[setup]]`, and validates it by rendering it with example values. `is_installed`: whether its program must be
/// found now.
pub(crate) fn step(item: &Field<'_>, layout: &Layout<'_>, is_installed: bool) -> Option<SetupStep> {
    let section = StepKeys::open(item)?;
    let node = match section.field("node") {
        Some(field) => node(&field, layout.roster)?,
        None => 0,
    };
    let StepKeys { body } = StepKeys::read(&section)?;
    let (field, action) = match (section.field("run"), section.field("request"), body) {
        (Some(run), None, None) => {
            let command = run.text()?.to_owned();
            (run, Action::Run(command))
        }
        (None, Some(request), body) => {
            let Some((method, path)) = request.text()?.split_once(' ') else {
                return request.refuse("has no path", "expected a method and a path, such as \"POST /join\"");
            };
            let action = Action::Request { method: method.to_owned(), path: path.trim().to_owned(), body };
            (request, action)
        }
        _ => {
            // An unknown key was reported already and is the likely cause.
            if section.fields().all(|(entry, _)| StepKeys::keys().iter().any(|key| key.name == entry.key)) {
                let expected = "expected either `run` or `request`, with its `body`";
                section.fail("this [[setup]] is not exactly one step", expected, None);
            }
            return None;
        }
    };
    let step = SetupStep { node, action };
    let argv = render_step(layout, &step, &layout.example_facts(node));
    let argv = argv.map_err(|error| field.fail(error.message, error.hint)).ok()?;
    // The harness itself sends a request, from outside an image.
    if is_installed
        && matches!(step.action, Action::Run(_))
        && let Err(error) = check_program(layout, node, &argv[0])
    {
        field.fail_to_run(error.word, error.message, error.hint);
        return None;
    }
    Some(step)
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
