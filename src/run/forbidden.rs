//! Searches the nodes' output and their log files for the lines that `forbid-in-log` forbids.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::machines::NodeMachines;
use super::plan::{ClusterPlan, NodePlan};
use super::symlinks::Symlinks;
use cluster::{Cluster, Forbidden, Search};
use histories::history::recorder::Recorder;
use workload::LogRule;
use workload::fault::tree::Readable;

/// How often files are read. A node that ends has its files read at once, before a fault changes them.
const PERIOD: Duration = Duration::from_secs(1);
/// A longer line is searched in parts of this many bytes.
const PART_BYTES: u64 = 1 << 16;

fn forbidden<'a>(
    node: &str,
    rules: impl Iterator<Item = &'a LogRule>,
    recorder: &Arc<Recorder>,
) -> Forbidden {
    let (recorder, id) = (Arc::clone(recorder), node.to_owned());
    let record = move |line| _ = recorder.forbidden(&id, &line);
    Forbidden { patterns: rules.map(|rule| rule.pattern.clone()).collect(), listener: Box::new(record) }
}

/// Has forbidden lines recorded by the threads that read the node's output, so that none is missed when the run ends.
pub(super) fn watch_output(node: &NodePlan, cluster: &Cluster, recorder: &Arc<Recorder>) {
    let rules = node.forbid_in_log.iter().filter(|rule| rule.file.is_none());
    if rules.clone().next().is_some() {
        cluster.forbid_in_log(&node.process.id, forbidden(&node.process.id, rules, recorder));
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

/// The parts of a run that a search of files needs.
#[derive(Clone, Copy)]
pub(super) struct Searched<'a> {
    pub plan: &'a ClusterPlan,
    pub machines: &'a NodeMachines,
    pub recorder: &'a Arc<Recorder>,
}

/// How far the log files have been read.
#[derive(Debug, Default)]
pub(super) struct LogFiles {
    /// By node and inode, so that a file that is rotated stays the same.
    read: BTreeMap<(String, u64), Progress>,
    /// By node and inode: the files of the last search, with their names. They stay open, so that their last lines can be read after
    /// a rotation has compressed or removed them.
    open: BTreeMap<String, BTreeMap<u64, (File, Vec<PathBuf>)>>,
    /// The patterns of files of which one was seen.
    seen: Vec<String>,
    /// By node.
    links: BTreeMap<String, Symlinks>,
    /// By node: a link that a pattern names, and that led out of its files at the last search.
    strays: BTreeMap<String, Option<(PathBuf, PathBuf)>>,
    last: Option<Instant>,
    error: Option<String>,
}

#[derive(Debug, Default)]
struct Progress {
    /// The bytes up to the end of its last whole line.
    length: u64,
    /// That line, which tells it from a file that was written anew.
    tail: Vec<u8>,
    search: Search,
}

impl LogFiles {
    pub fn poll(&mut self, run: Searched<'_>) {
        if self.last.is_none_or(|last| last.elapsed() >= PERIOD) {
            run.plan.nodes.iter().for_each(|node| self.search(run, node, false));
            self.last = Some(Instant::now());
        }
    }

    /// Searches what is new in the files of `node`. `has_ended`: no line will be completed.
    pub fn search(&mut self, run: Searched<'_>, node: &NodePlan, has_ended: bool) {
        let id = &node.process.id;
        if node.forbid_in_log.iter().all(|rule| rule.file.is_none()) {
            return;
        }
        let Readable { written, links } = match run.machines.readable(id) {
            Ok(readable) => readable,
            Err(error) => {
                return self.error = Some(format!("the files of {id} could not be searched: {error}"));
            }
        };
        let patterns = node.forbid_in_log.iter().flat_map(|rule| &rule.file);
        let known = self.links.entry(id.clone()).or_default();
        known.update(links);
        let stray = known.leading_out().find(|(link, target)| {
            names(link, known).iter().any(|name| patterns.clone().any(|pattern| pattern.leads_through(name)))
                && !written.iter().any(|(_, name)| name.starts_with(target))
        });
        self.strays.insert(id.clone(), stray.map(|(link, target)| (link.clone(), target)));
        let rules_for = |names: &[PathBuf]| -> Vec<&LogRule> {
            let is_meant =
                |rule: &&LogRule| rule.file.iter().any(|file| names.iter().any(|name| file.matches(name)));
            node.forbid_in_log.iter().filter(is_meant).collect()
        };
        let failure =
            |name: &Path, error| Some(format!("{} of {id} could not be searched: {error}", name.display()));
        let mut open = BTreeMap::<u64, (File, Vec<PathBuf>)>::new();
        for (path, name) in written {
            let names = names(&name, known);
            if rules_for(&names).is_empty() {
                continue;
            }
            let file =
                File::options().read(true).custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK).open(path);
            match file.and_then(|file| Ok((file.metadata()?.ino(), file))) {
                Ok((inode, file)) => open.entry(inode).or_insert((file, Vec::new())).1.extend(names),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => self.error = failure(&name, error),
            }
        }
        let mut gone = self.open.remove(id).unwrap_or_default();
        gone.retain(|inode, _| !open.contains_key(inode));
        for (file, names) in gone.values().chain(open.values()) {
            let rules = rules_for(names);
            let files = rules.iter().flat_map(|rule| &rule.file).map(ToString::to_string);
            self.seen = histories::sorted(files.chain(self.seen.drain(..)));
            let forbidden = forbidden(id, rules.into_iter(), run.recorder);
            if let Err(error) = self.read((id, file), &forbidden, run.recorder.elapsed(), has_ended) {
                self.error = failure(&names[0], error);
            }
        }
        self.open.insert(id.clone(), open);
    }

    fn read(
        &mut self,
        (node, mut file): (&str, &File),
        forbidden: &Forbidden,
        now: Duration,
        has_ended: bool,
    ) -> io::Result<()> {
        let about = file.metadata()?;
        let progress = self.read.entry((node.to_owned(), about.ino())).or_default();
        let mut tail = vec![0; progress.tail.len()];
        let is_there = file.read_exact_at(&mut tail, progress.length - progress.tail.len() as u64).is_ok();
        if about.len() < progress.length || !is_there || tail != progress.tail {
            *progress = Progress::default();
        }
        file.seek(SeekFrom::Start(progress.length))?;
        // A node may write faster than this reads.
        let (mut lines, mut part) = (BufReader::new(file.take(about.len() - progress.length)), Vec::new());
        while (&mut lines).take(PART_BYTES).read_until(b'\n', &mut part)? > 0 {
            let is_whole = part.ends_with(b"\n") || has_ended && (part.len() as u64) < PART_BYTES;
            if !is_whole && (part.len() as u64) < PART_BYTES {
                break;
            }
            let text = String::from_utf8_lossy(&part);
            progress.search.part(forbidden, now.as_secs_f64(), text.trim_end_matches(['\r', '\n']), is_whole);
            progress.length += part.len() as u64;
            progress.tail = std::mem::take(&mut part);
        }
        Ok(())
    }

    /// Searches all files a last time. The error says why that has not shown them to be free of forbidden lines.
    pub fn conclude(&mut self, run: Searched<'_>) -> Result<(), String> {
        run.plan.nodes.iter().for_each(|node| self.search(run, node, true));
        let rules =
            run.plan.nodes.iter().flat_map(|node| &node.forbid_in_log).filter(|rule| !rule.is_optional);
        let mut files = rules.flat_map(|rule| &rule.file).map(ToString::to_string);
        let missing = files.find(|file| !self.seen.contains(file)).map(|file| {
            format!("no node has written a file {file}, which `forbid-in-log` names; `optional = true` there allows that")
        });
        let stray = self.strays.iter().find_map(|(node, stray)| {
            let (link, target) = stray.as_ref().map(|(link, target)| (link.display(), target.display()))?;
            Some(format!(
                "{link} of {node}, which `forbid-in-log` names, was not searched: it is a symbolic link to {target}, where {node} has \
                 written no file of its own; without `file`, its output is searched"
            ))
        });
        self.error.take().or(stray).or(missing).map_or(Ok(()), Err)
    }
}
