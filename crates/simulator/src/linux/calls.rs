//! The system calls at which threads stop: those that can sleep, that others can notice, or that tell of the real machine.

#![allow(non_upper_case_globals)]

use std::io;

use libc::*;
use network::AWAIT_PORTS;
use tracer::old_calls::{
    SYS_access, SYS_alarm, SYS_epoll_wait, SYS_link, SYS_lstat, SYS_mkdir, SYS_open, SYS_pause, SYS_poll,
    SYS_rename, SYS_rmdir, SYS_select, SYS_stat, SYS_time, SYS_unlink,
};
use tracer::ptrace::{Call, Tid};
use tracer::seccomp::{Filter, If};

use super::clock::{self, MICRO, MILLI, NEVER, RETRY, SECOND};
use super::files;
use super::objects::Kind;
use super::state::{Entry, Served, Simulation, Turn, Wait, Wakes, fail};

macro_rules! named {
    ($($number:ident,)*) => { &[$(($number, stringify!($number))),*] };
}

#[rustfmt::skip]
const STOPS: &[(c_long, &str)] = named![
    SYS_futex, SYS_read, SYS_write, SYS_recvfrom, SYS_sendto, SYS_epoll_wait, SYS_epoll_pwait, SYS_epoll_pwait2,
    SYS_poll, SYS_ppoll, SYS_select, SYS_pselect6,
    SYS_readv, SYS_writev, SYS_recvmsg, SYS_sendmsg, SYS_recvmmsg, SYS_sendmmsg, SYS_sendfile, SYS_pwrite64, SYS_pwritev,
    SYS_pwritev2, SYS_accept, SYS_accept4, SYS_bind, SYS_listen, SYS_connect,
    SYS_open, SYS_openat, SYS_execve, SYS_execveat, SYS_utimensat, SYS_fsync, SYS_fdatasync, SYS_flock,
    SYS_rename, SYS_renameat, SYS_renameat2, SYS_mkdir, SYS_mkdirat, SYS_rmdir, SYS_unlink, SYS_unlinkat, SYS_link, SYS_linkat,
    SYS_stat, SYS_lstat, SYS_fstat, SYS_newfstatat, SYS_statx, SYS_access, SYS_faccessat,
    SYS_nanosleep, SYS_clock_nanosleep, SYS_sched_yield, SYS_clock_gettime, SYS_gettimeofday, SYS_time,
    SYS_timerfd_settime, SYS_timerfd_gettime, SYS_timer_settime, SYS_timer_gettime, SYS_timer_delete, SYS_timer_getoverrun,
    SYS_setitimer, SYS_getitimer, SYS_alarm,
    SYS_getrusage, SYS_times, SYS_sysinfo, SYS_getrandom, SYS_sched_getaffinity, SYS_getcpu,
    SYS_wait4, SYS_waitid, SYS_pause, SYS_rt_sigsuspend, SYS_rt_sigtimedwait, SYS_ptrace,
    SYS_kill, SYS_tkill, SYS_tgkill, SYS_pidfd_send_signal, SYS_rt_sigqueueinfo, SYS_rt_tgsigqueueinfo,
    SYS_semop, SYS_semtimedop, SYS_msgrcv, SYS_msgsnd, SYS_mq_timedsend, SYS_mq_timedreceive, SYS_io_submit, SYS_adjtimex, SYS_clock_adjtime,
    AWAIT_PORTS,
];

/// These fail as on a kernel without them, which programs are prepared for. The last three are futex_wake, futex_wait and
/// futex_requeue.
const MISSING: &[c_long] = &[SYS_rseq, SYS_io_uring_setup, SYS_futex_waitv, 454, 455, 456];

/// The unit of times(2).
const TICK: u64 = 10 * MILLI;
/// The most random bytes of one call.
const MOST_RANDOM: u64 = 32 << 20;

/// Which rule has stopped a thread. If several filters do, the kernel reports the number of the newest.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    Tracer,
    Simulator,
    /// The call has another ABI.
    Foreign,
}

