//! Searches for the protocol of a gRPC server: its schema names the candidates, and calls show which of them work.

mod calls;
mod protos;
mod rules;

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value as Json;

use super::place::{self, quoted};
use super::search::{
    ANSWER_LIMIT, EFFECT_LIMIT, OperationTable, ProtocolSearch, SLOW_LIMIT, SupportedProtocol, parse,
};
use super::{RETRY_INTERVAL, Running, status};
use clients::client::Request;
use clients::client::grpc::{self, Method, Schema};
use histories::history::Value;
use loads::register::{DELETE, READ, WRITE};
use workload::Workload;

/// How long nodes that have the methods may take to elect a leader.
const ELECTION_LIMIT: Duration = Duration::from_secs(10);
/// The most methods that a message lists.
const MAX_LISTED: usize = 12;

pub(super) const ADVICE: &str =
    "Describe its methods in a protocol file with `transport = \"grpc\"`: `harness manual grpc`";

/// Finds out whether the first node greets as a gRPC server does.
pub(super) fn is_spoken(system: &Running) -> bool {
    let greets = |address| system.runtime.block_on(grpc::speaks_http2(address, ANSWER_LIMIT));
    system
        .speaks_http2
        .set(system.speaks_http2.get() || system.shared.targets.address(0).is_some_and(greets));
    system.speaks_http2.get()
}

/// The protocol of a key-value store.
pub(super) fn find(
    workload: &Workload,
    system: &Running,
    deletes: bool,
) -> Result<SupportedProtocol, String> {
    let address = system.shared.targets.address(0).ok_or(ADVICE)?;
    let unreflected = match system.runtime.block_on(grpc::reflect(address, SLOW_LIMIT)) {
        Ok(schema) => {
            let source = "# Without `proto`, the nodes are asked for their methods by reflection.\n";
            return with_schema(system, &schema, source, deletes).map_err(|why| format!("{why}. {ADVICE}"));
        }
        Err(why) => why,
    };
    let mut reasons = Vec::new();
    for file in protos::near(workload, system) {
        let name = file.display().to_string();
        let found = Schema::compile(&[file], None, &[]).and_then(|schema| {
            let source = format!("proto = {}\n", quoted(&name));
            with_schema(system, &schema, &source, deletes).map_err(|why| format!("{name}: {why}"))
        });
        match found {
            Ok(found) => return Ok(found),
            Err(why) => reasons.push(why),
        }
    }
    if reasons.is_empty() {
        reasons.push("No `.proto` file is near the program or in this folder".into());
    }
    Err(format!("It did not describe itself: {unreflected}. {}. {ADVICE}", reasons.join(". ")))
}

/// `source`: the line of the protocol file that gives the schema.
fn with_schema(
    system: &Running,
    schema: &Schema,
    source: &str,
    deletes: bool,
) -> Result<SupportedProtocol, String> {
    let methods = schema.methods();
    let mut search = ProtocolSearch::new(system, 0, 0);
    (search.transport, search.framing) = ("grpc", source);
    let (write, read) = search.write_and_read(&methods)?;
    let tables = search.grpc_tables(&write, &read).ok_or("It stopped answering after the first writes")?;
    let mut text = format!("transport = \"grpc\"\n{source}find-versions = true\n{tables}");
    if deletes {
        let found =
            calls::deletes(&methods).iter().find_map(|delete| search.delete_table(delete, &write, &read));
        text.push_str(&found.ok_or("No method deleted a key, which the workload needs")?);
    }
    let shows_role = |ask: OperationTable| {
        // A file needs an operation of the load, and this one needs no key and no field.
        let any = ask.with_any_answer();
        status::with_places(ask, &search.call(search.node, (READ.name, &any), "", 0)?)
    };
    text.extend(calls::statuses(&methods).into_iter().find_map(shows_role).map(|ask| ask.table("status")));
    let protocol = parse(&text).map_err(|problems| problems.lines())?;
    Ok(SupportedProtocol { text: Some(text), protocol: Arc::new(protocol) })
}

