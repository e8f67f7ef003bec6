//! Gives each new program the simulated [clock](super::clock).

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::rc::Rc;

use libc::c_long;
use tracer::ptrace::Tid;

use super::clock::{PAGE, Page, READING};
use super::state::{Halt, Simulation, Turn};
use super::stops::Stop;
use crate::arch::{self, CALL, DATA};

impl Simulation<'_> {
    /// Gives a program the stub and its first random bytes, before its first instruction.
    pub fn install_clock(&mut self, tid: Tid) -> Turn<()> {
        let memory = File::options().write(true).open(tid.entry("mem")).ok();
        let found = memory.zip(tid.auxiliary(libc::AT_SYSINFO_EHDR)).zip(tid.auxiliary(libc::AT_RANDOM));
        let Some(((memory, vdso), random)) = found else {
            return self.refuse(tid, "is a 32-bit program, or may not be read");
        };
        self.random(tid, random, 16)?;
        // The instruction of a system call and an empty name, where a jump will be.
        let at = vdso + self.detours[0].0;
        if let Err(error) = memory.write_all_at(&[CALL, &[0]].concat(), at) {
            return self.refuse(tid, &format!("cannot be given another clock ({error})"));
        }
        let registers = tid.registers().ok_or(Halt::Gone)?;
        let fd = self.inject(tid, at, libc::SYS_memfd_create, [at + CALL.len() as u64, 0, 0, 0, 0, 0])?;
        let page = self.borrow(tid, fd).as_ref().and_then(|file| Page::new(file, self.job.epoch));
        let (rights, flags) =
            (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC, libc::MAP_SHARED | libc::MAP_FIXED);
        if page.is_none()
            || self.inject(tid, at, libc::SYS_mmap, [DATA, 2 * PAGE, rights as u64, flags as u64, fd, 0])?
                != DATA
        {
            return self.refuse(tid, "cannot map the simulated clock");
        }
        self.inject(tid, at, libc::SYS_close, [fd, 0, 0, 0, 0, 0])?;
        tid.set_registers(&registers);
        self.process(tid)?.clock = page.map(Rc::new);
        self.detours.iter().try_for_each(|(offset, to)| {
            memory.write_all_at(&arch::jump(*to), vdso + offset).map_err(|_| Halt::Gone)
        })
    }

    /// Has a thread make a call with the instruction `at` this address.
    fn inject(&mut self, tid: Tid, at: u64, number: c_long, arguments: [u64; 6]) -> Turn<u64> {
        let others = tid.registers().ok_or(Halt::Gone)?;
        tid.set_registers(&arch::before_call(others, at, number, arguments));
        self.advance(tid, Stop::Boundary)?;
        Ok(self.complete(tid)? as u64)
    }

    /// Carries out a reading of the processor's counter. `None`: the thread has a real fault.
    pub fn read_cycles(&mut self, tid: Tid) -> Option<()> {
        tid.set_registers(&arch::read_counter(tid, self.now + READING)?);
        self.now += READING;
        Some(())
    }
}
