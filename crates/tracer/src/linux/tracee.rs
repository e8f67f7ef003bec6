//! A traced thread: its stops, registers and memory (ptrace(2)).
//!
//! SIGKILL can end a thread at any moment, also in a stop. Requests then fail, and the next wait reports its end.

use std::io;
use std::path::PathBuf;

use libc::{c_int, c_long, user_regs_struct};

use super::system::{checked, uninterrupted};
use crate::arch;

/// The least size of a page.
const PAGE: u64 = 4096;

/// A thread, by its id in the tracer's pid namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tid(pub libc::pid_t);

/// Why a wait has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    Ended,
    /// The filter has stopped it before a system call.
    Call,
    /// A call that was answered with [`Answer::Watch`] is about to return.
    Return,
    Exec,
    /// Its process is stopped, as by SIGSTOP.
    Paused,
    /// It is about to receive this signal.
    Signal(c_int),
    /// It is new, has forked, or is continued.
    Other,
}

/// A system call that has not begun yet.
#[derive(Clone, Copy)]
pub struct Call {
    pub tid: Tid,
    pub number: c_long,
    pub arguments: [u64; 6],
    /// The address of the instruction after the call.
    pub origin: u64,
    pub stack: u64,
}

impl Call {
    /// Puts `words` on the unused part of the thread's stack, for this call, and returns their address.
    pub fn scratch(&self, words: &[u64]) -> Option<u64> {
        /// A function may use so many bytes below its stack pointer (System V ABI).
        const RED_ZONE: u64 = 128;
        let address = self.stack.checked_sub(RED_ZONE + size_of_val(words) as u64)? & !15;
        self.tid.write_words(address, words).map(|()| address)
    }
}

/// What becomes of a [`Call`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The kernel carries it out.
    Run,
    /// The same, and the thread stops again with [`Event::Return`].
    Watch,
    /// It is skipped and returns this.
    Succeed(i64),
    /// It is skipped and fails with this error number.
    Fail(c_int),
    /// The thread waits for a later answer.
    Hold,
}

/// Waits for a tracee or child of this thread. `None` if there is none, or with `WNOHANG` if none has anything to report.
pub fn wait(flags: c_int) -> Option<(Tid, Event)> {
    let mut status = 0;
    // SAFETY: `status` outlives the call.
    let tid = uninterrupted(|| unsafe { libc::waitpid(-1, &raw mut status, flags | libc::__WNOTHREAD) });
    let tid = tid.ok().filter(|tid| *tid > 0)?;
    let event = match (status >> 16, libc::WSTOPSIG(status)) {
        _ if !libc::WIFSTOPPED(status) => Event::Ended,
        (libc::PTRACE_EVENT_SECCOMP, _) => Event::Call,
        (libc::PTRACE_EVENT_EXEC, _) => Event::Exec,
        (libc::PTRACE_EVENT_STOP, signal) if signal != libc::SIGTRAP => Event::Paused,
        (0, signal) if signal == libc::SIGTRAP | 0x80 => Event::Return,
        (0, signal) => Event::Signal(signal),
        _ => Event::Other,
    };
    Some((Tid(tid), event))
}

impl Tid {
    /// # Safety
    /// If the request writes to `data`, that is the address of enough memory.
    pub unsafe fn request(self, request: impl Into<c_long>, address: usize, data: u64) -> io::Result<()> {
        // SAFETY: the caller's promise.
        unsafe { arch::request(self.0, request, address, data) }
    }

    /// Traces it and all that it starts. The kernel kills them when the calling thread ends.
    pub fn seize(self, further_options: c_int) -> io::Result<()> {
        let options = further_options
            | libc::PTRACE_O_EXITKILL
            | libc::PTRACE_O_TRACESECCOMP
            | libc::PTRACE_O_TRACESYSGOOD
            | libc::PTRACE_O_TRACEEXEC
            | libc::PTRACE_O_TRACECLONE
            | libc::PTRACE_O_TRACEFORK
            | libc::PTRACE_O_TRACEVFORK;
        // SAFETY: `data` is a number.
        unsafe { self.request(libc::PTRACE_SEIZE, 0, options as u64) }
    }

    /// Lets it go on, and delivers `signal` unless that is 0.
    pub fn resume(self, signal: c_int) {
        // SAFETY: `data` is a number.
        let _ = unsafe { self.request(libc::PTRACE_CONT, 0, signal as u64) };
    }

    /// Leaves it paused until SIGCONT.
    pub fn listen(self) {
        // SAFETY: `data` is not used.
        let _ = unsafe { self.request(libc::PTRACE_LISTEN, 0, 0) };
    }

    pub fn interrupt(self) {
        // SAFETY: the request has no data.
        let _ = unsafe { self.request(libc::PTRACE_INTERRUPT, 0, 0) };
    }

    pub fn answer(self, answer: Answer) {
        let result = match answer {
            Answer::Hold => return,
            Answer::Run => return self.resume(0),
            Answer::Watch => {
                // SAFETY: `data` is a number.
                let _ = unsafe { self.request(libc::PTRACE_SYSCALL, 0, 0) };
                return;
            }
            Answer::Succeed(result) => result,
            Answer::Fail(error) => -i64::from(error),
        };
        self.skip(result);
        self.resume(0);
    }

