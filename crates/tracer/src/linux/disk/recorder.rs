//! Records what a node does to its files, in place of the [`Drive`](super::Drive).
//!
//! Calls that concern the disk are carried out one at a time, so that the record has their true order. What a call has done is
//! read from the files when it returns. What is stored to mappings is read at each crash point.

mod data;
mod names;

use std::collections::{HashSet, VecDeque};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use libc::c_int;

use super::call_names::name_of;
use super::calls::{self, FileCall, Write};
use super::cut::Cut;
use super::memory::Memory;
use super::mirror::Mirror;
use super::space::Space;
use super::view::{Inode, Opened, Place, View};
use crate::linux::tracee::{Answer, Call, Tid};
use crate::record::{Effect, Fails, Id, Moment, Recording, Scope, Taping};

const WHOLE: Range<u64> = 0..u64::MAX;

/// A file that a call is about.
struct Subject {
    id: Id,
    path: PathBuf,
}

/// What a write syncs, given its file and the bytes that it has written.
type SyncOf = fn(Id, Range<u64>) -> Scope;

/// It counts as done when it has been submitted, which is no later than the node can know.
enum Submitted {
    Write { file: Subject, start: u64, bytes: Vec<u8>, sync: Option<SyncOf> },
    Sync(Subject),
}

/// What is recorded when the call that is under way has succeeded.
enum Afterwards {
    Write {
        file: Subject,
        start: u64,
        length: u64,
        sync: Option<SyncOf>,
    },
    Resize(Id),
    Allocate {
        file: Subject,
        mode: c_int,
        inode: Inode,
        range: Range<u64>,
    },
    SyncMapped(Vec<(Subject, Range<u64>)>),
    /// For each request of Linux AIO, what it does to a file.
    Submit(Vec<Option<Submitted>>),
    Create {
        path: PathBuf,
        /// The old name, of a hard link.
        linked: Option<PathBuf>,
    },
    Remove(PathBuf),
    Rename {
        from: Option<PathBuf>,
        to: Option<PathBuf>,
        exchanges: bool,
    },
    /// It may truncate the file that it opens, and which that is will be known afterwards.
    Open,
    /// The tracer cannot tell where its path leads, so it had better fail.
    Unknown,
    AddToMemory(Place),
}

/// A thread that is held before a call.
struct Waiting {
    tid: Tid,
    due: Instant,
    /// The number of steps when it came; `None` until the call that was under way then has ended.
    came_after: Option<usize>,
}

pub(in crate::linux) struct Recorder {
    view: View,
    mirror: Mirror,
    memory: Memory,
    pause: Duration,
    fails: Fails,
    /// Whether the next write that needs a block fails, as the one before was cut short.
    is_full: bool,
    space: Space,
    /// Of the call that is under way.
    cut: Option<Cut>,
    /// Those that have made a call.
    threads: HashSet<Tid>,
    /// The files whose writes may still be under way when their call has returned.
    submitted: HashSet<Id>,
    /// Whether a file is mapped that mprotect could make writable.
    has_protected: bool,
    running: Option<(Tid, &'static str, Afterwards)>,
    waiting: VecDeque<Waiting>,
    /// If the call that begins has waited, the number of steps when it came.
    came_after: Option<usize>,
    /// Why the record is of no use.
    error: Option<io::Error>,
}

impl Recorder {
    pub(in crate::linux) fn new(untouched: crate::Untouched, taping: Taping) -> io::Result<Self> {
        Ok(Self {
            view: View::new(untouched),
            mirror: Mirror::new(taping.root, &taping.files, taping.kills)?,
            memory: Memory::default(),
            pause: taping.pause,
            fails: taping.fails,
            is_full: false,
            space: Space::default(),
            cut: None,
            threads: HashSet::new(),
            submitted: HashSet::new(),
            has_protected: false,
            running: None,
            waiting: VecDeque::new(),
            came_after: None,
            error: None,
        })
    }

    pub(in crate::linux) fn on_call(&mut self, call: &Call) -> Answer {
        self.threads.insert(call.tid);
        self.answer(call, self.pause)
    }

