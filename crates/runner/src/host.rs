//! Measures how busy the machine is, to decide whether another run fits and whether a failed run counts.
//!
//! CPU utilisation alone does not show overload: a machine may be fully utilised and still wake up all sleeping threads
//! in time. What affects a run is that runnable threads have to wait. A thread therefore measures exactly
//! that, by sleeping repeatedly for a short time and checking how late it wakes up.

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::sys::statvfs::statvfs;
use parking_lot::{Condvar, Mutex};
use serde::{Deserialize, Serialize};

use super::allowance::{self, Allowance};

/// Duration of each sleep.
const NAP: Duration = Duration::from_millis(10);
/// Wake-ups that are at least this late are counted: ten times the maximum on a healthy machine.
const LATE: Duration = Duration::from_millis(50);
/// A machine is overloaded if at least this share of wake-ups is late.
const LATE_SHARE: f64 = 0.05;
/// A single wake-up this late means overload: typical client timeouts are one or two seconds.
const STANDSTILL: Duration = Duration::from_millis(1_000);
/// With less available memory, the system swaps or kills processes.
const LEAST_MEMORY: u64 = 64 << 20;
/// With less free space on the disk, runs cannot write their results.
const LEAST_DISK: u64 = 64 << 20;
/// How often CPU use, available memory and free space are sampled.
const SAMPLE_EVERY: Duration = Duration::from_millis(500);
/// The number of samples that make up the current load.
const RECENT: usize = 4;
/// From this share of CPU time on, the CPUs count as fully used.
const FULL: f64 = 0.95;
/// With the CPUs fully used for this many samples in a row, nodes that compute a lot may fall behind.
const SATURATED: u32 = 10;

/// Monitors the machine until dropped. The default one notices no delays.
#[derive(Debug, Default)]
pub struct HostWatch {
    /// A folder on the disk to monitor.
    folder: PathBuf,
    shared: Arc<HostSamples>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct HostSamples {
    windows: Mutex<Windows>,
    stop: Condvar,
}

#[derive(Debug, Default)]
struct Windows {
    open: BTreeMap<u64, Window>,
    next: u64,
    stopped: bool,
    /// The last samples, oldest first.
    recent: VecDeque<CurrentLoad>,
}

/// The load of the machine in the last moments.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CurrentLoad {
    /// The share of CPU time in use, from 0 to 1.
    pub busy: f64,
    /// The number of CPUs that this process may use.
    pub cpus: f64,
    /// How many runs were monitored meanwhile, on average.
    pub runs: f64,
    /// Whether a thread had to wait for a CPU.
    pub is_late: bool,
    /// Available memory, bytes; `None`: unknown.
    pub memory: Option<u64>,
}

#[derive(Clone, Debug, Default)]
struct Window {
    naps: u64,
    late: u64,
    latest: Duration,
    space: Space,
    /// The number of samples in a row with fully used CPUs; it stops counting at [`SATURATED`].
    full: u32,
}

/// Available memory under the limits of the container or job, and free space on the disk, bytes; `None`: unknown.
#[derive(Clone, Copy, Debug, Default)]
struct Space {
    memory: Option<u64>,
    disk: Option<u64>,
}

impl Space {
    fn now(folder: &Path) -> Self {
        let disk = statvfs(folder).ok().map(|disk| disk.blocks_available() * disk.fragment_size());
        Space { memory: Allowance::here().memory_left(), disk }
    }

    fn least(self, other: Space) -> Self {
        let least = |one: Option<u64>, other: Option<u64>| one.into_iter().chain(other).min();
        Space { memory: least(self.memory, other.memory), disk: least(self.disk, other.disk) }
    }
}

/// The load of the machine while a run took place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct HostLoad {
    /// Average share of CPU time in use, from 0 to 1.
    pub busy: f64,
    /// The longest delay of the monitoring thread's wake-ups, ms: how long a runnable thread waited for a CPU.
    pub late_ms: u64,
    /// Minimum available memory, bytes.
    pub available: u64,
}

/// The state of the machine during some period.
#[derive(Clone, Debug, PartialEq)]
pub struct MachineState {
    /// The measurements that are stored with a result.
    pub load: HostLoad,
    /// Why a failure in this period does not count; `None`: the machine was not overloaded.
    pub overload: Option<String>,
    /// Whether the CPUs were fully used for seconds on end.
    pub saturated: bool,
    /// CPU time used by all processes, seconds; `None`: unknown.
    pub cpu_s: Option<f64>,
    /// Whether the kernel may have killed a process because memory ran out.
    pub out_of_memory: bool,
}

