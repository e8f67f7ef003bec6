//! Isolates nodes: limits their access to files, processes and networks, and their use of resources.
//!
//! - **A [`NodeView`]**: user, mount, pid and ipc namespaces ([`namespaces`]) in which everything but the node's
//!   own directory and a private one for temporary files is read-only ([`view`]), and only the node's
//!   processes are visible.
//! - **A [`Guest`]**: the same namespaces around an unpacked image ([`guest`]), in which the node sees nothing else.
//! - **Landlock** (landlock(7), Linux 5.13; signals since ABI 6, Linux 6.12) enforces the same again, and is
//!   the only protection if the system forbids user namespaces.
//! - **A network namespace** for the run ([`run_network`]) with only a loopback device.
//! - **Resource limits**, enforced by a control group per node if possible (cgroups(7); requires root), by
//!   RLIMIT_NPROC in a user namespace, by RLIMIT_FSIZE, and by frequent checks: a node that exceeds a limit
//!   is killed, and the run reports why.
//!
//! [`probe`] tests what actually works on this machine.
//!
//! # Why no existing sandbox is used
//!
//! - **bubblewrap** (bwrap(1)) could build a [`NodeView`], which takes some 400 lines here ([`view`], [`namespaces`]), if it were started
//!   in the node's network: it cannot join one. But it would have to be installed, and the harness needs nothing else. It also reports
//!   a signal as an exit code, so that a killed node would look like one that has exited. All the rest would remain: the namespaces
//!   of a plain run ([`host`]), limits, Landlock, and what separates locks, keys and devices.
//! - **The hakoniwa crate** has limits and Landlock too, but likewise creates its namespaces at each start.
//! - **OCI runtimes** (runc, or the libcontainer crate) can join namespaces, but need a root file system and a configuration file for
//!   each node, and store a state on disk that a killed harness would leave behind.
//!
//! System calls and Landlock rules are those of the `nix` and `landlock` crates, where these have them.

#[cfg(target_os = "linux")]
mod cgroup;
#[cfg(target_os = "linux")]
mod common_locks;
mod confine;
pub mod descriptors;
#[cfg(target_os = "linux")]
mod enter;
#[cfg(target_os = "linux")]
mod files;
#[cfg(target_os = "linux")]
mod guest;
#[cfg(target_os = "linux")]
mod host;
mod isolation;
mod jail;
#[cfg(target_os = "linux")]
mod keys;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "linux")]
mod log;
#[cfg(target_os = "linux")]
mod mounts;
#[cfg(target_os = "linux")]
mod namespaces;
#[cfg(target_os = "linux")]
mod overlay;
pub mod reach;
#[cfg(target_os = "linux")]
mod reboot;
pub mod run_network;
#[cfg(target_os = "linux")]
mod separate;
#[cfg(target_os = "linux")]
mod trial;
#[cfg(target_os = "linux")]
mod view;
pub mod walk;
#[cfg(target_os = "linux")]
mod writable;

use std::io;
use std::path::{Path, PathBuf};

#[cfg(target_os = "linux")]
pub use cgroup::Group;
#[cfg(target_os = "linux")]
pub(crate) use cgroup::name as group_name;
pub use confine::Program;
#[cfg(target_os = "linux")]
pub use enter::enter;
pub use isolation::{IN_FORCE, Isolation, is_refusal, protections};
pub use jail::{Guest, GuestFiles, Host, HostConfig, Jail, Limits, NodeView, Refusals, spare_user};
pub use reach::closed_to_others;

impl Host {
    /// Creates the namespaces.
    pub fn make(home: &HostConfig) -> io::Result<Self> {
        #[cfg(target_os = "linux")]
        return host::make(home);
        #[cfg(not(target_os = "linux"))]
        {
            let _ = home;
            Err(io::Error::new(io::ErrorKind::Unsupported, "only Linux has namespaces"))
        }
    }

    /// Ends its System V objects and POSIX message queues, as a reboot does. No process may be left in it.
    pub fn reboot(&self) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        return reboot::renew_ipc(self);
        #[cfg(not(target_os = "linux"))]
        Ok(())
    }

    /// Shows the folder `source` at `place`, and returns the root through which this process can reach all that its node sees.
    pub fn show(&self, source: &Path, place: &Path) -> io::Result<std::fs::File> {
        #[cfg(target_os = "linux")]
        return host::show(self, source, place);
        #[cfg(not(target_os = "linux"))]
        {
            let _ = (source, place);
            Err(io::ErrorKind::Unsupported.into())
        }
    }

    /// Has its [paths](Host::paths) lead to the namespaces of `new`. No process may be left in its own.
    pub fn replace(&self, new: &Self) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        return self.spaces.iter().zip(&new.spaces).try_for_each(|(old, new)| reboot::replace(old, new));
        #[cfg(not(target_os = "linux"))]
        {
            let _ = new;
            Ok(())
        }
    }
}

/// Where a host with this directory stores what its node writes to other places of the file system.
pub fn private_files(folder: &Path) -> PathBuf {
    folder.join(jail::WRITTEN)
}

/// Removes unneeded files from the directory of a host that is no longer in use.
pub fn tidy(folder: &Path) {
    #[cfg(target_os = "linux")]
    host::tidy(folder);
    #[cfg(not(target_os = "linux"))]
    let _ = folder;
}

/// Directories through which nodes that start near these paths could share files; and those that cannot be
/// made private.
pub fn writable(near: &[PathBuf]) -> (Vec<PathBuf>, Vec<PathBuf>) {
    #[cfg(target_os = "linux")]
    return writable::writable(near);
    #[cfg(not(target_os = "linux"))]
    {
        let _ = near;
        Default::default()
    }
}

/// What the kernel has refused a node of the given warden's run; zero if it has no control group.
pub fn refusals(warden: u32, node: &str) -> Refusals {
    #[cfg(target_os = "linux")]
    return cgroup::refusals(&cgroup::name(warden, node));
    #[cfg(not(target_os = "linux"))]
    {
        let _ = (warden, node);
        Refusals::default()
    }
}

/// Tests which kinds of isolation work: a process enters a jail and tries to break out.
///
/// # Errors
/// It cannot be tested, which says nothing about what works.
#[cfg(target_os = "linux")]
pub fn probe() -> io::Result<Isolation> {
    trial::probe()
        .map_err(|error| io::Error::other(format!("the isolation of programs cannot be tested: {error}")))
}

/// Returns that no isolation is available, as this is not Linux.
#[cfg(not(target_os = "linux"))]
pub fn probe() -> io::Result<Isolation> {
    let parts =
        ["net", "user", "mount", "pid", "ipc", "landlock", "memory", "cpu", "processes", "file", "disk"];
    let why = || "not: this is not Linux".to_owned();
    Ok(Isolation {
        parts: parts.iter().map(|part| ((*part).to_owned(), why())).collect(),
        root: nix::unistd::geteuid().is_root(),
        ..Isolation::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lack_of_resources_is_no_refusal() {
        let is_refusal = |number| is_refusal(&io::Error::from_raw_os_error(number));
        for number in [libc::EPERM, libc::EINVAL, libc::ENOSYS] {
            assert!(is_refusal(number), "{number}");
        }
        for number in [libc::EAGAIN, libc::ENOMEM, libc::EMFILE, libc::ENOENT, libc::EEXIST, libc::ETXTBSY] {
            assert!(!is_refusal(number), "{number}");
        }
    }
}
