//! Turns the result of a plain check into a [`CheckResult`], the only form in which the rest of the harness sees one.

use crate::facts::swaps;
use crate::findings::gone::gone_ns;
use crate::findings::proofs::node;
use crate::models::Model;
use crate::plain::{CheckOptions, PlainResult, PlainViolation, Registration};
use crate::{
    Cause, CheckResult, MAX_VIOLATIONS, ProofDetails, Run, Verdict, Violation, WhyUnknown, isolation,
    linearizability,
};
use histories::history::calls::Calls;
use histories::history::transactions::Transactions;
use histories::history::{Op, Value};

/// Judges a run with a plain check. Its violations name nodes and faults.
pub fn of_run(plain: &Registration, run: &Run) -> CheckResult {
    let Some(calls) = run.calls() else {
        return CheckResult::given_up("the history has more events than can be checked (4,294,967,293)");
    };
    let mut result = match plain.check.judge(calls, &options(run, calls)) {
        Ok(answer) => check_result(answer, |proof| in_run(plain, &proof, calls, run)),
        Err(why) => CheckResult::given_up(why),
    };
    // A run is meant to test the system, so it does not pass because nothing could have been found.
    // Whoever asks for `own-writes` tests what reads return, which registers show although they hide the order of writes.
    let has_reads = run.history.asked.contains_key("own-writes");
    let is_blind = |reason: &str| !(has_reads && reason == isolation::UNORDERED_WRITES);
    if result.verdict == Verdict::Valid && result.reason.as_deref().is_some_and(is_blind) {
        (result.verdict, result.why_unknown) = (Verdict::Unknown, Some(WhyUnknown::Vacuous));
    }
    result
}

/// The operations of a set and of a counter have the same names, so a short history does not tell its model.
fn options(run: &Run, calls: &Calls) -> CheckOptions {
    let known = [(&loads::SET, Model::Set), (&loads::COUNTER, Model::Counter)];
    let of_load = known.into_iter().find(|(load, _)| *load == run.load).map(|(_, model)| model);
    CheckOptions { model: of_load.or_else(|| swaps::model(calls)), ..CheckOptions::default() }
}

/// The result for a history that has nothing but operations. Its violations have [`ProofDetails`].
pub fn of_operations(answer: PlainResult, calls: &Calls) -> CheckResult {
    check_result(answer, |proof| {
        let told = proof.ops.iter().map(|index| calls.describe(&calls.calls[*index as usize])).collect();
        let (ops, context) = (positions(&proof.ops, calls), positions(&proof.context, calls));
        detailed(proof, ops, told, context)
    })
}

/// The same for a history that was read as transactions.
pub(super) fn of_transactions(answer: PlainResult, history: &Transactions) -> CheckResult {
    check_result(answer, |proof| {
        let told: Vec<String> = proof.ops.iter().map(|txn| history.describe(*txn)).collect();
        let ops = proof.ops.iter().map(|txn| u64::from(history.position(*txn))).collect();
        let listed = told.join("\n");
        let violation = detailed(proof, ops, told, Vec::new());
        Violation { diagram: violation.diagram.or(Some(listed.into())), ..violation }
    })
}

pub(crate) fn detailed(
    proof: PlainViolation,
    ops: Vec<u64>,
    told: Vec<String>,
    context: Vec<u64>,
) -> Violation {
    let key = (!proof.key.is_nil()).then(|| match proof.key.to_json() {
        serde_json::Value::String(key) => key,
        other => other.to_string(),
    });
    let bare = violation(&proof, ops);
    let states = if bare.diagram.is_some() { Vec::new() } else { proof.states.clone() };
    let details = ProofDetails { minimal: proof.minimal, told, context, states, proof };
    Violation { key, details: Some(Box::new(details)), ..bare }
}

pub(crate) fn check_result(
    mut answer: PlainResult,
    tell: impl Fn(PlainViolation) -> Violation,
) -> CheckResult {
    let why_unknown = answer.has_given_up.then_some(WhyUnknown::GivenUp);
    let tell = |proof: PlainViolation| {
        let cycle = (!proof.states.is_empty()).then(|| answer.cycles.remove(proof.kind)).flatten();
        let mut violation = tell(proof);
        if let Some((diagram, cycle)) = violation.diagram.as_mut().zip(cycle) {
            diagram.cycle = cycle;
        }
        violation
    };
    CheckResult {
        verdict: answer.verdict,
        reason: answer.reason,
        why_unknown,
        evidence: answer.evidence,
        violations: answer.proofs.into_iter().take(MAX_VIOLATIONS).map(tell).collect(),
        violations_total: answer.total,
        affected: answer.affected,
        excused: 0,
        stats: answer.stats,
    }
}

fn violation(proof: &PlainViolation, ops: Vec<u64>) -> Violation {
    Violation {
        key: match &proof.key {
            Value::Nil => None,
            Value::Text(key) => Some(key.to_string()),
            other => Some(other.to_string()),
        },
        // Plain operations show that something is wrong, but not why.
        cause: Cause::none(),
        ops,
        diagram: isolation::picture(proof).map(Into::into),
        ..Violation::new(proof.kind, proof.story.clone())
    }
}

