//! A client program as a [`Protocol`], which is what the rest of the harness asks about the abilities of a system.

use serde_json::Value as Json;

use super::library::JSON_LINES;
use super::words;
use crate::client::answer::{Answer, Purpose, ValueKind};
use crate::client::decode::default_ready;
use crate::client::lines::LineCleaner;
use crate::client::maelstrom::{self, Dialect};
use crate::client::protocol::{Operation, PROBES, Protocol, Transport};
use crate::client::request::Request;
use loads::{Load, OpSpec, Shape};

impl Protocol {
    /// What a test says of an operation that it has performed itself. It uses the words of a client program.
    ///
    /// # Errors
    /// What was expected instead.
    pub fn interpret_told(&self, request: &Request<'_>, told: &Json) -> Result<Answer, String> {
        let (operation, _) = self.begin(request)?;
        let has_output = operation.spec.is_some_and(|op| !matches!(op.output, Shape::Nothing | Shape::Any));
        // Taken for null, it would say that the key is missing.
        if told["type"] == "ok" && has_output && told.get("value").is_none() {
            return Err("expected what it has returned, as its `value`".to_owned());
        }
        Ok(operation.conclude(Ok(words::interpret(told, (operation, request), ("", &[]))?), request.value))
    }

    /// The same as [`Protocol::of_program`] for a node that reads the requests by itself.
    pub fn of_library(load: &'static Load, mix: &[&'static OpSpec], probes: &[&str]) -> Self {
        Self { name: JSON_LINES.to_owned(), ..Self::of_program(load, mix, probes, false) }
    }

    /// The same as [`Protocol::of_program`] for the operations of `load` that `dialect` has.
    pub fn of_maelstrom(load: &'static Load, dialect: Dialect) -> Self {
        let mut protocol = Self::of_program(load, load.ops, &["ready"], false);
        protocol.operations.retain(|operation| operation.spec.is_none() || dialect.has(operation.name));
        Self { name: maelstrom::NAME.to_owned(), is_program: false, is_routed: true, ..protocol }
    }

    /// What a client program has to answer: the changes of `load`, those of its reads that `mix` or its final operations
    /// need, and the `probes` that are named. `fails_over`: its driver chooses the node by itself.
    pub fn of_program(
        load: &'static Load,
        mix: &[&'static OpSpec],
        probes: &[&str],
        fails_over: bool,
    ) -> Self {
        let finals = (load.final_ops)(&"k1".into(), mix);
        let is_used =
            |op: &&OpSpec| op.mutates() || mix.contains(op) || finals.iter().any(|last| last.op == *op);
        let ops = load.ops.iter().copied().filter(is_used).map(|op| (op.name, Purpose::of(op), Some(op)));
        let probes = PROBES.into_iter().filter(|(name, _)| probes.contains(name));
        let all = ops.chain(probes.map(|(name, purpose)| (name, purpose, None)));
        Self {
            name: "of the client program".to_owned(),
            kind: Some(load),
            is_program: true,
            is_routed: false,
            fails_over,
            operations: all
                .map(|(name, purpose, spec)| Operation { name, spec, purpose, ..default_ready() })
                .collect(),
            // The rest is about requests and answers that the harness writes and reads itself.
            transport: Transport::default(),
            deliver: None,
            ready_line: None,
            asks_each_time: false,
            removed_line: None,
            cleaner: LineCleaner::new(None),
            value_kind: ValueKind::default(),
            keep_alive: true,
            schema: None,
            is_tls: false,
            line_end: true,
            request_end: String::new(),
            first_token: String::new(),
            variables: Default::default(),
        }
    }
}
