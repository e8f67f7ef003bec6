//! `[client] command`: a client program.

use std::collections::BTreeMap;
use std::path::Path;

use crate::ClientProgram;
use crate::fault::CLIENTS;
use crate::render::render_program;
use clients::load::LoadSpec;
use config::Field;
use config::built_in::program_instead_of;
use loads::Replica;

/// The most clients that each get a process.
pub(super) const MAX_PROCESSES: u32 = 256;

/// The name and the text of each built-in file that a command names.
type BuiltIn = Vec<(String, &'static str)>;

/// Renders `command`, and finds its files relative to the workload or the current directory.
pub(super) fn words(command: &Field<'_>, vars: &BTreeMap<String, String>) -> Option<(Vec<String>, BuiltIn)> {
    let workload_dir = command.sink.folder;
    let argv = render_program(command.text()?, vars, &[workload_dir, Path::new(".")]);
    let mut argv = argv.map_err(|error| command.fail(error.message, error.hint)).ok()?;
    let mut built_in = Vec::new();
    for word in &mut argv {
        if let Some(text) = program_instead_of(&workload_dir.join(&*word)) {
            // The copy is in the working directory, whichever folder the workload takes it from.
            *word = word.rsplit('/').next().unwrap_or_default().to_owned();
            built_in.push((word.clone(), text));
        }
    }
    Some((argv, built_in))
}

/// Reports what a program cannot do with these nodes and this load.
pub(crate) fn check(command: &Field<'_>, program: &ClientProgram, nodes: &[String], load: &LoadSpec) {
    if let Some(node) = nodes.iter().find(|node| node.starts_with(CLIENTS)) {
        let title = format!("runs under the name `{CLIENTS}`, with which that of the node {node:?} begins");
        command.fail(title, "expected another id in `cluster.nodes`");
    }
    check_load(command, load);
    if load.clients > MAX_PROCESSES && !program.shared {
        let title = format!("would be started for each of {} clients", load.clients);
        command.fail(title, format!("expected at most {MAX_PROCESSES} clients, or `shared = true`"));
    }
}

/// Reports a load that the lines of a program cannot carry. `field` asks for them.
pub(crate) fn check_load(field: &Field<'_>, load: &LoadSpec) {
    if load.kind.replica == Replica::Deliveries {
        let title = format!(
            "cannot serve the load \"{}\", whose messages are read from the nodes' own output",
            load.kind
        );
        field.fail(title, "expected a protocol file");
    }
    if load.repeat > 0.0 {
        field.fail("gets messages without an id, so they cannot be repeated", "expected no `load.repeat`");
    }
}
