//! A node's view of the file system: its own directories are writable, programs and files it needs are
//! read-only, and everything else is hidden.
//!
//! Uses mount_namespaces(7), open_tree(2), move_mount(2) and mount_setattr(2): Linux 5.12.

use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use nix::unistd::Pid;

use super::log::log_error;
use super::mounts::{c_path, clone_tree, hide, mount_at};
use super::{NodeView, cgroup, files};

const RDONLY: u64 = 0x1;
const NOSUID: u64 = 0x2;
const NODEV: u64 = 0x4;

/// `struct mount_attr`
#[repr(C)]
#[derive(Default)]
struct Attributes {
    set: u64,
    clear: u64,
    propagation: u64,
    user: u64,
}

/// Sets up the view in this process's mount namespace. `limits`: the directories of the node's control group.
///
/// # Errors
/// A mount fails; details are in the node's log.
pub(super) fn build(room: &NodeView, limits: &[(OwnedFd, PathBuf)], last_pid: Option<Pid>) -> io::Result<()> {
    let nothing: Option<&str> = None;
    mount(nothing, "/", nothing, MsFlags::MS_REC | MsFlags::MS_PRIVATE, nothing)
        .map_err(|errno| log_error("cannot leave the mounts of others", errno.into()))?;
    // Cloned before parent directories are hidden.
    let take = |source: &Path| {
        clone_tree(source).map_err(|error| log_error(&format!("cannot use {}", source.display()), error))
    };
    let mut trees = Vec::new();
    for (source, place) in &room.places {
        trees.push((take(source)?, place.as_path(), source.is_dir()));
    }
    let mut shown = Vec::new();
    for (source, place) in &room.shown {
        shown.push((take(source)?, place.as_path(), source.is_dir()));
    }
    // Directories created here must be accessible for the node's user.
    let usual = nix::sys::stat::umask(nix::sys::stat::Mode::from_bits_truncate(0o022));
    let hide = |path: &PathBuf| {
        hide(path).map_err(|error| log_error(&format!("cannot hide {}", path.display()), error))
    };
    let mount_at = |tree: &OwnedFd, place: &Path, is_dir: bool| {
        mount_at(tree, place, is_dir)
            .map_err(|error| log_error(&format!("cannot put up {}", place.display()), error))
    };
    devices()
        .and_then(|devices| show_devices(&devices))
        .map_err(|error| log_error("cannot have devices of its own", error))?;
    room.hidden.iter().try_for_each(hide)?;
    // Its own /tmp would cover what lies below, so it comes first.
    let others = || room.places.iter().chain(&room.shown).map(|(_, place)| place.as_path());
    let is_outer = |outer: &Path| others().any(|place| place != outer && place.starts_with(outer));
    let (outer, inner): (Vec<_>, Vec<_>) = trees.iter().partition(|(_, place, _)| is_outer(place));
    for (tree, place, _) in &outer {
        mount_at(tree, place, true)?;
        others()
            .filter(|inside| inside.starts_with(place))
            .try_for_each(|inside| leads_there(place, inside))?;
    }
    let is_covered = |path: &Path| outer.iter().any(|(_, outer, _)| path.starts_with(outer));
    for (tree, place, is_dir) in shown {
        // Paths that still exist are not hidden, unless the node saw them when it last ran.
        if is_covered(place) || fs::symlink_metadata(place).is_err() {
            mount_at(&tree, place, is_dir)?;
        }
    }
    // Shown directories can contain hidden ones.
    let is_below = |path: &&PathBuf| room.shown.iter().any(|(_, place)| path.starts_with(place));
    room.hidden.iter().filter(is_below).try_for_each(hide)?;
    for (tree, place, is_dir) in inner {
        mount_at(tree, place, *is_dir)?;
    }
    if !limits.is_empty() {
        hide(&cgroup::ROOT.into())?;
        limits.iter().try_for_each(|(tree, place)| mount_at(tree, place, true))?;
    }
    nix::sys::stat::umask(usual);
    show_processes(last_pid);
    limit_user(u8::from(room.builds_images));
    let sealed = Attributes { set: RDONLY, ..Attributes::default() };
    set(Path::new("/"), libc::AT_RECURSIVE, &sealed)
        .map_err(|error| log_error("cannot make everything read-only", error))?;
    // A further user namespace gets its ids there. Only root of this machine could change its settings.
    let processes = room.builds_images.then_some(Path::new("/proc"));
    for place in trees.iter().map(|(_, place, _)| *place).chain(processes) {
        let open = Attributes { set: NOSUID | NODEV, clear: RDONLY, ..Attributes::default() };
        set(place, 0, &open)
            .map_err(|error| log_error(&format!("cannot open {}", place.display()), error))?;
    }
    Ok(())
}

