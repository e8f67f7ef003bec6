//! Gives each new program the simulated [clock](super::clock).

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::rc::Rc;

use libc::c_long;
use tracer::ptrace::Tid;

use super::clock::{DATA, PAGE, Page, READING};
use super::state::{Halt, Simulation, Turn};
use super::stops::Stop;

impl Simulation<'_> {
    /// Gives a program the stub and its first random bytes, before its first instruction.
    pub fn install_clock(&mut self, tid: Tid) -> Turn<()> {
        let memory = File::options().write(true).open(tid.entry("mem")).ok();
        let found = memory.zip(tid.auxiliary(libc::AT_SYSINFO_EHDR)).zip(tid.auxiliary(libc::AT_RANDOM));
        let Some(((memory, vdso), random)) = found else {
            return self.refuse(tid, "is a 32-bit program, or may not be read");
        };
        self.random(tid, random, 16)?;
        // The instruction `syscall` and an empty name, where a jump will be.
        let at = vdso + self.detours[0].0;
        if let Err(error) = memory.write_all_at(&[0x0f, 0x05, 0], at) {
            return self.refuse(tid, &format!("cannot be given another clock ({error})"));
        }
        let registers = tid.registers().ok_or(Halt::Gone)?;
        let fd = self.inject(tid, at, libc::SYS_memfd_create, [at + 2, 0, 0, 0, 0])?;
        let page = self.borrow(tid, fd).as_ref().and_then(|file| Page::new(file, self.job.epoch));
        let (rights, flags) =
            (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC, libc::MAP_SHARED | libc::MAP_FIXED);
        if page.is_none()
            || self.inject(tid, at, libc::SYS_mmap, [DATA, 2 * PAGE, rights as u64, flags as u64, fd])?
                != DATA
        {
            return self.refuse(tid, "cannot map the simulated clock");
        }
        self.inject(tid, at, libc::SYS_close, [fd, 0, 0, 0, 0])?;
        tid.set_registers(&registers);
        self.process(tid)?.clock = page.map(Rc::new);
        self.detours.iter().try_for_each(|(offset, to)| {
            // movabs rax, to; jmp rax
            let jump = [&[0x48, 0xb8], &to.to_le_bytes()[..], &[0xff, 0xe0]].concat();
            memory.write_all_at(&jump, vdso + offset).map_err(|_| Halt::Gone)
        })
    }

    /// Has a thread make a call with the instruction `at` this address.
    fn inject(&mut self, tid: Tid, at: u64, number: c_long, [rdi, rsi, rdx, r10, r8]: [u64; 5]) -> Turn<u64> {
        let others = tid.registers().ok_or(Halt::Gone)?;
        tid.set_registers(&libc::user_regs_struct {
            rip: at,
            rax: number as u64,
            rdi,
            rsi,
            rdx,
            r10,
            r8,
            r9: 0,
            ..others
        });
        self.advance(tid, Stop::Boundary)?;
        Ok(self.complete(tid)? as u64)
    }

    /// Carries out `rdtsc` or `rdtscp`, as of a CPU with 1 GHz. `None`: the thread has a real fault.
    pub fn read_cycles(&mut self, tid: Tid) -> Option<()> {
        let mut all = tid.registers()?;
        match tid.read_bytes(all.rip, 3)?[..] {
            [0x0f, 0x31, _] => all.rip += 2,
            [0x0f, 0x01, 0xf9] => (all.rip, all.rcx) = (all.rip + 3, 0),
            _ => return None,
        }
        self.now += READING;
        (all.rax, all.rdx) = (self.now & 0xffff_ffff, self.now >> 32);
        tid.set_registers(&all);
        Some(())
    }
}
