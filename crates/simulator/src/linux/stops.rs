//! Moves a thread from one stop to the next. Real time enters only here, and only to end a simulation that is stuck.

use std::io;

use libc::c_int;
use nix::errno::Errno;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use tracer::ptrace::{Call, Tid};

use super::clock::SECOND;
use super::signals::Signals;
use super::state::{Halt, Simulation, Turn, text};

const TICKS_A_SECOND: u64 = 4;
/// A thread that has slept in the kernel for so many seconds waits for another one, which cannot run.
const LONGEST_SLEEP: u64 = 2;
/// The CPU seconds without a call after which a thread counts as spinning.
const LONGEST_COMPUTATION: u64 = 4;
/// The same for one that does make calls. It may be a compiler, which comes to an end.
const LONGEST_WORK: u64 = 20;
/// Neither counts if the simulated clock has kept up with this share of its CPU time.
const SLOWEST: u64 = 20;
/// The results by which the kernel says that a call was interrupted and may be repeated (linux/errno.h).
const RESTARTS: std::ops::RangeInclusive<i64> = -516..=-512;
const ALWAYS_RESTART: i64 = -513;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    Call,
    /// The start or the return of a call, where that was asked for.
    Boundary,
    Interrupted,
    Birth {
        holds_parent: bool,
    },
    Exec,
    Signal(c_int),
}

/// Has a signal interrupt the simulator's waits regularly.
pub fn start_watchdog() -> io::Result<()> {
    extern "C" fn nothing(_: c_int) {}
    let tick = libc::timeval { tv_sec: 0, tv_usec: 1_000_000 / TICKS_A_SECOND as i64 };
    let timer = libc::itimerval { it_interval: tick, it_value: tick };
    // SAFETY: the handler does nothing, and `timer` outlives the call.
    unsafe {
        sigaction(
            Signal::SIGALRM,
            &SigAction::new(SigHandler::Handler(nothing), SaFlags::empty(), SigSet::empty()),
        )?;
        Errno::result(libc::syscall(libc::SYS_setitimer, libc::ITIMER_REAL, &raw const timer, 0_u64))?;
    }
    Ok(())
}

/// As waitpid(2). With `WNOHANG`, the thread is 0 if there is nothing to report.
pub fn wait(tid: Tid, flags: c_int) -> nix::Result<(Tid, c_int)> {
    let mut status = 0;
    // SAFETY: `status` outlives the call.
    Errno::result(unsafe { libc::waitpid(tid.0, &raw mut status, flags | libc::__WALL) })
        .map(|it| (Tid(it), status))
}

/// The letter of a thread's state, and its CPU time in hundredths of a second (proc_pid_stat(5)).
pub fn activity(tid: Tid) -> (char, u64) {
    let stat = text(tid, "stat");
    let mut fields = stat.rsplit_once(") ").unwrap_or_default().1.split(' ');
    let state = fields.next().and_then(|state| state.chars().next()).unwrap_or('X');
    (state, fields.skip(10).take(2).filter_map(|time| time.parse::<u64>().ok()).sum())
}

