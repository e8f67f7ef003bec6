//! Resolves faults when they begin: their targets and their exact start.

use std::time::{Duration, Instant};

use histories::history::nemesis::{Edge, Evidence};

use super::watch::{Sight, View, Watch};
use super::{Ineffective, Nemesis, NodeUnderFault, Reverse, Task, WaitingFault};
use crate::fault::ScheduledFault;
use crate::fault::pending::{Pending, When};
use crate::fault::roles::{Roles, WRITE_WITHIN};
use crate::fault::world::{LeaderStatus, World};

/// How often the nodes' roles are checked. The nodes themselves are queried every 100 ms.
const RESOLVE_POLL: Duration = Duration::from_millis(10);

/// How often to check for a write in progress, which may last less than a millisecond.
const WRITE_POLL: Duration = Duration::from_micros(50);

/// How often to look for another moment.
const MOMENT_POLL: Duration = Duration::from_micros(500);

impl<W: World> Nemesis<W> {
    /// Resolves the fault and returns evidence about its start. `None`: it cannot begin yet, or was given up.
    pub(super) fn resolve_fault(&mut self, fault: usize, now: Duration) -> Option<Evidence> {
        let Some(pending) = self.schedule[fault].pending.clone() else { return Some(Evidence::default()) };
        let first =
            WaitingFault { since: now, resolved: None, why: String::new(), lacks_moment: false, watch: None };
        let WaitingFault { since, resolved, .. } = *self.waiting.entry(fault).or_insert(first);
        let leading = self.world.leader();
        let sight = match self.look(fault, pending.when, &leading) {
            Ok(sight) => sight,
            Err(why) => return self.wait(fault, (why.to_owned(), true), MOMENT_POLL, now),
        };
        let label = self.schedule[fault].label.clone();
        let drawn = leading == LeaderStatus::NotReported
            && pending.resolve_in_moment(&label, None, &sight.roles).is_err();
        let roles = self.roles(leading, &pending);
        let mut effect = match pending.resolve_in_moment(&label, roles.as_ref().ok(), &sight.roles) {
            Ok(effect) => effect,
            Err(_) => {
                let alone = |roles: Roles| match roles.followers.is_empty() {
                    true => format!("no node but the leader, {}, was up", roles.leader),
                    false => "no node of that group said that it leads".to_owned(),
                };
                let why = roles.map_or_else(|why| why, alone);
                let poll = if sight.seen.is_empty() { RESOLVE_POLL } else { MOMENT_POLL };
                return self.wait(fault, (why, false), poll, now);
            }
        };
        // A fault on links has no target, so any node counts.
        let is_meant = |node: &String| effect.target.is_empty() || effect.target.contains(node);
        let seen = sight.seen.iter().find(|(node, _)| pending.when != When::Acknowledged || is_meant(node));
        if seen.is_none() && pending.when == When::Acknowledged {
            return self.wait(fault, ("its target acknowledged no write".to_owned(), true), MOMENT_POLL, now);
        }
        if let Some(meant) = effect.label.strip_suffix(')').filter(|_| drawn) {
            effect.label = format!("{meant}, chosen at random: no node tells whether it leads)");
        }
        if let Some((node, what)) = seen {
            effect.label += &format!(": {node} {what}");
        }
        let resolved = resolved.unwrap_or(now);
        self.waiting.entry(fault).and_modify(|waiting| {
            waiting.resolved = Some(resolved);
            waiting.why.clear();
        });
        let mut evidence = Evidence::default();
        if pending.when == When::Writing {
            let watched = if effect.target.is_empty() { pending.nodes() } else { &effect.target };
            let under_way: u64 = watched.iter().map(|node| self.world.writes_under_way(node)).sum();
            if under_way == 0 && now < resolved + WRITE_WITHIN {
                self.tasks.push(Reverse((now + WRITE_POLL, Task::Begin(fault))));
                return None;
            }
            evidence.writes_under_way = Some(under_way);
        }
        self.waiting.remove(&fault);
        // A wait shorter than the polling interval is not worth reporting.
        if let Some(waited) = now.checked_sub(since).filter(|waited| *waited >= RESOLVE_POLL) {
            evidence.waited_ms = Some(waited.as_millis() as u64);
        }
        let scheduled = &mut self.schedule[fault];
        (scheduled.target, scheduled.label, scheduled.demands) =
            (effect.target, effect.label, effect.demands);
        Some(evidence)
    }

