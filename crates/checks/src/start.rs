//! Suggests the initial state of an object when none was given.
//!
//! If the first read returns 0 and nobody wrote it, either the object started as 0 or the read is wrong; the history
//! does not tell. The verdict is that of the requested initial state. This module only computes a hint: an initial
//! state that the earliest reads suggest and with which the whole history is linearizable.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::Verdict;
use crate::linearizability::{Options, judge};
use crate::models::{Initial, Model, first_read, written};
use crate::plain::CheckOptions;
use histories::history::calls::{Call, Calls};
use histories::history::{Outcome, Value};

/// Time limit for each candidate.
const MAX_TIME: Duration = Duration::from_secs(1);
/// Maximum number of candidates.
const MAX_CANDIDATES: usize = 4;

/// An initial state, formatted as for `--initial`, that makes a non-linearizable history linearizable. `None` if the
/// initial state was given or no candidate works.
pub fn suggest(calls: &Calls, question: &CheckOptions) -> Option<String> {
    let model =
        question.model.filter(|_| question.initial == Initial::Default && !question.budget.is_over())?;
    let candidates = match model {
        Model::Register | Model::CasRegister | Model::EtcdCasRegister => values(calls),
        Model::MultiRegister => registers(calls),
        _ => return None,
    };
    let fits = |initial: &Initial| {
        let mut options = Options::new(model, initial.clone());
        options.prove = false;
        options.budget = question.budget.within(MAX_TIME);
        judge(calls, &options).is_ok_and(|judgement| judgement.verdict == Verdict::Valid)
    };
    candidates.into_iter().take(MAX_CANDIDATES).find(fits).map(|initial| show(&initial))
}

/// Successful calls, in order of completion.
fn completed(calls: &Calls) -> Vec<&Call> {
    let mut completed: Vec<&Call> = calls.calls.iter().filter(|call| call.outcome == Outcome::Ok).collect();
    completed.sort_unstable_by_key(|call| call.ret);
    completed
}

/// The first value read of each key.
fn values(calls: &Calls) -> Vec<Initial> {
    let mut seen = vec![false; calls.keys.len()];
    let mut values: Vec<Value> = Vec::new();
    for call in completed(calls) {
        let f = calls.name(call);
        let read = matches!(f, "read" | "get") && !calls.values.get(call.output).is_nil();
        if read && !std::mem::replace(&mut seen[call.key as usize], true) {
            let value = calls.values.get(call.output);
            if !values.contains(&value) {
                values.push(value);
            }
        }
    }
    values.into_iter().map(Initial::Value).collect()
}

/// The first value read of each register: once only for registers where no write explains it, once for all.
fn registers(calls: &Calls) -> Vec<Initial> {
    let mut first = BTreeMap::new();
    for call in completed(calls) {
        for (name, value) in first_read(&calls.values.get(call.output)) {
            first.entry(name).or_insert(value);
        }
    }
    let mut unexplained = first.clone();
    for (name, value) in calls.calls.iter().flat_map(|call| written(&calls.values.get(call.input))) {
        if unexplained.get(&name) == Some(&value) {
            unexplained.remove(&name);
        }
    }
    let mut candidates = vec![Initial::Registers(unexplained), Initial::Registers(first)];
    candidates.retain(|start| *start != Initial::Registers(BTreeMap::new()));
    candidates
}

fn show(initial: &Initial) -> String {
    match initial {
        Initial::Default => "nil".into(),
        Initial::Value(value) => value.plain(),
        Initial::Registers(registers) => {
            let each = registers.iter().map(|(name, value)| format!("{name}={}", value.plain()));
            each.collect::<Vec<_>>().join(",")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use histories::history::import::{Options as Reading, read_from};

    fn start(model: Model, text: &str) -> Option<String> {
        let calls = match read_from(text.as_bytes(), std::path::Path::new("h"), Reading::default()) {
            Ok(calls) => calls,
            Err(error) => panic!("{error}"),
        };
        suggest(&calls, &CheckOptions { model: Some(model), ..CheckOptions::default() })
    }

    #[test]
    fn only_an_initial_state_that_explains_every_read_is_suggested() {
        let read = |process: u32, value: &str| {
            format!(
                "{{:process {process} :type :invoke :f :read}}{{:process {process} :type :ok :f :read :value {value}}}"
            )
        };
        let write = "{:process 9 :type :invoke :f :write :value 1}{:process 9 :type :ok :f :write :value 1}";
        let zero = read(0, "0") + write;
        assert_eq!(start(Model::Register, &zero).as_deref(), Some("0"));
        assert_eq!(start(Model::CasRegister, &zero.replace('0', "2")).as_deref(), Some("2"));
        assert_eq!(start(Model::Register, &(zero.clone() + &read(1, "0"))), None, "1 had been written");
        assert_eq!(start(Model::Register, &(zero + &read(1, "1") + &read(1, "7"))), None);
        let txn = |value: &str| {
            format!(
                "{{:process 0 :type :invoke :f :txn :value {value}}}{{:process 0 :type :ok :f :txn :value {value}}}"
            )
        };
        let two = txn("[[:w :z 1] [:r :z 1] [:r :x 3]]") + &txn("[[:r :x 3] [:r :y \"a\"]]");
        assert_eq!(start(Model::MultiRegister, &two).as_deref(), Some("x=3,y=a"));
        assert_eq!(start(Model::MultiRegister, &(two + &txn("[[:r :x 4]]"))), None);
    }
}
