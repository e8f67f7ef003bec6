//! Decides when the log files of one node are searched: before anything can take a line out of them, and at the end.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tracer::{Edit, Tracer};

use super::finder::Finder;
use super::logs::Logs;
use crate::prepare::plan::NodePlan;
use histories::history::recorder::Recorder;
use workload::LogRule;
use workload::fault::tree::Root;

/// How often files are read if nothing edits them.
const PERIOD: Duration = Duration::from_secs(1);

/// A handle for the run and the node's tracers.
#[derive(Clone)]
pub struct LogFiles(Arc<Mutex<Logs>>);

/// While it lasts, log files may be rewritten. They were searched when it began.
pub struct Editing {
    files: LogFiles,
    /// `None`: the harness changes them.
    edit: Option<Edit>,
    is_suspect: bool,
}

impl Drop for Editing {
    fn drop(&mut self) {
        let mut logs = self.files.0.lock();
        match &self.edit {
            // What a fault makes of a line is not the node's.
            None => logs.skip(),
            Some(Edit::Changes { path, replaced: Some(bytes), .. }) => {
                logs.read_again(path, bytes);
                logs.erasing -= 1;
            }
            Some(Edit::Changes { .. }) => {}
            Some(Edit::Unlinks(paths)) => logs.find(&paths[1..]),
            Some(_) => logs.find_all(),
        }
        logs.suspect -= usize::from(self.is_suspect);
        logs.edits -= 1;
    }
}

impl LogFiles {
    /// Must be called before the node's first start, when its files are in place. `None`: no rule names a file.
    ///
    /// # Errors
    /// A log has a forbidden line already.
    pub fn watch<'a>(
        node: &NodePlan,
        roots: &[Root],
        tracers: impl Iterator<Item = &'a Arc<Tracer>>,
        recorder: &Arc<Recorder>,
    ) -> Result<Option<Self>, String> {
        let rules = Vec::from_iter(node.forbid_in_log.iter().filter(|rule| rule.file.is_some()).cloned());
        if rules.is_empty() {
            return Ok(None);
        }
        let originals = node.process.container.as_ref().map_or("/".into(), |it| it.image.root.clone());
        let finder = Finder::new(rules, roots.to_vec(), originals);
        let logs = Logs::new(node.process.id.clone(), finder, Arc::clone(recorder))?;
        let files = Self(Arc::new(Mutex::new(logs)));
        for (tracer, files) in tracers.map(|tracer| (tracer, files.clone())) {
            tracer.report_edits(Box::new(move |edit| Some(Box::new(files.before(edit)?))));
        }
        Ok(Some(files))
    }

    /// For a fault that changes the files of the node while it is down.
    pub fn edit(&self) -> Editing {
        self.search(true);
        self.0.lock().edits += 1;
        Editing { files: self.clone(), edit: None, is_suspect: false }
    }

    /// Searches the logs before a call that may change them. `None`: its end need not be awaited.
    fn before(&self, edit: Edit) -> Option<Editing> {
        let mut logs = self.0.lock();
        let mut is_suspect = false;
        match &edit {
            Edit::Changes { path, replaced, data } if logs.may_be_log(path) => {
                is_suspect = data().is_none_or(|it| logs.looks_forbidden(&it));
                if !begin_change(&mut logs, path, replaced.as_ref(), is_suspect) {
                    return None;
                }
            }
            Edit::Maps(path) if logs.may_be_log(path) => {
                logs.find(std::slice::from_ref(path));
                if logs.knows(path) {
                    logs.fail(path, &"it is mapped into memory, where lines can be overwritten unseen");
                }
                return None;
            }
            Edit::Unlinks(paths) if paths.iter().any(|path| logs.may_be_log(path)) => {
                logs.find(paths);
                logs.read(|_| false);
            }
            Edit::Relinks => {
                logs.find_all();
                logs.read(|_| false);
            }
            _ => return None,
        }
        logs.edits += 1;
        Some(Editing { files: self.clone(), edit: Some(edit), is_suspect })
    }

    pub fn poll(&self) {
        if self.0.lock().last_listing.elapsed() >= PERIOD {
            self.search(false);
        }
    }

    /// Searches what is new. `has_ended`: no line will be completed.
    pub fn search(&self, has_ended: bool) {
        let mut logs = self.0.lock();
        logs.find_all();
        logs.read(|_| has_ended);
    }

    /// Searches the files of all nodes a last time. The error says why that has not shown them to be free of forbidden lines.
    pub fn conclude(all: &[&Self]) -> Result<(), String> {
        all.iter().for_each(|files| files.search(true));
        let (mut asked, mut met) = (BTreeSet::new(), BTreeSet::new());
        for files in all {
            let Logs { node, finder, met: places, failure, .. } = &*files.0.lock();
            failure.clone().map_or(Ok(()), Err)?;
            if let Some((link, target)) = &finder.stray {
                return Err(format!(
                    "{} of {node}, which `forbid-in-log` names, was not searched: it is a symbolic link to {}, where {node} has \
                     written no file of its own; without `file`, its output is searched",
                    link.display(),
                    target.display()
                ));
            }
            let pattern = |rule: &LogRule| rule.file.as_ref().map(ToString::to_string);
            asked.extend(finder.rules.iter().filter(|rule| !rule.is_optional).filter_map(pattern));
            met.extend(places.iter().filter_map(|place| pattern(&finder.rules[*place])));
        }
        asked.difference(&met).next().map_or(Ok(()), |file| {
            Err(format!("no node has written a file {file}, which `forbid-in-log` names; `optional = true` there allows that"))
        })
    }
}

/// Prepares for a write or a truncation, which `is_suspect` if it writes what looks forbidden. Returns whether it matters to the search.
fn begin_change(logs: &mut Logs, path: &Path, erased: Option<&Range<u64>>, is_suspect: bool) -> bool {
    if erased.is_none() && !is_suspect {
        return false;
    }
    logs.find(&[path.to_owned()]);
    if !logs.knows(path) {
        if is_suspect && !logs.finder.rules_for(path).is_empty() {
            logs.fail(path, &"it is not among the node's own files, and got what may be a forbidden line");
        }
        return false;
    }
    // The kernel carries out the calls of two threads in either order.
    if is_suspect && logs.erasing > 0 || erased.is_some() && logs.suspect > 0 {
        logs.fail(path, &"a line that may be forbidden was written while a log was truncated or overwritten");
    }
    // A line without an end will get none.
    logs.read(|log| erased.is_some_and(|bytes| log.may_be(path) && log.reader.would_lose(bytes)));
    logs.erasing += usize::from(erased.is_some());
    logs.suspect += usize::from(is_suspect);
    true
}
