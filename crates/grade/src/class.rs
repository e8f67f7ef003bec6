//! Grades a class: runs all units without a result, as many at a time as fit ([`runner`]).
//!
//! Runs that failed because of an overloaded machine are repeated one by one after all others, unless other runs have
//! confirmed the failure by then.
//! Results are written to the journal before they are used.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

pub use super::blame::ATTEMPTS;
use super::blame::{self, Judgement};
pub use super::grading::{Event, Grading};
use super::journal::{self, Journal, KnownResults};
use super::outputs::{self, folder_of, names};
use super::plan::Fingerprints;
use super::prepare::{self, BuildIsolation, PreparedSubmission};
use super::record::{Blame, ClassPart, JournalLine, Mark, UnitId, UnitRecord};
use super::rubric::Credit;
use super::run_unit::{self, RunEnd, RunOutcome, Unit};
use super::schedule::{Agenda, Need, Task};
use super::score::{ClassScore, costs_points, is_lost, runs, score};
use super::{decisions, own_lines, supersede};
use cluster::sandbox;
use output::{OwnFiles, disk, file};
use runner::{self, Capacity, Jobs};

/// How long the disk may be full before grading aborts: longer than it takes to stop a run at its limit.
const FULL_FOR: Duration = Duration::from_secs(60);
/// Retry interval while it is full.
const POLL: Duration = Duration::from_millis(500);

/// A class could not be graded.
#[derive(Debug, thiserror::Error)]
pub enum GradeError {
    /// An output could not be written; the message has its path. `AlreadyExists`: a file of the user's is in the way.
    #[error("{0}")]
    Output(#[from] io::Error),
    /// Some runs are undecided because of this.
    #[error("{0}; the same command continues when there is room")]
    FullDisk(String),
    /// The output folder belongs to another part.
    #[error(
        "{out} holds part {there} of a class, and not {here}: choose another --out, or --fresh to begin again"
    )]
    OtherPart {
        /// The output folder.
        out: String,
        /// The part in the folder.
        there: String,
        /// The requested part.
        here: String,
    },
    #[error("{0}")]
    Decisions(String),
    /// The rubric's command does not work on this machine for any submission.
    #[error("the rubric's `submission.node` cannot be run here: {0}")]
    Node(String),
    /// The same for the command of the reference with this name.
    #[error("the `node` of the reference `{0}` cannot be run here: {1}")]
    Reference(String, String),
    /// A workload or protocol was removed or damaged after the rubric had been read.
    #[error("a file of the rubric has become unreadable during the grading: {0}")]
    Unreadable(String),
    /// Error of the file system, or a process could not be started.
    #[error("{what}: {source}")]
    Io {
        /// What was attempted.
        what: String,
        /// Error of the operating system.
        source: std::io::Error,
    },
}

struct ClassProgress {
    journal: Journal,
    files: OwnFiles,
    known: KnownResults,
    /// The submissions that this process has prepared; `None`: refused.
    ready: BTreeMap<String, Option<PreparedSubmission>>,
    again: Vec<UnitId>,
    /// What the runs of those units have proved all the same.
    proofs: BTreeMap<UnitId, blame::Proofs>,
    /// The results of those units in `again` that failed beside other runs, on a machine that showed no overload.
    unconfirmed: BTreeMap<UnitId, UnitRecord>,
    /// The first failure of the harness; nothing is started after it.
    failed: Option<GradeError>,
    /// Says so if a run was left undecided by a full disk. The others go on, as its own nodes may have filled it.
    full_disk: Option<String>,
}

