//! The handle by which the harness gives orders to a tracer's thread.

use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Sender};
use std::thread::{self, JoinHandle};

use super::disk::{Edits, Recorder};
use super::entrance::Door;
use super::supervisor::{Order, Supervisor};
use super::system::uninterrupted;
use crate::outcome::{Counts, Loss};
use crate::record::{Recording, Taping};
use crate::settings::{Disk, EditListener, FileSystem, Point, Skew, Traced};

/// The tracer of one node. Each method returns when it has taken effect. Dropping it kills all that it traces.
#[derive(Debug)]
pub struct Tracer {
    /// `None` only while it is dropped.
    running: Option<(Sender<Order>, JoinHandle<()>)>,
    knocker: UnixStream,
}

fn ended() -> io::Error {
    io::Error::other("the tracer's thread has ended")
}

impl Tracer {
    /// # Errors
    /// A thread, process or descriptor cannot be had, or the clocks of this kernel cannot be controlled.
    pub fn start(name: &str, what: Traced, untouched: impl Into<crate::Untouched>) -> io::Result<Self> {
        let untouched = untouched.into();
        let (knocker, knocks) = UnixStream::pair()?;
        let (orders, received) = mpsc::channel();
        let (tell, started) = mpsc::channel();
        let name = format!("tracer {}", name.escape_debug());
        let thread = thread::Builder::new().name(name).spawn(move || {
            match Supervisor::new(what, untouched, knocks) {
                Ok(supervisor) => {
                    let _ = tell.send(Ok(()));
                    supervisor.run(&received);
                }
                Err(error) => drop(tell.send(Err(error))),
            }
        })?;
        let tracer = Self { running: Some((orders, thread)), knocker };
        started.recv().map_err(|_| ended())?.map(|()| tracer)
    }

    /// The descriptor with which one process calls [`enter`](crate::enter). It is closed on exec.
    ///
    /// # Errors
    /// There are too many open files, or the tracer has ended.
    pub fn entrance(&self) -> io::Result<OwnedFd> {
        let (door, entrance) = Door::new()?;
        self.order(|tracer| tracer.open(door))?.map(|()| entrance)
    }

    /// All that was written so far counts as synced. Needed whenever something untraced has changed the node's files.
    pub fn checkpoint(&self) {
        let _ = self.order(|tracer| tracer.drive.checkpoint());
    }

    /// From now on no sync returns or takes effect, until [`lose_power`](Self::lose_power) or
    /// [`release_syncs`](Self::release_syncs).
    pub fn stall_syncs(&self) {
        let _ = self.order(|tracer| tracer.drive.gate().stall());
    }

    /// Holds back the call of this kind with this number, where 1 is the next, and all syncs from then on. Only those count whose
    /// path `matches`; that of sync(2) is `/`, and of a rename either will do. Then `reached` gets the path, of a rename the old
    /// one, on a thread of its own. `matches` must not use this tracer. Several such traps can wait at once, also across a power
    /// loss, each with an `id` of the caller's choice.
    pub fn stall_at(
        &self,
        id: u64,
        point: Point,
        number: u64,
        matches: Box<dyn Fn(&Path) -> bool + Send>,
        reached: Box<dyn FnOnce(PathBuf) + Send>,
    ) {
        let _ = self.order(move |tracer| tracer.drive.gate().stall_at(id, point, number, matches, reached));
    }

    /// Undoes [`stall_at`](Self::stall_at), if that call has not come yet.
    pub fn remove_trap(&self, id: u64) {
        let _ = self.order(move |tracer| tracer.drive.gate().remove_trap(id));
    }

    /// Ends the stall.
    pub fn release_syncs(&self) {
        let _ = self.order(|tracer| {
            tracer.drive.gate().release();
            tracer.drive.pass_time();
        });
    }

    /// Kills and awaits whatever is still traced, undoes what was not synced, removes what the node has created in /dev/shm,
    /// and ends the stall. With a seed in `torn`, a seeded part of what was not synced survives, in sectors.
    ///
    /// # Errors
    /// The real disk has failed, or the tracer has ended.
    pub fn lose_power(&self, torn: Option<u64>) -> io::Result<Loss> {
        self.order(move |tracer| {
            tracer.kill_all();
            tracer.drive.lose_power(torn)
        })?
    }

