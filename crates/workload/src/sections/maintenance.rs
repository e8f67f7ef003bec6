//! `[members]`, `[versions]` and `[commands]`: what an operator can do to the cluster.

use std::collections::BTreeMap;

use super::is_plain_name;
use crate::fault::command::{self, Command, TIME_LIMIT, UserFault};
use crate::fault::roster::{INITIAL, Members, Roster};
use crate::fault::target::{self, Target};
use crate::render::render_with_vars;
use config::types::{by_hand, text, truth, whole};
use config::{Entry, Field, Keys, did_you_mean, keys};

keys! {
    pub(crate) struct MemberKeys in "[members]" {
        /// the nodes that are not started until they join
        "spare" = by_hand(Target::names_schema);
        /// a command that makes `joining` a member: a template. It is run at one member after the other until it succeeds
        "join" = text();
        /// the same for `leaving` (default: the node is stopped)
        "leave" = text();
        /// whether a joining node is started before `join` is run
        "start-first" starts_first: bool = truth().or(false);
        /// the fewest members that a leave may leave (default: `write-quorum`, or 1)
        "least" = whole(1..=64_u8);
        "within" = by_hand(TIME_LIMIT.schema).about(TIME_LIMIT.about.to_owned());
    }
}

/// Reads `[members]`. What is wrong in it is left out, so that the faults can be validated too.
pub(crate) fn members(field: &Field<'_>, roster: &Roster) -> Members {
    let Some(section) = MemberKeys::open(field) else { return Members::default() };
    let spare = section.field("spare").and_then(|field| {
        let spare = target::names(&field, roster)?;
        if let Some(node) = spare.iter().find(|node| !roster.replicas().contains(node)) {
            field.fail(
                format!("names {node}, which gets no clients and so is never a member"),
                "expected nodes of [cluster]",
            );
        } else if spare.len() == roster.with_clients {
            field.fail("is every node", "expected at least one member");
        } else {
            return Some(spare);
        }
        None
    });
    let command = |name| Command::decode(&section, &section.field(name)?, false);
    Members {
        spare: spare.unwrap_or_default(),
        join: command("join"),
        leave: command("leave"),
        starts_first: MemberKeys::read(&section).is_some_and(|keys| keys.starts_first),
        least: section
            .field("least")
            .and_then(|field| field.whole(1..=roster.with_clients as u64))
            .unwrap_or(0) as usize,
    }
}

/// The entries of a table of tables, whose keys are names.
fn named<'a>(field: &Field<'a>, expected: &str) -> Vec<(&'a Entry, Field<'a>)> {
    let mut entries = field.entries(expected).unwrap_or_default();
    entries.retain(|(entry, _)| {
        let is_right = is_plain_name(&entry.key) && entry.key != INITIAL;
        if !is_right {
            let expected = format!("expected letters, digits, -, _ and ., and not `{INITIAL}`");
            field.sink.fail(
                &entry.key_at,
                format!("{:?} is no name for `{}`", entry.key, field.path),
                expected,
                None,
            );
        }
        is_right
    });
    entries
}

/// Reads `[versions]`: for each version, the variables that differ from `vars`.
pub(crate) fn versions(
    field: &Field<'_>,
    vars: &BTreeMap<String, String>,
) -> BTreeMap<String, BTreeMap<String, String>> {
    let variable = |(entry, value): (&Entry, Field<'_>)| {
        if is_image(entry, vars) {
            return None;
        }
        if !vars.contains_key(&entry.key) {
            let expected = did_you_mean(
                &entry.key,
                vars.keys().map(String::as_str),
                "expected one that [vars] has, with its initial value",
            );
            return field.refuse_key(
                entry,
                format!("the workload has no variable `{}`", entry.key),
                expected,
            );
        }
        let text = value.scalar()?;
        let rendered =
            render_with_vars(&text, vars).map_err(|error| value.fail(error.message, error.hint)).ok()?;
        Some((entry.key.clone(), rendered))
    };
    let version = |(entry, version): (&Entry, Field<'_>)| {
        let variables = version.entries("a table of variables: [versions.v2]").unwrap_or_default();
        (entry.key.clone(), variables.into_iter().filter_map(variable).collect())
    };
    named(field, "a table for each version: [versions.v2]").into_iter().map(version).collect()
}

/// Whether a key of a version names its image. Stored workloads may have variables of these names.
fn is_image(entry: &Entry, vars: &BTreeMap<String, String>) -> bool {
    ["image", "build"].contains(&entry.key.as_str()) && !vars.contains_key(&entry.key)
}

/// The `image` or `build` of each version that has one.
pub(crate) fn images<'a>(field: &Field<'a>, vars: &BTreeMap<String, String>) -> Vec<(String, Field<'a>)> {
    let image = |(entry, version): (&Entry, Field<'a>)| {
        let keys = version.entries("a table of variables: [versions.v2]")?;
        Some((entry.key.clone(), keys.into_iter().find(|(key, _)| is_image(key, vars))?.1))
    };
    named(field, "a table for each version: [versions.v2]").into_iter().filter_map(image).collect()
}

/// Reads `[commands]`.
pub(crate) fn commands(field: &Field<'_>) -> BTreeMap<String, UserFault> {
    let command = |(entry, field): (&Entry, Field<'_>)| {
        Some((entry.key.clone(), UserFault::decode(&field.section(&field.path, command::KEYS)?)?))
    };
    named(field, "a table for each command: [commands.compact]").into_iter().filter_map(command).collect()
}
