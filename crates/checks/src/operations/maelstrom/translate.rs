//! From a call to an operation of a run, and from the result of a run back.

use crate::plain::{PlainResult, PlainViolation};
use crate::{CheckResult, Violation};
use histories::history::calls::{Call, Calls};
use histories::history::{Op, Outcome, Value};

/// Positions stand for times, and the node is known only by its client.
pub(super) fn op(calls: &Calls, call: &Call, input: Value, output: Value) -> Op {
    let mut op = calls.operation(call, 1);
    (op.value, op.node) = (input, Some(format!("p{}'s node", call.process).into()));
    if call.outcome == Outcome::Ok {
        op.succeed(output);
    }
    op
}

/// `key` gives the key of a violation as the history has it.
pub(super) fn result(calls: &Calls, result: CheckResult, key: fn(&str) -> &str) -> PlainResult {
    let call = |index: &u64| calls.calls.partition_point(|call| u64::from(call.invoke) < *index) as u32;
    let proof = |violation: Violation| PlainViolation {
        kind: violation.kind,
        key: violation.key.map_or(Value::Nil, |name| Value::Text(key(&name).into())),
        ops: violation.ops.iter().map(call).collect(),
        minimal: true,
        context: Vec::new(),
        states: Vec::new(),
        story: violation.story,
    };
    PlainResult {
        evidence: result.evidence,
        proofs: result.violations.into_iter().map(proof).collect(),
        total: result.violations_total,
        stats: result.stats,
        ..PlainResult::new(result.verdict, result.reason)
    }
    .affecting(result.affected)
}
