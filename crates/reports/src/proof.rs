//! Looks up the operations that prove a violation in the history, and formats them.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::results::{HeldRow, ProofRow};
use super::shorten;
use histories::history::{Claim, Delivery, Op, Phase};
use loads::{Effect, Load, OpSpec, Shape};

/// An operation of a violation of `key`.
pub fn proof_row(load: &Load, op: &Op, key: Option<&str>) -> ProofRow {
    let held = key.and_then(|key| op.snapshot()?.get(key));
    let (value, version) = match (op.snapshot(), held) {
        (Some(_), Some(held)) => (held.value.to_json(), held.version),
        (Some(_), None) => (Json::Null, None),
        (None, _) => (answered(load, op, &[]), op.version()),
    };
    let outcome = op.outcome.name();
    ProofRow {
        op: op.index,
        process: Some(op.process),
        node: op.node.as_deref().map(str::to_owned),
        f: op.f.to_string(),
        key: op.key.as_deref().or(key.filter(|_| op.snapshot().is_some())).map(str::to_owned),
        sent_as: None,
        custom: load.custom.is_some() && op.is_load(),
        value: shorten::value(value),
        version: version.map(histories::history::Version::to_json),
        outcome: outcome.to_owned(),
        invoked_ms: milliseconds(op.invoked_ns),
        returned_ms: op.returned_ns().map(milliseconds),
        error: op.error().map(str::to_owned),
    }
}

impl ProofRow {
    /// Its name as the node knows it.
    pub(crate) fn name(&self) -> &str {
        self.sent_as.as_deref().unwrap_or(&self.f)
    }

    /// Its key, if the node was told one.
    pub(crate) fn known_key(&self) -> Option<&str> {
        self.key.as_deref().filter(|_| self.sent_as.is_none())
    }

    pub(crate) fn spec(&self) -> &'static OpSpec {
        static CUSTOM: OpSpec = OpSpec::changing("", Effect::Other, Shape::Any);
        if self.custom { &CUSTOM } else { loads::spec(&self.f) }
    }

    pub(crate) fn is_transaction(&self) -> bool {
        self.key.is_none() && self.spec().input == Shape::Steps
    }
}

/// The value written or returned by an operation, as its load describes it `beside` others.
fn answered(load: &Load, op: &Op, beside: &[&Op]) -> Json {
    match op.claim() {
        Some(claim) if &*op.f == "status" => said(claim),
        _ => (load.describe)(op, beside).to_json(),
    }
}

fn said(claim: &Claim) -> Json {
    let role = claim.role.as_deref().unwrap_or("no role");
    let term = claim.term.map(|term| format!(" in term {term}")).unwrap_or_default();
    let leader = claim.leader.as_deref().filter(|_| role != "leader");
    let leader = leader.map(|leader| format!(", leader {leader}")).unwrap_or_default();
    format!("{role}{term}{leader}").into()
}

/// A delivery has no request and no duration.
pub(crate) fn delivered_row(delivery: &Delivery) -> ProofRow {
    ProofRow {
        op: delivery.index,
        process: delivery.subscriber,
        node: Some(delivery.node.to_string()),
        f: "deliver".to_owned(),
        key: delivery.key.as_deref().map(str::to_owned),
        sent_as: None,
        custom: false,
        value: shorten::value(delivery.entry.value.to_json()),
        version: None,
        outcome: "ok".to_owned(),
        invoked_ms: milliseconds(delivery.time_ns),
        returned_ms: Some(milliseconds(delivery.time_ns)),
        error: None,
    }
}

/// Rounded to microseconds, to keep the file readable.
fn milliseconds(ns: u64) -> f64 {
    (ns / 1000) as f64 / 1e3
}

/// What each node held under `key` at the end of the run: according to its last snapshot of the settle phase
/// or, without snapshots, its last answered read or log query for the key in that phase. Empty if the run did
/// not reach the settle phase, if it is not known which nodes answered, or if the load cannot show what they hold.
pub(crate) fn held_now(run: &checks::Run, key: &str) -> Vec<HeldRow> {
    let (history, load) = (run.history, run.load);
    let settle_ns = history.phase_began_ns(Phase::Settle).filter(|_| !run.hides_nodes());
    let Some(settle_ns) = settle_ns else { return Vec::new() };
    if !load.replica.is_shown() {
        return Vec::new();
    }
    let snapshots = history.final_snapshots();
    // Reads at other levels may show the copies of other nodes.
    let shows_own = |op: &Op| load.default_mix.iter().any(|(own, _)| !own.mutates() && *own.name == *op.f);
    let mut reads: BTreeMap<&str, &Op> = BTreeMap::new();
    for op in &history.ops[history.ops.partition_point(|op| op.invoked_ns < settle_ns)..] {
        let is_read = op.is_ok() && op.key.as_deref() == Some(key) && shows_own(op);
        if let (true, Some(node)) = (is_read, op.node.as_deref()) {
            reads.insert(node, op);
        }
    }
    let all: Vec<&Op> = reads.values().copied().collect();
    let held = |node: &String| {
        let by_snapshot = snapshots.get(node.as_str()).and_then(|op| op.snapshot());
        let (answered, value, version) = match (by_snapshot, reads.get(node.as_str())) {
            (Some(snapshot), _) => match snapshot.get(key) {
                Some(held) => (true, held.value.to_json(), held.version),
                None => (true, Json::Null, None),
            },
            (None, Some(read)) => (true, answered(load, read, &all), read.version()),
            (None, None) => (false, Json::Null, None),
        };
        let version = version.map(histories::history::Version::to_json);
        HeldRow { node: node.clone(), answered, value: shorten::value(value), version }
    };
    history.contract.nodes.iter().map(held).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_that_begin_alike_are_not_grouped() {
        let held = |ends: [&str; 2]| {
            let row = |(node, end): (&str, &str)| HeldRow {
                node: node.to_owned(),
                answered: true,
                value: format!("{}{end}", "x".repeat(99)).into(),
                version: None,
            };
            let rows = ["A", "B"].into_iter().zip(ends).map(row).collect::<Vec<_>>();
            crate::violations::now(&rows).lines().count()
        };
        assert_eq!([held(["1", "1"]), held(["1", "2"])], [1, 2]);
    }
}
