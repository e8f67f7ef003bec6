//! What a power loss undoes, and what it reports.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use libc::SYS_fsync;
use tracer::old_calls::{SYS_mkdir, SYS_open, SYS_rename, SYS_unlink};
use tracer::{Loss, LostName, Point, Traced};

use crate::node::{DISK, Node, PATIENCE, wait_until};

#[test]
fn this_machine_can_trace() {
    assert_eq!(tracer::probe(Traced::BOTH), Ok(()));
}

#[test]
fn a_loss_names_the_lost_bytes_and_the_last_sync() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    let before = Instant::now();
    let fd = puppet.store("log", "a=100;safe=7;");
    let after = Instant::now();
    puppet.write_at(fd, 2, "402");
    puppet.write(fd, "b=5;");
    let loss = node.cut();
    assert_eq!(node.read("log").unwrap(), "a=100;safe=7;");
    let [file] = &loss.files[..] else { panic!("{loss:?}") };
    assert_eq!((&file.path, file.bytes, &file.content[..]), (&node.path("log"), 6, &b"402\0b=5;"[..]));
    assert!((before..=after).contains(&file.last_synced.unwrap()));
    assert_eq!(loss.names, []);
    assert_eq!((node.tracer.counts().writes, node.tracer.counts().syncs), (3, 1));
    assert_eq!(puppet.next(), None);
    assert_eq!(node.cut(), Loss::default());
}

#[test]
fn names_are_undone_with_what_they_replaced() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    puppet.store("state", "old");
    let removed = puppet.store("removed", "synced");
    puppet.write(removed, "-and-not");
    puppet.write(puppet.open("next", 0), "new");
    puppet.call(SYS_rename, "'next 'state");
    puppet.call(SYS_unlink, "'removed");
    puppet.call(SYS_mkdir, "'folder/ 448");
    puppet.write(puppet.open("folder/fleeting", 0), "never-seen");
    puppet.call(SYS_unlink, "'folder/fleeting");
    let loss = node.cut();
    let path = |name| node.path(name);
    let renamed = LostName::Renamed { from: path("next"), to: path("state") };
    let (created, removed) = (|name| LostName::Created(path(name)), LostName::Removed(path("removed")));
    assert_eq!(loss.names, [created("next"), renamed, removed, created("folder")]);
    let files: Vec<_> =
        loss.files.iter().map(|file| (file.path.clone(), file.last_synced.is_some())).collect();
    assert_eq!(files, [(path("removed"), true), (path("state"), false)]);
    assert_eq!((node.read("state").unwrap(), node.read("removed").unwrap()), ("old".into(), "synced".into()));
    assert_eq!(fs::metadata(path("removed")).unwrap().permissions().mode() & 0o707, 0o600);
    assert_eq!(fs::read_dir(path("")).unwrap().count(), 2);
}

#[test]
fn what_is_unsynced_stays_so_across_a_kill() {
    let node = Node::new(DISK);
    let first = node.puppet();
    first.write(first.store("lost", "1"), "2");
    first.write(first.store("saved", "1"), "2");
    first.signal(libc::SIGKILL);
    assert_eq!(first.next(), None);
    assert_eq!(node.read("lost").unwrap(), "12");
    let second = node.puppet();
    second.sync(second.call(SYS_open, "'saved 0"));
    node.cut();
    assert_eq!((node.read("lost").unwrap(), node.read("saved").unwrap()), ("1".into(), "12".into()));
}

#[test]
fn a_checkpoint_makes_everything_durable() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    let fd = puppet.open("log", 0);
    puppet.write(fd, "set-up");
    node.tracer.checkpoint();
    puppet.write(fd, "later");
    assert_eq!(node.cut().files[0].last_synced, None);
    assert_eq!(node.read("log").unwrap(), "set-up");
}

#[test]
fn a_stalled_sync_takes_effect_only_if_it_is_released() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    let fd = puppet.open("log", 0);
    let stall = |text, syncs| {
        puppet.write(fd, text);
        node.tracer.stall_syncs();
        puppet.send(&format!("call {SYS_fsync} {fd}"));
        wait_until("the sync has begun", || node.tracer.counts().syncs == syncs);
    };
    stall("1", 1);
    node.tracer.release_syncs();
    assert_eq!(puppet.next(), Some(0));
    stall("2", 2);
    node.cut();
    assert_eq!((puppet.next(), node.read("log").unwrap()), (None, "1".into()));
    // The power loss has ended the stall.
    node.puppet().store("other", "3");
}

