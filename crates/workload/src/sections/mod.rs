//! The tables of a workload file: keys, limits and defaults.
//!
//! A new key needs only a line with a doc comment in its table, from which its field, its schema and its row
//! in the manual follow. Its default must keep what existing files mean. The types are in
//! `crates/config/src/types.rs`, and the keys of rubrics in `crates/grade/src/parse/keys.rs`.

use std::time::Duration;

use serde_json::{Value as Json, json};

use checks::{Check, CheckMode, Understands};
use clients::load::LoadSpec;
use config::types::{Type, duration, one_of, text, truth};
use config::units::{DAY, HOUR, MS};
use config::{Key, Section, key, keys, list, table_schema};
use loads::{Replica, Values};

pub(super) mod at;
pub(super) mod checkers;
pub(super) mod client;
pub(super) mod cluster;
mod custom;
pub(super) mod director;
pub(super) mod each_node;
pub(super) mod forbidden;
pub(super) mod group;
pub(super) mod hints;
pub(super) mod hosts;
pub(super) mod image;
mod inputs;
pub(super) mod job;
pub(super) mod load;
pub(super) mod maelstrom;
pub(super) mod maintenance;
pub(super) mod matrix;
pub(super) mod needs;
pub(super) mod networks;
pub(super) mod nodes;
pub(super) mod program;
pub(super) mod promises;
pub(super) mod provision;
pub(super) mod setup;
mod templates;
pub(super) mod unmet;
mod volumes;
pub(super) mod watches;

/// Whether `name` is valid for nodes and for folders on any system.
pub(super) fn is_plain_name(name: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    !name.is_empty() && name.len() <= 64 && name.chars().all(plain) && !name.starts_with(['.', '-'])
}

/// A name that [`is_plain_name`] accepts.
pub(super) fn plain_name() -> Type<String> {
    let pattern = json!({ "pattern": "^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$" });
    text().with(pattern).and_then(|name, field| match is_plain_name(&name) {
        true => Some(name),
        false => field.refuse(format!("is {name:?}"), "expected at most 64 letters, digits, -, _ and ."),
    })
}

/// Whether `name`, the stem of a file, can serve as its workload's: a plain name, which may also have spaces between words, and the letters and accents
/// of other languages.
pub(super) fn is_workload_name(name: &str) -> bool {
    // These ranges have no control characters, no overrides of direction and no typographic punctuation.
    let plain =
        |c: char| if matches!(c, ' ' | '\u{c0}'..='\u{1fff}' | '\u{3041}'..='\u{d7a3}') { '_' } else { c };
    !name.starts_with(' ')
        && !name.ends_with(' ')
        && is_plain_name(&name.chars().map(plain).collect::<String>())
}

/// Whether `name` can be that of a variable in a template.
pub(super) fn is_identifier(name: &str) -> bool {
    name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        && name.starts_with(|c: char| !c.is_ascii_digit())
}

/// The schema of a table whose keys pass [`is_identifier`], and whose values have the schema `value`.
pub(super) fn by_identifier(value: Json) -> Json {
    json!({ "type": "object", "propertyNames": { "pattern": "^[A-Za-z_][A-Za-z0-9_]*$" }, "additionalProperties": value })
}

/// The same for keys that pass [`is_plain_name`].
pub(super) fn by_plain_name(value: Json) -> Json {
    json!({ "type": "object", "propertyNames": plain_name().schema(), "additionalProperties": value })
}

/// The same for any keys.
pub(super) fn by_any_name(value: Json) -> Json {
    json!({ "type": "object", "additionalProperties": value })
}

/// The schema of a table that has exactly one of the keys `first` and `second`.
pub(super) fn with_either(mut table: Json, first: &str, second: &str) -> Json {
    table["oneOf"] = json!([{ "required": [first] }, { "required": [second] }]);
    table
}

keys! {
    /// `[settle]`: how long the run waits for convergence after the heal.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub struct Settle in "[settle]" {
        /// replicas that still differ after nothing has changed for this long count as diverged; final operations are tried
        /// for as long
        "within" within: Duration = duration(100 * MS..=HOUR).or("10s");
        /// the longest time to wait while the replicas still change
        "at-most" at_most: Duration = duration(Duration::ZERO..=DAY).or("10m");
        /// whether `within` is a deadline, so that agreeing later is a violation
        "promised" promised: bool = truth().or(false);
        /// in place of `within`: nothing is asked for this long after the heal, and then the nodes are read. What one lacks
        /// then is lost
        "after" after: Option<Duration> = duration(Duration::ZERO..=HOUR);
    }
}

pub(super) fn checks_schema() -> Json {
    let modes = || one_of(&CheckMode::ALL).schema();
    let keys: Vec<Key> = checks::CHECKS.iter().map(|check| key(check.name, check.about, modes)).collect();
    let mut table = table_schema(&keys, &[]);
    table["minProperties"] = json!(1);
    table["additionalProperties"] = modes();
    table
}

/// Why `check` cannot judge `load`, and a word for what is in the way.
fn misfit(check: &Check, load: &LoadSpec) -> Option<(String, &'static str)> {
    let kind = load.kind;
    if !check.loads.contains(&kind) {
        let judged: Vec<String> = check.loads.iter().map(|load| format!("\"{load}\"")).collect();
        return Some((
            format!("is for loads of kind {}, but [load] has kind \"{kind}\"", list(&judged, "or")),
            "this kind",
        ));
    }
    if load.inputs.values == Values::Small
        && kind.replica == Replica::Values
        && check.understands != Understands::Anything
    {
        return Some(("needs unique values, but `load.values` is \"small\"".to_owned(), "these values"));
    }
    let (op, _) = load.ops().find(|(op, weight)| *weight > 0 && check.unknown_ops(kind).contains(op))?;
    Some((format!("cannot judge `{}`, which is in `load.mix`", op.name), "this mix"))
}

/// Reads `[checks]`, of which those that are `built_in` must be able to judge `load`.
pub(super) fn checks(
    section: &Section<'_>,
    built_in: &Section<'_>,
    load: Option<&LoadSpec>,
) -> Option<Vec<(String, CheckMode)>> {
    let mut checks = Vec::new();
    let mut is_valid = true;
    for (entry, field) in section.fields() {
        let load = load.filter(|_| built_in.field(&entry.key).is_some());
        if let Some((check, load)) = checks::find(&entry.key).zip(load)
            && let Some((why, what)) = misfit(check, load)
        {
            let fitting: Vec<&str> =
                checks::CHECKS.iter().filter(|it| misfit(it, load).is_none()).map(|it| it.name).collect();
            field.fail(why, format!("checks for {what} are {}", list(&fitting, "and")));
            is_valid = false;
        }
        match field.word(&CheckMode::ALL) {
            Some(mode) => checks.push((entry.key.clone(), mode)),
            None => is_valid = false,
        }
    }
    if is_valid && checks.is_empty() {
        let names: Vec<&str> = checks::CHECKS.iter().map(|check| check.name).collect();
        let help = format!("the checks are {}", list(&names, "and"));
        section.fail("[checks] is empty", "expected a line such as convergence = \"required\"", Some(help));
        return None;
    }
    is_valid.then_some(checks)
}