pub(crate) fn in_run(plain: &Registration, proof: &PlainViolation, calls: &Calls, run: &Run) -> Violation {
    let history = run.history;
    let ops = |indices: &[u32]| -> Vec<&Op> {
        positions(indices, calls).into_iter().filter_map(|index| history.op(index)).collect()
    };
    let (all, blamed) = (ops(&proof.ops), ops(&plain.blamed(proof, calls)));
    let from_ns = all.iter().map(|op| op.invoked_ns).min().unwrap_or(0);
    // The wrong answer completes the violation, although a write of the proof may return much later.
    let to_ns = blamed.iter().filter_map(|op| op.returned_ns()).max().unwrap_or(from_ns);
    // What no node has any more was lost by the one that acknowledged it, not by the one that was read.
    let mut acked = all.iter().filter(|op| plain.lost_write == Some(proof.kind) && op.is_ok());
    let gone = acked.find_map(|op| Some((*op, gone_ns(history, op)?)));
    let (blamed, to_ns) = gone.map_or((blamed, to_ns), |(op, gone_ns)| (vec![op], gone_ns.min(to_ns)));
    Violation {
        nodes: histories::sorted(blamed.iter().filter_map(|op| op.node.as_deref()).map(str::to_owned)),
        changes: ops(&proof.context)
            .iter()
            .filter(|op| run.load.spec(&op.f).writes())
            .map(|op| op.index)
            .collect(),
        faults: history.faults_during(from_ns, to_ns),
        story: lost_broadcast(run, proof, &all)
            .unwrap_or_else(|| beside_nodes(&proof.story, &history.contract.nodes)),
        ..violation(proof, positions(&proof.ops, calls))
    }
}

/// A plain check knows no nodes, and calls each client `p3` although a node may have that name.
fn beside_nodes(story: &str, nodes: &[String]) -> String {
    let relabelled = |word: &str| {
        let label = word.trim_end_matches([',', ';', ':', '.']).trim_end_matches("'s");
        let process = label.strip_prefix('p')?.parse().ok()?;
        Some(crate::client(process, nodes.iter().map(String::as_str)) + &word[label.len()..])
    };
    Vec::from_iter(story.split(' ').map(|word| relabelled(word).unwrap_or_else(|| word.to_owned()))).join(" ")
}

/// The story of a lost element, if that is a message which a node has acknowledged.
fn lost_broadcast(run: &Run, proof: &PlainViolation, ops: &[&Op]) -> Option<String> {
    let [sent, read] = ops else { return None };
    (run.is_of_broadcasts() && proof.kind == "lost" && loads::spec(&sent.f).mutates()).then(|| {
        let (from, message, to) = (node(sent), sent.input(), node(read));
        format!("{from} acknowledged the broadcast of message {message}, yet {to} does not have it in its final read")
    })
}

/// The positions in the history at which these calls were invoked.
fn positions(indices: &[u32], calls: &Calls) -> Vec<u64> {
    indices.iter().filter_map(|index| Some(u64::from(calls.calls.get(*index as usize)?.invoke))).collect()
}

/// Draws the operations of a violation; `None` if there is nothing to draw, or one of them is not among `calls`.
pub fn picture(calls: &Calls, options: &CheckOptions, violation: &Violation, width: usize) -> Option<String> {
    if let Some(details) = &violation.details {
        let drawn = violation.diagram.as_ref().map(|diagram| diagram.text.clone());
        return drawn.or_else(|| linearizability::picture(calls, options, &details.proof, width));
    }
    // The report of a run has drawn these already: a cycle, and a proof by a model that only its program knows.
    if isolation::is_cycle(violation.kind)
        || violation.kind == "not-linearizable" && violation.diagram.is_some()
    {
        return None;
    }
    linearizability::picture(calls, options, &as_plain(calls, violation)?, width)
}

/// [`linearizability::order_until_impossible`], numbered like [`Violation::ops`]; empty if there is none.
pub fn order(calls: &Calls, options: &CheckOptions, violation: &Violation) -> Vec<u64> {
    // A proof that has its picture already is by a model that only its program knows.
    let proof = as_plain(calls, violation).filter(|_| violation.diagram.is_none());
    let order = proof.and_then(|proof| linearizability::order_until_impossible(calls, options, &proof));
    positions(&order.unwrap_or_default(), calls)
}

/// The same by the model with which a run is judged.
pub fn order_in_run(run: &Run, violation: &Violation) -> Vec<u64> {
    let Some(calls) = (violation.kind == "not-linearizable").then(|| run.calls()).flatten() else {
        return Vec::new();
    };
    let mut options = options(run, calls);
    options.model = options.model.or_else(|| Model::infer(calls).ok());
    order(calls, &options, violation)
}

fn as_plain(calls: &Calls, violation: &Violation) -> Option<PlainViolation> {
    let call = |index: &u64| {
        let position = u32::try_from(*index).ok()?;
        calls.calls.binary_search_by_key(&position, |call| call.invoke).ok().map(|at| at as u32)
    };
    Some(PlainViolation {
        kind: violation.kind,
        key: violation.key.as_deref().map_or(Value::Nil, |key| Value::Text(key.into())),
        ops: violation.ops.iter().map(call).collect::<Option<_>>()?,
        // Unknown here, and not used for drawing.
        minimal: false,
        context: Vec::new(),
        states: Vec::new(),
        story: String::new(),
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_client_does_not_get_the_name_of_a_node() {
        let story = r#"p8's read of "p1" came after that of p5, and"#;
        assert_eq!(super::beside_nodes(story, &["A".into()]), story);
        assert_eq!(
            super::beside_nodes(story, &["p5".into()]),
            r#"client 8's read of "p1" came after that of client 5, and"#
        );
    }
}