    /// Chooses the model of power losses and failed syncs.
    pub fn set_file_system(&self, model: FileSystem) {
        let _ = self.order(move |tracer| tracer.drive.set_model(model));
    }

    pub fn set_disk(&self, disk: Disk) {
        let _ = self.order(move |tracer| {
            tracer.drive.set(disk);
            tracer.drive.pass_time();
        });
    }

    /// Holds for all processes of the node at once, and for those that start later.
    pub fn set_clock(&self, skew: Skew) {
        let _ = self.order(move |tracer| tracer.clock.as_mut().map(|clock| clock.set(skew)));
    }

    /// Needs [`Traced::edits`]. The listener must not use this tracer.
    pub fn report_edits(&self, listener: EditListener) {
        let _ = self.order(|tracer| tracer.edits = Some(Edits::new(listener)));
    }

    /// From now on the node's changes of files are recorded, and its disk has no other faults. If it runs already, what it
    /// stores to the mappings that it has is missed until it syncs them.
    ///
    /// # Errors
    /// The files are not there, or the tracer has ended.
    pub fn record(&self, taping: Taping) -> io::Result<()> {
        self.order(|tracer| {
            Recorder::new(tracer.untouched.clone(), taping).map(|it| tracer.recorder = Some(it))
        })?
    }

    /// Like [`checkpoint`](Self::checkpoint) for the record, which then has all that is in `folder`, and no earlier point.
    pub fn restart_record(&self, folder: &Path) {
        let folder = folder.to_owned();
        self.between_calls(move |recorder| recorder.checkpoint(&folder));
    }

    /// Sets a point of the record, after which the node is asked to end.
    pub fn record_stop(&self) {
        self.between_calls(Recorder::stop);
    }

    /// A copy of the record so far.
    pub fn peek_record(&self) -> Recording {
        self.order(|tracer| tracer.recorder.as_ref().map(|it| it.recording().clone()))
            .ok()
            .flatten()
            .unwrap_or_default()
    }

    fn between_calls(&self, work: impl FnOnce(&mut Recorder) + Clone + Send + 'static) {
        let attempt = |work| {
            self.order(move |tracer| match &mut tracer.recorder {
                Some(recorder) if recorder.is_in_call() => false,
                recorder => recorder.as_mut().map(work).is_none_or(|()| true),
            })
        };
        while attempt(work.clone()).is_ok_and(|is_done| !is_done) {
            thread::yield_now();
        }
    }

    /// Kills and awaits whatever is still traced, and removes what the node has created in /dev/shm. If there is an error, the
    /// record is good only for [`Recording::found`].
    pub fn take_record(&self) -> (Recording, Option<io::Error>) {
        let taken = self.order(|tracer| {
            tracer.kill_all();
            tracer.recorder.take().map(Recorder::finish)
        });
        taken.ok().flatten().unwrap_or_else(|| (Recording::default(), Some(ended())))
    }

    pub fn counts(&self) -> Counts {
        self.order(|tracer| tracer.counts()).unwrap_or_default()
    }

    /// Why the clock of a program could not be controlled, of the last that escaped.
    pub(super) fn last_escape(&self) -> Option<String> {
        self.order(|tracer| tracer.clock.as_ref()?.last_escape()).ok()?
    }

    fn order<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Supervisor) -> T + Send + 'static,
    ) -> io::Result<T> {
        let (tell, told) = mpsc::channel();
        let (orders, _) = self.running.as_ref().ok_or_else(ended)?;
        orders.send(Box::new(move |tracer| drop(tell.send(work(tracer))))).map_err(|_| ended())?;
        self.knock();
        told.recv().map_err(|_| ended())
    }

    fn knock(&self) {
        let fd = self.knocker.as_raw_fd();
        // SAFETY: the buffer has the stated length.
        let _ = uninterrupted(|| unsafe { libc::send(fd, [0_u8].as_ptr().cast(), 1, libc::MSG_NOSIGNAL) });
    }
}

impl Drop for Tracer {
    fn drop(&mut self) {
        if let Some((orders, thread)) = self.running.take() {
            drop(orders);
            self.knock();
            let _ = thread.join();
        }
    }
}
