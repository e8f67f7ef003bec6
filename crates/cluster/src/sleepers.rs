//! Finds threads that sleep with a timeout.
//!
//! This distinguishes a program that has finished starting from one that will go on in half a minute: the latter has a
//! thread that sleeps until then. Linux shows the system call in which a thread waits, with its arguments, to
//! processes that may trace it (proc_pid_syscall(5)).

use std::time::Duration;

use nix::time::{ClockId, clock_gettime};

use super::process::Pid;

/// Threads with timers of their own in the Java and JavaScript runtimes, whatever the program does: their names in /proc.
const RUNTIME_THREADS: [&str; 10] = [
    "C1 CompilerThre",
    "C2 CompilerThre",
    "Common-Cleaner",
    "DelayedTaskSche",
    "G1 Service",
    "Monitor Deflati",
    "Service Thread",
    "Sweeper thread",
    "VM Periodic Tas",
    "VM Thread",
];

/// The longest timeout up to `longest` with which a thread of process `pid` is sleeping, except [`RUNTIME_THREADS`]. For a
/// relative timeout this is the whole duration, not the remaining time.
pub fn longest_sleep(pid: Pid, longest: Duration) -> Option<Duration> {
    use std::os::unix::fs::FileExt as _;

    let memory = std::fs::File::open(format!("/proc/{pid}/mem")).ok()?;
    let read = |address: u64| {
        let mut bytes = [0; 16];
        memory.read_exact_at(&mut bytes, address).ok()?;
        let word = |from: usize| i64::from_ne_bytes(std::array::from_fn(|at| bytes[from + at]));
        Some((word(0), word(8)))
    };
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).ok()?.flatten();
    let mut threads: Vec<_> = threads.map(|thread| thread.path()).collect();
    threads.sort_by_key(|path| path.file_name().and_then(|name| name.to_str()?.parse::<Pid>().ok()));
    let name = |thread: &std::path::PathBuf| std::fs::read_to_string(thread.join("comm")).unwrap_or_default();
    // Until version 22 of Node.js the thread for delayed tasks of the runtime had no name. It is the first after the main one.
    // It runs an event loop, unlike a sleeping thread of some other program that is called `node`.
    let wait = |thread: &std::path::PathBuf| std::fs::read_to_string(thread.join("syscall")).ok();
    if let [main, first, ..] = &threads[..]
        && name(main).trim() == "node"
        && wait(first).is_some_and(|wait| is_epoll(&wait))
    {
        threads.remove(1);
    }
    threads.retain(|thread| !RUNTIME_THREADS.contains(&name(thread).trim()));
    let waits = threads.iter().filter_map(wait);
    waits.filter_map(|wait| sleep(&wait, read)).filter(|sleep| *sleep <= longest).max()
}

/// Whether a thread of process `pid` is waiting for its standard input.
pub fn reads_input(pid: Pid) -> bool {
    let Ok(tasks) = std::fs::read_dir(format!("/proc/{pid}/task")) else { return false };
    let mut waits =
        tasks.flatten().filter_map(|task| std::fs::read_to_string(task.path().join("syscall")).ok());
    let read = format!("{} 0x0 ", libc::SYS_read);
    waits.any(|wait| wait.starts_with(&read))
}

/// How a system call specifies its timeout. The first field is the index of the argument.
#[derive(Clone, Copy)]
enum Timeout {
    /// Milliseconds; negative: none.
    Millis(usize),
    /// Address of a relative time: seconds, and fractions of which there are this many per second. Null: none.
    Relative(usize, u32),
    /// Address of an absolute time of this clock. Null: none.
    Absolute(usize, ClockId),
}

const NANOS: u32 = 1_000_000_000;
/// Sleep of an idle Go program's monitor thread if no timer is due earlier, (s, ns).
const GO_MONITOR: (i64, i64) = (60, 0);

/// Timeout of the system call in this line of `/proc/PID/task/TID/syscall`, if it has one. `read` returns
/// two words of the process's memory.
fn sleep(line: &str, read: impl Fn(u64) -> Option<(i64, i64)>) -> Option<Duration> {
    let mut words = line.split_ascii_whitespace();
    let call: libc::c_long = words.next()?.parse().ok()?;
    let arguments: Vec<u64> =
        words.map_while(|word| u64::from_str_radix(word.strip_prefix("0x")?, 16).ok()).collect();
    let time = |seconds: i64, parts: i64, to_a_second: u32| {
        let (seconds, parts) = (u64::try_from(seconds).ok()?, u32::try_from(parts).ok()?);
        Some(Duration::new(seconds, parts.checked_mul(NANOS / to_a_second)?))
    };
    match timeout(call, &arguments)? {
        Timeout::Millis(place) => {
            // An int: the upper half of the register is undefined.
            let millis = *arguments.get(place)? as u32 as i32;
            Some(Duration::from_millis(u64::try_from(millis).ok()?))
        }
        Timeout::Relative(place, to_a_second) => {
            let (seconds, parts) = read(*arguments.get(place).filter(|address| **address != 0)?)?;
            let is_monitor = call == libc::SYS_futex && (seconds, parts) == GO_MONITOR;
            time(seconds, parts, to_a_second).filter(|_| !is_monitor)
        }
        Timeout::Absolute(place, clock) => {
            let (seconds, parts) = read(*arguments.get(place).filter(|address| **address != 0)?)?;
            let now = Duration::from(clock_gettime(clock).ok()?);
            Some(time(seconds, parts, NANOS)?.saturating_sub(now))
        }
    }
}

