//! futex(2). Programs must expect to be woken without a reason, so where the simulator cannot tell who is meant, it wakes them all.

use libc::c_int;
use tracer::ptrace::Tid;

use super::clock::{self, NEVER, PAGE};
use super::objects::Waiter;
use super::state::{Entry, Served, Simulation, Turn, Wait, Wakes, fail};

impl Waiter {
    fn has_changed(&self) -> bool {
        self.tid.read_bytes(self.address, 4).is_none_or(|word| word != self.expected.to_ne_bytes())
    }
}

impl Simulation<'_> {
    pub fn futex(&mut self, entry: &Entry) -> Turn<Served> {
        let (tid, [address, operation, value, time, _, bits]) = (entry.call.tid, entry.call.arguments);
        let (command, has) =
            (operation as c_int & libc::FUTEX_CMD_MASK, |flag| operation as c_int & flag != 0);
        let has_bits = matches!(command, libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET);
        let own = Waiter {
            tid,
            process: self.thread(tid)?.process,
            address,
            expected: value as u32,
            bits: if has_bits { bits as u32 } else { u32::MAX },
            is_shared: !has(libc::FUTEX_PRIVATE_FLAG),
        };
        let clock =
            if has(libc::FUTEX_CLOCK_REALTIME) { libc::CLOCK_REALTIME } else { libc::CLOCK_MONOTONIC };
        match command {
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET if !entry.has_waited && clock::is_malformed(tid, time) => Ok(Served::Run),
            libc::FUTEX_WAIT => self.wait_for(entry, own, entry.began.saturating_add(clock::read_time(tid, time, 1))),
            libc::FUTEX_WAIT_BITSET => self.wait_for(entry, own, clock::read_deadline(tid, time, clock, self.job.epoch)),
            libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => Ok(self.wake_at(&own, value as u32)),
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => Ok(self.wake_at(&own, u32::MAX)),
            libc::FUTEX_UNLOCK_PI | libc::FUTEX_TRYLOCK_PI => Ok(Served::Run),
            _ => self.refuse(tid, &format!("uses the operation {command} of futex, as for priority inheritance, which is not simulated")),
        }
    }

    fn wait_for(&mut self, entry: &Entry, own: Waiter, until: u64) -> Turn<Served> {
        let tid = own.tid;
        if !entry.has_waited {
            if own.has_changed() {
                return Ok(fail(libc::EAGAIN));
            }
            self.futexes.push(own);
        }
        let Some(place) = self.futexes.iter().rposition(|waiter| waiter.tid == tid) else {
            return Ok(Served::Return(0));
        };
        if self.now < until && !self.is_interrupted(tid)? {
            return Ok(Served::Wait(Wait::new(until, Wakes::Signals)));
        }
        self.futexes.remove(place);
        Ok(match until {
            // The signal ends it at once, and the kernel knows whether it is to be repeated.
            NEVER => Served::Run,
            _ => fail(if self.now < until { libc::EINTR } else { libc::ETIMEDOUT }),
        })
    }

    fn wake_at(&mut self, own: &Waiter, most: u32) -> Served {
        let mut count = 0;
        self.wake_if(|other| {
            let is_meant = other.bits & own.bits != 0
                && match other.process == own.process {
                    true => other.address == own.address && count < most.max(1),
                    false => own.is_shared && other.is_shared && other.address % PAGE == own.address % PAGE,
                };
            count += u32::from(is_meant && other.process == own.process);
            is_meant
        });
        Served::Return(count.into())
    }

    /// When a thread ends, the kernel changes the words of those who join it or wait for its robust locks.
    pub fn wake_heirs(&mut self, ended: Tid) {
        self.wake_if(|waiter| waiter.tid == ended || waiter.is_shared && waiter.has_changed());
    }

    fn wake_if(&mut self, is_meant: impl FnMut(&mut Waiter) -> bool) {
        for waiter in Vec::from_iter(self.futexes.extract_if(.., is_meant)) {
            // One that its tracer holds finds out later.
            if let Some(thread) = self.threads.get_mut(&waiter.tid) {
                thread.wait.take_if(|wait| wait.also != Wakes::Nothing);
            }
        }
    }
}
