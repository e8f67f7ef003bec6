//! `crashes`: nodes keep running.
//!
//! **Definition.** Once the load has begun, no process of a node ends unless the harness ends it, or outgrows its memory limit. A node
//! of `may-stop` may exit under a fault or in its recovery, as one that has lost its lease does, if it runs again later.
//!
//! **Complexity.** For each process that ended by itself, linear in the faults, and in the operations of its time.
//!
//! **Soundness.** A failing disk or a damaged file excuses any end. An end that others may have caused, and a process that is still
//! starting, prove nothing.

use super::recovery::{self, RECOVERY};
use crate::facts::ends::{End, excuses_end, watched_since_ns};
use crate::findings::last_words::{last_words, site};
use crate::findings::text::at;
use crate::findings::{by_kind, conclusion};
use crate::promises::duty::Duty;
use crate::{Check, CheckResult, MAX_VIOLATIONS, Run, Verdict, Violation, counts};
use histories::history::{Durability, Fault, Harm, History, Life, Maintenance};

/// How long a node may take to act on what it finds when a command has run, or when it has opened its port, ns.
const REACTS_WITHIN_NS: u64 = 1_000_000_000;
/// How far back from an end waits for a CPU are counted, ns.
const WAITS_WITHIN_NS: u64 = 5_000_000_000;
/// A node that waited for so much of that time was as good as paused, ns.
const STARVED_NS: u64 = 4_500_000_000;
/// What the words for an exceeded limit of memory begin with.
const MEMORY: &str = "memory";

