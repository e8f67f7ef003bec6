//! One control group per node: the kernel limits the memory, CPU time and number of all its processes together.
//!
//! Supports the unified hierarchy (version 2), where controllers are enabled for child groups, and the
//! separate ones (version 1).

use std::fs;
use std::io::{self, Read as _};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::unistd::{ForkResult, fork};

use super::descriptors::close_all_but;
use super::linux::HELPERS;
use super::mounts::clone_tree;
use super::{Limits, Refusals};

pub(super) const ROOT: &str = "/sys/fs/cgroup";
/// The period for CPU quotas, µs.
const PERIOD_US: u64 = 100_000;
/// Hard memory limit relative to the configured one. The harness kills a node that exceeds the configured
/// limit, and reports why; the kernel only handles memory that grows faster than the harness checks.
const ABOVE: f64 = 1.25;

/// How long the removal of groups is attempted, and how often: until their processes have ended.
const REMOVAL_LIMIT: Duration = Duration::from_secs(60);
const REMOVAL_PAUSE: Duration = Duration::from_millis(5);

/// Version 1 shows this or slightly less for "no limit" (PAGE_COUNTER_MAX, in bytes).
const UNLIMITED: u64 = 1 << 62;

/// Name of the control group of a node. Each warden serves a single run.
pub(crate) fn name(warden: u32, node: &str) -> String {
    format!("harness-{warden}-{node}")
}

/// Counts what the kernel has refused the processes of a group.
pub(super) fn refusals(name: &str) -> Refusals {
    let count = |files: [PathBuf; 2], key: &str| {
        let text = files.iter().find_map(|file| fs::read_to_string(file).ok()).unwrap_or_default();
        let value = text.lines().find_map(|line| line.strip_prefix(key)?.trim().parse().ok());
        value.unwrap_or(0)
    };
    let root = Path::new(ROOT);
    Refusals {
        processes: count(
            [root.join(name).join("pids.events"), root.join("pids").join(name).join("pids.events")],
            "max ",
        ),
        memory: count(
            [
                root.join(name).join("memory.events"),
                root.join("memory").join(name).join("memory.oom_control"),
            ],
            "oom_kill ",
        ),
    }
}

/// A node's control group: one directory (version 2), or one per controller (version 1).
#[derive(Debug)]
pub struct Group {
    directories: Vec<PathBuf>,
    controllers: Vec<&'static str>,
}

impl Group {
    /// Creates a group that enforces as many of the limits as possible; `None` if it could enforce none, or
    /// none is set.
    ///
    /// Only at the top of a hierarchy: a node must not leave a group in which the harness was placed, and
    /// child groups of that one would prevent its removal.
    pub fn create(name: &str, limits: &Limits) -> Option<Group> {
        let root = Path::new(ROOT);
        let unified = root.join("cgroup.controllers").exists();
        let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let mut group = Group { directories: Vec::new(), controllers: Vec::new() };
        for (controller, file, value) in settings(limits, unified) {
            if !is_at_top(&own, (!unified).then_some(controller)) {
                continue;
            }
            let directory = if unified { root.join(name) } else { root.join(controller).join(name) };
            let made = group.directories.contains(&directory) || group.make(&directory).is_ok();
            if made && fs::write(directory.join(file), value).is_ok() {
                group.controllers.push(controller);
            }
        }
        // If there are none, dropping the group removes its directories.
        (!group.controllers.is_empty()).then_some(group)
    }

    /// Removes the groups with this prefix as soon as this process has ended, however it ends: a separate process waits for
    /// that.
    pub fn remove_after_us(prefix: &str) -> io::Result<()> {
        let (mut end, open) = io::pipe()?;
        // SAFETY: the child takes no lock that another thread could hold, and never returns. It allocates, which Linux's C
        // libraries allow after a fork.
        match unsafe { fork() }? {
            ForkResult::Child => {
                // Signals of the terminal must not reach it.
                let _ = nix::unistd::setsid();
                close_all_but(end.as_raw_fd());
                let _ = end.read_exact(&mut [0]);
                let deadline = Instant::now() + REMOVAL_LIMIT;
                while !remove_all(prefix) && Instant::now() < deadline {
                    std::thread::sleep(REMOVAL_PAUSE);
                }
                // SAFETY: _exit(2) is always allowed.
                unsafe { libc::_exit(0) }
            }
            // The kernel closes it.
            ForkResult::Parent { .. } => std::mem::forget(open),
        }
        Ok(())
    }

    /// Whether it enforces the limits of a controller: `pids`, `memory`, `cpu`.
    pub(super) fn keeps(&self, controller: &str) -> bool {
        self.controllers.contains(&controller)
    }

    /// Its directories, each with the path at which a node that sees no other group reads its limits. Empty if this process
    /// may not mount.
    pub(super) fn trees(&self) -> Vec<(OwnedFd, PathBuf)> {
        let tree = |directory: &PathBuf| Some((clone_tree(directory).ok()?, directory.with_file_name("")));
        self.directories.iter().filter_map(tree).collect()
    }

    fn make(&mut self, directory: &Path) -> io::Result<()> {
        fs::create_dir(directory)?;
        self.directories.push(directory.to_owned());
        Ok(())
    }

