//! The list of plain checks, and the ways to find one.
//!
//! # Adding a plain check
//!
//! A plain check needs nothing but operations, so it judges histories of any origin.
//!
//! 1. Write a file with a `PlainCheck`. Its head says what is checked, by which source, at what cost, and why
//!    that is sound.
//! 2. Add a row to `REGISTRY`, and one to `docs/reference/checks.md`. Unless it is for registers, name its
//!    loads in `Check::of` of the crate `checks`.
//! 3. For a level of the strength ladder, add a line to `LEVELS` in `check/ladder.rs`, and name it in the
//!    help of `src/cli/check/mod.rs`.
//! 4. Test it against an oracle that is written from the definition, as
//!    `crates/checks/tests/checks/linear_oracle/` is. A new kind of object needs a line in `OBJECTS` of
//!    `proofs.rs` beside that folder.

use super::check::PlainCheck;
use super::registration::Registration;
use crate::check::models::Model;
use crate::check::{isolation, levels, linearizability, objects};
use crate::history::Value;
use crate::history::calls::Calls;

/// All plain checks, in the order of messages and reports. A row here is all that makes a check known to the library,
/// to `harness check` and to workloads.
pub const REGISTRY: &[Registration] = &[
    Registration {
        reads_latest: true,
        // A single violation is enough for the verdict.
        counted: &[("keys_left", "key left undecided", "keys left undecided")],
        ..of_any_model(&linearizability::LINEARIZABILITY)
    },
    of_any_model(&levels::SEQUENTIAL),
    of_registers(&levels::CAUSAL_CONVERGENCE),
    of_registers(&levels::CAUSAL),
    Registration { for_workloads: false, ..of_registers(&levels::READ_YOUR_WRITES) },
    Registration { for_workloads: false, ..of_registers(&levels::MONOTONIC_READS) },
    Registration { for_workloads: false, ..of_registers(&levels::MONOTONIC_WRITES) },
    Registration { for_workloads: false, ..of_registers(&levels::WRITES_FOLLOW_READS) },
    Registration { for_workloads: false, timeless: false, ..of_registers(&levels::EVENTUAL) },
    of_registers(&levels::REGULAR),
    of_registers(&levels::SAFE),
    Registration { updates: &["add", "remove"], lost_write: Some("lost"), ..Registration::of(&objects::SET) },
    Registration { updates: &["add", "remove"], ..Registration::of(&objects::SET_VISIBLE) },
    of_counters(&objects::COUNTER),
    of_counters(&objects::COUNTER_VISIBLE),
    Registration { timeless: true, exclusive: &["generate"], ..Registration::of(&objects::UNIQUE_IDS) },
    of_queues(&objects::QUEUE),
    of_queues(&objects::AT_LEAST_ONCE),
    Registration { timeless: true, ..of_queues(&objects::AT_MOST_ONCE) },
    Registration { timeless: true, ..of_queues(&objects::QUEUE_ORDER) },
    Registration {
        timeless: true,
        updates: &["release", "unlock", "write"],
        ..Registration::of(&objects::LOCK)
    },
    Registration { timeless: true, updates: &["release", "unlock"], ..Registration::of(&objects::FENCING) },
    Registration { timeless: true, updates: &["open", "transfer"], ..Registration::of(&objects::BANK) },
    Registration { timeless: true, updates: &["open", "transfer"], ..Registration::of(&objects::BANK_TOTAL) },
    of_transactions(&isolation::STRICT_SERIALIZABLE),
    of_transactions(&isolation::STRONG_SESSION_SERIALIZABLE),
    of_transactions(&isolation::SERIALIZABLE),
    of_transactions(&isolation::STRONG_SNAPSHOT_ISOLATION),
    of_transactions(&isolation::STRONG_SESSION_SNAPSHOT_ISOLATION),
    of_transactions(&isolation::SNAPSHOT_ISOLATION),
    of_transactions(&isolation::REPEATABLE_READ),
    of_transactions(&isolation::READ_ATOMIC),
    of_transactions(&isolation::READ_COMMITTED),
    of_transactions(&isolation::READ_UNCOMMITTED),
];

