//! Plain commands in the place of a node: one prepares a folder, one is crashed in it, and one checks each state.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tracer::FileSystem;
use tracer::record::{Content, Effect, Entry, Files, Pattern, SECTOR, Sector, Timeline};

use super::life::{Life, Origin, State};
use super::state::{Manner, Recovered, Verdict};
use super::symptom::{Symptom, gist};
use super::tester::{Stop, Tester};
use super::transcript::Transcript;
use crate::run::rig::{Ran, Step, Watch};
use crate::search::kind::ViolationKind;
use config::units::show_duration;

/// The variable with the path of a file that has what `--run` had printed.
pub const OUTPUT: &str = "HARNESS_OUTPUT";
const MAX_OUTPUT: u64 = 16 << 20;
/// A check may take so many times as long as it does without a crash, and at least this long.
const PATIENCE: (u32, Duration) = (10, Duration::from_secs(10));
/// The most lines of its output that a finding quotes.
const QUOTED: usize = 4;
/// The most files that are taken away one by one, to see whether the check can fail.
const MAX_REMOVED: usize = 50;
const SCRIPTS: [&str; 9] = ["sh", "bash", "py", "js", "mjs", "rb", "pl", "php", "lua"];

/// Lines for the shell.
#[derive(Clone, Debug)]
pub struct Commands {
    pub setup: Option<String>,
    pub run: String,
    pub check: String,
    /// The user's files that they name.
    pub scripts: Vec<PathBuf>,
}

/// What is known once the commands have run without a crash.
pub struct Prepared {
    /// What `--setup` has left.
    files: Files,
    check_within: Duration,
}

/// What a command has printed, and how much of it at each point.
pub struct Output {
    bytes: Vec<u8>,
    lengths: Vec<u64>,
}

impl Output {
    pub fn at(&self, point: usize) -> &[u8] {
        &self.bytes
            [..self.bytes.len().min(self.lengths.get(point).map_or(usize::MAX, |length| *length as usize))]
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

impl Commands {
    /// The workload that gives them a folder and a tracer. Its node is never started.
    pub const WORKLOAD: &str = r#"
        name = "commands"
        cluster = { nodes = ["A"], command = "true {{ port }}", durability = "disk" }
        client = { protocol = "lab2" }
        checks = { durability = "optional" }
    "#;

    /// They run in another folder, so programs and scripts in `here` get their whole paths.
    pub fn new(setup: Option<&str>, run: &str, check: &str, here: &Path) -> Self {
        let mut scripts = Vec::new();
        let mut anchored = |line: &str| {
            let is_break = |letter: char| letter.is_whitespace() || ";&|()<>'\"".contains(letter);
            let anchor = |part: &str| {
                let word = part.trim_end_matches(is_break);
                let path: PathBuf = here.join(word).components().collect();
                let is_script =
                    path.extension().is_some_and(|ending| SCRIPTS.iter().any(|known| ending == *known));
                let is_program = || word.contains('/') && workload::find_command(word, &[here], None).is_ok();
                if !(path.is_file() && (is_script || is_program())) {
                    return part.to_owned();
                }
                let whole =
                    format!("{}{}", shell_words::quote(&path.display().to_string()), &part[word.len()..]);
                scripts.push(path);
                if word.starts_with('/') { part.to_owned() } else { whole }
            };
            line.split_inclusive(is_break).map(anchor).collect::<String>()
        };
        let (setup, run, check) = (setup.map(&mut anchored), anchored(run), anchored(check));
        Self { setup, run, check, scripts }
    }
}

/// How a command has ended, and its last words. Completes its name.
fn ending(ran: &Ran) -> String {
    let how = match ran.status {
        Some(status) => format!("ended with {status}"),
        None => format!("had not ended after {}", show_duration(Duration::from_secs(ran.took.as_secs()))),
    };
    let last = ran.log[ran.log.len().saturating_sub(QUOTED)..].join(" ⏎ ");
    if last.is_empty() { how } else { format!("{how}: `{last}`") }
}

fn has_succeeded(ran: &Ran) -> bool {
    ran.status.is_some_and(|status| status.code == Some(0))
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
        let stop = &|| stop() || output.metadata().is_ok_and(|about| about.len() > MAX_OUTPUT);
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
        self.common
            .prepared
            .get_or_init(|| Prepared { files, check_within: PATIENCE.1.max(checked.took * PATIENCE.0) });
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
        let (file, lengths) = (self.output_file(), Arc::new(Mutex::new(Vec::new())));
        let (path, noted) = (file.clone(), Arc::clone(&lengths));
        let kills = move |point: &tracer::record::Point| {
            noted.lock().push(path.metadata().map_or(0, |about| about.len()));
            kills(point)
        };
        let files = self.common.prepared.get().map(|it| it.files.clone()).unwrap_or_default();
        let (line, watch) =
            (format!("exec >>\"${OUTPUT}\"; {}", commands.run), Watch { fails, kills: Box::new(kills) });
        let ran = self.shell((&line, b""), (files, false), Some(watch), (self.common.time, stop))?;
        let bytes = std::fs::read(&file).map_err(|error| format!("{}: {error}", file.display()))?;
        let failure = match bytes.len() as u64 > MAX_OUTPUT {
            true => Some(format!("--run prints more than {} MiB", MAX_OUTPUT >> 20)),
            false => {
                (!has_succeeded(&ran)).then(|| format!("--run fails without any crash: it {}", ending(&ran)))
            }
        };
        let (transcript, file_system) =
            ((Transcript::default(), ran.lived.epoch), self.common.subject.workload.cluster.file_system);
        let mut life = Life::new((origin, ran.lived), transcript, &Default::default(), file_system);
        life.output = Some(Output { bytes, lengths: lengths.lock().clone() });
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
        let (files, printed) = (end.crash().files(&end.lost), printed(&end));
        let ran = self.shell(
            (&commands.check, printed),
            (files.clone(), run.recording.limit.is_none()),
            None,
            (self.common.time, stop),
        )?;
        if !has_succeeded(&ran) {
            return Err(Obstacle::Usage(format!(
                "--check fails without any crash: after --run, it {}",
                ending(&ran)
            )));
        }
        if !run.recording.steps.iter().any(|step| matches!(step.effect, Effect::Change(_))) {
            return Ok(Some("--run has changed no file, so a crash can lose nothing".to_owned()));
        }
        let within = PATIENCE.1.max(ran.took * PATIENCE.0);
        for damaged in damaged(&files) {
            if !has_succeeded(&self.shell(
                (&commands.check, printed),
                (damaged, false),
                None,
                (within, stop),
            )?) {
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
        let ran = self.shell((&commands.check, printed(state)), files, None, (within, manner.stop))?;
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

/// The folder for the output of each rig, which crashes leave alone.
pub fn outputs(scratch: &Path) -> PathBuf {
    scratch.join("output")
}

pub fn printed(state: &State) -> &[u8] {
    state.life.output.as_ref().map_or(&[], |output| output.at(state.point))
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
