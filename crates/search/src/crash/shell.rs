//! Runs plain commands on a rig, in the place of a node.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tracer::FileSystem;
use tracer::record::{Content, Effect, Entry, Files, Pattern, SECTOR, Sector, Timeline};

use super::commands::{Commands, OUTPUT, Output, Prepared, outputs};
use super::life::{Life, Origin, State};
use super::state::{Manner, Recovered, Verdict};
use super::symptom::{Symptom, error_lines, gist};
use super::tester::{Stop, Tester};
use super::transcript::Transcript;
use crate::kind::ViolationKind;
use config::units::show_duration;
use run::rig::{Ran, Step, Watch};

const MAX_OUTPUT: usize = 16 << 20;
/// A check may take so many times as long as it does without a crash, and at least this long.
const PATIENCE: (u32, Duration) = (10, Duration::from_secs(10));
/// The most lines of its output that a finding quotes.
const QUOTED: usize = 4;
/// The most files that are taken away one by one, to see whether the check can fail.
const MAX_REMOVED: usize = 50;

/// The standard output of `--run`. A file would be emptied by a command that opens `/dev/stdout`.
struct Pipe {
    file: File,
    output: Output,
}

impl Pipe {
    fn new(path: &Path) -> std::io::Result<Self> {
        if !path.exists() {
            nix::unistd::mkfifo(path, nix::sys::stat::Mode::S_IRWXU)?;
        }
        let file = File::options().read(true).write(true).custom_flags(libc::O_NONBLOCK).open(path)?;
        Ok(Self { file, output: Output::default() })
    }

    /// Reads all that has been printed, and returns how much that is.
    fn drain(&mut self) -> usize {
        // It ends with the error that no more is there.
        let _ = (&self.file).take(MAX_OUTPUT as u64).read_to_end(&mut self.output.bytes);
        self.output.bytes.len()
    }
}

/// Why a search does not begin.
pub enum Obstacle {
    /// The user's commands fail without a crash.
    Usage(String),
    Broken(String),
}

impl From<String> for Obstacle {
    fn from(why: String) -> Self {
        Self::Broken(why)
    }
}

/// How a command has ended, and its last words. Completes its name.
fn ending(ran: &Ran) -> String {
    let how = match ran.status {
        Some(status) => format!("ended with {status}"),
        None => format!("had not ended after {}", show_duration(Duration::from_secs(ran.took.as_secs()))),
    };
    let first = error_lines(&ran.log).start.min(ran.log.len().saturating_sub(QUOTED));
    let last = ran.log[first..ran.log.len().min(first + QUOTED)].join(" ⏎ ");
    if last.is_empty() { how } else { format!("{how}: `{last}`") }
}

fn has_succeeded(ran: &Ran) -> bool {
    ran.status.is_some_and(|status| status.code == Some(0))
}

/// How long a check may take after a crash, if it `ran` so without one.
fn patience(ran: &Ran) -> Duration {
    PATIENCE.1.max(ran.took * PATIENCE.0)
}

