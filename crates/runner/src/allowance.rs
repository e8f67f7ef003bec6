//! The memory and the CPUs that this process may use, where a container or a batch system gives it a part of the machine.
//!
//! Control groups tell both the limit and the use. Slurm need not use them, and then only its variables tell the limit.

use procfs_core::FromRead as _;
use procfs_core::process::{Stat, StatM};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Where control groups are mounted.
const GROUPS: &str = "/sys/fs/cgroup";

/// The files and the environment that tell the limits.
#[derive(Clone, Copy)]
pub(super) struct Allowance<'a> {
    /// The text of a file; empty if there is none.
    read: &'a dyn Fn(&Path) -> String,
    variable: &'a dyn Fn(&str) -> Option<String>,
    /// What this process and its descendants use.
    job: &'a dyn Fn() -> JobUse,
}

#[derive(Clone, Copy, Debug, Default)]
struct JobUse {
    /// Bytes that no file backs.
    memory: u64,
    cpu_s: f64,
}

/// The number of CPUs that this process may use; at least 1.
pub fn cpus() -> usize {
    // This knows of affinity, and of the quotas of control groups.
    let own = std::thread::available_parallelism().map_or(1, usize::from);
    Allowance::here().job_cpus().map_or(own, |job| own.min(job as usize))
}

/// See [`Allowance::memory_left`].
pub fn memory_left() -> Option<u64> {
    Allowance::here().memory_left()
}

impl Allowance<'_> {
    pub fn here() -> Allowance<'static> {
        Allowance {
            read: &|path| std::fs::read_to_string(path).unwrap_or_default(),
            variable: &|name| std::env::var(name).ok(),
            job: &JobUse::now,
        }
    }

    /// The bytes that are left of the machine's memory, or under the tightest limit; `None`: unknown.
    pub fn memory_left(&self) -> Option<u64> {
        const V2: [&str; 3] = ["memory.max", "memory.current", ""];
        const V1: [&str; 3] = ["memory.limit_in_bytes", "memory.usage_in_bytes", "total_"];
        let of_group = |group: &Path, [limit, used, prefix]: [&str; 3]| {
            let (limit, used) = (self.number(&group.join(limit))?, self.number(&group.join(used))?);
            // The kernel gives up cached files before it kills.
            let stat = (self.read)(&group.join("memory.stat"));
            let cached =
                ["active_file", "inactive_file"].map(|name| field(&stat, &format!("{prefix}{name}")));
            Some(limit.saturating_sub(used.saturating_sub(cached.into_iter().flatten().sum())))
        };
        let machine = field(&(self.read)(Path::new("/proc/meminfo")), "MemAvailable:").map(|kib| kib << 10);
        let v2 = self.groups("").into_iter().filter_map(|group| of_group(&group, V2));
        let v1 = self.groups("memory").into_iter().filter_map(|group| of_group(&group, V1));
        let job = self.job_memory().map(|limit| limit.saturating_sub((self.job)().memory));
        v2.chain(v1).chain(job).chain(machine).min()
    }

    /// The CPU time used under the tightest quota, divided by its number of CPUs, seconds; `None`: there is no quota.
    pub fn quota_used_s(&self) -> Option<f64> {
        let v2 = self.groups("").into_iter().filter_map(|group| {
            let max = (self.read)(&group.join("cpu.max"));
            let (quota, period) = max.trim().split_once(' ')?;
            let used_us = field(&(self.read)(&group.join("cpu.stat")), "usage_usec")?;
            Some((quota.parse::<f64>().ok()? / period.parse::<f64>().ok()?, used_us as f64 / 1e6))
        });
        let v1 = self.groups("cpu").into_iter().filter_map(|group| {
            // Without a quota it is -1. The two controllers may be mounted together or apart.
            let [quota, period] =
                ["cpu.cfs_quota_us", "cpu.cfs_period_us"].map(|it| self.number(&group.join(it)));
            let within = group.strip_prefix(Path::new(GROUPS).join("cpu")).ok()?;
            let used_ns =
                self.number(&Path::new(GROUPS).join("cpuacct").join(within).join("cpuacct.usage"))?;
            Some((quota? as f64 / period? as f64, used_ns as f64 / 1e9))
        });
        let job = self.job_cpus().map(|cpus| (cpus as f64, (self.job)().cpu_s));
        let (cpus, used_s) = v2.chain(v1).chain(job).min_by(|one, other| one.0.total_cmp(&other.0))?;
        Some(used_s / cpus)
    }

    /// The folders of this process's group and of those above it, whose limits hold too. `controller` is empty for version 2.
    /// A container may see its own group as the topmost, under whatever name.
    fn groups(&self, controller: &str) -> Vec<PathBuf> {
        let all = (self.read)(Path::new("/proc/self/cgroup"));
        let own = all.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            controllers.split(',').any(|name| name == controller).then_some(path)
        });
        let above = own.into_iter().flat_map(|path| Path::new(path.trim_start_matches('/')).ancestors());
        above.map(|path| Path::new(GROUPS).join(controller).join(path)).collect()
    }

    fn number(&self, file: &Path) -> Option<u64> {
        (self.read)(file).trim().parse().ok()
    }

    /// A variable of Slurm; 0 stands for no limit (sbatch(1)).
    fn of_slurm(&self, name: &str) -> Option<u64> {
        (self.variable)(name)?.parse().ok().filter(|number| *number > 0)
    }

    fn job_cpus(&self) -> Option<u64> {
        self.of_slurm("SLURM_CPUS_PER_TASK").or_else(|| self.of_slurm("SLURM_CPUS_ON_NODE"))
    }

    /// Bytes.
    fn job_memory(&self) -> Option<u64> {
        let cpus = || self.of_slurm("SLURM_CPUS_ON_NODE").or_else(|| self.job_cpus()).unwrap_or(1);
        let by_cpu = || Some(self.of_slurm("SLURM_MEM_PER_CPU")?.saturating_mul(cpus()));
        Some(self.of_slurm("SLURM_MEM_PER_NODE").or_else(by_cpu)?.saturating_mul(1 << 20))
    }
}

