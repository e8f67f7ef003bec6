//! `crates/checks/violations.md` has the kinds of violation that the checks name, and no others. A kind of one word cannot be told from
//! other texts here; `Check::judge` asserts that it has an entry whenever a test provokes it.

use std::collections::BTreeSet;

use checks::evidence::Situation;
use checks::{Mistake, kinds, names};
use regex::Regex;

use super::{files, report, root};

/// Hyphenated names in the code of the checks that are no kinds: of operations, modes, assumptions and models.
const OTHERS: &str = "^(list-committed|debug-topic-partitions|kebab-case|expected-to-fail|.*-keys|transaction-order|.*-register|kv-append)$";

#[test]
fn every_kind_of_violation_has_an_entry_and_every_entry_a_check() {
    let (word, others) = (Regex::new(r#""([a-zG][a-zA-Z0-9-]*)""#).unwrap(), Regex::new(OTHERS).unwrap());
    let mut words = BTreeSet::new();
    for folder in ["crates/checks/src", "crates/histories/src/check"] {
        // That file names the levels that have no check.
        for file in files(&root().join(folder), &["rs"]).iter().filter(|file| !file.ends_with("unchecked.rs"))
        {
            let text = std::fs::read_to_string(file).unwrap();
            words.extend(word.captures_iter(&text).map(|found| found[1].to_owned()));
        }
    }
    let known = [names(), Mistake::ALL.map(Mistake::name).to_vec(), Situation::NAMES.to_vec()].concat();
    let is_kind =
        |word: &&String| word.contains('-') && !known.contains(&word.as_str()) && !others.is_match(word);
    let unlisted = words.iter().filter(is_kind).filter(|word| kinds::of(word).is_none());
    report("crates/checks/violations.md has an entry for every kind:", unlisted.cloned().collect());
    let unused = kinds::KINDS.iter().map(|kind| kind.name.to_owned()).filter(|name| !words.contains(name));
    report("a check reports every kind in crates/checks/violations.md:", unused.collect());
}
