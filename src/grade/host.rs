//! Measures how busy the machine is, to decide whether a failed run counts.
//!
//! CPU utilisation is not sufficient: a machine may be fully utilised and still wake up all sleeping threads
//! in time. What affects a run is that runnable threads have to wait. A thread therefore measures exactly
//! that, by sleeping repeatedly for a short time and checking how late it wakes up.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::sys::statvfs::statvfs;

use super::record::HostLoad;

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
/// How often available memory and free space are checked.
const SPACE_EVERY: Duration = Duration::from_millis(500);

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
}

#[derive(Clone, Debug, Default)]
struct Window {
    naps: u64,
    late: u64,
    latest: Duration,
    space: Space,
}

/// Available memory, and free space on the disk, bytes; `None`: unknown.
#[derive(Clone, Copy, Debug, Default)]
struct Space {
    memory: Option<u64>,
    disk: Option<u64>,
}

impl Space {
    fn now(folder: &Path) -> Self {
        let disk = statvfs(folder).ok().map(|disk| disk.blocks_available() * disk.fragment_size());
        Space { memory: available(), disk }
    }

    fn least(self, other: Space) -> Self {
        let least = |one: Option<u64>, other: Option<u64>| one.into_iter().chain(other).min();
        Space { memory: least(self.memory, other.memory), disk: least(self.disk, other.disk) }
    }
}

/// The state of the machine during some period.
#[derive(Clone, Debug, PartialEq)]
pub struct MachineState {
    /// Measurements for the record of a unit.
    pub load: HostLoad,
    /// Why a failure in this period does not count; `None`: the machine was not overloaded.
    pub overload: Option<String>,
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

    pub fn begin(&self) -> MonitoredPeriod<'_> {
        let mut windows = self.shared.lock();
        let id = windows.next;
        windows.next += 1;
        windows.open.insert(id, Window { space: Space::now(&self.folder), ..Window::default() });
        MonitoredPeriod { watch: self, id, cpu: Cpu::now(), memory_kills: memory_kills() }
    }
}

impl Drop for HostWatch {
    fn drop(&mut self) {
        self.shared.lock().stopped = true;
        self.shared.stop.notify_all();
        if let Some(thread) = self.thread.take() {
            // A panic in the thread has already been printed.
            let _ = thread.join();
        }
    }
}

impl HostSamples {
    /// Ignores poisoning: the data is consistent after each change.
    fn lock(&self) -> MutexGuard<'_, Windows> {
        self.windows.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn watch(&self, folder: &Path) {
        let mut looked = Instant::now();
        let mut windows = self.lock();
        while !windows.stopped {
            let asleep = Instant::now();
            windows = self.stop.wait_timeout(windows, NAP).unwrap_or_else(PoisonError::into_inner).0;
            let late = asleep.elapsed().saturating_sub(NAP);
            let mut space = Space::default();
            if looked.elapsed() > SPACE_EVERY {
                space = Space::now(folder);
                looked = Instant::now();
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
        let window = self.watch.shared.lock().open.remove(&self.id).unwrap_or_default();
        let spent = self.cpu.zip(Cpu::now()).map(|(before, after)| after.since(before));
        let busy = spent.map_or(0.0, |spent| spent.busy / spent.total.max(f64::MIN_POSITIVE));
        MachineState {
            overload: window.overload(),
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
        let line = text.lines().next()?.strip_prefix("cpu ")?;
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

/// MemAvailable in /proc/meminfo, bytes.
fn available() -> Option<u64> {
    let text = fs::read_to_string("/proc/meminfo").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    let kib: u64 = line.trim().trim_end_matches("kB").trim().parse().ok()?;
    Some(kib << 10)
}

/// Default number of concurrent runs: one per two CPUs, as a run consists of three nodes and a harness that
/// must all wake up in time; one per 768 MiB of available memory; at most 32.
pub fn usual_jobs() -> usize {
    let cpus = std::thread::available_parallelism().map_or(1, |count| count.get());
    jobs_for(cpus, available())
}

fn jobs_for(cpus: usize, available: Option<u64>) -> usize {
    let by_memory = available.map_or(usize::MAX, |bytes| (bytes / (768 << 20)) as usize);
    (cpus / 2).min(by_memory).clamp(1, 32)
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
    fn the_default_number_of_jobs_depends_on_cpus_and_memory() {
        let gib = |count: u64| Some(count << 30);
        assert_eq!(jobs_for(2, gib(8)), 1);
        assert_eq!(jobs_for(1, None), 1);
        assert_eq!(jobs_for(16, gib(64)), 8);
        assert_eq!(jobs_for(16, gib(3)), 4);
        assert_eq!(jobs_for(256, gib(999)), 32);
    }

    #[test]
    fn a_period_is_measured() {
        let watch = HostWatch::start(Path::new("."));
        let period = watch.begin();
        let naps = || watch.shared.lock().open.values().next().unwrap().naps;
        let deadline = Instant::now() + Duration::from_secs(60);
        while naps() < 3 && Instant::now() < deadline {
            std::thread::sleep(NAP);
        }
        assert!(naps() >= 3);
        let machine = period.end();
        if cfg!(target_os = "linux") {
            assert!(machine.load.available > 0 && machine.cpu_s.is_some(), "{machine:?}");
        }
        assert!((0.0..=1.0).contains(&machine.load.busy));
        assert!(watch.shared.lock().open.is_empty());
    }
}
