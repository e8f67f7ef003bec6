//! A life after a crash: the node starts, is read as at the end of a run, and takes new writes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tracer::{Counts, Loss};

use super::first_life::PAUSE;
use super::{Lived, Rig, Start, record_fault};
use crate::settle::{Depth, LastLook};
use clients::load::{self, Plan};
use histories::history::machine::MachineEvidence;
use histories::history::nemesis::{Edge, Event, Exit};
use histories::history::{History, Phase};
use reports::results::Failure;

/// What is asked of a node that has started after a crash.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Sequel {
    /// The load had not been set up.
    Nothing,
    Reads,
    /// After the reads.
    Write,
    /// After the reads, for this long.
    Load(Duration),
}

/// A crash, and what follows it.
pub struct Restart<'a> {
    pub start: Start<'a>,
    /// The history until the crash, as text and as it reads.
    pub before: (&'a str, &'a History),
    /// The time 0 of that history.
    pub epoch: Instant,
    /// `None`: it is a kill, so the machine keeps its `boot_id`.
    pub loss: Option<(Loss, Counts)>,
    /// Those of the life that has crashed.
    pub boot_id: Option<String>,
    pub plan: &'a Plan,
    pub sequel: Sequel,
    /// Whether the node has all of `settle.within` to show what is missing.
    pub is_patient: bool,
    pub stop: &'a dyn Fn() -> bool,
}

impl Rig<'_> {
    /// The lines of this life begin with the crash.
    ///
    /// # Errors
    /// The harness cannot go on.
    pub fn recover(&mut self, restart: Restart<'_>) -> Result<Lived, String> {
        let Restart { start, before: (text, before), epoch, loss, boot_id, plan, sequel, is_patient, stop } =
            restart;
        let pause = if matches!(sequel, Sequel::Load(_)) { PAUSE } else { Duration::ZERO };
        let (offset, resumed) = (self.begin(start, pause)?, Arc::new(plan.resumed()));
        let (shared, node) = (Arc::clone(&self.system.shared), self.node().to_owned());
        if loss.is_none() {
            shared.cluster.restore_boot_id(&node, boot_id);
        }
        shared.recorder.oversized.begin_after(text.lines());
        shared.targets.recall(self.workload.load.kind, &before.ops);
        self.record_crash(before, epoch, loss);
        self.phase(Phase::Heal);
        let (healed, pid) = (Instant::now(), shared.start(&node)?);
        let ready = Arc::clone(&shared).await_ready(0, node.clone(), pid);
        if let Err(what) = self.system.runtime.block_on(unless(stop, ready)) {
            // Its output may have ended a moment before its process.
            let is_noted = self.has_ended(false, Duration::from_millis(100))?;
            return self.end(offset, resumed, is_noted, Some(Failure { what, ..Failure::default() }));
        }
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
            depth: Depth::Once,
            cut_short,
        };
        if sequel == Sequel::Nothing || look.perform(healed) {
            self.phase(Phase::Done);
        }
        shared.machines.record_reads(&node, &shared.recorder);
        let (has_written, has_ended) = match sequel {
            Sequel::Nothing | Sequel::Reads => (false, false),
            Sequel::Write => (
                runtime.block_on(load::write_one(
                    &resumed,
                    &shared.targets,
                    workload.settle.within,
                    cut_short,
                )),
                false,
            ),
            Sequel::Load(time) => {
                (true, self.start_programs().and_then(|()| self.perform(&resumed, time, stop))?)
            }
        };
        self.end(offset, resumed, has_ended, None).map(|lived| Lived { has_written, ..lived })
    }

    fn record_crash(&self, before: &History, epoch: Instant, loss: Option<(Loss, Counts)>) {
        let (shared, node) = (self.shared(), self.node());
        if before.phase_began_ns(Phase::Main).is_none() {
            self.phase(Phase::Main);
        }
        for open in before.faults.iter().filter(|fault| fault.ended_ns.is_none()) {
            record_fault(shared, &open.f, open.id, Edge::End, &open.label);
        }
        let (f, noun) = if loss.is_some() { ("power-loss", "power loss of") } else { ("kill", "kill") };
        let (id, label) = (before.faults.len() as u64, format!("{noun} {node}"));
        record_fault(shared, f, id, Edge::Begin, &label);
        if let Some(life) =
            before.lives.get(node).and_then(|lives| lives.last()).filter(|life| life.ended_ns.is_none())
        {
            let exit = Exit { pid: Some(life.pid), signal: Some(libc::SIGKILL), code: None };
            shared.recorder.nemesis(Some(node), &Event::Exit { exit, expected: true, log: Vec::new() });
        }
        if let Some((loss, counts)) = loss {
            let seen = shared.machines.evidence(node, loss, counts, shared.targets.written(), epoch);
            shared
                .machines
                .record(&MachineEvidence { of_fault: id, node: node.to_owned(), seen }, &shared.recorder);
        }
        record_fault(shared, f, id, Edge::End, &label);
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
