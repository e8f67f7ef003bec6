//! Follows the log files of one node, and records their forbidden lines.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use super::finder::Finder;
use super::reader::Reader;
use cluster::{Forbidden, Search};
use histories::history::printed::ForbiddenLine;
use histories::history::recorder::Recorder;
use workload::LogRule;
use workload::fault::tree::Root;

/// A node may go on writing to a log that was removed. Each holds a descriptor, so only those that grew last are followed.
const MAX_REMOVED: usize = 32;

pub(super) struct Logs {
    pub node: String,
    pub finder: Finder,
    recorder: Arc<Recorder>,
    /// By device and inode. A file that was a log once stays one.
    logs: BTreeMap<(u64, u64), Log>,
    /// The rules, by their places, for which the node has written a file.
    pub met: BTreeSet<usize>,
    /// The number of edits under way.
    pub edits: usize,
    /// Of those, the ones that take bytes away, and the ones that write what looks forbidden.
    pub erasing: usize,
    pub suspect: usize,
    pub last_listing: Instant,
    /// Why the search does not show the files to be free of forbidden lines.
    pub failure: Option<String>,
}

pub(super) struct Log {
    pub reader: Reader,
    rules: BTreeSet<usize>,
    /// All that it has had, as the node sees them. There is at least one.
    names: Vec<PathBuf>,
    /// `None`: it is as it was before the run.
    written: Option<Instant>,
}

impl Log {
    /// Whether it may be the file at `path`, which may begin where the node's files are mounted.
    pub fn may_be(&self, path: &Path) -> bool {
        self.names.iter().any(|name| name.file_name() == path.file_name())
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

impl Logs {
    /// Reads the logs that are there before the run. The error says which has a forbidden line already.
    pub fn new(node: String, finder: Finder, recorder: Arc<Recorder>) -> Result<Self, String> {
        let mut logs = Logs {
            node,
            finder,
            recorder,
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
        Ok(logs)
    }

    pub fn knows(&self, path: &Path) -> bool {
        self.logs.values().any(|log| log.may_be(path))
    }

    /// Leaves unsearched what the logs have now.
    pub fn skip(&mut self) {
        self.logs.values_mut().for_each(|log| log.reader.go_to(u64::MAX));
    }

    pub fn fail(&mut self, name: &Path, why: &dyn std::fmt::Display) {
        self.failure = Some(format!("{} of {} could not be searched: {why}", name.display(), self.node));
    }

    /// Whether `data` would be forbidden if it were whole lines.
    pub fn looks_forbidden(&self, data: &[u8]) -> bool {
        let found = matches((&self.finder.rules, &(0..self.finder.rules.len()).collect()), |forbidden| {
            let mut search = Search::default();
            String::from_utf8_lossy(data).lines().for_each(|line| search.part(forbidden, 0.0, line, true));
            Ok(())
        });
        found.is_ok_and(|lines| !lines.is_empty())
    }

    pub fn find_all(&mut self) {
        self.last_listing = Instant::now();
        match self.finder.list() {
            Ok(files) => files.iter().for_each(|file| self.follow(file)),
            Err(error) => self.fail("the files".as_ref(), &error),
        }
    }

    /// Follows the files at these paths, of which the first exists. A listing of all files at each rotation would slow the node down.
    pub fn find(&mut self, paths: &[PathBuf]) {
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
    pub fn read(&mut self, is_final: impl Fn(&Log) -> bool) {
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

    pub fn read_again(&mut self, path: &Path, bytes: &Range<u64>) {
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
