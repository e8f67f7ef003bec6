//! Tells a listener of the calls that do more to a file than append to it, before they are carried out.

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
        let tell = |edit: Option<Edit>| edit.and_then(&self.listener);
        let waiting = match calls::decode(call) {
            Some(FileCall::Write(write)) => vec![tell(of_write(tid, &write))],
            Some(FileCall::Resize { fd, size }) => vec![tell(of_descriptor(tid, fd, |_| size))],
            Some(FileCall::Allocate { fd, mode, start, .. }) if mode & !libc::FALLOC_FL_KEEP_SIZE != 0 => {
                vec![tell(of_descriptor(tid, fd, |_| start))]
            }
            Some(FileCall::Submit(requests)) => {
                let edit = |request: &Request| match request {
                    Request::Write { write, .. } => of_write(tid, write),
                    _ => None,
                };
                requests.iter().map(edit).map(tell).collect()
            }
            Some(FileCall::Name(call)) => vec![self.on_name(tid, &call)],
            _ => return false,
        };
        let waiting = Vec::from_iter(waiting.into_iter().flatten());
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

    fn on_name(&self, tid: Tid, call: &NameCall) -> Option<Box<dyn Send>> {
        // `size` is `None` if the file keeps its content.
        let opens = |name: Option<Name>, size: Option<u64>| {
            let Some(place) = name.and_then(|name| self.view.target(tid, name)) else {
                return size.and_then(|_| (self.listener)(Edit::Relinks));
            };
            let about = place.look().ok()?.filter(|about| about.is_file())?;
            let path = place.path.clone();
            (self.listener)(match size {
                Some(from) if from < about.len() => Edit::Overwrites { path, from },
                Some(_) => return None,
                None => Edit::Reopens { path, content: place.reach() },
            })
        };
        let place = |name: &Name| self.view.place(tid, *name);
        (self.listener)(match call {
            NameCall::Open { name, flags } => return opens(*name, (flags & libc::O_TRUNC != 0).then_some(0)),
            NameCall::Truncate { name, size } => return opens(Some(*name), Some(*size)),
            NameCall::MakeFolder(_) => return None,
            NameCall::MakeOther(_) | NameCall::Link { .. } => Edit::Relinks,
            NameCall::Remove(name) => of_names(&[place(name)])?,
            NameCall::Rename { from, to, .. } => of_names(&[place(from), place(to)])?,
        })
    }
}

fn of_write(tid: Tid, write: &Write) -> Option<Edit> {
    of_descriptor(tid, write.fd, |opened| write.start(opened))
}

fn of_descriptor(tid: Tid, fd: libc::c_int, start: impl Fn(&Opened) -> u64) -> Option<Edit> {
    let opened = Opened::find(tid, fd).ok()??;
    let from = Some(start(&opened)).filter(|from| *from < opened.about.len())?;
    Some(Edit::Overwrites { path: path_of(tid, &opened.link).ok()?, from })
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
