//! The tables of a workload file: keys, limits and defaults.

use std::sync::LazyLock;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::{CheckMode, Settle};
use crate::fault::kinds::duration_schema;
use clients::load::LoadSpec;
use config::{Field, Key, Section, key, list};
use loads::{Replica, Values};

pub(super) mod at;
pub(super) mod checkers;
pub(super) mod client;
pub(super) mod cluster;
mod custom;
pub(super) mod each_node;
pub(super) mod group;
pub(super) mod hints;
pub(super) mod hosts;
pub(super) mod image;
mod inputs;
pub(super) mod load;
pub(super) mod maelstrom;
pub(super) mod maintenance;
pub(super) mod matrix;
pub(super) mod needs;
pub(super) mod nodes;
pub(super) mod program;
mod provision;
pub(super) mod setup;
mod templates;
pub(super) mod watches;

pub(super) fn text_schema() -> Json {
    json!({ "type": "string" })
}

pub(super) fn names_schema() -> Json {
    json!({ "type": "array", "items": { "type": "string" } })
}

fn truth_schema() -> Json {
    json!({ "type": "boolean" })
}

fn whole_schema(least: u64, most: u64) -> Json {
    json!({ "type": "integer", "minimum": least, "maximum": most })
}

fn size_schema() -> Json {
    json!({ "type": "string", "pattern": "^\\s*[0-9]+(\\.[0-9]+)?\\s*([kKMGmg][iI]?)?[bB]\\s*$" })
}

/// Whether `name` is valid for nodes and for folders on any system.
pub(super) fn is_plain_name(name: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    !name.is_empty() && name.len() <= 64 && name.chars().all(plain) && !name.starts_with(['.', '-'])
}

/// The schema of names that [`is_plain_name`] accepts.
pub(super) fn plain_name_schema() -> Json {
    json!({ "type": "string", "pattern": "^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$" })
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

pub(super) fn workload_name_schema() -> Json {
    json!({ "type": "string", "pattern": "^[^\\s./]([^/]*[^\\s/])?$" })
}

/// Reads a field or returns the default if it is absent. `None` if the field is invalid.
fn or_default<T>(
    field: Option<Field<'_>>,
    default: T,
    read: impl FnOnce(&Field<'_>) -> Option<T>,
) -> Option<T> {
    field.map_or(Some(default), |field| read(&field))
}

pub(super) const SETTLE: &[Key] = &[
    key(
        "within",
        "replicas that still differ after nothing has changed for this long count as diverged; final operations are tried for as long",
        duration_schema,
    )
    .or("10s"),
    key("at-most", "the longest time to wait while the replicas still change", duration_schema).or("10m"),
    key("promised", "whether `within` is a deadline, so that agreeing later is a violation", truth_schema)
        .or("false"),
    key(
        "after",
        "in place of `within`: nothing is asked for this long after the heal, and then the nodes are read. What one lacks \
         then is lost",
        duration_schema,
    ),
];

pub(super) fn settle(section: &Section<'_>) -> Option<Settle> {
    let duration = |name, least, most| section.field(name)?.duration(least..=most);
    let within = duration("within", Duration::from_millis(100), Duration::from_secs(3600));
    // Some programs need minutes to work through their retry queues.
    let at_most = duration("at-most", Duration::ZERO, Duration::from_secs(24 * 3600));
    let promised = section.field("promised")?.truth();
    let after = or_default(section.field("after"), None, |field| {
        field.duration(Duration::ZERO..=Duration::from_secs(3600)).map(Some)
    });
    Some(Settle { within: within?, at_most: at_most?.max(within?), promised: promised?, after: after? })
}

pub(super) static CHECKS: LazyLock<Vec<Key>> = LazyLock::new(|| {
    let modes = || json!({ "enum": CheckMode::NAMES });
    checks::CHECKS.iter().map(|check| key(check.name, check.about, modes)).collect()
});

/// The checks that need not tell from a value which write it is of.
const JUDGE_REPEATED_VALUES: [&str; 11] = [
    "linearizability",
    "leader",
    "availability",
    "served",
    "always-served",
    "replies",
    "goals",
    "recovery",
    "crashes",
    "forbidden-lines",
    "assertions",
];

fn repeats_values(load: &LoadSpec) -> bool {
    load.inputs.values == Values::Small && load.kind.replica == Replica::Values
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
        if let Some(kind) = load.map(|load| load.kind)
            && checks::find(&entry.key).is_some()
            && !kind.checks.contains(&entry.key.as_str())
        {
            let judged: Vec<String> =
                loads::judged_by(&entry.key).map(|load| format!("\"{load}\"")).collect();
            field.fail(
                format!("is for loads of kind {}, but [load] has kind \"{kind}\"", list(&judged, "or")),
                format!("checks for this kind are {}", list(kind.checks, "and")),
            );
            is_valid = false;
        } else if let Some(load) = load.filter(|load| load.kind.checks.contains(&entry.key.as_str())) {
            if repeats_values(load) && !JUDGE_REPEATED_VALUES.contains(&entry.key.as_str()) {
                let label = format!("checks for these values are {}", list(&JUDGE_REPEATED_VALUES, "and"));
                field.fail("needs unique values, but `load.values` is \"small\"", label);
                is_valid = false;
            }
            let is_mixed = |op| load.ops().any(|(mixed, weight)| mixed == op && weight > 0);
            let mut unfit =
                load.kind.only_for.iter().filter(|(_, checks)| !checks.contains(&entry.key.as_str()));
            if let Some((op, checks)) = unfit.find(|(op, _)| is_mixed(*op)) {
                let title = format!("cannot judge `{}`, which is in `load.mix`", op.name);
                field.fail(title, format!("checks for this mix are {}", list(checks, "and")));
                is_valid = false;
            }
        }
        match field.word(&CheckMode::NAMES).and_then(CheckMode::from_name) {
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
