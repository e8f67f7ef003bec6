//! `causal` and `causal-convergence`: causal consistency, without and with agreement on concurrent writes.
//!
//! **Definition.** An operation *precedes* another if it does so in its client's order, if the other one reads the
//! value that it wrote, or by any chain of these (Ahamad et al. 1995). After Bouajjani, Enea, Guerraoui, Hamza, *On
//! verifying causal consistency*, POPL 2017:
//!
//! - *Causal consistency* (CC): what precedes a read can be put into an order that respects this causal order, and in
//!   which the read returns the last write to its key. Replicas provide it that apply writes in causal order. Each read
//!   may have another order, so it promises less than every other notion of that name.
//! - *Causal convergence* (CCv): one order does for all reads. Replicas provide it that also resolve concurrent writes
//!   identically (last writer wins). It is implied by sequential consistency and implies the session guarantees.
//!
//! If values are written only once, a history is causally convergent exactly if none of five patterns occurs, and causally
//! consistent exactly if none of the first four does (same paper, §6):
//!
//! | pattern | meaning |
//! |---|---|
//! | `thin-air-read` | a read of a value that nobody wrote |
//! | `cyclic-co` | operations that causally precede each other |
//! | `write-co-init-read` | a read of the initial value that is preceded by a write of the same key |
//! | `write-co-read` | a read of w that is preceded by another write of the same key, which w precedes |
//! | `cyclic-cf` | writes that would have to be overwritten by each other |
//!
//! **Algorithm.** Vector clocks over the sessions. For each read, the last preceding write of each session must be the
//! write it read or be overwritten by it. These conflicts and the causal order together are acyclic exactly if
//! `write-co-read` and `cyclic-cf` do not occur.
//!
//! **Complexity.** Operations × sessions, and O(n log n). Memory: only clocks that are still needed; beyond the budget
//! the verdict is `unknown`.
//!
//! **Soundness.** Each pattern contradicts the definition by itself, and remains when more operations are known.
//! [`registers`](super::registers) describes the treatment of outcomes. Reads of values that were written twice are
//! ignored: violations among the remaining reads are still violations, and if there are none the verdict is `unknown`,
//! never `valid`. A compare-and-set counts as a read followed by a write: causal consistency allows two replicas to
//! succeed at the same time.

use std::time::Duration;

use serde_json::{Map, Value as Json};

use super::minimal::Prover;
use super::patterns::{Criterion, Pattern, PatternMatch, find_patterns, has_pattern};
use super::registers::{Accesses, INITIAL, MODELS, OpNode, Sessions, arrange};
use crate::check::Verdict;
use crate::check::counts;
use crate::check::models::show_value;
use crate::check::plain::{CheckOptions, PlainCheck, PlainResult, PlainViolation};
use crate::history::calls::Calls;
use crate::history::{Outcome, Value};

/// Total time limit for minimising proofs.
pub(super) const MAX_TIME: Duration = Duration::from_millis(1500);

/// Causal consistency.
pub static CAUSAL: PlainCheck = PlainCheck {
    name: "causal",
    about: "all clients see operations in causal order",
    models: MODELS,
    judge: |calls, options| judge(calls, options, Criterion::Plain),
};

pub static CAUSAL_CONVERGENCE: PlainCheck = PlainCheck {
    name: "causal-convergence",
    about: "all clients see operations in causal order, and order concurrent writes alike",
    models: MODELS,
    judge: |calls, options| judge(calls, options, Criterion::Convergent),
};

