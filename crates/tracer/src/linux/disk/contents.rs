//! The undo data of all files with unsynced changes, within limits.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

use super::dirty::{Dirty, MAX_READ};
use super::ranges::Ranges;
use super::trim::Trim;
use super::view::{Inode, hold};

const MAX_SAVED_BYTES: u64 = 2 * MAX_READ;
/// So many asynchronous writes after another, that one has ended: no more can be under way (`fs.aio-max-nr`).
const MAX_PROMISES: usize = 65_536;
/// Of how many files the time of the last sync is known.
const MAX_SYNC_TIMES: usize = 100_000;
/// `FS_SYNC_FL` (linux/fs.h).
const ALWAYS_SYNCED: libc::c_long = 8;

#[derive(Default)]
pub(super) struct Contents {
    files: HashMap<Inode, Dirty>,
    max_files: usize,
    saved_bytes: u64,
    /// What asynchronous writes make durable. Undo data that was read while they were under way is too old. The newer ones are
    /// first.
    promises: [HashMap<Inode, Ranges>; 2],
    /// How many writes the newer ones are of.
    promised: usize,
    /// `None` for a file that is new and was never synced.
    last_synced: HashMap<Inode, Option<Instant>>,
    /// The last sync of everything.
    all_synced: Option<Instant>,
}

impl Contents {
    pub(super) fn new(max_files: usize) -> Self {
        Self { max_files, ..Self::default() }
    }

