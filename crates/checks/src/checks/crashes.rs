//! `crashes`: nodes keep running.
//!
//! **Definition.** Once the load has begun, no process of a node gets a fatal signal or exits while nothing disturbs it, and each
//! node can start again. A node may stop itself under a fault, as one that has lost its lease does, if it runs again later and the
//! workload does not say `crashes = "required"`.
//!
//! **Complexity.** For each process that ended by itself, linear in the faults and processes, and in the operations of its time.
//!
//! **Soundness.** A failing disk or a damaged file excuses any end. An end that others may have caused, a start that others may
//! have hindered, and a process that is still starting prove nothing.

use super::recovery::{self, RECOVERY};
use crate::facts::ends::{End, excuses_end, watched_since_ns};
use crate::findings::last_words::last_words;
use crate::findings::text::at;
use crate::findings::{by_kind, conclusion};
use crate::{Check, CheckMode, CheckResult, MAX_VIOLATIONS, Run, Setup, Verdict, Violation, counts};
use histories::history::{Durability, Fault, Harm, History, Impact, Life, Maintenance, Phase};

/// How long a node may take to act on what it finds when a fault is lifted, or when it has opened its port, ns.
const REACTS_WITHIN_NS: u64 = 1_000_000_000;
/// How far back from an end waits for a CPU are counted, ns.
const WAITS_WITHIN_NS: u64 = 5_000_000_000;
/// A node that waited for so much of that time was as good as paused, ns.
const STARVED_NS: u64 = 4_500_000_000;

pub static CRASHES: Check = Check {
    name: "crashes",
    about: "No node gets a fatal signal, ends without a fault in force, or fails to start again.",
    default_mode: |_| None,
    is_of_every_run: true,
    timeless: true,
    of_whole_run: true,
    counted: &[
        ("processes", "process", "processes"),
        ("stops", "stop under a fault", "stops under faults"),
        ("excused_ends", "end excused by a fault", "ends excused by faults"),
    ],
    check,
    ..Check::OF_PROCESSES
};

/// What one process shows. Violations are in the order of their gravity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Finding {
    Crashed,
    DoesNotStart,
    Ended,
    /// It stopped itself under a fault, and the node came back.
    Stopped,
    Excused,
    /// The check `recovery` judges it.
    AfterPowerLoss,
    Doubt(Doubt),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Doubt {
    Foreign,
    Starved,
    Commanded,
    NotRestarted,
    Hindered,
    StillStarting,
}

fn check(run: &Run) -> CheckResult {
    let history = run.history;
    let since_ns = match watched_since_ns(history) {
        Ok(since_ns) => since_ns,
        Err(why) => return CheckResult::unknown(why),
    };
    let forbids_stops =
        history.asked.get(CRASHES.name).is_some_and(|mode| mode == CheckMode::Required.name());
    let mut found: Vec<(Finding, Process)> = Vec::new();
    for (node, lives) in &history.lives {
        let lost_power_ns = recovery::stopped_by(history, node, lives).map(|(loss, _)| loss.began_ns);
        for (number, life) in lives.iter().enumerate() {
            let process = Process { run, node, life, later: &lives[number + 1..], is_restart: number > 0 };
            if life.ended_ns.is_none_or(|ended_ns| ended_ns >= since_ns) {
                found.extend(process.judge(forbids_stops, lost_power_ns).map(|finding| (finding, process)));
            }
        }
    }
    found.sort_by_key(|(finding, process)| (*finding, process.ended_ns()));

    let mut violations: Vec<Violation> = Vec::new();
    let (mut kinds, mut doubt, mut caveat) = (Vec::new(), None, None);
    for (finding, process) in &found {
        let (kind, what) = match finding {
            Finding::Crashed => ("crashed", format!("crashed {}", process.end())),
            Finding::DoesNotStart => {
                let started = at(process.life.started_ns);
                (
                    "does-not-start",
                    format!("does not start again: started at {started}, it ended {}", process.end()),
                )
            }
            Finding::Ended => ("ended", format!("ended by itself {}, with no fault in force", process.end())),
            Finding::Stopped if forbids_stops => {
                let (end, rule) =
                    (process.end(), run.setup.key_or_flag("`crashes = \"required\"`", "Maelstrom"));
                ("stopped-itself", format!("stopped itself {end}, which {rule} forbids also under a fault"))
            }
            Finding::Stopped => {
                caveat.get_or_insert_with(|| {
                    let (node, end) = (process.node, process.end());
                    format!(
                        "warning: {node} stopped itself under a fault {end}, and came back; `crashes = \"required\"` forbids that"
                    )
                });
                continue;
            }
            Finding::AfterPowerLoss => {
                caveat.get_or_insert_with(|| {
                    format!("`recovery` judges whether {} starts again", process.node)
                });
                continue;
            }
            Finding::Doubt(why) => {
                doubt.get_or_insert_with(|| process.doubt(*why, run.setup));
                continue;
            }
            Finding::Excused => continue,
        };
        kinds.push(kind);
        let is_told = |told: &Violation| told.kind == kind && told.nodes == [process.node];
        if violations.len() < MAX_VIOLATIONS && !violations.iter().any(is_told) {
            violations.push(process.violation(kind, &what));
        }
    }
    let count = |wanted: Finding| found.iter().filter(|(finding, _)| *finding == wanted).count() as u64;
    let processes = history.lives.values().map(|lives| lives.len() as u64).sum();
    let mut evidence = counts([
        ("processes", processes),
        ("stops", count(Finding::Stopped)),
        ("excused_ends", count(Finding::Excused)),
    ]);
    evidence.retain(|_, count| count.as_u64() != Some(0));
    let result = conclusion(violations, kinds.len() as u64, evidence, doubt);
    let reason = if result.verdict == Verdict::Valid { caveat } else { result.reason };
    CheckResult { reason, affected: by_kind(kinds), ..result }
}

