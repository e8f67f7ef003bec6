//! The operations of a load of kind `custom`: their names, `[load.operations.NAME]`, `load.setup` and `load.final`.

use serde_json::{Value as Json, json};

use config::types::{by_hand, truth};
use config::{Field, Keys, Origin, Section, Val, did_you_mean, keys, list};
use loads::Load;
use loads::custom::{self, Declaration, Draw, MAX_DECLARATION_BYTES, MAX_DEPTH, MAX_OPERATIONS, Operation};

keys! {
    pub(super) struct CustomKeys {
        /// in a custom load, a table for each operation that differs from the default: a key, a unique number as input, and
        /// it changes something
        "operations" = by_hand(|| {
            json!({ "type": "object", "propertyNames": name_schema(), "additionalProperties": OperationKeys::schema() })
        });
        /// in a custom load, the operations before the clients begin, in order: each once, or once for each key if it has one
        "setup" = by_hand(name_schema).list("operations");
        /// in a custom load, the same after the faults are healed, at each node
        "final" = by_hand(name_schema).list("operations");
    }
}

keys! {
    struct OperationKeys {
        /// how its input is chosen: `"unique"`, `"key"`, `"none"`, `{ between = [1, 9] }`, `{ one-of = ["a", "b"] }`,
        /// `{ constant = 5 }`, `{ input-of = "NAME" }`, `{ output-of = "NAME" }`, or a table or list of these
        /// (default unique; none if it is `read-only`)
        "input" = by_hand(|| {
            json!({ "anyOf": [{ "enum": WORDS }, { "type": "object", "minProperties": 1 }, { "type": "array", "minItems": 1 }] })
        });
        /// whether it has a key
        "key" has_key: bool = truth().or(true);
        /// whether it changes nothing, so that it has failed if it gets no answer
        "read-only" read_only: bool = truth().or(false);
    }
}

const WORDS: [&str; 3] = ["unique", "key", "none"];
const WAYS: [&str; 5] = ["between", "one-of", "constant", "input-of", "output-of"];
const EXPECTED: &str = "expected \"unique\", \"key\", \"none\", { between = [1, 9] }, { one-of = […] }, { constant = … }, \
                        { input-of = \"NAME\" }, { output-of = \"NAME\" }, or a table or list of these";

pub(super) fn name_schema() -> Json {
    json!({ "type": "string", "pattern": "^[A-Za-z][A-Za-z0-9_-]{0,39}$" })
}

/// The load that `[load]` declares.
pub(super) fn load(section: &Section<'_>) -> Option<&'static Load> {
    let before = section.sink().count();
    let mix = section.required("mix", "mix = { reserve = 3, cancel = 1 }")?;
    let mix = mix.entries("a table such as { reserve = 3, cancel = 1 }")?;
    let mut named: Vec<(&str, &Origin)> = mix.iter().map(|(entry, _)| (&*entry.key, &entry.key_at)).collect();
    let [setup, end] = ["setup", "final"].map(|key| {
        let items = section.field(key).and_then(|field| field.items("operations")).unwrap_or_default();
        let listed: Vec<_> = items.iter().filter_map(|item| Some((item.text()?, &item.node.at))).collect();
        named.extend(&listed);
        listed.into_iter().map(|(name, _)| name.to_owned()).collect()
    });
    let mut declared = Declaration { operations: Vec::new(), setup, end };
    for (name, at) in named {
        if let Some((title, expected)) = Operation::refusal(name) {
            section.sink().fail(at, title, expected, None);
        } else if declared.operation(name).is_none() {
            if declared.operations.len() == MAX_OPERATIONS {
                let expected = format!("expected at most {MAX_OPERATIONS}");
                section.sink().fail(at, "the load has too many operations", expected, None);
                return None;
            }
            declared.operations.push(Operation::named(name));
        }
    }
    if section.sink().count() > before {
        return None;
    }
    let tables = section.field("operations").and_then(|field| field.entries("a table for each operation"));
    let mut sources = Vec::new();
    for (entry, field) in tables.unwrap_or_default() {
        let Some(place) = declared.operations.iter().position(|known| known.name == entry.key) else {
            let title = format!("`{}` is never performed", field.path);
            let expected = "expected its name in `load.mix`, if need be with the weight 0, in `load.setup` or in `load.final`";
            field.sink.fail(&entry.key_at, title, did_you_mean(&entry.key, names(&declared), expected), None);
            continue;
        };
        let mut own = Vec::new();
        if let Some(operation) = operation(&entry.key, &field, &mut own) {
            declared.operations[place] = operation;
        }
        sources.extend(own.into_iter().map(|source| (&entry.key, source)));
    }
    for (taker, source) in &sources {
        check_source(&declared, taker, source);
    }
    if section.sink().count() > before {
        return None;
    }
    declared.load().or_else(|| {
        let expected = format!("expected at most {} KiB in all", MAX_DECLARATION_BYTES >> 10);
        section.fail("the declarations of the operations are too long", expected, None);
        None
    })
}

fn names(declared: &Declaration) -> impl Iterator<Item = &str> {
    declared.operations.iter().map(|operation| &*operation.name)
}

/// An `input-of` or `output-of`, and where it stands.
type Source<'a> = (Draw, Field<'a>);

