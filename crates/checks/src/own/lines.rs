//! The input of a checker: one operation a line, with its invocation and its completion paired.

use std::io::{self, Write};

use serde::Serialize;
use serde_json::{Value as Json, json};

use crate::Run;
use histories::history::calls::{Call, Calls};
use histories::history::checker::Checker;
use histories::history::{Delivery, Fault, History, Op, Outcome, Phase, Version};

/// What a program judges.
#[derive(Clone, Copy)]
pub enum Subject<'s, 'h> {
    Run(&'s Run<'h>),
    /// A history of another tool.
    Operations(&'s Calls),
}

/// Every line has all members, so that a program needs no test for missing ones.
#[derive(Serialize)]
struct Line<'h> {
    index: u64,
    process: Option<u64>,
    node: Option<&'h str>,
    f: &'h str,
    key: Json,
    input: Json,
    output: Json,
    #[serde(rename = "type")]
    outcome: Outcome,
    invoked_ns: u64,
    /// An operation of unknown outcome has none, although its client gave up at some time: it may take effect later.
    returned_ns: Option<u64>,
    phase: Option<Phase>,
    version: Option<Json>,
    error: Option<&'h str>,
}

impl Subject<'_, '_> {
    /// Writes all lines, in the order of invocation.
    pub fn write_lines(self, checker: &Checker, out: impl Write) -> io::Result<()> {
        let mut out = io::BufWriter::with_capacity(1 << 16, out);
        let (faults, failed_outputs) = match self {
            Subject::Run(run) => (
                run.history
                    .faults
                    .iter()
                    .filter(|_| checker.sees_faults)
                    .map(|it| (it.began_ns, of_fault(run, it)))
                    .collect(),
                checker.sees_failed_outputs.then_some(&run.history.failed_outputs),
            ),
            Subject::Operations(_) => (Vec::new(), None),
        };
        let mut faults = faults.into_iter().peekable();
        let mut write = |mut line: Line| {
            while let Some((_, fault)) = faults.next_if(|(began_ns, _)| *began_ns < line.invoked_ns) {
                writeln!(out, "{fault}")?;
            }
            if let Some(output) = failed_outputs.and_then(|all| all.get(&line.index)) {
                line.output = output.clone();
            }
            serde_json::to_writer(&mut out, &line)?;
            out.write_all(b"\n")
        };
        match self {
            Subject::Operations(calls) => {
                calls.calls.iter().try_for_each(|call| write(of_call(calls, call)))?
            }
            Subject::Run(&Run { history, .. }) => {
                let mut deliveries = history.deliveries.iter().peekable();
                for op in history.ops.iter().filter(|op| is_given(op)) {
                    while let Some(delivery) = deliveries.next_if(|delivery| delivery.index < op.index) {
                        write(of_delivery(history, delivery))?;
                    }
                    write(of_op(history, op))?;
                }
                deliveries.try_for_each(|delivery| write(of_delivery(history, delivery)))?;
            }
        }
        faults.try_for_each(|(_, fault)| writeln!(out, "{fault}"))?;
        out.flush()
    }

    /// Whether one of the lines has this index.
    pub(super) fn has(self, index: u64) -> bool {
        match self {
            Subject::Operations(calls) => place(calls, index).is_some(),
            Subject::Run(&Run { history, .. }) => {
                history.op(index).is_some_and(is_given) || history.delivery(index).is_some()
            }
        }
    }
}

/// Where in [`Calls::calls`] the line of this index is.
pub(super) fn place(calls: &Calls, index: u64) -> Option<usize> {
    calls.calls.binary_search_by_key(&index, |call| call.invoke.into()).ok()
}

/// The harness's own probes say nothing about data, but the snapshots that it has taken do.
fn is_given(op: &Op) -> bool {
    op.is_load() || op.snapshot().is_some()
}

fn phase(history: &History, ns: u64) -> Option<Phase> {
    history.phases.iter().rfind(|(_, began_ns)| *began_ns <= ns).map(|(phase, _)| *phase)
}

fn of_op<'h>(history: &History, op: &'h Op) -> Line<'h> {
    let output = match (op.snapshot(), op.shown_entries()) {
        (Some(held), _) => held.iter().map(|(key, held)| (&**key, held.value.to_json())).collect(),
        (None, []) if op.is_ok() && op.entries().is_some_and(|log| log.is_empty()) => Json::Array(Vec::new()),
        (None, []) => op.output().to_json(),
        (None, log) => log.iter().map(|entry| entry.value.to_json()).collect(),
    };
    Line {
        index: op.index,
        process: Some(op.process),
        node: op.node.as_deref(),
        f: &op.f,
        key: op.key.as_deref().into(),
        input: op.input().to_json(),
        output,
        outcome: op.outcome,
        invoked_ns: op.invoked_ns,
        returned_ns: op.returned_ns().filter(|_| op.outcome != Outcome::Info),
        phase: phase(history, op.invoked_ns),
        version: op.version().map(Version::to_json),
        error: op.error(),
    }
}

/// It has the members of a [`Line`].
fn of_fault(run: &Run, fault: &Fault) -> Json {
    let seen: Vec<_> = run.history.machines.iter().filter(|evidence| evidence.of_fault == fault.id).collect();
    json!({
        "index": null, "process": null, "node": null, "f": &*fault.f, "key": null,
        "input": { "label": fault.label, "target": fault.target, "links": fault.links() },
        "output": { "took_effect": fault.took_effect, "seen": seen },
        "type": "fault", "invoked_ns": fault.began_ns, "returned_ns": fault.ended_ns,
        "phase": phase(run.history, fault.began_ns), "version": null, "error": fault.evidence.why_not,
    })
}

fn of_delivery<'h>(history: &History, delivery: &'h Delivery) -> Line<'h> {
    Line {
        index: delivery.index,
        process: delivery.subscriber,
        node: Some(&delivery.node),
        f: "deliver",
        key: delivery.key.as_deref().into(),
        input: Json::Null,
        output: delivery.entry.value.to_json(),
        outcome: Outcome::Ok,
        invoked_ns: delivery.time_ns,
        returned_ns: Some(delivery.time_ns),
        phase: phase(history, delivery.time_ns),
        version: delivery.entry.offset.map(Json::from),
        error: None,
    }
}

/// Such a history may have no times, so the positions of its events stand for them.
fn of_call<'h>(calls: &'h Calls, call: &Call) -> Line<'h> {
    Line {
        index: call.invoke.into(),
        process: Some(call.process.into()),
        node: None,
        f: calls.name(call),
        key: calls.keys.get(call.key as usize).map_or(Json::Null, |key| key.to_json()),
        input: calls.values.get(call.input).to_json(),
        output: calls.values.get(call.output).to_json(),
        outcome: call.outcome,
        invoked_ns: call.invoke.into(),
        returned_ns: (call.outcome != Outcome::Info).then_some(call.ret.into()),
        phase: None,
        version: None,
        error: None,
    }
}