    fn answer(&mut self, call: &Call, pause: Duration) -> Answer {
        let Some(decoded) = calls::decode(call) else { return Answer::Run };
        let (tid, name) = (call.tid, name_of(call.number));
        let answer = self.waits(tid, &decoded, pause).and_then(|wait| match wait {
            None => Ok(Answer::Run),
            Some(wait) if self.running.is_some() || !wait.is_zero() => {
                let came_after = self.running.is_none().then(|| self.recording().steps.len());
                self.waiting.push_back(Waiting { tid, due: Instant::now() + wait, came_after });
                Ok(Answer::Hold)
            }
            Some(_) if self.is_killed() => Ok(Answer::Hold),
            Some(_) => self.begin(tid, name, decoded).map(|answer| {
                if !self.is_killed() {
                    return answer;
                }
                // The point comes before this call.
                self.running = None;
                Answer::Hold
            }),
        });
        answer.unwrap_or_else(|error| {
            // Nothing can be seen of a thread that was killed, and it does not carry out its call.
            if !tid.is_dying() {
                self.error.get_or_insert(error);
            }
            Answer::Run
        })
    }

    /// How long a call has to wait at least. `None`: it leaves the disk alone, and may take for ever, as a write to a pipe.
    fn waits(&self, tid: Tid, call: &FileCall, pause: Duration) -> io::Result<Option<Duration>> {
        let pause = if self.mirror.is_over() { Duration::ZERO } else { pause };
        Ok(match call {
            FileCall::Write(write) => self
                .on_disk(tid, write.fd)?
                .map(|(opened, _)| if sync_of(&opened, write).is_some() { pause } else { Duration::ZERO }),
            FileCall::Sync { .. } | FileCall::SyncMapped { .. } | FileCall::SyncAll { .. } => Some(pause),
            FileCall::Unprotect { .. } if !self.has_protected => None,
            _ => Some(Duration::ZERO),
        })
    }

    fn on_disk(&self, tid: Tid, fd: c_int) -> io::Result<Option<(Opened, PathBuf)>> {
        let Some(opened) = Opened::find(tid, fd)? else { return Ok(None) };
        Ok(self.view.on_disk(tid, &opened)?.filter(|path| !is_cache(path)).map(|path| (opened, path)))
    }

    fn subject(&mut self, tid: Tid, fd: c_int, must_write: bool) -> io::Result<Option<(Opened, Subject)>> {
        let found = self.on_disk(tid, fd)?.filter(|(opened, _)| !must_write || opened.is_writable());
        let Some((opened, path)) = found else { return Ok(None) };
        let id = self.mirror.opened(&opened.link, &opened.about, &path)?;
        self.mirror.touch(id);
        Ok(Some((opened, Subject { id, path })))
    }

    fn begin(&mut self, tid: Tid, name: &'static str, decoded: FileCall) -> io::Result<Answer> {
        if self.mirror.limit().is_some() {
            self.mirror.point(Moment::End, "", Path::new(""))?;
        }
        let afterwards = match decoded {
            FileCall::Write(write) => return self.write(tid, name, &write),
            FileCall::Resize { fd, size } => match self.subject(tid, fd, true)? {
                Some((opened, file)) => Some(self.resize(name, file, opened.inode(), size)?),
                None => None,
            },
            FileCall::Allocate { fd, mode, start, end } => {
                let allocate = |(opened, file): (Opened, _)| Afterwards::Allocate {
                    file,
                    mode,
                    inode: opened.inode(),
                    range: start..end,
                };
                self.subject(tid, fd, true)?.map(allocate)
            }
            FileCall::Map { fd } => {
                self.subject(tid, fd, true)?.into_iter().for_each(|(_, file)| self.mirror.map(file.id));
                None
            }
            FileCall::MapToRead { fd } => {
                self.has_protected |= self.on_disk(tid, fd)?.is_some_and(|(opened, _)| opened.is_writable());
                None
            }
            FileCall::Unprotect { address, length } => {
                self.map(tid, address..address.saturating_add(length)).map(|_| None)?
            }
            FileCall::Submit(requests) => {
                let all = requests.into_iter().map(|request| self.submitted(tid, request));
                Some(Afterwards::Submit(all.collect::<io::Result<_>>()?))
            }
            FileCall::Sync { fd, is_data_only } => {
                return self.sync_file(tid, name, fd, if is_data_only { Scope::Data } else { Scope::Full });
            }
            FileCall::SyncAll { fd } => return self.sync(name, Path::new("/"), Scope::All, fd.map(|_| None)),
            FileCall::SyncMapped { address, length } => {
                return self.sync_mapped(tid, address..address.saturating_add(length));
            }
            FileCall::Name(named) => {
                let afterwards = self.change_name(tid, name, named)?;
                if let Some(error) = afterwards.as_ref().and_then(|it| self.fail_name(name, it)) {
                    return Ok(Answer::Fail(error));
                }
                afterwards
            }
        };
        Ok(afterwards.map_or(Answer::Run, |afterwards| self.watch(tid, name, afterwards)))
    }