    /// At [`Event::Call`]: the call is not carried out.
    pub fn cancel(self) {
        arch::cancel(self.0);
    }

    /// The same, and it returns this.
    pub fn skip(self, result: i64) {
        self.cancel();
        self.set_result(result);
    }

    pub fn set_result(self, result: i64) {
        arch::set_result(self.0, result as u64);
    }

    pub fn set_registers(self, all: &user_regs_struct) {
        arch::set_registers(self.0, all);
    }

    /// An entry of its auxiliary vector (getauxval(3)).
    pub fn auxiliary(self, key: u64) -> Option<u64> {
        let vector = std::fs::read(self.entry("auxv")).ok()?;
        let words: Vec<u64> = vector.as_chunks().0.iter().map(|word| u64::from_ne_bytes(*word)).collect();
        words.as_chunks().0.iter().find_map(|[other, value]| (*other == key).then_some(*value))
    }

    /// Sends a signal to its process.
    pub fn signal(self, signal: c_int) {
        // SAFETY: both arguments are numbers. The id is not reused before this thread has waited for it.
        unsafe { libc::kill(self.0, signal) };
    }

    pub fn registers(self) -> Option<user_regs_struct> {
        arch::registers(self.0)
    }

    /// After the call has returned, `index` must not be 0.
    pub fn set_argument(self, index: usize, value: u64) {
        arch::set_argument(self.0, index, value);
    }

    /// Whether it was killed in its stop. It then does not carry out the call at which it had stopped.
    pub fn is_dying(self) -> bool {
        self.registers().is_none()
    }

    /// At [`Event::Call`].
    pub fn call(self) -> Option<Call> {
        let (number, arguments, origin, stack) = arch::call(self.0)?;
        Some(Call { tid: self, number, arguments, origin, stack })
    }

    /// At [`Event::Return`]; negative for an error.
    pub fn result(self) -> Option<i64> {
        arch::result(self.0).map(|result| result as i64)
    }

    /// After a fork, the new thread. After an exec, the id that the thread had before it took that of its process. Before an exit, the
    /// status.
    pub fn subject(self) -> Option<Tid> {
        let mut subject = 0_u64;
        // SAFETY: the kernel writes one word.
        unsafe { self.request(libc::PTRACE_GETEVENTMSG, 0, &raw mut subject as u64) }.ok()?;
        Some(Tid(subject as libc::pid_t))
    }

    /// Whether it is the first thread of its process.
    pub fn is_process(self) -> bool {
        let id = c_long::from(self.0);
        // SAFETY: all arguments are numbers, and signal 0 is not sent.
        let found = checked(unsafe { libc::syscall(libc::SYS_tgkill, id, id, 0_i64) });
        !matches!(found, Err(error) if error.raw_os_error() == Some(libc::ESRCH))
    }

    /// The first thread of its process.
    pub fn process(self) -> Self {
        Self(crate::descriptors::process_of(self.0))
    }

    /// One of its entries in /proc.
    pub fn entry(self, name: impl std::fmt::Display) -> PathBuf {
        format!("/proc/{}/{name}", self.0).into()
    }

    fn read(self, address: u64, into: &mut [u8]) -> Option<()> {
        let local = libc::iovec { iov_base: into.as_mut_ptr().cast(), iov_len: into.len() };
        let remote = libc::iovec { iov_base: address as *mut _, iov_len: into.len() };
        // SAFETY: the kernel writes only to `into`.
        let read = unsafe { libc::process_vm_readv(self.0, &raw const local, 1, &raw const remote, 1, 0) };
        (read == into.len() as isize).then_some(())
    }

    pub fn read_bytes(self, address: u64, count: usize) -> Option<Vec<u8>> {
        let mut bytes = vec![0; count];
        self.read(address, &mut bytes).map(|()| bytes)
    }

    pub fn read_words(self, address: u64, count: usize) -> Option<Vec<u64>> {
        Some(
            self.read_bytes(address, count * 8)?
                .as_chunks()
                .0
                .iter()
                .map(|word| u64::from_ne_bytes(*word))
                .collect(),
        )
    }

    pub fn write_words(self, address: u64, words: &[u64]) -> Option<()> {
        self.write(address, &Vec::from_iter(words.iter().flat_map(|word| word.to_ne_bytes())))
    }

    pub fn write(self, address: u64, bytes: &[u8]) -> Option<()> {
        let length = bytes.len();
        let local = libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: length };
        let remote = libc::iovec { iov_base: address as *mut _, iov_len: length };
        // SAFETY: the kernel only reads `bytes`.
        let written =
            unsafe { libc::process_vm_writev(self.0, &raw const local, 1, &raw const remote, 1, 0) };
        (written == length as isize).then_some(())
    }

    /// A path without its final zero. It is read page by page, since the memory may end right after it.
    pub fn read_path(self, mut address: u64) -> Option<Vec<u8>> {
        let mut path = Vec::new();
        while path.len() < libc::PATH_MAX as usize {
            let mut part = vec![0; (PAGE - address % PAGE) as usize];
            self.read(address, &mut part)?;
            if let Some(end) = part.iter().position(|byte| *byte == 0) {
                path.extend(&part[..end]);
                return Some(path);
            }
            address += part.len() as u64;
            path.append(&mut part);
        }
        None
    }
}
