//! The ending of every load, at nodes that run and have no faults: the replicas settle, clients read everything, watchers catch up,
//! each node takes a fresh change, and nodes with a disk are restarted and read again. Each step has the patience of `[settle]`.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;

use super::settle;
use super::streak::Streak;
use super::timer::Observation;
use super::values::written_keys;
use super::wait::SettleWait;
use super::watchers::await_watchers;
use crate::context::RunContext;
use crate::drive::commands::same_versions;
use checks::Need;
use clients::load::{Extent, FinalOperations, FreshChanges, Plan, Progress, Shown, Subscribers};
use histories::history::Phase;
use histories::history::ending::Ending;
use histories::history::model::{Agreement, Settled};
use histories::history::nemesis::Event;
use histories::history::promises::Servers;
use loads::{Replica, register};
use workload::{Settle, Workload};

/// The shortest pause between two attempts at a final operation.
const RETRY: Duration = Duration::from_millis(200);
/// How long the reads of a custom load are tried before its final operations.
const LOOK: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
pub enum Depth<'a> {
    /// Nodes that have answered well are not read again.
    Once,
    /// Nothing is changed, as the load may go on.
    Reads,
    /// With what kills all nodes and starts them again, if the run asks for that. It returns false if it was cut short.
    Whole(Option<&'a dyn Fn() -> bool>),
}

pub struct LastLook<'a> {
    pub workload: &'a Workload,
    pub shared: &'a Arc<RunContext>,
    pub plan: &'a Arc<Plan>,
    pub subscribers: Option<&'a Subscribers>,
    pub runtime: &'a Runtime,
    pub depth: Depth<'a>,
    pub cut_short: &'a dyn Fn() -> bool,
}

/// What the steps so far have seen.
#[derive(Default)]
struct Seen {
    /// Whether one of them has run out of patience. The nodes have then had their time for the others too.
    is_overdue: bool,
    streak: Cell<Streak>,
    states: Vec<Shown>,
}