fn judge(calls: &Calls, options: &CheckOptions, notion: Criterion) -> Result<PlainResult, String> {
    let accesses = Accesses::new(calls, options)?;
    let sessions = arrange(&accesses.list, accesses.initial, &[]);
    let evidence = evidence(calls, &accesses, &sessions);
    if sessions.reads() == 0 {
        return Ok(nothing_read(&sessions, evidence));
    }
    let patterns = find_patterns(&sessions, calls.keys.len(), options.budget.memory_bytes, notion);
    let prover = Prover::new(&accesses, options.budget.within(MAX_TIME).end());
    let proofs =
        patterns.found.iter().map(|found| proof(calls, &accesses, &sessions, &prover, found, notion));
    let mut proofs: Vec<PlainViolation> = proofs.collect();
    deduplicate(&mut proofs);
    let reason = match patterns.given_up {
        true => Some(format!(
            "the clocks of {} sessions would take more than {} MiB",
            sessions.len(),
            options.budget.memory_bytes >> 20
        )),
        false => undecided_reason(&accesses, &sessions),
    };
    Ok(conclude(proofs, patterns.total, reason, evidence).given_up_if(patterns.given_up))
}

/// Builds the result; `undecided_reason` is the reason for `unknown` if there is no violation.
pub(super) fn conclude(
    proofs: Vec<PlainViolation>,
    total: u64,
    undecided_reason: Option<String>,
    evidence: Map<String, Json>,
) -> PlainResult {
    let (verdict, reason) = match (total, undecided_reason) {
        (0, None) => (Verdict::Valid, None),
        (0, why) => (Verdict::Unknown, why),
        _ => (Verdict::Invalid, None),
    };
    PlainResult { evidence, proofs, total, ..PlainResult::new(verdict, reason) }
}

/// How much there was to judge.
pub(super) fn evidence(calls: &Calls, accesses: &Accesses, sessions: &Sessions) -> Map<String, Json> {
    let keys = crate::sorted(accesses.list.iter().map(|access| access.key));
    let processes = crate::sorted(accesses.list.iter().map(|access| access.process));
    let ok = calls.calls.iter().filter(|call| call.outcome == Outcome::Ok).count();
    let (keys, processes, reads) = (keys.len() as u64, processes.len() as u64, sessions.reads() as u64);
    counts([("keys", keys), ("sessions", processes), ("operations", ok as u64), ("reads", reads)])
}

/// The result if no read could be judged.
pub(super) fn nothing_read(sessions: &Sessions, evidence: Map<String, Json>) -> PlainResult {
    let why = match sessions.left_out {
        0 => "no completed read: nothing could have been found",
        _ => "every value that was read was written more than once, so no read tells whose write it saw",
    };
    PlainResult { evidence, ..PlainResult::unknown(why) }
}

/// Why the verdict is `unknown` although nothing was found.
pub(super) fn undecided_reason(accesses: &Accesses, sessions: &Sessions) -> Option<String> {
    match (sessions.left_out, accesses.saw_not) {
        (0, 0) => None,
        (0, 1) => Some("1 failed compare-and-set saw another value, which this check cannot use".into()),
        (0, failed) => {
            Some(format!("{failed} failed compare-and-sets saw other values, which this check cannot use"))
        }
        (1, _) => Some("1 read found a value that was written more than once".into()),
        (reads, _) => Some(format!("{reads} reads found values that were written more than once")),
    }
}

