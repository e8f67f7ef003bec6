//! Births, deaths and signals.

use std::time::Duration;

use histories::seed::Rng;
use libc::c_int;
use nix::errno::Errno;
use tracer::descriptors::Owner;
use tracer::ptrace::{Call, Tid};

use super::clock::NEVER;
use super::nested;
use super::objects::Name;
use super::signals::Signals;
use super::state::{Halt, Process, Served, Simulation, Thread, Turn, Wait, Wakes, field, text};
use super::stops::{activity, wait};

impl Simulation<'_> {
    pub fn adopt(&mut self, tid: Tid, parent: Tid) {
        let (mut process, tracer, is_signalled) = self
            .threads
            .get(&parent)
            .map_or((tid, None, false), |it| (it.process, it.tracer, it.is_signalled));
        if tid.is_process() {
            let (clock, catches_faults) = self
                .processes
                .get(&process)
                .map(|it| (it.clock.clone(), it.catches_faults))
                .unwrap_or_default();
            let rng = Rng::new(self.rng.below(u64::MAX), "process");
            let ids = field(&text(tid, "status"), "NSpid:").split('\t').flat_map(str::parse).collect();
            self.processes.insert(
                tid,
                Process {
                    ids,
                    parent,
                    holds_parent: false,
                    clock,
                    rng,
                    cpu_time: 0,
                    has_news: false,
                    catches_faults,
                },
            );
            process = tid;
        }
        let owner = Owner::of(tid.0);
        self.threads.insert(tid, Thread { process, owner, tracer, is_signalled, ..Thread::default() });
    }

    pub fn on_birth(&mut self, parent: Tid, holds_parent: bool) -> Turn<()> {
        let child = parent.subject().ok_or(Halt::Gone)?;
        self.adopt(child, parent);
        if holds_parent {
            self.process(child)?.holds_parent = true;
            self.thread(parent)?.wait = Some(Wait::new(NEVER, Wakes::Nothing));
        }
        self.next_stop(child)?;
        self.hold_for_tracer(child, nested::AT_BIRTH)
    }

    /// An exec kills the other threads and waits until they are reaped. Its thread then takes the id of the process.
    pub fn exec(&mut self, tid: Tid) -> Turn<Served> {
        let process = self.thread(tid)?.process;
        if tid == process && self.threads_of(process).count() == 1 {
            return Ok(Served::Run);
        }
        tid.answer(tracer::ptrace::Answer::Watch);
        loop {
            match wait(Tid(-1), 0) {
                Ok((_, status)) if status >> 16 == libc::PTRACE_EVENT_EXEC => break,
                Ok((_, nested::AT_RETURN)) => return Ok(Served::Done),
                Ok((other, status)) if libc::WIFSTOPPED(status) => other.resume(0),
                Ok((other, _)) if other == tid => return Err(Halt::Gone),
                Ok(_) | Err(Errno::EINTR) => {}
                Err(_) => return Err(Halt::Gone),
            }
        }
        for other in Vec::from_iter(self.threads_of(process).filter(|other| *other != process)) {
            self.bury(other, 0);
        }
        self.futexes.retain(|waiter| waiter.tid != process);
        let (tracer, owner) = (self.thread(process)?.tracer, Owner::of(process.0));
        self.threads
            .insert(process, Thread { process, owner, tracer, is_signalled: true, ..Thread::default() });
        self.on_exec(process).map(|()| Served::Done)
    }

    pub fn on_exec(&mut self, tid: Tid) -> Turn<()> {
        self.release_parent(tid);
        self.process(tid)?.catches_faults = false;
        self.timers.retain(|timer| timer.process != tid || timer.survives_exec());
        // The interpreter of a script is neither named in the call nor opened.
        self.inputs.extend(std::fs::read_link(tid.entry("exe")).map(|path| path.display().to_string()));
        self.complete(tid)?;
        self.install_clock(tid)?;
        self.hold_for_tracer(tid, nested::AT_EXEC)
    }

    fn release_parent(&mut self, process: Tid) {
        if let Some(process) = self.processes.get_mut(&process)
            && std::mem::take(&mut process.holds_parent)
        {
            self.threads.entry(process.parent).and_modify(|parent| parent.wait = None);
        }
    }

    /// The running thread is about to end, or has ended.
    pub fn on_death(&mut self, tid: Tid, status: c_int) {
        // Servers end a thread for each request, so that case must not look at all others.
        let is_alone = tid.call().is_some_and(|call| call.number == libc::SYS_exit)
            && self.threads.get(&tid).is_some_and(|it| {
                self.threads_of(it.process).any(|other| other == it.process && other != tid)
            })
            && self.processes.values().all(|process| process.parent != tid);
        self.let_die(tid, status);
        while is_alone && self.threads.contains_key(&tid) {
            match wait(tid, 0) {
                Err(Errno::EINTR) => {}
                ended => self.let_die(tid, ended.map_or(0, |(_, status)| status)),
            }
        }
        if !is_alone {
            self.await_rest(tid);
            self.reap_all();
        }
    }

    fn let_die(&mut self, tid: Tid, status: c_int) {
        match self.threads.get_mut(&tid) {
            Some(thread) if libc::WIFSTOPPED(status) => {
                (thread.is_dying, thread.wait, thread.entry) = (true, None, None);
                tid.resume(0);
            }
            _ => self.bury(tid, status),
        }
    }

    fn bury(&mut self, tid: Tid, status: c_int) {
        let Some(thread) = self.threads.remove(&tid) else { return };
        thread.tracer.into_iter().for_each(|tracer| self.tell_tracer(tracer, tid, status));
        self.tracers.remove(&tid);
        self.wake_heirs(tid);
        if tid == thread.process {
            self.release_parent(tid);
            self.processes.remove(&tid);
            self.owners.remove(&tid);
            // Another process may have a timerfd too.
            self.timers.retain(|timer| timer.process != tid || matches!(timer.name, Name::Descriptor(_)));
        }
    }

    /// Waits until a thread that may have been killed is gone or can do nothing more. Returns whether it has done anything.
    fn await_rest(&mut self, tid: Tid) -> bool {
        let mut has_moved = false;
        while self.threads.contains_key(&tid) {
            // Only a stopped thread answers, and to ask it is cheaper than /proc.
            let is_still = tid.subject().is_some() || matches!(activity(tid).0, 'S' | 'Z');
            match wait(tid, libc::WNOHANG) {
                Ok((Tid(0), _)) if is_still => break,
                Ok((Tid(0), _)) => std::thread::sleep(Duration::from_micros(50)),
                ended => self.let_die(tid, ended.map_or(libc::SIGKILL, |(_, status)| status)),
            }
            has_moved = true;
        }
        has_moved
    }

    /// Killed threads stop before they release anything. They end one after the other, before anybody else runs.
    fn reap_all(&mut self) {
        while Vec::from_iter(self.threads.keys().copied())
            .into_iter()
            .filter(|tid| self.await_rest(*tid))
            .count()
            > 0
        {}
        for thread in self.threads.values_mut() {
            thread.wait.take_if(|wait| wait.also == Wakes::SignalsAndDeaths);
        }
        self.notice_all_signals();
    }

    /// Any call that sends a signal. Its target has an id of the sender's pid namespace, so the simulator looks who has got it.
    pub fn send_signal(&mut self, call: &Call, signal: u64) -> Turn<Served> {
        if self.complete(call.tid)? != 0 {
            return Ok(Served::Done);
        }
        let target = call.arguments[0] as c_int;
        let named =
            self.processes.iter().filter(|(_, it)| it.ids.contains(&target)).map(|(process, _)| *process);
        let mut named = Vec::from_iter(named);
        let own = self.thread(call.tid)?.process;
        if call.number == libc::SYS_tkill || self.process(own)?.ids.last() == Some(&target) {
            named = vec![own];
        }
        if signal as c_int == libc::SIGKILL {
            self.reap_all();
        } else if named.is_empty() || call.number == libc::SYS_pidfd_send_signal {
            self.notice_all_signals();
        } else {
            named.into_iter().for_each(|process| self.notice_signals(process));
        }
        Ok(Served::Done)
    }

    /// Finds the signals that were sent to whole processes.
    fn notice_all_signals(&mut self) {
        for process in Vec::from_iter(self.processes.keys().copied()) {
            let Some(tid) = self.threads_of(process).next() else { continue };
            let signals = Signals::of(tid);
            if signals.are_pending || signals.pause || self.threads[&tid].is_paused {
                self.notice_signals(process);
            }
        }
    }

    /// Wakes the threads of a process that have a signal, and pauses or continues it.
    pub fn notice_signals(&mut self, process: Tid) {
        let all = Vec::from_iter(self.threads_of(process).map(|tid| (tid, Signals::of(tid))));
        let (is_paused, mut was_paused) = (all.iter().any(|(_, signals)| signals.pause), false);
        for (tid, signals) in &all {
            let Ok(thread) = self.thread(*tid) else { continue };
            was_paused |= std::mem::replace(&mut thread.is_paused, is_paused);
            thread.is_signalled = signals.are_pending;
            let woken =
                thread.wait.take_if(|wait| (signals.are_pending || is_paused) && wait.also != Wakes::Nothing);
            if let Some(entry) = thread.entry.as_mut().filter(|_| is_paused && woken.is_some()) {
                entry.was_paused = true;
            }
        }
        let Some(own) = self.processes.get_mut(&process).filter(|_| is_paused != was_paused) else { return };
        own.has_news = is_paused;
        if is_paused {
            let parent = own.parent;
            self.tell_tracer(parent, process, nested::PAUSED);
            self.threads
                .values_mut()
                .for_each(|thread| _ = thread.wait.take_if(|wait| wait.also == Wakes::SignalsAndDeaths));
        }
    }

    /// A child of a thread's process that was paused unnoticed, with the id under which the thread knows it. `wanted`: that id, or
    /// less than 1 for any.
    pub fn paused_child(&self, tid: Tid, wanted: c_int) -> Option<(Tid, c_int)> {
        let own = self.threads.get(&tid).filter(|_| !self.is_of_first(tid))?.process;
        let depth = self.processes.get(&own)?.ids.len().checked_sub(1)?;
        let paused = self.processes.iter().filter(|(_, it)| it.has_news);
        let children =
            paused.filter(|(child, _)| field(&text(**child, "status"), "PPid:").parse() == Ok(own.0));
        children
            .filter_map(|(child, it)| Some((*child, *it.ids.get(depth)?)))
            .find(|(_, id)| wanted < 1 || *id == wanted)
    }

    /// wait4(2) with `WUNTRACED`, if it has something to tell. The kernel does not know of a simulated pause.
    pub fn wait_for_pause(
        &mut self,
        &Call { tid, arguments: [wanted, address, flags, ..], .. }: &Call,
    ) -> Option<Served> {
        let (child, id) =
            (flags as c_int & libc::WUNTRACED != 0).then(|| self.paused_child(tid, wanted as c_int))??;
        self.processes.get_mut(&child)?.has_news = false;
        tid.write(address, &nested::PAUSED.to_ne_bytes());
        Some(Served::Return(id.into()))
    }

    /// Leaves the processes of nodes stopped and untraced, each thread before the call that it was about to make.
    pub fn release_nodes(&self) {
        for process in self.processes.keys().filter(|process| self.label(**process).is_some()) {
            process.signal(libc::SIGSTOP);
            for tid in self.threads_of(*process) {
                if let Some((_, all)) = self.threads[&tid].entry.as_ref().zip(tid.registers()) {
                    tid.set_registers(&crate::arch::rewind(all));
                    tid.cancel();
                }
                // SAFETY: the request has no data.
                let _ = unsafe { tid.request(libc::PTRACE_DETACH, 0, 0) };
                while activity(tid).0 == 'R' {
                    std::thread::yield_now();
                }
            }
        }
    }
}
