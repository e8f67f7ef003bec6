//! The calls that create, remove and rename files.

use std::io;
use std::path::PathBuf;

use super::{Afterwards, Recorder, Subject, is_cache};
use crate::linux::disk::calls::{Name, NameCall};
use crate::linux::disk::view::{Inode, Medium, Place};
use crate::linux::tracee::Tid;
use crate::record::{Change, Effect, Failure, Id, Moment, Naming, Step};

impl Recorder {
    pub(super) fn change_name(
        &mut self,
        tid: Tid,
        name: &'static str,
        call: NameCall,
    ) -> io::Result<Option<Afterwards>> {
        let place = |name: Name| self.view.place(tid, name);
        let on_disk =
            |place: Place| Some(place.path).filter(|path| place.medium == Medium::Disk && !is_cache(path));
        let target = |name: Name| self.view.target(tid, name);
        let mut linked = None;
        let (found, creates, size) = match call {
            NameCall::Rename { from, to, flags } => {
                let Some((from, to)) = place(from).zip(place(to)) else {
                    return Ok(Some(Afterwards::Unknown));
                };
                if to.medium == Medium::Memory {
                    return Ok(Some(Afterwards::AddToMemory(to)));
                }
                return self.rename(name, on_disk(from), on_disk(to), flags & libc::RENAME_EXCHANGE != 0);
            }
            NameCall::Open { name, flags } => {
                let Some(found) = name.and_then(target) else { return Ok(Some(Afterwards::Open)) };
                (found, flags & libc::O_CREAT != 0, (flags & libc::O_TRUNC != 0).then_some(0))
            }
            NameCall::Truncate { name, size } => {
                let Some(found) = target(name) else { return Ok(Some(Afterwards::Unknown)) };
                (found, false, Some(size))
            }
            NameCall::MakeFolder(name) | NameCall::MakeOther(name) => {
                let Some(found) = place(name) else { return Ok(Some(Afterwards::Unknown)) };
                (found, true, None)
            }
            NameCall::Link { from, to } => {
                let Some(found) = place(to) else { return Ok(Some(Afterwards::Unknown)) };
                linked = place(from)
                    .filter(|old| matches!(old.look(), Ok(Some(about)) if about.is_file()))
                    .and_then(on_disk);
                (found, true, None)
            }
            NameCall::Remove(name) => {
                let Some(found) = place(name) else { return Ok(Some(Afterwards::Unknown)) };
                self.memory.remove(&found);
                let is_there = found.look()?.is_some();
                let Some(path) = on_disk(found).filter(|_| is_there) else { return Ok(None) };
                self.mirror.know(&path)?;
                return Ok(Some(Afterwards::Remove(path)));
            }
        };
        let about = found.look()?;
        if found.medium == Medium::Memory && about.is_none() {
            return Ok(Some(Afterwards::AddToMemory(found)));
        }
        let Some(path) = on_disk(found) else { return Ok(None) };
        Ok(match (about, size) {
            (None, _) if creates => {
                self.mirror.know(&path).map(|_| Some(Afterwards::Create { path, linked }))?
            }
            (Some(about), Some(size)) if about.is_file() => match self.mirror.know(&path)? {
                Some(id) => Some(self.resize(name, Subject { id, path }, Inode::of(&about), size)?),
                None => Some(Afterwards::Unknown),
            },
            (Some(about), Some(_)) if about.is_symlink() && name != "truncate" => Some(Afterwards::Open),
            _ => None,
        })
    }

    /// The error of a call that is made to fail.
    pub(super) fn fail_name(&mut self, name: &'static str, call: &Afterwards) -> Option<libc::c_int> {
        let (failure, error, path, to) = match call {
            Afterwards::Create { path, .. } => (Failure::Create, libc::ENOSPC, path, None),
            Afterwards::Rename { from: Some(from), to: Some(to), .. } => {
                (Failure::Rename, libc::EIO, from, Some(to))
            }
            _ => return None,
        };
        self.fails(failure, to.unwrap_or(path)).then(|| {
            self.mirror.push_step(Step {
                call: name,
                path: path.clone(),
                to: to.cloned(),
                effect: Effect::Failed,
            });
            error
        })
    }

    /// A path is `None` if it is not on the disk.
    fn rename(
        &mut self,
        name: &'static str,
        from: Option<PathBuf>,
        to: Option<PathBuf>,
        exchanges: bool,
    ) -> io::Result<Option<Afterwards>> {
        let Some(shown) = to.as_ref().or(from.as_ref()) else { return Ok(None) };
        for path in from.iter().chain(&to) {
            self.mirror.know(path)?.into_iter().for_each(|object| self.mirror.touch(object));
        }
        self.mirror.point(Moment::Rename, name, shown)?;
        Ok(Some(Afterwards::Rename { from, to, exchanges }))
    }

    pub(super) fn renamed(
        &mut self,
        name: &'static str,
        from: Option<PathBuf>,
        to: Option<PathBuf>,
        exchanges: bool,
        is_certain: bool,
    ) -> io::Result<()> {
        let names = match (from, to) {
            (Some(from), Some(to)) if is_certain => {
                let (moved, replaced) = (self.mirror.know(&from)?, self.mirror.know(&to)?);
                // Between two names of one file, it does nothing.
                vec![(from, replaced.filter(|_| exchanges || moved == replaced)), (to, moved)]
            }
            (from, to) => {
                let look = |path: PathBuf| self.mirror.object_at(&path, None).map(|object| (path, object));
                from.into_iter().chain(to).map(look).collect::<io::Result<_>>()?
            }
        };
        self.name(name, names)
    }

    /// Records what is at these paths now.
    pub(super) fn name(&mut self, call: &'static str, paths: Vec<(PathBuf, Option<Id>)>) -> io::Result<()> {
        let mut names = Vec::new();
        for (path, object) in &paths {
            let (folder, name) = self.mirror.place(path)?;
            self.mirror.touch(folder);
            names.push(Naming { folder, name: name.to_owned(), object: *object });
            if let Some(object) = *object {
                self.mirror.moved(object, path);
                self.mirror.touch(object);
            }
        }
        let mut paths = paths.into_iter().map(|(path, _)| path);
        let (path, to) = (paths.next().unwrap_or_default(), paths.next());
        self.mirror.push_step(Step { call, path, to, effect: Effect::Change(Change::Names(names)) });
        Ok(())
    }
}
