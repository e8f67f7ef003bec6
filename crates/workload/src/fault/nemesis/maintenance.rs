//! Carries out an operator's work: joins, leaves, upgrades and the user's commands.
//!
//! Such a fault takes as long as the system needs. The nemesis waits for nothing, so it looks at the work every few milliseconds,
//! and takes the [steps](super::steps) that are possible by then. The heal lets work finish that has begun.

use std::time::Duration;

use histories::history::machine::{MachineEvidence, Seen};
use histories::history::nemesis::{Edge, Evidence, Exit};

use super::steps::{self, Job, Step};
use super::{Ineffective, Nemesis, NodeUnderFault, Reverse, Task};
use crate::fault::command::Command;
use crate::fault::kinds::ANY_OUTSIDER;
use crate::fault::roster::Roster;
use crate::fault::world::{CommandEnd, LeaderStatus, Operator, World};
use crate::fault::{Demand, Work};

const POLL: Duration = Duration::from_millis(5);
/// The pause before a command is tried again.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// For how long after the heal commands are tried again. A system may refuse changes for some seconds after a fault.
const PATIENCE: Duration = Duration::from_secs(20);

/// How far a step has come.
enum Progress {
    Done,
    Waiting,
    Failed(String),
}

impl<W: World> Nemesis<W> {
    /// Gives it an operator, and tells it of the nodes that are not up or get no clients.
    pub fn with_operator(mut self, operator: Box<dyn Operator>, roster: &Roster) -> Self {
        let known = |name: &String| {
            let spare = NodeUnderFault { name: name.clone(), is_outside: true, ..NodeUnderFault::default() };
            let up = self
                .node(name)
                .map(|up| NodeUnderFault { is_member: roster.replicas().contains(name), ..up.clone() });
            up.unwrap_or(spare)
        };
        self.nodes = roster.iter().map(known).collect();
        Self { operator: Some(operator), roster: roster.clone(), ..self }
    }

    /// Why a fault on nodes has nothing to act on, if all of them are outside the cluster and down.
    pub(super) fn aims_outside(&self, fault: usize) -> Option<String> {
        let scheduled = &self.schedule[fault];
        let is_gone = |name: &String| self.node(name).is_some_and(|node| node.is_outside && !node.alive);
        let is_on_nodes = scheduled.demands.iter().any(Demand::needs_a_process);
        let first =
            scheduled.target.first().filter(|_| is_on_nodes && scheduled.target.iter().all(is_gone))?;
        Some(format!("{first} was no member, and did not run"))
    }

    pub(super) fn take_on(&mut self, fault: usize, evidence: Evidence, now: Duration) {
        let is_command = |demand: &Demand| matches!(demand, Demand::Maintained { work: Work::Run(_), .. });
        let takes_turns = !self.schedule[fault].demands.iter().any(is_command);
        if self.jobs.is_empty() {
            self.tasks.push(Reverse((now, Task::Work)));
        }
        self.jobs.push(Job { fault, takes_turns, evidence, step_began: Some(now), ..Job::default() });
    }

    /// At the heal: lifts all commands, and limits the time that is left for the rest.
    pub(super) fn hurry(&mut self, now: Duration) {
        for job in &mut self.jobs {
            (job.lifted_at, job.gives_up_at) = (Some(now), Some(now + PATIENCE));
        }
    }

    pub(super) fn note_exit_in_jobs(&mut self, name: &str, exit: Exit, expected: bool) {
        let stops_it = |job: &&mut Job| {
            job.steps.front().is_some_and(|(node, step)| node == name && *step == Step::Stop)
        };
        for job in self.jobs.iter_mut().filter(stops_it).filter(|_| expected) {
            job.evidence.exits.insert(name.to_owned(), exit);
        }
    }

