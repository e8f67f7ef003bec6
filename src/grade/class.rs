//! Grades a class: runs all units without a result, several of them concurrently if requested.
//!
//! Runs that failed because of an overloaded machine are repeated one by one after all others.
//! Results are written to the journal before they are used.

use std::collections::{BTreeMap, VecDeque};
use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use super::blame::{self, Judgement};
use super::discover::Submission;
use super::host::HostWatch;
use super::journal::{self, Journal, JournalError, KnownResults};
use super::outputs::{self, OutputError, folder_of};
use super::plan::Fingerprints;
use super::prepare::{self, BuildIsolation, PreparedSubmission};
use super::record::{Blame, ClassPart, JournalLine, Mark, UnitId, UnitRecord};
use super::rubric::{Rubric, RubricItem};
use super::run_unit::{self, RunEnd, RunOutcome, Unit};
use super::score::{ClassScore, score};
use crate::sandbox;

/// Maximum number of runs of a unit before it is undecided.
pub const ATTEMPTS: u32 = 3;
/// How long the disk may be full before grading aborts: longer than it takes to stop a run at its limit.
const FULL_FOR: Duration = Duration::from_secs(60);
/// Retry interval while it is full.
const POLL: Duration = Duration::from_millis(500);

pub struct Grading<'a> {
    pub rubric: &'a Rubric,
    pub submissions: &'a [Submission],
    /// The output folder, which must exist.
    pub out: &'a Path,
    pub part: ClassPart,
    /// Number of concurrent runs.
    pub jobs: usize,
    /// Whether each run gets a network of its own.
    pub own_network: bool,
    /// Isolation of builds, and folders that are hidden from builds and nodes: other submissions and their results.
    pub build_isolation: BuildIsolation<'a>,
    /// Isolation of nodes, as for `harness run --isolation`.
    pub isolation: &'a str,
    /// The harness executable.
    pub harness: &'a Path,
    /// Tells whether the machine was overloaded.
    pub host: &'a HostWatch,
    pub stop: &'a (dyn Fn() -> bool + Sync),
    /// Called for each event.
    pub tell: &'a (dyn Fn(&Event<'_>) + Sync),
}

impl Grading<'_> {
    /// Everything that is hidden from builds and nodes. Other parts of the class may be graded at the same time, so their
    /// results are looked for each time.
    fn hidden(&self) -> Vec<PathBuf> {
        [self.build_isolation.hidden, &journal::beside(self.out)].concat()
    }
}

