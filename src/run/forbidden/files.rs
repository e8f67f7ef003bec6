//! Finds the log files of one node, and searches them before anything can take a line out of them.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracer::{Edit, Tracer};

use super::output::forbidden;
use super::reader::{self, Mark, Reader};
use super::symlinks::Symlinks;
use crate::run::plan::NodePlan;
use histories::history::recorder::Recorder;
use workload::LogRule;
use workload::fault::tree::{self, Readable, Root};

/// How often files are read if nothing edits them.
const PERIOD: Duration = Duration::from_secs(1);

pub struct LogFiles {
    node: String,
    /// Those that name files.
    rules: Vec<LogRule>,
    roots: Vec<Root>,
    recorder: Arc<Recorder>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// By device and inode. A file that was a log once stays one until it is removed.
    logs: BTreeMap<(u64, u64), Log>,
    /// The ends of the files that were there before the run, by their names.
    old: Vec<(PathBuf, Mark)>,
    links: Symlinks,
    /// The rules, by their places, for which a file was written.
    met: BTreeSet<usize>,
    /// The number of [`Editing`]s.
    edits: usize,
    last_search: Option<Instant>,
    /// A link that a rule names and that leads out of the node's files, with its target.
    stray: Option<(PathBuf, PathBuf)>,
    /// Why a line may have been missed.
    failure: Option<String>,
}

struct Log {
    reader: Reader,
    rules: BTreeSet<usize>,
    /// As the node sees them, at the last search that found any.
    names: Vec<PathBuf>,
}

impl Log {
    /// Whether it may be the file at `path`, which may begin where the node's files are mounted.
    fn may_be(&self, path: &Path) -> bool {
        self.names.iter().any(|name| name.file_name() == path.file_name())
    }
}

/// While it lasts, log files may be rewritten. They were searched when it began, and are again at its end.
pub struct Editing(Arc<LogFiles>, Option<Edit>);

impl Drop for Editing {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        if let Some(Edit::Overwrites { path, from }) = &self.1 {
            state.logs.values_mut().filter(|log| log.may_be(path)).for_each(|log| log.reader.rewind(*from));
        }
        self.0.search_in(&mut state, false);
        state.edits -= 1;
    }
}

/// The paths by which a pattern may mean a file: its own and those through links, also before a rotation.
fn names(path: &Path, links: &Symlinks) -> Vec<PathBuf> {
    const SEPARATORS: [char; 3] = ['.', '-', '_'];
    let mut names = links.names(path);
    for name in names.clone() {
        // Rotation appends a number or a date.
        let text = name.to_string_lossy();
        let stem =
            text.trim_end_matches(|letter: char| letter.is_ascii_digit() || SEPARATORS.contains(&letter));
        names.push(stem.into());
        // A link to `out` says nothing of `out2`.
        if let Some(at) = text[stem.len()..].find(SEPARATORS) {
            names.extend(links.names(text[..stem.len() + at].as_ref()));
        }
    }
    names
}

impl LogFiles {
    /// Must be called before the node's first start, when its files are in place. `None`: no rule names a file.
    pub fn watch(
        node: &NodePlan,
        roots: &[Root],
        tracer: Option<&Tracer>,
        recorder: &Arc<Recorder>,
    ) -> Option<Arc<Self>> {
        let rules: Vec<LogRule> = node.forbid_in_log.iter().filter(|it| it.file.is_some()).cloned().collect();
        let tracer = tracer.filter(|_| !rules.is_empty())?;
        let (node, recorder) = (node.process.id.clone(), Arc::clone(recorder));
        let files = Arc::new(Self { node, rules, roots: roots.to_vec(), recorder, state: Mutex::default() });
        {
            let mut state = files.state.lock();
            for (path, name) in files.list(&mut state) {
                if !files.rules_for(&name, &state.links).is_empty() {
                    state.old.extend(old_end(&path).map(|mark| (name, mark)));
                }
            }
        }
        let listener = Arc::clone(&files);
        tracer.report_edits(Box::new(move |edit| Some(Box::new(listener.before(edit)?))));
        Some(files)
    }

    /// For a change of the node's files that its tracer does not see.
    pub fn edit(self: &Arc<Self>) -> Editing {
        self.begin(&mut self.state.lock(), None)
    }

    fn begin(self: &Arc<Self>, state: &mut State, edit: Option<Edit>) -> Editing {
        self.search_in(state, false);
        state.edits += 1;
        Editing(Arc::clone(self), edit)
    }

    /// A search lists all files of the node, so the edits of its data must not cause one.
    fn before(self: &Arc<Self>, edit: Edit) -> Option<Editing> {
        let mut state = self.state.lock();
        let is_known = |state: &State, path: &Path| state.logs.values().any(|log| log.may_be(path));
        let may_be_log = |path: &PathBuf| {
            is_known(&state, path)
                || state.links.may_lead_to(path)
                || !self.rules_for(path, &state.links).is_empty()
        };
        let matters = match &edit {
            Edit::Reopens { path, .. } => !is_known(&state, path) && may_be_log(path),
            Edit::Overwrites { path, .. } => may_be_log(path),
            Edit::Unlinks(paths) => paths.iter().any(may_be_log),
            Edit::Relinks => true,
        };
        let editing = matters.then(|| self.begin(&mut state, Some(edit.clone())))?;
        // A file of an image becomes one of the node's own when it is opened, with all its old lines.
        if let Edit::Reopens { path, content } = edit
            && !is_known(&state, &path)
            && state.old.iter().all(|(known, _)| *known != path)
        {
            state.old.extend(old_end(&content).map(|mark| (path, mark)));
        }
        Some(editing)
    }

