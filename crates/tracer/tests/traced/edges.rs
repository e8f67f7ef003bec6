//! What looks like a sync and covers less, and what only the harsher model loses.

use std::fs;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

use libc::{O_APPEND, O_DIRECT, O_DSYNC};
use tracer::old_calls::{SYS_link, SYS_mkdir, SYS_open, SYS_rename, SYS_rmdir, SYS_symlink, SYS_unlink};
use tracer::{Disk, FileSystem, LostName};

use crate::node::{DISK, Node, Process};

const PAGE: usize = 4096;

fn posix() -> Node {
    let node = Node::new(DISK);
    node.tracer.set_file_system(FileSystem::Posix);
    node
}

fn byte_at(node: &Node, name: &str, offset: usize) -> u8 {
    let mut byte = [0];
    fs::File::open(node.path(name)).unwrap().read_exact_at(&mut byte, offset as u64).unwrap();
    byte[0]
}

/// All that is in a folder, with the content of files.
fn tree(folder: &Path) -> String {
    let mut paths: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    let show = |path: &std::path::PathBuf| {
        let name = path.file_name().unwrap().display();
        match fs::read_link(path) {
            Ok(target) => format!("{name}->{}", target.display()),
            Err(_) if path.is_dir() => format!("{name}/({})", tree(path)),
            Err(_) => format!("{name}={}", fs::read_to_string(path).unwrap()),
        }
    };
    paths.iter().map(show).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_mapping_is_synced_only_where_an_msync_has_succeeded() {
    const FAR: usize = 1 << 30;
    for is_writable in [true, false] {
        let node = Node::new(DISK);
        let puppet = node.puppet();
        let fd = puppet.open("data", 0);
        puppet.call(libc::SYS_ftruncate, &format!("{fd} {}", 2 * FAR));
        puppet.write_at(fd, FAR, "old");
        puppet.sync(fd);
        let protection = if is_writable { 3 } else { 1 };
        let start = puppet.call(libc::SYS_mmap, &format!("0 {} {protection} 1 {fd} {FAR}", 5 * PAGE));
        puppet.call(libc::SYS_mprotect, &format!("{start} {} 3", 5 * PAGE));
        let page = |number: usize| start + (number * PAGE) as i64;
        (0..5).for_each(|number| puppet.poke(page(number), "x"));
        puppet.call(libc::SYS_msync, &format!("{} 1 {}", page(1), libc::MS_SYNC));
        puppet.poke(page(1), "y");
        puppet.call(libc::SYS_msync, &format!("{} 1 {}", page(2), libc::MS_ASYNC));
        assert!(puppet.attempt(libc::SYS_msync, &format!("{} 1 {}", page(3) + 1, libc::MS_SYNC)) < 0);
        // This one fails only after it has synced.
        puppet.call(libc::SYS_munmap, &format!("{} {PAGE}", page(3)));
        let gapped = puppet.attempt(libc::SYS_msync, &format!("{} {} {}", page(3), 2 * PAGE, libc::MS_SYNC));
        assert_eq!(gapped, -i64::from(libc::ENOMEM));
        node.cut();
        assert_eq!([0, 1, 2, 3, 4].map(|number| byte_at(&node, "data", FAR + number * PAGE)), *b"ox\0\0x");
    }
}

#[test]
fn a_synchronous_append_leaves_a_hole_where_earlier_pages_were_not_synced() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    let fd = puppet.store("log", "1");
    puppet.write(puppet.store("other", "1"), "2");
    puppet.write(fd, &"2".repeat(PAGE));
    puppet.write(puppet.open("log", O_APPEND | O_DSYNC), "3");
    puppet.write(puppet.open("log", O_APPEND), "4");
    node.cut();
    assert!(node.read("log").unwrap() == format!("1{}23", "\0".repeat(PAGE - 1)));
    assert_eq!(node.read("other").unwrap(), "1");
}

#[test]
fn a_symbolic_link_to_a_file_makes_no_call_a_sync() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    puppet.call(SYS_symlink, "'log 'current");
    puppet.write(puppet.store("log", "12"), "345");
    puppet.open("current", 0);
    puppet.call(libc::SYS_truncate, "'current 4");
    node.cut();
    assert_eq!(node.read("log").unwrap(), "12");
}

