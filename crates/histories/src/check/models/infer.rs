//! Infers the model of a history from the names of its functions.
//!
//! A name that only one kind of object uses is decisive: `acquire`, `enqueue`, `append`, `cas` … Names common to
//! several objects (`read`, `get`) are not. `add` may belong to a set or a counter; the values that were read tell them
//! apart. If names are contradictory or leave several models the user has to choose: with a wrong model a correct
//! system would look broken.
//!
//! Two models have compare-and-set. `cas-register` claims less (neither a failed one nor a completed read of nil proves
//! anything), so it is the default. In Jepsen's etcd logs, as stored by Porcupine, both are observations. A register in
//! EDN or Jepsen's JSON with reads of nil is also taken as a `cas-register`, because Knossos treats such a read on any
//! register as a value that was not recorded. Wherever a read of nil is taken so, that is a guess, and the other
//! meaning is returned as an [`Ambiguity`].

use super::multi::{is_transaction, read};
use super::{Model, items};
use crate::history::Outcome;
use crate::history::calls::{Calls, ValueId};
use crate::history::import::Format;

/// The functions of a model, and those that identify it.
struct Vocabulary {
    model: Model,
    identifying: &'static [&'static str],
    others: &'static [&'static str],
}

const VOCABULARIES: [Vocabulary; 8] = [
    Vocabulary { model: Model::MultiRegister, identifying: &["txn"], others: &[] },
    Vocabulary { model: Model::Mutex, identifying: &["acquire", "release", "lock", "unlock"], others: &[] },
    Vocabulary { model: Model::Queue, identifying: &["enqueue", "dequeue"], others: &[] },
    Vocabulary {
        model: Model::KvAppend,
        identifying: &["append"],
        others: &["get", "put", "read", "write", "delete"],
    },
    Vocabulary {
        model: Model::CasRegister,
        identifying: &["cas"],
        others: &["read", "write", "get", "put", "delete"],
    },
    Vocabulary {
        model: Model::Counter,
        identifying: &["increment", "inc", "decrement", "dec"],
        others: &["add", "read", "get"],
    },
    Vocabulary { model: Model::Set, identifying: &["remove"], others: &["add", "read"] },
    // Last, because other models also have `put` and `write`.
    Vocabulary { model: Model::Register, identifying: &["write", "put", "delete"], others: &["read", "get"] },
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InferredModel {
    pub model: Model,
    /// Another possible interpretation.
    pub ambiguity: Option<Ambiguity>,
}

/// Another interpretation of the same answers. If it changes the verdict, only the user can decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ambiguity {
    /// The model of the other interpretation, which claims more; `None` if the answers may carry no information at all.
    pub stricter: Option<Model>,
    /// Message for the user if the verdict depends on it.
    pub why: &'static str,
}

const MEANING_OF_NIL: Ambiguity = Ambiguity {
    stricter: Some(Model::Register),
    why: "what a completed read of nil means decides here: nothing was found (--model register: a violation), or its \
          value was not recorded, as in Knossos' data (--model cas-register)",
};

const MEANING_OF_NIL_WITH_CAS: Ambiguity = Ambiguity {
    stricter: Some(Model::EtcdCasRegister),
    why: "what a completed read of nil means decides here: nothing was found (--model etcd-cas-register: a violation), \
          or its value was not recorded, as in Knossos' data (--model cas-register)",
};

const READS_MAY_BE_UNRECORDED: Ambiguity = Ambiguity {
    stricter: None,
    why: "every read of every transaction is nil: nothing was found (--model multi-register: a violation), or what was read \
          was not recorded",
};

impl Model {
    /// Infers the model of a history.
    ///
    /// # Errors
    /// Names the candidates if the functions fit several models or none.
    pub fn infer(calls: &Calls) -> Result<Model, String> {
        Model::infer_read_as(calls, None).map(|told| told.model)
    }