    /// Takes all steps that are possible now.
    pub(super) fn work(&mut self, now: Duration) {
        let Some(mut operator) = self.operator.take() else {
            for job in std::mem::take(&mut self.jobs) {
                self.record_as_aimless(job.fault, "there is no operator".to_owned());
            }
            return;
        };
        let mut place = 0;
        while place < self.jobs.len() {
            let mut job = self.jobs.remove(place);
            let must_wait = job.takes_turns && self.jobs[..place].iter().any(|other| other.takes_turns);
            if must_wait || self.advance(&mut job, &mut *operator, now) {
                self.jobs.insert(place, job);
                place += 1;
            }
        }
        self.operator = Some(operator);
        if !self.jobs.is_empty() {
            self.tasks.push(Reverse((now + POLL, Task::Work)));
        }
    }

    /// Returns whether work is left.
    fn advance(&mut self, job: &mut Job, operator: &mut dyn Operator, now: Duration) -> bool {
        if !job.has_begun
            && let Err(why) = self.begin_job(job, now)
        {
            self.let_follow(job.fault, now);
            self.record_as_aimless(job.fault, why);
            return false;
        }
        while let Some((node, step)) = job.steps.front().cloned() {
            match self.take_step(job, (&node, &step), operator, now) {
                Progress::Waiting => return true,
                Progress::Done => {
                    job.has_run |= matches!(step, Step::Run(_));
                    job.steps.pop_front();
                }
                Progress::Failed(why) => {
                    job.failure.get_or_insert(why);
                    job.steps.pop_front();
                    // A command that has failed may have done a part of its work.
                    job.steps
                        .retain(|(_, step)| matches!(step, Step::Run(_) | Step::AwaitLift | Step::Undo(_)));
                    // It has been stopped for a join that has not come about.
                    self.change(&node, |node| node.is_held &= node.is_outside);
                }
            }
            (job.step_began, job.attempts, job.retry_at) = (None, 0, now);
        }
        // A command that has succeeded at one of its nodes has taken effect. The evidence has the others.
        job.failure.take_if(|_| job.has_run);
        let evidence = Evidence { why_not: job.failure.clone(), ..job.evidence.clone() };
        self.record(job.fault, Edge::End, Some(job.failure.is_none()), evidence);
        let scheduled = &self.schedule[job.fault];
        self.ineffective.extend(job.failure.take().map(|why| Ineffective::of(scheduled, why)));
        false
    }

    /// Lays out the steps for the nodes as they are now, and records the beginning. The error says why there is nothing to do.
    fn begin_job(&mut self, job: &mut Job, now: Duration) -> Result<(), String> {
        if job.gives_up_at.is_some_and(|at| now >= at) {
            return Err("the changes before it were not over in time".to_owned());
        }
        let mut members = self.nodes.iter().filter(|node| node.is_member).count();
        let least = self.roster.least_members(self.schedule[job.fault].drawn);
        let (mut target, mut undoing, mut refusal) = (Vec::new(), Vec::new(), None);
        for demand in &self.schedule[job.fault].demands {
            let Demand::Maintained { node: name, work } = demand else { continue };
            let is_outsider =
                |node: &&NodeUnderFault| !node.is_member && self.roster.replicas().contains(&node.name);
            let node =
                if name == ANY_OUTSIDER { self.nodes.iter().find(is_outsider) } else { self.node(name) };
            let node = node.ok_or("every node was a member")?;
            match work {
                Work::Join if node.is_member => return Err(format!("{name} was a member already")),
                Work::Leave if !node.is_member => return Err(format!("{name} was no member")),
                Work::Leave if members <= least => {
                    return Err(format!("at least {least} members have to stay"));
                }
                Work::Leave => members -= 1,
                // It will be that version if it ever joins.
                Work::Upgrade(version) if node.is_outside => {
                    job.steps.push_back((name.clone(), Step::Switch(version.clone())));
                    continue;
                }
                Work::Run(_) if node.is_outside => {
                    refusal = Some(format!("{name} was no member"));
                    continue;
                }
                Work::Run(fault) => {
                    undoing.extend(fault.undo.clone().map(|undo| (name.clone(), Step::Undo(undo))))
                }
                Work::Join | Work::Upgrade(_) => {}
            }
            job.steps.extend(
                steps::of(work, &self.roster.members).into_iter().map(|step| (node.name.clone(), step)),
            );
            target.push(node.name.clone());
        }
        if target.is_empty() {
            return Err(refusal.unwrap_or_else(|| "none of its nodes was a member".to_owned()));
        }
        job.steps.extend(undoing.first().map(|(node, _)| (node.clone(), Step::AwaitLift)));
        job.steps.extend(undoing);
        let waited = job.step_began.take().map_or(Duration::ZERO, |due| now.saturating_sub(due));
        if waited >= RETRY_AFTER {
            *job.evidence.waited_ms.get_or_insert(0) += waited.as_millis() as u64;
        }
        let scheduled = &mut self.schedule[job.fault];
        if scheduled.target == [ANY_OUTSIDER] {
            scheduled.label += &format!(" ({})", target[0]);
        }
        scheduled.target = target;
        job.lifted_at =
            job.lifted_at.or(scheduled.until.map(|until| now + until.saturating_sub(scheduled.at)));
        (job.has_begun, job.evidence.drawn) = (true, scheduled.drawn.then_some(true));
        self.record(job.fault, Edge::Begin, None, job.evidence.clone());
        self.let_follow(job.fault, now);
        Ok(())
    }

