//! Keeps the stub in each process of a node up to date, answers readings by system call, and translates deadlines.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::atomic::{Ordering, fence};

use super::calls::{self, ClockCall, Deadline};
use super::shift::{self, SECOND, Shifts};
use super::stub;
use super::timers::Timers;
use super::vdso::Vdso;
use crate::linux::tracee::{Answer, Call, Tid};
use crate::settings::Skew;

/// Results of an interrupted call: `ERESTART_RESTARTBLOCK` and `ERESTARTNOHAND` of linux/errno.h.
const RESTART_WITH_NOTES: i64 = -516;
const RESTART_UNLESS_HANDLED: i64 = -514;

/// A process with the stub.
struct Process {
    /// Writes through it reach read-only memory too, and give the process a copy of its own.
    memory: File,
    stub: u64,
}

impl Process {
    /// Fails only if the process is ending.
    fn write(&self, offset: usize, bytes: &[u8]) {
        let _ = self.memory.write_all_at(bytes, self.stub + offset as u64);
    }
}

pub(in crate::linux) struct Clock {
    vdso: Vdso,
    shifts: Shifts,
    /// Even, except during a change.
    sequence: u64,
    processes: HashMap<Tid, Process>,
    /// The threads of these processes, each with the address of its vDSO.
    threads: HashMap<Tid, u64>,
    /// For each thread in a translated call, the index and the value of the argument that was replaced.
    replaced: BTreeMap<Tid, (usize, u64)>,
    timers: Timers,
    escapes: u64,
    last_escape: Option<io::Error>,
}

impl Clock {
    pub(in crate::linux) fn new() -> io::Result<Self> {
        Ok(Self {
            vdso: Vdso::new()?,
            shifts: Shifts::default(),
            sequence: 0,
            processes: HashMap::new(),
            threads: HashMap::new(),
            replaced: BTreeMap::new(),
            timers: Timers::default(),
            escapes: 0,
            last_escape: None,
        })
    }

    /// The controlled processes, and the escapes.
    pub(in crate::linux) fn counts(&self) -> (u64, u64) {
        (self.processes.len() as u64, self.escapes)
    }

    pub(in crate::linux) fn last_escape(&self) -> Option<String> {
        self.last_escape.as_ref().map(io::Error::to_string)
    }

    /// No process can read a clock between the moment of the change and its own update, so all change at once.
    pub(in crate::linux) fn set(&mut self, skew: Skew) {
        for process in self.processes.values() {
            process.write(stub::SEQUENCE, &(self.sequence + 1).to_ne_bytes());
        }
        fence(Ordering::SeqCst);
        let now = shift::now();
        let ahead = |shifts: &Shifts| shifts.of(libc::CLOCK_REALTIME).map_or(0, |shift| shift.at(now));
        let before = ahead(&self.shifts);
        self.shifts.change(skew, now);
        let jump = ahead(&self.shifts) - before;
        self.sequence += 2;
        self.processes.values().for_each(|process| self.update(process));
        // Their calls are made again, and their deadlines translated anew.
        self.replaced.keys().for_each(|tid| tid.interrupt());
        if jump != 0 && !self.timers.follow(jump) {
            self.escapes += 1;
            self.last_escape =
                Some(io::Error::other("a timer for a time of the wall clock cannot follow its jump"));
        }
    }

    fn update(&self, process: &Process) {
        process.write(stub::SHIFTS, &self.shifts.bytes());
        fence(Ordering::Release);
        process.write(stub::SEQUENCE, &self.sequence.to_ne_bytes());
    }

    /// A new thread or process has not run yet. It has its parent's stub, in which a change may be missing.
    pub(in crate::linux) fn on_birth(&mut self, tid: Tid) {
        let code = self.vdso.stub + stub::GETTIMEOFDAY..;
        let found = self.open(tid).map(|(memory, address, image)| {
            if image[code.clone()] == self.vdso.patched[code] {
                self.adopt(tid, memory, address);
            }
        });
        self.count_escape(tid, found);
    }

    pub(in crate::linux) fn on_exec(&mut self, tid: Tid) {
        self.on_end(tid);
        let patched = self.open(tid).and_then(|(memory, address, image)| {
            if image != self.vdso.original {
                return Err(io::Error::other("a program has another vDSO than the harness"));
            }
            memory.write_all_at(&self.vdso.patched, address).map_err(|error| {
                let advice = "start the kernel with `proc_mem.force_override=ptrace`";
                io::Error::other(format!("the vDSO of a process cannot be changed ({error}), so {advice}"))
            })?;
            self.adopt(tid, memory, address);
            Ok(())
        });
        self.count_escape(tid, patched);
    }

    /// The memory of a thread, and the address and content of its vDSO.
    fn open(&self, tid: Tid) -> io::Result<(File, u64, Vec<u8>)> {
        let address = tid
            .auxiliary(libc::AT_SYSINFO_EHDR)
            .ok_or_else(|| io::Error::other("a program has no 64-bit vDSO"))?;
        let memory = File::options().read(true).write(true).open(tid.entry("mem"))?;
        let mut image = vec![0; self.vdso.original.len()];
        memory.read_exact_at(&mut image, address)?;
        Ok((memory, address, image))
    }

