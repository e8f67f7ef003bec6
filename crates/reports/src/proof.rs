//! Looks up the operations that prove a violation in the history, and formats them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;

use super::results::{HeldRow, ProofRow};
use histories::history::{Claim, Delivery, Entry, History, Op, Phase};

/// Maximum length of a value in a proof, as JSON text; the history has it in full.
const VALUE_LIMIT: usize = 512;
/// Maximum number of log entries written out; longer logs are abbreviated.
const SHOWN_ENTRIES: usize = 6;

/// An operation of a violation of `key`.
pub fn proof_row(op: &Op, key: Option<&str>) -> ProofRow {
    let held = key.and_then(|key| op.snapshot.as_ref()?.get(key));
    let (value, version) = match (&op.snapshot, held) {
        (Some(_), Some(held)) => (held.value.to_json(), held.version.as_ref()),
        (Some(_), None) => (Json::Null, None),
        (None, _) => (answered(op), op.version.as_ref()),
    };
    let outcome = op.outcome.name();
    ProofRow {
        op: op.index,
        process: Some(op.process),
        node: op.node.as_deref().map(str::to_owned),
        f: op.f.to_string(),
        key: op.key.as_deref().or(key.filter(|_| op.snapshot.is_some())).map(str::to_owned),
        value: shortened(value),
        version: version.map(histories::history::Version::to_json),
        outcome: outcome.to_owned(),
        invoked_ms: milliseconds(op.invoked_ns),
        returned_ms: op.returned_ns.map(milliseconds),
        error: op.error.as_deref().map(str::to_owned),
    }
}

/// The value written or returned by an operation, abbreviated.
fn answered(op: &Op) -> Json {
    match (&op.entries, &op.claim) {
        (Some(entries), _) => shown(entries, &BTreeSet::new()).into(),
        (None, Some(claim)) if &*op.f == "status" => said(claim),
        _ => op.value.to_json(),
    }
}

/// Abbreviates a long log: `97 entries: m1 … m195 m196`. `places`: of further entries to be shown.
fn shown(entries: &[Entry], places: &BTreeSet<usize>) -> String {
    let all = entries.len();
    let ends = [0, all.saturating_sub(2), all.saturating_sub(1)];
    let is_shown = |at: &usize| all <= SHOWN_ENTRIES || ends.contains(at) || places.contains(at);
    let mut text = match all {
        0 => return "an empty log".to_owned(),
        1 => "1 entry:".to_owned(),
        _ => format!("{all} entries:"),
    };
    let mut next = 0;
    for at in (0..all).filter(is_shown) {
        text += if at == next { " " } else { " … " };
        text += &entries[at].value.plain();
        next = at + 1;
    }
    text
}

/// Places at which logs differ that would otherwise be abbreviated alike.
fn places_that_differ(logs: &[&[Entry]]) -> BTreeSet<usize> {
    let mut places = BTreeSet::new();
    for (at, one) in logs.iter().enumerate() {
        for other in &logs[..at] {
            if shown(one, &places) == shown(other, &places) {
                places.extend(one.iter().zip(*other).position(|(one, other)| one.value != other.value));
            }
        }
    }
    places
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
        value: shortened(delivery.entry.value.to_json()),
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

fn shortened(value: Json) -> Json {
    let text = match &value {
        Json::String(text) => text.clone(),
        Json::Array(_) | Json::Object(_) => value.to_string(),
        _ => return value,
    };
    if text.len() <= VALUE_LIMIT {
        return value;
    }
    let kept: String = text.chars().take(VALUE_LIMIT).collect();
    Json::String(format!("{kept}… ({} bytes)", text.len()))
}

/// What each node held under `key` at the end of the run: according to its last snapshot of the settle phase
/// or, without snapshots, its last answered read or log query for the key in that phase. Empty if the run did
/// not reach the settle phase.
pub(crate) fn held_now(history: &History, key: &str) -> Vec<HeldRow> {
    let Some(settle_ns) = history.phase_began_ns(Phase::Settle) else { return Vec::new() };
    let snapshots = history.final_snapshots();
    let mut reads: BTreeMap<&str, &Op> = BTreeMap::new();
    for op in &history.ops {
        let is_read = op.is_ok() && matches!(&*op.f, "read" | "history") && op.key.as_deref() == Some(key);
        if let (true, Some(node)) = (is_read && op.invoked_ns >= settle_ns, op.node.as_deref()) {
            reads.insert(node, op);
        }
    }
    let logs: Vec<&[Entry]> = reads.values().map(|op| op.shown_entries()).collect();
    let places = places_that_differ(&logs);
    let held = |node: &String| {
        let by_snapshot = snapshots.get(node.as_str()).and_then(|op| op.snapshot.as_ref());
        let (answered, value, version) = match (by_snapshot, reads.get(node.as_str())) {
            (Some(snapshot), _) => match snapshot.get(key) {
                Some(held) => (true, held.value.to_json(), held.version.as_ref()),
                None => (true, Json::Null, None),
            },
            (None, Some(read)) => match &read.entries {
                Some(entries) => (true, shown(entries, &places).into(), None),
                None => (true, answered(read), read.version.as_ref()),
            },
            (None, None) => (false, Json::Null, None),
        };
        let version = version.map(histories::history::Version::to_json);
        HeldRow { node: node.clone(), answered, value: shortened(value), version }
    };
    history.contract.nodes.iter().map(held).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use histories::history::Value;

    #[test]
    fn logs_that_differ_are_never_shown_alike() {
        let log = |swapped: usize| {
            let mut entries: Vec<Entry> = (0..20)
                .map(|number| Entry {
                    value: Value::Text(format!("m{number}").into()),
                    offset: None,
                    ts: None,
                })
                .collect();
            entries.swap(swapped, swapped + 1);
            entries
        };
        let logs = [log(5), log(5), log(8), log(11)];
        let logs: Vec<&[Entry]> = logs.iter().map(Vec::as_slice).collect();
        let text = |logs: &[&[Entry]]| {
            let places = places_that_differ(logs);
            logs.iter().map(|log| shown(log, &places)).collect::<Vec<_>>()
        };
        assert_eq!(text(&logs[..2]), ["20 entries: m0 … m18 m19"; 2]);
        let [one, same, two, three] = &text(&logs)[..] else { panic!() };
        assert_eq!(one, "20 entries: m0 … m6 … m8 … m18 m19");
        assert!(one == same && one != two && one != three && two != three, "{two} {three}");
    }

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