/// Checks that the node has left no symlink between one of its own directories and a path inside.
fn leads_there(outer: &Path, inside: &Path) -> io::Result<()> {
    match inside.ancestors().take_while(|path| *path != outer).find(|path| path.is_symlink()) {
        Some(link) => {
            let error = io::Error::other("it is a link, where the harness needs a directory");
            Err(log_error(&format!("cannot put up {}", link.display()), error))
        }
        None => Ok(()),
    }
}

/// The devices that every program may expect, cloned before they are hidden.
pub(super) fn devices() -> io::Result<Vec<(OwnedFd, &'static Path)>> {
    let devices = files::DEVICES.map(Path::new).into_iter().filter(|device| device.exists());
    devices.map(|device| Ok((clone_tree(device)?, device))).collect()
}

/// Replaces /dev by one with only these: disks and the like can be open to a group of the user, which a process cannot leave
/// without root.
pub(super) fn show_devices(devices: &[(OwnedFd, &Path)]) -> io::Result<()> {
    let folder = Path::new("/dev");
    hide(folder)?;
    devices.iter().try_for_each(|(tree, device)| mount_at(tree, device, false))?;
    for (link, to) in [("fd", "fd"), ("stdin", "fd/0"), ("stdout", "fd/1"), ("stderr", "fd/2")] {
        std::os::unix::fs::symlink(Path::new("/proc/self").join(to), folder.join(link))?;
    }
    Ok(())
}

/// Limits how many further user `namespaces` the node can have, and how many files it can watch: the user's limits also apply to
/// the harness and to all other nodes.
pub(super) fn limit_user(namespaces: u8) {
    /// A node's share of each limit.
    const SHARE: u64 = 8;
    // In a nested namespace it would regain capabilities. Best effort: only one of several safeguards.
    let _ = fs::write("/proc/sys/user/max_user_namespaces", namespaces.to_string());
    // With one it could mount the control group that it shares with the harness.
    let _ = fs::write("/proc/sys/user/max_cgroup_namespaces", "0");
    for (of_all, own) in [
        ("inotify/max_user_instances", "max_inotify_instances"),
        ("inotify/max_user_watches", "max_inotify_watches"),
        ("fanotify/max_user_groups", "max_fanotify_groups"),
        ("fanotify/max_user_marks", "max_fanotify_marks"),
    ] {
        let limit = fs::read_to_string(format!("/proc/sys/fs/{of_all}")).unwrap_or_default();
        if let Ok(limit) = limit.trim().parse::<u64>() {
            // Fails on kernels without such a limit.
            let _ = fs::write(format!("/proc/sys/user/{own}"), (limit / SHARE).to_string());
        }
    }
}

/// Mounts /proc for this pid namespace, hiding all other processes. Fails in containers that cover parts of
/// /proc; the old one then remains. New processes get the ids after `last_pid`.
pub(super) fn show_processes(last_pid: Option<Pid>) {
    let (nothing, flags): (Option<&str>, _) =
        (None, MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC);
    let _ = mount(Some("proc"), "/proc", Some("proc"), flags, nothing);
    if let Some(pid) = last_pid {
        let _ = fs::write("/proc/sys/kernel/ns_last_pid", pid.to_string());
    }
    // These show some locks of all processes, whatever the namespace (F_OFD_SETLK), and the names of the user's keys.
    for file in ["/proc/locks", "/proc/keys", "/proc/key-users"] {
        let _ = hide(Path::new(file));
    }
}

/// Makes the mount at `path` read-only, but not those below it.
pub(super) fn seal(path: &Path) -> io::Result<()> {
    set(path, 0, &Attributes { set: RDONLY, ..Attributes::default() })
}

fn set(path: &Path, flags: libc::c_int, attributes: &Attributes) -> io::Result<()> {
    let path = c_path(path)?;
    let size = size_of::<Attributes>();
    // SAFETY: path and attributes outlive the call, and the size is theirs.
    let done = unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            libc::AT_FDCWD,
            path.as_ptr(),
            flags,
            std::ptr::from_ref(attributes),
            size,
        )
    };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
