//! Timers that send a signal or make a descriptor readable. The kernel's own are never started. Those of CPU time never expire.

use std::fs::File;
use std::io::Read as _;
use std::os::fd::AsRawFd as _;

use libc::c_int;
use tracer::ptrace::{Call, Tid};

use super::state::{MICRO, NEVER, SECOND, Served, Simulation, Turn, field, text};
use super::{clock, polls};

pub struct Timer {
    pub process: Tid,
    pub due: u64,
    /// 0: it expires once.
    interval: u64,
    name: Name,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Name {
    Alarm,
    Descriptor(c_int),
    Posix(c_int),
}

impl Timer {
    pub fn survives_exec(&self) -> bool {
        self.name == Name::Alarm
    }
}

/// The lines of proc_pid_timers(5) from those of one timer on.
fn about_posix(process: Tid, id: c_int) -> Option<String> {
    let all = format!("\n{}", std::fs::read_to_string(process.entry("timers")).ok()?);
    Some(all.split_once(&format!("\nID: {id}\n"))?.1.to_owned())
}

impl Simulation<'_> {
    pub fn timer(&mut self, call: &Call) -> Turn<Served> {
        let (tid, [a, b, c, d, ..]) = (call.tid, call.arguments);
        let (process, id) = (self.thread(tid)?.process, a as c_int);
        // The addresses of the new and of the old setting, and the unit of their fractions.
        let (name, new, old, unit) = match call.number {
            libc::SYS_timerfd_settime => (Name::Descriptor(id), c, d, 1),
            libc::SYS_timerfd_gettime => (Name::Descriptor(id), 0, b, 1),
            libc::SYS_timer_settime => (Name::Posix(id), c, d, 1),
            libc::SYS_timer_gettime => (Name::Posix(id), 0, b, 1),
            libc::SYS_setitimer if id == libc::ITIMER_REAL => (Name::Alarm, b, c, MICRO),
            libc::SYS_getitimer if id == libc::ITIMER_REAL => (Name::Alarm, 0, b, MICRO),
            libc::SYS_setitimer => {
                tid.write_words(c, &[0; 4]);
                return Ok(Served::Return(0));
            }
            libc::SYS_alarm => {
                let (left, _) = self.setting(process, Name::Alarm);
                self.set(
                    process,
                    Name::Alarm,
                    (id != 0).then(|| (self.now + u64::from(a as u32) * SECOND, 0)),
                );
                return Ok(Served::Return(left.div_ceil(SECOND) as i64));
            }
            // It may get the number of one that was closed while it ran.
            libc::SYS_timerfd_create => {
                let name = Name::Descriptor(self.complete(tid)? as c_int);
                self.set(process, name, None);
                return Ok(Served::Done);
            }
            libc::SYS_timer_delete => {
                self.set(process, Name::Posix(id), None);
                return Ok(Served::Run);
            }
            _ => return Ok(Served::Run),
        };
        let (left, interval) = self.setting(process, name);
        if new != 0 {
            let is_absolute = name != Name::Alarm && b as c_int & libc::TIMER_ABSTIME != 0;
            let clock = match name {
                Name::Descriptor(fd) if is_absolute => {
                    field(&text(tid, &format!("fdinfo/{fd}")), "clockid:").parse().ok()
                }
                Name::Posix(id) => {
                    about_posix(process, id).and_then(|about| field(&about, "ClockID:").parse().ok())
                }
                _ => Some(libc::CLOCK_MONOTONIC),
            };
            let Some(clock) = clock else { return Ok(Served::Run) };
            if let Name::Descriptor(_) = name {
                self.borrow(tid, a).map(take_expirations);
            }
            let [interval, time] =
                [new, new.wrapping_add(16)].map(|address| clock::read_time(tid, address, unit));
            let due =
                |base| if is_absolute { time.saturating_sub(base) } else { self.now.saturating_add(time) };
            self.set(process, name, (time > 0).then(|| (clock::base(clock).map_or(NEVER, due), interval)));
        }
        if old != 0 {
            tid.write_words(old, &[clock::parts(interval, unit), clock::parts(left, unit)].concat());
        }
        Ok(Served::Return(0))
    }

