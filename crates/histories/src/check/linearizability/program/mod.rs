//! Linearizability against a model that is a program (`docs/guides/own-checkers.md`), for the other crates of `harness`.
//!
//! The search and the proofs are those of the built-in models. They get one of two machines for each object: a [`Table`] of
//! all steps if it has few states, else one that is [`Asking`] as it goes. One thread does all, as there is one program.

mod asking;
mod audit;
mod foresight;
mod model;
mod states;
mod table;
mod telling;

use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::atomic::AtomicBool;

use serde_json::Value as Json;

pub use self::model::Dialogue;

use self::asking::Asking;
use self::foresight::foresee;
use self::model::Model;
use self::table::Table;
use self::telling::{Proof, tell};
use super::judgement::KIND;
use super::options::{PROOF_TIME, proof_time};
use super::prover::Prover;
use super::search::{FIRST_STEPS, STEP_GROWTH, SearchResult, search};
use super::steps::steps;
use super::sweep::{DeadEnd, Limits};
use crate::check::budget::Budget;
use crate::check::machine::{Machine, SearchOp};
use crate::check::plain::{PlainResult, PlainViolation};
use crate::check::{Verdict, counts};
use crate::history::Outcome;
use crate::history::calls::{Calls, OPEN};

/// The size of a table that is worth asking for in the first round, for each call and besides. It grows with the rounds.
const CELLS_PER_CALL: usize = 16;
const FIRST_CELLS: usize = 512;
const MAX_CELLS: usize = 1 << 20;
/// Number of calls for which steps are asked ahead at once.
const FORESEEN_CALLS: usize = 10_000;
/// Search steps for each call in the first round, so that a long and easy history needs no second one.
const STEPS_PER_CALL: u64 = 256;
/// Number of objects with a legal order on which the model is audited, if it has refused something by then.
const AUDITED: usize = 8;
/// Number of kinds that an audit takes: of an object with a legal order, and before a violation is reported.
const SMALL_AUDIT: usize = 32;
const LARGE_AUDIT: usize = 512;

/// Judges a history. A violation comes with its diagram, which cannot be drawn without the model.
///
/// # Errors
/// A mistake of the model, as a sentence.
pub fn judge(
    calls: &Calls,
    budget: &Budget,
    dialogue: &mut dyn Dialogue,
    by_key: bool,
) -> Result<(PlainResult, Option<String>), String> {
    let mut judge = Judge {
        model: Model::new(dialogue, calls, by_key)?,
        calls,
        budget,
        by_key,
        audited: 0,
        foreseen: VecDeque::new(),
    };
    let (order, starts) = match by_key {
        true => calls.by_key(),
        false => ((0..calls.calls.len() as u32).collect(), vec![0, calls.calls.len() as u32]),
    };
    let parts = starts.windows(2).map(|range| &order[range[0] as usize..range[1] as usize]);
    let mut left: Vec<&[u32]> = parts.filter(|part| !part.is_empty()).collect();
    let completed = calls.calls.iter().filter(|call| call.outcome == Outcome::Ok).count() as u64;
    let mut evidence = counts([("keys", left.len() as u64), ("operations", completed)]);
    let (mut effort, mut reason, mut violation, mut total) = (1_u64, None, None, 0);
    // Each round searches the undecided objects for longer, until one is not linearizable.
    while !left.is_empty() && violation.is_none() {
        let round = std::mem::take(&mut left);
        for (at, part) in round.iter().copied().enumerate() {
            match judge.search(&round[at..], effort)? {
                SearchResult::Legal => {}
                SearchResult::Paused => left.push(part),
                SearchResult::GivenUp(why) => {
                    let key = &calls.keys[calls.calls[part[0] as usize].key as usize];
                    reason.get_or_insert(if by_key && !key.is_nil() {
                        format!("key {key}: {why}")
                    } else {
                        why
                    });
                }
                SearchResult::Stuck(stuck) => {
                    total += 1;
                    if violation.is_none() {
                        violation = Some(judge.prove(part, &stuck)?);
                    }
                }
            }
        }
        effort = effort.saturating_mul(STEP_GROWTH);
    }
    evidence.extend((!left.is_empty()).then(|| ("keys_left".to_owned(), Json::from(left.len()))));
    let has_given_up = reason.is_some();
    let (verdict, reason) = match reason {
        _ if violation.is_some() => (Verdict::Invalid, None),
        Some(why) => (Verdict::Unknown, Some(why)),
        None if completed == 0 => {
            (Verdict::Unknown, Some("no operation succeeded: nothing could have been found".into()))
        }
        None if !judge.model.has_refused => {
            let why = "the model accepted each completed operation in each state that it was asked about: nothing could have been found";
            (Verdict::Unknown, Some(why.into()))
        }
        None => (Verdict::Valid, None),
    };
    let (proof, diagram) = violation.unzip();
    let proofs = proof.into_iter().collect();
    let result = PlainResult { evidence, proofs, total, ..PlainResult::new(verdict, reason) }
        .affecting([(KIND, total)]);
    Ok((result.given_up_if(has_given_up), diagram.flatten()))
}

