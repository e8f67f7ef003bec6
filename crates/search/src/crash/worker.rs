//! A thread with its rig: takes the next state, tries it, and pursues it if it fails.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tracer::record::Pattern;

use super::calls;
use super::finding::{Failed, Pursuit, key};
use super::frontier::{Candidate, Task, spots};
use super::journal::{Line, Outcome, Tried};
use super::life::{self, Course, Injection, Life, Origin, Stage, State};
use super::places::{Home, id};
use super::progress::Search;
use super::repeat::Case;
use super::state::{Manner, Recovered, Verdict};
use super::summary::Finding;
use super::tester::Tester;
use reports::style::clean;
use run::rig::Watch;

/// Whole loads after a recovery take at most this part of the time, while there are other states.
const LOAD_SHARE: u32 = 6;
/// So many points after a call that fails are tried, and the last.
const AFTER_FAILURE: usize = 6;
/// How often a worker without a state looks whether the others have added one.
const POLL: Duration = Duration::from_millis(20);

/// A thread with its rig.
pub struct Worker<'a> {
    pub search: &'a Search<'a>,
    pub tester: Tester<'a>,
    /// How many there are.
    pub count: u32,
    pub home: &'a Home,
}

impl Worker<'_> {
    pub fn work(mut self) {
        while !self.search.is_over() {
            if !self.step() {
                if self.search.progress().busy == 0 {
                    return;
                }
                std::thread::sleep(POLL);
            }
        }
    }

    /// Does the next task, and returns whether there was one.
    pub fn step(&mut self) -> bool {
        let search = self.search;
        let mut progress = search.progress();
        let (began, time) = (Instant::now(), self.tester.common.time);
        let has_time = progress.in_loads * LOAD_SHARE <= search.began.elapsed() * self.count;
        let Some(task) = progress.frontier.next(has_time) else { return false };
        // The others must know of it before it ends.
        let is_load = matches!(task, Task::State(Candidate { course: Course::Load, .. }));
        progress.in_loads += time * u32::from(is_load);
        progress.busy += 1;
        drop(progress);
        let done = match task {
            Task::State(candidate) => self.try_candidate(candidate),
            Task::Error(id, injection) => self.try_error(id, injection),
        };
        let mut progress = search.progress();
        progress.busy -= 1;
        progress.in_loads += began.elapsed().saturating_sub(time) * u32::from(is_load);
        if let Err(problem) = done {
            progress.summary.problem.get_or_insert(problem);
            search.has_ended.store(true, Ordering::Relaxed);
        }
        true
    }

    fn note(&self, tried: Tried) -> Result<(), String> {
        let mut progress = self.search.progress();
        progress.journal.append(&Line::State(tried.clone())).map_err(|error| error.to_string())?;
        progress.frontier.note(tried);
        Ok(())
    }

    fn try_candidate(&mut self, candidate: Candidate) -> Result<(), String> {
        let mut tried = Tried::new(candidate.id, candidate.stage(), candidate.after);
        let Candidate { id, after, life, point, pattern, course } = candidate;
        let mut state = State { course, ..State::new(&life, point, pattern) };
        let files_of = |state: &State| state.crash().files(&state.lost).fingerprint();
        let (stage, mut files) = (state.stage(), files_of(&state));
        // The same files are a harder test at a later point, where more has been acknowledged.
        while course == Course::Write
            && let Some(later) = least_at(&life, state.point + 1)
            && later.stage() == stage
            && files_of(&later) == files
        {
            state = later;
        }
        if course != Course::Write {
            files = self::id(&format!(
                "{course:?} {files} {}",
                files_of(&State::new(&life, point, Pattern::Nothing))
            ));
        }
        let acknowledged = match life.output {
            Some(_) => state.printed().len(),
            None => {
                let record = life::read(&state.before().text())?;
                let load = loads::of(&record);
                record.ops.iter().filter(|op| op.is_ok() && load.is_change(op)).count()
            }
        };
        if self.search.progress().frontier.is_new(files, acknowledged) {
            let ids = Vec::from_iter(after.into_iter().chain([id]));
            let Some(recovery) = self.try_state(&state, &mut tried, &ids)? else { return Ok(()) };
            if let Some(life) = recovery.filter(|_| after.is_none()) {
                let spots = spots(&life, self.home, &|| false);
                tried.more = self.search.progress().frontier.add(&life, spots, Some(id));
            }
        }
        self.note(tried)
    }

    /// Runs the load until the call has failed, and cuts the power soon after.
    fn try_error(&mut self, id: u64, injection: Injection) -> Result<(), String> {
        let search = self.search;
        let life = Arc::new(
            self.tester.record(Origin::Error(injection), Watch::default(), &|| search.is_stopped())?.0,
        );
        let mut tried = Tried::new(id, Stage::Error, None);
        let (steps, points) = (&life.recording.steps, &life.recording.points);
        let Some(failed) = steps.iter().position(|step| step.effect.is_failure()) else {
            // This run has not come so far.
            return Ok(());
        };
        // What was acknowledged in spite of the failure is at risk for a few calls, or for good.
        let next = points.partition_point(|point| point.steps <= failed);
        let chosen: BTreeSet<usize> = (next..next + AFTER_FAILURE).chain([life.last_point()]).collect();
        let mut states: Vec<State> =
            chosen.into_iter().rev().filter_map(|point| least_at(&life, point)).collect();
        states.dedup_by_key(|state| state.crash().files(&state.lost).fingerprint());
        states.reverse();
        let all = State::new(&life, life.last_point(), Pattern::All);
        states.extend(states.last().is_some_and(|last| !last.lost.is_empty()).then_some(all));
        for state in states {
            if self.try_state(&state, &mut tried, &[id])?.is_none() {
                return Ok(());
            }
            if tried.outcome != Outcome::Passed {
                break;
            }
        }
        self.note(tried)
    }

    /// Tries `state`, and then whether its new write is kept. Returns its recovery if both have passed, and `None` if the search has
    /// ended meanwhile. `ids` are those of the states that lead to it.
    fn try_state(
        &mut self,
        state: &State,
        tried: &mut Tried,
        ids: &[u64],
    ) -> Result<Option<Option<Arc<Life>>>, String> {
        let Some(recovered) = self.judge(state, tried, ids)? else { return Ok(None) };
        if let Some(next) = recovered.after_new_write() {
            let mut kept = Tried::new(id(&format!("{} written", tried.id)), Stage::NewWrite, Some(tried.id));
            if self.judge(&next, &mut kept, ids)?.is_none() {
                return Ok(None);
            }
            if kept.outcome != Outcome::Passed {
                tried.outcome = kept.outcome;
                return Ok(Some(None));
            }
            self.note(kept)?;
        }
        Ok(Some(recovered.life))
    }

    /// Recovers one state, pursues it if it fails, and gives `tried` its outcome. `None`: the search has ended meanwhile.
    fn judge(&mut self, state: &State, tried: &mut Tried, ids: &[u64]) -> Result<Option<Recovered>, String> {
        let search = self.search;
        let stop = &|| search.is_stopped();
        let manner =
            Manner { is_patient: search.needs_patience.load(Ordering::Relaxed), is_in_place: false, stop };
        let mut recovered = self.tester.recover(state, manner)?;
        // The node may be slow, or the machine may have been busy.
        let is_doubtful = match &recovered.verdict {
            Verdict::Passed(_) => false,
            Verdict::Failed(symptom) => {
                !manner.is_patient
                    && recovered.has_waited
                    && search.progress().outcome_of(&key(state, symptom, self.home)).is_none()
            }
            Verdict::Undecided(_) => true,
        };
        // What fails after a kill fails after a power loss that takes nothing, for which the checks have the better words.
        if state.course == Course::Kill && recovered.life.is_none() && !stop() {
            let whole = self.judge(&state.whole(), tried, ids)?;
            if tried.outcome != Outcome::Passed {
                return Ok(whole);
            }
        }
        if is_doubtful && !stop() {
            let has_failed = matches!(recovered.verdict, Verdict::Failed(..));
            recovered = self.tester.recover(state, Manner { is_patient: true, ..manner })?;
            search.needs_patience.fetch_or(has_failed && recovered.life.is_some(), Ordering::Relaxed);
        }
        if stop() {
            return Ok(None);
        }
        search.progress().summary.recoveries += 1;
        tried.outcome = match std::mem::replace(&mut recovered.verdict, Verdict::Passed(Vec::new())) {
            Verdict::Passed(checks) => {
                (tried.checks, tried.is_blind) = (checks, !recovered.has_looked);
                Outcome::Passed
            }
            Verdict::Undecided(why) => self.doubt(state, &recovered.history, &why)?,
            Verdict::Failed(symptom) => self.pursue(
                Failed { state: state.clone(), symptom: *symptom, history: recovered.history.clone() },
                ids,
            )?,
        };
        Ok(Some(recovered))
    }

    /// Keeps the files of the first state without a verdict.
    fn doubt(&self, state: &State, history: &str, why: &str) -> Result<Outcome, String> {
        let mut progress = self.search.progress();
        if progress.summary.doubt.is_none() {
            let saved =
                Case { state, history, proof: &[] }.save(&self.tester, &self.search.options.out, "undecided");
            let why = format!("after a crash {}, {why}", calls::when(state));
            progress.summary.doubt = Some((why, saved.map_err(|error| error.to_string())?));
        }
        Ok(Outcome::Undecided)
    }

    fn pursue(&mut self, mut failed: Failed, ids: &[u64]) -> Result<Outcome, String> {
        let (search, key) = (self.search, key(&failed.state, &failed.symptom, self.home));
        let mut progress = search.progress();
        if let Some(outcome) = progress.outcome_of(&key) {
            return Ok(outcome);
        }
        progress.pursued.insert(key.clone(), Outcome::Failed);
        drop(progress);
        let (after_ms, is_patient) =
            (search.began.elapsed().as_millis() as u64, search.needs_patience.load(Ordering::Relaxed));
        let manner = Manner { is_patient, is_in_place: false, stop: &|| search.is_stopped() };
        let mut finding = match self.tester.pursue(&mut failed, manner)? {
            Pursuit::Found(finding) => *finding,
            _ if search.is_stopped() => return Ok(Outcome::Failed),
            Pursuit::Gone => {
                search.progress().pursued.remove(&key);
                let why = format!("{} occurred once, but not in two more recoveries", failed.symptom.kind);
                return self.doubt(&failed.state, &failed.history, &why);
            }
            Pursuit::OnlyOnCopies => {
                search.progress().pursued.insert(key, Outcome::Undecided);
                let why = format!(
                    "{} occurs on a copy of the files even if nothing is lost, but not on the files that a real kill at that point left",
                    failed.symptom.kind
                );
                return self.doubt(&failed.state, &failed.history, &why);
            }
        };
        let mut progress = search.progress();
        if progress.summary.findings.iter().any(|known| search.options.fail_fast || known.is_like(&finding)) {
            return Ok(Outcome::Failed);
        }
        let earlier = progress.summary.gone.extract_if(.., |earlier| earlier.is_like(&finding)).next();
        (finding.states, finding.after_ms) = (ids.to_vec(), after_ms);
        match earlier.filter(|earlier| earlier.calls == finding.calls && earlier.folder.is_dir()) {
            Some(earlier) => finding.folder = earlier.folder,
            None => self
                .save(&failed, &mut finding)
                .map_err(|error| format!("a finding cannot be saved: {error}"))?,
        }
        search.board.say(&clean(format!("found {}  {}", finding.kind, finding.error).trim_end()));
        progress
            .journal
            .append(&Line::Found(Box::new(finding.clone())))
            .map_err(|error| error.to_string())?;
        progress.summary.findings.push(finding);
        search.has_ended.fetch_or(search.options.fail_fast, Ordering::Relaxed);
        Ok(Outcome::Failed)
    }

    fn save(&self, failed: &Failed, finding: &mut Finding) -> std::io::Result<()> {
        let (kind, proof) = (&failed.symptom.kind, &failed.symptom.proof);
        let case = Case { state: failed.shown(), history: &failed.history, proof };
        finding.folder =
            case.save(&self.tester, &self.search.options.out, &format!("{}-{}", kind.check, kind.kind))?;
        case.describe(finding, &self.tester)
    }
}

/// The state in which nothing survives that was not synced, if there is such a point.
fn least_at(life: &Arc<Life>, point: usize) -> Option<State> {
    (point <= life.last_point()).then(|| State::new(life, point, Pattern::Nothing))
}
