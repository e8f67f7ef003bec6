//! Starts the nodes of `run`, `try`, `lab` and `crash`, and watches them until they are up.
//!
//! Nodes start one at a time, each once the previous one listens: many programs register only once, at startup, with
//! the peers that are up. The workload's declared leader starts first, and a group not before those that it comes `after`
//! are ready.
//!
//! A node that exits during startup may need a later one, so it is restarted once another node listens. Each such
//! restart needs one more listening node than the last. If no other node is pending, but the node had connected to
//! peers or was refused, they may not be ready: it is retried until `ready-within` expires. A node that exits for
//! other reasons is restarted only if its `restart` says so.
//!
//! A job starts when no node can, so that it finds the nodes listening that do not wait for it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::context::RunContext;
use crate::observe::events::{Ended, Events};
use crate::start::job_start::JobStart;
use crate::start::started::System;
use crate::time_limit::CpuAwareTimeout;
use cluster::NodeState;
use reports::results::Failure;
use workload::fault::world::Exit;

/// Minimum time between restarts of a node whose peers are not ready.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Starts nodes, and remembers which others were listening at that time.
pub struct Supervisor<'a> {
    shared: &'a Arc<RunContext>,
    events: &'a Events,
    /// The nodes that have exited and may be started again, in that order.
    pub exited: Vec<Ended>,
    /// The indexes of the nodes that have never been started.
    due: VecDeque<usize>,
    /// The node started last, and how long the next one waits for it.
    starting: Option<(&'a str, CpuAwareTimeout<'a>)>,
    /// Whether a node did not listen in time, so that the rest is started at once.
    hurries: bool,
    starts: BTreeMap<String, Start<'a>>,
    jobs: Vec<JobStart<'a>>,
    /// Whether a node that listens counts as ready for those that come `after` it.
    pub goes_by_ports: bool,
}

/// A start that the supervisor has made.
pub struct Started {
    pub place: usize,
    pub pid: u32,
    /// The exit before it, and why the node got another chance.
    pub after: Option<(Ended, String)>,
}

/// Why the nodes will not come up.
pub enum Failed {
    /// The first exit, which has probably caused the others.
    Exit(Ended),
    Job(Box<Failure>),
    Harness(String),
}

/// The last start of a node.
struct Start<'a> {
    at: Instant,
    /// The nodes that were listening.
    listening: BTreeSet<String>,
    /// [`Supervisor::sent`] at that time.
    sent: u64,
    /// Timeout for its peers to be ready, from its first start.
    patience: CpuAwareTimeout<'a>,
}

/// Whether to restart a node that exited during its start.
#[derive(Clone, Debug, PartialEq, Eq)]
enum RestartPolicy {
    /// Yes, for this reason.
    Now(String),
    /// Not yet.
    Later,
    /// No: its exit is unrelated to peers.
    Never,
}

impl<'a> Supervisor<'a> {
    /// Nothing is started yet.
    pub fn new(System { shared, events, .. }: &'a System) -> Self {
        let mut due: Vec<usize> =
            (0..shared.plan.ids.len()).filter(|place| !shared.plan.nodes[*place].is_spare).collect();
        due.sort_by_key(|place| shared.plan.leader != Some(*place));
        Self {
            shared,
            events,
            exited: Vec::new(),
            due: due.into(),
            starting: None,
            hurries: false,
            starts: BTreeMap::new(),
            jobs: JobStart::all(shared),
            goes_by_ports: false,
        }
    }

    /// Notes the exits so far, for the first of which it waits up to `timeout`.
    pub fn watch(&mut self, mut timeout: Duration) -> Result<(), Failed> {
        while let Some(end) = self.events.next_end(timeout).map_err(|why| Failed::Harness(why.to_owned()))? {
            self.exited.push(end);
            timeout = Duration::ZERO;
        }
        Ok(())
    }

    /// Starts the next node if it is due, and those again that may have been waiting for another.
    pub fn advance(&mut self) -> Result<Vec<Started>, Failed> {
        let (plan, mut started, mut is_hopeless) = (&self.shared.plan, Vec::new(), false);
        let of_job = |failure| Failed::Job(Box::new(failure));
        self.jobs.iter_mut().try_for_each(JobStart::watch).map_err(of_job)?;
        if !self.waits_for_a_node() {
            let is_due = |job: &JobStart<'_>| !job.is_started() && self.are_ready(&job.plan.after);
            let job = self.jobs.iter().position(is_due);
            if let Some(place) = self.next_due() {
                started.push(Started { place, pid: self.start(&plan.ids[place])?, after: None });
            } else if let Some(job) = job {
                self.jobs[job].start().map_err(of_job)?;
            }
        }
        self.watch(Duration::ZERO)?;
        for end in std::mem::take(&mut self.exited) {
            match (self.again(&end.node, &end.exit), plan.place_of(&end.node)) {
                (RestartPolicy::Now(why), Some(place)) => {
                    self.shared.note_exit(&end.node, &end.exit, true);
                    started.push(Started { place, pid: self.start(&end.node)?, after: Some((end, why)) });
                }
                (again, _) => {
                    is_hopeless |= again != RestartPolicy::Later;
                    self.exited.push(end);
                }
            }
        }
        if is_hopeless { Err(Failed::Exit(self.exited.remove(0))) } else { Ok(started) }
    }

