//! Keeps a [`Recording`] in step with the real files.
//!
//! A file that was there before is read when the node first touches it, so a large program beside the data costs nothing.

use std::collections::{BTreeSet, HashMap};
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Instant;

use super::comparison::{self, differences};
use super::view::{Inode, hold};
use crate::record::{
    Attributes, Change, Content, Effect, Entry, Files, Id, Kills, Kind, Moment, PAGE, Point, Recording, Step,
    Tree,
};

const MAX_STEPS: usize = 100_000;
const MAX_POINTS: usize = 5_000;
const MAX_WRITTEN: u64 = 256 << 20;
/// Of a file that was there before.
const MAX_FOUND: u64 = 1 << 30;
/// Calls that set attributes are not seen. Of more objects than these, a point looks only at those that were touched.
const MAX_WATCHED: usize = 64;

/// A real file or folder. Holding it keeps its number from being reused.
struct Held {
    file: File,
    /// Its last known path.
    path: PathBuf,
}

#[derive(Default)]
pub(super) struct Mirror {
    root: PathBuf,
    recording: Recording,
    now: Tree,
    ids: HashMap<Inode, Id>,
    held: HashMap<Id, Held>,
    fixed: HashMap<PathBuf, Id>,
    /// The files that can change without a system call.
    mapped: BTreeSet<Id>,
    /// What was created or changed since the last point.
    touched: BTreeSet<Id>,
    weight: u64,
    kills: Option<Kills>,
    /// Whether `kills` has said so.
    is_killed: bool,
}

impl Mirror {
    /// `files` are there, below `root`.
    pub(super) fn new(root: PathBuf, files: &Files, kills: Kills) -> io::Result<Self> {
        let mut mirror = Self { root, kills: Some(kills), ..Self::default() };
        for (path, entry) in &files.0 {
            let (folder, name) = mirror.place(path)?;
            let object = match entry {
                Entry::Absent => None,
                Entry::File(_, content) => mirror.object_at(path, Some(content))?,
                _ => mirror.object_at(path, None)?,
            };
            mirror.was_there(folder, name, object);
        }
        Ok(mirror)
    }

    /// Whether the last point has been set. What the node touches is still noted, so that it can be set back.
    pub(super) fn is_over(&self) -> bool {
        self.recording.points.last().is_some_and(|point| point.moment == Moment::End)
    }

    pub(super) fn is_killed(&self) -> bool {
        self.is_killed
    }

    pub(super) fn has_mappings(&self) -> bool {
        !self.mapped.is_empty()
    }

    pub(super) fn recording(&self) -> &Recording {
        &self.recording
    }

    pub(super) fn into_recording(self) -> Recording {
        self.recording
    }

    fn real(&self, path: &Path) -> PathBuf {
        self.root.join(path.strip_prefix("/").unwrap_or(path))
    }

    pub(super) fn size(&self, file: Id) -> u64 {
        self.now.content(file).map_or(0, Content::size)
    }

    fn add(&mut self, kind: Kind, attributes: Attributes) -> Id {
        self.recording.initial.objects.push((kind.clone(), attributes.clone()));
        self.now.objects.push((kind, attributes));
        self.now.objects.len() - 1
    }

    fn was_there(&mut self, folder: Id, name: &OsStr, object: Option<Id>) {
        self.recording.initial.names.entry((folder, name.to_owned())).or_insert(object);
        self.now.names.insert((folder, name.to_owned()), object);
    }

