//! `sequential`: sequential consistency (Lamport 1979).
//!
//! **Definition.** There is one order of all operations on all keys that respects each process's own order and in which
//! each operation has the result that the specification requires. Unlike linearizability, it ignores real time and is
//! not local: keys that are sequentially consistent separately need not be so together (Herlihy & Wing 1990, §3.3). An
//! operation of unknown outcome may be at any position after its process's earlier operations, or missing.
//!
//! **Algorithm.** Deciding it is NP-complete even with distinct values (Gibbons & Korach 1997), so these steps are
//! tried in order:
//! 1. Linearizability, which implies it and is decided fast for registers with distinct values.
//! 2. For registers, necessary conditions: the bad patterns of causal convergence (see [`CAUSAL`](super::CAUSAL)),
//!    which is implied; then the consequences of each read ([`saturate`](super::saturate)) until nothing more follows
//!    or a cycle appears. In between, an order is guessed and checked ([`guess`](super::guess)).
//! 3. An exhaustive search with memoisation ([`search`](super::search)). It first tries the order of invocation, so it
//!    quickly finds an order for nearly linearizable histories. If it finishes, the verdict is exact.
//!
//! Beyond the budget the verdict is `unknown`.
//!
//! **Complexity.** Step 2: rounds × operations × sessions. Step 3: at most (operations per process)^processes × states.
//!
//! **Soundness.** `valid` is based on an order that was found; `invalid` on a violated implied level, a cycle in what
//! every order must contain, or an exhausted search. The proof is minimised with the same search.

use std::time::Duration;

use serde_json::{Map, Value as Json};

use super::causal::{by_invocation, in_sessions, show_chain, with_witnesses};
use super::guess::find_order;
use super::minimal::{Prover, minimise};
use super::patterns::{Criterion, Pattern, find_patterns};
use super::registers::{Accesses, INITIAL, MODELS, OpNode, Sessions, arrange};
use super::saturate::{SaturationResult, saturate};
use super::search::{Hints, SearchResult, Searcher};
use crate::check::Verdict;
use crate::check::budget::Budget;
use crate::check::counts;
use crate::check::linearizability::{Options, judge as linearizable, observations};
use crate::check::models::Model;
use crate::check::plain::{CheckOptions, PlainCheck, PlainResult, PlainViolation};
use crate::history::calls::Calls;
use crate::history::{Outcome, Value};

/// Time limit for minimising the proof.
const MAX_TIME: Duration = Duration::from_millis(2000);
/// Time limit for the search for an order; more time seldom helps.
const MAX_SEARCH_TIME: Duration = Duration::from_secs(5);
/// Time limit for one search while minimising; an operation that remains undecided stays in the proof.
const STEP_TIME: Duration = Duration::from_millis(250);

pub static SEQUENTIAL: PlainCheck = PlainCheck {
    name: "sequential",
    about: "all operations seem to take effect one after another, in an order that agrees with each client's own",
    models: &[],
    judge,
};

fn judge(calls: &Calls, question: &CheckOptions) -> Result<PlainResult, String> {
    let budget = question.budget;
    let mut answer = PlainResult::new(Verdict::Valid, None);
    let model = question.model.unwrap_or(Model::Register);
    answer.evidence = evidence(calls, model);
    let mut options = Options::new(model, question.initial.clone());
    options.prove = false;
    options.budget = budget.within((budget.left() / 4).min(MAX_SEARCH_TIME));
    if linearizable(calls, &options)?.verdict == Verdict::Valid {
        if observations(calls, model) == 0 {
            let evidence = answer.evidence;
            return Ok(PlainResult {
                evidence,
                ..PlainResult::unknown("no completed read: nothing could have been found")
            });
        }
        return Ok(answer);
    }
    let mut searcher = Searcher::new(calls, model, &question.initial)?;
    let mut hints = Hints::default();
    let accesses = MODELS.contains(&model).then(|| Accesses::new(calls, question)).transpose()?;
    let invalid = |answer: PlainResult, proof: PlainViolation, searcher: &mut Searcher<'_>| {
        let proof = match &accesses {
            Some(accesses) => Prover::new(accesses, budget.within(MAX_TIME).end())
                .with_sources(proof, |ops| is_proof(searcher, ops) == Some(true)),
            None => proof,
        };
        PlainResult { verdict: Verdict::Invalid, proofs: vec![proof], total: 1, ..answer }
    };
    if let Some(accesses) = &accesses {
        match necessary_conditions(calls, question, accesses, &mut searcher) {
            Ok(None) => return Ok(answer),
            Ok(Some(known)) => hints = known,
            Err(proof) => return Ok(invalid(answer, *proof, &mut searcher)),
        }
    }
    match searcher.search(None, &hints, &budget.within(MAX_SEARCH_TIME)) {
        SearchResult::Ordered => Ok(answer),
        SearchResult::None => {
            let all: Vec<u32> = (0..calls.calls.len() as u32).collect();
            let proof = minimal_proof(
                calls,
                all,
                &mut searcher,
                &budget,
                "no order of the operations agrees with all their results",
            );
            Ok(invalid(answer, proof, &mut searcher))
        }
        SearchResult::GivenUp(why) => {
            Ok(PlainResult { verdict: Verdict::Unknown, reason: Some(why), ..answer }.given_up_if(true))
        }
    }
}