/// A period that is being monitored.
#[derive(Debug)]
pub struct MonitoredPeriod<'a> {
    watch: &'a HostWatch,
    id: u64,
    cpu: Option<Cpu>,
    memory_kills: Option<u64>,
}

impl HostWatch {
    /// Starts monitoring the machine, and the disk that has `folder`. If the thread cannot be started, no overload is ever
    /// detected.
    pub fn start(folder: &Path) -> Self {
        let shared = Arc::new(HostSamples::default());
        let (own, folder) = (Arc::clone(&shared), folder.to_owned());
        let on = folder.clone();
        let thread = std::thread::Builder::new().name("host".into()).spawn(move || own.watch(&on)).ok();
        HostWatch { folder, shared, thread }
    }

    /// The current load; `None`: it was not measured yet, or cannot be.
    pub fn load(&self) -> Option<CurrentLoad> {
        let windows = self.shared.windows.lock();
        let recent = &windows.recent;
        let last = *recent.back()?;
        let mean = |of: fn(&CurrentLoad) -> f64| recent.iter().map(of).sum::<f64>() / recent.len() as f64;
        let is_late = recent.iter().any(|sample| sample.is_late);
        Some(CurrentLoad { busy: mean(|it| it.busy), runs: mean(|it| it.runs), is_late, ..last })
    }

    pub fn begin(&self) -> MonitoredPeriod<'_> {
        let mut windows = self.shared.windows.lock();
        let id = windows.next;
        windows.next += 1;
        windows.open.insert(id, Window { space: Space::now(&self.folder), ..Window::default() });
        MonitoredPeriod { watch: self, id, cpu: Cpu::now(), memory_kills: memory_kills() }
    }
}

impl Drop for HostWatch {
    fn drop(&mut self) {
        self.shared.windows.lock().stopped = true;
        self.shared.stop.notify_all();
        if let Some(thread) = self.thread.take() {
            // A panic in the thread has already been printed.
            let _ = thread.join();
        }
    }
}

impl HostSamples {
    fn watch(&self, folder: &Path) {
        let mut looked = Instant::now();
        let cpus = allowance::cpus() as f64;
        let (mut usage, mut is_late, mut run_seconds) = (Usage::now(), false, 0.0);
        let mut windows = self.windows.lock();
        while !windows.stopped {
            let asleep = Instant::now();
            self.stop.wait_for(&mut windows, NAP);
            let late = asleep.elapsed().saturating_sub(NAP);
            is_late |= late >= LATE;
            run_seconds += windows.open.len() as f64 * asleep.elapsed().as_secs_f64();
            let mut space = Space::default();
            if looked.elapsed() > SAMPLE_EVERY {
                space = Space::now(folder);
                let before = std::mem::replace(&mut usage, Usage::now());
                if let Some(busy) = usage.busy_since(before, looked.elapsed()) {
                    windows.open.values_mut().for_each(|window| window.add_busy(busy));
                    let runs = run_seconds / looked.elapsed().as_secs_f64();
                    windows.recent.push_back(CurrentLoad { busy, cpus, runs, is_late, memory: space.memory });
                    if windows.recent.len() > RECENT {
                        windows.recent.pop_front();
                    }
                }
                (looked, is_late, run_seconds) = (Instant::now(), false, 0.0);
            }
            for window in windows.open.values_mut() {
                window.add(late, space);
            }
        }
    }
}

impl Window {
    fn add(&mut self, late: Duration, space: Space) {
        self.naps += 1;
        self.late += u64::from(late >= LATE);
        self.latest = self.latest.max(late);
        self.space = self.space.least(space);
    }

    fn add_busy(&mut self, busy: f64) {
        if self.full < SATURATED {
            self.full = if busy >= FULL { self.full + 1 } else { 0 };
        }
    }

    fn overload(&self) -> Option<String> {
        let share = self.late as f64 / self.naps.max(1) as f64;
        if self.latest >= STANDSTILL {
            return Some(format!("the machine stood still for {} ms", self.latest.as_millis()));
        }
        if share >= LATE_SHARE {
            let (percent, late) = (share * 100.0, LATE.as_millis());
            return Some(format!(
                "processes had to wait for a CPU: {percent:.0}% of wake-ups were {late} ms late"
            ));
        }
        let too_little = |what: &str, left: Option<u64>, least: u64| {
            let left = left.filter(|left| *left < least)?;
            Some(format!("the machine had only {} MiB of {what} left", left >> 20))
        };
        too_little("memory", self.space.memory, LEAST_MEMORY)
            .or_else(|| too_little("disk space", self.space.disk, LEAST_DISK))
    }
}