    /// Moves this process, and all that it will start, to the group.
    pub(super) fn join(&self) -> io::Result<()> {
        self.directories.iter().try_for_each(|directory| fs::write(directory.join("cgroup.procs"), "0"))
    }
}

/// Removes the groups with this prefix. Returns whether none is left.
fn remove_all(prefix: &str) -> bool {
    let folders = |path: &Path| fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
    let root = Path::new(ROOT);
    let all = folders(root).chain(folders(root).flat_map(|controller| folders(&controller)));
    let is_one = |group: &PathBuf| {
        group.file_name().and_then(|name| name.to_str()).is_some_and(|name| name.starts_with(prefix))
    };
    // Fails while a group has processes.
    all.filter(is_one).filter(|group| fs::remove_dir(group).is_err()).count() == 0
}

impl Drop for Group {
    fn drop(&mut self) {
        for directory in &self.directories {
            // The group is empty when the node's processes have ended, but the kernel may take a moment to notice.
            for _ in 0..500 {
                if fs::remove_dir(directory).is_ok() || !directory.exists() {
                    break;
                }
                std::thread::sleep(std::time::Duration::from_millis(2));
            }
        }
    }
}

/// Whether runtimes such as Java's need the path of this process's group to find their limits. It is not visible in a cgroup
/// namespace.
pub(super) fn is_needed() -> bool {
    let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    own.lines().any(|line| !line.ends_with(":/")) && is_short_of_memory()
}

/// Whether the group of this process has less memory than the machine, as in a container.
pub(super) fn is_short_of_memory() -> bool {
    let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let read = |path: PathBuf| fs::read_to_string(path).unwrap_or_default();
    own.lines().any(|line| {
        let mut fields = line.splitn(3, ':').skip(1);
        let (root, file, key) = match fields.next() {
            Some("") => (ROOT.into(), "memory.max", ""),
            Some(names) if names.split(',').any(|name| name == "memory") => {
                (Path::new(ROOT).join("memory"), "memory.stat", "hierarchical_memory_limit ")
            }
            _ => return false,
        };
        let path = fields.next().unwrap_or_default().trim_start_matches('/');
        // Inside a container, its own group is at the top.
        Path::new(path).ancestors().map(|path| read(root.join(path).join(file))).any(|text| {
            let limit = text.lines().find_map(|line| line.strip_prefix(key)?.trim().parse::<u64>().ok());
            limit.is_some_and(|limit| limit < UNLIMITED)
        })
    })
}

/// Controller, file and value of each limit.
fn settings(limits: &Limits, unified: bool) -> Vec<(&'static str, &'static str, String)> {
    let mut settings = Vec::new();
    if let Some(processes) = limits.processes {
        settings.push(("pids", "pids.max", (processes + HELPERS).to_string()));
    }
    if let Some(memory) = limits.memory {
        let file = if unified { "memory.max" } else { "memory.limit_in_bytes" };
        settings.push(("memory", file, ((memory as f64 * ABOVE) as u64).to_string()));
    }
    if let Some(cpu) = limits.cpu {
        let quota = ((cpu * PERIOD_US as f64) as u64).max(1000);
        settings.push(match unified {
            true => ("cpu", "cpu.max", format!("{quota} {PERIOD_US}")),
            false => ("cpu", "cpu.cfs_quota_us", quota.to_string()),
        });
    }
    settings
}

/// Whether the process is at the top of a controller's hierarchy, or of the unified one, according to
/// `/proc/self/cgroup`.
fn is_at_top(own: &str, controller: Option<&str>) -> bool {
    own.lines().any(|line| {
        let mut fields = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (fields.next(), fields.next()) else { return false };
        let listed = match controller {
            Some(controller) => controllers.split(',').any(|one| one == controller),
            None => controllers.is_empty(),
        };
        listed && path == "/"
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "slow tier: needs root and control groups"]
    fn as_root_groups_of_killed_processes_are_removed() {
        let name = format!("harness-test-{}-0", std::process::id());
        let limits = Limits { processes: Some(9), ..Limits::default() };
        let group = Group::create(&name, &limits).expect("this test needs to create a control group");
        // SAFETY: the child only forks once more, and is killed.
        match unsafe { fork() }.unwrap() {
            ForkResult::Child => {
                let _ = Group::remove_after_us(&name);
                let _ = nix::sys::signal::raise(nix::sys::signal::Signal::SIGKILL);
            }
            ForkResult::Parent { child } => drop(nix::sys::wait::waitpid(child, None).unwrap()),
        }
        let deadline = Instant::now() + REMOVAL_LIMIT;
        while group.directories.iter().any(|directory| directory.exists()) {
            assert!(Instant::now() < deadline, "{:?}", group.directories);
            std::thread::sleep(REMOVAL_PAUSE);
        }
    }

    #[test]
    fn only_processes_at_the_top_of_a_hierarchy_may_create_groups() {
        let own = "8:pids:/\n4:memory:/jobs/17\n1:cpu,cpuacct:/\n0::/user.slice\n";
        let tops = ["pids", "memory", "cpu", "io"].map(|controller| is_at_top(own, Some(controller)));
        assert_eq!(tops, [true, false, true, false]);
        assert!(!is_at_top(own, None));
        assert!(is_at_top("0::/\n", None));
    }
}
