//! Other people's histories of transactions, with what is known of them and with Elle's verdicts.

use std::time::Duration;

use checks::Verdict;
use checks::budget::Budget;
use checks::isolation::{Level, Options, judge};
use checks::models::Initial;

use super::{kinds, read};
use crate::build::foreign::shared;

/// Histories that read values which nobody wrote. Elle does not notice these; here they have to be declared.
const INITIAL: [(&str, &str); 7] = [
    ("rw-register-cyclic-versions-linearizable.edn", "x=2"),
    ("rw-register-g2-item-linearizable.edn", "x=1,y=1"),
    ("rw-register-internal-good.edn", "y=2"),
    ("rw-register-internal-stale.edn", "x=1"),
    ("rw-register-internal.edn", "x=1"),
    ("rw-register-lost-update.edn", "x=0"),
    ("rw-register-writes-follow-reads.edn", "y=1"),
];

/// What is known (`holds`, `violated`) binds. Where nothing is, so does a violation that Elle found; and on lists, whose
/// order of versions it knows, also its `true`.
#[test]
#[ignore = "needs the histories that HARNESS_HISTORIES names"]
fn every_shared_history_has_the_levels_that_it_is_known_to_have() {
    let folder = shared().join("txn");
    let expected = std::fs::read_to_string(folder.join("EXPECTED.tsv")).unwrap();
    let mut rows = expected.lines().map(|line| line.split('\t').collect::<Vec<_>>());
    let names = rows.next().unwrap();
    let (mut wrong, mut compared) = (Vec::new(), 0);
    for row in rows {
        let cell = |name: &str| row[names.iter().position(|known| *known == name).unwrap()];
        if !["list-append", "rw-register"].contains(&cell("workload"))
            || cell("anomalies") == "duplicate-appends"
        {
            continue;
        }
        let (file, is_assumed) = (cell("file"), cell("options") != "-");
        let history = read(&std::fs::read_to_string(folder.join(file)).unwrap());
        for level in Level::ALL {
            let given = INITIAL.iter().find(|(name, _)| *name == file);
            let initial = given.map_or(Initial::Default, |(_, values)| values.parse().unwrap());
            let assumed = cell("options").split(' ').filter(|_| is_assumed).map(|name| name.parse().unwrap());
            let options =
                Options::new(initial, assumed.collect(), Budget::new(Duration::from_secs(60), 1 << 30));
            let result = judge(&history, level, &options).unwrap();
            let lists = |column: &str| cell(column).split(' ').any(|name| name == level.name());
            let elle = match level {
                Level::StrictSerializable => cell("valid"),
                Level::ReadAtomic => continue,
                _ if names.contains(&level.name()) => cell(level.name()),
                _ => "",
            };
            let known = match elle {
                _ if lists("holds") && !is_assumed => Verdict::Valid,
                _ if lists("violated") => Verdict::Invalid,
                "false" => Verdict::Invalid,
                "true" if cell("workload") == "list-append" => Verdict::Valid,
                _ => continue,
            };
            compared += 1;
            let is_blind = result.verdict == Verdict::Unknown && result.evidence["reads"] == 0;
            if result.verdict != known && !is_blind {
                let found = format!("{} {:?} {:?}", result.verdict, kinds(&result), result.reason);
                wrong.push(format!("{file} {} {level}: {found}, known: {known}", cell("options")));
            }
        }
    }
    assert!(compared > 400 && wrong.is_empty(), "{compared} compared: {wrong:#?}");
}
