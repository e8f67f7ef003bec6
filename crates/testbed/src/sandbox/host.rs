//! Gives a node its own host name, shared memory and files, in addition to its network.
//!
//! A node sees all files of this machine. Its writes are stored in a separate directory and are invisible to other
//! nodes: each writable directory is covered by an overlay (Documentation/filesystems/overlayfs.rst in the kernel;
//! without root since Linux 5.11). The namespaces are created once and kept for the duration of the run, so a restarted
//! node finds what it has written. See also mount_namespaces(7), ipc_namespaces(7) and uts_namespaces(7).

use std::ffi::CStr;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use super::view::{attach, c_path, clone_tree, hide, mount_at};
use super::writable::{self, Mount};
use super::{Host, HostConfig, cgroup, common_locks, separate};

// From linux/mount.h; missing in the libc crate.
const FSCONFIG_SET_FLAG: libc::c_int = 0;
const FSCONFIG_SET_STRING: libc::c_int = 1;
const FSCONFIG_CMD_CREATE: libc::c_int = 6;

/// From linux/sched.h; missing in the nix crate. Linux 5.6.
const CLONE_NEWTIME: CloneFlags = CloneFlags::from_bits_retain(libc::CLONE_NEWTIME);

/// Subdirectory for files written by the node, under their original paths.
const WRITTEN: &str = "files";
/// Subdirectory for the kernel's work directories.
const WORK: &str = "work";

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
    let nothing: Option<&str> = None;
    // Message queues are visible by name (mq_overview(7)).
    let _ = mount(Some("mqueue"), "/dev/mqueue", Some("mqueue"), MsFlags::empty(), nothing);
    places.iter().try_for_each(|(tree, place, is_dir)| mount_at(tree, place, *is_dir))
}

/// Creates the mount that covers a directory. Without root, overlays fail if something is mounted below the
/// directory. For temporary directories an empty one is used instead, unless the node needs files in it.
fn cover(place: &Path, home: &HostConfig, number: usize) -> io::Result<OwnedFd> {
    overlay(place, &home.folder, number).or_else(|error| {
        let is_temporary = ["/tmp", "/var/tmp", "/dev/shm"].iter().any(|name| place == Path::new(name));
        match is_temporary && !home.needed.iter().any(|path| path.starts_with(place)) {
            true => clone_tree(&written(&home.folder, place)),
            false => Err(error),
        }
    })
}

/// Where the node's writes to a path are stored.
fn written(folder: &Path, place: &Path) -> PathBuf {
    folder.join(WRITTEN).join(place.strip_prefix("/").unwrap_or(place))
}

/// Creates an unattached overlay that shows `place` and stores writes in the node's directory.
fn overlay(place: &Path, folder: &Path, number: usize) -> io::Result<OwnedFd> {
    let upper = written(folder, place);
    let work = folder.join(WORK).join(number.to_string());
    fs::create_dir_all(&upper)?;
    fs::create_dir_all(&work)?;
    let about = place.metadata()?;
    let mut mode = about.mode() & 0o7777;
    // Only root can change the owner.
    if chown(&upper, Some(about.uid()), Some(about.gid())).is_err() && !writable::may_write(place) {
        mode &= !0o222;
    }
    fs::set_permissions(&upper, fs::Permissions::from_mode(mode))?;
    let own = if may_mount_as_root() { ("redirect_dir", Some(Path::new("on"))) } else { ("userxattr", None) };
    let made = new_mount(
        c"overlay",
        &[
            ("lowerdir", Some(place)),
            ("upperdir", Some(&upper)),
            ("workdir", Some(&work)),
            // The data need not survive a crash of this machine.
            ("volatile", None),
            own,
        ],
    );
    // The kernel makes these directories inaccessible, even if it then refuses the mount, but the user must be able to
    // remove them if this process is killed.
    let _ = fs::set_permissions(work.join("work"), fs::Permissions::from_mode(0o700));
    let _ = fs::remove_dir_all(work.join("work/incompat"));
    made
}

/// Creates an unattached mount. Options without a value are flags.
pub(super) fn new_mount(kind: &CStr, options: &[(&str, Option<&Path>)]) -> io::Result<OwnedFd> {
    // SAFETY: the name outlives the call.
    let context = opened(unsafe { libc::syscall(libc::SYS_fsopen, kind.as_ptr(), 1) })?;
    for (key, value) in options {
        let command = if value.is_some() { FSCONFIG_SET_STRING } else { FSCONFIG_SET_FLAG };
        configure(&context, command, key, *value)?;
    }
    configure(&context, FSCONFIG_CMD_CREATE, "", None)?;
    // SAFETY: fsmount(2) takes only integers.
    opened(unsafe { libc::syscall(libc::SYS_fsmount, context.as_raw_fd(), 1, 0) })
}

/// Whether this process is root and in no user namespace, so that it may mount everything.
pub(super) fn may_mount_as_root() -> bool {
    let map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    nix::unistd::geteuid().is_root() && map.split_whitespace().eq(["0", "0", "4294967295"])
}

fn opened(descriptor: libc::c_long) -> io::Result<OwnedFd> {
    if descriptor < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the kernel has just created this descriptor for this process.
    Ok(unsafe { OwnedFd::from_raw_fd(descriptor as RawFd) })
}

fn configure(context: &OwnedFd, command: libc::c_int, key: &str, value: Option<&Path>) -> io::Result<()> {
    let (key, value) = (c_path(Path::new(key))?, value.map(c_path).transpose()?);
    let key = if key.is_empty() { std::ptr::null() } else { key.as_ptr() };
    let value = value.as_ref().map_or(std::ptr::null(), |value| value.as_ptr());
    // SAFETY: key and value outlive the call.
    match unsafe { libc::syscall(libc::SYS_fsconfig, context.as_raw_fd(), command, key, value, 0) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// This thread still sees the root that was covered. Processes that enter the namespace see the new one.
pub(super) fn enter_root(cover: &OwnedFd) -> io::Result<()> {
    nix::unistd::fchdir(cover)?;
    Ok(nix::unistd::chroot(".")?)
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
pub(super) fn tidy(folder: &Path) {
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
