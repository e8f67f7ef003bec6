//! Tells a listener of the calls that change files or their names, before they are carried out.

use std::collections::HashMap;
use std::path::PathBuf;

use super::calls::{self, FileCall, Name, NameCall, Request, Write};
use super::view::{Opened, Place, View, path_of};
use crate::linux::tracee::{Call, Tid};
use crate::settings::{Edit, EditListener, Untouched};

pub(in crate::linux) struct Edits {
    listener: EditListener,
    view: View,
    /// What the listener has returned for the calls that have not ended.
    running: HashMap<Tid, Vec<Box<dyn Send>>>,
}

impl Edits {
    pub(in crate::linux) fn new(listener: EditListener) -> Self {
        Self { listener, view: View::new(Untouched::default()), running: HashMap::new() }
    }

    /// Whether the listener waits for the end of this call.
    pub(in crate::linux) fn on_call(&mut self, call: &Call) -> bool {
        let tid = call.tid;
        // A call that was held back or skipped may have ended unseen.
        self.on_end(tid);
        let edits = match calls::decode(call) {
            Some(FileCall::Submit(requests)) => {
                let edit = |request: &Request| match request {
                    Request::Write { write, buffers } => of_write(tid, write, Some(buffers.clone())),
                    _ => None,
                };
                requests.iter().filter_map(edit).collect()
            }
            Some(FileCall::Write(write)) => Vec::from_iter(of_write(tid, &write, calls::sources(call))),
            call => Vec::from_iter(call.and_then(|call| self.edit(tid, call))),
        };
        let waiting = Vec::from_iter(edits.into_iter().filter_map(&self.listener));
        let is_awaited = !waiting.is_empty();
        if is_awaited {
            self.running.insert(tid, waiting);
        }
        is_awaited
    }

    /// The call of this thread has ended, or the thread itself.
    pub(in crate::linux) fn on_end(&mut self, tid: Tid) {
        self.running.remove(&tid);
    }

    fn edit(&self, tid: Tid, call: FileCall) -> Option<Edit> {
        let place = |name| self.view.place(tid, name);
        match call {
            FileCall::Resize { fd, size } => cut_open(tid, fd, size),
            FileCall::Allocate { fd, mode, start, .. } if mode & !libc::FALLOC_FL_KEEP_SIZE != 0 => {
                cut_open(tid, fd, start)
            }
            // A mapping for reading can be made writable later.
            FileCall::Map { fd } | FileCall::MapToRead { fd } => {
                let opened = Opened::find(tid, fd).ok()?.filter(Opened::is_writable)?;
                path_of(tid, &opened.link).ok().map(Edit::Maps)
            }
            FileCall::Name(NameCall::Open { name, flags }) if flags & libc::O_TRUNC != 0 => {
                self.cut(tid, name, 0)
            }
            FileCall::Name(NameCall::Truncate { name, size }) => self.cut(tid, Some(name), size),
            FileCall::Name(NameCall::MakeOther(_) | NameCall::Link { .. }) => Some(Edit::Relinks),
            FileCall::Name(NameCall::Remove(name)) => of_names(&[place(name)]),
            FileCall::Name(NameCall::Rename { from, to, .. }) => of_names(&[place(from), place(to)]),
            _ => None,
        }
    }

    fn cut(&self, tid: Tid, name: Option<Name>, size: u64) -> Option<Edit> {
        let Some(place) = name.and_then(|name| self.view.target(tid, name)) else {
            return Some(Edit::Relinks);
        };
        // Also an empty one: a write may be under way.
        place.look().ok()?.filter(|about| about.is_file())?;
        Some(cuts(place.path, size))
    }
}

fn of_write(tid: Tid, write: &Write, sources: Option<Vec<(u64, u64)>>) -> Option<Edit> {
    /// More is not copied from the node.
    const MAX_BYTES: u64 = 1 << 24;
    let opened = Opened::find(tid, write.fd).ok()??;
    let (start, sources) = (write.start(&opened), sources.filter(|_| write.length <= MAX_BYTES));
    let data = move || {
        let parts =
            sources.as_ref()?.iter().map(|(address, length)| tid.read_bytes(*address, *length as usize));
        Some(parts.collect::<Option<Vec<_>>>()?.concat())
    };
    let replaced = (start < opened.about.len()).then(|| start..start.saturating_add(write.length));
    Some(Edit::Changes { path: path_of(tid, &opened.link).ok()?, replaced, data: Box::new(data) })
}

fn cut_open(tid: Tid, fd: libc::c_int, size: u64) -> Option<Edit> {
    let opened = Opened::find(tid, fd).ok()??;
    Some(cuts(path_of(tid, &opened.link).ok()?, size))
}

fn cuts(path: PathBuf, size: u64) -> Edit {
    Edit::Changes { path, replaced: Some(size..u64::MAX), data: Box::new(|| Some(Vec::new())) }
}

/// Of the removal of one name, or a rename from one to another.
fn of_names(places: &[Option<Place>]) -> Option<Edit> {
    let mut paths = Vec::<PathBuf>::new();
    for place in places {
        let Some(place) = place else { return Some(Edit::Relinks) };
        match place.look() {
            Ok(None) if paths.is_empty() => return None,
            // Only an empty folder can be removed.
            Ok(Some(about)) if about.is_dir() && places.len() == 1 => return None,
            Ok(about) if about.as_ref().is_none_or(|it| !it.is_dir() && !it.is_symlink()) => {
                paths.push(place.path.clone());
            }
            _ => return Some(Edit::Relinks),
        }
    }
    Some(Edit::Unlinks(paths))
}
