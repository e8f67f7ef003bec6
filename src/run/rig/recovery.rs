//! A life after a crash: the node starts, is read as at the end of a run, and takes a new write.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tracer::record::Files;
use tracer::{Counts, Loss};

use super::{Lived, Rig, record_fault};
use crate::run::settle::LastLook;
use clients::load;
use histories::history::machine::MachineEvidence;
use histories::history::nemesis::{Edge, Event, Exit};
use histories::history::{History, Phase};
use loads::Invoke;
use reports::results::Failure;

/// A crash, and what is asked of the node after it.
pub struct Restart<'a> {
    pub files: Files,
    /// As in [`LoadRun`](super::LoadRun).
    pub originals: &'a Files,
    /// The history until the crash, as text and as it reads.
    pub before: (&'a str, &'a History),
    /// The time 0 of that history.
    pub epoch: Instant,
    pub loss: (Loss, Counts),
    /// Whether the node only has to start, as the load had not been set up.
    pub only_starts: bool,
    /// They are tried until one succeeds.
    pub writes: &'a [Invoke],
    /// Whether the node has all of `settle.within` to show what is missing.
    pub is_patient: bool,
    pub stop: &'a dyn Fn() -> bool,
}

impl Rig<'_> {
    /// The lines of this life begin with the power loss.
    ///
    /// # Errors
    /// The harness cannot go on.
    pub fn recover(&mut self, restart: Restart<'_>) -> Result<Lived, String> {
        let Restart {
            files,
            originals,
            before: (text, before),
            epoch,
            loss,
            only_starts,
            writes,
            is_patient,
            stop,
        } = restart;
        let offset = self.begin((files, originals), Duration::ZERO, Box::new(|_, _| false))?;
        let (shared, node) = (Arc::clone(&self.system.shared), self.node().to_owned());
        shared.recorder.oversized.begin_after(text.lines());
        shared.targets.recall(self.workload.load.kind, &before.ops);
        self.record_power_loss(before, epoch, loss);
        self.phase(Phase::Heal);
        let (healed, pid) = (Instant::now(), shared.start(&node)?);
        let ready = Arc::clone(&shared).await_ready(0, node.clone(), pid);
        if let Err(what) = self.system.runtime.block_on(unless(stop, ready)) {
            // Its output may have ended a moment before its process.
            let is_noted = self.has_ended(false, Duration::from_millis(100))?;
            return self.end(offset, is_noted, Some(Failure { what, ..Failure::default() }));
        }
        self.start_programs()?;
        let (plan, runtime) = (&self.plan(), &self.system.runtime);
        plan.recall(&before.ops);
        let workload = if is_patient { self.workload } else { &self.hasty };
        let cut_short = &|| stop() || !shared.cluster.is_started(&node) || shared.is_program_broken();
        let look = LastLook {
            workload,
            shared: &shared,
            plan,
            subscribers: None,
            runtime,
            is_thorough: false,
            cut_short,
        };
        if only_starts || look.perform(healed) {
            self.phase(Phase::Done);
        }
        let writing = load::write_one(plan, &shared.targets, writes, workload.settle.within, cut_short);
        let written = runtime.block_on(writing);
        self.end(offset, false, None).map(|lived| Lived { written, ..lived })
    }

    fn record_power_loss(&self, before: &History, epoch: Instant, (loss, counts): (Loss, Counts)) {
        let (shared, node) = (self.shared(), self.node());
        if before.phase_began_ns(Phase::Main).is_none() {
            self.phase(Phase::Main);
        }
        for open in before.faults.iter().filter(|fault| fault.ended_ns.is_none()) {
            record_fault(shared, &open.f, open.id, Edge::End, &open.label);
        }
        let (id, label) = (before.faults.len() as u64, format!("power loss of {node}"));
        record_fault(shared, "power-loss", id, Edge::Begin, &label);
        if let Some(life) =
            before.lives.get(node).and_then(|lives| lives.last()).filter(|life| life.ended_ns.is_none())
        {
            let exit = Exit { pid: Some(life.pid), signal: Some(libc::SIGKILL), code: None };
            shared.recorder.nemesis(Some(node), &Event::Exit { exit, expected: true, log: Vec::new() });
        }
        let seen = shared.machines.evidence(node, loss, counts, shared.targets.written(), epoch);
        shared.recorder.machine(&MachineEvidence { of_fault: id, node: node.to_owned(), seen });
        record_fault(shared, "power-loss", id, Edge::End, &label);
    }
}

/// Gives up `work` once `stop` is true.
async fn unless(
    stop: &dyn Fn() -> bool,
    work: impl Future<Output = Result<(), String>>,
) -> Result<(), String> {
    let stopped = async {
        while !stop() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        done = work => done,
        () = stopped => Err("the search has ended".to_owned()),
    }
}