pub fn install_filter() -> io::Result<()> {
    let stop = SECCOMP_RET_TRACE | Origin::Simulator as u32;
    let mut filter = Filter::new(SECCOMP_RET_TRACE | Origin::Foreign as u32);
    STOPS.iter().for_each(|(number, _)| filter.rule((*number, &[]), stop));
    filter.rule((SYS_fcntl, &[If::Is(1, F_SETLKW)]), stop);
    filter.rule((SYS_fcntl, &[If::Is(1, F_OFD_SETLKW)]), stop);
    filter.rule((SYS_fcntl, &[If::Is(1, F_SETOWN)]), stop);
    filter.rule((SYS_setsockopt, &[If::Is(1, IPPROTO_IP), If::Is(2, IP_OPTIONS)]), stop);
    filter.rule((SYS_setsockopt, &[If::Is(1, IPPROTO_IPV6), If::Is(2, IPV6_DSTOPTS)]), stop);
    filter.rule((SYS_getsockopt, &[If::Is(1, SOL_SOCKET), If::Is(2, SO_ERROR)]), stop);
    filter.rule((SYS_rt_sigaction, &[If::Is(0, SIGSEGV), If::NotNull(1)]), stop);
    filter.rule((SYS_clone, &[If::AnyBit(0, CLONE_UNTRACED)]), stop);
    MISSING.iter().for_each(|number| filter.rule((*number, &[]), SECCOMP_RET_ERRNO | ENOSYS as u32));
    // It succeeds, and the thread stays on its core.
    filter.rule((SYS_sched_setaffinity, &[]), SECCOMP_RET_ERRNO);
    // A corked socket would send by a real timer.
    filter.rule((SYS_setsockopt, &[If::Is(1, IPPROTO_TCP), If::Is(2, TCP_CORK)]), SECCOMP_RET_ERRNO);
    filter.install()
}

/// The call at which a thread has stopped.
pub fn read(tid: Tid) -> Option<(Call, Origin)> {
    const GET_SYSCALL_INFO: c_int = 0x420e;
    let mut info = [0_u64; 11];
    // SAFETY: the kernel writes at most the stated length.
    unsafe { tid.request(GET_SYSCALL_INFO, size_of_val(&info), info.as_mut_ptr() as u64) }.ok()?;
    let [_, origin, stack, number, arguments @ .., rule] = info;
    let rule = [Origin::Simulator, Origin::Foreign].into_iter().find(|it| *it as u32 == rule as u32);
    Some((Call { tid, number: number as c_long, arguments, origin, stack }, rule.unwrap_or(Origin::Tracer)))
}

/// For messages: "sendto".
pub fn name(number: c_long) -> &'static str {
    STOPS.iter().find(|(stop, _)| *stop == number).map_or("", |(_, name)| name.trim_start_matches("SYS_"))
}

/// The time that passes before a call takes effect, while others run.
pub fn duration(call: &Call) -> u64 {
    match call.number {
        SYS_fsync | SYS_fdatasync => 500 * MICRO,
        SYS_sched_yield if clock::is_from_stub(call) => 200 * MICRO,
        SYS_sched_yield => 1,
        // About a gigabit a second. Without it, a receiver would get all parts of a long transfer at once.
        SYS_write | SYS_sendto if call.arguments[2] > PIPE_BUF as u64 => {
            call.arguments[2].saturating_mul(8).min(MILLI)
        }
        _ => 0,
    }
}

