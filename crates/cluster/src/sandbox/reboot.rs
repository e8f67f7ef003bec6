//! What a reboot changes besides files and processes: the id of the boot, and the objects that processes share in the kernel.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, setns, unshare};

use super::Host;
use super::mounts::{attach, clone_tree};

/// Has the file `boot_id` (random(4)).
const RANDOM: &str = "/proc/sys/kernel/random";
pub(super) const QUEUES: &str = "/dev/mqueue";

/// Covers the kernel's `boot_id` in the mount namespace of this process.
pub(super) fn show_boot_id(id: &str) -> io::Result<()> {
    let (file, nothing) = (Path::new(RANDOM).join("boot_id"), None::<&str>);
    // The process may have no folder that it can write to and that the node does not see.
    mount(Some("none"), RANDOM, Some("tmpfs"), MsFlags::empty(), nothing)?;
    fs::write(&file, id)?;
    fs::set_permissions(&file, fs::Permissions::from_mode(0o444))?;
    let own = clone_tree(&file)?;
    umount2(RANDOM, MntFlags::MNT_DETACH)?;
    attach(&own, &file)
}

/// Shows the POSIX message queues of this thread's IPC namespace by name (mq_overview(7)), where the system has a folder for them.
pub(super) fn show_queues() {
    let _ = mount(Some("mqueue"), QUEUES, Some("mqueue"), MsFlags::empty(), None::<&str>);
}

/// Gives a host a new IPC namespace. The kernel removes the old one with all its objects.
pub(super) fn renew_ipc(host: &Host) -> io::Result<()> {
    let [mounts, old, ..] = &host.spaces[..] else { return Ok(()) };
    let renew = || {
        unshare(CloneFlags::CLONE_NEWIPC | CloneFlags::CLONE_FS)?;
        let new = File::open("/proc/thread-self/ns/ipc")?;
        setns(mounts, CloneFlags::CLONE_NEWNS)?;
        let _ = umount2(QUEUES, MntFlags::MNT_DETACH);
        show_queues();
        replace(old, &new)
    };
    // A thread cannot return to its former mount namespace, so use a temporary one.
    let renewed = std::thread::scope(|scope| scope.spawn(renew).join());
    renewed.unwrap_or_else(|_| Err(io::Error::other("the thread panicked")))
}

/// The descriptor keeps its number, by which nodes join the namespace.
pub(super) fn replace(old: &File, new: &File) -> io::Result<()> {
    // SAFETY: both descriptors are open, and `old` owns the copy as it owned what that replaces.
    Errno::result(unsafe { libc::dup3(new.as_raw_fd(), old.as_raw_fd(), libc::O_CLOEXEC) })?;
    Ok(())
}
