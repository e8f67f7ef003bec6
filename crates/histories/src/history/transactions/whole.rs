//! A history of transactions.

use std::sync::Arc;

use serde_json::Value as Json;

use super::decode::Decoder;
use super::steps::{Action, Step, Steps};
use crate::history::calls::{Call, Calls, ValueId};
use crate::history::hash::FastSet;
use crate::history::syntax::strings::Dialect;
use crate::history::{Outcome, Value};

/// Transactions over lists and registers, in the compact form that the checks of
/// [isolation levels](crate::check::isolation) work on. A transaction is identified by its index, from 0.
#[derive(Clone, Debug)]
pub struct Transactions {
    /// The process, positions and outcome of each. Their values mean nothing here.
    pub(crate) calls: Vec<Call>,
    pub(crate) steps: Arc<Steps>,
    /// The same transactions in each other order of events that the file may mean, with what is open.
    pub(crate) other_orders: Vec<(Transactions, &'static str)>,
    notes: Vec<String>,
    /// As [`Calls::final_reads`].
    final_reads: FastSet<u32>,
}

impl Transactions {
    /// Decodes calls, all of which must be transactions. Each keeps its index.
    ///
    /// # Errors
    /// Names the first operation that is no transaction, or that writes a value to a key for the second time.
    pub fn from_calls(calls: &Calls) -> Result<Self, String> {
        let mut decoder = Decoder::default();
        let unscanned = |decoder: &mut Decoder, id: ValueId| match calls.values.get(id) {
            Value::Json(text) if decoder.scan(text.as_bytes(), Dialect::Json).is_some() => Json::Null,
            other => other.to_json(),
        };
        for call in &calls.calls {
            let located = |why: String| format!("operation {}: {why}", call.invoke);
            let input = unscanned(&mut decoder, call.input);
            let txn = decoder.invoke(calls.name(call), call.key, &input).map_err(located)?;
            if call.outcome == Outcome::Ok {
                let output = unscanned(&mut decoder, call.output);
                decoder.complete(txn, &output).map_err(located)?;
            }
        }
        let steps = Arc::new(decoder.finish(calls.keys.clone()));
        Ok(Transactions {
            calls: calls.calls.clone(),
            steps,
            other_orders: Vec::new(),
            notes: calls.notes.clone(),
            final_reads: calls.final_reads.clone(),
        })
    }

    /// From calls whose inputs are the ids that the decoder of `steps` gave.
    pub(crate) fn of_decoded(calls: Calls, steps: Arc<Steps>) -> Self {
        let Calls { mut calls, notes, final_reads, .. } = calls;
        calls.sort_unstable_by_key(|call| call.input);
        Transactions { calls, steps, other_orders: Vec::new(), notes, final_reads }
    }

    /// The number of transactions, whatever their outcome.
    pub fn len(&self) -> usize {
        self.calls.len()
    }

    pub fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    /// Whether some key is no list, so that it may have an initial value.
    pub fn has_registers(&self) -> bool {
        let is_value = |step: &Step| matches!(step.action, Action::Write(_) | Action::Value(_));
        self.steps.all.iter().any(is_value)
    }

    /// Whether the system had been given time to settle before this transaction.
    pub(crate) fn is_final(&self, txn: u32) -> bool {
        self.final_reads.contains(&self.position(txn))
    }

    /// Whether a write was committed, or a read found anything.
    pub fn shows_a_write(&self) -> bool {
        self.steps.all.iter().any(|step| match step.action {
            Action::Append(_) | Action::Write(_) => self.calls[step.txn as usize].outcome == Outcome::Ok,
            Action::Unanswered | Action::Nothing => false,
            Action::Value(_) | Action::Prefix(_) | Action::Stray(_) => true,
        })
    }

    /// Warnings from reading the history, as sentences.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    /// The position of a transaction's invocation. Reports call the one at position 7 `T7`.
    ///
    /// # Panics
    /// If there is no such transaction.
    pub fn position(&self, txn: u32) -> u32 {
        self.calls[txn as usize].invoke
    }

    /// A short description: `T7 (p3) read x=[1], appended 2 to y`.
    ///
    /// # Panics
    /// If there is no such transaction.
    pub fn describe(&self, txn: u32) -> String {
        format!("T{} {}", self.position(txn), self.describe_steps(txn))
    }

    /// The same without its name.
    pub(crate) fn describe_steps(&self, txn: u32) -> String {
        const MAX_STEPS: usize = 8;
        let Call { process, outcome, .. } = self.calls[txn as usize];
        let all = self.steps.of(txn);
        let mut told: Vec<String> = all.clone().take(MAX_STEPS).map(|step| self.steps.show(step)).collect();
        told.extend((all.len() > MAX_STEPS).then(|| format!("and {} more", all.len() - MAX_STEPS)));
        let outcome = match outcome {
            Outcome::Ok => "",
            Outcome::Fail => ", failed",
            Outcome::Info => ", outcome unknown",
        };
        format!("(p{process}{outcome}) {}", told.join(", "))
    }
}