const fn of_transactions(check: &'static PlainCheck) -> Registration {
    Registration {
        timeless: true,
        is_mutual: isolation::is_cycle,
        counted: &[("never_seen_again", "commit never seen again", "commits never seen again")],
        ..Registration::of(check)
    }
}

const fn of_counters(check: &'static PlainCheck) -> Registration {
    Registration {
        updates: &["add", "increment", "decrement", "inc", "dec"],
        is_mutual: |kind| kind == "diverged",
        ..Registration::of(check)
    }
}

const fn of_queues(check: &'static PlainCheck) -> Registration {
    Registration {
        updates: &["enqueue"],
        exclusive: &["dequeue"],
        counted: &[(
            "possibly_taken",
            "possibly taken by a dequeue of unknown outcome",
            "possibly taken by dequeues of unknown outcome",
        )],
        ..Registration::of(check)
    }
}

/// A consistency level of registers.
const fn of_registers(check: &'static PlainCheck) -> Registration {
    Registration {
        timeless: true,
        updates: &["write", "put", "delete"],
        is_mutual: |kind| ["not-sequential", "cyclic-co", "cyclic-cf"].contains(&kind),
        ..Registration::of(check)
    }
}

/// A consistency level of objects of any [`Model`].
const fn of_any_model(check: &'static PlainCheck) -> Registration {
    Registration {
        updates: &[
            "write",
            "put",
            "delete",
            "append",
            "add",
            "remove",
            "enqueue",
            "increment",
            "decrement",
            "inc",
            "dec",
        ],
        exclusive: &["dequeue"],
        ..of_registers(check)
    }
}

/// The checks of [`REGISTRY`].
pub static PLAIN: &[&PlainCheck] = &{
    let mut checks = [REGISTRY[0].check; REGISTRY.len()];
    let mut at = 0;
    while at < checks.len() {
        checks[at] = REGISTRY[at].check;
        at += 1;
    }
    checks
};

pub fn registration(name: &str) -> Option<&'static Registration> {
    REGISTRY.iter().find(|row| row.check.name == name)
}

pub fn find(name: &str) -> Option<&'static PlainCheck> {
    PLAIN.iter().copied().find(|check| check.name == name)
}

/// The check specific to objects of this model, regardless of the order of operations.
pub fn of_object(model: Model) -> Option<&'static PlainCheck> {
    // The checks of transactions are levels.
    PLAIN.iter().copied().find(|check| check.models == [model] && model != Model::MultiRegister)
}