    fn watch(&mut self, tid: Tid, name: &'static str, afterwards: Afterwards) -> Answer {
        self.running = Some((tid, name, afterwards));
        Answer::Watch
    }

    pub(in crate::linux) fn on_return(&mut self, tid: Tid) {
        self.end_call(tid, tid.result());
    }

    pub(in crate::linux) fn on_end(&mut self, tid: Tid) {
        self.threads.remove(&tid);
        self.waiting.retain(|waiting| waiting.tid != tid);
        self.end_call(tid, None);
    }

    /// `result` is `None` if the thread has died, and the call may have been carried out.
    fn end_call(&mut self, tid: Tid, result: Option<i64>) {
        let Some((_, name, afterwards)) = self.running.take_if(|(running, ..)| *running == tid) else {
            return;
        };
        self.cut.take().into_iter().for_each(|cut| cut.mend(tid));
        if result.is_none_or(|result| result >= 0)
            && let Err(error) = self.record(tid, name, afterwards, result.map(i64::cast_unsigned))
        {
            self.error.get_or_insert(error);
        }
        let steps = self.recording().steps.len();
        self.waiting.iter_mut().for_each(|waiting| _ = waiting.came_after.get_or_insert(steps));
    }

    fn record(
        &mut self,
        tid: Tid,
        name: &'static str,
        done: Afterwards,
        result: Option<u64>,
    ) -> io::Result<()> {
        match (done, result) {
            (Afterwards::Write { .. } | Afterwards::Allocate { .. }, _) if self.mirror.is_over() => {}
            (Afterwards::Write { .. }, Some(0)) => {}
            (Afterwards::Write { file, start, sync, .. }, Some(count)) => {
                self.mirror.written(name, &file.path, file.id, start..start + count)?;
                self.synced(name, &file, sync.map(|sync| sync(file.id, start..start + count)))?;
            }
            (Afterwards::Submit(all), count) => {
                for request in
                    all.into_iter().take(count.map_or(usize::MAX, |count| count as usize)).flatten()
                {
                    match request {
                        Submitted::Write { file, start, bytes, sync } => {
                            self.mirror.write(name, &file.path, file.id, start, &bytes);
                            self.synced(
                                name,
                                &file,
                                sync.map(|sync| sync(file.id, start..start + bytes.len() as u64)),
                            )?;
                        }
                        Submitted::Sync(file) => {
                            self.synced(name, &file, Some(Scope::Full(file.id, WHOLE)))?
                        }
                    }
                }
            }
            (Afterwards::Write { file, start, length, .. }, None) => {
                self.mirror.written(name, &file.path, file.id, start..start.saturating_add(length))?;
            }
            (Afterwards::Resize(file), _) => _ = self.mirror.resized(name, file)?,
            (Afterwards::Allocate { file, mode, inode, range }, _) => {
                if mode & !libc::FALLOC_FL_KEEP_SIZE == 0 {
                    self.space.reserve(inode, &range);
                    return self.mirror.resized(name, file.id).map(drop);
                }
                self.mirror.refresh(name, file.id)?;
                // These move the rest of the file in one step, after having written it back.
                if mode & (libc::FALLOC_FL_COLLAPSE_RANGE | libc::FALLOC_FL_INSERT_RANGE) != 0 {
                    self.mirror.push(name, &file.path, Effect::sync(Scope::Data(file.id, WHOLE)));
                }
            }
            (Afterwards::SyncMapped(parts), _) => {
                for (file, range) in parts {
                    self.mirror.push(name, &file.path, Effect::sync(Scope::Data(file.id, range)));
                }
            }
            // What is written under the new name has to be set back under the old one too.
            (Afterwards::Create { path, linked: Some(old) }, _) => {
                self.mirror.know(&old)?;
                self.record(tid, name, Afterwards::Create { path, linked: None }, result)?;
            }
            (Afterwards::Create { path, .. } | Afterwards::Remove(path), _) => {
                let object = self.mirror.object_at(&path, None)?;
                self.name(name, vec![(path, object)])?;
            }
            (Afterwards::Rename { from, to, exchanges }, _) => {
                self.renamed(name, from, to, exchanges, result.is_some())?
            }
            (Afterwards::Open, Some(fd)) => {
                if let Some((_, file)) = self.subject(tid, fd as c_int, true)? {
                    self.mirror.resized(name, file.id)?;
                }
            }
            (Afterwards::Unknown, Some(_)) => {
                return Err(io::Error::other(format!(
                    "it is not known where the path of a call of {name} leads"
                )));
            }
            (Afterwards::Open | Afterwards::Unknown, None) => {}
            (Afterwards::AddToMemory(place), _) => self.memory.add(place),
        }
        Ok(())
    }