impl MonitoredPeriod<'_> {
    pub fn end(self) -> MachineState {
        let window = self.watch.shared.windows.lock().open.remove(&self.id).unwrap_or_default();
        let spent = self.cpu.zip(Cpu::now()).map(|(before, after)| after.since(before));
        let busy = spent.map_or(0.0, |spent| spent.busy / spent.total.max(f64::MIN_POSITIVE));
        MachineState {
            overload: window.overload(),
            saturated: window.full >= SATURATED,
            load: HostLoad {
                busy: (busy.clamp(0.0, 1.0) * 1e3).round() / 1e3,
                late_ms: u64::try_from(window.latest.as_millis()).unwrap_or(u64::MAX),
                available: window.space.memory.unwrap_or(0),
            },
            cpu_s: spent.map(|spent| spent.busy),
            out_of_memory: self.memory_kills.is_none() || self.memory_kills != memory_kills(),
        }
    }
}

/// Counters of the CPU time that is open to this process: a batch system may give it some of the CPUs, and a container a
/// quota.
#[derive(Clone, Copy, Debug)]
struct Usage {
    /// The sum over the CPUs on which it may run, ticks.
    cpus: Option<Cpu>,
    /// The CPU time that its container or job has used, divided by the CPUs of its quota, seconds.
    quota_s: Option<f64>,
}

impl Usage {
    fn now() -> Self {
        Usage {
            cpus: Self::of_cpus(&fs::read_to_string("/proc/stat").unwrap_or_default(), may_use_cpu()),
            quota_s: Allowance::here().quota_used_s(),
        }
    }

    fn of_cpus(stat: &str, may_use: impl Fn(usize) -> bool) -> Option<Cpu> {
        let lines = stat.lines().filter_map(|line| line.strip_prefix("cpu")?.split_once(' '));
        let own = lines.filter(|(number, _)| number.parse().is_ok_and(&may_use));
        own.filter_map(|(_, fields)| Cpu::of_fields(fields, 1.0))
            .reduce(|sum, cpu| Cpu { busy: sum.busy + cpu.busy, total: sum.total + cpu.total })
    }

    /// The share that was in use; `None`: unknown.
    fn busy_since(self, before: Usage, elapsed: Duration) -> Option<f64> {
        let spent = Some(self.cpus?.since(before.cpus?)).filter(|spent| spent.total > 0.0)?;
        let of_quota =
            self.quota_s.zip(before.quota_s).map_or(0.0, |(now, then)| (now - then) / elapsed.as_secs_f64());
        Some((spent.busy / spent.total).max(of_quota).min(1.0))
    }
}

fn may_use_cpu() -> impl Fn(usize) -> bool {
    let allowed = nix::sched::sched_getaffinity(nix::unistd::Pid::from_raw(0)).ok();
    move |cpu| allowed.as_ref().is_none_or(|allowed| allowed.is_set(cpu).unwrap_or(false))
}

/// Total CPU time of all CPUs since the system started, seconds.
#[derive(Clone, Copy, Debug)]
struct Cpu {
    busy: f64,
    total: f64,
}

impl Cpu {
    fn now() -> Option<Self> {
        // SAFETY: sysconf has no preconditions.
        let ticks = unsafe { libc::sysconf(libc::_SC_CLK_TCK) };
        Self::parse(&fs::read_to_string("/proc/stat").ok()?, ticks as f64)
    }

    /// Parses the first line of /proc/stat (proc_stat(5)): user nice system idle iowait irq softirq steal.
    /// Guest time is included in user. Time stolen by the hypervisor counts as busy.
    fn parse(text: &str, ticks: f64) -> Option<Self> {
        Self::of_fields(text.lines().next()?.strip_prefix("cpu ")?, ticks)
    }

    fn of_fields(line: &str, ticks: f64) -> Option<Self> {
        let fields: Vec<f64> =
            line.split_ascii_whitespace().take(8).map(|field| field.parse().unwrap_or(0.0)).collect();
        let idle = fields.get(3)? + fields.get(4)?;
        let total: f64 = fields.iter().sum();
        Some(Cpu { busy: (total - idle) / ticks, total: total / ticks })
    }