    /// Looks whether the moment `when` has come for a waiting fault; the error says what is missing.
    fn look(&mut self, fault: usize, when: When, leading: &LeaderStatus) -> Result<Sight, &'static str> {
        if matches!(when, When::Due | When::Writing) {
            return Ok(Sight::default());
        }
        let runs = |node: &NodeUnderFault| node.alive && node.ending.is_none() && !node.paused;
        let view = View {
            nodes: self.nodes.iter().map(|node| (node.name.as_str(), runs(node))).collect(),
            standings: self.world.standings(),
            leader: if let LeaderStatus::Node(leader) = leading { Some(leader.as_str()) } else { None },
            passages: if when == When::Carried { self.world.passages() } else { Vec::new() },
            links: &self.links_set,
            now: Instant::now(),
        };
        let waiting = self.waiting.get_mut(&fault).ok_or("it does not wait")?;
        waiting.watch.get_or_insert_with(|| Watch::new(&view)).look(when, &view)
    }

    /// Lets a fault try again after `poll`, unless it has waited long enough.
    fn wait(
        &mut self,
        fault: usize,
        (why, lacks_moment): (String, bool),
        poll: Duration,
        now: Duration,
    ) -> Option<Evidence> {
        let waiting = self.waiting.get_mut(&fault)?;
        (waiting.why, waiting.lacks_moment) = (why, lacks_moment);
        if now < waiting.since + self.resolve_within {
            self.tasks.push(Reverse((now + poll, Task::Begin(fault))));
        } else {
            self.give_up(fault, now);
        }
        None
    }

    /// Counts the writes in progress again immediately before the signals are sent, as some may have been
    /// answered since. Afterwards it would be too late: the writes of a killed node end with it.
    pub(super) fn note_writes(&mut self, fault: usize) {
        let ScheduledFault { target, pending: Some(pending), .. } = &self.schedule[fault] else { return };
        let Some(state) =
            self.in_force.get_mut(&fault).filter(|state| state.evidence.writes_under_way.is_some())
        else {
            return;
        };
        let watched = if target.is_empty() { pending.nodes() } else { target };
        let under_way: u64 = watched.iter().map(|node| self.world.writes_under_way(node)).sum();
        state.evidence.writes_under_way = Some(under_way);
    }

    /// Gives up a fault that found no target or write in time.
    pub(super) fn give_up(&mut self, fault: usize, now: Duration) {
        let Some(WaitingFault { since, why, lacks_moment, .. }) = self.waiting.remove(&fault) else { return };
        let waited_s = now.saturating_sub(since).as_secs_f64();
        let why = if why.is_empty() {
            format!("no write was under way in the {waited_s:.1} s until the heal")
        } else if lacks_moment {
            format!("its trigger did not come in {waited_s:.1} s: {why}")
        } else {
            format!("there was nobody to aim at for {waited_s:.1} s: {why}")
        };
        self.record_as_aimless(fault, why);
    }

    /// Records a fault that never began.
    pub(super) fn record_as_aimless(&mut self, fault: usize, why: String) {
        let scheduled = &mut self.schedule[fault];
        scheduled.target.clear();
        scheduled.demands.clear();
        let drawn = scheduled.drawn;
        self.record(fault, Edge::Begin, None, Evidence::default());
        let (aimless, drawn, why_not) = (Some(true), Some(drawn), Some(why.clone()));
        let evidence = Evidence { aimless, drawn, why_not, ..Evidence::default() };
        self.record(fault, Edge::End, Some(false), evidence);
        self.ineffective.push(Ineffective::of(&self.schedule[fault], why));
    }

    /// The nodes' current roles, or why they are unknown. A node that is down or stopped is not considered
    /// the leader, as its last statement may be outdated. If nodes do not report a leader, one is drawn.
    fn roles(&self, leading: LeaderStatus, pending: &Pending) -> Result<Roles, String> {
        let up = |node: &NodeUnderFault| node.alive && node.ending.is_none() && node.is_member;
        let leader = match leading {
            LeaderStatus::Node(leader) => leader,
            LeaderStatus::NoLeader => return Err("no node said that it leads".to_owned()),
            LeaderStatus::NotReported => {
                let fit = self.nodes.iter().filter(|node| up(node) && !node.paused);
                let fit: Vec<String> = fit.map(|node| node.name.clone()).collect();
                pending.pick(&fit).ok_or("no node was up")?
            }
        };
        match self.node(&leader) {
            None => return Err(format!("{leader}, which is said to lead, is none of the nodes")),
            Some(node) if !up(node) => {
                return Err(format!("{leader}, the last to say that it leads, is down"));
            }
            Some(node) if node.paused => {
                return Err(format!("{leader}, the last to say that it leads, is stopped"));
            }
            Some(_) => {}
        }
        let others = self.nodes.iter().filter(|node| node.name != leader && up(node));
        let mut leading = self.world.all_leading();
        leading.retain(|name| self.node(name).is_some_and(|node| up(node) && !node.paused));
        Ok(Roles { followers: others.map(|node| node.name.clone()).collect(), leader, leading })
    }
}
