//! Copying, attaching and hiding mounts.

use std::ffi::CString;
use std::fs;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use nix::mount::{MsFlags, mount};

use super::descriptors::opened;

// From linux/mount.h; missing in the libc crate.
const OPEN_TREE_CLONE: libc::c_int = 1;

const MOVE_MOUNT_F_EMPTY_PATH: libc::c_int = 4;

/// Covers a directory or file with an empty one, if it exists.
pub(super) fn hide(path: &Path) -> io::Result<()> {
    let nothing: Option<&str> = None;
    let done = match fs::symlink_metadata(path) {
        Ok(about) if about.is_dir() => {
            let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
            mount(Some("none"), path, Some("tmpfs"), flags, Some("size=1m,mode=0755"))
        }
        Ok(about) if about.is_file() => mount(Some("/dev/null"), path, nothing, MsFlags::MS_BIND, nothing),
        _ => Ok(()),
    };
    done.map_err(io::Error::from)
}

/// Mounts a tree at a path, creating the mount point if necessary.
pub(super) fn mount_at(tree: &OwnedFd, place: &Path, is_dir: bool) -> io::Result<()> {
    let made = match (is_dir, place.parent()) {
        _ if place.exists() => Ok(()),
        (false, Some(parent)) => {
            fs::create_dir_all(parent).and_then(|()| fs::File::create_new(place).map(drop))
        }
        _ => fs::create_dir_all(place),
    };
    made.and_then(|()| attach(tree, place))
}

/// Clones the mounts at a path, unattached.
pub(super) fn clone_tree(path: &Path) -> io::Result<OwnedFd> {
    let path = c_path(path)?;
    let flags = OPEN_TREE_CLONE | libc::O_CLOEXEC | libc::AT_RECURSIVE | libc::AT_SYMLINK_NOFOLLOW;
    // SAFETY: the path outlives the call.
    unsafe { opened(libc::syscall(libc::SYS_open_tree, libc::AT_FDCWD, path.as_ptr(), flags)) }
}

pub(super) fn attach(tree: &OwnedFd, place: &Path) -> io::Result<()> {
    let place = c_path(place)?;
    let flags = MOVE_MOUNT_F_EMPTY_PATH;
    // SAFETY: both paths outlive the call.
    let done = unsafe {
        libc::syscall(
            libc::SYS_move_mount,
            tree.as_raw_fd(),
            c"".as_ptr(),
            libc::AT_FDCWD,
            place.as_ptr(),
            flags,
        )
    };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

pub(super) fn c_path(path: &Path) -> io::Result<CString> {
    Ok(CString::new(path.as_os_str().as_bytes())?)
}