#[test]
fn a_stall_begins_at_a_chosen_sync() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    let (tell, told) = mpsc::channel();
    node.tracer.stall_at(
        0,
        Point::Sync,
        2,
        Box::new(|path| path.ends_with("wal")),
        Box::new(move |path| tell.send(path).unwrap()),
    );
    let fd = puppet.store("wal", "1");
    puppet.store("other", "1");
    puppet.write(fd, "2");
    puppet.send(&format!("call {SYS_fsync} {fd}"));
    assert_eq!(told.recv_timeout(PATIENCE), Ok(node.path("wal")));
    node.cut();
    assert_eq!((puppet.next(), node.read("wal").unwrap()), (None, "1".into()));
}

#[test]
fn a_stall_begins_at_a_chosen_rename_or_truncation() {
    let truncating = format!("'state {}", libc::O_WRONLY | libc::O_TRUNC);
    let calls = [
        (Point::Rename, SYS_rename, "'next 'state", "next"),
        (Point::Truncate, libc::SYS_truncate, "'state 1", "state"),
        (Point::Truncate, SYS_open, &truncating, "state"),
        (Point::Truncate, libc::SYS_ftruncate, "100 1", "state"),
    ];
    for (point, number, arguments, path) in calls {
        let node = Node::new(DISK);
        let puppet = node.puppet();
        let (tell, told) = mpsc::channel();
        let reached = Box::new(move |path| tell.send(path).unwrap());
        node.tracer.stall_at(0, point, 1, Box::new(|path| path.ends_with("state")), reached);
        puppet.call(libc::SYS_dup3, &format!("{} 100", puppet.store("state", "old")));
        // None of these counts: they are of other files, have no file, or shrink nothing.
        puppet.store("other", "longer");
        puppet.call(libc::SYS_truncate, "'other 4");
        puppet.call(SYS_rename, "'other 'next");
        assert!(puppet.attempt(SYS_rename, "'other 'state") < 0);
        puppet.call(libc::SYS_ftruncate, "100 3");
        puppet.send(&format!("call {number} {arguments}"));
        assert_eq!(told.recv_timeout(PATIENCE), Ok(node.path(path)));
        assert_eq!((node.tracer.counts().of(point), node.read("state").unwrap()), (2, "old".into()));
        node.tracer.release_syncs();
        assert!(puppet.next().unwrap() >= 0);
        assert_ne!(node.read("state").unwrap(), "old");
    }
}

#[test]
fn traps_count_for_themselves_and_outlast_a_power_loss() {
    let node = Node::new(DISK);
    let (tell, told) = mpsc::channel();
    for (id, number) in [(0, 2), (1, 1), (2, 1)] {
        let tell = tell.clone();
        node.tracer.stall_at(
            id,
            Point::Sync,
            number,
            Box::new(|_| true),
            Box::new(move |_| tell.send(id).unwrap()),
        );
    }
    node.tracer.remove_trap(2);
    drop(tell);
    for id in [1, 0] {
        let puppet = node.puppet();
        puppet.send(&format!("call {SYS_fsync} {}", puppet.open("wal", 0)));
        assert_eq!(told.recv_timeout(PATIENCE), Ok(id));
        node.cut();
    }
    assert_eq!(told.recv_timeout(PATIENCE), Err(mpsc::RecvTimeoutError::Disconnected));
}

#[test]
fn a_file_that_comes_back_has_its_attributes() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    let fd = puppet.store("state", "1");
    puppet.call(libc::SYS_fsetxattr, &format!("{fd} 'user.sum 'abc 3 0"));
    puppet.call(libc::SYS_fchmod, &format!("{fd} {}", 0o440));
    puppet.sync(fd);
    puppet.call(SYS_unlink, "'state");
    assert_eq!(node.cut().names, [LostName::Removed(node.path("state"))]);
    assert_eq!(node.puppet().attempt(libc::SYS_getxattr, "'state 'user.sum 0 0"), 3);
    assert_eq!(
        std::os::unix::fs::MetadataExt::mode(&fs::metadata(node.path("state")).unwrap()) & 0o777,
        0o440
    );
}

