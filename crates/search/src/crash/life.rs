//! A recorded life of the node, from which states are built.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tracer::FileSystem;
use tracer::record::{Crash, Failure, Lost, Moment, Pattern, Recording, Timeline};

use super::commands::Output;
use super::places::Call;
use super::transcript::Transcript;
use clients::load::Plan;
use histories::history::reader;
use histories::history::{History, Phase};
use run::rig::Lived;
use workload::Workload;

/// When a crash comes, or which sort of lifetime is tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    FirstStart,
    Load,
    /// During a clean shutdown, or after it.
    Shutdown,
    /// While a plain command runs, or after it.
    Command,
    /// After a call has failed.
    Error,
    /// During the recovery from another crash, or the writes after it.
    Recovery,
    /// When these writes have been acknowledged.
    NewWrite,
    /// [`Course::Kill`]
    Kill,
    /// [`Course::Load`]
    SecondLoad,
}

/// How a life ends, and how the next goes on after it was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Course {
    /// A power loss, and then one write.
    Write,
    /// A kill, and then one write. What was not synced can still be lost in the next crash.
    Kill,
    /// A power loss, and then a whole load.
    Load,
}

/// A call that is made to fail, among those that can fail so.
#[derive(Clone)]
pub struct Injection {
    pub failure: Failure,
    pub call: Call,
}

#[derive(Clone)]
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
    pub main_ns: u64,
    /// The point at which the load has ended.
    load_end: usize,
    pub plan: Arc<Plan>,
    pub boot_id: Option<String>,
    /// What a plain command has printed.
    pub output: Option<Output>,
}

/// The files that a crash leaves, with the history until then.
#[derive(Clone)]
pub struct State {
    pub life: Arc<Life>,
    pub point: usize,
    pub lost: Lost,
    pub course: Course,
    /// With `may-lose-tail`: the time after which the operations count as never made.
    pub cut_ns: Option<u64>,
}

/// # Errors
/// It is no history.
pub fn read(text: &str) -> Result<History, String> {
    reader::read_from(text.as_bytes(), "history.jsonl".as_ref()).map_err(|error| error.to_string())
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

    /// `history` is what `transcript` has, at least until the node was ready.
    pub fn new(
        (origin, lived): (Origin, Lived),
        (mut transcript, epoch): (Transcript, Instant),
        history: &History,
        workload: &Workload,
    ) -> Self {
        let process = history.lives.values().next().and_then(|lives| lives.last());
        let mut recording = lived.recording;
        if let Origin::Recovery(killed @ State { course: Course::Kill, .. }) = &origin {
            recording = killed.crash().continued(recording);
            // These reads have been judged. They may have shown a write that was never acknowledged, and is only in the cache.
            let reads = killed.time()..history.phase_began_ns(Phase::Done).unwrap_or(u64::MAX);
            if !history.ops.iter().any(|op| {
                op.invoked_ns > reads.start && op.invoked_ns < reads.end && workload.load.kind.is_change(op)
            }) {
                transcript = transcript.without_operations(reads);
            }
        }
        let last = recording.points.len().saturating_sub(1);
        Self {
            timeline: Timeline::new(&recording, workload.cluster.file_system),
            load_end: recording.points.iter().position(|point| point.moment == Moment::Stop).unwrap_or(last),
            origin,
            recording,
            transcript,
            epoch,
            started_ns: process.map_or(0, |process| process.started_ns),
            ready_ns: process.and_then(|process| process.ready_ns).unwrap_or(u64::MAX),
            main_ns: history.phase_began_ns(Phase::Main).unwrap_or(u64::MAX),
            plan: lived.plan,
            boot_id: lived.boot_id,
            output: None,
        }
    }

    /// The course of the crash that it follows, if it is a recovery.
    pub fn course(&self) -> Option<Course> {
        if let Origin::Recovery(state) = &self.origin { Some(state.course) } else { None }
    }

    pub fn load_end(&self) -> usize {
        self.load_end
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
            Origin::Load if self.output.is_some() => Stage::Command,
            Origin::Load if point > self.load_end => Stage::Shutdown,
            Origin::Load if !self.is_ready(point) => Stage::FirstStart,
            Origin::Load => Stage::Load,
            Origin::Error(_) => Stage::Error,
            Origin::Recovery(_) if point == self.last_point() => Stage::NewWrite,
            Origin::Recovery(_) => Stage::Recovery,
        }
    }

    /// About the memory that it takes, in bytes.
    pub fn weight(&self) -> u64 {
        self.recording.weight() + self.transcript.weight() as u64
    }
}

impl State {
    /// A power loss, of which the changes survive that `pattern` chooses.
    pub fn new(life: &Arc<Life>, point: usize, pattern: Pattern) -> Self {
        let lost = life.crash(point).lose(pattern);
        Self { life: Arc::clone(life), point, lost, course: Course::Write, cut_ns: None }
    }

    /// A power loss at the same point that loses nothing.
    pub fn whole(&self) -> Self {
        Self::new(&self.life, self.point, Pattern::All)
    }

    pub fn crash(&self) -> Crash<'_> {
        self.life.crash(self.point)
    }

    pub fn time(&self) -> u64 {
        self.life.time(self.point)
    }

    pub fn stage(&self) -> Stage {
        self.life.stage(self.point)
    }

    /// What a plain command has printed until the crash.
    pub fn printed(&self) -> &[u8] {
        self.life.output.as_ref().map_or(&[], |output| &output.bytes[..output.lengths[self.point]])
    }

    pub fn before(&self) -> Transcript {
        let all = self.life.transcript.until(self.time());
        match self.cut_ns {
            Some(cut_ns) => all.without_operations(cut_ns..u64::MAX),
            None => all,
        }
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
