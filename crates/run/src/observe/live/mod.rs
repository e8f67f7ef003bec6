//! Judges the history while the load runs, so that a violation is told when it happens.
//!
//! A long history is judged [part by part](parts), so that neither time nor memory grow with the run. A violation in such a part
//! is only a suspicion. It is told once as much of the history has proved it as the [`Scope`] of its check asks for.

mod parts;

use std::path::PathBuf;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::time::ClockId;

use self::parts::Recent;
use crate::drive::stage::Stage;
use crate::observe::so_far::read_so_far;
use checks::early::{self, Awaited, Proved};
use checks::{CheckMode, Scope};
use histories::history::History;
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
pub(crate) enum LiveJudge {
    Due(Instant, Box<Looks>),
    Looking(JoinHandle<(Option<Proved>, Duration, Box<Looks>)>),
    Done,
}

/// What one look hands to the next.
pub(crate) struct Looks {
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
                // A load without a rate leaves no CPU over, so a thread that yields to it would never catch up.
                let yields = stage.workload.load.rate > 0.0;
                let thread = std::thread::Builder::new().name("live judge".into()).spawn(move || {
                    yields.then(yield_to_nodes);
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
        if let Some(Ok(Some(recent))) = self.recent.as_mut().map(|recent| recent.read(&self.history, length))
        {
            let suspected = self.proved(recent);
            let narrowest = suspected.iter().find(|it| it.scope != Scope::Whole).or(suspected.first())?;
            let found = match (narrowest.scope, &narrowest.key) {
                (Scope::Stream, _) => Some(narrowest.clone()),
                (Scope::Key, Some(key)) => self.in_bucket(length, parts::bucket_of(key)).into_iter().next(),
                _ => None,
            };
            if found.is_some() {
                return found;
            }
        }
        let found = self.proved(read_so_far(&self.history, length).ok()?).into_iter().next();
        self.false_alarms += u32::from(found.is_none() && length > LARGE);
        found
    }

    /// What one bucket of keys proves by itself.
    fn in_bucket(&self, length: u64, bucket: u32) -> Vec<Proved> {
        // Whether a refused write may have taken effect follows from the roles in all answers, also those about other keys.
        let tells_roles = |record: &History| {
            let of_keys = record.ops.iter().filter(|op| op.key.is_some());
            of_keys.filter_map(|op| op.claim.as_ref()).any(|claim| claim.role.is_some())
        };
        let record = parts::read_bucket(&self.history, length, bucket).ok().filter(|it| !tells_roles(it));
        record.into_iter().flat_map(|it| self.proved(it)).filter(|it| it.scope == Scope::Key).collect()
    }

    fn proved(&self, record: History) -> Vec<Proved> {
        early::proved(self.asked.iter().map(|(name, mode)| (name.as_str(), *mode)), &self.awaited, record)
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
                assert!(part.ops.len() < 40);
                assert_eq!(early::proved(asked, &Awaited::default(), part).is_empty(), end <= stale);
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
            part.is_some_and(|part| !early::proved(asked, &Awaited::default(), part).is_empty())
        });
        assert_eq!(found, [false, true]);
    }

    /// The folder `HARNESS_RUNS`, such as the results of `harness selftest`, adds its histories to the stored ones.
    #[test]
    fn checks_of_keys_prove_the_same_in_buckets_as_in_the_whole_history() {
        let mut paths =
            vec![PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")).join("tests/stored")];
        paths.extend(std::env::var_os("HARNESS_RUNS").map(PathBuf::from));
        let of_keys = checks::CHECKS.iter().filter(|check| check.scope == Scope::Key);
        let asked = Vec::from_iter(of_keys.map(|check| (check.name.to_owned(), CheckMode::Required)));
        let (mut compared, mut invalid) = (0, 0);
        while let Some(history) = paths.pop() {
            let entries = std::fs::read_dir(&history).into_iter().flatten().flatten();
            paths.extend(entries.map(|entry| entry.path()).filter(|path| !path.is_symlink()));
            let Some(Ok(whole)) = history.ends_with("history.jsonl").then(|| read_so_far(&history, u64::MAX))
            else {
                continue;
            };
            let is_asked = |(name, _): &&(String, CheckMode)| whole.asked.contains_key(name);
            let asked = asked.iter().filter(is_asked).cloned().collect();
            let looks = Looks { history, asked, awaited: Awaited::default(), recent: None, false_alarms: 0 };
            if loads::of(&whole).replica != Replica::Values {
                continue;
            }
            let refuted = |all: Vec<Proved>| {
                histories::sorted(all.into_iter().filter(|it| it.scope == Scope::Key).map(|it| it.check))
            };
            let in_bucket =
                |bucket| looks.proved(parts::read_bucket(&looks.history, u64::MAX, bucket).unwrap());
            let in_whole = refuted(looks.proved(whole));
            let in_buckets = refuted((0..parts::BUCKETS).flat_map(in_bucket).collect());
            assert_eq!(in_buckets, in_whole, "{}", looks.history.display());
            (compared, invalid) = (compared + 1, invalid + usize::from(!in_whole.is_empty()));
        }
        assert!(compared > invalid && invalid > 0, "{invalid} of {compared}");
        println!("{invalid} of {compared} histories are invalid");
    }

    #[test]
    fn a_suspicion_about_a_key_is_proved_without_reading_the_others() {
        let folder = tempfile::tempdir().unwrap();
        // The history as a whole cannot be read, as its first line lacks the time.
        let (path, text) =
            (folder.path().join("history.jsonl"), history(300, 290).replacen("time", "tide", 1));
        std::fs::write(&path, &text).unwrap();
        assert_ne!(parts::bucket_of("old"), parts::bucket_of("k"));
        let mut recent = Recent::of(5_000);
        recent.read(&path, text.len() as u64 - 8_000).unwrap();
        let asked = vec![("linearizability".to_owned(), CheckMode::Required)];
        let mut looks = Looks {
            history: path,
            asked,
            awaited: Awaited::default(),
            recent: Some(recent),
            false_alarms: 0,
        };
        assert_eq!(looks.look(text.len() as u64).unwrap().key.as_deref(), Some("k"));
    }
}
