//! Histories in which nothing could have been found, and which are therefore not `valid`.

use crate::linearizability::observations;
use crate::models::Model;
use crate::plain;
use histories::history::calls::{Call, Calls, OPEN};
use histories::history::{Outcome, Value};

/// So many operations of one kind do not all fail by chance, as a few compare-and-sets may.
const MANY: u64 = 20;

pub(super) const NOTHING_WRITTEN: &str =
    "no read follows an update that took effect: nothing could have been missed";

/// Why no check could have found anything; `None` if one could.
pub(super) fn why(calls: &Calls, model: Option<Model>) -> Option<&'static str> {
    if calls.calls.iter().all(|call| call.outcome != Outcome::Ok) {
        Some("no operation succeeded: nothing could have been found")
    } else if model.is_some_and(|model| observations(calls, model) == 0) {
        Some("no completed read: nothing could have been found")
    } else if !looks_after_an_update(calls) {
        Some(NOTHING_WRITTEN)
    } else {
        never_served(calls).map(|_| "one kind of operation never succeeded, so it was not tested")
    }
}

/// A function that was often invoked and never succeeded, and how often.
pub(super) fn never_served(calls: &Calls) -> Option<(&str, u64)> {
    let mut tried = vec![Some(0); calls.functions.len()];
    // Where no failure has an error, as in Knossos' data, that of a compare-and-set is its ordinary answer.
    let is_answer =
        |call: &&Call| call.outcome == Outcome::Fail && !calls.has_errors() && calls.name(call) == "cas";
    for call in calls.calls.iter().filter(|call| !is_answer(call)) {
        let count = &mut tried[usize::from(call.f)];
        *count = count.filter(|_| call.outcome != Outcome::Ok).map(|count: u64| count + 1);
    }
    let mut unserved = calls.functions.iter().zip(tried).filter_map(|(f, count)| Some((&**f, count?)));
    // Maelstrom replaces a client by an operation that cannot succeed.
    unserved.find(|(f, count)| *count >= MANY && *f != "crash")
}

/// What an operation does for a look at the state.
#[derive(Clone, Copy)]
enum Role {
    Read,
    Update,
    /// Its success is both, as that of a compare-and-set.
    Both,
    /// It creates the initial state.
    Neither,
}

fn role(f: &str) -> Role {
    match f {
        "read" | "get" | "dequeue" | "drain" => Role::Read,
        "open" => Role::Neither,
        "broadcast" | "transfer" => Role::Update,
        _ if plain::registration("linearizability").is_some_and(|row| !row.is_informed_by(f)) => Role::Update,
        _ => Role::Both,
    }
}

/// Whether some read could have missed an update of its key. One of unknown outcome counts if the read found something,
/// and so does the initial state if no update was tried.
fn looks_after_an_update(calls: &Calls) -> bool {
    let roles: Vec<Role> = calls.functions.iter().map(|f| role(f)).collect();
    // By key: the invocation of the first update that succeeded, and of the first that may have.
    let mut first = vec![[OPEN; 2]; calls.keys.len()];
    for call in &calls.calls {
        let [certain, possible] = &mut first[call.key as usize];
        match (roles[usize::from(call.f)], call.outcome) {
            (Role::Both, Outcome::Ok) => return true,
            (Role::Update, Outcome::Ok) => *certain = call.invoke.min(*certain),
            // A bank has balances whether or not a transfer took effect.
            (Role::Update | Role::Both, Outcome::Info) if calls.name(call) != "transfer" => {
                *possible = call.invoke.min(*possible);
            }
            _ => {}
        }
    }
    if calls.calls.iter().all(|call| matches!(roles[usize::from(call.f)], Role::Read)) {
        // A counter that was left alone has to show 0, which is an answer.
        let shows = |value: &Value| !is_empty(value) || value.plain() == "0";
        return calls.calls.iter().any(|call| shows(&calls.values.get(call.output)));
    }
    calls.calls.iter().any(|call: &Call| {
        let [certain, possible] = first[call.key as usize];
        match (roles[usize::from(call.f)], call.outcome) {
            (Role::Read, Outcome::Ok) => {
                certain < call.ret || possible < call.ret && !is_empty(&calls.values.get(call.output))
            }
            // In some models a refusal shows the state.
            (Role::Both, Outcome::Fail) => certain < call.ret,
            _ => false,
        }
    })
}

fn is_empty(value: &Value) -> bool {
    value.is_nil() || ["", "0", "[]", "{}"].contains(&&*value.plain())
}
