//! Decides whether a result is still valid, by a fingerprint of everything that affects a run.

use std::collections::BTreeMap;

use super::fingerprint::{self, Fingerprint};
use super::record::{Prepared, UnitRecord};
use super::rubric::{Rubric, RubricItem, SubmissionRules, Time};

/// Another version may judge differently, and a class must be graded by one.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Fingerprints of everything that affects runs, by item. Points, credit, visibility, descriptions and time
/// limits are not included: after changing these, a class only needs to be scored again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fingerprints(BTreeMap<String, String>);

impl Fingerprints {
    /// Computes the fingerprints of a rubric and the current workload files.
    pub fn of(rubric: &Rubric) -> Self {
        Self::under(rubric, VERSION)
    }

    /// The fingerprints that the given version of the harness computes.
    pub fn under(rubric: &Rubric, version: &str) -> Self {
        let items = rubric.items.iter();
        Fingerprints(items.map(|item| (item.name.clone(), of_item(rubric, item, version))).collect())
    }

    pub fn item(&self, name: &str) -> String {
        self.0.get(name).cloned().unwrap_or_default()
    }

    /// Whether a unit's result is still valid.
    pub fn still_valid(&self, unit: &UnitRecord) -> bool {
        self.0.get(&unit.unit.item).is_some_and(|basis| *basis == unit.basis)
    }
}

fn of_item(rubric: &Rubric, item: &RubricItem, version: &str) -> String {
    // Uses the files' contents, as their paths differ between machines.
    let mut parts = vec![
        version.to_owned(),
        of_rules(&rubric.submission),
        rubric.seed.to_string(),
        item.name.clone(),
        fingerprint::workload(&item.workload).unwrap_or_default(),
    ];
    parts.extend(
        item.protocol
            .iter()
            .chain(&item.checker_files)
            .chain(&item.proto_files)
            .map(|file| fingerprint::file(file).unwrap_or_default()),
    );
    parts.extend(rubric.submission.limits.iter().map(|limit| format!("limit {limit}")));
    parts.extend((item.time == Time::Simulated).then(|| "simulated".to_owned()));
    parts.extend(item.set.iter().map(|set| format!("set {set}")));
    parts.extend(item.vars.iter().map(|var| format!("var {var}")));
    parts.extend(item.checks.iter().map(|check| format!("check {}", check.check)));
    Fingerprint::of(parts)
}

/// Fingerprint of the rules that affect the preparation of a submission.
pub(super) fn of_rules(rules: &SubmissionRules) -> String {
    let mut parts = vec![rules.node.clone(), rules.max_size.to_string()];
    parts.extend(rules.build.iter().map(|build| format!("build {build}")));
    parts.extend(
        rules
            .compose
            .iter()
            .map(|it| format!("compose {} {}", it.file.as_deref().unwrap_or(""), it.images.join(" "))),
    );
    parts.extend(rules.programs.iter().map(|(name, command)| format!("program {name}={command}")));
    parts.extend(rules.build_network.then(|| "build-network".to_owned()));
    parts.extend(rules.requires.iter().map(|file| format!("requires {file}")));
    parts.extend(rules.env.iter().map(|(name, value)| format!("env {name}={value}")));
    Fingerprint::of(parts)
}

/// Fingerprint of the alternatives; empty without any. It is no part of [`of_rules`], so that a rubric can gain a language
/// while the results of the other submissions stay.
pub(super) fn of_alternatives(rules: &SubmissionRules) -> String {
    rules.alternatives.iter().map(of_rules).collect()
}

/// Whether alternatives could matter to a submission, and it was prepared under other ones.
pub(super) fn has_other_alternatives(prepared: &Prepared, rules: &SubmissionRules) -> bool {
    (prepared.review || !prepared.alternatives.is_empty()) && prepared.alternatives != of_alternatives(rules)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::parse;

    #[test]
    fn results_remain_valid_if_only_points_change() {
        let folder = tempfile::tempdir().unwrap();
        let shipped = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")).join("workloads/outage.toml");
        let workload = std::fs::read_to_string(shipped).unwrap();
        std::fs::write(folder.path().join("outage.toml"), &workload).unwrap();
        std::fs::write(folder.path().join("again.toml"), workload).unwrap();
        let text = "name = \"small\"\nseed = 7\n[submission]\nnode = \"python3 {{ dir }}/node.py\"\n\
            [[item]]\nworkload = \"outage.toml\"\nset = { load = { rate = 9 } }\nchecks = { convergence = 3 }\n\
            [[item]]\nworkload = \"again.toml\"\nchecks = { lww = 3 }\n";
        let read = |text: &str| {
            std::fs::write(folder.path().join("rubric.toml"), text).unwrap();
            let rubric = parse::read(&folder.path().join("rubric.toml"));
            Fingerprints::of(&rubric.unwrap_or_else(|error| panic!("{error}")))
        };
        let base = read(text);
        let with = |from: &str, to: &str| {
            assert!(text.contains(from));
            let other = read(&text.replace(from, to));
            ["outage", "again"].map(|item| base.item(item) == other.item(item))
        };
        assert_eq!(with("convergence = 3", "convergence = 5"), [true, true]);
        assert_eq!(with("\"small\"", "\"other\""), [true, true]);
        assert_eq!(with("set = ", "credit = \"all-or-nothing\"\nset = "), [true, true]);
        assert_eq!(with("rate = 9", "rate = 8"), [false, true]);
        assert_eq!(with("{ lww = 3 }", "{ lww = 3, convergence = 0 }"), [true, false]);
        assert_eq!(with("/node.py", "/main.py"), [false, false]);
        assert_eq!(with("seed = 7", "seed = 8"), [false, false]);
        let file = folder.path().join("again.toml");
        let before = std::fs::read_to_string(&file).unwrap();
        for (added, is_valid) in [
            ("# a word\n", false),
            ("\n[hints]   # for students\ndiverged = \"See rule 6.\"\n", true),
            ("\n[hints]\ndiverged = \"See rule 6.\"\n[[fault]]\nat = \"1s\"\nrestart = \"A\"\n", false),
        ] {
            std::fs::write(&file, format!("{before}{added}")).unwrap();
            assert_eq!(with("seed = 7", "seed = 7"), [true, is_valid], "{added}");
        }
    }
}
