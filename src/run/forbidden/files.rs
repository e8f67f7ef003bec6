//! Searches the log files of one node, before anything can take a line out of them.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracer::{Edit, Tracer};

use super::finder::Finder;
use super::reader::Reader;
use crate::run::plan::NodePlan;
use cluster::{Forbidden, Search};
use histories::history::printed::ForbiddenLine;
use histories::history::recorder::Recorder;
use workload::LogRule;
use workload::fault::tree::Root;

/// How often files are read if nothing edits them.
const PERIOD: Duration = Duration::from_secs(1);
/// A node may go on writing to a log that was removed. Each holds a descriptor, so only those that grew last are followed.
const MAX_REMOVED: usize = 32;

/// A handle for the run and the node's tracers.
#[derive(Clone)]
pub struct LogFiles(Arc<Mutex<Logs>>);

struct Logs {
    node: String,
    finder: Finder,
    recorder: Arc<Recorder>,
    /// By device and inode. A file that was a log once stays one.
    logs: BTreeMap<(u64, u64), Log>,
    /// The rules, by their places, for which the node has written a file.
    met: BTreeSet<usize>,
    /// The number of [`Editing`]s.
    edits: usize,
    /// Of those, the ones that take bytes away, and the ones that write what looks forbidden.
    erasing: usize,
    suspect: usize,
    last_listing: Instant,
    /// Why the search does not show the files to be free of forbidden lines.
    failure: Option<String>,
}

struct Log {
    reader: Reader,
    rules: BTreeSet<usize>,
    /// All that it has had, as the node sees them. There is at least one.
    names: Vec<PathBuf>,
    /// `None`: it is as it was before the run.
    written: Option<Instant>,
}

impl Log {
    /// Whether it may be the file at `path`, which may begin where the node's files are mounted.
    fn may_be(&self, path: &Path) -> bool {
        self.names.iter().any(|name| name.file_name() == path.file_name())
    }
}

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
            None => logs.logs.values_mut().for_each(|log| log.reader.go_to(u64::MAX)),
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

/// The first match of each rule, of those with these places, in what `read` searches.
fn matches(
    (rules, places): (&[LogRule], &BTreeSet<usize>),
    read: impl FnOnce(&Forbidden) -> io::Result<()>,
) -> io::Result<Vec<ForbiddenLine>> {
    let (tell, told) = std::sync::mpsc::channel();
    let patterns = places.iter().map(|place| rules[*place].pattern.clone()).collect();
    read(&Forbidden { patterns, listener: Box::new(move |line| _ = tell.send(line)) })?;
    Ok(told.try_iter().collect())
}

