//! Serves the tracers of faults. A thread can have only one real tracer, so the simulator answers their ptrace(2) and wait4(2), and
//! passes on the stops that their filters ask for. They run unchanged, in simulated time like all else.

use libc::{SIGTRAP, c_int};
use tracer::ptrace::{Call, Tid};

use super::clock::NEVER;
use super::state::{Served, Simulation, Turn, Wait, Wakes, fail};

/// Statuses of wait(2).
pub const AT_CALL: c_int = stopped(libc::PTRACE_EVENT_SECCOMP, SIGTRAP);
pub const AT_RETURN: c_int = stopped(0, SIGTRAP | 0x80);
pub const AT_BIRTH: c_int = stopped(libc::PTRACE_EVENT_STOP, SIGTRAP);
pub const AT_EXEC: c_int = stopped(libc::PTRACE_EVENT_EXEC, SIGTRAP);
pub const PAUSED: c_int = stopped(0, libc::SIGSTOP);

const fn stopped(event: c_int, signal: c_int) -> c_int {
    event << 16 | signal << 8 | 0x7f
}

impl Simulation<'_> {
    /// Has a thread wait until its tracer lets it go on, if it has one.
    pub fn hold_for_tracer(&mut self, tid: Tid, status: c_int) -> Turn<()> {
        let thread = self.thread(tid)?;
        if let Some(tracer) = thread.tracer {
            thread.wait = Some(Wait::new(NEVER, Wakes::Nothing));
            self.tell_tracer(tracer, tid, status);
        }
        Ok(())
    }

    pub fn tell_tracer(&mut self, tracer: Tid, of: Tid, status: c_int) {
        if let Some((statuses, thread)) = self.tracers.get_mut(&tracer).zip(self.threads.get_mut(&tracer)) {
            statuses.retain(|(other, _)| *other != of);
            statuses.push_back((of, status));
            thread.wait.take_if(|wait| wait.also != Wakes::Nothing);
        }
    }

    /// A tracer begins by starting its bell with `CLONE_UNTRACED`. No process may escape.
    pub fn clone_untraced(&mut self, call: &Call) -> Turn<Served> {
        call.tid.set_argument(0, call.arguments[0] & !(libc::CLONE_UNTRACED as u64));
        if self.is_of_first(call.tid) {
            self.tracers.entry(call.tid).or_default();
        }
        Ok(Served::Run)
    }

    /// `None`: it is not a tracer's wait for any of its tracees.
    pub fn wait_as_tracer(&mut self, call: &Call) -> Option<Served> {
        let [whom, address, flags, ..] = call.arguments;
        let has = |flag| flags as c_int & flag != 0;
        let statuses = self.tracers.get_mut(&call.tid).filter(|_| whom as c_int == -1)?;
        let next = statuses.iter().position(|(_, status)| *status != PAUSED || has(libc::WUNTRACED));
        Some(if let Some((tid, status)) = next.and_then(|place| statuses.remove(place)) {
            call.tid.write(address, &status.to_ne_bytes());
            Served::Return(tid.0.into())
        } else if !has(libc::__WALL) && self.threads.values().all(|thread| thread.tracer != Some(call.tid)) {
            fail(libc::ECHILD)
        } else if has(libc::WNOHANG) {
            Served::Return(0)
        } else {
            Served::Wait(Wait::new(NEVER, Wakes::Signals))
        })
    }

    pub fn ptrace(&mut self, call: &Call) -> Turn<Served> {
        if !self.tracers.contains_key(&call.tid) {
            return self.refuse(call.tid, "uses ptrace");
        }
        let [request, tid, address, data, ..] = call.arguments;
        let (request, tid) = (request as _, Tid(tid as c_int));
        let Some(thread) = self.threads.get_mut(&tid).filter(|thread| !thread.is_dying) else {
            return Ok(fail(libc::ESRCH));
        };
        match request {
            libc::PTRACE_SEIZE => thread.tracer = Some(call.tid),
            libc::PTRACE_CONT | libc::PTRACE_SYSCALL => {
                (thread.wait, thread.is_watched) = (None, request == libc::PTRACE_SYSCALL);
                // The tracer may have changed or skipped it.
                thread.entry.iter_mut().zip(tid.call()).for_each(|(entry, call)| entry.call = call);
            }
            // A watched wait seems to return and to be made again, so that the tracer can give it other arguments.
            libc::PTRACE_INTERRUPT => {
                let is_waiting = thread.wait.as_ref().is_none_or(|wait| wait.also != Wakes::Nothing);
                let entry = thread.entry.as_mut().filter(|entry| entry.has_waited && !entry.is_for_tracer);
                if let Some(entry) = entry.filter(|_| thread.is_watched && is_waiting) {
                    entry.is_for_tracer = true;
                    self.hold_for_tracer(tid, AT_RETURN)?;
                }
            }
            libc::PTRACE_GETREGSET | libc::PTRACE_SETREGSET => {
                if pass_registers(call, tid).is_none() {
                    return Ok(fail(libc::ESRCH));
                }
            }
            // SAFETY: `data` is a number.
            libc::PTRACE_POKEUSER => drop(unsafe { tid.request(request, address as usize, data) }),
            // It is asked for after an exec, and the ends of the other threads have been reported.
            libc::PTRACE_GETEVENTMSG => drop(call.tid.write_words(data, &[tid.0 as u64])),
            _ => return self.refuse(call.tid, &format!("uses the request {request} of ptrace")),
        }
        Ok(Served::Return(0))
    }
}

/// Carries out a tracer's request to read or write registers of `tid`.
fn pass_registers(call: &Call, tid: Tid) -> Option<()> {
    let [request, _, kind, list, ..] = call.arguments;
    let [address, length] = call.tid.read_words(list, 2)?[..] else { return None };
    let mut bytes = call.tid.read_bytes(address, size_of::<libc::user_regs_struct>().min(length as usize))?;
    let mut own = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
    // SAFETY: the kernel writes at most the stated length.
    unsafe { tid.request(request as libc::c_long, kind as usize, &raw mut own as u64) }.ok()?;
    call.tid.write(address, &bytes)
}
