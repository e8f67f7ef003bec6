//! A life from the first start on, under the load.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;
use tracer::record::{Fails, Failure as CallFailure, Files};

use super::{Lived, Rig, record_fault, sentence};
use crate::run::bring_up::bring_up;
use crate::run::system::SetupError;
use crate::run::{operator, setup};
use clients::load::{self, LoadClock};
use histories::history::Phase;
use histories::history::machine::{MachineEvidence, Seen};
use histories::history::nemesis::Edge;

/// The record has at least so many operations, also if the machine is slow.
const LEAST_OPERATIONS: u64 = 3;
/// The load goes on after the end of the record for so many operations, whose writes can then be given to a recovered node.
const SPARE_OPERATIONS: u64 = 30;
/// How much longer than the record the workload's load must be for that.
pub const SPARE_TIME: Duration = Duration::from_secs(5);
/// After a call has failed, the record goes on for so many operations, or for this long.
const AFTER_FAILURE: (u64, Duration) = (8, Duration::from_secs(2));
/// How long each sync waits for an acknowledgement that is on its way.
const PAUSE: Duration = Duration::from_millis(3);
const POLL: Duration = Duration::from_millis(5);

/// How a first life goes.
pub struct LoadRun<'a> {
    /// How long the load is recorded.
    pub time: Duration,
    /// Chooses at most one call that fails.
    pub fails: Fails,
    /// Whether all that is written before the load counts as synced, and is no place for a crash.
    pub skips_start: bool,
    pub originals: &'a Files,
    pub stop: &'a dyn Fn() -> bool,
}

impl Rig<'_> {
    /// # Errors
    /// The harness cannot go on.
    pub fn run_load(&mut self, run: LoadRun<'_>) -> Result<Lived, String> {
        let LoadRun { time, mut fails, skips_start, originals, stop } = run;
        let failed = Arc::new(Mutex::new(None));
        let (noted, shared) = (Arc::clone(&failed), Arc::downgrade(&self.system.shared));
        let fails = move |failure, path: &std::path::Path| {
            let does = fails(failure, path);
            if let Some(shared) = shared.upgrade().filter(|_| does) {
                *noted.lock() = Some((Instant::now(), shared.targets.live().counts().total()));
                note_failure(&shared, failure);
            }
            does
        };
        let offset = self.begin((Files::default(), originals), PAUSE, Box::new(fails))?;
        let shared = Arc::clone(&self.system.shared);
        shared.targets.recall(self.workload.load.kind, &[]);
        setup::record_contract(self.workload, shared.targets.protocol(), &shared.recorder, |declared| {
            declared.crash_state = true
        });
        self.phase(Phase::Setup);
        operator::check_needs(&shared, self.workload)
            .map_err(|failure| sentence(SetupError::System(failure)))?;
        match bring_up(self.options, &self.system) {
            Ok(_) => {}
            Err(SetupError::System(failure)) => {
                let is_noted = !shared.cluster.is_started(self.node());
                return self.end(offset, is_noted, Some(failure));
            }
            Err(error) => return Err(sentence(error)),
        }
        self.start_programs()?;
        let (plan, runtime) = (self.plan(), &self.system.runtime);
        if let Err(what) = runtime.block_on(load::set_up(&plan, &shared.targets, shared.ready_within)) {
            return self.end(offset, false, Some(reports::results::Failure { what, ..Default::default() }));
        }
        if skips_start {
            self.tracer()?.restart_record(&self.place.dir);
        }
        self.phase(Phase::Main);
        let (began, (end_load, ended)) = (Instant::now(), watch::channel(false));
        let load = runtime.spawn(load::run(plan, Arc::clone(&shared.targets), LoadClock::from(began), ended));
        let operations = || shared.targets.live().counts().total();
        let is_after_failure = || {
            let failed = *failed.lock();
            failed.is_some_and(|(at, before)| {
                operations() >= before + AFTER_FAILURE.0 || at.elapsed() >= AFTER_FAILURE.1
            })
        };
        let goes_on = || !load.is_finished() && !stop() && !shared.is_program_broken();
        let (mut has_ended, least) = (false, operations() + LEAST_OPERATIONS);
        while goes_on()
            && !has_ended
            && (began.elapsed() < time || operations() < least)
            && !is_after_failure()
        {
            has_ended = self.has_ended(false, POLL)?;
        }
        self.tracer()?.end_record();
        let enough = operations() + SPARE_OPERATIONS;
        while goes_on() && operations() < enough {
            std::thread::sleep(POLL);
        }
        end_load.send_replace(true);
        runtime.block_on(load).map_err(|error| format!("the load generator failed: {error}"))?;
        self.end(offset, has_ended, None)
    }
}

/// Begins a `disk` fault, which the power loss ends.
fn note_failure(shared: &crate::run::context::RunContext, failure: CallFailure) {
    let node = shared.plan.ids[0].clone();
    record_fault(shared, "disk", 0, Edge::Begin, &format!("disk error at {node}"));
    let failed_syncs = u64::from(failure == CallFailure::Sync);
    let seen = Seen::Disk { failed_syncs, slowed_syncs: 0, refused_writes: 1 - failed_syncs };
    shared.recorder.machine(&MachineEvidence { of_fault: 0, node, seen });
}
