//! The tables of a workload file: keys, limits and defaults.

use std::sync::LazyLock;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::{CheckMode, Settle};
use crate::fault::kinds::duration_schema;
use checks::{Check, Understands};
use clients::load::LoadSpec;
use config::{Field, Key, Section, key, list};
use loads::{Replica, Values};

pub(super) mod at;
pub(super) mod checkers;
pub(super) mod client;
pub(super) mod cluster;
mod custom;
pub(super) mod director;
pub(super) mod each_node;
mod forbidden;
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
mod provision;
pub(super) mod setup;
mod templates;
pub(super) mod unmet;
mod volumes;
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