impl ProtocolSearch<'_> {
    fn call(&self, node: usize, (f, ask): (&str, &OperationTable), key: &str, value: i64) -> Option<Json> {
        let (protocol, value) = (self.parsed(&[(f, ask)])?, Value::int(value));
        let (_, exchange) = self.system.ask(node, &protocol, &Request::new(f, key, &value), SLOW_LIMIT);
        serde_json::from_str(&exchange.answered?).ok()
    }

    /// Reads until the answer has the value, or lacks it. Returns that answer, and the value's place.
    fn await_value(
        &self,
        read: &OperationTable,
        (key, value): (&str, i64),
        is_there: bool,
    ) -> Option<(Json, Option<String>)> {
        let patience = self.system.allow(EFFECT_LIMIT);
        loop {
            let answer = self.call(self.node, (READ.name, read), key, 0)?;
            let place = place::find(&answer.to_string(), key, &value.to_string(), Vec::new);
            if place.is_some() == is_there {
                return Some((answer, place));
            }
            if patience.is_over() {
                return None;
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
    }

    /// A write, and a read that returns its value. The search stays at the node that took the write.
    fn write_and_read(&mut self, methods: &[Method]) -> Result<(OperationTable, OperationTable), String> {
        let (writes, reads) = (calls::writes(methods), calls::reads(methods));
        if writes.is_empty() || reads.is_empty() {
            let names: Vec<&str> = methods.iter().take(MAX_LISTED).map(|method| &*method.name).collect();
            return Err(format!(
                "No write and read of a key were recognised among its methods ({})",
                names.join(", ")
            ));
        }
        let patience = self.system.allow(ELECTION_LIMIT);
        let mut open: Vec<_> = writes
            .iter()
            .flat_map(|write| (0..self.system.nodes.len()).map(move |node| (write, node)))
            .collect();
        let mut last = String::new();
        while !open.is_empty() && !patience.is_over() && !self.is_over() {
            for (write, node) in std::mem::take(&mut open) {
                let (key, value) = self.fresh();
                let protocol = match self.checked(&[(WRITE.name, write)]) {
                    Ok(protocol) => protocol,
                    Err(problems) => {
                        last = problems.list.iter().map(|problem| format!(": {}", problem.title)).collect();
                        continue;
                    }
                };
                let (answer, exchange) = self.system.ask(
                    node,
                    &protocol,
                    &Request::new(WRITE.name, &key, &Value::int(value)),
                    SLOW_LIMIT,
                );
                last = format!(
                    "; `{}` got {:.300}",
                    exchange.asked,
                    answer.error.or(exchange.answered).unwrap_or_default()
                );
                // The node lacks the method.
                if answer.status == Some(501) {
                    continue;
                }
                self.node = node;
                for read in &reads {
                    let found = self.await_value(&read.with("value", String::new()), (&key, value), true);
                    let read = found.and_then(|(_, place)| Some(read.with("value", place?)));
                    if let Some(read) = read.filter(|read| self.are_distinct(write, read, (&key, value))) {
                        return Ok((write.clone(), read));
                    }
                }
                open.push((write, node));
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
        Err(format!("No read returned a written value{last}"))
    }

    /// The tables of both, with rules from the answers for a new key, an old key and a missing one.
    fn grpc_tables(&mut self, write: &OperationTable, read: &OperationTable) -> Option<String> {
        let (mut done, mut missing, mut found) = (Vec::new(), Vec::new(), Json::Null);
        let (key, _) = self.fresh();
        let mut names = [self.system.nodes.clone(), vec![key.clone()]].concat();
        for _ in 0..2 {
            let (unwritten, value) = self.fresh();
            missing.push(self.call(self.node, (READ.name, read), &unwritten, 0)?);
            done.push(self.call(self.node, (WRITE.name, write), &key, value)?);
            found = self.await_value(read, (&key, value), true)?.0;
            names.push(unwritten);
        }
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let (other, value) = self.fresh();
        let elsewhere = self.refused((WRITE.name, write), read, (&other, value));
        Some(
            rules::change((WRITE.name, write), &done, &elsewhere, &names)
                + &rules::read(read, &found, &missing, &names),
        )
    }

    /// The table of `delete`, if it removes a key.
    fn delete_table(
        &mut self,
        delete: &OperationTable,
        write: &OperationTable,
        read: &OperationTable,
    ) -> Option<String> {
        let (key, value) = self.fresh();
        self.call(self.node, (WRITE.name, write), &key, value)?;
        self.await_value(read, (&key, value), true)?;
        let done = self.call(self.node, (DELETE.name, delete), &key, 0)?;
        self.await_value(read, (&key, value), false)?;
        let (other, value) = self.fresh();
        self.call(self.node, (WRITE.name, write), &other, value)?;
        self.await_value(read, (&other, value), true)?;
        let elsewhere = self.refused((DELETE.name, delete), read, (&other, value));
        let names: Vec<&str> = self.system.nodes.iter().chain([&key]).map(String::as_str).collect();
        Some(rules::change((DELETE.name, delete), &[done], &elsewhere, &names))
    }

    /// What the other nodes answer to a change, unless they make it: a node may name the leader to which it passed it on.
    fn refused(
        &self,
        change: (&str, &OperationTable),
        read: &OperationTable,
        (key, value): (&str, i64),
    ) -> Vec<Json> {
        let others = (0..self.system.nodes.len()).filter(|node| *node != self.node);
        let answers = others.filter_map(|node| self.call(node, change, key, value)).collect();
        let is_made = self.await_value(read, (key, value), change.0 == WRITE.name).is_some();
        if is_made { Vec::new() } else { answers }
    }
}