/// The number after `name` in a file with a name and a number on each line.
fn field(text: &str, name: &str) -> Option<u64> {
    let mut lines = text.lines().map(str::split_ascii_whitespace);
    lines.find_map(|mut words| (words.next()? == name).then(|| words.next()?.parse().ok())?)
}

impl JobUse {
    /// From proc_pid_stat(5) and proc_pid_statm(5). The time of a process that has ended counts for the one that waited for it.
    fn now() -> Self {
        let pids = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        let (mut children, mut ticks) = (BTreeMap::<i32, Vec<i32>>::new(), BTreeMap::new());
        for pid in pids.filter_map(|entry| entry.file_name().to_str()?.parse().ok()) {
            if let Ok(stat) = Stat::from_file(format!("/proc/{pid}/stat")) {
                children.entry(stat.ppid).or_default().push(pid);
                ticks.insert(pid, (stat.utime + stat.stime).saturating_add_signed(stat.cutime + stat.cstime));
            }
        }
        // SAFETY: sysconf has no preconditions.
        let [page, per_s] =
            [libc::_SC_PAGESIZE, libc::_SC_CLK_TCK].map(|name| unsafe { libc::sysconf(name) });
        let (mut left, mut all) = (vec![std::process::id().cast_signed()], Self::default());
        while let Some(pid) = left.pop() {
            left.extend(children.remove(&pid).unwrap_or_default());
            all.cpu_s += ticks.get(&pid).map_or(0.0, |ticks| *ticks as f64 / per_s as f64);
            if let Ok(StatM { resident, shared: of_files, .. }) =
                StatM::from_file(format!("/proc/{pid}/statm"))
            {
                all.memory += resident.saturating_sub(of_files) * page.unsigned_abs();
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// The MiB that are left and the share of the quota, on a machine with 8 GiB available, for a job that uses 100 MiB and 6 s.
    fn measured(groups: &str, files: &[(&str, &str)], variables: &[(&str, &str)]) -> (u64, Option<f64>) {
        let find = |pairs: &[(&str, &str)], is_it: &dyn Fn(&str) -> bool| {
            pairs.iter().find(|(name, _)| is_it(name)).map(|(_, text)| (*text).to_owned())
        };
        let proc =
            [("/proc/self/cgroup", groups), ("/proc/meminfo", "MemFree: 1 kB\nMemAvailable:  8388608 kB\n")];
        let files = [files, &proc].concat();
        let allowance = Allowance {
            read: &|path| find(&files, &|name| Path::new(GROUPS).join(name) == path).unwrap_or_default(),
            variable: &|wanted| find(variables, &|name| name == wanted),
            job: &|| JobUse { memory: 100 * MIB, cpu_s: 6.0 },
        };
        (allowance.memory_left().unwrap() / MIB, allowance.quota_used_s())
    }

    #[test]
    fn the_tightest_group_of_version_2_counts_and_cached_files_do_not() {
        let files = [
            ("job/step/memory.max", "max\n"),
            ("job/step/memory.current", "1048576\n"),
            ("job/step/cpu.max", "max 100000\n"),
            ("job/step/cpu.stat", "usage_usec 1\n"),
            ("job/memory.max", "1073741824\n"),
            ("job/memory.current", "943718400\n"),
            ("job/memory.stat", "anon 1\ninactive_file 209715200\nactive_file 104857600\n"),
            ("job/cpu.max", "50000 100000\n"),
            ("job/cpu.stat", "usage_usec 250000\nuser_usec 1\n"),
        ];
        assert_eq!(measured("0::/job/step\n", &files, &[]), (424, Some(0.5)));
        assert_eq!(measured("0::/other\n", &files, &[]), (8192, None));
    }

    #[test]
    fn groups_of_version_1_count_also_where_a_container_sees_its_own_as_the_topmost() {
        let groups = "5:cpu,cpuacct:/docker/7\n4:memory:/docker/7\n0::/\n";
        let files = |limit, quota| {
            [
                ("memory/memory.limit_in_bytes", limit),
                ("memory/memory.usage_in_bytes", "314572800\n"),
                ("memory/memory.stat", "inactive_file 1\ntotal_inactive_file 104857600\n"),
                ("cpu/cpu.cfs_quota_us", quota),
                ("cpu/cpu.cfs_period_us", "100000\n"),
                ("cpuacct/cpuacct.usage", "3000000000\n"),
            ]
        };
        assert_eq!(measured(groups, &files("536870912\n", "200000\n"), &[]), (312, Some(1.5)));
        assert_eq!(measured(groups, &files("9223372036854771712\n", "-1\n"), &[]), (8192, None));
    }

    #[test]
    fn the_limits_of_a_job_of_slurm_count_without_control_groups() {
        let job = |variables: &[(&str, &str)]| measured("", &[], variables);
        assert_eq!(job(&[("SLURM_MEM_PER_NODE", "1024"), ("SLURM_CPUS_PER_TASK", "2")]), (924, Some(3.0)));
        assert_eq!(job(&[("SLURM_MEM_PER_CPU", "200"), ("SLURM_CPUS_ON_NODE", "3")]), (500, Some(2.0)));
        assert_eq!(job(&[("SLURM_MEM_PER_NODE", "50")]), (0, None));
        for no_limit in ["0", "much", "99999999999999999"] {
            assert_eq!(job(&[("SLURM_MEM_PER_NODE", no_limit)]), (8192, None));
        }
    }

    #[test]
    fn the_memory_of_this_process_counts_for_its_job() {
        let held = std::hint::black_box(vec![1_u8; 32 << 20]);
        assert!(JobUse::now().memory >= held.len() as u64);
    }
}
