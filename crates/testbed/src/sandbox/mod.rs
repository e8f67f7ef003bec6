//! Isolates nodes: limits their access to files, processes and networks, and their use of resources.
//!
//! - **A [`NodeView`]**: user, mount, pid and ipc namespaces ([`namespaces`]) in which everything but the node's
//!   own directory and a private one for temporary files is read-only ([`view`]), and only the node's
//!   processes are visible.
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
pub(crate) mod descriptors;
#[cfg(target_os = "linux")]
mod files;
#[cfg(target_os = "linux")]
mod host;
#[cfg(target_os = "linux")]
mod keys;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "linux")]
mod namespaces;
pub mod reach;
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

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

#[cfg(target_os = "linux")]
pub use cgroup::Group;
pub use confine::Program;
pub use reach::closed_to_others;

/// Resource limits of a node; `None`: unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Limits {
    /// Resident memory of all its processes together, bytes.
    pub memory: Option<u64>,
    /// Number of CPUs, such as 0.5.
    pub cpu: Option<f64>,
    /// Number of processes and threads.
    pub processes: Option<u64>,
    /// Maximum size of a file that it writes, bytes.
    pub file: Option<u64>,
    /// Maximum size of its own directory, bytes.
    pub disk: Option<u64>,
}

impl Limits {
    /// Whether no limit is set.
    pub fn is_empty(&self) -> bool {
        *self == Limits::default()
    }
}

/// Isolation and limits of a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Jail {
    /// Directories to which it may write; `None`: no restriction of writes and signals.
    pub writable: Option<Vec<PathBuf>>,
    /// Paths to the namespaces of its machine that it joins (namespaces(7)); it shares all others with the harness.
    pub machine: Vec<PathBuf>,
    /// What it sees in further private namespaces; `None`: everything on its machine.
    pub room: Option<NodeView>,
    /// Its own directories, to which it writes; empty: its working directory.
    pub own: Vec<PathBuf>,
    /// Whether it sees only its own processes. Always the case with a `room`.
    pub alone: bool,
    /// Resource limits.
    pub limits: Limits,
}

impl Jail {
    /// Whether it restricts nothing.
    pub fn is_open(&self) -> bool {
        self.machine.is_empty() && self.writable.is_none() && !self.is_alone() && self.limits.is_empty()
    }

    /// Whether it has its own pid namespace, and therefore two helper processes.
    pub fn is_alone(&self) -> bool {
        self.alone || self.room.is_some()
    }
}

/// The configuration of a node's [`Host`]. All paths are absolute and without symbolic links.
#[derive(Clone, Debug, Default)]
pub struct HostConfig {
    pub name: String,
    /// Where its writes are stored.
    pub folder: PathBuf,
    /// Whether it only reads what is not in `places`. The three lists below then do not apply.
    pub reads_only: bool,
    /// Directories whose content it sees, and to which it writes privately.
    pub own: Vec<PathBuf>,
    /// Paths in these directories that it needs.
    pub needed: Vec<PathBuf>,
    /// Directories that appear empty to it.
    pub hidden: Vec<PathBuf>,
    /// Files and directories that it shares with the harness, with the path at which it sees each.
    pub places: Vec<(PathBuf, PathBuf)>,
}

/// A node's namespaces besides its network. They exist as long as this value, or a process in them.
#[derive(Debug, Default)]
pub struct Host {
    spaces: Vec<File>,
    /// Prevent nodes from seeing each other's locks.
    _locks: Vec<File>,
    /// Directories that could not be made private.
    pub common: Vec<PathBuf>,
}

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

    /// Paths by which other processes of this user can open the namespaces while this value exists.
    pub fn paths(&self) -> impl Iterator<Item = PathBuf> {
        let own = std::process::id();
        self.spaces.iter().map(move |space| format!("/proc/{own}/fd/{}", space.as_raw_fd()).into())
    }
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

/// What a node sees in its private namespaces. All paths are absolute and without symbolic links.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeView {
    /// Directories to which it may write, with the path at which it sees each.
    pub places: Vec<(PathBuf, PathBuf)>,
    /// Readable paths within hidden directories, with the path at which it sees each.
    pub shown: Vec<(PathBuf, PathBuf)>,
    /// Directories and files that appear empty, except for those listed above.
    pub hidden: Vec<PathBuf>,
    /// Its user and group id; `None`: those of the harness. Requires root.
    pub user: Option<u32>,
    /// Whether it has a network of its own with only a loopback device, instead of the one in which it is started.
    pub offline: bool,
}

/// An otherwise unused user id for each node, from the range that systemd assigns to services dynamically.
pub fn spare_user(node: usize) -> u32 {
    const FIRST: u32 = 61_184;
    const COUNT: u32 = 4336;
    let node = u32::try_from(node).unwrap_or(0);
    FIRST + std::process::id().wrapping_mul(64).wrapping_add(node) % COUNT
}

/// How often the kernel refused a node a resource.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Refusals {
    /// Attempts to start another process or thread.
    pub processes: u64,
    /// Processes killed for using too much memory.
    pub memory: u64,
}