impl Simulation<'_> {
    pub fn next_stop(&mut self, tid: Tid) -> Turn<Stop> {
        let mut slept = 0;
        let status = loop {
            match wait(tid, 0) {
                Ok((_, status)) => break status,
                Err(Errno::EINTR) => {}
                Err(_) => break libc::SIGKILL,
            }
            let (state, used) = activity(tid);
            slept = if matches!(state, 'S' | 'Z') { slept + 1 } else { 0 };
            if slept > LONGEST_SLEEP * TICKS_A_SECOND {
                let (call, place) = (text(tid, "syscall"), text(tid, "wchan"));
                let number = call.split(' ').next().unwrap_or_default();
                return self.refuse(
                    tid,
                    &format!("waits in a way that is not simulated (system call {number}, {place})"),
                );
            }
            self.refuse_if_busy(tid, used)?;
            if let Some(most) = self.job.most_memory.filter(|most| self.memory() > *most) {
                return self
                    .refuse(tid, &format!("runs while the simulation has outgrown {} MiB", most >> 20));
            }
        };
        if !libc::WIFSTOPPED(status) || status >> 16 == libc::PTRACE_EVENT_EXIT {
            self.on_death(tid, status);
            return Err(Halt::Gone);
        }
        Ok(match (status >> 16, libc::WSTOPSIG(status)) {
            (libc::PTRACE_EVENT_SECCOMP, _) => Stop::Call,
            (libc::PTRACE_EVENT_EXEC, _) => Stop::Exec,
            (libc::PTRACE_EVENT_STOP, _) => Stop::Interrupted,
            (0, signal) if signal == libc::SIGTRAP | 0x80 => Stop::Boundary,
            (0, signal) => Stop::Signal(signal),
            (event, _) => Stop::Birth { holds_parent: event == libc::PTRACE_EVENT_VFORK },
        })
    }

    /// The resident bytes of all processes.
    fn memory(&self) -> u64 {
        let pages = |process: &Tid| text(*process, "statm").split(' ').nth(1)?.parse::<u64>().ok();
        self.processes.keys().filter_map(pages).sum::<u64>() * tracer::page_size()
    }

    /// Computation takes no simulated time, so a thread that does little else would keep the run from ending. `used`: its CPU time.
    fn refuse_if_busy(&mut self, tid: Tid, used: u64) -> Turn<()> {
        let (now, is_of_first) = (self.now, self.is_of_first(tid));
        // The first program is known not to spin, and may have much to compute.
        let Some(thread) = self.threads.get_mut(&tid).filter(|_| !is_of_first) else { return Ok(()) };
        let lags = |since: &mut Option<(u64, u64)>, seconds: u64| {
            since.get_or_insert((used, now));
            let ended = since.take_if(|(before, _)| used.saturating_sub(*before) > 100 * seconds);
            ended.is_some_and(|(_, then)| now - then < seconds * SECOND / SLOWEST)
        };
        let does = if lags(&mut thread.since_call, LONGEST_COMPUTATION) {
            format!(
                "has computed for {LONGEST_COMPUTATION} s without input, output or a wait. Threads switch only at such system calls, so \
                 a loop that spins until another thread does something never ends"
            )
        } else if lags(&mut thread.since, LONGEST_WORK) {
            format!(
                "has computed for {LONGEST_WORK} s, which takes no simulated time, so the run hardly advances"
            )
        } else {
            return Ok(());
        };
        self.refuse(tid, &does)
    }

    /// Lets a thread go on until such a stop, before which it must have no code of its own to run.
    pub fn advance(&mut self, tid: Tid, wanted: Stop) -> Turn<()> {
        let mut signal = 0;
        loop {
            let request = if wanted == Stop::Boundary { libc::PTRACE_SYSCALL } else { libc::PTRACE_CONT };
            // SAFETY: the data is a number.
            let _ = unsafe { tid.request(request, 0, signal as u64) };
            signal = match self.next_stop(tid)? {
                stop if stop == wanted => return Ok(()),
                Stop::Signal(signal) => signal,
                _ => 0,
            };
        }
    }

    /// Has the kernel carry out a call that does not sleep, and returns its result.
    pub fn complete(&mut self, tid: Tid) -> Turn<i64> {
        self.advance(tid, Stop::Boundary)?;
        tid.result().ok_or(Halt::Gone)
    }

    /// Has the kernel carry out a call with some arguments `changed`, by their index. While an interrupt is pending, every call
    /// returns where it would sleep. `None`: it would, and the thread is before it again.
    pub fn attempt(&mut self, call: &Call, changed: &[(usize, u64)]) -> Turn<Option<i64>> {
        let tid = call.tid;
        changed.iter().for_each(|(index, value)| tid.set_argument(*index, *value));
        tid.interrupt();
        let result = self.complete(tid)?;
        changed.iter().for_each(|(index, _)| tid.set_argument(*index, call.arguments[*index]));
        let would_sleep = RESTARTS.contains(&result) || result == -i64::from(libc::EINTR);
        Ok(if would_sleep && self.repeat(tid)? { None } else { Some(result) })
    }

    /// Puts a thread before the call that it has completed, unless a signal interrupts that. It must have been sent an interrupt
    /// since the call began, as only then the kernel looks whether to repeat one.
    pub fn repeat(&mut self, tid: Tid) -> Turn<bool> {
        if self.is_interrupted(tid)? {
            return Ok(false);
        }
        tid.set_result(ALWAYS_RESTART);
        self.advance(tid, Stop::Call).map(|()| true)
    }

    /// Whether a signal will run a handler or end the thread when that goes on.
    pub fn is_interrupted(&mut self, tid: Tid) -> Turn<bool> {
        let thread = self.thread(tid)?;
        let signals = if thread.is_signalled { Signals::of(tid) } else { Signals::default() };
        thread.is_signalled = signals.are_pending;
        Ok(signals.interrupt)
    }
}
