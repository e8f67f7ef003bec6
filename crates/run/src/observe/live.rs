//! Judges the history while the load runs, so that a violation is told when it happens.
//!
//! Of a long history each look takes only the recent operations, so that its time does not grow with the run. A violation in such a
//! part is only a suspicion, which is told once the whole history has proved it.

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::time::ClockId;

use crate::drive::stage::Stage;
use checks::CheckMode;
use checks::early::{self, Awaited, Proved};
use histories::history::hash::FastSet;
use histories::history::recorder::Recorder;
use histories::history::{History, Op, Value};
use loads::Replica;

/// The shortest pause between two looks.
const PAUSE: Duration = Duration::from_millis(500);
/// A pause is so many times the CPU time of the look before it, and fewer while the load adds more than [`OVERLAP`] in a pause.
const PAUSE_FACTOR: u32 = 9;
const HURRIED_FACTOR: u32 = 2;
/// A part begins so many operations before the end of the last one.
const OVERLAP: usize = 10_000;
/// To judge more operations takes much memory, which the nodes may need.
const LARGE: usize = 500_000;
/// After a large history has been judged so often in vain, the verdict waits for the end.
const MOST_FALSE_ALARMS: u32 = 3;
/// The niceness of a thread that judges beside nodes (setpriority(2)).
const NICE: libc::c_int = 10;

/// Lets the nodes have the CPU before this thread and those that it starts.
pub fn yield_to_nodes() {
    // SAFETY: setpriority(2) takes no pointers. It affects only this thread.
    unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, NICE) };
}

/// One look at a time, each on a thread of its own. Nobody waits for the last one.
pub(crate) enum LiveJudge {
    Due(Instant, Box<Looks>),
    Looking(JoinHandle<(Option<Proved>, Duration, Box<Looks>)>),
    Done,
}

/// What one look hands to the next.
pub(crate) struct Looks {
    recorder: Arc<Recorder>,
    asked: Vec<(String, CheckMode)>,
    awaited: Awaited,
    /// `None`: the load is not of registers, so no part of its history can be judged by itself.
    overlap: Option<usize>,
    /// How many operations there were at the last look.
    judged: usize,
    false_alarms: u32,
}

impl LiveJudge {
    pub fn new(stage: &Stage<'_>) -> Self {
        let awaited = stage.options.ends_at.clone().unwrap_or_default();
        if awaited.check.as_deref().is_some_and(|check| !early::is_due(check)) {
            return Self::Done;
        }
        let (recorder, asked) = (Arc::clone(&stage.shared.recorder), stage.workload.checks.clone());
        let overlap = (stage.workload.load.kind.replica == Replica::Values).then_some(OVERLAP);
        let looks = Looks { recorder, asked, awaited, overlap, judged: 0, false_alarms: 0 };
        Self::Due(Instant::now() + PAUSE, Box::new(looks))
    }

    /// Begins a look if one is due. Returns the first violation, once.
    pub fn poll(&mut self, stage: &Stage<'_>) -> Option<Proved> {
        match std::mem::replace(self, Self::Done) {
            Self::Due(at, mut looks) if Instant::now() >= at => {
                // A load without a rate leaves no CPU over, so a thread that yields to it would never catch up.
                let yields = stage.workload.load.rate > 0.0;
                let thread = std::thread::Builder::new().name("live judge".into()).spawn(move || {
                    yields.then(yield_to_nodes);
                    let (before, found) = (looks.judged, looks.look());
                    // Beside busy nodes it mostly waits, which costs them nothing.
                    let used = ClockId::CLOCK_THREAD_CPUTIME_ID.now().map_or(PAUSE, Duration::from);
                    let is_behind = looks.overlap.is_some_and(|overlap| looks.judged > before + overlap);
                    (found, PAUSE.max(used * if is_behind { HURRIED_FACTOR } else { PAUSE_FACTOR }), looks)
                });
                *self = thread.map_or(Self::Done, Self::Looking);
            }
            Self::Looking(thread) if thread.is_finished() => match thread.join() {
                Ok((None, pause, looks)) if looks.false_alarms < MOST_FALSE_ALARMS => {
                    *self = Self::Due(Instant::now() + pause, looks);
                }
                // If it has broken down, the verdict in the end says why.
                found => return found.ok()?.0,
            },
            unchanged => *self = unchanged,
        }
        None
    }
}

impl Looks {
    fn look(&mut self) -> Option<Proved> {
        let first = self.overlap.map_or(0, |overlap| self.judged.saturating_sub(overlap));
        if first > 0 {
            let mut part = self.history_from(first)?;
            forget_reads_of_earlier_writes(&mut part.ops);
            self.proved(part)?;
        }
        let whole = self.history_from(0)?;
        let found = self.proved(whole);
        self.false_alarms += u32::from(found.is_none() && self.judged > LARGE);
        found
    }

    fn history_from(&mut self, first: usize) -> Option<History> {
        let history = self.recorder.history_from(first).ok()?;
        self.judged = first + history.ops.len();
        Some(history)
    }

    fn proved(&self, record: History) -> Option<Proved> {
        let asked = self.asked.iter().map(|(name, mode)| (name.as_str(), *mode));
        early::proved(asked, &self.awaited, record).into_iter().next()
    }
}

/// In a part of a history, these would look like reads of values that nobody wrote.
fn forget_reads_of_earlier_writes(ops: &mut Vec<Op>) {
    let written: FastSet<Value> = ops.iter().filter(|op| op.writes()).map(|op| op.value.clone()).collect();
    ops.retain(|op| op.level().is_none() || op.value.is_nil() || written.contains(&op.value));
}

#[cfg(test)]
mod tests {
    use histories::history::Outcome;
    use histories::history::recorder::{Completion, RecordedRequest};

    use super::*;

    #[test]
    fn the_recent_part_of_a_correct_history_raises_no_suspicion_and_a_late_violation_is_told() {
        let folder = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(folder.path().join("history.jsonl")).unwrap();
        let asked = vec![("linearizability".to_owned(), CheckMode::Required)];
        let (awaited, overlap) = (Awaited::default(), Some(20));
        let mut looks =
            Looks { recorder: Arc::clone(&recorder), asked, awaited, overlap, judged: 0, false_alarms: 0 };
        // Each operation is looked at while it is open, so that parts begin and end everywhere.
        let mut perform = |f, key, value| {
            let (value, node) = (Value::int(value), "A");
            let input = if f == "write" { &value } else { &Value::Nil };
            let request = RecordedRequest { process: 1, f, key: Some(key), value: input, node };
            recorder.invoke(request);
            let mut part = recorder.history_from(looks.judged.saturating_sub(20)).unwrap();
            assert!(part.ops.len() <= 21);
            forget_reads_of_earlier_writes(&mut part.ops);
            let (suspected, found) = (looks.proved(part), looks.look());
            assert_eq!(suspected, found);
            recorder.complete(
                request,
                Completion { outcome: Outcome::Ok, value: Some(&value), ..Completion::default() },
            );
            found
        };
        perform("write", "old", 7);
        for round in 100..140 {
            let found = [("write", "k", round), ("read", "k", round), ("read", "old", 7)]
                .map(|(f, key, value)| perform(f, key, value));
            assert_eq!(found, [None, None, None]);
        }
        assert_eq!(perform("read", "k", 138), None);
        assert_eq!(perform("read", "old", 7).unwrap().key.as_deref(), Some("k"));
    }
}