    /// The time until a timer expires, and its interval.
    fn setting(&self, process: Tid, name: Name) -> (u64, u64) {
        let timer = self.timers.iter().find(|timer| (timer.process, timer.name) == (process, name));
        timer.map_or((0, 0), |timer| (timer.due.saturating_sub(self.now).max(MICRO), timer.interval))
    }

    fn set(&mut self, process: Tid, name: Name, setting: Option<(u64, u64)>) {
        self.timers.retain(|timer| (timer.process, timer.name) != (process, name));
        self.timers.extend(setting.map(|(due, interval)| Timer { process, due, interval, name }));
    }

    pub fn fire_timers(&mut self) {
        for timer in Vec::from_iter(self.timers.extract_if(.., |timer| timer.due <= self.now)) {
            let count = 1 + (self.now - timer.due).checked_div(timer.interval).unwrap_or(0);
            if self.fire(&timer, count).is_some() && timer.interval > 0 {
                self.timers.push(Timer { due: timer.due.saturating_add(count * timer.interval), ..timer });
            }
        }
    }

    /// `None`: the timer is gone.
    fn fire(&mut self, &Timer { process, name, .. }: &Timer, count: u64) -> Option<()> {
        match name {
            Name::Alarm => process.signal(libc::SIGALRM),
            Name::Posix(id) => signal_as_timer(process, id)?,
            Name::Descriptor(fd) => {
                return expire(self.borrow(self.threads_of(process).next()?, fd as u64)?, count);
            }
        }
        self.notice_signals(process);
        Some(())
    }
}

/// Empties a timerfd, and returns what it had. `None`: it is another kind of file.
fn take_expirations(file: File) -> Option<(File, u64)> {
    let (mut setting, mut count, mut watched) = ([0_u64; 4], [0; 8], (file, libc::POLLIN));
    // SAFETY: `setting` has the size of an itimerspec.
    (unsafe { libc::timerfd_gettime(watched.0.as_raw_fd(), setting.as_mut_ptr().cast()) } == 0)
        .then_some(())?;
    if polls::ready([&watched])[0] {
        watched.0.read_exact(&mut count).ok()?;
    }
    Some((watched.0, u64::from_ne_bytes(count)))
}

fn expire(file: File, count: u64) -> Option<()> {
    const SET_TICKS: u32 = 0x4008_5400;
    let (file, earlier) = take_expirations(file)?;
    let (fd, ticks, at_once) = (file.as_raw_fd(), earlier + count, [0_u64, 0, 0, 1]);
    // SAFETY: both calls only read arguments of the right size.
    unsafe {
        // Without CONFIG_CHECKPOINT_RESTORE, a timer can only be made to expire once.
        if libc::ioctl(fd, SET_TICKS as _, &raw const ticks) != 0
            && libc::timerfd_settime(fd, 0, at_once.as_ptr().cast(), std::ptr::null_mut()) == 0
        {
            let watched = (file, libc::POLLIN);
            while !polls::ready([&watched])[0] {}
        }
    }
    Some(())
}

fn signal_as_timer(process: Tid, id: c_int) -> Option<()> {
    let about = about_posix(process, id)?;
    let (signal, value) = field(&about, "signal:").split_once('/')?;
    let (how, target) = field(&about, "notify:").split_once('.')?;
    let (signal, target): (u64, u64) = (signal.parse().ok()?, target.parse().ok()?);
    // A siginfo_t.
    let mut info = [0_u64; 16];
    info[..4].copy_from_slice(&[
        signal,
        u64::from(libc::SI_TIMER as u32),
        id as u64,
        u64::from_str_radix(value, 16).ok()?,
    ]);
    // SAFETY: the kernel only reads `info`.
    unsafe {
        match how {
            "none/pid" => 0,
            "signal/tid" => {
                libc::syscall(libc::SYS_rt_tgsigqueueinfo, process.0, target, signal, info.as_ptr())
            }
            _ => libc::syscall(libc::SYS_rt_sigqueueinfo, process.0, signal, info.as_ptr()),
        }
    };
    Some(())
}
