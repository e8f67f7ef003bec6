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
use super::reader::{Matches, Reader};
use cluster::{Pattern, Search};
use histories::history::printed::ForbiddenLine;
use histories::history::recorder::Recorder;
use workload::fault::tree::Root;

/// A node may go on writing to a log that was removed. Each holds a descriptor, so only those that grew last are followed.
const MAX_REMOVED: usize = 32;

pub(super) struct Logs {
    pub node: String,
    pub finder: Finder,
    /// Those of all rules.
    patterns: Vec<Pattern>,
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
    /// The places of the rules that name it, and their patterns. Both only grow, as its search remembers patterns by position.
    rules: Vec<usize>,
    patterns: Vec<Pattern>,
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
            patterns: finder.rules.iter().map(|rule| rule.pattern.clone()).collect(),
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
        for Log { reader, patterns, names, written, .. } in logs.logs.values_mut() {
            if let Some(line) = reader.read(patterns, 0.0, true).unwrap_or_default().first() {
                return Err(stale(&logs.node, &names[0], line));
            }
            *written = None;
        }
        Ok(logs)
    }

    pub fn knows(&self, path: &Path) -> bool {
        self.logs.values().any(|log| log.may_be(path))
    }

    pub fn may_be_log(&self, path: &Path) -> bool {
        self.knows(path) || self.finder.may_be_log(path)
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
        let has_match = |line: &str| !Search::default().part(&self.patterns, 0.0, line, true).is_empty();
        String::from_utf8_lossy(data).lines().any(has_match)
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
                    rules: Vec::new(),
                    patterns: Vec::new(),
                    names: Vec::new(),
                    written: Some(Instant::now()),
                })
            }
        };
        if !log.names.contains(name) {
            log.names.push(name.clone());
        }
        for place in rules {
            if !log.rules.contains(&place) {
                log.rules.push(place);
                log.patterns.push(self.patterns[place].clone());
            }
        }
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
            self.record(log, |reader, patterns, now| reader.read(patterns, now, is_final));
            !is_dropped
        });
        self.logs = logs;
    }

    pub fn read_again(&mut self, path: &Path, bytes: &Range<u64>) {
        let mut logs = std::mem::take(&mut self.logs);
        for log in logs.values_mut().filter(|log| log.may_be(path) && !log.reader.is_removed()) {
            log.written = Some(Instant::now());
            self.record(log, |reader, patterns, now| reader.read_again(bytes, patterns, now));
        }
        self.logs = logs;
    }

    /// Records the forbidden lines that `read` finds in `log`.
    fn record(&mut self, log: &mut Log, read: impl FnOnce(&mut Reader, &[Pattern], f64) -> Matches) {
        let (before, now) = (log.reader.searched(), self.recorder.elapsed().as_secs_f64());
        let found = read(&mut log.reader, &log.patterns, now);
        if log.reader.searched() != before {
            log.written = Some(Instant::now());
        }
        self.met.extend(log.rules.iter().filter(|_| log.written.is_some()));
        for line in found.map_err(|error| self.fail(&log.names[0], &error)).unwrap_or_default() {
            let has_line = |original: &PathBuf| {
                let old = Reader::open(original).and_then(|mut it| it.read(&log.patterns, now, true));
                old.unwrap_or_default().iter().any(|old| old.pattern == line.pattern)
            };
            match log.names.iter().find(|name| self.finder.originals(name).iter().any(has_line)) {
                Some(name) => self.failure = Some(stale(&self.node, name, &line)),
                None => _ = self.recorder.forbidden(&self.node, &line),
            }
        }
    }
}