#[test]
fn paths_are_resolved_as_the_node_would() {
    let node = Node::new(DISK);
    fs::create_dir(node.path("data")).unwrap();
    symlink(node.path("data"), node.path("absolute")).unwrap();
    let puppet = node.puppet();
    puppet.open("absolute/one", 0);
    puppet.open(node.path("absolute/two").to_str().unwrap(), 0);
    puppet.call(libc::SYS_chdir, "'data");
    puppet.open("../data/three", 0);
    let created = ["data/one", "data/two", "data/three"].map(|name| LostName::Created(node.path(name)));
    assert_eq!(node.cut().names, created);
}

#[test]
fn a_change_that_cannot_be_followed_makes_those_before_it_durable() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    puppet.open("first", 0);
    puppet.call(SYS_rename, "'/proc/self/cwd/first '/proc/self/cwd/second");
    puppet.open("third", 0);
    // A call that fails changes nothing.
    assert_eq!(puppet.attempt(SYS_unlink, "'no/such"), -i64::from(libc::ENOENT));
    assert_eq!(node.cut().names, [LostName::Created(node.path("third"))]);
    assert!(node.path("second").exists());
}

#[test]
fn shared_folders_and_files_that_the_node_only_reads_are_left_alone() {
    let node = Node::new(DISK);
    fs::create_dir(node.path("shared")).unwrap();
    fs::write(node.path("foreign"), "1").unwrap();
    let puppet = node.puppet();
    puppet.write(puppet.open("shared/log", 0), "kept");
    let fd = puppet.call(SYS_open, "'foreign 0");
    assert_eq!(puppet.attempt(libc::SYS_write, &format!("{fd} 'x 1")), -i64::from(libc::EBADF));
    fs::write(node.path("foreign"), "22").unwrap();
    assert_eq!(node.cut(), Loss::default());
    assert_eq!(
        (node.read("shared/log").unwrap(), node.read("foreign").unwrap()),
        ("kept".into(), "22".into())
    );
}

#[test]
fn shared_memory_loses_only_what_the_node_has_created() {
    let foreign = tempfile::NamedTempFile::new_in("/dev/shm").unwrap();
    let own = tempfile::TempPath::try_from_path(foreign.path().with_extension("own")).unwrap();
    let node = Node::new(DISK);
    let puppet = node.puppet();
    puppet.store(own.to_str().unwrap(), "gone");
    puppet.write(puppet.open(foreign.path().to_str().unwrap(), 0), "kept");
    assert_eq!(node.cut(), Loss::default());
    assert_eq!((own.exists(), fs::read(foreign.path()).unwrap()), (false, b"kept".into()));
}

#[test]
fn undo_data_is_bounded_and_the_oldest_goes_first() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    for number in 0..300 {
        let fd = puppet.open(&number.to_string(), 0);
        puppet.write(fd, "x");
        puppet.call(libc::SYS_close, &fd.to_string());
    }
    let loss = node.cut();
    assert!(loss.files.len() <= 256 && loss.names.len() <= 256);
    assert_eq!((node.read("0"), node.read("299")), (Some("x".into()), None));
}

#[test]
fn overwritten_data_beyond_the_limit_counts_as_synced() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    let old = puppet.store("old", "1");
    puppet.write_at(old, 0, "2");
    let large = puppet.open("large", 0);
    puppet.call(libc::SYS_ftruncate, &format!("{large} {}", 64 << 20));
    puppet.sync(large);
    // The tracer saves what a call may overwrite, also if it then fails.
    for offset in [0, 32 << 20] {
        assert!(puppet.attempt(libc::SYS_pwrite64, &format!("{large} 0 {} {offset}", 32 << 20)) < 0);
    }
    assert_eq!(node.cut(), Loss::default());
    assert_eq!(node.read("old").unwrap(), "2");
}

#[test]
#[ignore = "slow tier: waits for half a minute"]
fn what_is_old_counts_as_synced() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    puppet.write(puppet.open("old", 0), "1");
    // time itself is tested
    thread::sleep(Duration::from_secs(30));
    puppet.write(puppet.open("new", 0), "2");
    node.cut();
    assert_eq!((node.read("old"), node.read("new")), (Some("1".into()), None));
}
