//! `[client] command`: a client program.

use crate::ClientProgram;
use crate::fault::CLIENTS;
use clients::load::LoadSpec;
use config::Field;
use loads::Replica;

/// The most clients that each get a process.
pub(super) const MAX_PROCESSES: u32 = 256;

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