impl Tester<'_> {
    fn output_file(&self) -> PathBuf {
        outputs(self.common.scratch).join(self.number.to_string())
    }

    /// Runs `line` on `files`, where the file of the output has `printed`.
    fn shell(
        &mut self,
        (line, printed): (&str, &[u8]),
        files: (Files, bool),
        watch: Option<Watch>,
        (within, stop): (Duration, Stop<'_>),
    ) -> Result<Ran, String> {
        let (output, home) = (self.output_file(), self.home().0);
        std::fs::write(&output, printed).map_err(|error| format!("{}: {error}", output.display()))?;
        // Where a crash has damaged its repository, git would go on with that of the user, in which this folder may lie.
        let env = [(OUTPUT, output.as_path()), ("GIT_CEILING_DIRECTORIES", home.parent().unwrap_or(&home))];
        let env = BTreeMap::from(env.map(|(name, path)| (name.to_owned(), path.display().to_string())));
        let (argv, is_tested) = (["sh", "-c", line].map(str::to_owned).to_vec(), watch.is_some());
        self.on(files, watch.unwrap_or_default(), |rig, start| {
            rig.run_command(Step { start, argv, env, is_tested, within, stop })
        })
    }

    /// Runs `--setup`, and tries the check on what it has left.
    pub fn prepare(&mut self, commands: &Commands, stop: Stop<'_>) -> Result<(), Obstacle> {
        let limit = (self.common.time, stop);
        let ran = self.shell(
            (commands.setup.as_deref().unwrap_or(":"), b""),
            (Files::default(), false),
            None,
            limit,
        )?;
        let recording = &ran.lived.recording;
        if !has_succeeded(&ran) {
            return Err(Obstacle::Usage(format!("--setup {}", ending(&ran))));
        } else if let Some(limit) = &recording.limit {
            return Err(Obstacle::Usage(format!(
                "--setup makes more than {limit}, which is all that can be recorded"
            )));
        }
        let timeline = Timeline::new(recording, FileSystem::default());
        let files = timeline.crash(recording, recording.points.len() - 1).files(&Default::default());
        let checked = self.shell((&commands.check, b""), (files.clone(), false), None, limit)?;
        if !has_succeeded(&checked) {
            return Err(Obstacle::Usage(format!(
                "--check fails without any crash: before --run, it {}\nA crash can come before --run has done anything, so the \
                 check must accept that. ${OUTPUT} names a file with what --run had printed by then.",
                ending(&checked)
            )));
        }
        self.common.prepared.get_or_init(|| Prepared { files, check_within: patience(&checked) });
        Ok(())
    }

    /// Also returns how `--run` has failed, if it has.
    pub fn record_command(
        &mut self,
        commands: &Commands,
        origin: Origin,
        Watch { fails, mut kills }: Watch,
        stop: Stop<'_>,
    ) -> Result<(Life, Option<String>), String> {
        let path = self.output_file().with_extension("pipe");
        let pipe =
            Arc::new(Mutex::new(Pipe::new(&path).map_err(|error| format!("{}: {error}", path.display()))?));
        let read = Arc::clone(&pipe);
        let kills = move |point: &tracer::record::Point| {
            let mut pipe = read.lock();
            let length = pipe.drain();
            pipe.output.lengths.push(length);
            kills(point)
        };
        let files = self.common.prepared.get().map(|it| it.files.clone()).unwrap_or_default();
        // The substitution also waits for what runs in the background, which inherits the descriptor 9.
        let [run, path] =
            [commands.run.clone(), path.display().to_string()].map(|it| shell_words::quote(&it).into_owned());
        let line = format!("exit \"$(sh -c {run} 9>&1 >{path}; echo $?)\"");
        let (watch, stop) =
            (Watch { fails, kills: Box::new(kills) }, &|| pipe.lock().drain() > MAX_OUTPUT || stop());
        let ran = self.shell((&line, b""), (files, false), Some(watch), (self.common.time, stop))?;
        let output = std::mem::take(&mut pipe.lock().output);
        let failure = match output.bytes.len() > MAX_OUTPUT {
            true => Some(format!("--run prints more than {} MiB", MAX_OUTPUT >> 20)),
            false => {
                (!has_succeeded(&ran)).then(|| format!("--run fails without any crash: it {}", ending(&ran)))
            }
        };
        let transcript = (Transcript::default(), ran.lived.epoch);
        let mut life =
            Life::new((origin, ran.lived), transcript, &Default::default(), &self.common.subject.workload);
        life.output = Some(output);
        Ok((life, failure))
    }

    /// Tries the check after `run`, which has just ended. Returns why a search could find nothing, if that is so.
    pub fn try_check(
        &mut self,
        commands: &Commands,
        run: &Arc<Life>,
        stop: Stop<'_>,
    ) -> Result<Option<String>, Obstacle> {
        let end = State::new(run, run.last_point(), Pattern::All);
        let (files, printed) = (end.crash().files(&end.lost), end.printed());
        let time = self.common.time;
        let mut check = |files, within| self.shell((&commands.check, printed), files, None, (within, stop));
        let ran = check((files.clone(), run.recording.limit.is_none()), time)?;
        if !has_succeeded(&ran) {
            return Err(Obstacle::Usage(format!(
                "--check fails without any crash: after --run, it {}",
                ending(&ran)
            )));
        }
        if !run.recording.steps.iter().any(|step| matches!(step.effect, Effect::Change(_))) {
            return Ok(Some("--run has changed no file, so a crash can lose nothing".to_owned()));
        }
        for damaged in damaged(&files) {
            if !has_succeeded(&check((damaged, false), patience(&ran))?) {
                return Ok(None);
            }
        }
        Ok(Some(
            "--check also passes when the files are garbled, emptied or removed, so it could find nothing"
                .to_owned(),
        ))
    }

    /// Judges a state by the exit code of `--check`.
    pub fn check(
        &mut self,
        commands: &Commands,
        state: &State,
        manner: Manner<'_>,
    ) -> Result<Recovered, String> {
        let within = self.common.prepared.get().map_or(PATIENCE.1, |it| it.check_within);
        let files = (state.crash().files(&state.lost), manner.is_in_place);
        let ran = self.shell((&commands.check, state.printed()), files, None, (within, manner.stop))?;
        let verdict = match ran.status {
            _ if has_succeeded(&ran) => Verdict::Passed(Vec::new()),
            None => Verdict::Undecided(format!("the check {}", ending(&ran))),
            Some(status) => Verdict::Failed(Box::new(Symptom {
                kind: ViolationKind { check: "check".to_owned(), kind: "fails".to_owned(), assertion: None },
                also: Vec::new(),
                story: format!("The check {}.", ending(&ran)),
                proof: Vec::new(),
                error: Some(gist(&ran.log)).filter(|it| !it.is_empty()).unwrap_or_else(|| status.to_string()),
                is_of_process: true,
            })),
        };
        Ok(Recovered {
            verdict,
            history: String::new(),
            life: None,
            has_written: false,
            has_looked: true,
            has_waited: false,
        })
    }
}

/// `files` with all contents garbled, with all of them empty, and without each of the first few entries.
fn damaged(files: &Files) -> impl Iterator<Item = Files> {
    let with = |change: fn(&mut Content)| {
        let mut files = files.clone();
        files.0.values_mut().for_each(|entry| {
            if let Entry::File(_, content) = entry {
                change(content);
            }
        });
        files
    };
    let garble =
        |content: &mut Content| content.write(&Sector { offset: 0, bytes: [b'?'; SECTOR as usize].into() });
    let without = |gone: &PathBuf| {
        let is_gone = |path: &Path, entry: &Entry| {
            path.starts_with(gone) || matches!(entry, Entry::HardLink(first) if first.starts_with(gone))
        };
        let left = |(path, entry): (&PathBuf, &Entry)| {
            (path.clone(), if is_gone(path, entry) { Entry::Absent } else { entry.clone() })
        };
        Files(files.0.iter().map(left).collect())
    };
    let present = files.0.iter().filter(|(_, entry)| **entry != Entry::Absent).map(|(path, _)| path);
    [with(garble), with(|content| content.resize(0))]
        .into_iter()
        .chain(present.take(MAX_REMOVED).map(without))
}
