//! A node whose root is an unpacked image, as in a container.
//!
//! Its user namespace has a single id, which needs neither root nor subordinate ids, and that user owns all its files. Calls that
//! would change an owner or the user succeed without doing anything, so that entry scripts and daemons go on.

use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use nix::sched::{CloneFlags, unshare};
use nix::unistd::{Gid, Uid, setfsgid, setfsuid};
use tracer::seccomp::Filter;

use super::mounts::{attach, clone_tree, mount_at};
use super::overlay::{enter_root, new_mount, overlay};
use super::{GuestFiles, HostConfig, reboot, view};

/// The calls that only seem to work.
const PRETENDED: &[libc::c_long] = &[
    tracer::old_calls::SYS_chown,
    tracer::old_calls::SYS_lchown,
    libc::SYS_fchown,
    libc::SYS_fchownat,
    libc::SYS_setuid,
    libc::SYS_setgid,
    libc::SYS_setreuid,
    libc::SYS_setregid,
    libc::SYS_setresuid,
    libc::SYS_setresgid,
    libc::SYS_setgroups,
    libc::SYS_capset,
];

/// Makes the image the root of this thread, which has a mount namespace of its own. `places`: the cloned sources of those of `home`.
pub(super) fn mount_all(
    home: &HostConfig,
    image: &GuestFiles,
    places: &[(OwnedFd, &PathBuf, bool)],
) -> io::Result<()> {
    // As Docker has it, since the node has no capabilities. It concerns the node's network alone.
    let _ = fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
    let (devices, processes) = (view::devices()?, clone_tree(Path::new("/proc"))?);
    // Some containers do not allow it, and few programs miss it.
    let system = new_mount(c"sysfs", &[("ro", None)]);
    let root = overlay(&image.root, Path::new("/"), &home.folder, 0)?;
    attach(&root, Path::new("/"))?;
    enter_root(&root)?;
    // From here on the image's links lead nowhere else. Those of /proc would, so it comes last.
    nix::sys::stat::umask(nix::sys::stat::Mode::from_bits_truncate(0o022));
    if let Some(owner) = image.owner {
        setfsgid(Gid::from_raw(owner));
        setfsuid(Uid::from_raw(owner));
    }
    // A folder that somebody has unpacked may lack them.
    ["/dev", "/proc", "/sys"].iter().try_for_each(fs::create_dir_all)?;
    view::show_devices(&devices)?;
    let at = |place: &Path, error: io::Error| {
        io::Error::new(error.kind(), format!("{}: {error}", place.display()))
    };
    let own = |place| {
        let tree = fs::create_dir_all(place).and_then(|()| clone_tree(&Path::canonicalize(place)?));
        tree.map(|tree| (tree, place)).map_err(|error| at(place, error))
    };
    let own = image.volumes.iter().map(|place| own(place.as_path())).collect::<io::Result<Vec<_>>>()?;
    let mut all: Vec<_> =
        places.iter().map(|(tree, place, is_dir)| (tree, place.as_path(), *is_dir)).collect();
    all.extend(own.iter().map(|(tree, place)| (tree, *place, true)));
    // An outer one would cover those within it.
    all.sort_by_key(|(_, place, _)| place.components().count());
    for (tree, place, is_dir) in all {
        let real = place.canonicalize().unwrap_or_else(|_| place.to_owned());
        mount_at(tree, &real, is_dir).map_err(|error| at(place, error))?;
    }
    for folder in image.folders.iter().map(PathBuf::as_path).chain([Path::new(reboot::QUEUES)]) {
        fs::create_dir_all(folder).map_err(|error| at(folder, error))?;
    }
    image.read_only.iter().try_for_each(|place| view::seal(place).map_err(|error| at(place, error)))?;
    reboot::show_queues();
    system.iter().try_for_each(|system| attach(system, Path::new("/sys")))?;
    // Each start covers it with one that has only the node's processes, which the kernel allows only over a whole one.
    attach(&processes, Path::new("/proc"))
}

/// Has [`PRETENDED`] succeed for this process and its descendants.
pub(super) fn pretend() -> io::Result<()> {
    let mut filter = Filter::new(libc::SECCOMP_RET_ALLOW);
    // The error number 0 is success.
    PRETENDED.iter().for_each(|call| filter.rule((*call, &[]), libc::SECCOMP_RET_ERRNO));
    filter.install_with(0).map(drop)
}

/// Makes this process root of a further user namespace, in which it may mount what building an image needs. What it sees stays
/// hidden and read-only: mounts from an outer namespace are locked (mount_namespaces(7)).
pub(super) fn become_builder() -> io::Result<()> {
    let (uid, gid) = (Uid::effective(), Gid::effective());
    // A change of user has closed its files in /proc.
    nix::sys::prctl::set_dumpable(true)?;
    unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS)?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("0 {uid} 1"))?;
    fs::write("/proc/self/gid_map", format!("0 {gid} 1"))?;
    nix::sys::prctl::set_no_new_privs()?;
    pretend()
}