    /// As [`Model::infer`], for a history imported from `format`.
    ///
    /// # Errors
    /// As [`Model::infer`].
    pub fn infer_read_as(calls: &Calls, format: Option<Format>) -> Result<InferredModel, String> {
        let used = used(calls);
        // Jepsen's long-fork test calls read-only transactions `read`, and the others `write`.
        let of_transactions = !calls.calls.is_empty()
            && calls.calls.iter().all(|call| is_transaction(&calls.values.get(call.input)));
        let told = if of_transactions { Model::MultiRegister } else { by_names(&used, calls)? };
        let jepsen = matches!(format, Some(Format::JepsenEdn | Format::JepsenJson));
        let certain = |model| InferredModel { model, ambiguity: None };
        Ok(match told {
            Model::CasRegister if format == Some(Format::PorcupineLog) => certain(Model::EtcdCasRegister),
            Model::Register if format == Some(Format::PorcupineKv) => certain(Model::KvAppend),
            Model::Register if jepsen && reads_nil(calls) => {
                InferredModel { model: Model::CasRegister, ambiguity: Some(MEANING_OF_NIL) }
            }
            Model::CasRegister if reads_nil(calls) => {
                InferredModel { model: told, ambiguity: Some(MEANING_OF_NIL_WITH_CAS) }
            }
            Model::MultiRegister if reads_nothing(calls) => {
                InferredModel { model: told, ambiguity: Some(READS_MAY_BE_UNRECORDED) }
            }
            told => certain(told),
        })
    }
}

/// Functions used by operations; [`Calls::functions`] also contains those of faults.
fn used(calls: &Calls) -> Vec<&str> {
    let mut seen = vec![false; calls.functions.len()];
    for call in &calls.calls {
        if let Some(seen) = seen.get_mut(usize::from(call.f)) {
            *seen = true;
        }
    }
    let names = calls.functions.iter().zip(seen).filter(|(_, seen)| *seen).map(|(name, _)| &**name);
    names.filter(|name| *name != "snapshot").collect()
}

fn by_names(used: &[&str], calls: &Calls) -> Result<Model, String> {
    let knows = |vocabulary: &&Vocabulary, name: &str| {
        vocabulary.identifying.contains(&name) || vocabulary.others.contains(&name)
    };
    let told: Vec<&Vocabulary> = VOCABULARIES
        .iter()
        .filter(|vocabulary| used.iter().any(|name| vocabulary.identifying.contains(name)))
        .filter(|vocabulary| used.iter().all(|name| knows(vocabulary, name)))
        .collect();
    if let Some(vocabulary) = told.first() {
        return Ok(vocabulary.model);
    }
    let list = used.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
    match used {
        [] => Ok(Model::Register),
        _ if used.contains(&"add") && used.iter().all(|name| ["add", "read", "get"].contains(name)) => {
            set_or_counter(calls, &list)
        }
        ["read"] | ["get"] | ["read", "get"] | ["get", "read"] => {
            let nothing = |id: ValueId| id == ValueId::NIL;
            match calls.calls.iter().all(|call| nothing(call.output)) {
                // No value was observed, so any model gives the same verdict.
                true => Ok(Model::Register),
                false => Err(which(&list, &[Model::Register, Model::Counter, Model::Set])),
            }
        }
        _ => {
            let some =
                |vocabulary: &&Vocabulary| used.iter().any(|name| vocabulary.identifying.contains(name));
            let near: Vec<Model> =
                VOCABULARIES.iter().filter(some).map(|vocabulary| vocabulary.model).collect();
            let near = match near.as_slice() {
                [] => String::new(),
                [only] => format!("; nearest is {only}"),
                several => format!("; parts of it are {}", or(several)),
            };
            Err(format!("no model knows all of {list}{near}"))
        }
    }
}

fn set_or_counter(calls: &Calls, list: &str) -> Result<Model, String> {
    let (mut lists, mut numbers, mut is_read) = (false, false, false);
    for call in calls.calls.iter().filter(|call| call.outcome == Outcome::Ok) {
        let read = calls.functions.get(usize::from(call.f)).is_some_and(|name| &**name != "add");
        is_read |= read;
        if !read || call.output == ValueId::NIL {
            continue;
        }
        let value = calls.values.get(call.output);
        lists |= items(&value).is_some();
        numbers |= matches!(value, crate::history::Value::Number(_));
    }
    match (lists, numbers) {
        (true, false) => Ok(Model::Set),
        (false, true) => Ok(Model::Counter),
        // Nothing was observed, so both give the same verdict, and a set takes any element.
        _ if !is_read => Ok(Model::Set),
        _ => Err(which(list, &[Model::Set, Model::Counter])),
    }
}