impl ClassProgress {
    fn need(&self, grading: &Grading<'_>, unit: &UnitId) -> Need {
        let Some(item) = grading.item(unit) else { return Need::NoRun };
        let is_lost =
            !self.known.units.contains_key(unit) && is_lost(item, &unit.submission, &self.known.units);
        let is_settled = |name: &str| {
            let mut own = grading
                .rubric
                .items
                .iter()
                .flat_map(|item| runs(item, name, &self.known.units).map(move |run| (item, run)));
            own.any(|(item, run)| run.exit_code.is_none() || costs_points(item, run))
        };
        match self.ready.get(&unit.submission) {
            _ if is_lost => Need::NoRun,
            _ if grading.unchanged.is_some_and(|name| is_settled(name) || is_settled(&unit.submission)) => {
                Need::NoRun
            }
            None => Need::Preparation,
            Some(None) => Need::NoRun,
            Some(Some(_)) if grading.unchanged.is_some_and(|name| name != unit.submission) => {
                Need::EarlierRuns
            }
            Some(Some(_)) if item.credit == Credit::AllOrNothing => Need::EarlierRepeats,
            Some(Some(_)) => Need::Nothing,
        }
    }

    /// The result of a unit that failed beside others, if these cannot be the reason. To repeat each such unit alone would keep the
    /// machine idle for a third of the grading.
    fn confirmed(&mut self, unit: &UnitId) -> Option<UnitRecord> {
        let record = self.unconfirmed.remove(unit)?;
        let own = self.known.units.values().filter(|other| other.unit.submission == unit.submission);
        blame::is_confirmed(&record, &own.collect::<Vec<_>>()).then_some(record)
    }
}

/// Grades all units without a result until it is stopped, and writes all outputs.
///
/// # Errors
/// [`GradeError`]: a failure of the harness; the results so far are in the journal.
pub fn grade(grading: &Grading<'_>) -> Result<(ClassScore, KnownResults), GradeError> {
    let fingerprints = Fingerprints::of(grading.rubric);
    let names: Vec<String> = grading.submissions.iter().map(|submission| submission.name.clone()).collect();
    let mut files = names::reserve(grading.out, &names, grading.rubric_text)?;
    let decisions = decisions::read(grading.out, grading.rubric, &grading.part.submissions)
        .map_err(GradeError::Decisions)?;
    let (journal, known) = begin(grading, &fingerprints, &mut files)?;
    let known = KnownResults { decisions, ..known };
    let state = Mutex::new(ClassProgress {
        journal,
        files,
        known,
        ready: BTreeMap::new(),
        again: Vec::new(),
        proofs: BTreeMap::new(),
        unconfirmed: BTreeMap::new(),
        failed: None,
        full_disk: None,
    });
    let all = units(grading);
    let mut open: Vec<UnitId> = {
        let known = &state.lock().known;
        let refused = |id: &UnitId| {
            known
                .prepared
                .get(&id.submission)
                .is_some_and(|prepared| prepared.refused.is_some() && !prepared.lacks_tool)
        };
        // The machine may be less busy now. Other undecided units are not tried again, or a submission could choose
        // which of its runs count.
        let decided = |unit: &UnitRecord| {
            unit.blame == Blame::Unknown || unit.checks.iter().all(|check| check.mark != Mark::Undecided)
        };
        let known_and_decided = |id: &UnitId| known.units.get(id).is_some_and(decided);
        all.iter().filter(|id| !known_and_decided(id) && !refused(id)).cloned().collect()
    };
    (grading.tell)(&Event::Counted(all.len() - open.len(), all.len()));
    for attempt in 1..=ATTEMPTS {
        // A simulation keeps a CPU busy, which would disturb the runs in real time.
        let (simulated, real) = open.into_iter().partition(|unit| grading.simulates(unit));
        for (units, are_simulated) in [(simulated, true), (real, false)] {
            work(grading, &state, &fingerprints, (Agenda::new(units), are_simulated), attempt);
        }
        open = std::mem::take(&mut state.lock().again);
        open.sort();
    }
    let mut state = state.into_inner();
    let class = outputs::write_all(grading.rubric, &names, &state.known, &mut state.files)?;
    match state.failed.or(state.full_disk.map(GradeError::FullDisk)) {
        Some(error) => Err(error),
        None => Ok((class, state.known)),
    }
}

