//! Timers that send a signal or make a descriptor readable. The kernel's own are never started. Those of CPU time never expire.

use std::fs::File;
use std::io::Read as _;
use std::os::fd::AsRawFd as _;

use libc::c_int;
use tracer::old_calls;
use tracer::ptrace::{Call, Tid};

use super::clock::{self, MICRO, NEVER, SECOND};
use super::objects::{Name, Timer};
use super::polls;
use super::state::{Served, Simulation, Turn, field, text};

/// More seconds than a simulation takes.
const LONG: u64 = 1 << 30;

impl Timer {
    pub fn survives_exec(&self) -> bool {
        !matches!(self.name, Name::Posix(_))
    }

    fn is(&self, process: Tid, name: Name) -> bool {
        self.name == name && (self.process == process || matches!(name, Name::Descriptor(_)))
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
            libc::SYS_timerfd_settime | libc::SYS_timerfd_gettime => {
                let Some((known, file)) = self.borrow(tid, a).and_then(|file| Some((serial(&file)?, file)))
                else {
                    return Ok(Served::Run);
                };
                self.timerfds += u64::from(known == 0);
                let serial = if known == 0 { self.timerfds } else { known };
                if call.number == libc::SYS_timerfd_gettime {
                    (Name::Descriptor(serial), 0, b, 1)
                } else {
                    reset(&file, serial, false);
                    (Name::Descriptor(serial), c, d, 1)
                }
            }
            libc::SYS_timer_settime => (Name::Posix(id), c, d, 1),
            libc::SYS_timer_gettime => (Name::Posix(id), 0, b, 1),
            libc::SYS_setitimer if id == libc::ITIMER_REAL => (Name::Alarm, b, c, MICRO),
            libc::SYS_getitimer if id == libc::ITIMER_REAL => (Name::Alarm, 0, b, MICRO),
            libc::SYS_setitimer => {
                tid.write_words(c, &[0; 4]);
                return Ok(Served::Return(0));
            }
            old_calls::SYS_alarm => {
                let (left, _) = self.setting(process, Name::Alarm);
                self.set(
                    process,
                    Name::Alarm,
                    (id != 0).then(|| (self.now + u64::from(a as u32) * SECOND, 0, 0)),
                );
                return Ok(Served::Return(left.div_ceil(SECOND) as i64));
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
                Name::Descriptor(_) if is_absolute => {
                    field(&text(tid, &format!("fdinfo/{id}")), "clockid:").parse().ok()
                }
                Name::Posix(id) => {
                    about_posix(process, id).and_then(|about| field(&about, "ClockID:").parse().ok())
                }
                _ => Some(libc::CLOCK_MONOTONIC),
            };
            let Some(clock) = clock else { return Ok(Served::Run) };

            let [interval, time] =
                [new, new.wrapping_add(16)].map(|address| clock::read_time(tid, address, unit));
            let due =
                |base| if is_absolute { time.saturating_sub(base) } else { self.now.saturating_add(time) };
            self.set(
                process,
                name,
                (time > 0).then(|| (clock::base(clock, self.job.epoch).map_or(NEVER, due), interval, a)),
            );
        }
        if old != 0 {
            tid.write_words(old, &[clock::parts(interval, unit), clock::parts(left, unit)].concat());
        }
        Ok(Served::Return(0))
    }

    /// The time until a timer expires, and its interval.
    fn setting(&self, process: Tid, name: Name) -> (u64, u64) {
        let timer = self.timers.iter().find(|timer| timer.is(process, name));
        timer.map_or((0, 0), |timer| (timer.due.saturating_sub(self.now).max(MICRO), timer.interval))
    }

    /// `setting`: when it is due, its interval and its descriptor.
    fn set(&mut self, process: Tid, name: Name, setting: Option<(u64, u64, u64)>) {
        self.timers.retain(|timer| !timer.is(process, name));
        self.timers.extend(setting.map(|(due, interval, fd)| Timer { fd, process, due, interval, name }));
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
    fn fire(&mut self, &Timer { process, name, fd, .. }: &Timer, count: u64) -> Option<()> {
        match name {
            Name::Alarm => process.signal(libc::SIGALRM),
            Name::Posix(id) => signal_as_timer(process, id)?,
            Name::Descriptor(wanted) => {
                let is_it = |file: &File| serial(file) == Some(wanted);
                let own = self.threads_of(process).next().and_then(|tid| self.borrow(tid, fd)).filter(is_it);
                let all = [&process]
                    .into_iter()
                    .chain(self.processes.keys())
                    .filter_map(|it| self.threads_of(*it).next());
                return expire(
                    own.or_else(|| all.flat_map(|tid| self.files_of(tid)).find(is_it))?,
                    wanted,
                    count,
                );
            }
        }
        self.notice_signals(process);
        Some(())
    }
}

/// A timerfd has no inode of its own, and to hold a copy would keep it open. So the interval of the kernel's timer has a number for
/// it, which is 0 at first. `None`: it is another kind of file.
fn serial(file: &File) -> Option<u64> {
    let mut setting = [0_u64; 4];
    // SAFETY: `setting` has the size of an itimerspec.
    (unsafe { libc::timerfd_gettime(file.as_raw_fd(), setting.as_mut_ptr().cast()) } == 0)
        .then(|| setting[0].saturating_sub(LONG))
}

/// Empties the kernel's timer, and has it expire at once or never.
fn reset(file: &File, serial: u64, expires: bool) {
    let setting = [LONG + serial, 0, 0, expires.into()];
    // SAFETY: as above.
    unsafe { libc::timerfd_settime(file.as_raw_fd(), 0, setting.as_ptr().cast(), std::ptr::null_mut()) };
}

fn expire(file: File, serial: u64, count: u64) -> Option<()> {
    const SET_TICKS: u32 = 0x4008_5400;
    let (mut earlier, mut watched) = ([0; 8], (file, libc::POLLIN));
    if polls::ready([&watched])[0] {
        watched.0.read_exact(&mut earlier).ok()?;
    }
    let ticks = u64::from_ne_bytes(earlier) + count;
    // SAFETY: the kernel only reads `ticks`.
    if unsafe { libc::ioctl(watched.0.as_raw_fd(), SET_TICKS as _, &raw const ticks) } != 0 {
        // Without CONFIG_CHECKPOINT_RESTORE, a timer can only be made to expire once.
        reset(&watched.0, serial, true);
        while !polls::ready([&watched])[0] {}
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
