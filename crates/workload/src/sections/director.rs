//! `[director]`: the user's program that decides on operations and faults while the run goes on.

use std::collections::BTreeMap;
use std::time::Duration;

use super::checkers;
use crate::Director;
use crate::fault::chaos;
use crate::fault::kinds::FaultKind;
use config::types::{Type, duration, millis, text, truth};
use config::units::{DAY, MS};
use config::{Field, Keys, keys};

const EXAMPLE: &str = "command = \"python3 director.py\"";

keys! {
    pub(crate) struct DirectorKeys in "[director]" {
        /// the program: it reads an event on each line, and answers each with a list of orders
        "command" = text().required(EXAMPLE);
        /// its working directory, in which its files are found (default: the workload's folder)
        "dir" = text();
        /// whether clients do only what it tells them
        "operations" has_operations: bool = truth().or(false);
        /// the kinds of faults that it begins; a run without one of them is not valid (default: none)
        "faults" faults: Vec<&'static FaultKind> = Type::new(chaos::kinds_schema, chaos::decode_kinds).or_empty();
        /// how long it may go on once the load is over and all faults are healed (default: not at all)
        "after-heal" after_heal: Option<Duration> = duration(100 * MS..=DAY);
        /// how long after an event its answer may come
        "timeout" timeout_ms: u64 = millis(100 * MS..=DAY).or("10s");
        /// whether it is only told that its faults begin and end. Shrunk runs have that, as they spell out the faults
        "skip-faults" skips_faults: bool = truth().or(false);
    }
}

pub(crate) fn director(field: &Field<'_>, vars: &BTreeMap<String, String>) -> Option<Director> {
    let section = DirectorKeys::open(field)?;
    let keys = DirectorKeys::read(&section);
    let mut program = checkers::program(&section, &section.required("command", EXAMPLE)?, vars)?;
    let DirectorKeys { has_operations, faults, after_heal, timeout_ms, skips_faults } = keys?;
    program.timeout_ms = timeout_ms;
    if !has_operations && faults.is_empty() {
        section.fail(
            "[director] directs nothing",
            "expected operations = true, or faults = [\"kill\"]",
            None,
        );
    }
    Some(Director { program, has_operations, faults, skips_faults, after_heal })
}