    /// The folder of a path, and its last part.
    pub(super) fn place<'p>(&mut self, path: &'p Path) -> io::Result<(Id, &'p OsStr)> {
        let (parent, name) = path.parent().zip(path.file_name()).ok_or(io::ErrorKind::InvalidInput)?;
        Ok((self.folder(parent)?, name))
    }

    pub(super) fn folder(&mut self, path: &Path) -> io::Result<Id> {
        if let Some(id) = self.fixed.get(path) {
            return Ok(*id);
        }
        if path.parent().is_some() {
            let (above, name) = self.place(path)?;
            if !self.is_fixed(above) || self.now.names.contains_key(&(above, name.to_owned())) {
                return self.know(path)?.ok_or(io::ErrorKind::NotFound.into());
            }
        }
        let id = self.add(Kind::Fixed(path.to_owned()), Attributes::default());
        self.fixed.insert(path.to_owned(), id);
        Ok(id)
    }

    fn is_fixed(&self, id: Id) -> bool {
        matches!(self.now.objects[id].0, Kind::Fixed(_))
    }

    /// What is at `path`, which the node is about to change. If nothing is known of it, it is read, with all that is in it.
    pub(super) fn know(&mut self, path: &Path) -> io::Result<Option<Id>> {
        let (folder, name) = self.place(path)?;
        match self.now.names.get(&(folder, name.to_owned())) {
            Some(known) => Ok(*known),
            None => self.find(path, self.is_fixed(folder)),
        }
    }

    /// `is_original`: whether it must be like this again before the next start.
    fn find(&mut self, path: &Path, is_original: bool) -> io::Result<Option<Id>> {
        let (folder, name) = self.place(path)?;
        let object = self.object_at(path, None)?;
        self.was_there(folder, name, object);
        let entry = match object.map(|id| self.now.objects[id].clone()) {
            None => Entry::Absent,
            Some((Kind::File(content), attributes)) => Entry::File(attributes, content),
            Some((Kind::SymbolicLink(target), _)) => Entry::SymbolicLink(target),
            Some((Kind::Folder | Kind::Fixed(_), attributes)) => Entry::Folder(attributes),
        };
        let inner = object.filter(|_| matches!(entry, Entry::Folder(_)));
        if is_original {
            self.recording.found.0.insert(path.to_owned(), entry);
        }
        if let Some(inner) = inner {
            self.find_in(inner, path, is_original)?;
        }
        Ok(object)
    }

    fn find_in(&mut self, folder: Id, path: &Path, is_original: bool) -> io::Result<()> {
        for entry in fs::read_dir(self.real(path))? {
            let name = entry?.file_name();
            if !self.now.names.contains_key(&(folder, name.clone())) {
                self.find(&path.join(name), is_original)?;
            }
        }
        Ok(())
    }

    /// What is really at `path`, known or not. Sockets and the like count as nothing. `content` saves reading it.
    pub(super) fn object_at(&mut self, path: &Path, content: Option<&Content>) -> io::Result<Option<Id>> {
        let real = self.real(path);
        let about = match fs::symlink_metadata(&real) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            about => about?,
        };
        if about.is_symlink() {
            return Ok(Some(self.add(Kind::SymbolicLink(fs::read_link(real)?), Attributes::default())));
        }
        (about.is_file() || about.is_dir()).then(|| self.object(&real, &about, path, content)).transpose()
    }

    fn object(
        &mut self,
        link: &Path,
        about: &Metadata,
        path: &Path,
        content: Option<&Content>,
    ) -> io::Result<Id> {
        let inode = Inode::of(about);
        if let Some(id) = self.ids.get(&inode) {
            return Ok(*id);
        }
        let unreadable =
            || io::Error::other(format!("{} cannot be read, or too many files are open", path.display()));
        let file = match about.is_dir() {
            true => File::open(link)
                .or_else(|_| File::options().read(true).custom_flags(libc::O_PATH).open(link))?,
            false => hold(link, inode).ok_or_else(unreadable)?,
        };
        let kind = match content {
            _ if about.is_dir() => Kind::Folder,
            Some(content) => Kind::File(content.clone()),
            None if about.blocks() * 512 > MAX_FOUND => {
                return Err(io::Error::other(format!("{} has more than 1 GiB", path.display())));
            }
            None => Kind::File(comparison::read(&file)?),
        };
        let attributes = Attributes::of(&file)?;
        let id = match self.fixed.remove(path) {
            Some(id) => {
                self.recording.initial.objects[id] = (kind.clone(), attributes.clone());
                self.now.objects[id] = (kind, attributes);
                id
            }
            None => self.add(kind, attributes),
        };
        self.ids.insert(inode, id);
        self.held.insert(id, Held { file, path: path.to_owned() });
        Ok(id)
    }

    /// The file or folder to which `link` leads, and that has `path` if it has any.
    pub(super) fn opened(&mut self, link: &Path, about: &Metadata, path: &Path) -> io::Result<Id> {
        if about.is_dir() {
            return self.ids.get(&Inode::of(about)).copied().map_or_else(|| self.folder(path), Ok);
        }
        if about.nlink() > 0 && !self.ids.contains_key(&Inode::of(about)) {
            self.know(path)?;
        }
        self.object(link, about, path, None)
    }

    /// A mapped file, whose inode may be that of another layer of an overlay.
    pub(super) fn mapped_file(&mut self, inode: Inode, path: &Path) -> io::Result<Option<Id>> {
        self.ids.get(&inode).copied().map_or_else(|| self.know(path), |id| Ok(Some(id)))
    }

    /// `object` is now at `path`. An overlay may have copied it for that.
    pub(super) fn moved(&mut self, object: Id, path: &Path) {
        let real = self.real(path);
        if let Some(held) = self.held.get_mut(&object) {
            held.path = path.to_owned();
            let inode = fs::symlink_metadata(&real).map(|about| Inode::of(&about));
            if let Some(inode) = inode.ok().filter(|inode| self.ids.insert(*inode, object).is_none())
                && let Some(file) = hold(&real, inode)
            {
                held.file = file;
            }
        }
    }

    pub(super) fn map(&mut self, file: Id) {
        self.mapped.insert(file);
    }

    pub(super) fn is_mapped(&self, file: Id) -> bool {
        self.mapped.contains(&file)
    }

    pub(super) fn touch(&mut self, object: Id) {
        self.touched.insert(object);
    }

    pub(super) fn push(&mut self, call: &'static str, path: &Path, effect: Effect) {
        self.push_step(Step { call, path: path.to_owned(), to: None, effect });
    }

    pub(super) fn push_step(&mut self, step: Step) {
        if let Effect::Change(change) = &step.effect {
            self.now.apply(change);
        }
        if !self.is_over() {
            self.weight += step.weight();
            self.recording.steps.push(step);
        }
    }

    /// Records that `bytes` will be at `offset`.
    pub(super) fn write(&mut self, call: &'static str, path: &Path, file: Id, offset: u64, bytes: &[u8]) {
        let Some(content) = self.now.content(file) else { return };
        let (range, size) = (offset..offset + bytes.len() as u64, content.size());
        let sectors = content.differences(offset, bytes);
        self.push(call, path, Effect::Change(Change::Write { file, range, size, sectors }));
    }

    /// Records what a call has written to `range`, or to as much of it as the file has.
    pub(super) fn written(
        &mut self,
        call: &'static str,
        path: &Path,
        file: Id,
        range: Range<u64>,
    ) -> io::Result<()> {
        let (Some(content), Some(held)) = (self.now.content(file), self.held.get(&file)) else {
            return Ok(());
        };
        let range = range.start..range.end.min(held.file.metadata()?.len()).max(range.start);
        let (size, sectors) = (content.size(), differences(content, &held.file, range.clone())?);
        self.push(call, path, Effect::Change(Change::Write { file, range, size, sectors }));
        Ok(())
    }

    /// Records a change of the size, and returns whether there was one.
    pub(super) fn resized(&mut self, call: &'static str, file: Id) -> io::Result<bool> {
        let (Some(content), Some(held)) = (self.now.content(file), self.held.get(&file)) else {
            return Ok(false);
        };
        let (from, to, path) = (content.size(), held.file.metadata()?.len(), held.path.clone());
        if from != to {
            self.push(call, &path, Effect::Change(Change::Resize { file, from, to }));
        }
        Ok(from != to)
    }

    /// Records whatever else has changed in a file, page by page, and returns whether anything has.
    pub(super) fn refresh(&mut self, call: &'static str, file: Id) -> io::Result<bool> {
        let is_resized = self.resized(call, file)?;
        let (Some(content), Some(held)) = (self.now.content(file), self.held.get(&file)) else {
            return Ok(false);
        };
        let (size, path) = (content.size(), held.path.clone());
        let changed = differences(content, &held.file, 0..size)?;
        for page in changed.chunk_by(|one, next| one.offset / PAGE == next.offset / PAGE) {
            let range = page[0].offset..page[page.len() - 1].range().end;
            self.push(
                call,
                &path,
                Effect::Change(Change::Write { file, range, size, sectors: page.to_vec() }),
            );
        }
        Ok(is_resized || !changed.is_empty())
    }

    /// Sets a crash point, or the last one if the record is as long as it may be.
    pub(super) fn point(&mut self, moment: Moment, call: &'static str, path: &Path) -> io::Result<()> {
        if self.is_over() {
            return Ok(());
        }
        for file in self.mapped.clone() {
            self.refresh("store", file)?;
        }
        if self.held.len() <= MAX_WATCHED || matches!(moment, Moment::Stop | Moment::End) {
            self.touched.extend(self.held.keys());
        }
        for object in std::mem::take(&mut self.touched) {
            let Some(held) = self.held.get(&object) else { continue };
            let (attributes, path) = (Attributes::of(&held.file)?, held.path.clone());
            if attributes != self.now.objects[object].1 {
                self.push("chmod", &path, Effect::Change(Change::Attributes(object, attributes)));
            }
        }
        let steps = self.recording.steps.len();
        self.recording.limit = self.limit();
        let (moment, call, path) = if self.recording.limit.is_some() {
            (Moment::End, "", Path::new(""))
        } else {
            (moment, call, path)
        };
        let point = Point { moment, call, path: path.to_owned(), steps, at: Instant::now() };
        self.is_killed |= self.kills.as_mut().is_some_and(|kills| kills(&point));
        self.recording.points.push(point);
        Ok(())
    }

    /// The limit that the record has reached.
    pub(super) fn limit(&self) -> Option<String> {
        match () {
            () if self.recording.steps.len() >= MAX_STEPS => Some(format!("{MAX_STEPS} calls")),
            () if self.recording.points.len() >= MAX_POINTS => Some(format!("{MAX_POINTS} crash points")),
            () => (self.weight >= MAX_WRITTEN).then(|| format!("{} MiB of writes", MAX_WRITTEN >> 20)),
        }
    }

    /// A file that differs from the record, other than those for which `is_excused` holds. A record that lacks a write would
    /// blame the node for having lost it.
    pub(super) fn unseen(&mut self, is_excused: impl Fn(Id) -> bool) -> io::Result<Option<PathBuf>> {
        for file in (0..self.now.objects.len()).filter(|file| !is_excused(*file)) {
            if !self.is_mapped(file) && self.refresh("store", file)? {
                return Ok(self.held.get(&file).map(|held| held.path.clone()));
            }
        }
        Ok(None)
    }

    /// Takes in all that is in `folder` and all known files, whoever has changed them, and forgets the points so far.
    pub(super) fn take_in(&mut self, folder: &Path) -> io::Result<()> {
        let id = self.folder(folder)?;
        self.find_in(id, folder, true)?;
        for object in 0..self.now.objects.len() {
            self.refresh("store", object)?;
            self.touch(object);
        }
        let folders = self.now.files().0.into_iter().filter(|(_, entry)| matches!(entry, Entry::Folder(_)));
        for (path, _) in folders {
            let id = self.folder(&path)?;
            self.find_in(id, &path, false)?;
        }
        self.recording.points.retain(|point| point.moment == Moment::End);
        Ok(())
    }
}