    pub fn poll(&self) {
        let mut state = self.state.lock();
        if state.last_search.is_none_or(|last| last.elapsed() >= PERIOD) {
            self.search_in(&mut state, false);
        }
    }

    /// Searches what is new. `has_ended`: no line will be completed.
    pub fn search(&self, has_ended: bool) {
        self.search_in(&mut self.state.lock(), has_ended);
    }

    fn rules_for(&self, path: &Path, links: &Symlinks) -> BTreeSet<usize> {
        let names = names(path, links);
        let is_meant = |rule: &LogRule| rule.file.iter().any(|it| names.iter().any(|name| it.matches(name)));
        (0..self.rules.len()).filter(|place| is_meant(&self.rules[*place])).collect()
    }

    /// The node's regular files. Its links go into `state`.
    fn list(&self, state: &mut State) -> Vec<Root> {
        let Readable { files, links } = tree::readable(&self.roots).unwrap_or_else(|error| {
            state.failure = Some(format!("the files of {} could not be searched: {error}", self.node));
            Readable::default()
        });
        let links = Symlinks(links.into_iter().collect());
        let patterns = self.rules.iter().flat_map(|rule| &rule.file);
        let stray = links.leading_out().find(|(link, target)| {
            names(link, &links).iter().any(|name| patterns.clone().any(|pattern| pattern.leads_through(name)))
                && !files.iter().any(|(_, name)| name.starts_with(target))
        });
        state.stray = stray.map(|(link, target)| (link.clone(), target));
        state.links = links;
        files
    }

    fn search_in(&self, state: &mut State, has_ended: bool) {
        let failure = |name: &Path, why: &dyn std::fmt::Display| {
            Some(format!("{} of {} could not be searched: {why}", name.display(), self.node))
        };
        let mut named = BTreeSet::new();
        for (path, name) in self.list(state) {
            match self.follow(state, &path, &name, &mut named) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    state.failure = failure(&name, &error)
                }
                _ => {}
            }
        }
        let now = self.recorder.elapsed().as_secs_f64();
        state.logs.retain(|_, Log { reader, rules, names }| {
            if reader.is_rewritten() {
                reader.rewind(0);
                if state.edits == 0 {
                    let why = "it was truncated or overwritten by a command or through a mapping, which may have erased lines unseen";
                    state.failure = failure(&names[0], &why);
                }
            }
            let is_removed = reader.is_removed();
            let forbidden = forbidden(&self.node, rules.iter().map(|at| &self.rules[*at]), &self.recorder);
            if let Err(error) = reader.read(&forbidden, now, has_ended || is_removed) {
                state.failure = failure(&names[0], &error);
            }
            if reader.is_written() {
                state.met.extend(rules.iter());
            }
            !is_removed
        });
        state.last_search = Some(Instant::now());
    }

    /// Notes the file at `path`, if it is a log. `named`: the logs that this search has come across.
    fn follow(
        &self,
        state: &mut State,
        path: &Path,
        name: &Path,
        named: &mut BTreeSet<(u64, u64)>,
    ) -> io::Result<()> {
        let (about, rules) = (path.symlink_metadata()?, self.rules_for(name, &state.links));
        let inode = (about.dev(), about.ino());
        let log = match state.logs.entry(inode) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(_) if rules.is_empty() => return Ok(()),
            Entry::Vacant(place) => {
                let file = reader::open(path)?;
                // The node may just have put another file there, which the next search finds.
                if file.metadata()?.ino() != inode.1 {
                    return Ok(());
                }
                let old = state.old.iter().filter(|(old, _)| old.ends_with(name)).map(|(_, mark)| mark);
                place.insert(Log {
                    reader: Reader::new(file, old),
                    rules: BTreeSet::new(),
                    names: Vec::new(),
                })
            }
        };
        if named.insert(inode) {
            log.names.clear();
        }
        log.names.push(name.to_owned());
        log.rules.extend(rules);
        Ok(())
    }

    /// Searches the files of all nodes a last time. The error says why that has not shown them to be free of forbidden lines.
    pub fn conclude(all: &[&Arc<Self>]) -> Result<(), String> {
        all.iter().for_each(|files| files.search(true));
        let (mut asked, mut met) = (BTreeSet::new(), BTreeSet::new());
        for files in all {
            let (state, node) = (files.state.lock(), &files.node);
            state.failure.clone().map_or(Ok(()), Err)?;
            if let Some((link, target)) = &state.stray {
                return Err(format!(
                    "{} of {node}, which `forbid-in-log` names, was not searched: it is a symbolic link to {}, where {node} has \
                     written no file of its own; without `file`, its output is searched",
                    link.display(),
                    target.display()
                ));
            }
            let pattern = |rule: &LogRule| rule.file.as_ref().map(ToString::to_string);
            asked.extend(files.rules.iter().filter(|rule| !rule.is_optional).filter_map(pattern));
            met.extend(state.met.iter().filter_map(|place| pattern(&files.rules[*place])));
        }
        asked.difference(&met).next().map_or(Ok(()), |file| {
            Err(format!("no node has written a file {file}, which `forbid-in-log` names; `optional = true` there allows that"))
        })
    }
}

fn old_end(path: &Path) -> Option<Mark> {
    Mark::at_end(&reader::open(path).ok()?).ok()
}
