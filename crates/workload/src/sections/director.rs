//! `[director]`: the user's program that decides on operations and faults while the run goes on.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::{checkers, or_default, text_schema, truth_schema};
use crate::Director;
use crate::fault::chaos;
use crate::fault::kinds::duration_schema;
use config::{Field, Key, key};

const TIMEOUT: Duration = Duration::from_secs(10);
const LONGEST: Duration = Duration::from_secs(24 * 3600);

pub(crate) const KEYS: &[Key] = &[
    key("command", "the program: it reads an event on each line, and answers each with a list of orders", text_schema),
    key("dir", "its working directory, in which its files are found (default: the workload's folder)", text_schema),
    key("operations", "whether clients do only what it tells them", truth_schema).or("false"),
    key("faults", "the kinds of faults that it begins; a run without one of them is not valid (default: none)", chaos::kinds_schema),
    key("after-heal", "how long it may go on once the load is over and all faults are healed (default: not at all)", duration_schema),
    key("timeout", "how long after an event its answer may come", duration_schema).or("10s"),
    key(
        "skip-faults",
        "whether it is only told that its faults begin and end. Shrunk runs have that, as they spell out the faults",
        truth_schema,
    )
    .or("false"),
];

pub(crate) fn director(
    field: &Field<'_>,
    vars: &BTreeMap<String, String>,
    workload_dir: &Path,
) -> Option<Director> {
    let section = field.section("[director]", KEYS)?;
    let [has_operations, skips_faults] =
        ["operations", "skip-faults"].map(|key| or_default(section.field(key), false, |field| field.truth()));
    let faults = or_default(section.field("faults"), Vec::new(), chaos::decode_kinds);
    let time = |field: &Field<'_>| field.duration(Duration::from_millis(100)..=LONGEST);
    let after_heal = or_default(section.field("after-heal"), None, |field| time(field).map(Some));
    let timeout = or_default(section.field("timeout"), TIMEOUT, time);
    let command = section.required("command", "command = \"python3 director.py\"")?;
    let mut program = checkers::program(&section, &command, vars, workload_dir)?;
    program.timeout_ms = timeout?.as_millis() as u64;
    let (has_operations, faults) = (has_operations?, faults?);
    if !has_operations && faults.is_empty() {
        section.fail(
            "[director] directs nothing",
            "expected operations = true, or faults = [\"kill\"]",
            None,
        );
    }
    Some(Director { program, has_operations, faults, skips_faults: skips_faults?, after_heal: after_heal? })
}