    /// When the next call has waited long enough.
    pub(in crate::linux) fn next_due(&self) -> Option<Instant> {
        self.waiting.iter().map(|waiting| waiting.due).min().filter(|_| self.running.is_none())
    }

    /// Lets the calls go on whose turn it is.
    pub(in crate::linux) fn pass_time(&mut self) {
        while self.running.is_none()
            && let Some(place) = self.waiting.iter().position(|waiting| waiting.due <= Instant::now())
        {
            if let Some((call, came_after)) =
                self.waiting.remove(place).and_then(|it| Some((it.tid.call()?, it.came_after)))
            {
                self.came_after = came_after;
                call.tid.answer(self.answer(&call, Duration::ZERO));
                self.came_after = None;
            }
        }
    }

    /// All in `folder`, and all that the node has written, counts as synced, and no crash is tried before now.
    pub(in crate::linux) fn checkpoint(&mut self, folder: &Path) {
        if let Err(error) = self.mirror.take_in(folder) {
            self.error.get_or_insert(error);
        }
        self.mirror.push("sync", Path::new(""), Effect::sync(Scope::All));
    }

    pub(in crate::linux) fn recording(&self) -> &Recording {
        self.mirror.recording()
    }

    /// Whether a call is under way, so that the files are ahead of the record.
    pub(in crate::linux) fn is_in_call(&self) -> bool {
        self.running.is_some()
    }

    /// Whether the node is to be killed at once.
    pub(in crate::linux) fn is_killed(&self) -> bool {
        self.mirror.is_killed()
    }

    /// Sets the point before the node is asked to end. No call may be under way.
    pub(in crate::linux) fn stop(&mut self) {
        if let Err(error) = self.mirror.point(Moment::Stop, "", Path::new("")) {
            self.error.get_or_insert(error);
        }
    }

    /// Sets the last point. No call may be under way.
    fn end(&mut self) {
        if self.mirror.is_over() {
            return;
        }
        let unseen =
            self.mirror.unseen(|file| self.submitted.contains(&file)).and_then(|unseen| match unseen {
                Some(path) => Err(io::Error::other(format!(
                    "{} was changed in a way that cannot be traced",
                    path.display()
                ))),
                None => Ok(()),
            });
        if let Err(error) = unseen.and(self.mirror.point(Moment::End, "", Path::new(""))) {
            self.error.get_or_insert(error);
        }
    }

    /// No process of the node may be left. With an error, the record still tells which files were touched.
    pub(in crate::linux) fn finish(mut self) -> (Recording, Option<io::Error>) {
        self.end();
        self.memory.wipe();
        (self.mirror.into_recording(), self.error)
    }
}

fn sync_of(opened: &Opened, write: &Write) -> Option<SyncOf> {
    if write.syncs(opened) {
        let is_full = opened.flags & libc::O_SYNC == libc::O_SYNC || write.flags & libc::RWF_SYNC != 0;
        return Some(if is_full { Scope::Full } else { Scope::Data });
    }
    (opened.flags & libc::O_DIRECT != 0).then_some(Scope::Direct)
}

/// Python compiles its modules at their first use, and does not sync them. That is not what anybody asks about.
fn is_cache(path: &Path) -> bool {
    path.iter().any(|part| part == "__pycache__")
}
