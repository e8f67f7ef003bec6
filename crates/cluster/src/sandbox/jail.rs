//! The isolation and the limits that are asked for a node.

use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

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
    /// Who it is, if the mounts of its machine are those of an image. It has no `room` then.
    pub guest: Option<Guest>,
    /// Its own directories, to which it writes; empty: its working directory.
    pub own: Vec<PathBuf>,
    /// Whether it sees only its own processes. Always the case with a `room`.
    pub alone: bool,
    /// What it reads as the id of the current boot, if it is alone; `None`: that of this machine.
    pub boot_id: Option<String>,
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
        self.alone || self.has_user_namespace()
    }

    pub fn has_user_namespace(&self) -> bool {
        self.room.is_some() || self.guest.is_some()
    }

    /// Whether it is kept from what it could take from others: keys, and the limits of its user.
    pub fn is_distrusted(&self) -> bool {
        self.writable.is_some()
            || self.room.is_some()
            || self.guest.as_ref().is_some_and(|guest| guest.is_distrusted)
    }

    /// Its user and group id on this machine; `None`: those of the harness.
    pub fn other_user(&self) -> Option<u32> {
        self.room.as_ref().and_then(|room| room.user).or(self.guest.as_ref().and_then(|guest| guest.owner))
    }
}

/// A process of an image.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Guest {
    /// The ids that it has in its own eyes.
    pub uid: u32,
    pub gid: u32,
    /// The one that it has on this machine: the owner of the image's files. `None`: that of the harness, as it must be without root.
    pub owner: Option<u32>,
    /// Its working directory in the image.
    pub workdir: PathBuf,
    pub is_distrusted: bool,
}

/// The files of a node that runs in an image.
#[derive(Clone, Debug)]
pub struct GuestFiles {
    /// What it sees as `/`, until it changes something.
    pub root: PathBuf,
    /// As in [`Guest`].
    pub owner: Option<u32>,
    /// Folders that are created if the image lacks them.
    pub folders: Vec<PathBuf>,
    /// Folders of the image that are volumes: they stay writable, and no mount around them hides them.
    pub volumes: Vec<PathBuf>,
    /// The mount points that it cannot write to, which may include `/`.
    pub read_only: Vec<PathBuf>,
}

/// The subdirectory of a host's folder for files written by the node, under their original paths.
pub(super) const WRITTEN: &str = "files";

/// The configuration of a node's [`Host`]. All paths are absolute and without symbolic links.
#[derive(Clone, Debug, Default)]
pub struct HostConfig {
    pub name: String,
    /// Where its writes are stored.
    pub folder: PathBuf,
    /// With an image it sees that and `places` alone. The four fields below then do not apply.
    pub image: Option<GuestFiles>,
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
    /// The first two are those of mounts and of IPC.
    pub(super) spaces: Vec<File>,
    /// Prevent nodes from seeing each other's locks.
    pub(super) _locks: Vec<File>,
    /// Directories that could not be made private.
    pub common: Vec<PathBuf>,
}

impl Host {
    /// Paths by which other processes of this user can open the namespaces while this value exists.
    pub fn paths(&self) -> impl Iterator<Item = PathBuf> {
        let own = std::process::id();
        self.spaces.iter().map(move |space| format!("/proc/{own}/fd/{}", space.as_raw_fd()).into())
    }
}

/// What a node sees in its private namespaces. All paths are absolute and without symbolic links.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeView {
    /// Directories and files to which it may write, with the path at which it sees each.
    pub places: Vec<(PathBuf, PathBuf)>,
    /// Readable paths within hidden directories, with the path at which it sees each.
    pub shown: Vec<(PathBuf, PathBuf)>,
    /// Directories and files that appear empty, except for those listed above.
    pub hidden: Vec<PathBuf>,
    /// Its user and group id; `None`: those of the harness. Requires root.
    pub user: Option<u32>,
    /// Whether it has a network of its own with only a loopback device, instead of the one in which it is started.
    pub offline: bool,
    /// Whether it is root of a further user namespace, as an engine must be that builds an image.
    pub builds_images: bool,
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