struct Judge<'a> {
    model: Model<'a>,
    calls: &'a Calls,
    budget: &'a Budget,
    by_key: bool,
    audited: usize,
    /// The states of the next objects, whose steps were asked for with those of an earlier one.
    foreseen: VecDeque<Vec<u32>>,
}

impl Judge<'_> {
    /// Searches for a legal order of the first of these objects, which are given by their calls. The others come next.
    fn search(&mut self, objects: &[&[u32]], effort: u64) -> Result<SearchResult, String> {
        let (calls, budget, order) = (self.calls, self.budget, objects[0]);
        let mut foreseen = self.foreseen.pop_front();
        if budget.is_over() {
            return Ok(SearchResult::GivenUp(format!("the time of {} was used up", budget.show())));
        }
        let kinds = self.model.kinds_of(order);
        let cells = (FIRST_CELLS + CELLS_PER_CALL * order.len()).saturating_mul(effort as usize);
        let steps = (FIRST_STEPS + STEPS_PER_CALL * order.len() as u64).saturating_mul(effort);
        let work = |machine: &mut dyn Machine| {
            let limits =
                Limits { budget, steps, steps_taken: Cell::new(0), cancelled: &AtomicBool::new(false) };
            let items = items(calls, machine, order)?;
            Ok::<_, String>(search(machine, &items, &limits))
        };
        let table =
            foreseen.is_none().then(|| Table::of(&mut self.model, &kinds, cells.min(MAX_CELLS), budget));
        let (found, states) = match table.flatten() {
            Some(mut table) => (work(&mut table)?, table.states),
            None => {
                if foreseen.is_none() && effort == 1 {
                    self.foresee(objects);
                    foreseen = self.foreseen.pop_front();
                }
                self.by_asking(&kinds, &foreseen.unwrap_or_default(), budget, work)?
            }
        };
        match &found {
            SearchResult::Stuck(stuck) => {
                let kinds = self.model.kinds_of(invoked_before(calls, order, stuck.until));
                audit::ask_again(&mut self.model, &kinds, &states, LARGE_AUDIT);
                audit::try_unknown_outcomes(&mut self.model, &kinds, &states);
            }
            SearchResult::Legal if self.audited < AUDITED || !self.model.has_refused => {
                self.audited += 1;
                audit::ask_again(&mut self.model, &kinds, &states, SMALL_AUDIT);
            }
            _ => {}
        }
        self.model.collect_garbage(std::iter::empty());
        self.model.mistake.take().map_or(Ok(found), Err)
    }

    /// Minimises the proof of an object that has no legal order.
    fn prove(&mut self, order: &[u32], stuck: &DeadEnd) -> Result<(PlainViolation, Option<String>), String> {
        let calls = self.calls;
        let before = invoked_before(calls, order, stuck.until);
        // What was invoked while one of these was open may explain its result.
        let ends = before.iter().map(|call| calls.calls[*call as usize].ret).filter(|ret| *ret != OPEN);
        let order = invoked_before(calls, order, ends.max().unwrap_or(stuck.until));
        let kinds = self.model.kinds_for_proof(order);
        let time = proof_time(PROOF_TIME, self.budget);
        let budget = Budget::new(time, self.budget.memory_bytes);
        let work = |machine: &mut dyn Machine| {
            let (ops, minimal) = Prover::new(calls, machine, order, time)?.among(before, stuck.until);
            Ok::<_, String>(Proof { steps: steps(calls, machine, order, &ops), ops, minimal })
        };
        let proof = match Table::of(&mut self.model, &kinds, MAX_CELLS, &budget) {
            Some(mut table) => work(&mut table)?,
            None => self.by_asking(&kinds, &[], &budget, work)?.0,
        };
        self.model.mistake.take().map_or(Ok(()), Err)?;
        Ok(tell(calls, order, self.by_key, stuck, proof))
    }

    /// Asks ahead for the first of these objects, and for as many of the others as can be remembered: they are mostly alike.
    fn foresee(&mut self, objects: &[&[u32]]) {
        let mut calls = 0;
        let has_room = |order: &&&[u32]| {
            calls += order.len();
            calls <= FORESEEN_CALLS
        };
        let objects = &objects[..objects.iter().take_while(has_room).count().max(1)];
        self.foreseen = foresee(&mut self.model, objects, self.budget).into();
    }

    /// Does some work with a machine that asks as it goes. Also returns the states that it has seen.
    fn by_asking<T>(
        &mut self,
        kinds: &[u32],
        foreseen: &[u32],
        budget: &Budget,
        work: impl Fn(&mut dyn Machine) -> Result<T, String>,
    ) -> Result<(T, Vec<u32>), String> {
        loop {
            let mut asking = Asking::new(&mut self.model, kinds, foreseen, budget);
            let done = work(&mut asking)?;
            if !asking.was_misled() {
                return Ok((done, asking.states));
            }
        }
    }
}

fn items(calls: &Calls, machine: &mut dyn Machine, order: &[u32]) -> Result<Vec<SearchOp>, String> {
    order.iter().filter_map(|call| machine.item(calls, *call, false).transpose()).collect()
}

fn invoked_before<'o>(calls: &Calls, order: &'o [u32], position: u32) -> &'o [u32] {
    &order[..order.partition_point(|call| calls.calls[*call as usize].invoke < position)]
}
