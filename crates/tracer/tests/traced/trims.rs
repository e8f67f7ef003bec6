//! Under ext4, shrinking and zeroing keep their order with the changes of names, and sync none of them.

use std::collections::BTreeSet;

use libc::{FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE, O_TRUNC, SYS_fallocate, SYS_ftruncate};
use tracer::LostName;
use tracer::old_calls::{SYS_rename, SYS_unlink};

use crate::node::{DISK, Node, Process};

const PAGE: usize = 4096;
/// The ways to empty the file `log`.
const WAYS: [fn(&Process); 3] = [
    |puppet| _ = puppet.call(SYS_ftruncate, &format!("{} 0", puppet.open("log", 0))),
    |puppet| _ = puppet.open("log", O_TRUNC),
    |puppet| {
        let mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
        puppet.call(SYS_fallocate, &format!("{} {mode} 0 {PAGE}", puppet.open("log", 0)));
    },
];

/// A node with a synced `log`, which has renamed a synced file to `snapshot` and has not synced the folder.
fn renamed() -> (Node, Process) {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    puppet.store("log", "entries");
    puppet.store("next", "state");
    puppet.call(SYS_rename, "'next 'snapshot");
    (node, puppet)
}

/// Whether the snapshot is there, and the log without the zeros at its end.
fn state(node: &Node) -> (bool, String) {
    (node.read("snapshot").is_some(), node.read("log").unwrap().trim_end_matches('\0').to_owned())
}

#[test]
fn a_log_that_is_emptied_after_the_rename_of_a_snapshot_is_never_lost_with_it() {
    for way in WAYS {
        let cut = |torn| {
            let (node, puppet) = renamed();
            way(&puppet);
            puppet.write_at(puppet.open("log", 0), 0, "new");
            node.tracer.lose_power(torn).unwrap();
            state(&node)
        };
        assert_eq!(cut(None), (false, "entries".into()));
        let states: BTreeSet<_> = (0..40).map(Some).map(cut).collect();
        let legal = [(false, "entries"), (true, "entries"), (true, ""), (true, "new")];
        assert_eq!(states, legal.map(|(is_there, log)| (is_there, log.to_owned())).into());
    }
}

#[test]
fn emptying_a_scratch_file_does_not_save_an_earlier_rename() {
    for way in WAYS {
        let loses_it = |torn: &Option<u64>| {
            let (node, puppet) = renamed();
            puppet.write(puppet.open("log", 0), "unsynced");
            way(&puppet);
            let names = node.tracer.lose_power(*torn).unwrap().names;
            let rename = LostName::Renamed { from: node.path("next"), to: node.path("snapshot") };
            assert_eq!(names.contains(&rename), node.read("snapshot").is_none());
            names.contains(&rename)
        };
        assert!(loses_it(&None));
        assert!((4..26).contains(&(0..30).map(Some).filter(loses_it).count()));
    }
}

#[test]
fn a_file_that_was_cut_and_then_removed_comes_back_whole() {
    let (node, puppet) = renamed();
    WAYS[0](&puppet);
    puppet.call(SYS_unlink, "'log");
    let names = node.cut().names;
    assert_eq!(names[1..], [LostName::Truncated(node.path("log")), LostName::Removed(node.path("log"))]);
    assert_eq!(state(&node), (false, "entries".into()));
}

#[test]
fn a_shrink_that_is_too_large_to_undo_saves_the_earlier_names() {
    let (node, puppet) = renamed();
    let log = puppet.open("log", 0);
    puppet.call(SYS_ftruncate, &format!("{log} {}", 33 << 20));
    puppet.sync(log);
    puppet.call(SYS_rename, "'snapshot 'last");
    WAYS[0](&puppet);
    puppet.open("later", 0);
    assert_eq!(node.cut().names, [LostName::Created(node.path("later"))]);
    assert_eq!((node.read("last"), node.read("log")), (Some("state".into()), Some(String::new())));
}

#[test]
fn a_shrink_of_a_file_that_has_come_to_count_as_synced_saves_the_earlier_names() {
    let (node, puppet) = renamed();
    let large = puppet.open("large", 0);
    puppet.call(SYS_ftruncate, &format!("{large} {}", 96 << 20));
    puppet.sync(large);
    puppet.call(SYS_rename, "'snapshot 'last");
    WAYS[0](&puppet);
    puppet.write(puppet.open("log", 0), "new");
    // The tracer saves what a call may overwrite, also if it then fails. That pushes the log out.
    for offset in [0, 32 << 20, 64 << 20] {
        assert!(puppet.attempt(libc::SYS_pwrite64, &format!("{large} 0 {} {offset}", 32 << 20)) < 0);
    }
    node.cut();
    assert_eq!((node.read("last"), node.read("log")), (Some("state".into()), Some("new".into())));
}