    fn change(&mut self, name: &str, change: impl FnOnce(&mut NodeUnderFault)) {
        if let Some(node) = self.nodes.iter_mut().find(|node| node.name == name) {
            change(node);
        }
    }

    fn take_step(
        &mut self,
        job: &mut Job,
        (name, step): (&str, &Step),
        operator: &mut dyn Operator,
        now: Duration,
    ) -> Progress {
        let (is_new, began) = (job.step_began.is_none(), *job.step_began.get_or_insert(now));
        let Some(node) = self.node(name).cloned() else { return Progress::Done };
        match step {
            Step::Run(command) => return self.try_command(job, (name, command, None), false, operator, now),
            Step::Undo(command) => {
                let progress = self.try_command(job, (name, command, None), true, operator, now);
                if let Progress::Failed(_) = progress {
                    operator.give_up_undoing();
                }
                return progress;
            }
            Step::AskMembers(command, variable) => {
                return self.try_command(job, (name, command, Some(variable)), true, operator, now);
            }
            Step::AwaitLift if job.lifted_at.is_none_or(|at| now < at) => return Progress::Waiting,
            Step::AwaitLift => {}
            Step::Stop => {
                if is_new {
                    // A leave that has found nothing to stop must not look like one to which the system has agreed.
                    job.evidence.idle = (!node.alive && !node.is_member && !node.is_outside).then_some(true);
                    self.change(name, |node| node.is_held = true);
                    self.apply_demands(now);
                }
                if node.alive || node.starting {
                    return Progress::Waiting;
                }
            }
            Step::Renew => {
                if let Err(why) = operator.renew(name) {
                    return Progress::Failed(why);
                }
            }
            Step::Switch(version) => {
                if let Err(why) = operator.set_version(name, version, self.schedule[job.fault].id) {
                    return Progress::Failed(why);
                }
            }
            Step::Start => {
                self.change(name, |node| (node.is_held, node.crashed) = (false, false));
                self.apply_demands(now);
            }
            Step::AwaitReady => {
                // Another fault may keep it down for a while.
                let is_coming = !(node.crashed || node.alive && operator.is_ready(name));
                // Many programs end if they reach no member when they join.
                let tries_again =
                    node.crashed && !node.is_member && self.roster.replicas().contains(&node.name);
                if (is_coming || tries_again)
                    && now < began + operator.ready_within(name)
                    && job.gives_up_at.is_none_or(|at| now < at)
                {
                    if is_coming {
                        job.retry_at = now + 2 * RETRY_AFTER;
                    } else if now >= job.retry_at {
                        self.change(name, |node| node.crashed = false);
                        self.apply_demands(now);
                    }
                    return Progress::Waiting;
                }
                // An operator would not take down the next node, too.
                let is_upgrade = |(_, step): &(String, Step)| matches!(step, Step::Switch(_));
                if (is_coming || node.crashed) && job.steps.iter().any(is_upgrade) {
                    return Progress::Failed(format!(
                        "{name} did not become ready, so the others were left as they were"
                    ));
                }
            }
            Step::Serve(is_served) => {
                self.change(name, |node| (node.is_member, node.is_dismissed) = (*is_served, !is_served));
                operator.set_clients(name, *is_served);
            }
            Step::Count(is_member) => {
                self.change(name, |node| (node.is_outside, node.is_dismissed) = (!is_member, !is_member));
                operator.set_member(name, *is_member);
            }
        }
        Progress::Done
    }