/// One process of a node.
#[derive(Clone, Copy)]
struct Process<'r, 'h> {
    run: &'r Run<'h>,
    node: &'h str,
    life: &'h Life,
    /// The node's later processes.
    later: &'h [Life],
    is_restart: bool,
}

impl Process<'_, '_> {
    fn ended_ns(&self) -> u64 {
        self.life.ended_ns.unwrap_or(u64::MAX)
    }

    /// `lost_power_ns`: the power loss since which the node has not run, if there is one.
    fn judge(&self, forbids_stops: bool, lost_power_ns: Option<u64>) -> Option<Finding> {
        let (history, end) = (self.run.history, End::of(self.life));
        if end == Some(End::Ordered) {
            return None;
        }
        let is_starting = self.is_restart && !came_up(history, self.node, self.life);
        if end.is_none() && !is_starting {
            return None;
        }
        let is_unpowered = lost_power_ns.is_some_and(|lost_ns| lost_ns < self.life.started_ns);
        if self.is_excused() || is_unpowered && history.contract.durability != Durability::Disk {
            return Some(Finding::Excused);
        }
        let comes_back = || self.later.iter().any(|life| came_up(history, self.node, life));
        let is_disturbed = || is_starting || self.faults().next().is_some() || self.misses_a_peer();
        Some(match end {
            Some(End::Fatal(_)) => Finding::Crashed,
            _ if is_unpowered && history.asked.contains_key(RECOVERY.name) => Finding::AfterPowerLoss,
            None => Finding::Doubt(Doubt::StillStarting),
            _ if !forbids_stops && !is_starting && self.has_met_only_commands() => {
                Finding::Doubt(Doubt::Commanded)
            }
            // A watchdog kills a node that has lost its lease. That is allowed, whoever has sent the signal.
            Some(End::Foreign)
                if !forbids_stops && self.life.limit.is_none() && is_disturbed() && comes_back() =>
            {
                Finding::Stopped
            }
            Some(End::Foreign) => Finding::Doubt(Doubt::Foreign),
            _ if !is_disturbed() && self.was_starved() => Finding::Doubt(Doubt::Starved),
            _ if !is_disturbed() => Finding::Ended,
            _ if comes_back() || forbids_stops && !is_starting => Finding::Stopped,
            // The node's last process shows whether it can start.
            _ if self.later.last().is_some_and(|last| End::of(last) != Some(End::Ordered)) => return None,
            _ if !is_starting || !self.later.is_empty() => Finding::Doubt(Doubt::NotRestarted),
            _ if self.was_hindered() => Finding::Doubt(Doubt::Hindered),
            _ => Finding::DoesNotStart,
        })
    }

