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

mod cgroup;
mod common_locks;
mod confine;
pub mod descriptors;
mod enter;
mod files;
mod guest;
mod host;
mod isolation;
mod jail;
mod keys;
mod linux;
mod log;
mod mounts;
mod namespaces;
mod overlay;
pub mod reach;
mod reboot;
pub mod run_network;
mod separate;
mod trial;
mod view;
pub mod walk;
mod writable;

use std::io;
use std::path::{Path, PathBuf};

pub use cgroup::Group;
pub(crate) use cgroup::name as group_name;
pub use confine::Program;
pub use enter::enter;
pub use host::tidy;
pub use isolation::{IN_FORCE, Isolation, is_refusal, protections};
pub use jail::{Guest, GuestFiles, Host, HostConfig, Jail, Limits, NodeView, Refusals, spare_user};
pub use reach::closed_to_others;
pub use writable::writable;

impl Host {
    /// Creates the namespaces.
    pub fn make(home: &HostConfig) -> io::Result<Self> {
        host::make(home)
    }

    /// Ends its System V objects and POSIX message queues, as a reboot does. No process may be left in it.
    pub fn reboot(&self) -> io::Result<()> {
        reboot::renew_ipc(self)
    }

    /// Shows the folder `source` at `place`, and returns the root through which this process can reach all that its node sees.
    pub fn show(&self, source: &Path, place: &Path) -> io::Result<std::fs::File> {
        host::show(self, source, place)
    }

    /// Has its [paths](Host::paths) lead to the namespaces of `new`. No process may be left in its own.
    pub fn replace(&self, new: &Self) -> io::Result<()> {
        self.spaces.iter().zip(&new.spaces).try_for_each(|(old, new)| reboot::replace(old, new))
    }
}

/// Where a host with this directory stores what its node writes to other places of the file system.
pub fn private_files(folder: &Path) -> PathBuf {
    folder.join(jail::WRITTEN)
}

/// What the kernel has refused a node of the given warden's run; zero if it has no control group.
pub fn refusals(warden: u32, node: &str) -> Refusals {
    cgroup::refusals(&cgroup::name(warden, node))
}

/// Tests which kinds of isolation work: a process enters a jail and tries to break out.
///
/// # Errors
/// It cannot be tested, which says nothing about what works.
pub fn probe() -> io::Result<Isolation> {
    trial::probe()
        .map_err(|error| io::Error::other(format!("the isolation of programs cannot be tested: {error}")))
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
