//! A recorded life of the node, from which states are built.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tracer::FileSystem;
use tracer::record::{Crash, Failure, Lost, Recording, Timeline};

use super::transcript::Transcript;
use crate::run::rig::Lived;
use histories::history::{History, Phase};
use loads::{Effect, Invoke, Load, RunRecord};

/// When a crash comes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    FirstStart,
    Load,
    /// After a call has failed.
    Error,
    /// During the recovery from another crash, or the first write after it.
    Recovery,
    /// When that write has been acknowledged.
    NewWrite,
}

/// A call that is made to fail: the one with this number, from 0, among those that can fail so on this kind of file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Injection {
    pub failure: Failure,
    pub file: String,
    pub number: u64,
}

pub enum Origin {
    Load,
    Error(Injection),
    /// The recovery of this state.
    Recovery(State),
}

pub struct Life {
    pub origin: Origin,
    pub recording: Recording,
    timeline: Timeline,
    /// With the lives before it.
    pub transcript: Transcript,
    /// The time 0 of the transcript.
    pub epoch: Instant,
    /// When its process was started, when it was ready, and when the load began; ns.
    started_ns: u64,
    ready_ns: u64,
    main_ns: u64,
    /// Writes, each with the time from which on it is in the transcript.
    writes: Vec<(u64, Invoke)>,
}

/// The files that a crash leaves, with the history until then.
#[derive(Clone)]
pub struct State {
    pub life: Arc<Life>,
    pub point: usize,
    pub lost: Lost,
}

/// # Errors
/// It is no history.
pub fn read(text: &str) -> Result<RunRecord, String> {
    RunRecord::read_from(text.as_bytes(), "history.jsonl".as_ref(), None).map_err(|error| error.to_string())
}

impl Life {
    /// Puts the lines of `lived` after those of its origin.
    pub fn transcript(origin: &Origin, lived: &Lived) -> (Transcript, Instant) {
        let (mut transcript, time) = match origin {
            Origin::Recovery(state) => (state.before(), state.time() + 1),
            Origin::Load | Origin::Error(_) => (Transcript::default(), 0),
        };
        let shift = transcript.append(&lived.lines, time);
        let by = Duration::from_nanos(shift.unsigned_abs());
        (
            transcript,
            if shift < 0 { lived.epoch + by } else { lived.epoch.checked_sub(by).unwrap_or(lived.epoch) },
        )
    }

    /// `history` is what `transcript` has, at least until the node was ready. `unused`: writes that are not in it.
    pub fn new(
        (origin, recording): (Origin, Recording),
        (transcript, epoch): (Transcript, Instant),
        (history, load): (&History, &Load),
        unused: Vec<Invoke>,
        file_system: FileSystem,
    ) -> Self {
        let process = history.lives.values().next().and_then(|lives| lives.last());
        let main_ns = history.phase_began_ns(Phase::Main).unwrap_or(u64::MAX);
        let own = history.ops.iter().filter(|op| op.is_load() && op.invoked_ns > main_ns).filter_map(|op| {
            let (spec, key) = (load.spec(&op.f), op.key.clone().unwrap_or_default());
            let adds = spec.changes(op.input()) && !matches!(spec.effect, Effect::Takes | Effect::Removes);
            (adds && !matches!(origin, Origin::Recovery(_)))
                .then(|| (op.invoked_ns, Invoke::new(spec, &key, op.input().clone())))
        });
        let mut writes: Vec<_> = own.chain(unused.into_iter().map(|write| (u64::MAX, write))).collect();
        if writes.iter().any(|(_, write)| !write.op.may_fail) {
            writes.retain(|(_, write)| !write.op.may_fail);
        }
        Self {
            timeline: Timeline::new(&recording, file_system),
            origin,
            recording,
            transcript,
            epoch,
            started_ns: process.map_or(0, |process| process.started_ns),
            ready_ns: process.and_then(|process| process.ready_ns).unwrap_or(u64::MAX),
            main_ns,
            writes,
        }
    }

    pub fn crash(&self, point: usize) -> Crash<'_> {
        self.timeline.crash(&self.recording, point)
    }

    /// The time of a point in the transcript. A node can make a call before its start has been recorded.
    fn time(&self, point: usize) -> u64 {
        (self.recording.points[point].at.saturating_duration_since(self.epoch).as_nanos() as u64)
            .max(self.started_ns)
    }

    pub fn last_point(&self) -> usize {
        self.recording.points.len().saturating_sub(1)
    }

    pub fn is_ready(&self, point: usize) -> bool {
        self.time(point) >= self.ready_ns
    }

    pub fn stage(&self, point: usize) -> Stage {
        match self.origin {
            Origin::Load if !self.is_ready(point) => Stage::FirstStart,
            Origin::Load => Stage::Load,
            Origin::Error(_) => Stage::Error,
            Origin::Recovery(_) if point == self.last_point() => Stage::NewWrite,
            Origin::Recovery(_) => Stage::Recovery,
        }
    }

    /// The writes that the load has sent only after `time`. Their values are new to the node then.
    pub fn writes_after(&self, time: u64) -> impl Iterator<Item = &Invoke> {
        self.writes.iter().filter(move |(sent, _)| *sent > time).map(|(_, write)| write)
    }

    /// About the memory that it takes, in bytes.
    pub fn weight(&self) -> u64 {
        self.recording.weight() + self.transcript.weight() as u64
    }
}

impl State {
    pub fn crash(&self) -> Crash<'_> {
        self.life.crash(self.point)
    }

    pub fn time(&self) -> u64 {
        self.life.time(self.point)
    }

    pub fn stage(&self) -> Stage {
        self.life.stage(self.point)
    }

    pub fn before(&self) -> Transcript {
        self.life.transcript.until(self.time())
    }

    /// The crashes that lead to it, from the first to itself.
    pub fn chain(&self) -> Vec<&State> {
        let mut chain =
            if let Origin::Recovery(earlier) = &self.life.origin { earlier.chain() } else { Vec::new() };
        chain.push(self);
        chain
    }

    /// Whether its first crash came before the load.
    pub fn is_before_load(&self) -> bool {
        let first = self.chain()[0];
        first.time() < first.life.main_ns
    }

    /// The mildest file system on which all its crashes are possible; `None`: they lose nothing.
    pub fn mildest(&self) -> Option<FileSystem> {
        let is_possible = |state: &State, file_system| {
            let recording = &state.life.recording;
            Timeline::new(recording, file_system).crash(recording, state.point).can_lose(&state.lost)
        };
        let losses = self.chain().into_iter().filter(|state| !state.lost.is_empty());
        losses.filter_map(|state| FileSystem::ALL.into_iter().find(|it| is_possible(state, *it))).max()
    }
}