impl LastLook<'_> {
    /// `healed`: when the faults were lifted. Returns false if it was cut short.
    pub fn perform(&self, healed: Instant) -> bool {
        self.steps(healed).is_some()
    }

    fn steps(&self, healed: Instant) -> Option<()> {
        let (shared, runtime, promises) = (self.shared, self.runtime, self.workload.promised());
        let (mut seen, mut ending) = (Seen::default(), Ending::default());
        runtime.block_on(self.read_custom());
        shared.phase(Phase::Settle);
        runtime.block_on(self.read(Some(healed), &mut seen))?;
        if self.needs(Need::Events) {
            runtime.block_on(await_watchers(self.workload, shared, &self.cut_short))?;
        }
        (ending.rounds, ending.relapses) = (seen.streak.get().rounds, seen.streak.get().relapses);
        if let Depth::Whole(restart) = self.depth {
            self.subscribers.into_iter().for_each(Subscribers::stop);
            let mut changes = FreshChanges::new(self.plan, &shared.targets, &promises);
            // A restart may cure a node that takes no changes any more. But a change of an old key may hide what the restart loses.
            runtime.block_on(self.change(changes.take_if(|it| it.is_fresh), &mut seen))?;
            if let Some(restart) = restart.filter(|_| !seen.is_overdue) {
                ending.restarted_ms = Some(shared.recorder.clock().elapsed().as_millis() as u64);
                restart().then(|| runtime.block_on(self.read(None, &mut seen)))??;
            }
            runtime.block_on(self.change(changes, &mut seen))?;
        }
        ending.same_versions = same_versions(&shared.plan);
        shared.recorder.ending(&ending);
        Some(())
    }

    /// Waits for the replicas, and reads them as clients do. `healed` is `None` after the restart.
    async fn read(&self, healed: Option<Instant>, seen: &mut Seen) -> Option<()> {
        let (workload, shared, load) = (self.workload, self.shared, self.workload.load.kind);
        let members = self.members();
        let patience = if healed.is_some() { workload.settle } else { self.patience(seen) };
        let waiting = SettleWait::new(patience, &members, shared, &self.cut_short);
        let has_replicas = match load.replica {
            Replica::Values => shared.targets.protocol().shows_replicas(),
            Replica::Nothing => {
                load.catch_up.is_some() && (self.needs(Need::FinalReads) || !load.has_transactions())
            }
            _ => true,
        };
        if has_replicas {
            let is_repeated = self.is_thorough() && load.has_repeatable_finals();
            let waiting = SettleWait { streak: is_repeated.then_some(&seen.streak), ..waiting };
            let began = healed.map(|healed| healed.elapsed());
            let settled = settle(&waiting, workload, self.plan, self.subscribers, &mut seen.states).await?;
            self.record(settled, began);
            seen.is_overdue = settled.how != Agreement::Agreed;
        } else {
            waiting.rest().await?;
        }
        // All other replicas were read as clients read them.
        if load.replica == Replica::Values || !has_replicas {
            let is_compared = self.is_thorough() && !seen.is_overdue && workload.compares_replicas();
            let shown = if is_compared { &seen.states[..] } else { &[] };
            let mut finals = FinalOperations::new(self.plan, &shared.targets, self.extent(), shown);
            seen.is_overdue |= !self.finish(&mut finals, self.patience(seen)).await?;
            // A node that fails now and then may only be recovering, until its time for that is over.
            let is_promised = workload.checks.iter().any(|(name, _)| name == checks::SERVICE.name);
            let is_unsteady = finals.has_relapsed() && is_promised && self.extent() == Extent::Thorough;
            if let Some(healed) =
                healed.filter(|_| is_unsteady && !seen.is_overdue && workload.promises.may_fail < 1.0)
            {
                let recovery = patience.within.max(workload.cluster.elect_within.unwrap_or_default());
                let rested =
                    Settle { after: Some((recovery + LOOK).saturating_sub(healed.elapsed())), ..patience };
                SettleWait::new(rested, &members, shared, &self.cut_short).rest().await?;
                seen.is_overdue |= !self.finish(&mut finals, self.patience(seen)).await?;
            }
        }
        Some(())
    }

    /// Performs the final operations, and tells whether all succeeded. `None`: it was cut short.
    pub async fn finish(&self, finals: &mut FinalOperations, mut patience: Settle) -> Option<bool> {
        let mut invokes = self.plan.last_ops(&written_keys(self.shared, self.plan));
        if self.workload.load.kind.custom.is_none() {
            invokes.sort_by_key(|invoke| invoke.op.name);
        }
        let (until, promises, mut is_whole) =
            (Instant::now() + patience.at_most, self.workload.promised(), true);
        let is_over = || (self.cut_short)() || Instant::now() >= until;
        for of_one_kind in invokes.chunk_by(|one, next| one.op == next.op) {
            finals.begin(of_one_kind, promises.servers(of_one_kind[0].op.name));
            patience.at_most = until.saturating_duration_since(Instant::now());
            is_whole &= self.repeat(patience, async || finals.round(&is_over).await).await?;
        }
        Some(is_whole)
    }

    async fn change(&self, changes: Option<FreshChanges<'_>>, seen: &mut Seen) -> Option<()> {
        if let Some(mut changes) = changes {
            seen.is_overdue |= !self.repeat(self.patience(seen), async || changes.round().await).await?;
        }
        Some(())
    }

    /// Repeats `round` while it makes progress, and tells whether it came to its end.
    async fn repeat(&self, patience: Settle, mut round: impl AsyncFnMut() -> Progress) -> Option<bool> {
        let members = self.members();
        let look = async |_| {
            let Progress { silent, left, served } = round().await;
            Observation { silent, missing: left, passed_on: served, ..Observation::default() }
        };
        let settled =
            SettleWait::new(patience, &members, self.shared, &self.cut_short).until(RETRY, look).await?;
        Some(settled.how == Agreement::Agreed)
    }

    /// Catches a node that is right only by turns. The final operations of a custom load cannot be repeated for that, as a checker may
    /// count on each to succeed once at a node.
    async fn read_custom(&self) {
        if self.is_thorough() && self.workload.load.kind.custom.is_some() {
            let mut reads = FinalOperations::new(self.plan, &self.shared.targets, Extent::Thorough, &[]);
            reads.begin_new_sessions();
            reads.begin(&self.plan.reads(&written_keys(self.shared, self.plan)), Servers::Leader);
            let began = Instant::now();
            reads.round(&|| (self.cut_short)() || began.elapsed() >= LOOK).await;
        }
    }

    fn patience(&self, seen: &Seen) -> Settle {
        Settle { after: seen.is_overdue.then_some(Duration::ZERO), ..self.workload.settle }
    }

    fn is_thorough(&self) -> bool {
        !matches!(self.depth, Depth::Once)
    }

    /// A look that is made only once reads all keys if a check judges what clients read. The others have the snapshots.
    fn extent(&self) -> Extent {
        let Workload { load, checks, checkers, .. } = self.workload;
        let is_judged = checks
            .iter()
            .any(|(name, _)| checks::find_beside(checkers, name).is_none_or(|it| it.plain.is_some()))
            || self.plan.operations().any(|op| *op == register::STRONG_READ)
            || load.kind.has_transactions();
        match load.kind.custom {
            Some(_) => Extent::InOrder,
            None if load.kind.last_call.is_some() => Extent::Sample,
            None if self.is_thorough() => Extent::Thorough,
            None if is_judged => Extent::Shared,
            None => Extent::Sample,
        }
    }

    fn needs(&self, need: Need) -> bool {
        self.workload.checks.iter().any(|(name, _)| self.workload.check_needs(name, need))
    }

    fn members(&self) -> Vec<String> {
        self.shared.targets.members().into_iter().map(|place| self.shared.plan.ids[place].clone()).collect()
    }

    /// `began`: when the wait for the replicas began, since the heal. After the restart it only matters whether their states are final.
    fn record(&self, settled: Settled, began: Option<Duration>) {
        if let Some(began) = began.filter(|_| settled.how == Agreement::Agreed) {
            let ms = u64::try_from(began.as_millis()).unwrap_or(u64::MAX).saturating_add(settled.took_ms);
            self.shared.recorder.nemesis(None, &Event::Converged { ms });
        }
        if began.is_some() || matches!(settled.how, Agreement::Moving | Agreement::Unseen) {
            self.shared.recorder.nemesis(None, &Event::Settled(settled));
        }
    }
}
