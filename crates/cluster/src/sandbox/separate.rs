//! Gives a node that may only read the system's files its own mounts of them.
//!
//! Processes that can read a file can communicate by locking (flock(2)) and watching it (inotify(7)).
//! An overlay (Documentation/filesystems/overlayfs.rst in the kernel) shows the same content, but locks and watches
//! belong to the overlay's own files.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};

use super::cgroup;
use super::mounts::{attach, clone_tree};
use super::overlay::{enter_root, escaped, may_mount_as_root, new_mount};
use super::writable::{Mount, next_below};

/// Replaces everything that this thread sees. Returns the directories that remain shared. `empty`: a directory that
/// may be created.
pub(super) fn separate(empty: &Path, mounts: &[Mount]) -> io::Result<Vec<PathBuf>> {
    // Applies to this thread only, as it has its own mount namespace.
    nix::sys::stat::umask(nix::sys::stat::Mode::from_bits_truncate(0o022));
    fs::create_dir_all(empty)?;
    // An overlay without writes has two layers at least, and none may lie in another.
    let nothing: Option<&str> = None;
    mount(Some("none"), empty, Some("tmpfs"), MsFlags::empty(), nothing)?;
    let data: Vec<Mount> = mounts.iter().filter(|mount| mount.has_data()).cloned().collect();
    let mut copies = Copies { empty, mounts: &data, made: Vec::new(), common: Vec::new() };
    let root = new_mount(c"tmpfs", &[("mode", Some(Path::new("0755")))])?;
    let inside = PathBuf::from(format!("/proc/thread-self/fd/{}", root.as_raw_fd()));
    for entry in fs::read_dir("/")? {
        let entry = entry?;
        let (place, copy, kind) = (entry.path(), inside.join(entry.file_name()), entry.file_type()?);
        if kind.is_symlink() {
            std::os::unix::fs::symlink(fs::read_link(&place)?, copy)?;
        } else if kind.is_dir() {
            fs::create_dir(copy)?;
            match place.to_str() {
                // Each process namespace gets its own.
                Some("/proc") => copies.made.push((clone_tree(&place)?, place)),
                // Belongs to the network namespace.
                Some("/sys") => {
                    copies.add(place, |_| new_mount(c"sysfs", &[]));
                    // Runtimes such as Java's read their memory limit there, or else assume all memory.
                    if cgroup::is_short_of_memory() {
                        copies.add(cgroup::ROOT.into(), |_| Err(io::ErrorKind::Unsupported.into()));
                    }
                }
                _ => copies.add_all(place),
            }
        }
    }
    attach(&root, Path::new("/"))?;
    enter_root(&root)?;
    for (tree, place) in &copies.made {
        attach(tree, place)?;
    }
    Ok(copies.common)
}

struct Copies<'a> {
    empty: &'a Path,
    mounts: &'a [Mount],
    /// Outer ones first.
    made: Vec<(OwnedFd, PathBuf)>,
    common: Vec<PathBuf>,
}

impl Copies<'_> {
    /// Adds overlays of a directory and of the mounts below it.
    fn add_all(&mut self, place: PathBuf) {
        let below = next_below(&place, self.mounts);
        let empty = self.empty;
        let common = self.common.len();
        self.add(place, |place| overlay(place, empty));
        // A shared directory includes them.
        if self.common.len() == common {
            below.into_iter().for_each(|place| self.add_all(place.to_owned()));
        }
    }

    /// Adds the mount that `make` returns, or else the directory itself.
    fn add(&mut self, place: PathBuf, make: impl FnOnce(&Path) -> io::Result<OwnedFd>) {
        let tree = make(&place).or_else(|_| {
            self.common.push(place.clone());
            clone_tree(&place)
        });
        // What this user cannot even mount stays empty.
        self.made.extend(tree.ok().map(|tree| (tree, place)));
    }
}

fn overlay(place: &Path, empty: &Path) -> io::Result<OwnedFd> {
    let mut layers = escaped(place);
    layers.push(b':');
    layers.extend(escaped(empty));
    let layers = PathBuf::from(OsString::from_vec(layers));
    let own = (!may_mount_as_root()).then_some(("userxattr", None));
    let options: Vec<_> = [("lowerdir", Some(layers.as_path()))].into_iter().chain(own).collect();
    new_mount(c"overlay", &options)
}
