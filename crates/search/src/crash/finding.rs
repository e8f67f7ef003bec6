//! Makes a failed state as small as it can, and confirms it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::calls;
use super::life::{self, Course, Stage, State};
use super::places::Home;
use super::state::{Manner, Verdict};
use super::summary::Finding;
use super::symptom::Symptom;
use super::tester::Tester;

/// How long a loss is made smaller.
const SHRINK_FOR: Duration = Duration::from_secs(30);
/// How often the damaged files are tried again.
const REPEATS: u32 = 2;

/// A state that has failed.
#[derive(Clone)]
pub struct Failed {
    pub state: State,
    pub symptom: Symptom,
    pub history: String,
}

pub enum Pursuit {
    /// It has no folder yet.
    Found(Box<Finding>),
    /// The state does not fail again, so that may have been the work of a busy machine.
    Gone,
    /// The way in which the harness builds a state may be the cause.
    OnlyOnCopies,
}

/// What may tell two bugs apart before either is made smaller.
pub fn key(state: &State, Symptom { kind, error, .. }: &Symptom, home: &Home) -> String {
    let of_crash =
        |state: &&State| format!("{:?} {}", state.stage(), home.kind_of_file(&state.crash().point().path));
    format!("{kind} {error} {:?}", state.chain().iter().map(of_crash).collect::<Vec<_>>())
}

/// How a failure is tried again.
#[derive(Clone, Copy)]
struct Retry<'a> {
    /// Whether the state after the new write is meant.
    goes_on: bool,
    manner: Manner<'a>,
}

impl Failed {
    /// The state whose recovery shows the violation. A new write is judged only after the next crash, but may be wrong before it.
    pub fn shown(&self) -> &State {
        let history = life::read(&self.history).unwrap_or_default();
        let is_earlier = |index: &u64| history.op(*index).is_some_and(|op| op.end_ns() <= self.state.time());
        let Symptom { kind, proof, .. } = &self.symptom;
        let is_own = kind.check == "recovery" || proof.is_empty() || !proof.iter().all(is_earlier);
        self.crash(self.state.stage() == Stage::NewWrite && !is_own)
    }

    /// The last crash, or with `goes_on` the one before the new write.
    fn crash(&self, goes_on: bool) -> &State {
        let chain = self.state.chain();
        chain[chain.len() - 1 - usize::from(goes_on)]
    }
}