    fn is_excused(&self) -> bool {
        let excuses = |fault: &Fault| {
            let is_damaged =
                fault.harms(self.node, Harm::DamagesFiles) && fault.began_ns < self.life.started_ns;
            // Which calls a disk has failed is recorded only when the fault ends.
            let may_fail = fault.harms(self.node, Harm::FailsDisk) && fault.ended_ns.is_none();
            !fault.did_nothing() && (is_damaged || may_fail && fault.began_ns <= self.ended_ns())
        };
        // A node whose disk has failed may also abort when it is asked to stop.
        let unasked = Life { expected: false, ..self.life.clone() };
        excuses_end(self.run, self.node, &unasked)
            || self.run.history.faults.iter().any(excuses)
            || self.run.history.refuses_after_wipe(self.node, self.ended_ns())
            || self.run.history.may_be_outside(self.node, self.ended_ns())
                && !matches!(End::of(self.life), Some(End::Fatal(_)))
    }

    /// How long the node, or else the harness that carries its messages, waited for a CPU shortly before the end, ns.
    fn waited_ns(&self) -> u64 {
        let (history, to_ns) = (self.run.history, self.ended_ns());
        let from_ns = to_ns.saturating_sub(WAITS_WITHIN_NS);
        history.waited_ns(self.node, from_ns, to_ns).max(history.harness_waited_ns(from_ns, to_ns))
    }

    fn was_starved(&self) -> bool {
        self.waited_ns() >= STARVED_NS
    }

    /// The earliest moment to which its end may be the reaction, ns.
    fn provoked_ns(&self) -> u64 {
        self.ended_ns().saturating_sub(REACTS_WITHIN_NS.saturating_add(self.waited_ns()))
    }

    /// The faults that it may have felt since `from_ns`: not the one that ended its predecessor.
    fn faults_since(&self, from_ns: u64) -> impl Iterator<Item = &Fault> {
        self.run.history.faults.iter().filter(move |fault| {
            let is_past = fault.does(&[Impact::EndsProcess])
                && fault.began_ns < self.life.started_ns
                && fault.target.iter().any(|node| &**node == self.node);
            fault.overlaps(from_ns, self.ended_ns()) && !fault.did_nothing() && !is_past
        })
    }

    /// The faults to which its end may be the reaction.
    fn faults(&self) -> impl Iterator<Item = &Fault> {
        self.faults_since(self.provoked_ns())
    }

    /// Whether nothing but the user's commands may explain its end. They may have done nothing, unless one ran at this node, which
    /// then shut down in good order.
    fn has_met_only_commands(&self) -> bool {
        let is_any_command = |fault: &Fault| {
            Maintenance::of(&fault.f) == Some(Maintenance::Command)
                && !(self.life.code == Some(0) && fault.target.iter().any(|node| &**node == self.node))
        };
        self.life.limit.is_none()
            && self.faults().next().is_some()
            && self.faults().all(is_any_command)
            && !self.misses_a_peer()
    }

    fn peers(&self) -> impl Iterator<Item = &[Life]> {
        let history = self.run.history;
        let is_peer = |node: &str| node != self.node && !history.may_be_outside(node, self.provoked_ns());
        let others = history.lives.iter().filter(move |(node, _)| is_peer(node));
        others.map(|(_, lives)| lives.as_slice())
    }

    /// Whether another node was down or starting at its end, or shortly before.
    fn misses_a_peer(&self) -> bool {
        let (from_ns, to_ns) = (self.provoked_ns(), self.ended_ns());
        self.peers().any(|lives| {
            lives.iter().enumerate().any(|(number, life)| {
                let back_ns = lives.get(number + 1).map(|next| next.ready_ns.unwrap_or(next.started_ns));
                life.ended_ns.is_some_and(|ended_ns| ended_ns < to_ns)
                    && back_ns.is_none_or(|ns| ns >= from_ns)
            })
        })
    }

