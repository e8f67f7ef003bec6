//! Repeats a simulated run in a temporary folder, and compares each step and each event with the original.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::record::{self, Record};
use super::session::Session;
use crate::folder::{Folder, HISTORY};
use crate::options::Options;
use reports::shorten;
use simulator::{Ending, Job};

/// The most changes that are named.
const NAMED: usize = 5;
const USUAL_CAUSES: &str = "It may depend on files that the run has left outside its folder, or on a source of chance that `harness manual simulated-time` lists";

/// A simulated run.
pub struct Original {
    folder: Folder,
    record: Record,
}

/// A replay that was verified as far as it went. Its processes and files are removed when it is dropped.
pub struct Replay {
    pub steps: u64,
    pub events: usize,
    pub is_stopped: bool,
    session: Session,
    scratch: TempDir,
}

/// A stopped process of a node.
pub struct Frozen {
    pub node: String,
    pub pid: i32,
    pub command: String,
}

impl Original {
    pub fn open(folder: &Path) -> Result<Self, String> {
        let file = folder.join(record::FILE_NAME);
        let read = || {
            io::Result::Ok(Self {
                folder: Folder::at(folder.canonicalize()?),
                record: serde_json::from_slice(&fs::read(&file)?)?,
            })
        };
        let expected = "expected the files of a simulated run that came to its end";
        let original = read().map_err(|error| format!("{}: {error}; {expected}", file.display()))?;
        let workload = fs::read_to_string(original.folder.workload()).unwrap_or_default();
        secrets::reveal(&workload).map_err(|name| {
            format!("the secret {name} is not stored, and was not found; expected it in the environment variable {name}")
        })?;
        let [history, schedule] = [HISTORY, simulator::SCHEDULE].map(|name| folder.join(name));
        let is_whole = schedule.metadata().is_ok_and(|about| about.len() == original.record.steps);
        let wrong = (!history.is_file()).then_some(history).or((!is_whole).then_some(schedule));
        wrong.map_or(Ok(original), |file| {
            Err(format!("{} is missing or incomplete; {expected}", file.display()))
        })
    }

    /// `stop_at`: a time of the history, in ns. `None`: the user has interrupted it.
    ///
    /// # Errors
    /// What has changed, or where it diverged.
    pub fn replay(&self, stop_at: Option<u64>, options: &Options) -> Result<Option<Replay>, String> {
        self.repeat(stop_at, options).map_err(|why| match &self.record.other_variables()[..] {
            names @ [_, ..] if why.starts_with("the replay diverged") => {
                format!(
                    "{why}\nThese variables are not stored, and differ from those of the run: {}",
                    names.join(", ")
                )
            }
            _ => why,
        })
    }

    fn repeat(&self, stop_at: Option<u64>, options: &Options) -> Result<Option<Replay>, String> {
        let Self { folder, record } = self;
        let changes = record.changes(folder);
        if !changes.is_empty() {
            let more = if changes.len() > NAMED {
                format!("; and {} more", changes.len() - NAMED)
            } else {
                String::new()
            };
            return Err(format!(
                "the run cannot be replayed: {}{more}",
                changes[..changes.len().min(NAMED)].join("; ")
            ));
        }
        let scratch =
            self.scratch().map_err(|error| format!("no folder for the replay can be made: {error}"))?;
        let job = Job {
            is_scratch: true,
            expected: Some(folder.root().join(simulator::SCHEDULE)),
            stop_at: stop_at.map(|ns| record.began_ns.saturating_add(ns)),
            ..record.job(scratch.path())
        };
        let mut session =
            Session::start(&job).map_err(|error| format!("the simulator cannot be started: {error}"))?;
        let Some(report) = session.report(options)? else { return Ok(None) };
        let (steps, seconds) = (report.steps, report.now.saturating_sub(record.began_ns) as f64 / 1e9);
        let diverged = |how: &str| {
            Err(format!(
                "the replay diverged at {seconds:.6} s, in step {steps} of {}: {how}. {USUAL_CAUSES}",
                record.steps
            ))
        };
        let is_stopped = match &report.ending {
            Ending::Diverged(call) => {
                return diverged(&format!(
                    "the call of {call} is not the step of the run, though any program may have caused that"
                ));
            }
            Ending::Refused(why) => return diverged(why),
            Ending::Exited if steps != record.steps => return diverged("it ended there"),
            Ending::Exited if record::hash(&report) != record.hash => {
                return diverged("its steps have another hash");
            }
            Ending::Exited => false,
            Ending::Stopped => true,
        };
        let events = same_events(&folder.history(), &scratch.path().join(HISTORY), is_stopped)?;
        Ok(Some(Replay { steps, events, is_stopped, session, scratch }))
    }

    /// Beside the original if possible, since what nodes can do with files depends on the file system.
    fn scratch(&self) -> io::Result<TempDir> {
        let beside = TempDir::with_prefix_in(".replay", self.folder.root().with_file_name(""));
        let scratch = beside.or_else(|_| TempDir::with_prefix("harness-replay"))?;
        let folder = Folder::at(scratch.path().to_owned());
        fs::DirBuilder::new().mode(0o700).create(folder.nodes())?;
        fs::copy(self.folder.workload(), folder.workload()).map(|_| scratch)
    }
}

/// The number of events of the replay, if the original has the same.
fn same_events(original: &Path, replayed: &Path, may_be_shorter: bool) -> Result<usize, String> {
    let lines = |path: &Path| {
        File::open(path).into_iter().flat_map(|file| BufReader::new(file).split(b'\n').map_while(Result::ok))
    };
    let (mut original, mut replayed, mut count) = (lines(original), lines(replayed), 0);
    loop {
        match (original.next(), replayed.next()) {
            (was, None) if was.is_none() || may_be_shorter => return Ok(count),
            (was, is) if was == is => count += 1,
            (was, is) => {
                let [was, is] = [was, is].map(|line| {
                    line.map_or("nothing".to_owned(), |line| {
                        shorten::text(&String::from_utf8_lossy(&line)).to_string()
                    })
                });
                return Err(format!(
                    "the replay diverged at line {} of {HISTORY}. {USUAL_CAUSES}\n  run:    {was}\n  replay: {is}",
                    count + 1
                ));
            }
        }
    }
}

impl Replay {
    /// The folder with the nodes' files and logs.
    pub fn nodes(&self) -> PathBuf {
        Folder::at(self.scratch.path().to_owned()).nodes()
    }

    pub fn frozen(&self) -> Vec<Frozen> {
        let words = |pid, name| {
            Some(String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/{name}")).ok()?).into_owned())
        };
        let frozen = |pid| {
            let environment = words(pid, "environ")?;
            let node = environment
                .split('\0')
                .find_map(|pair| pair.strip_prefix(cluster::NODE_VARIABLE)?.strip_prefix('='))?;
            Some(Frozen { node: node.to_owned(), pid, command: words(pid, "cmdline")?.replace('\0', " ") })
        };
        let mut all = Vec::from_iter(
            cluster::family(self.session.pid().cast_signed())
                .into_iter()
                .flatten()
                .map(|process| process.pid)
                .filter_map(frozen),
        );
        all.sort_by(|one, other| one.node.cmp(&other.node));
        all
    }
}
