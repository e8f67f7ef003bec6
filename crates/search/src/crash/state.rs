//! Tries one state: the real program recovers it, and the workload's checks judge what it then shows.

use std::sync::Arc;
use std::time::Instant;

use tracer::record::Pattern;

use super::life::{self, Course, Life, Origin, Stage, State};
use super::symptom::Symptom;
use super::tester::{Stop, Tester};
use super::transcript::Transcript;
use checks::evidence::Because;
use checks::{CheckMode, Verdict as CheckVerdict, WhyUnknown};
use histories::history::model::Agreement;
use histories::history::{History, Phase};
use reports::results::CheckRow;
use run::rig::{Lived, Restart, Sequel, Watch};

pub enum Verdict {
    /// With the required checks that could have found something.
    Passed(Vec<String>),
    Failed(Box<Symptom>),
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

/// How a state is tried.
#[derive(Clone, Copy)]
pub struct Manner<'a> {
    /// If not, a failure may only show that the node is slow.
    pub is_patient: bool,
    /// Whether its files are the real ones that the rig's last life has left.
    pub is_in_place: bool,
    pub stop: Stop<'a>,
}

/// A recovery, as the end of the history before one state.
pub struct Judged {
    pub state: State,
    pub transcript: (Transcript, Instant),
    pub history: History,
    pub checks: Vec<CheckRow>,
    /// It has no life yet.
    pub recovered: Recovered,
}

impl Tester<'_> {
    /// # Errors
    /// The harness cannot go on.
    pub fn recover(&mut self, state: &State, manner: Manner<'_>) -> Result<Recovered, String> {
        let subject = self.common.subject;
        if let Some(commands) = &subject.commands {
            return self.check(commands, state, manner);
        }
        let state = State { cut_ns: None, ..state.clone() };
        let lived = self.restart(&state, Watch::default(), manner)?;
        let mut judged = self.judge(state, &lived)?;
        if subject.workload.cluster.may_lose_tail {
            judged = self.find_prefix(judged, &lived, manner.stop)?;
        }
        let Judged { state, transcript, history, checks, mut recovered } = judged;
        if let (Verdict::Passed(_), Some(why)) = (&recovered.verdict, given_up(&checks)) {
            recovered.verdict = Verdict::Undecided(why);
        }
        recovered.life = matches!(recovered.verdict, Verdict::Passed(_)).then(|| {
            Arc::new(Life::new((Origin::Recovery(state), lived), transcript, &history, &subject.workload))
        });
        Ok(recovered)
    }

    /// Starts the node on the files of `state`, and asks it what follows that crash.
    pub fn restart(&mut self, state: &State, watch: Watch, manner: Manner<'_>) -> Result<Lived, String> {
        let (Manner { is_patient, is_in_place, stop }, life) = (manner, &state.life);
        let (crash, text) = (state.crash(), state.before().text());
        let before = life::read(&text)?;
        let sequel = match state.course {
            _ if state.is_before_load() && !self.rig.load_needs_nothing() => Sequel::Nothing,
            _ if state.stage() == Stage::NewWrite && !is_in_place => Sequel::Reads,
            Course::Write | Course::Kill => Sequel::Write,
            Course::Load => Sequel::Load(self.common.time),
        };
        self.on((crash.files(&state.lost), is_in_place), watch, |rig, start| {
            rig.recover(Restart {
                start,
                before: (&text, &before),
                epoch: life.epoch,
                loss: (state.course != Course::Kill).then(|| crash.evidence(&state.lost)),
                boot_id: life.boot_id.clone(),
                plan: &life.plan,
                sequel,
                is_patient,
                stop,
            })
        })
    }

    /// `lived` is the recovery of `state`.
    pub fn judge(&self, state: State, lived: &Lived) -> Result<Judged, String> {
        let (transcript, has_written) =
            (Life::transcript(&Origin::Recovery(state.clone()), lived), lived.has_written);
        // A write that was taken is judged after the next crash: it came too late for the final reads.
        let text = if has_written { transcript.0.until_done().text() } else { transcript.0.text() };
        let (history, results) = self.rig.judge(&text).map_err(|error| error.to_string())?;
        let healed_ns = history.phase_began_ns(Phase::Heal).unwrap_or(0);
        let mut asked = history.ops.iter().filter(|op| op.invoked_ns >= healed_ns).peekable();
        let first_error = asked.peek().map(|op| op.error().unwrap_or_default());
        // The other entries are about the load, of which a state has only a part.
        let of_recovery =
            results.evidence.iter().filter(|it| matches!(it.because, Because::Heal | Because::Loss));
        let unseen = of_recovery.clone().find_map(|entry| entry.open.clone());
        let has_looked = of_recovery.count() > 0 && unseen.is_none();
        let verdict = match (Symptom::of(&results, &history), &lived.unready, first_error) {
            (Some(symptom), ..) => Verdict::Failed(Box::new(symptom)),
            _ if !results.failures.is_empty() => return Err(results.failures[0].what.clone()),
            (_, Some(failure), _) => {
                Verdict::Undecided(format!("the node did not become ready: {}", failure.what))
            }
            _ if history.phase_began_ns(Phase::Done).is_none() => {
                Verdict::Undecided("the node ended while it was read".to_owned())
            }
            _ if history.settled.is_some_and(|settled| settled.how == Agreement::Moving) => {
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
        let has_waited = history.ops.iter().any(|op| op.invoked_ns >= healed_ns && !op.is_ok())
            || history.settled.is_some_and(|settled| settled.how != Agreement::Agreed);
        let recovered = Recovered { verdict, history: text, life: None, has_written, has_looked, has_waited };
        Ok(Judged { state, transcript, history, checks: results.checks, recovered })
    }
}

/// An early state may show a check too little, which is no reason for doubt. A check that gave up may have missed a violation.
fn given_up(checks: &[CheckRow]) -> Option<String> {
    let mut required = checks.iter().filter(|check| check.mode == CheckMode::Required);
    let CheckRow { name, reason, .. } =
        required.find(|check| check.why_unknown == Some(WhyUnknown::GivenUp))?;
    Some(format!("`{name}` gave no verdict: {}", reason.as_deref().unwrap_or_default()))
}

impl Recovered {
    /// The state that shows whether the new writes are kept: the power fails just after they were acknowledged.
    pub fn after_new_write(&self) -> Option<State> {
        let life = self.life.as_ref().filter(|_| self.has_written)?;
        Some(State::new(life, life.last_point(), Pattern::Nothing))
    }
}