fn which(list: &str, candidates: &[Model]) -> String {
    format!("the model cannot be told from {list}: it may be {}", or(candidates))
}

/// `set or counter`
fn or(models: &[Model]) -> String {
    let names: Vec<&str> = models.iter().map(|model| model.name()).collect();
    match names.as_slice() {
        [] => String::new(),
        [only] => (*only).to_owned(),
        [first @ .., last] => format!("{} or {last}", first.join(", ")),
    }
}

/// Whether there are completed transactions, and all their reads returned nil.
fn reads_nothing(calls: &Calls) -> bool {
    let answered = calls.calls.iter().filter(|call| call.outcome == Outcome::Ok);
    let mut found = answered.flat_map(|call| read(&calls.values.get(call.output))).peekable();
    found.peek().is_some() && found.all(|value| value.is_nil())
}

fn reads_nil(calls: &Calls) -> bool {
    calls.calls.iter().any(|call| {
        call.outcome == Outcome::Ok
            && call.output == ValueId::NIL
            && calls.functions.get(usize::from(call.f)).is_some_and(|f| matches!(&**f, "read" | "get"))
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::{Counter, Initial, KvAppend, MultiRegister, Mutex, Queue, RawOp, Register, Set, Spec};
    use super::*;
    use crate::history::Value;
    use crate::history::import::{Options, read_from};

    /// Operations as `f` or `f value`, each completed with that value.
    fn infer(ops: &[&str], format: Option<Format>) -> Result<Model, String> {
        let mut text = "{:process :nemesis :type :info :f :start :value nil}\n".to_owned();
        for op in ops {
            let (f, value) = op.split_once(' ').unwrap_or((op, "nil"));
            text += &format!("{{:process 0 :type :invoke :f :{f} :value {value}}}");
            text += &format!("{{:process 0 :type :ok :f :{f} :value {value}}}\n");
        }
        let options = Options { format: Some(Format::JepsenEdn), keyed: Some(false) };
        let calls = read_from(text.as_bytes(), Path::new("h"), options).map_err(|error| error.to_string())?;
        Model::infer_read_as(&calls, format).map(|told| told.model)
    }

    #[test]
    fn a_guessed_model_comes_with_the_other_interpretation() {
        let ambiguity = |text: &str, format| {
            let options = Options { format: Some(Format::JepsenEdn), keyed: Some(false) };
            let calls = read_from(text.as_bytes(), Path::new("h"), options).expect("it is whole");
            Model::infer_read_as(&calls, Some(format))
                .expect("it has a model")
                .ambiguity
                .map(|ambiguity| ambiguity.stricter)
        };
        let read = |value: &str| {
            format!("{{:process 0 :type :invoke :f :read}}{{:process 0 :type :ok :f :read :value {value}}}")
        };
        let write = "{:process 0 :type :invoke :f :write :value 1}{:process 0 :type :ok :f :write :value 1}";
        let cas = "{:process 0 :type :invoke :f :cas :value [1 2]}";
        let nil = format!("{write}{}", read("nil"));
        assert_eq!(ambiguity(&nil, Format::JepsenEdn), Some(Some(Model::Register)));
        assert_eq!(ambiguity(&nil, Format::Jsonl), None, "ours say what was found");
        assert_eq!(ambiguity(&format!("{write}{}", read("1")), Format::JepsenEdn), None, "no read of nil");
        assert_eq!(ambiguity(&format!("{nil}{cas}"), Format::JepsenEdn), Some(Some(Model::EtcdCasRegister)));
        let txn = |value: &str| {
            format!(
                "{{:process 0 :type :invoke :f :txn :value {value}}}{{:process 0 :type :ok :f :txn :value {value}}}"
            )
        };
        let unread = txn("[[:w :x 1]]") + &txn("[[:r :x nil]]");
        assert_eq!(ambiguity(&unread, Format::JepsenEdn), Some(None));
        assert_eq!(ambiguity(&(unread + &txn("[[:r :x 1]]")), Format::JepsenEdn), None, "reads are recorded");
    }

    #[test]
    fn function_names_identify_the_model() {
        for (ops, model) in [
            (&["read 3", "write 3"][..], Model::Register),
            (&["get", "put", "delete"], Model::Register),
            (&["read", "cas"], Model::CasRegister),
            (&["get", "append"], Model::KvAppend),
            (&["get", "put", "append"], Model::KvAppend),
            (&["enqueue", "dequeue"], Model::Queue),
            (&["dequeue"], Model::Queue),
            (&["acquire"], Model::Mutex),
            (&["lock", "unlock"], Model::Mutex),
            (&["txn"], Model::MultiRegister),
            (&["add 3", "read [3]"], Model::Set),
            (&["add 3", "remove 3"], Model::Set),
            (&["add 3", "read 3"], Model::Counter),
            (&["increment", "read 3"], Model::Counter),
            (&["read"], Model::Register),
            (&[], Model::Register),
        ] {
            assert_eq!(infer(ops, None), Ok(model), "{ops:?}");
        }
        for (ops, why) in [
            (&["add 3", "read"][..], "the model cannot be told from `add`, `read`: it may be set or counter"),
            (&["read 3"], "the model cannot be told from `read`: it may be register, counter or set"),
            (&["read", "generate"], "no model knows all of `read`, `generate`"),
            (&["read", "enqueue"], "no model knows all of `read`, `enqueue`; nearest is queue"),
            (
                &["cas", "enqueue"],
                "no model knows all of `cas`, `enqueue`; parts of it are queue or cas-register",
            ),
        ] {
            assert_eq!(infer(ops, None), Err(why.to_owned()), "{ops:?}");
        }
    }

    #[test]
    fn the_format_decides_the_meaning_of_nil_and_failure() {
        for (ops, format, model) in [
            (&["read", "cas"][..], Format::PorcupineLog, Model::EtcdCasRegister),
            (&["read", "cas"], Format::JepsenEdn, Model::CasRegister),
            (&["read", "write"], Format::PorcupineLog, Model::Register),
            (&["read", "write"], Format::JepsenEdn, Model::CasRegister),
            (&["read 1", "write 1"], Format::JepsenEdn, Model::Register),
            (&["read", "write"], Format::Jsonl, Model::Register),
            (&["get", "put"], Format::PorcupineKv, Model::KvAppend),
        ] {
            assert_eq!(infer(ops, Some(format)), Ok(model), "{ops:?} {format}");
        }
    }

    /// Checks that the vocabularies match the specifications.
    #[test]
    fn vocabularies_match_the_specifications() {
        let names: Vec<&str> = VOCABULARIES
            .iter()
            .flat_map(|known| known.identifying.iter().chain(known.others).copied())
            .collect();
        fn knows(spec: Result<impl Spec, String>, f: &str) -> bool {
            let raw = RawOp { f, input: &Value::Nil, output: &Value::Nil, outcome: Outcome::Info };
            match spec.expect("the default start suits every model").decode(raw) {
                Ok(_) => true,
                Err(why) => !why.contains("knows"),
            }
        }
        let initial = Initial::Default;
        for vocabulary in &VOCABULARIES {
            for name in &names {
                let known = match vocabulary.model {
                    Model::Register | Model::CasRegister | Model::EtcdCasRegister => {
                        knows(Register::new(vocabulary.model, &initial), name)
                    }
                    Model::MultiRegister => knows(MultiRegister::new(&initial), name),
                    Model::KvAppend => knows(KvAppend::new(&initial), name),
                    Model::Counter => knows(Counter::new(&initial), name),
                    Model::Set => knows(Set::new(&initial), name),
                    Model::Queue => knows(Queue::new(&initial), name),
                    Model::Mutex => knows(Mutex::new(&initial), name),
                };
                let listed = vocabulary.identifying.contains(name) || vocabulary.others.contains(name);
                assert_eq!(known, listed, "{} and {name}", vocabulary.model);
            }
        }
    }
}
