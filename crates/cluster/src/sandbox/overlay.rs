//! Covers a directory with an overlay, so that what a node writes there stays its own.

use std::ffi::{CStr, OsStr};
use std::fs;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};

use super::descriptors::opened;
use super::jail::WRITTEN;
use super::mounts::{c_path, clone_tree};
use super::{HostConfig, writable};

// From linux/mount.h; missing in the libc crate.
const FSCONFIG_SET_FLAG: libc::c_int = 0;

const FSCONFIG_SET_STRING: libc::c_int = 1;

const FSCONFIG_CMD_CREATE: libc::c_int = 6;

/// Subdirectory for the kernel's work directories.
pub(super) const WORK: &str = "work";

/// Creates the mount that covers a directory. Without root, overlays fail if something is mounted below the
/// directory. For temporary directories an empty one is used instead, unless the node needs files in it.
pub(super) fn cover(place: &Path, home: &HostConfig, number: usize) -> io::Result<OwnedFd> {
    overlay(place, place, &home.folder, number).or_else(|error| {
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

/// Creates an unattached overlay that shows `lower` at `place`, and stores writes in the node's directory.
pub(super) fn overlay(lower: &Path, place: &Path, folder: &Path, number: usize) -> io::Result<OwnedFd> {
    let upper = written(folder, place);
    let work = folder.join(WORK).join(number.to_string());
    fs::create_dir_all(&upper)?;
    fs::create_dir_all(&work)?;
    let about = lower.metadata()?;
    let mut mode = about.mode() & 0o7777;
    // Only root can change the owner.
    if chown(&upper, Some(about.uid()), Some(about.gid())).is_err() && !writable::may_write(lower) {
        mode &= !0o222;
    }
    fs::set_permissions(&upper, fs::Permissions::from_mode(mode))?;
    let own = if may_mount_as_root() { ("redirect_dir", Some(Path::new("on"))) } else { ("userxattr", None) };
    let made = new_mount(
        c"overlay",
        &[
            ("lowerdir", Some(Path::new(OsStr::from_bytes(&escaped(lower))))),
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
    let context = unsafe { opened(libc::syscall(libc::SYS_fsopen, kind.as_ptr(), 1)) }?;
    for (key, value) in options {
        let command = if value.is_some() { FSCONFIG_SET_STRING } else { FSCONFIG_SET_FLAG };
        configure(&context, command, key, *value)?;
    }
    configure(&context, FSCONFIG_CMD_CREATE, "", None)?;
    // SAFETY: fsmount(2) takes only integers.
    unsafe { opened(libc::syscall(libc::SYS_fsmount, context.as_raw_fd(), 1, 0)) }
}

/// Whether this process is root and in no user namespace, so that it may mount everything.
pub(super) fn may_mount_as_root() -> bool {
    let map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    nix::unistd::geteuid().is_root() && map.split_whitespace().eq(["0", "0", "4294967295"])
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

/// A colon separates layers.
pub(super) fn escaped(path: &Path) -> Vec<u8> {
    let bytes = path.as_os_str().as_bytes().iter();
    bytes.flat_map(|byte| [b'\\', *byte].into_iter().skip(usize::from(!b":\\".contains(byte)))).collect()
}
