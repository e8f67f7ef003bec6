//! Gives a node its own host name, shared memory and files, in addition to its network.
//!
//! A node sees all files of this machine. Its writes are stored in a separate directory and are invisible to other
//! nodes: each writable directory is covered by an overlay (Documentation/filesystems/overlayfs.rst in the kernel;
//! without root since Linux 5.11). The namespaces are created once and kept for the duration of the run, so a restarted
//! node finds what it has written. See also mount_namespaces(7), ipc_namespaces(7) and uts_namespaces(7).

use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};

use super::jail::WRITTEN;
use super::mounts::{attach, clone_tree, hide, mount_at};
use super::overlay::{WORK, cover, enter_root};
use super::writable::{self, Mount};
use super::{Host, HostConfig, cgroup, common_locks, guest, reboot, separate};

/// From linux/sched.h; missing in the nix crate. Linux 5.6.
const CLONE_NEWTIME: CloneFlags = CloneFlags::from_bits_retain(libc::CLONE_NEWTIME);

/// Creates a node's namespaces. Directories that could not be made private are listed in [`Host::common`].
pub(super) fn make(home: &HostConfig) -> io::Result<Host> {
    let make = || {
        // Afterwards this thread may see devices that are the node's own.
        let locks = common_locks::take();
        unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWIPC | CloneFlags::CLONE_NEWUTS)?;
        let space = |name: &str| File::open(format!("/proc/thread-self/ns/{name}"));
        let mut spaces = vec![space("mnt")?, space("ipc")?, space("uts")?];
        // Unused, but opening a shared namespace file is observable (inotify(7)).
        if !cgroup::is_needed() && unshare(CloneFlags::CLONE_NEWCGROUP).is_ok() {
            spaces.push(space("cgroup")?);
        }
        if unshare(CLONE_NEWTIME).is_ok() {
            // This thread keeps its own (time_namespaces(7)).
            spaces.push(space("time_for_children")?);
        }
        nix::unistd::sethostname(&home.name)?;
        let common = mount_all(home)?;
        io::Result::Ok(Host { spaces, common, _locks: locks })
    };
    // A thread cannot return to its former mount namespace, so use a temporary one.
    let made = std::thread::scope(|scope| scope.spawn(make).join());
    made.unwrap_or_else(|_| Err(io::Error::other("the thread panicked")))
}

pub(super) fn show(host: &Host, source: &Path, place: &Path) -> io::Result<File> {
    let mounts = host.spaces.first().ok_or(io::ErrorKind::NotFound)?;
    let show = || {
        // Without root, mounts can be cloned only in a namespace that this process has made.
        unshare(CloneFlags::CLONE_NEWNS)?;
        let tree = clone_tree(source)?;
        setns(mounts, CloneFlags::CLONE_NEWNS)?;
        attach(&tree, place)?;
        File::open("/")
    };
    let shown = std::thread::scope(|scope| scope.spawn(show).join());
    shown.unwrap_or_else(|_| Err(io::Error::other("the thread panicked")))
}

/// Mounts everything. Returns the directories that could not be made private.
fn mount_all(home: &HostConfig) -> io::Result<Vec<PathBuf>> {
    let nothing: Option<&str> = None;
    mount(nothing, "/", nothing, MsFlags::MS_REC | MsFlags::MS_PRIVATE, nothing)?;
    let mounts = writable::mounts();
    // All sources are opened before anything is covered.
    let mut places = Vec::new();
    for (source, place) in &home.places {
        places.push((clone_tree(source)?, place, source.is_dir()));
    }
    if let Some(image) = &home.image {
        return guest::mount_all(home, image, &places).map(|()| Vec::new());
    }
    if home.reads_only {
        let common = separate::separate(&home.folder.join(WORK), &mounts)?;
        attach_all(&places)?;
        return Ok(common);
    }
    let (mut covers, mut common) = (Vec::new(), Vec::new());
    // Inner directories first, as the kernel requires: the storage directory of an outer one contains those
    // of the mounts below it.
    let is_seen = |place: &Path| !home.hidden.iter().any(|hidden| place.starts_with(hidden));
    for (number, place) in home.own.iter().enumerate().rev().filter(|(_, place)| is_seen(place)) {
        match cover(place, home, number) {
            Ok(cover) => covers.push((cover, place)),
            Err(_) => common.push(place.clone()),
        }
    }
    for (cover, place) in covers.into_iter().rev() {
        cover_with(&cover, place, &mounts)?;
    }
    home.hidden.iter().try_for_each(|path| hide(path))?;
    attach_all(&places)?;
    Ok(common)
}

fn attach_all(places: &[(OwnedFd, &PathBuf, bool)]) -> io::Result<()> {
    reboot::show_queues();
    places.iter().try_for_each(|(tree, place, is_dir)| mount_at(tree, place, *is_dir))
}

/// Covers a directory, but not the mounts below it.
fn cover_with(cover: &OwnedFd, place: &Path, mounts: &[Mount]) -> io::Result<()> {
    let below = writable::next_below(place, mounts);
    let below: Vec<_> =
        below.into_iter().filter_map(|place| Some((clone_tree(place).ok()?, place))).collect();
    attach(cover, place)?;
    if place == Path::new("/") {
        enter_root(cover)?;
    }
    // An empty directory has no mount points for them.
    let mut shown = below.iter().filter(|(_, place)| place.exists());
    shown.try_for_each(|(tree, place)| attach(tree, place))
}

/// Removes from a node's directory what only a running node needs, and directories without files.
pub fn tidy(folder: &Path) {
    let _ = fs::remove_dir_all(folder.join(WORK));
    let mut folders = vec![folder.join(WRITTEN)];
    let mut next = 0;
    while let Some(folder) = folders.get(next) {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        let below: Vec<_> =
            entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).collect();
        folders.extend(below.into_iter().map(|entry| entry.path()));
        next += 1;
    }
    // Fails for directories that are not empty.
    for folder in folders.iter().rev() {
        let _ = fs::remove_dir(folder);
    }
}