#[test]
fn links_and_folders_come_back_as_they_were() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    puppet.call(SYS_mkdir, "'old 448");
    puppet.call(SYS_mkdir, "'kept 448");
    puppet.call(SYS_symlink, "'old 'current");
    let fds = [("old/a", "1"), ("draft", "2"), ("kept/b", "3")].map(|(name, text)| puppet.store(name, text));
    puppet.call(SYS_link, "'old/a 'twin");
    let nameless = puppet.call(SYS_open, &format!("'. {} 384", libc::O_TMPFILE | libc::O_RDWR));
    puppet.write(nameless, "4");
    puppet.sync(nameless);
    let before = tree(&node.path(""));
    let here = libc::AT_FDCWD;
    puppet.call(
        libc::SYS_linkat,
        &format!("{here} '/proc/self/fd/{nameless} {here} 'named {}", libc::AT_SYMLINK_FOLLOW),
    );
    puppet.call(SYS_link, "'draft 'final");
    puppet.call(SYS_unlink, "'draft");
    puppet.call(libc::SYS_renameat2, &format!("{here} 'final {here} 'named {}", libc::RENAME_EXCHANGE));
    puppet.call(SYS_rename, "'kept 'new");
    puppet.call(SYS_symlink, "'new 'next");
    puppet.call(SYS_rename, "'next 'current");
    puppet.write(fds[0], "unsynced");
    puppet.call(SYS_unlink, "'old/a");
    puppet.call(SYS_rmdir, "'old");
    puppet.call(SYS_unlink, "'twin");
    assert_eq!(node.cut().names[..2], ["named", "final"].map(|name| LostName::Created(node.path(name))));
    assert_eq!(tree(&node.path("")), before);
    assert_eq!(fs::metadata(node.path("twin")).unwrap().nlink(), 2);
}

#[test]
fn a_file_that_was_cut_after_its_removal_does_not_come_back() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    puppet.store("next", "new");
    let old = puppet.store("state", "old");
    puppet.call(SYS_rename, "'next 'state");
    puppet.call(libc::SYS_ftruncate, &format!("{old} 0"));
    node.cut();
    assert_eq!(tree(&node.path("")), "state=new");
}

#[test]
fn with_posix_a_name_needs_a_sync_of_its_own_folder() {
    let cases = [
        (&[][..], "spool/()"),
        (&["data"], "spool/()"),
        (&["."], "data/() spool/()"),
        (&["data", "."], "data/(a=1) spool/()"),
        (&["spool"], "spool/(b=2)"),
    ];
    for (synced, left) in cases {
        let node = posix();
        fs::create_dir(node.path("spool")).unwrap();
        let puppet = node.puppet();
        puppet.call(SYS_mkdir, "'data 448");
        puppet.store("data/a", "1");
        puppet.store("spool/b", "2");
        synced.iter().for_each(|folder| puppet.sync_folder(folder));
        node.cut();
        assert_eq!(tree(&node.path("")), left, "after syncs of {synced:?}");
    }
}

#[test]
fn with_posix_a_durable_move_does_not_lead_into_a_lost_folder() {
    let node = posix();
    fs::create_dir(node.path("spool")).unwrap();
    let puppet = node.puppet();
    puppet.store("spool/a", "1");
    puppet.call(SYS_mkdir, "'data 448");
    puppet.call(SYS_rename, "'spool/a 'data/a");
    puppet.sync_folder("spool");
    node.cut();
    assert_eq!(tree(&node.path("")), "data/(a=1) spool/()");
}

#[test]
fn a_direct_write_is_a_sync_only_by_default() {
    for (node, size) in [(Node::new(DISK), PAGE as u64), (posix(), 0)] {
        let puppet = node.puppet();
        let fd = puppet.open("data", O_DIRECT);
        puppet.sync_folder(".");
        let buffer = puppet.call(libc::SYS_mmap, &format!("0 {PAGE} 3 34 -1 0"));
        puppet.call(libc::SYS_write, &format!("{fd} {buffer} {PAGE}"));
        node.cut();
        assert_eq!(fs::metadata(node.path("data")).unwrap().len(), size);
    }
}

