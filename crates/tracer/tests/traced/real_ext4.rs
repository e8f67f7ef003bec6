//! The model `ext4` against a real one. Seeded calls are made twice: on a loop device, whose image is then copied as a power
//! loss would leave it, and under the recorder. The model must allow what the copy has.

use std::fs;
use std::path::Path;
use std::process::Command;

use libc::{O_APPEND, O_DSYNC, O_SYNC, O_TRUNC};
use rand_core::{Rng as _, SeedableRng as _};
use rand_pcg::Pcg64;
use tracer::FileSystem;
use tracer::old_calls::{SYS_link, SYS_mkdir, SYS_rename, SYS_unlink};
use tracer::record::Files;

use crate::node::{DISK, Node, Process, require};
use crate::programs;
use crate::records::{allows, begin, end, real, shown, write_directly};

/// Returns its calls in words.
fn perform(puppet: &Process, seed: u64) -> Vec<String> {
    let mut random = Pcg64::seed_from_u64(seed);
    let mut below = |count: u64| (random.next_u64() % count) as usize;
    puppet.call(SYS_mkdir, "'d 493");
    puppet.store("a", &"A".repeat(1 + below(9000)));
    puppet.store("d/b", &"B".repeat(8192));
    puppet.call(libc::SYS_syncfs, &puppet.open("a", 0).to_string());
    let (names, count) = (["a", "d/b", "c", "d/c"], 3 + below(10));
    let act = |letter: char| {
        let (name, other, offset) = (names[below(4)], names[below(4)], below(12_000));
        let longest = [300, 9000][below(2)];
        let text = letter.to_string().repeat(1 + below(longest));
        let on = |flags, call, rest: &str| {
            _ = puppet.call(call, format!("{} {rest}", puppet.open(name, flags)).trim_end())
        };
        let (bytes, at) = (format!("'{text} {}", text.len()), format!("'{text} {} {offset}", text.len()));
        let what = [
            "append",
            "append",
            "append",
            "pwrite",
            "pwrite",
            "O_TRUNC",
            "O_DSYNC",
            "O_SYNC",
            "O_DIRECT",
            "ftruncate",
        ]
        .into_iter()
        .chain([
            "fsync",
            "fsync",
            "fdatasync",
            "fdatasync",
            "folder",
            "rename",
            "rename",
            "rename",
            "unlink",
            "link",
        ])
        .nth(below(20))
        .unwrap();
        match what {
            "append" => on(O_APPEND, libc::SYS_write, &bytes),
            "pwrite" => on(0, libc::SYS_pwrite64, &at),
            "O_TRUNC" => on(O_TRUNC, libc::SYS_write, &bytes),
            "O_DSYNC" => on(O_DSYNC, libc::SYS_pwrite64, &at),
            "O_SYNC" => on(O_SYNC | O_APPEND, libc::SYS_write, &bytes),
            "O_DIRECT" => write_directly(puppet, name, letter, offset / 4096 * 4096),
            "ftruncate" => on(0, libc::SYS_ftruncate, &offset.to_string()),
            "fsync" => on(0, libc::SYS_fsync, ""),
            "fdatasync" => on(0, libc::SYS_fdatasync, ""),
            "folder" => puppet.sync_folder(if name.contains('/') { "d" } else { "." }),
            "rename" => _ = puppet.attempt(SYS_rename, &format!("'{name} '{other}")),
            "unlink" => _ = puppet.attempt(SYS_unlink, &format!("'{name}")),
            _ => _ = puppet.attempt(SYS_link, &format!("'{name} '{other}")),
        }
        format!("{what} {name}: {other} or {letter}{} at {offset}", text.len())
    };
    ('a'..='z').take(count).map(act).collect()
}

fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

fn sequences(seeds: std::ops::Range<u64>) {
    // The mounts end with this thread, also if it is killed.
    assert_eq!(unsafe { libc::unshare(libc::CLONE_NEWNS) }, 0, "this test needs root");
    run(require("mount").args(["--make-rprivate", "/"]));
    let (images, mounted) = (tempfile::tempdir().unwrap(), Node::new(DISK));
    let [empty, live, copy] = ["empty", "live", "copy"].map(|name| images.path().join(name));
    fs::File::create(&empty).unwrap().set_len(16 << 20).unwrap();
    run(Command::new("/sbin/mkfs.ext4")
        .args(["-q", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0"])
        .arg(&empty));
    let duplicate =
        |from: &Path, to: &Path| run(Command::new("cp").arg("--remove-destination").args([from, to]));
    // No timer may commit the journal while the image is being copied.
    let mount = |image: &Path| {
        run(Command::new("mount").args(["-o", "loop,commit=600"]).arg(image).arg(mounted.path("")))
    };
    let unmount = || run(Command::new("umount").arg("--lazy").arg(mounted.path("")));
    let (mut forbidden, mut losses) = (Vec::new(), 0);
    for seed in seeds.clone() {
        duplicate(&empty, &live);
        mount(&live);
        let puppet = Process::start(programs::command("puppet").current_dir(mounted.path("")));
        let calls = perform(&puppet, seed);
        duplicate(&live, &copy);
        let written = real(&mounted);
        puppet.signal(libc::SIGKILL);
        unsafe { libc::waitpid(puppet.pid, std::ptr::null_mut(), 0) };
        unmount();
        mount(&copy);
        let found = real(&mounted);
        unmount();
        losses += usize::from(found != written);

        let node = Node::new(DISK);
        perform(&begin(&node, Files::default(), None), seed);
        assert!(real(&node) == written, "seed {seed}");
        let recording = end(&node);
        if !FileSystem::ALL.iter().all(|model| allows(&node, &recording, *model, &found)) {
            forbidden.push(format!(
                "seed {seed}: {calls:#?}\nwritten {}\nfound   {}",
                shown(&written),
                shown(&found)
            ));
        }
    }
    println!("{losses} of {} sequences lost something", seeds.clone().count());
    assert!(forbidden.is_empty(), "{} states are forbidden:\n{}", forbidden.len(), forbidden.join("\n"));
    assert!(2 * losses > seeds.count(), "only {losses} lost something");
}

#[test]
#[ignore = "slow tier: needs root and a loop device"]
fn the_model_allows_what_ext4_leaves_as_root() {
    sequences(0..30);
}

#[test]
#[ignore = "slow tier: needs root and a loop device"]
fn the_model_allows_what_ext4_leaves_with_more_seeds_as_root() {
    sequences(30..1030);
}
