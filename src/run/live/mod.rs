//! Judges the history while the load runs, so that a violation is told when it happens.
//!
//! A long history is judged [part by part](recent), so that neither time nor memory grow with the run. A
//! violation in that part is only a suspicion: what is told has always been proved by the whole history up to there.

mod recent;

use std::path::PathBuf;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::time::ClockId;

use self::recent::Recent;
use super::so_far::read_so_far;
use super::stage::Stage;
use checks::CheckMode;
use checks::early::{self, Awaited, Proved};
use loads::Replica;

/// The shortest pause between two looks.
const PAUSE: Duration = Duration::from_millis(500);
/// A pause is so many times the CPU time of the look before it, and fewer while the looks are behind the load.
const PAUSE_FACTOR: u32 = 9;
const HURRIED_FACTOR: u32 = 2;
/// To read a history of more bytes takes much memory, which the nodes may need.
const LARGE: u64 = 64 << 20;
/// After a large history has been read so often in vain, the verdict waits for the end.
const MOST_FALSE_ALARMS: u32 = 3;
/// The niceness of a thread that judges beside nodes (setpriority(2)).
const NICE: libc::c_int = 10;

/// Lets the nodes have the CPU before this thread and those that it starts.
pub fn yield_to_nodes() {
    // SAFETY: setpriority(2) takes no pointers. On Linux it affects only this thread, and elsewhere the whole process.
    #[cfg(target_os = "linux")]
    unsafe {
        libc::setpriority(libc::PRIO_PROCESS, 0, NICE)
    };
}

/// One look at a time, each on a thread of its own. Nobody waits for the last one.
pub(super) enum LiveJudge {
    Due(Instant, Box<Looks>),
    Looking(JoinHandle<(Option<Proved>, Duration, Box<Looks>)>),
    Done,
}

/// What one look hands to the next.
pub(super) struct Looks {
    history: PathBuf,
    asked: Vec<(String, CheckMode)>,
    awaited: Awaited,
    /// `None`: the load is not of registers, so no part of its history can be judged by itself.
    recent: Option<Recent>,
    false_alarms: u32,
}

impl LiveJudge {
    pub fn new(stage: &Stage<'_>) -> Self {
        let awaited = stage.options.ends_at.clone().unwrap_or_default();
        if awaited.check.as_deref().is_some_and(|check| !early::is_due(check)) {
            return Self::Done;
        }
        let (history, asked) = (stage.folder.history(), stage.workload.checks.clone());
        let recent = (stage.workload.load.kind.replica == Replica::Values).then(Recent::default);
        let looks = Looks { history, asked, awaited, recent, false_alarms: 0 };
        Self::Due(Instant::now() + PAUSE, Box::new(looks))
    }

    /// Begins a look if one is due. Returns the first violation, once.
    pub fn poll(&mut self, stage: &Stage<'_>) -> Option<Proved> {
        match std::mem::replace(self, Self::Done) {
            Self::Due(at, mut looks) if Instant::now() >= at => {
                stage.shared.recorder.flush();
                let length = stage.shared.recorder.written().bytes;
                let thread = std::thread::Builder::new().name("live judge".into()).spawn(move || {
                    yield_to_nodes();
                    let end = looks.recent.as_ref().map_or(length, |recent| recent.next_end(length));
                    let found = looks.look(end);
                    // Beside busy nodes it mostly waits, which costs them nothing.
                    let used = ClockId::CLOCK_THREAD_CPUTIME_ID.now().map_or(PAUSE, Duration::from);
                    (
                        found,
                        if end < length { used * HURRIED_FACTOR } else { PAUSE.max(used * PAUSE_FACTOR) },
                        looks,
                    )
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
    /// Judges the first `length` bytes of the history.
    fn look(&mut self, length: u64) -> Option<Proved> {
        let proved = |record| {
            let asked = self.asked.iter().map(|(name, mode)| (name.as_str(), *mode));
            early::proved(asked, &self.awaited, record)
        };
        if let Some(Ok(Some(recent))) = self.recent.as_mut().map(|recent| recent.read(&self.history, length))
        {
            proved(recent)?;
        }
        let found = proved(read_so_far(&self.history, length, None).ok()?);
        self.false_alarms += u32::from(found.is_none() && length > LARGE);
        found
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;

    /// A client that writes and reads one key, with a stale read in one round and a value from before the window in all.
    fn history(rounds: u64, stale_in: u64) -> String {
        let (mut text, mut index) = (String::new(), 0);
        let mut op = |f: &str, key: &str, input: &str, output: u64| {
            for (kind, value) in [("invoke", input.to_owned()), ("ok", output.to_string())] {
                index += 1;
                let head = format!(r#"{{"index":{index},"time":{index},"process":1,"type":"{kind}""#);
                writeln!(text, r#"{head},"f":"{f}","key":"{key}","value":{value},"node":"A"}}"#).unwrap();
            }
        };
        op("write", "old", "7", 7);
        for round in 1..=rounds {
            let value = 100_000 + round;
            op("write", "k", &value.to_string(), value);
            op("read", "k", "null", value - u64::from(round == stale_in));
            op("read", "old", "null", 7);
        }
        text
    }

    #[test]
    fn the_recent_part_of_a_correct_history_raises_no_suspicion_and_a_late_violation_is_told() {
        let folder = tempfile::tempdir().unwrap();
        let (path, text) = (folder.path().join("history.jsonl"), history(300, 290));
        std::fs::write(&path, &text).unwrap();
        let asked = [("linearizability", CheckMode::Required)];
        let looks = Looks {
            history: path.clone(),
            asked: asked.map(|(name, mode)| (name.to_owned(), mode)).into(),
            awaited: Awaited::default(),
            recent: Some(Recent::of(5_000)),
            false_alarms: 0,
        };
        // Steps of 7 lines cut the history at every kind of line.
        let ends: Vec<u64> = text.match_indices('\n').map(|(at, _)| at as u64 + 1).step_by(7).collect();
        let stale = text.match_indices('\n').nth(2 + 289 * 6 + 3).unwrap().0 as u64;
        let (mut parts, mut whole, mut count) = (Recent::of(5_000), looks, 0);
        for end in ends.into_iter().take_while(|end| *end < stale + 1_000) {
            if let Some(part) = parts.read(&path, end).unwrap() {
                assert!(part.history.ops.len() < 40);
                assert_eq!(early::proved(asked, &Awaited::default(), part).is_some(), end > stale);
                count += 1;
            }
            assert_eq!(whole.look(end).is_some(), end > stale);
        }
        assert!(count > 200);
    }

    #[test]
    fn an_early_violation_is_found_although_the_load_is_far_ahead() {
        let folder = tempfile::tempdir().unwrap();
        let (path, text) = (folder.path().join("history.jsonl"), history(300, 40));
        std::fs::write(&path, &text).unwrap();
        let (mut parts, asked) = (Recent::of(5_000), [("linearizability", CheckMode::Required)]);
        let found = [(); 2].map(|()| {
            let part = parts.read(&path, parts.next_end(text.len() as u64)).unwrap();
            part.and_then(|part| early::proved(asked, &Awaited::default(), part)).is_some()
        });
        assert_eq!(found, [false, true]);
    }
}