impl Tester<'_> {
    /// How `state` fails, if it does with the kind of violation that `like` has.
    fn fails(&mut self, state: State, like: &Symptom, retry: Retry<'_>) -> Result<Option<Failed>, String> {
        let recovered = self.recover(&state, retry.manner)?;
        match (recovered.after_new_write(), recovered.verdict) {
            (Some(next), _) if retry.goes_on => self.fails(next, like, Retry { goes_on: false, ..retry }),
            (_, Verdict::Failed(symptom)) if symptom.kind == like.kind && !retry.goes_on => {
                Ok(Some(Failed { state, symptom: *symptom, history: recovered.history }))
            }
            _ => Ok(None),
        }
    }

    /// The same if the error is the same too, so that one bug does not turn into another.
    fn fails_alike(
        &mut self,
        state: State,
        like: &Symptom,
        retry: Retry<'_>,
    ) -> Result<Option<Failed>, String> {
        Ok(self.fails(state, like, retry)?.filter(|failed| failed.symptom.error == like.error))
    }

    /// Gives back parts of the loss for as long as the state fails, by delta debugging. Returns whether that came to its end.
    fn shrink(&mut self, failed: &mut Failed, until: Instant, retry: Retry<'_>) -> Result<bool, String> {
        let (mut tried, mut parts) = (Vec::new(), 2);
        loop {
            let state = failed.crash(retry.goes_on).clone();
            let Some(lost) =
                state.crash().smaller(&state.lost, parts).into_iter().find(|lost| !tried.contains(lost))
            else {
                if parts >= state.lost.steps().len() {
                    return self.coarsen(failed, retry).map(|()| true);
                }
                parts *= 2;
                continue;
            };
            if (retry.manner.stop)() || Instant::now() >= until {
                return Ok(false);
            }
            tried.push(lost.clone());
            if let Some(smaller) = self.fails_alike(State { lost, ..state }, &failed.symptom, retry)? {
                (*failed, parts) = (smaller, 2);
            }
        }
    }

    /// A failure that needs no torn write, or no torn page, can happen on more disks.
    fn coarsen(&mut self, failed: &mut Failed, retry: Retry<'_>) -> Result<(), String> {
        let state = failed.crash(retry.goes_on).clone();
        for lost in state.crash().coarser(&state.lost) {
            if let Some(coarser) =
                self.fails_alike(State { lost, ..state.clone() }, &failed.symptom, retry)?
            {
                *failed = coarser;
                break;
            }
        }
        Ok(())
    }

    /// How often `failed` fails in [`REPEATS`] more recoveries.
    fn repeat(&mut self, failed: &Failed, retry: Retry<'_>) -> Result<u32, String> {
        (0..REPEATS)
            .map(|_| Ok(u32::from(self.fails(failed.state.clone(), &failed.symptom, retry)?.is_some())))
            .sum()
    }

    /// `failed` must have had all the time for settling.
    pub fn pursue(&mut self, failed: &mut Failed, manner: Manner<'_>) -> Result<Pursuit, String> {
        let retry = Retry { goes_on: false, manner };
        let mut again = self.repeat(failed, retry)?;
        if again == 0 {
            return Ok(Pursuit::Gone);
        }
        let (mut smaller, until) = (failed.clone(), Instant::now() + SHRINK_FOR);
        // The crash after a new write mostly only shows what the one before it has done.
        let mut is_minimal = smaller.state.stage() != Stage::NewWrite
            || self.shrink(&mut smaller, until, Retry { goes_on: true, ..retry })?;
        is_minimal &= self.shrink(&mut smaller, until, retry)?;
        let losses =
            |failed: &Failed| Vec::from_iter(failed.state.chain().iter().map(|state| state.lost.clone()));
        if losses(&smaller) != losses(failed) {
            let with = |manner| Retry { manner, ..retry };
            match self.fails(smaller.state, &failed.symptom, with(Manner { is_patient: true, ..manner }))? {
                Some(confirmed) => {
                    (again, *failed) =
                        (self.repeat(&confirmed, with(Manner { stop: &|| false, ..manner }))?, confirmed)
                }
                None => is_minimal = false,
            }
        }
        if !self.is_to_blame(&failed.state, manner)? {
            return Ok(Pursuit::OnlyOnCopies);
        }
        let (state, home) = (failed.shown(), &self.home());
        let Symptom { kind, also, story, error, .. } = failed.symptom.clone();
        let chain = state.chain();
        let last = chain.iter().copied().rfind(|state| !state.lost.is_empty()).unwrap_or(state);
        let lost = last
            .lost
            .steps()
            .into_iter()
            .map(|step| home.kind_of_file(&last.life.recording.steps[step].path));
        Ok(Pursuit::Found(Box::new(Finding {
            kind,
            also,
            story,
            error,
            begins_with_kill: chain[0].course == Course::Kill,
            stage: if chain[0].stage() == Stage::Error { Stage::Error } else { last.stage() },
            when: calls::when(state),
            file_system: state.mildest(),
            files: lost.collect::<BTreeSet<_>>().into_iter().collect(),
            calls: calls::lines(state, home, calls::BRIEF),
            tear: chain.iter().map(|state| state.crash().tear(&state.lost)).max().unwrap_or_default(),
            is_minimal,
            repeated: (REPEATS, again),
            folder: PathBuf::new(),
            states: Vec::new(),
            after_ms: 0,
        })))
    }
}
