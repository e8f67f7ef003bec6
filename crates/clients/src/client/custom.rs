//! Protocol files of the kind `custom`. A file says how each operation is sent; only a workload says whether it has a key, has
//! an input and changes anything.

use super::answer::Purpose;
use super::protocol::{Operation, Protocol};
use super::template::Template;
use loads::Load;
use loads::custom::{self, Draw};

impl Protocol {
    /// The protocol as `load` uses it. Only that of a custom load changes, and loses the operations that the load lacks.
    ///
    /// # Errors
    /// A request does not fit what the load declares: what is wrong, and what was expected.
    pub fn for_load(&self, load: &'static Load) -> Result<Self, (String, String)> {
        let mut protocol = self.clone();
        let Some(declared) = load.custom else { return Ok(protocol) };
        protocol.kind = Some(load);
        protocol.operations.retain(|operation| operation.spec.is_none() || load.op(operation.name).is_some());
        for operation in &mut protocol.operations {
            let Some((op, own)) = load.op(operation.name).zip(declared.operation(operation.name)) else {
                continue;
            };
            must_fit(operation, own)?;
            (operation.spec, operation.purpose) = (Some(op), Purpose::of(op));
            if operation.method.is_empty() {
                let is_sent = op.mutates() || operation.body.is_some();
                operation.method = if is_sent { "POST" } else { "GET" }.to_owned();
            }
        }
        Ok(protocol)
    }
}

/// The history would otherwise have keys or inputs of which the node was never told, and a checker would blame the node.
fn must_fit(operation: &Operation, declared: &custom::Operation) -> Result<(), (String, String)> {
    let name = operation.name;
    let wrong = |what: &str, instead: &str| {
        Err((format!("`[{name}]` {what}"), format!("expected {instead} in [load.operations.{name}]")))
    };
    match (operation.templates().any(Template::names_key), declared.has_key) {
        (false, true) => return wrong("does not send the key", "`{{ key }}` there, or `key = false`"),
        (true, false) => return wrong("sends a key", "no `{{ key }}` there, or no `key = false`"),
        _ => {}
    }
    let paths: Vec<&[String]> = operation.templates().flat_map(Template::paths).collect();
    match (paths.is_empty(), declared.input == Draw::None) {
        (true, false) => {
            return wrong("does not send the input", "`{{ value }}` there, or `input = \"none\"`");
        }
        (false, true) => {
            return wrong("sends an input, but has none", "no `{{ value }}` there, or an `input`");
        }
        _ => {}
    }
    if let Some(path) = paths.iter().find(|path| !declared.input.may_have(path)) {
        return wrong(
            &format!("sends `value.{}`, which its input lacks", path.join(".")),
            "an `input` with it",
        );
    }
    let Draw::Table(members) = &declared.input else { return Ok(()) };
    let is_sent = |member: &String| paths.iter().any(|path| path.first().is_none_or(|first| first == member));
    match members.iter().find(|(member, _)| !is_sent(member)) {
        Some((member, _)) => {
            wrong(&format!("does not send `value.{member}`"), "it there, or an `input` without it")
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use histories::history::{Outcome, Value};
    use serde_json::json;

    use super::*;
    use crate::client::answer::status::Status;

    #[test]
    fn an_output_is_what_the_node_said() {
        let file = "kind = 'custom'\nwrite.path = '/'\nread = { path = '/', value = '/at' }";
        let protocol = Protocol::parse(file, Path::new("p.toml"), "p").unwrap();
        for (f, body, output) in [
            ("write", r#"{"ok": false, "n": "17"}"#, json!({"ok": false, "n": "17"})),
            ("write", "false", json!(false)),
            ("write", "error: taken\n", json!("error: taken")),
            ("write", "", json!(null)),
            ("read", r#"{"at": "17"}"#, json!("17")),
            ("read", r#"{"at": [{"a": null}]}"#, json!([{"a": null}])),
        ] {
            let Operation { answer_format, purpose, .. } = protocol.operation(f).unwrap();
            let asked = ("k1", &Value::int(1));
            let answer = answer_format.interpret(
                *purpose,
                protocol.value_kind,
                asked,
                Status::Http(200),
                body.as_bytes(),
            );
            assert_eq!((answer.outcome, answer.value), (Outcome::Ok, Value::from_json(&output)), "{body}");
        }
    }
}