pub static CRASHES: Check = Check {
    name: "crashes",
    about: "No node ends by itself, outgrows its memory limit, or fails to start again.",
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

/// What one process shows.
enum Finding {
    /// The kind, and what the node did.
    Violation(&'static str, String),
    Doubt(String),
    /// It stopped itself as it may, and the node came back.
    Stopped,
    Excused,
    /// The check `recovery` judges it.
    AfterPowerLoss,
}

fn check(run: &Run) -> CheckResult {
    let history = run.history;
    let since_ns = match watched_since_ns(history) {
        Ok(since_ns) => since_ns,
        Err(why) => return CheckResult::unknown(why),
    };
    let duty = Duty::outside_faults(run);
    let (mut violations, mut kinds) = (Vec::<Violation>::new(), Vec::new());
    let (mut doubt, mut caveat, mut stops, mut excused) = (None, None, 0, 0);
    let all = history
        .lives
        .iter()
        .flat_map(|(node, lives)| (0..lives.len()).map(move |number| Process { run, node, lives, number }));
    let mut all: Vec<Process> = all.filter(|process| process.ended_ns() >= since_ns).collect();
    all.sort_by_key(|process| (!matches!(End::of(process.life()), Some(End::Fatal(_))), process.ended_ns()));
    for process @ Process { node, .. } in all {
        match process.judge(&duty) {
            Some(Finding::Violation(kind, what)) => {
                kinds.push(kind);
                let site = site(history, node, process.life());
                let is_told =
                    |told: &Violation| told.kind == kind && told.nodes == [node] && told.site == site;
                if violations.len() < MAX_VIOLATIONS && !violations.iter().any(is_told) {
                    let story = format!("{node} {what}. {}", last_words(history, node, process.life()));
                    let faults = process.faults().map(Fault::describe).collect();
                    violations.push(Violation {
                        nodes: vec![node.to_owned()],
                        faults,
                        site,
                        ..Violation::new(kind, story)
                    });
                }
            }
            Some(Finding::Doubt(why)) => _ = doubt.get_or_insert(format!("{node} {why}")),
            Some(Finding::AfterPowerLoss) => {
                caveat = Some(format!("`recovery` judges whether {node} starts again"))
            }
            Some(Finding::Stopped) => stops += 1,
            Some(Finding::Excused) => excused += 1,
            None => {}
        }
    }
    let processes = history.lives.values().map(|lives| lives.len() as u64).sum();
    let mut evidence = counts([("processes", processes), ("stops", stops), ("excused_ends", excused)]);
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
    lives: &'h [Life],
    number: usize,
}

impl<'h> Process<'_, 'h> {
    fn life(&self) -> &'h Life {
        &self.lives[self.number]
    }

    fn ended_ns(&self) -> u64 {
        self.life().ended_ns.unwrap_or(u64::MAX)
    }

    fn judge(&self, duty: &Duty) -> Option<Finding> {
        use Finding::{Doubt, Violation};
        let (Process { run, node, lives, number }, life) = (*self, self.life());
        let (history, end, ended_ns) = (run.history, End::of(life), self.ended_ns());
        let is_starting = number > 0 && !came_up(history, node, life);
        if end == Some(End::Ordered) || end.is_none() && !is_starting {
            return None;
        }
        let is_unpowered = recovery::stopped_by(history, node, lives)
            .is_some_and(|(loss, _)| loss.began_ns < life.started_ns);
        if self.is_excused() || is_unpowered && history.contract.durability != Durability::Disk {
            return Some(Finding::Excused);
        }
        // When all nodes start at once in the end, one may give up on a peer as it may at its first start.
        let restarted_ms = run.history.ending.as_ref().and_then(|ending| ending.restarted_ms);
        let may_stop = run.history.promises.may_stop.iter().any(|own| own == node)
            || is_starting && restarted_ms.is_some_and(|ms| ms <= life.started_ns / 1_000_000);
        let just_before_ns = ended_ns.saturating_sub(REACTS_WITHIN_NS);
        let is_calm = !is_starting && duty.is_calm(just_before_ns) && self.faults().next().is_none();
        let comes_back = lives[number + 1..].iter().any(|life| came_up(history, node, life));
        let (started, how) = (at(life.started_ns), self.end());
        let advice = |text| run.setup.key_or_flag(text, "");
        Some(match end {
            Some(End::Fatal(_)) => Violation("crashed", format!("crashed {how}")),
            _ if life.limit.as_ref().is_some_and(|limit| limit.starts_with(MEMORY)) => {
                Violation("out-of-memory", format!("was stopped {how}"))
            }
            _ if life.limit.is_some() => Doubt(format!("was stopped by `cluster.limits` {how}")),
            _ if is_unpowered && history.asked.contains_key(RECOVERY.name) => Finding::AfterPowerLoss,
            None => Doubt(format!(
                "was started again at {started} and never answered{}",
                advice("; if it only starts slowly, a longer `ready-within` in `[cluster]` waits for it")
            )),
            _ if may_stop && !is_calm && comes_back => Finding::Stopped,
            Some(End::Foreign) => Doubt(format!(
                "was ended {how}, which others may have sent, such as a kernel that is out of memory{}",
                advice("; if its own watchdog does that under faults, name it in `may-stop` of `[promises]`")
            )),
            _ if self.was_starved() => {
                Doubt(format!("ended {how} after it had hardly had a CPU; run it again when less else runs"))
            }
            _ if is_calm => Violation("ended", format!("ended by itself {how}, with no fault in force")),
            _ if is_starting && number + 1 == lives.len() && (!may_stop || self.has_started_unhindered()) => {
                Violation(
                    "does-not-start",
                    format!("does not start again: started at {started}, it ended {how}"),
                )
            }
            // The node's last process shows whether it can start.
            _ if may_stop
                && number + 1 < lives.len()
                && End::of(&lives[lives.len() - 1]) != Some(End::Ordered) =>
            {
                return None;
            }
            _ if may_stop => Doubt(format!(
                "stopped itself {how}, and had no undisturbed try to start again; faults that end earlier, or a longer {}, give it one",
                run.setup.duration()
            )),
            _ if self.faults().any(|fault| Maintenance::of(&fault.f) == Some(Maintenance::Command)) => {
                Doubt(format!(
                    "ended {how}, beside a command of the workload; if that is meant to end it, name it in `may-stop` of `[promises]`"
                ))
            }
            _ => Violation(
                "stopped-itself",
                format!("stopped itself {how}{}", advice(", and is not in `may-stop` of `[promises]`")),
            ),
        })
    }

    fn is_excused(&self) -> bool {
        let (history, life) = (self.run.history, self.life());
        let excuses = |fault: &Fault| {
            let is_damaged = fault.harms(self.node, Harm::DamagesFiles) && fault.began_ns < life.started_ns;
            // Which calls a disk has failed is recorded only when the fault ends.
            let may_fail = fault.harms(self.node, Harm::FailsDisk) && fault.ended_ns.is_none();
            !fault.did_nothing() && (is_damaged || may_fail && fault.began_ns <= self.ended_ns())
        };
        // A node whose disk has failed may also abort when it is asked to stop.
        excuses_end(self.run, self.node, &Life { expected: false, ..life.clone() })
            || history.faults.iter().any(excuses)
            || history.may_be_outside(self.node, self.ended_ns())
                && !matches!(End::of(life), Some(End::Fatal(_)))
    }

    /// Whether the node, or the harness that carries its messages, hardly had a CPU before the end.
    fn was_starved(&self) -> bool {
        let (history, to_ns) = (self.run.history, self.ended_ns());
        let from_ns = to_ns.saturating_sub(WAITS_WITHIN_NS);
        history.waited_ns(self.node, from_ns, to_ns).max(history.harness_waited_ns(from_ns, to_ns))
            >= STARVED_NS
    }

    /// The faults to which its end may be the reaction.
    fn faults(&self) -> impl Iterator<Item = &'h Fault> {
        let (to_ns, faults) = (self.ended_ns(), self.run.history.faults.iter());
        faults.filter(move |fault| {
            fault.overlaps(to_ns.saturating_sub(REACTS_WITHIN_NS), to_ns) && !fault.did_nothing()
        })
    }

    /// Whether it was started after all faults, and either all its peers were up or it had failed to start before.
    fn has_started_unhindered(&self) -> bool {
        let (history, started_ns) = (self.run.history, self.life().started_ns);
        let is_late = |peer: &Life| peer.ready_ns.is_some_and(|ready_ns| ready_ns > started_ns);
        let peers = history.lives.iter().filter(|(node, _)| &***node != self.node);
        let before = &self.lives[self.number - 1];
        history
            .faults
            .iter()
            .all(|fault| fault.ended_ns.is_some_and(|ns| ns <= started_ns + REACTS_WITHIN_NS))
            && (!peers.filter_map(|(_, lives)| lives.last()).any(is_late)
                || self.number > 1
                    && End::of(before) == Some(End::Own)
                    && !came_up(history, self.node, before))
    }

    /// `at 3.014 s (SIGABRT)`
    fn end(&self) -> String {
        let Life { signal, code, limit, .. } = self.life();
        let how = match (End::of(self.life()), signal, code) {
            (Some(End::Fatal(name)), None, Some(code)) => format!("exit code {code}, a shell's for {name}"),
            (Some(End::Fatal(name)), ..) => name.to_owned(),
            (_, Some(signal), _) => limit.clone().unwrap_or_else(|| format!("signal {signal}")),
            (_, None, Some(code)) => format!("exit code {code}"),
            (_, None, None) => "it was not seen how".to_owned(),
        };
        format!("at {} ({how})", at(self.ended_ns()))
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
