//! The description of the HTTP interface in OpenAPI 3.1.

use serde_json::{Map, Value as Json, json};

use super::node::ACTIONS;

/// Method, path, what it does, and an example of the body.
const ROUTES: &[(&str, &str, &str, Option<&str>)] = &[
    ("get", "/cluster/nodes", "All nodes with their state, role and term.", None),
    ("get", "/cluster/leader", "The node that leads, once one does.", None),
    (
        "post",
        "/cluster/start",
        "Starts all nodes that are down, or a new run after the end of one: with `vars`, with variables that the tour offers.",
        Some("{}"),
    ),
    ("post", "/cluster/stop", "Stops all nodes (SIGTERM).", None),
    (
        "post",
        "/cluster/node/{id}/{action}",
        "Kills (SIGKILL), stops (SIGTERM), starts, restarts, pauses or resumes a node, and answers when it is done.",
        None,
    ),
    ("get", "/cluster/node/{id}/log", "Everything that the node has printed.", None),
    ("get", "/faults", "The faults in force.", None),
    (
        "post",
        "/faults",
        "Begins a fault, written as in a workload's [[fault]]. Without `for` it lasts until it is lifted. With ?wait=true, answers when it is in force.",
        Some(r#"{"partition": [["n1"], ["n2", "n3"]], "for": "10s"}"#),
    ),
    ("delete", "/faults", "Lifts all faults.", None),
    (
        "delete",
        "/faults/{id}",
        "Lifts a fault. With ?wait=true, answers when it is over and its nodes are ready.",
        None,
    ),
    (
        "post",
        "/load",
        "Starts or stops the load, or changes its rate. With ?wait=true, a stop is answered when its operations have ended.",
        Some(r#"{"running": true, "rate": 50}"#),
    ),
    (
        "post",
        "/requests",
        "Sends a request to a node. `f`: an operation of the protocol, such as read, write or publish.",
        Some(r#"{"node": "n1", "f": "write", "key": "x", "value": "hello"}"#),
    ),
    (
        "post",
        "/operations",
        "Records that the caller is about to send this operation to the node, through a driver of its own. Answers its `id`.",
        Some(r#"{"node": "n1", "f": "write", "key": "x", "value": 1}"#),
    ),
    (
        "post",
        "/operations/{id}",
        "Records how it has ended, in the words of a client program.",
        Some(r#"{"type": "ok"}"#),
    ),
    (
        "post",
        "/check",
        "Checks what has happened so far. With `settle`, all faults are lifted first, and the replicas get the time to agree.",
        Some(r#"{"settle": true}"#),
    ),
    ("get", "/report", "The report of the last check, in HTML.", None),
    (
        "get",
        "/workload",
        "A workload that repeats the faults since the replicas last got the time to agree; with ?all=true, those of the whole session.",
        None,
    ),
    (
        "post",
        "/finish",
        "Ends the run as `harness run` does: heals, settles, checks and writes the report.",
        None,
    ),
    ("get", "/state", "Everything that the page shows.", None),
    ("get", "/events", "The same, then every change, as server-sent events.", None),
];

pub(super) fn describe() -> Json {
    let mut paths = Map::new();
    for (method, path, about, example) in ROUTES {
        let names = path.split('/').filter_map(|part| part.strip_circumfix('{', '}'));
        let parameter = |name: &str| {
            let mut schema = json!({"type": "string"});
            if name == "action" {
                schema["enum"] = ACTIONS.iter().map(|(action, _)| *action).collect();
            }
            json!({"name": name, "in": "path", "required": true, "schema": schema})
        };
        let mut operation = json!({
            "summary": about,
            "parameters": names.map(parameter).collect::<Vec<_>>(),
            "responses": {"200": {"description": "done"}, "default": {"description": "not done; `detail` says why"}},
        });
        if let Some(example) = example {
            let example: Json = serde_json::from_str(example).unwrap_or_default();
            operation["requestBody"] =
                json!({"content": {"application/json": {"schema": {"type": "object"}, "example": example}}});
        }
        let known = paths.entry((*path).to_owned()).or_insert_with(|| json!({}));
        known[*method] = operation;
    }
    json!({
        "openapi": "3.1.0",
        "info": {"title": "harness lab", "version": env!("CARGO_PKG_VERSION")},
        "paths": paths,
    })
}