fn evidence(calls: &Calls, model: Model) -> Map<String, Json> {
    let processes = crate::sorted(calls.calls.iter().map(|call| call.process));
    let keys = crate::sorted(calls.calls.iter().map(|call| call.key));
    let ok = calls.calls.iter().filter(|call| call.outcome == Outcome::Ok).count() as u64;
    let (keys, processes, reads) =
        (keys.len() as u64, processes.len() as u64, observations(calls, model) as u64);
    counts([("keys", keys), ("sessions", processes), ("operations", ok), ("reads", reads)])
}

/// Checks necessary conditions. Returns hints for the search, or `None` if an order was found; or the proof that there
/// is no order.
fn necessary_conditions(
    calls: &Calls,
    question: &CheckOptions,
    accesses: &Accesses,
    searcher: &mut Searcher<'_>,
) -> Result<Option<Hints>, Box<PlainViolation>> {
    let sessions = arrange(&accesses.list, accesses.initial, &[]);
    let keys = calls.keys.len();
    let patterns = find_patterns(&sessions, keys, question.budget.memory_bytes, Criterion::Convergent);
    if let Some(found) = patterns.found.first() {
        let story = match found.pattern {
            Pattern::ThinAir => format!("{}, which nobody wrote", show_chain(calls, &found.chain)),
            pattern => format!(
                "not even causally {} ({}): {}",
                if pattern == Pattern::CyclicCf { "convergent" } else { "consistent" },
                pattern.name(),
                show_chain(calls, &found.chain)
            ),
        };
        let prover = Prover::new(accesses, question.budget.within(MAX_TIME).end());
        let set = prover.with_deciding_writes(&with_witnesses(calls, &sessions, &found.calls));
        let mut proof = minimal_proof(calls, set, searcher, &question.budget, &story);
        let context = found.chain.iter().copied().filter(|call| !proof.ops.contains(call));
        proof.context.extend(context);
        proof.context.sort_unstable();
        proof.context.dedup();
        return Err(Box::new(proof));
    }
    let ends = &|call: u32| calls.calls[call as usize].ret;
    if accesses.saw_not == 0 && find_order(calls, &sessions, &question.budget) {
        return Ok(None);
    }
    if let SaturationResult::Forced(forced) = saturate(&sessions, keys, &question.budget, ends) {
        let read = |node: &OpNode| {
            (node.source < INITIAL).then(|| (node.call, sessions.nodes[node.source as usize].call))
        };
        return Ok(Some(Hints { forced, reads: sessions.nodes.iter().filter_map(read).collect() }));
    }
    // The causes of the cycle are spread over the history, so find them by trial.
    let prover = Prover::new(accesses, question.budget.within(MAX_TIME).end());
    let all: Vec<u32> = accesses.list.iter().map(|access| access.call).collect();
    let unbounded = Budget::new(Duration::MAX, usize::MAX);
    let cyclic =
        |sessions: &Sessions| matches!(saturate(sessions, keys, &unbounded, ends), SaturationResult::Cycle);
    let set = prover.prove(&all, &cyclic).map_or(all, |(set, _)| set);
    let story = format!("no order has room for all of these: {}", in_sessions(calls, &set));
    Err(Box::new(minimal_proof(calls, set, searcher, &question.budget, &story)))
}

/// Whether there is no order if all but `kept` are relaxed; `None` if that was not decided in time.
fn is_proof(searcher: &mut Searcher<'_>, kept: &[u32]) -> Option<bool> {
    match searcher.search(Some(kept), &Hints::default(), &Budget::new(STEP_TIME, 256 << 20)) {
        SearchResult::Ordered => Some(false),
        SearchResult::None => Some(true),
        SearchResult::GivenUp(_) => None,
    }
}

/// Reduces the proof `set` to a minimal one.
fn minimal_proof(
    calls: &Calls,
    set: Vec<u32>,
    searcher: &mut Searcher<'_>,
    budget: &Budget,
    story: &str,
) -> PlainViolation {
    let deadline = budget.within(MAX_TIME).end();
    let (ops, minimal) = minimise(set, deadline, |kept| is_proof(searcher, kept));
    let keys: Vec<u32> = ops.iter().map(|call| calls.calls[*call as usize].key).collect();
    let one = keys.first().copied().filter(|first| keys.iter().all(|key| key == first));
    PlainViolation {
        kind: "not-sequential",
        key: one.map_or(Value::Nil, |key| calls.keys[key as usize].clone()),
        ops: by_invocation(calls, ops),
        minimal,
        context: Vec::new(),
        states: Vec::new(),
        story: story.into(),
    }
}
