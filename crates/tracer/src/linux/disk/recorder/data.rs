//! The calls that write, resize, map and sync files, and how one of them is made to fail.

use std::io;
use std::ops::Range;
use std::path::Path;

use libc::c_int;

use super::{Afterwards, Recorder, Subject, Submitted, SyncOf, WHOLE, sync_of};
use crate::linux::disk::calls::{Request, Write};
use crate::linux::disk::cut::Cut;
use crate::linux::disk::mappings::shared_files;
use crate::linux::disk::sharing::is_opened_once;
use crate::linux::disk::view::{Inode, Medium};
use crate::linux::tracee::{Answer, Tid};
use crate::record::{Effect, Failure, Moment, Scope};

/// The kernel writes no more at once.
const MAX_SUBMITTED: u64 = 0x7fff_f000;

impl Recorder {
    pub(super) fn fails(&mut self, failure: Failure, path: &Path) -> bool {
        !self.mirror.is_over() && (self.fails)(failure, path)
    }

    pub(super) fn write(&mut self, tid: Tid, name: &'static str, write: &Write) -> io::Result<Answer> {
        let found = self.subject(tid, write.fd, true)?.filter(|_| write.length > 0);
        let Some((opened, file)) = found else { return Ok(Answer::Run) };
        let start = write.start(&opened);
        let room =
            self.space.room(opened.inode(), opened.about.len(), &(start..start.saturating_add(write.length)));
        let (mut cut, mut error) = (None, self.fails(Failure::Write, &file.path).then_some(libc::EIO));
        if error.is_none() && room < write.length {
            let is_rest = std::mem::take(&mut self.is_full);
            if is_rest || self.fails(Failure::FullDisk, &file.path) {
                cut = (room > 0 && !is_rest).then(|| Cut::to(tid, room)).flatten();
                (self.is_full, error) = (cut.is_some(), cut.is_none().then_some(libc::ENOSPC));
            }
        }
        if let Some(error) = error {
            self.mirror.push(name, &file.path, Effect::Failed);
            return Ok(Answer::Fail(error));
        }
        if cut.is_some() {
            self.mirror.push(name, &file.path, Effect::ShortWrite);
            self.cut = cut;
        }
        if self.mirror.is_mapped(file.id) && !self.mirror.is_over() {
            self.mirror.refresh("store", file.id)?;
        }
        let sync = sync_of(&opened, write);
        Ok(self.watch(tid, name, Afterwards::Write { file, start, length: write.length, sync }))
    }

    pub(super) fn resize(
        &mut self,
        name: &'static str,
        file: Subject,
        inode: Inode,
        size: u64,
    ) -> io::Result<Afterwards> {
        if size < self.mirror.size(file.id) {
            self.mirror.point(Moment::Truncation, name, &file.path)?;
            self.space.release(inode, size);
        }
        Ok(Afterwards::Resize(file.id))
    }

    pub(super) fn sync_file(
        &mut self,
        tid: Tid,
        name: &'static str,
        fd: c_int,
        scope: SyncOf,
    ) -> io::Result<Answer> {
        let Some((opened, file)) = self.subject(tid, fd, false)? else { return Ok(Answer::Run) };
        // An ioctl may have cloned another file.
        if opened.about.len() != self.mirror.size(file.id) && !self.submitted.contains(&file.id) {
            self.mirror.refresh("ioctl", file.id)?;
            self.came_after = None;
        }
        self.sync(name, &file.path, scope(file.id, WHOLE), Some(Some(opened.inode())))
    }

    /// The real sync is skipped. `can_fail` has the file, if there is one.
    pub(super) fn sync(
        &mut self,
        name: &'static str,
        path: &Path,
        scope: Scope,
        can_fail: Option<Option<Inode>>,
    ) -> io::Result<Answer> {
        self.mirror.point(Moment::Sync, name, path)?;
        let Some(file) = can_fail.filter(|_| self.fails(Failure::Sync, path)) else {
            // When something was stored to a mapping is not known, so it may have been before this call.
            let came_after = self.came_after.filter(|_| !self.mirror.has_mappings());
            let late = came_after.map_or(0, |steps| self.recording().steps.len() - steps);
            self.mirror.push(name, path, Effect::Sync { scope, late });
            return Ok(Answer::Succeed(0));
        };
        // Linux would report the failure to each other user of the file too, and they may rely on that.
        let drops = file.is_some_and(|inode| is_opened_once(&self.threads, inode));
        self.mirror.push(name, path, if drops { Effect::FailedSync(scope) } else { Effect::Failed });
        Ok(Answer::Fail(libc::EIO))
    }

    pub(super) fn submitted(&mut self, tid: Tid, request: Request) -> io::Result<Option<Submitted>> {
        Ok(match request {
            Request::Write { write, buffers } => {
                self.subject(tid, write.fd, true)?.and_then(|(opened, file)| {
                    let parts = buffers.iter().map(|(address, length)| {
                        tid.read_bytes(*address, (*length).min(MAX_SUBMITTED) as usize)
                    });
                    let (bytes, start) = (parts.collect::<Option<Vec<_>>>()?.concat(), write.start(&opened));
                    self.submitted.insert(file.id);
                    Some(Submitted::Write { file, start, bytes, sync: sync_of(&opened, &write) })
                })
            }
            Request::Sync { fd } => self.subject(tid, fd, false)?.map(|(_, file)| Submitted::Sync(file)),
            Request::Other => None,
        })
    }

    /// The parts of files that are mapped at `addresses`. From now on they are read at each point.
    pub(super) fn map(&mut self, tid: Tid, addresses: Range<u64>) -> io::Result<Vec<(Subject, Range<u64>)>> {
        let mut parts = Vec::new();
        for (inode, path, range) in shared_files(tid, addresses)? {
            if self.view.medium(&path) == Medium::Disk
                && let Some(id) = self.mirror.mapped_file(inode, &path)?
            {
                self.mirror.map(id);
                parts.push((Subject { id, path }, range));
            }
        }
        Ok(parts)
    }

    pub(super) fn sync_mapped(&mut self, tid: Tid, addresses: Range<u64>) -> io::Result<Answer> {
        let parts = self.map(tid, addresses)?;
        let Some(path) = parts.first().map(|(file, _)| file.path.clone()) else { return Ok(Answer::Run) };
        self.mirror.point(Moment::Sync, "msync", &path)?;
        if !self.fails(Failure::Sync, &path) {
            // The kernel has yet to check the arguments.
            return Ok(self.watch(tid, "msync", Afterwards::SyncMapped(parts)));
        }
        for (file, range) in parts {
            self.mirror.push("msync", &file.path, Effect::FailedSync(Scope::Data(file.id, range)));
        }
        Ok(Answer::Fail(libc::EIO))
    }

    /// Records the sync that a call includes, if there is one.
    pub(super) fn synced(
        &mut self,
        name: &'static str,
        file: &Subject,
        scope: Option<Scope>,
    ) -> io::Result<()> {
        let Some(scope) = scope else { return Ok(()) };
        self.mirror.point(Moment::Sync, name, &file.path)?;
        self.mirror.push(name, &file.path, Effect::sync(scope));
        Ok(())
    }
}