    /// Runs `command` at the node `name` or, with a `variable` for that node, at another member.
    fn try_command(
        &mut self,
        job: &mut Job,
        (name, command, variable): (&str, &Command, Option<&str>),
        repeats: bool,
        operator: &mut dyn Operator,
        now: Duration,
    ) -> Progress {
        let is_late = job.gives_up_at.is_some_and(|at| now >= at);
        let (at, end) = match job.running.clone() {
            Some((at, deadline)) => {
                // The heal does not wait for ever.
                let deadline = job.gives_up_at.map_or(deadline, |at| deadline.min(at + PATIENCE));
                let Some(mut end) = operator.outcome(&at) else {
                    if now >= deadline {
                        operator.abort(&at);
                    }
                    return Progress::Waiting;
                };
                if now >= deadline && end.code.is_none() {
                    end.output.push("killed, as its time was over".to_owned());
                }
                (at, end)
            }
            None if now < job.retry_at => return Progress::Waiting,
            None => {
                let at = match variable {
                    Some(_) => self.member_to_ask(name, job.attempts),
                    None => Some(name.to_owned()),
                };
                let is_free = |at: &String| {
                    self.jobs.iter().all(|other| other.running.as_ref().is_none_or(|it| it.0 != *at))
                };
                let Some(at) = at.clone().filter(is_free) else {
                    return match at {
                        None if is_late => Progress::Failed("no other member ran".to_owned()),
                        _ => Progress::Waiting,
                    };
                };
                job.attempts += 1;
                let Err(why) = operator.begin(&at, command, variable.map(|variable| (variable, name))) else {
                    job.running = Some((at, now + command.within));
                    return Progress::Waiting;
                };
                (at, CommandEnd { code: None, output: vec![why] })
            }
        };
        job.running = None;
        let CommandEnd { code, output } = end;
        if code != Some(0) && repeats && !is_late {
            job.retry_at = now + RETRY_AFTER;
            return Progress::Waiting;
        }
        let last = output.last().map(|line| format!(" ({line})")).unwrap_or_default();
        let seen = Seen::Command {
            command: command.text.clone(),
            is_request: command.is_request,
            attempts: job.attempts,
            code,
            output,
        };
        operator.record(&MachineEvidence { of_fault: self.schedule[job.fault].id, node: at.clone(), seen });
        match code {
            Some(0) => Progress::Done,
            Some(_) => Progress::Failed(format!("its command failed at {at}{last}")),
            None => Progress::Failed(format!("the outcome of its command at {at} is unknown{last}")),
        }
    }

    /// A member other than `subject` that runs: first the leader, then each in turn.
    fn member_to_ask(&self, subject: &str, attempts: u64) -> Option<String> {
        let runs =
            |node: &&NodeUnderFault| node.is_member && node.alive && !node.paused && node.name != subject;
        let mut members: Vec<&String> = self.nodes.iter().filter(runs).map(|node| &node.name).collect();
        if let LeaderStatus::Node(leader) = self.world.leader() {
            members.sort_by_key(|name| **name != leader);
        }
        members.get(attempts as usize % members.len().max(1)).map(|name| (*name).clone())
    }
}
