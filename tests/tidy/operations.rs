//! Only a load and the checks that judge it know its operations by name. All others ask for their properties, so that a new
//! load works without them.

use std::fs;

use loads::LOADS;
use regex::Regex;

use crate::{root, sources};

/// Where operations may be spelled: the loads, the checks with their facts, causes and hints, the library of formats and
/// checks, the systems under test, and what speaks Maelstrom's protocol.
const MAY_SPELL: [&str; 11] = [
    "crates/clients/src/client/maelstrom/",
    "crates/network/src/router/",
    "src/cli/maelstrom/",
    "crates/loads/",
    "crates/checks/src/checks/",
    "crates/checks/src/facts/",
    "crates/checks/src/causes/",
    "crates/checks/src/operations/",
    "crates/checks/src/start.rs",
    "crates/histories/",
    "crates/nodes/",
];

/// Places where such a word means something else.
const OTHER_MEANINGS: [(&str, &str, &str); 16] = [
    ("src/cli/list.rs", "broadcast", "a folder of workloads"),
    ("crates/tracer/", "write", "a system call"),
    ("crates/tracer/", "open", "a system call"),
    ("crates/search/src/crash/calls.rs", "open", "a system call"),
    ("src/cli/selftest/", "broadcast", "a bundled system"),
    ("src/cli/selftest/", "echo", "a check"),
    ("src/cli/init/", "broadcast", "a bundled system"),
    ("crates/lab/src/tour/", "broadcast", "a bundled system"),
    ("crates/lab/src/openapi.rs", "delete", "a method of HTTP"),
    ("crates/attach/src/", "delete", "a guess at a path or a command of a program"),
    ("src/cli/run/output.rs", "release", "a profile of Cargo"),
    ("crates/checks/src/downtime.rs", "write", "a noun"),
    ("crates/checks/src/stops.rs", "write", "a noun"),
    ("crates/checks/src/stops.rs", "read", "a noun"),
    ("crates/reports/src/power.rs", "write", "a noun"),
    ("crates/reports/src/power.rs", "read", "a noun"),
];

/// What exists for one of the loads alone, and may therefore use the items of its file.
const MAY_USE_ITEMS: [(&str, &str); 8] = [
    ("crates/loads/", "the loads themselves"),
    ("crates/checks/src/facts/misread.rs", "the values that reads of a store may return"),
    ("crates/attach/src/", "the search for the protocol of a store, a chat or a log"),
    ("crates/run/src/settle/last_look.rs", "the last reads of a store"),
    ("crates/clients/src/client/protocol.rs", "the read of which a snapshot is made"),
    ("crates/clients/src/load/probe.rs", "the same"),
    ("crates/search/src/crash/repeat.rs", "the same"),
    ("crates/clients/src/load/spec.rs", "the default load"),
];

#[test]
fn operations_are_named_only_by_their_loads_and_checks() {
    let names: Vec<&str> = LOADS.iter().flat_map(|load| load.op_names()).collect();
    let spelled = Regex::new(&format!(r#"(?:^|[^\\])"({})""#, names.join("|"))).unwrap();
    let item = Regex::new(r"loads::(\{[^}]*)?\b(register|broadcast|log)\b").unwrap();
    let (mut found, mut allowed) = (Vec::new(), 0);
    for source in sources() {
        let (path, text) = (&source.path, fs::read_to_string(root().join(&source.path)).unwrap());
        let lines: Vec<&str> = text.lines().collect();
        for (number, code) in source.lines(false) {
            // Raw strings are examples of JSON.
            let line =
                Some(lines[number - 1]).filter(|line| !code.trim().is_empty() && !line.contains("r#\""));
            for name in spelled.captures_iter(line.unwrap_or_default()).map(|name| name[1].to_owned()) {
                let is_other =
                    OTHER_MEANINGS.iter().any(|(at, word, _)| path.starts_with(at) && *word == name);
                match is_other || MAY_SPELL.iter().any(|at| path.starts_with(at)) {
                    true => allowed += 1,
                    false => found.push(format!("{path}:{number}: \"{name}\"")),
                }
            }
            if item.is_match(code) && !MAY_USE_ITEMS.iter().any(|(at, _)| path.starts_with(at)) {
                found.push(format!("{path}:{number}: {}", code.trim()));
            }
        }
    }
    assert!(allowed >= names.len(), "the search finds not even the definitions");
    assert!(found.is_empty(), "ask `loads::spec` or the `Load` instead:\n{}", found.join("\n"));
}