/// Whether such a line shows a wait of an event loop.
fn is_epoll(line: &str) -> bool {
    let call = line.split_ascii_whitespace().next().and_then(|call| call.parse().ok());
    matches!(call, Some(libc::SYS_epoll_pwait | libc::SYS_epoll_pwait2 | tracer::old_calls::SYS_epoll_wait))
}

fn timeout(call: libc::c_long, arguments: &[u64]) -> Option<Timeout> {
    let argument = |place: usize| arguments.get(place).copied().unwrap_or_default();
    Some(match call {
        libc::SYS_nanosleep => Timeout::Relative(0, NANOS),
        libc::SYS_clock_nanosleep if argument(1) & libc::TIMER_ABSTIME as u64 == 0 => {
            Timeout::Relative(2, NANOS)
        }
        libc::SYS_clock_nanosleep => Timeout::Absolute(2, ClockId::from_raw(argument(0) as i32)),
        libc::SYS_futex => {
            let operation = argument(1) as i32;
            let clock = match operation & libc::FUTEX_CLOCK_REALTIME {
                0 => ClockId::CLOCK_MONOTONIC,
                _ => ClockId::CLOCK_REALTIME,
            };
            match operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME) {
                libc::FUTEX_WAIT => Timeout::Relative(3, NANOS),
                libc::FUTEX_WAIT_BITSET => Timeout::Absolute(3, clock),
                _ => return None,
            }
        }
        libc::SYS_ppoll => Timeout::Relative(2, NANOS),
        libc::SYS_pselect6 => Timeout::Relative(4, NANOS),
        libc::SYS_epoll_pwait => Timeout::Millis(3),
        libc::SYS_epoll_pwait2 => Timeout::Relative(3, NANOS),
        libc::SYS_rt_sigtimedwait => Timeout::Relative(2, NANOS),
        tracer::old_calls::SYS_poll => Timeout::Millis(2),
        tracer::old_calls::SYS_epoll_wait => Timeout::Millis(3),
        tracer::old_calls::SYS_select => Timeout::Relative(4, 1_000_000),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::process::{Child, Command, Stdio};
    use std::time::Instant;

    use super::*;

    struct Ended(Child);

    impl Drop for Ended {
        fn drop(&mut self) {
            let _ = self.0.kill();
            let _ = self.0.wait();
        }
    }

    /// Starts a process and waits until its longest sleep satisfies `is_it`.
    fn seen(command: &mut Command, is_it: impl Fn(Option<Duration>) -> bool) {
        let child = Ended(command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap());
        let (pid, deadline) = (child.0.id() as Pid, Instant::now() + Duration::from_secs(60));
        loop {
            let sleep = longest_sleep(pid, Duration::from_secs(300));
            if is_it(sleep) {
                return;
            }
            assert!(Instant::now() < deadline, "{command:?} is seen to sleep for {sleep:?}");
            std::thread::yield_now();
        }
    }

    fn about(seconds: u64) -> impl Fn(Option<Duration>) -> bool {
        move |sleep| {
            sleep.is_some_and(|sleep| {
                sleep.as_secs_f64().ceil() as u64 <= seconds && sleep.as_secs() + 60 > seconds
            })
        }
    }

    #[test]
    fn sleeps_with_a_timeout_are_found_and_other_waits_are_not() {
        seen(Command::new("sleep").arg("200"), about(200));
        seen(&mut Command::new("cat"), |sleep| sleep.is_none());
        // Longer than a program would wait before a retry.
        seen(Command::new("sleep").arg("5000"), |sleep| sleep.is_none());
    }

    #[test]
    #[ignore = "slow tier: needs python3"]
    fn each_way_to_sleep_in_python_is_found() {
        let ways = [
            "import time; time.sleep(200)",
            "import threading; threading.Event().wait(200)",
            "import select; select.select([], [], [], 200)",
            "import select; select.poll().poll(200000)",
            "import select; select.epoll().poll(200)",
            "import asyncio; asyncio.run(asyncio.sleep(200))",
            "import queue; queue.Queue().get(timeout=200)",
            "import threading; threading.Timer(200, print).start()",
        ];
        for way in ways {
            seen(Command::new("python3").args(["-c", way]), about(200));
        }
    }

    #[test]
    #[ignore = "slow tier: needs Node.js"]
    fn timers_of_a_runtime_are_not_the_program_s() {
        // After work, the runtime schedules a garbage collection for seconds later.
        let busy = "setInterval(() => { let s = []; for (let i = 0; i < 1e5; i++) s.push({ i }) }, 500)";
        let mut command = Command::new("node");
        let child = Ended(command.args(["-e", busy]).stdin(Stdio::piped()).spawn().unwrap());
        let threads = || std::fs::read_dir(format!("/proc/{}/task", child.0.id())).unwrap().count();
        let deadline = Instant::now() + Duration::from_secs(60);
        while threads() < 5 {
            assert!(Instant::now() < deadline, "Node.js has several threads");
            std::thread::yield_now();
        }
        let watched = Instant::now();
        while watched.elapsed() < Duration::from_secs(3) {
            let sleep = longest_sleep(child.0.id() as Pid, Duration::from_secs(300));
            assert!(sleep.is_none_or(|sleep| sleep <= Duration::from_millis(500)), "{sleep:?}");
            std::thread::sleep(Duration::from_millis(20)); // time itself is tested
        }
        seen(Command::new("node").args(["-e", "setTimeout(() => {}, 200000)"]), |sleep| {
            sleep.is_some_and(|sleep| sleep > Duration::from_secs(100))
        });
    }
}