impl Simulation<'_> {
    /// Whether a call takes time, and others may run before it. How often programs open and read files depends on what else is on
    /// the machine, so that must not count.
    pub fn is_step(&self, entry: &mut Entry) -> bool {
        let Call { tid, number, arguments, .. } = entry.call;
        match number {
            SYS_read | SYS_readv | SYS_write | SYS_writev => {
                entry.descriptor = self.descriptor(tid, arguments[0]);
                entry.descriptor.as_ref().is_some_and(|it| match it.kind {
                    Kind::Stream | Kind::Terminal(_) | Kind::Master => true,
                    Kind::File => matches!(number, SYS_write | SYS_writev),
                    Kind::Kernel | Kind::Random => false,
                })
            }
            SYS_open => arguments[1] as c_int & O_CREAT != 0,
            SYS_openat => arguments[2] as c_int & O_CREAT != 0,
            // The first program makes folders for whatever is mounted on the machine.
            SYS_mkdir | SYS_mkdirat | SYS_rmdir | SYS_unlink | SYS_unlinkat => !self.is_of_first(tid),
            SYS_stat | SYS_lstat | SYS_fstat | SYS_newfstatat | SYS_statx | SYS_access | SYS_faccessat => {
                false
            }
            SYS_execve | SYS_ptrace | SYS_getrandom | SYS_sysinfo => false,
            _ => STOPS.iter().any(|(stop, _)| *stop == number),
        }
    }

    pub fn serve(&mut self, entry: &mut Entry) -> Turn<Served> {
        let (call, began, now) = (&entry.call.clone(), entry.began, self.now);
        let (tid, [a, b, c, d, e, _]) = (call.tid, call.arguments);
        let after = |address| began.saturating_add(clock::read_time(tid, address, 1));
        let store = |address, words: &[u64], result: u64| {
            let is_stored = address == 0 || tid.write_words(address, words).is_some();
            Ok(if is_stored { Served::Return(result as i64) } else { fail(EFAULT) })
        };
        match call.number {
            // Other waits go on after a pause (signal(7)).
            SYS_epoll_wait | SYS_epoll_pwait | SYS_epoll_pwait2 | SYS_rt_sigtimedwait | SYS_semop
            | SYS_semtimedop
                if entry.was_paused =>
            {
                Ok(fail(EINTR))
            }
            // The kernel refuses these at once.
            SYS_nanosleep if clock::is_malformed(tid, a) => Ok(Served::Run),
            SYS_clock_nanosleep | SYS_ppoll if clock::is_malformed(tid, c) => Ok(Served::Run),
            SYS_clock_gettime | SYS_clock_nanosleep if !clock::exists(a as c_int) => Ok(Served::Run),

            SYS_futex => self.futex(entry),
            SYS_read | SYS_readv | SYS_recvfrom | SYS_recvmsg | SYS_recvmmsg | SYS_accept | SYS_accept4 => {
                self.transfer(entry, POLLIN)
            }
            SYS_write | SYS_writev | SYS_pwrite64 | SYS_pwritev | SYS_pwritev2 | SYS_sendto | SYS_sendmsg
            | SYS_sendmmsg | SYS_sendfile => self.transfer(entry, POLLOUT),
            SYS_epoll_wait | SYS_epoll_pwait | SYS_epoll_pwait2 | SYS_poll | SYS_ppoll | SYS_select
            | SYS_pselect6 => self.poll(entry),
            SYS_bind | SYS_connect => self.bind_or_connect(entry),
            SYS_listen => self.listen(tid, a),
            AWAIT_PORTS if std::mem::take(&mut self.sockets.are_ports_new) || now >= began + a => {
                Ok(Served::Return(0))
            }
            AWAIT_PORTS => Ok(Served::Wait(Wait::new(began + a, Wakes::Nothing))),
            SYS_setsockopt => Ok(self.mute(call)),
            SYS_getsockopt if self.borrow(tid, a).is_some_and(|socket| self.has_timed_out(&socket)) => {
                Ok(tid.write(d, &ETIMEDOUT.to_ne_bytes()).map_or(fail(EFAULT), |()| Served::Return(0)))
            }
            SYS_rt_sigaction if let Some(&[handler, flags]) = tid.read_words(b, 2).as_deref() => {
                self.process(tid)?.catches_faults =
                    handler > SIG_IGN as u64 && flags as c_int & SA_RESETHAND == 0;
                Ok(Served::Run)
            }
            SYS_fcntl if b as c_int == F_SETOWN => {
                let process = self.thread(tid)?.process;
                self.owners.insert(process);
                Ok(Served::Run)
            }

            SYS_open => self.open(entry, AT_FDCWD, a, b as c_int),
            SYS_openat => self.open(entry, a as c_int, b, c as c_int),
            SYS_execve => self.open(entry, AT_FDCWD, a, O_RDONLY).and_then(|_| self.exec(tid)),
            SYS_execveat => self.exec(tid),
            SYS_stat | SYS_lstat | SYS_fstat => self.stat(tid, b, files::STAT),
            SYS_newfstatat => self.stat(tid, c, files::STAT),
            SYS_statx => self.stat(tid, e, files::STATX),
            SYS_utimensat => self.touch(call),
            // Nothing here outlives the real machine.
            SYS_fsync | SYS_fdatasync if self.descriptor(tid, a).is_some_and(|it| it.kind == Kind::File) => {
                Ok(Served::Return(0))
            }

            SYS_sched_yield => Ok(Served::Return(0)),
            SYS_nanosleep => self.sleep(tid, after(a), b),
            SYS_clock_nanosleep if b as c_int & TIMER_ABSTIME == 0 => self.sleep(tid, after(c), d),
            SYS_clock_nanosleep => {
                self.sleep(tid, clock::read_deadline(tid, c, a as c_int, self.job.epoch), 0)
            }
            SYS_clock_gettime => {
                let time = clock::base(a as c_int, self.job.epoch)
                    .map_or(self.process(tid)?.cpu_time, |base| base + now);
                store(b, &clock::parts(time, 1), 0)
            }
            SYS_gettimeofday => {
                store(b, &[0], 0).and(store(a, &clock::parts(self.job.epoch + now, MICRO), 0))
            }
            SYS_adjtimex => self.clock_state(tid, a),
            SYS_clock_adjtime if a as c_int == CLOCK_REALTIME => self.clock_state(tid, b),
            SYS_time => store(a, &[(self.job.epoch + now) / SECOND], (self.job.epoch + now) / SECOND),
            SYS_timerfd_settime | SYS_timerfd_gettime | SYS_timer_settime | SYS_timer_gettime
            | SYS_timer_delete | SYS_setitimer | SYS_getitimer | SYS_alarm => self.timer(call),

            SYS_getrusage => {
                let mut usage = [0; size_of::<rusage>() / 8];
                let used = if a as c_int == RUSAGE_CHILDREN { 0 } else { self.process(tid)?.cpu_time };
                usage[..2].copy_from_slice(&clock::parts(used, MICRO));
                store(b, &usage, 0)
            }
            SYS_times => store(a, &[self.process(tid)?.cpu_time / TICK, 0, 0, 0], now / TICK),
            SYS_sysinfo => {
                store(a, &[now / SECOND, 0, 0, 0, files::MEMORY, files::MEMORY, 0, 0, 0, 0, 1, 0, 0, 1], 0)
            }
            SYS_getrandom => self.random(tid, a, b),
            // With one CPU, runtimes do not spin while they wait for another thread.
            SYS_sched_getaffinity if b >= 8 => store(c, &[1], 8),
            SYS_getcpu => {
                tid.write(a, &[0; 4]);
                tid.write(b, &[0; 4]);
                Ok(Served::Return(0))
            }

            SYS_kill | SYS_tkill | SYS_pidfd_send_signal | SYS_rt_sigqueueinfo if b as c_int != 0 => {
                self.send_signal(call, b)
            }
            SYS_tgkill | SYS_rt_tgsigqueueinfo if c as c_int != 0 => self.send_signal(call, c),
            SYS_clone => self.clone_untraced(call),
            SYS_ptrace => self.ptrace(call),
            SYS_wait4 => {
                let served = self.wait_as_tracer(call).or_else(|| self.wait_for_pause(call));
                served.map_or_else(|| self.retry(call, NEVER, NEVER), Ok)
            }
            SYS_waitid if d as c_int & WSTOPPED != 0 && self.paused_child(tid, -1).is_some() => {
                self.refuse(tid, "waits for a paused child by waitid, which is simulated only for waitpid")
            }
            SYS_timer_getoverrun => {
                self.refuse(tid, "asks for the overruns of a timer, which are not simulated")
            }
            SYS_waitid | SYS_pause | SYS_rt_sigsuspend => self.retry(call, NEVER, NEVER),
            SYS_rt_sigtimedwait => self.retry(call, NEVER, after(c)),
            SYS_flock | SYS_fcntl | SYS_semop | SYS_msgrcv | SYS_msgsnd => self.retry(call, RETRY, NEVER),
            SYS_semtimedop => self.retry(call, RETRY, after(d)),
            SYS_mq_timedsend | SYS_mq_timedreceive => {
                self.refuse(tid, "uses POSIX message queues, which are not simulated")
            }
            SYS_io_submit => self.refuse(tid, "uses asynchronous I/O (io_submit), which is not simulated"),
            _ => Ok(Served::Run),
        }
    }

    /// Attempts a call after each signal and death, and at this `interval`.
    fn retry(&mut self, call: &Call, interval: u64, deadline: u64) -> Turn<Served> {
        Ok(match self.attempt(call, &[])? {
            Some(_) => Served::Done,
            None if self.now >= deadline => fail(EAGAIN),
            None => Served::Wait(Wait::new(
                deadline.min(self.now.saturating_add(interval)),
                Wakes::SignalsAndDeaths,
            )),
        })
    }

    /// `rest`: the address for the time that a signal has cut off.
    fn sleep(&mut self, tid: Tid, until: u64, rest: u64) -> Turn<Served> {
        Ok(if self.now >= until {
            Served::Return(0)
        } else if self.is_interrupted(tid)? {
            tid.write_words(rest, &clock::parts(until - self.now, 1));
            fail(EINTR)
        } else {
            Served::Wait(Wait::new(until, Wakes::Signals))
        })
    }

    /// adjtimex(2): a clock that needs no adjustment.
    fn clock_state(&mut self, tid: Tid, address: u64) -> Turn<Served> {
        let mut state = [0; size_of::<timex>() / 8];
        state[std::mem::offset_of!(timex, time) / 8..][..2]
            .copy_from_slice(&clock::parts(self.job.epoch + self.now, MICRO));
        state[std::mem::offset_of!(timex, tick) / 8] = TICK / MICRO;
        Ok(match tid.read_words(address, 1) {
            Some(modes) if modes[0] as u32 != 0 => fail(EPERM),
            _ => tid.write_words(address, &state).map_or(fail(EFAULT), |()| Served::Return(TIME_OK.into())),
        })
    }

    pub fn random(&mut self, tid: Tid, address: u64, length: u64) -> Turn<Served> {
        let rng = &mut self.process(tid)?.rng;
        let bytes = Vec::from_iter((0..length.min(MOST_RANDOM)).map(|_| rng.below(256) as u8));
        Ok(tid.write(address, &bytes).map_or(fail(EFAULT), |()| Served::Return(bytes.len() as i64)))
    }
}
