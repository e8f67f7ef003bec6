//! The keys of `[load]` that shape the inputs of operations, and that only some kinds of load have.

use serde_json::json;

use super::{custom, or_default, whole_schema};
use config::{Field, Key, Section, Val, key, list};
use loads::{Inputs, LOADS, Load, Values};

/// Sums of such numbers are exact in every language.
const MAX_AMOUNT: i64 = 1_000_000;
const MAX_STEPS: u64 = 1000;
const MAX_WRITES_PER_KEY: u64 = 1_000_000;

pub(super) const KEYS: &[Key] = &[
    key(
        "values",
        "`unique`: no value is written twice in a run. `small`, as in Maelstrom: sets get the elements 0, 1, 2 …, registers the \
         values 0 to 4, and each key of transactions 1, 2, 3 … (default unique)",
        || json!({ "enum": Values::NAMES }),
    ),
    key(
        "amounts",
        "the least and the most that is added to a counter; they may be negative (default [1, 5])",
        || {
            let amount = json!({ "type": "integer", "minimum": -MAX_AMOUNT, "maximum": MAX_AMOUNT });
            json!({ "type": "array", "minItems": 2, "maxItems": 2, "items": amount })
        },
    ),
    key("steps", "the most steps of a transaction with small values (default 4)", || {
        whole_schema(1, MAX_STEPS)
    }),
    key(
        "writes-per-key",
        "in `kafka` and in transactions with small values, the number of writes after which a fresh key takes the place of one \
         (default 16)",
        || whole_schema(1, MAX_WRITES_PER_KEY),
    ),
];

pub(super) fn inputs(section: &Section<'_>, kind: &Load) -> Option<Inputs> {
    let field = |name: &str| {
        let field = section.field(name)?;
        if !kind.settings.contains(&name) {
            let having = LOADS.iter().filter(|load| load.settings.contains(&name));
            let having: Vec<String> = having.map(|load| format!("\"{load}\"")).collect();
            return field.refuse(
                format!("applies only to loads of kind {}", list(&having, "or")),
                format!("expected no `{name}`"),
            );
        }
        Some(field)
    };
    custom::KEYS.iter().for_each(|key| drop(field(key.name)));
    let usual = Inputs::default();
    let values = or_default(field("values"), usual.values, |field| {
        field.word(&Values::NAMES).and_then(Values::from_name)
    });
    let amounts = or_default(field("amounts"), usual.amounts, amounts);
    let whole = |name: &str, default: u32, most: u64| {
        or_default(field(name), default, |field| {
            if !(kind.counts_writes)(&Inputs { values: values?, ..usual }) {
                field.fail("applies only to small values", "expected `values = \"small\"` beside it");
            }
            u32::try_from(field.whole(1..=most)?).ok()
        })
    };
    let steps = whole("steps", usual.steps, MAX_STEPS);
    let writes_per_key = whole("writes-per-key", usual.writes_per_key, MAX_WRITES_PER_KEY);
    let inputs =
        Inputs { values: values?, amounts: amounts?, steps: steps?, writes_per_key: writes_per_key? };
    if inputs.values == Values::Small || (kind.counts_writes)(&inputs) {
        for (name, field) in
            ["once", "value-size"].into_iter().filter_map(|name| Some((name, section.field(name)?)))
        {
            field.fail("does not apply to small values", format!("expected no `{name}`"));
        }
    }
    if (kind.counts_writes)(&inputs) {
        for (name, field) in
            ["rotate", "zipf"].into_iter().filter_map(|name| Some((name, section.field(name)?)))
        {
            field.fail(
                "does not apply to keys that are replaced after `writes-per-key`",
                format!("expected no `{name}`"),
            );
        }
    }
    Some(inputs)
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
