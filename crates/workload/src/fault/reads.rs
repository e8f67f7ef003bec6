//! Which files a node reads, told by their access times.
//!
//! That needs neither root nor a tracer, and also sees a file that is mapped. An access time that is older than the last change is
//! renewed by the next read, also under `relatime`. Under `noatime` nothing is known.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, FileTimes};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::time::SystemTime;

use super::tree::{Root, open};

/// Sets back the access time of a file. Returns whether [`was_read`] can tell anything.
pub fn watch(file: &File) -> bool {
    let set_back = || file.set_times(FileTimes::new().set_accessed(SystemTime::UNIX_EPOCH)).is_ok();
    set_back() && file.read_at(&mut [0], 0).is_ok() && was_read(file) && set_back()
}

pub fn was_read(file: &File) -> bool {
    file.metadata().is_ok_and(|about| about.atime() != 0)
}

/// A name without its numbers, which engines count up: `wal/#.log`.
fn kind_of(name: &Path) -> String {
    let mut letters: Vec<char> =
        name.to_string_lossy().chars().map(|it| if it.is_ascii_digit() { '#' } else { it }).collect();
    letters.dedup_by(|one, other| (*one, *other) == ('#', '#'));
    letters.into_iter().collect()
}

/// The kinds of file that a node had when it started, and did not read.
#[derive(Debug, Default)]
pub struct Unread(BTreeSet<String>);

impl Unread {
    pub fn has(&self, name: &Path) -> bool {
        self.0.contains(&kind_of(name))
    }
}

/// The kind of each file before a start, by device and inode: a start may rename it, as RocksDB does with its `LOG`.
#[derive(Debug)]
pub struct WatchedStart(BTreeMap<(u64, u64), String>);

impl WatchedStart {
    /// Watches the `files` of a node that is down. An empty one is left out, as it need not be read to be known.
    pub fn begin(files: &[Root]) -> Self {
        let watched = |(path, name): &Root| {
            let file = open(path, false).ok()?;
            let about = file.metadata().ok()?;
            (about.len() > 0 && watch(&file)).then(|| ((about.dev(), about.ino()), kind_of(name)))
        };
        Self(files.iter().filter_map(watched).collect())
    }

    /// `files`: those that the node has now that it is ready.
    pub fn end(self, files: &[Root]) -> Unread {
        let (mut read, mut unread) = (BTreeSet::new(), BTreeSet::new());
        for (path, name) in files {
            let Ok(about) = path.symlink_metadata() else { continue };
            let Some(before) = self.0.get(&(about.dev(), about.ino())) else { continue };
            let kinds = if about.atime() == 0 { &mut unread } else { &mut read };
            kinds.extend([before.clone(), kind_of(name)]);
        }
        Unread(&unread - &read)
    }
}
