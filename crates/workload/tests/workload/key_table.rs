//! The table of keys in `docs/reference/`, generated from their definitions, and that of faults. `UPDATE_DOCS=1` rewrites the first.

use std::fmt::Write as _;

use config::types::duration_schema;
use serde_json::Value as Json;
use workload::fault::kinds::FAULTS;
use workload::fault::target::Target;
use workload::schema::schema;

const BEGIN: &str = "<!-- keys:begin -->\n";
const END: &str = "<!-- keys:end -->";
const HEAD: &str = "| key | value | default | meaning |\n|---|---|---|---|\n";
/// The keys that only the harness writes, each with its table.
const WRITTEN: [(&str, &str); 5] = [
    ("cluster", "commands-outside"),
    ("cluster", "absent"),
    ("cluster", "doubts"),
    ("fault", "draws"),
    ("director", "skip-faults"),
];

fn is_target(schema: &Json) -> bool {
    schema["anyOf"] == Target::schema()["anyOf"]
}

/// The forms that a value may have: the schema's alternatives, or the schema itself.
fn forms(schema: &Json) -> Vec<&Json> {
    let alternatives = ["anyOf", "oneOf"].iter().find_map(|word| schema[word].as_array());
    match alternatives {
        Some(alternatives) if schema["type"].is_null() && !is_target(schema) => {
            alternatives.iter().flat_map(forms).collect()
        }
        _ => vec![schema],
    }
}

/// The values that `schema` allows, in words.
fn values(schema: &Json) -> String {
    let mut words: Vec<String> = forms(schema).into_iter().map(form).collect();
    words.dedup();
    words.join(", ")
}

fn form(schema: &Json) -> String {
    if is_target(schema) {
        return "nodes".to_owned();
    }
    if let Some(words) = schema["enum"].as_array() {
        return words.iter().map(|word| format!("`{word}`")).collect::<Vec<_>>().join(", ");
    }
    if let Some(word) = schema.get("const") {
        return format!("`{word}`");
    }
    let pattern = schema["pattern"].as_str().unwrap_or_default();
    match schema["type"].as_str() {
        Some("string") if schema["pattern"] == duration_schema()["pattern"] => "duration".to_owned(),
        Some("string") if pattern.contains("[bB](/s") => "size per second".to_owned(),
        Some("string") if pattern.contains("[bB]") => "size".to_owned(),
        Some(kind @ ("integer" | "number")) => {
            // The largest integer of TOML is no limit worth stating.
            let most = schema["maximum"].as_f64().filter(|most| *most < i64::MAX as f64);
            match (schema["minimum"].as_f64(), most) {
                (Some(least), Some(most)) => format!("{kind} {least}–{most}"),
                (Some(least), None) => format!("{kind} ≥ {least}"),
                (None, _) => kind.to_owned(),
            }
        }
        Some("object") => "table".to_owned(),
        Some("array") => "list".to_owned(),
        Some(kind) => kind.to_owned(),
        None => panic!("a value without a type: {schema}"),
    }
}

/// The described keys of a table. Those without a description, such as the operations of `mix`, are explained by
/// their table. Those that are [`WRITTEN`] are listed apart.
fn keys(table: &Json) -> impl Iterator<Item = (&String, &Json)> {
    let all = table["properties"].as_object().into_iter().flatten();
    let is_written = |name: &str| WRITTEN.iter().any(|(_, written)| *written == name);
    all.filter(move |(name, key)| key["description"].is_string() && !is_written(name.as_str()))
}

/// A key's description and the default with which it ends, if any.
fn described(key: &Json) -> (&str, &str) {
    let description = key["description"].as_str().unwrap();
    match description.strip_suffix(')').and_then(|open| open.rsplit_once(" (default")) {
        Some((meaning, default)) => (meaning, default.trim_start_matches([':', ' '])),
        None => (description, ""),
    }
}

fn is_required(table: &Json, name: &str) -> bool {
    table["required"].as_array().is_some_and(|names| names.contains(&name.into()))
}

fn row(table: &Json, prefix: &str, name: &str) -> String {
    let key = &table["properties"][name];
    let (meaning, default) = described(key);
    // Their descriptions go through all kinds of load, which is too much for a cell.
    let meaning = match (prefix, name) {
        ("", "kind") => "which [kind of load](loads.md) the clients send",
        ("", "mix") => {
            "the operations and their relative weights; each [kind of load](loads.md) has its own, and a default"
        }
        _ => meaning,
    };
    let default = if is_required(table, name) { "required" } else { default };
    format!("| `{prefix}{name}` | {} | {default} | {} |\n", values(key), meaning.replace('|', "\\|"))
}

