//! Starts a job, and watches it until the load begins.

use std::time::{Duration, Instant};

use crate::context::RunContext;
use crate::drive::commands::Purpose;
use crate::prepare::plan::JobPlan;
use crate::start::jobs::Jobs;
use crate::start::started::LOG_LINES;
use crate::time_limit::{CpuAwareTimeout, Idleness};
use reports::results::Failure;

/// A job that sleeps for this long or longer has done its work.
const FOR_GOOD: Duration = Duration::from_secs(1000);
/// The pause between two runs of its `ready`.
const PAUSE: Duration = Duration::from_millis(200);

pub(crate) struct JobStart<'a> {
    pub plan: &'a JobPlan,
    shared: &'a RunContext,
    jobs: &'a Jobs,
    /// From its first start.
    time_limit: Option<CpuAwareTimeout<'a>>,
    idleness: Idleness<'a>,
    /// When its `ready` was last started.
    tried: Instant,
    /// Whether those that come `after` it may start.
    pub is_ready: bool,
    /// Whether the load need not wait for it.
    pub is_settled: bool,
}

impl<'a> JobStart<'a> {
    pub fn all(shared: &'a RunContext) -> Vec<Self> {
        let jobs = shared.jobs.iter().flat_map(|jobs| shared.plan.jobs.iter().map(move |plan| (plan, jobs)));
        let (is_ready, is_settled) = (false, false);
        let new = |(plan, jobs)| Self {
            plan,
            shared,
            jobs,
            time_limit: None,
            idleness: Idleness::default(),
            tried: Instant::now(),
            is_ready,
            is_settled,
        };
        jobs.map(new).collect()
    }

    pub fn is_started(&self) -> bool {
        self.time_limit.is_some()
    }

    pub fn start(&mut self) -> Result<(), Failure> {
        let (JobPlan { ends, ready, ready_within, .. }, shared) = (self.plan, self.shared);
        self.time_limit = Some(CpuAwareTimeout::new(*ready_within, shared, &shared.plan.ids));
        self.is_ready = !ends && ready.is_none();
        self.jobs.start(self.plan).map_err(|error| self.failure(&format!("cannot be started: {error}")))
    }

    /// Looks how far it has come.
    ///
    /// # Errors
    /// Those that come after it would wait for ever.
    pub fn watch(&mut self) -> Result<(), Failure> {
        let Some(is_over) =
            self.time_limit.as_ref().filter(|_| !self.is_settled).map(CpuAwareTimeout::is_over)
        else {
            return Ok(());
        };
        let (JobPlan { process, ends, ready, restart, ready_within, .. }, shared) = (self.plan, self.shared);
        let (id, may_try) = (&process.id, self.tried.elapsed() >= PAUSE);
        match self.jobs.cluster.wait_exit(id, Instant::now()) {
            Some(status) if status.code == Some(0) => (self.is_ready, self.is_settled) = (true, true),
            Some(status) if restart.applies(status.code) && !is_over => {}
            Some(status) if !self.is_ready => return Err(self.failure(&format!("failed: {status}"))),
            Some(_) => self.is_settled = true,
            None if !self.is_ready && is_over => {
                let (what, within) =
                    (if *ends { "ended" } else { "become ready" }, humantime::format_duration(*ready_within));
                let longer = &shared.plan.longer_ready_within;
                return Err(
                    self.failure(&format!("had not {what} after {within}; to give it longer, {longer}"))
                );
            }
            None if *ends => {}
            None if ready.is_some() => {
                let check = Purpose::Readiness.name(id);
                self.is_ready = self
                    .jobs
                    .cluster
                    .wait_exit(&check, Instant::now())
                    .is_some_and(|status| status.code == Some(0));
                self.is_settled = self.is_ready;
                if !self.is_ready && may_try && !self.jobs.cluster.is_started(&check) {
                    self.tried = Instant::now();
                    self.jobs.cluster.start(&check).map_err(|error| {
                        self.failure(&format!("cannot be asked whether it is ready: {error}"))
                    })?;
                }
            }
            // It may still be forming the cluster, unless it serves or sleeps for good.
            None => {
                let is_done = self.idleness.goes_on(shared, &[], self.jobs.cluster.is_idle(id, FOR_GOOD))
                    || !shared.network.open_ports(id).is_empty();
                self.is_settled = is_done || is_over;
                self.jobs.unfinished.lock().extend((is_over && !is_done).then(|| id.clone()));
            }
        }
        Ok(())
    }

    fn failure(&self, what: &str) -> Failure {
        let id = &self.plan.process.id;
        Failure {
            what: format!("the job {id} {what}"),
            log: self.jobs.cluster.log_tail(id, LOG_LINES),
            ..Failure::default()
        }
    }
}
