//! The ending of every load, at nodes that run and have no faults: the replicas settle, each node serves the final operations,
//! and watchers catch up. Each step has the patience of `[settle]`.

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
use crate::run::commands::same_versions;
use crate::run::context::RunContext;
use crate::run::so_far::recorded;
use checks::{Need, Run, evidence};
use clients::load::{Extent, FinalOperations, FirstReads, Plan, Route, Subscribers, change_on};
use histories::history::Phase;
use histories::history::ending::Ending;
use histories::history::model::{Agreement, Settled};
use histories::history::nemesis::Event;
use loads::{Replica, register};
use workload::{Settle, Workload};

/// The shortest pause between two attempts at a final operation.
const RETRY: Duration = Duration::from_millis(200);

pub struct LastLook<'a> {
    pub workload: &'a Workload,
    pub shared: &'a Arc<RunContext>,
    pub plan: &'a Arc<Plan>,
    pub subscribers: Option<&'a Subscribers>,
    pub runtime: &'a Runtime,
    /// Whether nodes are read again after they have answered well.
    pub is_thorough: bool,
    pub cut_short: &'a dyn Fn() -> bool,
}

impl LastLook<'_> {
    /// `healed`: when the faults were lifted. Returns false if it was cut short.
    pub fn perform(&self, healed: Instant) -> bool {
        self.runtime.block_on(self.steps(healed)).is_some()
    }

    async fn steps(&self, healed: Instant) -> Option<()> {
        let (workload, shared, load) = (self.workload, self.shared, self.workload.load.kind);
        if self.is_thorough {
            self.change_on().await;
        }
        shared.phase(Phase::Settle);
        let (members, streak) = (self.members(), Cell::new(Streak::default()));
        let waiting = SettleWait::new(workload.settle, &members, shared, &self.cut_short);
        let has_replicas = match load.replica {
            Replica::Values => shared.targets.protocol().shows_replicas(),
            Replica::Nothing => {
                load.catch_up.is_some() && (self.needs(Need::FinalReads) || !load.has_transactions())
            }
            _ => true,
        };
        let mut patience = Settle { after: None, ..workload.settle };
        if has_replicas {
            let is_repeated = self.is_thorough && load.has_repeatable_finals();
            let waiting = SettleWait { streak: is_repeated.then_some(&streak), ..waiting };
            let began = healed.elapsed();
            let settled = settle(&waiting, workload, self.plan, self.subscribers).await?;
            self.record(settled, began);
            if settled.how != Agreement::Agreed {
                // The nodes have had their time.
                patience.after = Some(Duration::ZERO);
            }
        } else {
            waiting.rest().await?;
        }
        // All other replicas were read as clients read them.
        if load.replica == Replica::Values || !has_replicas {
            self.finish(self.extent(), patience).await?;
        }
        if self.needs(Need::Events) {
            await_watchers(workload, shared, &self.cut_short).await?;
        }
        shared.recorder.ending(&self.ending(streak.get()));
        Some(())
    }

    /// Performs the final operations as clients do, and tells whether all succeeded. `None`: it was cut short.
    pub async fn finish(&self, extent: Extent, patience: Settle) -> Option<bool> {
        let members = self.members();
        let mut waiting = SettleWait::new(patience, &members, self.shared, &self.cut_short);
        let mut invokes = self.plan.last_ops(&written_keys(self.shared, self.plan));
        if extent != Extent::InOrder {
            invokes.sort_by_key(|invoke| invoke.op.name);
        }
        let until = Instant::now() + patience.at_most;
        let is_over = || (self.cut_short)() || Instant::now() >= until;
        let (mut finals, mut is_whole) =
            (FinalOperations::new(self.plan, &self.shared.targets, extent), true);
        for of_one_kind in invokes.chunk_by(|one, next| one.op == next.op) {
            finals.begin(of_one_kind);
            waiting.settle.at_most = until.saturating_duration_since(Instant::now());
            let rounds = waiting.until(RETRY, async |_| {
                let done = finals.round(&is_over).await;
                Observation {
                    silent: done.silent,
                    missing: done.left,
                    passed_on: done.served,
                    awaits_no_retry: true,
                    ..Observation::default()
                }
            });
            is_whole &= rounds.await?.how == Agreement::Agreed;
        }
        Some(is_whole)
    }

    /// A client writes after the heal only where changes have stalled, as a write may overwrite a loss, or wake a replication that
    /// is stuck.
    async fn change_on(&self) {
        let (plan, targets) = (self.plan, &self.shared.targets);
        let mut reads = FirstReads::of(plan, targets, || written_keys(self.shared, plan)).await;
        let seek_leader = reads.as_ref().is_some_and(|reads| reads.seek_leader(plan));
        if let Some(reads) = &mut reads {
            reads.look(self.cut_short).await;
        }
        let Some(stalled) = self.stalled(seek_leader) else { return };
        if let Some(reads) = &mut reads {
            reads.complete(self.patience()).await;
        }
        let is_over = self.patience();
        change_on(plan, targets, stalled, &is_over).await;
        // The search for any node that takes a change may show that another one has stalled.
        if let Some(stalled) = self.stalled(seek_leader) {
            change_on(plan, targets, stalled, &is_over).await;
        }
        if let Some(reads) = &mut reads {
            reads.look_after_stall(self.cut_short).await;
        }
    }

    /// The nodes that have to take a change, if any. The history is read only if it can show one.
    fn stalled(&self, seek_leader: bool) -> Option<Vec<Option<String>>> {
        let is_possible = seek_leader || self.shared.targets.has_last_change_failed();
        let mut record = is_possible.then(|| recorded(&self.shared.recorder))??;
        Some(evidence::stalled(&Run::prepared(&mut record), &self.to_leader())).filter(|it| !it.is_empty())
    }

    /// Tells whether a step that begins now has had its time.
    fn patience(&self) -> impl Fn() -> bool {
        let Settle { within, after, at_most, .. } = self.workload.settle;
        let until = Instant::now() + within.max(after.unwrap_or_default()).min(at_most);
        move || (self.cut_short)() || Instant::now() >= until
    }

    /// The operations that clients send to the leader.
    fn to_leader(&self) -> Vec<String> {
        let load = &self.workload.load;
        load.kind
            .op_names()
            .into_iter()
            .filter(|f| load.route(f) == Route::Leader)
            .map(str::to_owned)
            .collect()
    }

    /// All keys are read if a check judges what clients read. The others have the snapshots, so each node only has to serve.
    fn extent(&self) -> Extent {
        let Workload { load, checks, checkers, .. } = self.workload;
        let is_judged = checks
            .iter()
            .any(|(name, _)| checks::find_beside(checkers, name).is_none_or(|it| it.plain.is_some()))
            || self.plan.operations().any(|op| *op == register::STRONG_READ)
            || load.kind.has_transactions();
        match load.kind.custom {
            Some(_) => Extent::InOrder,
            None if !is_judged || load.kind.last_call.is_some() => Extent::Sample,
            None if self.is_thorough => Extent::Thorough,
            None => Extent::Shared,
        }
    }

    fn needs(&self, need: Need) -> bool {
        self.workload.checks.iter().any(|(name, _)| self.workload.check_needs(name, need))
    }

    fn members(&self) -> Vec<String> {
        self.shared.targets.members().into_iter().map(|place| self.shared.plan.ids[place].clone()).collect()
    }

    /// `began`: when the wait for the replicas began, since the heal.
    fn record(&self, settled: Settled, began: Duration) {
        if settled.how == Agreement::Agreed {
            let ms = u64::try_from(began.as_millis()).unwrap_or(u64::MAX).saturating_add(settled.took_ms);
            self.shared.recorder.nemesis(None, &Event::Converged { ms });
        }
        self.shared.recorder.nemesis(None, &Event::Settled(settled));
    }

    fn ending(&self, streak: Streak) -> Ending {
        let mut ending = Ending::default();
        (ending.rounds, ending.relapses) = (streak.rounds, streak.relapses);
        ending.to_leader = self.to_leader();
        ending.referring = self.shared.targets.referring();
        ending.same_versions = same_versions(&self.shared.plan);
        ending
    }
}