    /// Whether it had to start under a fault, or beside a node that was not up yet. Some programs give up if a peer does not answer.
    fn was_hindered(&self) -> bool {
        let (history, started_ns) = (self.run.history, self.life.started_ns);
        let is_healed = history.phase_began_ns(Phase::Heal).is_some_and(|heal_ns| heal_ns <= started_ns);
        let is_late = |peer: &Life| {
            peer.started_ns <= self.ended_ns()
                && peer.ended_ns.is_none()
                && peer.ready_ns.is_some_and(|ready_ns| ready_ns > started_ns)
        };
        let beside_late_peer = self.peers().filter_map(<[Life]>::last).any(is_late);
        !is_healed && self.faults_since(started_ns).next().is_some()
            || beside_late_peer && !self.has_failed_before()
    }

    /// Whether the node's previous process has failed to start too.
    fn has_failed_before(&self) -> bool {
        let history = self.run.history;
        match history.lives.get(self.node).map(Vec::as_slice) {
            Some([_, .., previous, _]) => {
                End::of(previous) == Some(End::Own) && !came_up(history, self.node, previous)
            }
            _ => false,
        }
    }

    /// `at 3.014 s (SIGABRT)`
    fn end(&self) -> String {
        let Life { signal, code, limit, .. } = self.life;
        let how = match (End::of(self.life), signal, code) {
            (Some(End::Fatal(name)), None, Some(code)) => format!("exit code {code}, a shell's for {name}"),
            (Some(End::Fatal(name)), ..) => name.to_owned(),
            (_, Some(signal), _) => limit.clone().unwrap_or_else(|| format!("signal {signal}")),
            (_, None, Some(code)) => format!("exit code {code}"),
            (_, None, None) => "it was not seen how".to_owned(),
        };
        format!("at {} ({how})", at(self.ended_ns()))
    }

    fn doubt(&self, why: Doubt, setup: Setup) -> String {
        let duration = setup.duration();
        let (node, end, started) = (self.node, self.end(), at(self.life.started_ns));
        match why {
            Doubt::Foreign if self.life.limit.is_some() => {
                format!("{node} was stopped by `cluster.limits` {end}")
            }
            Doubt::Foreign => format!(
                "{node} ended {end}, which others may have caused, as the kernel does when memory runs out{}",
                setup.key_or_flag("; if the node does that itself, `crashes = \"reported\"` allows it", "")
            ),
            Doubt::Starved => format!(
                "{node} ended {end} on a machine so busy that it was as good as paused; repeat the run{}",
                setup.key_or_flag(", or with fewer `--jobs`", "")
            ),
            Doubt::Commanded => format!(
                "{node} ended {end} with no fault in force but your own commands, which need not be the reason; if they are \
                 meant to end it, `crashes = \"reported\"` allows that"
            ),
            Doubt::NotRestarted => format!(
                "{node} stopped itself {end}, too late to be started again; faults that end earlier, or a longer \
                 {duration}, show whether it comes back"
            ),
            Doubt::Hindered => format!(
                "{node} was started at {started}, under a fault or before its peers were up, and ended {end}; faults that end \
                 earlier, or a longer {duration}, give it another try"
            ),
            Doubt::StillStarting => format!(
                "{node} was started again at {started} and never answered{}",
                setup.key_or_flag(
                    "; if it only starts slowly, a longer `ready-within` in `[cluster]` waits for it",
                    ""
                )
            ),
        }
    }

    fn violation(&self, kind: &'static str, what: &str) -> Violation {
        let story = format!("{} {what}. {}", self.node, last_words(self.run.history, self.node, self.life));
        Violation {
            nodes: vec![self.node.to_owned()],
            faults: self.faults().map(Fault::describe).collect(),
            ..Violation::new(kind, story)
        }
    }
}

/// Whether a process got through its start. Some open their port before they read their files.
fn came_up(history: &History, node: &str, life: &Life) -> bool {
    let until_ns = life.ended_ns.unwrap_or(u64::MAX);
    let has_lasted = |ready_ns: u64| life.expected || until_ns.saturating_sub(ready_ns) >= REACTS_WITHIN_NS;
    // The harness stops asking whether a node is ready after `ready-within`, which a fault may outlast.
    let first = history.ops.partition_point(|op| op.invoked_ns < life.started_ns);
    let mut meanwhile = history.ops[first..].iter().take_while(|op| op.invoked_ns < until_ns);
    life.ready_ns.is_some_and(has_lasted)
        || meanwhile.any(|op| {
            op.node.as_deref() == Some(node)
                && op.end_ns() < until_ns
                && (op.is_load() || life.ended_ns.is_none())
        })
}