/// The check for objects without a model: id generators, queues that are drained (a drain is many dequeues, which
/// do not take effect at one moment), Maelstrom's broadcasts, which need only arrive in the end, banks, and locks that
/// guard writes. A lock with tokens may have a lease, so it gets the check that claims less. `None` for any other history.
pub fn without_model(calls: &Calls) -> Option<&'static PlainCheck> {
    let names = calls.calls.iter().map(|call| calls.name(call));
    let used: Vec<&str> = crate::unique(names.filter(|name| *name != "snapshot")).collect();
    let only = |known: &[&str]| used.iter().all(|name| known.contains(name));
    let answers = |f: &'static str| {
        let answered = calls.calls.iter().filter(move |call| calls.name(call) == f);
        answered.map(|call| calls.values.get(call.output))
    };
    let is_map = |value: Value| matches!(value, Value::Json(text) if text.starts_with('{'));
    if used.contains(&"generate") && only(&["generate"]) {
        Some(&objects::UNIQUE_IDS)
    } else if used.contains(&"drain") && only(&["enqueue", "dequeue", "drain"]) {
        Some(&objects::QUEUE)
    } else if used.contains(&"broadcast") && only(&["broadcast", "read"]) {
        Some(&objects::SET)
    } else if only(&["open", "transfer", "read"])
        && (used.contains(&"transfer") || answers("read").any(is_map))
    {
        Some(&objects::BANK)
    } else if used.contains(&"acquire") && only(&["acquire", "write", "release"]) {
        let has_tokens = answers("acquire").any(|token| !matches!(token, Value::Nil | Value::Bool(_)));
        Some(if has_tokens { &objects::FENCING } else { &objects::LOCK })
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::plain::CheckOptions;
    use crate::history::import;

    /// The operations that the check `name` blames for its first violation. Each of `ops` is a function, its argument and
    /// its answer; they follow each other in time, each from a process of its own.
    fn blamed(name: &str, ops: &[(&str, &str, &str)]) -> Vec<u32> {
        let mut text = String::new();
        for (process, (f, input, output)) in ops.iter().enumerate() {
            for (kind, value) in [("invoke", input), ("ok", output)] {
                text += &format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n");
            }
        }
        let calls = import::read_from(text.as_bytes(), "h.edn".as_ref(), import::Options::default()).unwrap();
        let row = registration(name).unwrap();
        let model = row.check.models.first().copied().or(Model::infer(&calls).ok());
        let result = row.check.judge(&calls, &CheckOptions { model, ..CheckOptions::default() }).unwrap();
        row.blamed(&result.proofs[0], &calls)
    }

    #[test]
    fn the_answer_that_contradicts_the_others_is_blamed_and_no_update() {
        let stale = [("write", "1", "1"), ("write", "2", "2"), ("read", "nil", "1")];
        assert_eq!(blamed("linearizability", &stale), [2]);
        assert_eq!(blamed("regular", &stale), [2]);
        assert_eq!(blamed("set", &[("read", "nil", "#{1}"), ("add", "1", "1")]), [0]);
        assert_eq!(blamed("counter", &[("add", "1", "1"), ("read", "nil", "5")]), [1]);
    }

    #[test]
    fn a_check_that_gives_up_is_told_from_one_that_sees_too_little() {
        let has_given_up = |name: &str, text: &str| {
            let calls =
                import::read_from(text.as_bytes(), "h.edn".as_ref(), import::Options::default()).unwrap();
            let budget = crate::check::budget::Budget::new(std::time::Duration::MAX, 1 << 20);
            let options = CheckOptions { budget, ..CheckOptions::default() };
            let result = registration(name).unwrap().check.judge(&calls, &options).unwrap();
            assert_eq!(result.verdict, crate::check::Verdict::Unknown, "{name}");
            result.has_given_up
        };
        let concurrent = |f: &str, values: std::ops::Range<u32>| {
            let event = |kind, value| format!("{{:process {value} :type :{kind} :f :{f} :value {value}}}\n");
            ["invoke", "ok"].map(|kind| String::from_iter(values.clone().map(|it| event(kind, it)))).concat()
        };
        // Only a queue that gets a value twice needs a search.
        let queue = [("enqueue", 0..14), ("enqueue", 0..1), ("dequeue", 99..100)];
        assert!(has_given_up("linearizability", &queue.map(|(f, values)| concurrent(f, values)).concat()));
        let both_hold = concurrent("acquire", 1..2) + &concurrent("acquire", 2..3);
        assert!(!has_given_up("lock", &both_hold));
        assert!(has_given_up("lock", &(both_hold + &concurrent("release", 1..2).replace(":ok", ":fail"))));
        for (name, f) in [("sequential", "write"), ("regular", "write"), ("unique-ids", "generate")] {
            assert!(!has_given_up(name, &concurrent(f, 1..2)), "{name}");
        }
    }

    #[test]
    fn both_answers_are_blamed_for_a_value_that_may_be_returned_once() {
        assert_eq!(blamed("unique-ids", &[("generate", "nil", "7"), ("generate", "nil", "7")]), [0, 1]);
        let twice = [("enqueue", "1", "1"), ("dequeue", "nil", "1"), ("dequeue", "nil", "1")];
        assert_eq!(blamed("linearizability", &twice), [1, 2]);
    }
}
