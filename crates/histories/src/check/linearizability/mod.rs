//! Linearizability: each operation appears to take effect at one moment between its invocation and its completion
//! (Herlihy & Wing 1990).
//!
//! Chooses an algorithm for each key. [`zones`] for registers with distinct written values, [`sets`] for sets that only grow and
//! [`queues`] for queues with distinct values take O(n log n); [`search`] is for everything else.
//! Keys are judged separately if the model allows it, in parallel on all cores. Every
//! invalid verdict comes with a [`Failure`], a minimal set of operations that proves it ([`proof`]).

mod check;
mod judgement;
mod lookahead;
mod lost;
mod open;
mod options;
#[doc(hidden)]
pub mod program;
mod proof;
mod prover;
mod queues;
mod relax;
mod search;
mod sets;
mod steps;
mod supply;
mod sweep;
mod table;
mod timeline;
mod zones;

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

pub use self::judgement::{Failure, Judgement};
pub use self::options::Options;
pub use check::{LINEARIZABILITY, observations};
pub use timeline::{order_until_impossible, picture, timeline};

use self::judgement::KeyVerdict;
use self::options::{Object, machine, register_functions};
use self::search::{FIRST_STEPS, STEP_GROWTH, SearchResult};
use self::sweep::Limits;
use self::zones::{RegisterFunctions, Scratch, Zones};
use super::Verdict;
use super::machine::{Machine, SearchOp};
use super::models::Model;
use crate::history::Value;
use crate::history::calls::Calls;

/// Judges a history.
///
/// # Errors
/// If the model does not know the history's operations or the initial value does not fit it.
pub fn judge(calls: &Calls, options: &Options) -> Result<Judgement, String> {
    // Report errors before starting threads.
    machine(options)?;
    let (order, starts) = match options.object.by_key() {
        true => calls.by_key(),
        false => ((0..calls.calls.len() as u32).collect(), vec![0, calls.calls.len() as u32]),
    };
    let keys: Vec<usize> = (0..starts.len() - 1).filter(|key| starts[*key] < starts[key + 1]).collect();
    let part = |key: usize| &order[starts[key] as usize..starts[key + 1] as usize];
    let steps_taken = AtomicU64::new(0);
    let verdicts = judge_keys(calls, options, &keys, &part, &steps_taken)?;
    let mut judgement = Judgement {
        verdict: Verdict::Valid,
        reason: None,
        keys: keys.len(),
        keys_by_zones: verdicts.iter().filter(|(_, _, by_zones)| *by_zones).count(),
        keys_invalid: 0,
        keys_left: 0,
        steps: steps_taken.into_inner(),
        failure: None,
    };
    for (key, verdict, _) in verdicts {
        let name = if options.object.by_key() { calls.keys[key].clone() } else { Value::Nil };
        match verdict {
            KeyVerdict::Legal => {}
            KeyVerdict::Undecided => judgement.keys_left += 1,
            KeyVerdict::Unknown(why) => {
                judgement.verdict = judgement.verdict.max(Verdict::Unknown);
                let whose = if name.is_nil() { String::new() } else { format!("key {name}: ") };
                judgement.reason.get_or_insert(whose + &why);
            }
            bad => {
                judgement.verdict = Verdict::Invalid;
                judgement.keys_invalid += 1;
                if judgement.failure.is_none() {
                    judgement.failure = Some(proof::explain(calls, options, part(key), name, &bad)?);
                }
            }
        }
    }
    if judgement.verdict == Verdict::Invalid {
        judgement.reason = None;
    }
    Ok(judgement)
}

type KeyResult = (usize, KeyVerdict, bool);

/// Judges all keys; results are in their order. Each round searches the undecided keys for longer. Stops as soon as one
/// key is not linearizable and leaves the others undecided.
fn judge_keys<'a>(
    calls: &Calls,
    options: &Options,
    keys: &[usize],
    part: &(impl Fn(usize) -> &'a [u32] + Sync),
    steps_taken: &AtomicU64,
) -> Result<Vec<KeyResult>, String> {
    let (mut all, mut left) = (Vec::with_capacity(keys.len()), keys.to_vec());
    let mut steps = if keys.len() > 1 { FIRST_STEPS } else { u64::MAX };
    // The first round completes for all keys, so that the result does not depend on timing.
    let mut proven = None;
    loop {
        let round = Round { calls, options, steps, steps_taken, proven: proven.as_ref() };
        let results = round.judge(&left, part)?;
        let undecided = |(_, verdict, _): &KeyResult| matches!(verdict, KeyVerdict::Undecided);
        let is_proof = |(_, verdict, _): &KeyResult| {
            matches!(verdict, KeyVerdict::Conflict(_) | KeyVerdict::Stuck(_) | KeyVerdict::Proven(_))
        };
        let over = results.iter().any(is_proof) || !results.iter().any(undecided);
        left = results.iter().filter(|result| undecided(result)).map(|(key, ..)| *key).collect();
        all.extend(results.into_iter().filter(|result| over || !undecided(result)));
        if over {
            all.sort_unstable_by_key(|(key, ..)| *key);
            return Ok(all);
        }
        proven = Some(AtomicBool::new(false));
        steps = steps.saturating_mul(STEP_GROWTH);
    }
}

