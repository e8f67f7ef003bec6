//! Moves a process into its jail.

use std::fs::File;
use std::io;
use std::path::Path;

use super::cgroup::Group;
use super::jail::Jail;
use super::{descriptors, files, keys, linux, log, namespaces};

/// Moves this process, and all that it will start, to the jail, with `cwd` as its working directory. Must be
/// called between fork and exec in a single-threaded process. With a pid namespace it returns in a different
/// process from the caller; see [`namespaces`].
///
/// # Errors
/// A requested restriction cannot be applied.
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
        namespaces::enter(jail, limits)?;
    }
    if !spaces.is_empty() || jail.is_alone() {
        let cwd = jail.guest.as_ref().map_or(cwd, |guest| &guest.workdir);
        // The old working directory still refers to the former mount.
        std::env::set_current_dir(cwd)
            .map_err(|error| log::log_error(&format!("cannot start in {}", cwd.display()), error))?;
    }
    linux::limit(jail, group.is_some_and(|group| group.keeps("pids")))?;
    if let Some(writable) = &jail.writable {
        files::restrict(writable)?;
    }
    if jail.is_distrusted() {
        keys::forbid().map_err(|error| log::log_error("cannot keep it from keys", error))?;
    }
    network::machine::give_up_rights();
    // Descriptors that the harness inherited must not be passed to programs under test.
    descriptors::close_others_at_exec();
    Ok(())
}
