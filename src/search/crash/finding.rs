//! Makes a failed state as small as it can, and confirms it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use regex::Regex;

use super::calls;
use super::life::{self, Stage, State};
use super::places::Home;
use super::state::{Tester, Verdict};
use super::summary::Finding;
use crate::search::kind::ViolationKind;
use reports::results::Results;

/// How long a loss is made smaller.
const SHRINK_FOR: Duration = Duration::from_secs(30);
/// How often the damaged files are tried again.
const REPEATS: u32 = 2;

/// What fills the load's values up to their size, also where a report has left out a part of it.
static PADDING: LazyLock<Regex> = LazyLock::new(|| {
    // The pattern is fixed.
    Regex::new(r"x{8,}(… \(\d+ more bytes\) …x*)?").expect("a valid pattern")
});

/// A state that has failed.
#[derive(Clone)]
pub struct Failed {
    pub state: State,
    pub kind: ViolationKind,
    pub results: Box<Results>,
    pub history: String,
}

/// What may tell two bugs apart before either is made smaller.
pub fn key(state: &State, kind: &ViolationKind, home: &Home) -> String {
    let of_crash =
        |state: &&State| format!("{:?} {}", state.stage(), home.kind_of_file(&state.crash().point().path));
    format!("{kind} {:?}", state.chain().iter().map(of_crash).collect::<Vec<_>>())
}

/// How a failure is tried again.
#[derive(Clone, Copy)]
struct Retry<'a> {
    /// Whether the state after the new write is meant.
    goes_on: bool,
    is_patient: bool,
    stop: &'a dyn Fn() -> bool,
}

impl Failed {
    /// The indices of the operations that show the violation.
    pub fn proof(&self) -> &[u64] {
        self.kind.violations(&self.results).next().map_or(&[], |violation| &violation.ops)
    }

    /// The state whose recovery shows the violation. A new write is judged only after the next crash, but may be wrong before it.
    pub fn shown(&self) -> &State {
        let history = life::read(&self.history).map(|record| record.history).unwrap_or_default();
        let is_earlier = |index: &u64| history.op(*index).is_some_and(|op| op.end_ns() <= self.state.time());
        let is_own =
            self.kind.check == "recovery" || self.proof().is_empty() || !self.proof().iter().all(is_earlier);
        self.crash(self.state.stage() == Stage::NewWrite && !is_own)
    }

    /// The last crash, or with `goes_on` the one before the new write.
    fn crash(&self, goes_on: bool) -> &State {
        let chain = self.state.chain();
        chain[chain.len() - 1 - usize::from(goes_on)]
    }
}

impl Tester<'_> {
    fn fails(
        &mut self,
        state: State,
        kind: &ViolationKind,
        retry: Retry<'_>,
    ) -> Result<Option<Failed>, String> {
        let recovered = self.recover(&state, retry.is_patient, retry.stop)?;
        match (recovered.after_new_write(), recovered.verdict) {
            (Some(next), _) if retry.goes_on => self.fails(next, kind, Retry { goes_on: false, ..retry }),
            (_, Verdict::Failed(found, results)) if found == *kind && !retry.goes_on => {
                Ok(Some(Failed { state, kind: found, results, history: recovered.history }))
            }
            _ => Ok(None),
        }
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
            if (retry.stop)() || Instant::now() >= until {
                return Ok(false);
            }
            tried.push(lost.clone());
            if let Some(smaller) = self.fails(State { lost, ..state }, &failed.kind, retry)? {
                (*failed, parts) = (smaller, 2);
            }
        }
    }

    /// A failure that needs no torn write, or no torn page, can happen on more disks.
    fn coarsen(&mut self, failed: &mut Failed, retry: Retry<'_>) -> Result<(), String> {
        let state = failed.crash(retry.goes_on).clone();
        for lost in state.crash().coarser(&state.lost) {
            if let Some(coarser) = self.fails(State { lost, ..state.clone() }, &failed.kind, retry)? {
                *failed = coarser;
                break;
            }
        }
        Ok(())
    }

    /// How often `failed` fails in [`REPEATS`] more recoveries.
    fn repeat(&mut self, failed: &Failed, retry: Retry<'_>) -> Result<u32, String> {
        (0..REPEATS)
            .map(|_| Ok(u32::from(self.fails(failed.state.clone(), &failed.kind, retry)?.is_some())))
            .sum()
    }

    /// `failed` must have had all the time for settling. `None`: it does not fail again, and so may have been the work of a busy
    /// machine. The finding has no folder yet.
    pub fn pursue(
        &mut self,
        failed: &mut Failed,
        home: &Home,
        is_patient: bool,
        stop: &dyn Fn() -> bool,
    ) -> Result<Option<Finding>, String> {
        let retry = Retry { goes_on: false, is_patient, stop };
        let mut again = self.repeat(failed, retry)?;
        if again == 0 {
            return Ok(None);
        }
        let (mut smaller, until) = (failed.clone(), Instant::now() + SHRINK_FOR);
        // The crash after a new write mostly only shows what the one before it has done.
        let mut is_minimal = smaller.state.stage() != Stage::NewWrite
            || self.shrink(&mut smaller, until, Retry { goes_on: true, ..retry })?;
        is_minimal &= self.shrink(&mut smaller, until, retry)?;
        let losses =
            |failed: &Failed| Vec::from_iter(failed.state.chain().iter().map(|state| state.lost.clone()));
        if losses(&smaller) != losses(failed) {
            match self.fails(smaller.state, &failed.kind, Retry { is_patient: true, ..retry })? {
                Some(confirmed) => {
                    (again, *failed) =
                        (self.repeat(&confirmed, Retry { stop: &|| false, ..retry })?, confirmed)
                }
                None => is_minimal = false,
            }
        }
        let (state, Failed { kind, results, .. }) = (failed.shown(), &*failed);
        let story = kind.violations(results).next().map_or("", |violation| &violation.story);
        let chain = state.chain();
        let last = chain.iter().copied().rfind(|state| !state.lost.is_empty()).unwrap_or(state);
        let lost = last
            .lost
            .steps()
            .into_iter()
            .map(|step| home.kind_of_file(&last.life.recording.steps[step].path));
        Ok(Some(Finding {
            story: PADDING.replace_all(story, "xxx…").into_owned(),
            also: ViolationKind::all(results).into_iter().filter(|other| other != kind).collect(),
            kind: kind.clone(),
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
        }))
    }
}