#[test]
fn with_posix_a_failed_sync_drops_what_is_not_written_again() {
    // Who else has opened the file would not hear of the error.
    for (node, is_shared, left) in
        [(posix(), false, "1\x003"), (posix(), true, "a23"), (Node::new(DISK), false, "a23")]
    {
        let puppet = node.puppet();
        let fd = puppet.store("log", "1");
        puppet.sync_folder(".");
        puppet.call(libc::SYS_dup, &fd.to_string());
        if is_shared {
            puppet.open("log", 0);
        }
        puppet.write_at(fd, 0, "a23");
        node.tracer.set_disk(Disk { syncs_fail: true, ..Disk::default() });
        assert!(puppet.attempt(libc::SYS_fsync, &fd.to_string()) < 0);
        node.tracer.set_disk(Disk::default());
        puppet.write_at(fd, 2, "3");
        puppet.sync(fd);
        node.cut();
        assert_eq!(node.read("log").unwrap(), left);
    }
}

#[test]
fn only_with_posix_a_torn_append_can_hold_zeros() {
    for (node, may) in [(Node::new(DISK), false), (posix(), true)] {
        let has_hole = |seed: u64| {
            let puppet = node.puppet();
            let fd = puppet.store(&seed.to_string(), "1");
            puppet.sync_folder(".");
            puppet.write(fd, &"2".repeat(3 * PAGE));
            node.tracer.lose_power(Some(seed)).unwrap();
            node.read(&seed.to_string()).unwrap().contains("\x002")
        };
        assert_eq!((0..8).any(has_hole), may);
    }
}

/// The commands of linux/aio_abi.h.
pub const WRITE: i64 = 1;
pub const SYNC: i64 = 2;
const WRITE_LIST: i64 = 8;

/// Submits requests for the file, each with a command, `RWF_` flags, an offset and a text, and awaits those that were taken.
pub fn submit(puppet: &Process, fd: i64, requests: &[(i64, i32, usize, &str)]) -> i64 {
    let address = |argument: String| puppet.ask(&format!("address {argument}"));
    let block = |&(command, flags, offset, text): &(i64, i32, usize, &str)| {
        let (buffer, count) = match command {
            SYNC => (0, 0),
            WRITE => (address(format!("'{text}")), text.len()),
            _ => (address(format!("[{text}")), 1),
        };
        address(format!(
            "{{0,{},{},{buffer},{count},{offset},0,0",
            i64::from(flags) << 32,
            fd << 32 | command
        ))
        .to_string()
    };
    let (blocks, context) = (requests.iter().map(block).collect::<Vec<_>>().join(","), address("{0".into()));
    puppet.call(libc::SYS_io_setup, &format!("8 {context}"));
    let context = puppet.ask(&format!("word {context}"));
    let taken = puppet.attempt(libc::SYS_io_submit, &format!("{context} {} {{{blocks}", requests.len()));
    if taken > 0 {
        puppet.call(libc::SYS_io_getevents, &format!("{context} {taken} {taken} '{} 0", "-".repeat(256)));
    }
    taken
}

#[test]
fn asynchronous_writes_and_syncs_count_like_the_others() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    let [plain, synced, partly] = ["plain", "synced", "partly"].map(|name| puppet.store(name, "11"));
    assert_eq!(submit(&puppet, plain, &[(WRITE, 0, 0, "2"), (WRITE_LIST, 0, 2, "3")]), 2);
    assert_eq!(submit(&puppet, synced, &[(WRITE_LIST, 0, 1, "23"), (SYNC, 0, 0, "")]), 2);
    assert_eq!(submit(&puppet, partly, &[(WRITE, 0, PAGE, "4"), (WRITE, libc::RWF_DSYNC, 0, "23")]), 2);
    puppet.write_at(partly, 0, "55");
    node.tracer.set_disk(Disk { syncs_fail: true, is_full: true, ..Disk::default() });
    assert_eq!(submit(&puppet, plain, &[(WRITE, 0, 0, "4"), (SYNC, 0, 0, "")]), 1);
    assert_eq!(submit(&puppet, plain, &[(SYNC, 0, 0, "")]), -i64::from(libc::EIO));
    assert_eq!(submit(&puppet, plain, &[(WRITE, 0, PAGE, "4")]), -i64::from(libc::ENOSPC));
    assert_eq!(node.read("plain").unwrap(), "413");
    node.cut();
    assert_eq!((node.read("plain").unwrap(), node.read("synced").unwrap()), ("11".into(), "123".into()));
    assert!(node.read("partly").unwrap() == format!("23{}", "\0".repeat(PAGE - 2)));
}