pub(super) fn deduplicate(proofs: &mut Vec<PlainViolation>) {
    let mut seen: Vec<(&'static str, Value)> = Vec::new();
    proofs.retain(|proof| {
        let this = (proof.kind, proof.key.clone());
        let new = !seen.contains(&this);
        seen.push(this);
        new
    });
}

/// A chain of operations as text, each preceding the next.
pub(super) fn show_chain(calls: &Calls, show_chain: &[u32]) -> String {
    let said: Vec<String> =
        show_chain.iter().map(|call| calls.describe(&calls.calls[*call as usize])).collect();
    said.join(" → ")
}

/// Operations grouped by client, as text.
pub(super) fn in_sessions(calls: &Calls, ops: &[u32]) -> String {
    let mut ops = ops.to_vec();
    ops.sort_by_key(|call| calls.calls[*call as usize].process);
    let mut told = String::new();
    for (at, call) in ops.iter().enumerate() {
        let call = &calls.calls[*call as usize];
        let same = at > 0 && calls.calls[ops[at - 1] as usize].process == call.process;
        told.push_str(if same {
            ", then "
        } else if at > 0 {
            "; "
        } else {
            ""
        });
        told.push_str(&calls.describe(call));
    }
    told
}

/// Adds, for each write in `set`, a call that read its value, to prove that a write of unknown outcome took effect.
/// Prefers an acknowledged read; a compare-and-set of unknown outcome needs a witness itself.
pub(super) fn with_witnesses(calls: &Calls, sessions: &Sessions, set: &[u32]) -> Vec<u32> {
    let mut all = set.to_vec();
    let mut next = 0;
    while next < all.len() {
        let write = all[next];
        next += 1;
        let reads_it = |node: &&OpNode| {
            node.source < INITIAL && sessions.nodes[node.source as usize].call == write && node.call != write
        };
        let readers = sessions.nodes.iter().filter(reads_it).map(|node| node.call);
        let witness = readers.min_by_key(|call| calls.calls[*call as usize].outcome != Outcome::Ok);
        all.extend(witness.filter(|witness| !all.contains(witness)));
    }
    all
}

fn proof(
    calls: &Calls,
    accesses: &Accesses,
    sessions: &Sessions,
    prover: &Prover<'_>,
    found: &PatternMatch,
    notion: Criterion,
) -> PlainViolation {
    let keys = calls.keys.len();
    let bad = |sessions: &Sessions| has_pattern(sessions, keys, notion);
    let (ops, minimal) = prover
        .prove(&found.calls, &bad)
        .or_else(|| prover.prove(&with_witnesses(calls, sessions, &found.calls), &bad))
        .unwrap_or_else(|| (found.calls.clone(), false));
    let context = crate::sorted(
        found.chain.iter().copied().chain(prover.context(&ops)).filter(|call| !ops.contains(call)),
    );
    let key = match found.pattern {
        Pattern::CyclicCo => Value::Nil,
        Pattern::ThinAir => calls.keys[calls.calls[found.calls[0] as usize].key as usize].clone(),
        _ => calls.keys[found.key as usize].clone(),
    };
    let proof = PlainViolation {
        kind: found.pattern.name(),
        key,
        ops: by_invocation(calls, ops),
        minimal,
        context,
        states: Vec::new(),
        story: story(calls, accesses, found),
    };
    prover.with_sources(proof, |ops| prover.proves(ops, &bad))
}

/// Sorts by invocation and removes duplicates.
pub(super) fn by_invocation(calls: &Calls, mut ops: Vec<u32>) -> Vec<u32> {
    ops.sort_unstable_by_key(|call| calls.calls[*call as usize].invoke);
    ops.dedup();
    ops
}

fn story(calls: &Calls, accesses: &Accesses, found: &PatternMatch) -> String {
    let steps = show_chain(calls, &found.chain);
    let last = found.chain.last().map(|call| &calls.calls[*call as usize]);
    match (found.pattern, last) {
        (Pattern::ThinAir, Some(read)) => {
            let read_it = |access: &&super::registers::Access| {
                access.key == read.key && access.write == Some(read.output) && access.outcome == Outcome::Fail
            };
            let failed = accesses.list.iter().find(read_it).map(|access| access.process);
            let whose = failed.map_or("nobody wrote".into(), |process| {
                format!("nobody wrote: p{process} tried to, and failed")
            });
            format!("{}, which {whose}", calls.describe(read))
        }
        (Pattern::CyclicCo, _) => {
            format!("each of these comes before the next, and so the first before itself: {steps}")
        }
        (Pattern::WriteCoInitRead, Some(read)) => format!(
            "p{} read {}, which was there before all writes, although it could have known of a write: {steps}",
            read.process,
            show_value(calls, read.output)
        ),
        (Pattern::WriteCoRead, Some(read)) => format!(
            "p{} read {}, although it could have known that it was overwritten: {steps}",
            read.process,
            show_value(calls, read.output)
        ),
        _ => format!("no order of the writes agrees with all who read them: {steps}"),
    }
}
