//! Syncs that fail or are slow, and a disk that is full.

use std::time::{Duration, Instant};

use libc::{EBADF, EINVAL, EIO, ENOSPC, ENOSYS, SYS_fdatasync, SYS_fsync, SYS_write};
use tracer::Disk;
use tracer::old_calls::{SYS_creat, SYS_mkdir, SYS_open, SYS_symlink};

use crate::node::{DISK, Node, wait_until};

fn error(number: i32) -> i64 {
    -i64::from(number)
}

#[test]
fn a_failed_sync_leaves_the_data_unsynced() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    let (fd, synchronous) = (puppet.store("log", "1"), puppet.open("log", libc::O_DSYNC));
    node.tracer.set_disk(Disk { syncs_fail: true, ..Disk::default() });
    puppet.write(fd, "2");
    assert_eq!(puppet.attempt(SYS_fdatasync, &fd.to_string()), error(EIO));
    assert_eq!(puppet.attempt(SYS_write, &format!("{synchronous} 'x 1")), error(EIO));
    assert_eq!(node.tracer.counts().failed_syncs, 2);
    node.cut();
    assert_eq!(node.read("log").unwrap(), "1");
}

#[test]
fn a_sync_fails_where_the_kernels_would() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    puppet.open("log", 0);
    let path_only = puppet.call(SYS_open, &format!("'log {}", libc::O_PATH));
    assert_eq!(puppet.attempt(SYS_fsync, &path_only.to_string()), error(EBADF));
    assert_eq!(puppet.attempt(SYS_fsync, "999"), error(EBADF));
    assert_eq!(puppet.attempt(libc::SYS_syncfs, "999"), error(EBADF));
    assert_eq!(puppet.attempt(SYS_fsync, "1"), error(EINVAL));
    let of_proc = puppet.call(SYS_open, "'/proc/self/stat 0");
    assert_eq!(puppet.attempt(SYS_fsync, &of_proc.to_string()), error(EINVAL));
    assert_eq!(node.tracer.counts().syncs, 0);
}

#[test]
fn a_full_disk_refuses_only_what_needs_space() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    let fd = puppet.store("log", &"1".repeat(4096));
    node.tracer.set_disk(Disk { is_full: true, ..Disk::default() });
    let refused = [
        (SYS_write, format!("{fd} 'x 1")),
        (libc::SYS_writev, format!("{fd} [x 1")),
        (libc::SYS_ftruncate, format!("{fd} 4097")),
        (libc::SYS_fallocate, format!("{fd} 0 0 4097")),
        (SYS_creat, "'new 384".into()),
        (SYS_mkdir, "'new 448".into()),
        (SYS_symlink, "'log 'new".into()),
    ];
    for (number, arguments) in &refused {
        assert_eq!(puppet.attempt(*number, arguments), error(ENOSPC), "call {number}");
    }
    puppet.write_at(puppet.open("log", 0), 0, "abcd");
    puppet.write(puppet.call(libc::SYS_memfd_create, "'memory 0"), "x");
    puppet.write(puppet.open("/dev/null", libc::O_TRUNC), "x");
    puppet.sync(fd);
    assert_eq!(node.tracer.counts().refused_writes, refused.len() as u64);
    node.tracer.set_disk(Disk::default());
    puppet.write(fd, "e");
    assert!(node.read("log").unwrap() == format!("abcd{}e", "1".repeat(4092)));
}

#[test]
fn a_full_disk_takes_what_fits_in_the_last_block_or_in_reserved_space() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    let [plain, listed, reserved] =
        ["plain", "listed", "reserved"].map(|name| puppet.store(name, &"1".repeat(4093)));
    let reserve = format!("{reserved} {} 0 8000", libc::FALLOC_FL_KEEP_SIZE);
    puppet.call(libc::SYS_fallocate, &reserve);
    node.tracer.set_disk(Disk { is_full: true, ..Disk::default() });
    let synchronous = puppet.open("plain", libc::O_APPEND | libc::O_DSYNC);
    puppet.write(plain, "a");
    assert_eq!(puppet.attempt(SYS_write, &format!("{synchronous} 'bcde 4")), 2);
    assert_eq!(puppet.attempt(SYS_write, &format!("{synchronous} 'de 2")), error(ENOSPC));
    let list = puppet.ask("address {'ab,2,'cde,3,'f,1");
    assert_eq!(puppet.attempt(libc::SYS_writev, &format!("{listed} {list} 3")), 3);
    assert_eq!(puppet.ask(&format!("word {}", list + 24)), 3);
    for name in ["plain", "listed"] {
        assert_eq!(&node.read(name).unwrap()[4092..], "1abc");
    }
    puppet.call(libc::SYS_fallocate, &reserve);
    puppet.write(reserved, &"2".repeat(4097));
    assert_eq!(puppet.attempt(SYS_write, &format!("{reserved} 'abc 3")), 2);
    puppet.call(libc::SYS_ftruncate, &format!("{reserved} 1"));
    assert_eq!(puppet.attempt(libc::SYS_pwrite64, &format!("{reserved} 'x 1 4096")), error(ENOSPC));
}

#[test]
fn a_slow_sync_takes_its_time_unless_the_disk_is_healed() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    let sync_delay = Duration::from_millis(30);
    node.tracer.set_disk(Disk { sync_delay, ..Disk::default() });
    let began = Instant::now();
    let fd = puppet.store("log", "1");
    assert!(began.elapsed() >= sync_delay);
    node.tracer.set_disk(Disk { sync_delay: Duration::MAX, ..Disk::default() });
    puppet.send(&format!("call {SYS_fsync} {fd}"));
    wait_until("the sync has begun", || node.tracer.counts().slowed_syncs == 2);
    node.tracer.set_disk(Disk::default());
    assert_eq!(puppet.next(), Some(0));
}

#[test]
fn calls_that_could_sync_unseen_are_refused_and_counted() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    assert_eq!(puppet.attempt(libc::SYS_io_uring_setup, "1 0"), error(ENOSYS));
    assert_eq!(node.tracer.counts().refused_io_uring, 1);
}
