//! Resource limits enforced by the kernel, and a check for network devices.

use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};

use nix::sched::CloneFlags;
use nix::sys::resource::{Resource, getrlimit, setrlimit};

use super::Jail;
use network::machine::{enter_entirely, enter_user_namespace};

/// Helper processes in a node's pid namespace: init and keeper.
pub(super) const HELPERS: u64 = 2;
/// How far the number of processes may exceed the limit, so that the harness can detect it.
pub(super) const SEEN_ABOVE: u64 = 4;
/// The harness kills nodes that use too much memory; the kernel's limit only handles memory that grows faster than it checks.
/// It counts the stacks of threads, usually 8 MiB each, however little of them is used: this is enough for a thousand.
const LEAST_MEMORY: u64 = 9 << 30;

/// Applies the limits to this process. `grouped`: a control group limits the number of processes.
pub(super) fn limit(jail: &Jail, grouped: bool) -> io::Result<()> {
    if jail.is_distrusted() {
        limit_shared()?;
    }
    if jail.guest.is_some() {
        // As an engine has it.
        let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
        setrlimit(Resource::RLIMIT_NOFILE, most, most)?;
    }
    let limits = &jail.limits;
    if let Some(processes) = limits.processes.filter(|_| !grouped)
        && (jail.has_user_namespace() || count_alone())
    {
        let most = processes + SEEN_ABOVE + HELPERS;
        if counts_by_namespace() || jail.room.as_ref().is_some_and(|room| room.user.is_some()) {
            lower(Resource::RLIMIT_NPROC, most)?;
        }
    }
    if let Some(bytes) = limits.file {
        lower(Resource::RLIMIT_FSIZE, bytes)?;
    }
    if let Some(bytes) = limits.memory {
        // Limits memory that is writable and private, not reserved address space: runtimes reserve far more
        // than they use.
        let most = bytes.saturating_mul(2).max(LEAST_MEMORY);
        lower(Resource::RLIMIT_DATA, most)?;
    }
    Ok(())
}

/// Sets a limit, unless a lower one is in force: that of the harness's user can only be lowered.
fn lower(resource: Resource, most: u64) -> io::Result<()> {
    let most = most.min(getrlimit(resource)?.1);
    Ok(setrlimit(resource, most, most)?)
}

/// Limits per-user kernel resources: signals, messages, locked memory, and descriptors in flight on sockets. Otherwise one
/// node could exhaust them for the harness and all other nodes.
fn limit_shared() -> io::Result<()> {
    /// A node's share.
    const SHARE: u64 = 8;
    /// The usual limit of open files.
    const ENOUGH_FILES: u64 = 1024;
    for resource in [Resource::RLIMIT_SIGPENDING, Resource::RLIMIT_MSGQUEUE, Resource::RLIMIT_MEMLOCK] {
        let (soft, hard) = getrlimit(resource)?;
        setrlimit(resource, soft.min(hard / SHARE), hard / SHARE)?;
    }
    // The harness raises its own limit as far as it can.
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    let most = (hard / 2).max(hard.min(ENOUGH_FILES));
    Ok(setrlimit(Resource::RLIMIT_NOFILE, soft.min(most), most)?)
}

/// Whether RLIMIT_NPROC is counted per user namespace (Linux 5.14).
fn counts_by_namespace() -> bool {
    let Ok(release) = fs::read_to_string("/proc/sys/kernel/osrelease") else { return false };
    let mut numbers = release.split(['.', '-']).map(|part| part.trim().parse::<u32>().unwrap_or(0));
    (numbers.next(), numbers.next()) >= (Some(5), Some(14))
}

/// Creates a user namespace, so that RLIMIT_NPROC counts only the node's processes instead of all of the
/// user's. Root is exempt from that limit and uses control groups. If the kernel refuses, the limit is not
/// set, as it would include other processes; the harness still checks the number of processes.
fn count_alone() -> bool {
    let enter = || enter_user_namespace(CloneFlags::empty());
    !nix::unistd::geteuid().is_root() && enter_entirely(enter).is_ok()
}

/// Whether this process is root outside of all user namespaces too (user_namespaces(7)), whatever its id is inside.
pub(super) fn is_root_of_machine() -> io::Result<bool> {
    /// Belongs to that user.
    const FILE: &str = "/proc/version";
    if fs::metadata(FILE)?.uid() != nix::unistd::geteuid().as_raw() {
        return Ok(false);
    }
    // Where that user has no id, the file seems to be that of `nobody`. Only its owner may open it like this (open(2)).
    match fs::OpenOptions::new().read(true).custom_flags(libc::O_NOATIME).open(FILE) {
        Err(error) if error.raw_os_error() == Some(libc::EPERM) => Ok(false),
        opened => opened.map(|_| true),
    }
}

/// Whether this process has no network device besides loopback.
pub(super) fn only_loopback() -> bool {
    let Ok(text) = fs::read_to_string("/proc/self/net/dev") else { return false };
    let mut devices =
        text.lines().skip(2).filter_map(|line| line.split_once(':')).map(|(name, _)| name.trim());
    devices.all(|name| name == "lo")
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::CommandExt as _;

    use super::*;

    #[test]
    fn a_lower_limit_of_the_user_stays_in_force() {
        let mut command = std::process::Command::new("true");
        if nix::unistd::geteuid().is_root() {
            // Root could raise it.
            command.uid(super::super::spare_user(0));
        }
        let limit = || {
            setrlimit(Resource::RLIMIT_FSIZE, 1000, 1000)?;
            lower(Resource::RLIMIT_FSIZE, 2000)?;
            lower(Resource::RLIMIT_FSIZE, 500)
        };
        // SAFETY: it makes only system calls.
        unsafe { command.pre_exec(limit) };
        assert!(command.status().unwrap().success());
    }
}