    fn adopt(&mut self, tid: Tid, memory: File, vdso: u64) {
        self.threads.insert(tid, vdso);
        if tid.is_process() {
            let process = Process { memory, stub: vdso + self.vdso.stub as u64 };
            self.update(&process);
            self.processes.insert(tid, process);
        }
    }

    fn count_escape(&mut self, tid: Tid, result: io::Result<()>) {
        if result.is_err() && !tid.is_dying() {
            self.escapes += 1;
            self.last_escape = result.err();
        }
    }

    pub(in crate::linux) fn on_end(&mut self, tid: Tid) {
        self.processes.remove(&tid);
        self.threads.remove(&tid);
        self.replaced.remove(&tid);
        self.timers.on_end(tid);
    }

    /// `None` if the kernel is to carry out the call as it is.
    pub(in crate::linux) fn on_call(&mut self, call: &Call) -> Option<Answer> {
        let vdso = *self.threads.get(&call.tid)?;
        // The original that the stub calls asks the kernel if the hardware's clock cannot be read directly.
        if (vdso..vdso + self.vdso.stub as u64).contains(&call.origin) {
            return None;
        }
        self.timers.note(call, None);
        // With a bad address the kernel reports the error.
        let store = |address: u64, words: &[i64]| {
            let words: Vec<u64> = words.iter().map(|word| *word as u64).collect();
            if address == 0 { Some(()) } else { call.tid.write_words(address, &words) }
        };
        match calls::decode(call)? {
            ClockCall::ClockGettime { clock, time } => {
                let now = self.read(clock).filter(|_| time != 0)?;
                store(time, &[now / SECOND, now % SECOND]).map(|()| Answer::Succeed(0))
            }
            ClockCall::Gettimeofday { time, zone } => {
                let now = self.read(libc::CLOCK_REALTIME)?;
                store(time, &[now / SECOND, now % SECOND / 1000])?;
                store(zone, &[0]).map(|()| Answer::Succeed(0))
            }
            ClockCall::Time { seconds } => {
                let now = self.read(libc::CLOCK_REALTIME_COARSE)? / SECOND;
                store(seconds, &[now]).map(|()| Answer::Succeed(now))
            }
            ClockCall::Wait(deadline) => self.translate(call, &deadline),
        }
    }

    /// What the node's clock shows.
    fn read(&self, clock: libc::clockid_t) -> Option<i64> {
        Some((shift::real(clock)? + self.shifts.of(clock)?.at(shift::now())).max(0))
    }

    /// Points the argument at a translated copy on the stack. The original may be read-only, or in use by other threads.
    fn translate(&mut self, call: &Call, deadline: &Deadline) -> Option<Answer> {
        // A wait for a wall clock that is still right is watched too, as the clock may be set meanwhile.
        let is_wall = || shift::WALL_CLOCKS >> deadline.clock & 1 == 1;
        let shift = self.shifts.of(deadline.clock).filter(|shift| !shift.is_none() || is_wall())?;
        let address = call.arguments[deadline.argument];
        let mut words = call.tid.read_words(address, deadline.words)?;
        let [seconds, nanoseconds] = words.last_chunk_mut()?;
        // Zero switches a timer off, the kernel refuses what is malformed, and centuries mean never.
        if (*seconds, *nanoseconds) == (0, 0) || *nanoseconds >= SECOND as u64 || *seconds > 9_000_000_000 {
            return None;
        }
        let (now, real) = (shift::now(), shift::real(deadline.clock)?);
        let left =
            (*seconds as i64 * SECOND + *nanoseconds as i64).saturating_sub((real + shift.at(now)).max(0));
        // A deadline that has passed keeps its distance, since a periodic timer counts from it.
        let time = real.saturating_add(if left > 0 { shift.wait(now, left) } else { left }).max(1);
        (*seconds, *nanoseconds) = ((time / SECOND) as u64, (time % SECOND) as u64);
        let is_periodic = words.len() > 2 && words[..2] != [0, 0];
        self.timers.note(
            call,
            is_wall().then(|| if is_periodic { i64::MAX } else { now.saturating_add(time - real) }),
        );
        let copy = call.scratch(&words)?;
        call.tid.set_argument(deadline.argument, copy);
        self.replaced.insert(call.tid, (deadline.argument, address));
        Some(Answer::Watch)
    }

    /// Programs rely on a system call to leave the registers of its arguments alone.
    pub(in crate::linux) fn on_return(&mut self, tid: Tid) {
        if let Some((index, value)) = self.replaced.remove(&tid) {
            tid.set_argument(index, value);
            // The kernel would go on with the deadline that it has noted, and not ask again.
            if tid.result() == Some(RESTART_WITH_NOTES) {
                tid.set_result(RESTART_UNLESS_HANDLED);
            }
        }
    }
}
