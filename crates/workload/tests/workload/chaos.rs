//! What `[chaos]` draws.

use std::collections::BTreeSet;

use workload::fault::ScheduledFault;
use workload::{Overrides, Workload};

fn drawn(more: &str) -> Vec<ScheduledFault> {
    let base = super::BASE.replace(r#""C"]"#, r#""C", "D", "E"]"#).replace("\"10s\"", "\"10m\"");
    let base = base.replace("[[fault]]\nat = \"3s\"\nfor = \"4s\"\nkill = \"B\"\n", "");
    super::parse(&format!("seed = 1\n{base}{more}")).unwrap_or_else(|errors| panic!("{errors}")).faults
}

#[test]
fn partitions_include_rings_and_bridges_unless_nodes_are_named() {
    let count = |targets: &str| {
        let faults = drawn(&format!("[chaos]\nfaults = ['partition']\ntargets = {targets}"));
        ["in a ring", "but for"]
            .map(|words| faults.iter().filter(|fault| fault.label.contains(words)).count())
    };
    assert!(count("'one'").iter().all(|count| *count > 20), "{:?}", count("'one'"));
    assert_eq!(count("['A', 'B']"), [0, 0]);
}

#[test]
fn members_shrink_by_more_than_one() {
    let faults = drawn("[members]\nleast = 3\n[chaos]\nfaults = ['join', 'leave']");
    let sizes = faults.iter().scan(5, |size, fault| {
        *size += if fault.f == "join" { 1 } else { -1 };
        Some(*size)
    });
    assert_eq!(BTreeSet::from_iter(sizes), BTreeSet::from([3, 4, 5]));
}

#[test]
fn each_fault_has_its_own_target_and_settings() {
    let faults = drawn(
        "[chaos]\nfault = [{ kill = 'all', for = '100ms' }, { corrupt-file = { node = 'one', path = 'wal/*' } }]",
    );
    let (kills, damages): (Vec<_>, Vec<_>) = faults.iter().partition(|fault| fault.f == "kill");
    assert!(kills.len() > 100 && damages.len() > 100, "{} and {}", kills.len(), damages.len());
    assert!(kills.iter().all(|it| it.target.len() == 5 && (it.until.unwrap() - it.at).as_millis() == 100));
    assert!(damages.iter().all(|it| it.label.starts_with("corrupt wal/* of")));
    assert_eq!(BTreeSet::from_iter(damages.iter().flat_map(|it| &it.target)).len(), 2);
}

#[test]
fn no_single_process_is_killed_of_a_node_that_is_asked_through_its_input() {
    let text =
        "include = 'broadcast/quiet'\nfault = [{ at = '1s', kill = { node = 'all', process = 'chat' } }]";
    let errors = super::parse(text).unwrap_err().lines();
    assert!(errors.contains("a kill of one process needs nodes that clients reach at a port"), "{errors}");
}

/// A run without one of its kinds is not valid.
#[test]
fn each_built_in_workload_has_room_for_all_its_kinds() {
    let with_chaos = config::built_in::workloads().filter(|(_, text)| text.contains("\n[chaos]"));
    let names = Vec::from_iter(with_chaos.map(|(name, _)| name));
    assert!(names.len() >= 7, "{names:?}");
    for (name, seed) in names.iter().flat_map(|name| (1..=40).map(move |seed| (name, seed))) {
        let overrides = Overrides { seed: Some(seed), ..Overrides::default() };
        let workload = Workload::load(&config::built_in::path(name), &overrides).unwrap();
        assert!(!workload.warnings.iter().any(|it| it.contains("no room")), "{name}, seed {seed}");
    }
}