fn operation<'a>(name: &str, field: &Field<'a>, sources: &mut Vec<Source<'a>>) -> Option<Operation> {
    let table = field.section(&format!("[{}]", field.path), OperationKeys::keys())?;
    let OperationKeys { has_key, read_only } = OperationKeys::read_leniently(&table)?;
    let input = match table.field("input") {
        None if read_only => Draw::None,
        None => Draw::Unique,
        Some(field) if custom::is_too_deep(&json(&field)?) => {
            return field.refuse("is nested too deeply", format!("expected at most {MAX_DEPTH} levels"));
        }
        Some(field) => draw(&field, sources)?,
    };
    Some(Operation { name: name.to_owned(), has_key, read_only, input })
}

/// A bare value is not taken for a constant: then `{ betwen = [1, 9] }` would be a valid table.
fn draw<'a>(field: &Field<'a>, sources: &mut Vec<Source<'a>>) -> Option<Draw> {
    match &field.node.val {
        Val::Text(word) if word == "unique" => Some(Draw::Unique),
        Val::Text(word) if word == "key" => Some(Draw::Key),
        Val::Text(word) if word == "none" => Some(Draw::None),
        Val::Text(word) => field.refuse(format!("is {word:?}"), did_you_mean(word, WORDS, EXPECTED)),
        Val::List(items) if !items.is_empty() => {
            let items = field.items("inputs")?;
            items.iter().map(|item| draw(item, sources)).collect::<Option<_>>().map(Draw::List)
        }
        Val::Table(table) if !table.entries.is_empty() => {
            let mut members = field.entries("a table")?;
            match members.iter().find(|(entry, _)| WAYS.contains(&&*entry.key)) {
                Some((entry, value)) if members.len() == 1 => one_way(&entry.key, value, sources),
                Some((entry, _)) => {
                    field.refuse(format!("has other keys beside `{}`", entry.key), "expected it alone")
                }
                None => {
                    // The order in the file must not change what a seed gives.
                    members.sort_by_key(|(entry, _)| &entry.key);
                    let each =
                        members.iter().map(|(entry, it)| Some((entry.key.clone(), draw(it, sources)?)));
                    each.collect::<Option<_>>().map(Draw::Table)
                }
            }
        }
        Val::List(_) | Val::Table(_) => field.refuse("is empty", EXPECTED),
        other => field.refuse(format!("is {}", other.describe()), EXPECTED),
    }
}

fn one_way<'a>(way: &str, field: &Field<'a>, sources: &mut Vec<Source<'a>>) -> Option<Draw> {
    let (drawn, expected) = match (way, json(field)?) {
        ("constant", json) => return Some(Draw::Constant(json)),
        ("between", json) => {
            let range = serde_json::from_value(json).ok().filter(|(least, most): &(i64, i64)| least <= most);
            (range.map(|(least, most)| Draw::Between(least, most)), "two integers, the smaller first: [1, 9]")
        }
        ("one-of", json) => {
            let choices = json.as_array().filter(|choices| !choices.is_empty());
            (choices.cloned().map(Draw::OneOf), "a list of at least one value")
        }
        (_, json) => {
            let of = if way == "input-of" { Draw::InputOf } else { Draw::OutputOf };
            let drawn = json.as_str().map(|name| of(name.to_owned()));
            sources.extend(drawn.clone().map(|drawn| (drawn, field.clone())));
            (drawn, "the name of an operation")
        }
    };
    if drawn.is_none() {
        field.fail("cannot be chosen from", format!("expected {expected}"));
    }
    drawn
}

/// Reports an earlier operation from which `taker` could never take a value.
fn check_source(declared: &Declaration, taker: &str, (draw, field): &Source<'_>) {
    let name = draw.source().unwrap_or_default();
    let Some(source) = declared.operation(name) else {
        let expected = format!("expected {}", list(&Vec::from_iter(names(declared)), "or"));
        let title = format!("names an unknown operation: {name:?}");
        return field.fail(title, did_you_mean(name, names(declared), &expected));
    };
    let takes_inputs = source.input.parts().any(|part| matches!(part, Draw::InputOf(_)));
    if declared.setup.iter().any(|name| name == taker) {
        let title =
            "is in an operation of `load.setup`, whose inputs are chosen before anything is performed";
        field.fail(title, "expected another input");
    } else if matches!(draw, Draw::InputOf(_)) && source.input == Draw::None {
        field.fail(format!("is {name:?}, which has no input"), "expected `output-of`, or another operation");
    } else if matches!(draw, Draw::InputOf(_)) && takes_inputs {
        // Inputs that contain each other would grow without end.
        field.fail(
            format!("is {name:?}, whose input has an `input-of` itself"),
            "expected the operation that draws it",
        );
    }
}

fn json(field: &Field<'_>) -> Option<Json> {
    let json = match &field.node.val {
        Val::Text(text) => Some(text.as_str().into()),
        Val::Int(int) => i64::try_from(*int).ok().map(Json::from),
        Val::Float(float) => float.is_finite().then(|| Json::from(*float)),
        Val::Bool(truth) => Some((*truth).into()),
        Val::Date(_) => None,
        Val::List(_) => return field.items("values")?.iter().map(json).collect(),
        Val::Table(_) => {
            let members = field.entries("a table")?;
            return members.iter().map(|(entry, value)| Some((entry.key.clone(), json(value)?))).collect();
        }
    };
    if json.is_none() {
        field.fail("cannot be sent as JSON", "expected a string, a finite number of 64 bits, true or false");
    }
    json
}