fn units(grading: &Grading<'_>) -> Vec<UnitId> {
    let mut units = Vec::new();
    for submission in grading.submissions {
        for item in &grading.rubric.items {
            units.extend((1..=item.repeats).map(|repeat| UnitId {
                submission: submission.name.clone(),
                item: item.name.clone(),
                repeat,
            }));
        }
    }
    units
}

/// Opens the journal, checks that it belongs to this part of the class, and sets aside the results that no longer count.
fn begin(
    grading: &Grading<'_>,
    fingerprints: &Fingerprints,
    files: &mut OwnFiles,
) -> Result<(Journal, KnownResults), GradeError> {
    let out = grading.out;
    let io = |source| GradeError::Io { what: out.display().to_string(), source };
    let mut journal = Journal::lock(out)?;
    let mut known = KnownResults::default();
    if grading.fresh {
        if let Some(superseded) = supersede::everything(files).map_err(io)? {
            (grading.tell)(&Event::Regrade(&superseded));
        }
        journal.restart();
    } else {
        known = KnownResults::read(&out.join(journal::JOURNAL))?;
    }
    let ClassPart { which, of, .. } = grading.part;
    if let Some(part) = known.part.as_ref().filter(|part| (part.which, part.of) != (which, of)) {
        return Err(GradeError::OtherPart {
            out: out.display().to_string(),
            there: format!("{}/{}", part.which, part.of),
            here: format!("{which}/{of}"),
        });
    }
    let mut records = Vec::new();
    if let Some(superseded) = supersede::outdated(grading, fingerprints, &known).map_err(io)? {
        (grading.tell)(&Event::Regrade(&superseded));
        records.push(JournalLine::Superseded(superseded));
    }
    // Submissions may be added later.
    if known.part.as_ref() != Some(&grading.part) {
        records.push(JournalLine::Part(grading.part.clone()));
    }
    for record in records {
        journal.append(&record)?;
        known.add(record);
    }
    names::place_runs(files, grading.rubric, &grading.part.submissions).map_err(io)?;
    grading.rubric_text.map_or(Ok(()), |text| files.write(Path::new(names::RUBRIC), text))?;
    Ok((journal, known))
}

/// Prepares a submission; `Ok(None)`: it cannot be run, or the grading was interrupted.
fn prepare_submission(
    grading: &Grading<'_>,
    state: &Mutex<ClassProgress>,
    name: &str,
) -> Result<Option<PreparedSubmission>, GradeError> {
    let Some(submission) = grading.submissions.iter().find(|submission| submission.name == name) else {
        return Ok(None);
    };
    let work = folder_of(grading.out, name).join("work");
    let isolation = BuildIsolation { hidden: &grading.hidden(), ..grading.build_isolation };
    with_room(grading.stop, || {
        names::folders_of(name).iter().try_for_each(|folder| state.lock().files.claim(folder))?;
        Ok(supersede::earlier_build(&work).map_err(file::at(&work))?)
    })?;
    let mut made = with_room(grading.stop, || {
        prepare::prepare(submission, &grading.rubric.submission, &work, &isolation, grading.stop)
            .map_err(|source| GradeError::Io { what: format!("submission {name}"), source })
    })?;
    if (grading.stop)() {
        return Ok(None);
    }
    if made.prepared.refused.is_none() {
        made.prepared.refused =
            prepare::cannot_start(&made.own(grading.rubric), &made.dir).map_err(|why| {
                match submission.node {
                    Some(_) => GradeError::Reference(name.to_owned(), why),
                    None => GradeError::Node(why),
                }
            })?;
    }
    made.doubt_alternative(&grading.rubric.submission);
    if let Some(why) = &made.prepared.refused {
        (grading.tell)(&Event::Refused(name, why));
    }
    write_down(grading, state, name, &JournalLine::Prepared(made.prepared.clone()))?;
    Ok(made.prepared.refused.is_none().then_some(made))
}

