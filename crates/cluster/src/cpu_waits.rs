//! How long threads have been waiting for a processor.

use std::collections::BTreeMap;
use std::time::Duration;

use procfs_core::{FromRead as _, process::Schedstat};

use super::process::Pid;

/// How long each thread has been runnable but waiting for a CPU since it was created, by thread id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CpuWaits(BTreeMap<Pid, Duration>);

impl CpuWaits {
    /// Of the threads of some processes: run_delay in Documentation/scheduler/sched-stats. Threads of which the kernel does
    /// not record it are left out.
    pub(super) fn of(processes: impl IntoIterator<Item = Pid>) -> Self {
        let threads =
            |pid: Pid| std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
        let wait = |task: std::fs::DirEntry| {
            let waited = Schedstat::from_file(task.path().join("schedstat")).ok()?.run_delay;
            Some((task.file_name().to_str()?.parse().ok()?, Duration::from_nanos(waited)))
        };
        Self(processes.into_iter().flat_map(threads).filter_map(wait).collect())
    }

    /// Of a single thread.
    pub fn of_thread(thread: Pid, waited: Duration) -> Self {
        Self([(thread, waited)].into())
    }

    pub(crate) fn threads(self) -> Vec<(Pid, Duration)> {
        self.0.into_iter().collect()
    }

    /// The longest wait of any one thread since `before`. A sum would count concurrent waits twice. With the difference of
    /// the maxima, one thread's long past wait would hide another's current one.
    pub fn longest_since(&self, before: &Self) -> Duration {
        let since = |(thread, waited): (&Pid, &Duration)| {
            waited.saturating_sub(before.0.get(thread).copied().unwrap_or_default())
        };
        self.0.iter().map(since).max().unwrap_or_default()
    }
}

impl Extend<Self> for CpuWaits {
    fn extend<T: IntoIterator<Item = Self>>(&mut self, others: T) {
        self.0.extend(others.into_iter().flat_map(|other| other.0));
    }
}

impl FromIterator<Self> for CpuWaits {
    fn from_iter<T: IntoIterator<Item = Self>>(others: T) -> Self {
        let mut all = Self::default();
        all.extend(others);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_is_seen_whatever_other_threads_waited_before() {
        let waits =
            |old, new| CpuWaits([(1, Duration::from_secs(old)), (2, Duration::from_secs(new))].into());
        assert_eq!(waits(60, 4).longest_since(&waits(60, 1)), Duration::from_secs(3));
        assert_eq!(waits(60, 4).longest_since(&CpuWaits::default()), Duration::from_secs(60));
        assert_eq!(CpuWaits::default().longest_since(&waits(60, 4)), Duration::ZERO);
    }
}
