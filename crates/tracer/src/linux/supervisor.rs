//! The tracer's thread: it waits for the node's stops and for orders, and hands each stop to the disk or the clock.

use std::collections::HashSet;
use std::io::{self, Read as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

use super::bell::Bell;
use super::clock::Clock;
use super::disk::{Drive, Edits, Recorder};
use super::entrance::{Door, Visit};
use super::tracee::{self, Answer, Event, Tid};
use crate::outcome::Counts;
use crate::settings::Traced;

/// How often old undo data is forgotten.
const TICK: Duration = Duration::from_secs(1);

/// Work for the thread. The kernel takes requests about a tracee only from the thread that traces it.
pub(super) type Order = Box<dyn FnOnce(&mut Supervisor) + Send>;

pub(super) struct Supervisor {
    pub(super) drive: Drive,
    /// While there is one, it gets the calls instead of the drive.
    pub(super) recorder: Option<Recorder>,
    pub(super) edits: Option<Edits>,
    has_disk: bool,
    pub(super) untouched: crate::Untouched,
    /// `None` unless clocks are traced.
    pub(super) clock: Option<Clock>,
    bell: Bell,
    /// Has a byte for each order.
    knocks: UnixStream,
    doors: Vec<Door>,
    threads: HashSet<Tid>,
    refused_io_uring: u64,
}

impl Supervisor {
    /// Must be called on the thread that will [`run`](Self::run) it.
    pub(super) fn new(what: Traced, untouched: crate::Untouched, knocks: UnixStream) -> io::Result<Self> {
        // SAFETY: zeros are a valid set, which outlives the calls.
        unsafe {
            let mut all: libc::sigset_t = std::mem::zeroed();
            libc::sigfillset(&raw mut all);
            libc::pthread_sigmask(libc::SIG_SETMASK, &raw const all, std::ptr::null_mut());
        }
        let clock = what.clock.then(Clock::new).transpose()?;
        let bell = Bell::new()?;
        knocks.set_nonblocking(true)?;
        bell.watch(knocks.as_fd())?;
        let drive = Drive::new(untouched.clone());
        Ok(Self {
            drive,
            recorder: None,
            edits: None,
            has_disk: what.disk,
            untouched,
            clock,
            bell,
            knocks,
            doors: Vec::new(),
            threads: HashSet::new(),
            refused_io_uring: 0,
        })
    }

    /// Returns when nobody can send orders any more, and leaves no process behind.
    pub(super) fn run(mut self, orders: &Receiver<Order>) {
        const ALL: libc::c_int = libc::__WALL | libc::WUNTRACED;
        let mut events = Vec::new();
        while let Some(first) = tracee::wait(ALL) {
            // The kernel reports threads in a fixed order, so taking one at a time would starve the last.
            events.push(first);
            events.extend(std::iter::from_fn(|| tracee::wait(ALL | libc::WNOHANG)));
            let mut ring = None;
            for (tid, event) in events.drain(..) {
                if self.bell.is(tid) { ring = Some(event) } else { self.handle(tid, event) }
            }
            self.serve_recorder();
            if ring == Some(Event::Ended) && self.bell.start().is_err() {
                break;
            }
            if ring.is_some() && !self.answer_bell(orders) {
                break;
            }
            if self.recorder.as_ref().is_some_and(Recorder::is_killed) {
                self.threads.iter().for_each(|tid| tid.signal(libc::SIGKILL));
            }
        }
        self.kill_all();
    }

    /// Whether to go on.
    fn answer_bell(&mut self, orders: &Receiver<Order>) -> bool {
        // Knocks are read first, so that an order which comes later rings again.
        let _ = self.knocks.read(&mut [0; 256]);
        loop {
            match orders.try_recv() {
                Ok(order) => order(self),
                Err(TryRecvError::Empty) => break,
                Err(TryRecvError::Disconnected) => return false,
            }
        }
        self.doors.retain(|door| {
            match door.admit() {
                Visit::NotYet => return true,
                Visit::Admitted(tid) => drop(self.threads.insert(tid)),
                Visit::Over => {}
            }
            self.bell.ignore(door.as_fd());
            false
        });
        self.drive.pass_time();
        self.set_timer();
        self.bell.rearm();
        true
    }

    /// Lets calls go on that have waited for another one.
    fn serve_recorder(&mut self) {
        if let Some(recorder) = self.recorder.as_mut().filter(|recorder| recorder.next_due().is_some()) {
            recorder.pass_time();
            self.set_timer();
        }
    }

    fn set_timer(&self) {
        let due = self.recorder.as_ref().map_or_else(|| self.drive.next_due(), Recorder::next_due);
        let due = due.map(|due| due.saturating_duration_since(Instant::now()));
        self.bell.ring_in(due.map_or(TICK, |due| due.min(TICK)));
    }

    fn handle(&mut self, tid: Tid, event: Event) {
        if event != Event::Ended
            && self.threads.insert(tid)
            && let Some(clock) = &mut self.clock
        {
            clock.on_birth(tid);
        }
        match event {
            Event::Ended => self.on_end(tid),
            Event::Call => self.on_call(tid),
            Event::Return => {
                self.drive.on_return(tid);
                self.edits.iter_mut().for_each(|edits| edits.on_end(tid));
                self.recorder.iter_mut().for_each(|recorder| recorder.on_return(tid));
                if let Some(clock) = &mut self.clock {
                    clock.on_return(tid);
                }
                tid.resume(0);
            }
            Event::Exec => {
                // If another thread called exec, the first one has vanished without a report.
                if let Some(former) = tid.subject().filter(|former| *former != tid) {
                    self.on_end(former);
                    self.drive.on_end(tid);
                    self.recorder.iter_mut().for_each(|recorder| recorder.on_end(tid));
                }
                if let Some(clock) = &mut self.clock {
                    clock.on_exec(tid);
                }
                tid.resume(0);
            }
            Event::Paused => tid.listen(),
            Event::Signal(signal) => tid.resume(signal),
            Event::Other => tid.resume(0),
        }
    }

    fn on_call(&mut self, tid: Tid) {
        let Some(call) = tid.call() else { return };
        let is_edit = self.edits.as_mut().is_some_and(|edits| edits.on_call(&call));
        let answer = if call.number == libc::SYS_io_uring_setup {
            self.refused_io_uring += 1;
            Answer::Fail(libc::ENOSYS)
        } else {
            let of_clock = self.clock.as_mut().and_then(|clock| clock.on_call(&call));
            of_clock.unwrap_or_else(|| match &mut self.recorder {
                Some(recorder) => recorder.on_call(&call),
                None if self.has_disk => self.drive.on_call(&call),
                None => Answer::Run,
            })
        };
        if answer == Answer::Hold {
            self.set_timer();
        }
        tid.answer(if is_edit && answer == Answer::Run { Answer::Watch } else { answer });
    }

    fn on_end(&mut self, tid: Tid) {
        self.threads.remove(&tid);
        self.edits.iter_mut().for_each(|edits| edits.on_end(tid));
        self.drive.on_end(tid);
        self.recorder.iter_mut().for_each(|recorder| recorder.on_end(tid));
        if let Some(clock) = &mut self.clock {
            clock.on_end(tid);
        }
        if self.threads.is_empty() {
            self.drive.on_last_end();
        }
    }

    pub(super) fn open(&mut self, door: Door) -> io::Result<()> {
        self.bell.watch(door.as_fd())?;
        self.doors.push(door);
        Ok(())
    }

    /// Kills and awaits all tracees, also those that are too new to be known.
    pub(super) fn kill_all(&mut self) {
        for tid in &self.threads {
            tid.signal(libc::SIGKILL);
        }
        // Without `__WALL` this sees all tracees, but not the bell.
        while let Some((tid, event)) = tracee::wait(0) {
            if event == Event::Ended { self.on_end(tid) } else { tid.signal(libc::SIGKILL) }
        }
        // A thread that was killed just after its exec is reported under the id of its process only.
        for tid in self.threads.clone() {
            self.on_end(tid);
        }
    }

    pub(super) fn counts(&self) -> Counts {
        let (clock_processes, clock_escapes) = self.clock.as_ref().map_or((0, 0), Clock::counts);
        Counts {
            refused_io_uring: self.refused_io_uring,
            clock_processes,
            clock_escapes,
            ..self.drive.counts()
        }
    }
}