/// One round over all undecided keys.
struct Round<'a> {
    calls: &'a Calls,
    options: &'a Options,
    steps: u64,
    steps_taken: &'a AtomicU64,
    /// Set once a key is not linearizable, to cancel the round; `None` in the first round.
    proven: Option<&'a AtomicBool>,
}

impl Round<'_> {
    /// Uses several threads if there is enough work.
    fn judge<'a>(
        &self,
        keys: &[usize],
        part: &(impl Fn(usize) -> &'a [u32] + Sync),
    ) -> Result<Vec<KeyResult>, String> {
        const CALLS_PER_THREAD: usize = 20_000;
        let next = AtomicUsize::new(0);
        let work = || -> Result<Vec<KeyResult>, String> {
            let mut judge = KeyJudge::new(self)?;
            let mut done = Vec::new();
            while let Some(key) = keys.get(next.fetch_add(1, Ordering::Relaxed)) {
                let (verdict, by_zones) = judge.judge(part(*key))?;
                done.push((*key, verdict, by_zones));
            }
            Ok(done)
        };
        let enough =
            if self.proven.is_some() { usize::MAX } else { self.calls.calls.len() / CALLS_PER_THREAD + 1 };
        // Asking for the cores reads files, which takes longer than judging a small history.
        let threads = match keys.len().min(enough) {
            ..2 => 1,
            wanted => std::thread::available_parallelism().map_or(1, usize::from).min(wanted),
        };
        if threads < 2 {
            return work();
        }
        let results = std::thread::scope(|scope| {
            let others: Vec<_> = (1..threads).map(|_| scope.spawn(work)).collect();
            let mut results = vec![work()];
            for other in others {
                results.push(match other.join() {
                    Ok(result) => result,
                    Err(panic) => std::panic::resume_unwind(panic),
                });
            }
            results
        });
        let mut all = Vec::with_capacity(keys.len());
        for result in results {
            all.append(&mut result?);
        }
        Ok(all)
    }
}

struct KeyJudge<'a> {
    round: &'a Round<'a>,
    machine: Box<dyn Machine>,
    zones: Option<(RegisterFunctions, Scratch)>,
    items: Vec<SearchOp>,
}

impl<'a> KeyJudge<'a> {
    fn new(round: &'a Round<'a>) -> Result<Self, String> {
        let Round { calls, options, .. } = *round;
        let zones = if options.search_only { None } else { register_functions(calls, options) };
        let zones = zones.map(|register_functions| (register_functions, Scratch::new(calls)));
        let mut machine = machine(options)?;
        let all: Vec<u32> = (0..calls.calls.len() as u32).collect();
        machine.learn(calls, &all)?;
        Ok(KeyJudge { round, machine, zones, items: Vec::new() })
    }

    fn judge(&mut self, order: &[u32]) -> Result<(KeyVerdict, bool), String> {
        if let Some((register_functions, scratch)) = &mut self.zones {
            match zones::judge(self.round.calls, order, register_functions, scratch) {
                Zones::Legal => return Ok((KeyVerdict::Legal, true)),
                Zones::Conflict(conflict) => return Ok((KeyVerdict::Conflict(conflict), true)),
                Zones::NotDistinct => {}
            }
        }
        let Round { calls, options, .. } = *self.round;
        let of_clients = || {
            let is_of_client = |index: &u32| calls.name(&calls.calls[*index as usize]) != "snapshot";
            Vec::from_iter(order.iter().copied().filter(is_of_client))
        };
        let decided = match options.object {
            Object::Model(Model::Set, _) if !options.search_only => sets::judge(calls, &of_clients()),
            Object::Model(Model::Queue, _) if !options.search_only => {
                queues::judge(calls, &of_clients(), options)
            }
            _ => None,
        };
        if let Some(verdict) = decided {
            return Ok((verdict, true));
        }
        self.items.clear();
        for index in order {
            self.items.extend(self.machine.item(self.round.calls, *index, false)?);
        }
        self.machine.prune(&mut self.items);
        let never = AtomicBool::new(false);
        let cancelled = self.round.proven.unwrap_or(&never);
        let limits = Limits {
            budget: &self.round.options.budget,
            steps: self.round.steps,
            steps_taken: Cell::new(0),
            cancelled,
        };
        let found = search::search(&mut *self.machine, &self.items, &limits);
        self.round.steps_taken.fetch_add(limits.steps_taken.get(), Ordering::Relaxed);
        if matches!(found, SearchResult::Stuck(_)) {
            cancelled.store(true, Ordering::Relaxed);
        }
        let verdict = match found {
            SearchResult::Legal => KeyVerdict::Legal,
            SearchResult::Stuck(stuck) => KeyVerdict::Stuck(stuck),
            SearchResult::GivenUp(why) => KeyVerdict::Unknown(why),
            SearchResult::Paused => KeyVerdict::Undecided,
        };
        Ok((verdict, false))
    }
}