/// An event of a grading.
#[derive(Debug)]
pub enum Event<'a> {
    /// Number of units with a result, and of all units.
    Counted(usize, usize),
    /// A submission that cannot be graded, and the reason.
    Refused(&'a str, &'a str),
    /// A unit is being run; the number of the attempt.
    Began(&'a UnitId, u32),
    /// A unit will be run again, for this reason.
    Again(&'a UnitId, &'a str),
    Done(&'a UnitRecord),
}

/// A class could not be graded.
#[derive(Debug, thiserror::Error)]
pub enum GradeError {
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// An output could not be written.
    #[error(transparent)]
    Output(#[from] OutputError),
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
    /// The rubric's command does not work on this machine for any submission.
    #[error("the rubric's `submission.node` cannot be run here: {0}")]
    Node(String),
    /// Error of the file system, or a process could not be started.
    #[error("{what}: {source}")]
    Io {
        /// What was attempted.
        what: String,
        /// Error of the operating system.
        source: std::io::Error,
    },
}

struct PendingUnit<'a> {
    id: UnitId,
    item: &'a RubricItem,
    attempts: u32,
}

struct ClassProgress {
    journal: Journal,
    known: KnownResults,
    again: Vec<UnitId>,
    /// The first failure of the harness; nothing is started after it.
    failed: Option<GradeError>,
}

/// Grades all units without a result, and writes all outputs. `Ok(None)`: it was interrupted; the results so
/// far have been written.
///
/// # Errors
/// [`GradeError`]: a failure of the harness; the results so far are in the journal.
pub fn grade(grading: &Grading<'_>) -> Result<Option<ClassScore>, GradeError> {
    let (mut journal, mut known) = Journal::open(grading.out)?;
    check_part(grading, &mut journal, &mut known)?;
    let fingerprints = Fingerprints::of(grading.rubric);
    known.units.retain(|_, unit| fingerprints.still_valid(unit));
    let state = Mutex::new(ClassProgress { journal, known, again: Vec::new(), failed: None });
    let items: BTreeMap<&str, &RubricItem> =
        grading.rubric.items.iter().map(|item| (item.name.as_str(), item)).collect();
    let all = units(grading);
    discard_outdated(grading, &mut lock(&state).known);
    let open: Vec<UnitId> = {
        let known = &lock(&state).known;
        let refused = |id: &UnitId| {
            known.prepared.get(&id.submission).is_some_and(|prepared| prepared.refused.is_some())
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
    let ready = Mutex::new(BTreeMap::new());
    let todo = |ids: Vec<UnitId>, attempts| -> VecDeque<Vec<PendingUnit<'_>>> {
        let todo = ids
            .into_iter()
            .filter_map(|id| Some(PendingUnit { item: items.get(id.item.as_str())?, id, attempts }));
        let todo: Vec<PendingUnit<'_>> = todo.collect();
        let mut groups: Vec<Vec<PendingUnit<'_>>> = Vec::new();
        for pending in todo {
            match groups.last_mut().filter(|group| group[0].id.submission == pending.id.submission) {
                Some(group) => group.push(pending),
                None => groups.push(vec![pending]),
            }
        }
        groups.into()
    };
    let mut queue = todo(open, 1);
    let mut jobs = grading.jobs.max(1);
    for attempt in 1..=ATTEMPTS {
        work(grading, &state, &ready, (grading.host, &fingerprints), Mutex::new(queue), jobs);
        let mut again = std::mem::take(&mut lock(&state).again);
        again.sort();
        queue = todo(again, attempt + 1);
        jobs = 1;
    }
    let state = state.into_inner().unwrap_or_else(PoisonError::into_inner);
    let names: Vec<String> = grading.submissions.iter().map(|submission| submission.name.clone()).collect();
    let class = outputs::write_all(grading.rubric, &names, &state.known, grading.out)?;
    match state.failed {
        Some(error) => Err(error),
        None => Ok((!(grading.stop)()).then_some(class)),
    }
}

fn lock(state: &Mutex<ClassProgress>) -> std::sync::MutexGuard<'_, ClassProgress> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// All units, grouped by submission, so that the first submissions are complete early.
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

/// Checks that the output folder belongs to this part of the class, and records it there. Submissions may be
/// added later.
fn check_part(
    grading: &Grading<'_>,
    journal: &mut Journal,
    known: &mut KnownResults,
) -> Result<(), GradeError> {
    let ClassPart { which, of, .. } = grading.part;
    if let Some(part) = known.part.as_ref().filter(|part| (part.which, part.of) != (which, of)) {
        return Err(GradeError::OtherPart {
            out: grading.out.display().to_string(),
            there: format!("{}/{}", part.which, part.of),
            here: format!("{which}/{of}"),
        });
    }
    if known.part.as_ref() != Some(&grading.part) {
        let record = JournalLine::Part(grading.part.clone());
        journal.write(&record)?;
        known.add(record);
    }
    Ok(())
}

/// Discards the results of submissions that have changed.
fn discard_outdated(grading: &Grading<'_>, known: &mut KnownResults) {
    for submission in grading.submissions {
        let fingerprint = prepare::fingerprint(submission, &grading.rubric.submission);
        if known.prepared.get(&submission.name).is_none_or(|prepared| prepared.fingerprint != fingerprint) {
            known.prepared.remove(&submission.name);
            known.units.retain(|unit, _| unit.submission != submission.name);
        }
    }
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
    let mut made = with_room(grading.stop, || {
        prepare::prepare(submission, &grading.rubric.submission, &work, &isolation, grading.stop)
            .map_err(|source| GradeError::Io { what: format!("submission {name}"), source })
    })?;
    if (grading.stop)() {
        return Ok(None);
    }
    if made.prepared.refused.is_none() {
        made.prepared.refused = prepare::cannot_start(grading.rubric, &made.dir).map_err(GradeError::Node)?;
    }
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
        let mut state = lock(state);
        state.journal.write(record)?;
        state.known.add(record.clone());
        let names = [name.to_owned()];
        if let Some(scored) = score(grading.rubric, &names, &state.known).submissions.first() {
            outputs::write_one(grading.rubric, scored, &state.known, grading.out)?;
        }
        Ok(())
    })
}