/// A row for each key of `table`, each followed by those of the keys inside it.
fn rows(table: &Json, prefix: &str) -> String {
    let mut text = String::new();
    for (name, key) in keys(table) {
        text += &row(table, prefix, name);
        text.extend(
            forms(key)
                .into_iter()
                .chain([&key["items"]])
                .map(|inner| rows(inner, &format!("{prefix}{name}."))),
        );
    }
    text
}

/// The table of the plain top-level keys, then a section for each TOML table.
fn tables(document: &Json) -> String {
    let (mut top, mut sections) = (HEAD.to_owned(), String::new());
    for (name, key) in keys(document) {
        let (heading, table) = match key.get("items") {
            Some(item) => (format!("[[{name}]]"), item),
            None => (format!("[{name}]"), key),
        };
        if keys(table).next().is_none() {
            top += &row(document, "", name);
            continue;
        }
        let (first, rest) = described(key).0.split_at(1);
        let required = if is_required(document, name) { " Required." } else { "" };
        write!(sections, "\n### `{heading}`\n\n{}{rest}.{required}\n", first.to_uppercase()).unwrap();
        match name.as_str() {
            // tests/tidy/ requires a row for each check on that page.
            "checks" => {
                sections += "The keys are the names in [Checks](checks.md), and those of your own [checkers](../guides/own-checkers.md). It is required unless there are such.\n"
            }
            "group" | "job" => {
                let cluster = &document["properties"]["cluster"]["properties"];
                let (same, own): (Vec<_>, Vec<_>) =
                    keys(table).partition(|(name, key)| cluster[name] == **key);
                let same = Vec::from_iter(same.iter().map(|(name, _)| format!("`{name}`"))).join(", ");
                let own: String = own.iter().map(|(name, _)| row(table, "", name)).collect();
                let inherited = match name.as_str() {
                    "group" => " [Groups](../guides/groups-and-upgrades.md#groups) says which are inherited.",
                    _ => "",
                };
                write!(sections, "\n{HEAD}{own}\nThese are as in `[cluster]`: {same}.{inherited}\n").unwrap();
            }
            _ => write!(sections, "\n{HEAD}{}", rows(table, "")).unwrap(),
        }
    }
    format!("\n{top}{sections}\n{}\n", written_keys(document))
}

fn written_keys(document: &Json) -> String {
    let names = WRITTEN.map(|(table, name)| {
        let key = &document["properties"][table];
        let inner = key.get("items").unwrap_or(key);
        assert!(inner["properties"][name].is_object(), "there is no key {table}.{name}");
        format!("`{table}.{name}`")
    });
    format!("### Keys that the harness writes\n\n{}. `harness schema` describes them.\n", names.join(", "))
}

/// Asserts that `complete` changes nothing in a page of the reference.
fn is_complete(page: &str, complete: impl Fn(&str) -> String) {
    let path = crate::root().join("docs/reference").join(page);
    let read = || std::fs::read_to_string(&path).unwrap();
    let expected = complete(&read());
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(&path, &expected).unwrap();
    }
    let found = read();
    let first_difference = found.lines().zip(expected.lines()).find(|(found, expected)| found != expected);
    assert!(
        found == expected,
        "{page} is out of date; run this test with UPDATE_DOCS=1\n{first_difference:#?}"
    );
}

#[test]
fn the_manual_has_every_key_of_the_schema() {
    is_complete("workload-keys.md", |page| {
        let (before, rest) = page.split_once(BEGIN).unwrap();
        let (_, after) = rest.split_once(END).unwrap();
        format!("{before}{BEGIN}{}{END}{after}", tables(&schema()))
    });
}

#[test]
fn the_manual_has_every_kind_of_fault() {
    let page = std::fs::read_to_string(crate::root().join("docs/reference/faults.md")).unwrap();
    let examples =
        String::from_iter(page.lines().filter_map(|row| row.strip_prefix('|')?.split(" | ").next()));
    let is_named =
        |name: &str| ["`", " = "].iter().any(|after| examples.contains(&format!("`{name}{after}")));
    assert_eq!(FAULTS.iter().map(|kind| kind.name).find(|name| !is_named(name)), None);
}