    /// Whether the node that was started last is still given time to listen.
    fn waits_for_a_node(&mut self) -> bool {
        if let Some((node, time_limit)) = &self.starting {
            // It may need the others, or listen on other ports than the workload says.
            self.hurries |= time_limit.is_over();
            // A node that is ready by a command need not listen at its first port.
            let mut plans = self.shared.plan.nodes.iter();
            let has_command = plans.any(|plan| plan.process.id == *node && plan.ready.is_some());
            let is_up = self.shared.is_listening(node) || has_command && self.shared.readiness.is_ready(node);
            let is_waited_for = !is_up && self.shared.cluster.is_started(node);
            if is_waited_for && !self.hurries {
                return true;
            }
            // Opens the links to it at once. Fails only if there is no such node.
            let _ = self.shared.network.node_answered(node);
        }
        false
    }

    fn are_ready(&self, earlier: &[String]) -> bool {
        earlier.iter().all(|id| match self.jobs.iter().find(|job| job.plan.process.id == *id) {
            Some(job) => job.is_ready,
            None => {
                // Nothing says that it has to listen at all before the others are there.
                let may_wait = self
                    .shared
                    .plan
                    .place_of(id)
                    .is_some_and(|place| self.shared.plan.is_only_guessed(place));
                self.shared.readiness.is_ready(id)
                    || self.goes_by_ports && self.shared.is_listening(id)
                    || may_wait && self.hurries && self.starts.contains_key(id)
            }
        })
    }

    /// Whether one that comes after `earlier` cannot start before `node` is ready.
    fn waits_for(&self, earlier: &[String], node: &str) -> bool {
        let of_job =
            |id: &String| self.jobs.iter().find(|job| job.plan.process.id == *id).map(|job| &job.plan.after);
        earlier.iter().any(|id| {
            let further = self.shared.plan.node(id).map(|plan| &plan.after).or_else(|| of_job(id));
            id == node || further.is_some_and(|further| self.waits_for(further, node))
        })
    }

    /// The index of the next node to start for the first time, if one may be started.
    fn next_due(&mut self) -> Option<usize> {
        let may_start = |place: &usize| self.are_ready(&self.shared.plan.nodes[*place].after);
        let place = self.due.remove(self.due.iter().position(may_start)?)?;
        let ids = &self.shared.plan.ids;
        let time_limit = CpuAwareTimeout::new(self.shared.ready_within / 4, self.shared, ids);
        self.starting = Some((&ids[place], time_limit));
        Some(place)
    }

    /// Whether every node has been started, and no job is waited for.
    pub fn is_complete(&self) -> bool {
        self.due.is_empty() && self.jobs.iter().all(|job| job.is_settled)
    }

    /// Whether a job is under way. It has its own time limit.
    pub fn waits_for_a_job(&self) -> bool {
        self.jobs.iter().any(|job| job.is_started() && !job.is_settled)
    }

    /// Starts `node` and returns its pid.
    pub fn start(&mut self, node: &str) -> Result<u32, Failed> {
        let ids = &self.shared.plan.ids;
        let first = || CpuAwareTimeout::new(self.shared.ready_within, self.shared, ids);
        let start = Start {
            at: Instant::now(),
            listening: listening(self.shared, ids),
            sent: self.sent(node),
            patience: self.starts.remove(node).map_or_else(first, |start| start.patience),
        };
        self.starts.insert(node.to_owned(), start);
        self.shared.start(node).map_err(Failed::Harness)
    }

    /// How much `node` has sent the others: connections, and bytes of datagrams. It only grows.
    fn sent(&self, node: &str) -> u64 {
        let counters = |other: &String| self.shared.network.counters(node, other).unwrap_or_default();
        let sent = self.shared.plan.ids.iter().map(counters);
        sent.map(|counters| counters.connections + counters.bytes).sum()
    }

    /// Whether to restart `node`, which has exited.
    fn again(&self, node: &str, exit: &Exit) -> RestartPolicy {
        let nodes = &self.shared.plan.ids;
        // A node behind the router has had no message that could depend on another.
        let start = self.starts.get(node).filter(|_| self.shared.routing.is_none());
        let Some(start) = start else { return RestartPolicy::Never };
        let listening = listening(self.shared, nodes);
        if let Some(new) = listening.difference(&start.listening).next() {
            return RestartPolicy::Now(format!("once {new} was listening"));
        }
        if self.shared.plan.node(node).is_some_and(|plan| plan.restart.applies(exit.code))
            && !start.patience.is_over()
        {
            let is_early = start.at.elapsed() < RETRY_INTERVAL;
            return if is_early {
                RestartPolicy::Later
            } else {
                RestartPolicy::Now("as its `restart` says".to_owned())
            };
        }
        let is_coming = |(place, other): (usize, &String)| {
            let is_alive = || self.shared.cluster.state(other).is_some_and(NodeState::is_alive);
            let waits_for_it = self.waits_for(&self.shared.plan.nodes[place].after, node);
            !listening.contains(other) && (self.due.contains(&place) && !waits_for_it || is_alive())
        };
        if nodes.iter().enumerate().any(is_coming) {
            return RestartPolicy::Later;
        }
        // Such as "Connection refused" or ECONNREFUSED: a link to a closed port counts no connection.
        let is_refused = || exit.log.iter().any(|line| line.to_lowercase().contains("refused"));
        let needs_others = !listening.is_empty() && (self.sent(node) > start.sent || is_refused());
        match needs_others && !start.patience.is_over() {
            true if start.at.elapsed() < RETRY_INTERVAL => RestartPolicy::Later,
            true => RestartPolicy::Now("until the others were ready for it".to_owned()),
            false => RestartPolicy::Never,
        }
    }
}

/// The nodes that can be reached.
pub fn listening(shared: &RunContext, nodes: &[String]) -> BTreeSet<String> {
    nodes.iter().filter(|node| shared.is_listening(node)).cloned().collect()
}