    pub(super) fn path(&self, inode: Inode) -> Option<&Path> {
        self.files.get(&inode).map(|dirty| dirty.path.as_path())
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = (Inode, &Path)> {
        self.files.iter().map(|(inode, dirty)| (*inode, dirty.path.as_path()))
    }

    /// Notes the size of a file that is about to change, unless it has changed before. `link` leads to it.
    pub(super) fn touch(&mut self, inode: Inode, link: &Path, path: PathBuf) {
        if self.files.contains_key(&inode) {
            return;
        }
        let Some(file) = hold(link, inode).filter(|file| !is_always_synced(file)) else { return };
        if self.files.len() >= self.max_files {
            self.drop_oldest();
        }
        self.files.extend(Dirty::new(file, path).map(|dirty| (inode, dirty)));
    }

    /// Changes the undo data of a file, if there is any. If that fails, the file counts as synced.
    pub(super) fn change(&mut self, inode: Inode, work: impl FnOnce(&mut Dirty) -> io::Result<()>) {
        let Some(dirty) = self.files.get_mut(&inode) else { return };
        self.saved_bytes -= dirty.saved_bytes();
        let result = work(dirty);
        self.saved_bytes += dirty.saved_bytes();
        if result.is_err() {
            self.remove(inode);
        }
        while self.saved_bytes > MAX_SAVED_BYTES {
            self.drop_oldest();
        }
    }

    /// Saves what a write is about to change.
    pub(super) fn overwrite(&mut self, inode: Inode, link: &Path, path: PathBuf, range: Range<u64>) {
        self.touch(inode, link, path);
        self.keep_promises(inode, &range);
        // Nobody overwrites what is still being written.
        for promised in self.promises.iter_mut().filter_map(|promises| promises.get_mut(&inode)) {
            promised.remove(range.clone());
        }
        self.change(inode, |dirty| dirty.save(range));
    }

    /// The file is about to get this size without a write.
    pub(super) fn set_size(&mut self, inode: Inode, size: u64) {
        self.files.get_mut(&inode).into_iter().for_each(|dirty| dirty.set_size = size);
    }

    /// What undoes a call that is about to take `range` from a file that was touched.
    pub(super) fn trim(&self, inode: Inode, range: Range<u64>, room: u64) -> Option<Trim> {
        // A write that is still under way would be missing.
        let is_promised = self.promises.iter().any(|promises| promises.contains_key(&inode));
        Trim::new(inode, self.files.get(&inode).filter(|_| !is_promised)?, range, room)
    }

    pub(super) fn can_undo(&self, trim: &Trim) -> bool {
        self.files.get(&trim.inode).is_some_and(|dirty| dirty.since == trim.since)
    }

    pub(super) fn shrink(&mut self, inode: Inode, size: u64) {
        for promised in self.promises.iter_mut().filter_map(|promises| promises.get_mut(&inode)) {
            promised.remove(size..u64::MAX);
        }
        self.change(inode, |dirty| {
            dirty.shrink(size);
            Ok(())
        });
    }

    /// A write that may still be under way makes this range durable.
    pub(super) fn promise(&mut self, inode: Inode, range: Range<u64>) {
        if self.promised >= MAX_PROMISES {
            self.keep_all_promises();
            self.promises = [HashMap::new(), std::mem::take(&mut self.promises[0])];
            self.promised = 0;
        }
        self.promises[0].entry(inode).or_default().insert(range);
        self.promised += 1;
    }

    pub(super) fn keep_promises(&mut self, inode: Inode, range: &Range<u64>) {
        let promised = self.promises.iter().filter_map(|promises| promises.get(&inode));
        for part in promised.flat_map(|promised| promised.within(range)).collect::<Vec<_>>() {
            self.change(inode, |dirty| dirty.sync(&part));
        }
    }

    pub(super) fn drop_promises(&mut self, inode: Inode) {
        self.promises.iter_mut().for_each(|promises| _ = promises.remove(&inode));
    }

    fn keep_all_promises(&mut self) {
        for inode in self.files.keys().copied().collect::<Vec<_>>() {
            self.keep_promises(inode, &(0..u64::MAX));
        }
    }

    pub(super) fn unmap_all(&mut self) {
        self.files.values_mut().for_each(|dirty| dirty.is_mapped = false);
    }

    /// The file is durable as it is.
    pub(super) fn forget(&mut self, inode: Inode) {
        if let Some(dirty) = self.remove(inode).filter(|dirty| dirty.is_mapped) {
            self.files.extend(Dirty::new(dirty.file, dirty.path).map(|dirty| (inode, dirty)));
            self.change(inode, Dirty::map);
        }
    }

    /// Forgets the files whose first unsynced change was not after `time`.
    pub(super) fn forget_until(&mut self, time: Instant) {
        let old = self.files.iter().filter(|(_, dirty)| dirty.since <= time);
        for inode in old.map(|(inode, _)| *inode).collect::<Vec<_>>() {
            self.forget(inode);
        }
    }

    /// The node has synced the file.
    pub(super) fn sync(&mut self, inode: Inode) {
        self.forget(inode);
        self.note_sync(inode, Some(Instant::now()));
    }

    /// The node has synced the pages that `range` touches.
    pub(super) fn sync_part(&mut self, inode: Inode, range: &Range<u64>) {
        self.change(inode, |dirty| dirty.sync(range));
        self.note_sync(inode, Some(Instant::now()));
    }

    pub(super) fn sync_all(&mut self) {
        self.forget_until(Instant::now());
        self.last_synced.clear();
        self.all_synced = Some(Instant::now());
    }

    pub(super) fn note_sync(&mut self, inode: Inode, time: Option<Instant>) {
        if self.last_synced.len() >= MAX_SYNC_TIMES {
            let mut times: Vec<_> = self.last_synced.drain().collect();
            times.sort_unstable_by_key(|(_, time)| *time);
            self.last_synced.extend(times.drain(MAX_SYNC_TIMES / 2..));
        }
        self.last_synced.insert(inode, time);
    }

    pub(super) fn last_synced(&self, inode: Inode) -> Option<Instant> {
        self.last_synced.get(&inode).copied().unwrap_or(self.all_synced)
    }

    /// Follows the renaming of a file or folder.
    pub(super) fn rename(&mut self, from: &Path, to: &Path) {
        for dirty in self.files.values_mut() {
            if let Ok(below) = dirty.path.strip_prefix(from) {
                dirty.path = to.iter().chain(below).collect();
            }
        }
    }

    /// The file has got a further name, or its first.
    pub(super) fn name(&mut self, inode: Inode, path: PathBuf) {
        if let Some(dirty) = self.files.get_mut(&inode) {
            dirty.path = path;
        }
    }

    /// All undo data, in an order that a seed can rely on.
    pub(super) fn take(&mut self) -> Vec<(Inode, Dirty)> {
        self.keep_all_promises();
        (self.saved_bytes, self.promises, self.promised) = Default::default();
        let mut files: Vec<_> = self.files.drain().collect();
        files.sort_by(|(_, one), (_, other)| (&one.path, one.since).cmp(&(&other.path, other.since)));
        files
    }

    fn drop_oldest(&mut self) {
        if let Some((inode, _)) = self.files.iter().min_by_key(|(_, dirty)| dirty.since) {
            self.remove(*inode);
        }
    }

    fn remove(&mut self, inode: Inode) -> Option<Dirty> {
        self.files.remove(&inode).inspect(|dirty| self.saved_bytes -= dirty.saved_bytes())
    }
}

fn is_always_synced(file: &File) -> bool {
    let mut attributes: libc::c_long = 0;
    // SAFETY: the kernel writes at most one word. It leaves it alone where there are no attributes.
    unsafe { libc::ioctl(file.as_raw_fd(), libc::FS_IOC_GETFLAGS, &raw mut attributes) };
    attributes & ALWAYS_SYNCED != 0
}