/// Adds a record of a submission to the journal, and writes its results so far.
fn write_down(
    grading: &Grading<'_>,
    state: &Mutex<ClassProgress>,
    name: &str,
    record: &JournalLine,
) -> Result<(), GradeError> {
    with_room(grading.stop, || {
        let state = &mut *state.lock();
        state.journal.append(record)?;
        state.known.add(record.clone());
        let names = [name.to_owned()];
        if let Some(scored) = score(grading.rubric, &names, &state.known).submissions.first() {
            outputs::write_one(grading.rubric, scored, &state.known, &mut state.files)?;
        }
        Ok(())
    })
}

/// Makes one attempt at each unit of the agenda. All attempts but the first are made alone.
fn work(
    grading: &Grading<'_>,
    state: &Mutex<ClassProgress>,
    fingerprints: &Fingerprints,
    (agenda, are_simulated): (Agenda, bool),
    attempt: u32,
) {
    let most = if attempt == 1 { grading.jobs } else { 1 };
    let capacity = Capacity { most, by_load: grading.by_load.then_some(grading.host), are_alike: false };
    let capacity = capacity.simulated_if(are_simulated && attempt == 1);
    runner::run(&mut Round { grading, state, agenda }, capacity, grading.stop, |task| match task {
        Task::Prepare(name) => prepare_submission(grading, state, name)
            .map(|made| drop(state.lock().ready.insert(name.clone(), made))),
        Task::Run(unit) => run_pending(grading, state, fingerprints, unit, attempt),
    });
}

/// One attempt at each unit of an agenda. Tasks write their results to the journal themselves, as that may have to wait
/// for room on the disk.
struct Round<'a> {
    grading: &'a Grading<'a>,
    state: &'a Mutex<ClassProgress>,
    agenda: Agenda,
}

impl Jobs for Round<'_> {
    type Job = Task;
    type Outcome = Result<(), GradeError>;

    fn next(&mut self, running: &[&Task]) -> Option<Task> {
        let state = self.state.lock();
        let need = |unit: &UnitId| state.need(self.grading, unit);
        (self.grading.tell)(&Event::Skipped(self.agenda.skip(need)));
        self.agenda.next(running, need).filter(|_| state.failed.is_none())
    }

    fn ended(&mut self, _task: Task, outcome: Self::Outcome) {
        if let Err(error) = outcome {
            self.state.lock().failed.get_or_insert(error);
        }
    }
}

/// Retries a step that failed on a full disk: a concurrent run may fill the disk until its limit stops it.
///
/// # Errors
/// Those of the step; the disk remains full.
fn with_room<T>(stop: &dyn Fn() -> bool, step: impl Fn() -> Result<T, GradeError>) -> Result<T, GradeError> {
    let mut full_since = None;
    loop {
        let done = step();
        let is_full = done.as_ref().err().is_some_and(|error| disk::is_full(error));
        if !is_full || full_since.get_or_insert_with(Instant::now).elapsed() > FULL_FOR || stop() {
            return done;
        }
        std::thread::sleep(POLL);
    }
}

