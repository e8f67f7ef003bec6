//! The keys of `[load]` that shape the inputs of operations, and that only some kinds of load have.

use serde_json::json;

use super::custom::CustomKeys;
use config::types::{Type, one_of, whole};
use config::{Field, Keys, Section, Val, keys, list};
use loads::{Inputs, LOADS, Load, Values};

/// Sums of such numbers are exact in every language.
const MAX_AMOUNT: i64 = 1_000_000;

keys! {
    pub(super) struct InputKeys {
        /// `unique`: no value is written twice in a run. `small`, as in Maelstrom: sets get the elements 0, 1, 2 …, registers the
        /// values 0 to 4, and each key of transactions 1, 2, 3 …
        "values" values: Values = one_of(&Values::ALL).or(Inputs::default().values);
        /// the least and the most that is added to a counter; they may be negative
        "amounts" amounts: (i64, i64) =
            Type::new(amounts_schema, amounts).or(format!("{:?}", <[_; 2]>::from(Inputs::default().amounts)));
        /// the most steps of a transaction with small values
        "steps" steps: u32 = whole(1..=1000_u32).or(Inputs::default().steps);
        /// in `kafka` and in transactions with small values, the number of writes after which a fresh key takes the place of one
        "writes-per-key" writes_per_key: u32 = whole(1..=1_000_000_u32).or(Inputs::default().writes_per_key);
        ..CustomKeys;
    }
}

pub(super) fn inputs(section: &Section<'_>, kind: &Load) -> Option<Inputs> {
    let names = InputKeys::keys().iter().map(|key| key.name);
    let foreign: Vec<&str> = names.filter(|name| !kind.settings.contains(name)).collect();
    for name in &foreign {
        let having = LOADS.iter().filter(|load| load.settings.contains(name));
        let having: Vec<String> = having.map(|load| format!("\"{load}\"")).collect();
        let title = format!("applies only to loads of kind {}", list(&having, "or"));
        section.reject(name, title, format!("expected no `{name}`"));
    }
    let section = section.without(&foreign);
    let InputKeys { values, amounts, steps, writes_per_key } = InputKeys::read(&section)?;
    let inputs = Inputs { values, amounts, steps, writes_per_key };
    let counts_writes = (kind.counts_writes)(&inputs);
    if counts_writes {
        for name in ["rotate", "zipf"] {
            let title = "does not apply to keys that are replaced after `writes-per-key`";
            section.reject(name, title, format!("expected no `{name}`"));
        }
    } else {
        for name in ["steps", "writes-per-key"] {
            section.reject(name, "applies only to small values", "expected `values = \"small\"` beside it");
        }
    }
    if values == Values::Small || counts_writes {
        for name in ["once", "value-size"] {
            section.reject(name, "does not apply to small values", format!("expected no `{name}`"));
        }
    }
    Some(inputs)
}

fn amounts_schema() -> serde_json::Value {
    let amount = json!({ "type": "integer", "minimum": -MAX_AMOUNT, "maximum": MAX_AMOUNT });
    json!({ "type": "array", "minItems": 2, "maxItems": 2, "items": amount })
}

fn amounts(field: &Field<'_>) -> Option<(i64, i64)> {
    let amount = |item: &Field<'_>| match item.node.val {
        Val::Int(amount) => {
            i64::try_from(amount).ok().filter(|amount| (-MAX_AMOUNT..=MAX_AMOUNT).contains(amount))
        }
        _ => None,
    };
    let given: Vec<Option<i64>> = field.items("integers")?.iter().map(amount).collect();
    match given[..] {
        [Some(least), Some(most)] if least <= most => Some((least, most)),
        _ => {
            let expected = format!(
                "expected two integers from -{MAX_AMOUNT} to {MAX_AMOUNT}, the smaller first: [-5, 4]"
            );
            field.refuse("is not a range of amounts", expected)
        }
    }
}