/// Name of a node's control group. The warden's pid identifies the run.
#[cfg(target_os = "linux")]
pub(crate) fn group_name(warden: u32, node: &str) -> String {
    cgroup::name(warden, node)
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

/// Which kinds of isolation work on this machine, as tested by [`probe`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Isolation {
    /// Nodes cannot write files outside of their own directory, nor change their modes.
    pub files: bool,
    /// Nodes cannot signal or trace processes of others.
    pub signals: bool,
    /// There is no network besides loopback.
    pub network: bool,
    /// The kernel limits processes, memory and CPU time.
    pub groups: bool,
    /// Landlock works.
    pub landlock: bool,
    /// Nodes can have private namespaces ([`NodeView`]).
    pub rooms: bool,
    /// In these, they can have their own user.
    pub user: bool,
    /// They would be root of this machine, outside of all user namespaces too.
    pub root: bool,
    /// The state of each of `net user mount pid ipc landlock memory cpu processes file disk`: `in force`,
    /// `watched`, or `not: ` followed by the reason.
    pub parts: BTreeMap<String, String>,
}

/// The state of a part of [`Isolation`] that works.
pub const IN_FORCE: &str = "in force";
/// The parts without which nodes can read files of others, see their processes, or have rights.
const NAMESPACES: [&str; 4] = ["ipc", "mount", "pid", "user"];

impl Isolation {
    /// Whether nodes are isolated from the files and processes of others.
    pub fn is_full(&self) -> bool {
        self.files && self.signals && self.missing_namespaces().is_empty()
    }

    /// `ipc, mount not in force: ` and the reason; empty if nodes have all namespaces.
    pub fn missing_namespaces(&self) -> String {
        let mut reasons: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for name in NAMESPACES {
            if let Some(why) = self.parts.get(name).and_then(|state| state.strip_prefix("not: ")) {
                reasons.entry(why).or_default().push(name);
            }
        }
        let line = |(why, names): (&str, Vec<&str>)| format!("{} not in force: {why}", names.join(", "));
        reasons.into_iter().map(line).collect::<Vec<_>>().join("; ")
    }

    /// The active protections: `files signals`. `writes`: nodes can still read files of others.
    pub fn protections(&self) -> Vec<&'static str> {
        protections(self.files, self.signals, &self.parts)
    }

    /// One line for each part that is not in force, with the reason.
    pub fn missing(&self) -> Vec<String> {
        let missing = self.parts.iter().filter_map(|(name, state)| {
            state.strip_prefix("not: ").map(|why| format!("{name} is not in force: {why}"))
        });
        missing.collect()
    }
}

/// See [`Isolation::protections`].
pub fn protections(files: bool, signals: bool, parts: &BTreeMap<String, String>) -> Vec<&'static str> {
    let hides = parts.get("mount").is_some_and(|state| state == IN_FORCE);
    let words = [(files && hides, "files"), (files && !hides, "writes"), (signals, "signals")];
    words.into_iter().filter(|(kept, _)| *kept).map(|(_, word)| word).collect()
}

/// Whether an error means that a feature is unsupported or forbidden on this system. Other errors, such as a lack of
/// memory, must not be interpreted that way.
pub fn is_refusal(error: &io::Error) -> bool {
    use libc::{E2BIG, EACCES, EINVAL, ENODEV, ENOSPC, ENOSYS, EOPNOTSUPP, EPERM, EROFS};
    let limits = ["user", "mnt", "pid", "ipc", "net"];
    let is_zero = |name: &&str| {
        let limit = std::fs::read_to_string(format!("/proc/sys/user/max_{name}_namespaces"));
        limit.is_ok_and(|limit| limit.trim() == "0")
    };
    match error.raw_os_error() {
        // Namespace limit reached (namespaces(7)): transient, unless the limit is 0.
        Some(ENOSPC) => limits.iter().any(is_zero),
        Some(number) => [E2BIG, EACCES, EINVAL, ENODEV, ENOSYS, EOPNOTSUPP, EPERM, EROFS].contains(&number),
        None => error.kind() == io::ErrorKind::Unsupported,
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

/// Moves this process, and all that it will start, to the jail, with `cwd` as its working directory. Must be
/// called between fork and exec in a single-threaded process. With a pid namespace it returns in a different
/// process from the caller; see [`namespaces`].
///
/// # Errors
/// A requested restriction cannot be applied.
#[cfg(target_os = "linux")]
pub fn enter(jail: &Jail, group: Option<&Group>, cwd: &Path) -> io::Result<()> {
    if let Some(group) = group {
        group.join()?;
    }
    // Its files are out of reach in another mount namespace. Runtimes such as Java's read there how much memory they have.
    let limits = group.filter(|group| jail.room.is_some() && group.keeps("memory"));
    let limits = limits.map(Group::trees).unwrap_or_default();
    let spaces = jail.machine.iter().map(File::open).collect::<io::Result<Vec<_>>>()?;
    // All are opened before the first is joined, as the paths may be invalid in another mount namespace.
    spaces.iter().try_for_each(|space| nix::sched::setns(space, nix::sched::CloneFlags::empty()))?;
    if jail.is_alone() {
        namespaces::enter(jail.room.as_ref(), limits)?;
    }
    if !spaces.is_empty() || jail.is_alone() {
        // The old working directory still refers to the former mount.
        std::env::set_current_dir(cwd)
            .map_err(|error| namespaces::log_error(&format!("cannot start in {}", cwd.display()), error))?;
    }
    linux::limit(jail, group.is_some_and(|group| group.keeps("pids")))?;
    if let Some(writable) = &jail.writable {
        files::restrict(writable)?;
    }
    if jail.writable.is_some() || jail.room.is_some() {
        keys::forbid().map_err(|error| namespaces::log_error("cannot keep it from keys", error))?;
    }
    dataplane::machine::give_up_rights();
    // Descriptors that the harness inherited must not be passed to programs under test.
    descriptors::close_others_at_exec();
    Ok(())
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
