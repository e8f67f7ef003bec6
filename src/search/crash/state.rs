//! Tries one state: the real program recovers it, and the workload's checks judge what it then shows.

use std::sync::Arc;

use parking_lot::RwLock;
use tracer::record::{Files, Pattern};

use super::life::{self, Life, Origin, Stage, State};
use crate::run::rig::{Restart, Rig};
use crate::search::kind::ViolationKind;
use checks::evidence::Because;
use checks::{CheckMode, Verdict as CheckVerdict};
use histories::history::Phase;
use histories::history::model::Agreement;
use loads::Invoke;
use reports::results::Results;
use workload::Workload;

/// How many writes are offered to a recovered node, until it takes one.
const OFFERED: usize = 4;
/// How many are kept for the recoveries after it.
const KEPT: usize = 3 * OFFERED;

pub enum Verdict {
    /// With the required checks that could have found something.
    Passed(Vec<String>),
    Failed(ViolationKind, Box<Results>),
    /// Why.
    Undecided(String),
}

pub struct Recovered {
    pub verdict: Verdict,
    /// The history that was judged.
    pub history: String,
    /// The recovery, if the state has passed.
    pub life: Option<Arc<Life>>,
    /// Whether the node has acknowledged a new write in it.
    pub has_written: bool,
    /// Whether an answer after a crash could have shown that something acknowledged before it was lost.
    pub has_looked: bool,
    /// Whether the node was waited for in vain, so that more time might have changed the verdict.
    pub has_waited: bool,
}

/// A rig, and what all rigs know.
pub struct Tester<'a> {
    pub rig: Rig<'a>,
    pub workload: &'a Workload,
    /// What was at the paths that any life has touched.
    pub originals: &'a RwLock<Files>,
}

impl Tester<'_> {
    pub fn originals(&self) -> Files {
        self.originals.read().clone()
    }

    pub fn note_originals(&self, found: &Files) {
        self.originals.write().fill_in(found);
    }

    /// Unless it `is_patient`, a failure may only show that the node is slow.
    ///
    /// # Errors
    /// The harness cannot go on.
    pub fn recover(
        &mut self,
        state: &State,
        is_patient: bool,
        stop: &dyn Fn() -> bool,
    ) -> Result<Recovered, String> {
        let (crash, text) = (state.crash(), state.before().text());
        let before = life::read(&text)?;
        let only_starts = state.is_before_load() && !self.rig.load_needs_nothing();
        let mut writes: Vec<Invoke> = state.life.writes_after(state.time()).take(KEPT).cloned().collect();
        if only_starts || state.stage() == Stage::NewWrite {
            writes.clear();
        }
        let lived = self.rig.recover(Restart {
            files: crash.files(&state.lost),
            originals: &self.originals(),
            before: (&text, &before.history),
            epoch: state.life.epoch,
            loss: crash.evidence(&state.lost),
            only_starts,
            writes: &writes[..writes.len().min(OFFERED)],
            is_patient,
            stop,
        })?;
        self.note_originals(&lived.recording.found);
        let (origin, (tried, has_written)) = (Origin::Recovery(state.clone()), lived.written);
        let (transcript, epoch) = Life::transcript(&origin, &lived);
        // A write that was taken is judged after the next crash: it came too late for the final reads.
        let history = if has_written { transcript.until_done().text() } else { transcript.text() };
        let (record, results) = self.rig.judge(&history).map_err(|error| error.to_string())?;
        let healed_ns = record.history.phase_began_ns(Phase::Heal).unwrap_or(0);
        let mut asked = record.history.ops.iter().filter(|op| op.invoked_ns >= healed_ns).peekable();
        let first_error = asked.peek().map(|op| op.error.clone().unwrap_or_default());
        // The other entries are about the load, of which a state has only a part.
        let of_recovery =
            results.evidence.iter().filter(|it| matches!(it.because, Because::Heal | Because::Loss));
        let unseen = of_recovery.clone().find_map(|entry| entry.open.clone());
        let has_looked = of_recovery.count() > 0 && unseen.is_none();
        let verdict = match (ViolationKind::all(&results).into_iter().next(), &lived.unready, first_error) {
            (Some(kind), ..) => Verdict::Failed(kind, Box::new(results)),
            _ if !results.failures.is_empty() => return Err(results.failures[0].what.clone()),
            (_, Some(failure), _) => {
                Verdict::Undecided(format!("the node did not become ready: {}", failure.what))
            }
            _ if record.history.phase_began_ns(Phase::Done).is_none() => {
                Verdict::Undecided("the node ended while it was read".to_owned())
            }
            _ if record.history.settled.is_some_and(|settled| settled.how == Agreement::Moving) => {
                Verdict::Undecided("what the node shows was still changing".to_owned())
            }
            (.., Some(error)) if !asked.any(|op| op.is_ok()) => {
                Verdict::Undecided(format!("no operation succeeded: {error}"))
            }
            (.., Some(_)) if unseen.is_some() => Verdict::Undecided(unseen.unwrap_or_default()),
            _ => {
                let decided = results
                    .checks
                    .iter()
                    .filter(|it| it.mode == CheckMode::Required && it.verdict == CheckVerdict::Valid);
                Verdict::Passed(decided.map(|check| check.name.clone()).collect())
            }
        };
        let has_waited = record.history.ops.iter().any(|op| op.invoked_ns >= healed_ns && !op.is_ok())
            || record.history.settled.is_some_and(|settled| settled.how != Agreement::Agreed);
        let life = matches!(verdict, Verdict::Passed(_)).then(|| {
            let (read, file_system) = ((&record.history, record.load), self.workload.cluster.file_system);
            Arc::new(Life::new(
                (origin, lived.recording),
                (transcript, epoch),
                read,
                writes.split_off(tried),
                file_system,
            ))
        });
        Ok(Recovered { verdict, history, life, has_written, has_looked, has_waited })
    }
}

impl Recovered {
    /// The state that shows whether the new write is kept: the power fails just after it was acknowledged.
    pub fn after_new_write(&self) -> Option<State> {
        let life = self.life.as_ref().filter(|_| self.has_written)?;
        let point = life.last_point();
        Some(State { life: Arc::clone(life), point, lost: life.crash(point).lose(Pattern::Nothing) })
    }
}