    fn since(self, before: Cpu) -> Cpu {
        Cpu { busy: (self.busy - before.busy).max(0.0), total: (self.total - before.total).max(0.0) }
    }
}

/// How many processes the kernel has killed because memory ran out (Linux 4.13).
fn memory_kills() -> Option<u64> {
    let text = fs::read_to_string("/proc/vmstat").ok()?;
    text.lines().find_map(|line| line.strip_prefix("oom_kill "))?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overload_is_detected_by_late_wake_ups_and_low_memory() {
        let ms = Duration::from_millis;
        let on = |lates: &[u64], memory: u64, disk: u64| {
            let mut window = Window::default();
            lates.iter().for_each(|late| window.add(ms(*late), Space::default()));
            window.add(ms(0), Space { memory: Some(memory), disk: Some(disk) });
            window.add(ms(0), Space { memory: Some(1 << 30), disk: Some(1 << 30) });
            window.overload()
        };
        let window = |lates: &[u64], memory: u64| on(lates, memory, 1 << 30);
        let calm = [vec![1; 90], vec![60; 4]].concat();
        assert_eq!(window(&calm, 1 << 30), None);
        let slow = [vec![1; 90], vec![60; 10]].concat();
        assert_eq!(
            window(&slow, 1 << 30).unwrap(),
            "processes had to wait for a CPU: 10% of wake-ups were 50 ms late"
        );
        assert_eq!(window(&[0, 1_200, 0], 1 << 30).unwrap(), "the machine stood still for 1200 ms");
        assert_eq!(window(&[0], 32 << 20).unwrap(), "the machine had only 32 MiB of memory left");
        assert_eq!(on(&[0], 1 << 30, 0).unwrap(), "the machine had only 0 MiB of disk space left");
        assert_eq!(window(&[], 1 << 30), None);
    }

    #[test]
    fn cpu_times_of_proc_stat_are_parsed() {
        let at = |busy: u64, idle: u64| {
            Cpu::parse(&format!("cpu  {busy} 0 100 {idle} 50 0 0 0 9 9\ncpu0 1"), 100.0)
        };
        let spent = at(500, 1_000).unwrap().since(at(200, 900).unwrap());
        assert_eq!((spent.busy, spent.total), (3.0, 4.0));
        assert!(Cpu::parse("", 100.0).is_none());
    }

    #[test]
    fn the_load_is_that_of_the_allowed_cpus_or_of_the_quota() {
        let at = |stat: &str, quota_s| Usage { cpus: Usage::of_cpus(stat, |cpu| cpu == 1), quota_s };
        let before = "cpu  0 0 0 0 0\ncpu0 0 0 0 0 0\ncpu1 0 0 0 0 0\n";
        let after = "cpu  125 0 0 75 0\ncpu0 100 0 0 0 0\ncpu1 25 0 0 75 0\n";
        let busy =
            |after, used_s| at(after, used_s).busy_since(at(before, Some(0.0)), Duration::from_secs(1));
        assert_eq!(busy(after, None), Some(0.25));
        assert_eq!(busy(after, Some(0.5)), Some(0.5));
        // Some sandboxes report only zeroes.
        assert_eq!(busy(before, None), None);
    }

    #[test]
    fn only_lasting_full_use_is_saturation() {
        let is_saturated = |samples: &[&[f64]]| {
            let mut window = Window::default();
            samples.concat().into_iter().for_each(|busy| window.add_busy(busy));
            window.full >= SATURATED
        };
        assert!(!is_saturated(&[&[1.0; 9], &[0.8], &[1.0; 9]]));
        assert!(is_saturated(&[&[0.96; 10], &[0.1; 5]]));
    }

    #[test]
    fn a_period_is_measured() {
        let watch = HostWatch::start(Path::new("."));
        let period = watch.begin();
        let naps = || watch.shared.windows.lock().open.values().next().unwrap().naps;
        let deadline = Instant::now() + Duration::from_secs(60);
        while naps() < 3 && Instant::now() < deadline {
            std::thread::sleep(NAP);
        }
        assert!(naps() >= 3);
        let machine = period.end();
        assert!(machine.load.available > 0 && machine.cpu_s.is_some(), "{machine:?}");
        assert!((0.0..=1.0).contains(&machine.load.busy));
        assert!(watch.shared.windows.lock().open.is_empty());
    }
}