fn run_pending(
    grading: &Grading<'_>,
    state: &Mutex<ClassProgress>,
    fingerprints: &Fingerprints,
    id: &UnitId,
    attempts: u32,
) -> Result<(), GradeError> {
    let name = &id.submission;
    let confirmed = state.lock().confirmed(id);
    if let Some(record) = confirmed {
        (grading.tell)(&Event::Done(&record));
        return write_down(grading, state, name, &JournalLine::Unit(record));
    }
    let ready = state.lock().ready.get(name).cloned().flatten();
    let (Some(ready), Some(item)) = (ready, grading.item(id)) else { return Ok(()) };
    let (rubric, watch) = (&ready.own(grading.rubric), grading.host);
    let mut unit = Unit {
        rubric,
        item,
        repeat: id.repeat,
        folder: &ready.dir,
        isolation: grading.isolation,
        hidden: &grading.hidden(),
        own_network: grading.own_network,
        is_simulated: grading.simulates(id),
    };
    let above = grading.out.join(names::above_runs(name, item.visible));
    let folder = above.join("runs").join(run_unit::folder_name(id));
    (grading.tell)(&Event::Began(id, attempts));
    let run = |unit: &Unit<'_>| {
        with_room(grading.stop, || {
            run_unit::run(unit, grading.harness, &folder, watch, grading.stop).map_err(|source| {
                GradeError::Io { what: format!("cannot run {}", grading.harness.display()), source }
            })
        })
    };
    let mut attempt = run(&unit)?;
    if unit.is_simulated
        && attempt.end != RunEnd::Interrupted
        && attempt.is_void()
        && run_unit::is_clean(item, &folder)
    {
        unit.is_simulated = false;
        attempt = run(&unit)?;
    }
    if attempt.end == RunEnd::Interrupted {
        return Ok(());
    }
    let full_disk = match &attempt.results {
        Some(results) => results.full_disk().map(str::to_owned),
        None => disk::full(grading.out),
    };
    // Before any write: the copies may have filled the disk.
    let left = run_unit::run_folder(&folder).unwrap_or(folder);
    run_unit::remove_copies(&left)
        .map_err(|source| GradeError::Io { what: format!("cannot tidy up {}", left.display()), source })?;
    let is_alone = attempts > 1 || grading.jobs == 1;
    let mut judgement = blame::judge(item, &attempt, attempts, is_alone);
    state.lock().proofs.remove(id).unwrap_or_default().add_to(&mut judgement);
    let Judgement { checks, unscored, blame, why, mut log, again, proofs } = judgement;
    let own_lines = own_lines::of_run(&left, &ready.dir, &checks, &mut log);
    let failures = attempt.results.as_ref().map_or(&[][..], |results| &results.failures);
    let hit_limit = failures.iter().any(|failure| failure.limit.is_some());
    let record = UnitRecord {
        unit: id.clone(),
        seed: unit.seed(),
        attempts,
        exit_code: match attempt.end {
            RunEnd::Code(code) => Some(code),
            _ => None,
        },
        checks,
        unscored,
        blame,
        why,
        log,
        own_lines,
        simulated: unit.is_simulated,
        folder: relative(&left, &above),
        rerun: unit.rerun(hit_limit).map_err(|problems| {
            let titles: Vec<&str> = problems.list.iter().map(|problem| problem.title.as_str()).collect();
            GradeError::Unreadable(format!("{}: {}", problems.source.name, titles.join("; ")))
        })?,
        duration_ms: u64::try_from(attempt.took.as_millis()).unwrap_or(u64::MAX),
        host: attempt.machine.load,
        basis: fingerprints.item(&item.name),
        isolation: isolation(&attempt, grading.own_network),
    };
    if let Some(reason) = again {
        (grading.tell)(&Event::Again(id, &reason));
        let mut state = state.lock();
        state.again.push(id.clone());
        state.proofs.insert(id.clone(), proofs);
        if attempt.machine.overload.is_none() {
            state.unconfirmed.insert(id.clone(), record);
        }
        return Ok(());
    }
    if let Some(why) = full_disk.filter(|_| !hit_limit) {
        // Without a record, it is run again when the grading is resumed.
        state.lock().full_disk = Some(why);
        return Ok(());
    }
    (grading.tell)(&Event::Done(&record));
    write_down(grading, state, name, &JournalLine::Unit(record))
}

/// Names of the active kinds of isolation; empty if not reported.
fn isolation(attempt: &RunOutcome, own_network: bool) -> String {
    let Some(results) = &attempt.results else { return String::new() };
    let row = results.isolation.clone().unwrap_or_default();
    let mut words = sandbox::protections(row.files, row.signals, &row.parts);
    let more = [(own_network, "network"), (row.groups, "groups")];
    words.extend(more.into_iter().filter(|(kept, _)| *kept).map(|(_, word)| word));
    if words.is_empty() { "none".to_owned() } else { words.join(" ") }
}

fn relative(path: &Path, base: &Path) -> String {
    let inside: PathBuf = path.strip_prefix(base).map_or_else(|_| path.to_owned(), Path::to_owned);
    inside.display().to_string()
}

#[cfg(test)]
mod tests;