/// Processes the queue, one submission after another, so that the first ones are complete early.
fn work(
    grading: &Grading<'_>,
    state: &Mutex<ClassProgress>,
    ready: &Mutex<BTreeMap<String, PreparedSubmission>>,
    beside: (&HostWatch, &Fingerprints),
    queue: Mutex<VecDeque<Vec<PendingUnit<'_>>>>,
    jobs: usize,
) {
    let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
    let ready = || ready.lock().unwrap_or_else(PoisonError::into_inner);
    let group = |todo: &[PendingUnit<'_>]| -> Result<(), GradeError> {
        let Some(first) = todo.first() else { return Ok(()) };
        let name = &first.id.submission;
        let kept = ready().remove(name);
        let made = match kept {
            None => prepare_submission(grading, state, name)?,
            made => made,
        };
        let Some(made) = made else { return Ok(()) };
        for todo in todo {
            if (grading.stop)() || lock(state).failed.is_some() {
                return Ok(());
            }
            run_pending(grading, state, &made, beside, todo)?;
        }
        ready().insert(name.clone(), made);
        Ok(())
    };
    let worker = || {
        while let Some(todo) = next() {
            if (grading.stop)() || lock(state).failed.is_some() {
                return;
            }
            if let Err(error) = group(&todo) {
                lock(state).failed.get_or_insert(error);
                return;
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(worker);
        }
    });
}

/// Retries a step that failed on a full disk: a concurrent run may fill the disk until its limit stops it.
///
/// # Errors
/// Those of the step; the disk remains full.
fn with_room<T>(stop: &dyn Fn() -> bool, step: impl Fn() -> Result<T, GradeError>) -> Result<T, GradeError> {
    let mut full_since = None;
    loop {
        let done = step();
        let is_full = done.as_ref().err().is_some_and(|error| is_disk_full(error));
        if !is_full || full_since.get_or_insert_with(Instant::now).elapsed() > FULL_FOR || stop() {
            return done;
        }
        std::thread::sleep(POLL);
    }
}

fn is_disk_full(error: &(dyn Error + 'static)) -> bool {
    let causes = std::iter::successors(Some(error), |&error| error.source());
    let mut kinds = causes.filter_map(|error| Some(error.downcast_ref::<io::Error>()?.kind()));
    kinds.any(|kind| matches!(kind, io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
}

fn run_pending(
    grading: &Grading<'_>,
    state: &Mutex<ClassProgress>,
    ready: &PreparedSubmission,
    (watch, fingerprints): (&HostWatch, &Fingerprints),
    todo: &PendingUnit<'_>,
) -> Result<(), GradeError> {
    let name = &todo.id.submission;
    let node = prepare::node_command(&grading.rubric.submission);
    let (rubric, item) = (grading.rubric, todo.item);
    let unit = Unit {
        rubric,
        item,
        repeat: todo.id.repeat,
        node: &node,
        folder: &ready.dir,
        isolation: grading.isolation,
        hidden: &grading.hidden(),
        own_network: grading.own_network,
    };
    let folder = folder_of(grading.out, &todo.id.submission)
        .join("runs")
        .join(format!("{}-{}", item.name, todo.id.repeat));
    (grading.tell)(&Event::Began(&todo.id, todo.attempts));
    let attempt = with_room(grading.stop, || {
        run_unit::run(&unit, grading.harness, &folder, watch, grading.stop).map_err(|source| GradeError::Io {
            what: format!("cannot run {}", grading.harness.display()),
            source,
        })
    })?;
    if attempt.end == RunEnd::Interrupted {
        return Ok(());
    }
    // Before any write: the copies may have filled the disk.
    let left = run_unit::run_folder(&folder).unwrap_or(folder);
    run_unit::remove_copies(&left)
        .map_err(|source| GradeError::Io { what: format!("cannot tidy up {}", left.display()), source })?;
    let is_alone = todo.attempts > 1 || grading.jobs == 1;
    let Judgement { checks, blame, why, log, again } = blame::judge(item, &attempt, todo.attempts, is_alone);
    if let Some(reason) = again {
        (grading.tell)(&Event::Again(&todo.id, &reason));
        lock(state).again.push(todo.id.clone());
        return Ok(());
    }
    let record = UnitRecord {
        unit: todo.id.clone(),
        seed: unit.seed(),
        attempts: todo.attempts,
        exit_code: match attempt.end {
            RunEnd::Code(code) => Some(code),
            _ => None,
        },
        checks,
        blame,
        why,
        log,
        folder: relative(&left, &folder_of(grading.out, &todo.id.submission)),
        rerun: unit.rerun(&node),
        duration_ms: u64::try_from(attempt.took.as_millis()).unwrap_or(u64::MAX),
        host: attempt.machine.load,
        basis: fingerprints.item(&item.name),
        isolation: isolation(&attempt, grading.own_network),
    };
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