fn stale(node: &str, name: &Path, line: &ForbiddenLine) -> String {
    format!(
        "{} of {node} had a line that matches `{}` before the run, which could not be told from a new one; remove that file",
        name.display(),
        line.pattern
    )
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
        let mut logs = Logs {
            node: node.process.id.clone(),
            finder: Finder::new(rules, roots.to_vec(), originals),
            recorder: Arc::clone(recorder),
            logs: BTreeMap::new(),
            met: BTreeSet::new(),
            edits: 0,
            erasing: 0,
            suspect: 0,
            last_listing: Instant::now(),
            failure: None,
        };
        logs.find_all();
        for Log { reader, rules, names, written } in logs.logs.values_mut() {
            let old = matches((&logs.finder.rules, rules), |forbidden| reader.read(forbidden, 0.0, true));
            if let Some(line) = old.unwrap_or_default().first() {
                return Err(stale(&logs.node, &names[0], line));
            }
            *written = None;
        }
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

    fn before(&self, edit: Edit) -> Option<Editing> {
        let mut logs = self.0.lock();
        let paths = match &edit {
            Edit::Changes { path, .. } | Edit::Maps(path) => std::slice::from_ref(path),
            Edit::Unlinks(paths) => paths,
            Edit::Relinks => &[],
        };
        let is_known = |logs: &Logs, path: &Path| logs.logs.values().any(|log| log.may_be(path));
        if !paths.is_empty()
            && !paths.iter().any(|path| is_known(&logs, path) || logs.finder.may_be_log(path))
        {
            return None;
        }
        let (erased, is_suspect) = match &edit {
            Edit::Changes { replaced, data, .. } => {
                (replaced.as_ref(), data().is_none_or(|it| logs.looks_forbidden(&it)))
            }
            _ => (None, false),
        };
        if matches!(edit, Edit::Changes { .. }) && erased.is_none() && !is_suspect {
            return None;
        }
        if paths.is_empty() {
            logs.find_all()
        } else {
            logs.find(paths)
        }
        match &edit {
            Edit::Changes { path, .. } | Edit::Maps(path) if !is_known(&logs, path) => {
                if is_suspect && !logs.finder.rules_for(path).is_empty() {
                    logs.fail(
                        path,
                        &"it is not among the node's own files, and got what may be a forbidden line",
                    );
                }
                return None;
            }
            Edit::Maps(path) => {
                logs.fail(path, &"it is mapped into memory, where lines can be overwritten unseen");
                return None;
            }
            // The kernel carries out the calls of two threads in either order.
            Edit::Changes { path, .. }
                if is_suspect && logs.erasing > 0 || erased.is_some() && logs.suspect > 0 =>
            {
                logs.fail(
                    path,
                    &"a line that may be forbidden was written while a log was truncated or overwritten",
                );
            }
            _ => {}
        }
        // A line without an end will get none.
        logs.read(|log| erased.is_some_and(|bytes| log.may_be(&paths[0]) && log.reader.would_lose(bytes)));
        logs.edits += 1;
        logs.erasing += usize::from(erased.is_some());
        logs.suspect += usize::from(is_suspect);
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

impl Logs {
    fn fail(&mut self, name: &Path, why: &dyn std::fmt::Display) {
        self.failure = Some(format!("{} of {} could not be searched: {why}", name.display(), self.node));
    }

    /// Whether `data` would be forbidden if it were whole lines.
    fn looks_forbidden(&self, data: &[u8]) -> bool {
        let found = matches((&self.finder.rules, &(0..self.finder.rules.len()).collect()), |forbidden| {
            let mut search = Search::default();
            String::from_utf8_lossy(data).lines().for_each(|line| search.part(forbidden, 0.0, line, true));
            Ok(())
        });
        found.is_ok_and(|lines| !lines.is_empty())
    }

    fn find_all(&mut self) {
        self.last_listing = Instant::now();
        match self.finder.list() {
            Ok(files) => files.iter().for_each(|file| self.follow(file)),
            Err(error) => self.fail("the files".as_ref(), &error),
        }
    }

    /// Follows the files at these paths, of which the first exists. A listing of all files at each rotation would slow the node down.
    fn find(&mut self, paths: &[PathBuf]) {
        for (place, path) in paths.iter().enumerate() {
            match self.finder.locate(path) {
                Some(file) => self.follow(&file),
                None if place == 0 => return self.find_all(),
                None => {}
            }
        }
    }

    /// Notes the file, if it is a log.
    fn follow(&mut self, file: &Root) {
        match self.try_follow(file) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => self.fail(&file.1, &error),
            _ => {}
        }
    }

    fn try_follow(&mut self, (path, name): &Root) -> io::Result<()> {
        let (about, rules) = (path.symlink_metadata()?, self.finder.rules_for(name));
        let log = match self.logs.entry((about.dev(), about.ino())) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(_) if rules.is_empty() => return Ok(()),
            Entry::Vacant(place) => {
                let reader = Reader::open(path)?;
                // The node may just have put another file there, which the next search finds.
                if reader.inode()? != *place.key() {
                    return Ok(());
                }
                place.insert(Log {
                    reader,
                    rules: BTreeSet::new(),
                    names: Vec::new(),
                    written: Some(Instant::now()),
                })
            }
        };
        if !log.names.contains(name) {
            log.names.push(name.clone());
        }
        log.rules.extend(rules);
        Ok(())
    }

    /// Searches what is new in the logs that are known. `is_final`: whether the last line of one will not be completed.
    fn read(&mut self, is_final: impl Fn(&Log) -> bool) {
        let mut logs = std::mem::take(&mut self.logs);
        let removed = logs.iter().filter(|(_, log)| log.reader.is_removed());
        let removed = histories::sorted(removed.map(|(inode, log)| (log.written, *inode)));
        let dropped = &removed[..removed.len().saturating_sub(MAX_REMOVED)];
        logs.retain(|inode, log| {
            if log.reader.is_rewritten() {
                log.reader.go_to(0);
                if self.edits == 0 {
                    self.fail(&log.names[0], &"something that is not traced has rewritten it");
                }
            }
            let is_dropped = dropped.iter().any(|(_, other)| other == inode);
            let is_final = is_dropped || is_final(log);
            self.record(log, |reader, forbidden, now| reader.read(forbidden, now, is_final));
            !is_dropped
        });
        self.logs = logs;
    }

    fn read_again(&mut self, path: &Path, bytes: &Range<u64>) {
        let mut logs = std::mem::take(&mut self.logs);
        for log in logs.values_mut().filter(|log| log.may_be(path) && !log.reader.is_removed()) {
            log.written = Some(Instant::now());
            self.record(log, |reader, forbidden, now| reader.read_again(bytes, forbidden, now));
        }
        self.logs = logs;
    }

    /// Records the forbidden lines that `read` finds in `log`.
    fn record(&mut self, log: &mut Log, read: impl FnOnce(&mut Reader, &Forbidden, f64) -> io::Result<()>) {
        let (before, now) = (log.reader.searched(), self.recorder.elapsed().as_secs_f64());
        let found = matches((&self.finder.rules, &log.rules), |it| read(&mut log.reader, it, now));
        if log.reader.searched() != before {
            log.written = Some(Instant::now());
        }
        self.met.extend(log.rules.iter().filter(|_| log.written.is_some()));
        for line in found.map_err(|error| self.fail(&log.names[0], &error)).unwrap_or_default() {
            let has_line = |original: &PathBuf| {
                let read = |forbidden: &Forbidden| Reader::open(original)?.read(forbidden, now, true);
                let old = matches((&self.finder.rules, &log.rules), read).unwrap_or_default();
                old.iter().any(|old| old.pattern == line.pattern)
            };
            match log.names.iter().find(|name| self.finder.originals(name).iter().any(has_line)) {
                Some(name) => self.failure = Some(stale(&self.node, name, &line)),
                None => _ = self.recorder.forbidden(&self.node, &line),
            }
        }
    }
}
