//! A thread with its rig: takes the next state, tries it, and pursues it if it fails.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tracer::record::Pattern;

use super::calls;
use super::finding::{Failed, key};
use super::frontier::{Candidate, Task, spots};
use super::journal::{Line, Outcome, Tried};
use super::life::{self, Injection, Life, Origin, Stage, State};
use super::places::{Home, id};
use super::progress::Search;
use super::repeat::Case;
use super::state::{Recovered, Tester, Verdict};
use super::summary::Finding;
use reports::style::clean;

/// How often a worker without a state looks whether the others have added one.
const POLL: Duration = Duration::from_millis(20);

/// A thread with its rig.
pub struct Worker<'a> {
    pub search: &'a Search<'a>,
    pub tester: Tester<'a>,
    /// The recorded run.
    pub run: &'a Arc<Life>,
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
        let Some(task) = progress.frontier.next() else { return false };
        progress.busy += 1;
        drop(progress);
        let done = match task {
            Task::State(candidate) => self.try_candidate(candidate),
            Task::Error(id, injection) => self.try_error(id, injection),
        };
        let mut progress = search.progress();
        progress.busy -= 1;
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

    fn try_candidate(
        &mut self,
        Candidate { id, after, life, point, pattern }: Candidate,
    ) -> Result<(), String> {
        let (stage, lost) = (life.stage(point), life.crash(point).lose(pattern));
        let mut state = State { life, point, lost };
        let files = state.crash().files(&state.lost).fingerprint();
        // The same files are a harder test at a later point, where more has been acknowledged.
        while let Some(later) = least_at(&state.life, state.point + 1)
            && later.stage() == stage
            && later.crash().files(&later.lost).fingerprint() == files
        {
            state = later;
        }
        let acknowledged = life::read(&state.before().text())?
            .history
            .ops
            .iter()
            .filter(|op| op.is_ok() && op.changes())
            .count();
        let mut tried = Tried::new(id, stage, after);
        if self.search.progress().frontier.is_new(files, acknowledged) {
            let ids = Vec::from_iter(after.into_iter().chain([id]));
            let Some(recovery) = self.try_state(&state, &mut tried, &ids)? else { return Ok(()) };
            if let Some(life) = recovery.filter(|_| after.is_none()) {
                let spots = spots(&life, self.home);
                tried.more = self.search.progress().frontier.add(&life, spots, Some(id));
            }
        }
        self.note(tried)
    }

    /// Runs the load until the call has failed, and cuts the power soon after.
    fn try_error(&mut self, id: u64, injection: Injection) -> Result<(), String> {
        let (wanted, home, mut earlier) = (injection.clone(), self.home.clone(), 0);
        let fails = move |failure, path: &Path| {
            let matches = failure == wanted.failure && home.kind_of_file(path) == wanted.file;
            earlier += u64::from(matches);
            matches && earlier == wanted.number + 1
        };
        let spare = self.run.writes_after(0).cloned().collect();
        let life = self.search.record(&mut self.tester, Origin::Error(injection), Box::new(fails), spare)?;
        let mut tried = Tried::new(id, Stage::Error, None);
        let (steps, points) = (&life.recording.steps, &life.recording.points);
        let Some(failed) = steps.iter().position(|step| step.effect.is_failure()) else {
            // This run has not come so far.
            return Ok(());
        };
        // What was acknowledged in spite of the failure is at risk until the next sync, or the one after a retry, or for good.
        let next = points.partition_point(|point| point.steps <= failed);
        let mut states: Vec<State> = BTreeSet::from([next, next + 1, life.last_point()])
            .into_iter()
            .filter_map(|point| least_at(&life, point))
            .collect();
        let all = State { life: Arc::clone(&life), point: life.last_point(), lost: Default::default() };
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
        let is_patient = search.needs_patience.load(Ordering::Relaxed);
        let mut recovered = self.tester.recover(state, is_patient, stop)?;
        let is_known = matches!(&recovered.verdict, Verdict::Failed(kind, _) if search.progress().has_pursued(&key(state, kind, self.home)));
        // The node may be slow, or the machine may have been busy.
        let is_doubtful = match &recovered.verdict {
            Verdict::Passed(_) => false,
            Verdict::Failed(..) => !is_known && !is_patient && recovered.has_waited,
            Verdict::Undecided(_) => true,
        };
        if is_doubtful && !stop() {
            let has_failed = matches!(recovered.verdict, Verdict::Failed(..));
            recovered = self.tester.recover(state, true, stop)?;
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
            Verdict::Failed(..) if is_known => Outcome::Failed,
            Verdict::Failed(kind, results) => self.pursue(
                Failed { state: state.clone(), kind, results, history: recovered.history.clone() },
                ids,
            )?,
        };
        Ok(Some(recovered))
    }

    /// Keeps the files of the first state without a verdict.
    fn doubt(&self, state: &State, history: &str, why: &str) -> Result<Outcome, String> {
        let mut progress = self.search.progress();
        if progress.summary.doubt.is_none() {
            let saved = Case { state, history, proof: &[] }.save(
                &self.tester.rig,
                &self.search.options.out,
                "undecided",
            );
            let why = format!("after a crash {}, {why}", calls::when(state));
            progress.summary.doubt = Some((why, saved.map_err(|error| error.to_string())?));
        }
        Ok(Outcome::Undecided)
    }

    fn pursue(&mut self, mut failed: Failed, ids: &[u64]) -> Result<Outcome, String> {
        let (search, key) = (self.search, key(&failed.state, &failed.kind, self.home));
        let mut progress = search.progress();
        if progress.has_pursued(&key) {
            return Ok(Outcome::Failed);
        }
        progress.pursued.insert(key.clone());
        drop(progress);
        let after_ms = search.began.elapsed().as_millis() as u64;
        let Some(mut finding) = self.tester.pursue(
            &mut failed,
            self.home,
            search.needs_patience.load(Ordering::Relaxed),
            &|| search.is_stopped(),
        )?
        else {
            search.progress().pursued.remove(&key);
            let why = format!("{} occurred once, but not in two more recoveries", failed.kind);
            return if search.is_stopped() {
                Ok(Outcome::Failed)
            } else {
                self.doubt(&failed.state, &failed.history, &why)
            };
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
        search.board.say(&clean(&format!("found {}", finding.kind)));
        progress
            .journal
            .append(&Line::Found(Box::new(finding.clone())))
            .map_err(|error| error.to_string())?;
        progress.summary.findings.push(finding);
        search.has_ended.fetch_or(search.options.fail_fast, Ordering::Relaxed);
        Ok(Outcome::Failed)
    }

    fn save(&self, failed: &Failed, finding: &mut Finding) -> std::io::Result<()> {
        let (rig, name) = (&self.tester.rig, format!("{}-{}", failed.kind.check, failed.kind.kind));
        let case = Case { state: failed.shown(), history: &failed.history, proof: failed.proof() };
        finding.folder = case.save(rig, &self.search.options.out, &name)?;
        case.describe(finding, rig.shared().targets.library(0).is_some())
    }
}

/// The state in which nothing survives that was not synced, if there is such a point.
fn least_at(life: &Arc<Life>, point: usize) -> Option<State> {
    (point <= life.last_point()).then(|| State {
        life: Arc::clone(life),
        point,
        lost: life.crash(point).lose(Pattern::Nothing),
    })
}
