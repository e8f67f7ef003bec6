//! `recovery`: a node starts again after a power loss.
//!
//! **Definition.** With `durability = "disk"`, every state in which a power loss leaves a node's files is one from which it
//! can start.
//!
//! **Complexity.** Linear in the history for each process that ended by itself.
//!
//! **Soundness.** The node ran until the power loss, never since, and ended by itself when it was started after all faults
//! had been lifted. One that is still starting proves nothing: it may be slow, or wait for others. A node that promises
//! nothing of its disk, or whose files were damaged, may refuse to start. A single node can also lose its power during its first
//! start, which it is known to complete otherwise.

mod refusals;

use crate::causes::Cause;
use crate::findings::last_words::last_words;
use crate::findings::text::{at, ended, list, without_escapes};
use crate::findings::{by_kind, conclusion};
use crate::{Check, CheckMode, CheckResult, Run, Violation, counts};
use histories::history::hash::FastSet;
use histories::history::machine::{LostBytes, Seen};
use histories::history::printed::last_panic;
use histories::history::{Durability, Fault, Harm, History, Life, Op, Phase};

/// A process that was ready for this long has started, whatever ended it, ns.
const STARTED_AFTER_NS: u64 = 5_000_000_000;
/// The most lines of the log, and the most files, that a story names.
const NAMED: usize = 3;

pub static RECOVERY: Check = Check {
    name: "recovery",
    about: "A node starts again after a power loss.",
    default_mode: |history| {
        let has_lost_power = |node: &String| losses(history, node).next().is_some();
        history.contract.nodes.iter().any(has_lost_power).then_some(CheckMode::Required)
    },
    timeless: true,
    of_whole_run: true,
    counted: &[("power_losses", "time that a node lost its power", "times that a node lost its power")],
    check,
    ..Check::OF_PROCESSES
};

fn check(run: &Run) -> CheckResult {
    let history = run.history;
    let (mut violations, mut excused, mut doubt) = (Vec::new(), 0, None);
    let (mut count, mut has_recovered) = (0, false);
    for (node, lives) in &history.lives {
        count += losses(history, node).count() as u64;
        let first_ns = losses(history, node).next().map_or(u64::MAX, |loss| loss.began_ns);
        has_recovered |= lives.iter().any(|life| life.started_ns > first_ns && has_run(history, node, life));
        let Some((loss, last)) = stopped_by(history, node, lives) else {
            let last = losses(history, node).last().filter(|_| run.history.declared.crash_state);
            violations.extend(last.and_then(|loss| refusals::of(run, node, loss)));
            continue;
        };
        let is_after_heal =
            |ns: u64| history.phase_began_ns(Phase::Heal).is_some_and(|heal_ns| heal_ns <= ns);
        if history.may_stay_away(node) || history.contract.durability != Durability::Disk {
            excused += 1;
        } else if has_failed(last) && last.ended_ns.is_some_and(is_after_heal) {
            // It was in the midst of its recovery from the earlier one.
            let loss =
                losses(history, node).last().filter(|_| run.history.declared.crash_state).unwrap_or(loss);
            violations.push(violation(run, node, loss, last));
        } else {
            doubt.get_or_insert(format!(
                "{node} was not seen to run again after \"{}\"; if it only starts slowly, a longer `ready-within` in `[cluster]` \
                 waits for it",
                loss.label
            ));
        }
    }
    if !has_recovered {
        let is_planned = history.faults.iter().any(|fault| Harm::of(&fault.f) == Some(Harm::LosesUnsynced));
        let why = match (count, is_planned) {
            (0, false) => "no node lost its power; a `[[fault]]` with `power-loss` does that",
            (0, true) => "no `power-loss` took effect",
            _ => {
                "no node ran again after a power loss, but none had to: that needs `durability = \"disk\"` and undamaged files"
            }
        };
        doubt.get_or_insert(why.to_owned());
    }
    let (total, affected) = (violations.len() as u64, by_kind(violations.iter().map(|found| found.kind)));
    CheckResult {
        affected,
        excused,
        ..conclusion(violations, total, counts([("power_losses", count)]), doubt)
    }
}

fn losses<'h>(history: &'h History, node: &'h str) -> impl Iterator<Item = &'h Fault> {
    history.faults.iter().filter(move |fault| fault.took_effect && fault.harms(node, Harm::LosesUnsynced))
}

/// Whether a process ended by itself.
fn has_failed(life: &Life) -> bool {
    life.ended_ns.is_some() && !life.expected && life.limit.is_none()
}

/// Whether a process got to work. Some open their port before they read their files.
fn has_run(history: &History, node: &str, life: &Life) -> bool {
    let (from_ns, until_ns) = (life.started_ns, life.ended_ns.unwrap_or(u64::MAX));
    let is_served = |op: &Op| {
        op.is_ok()
            && op.is_load()
            && op.node.as_deref() == Some(node)
            && (from_ns..until_ns).contains(&op.end_ns())
    };
    let has_lasted =
        |ready_ns: u64| !has_failed(life) || until_ns.saturating_sub(ready_ns) >= STARTED_AFTER_NS;
    life.ready_ns.is_some_and(has_lasted) || history.ops.iter().any(is_served)
}

/// The power loss since which `node` has not run, and its last process. `None` also if it had failed to start before.
pub(super) fn stopped_by<'h>(
    history: &'h History,
    node: &'h str,
    lives: &'h [Life],
) -> Option<(&'h Fault, &'h Life)> {
    let was_starting = history.contract.nodes.len() == 1 && lives.first()?.ready_ns.is_none();
    let ran = lives.iter().rposition(|life| has_run(history, node, life)).or(was_starting.then_some(0))?;
    let loss = losses(history, node).find(|loss| loss.began_ns >= lives[ran].started_ns)?;
    let failed_before =
        lives[ran + 1..].iter().any(|life| has_failed(life) && life.started_ns < loss.began_ns);
    lives.last().filter(|_| !failed_before).map(|last| (loss, last))
}

fn violation(run: &Run, node: &str, loss: &Fault, last: &Life) -> Violation {
    // The frames of a stack trace are indented, and would crowd out its message.
    let lines: Vec<&str> =
        last.log.iter().map(String::as_str).filter(|line| !line.starts_with(char::is_whitespace)).collect();
    let tail = &lines[lines.len().saturating_sub(2 * NAMED)..];
    let log = match tail.is_empty() {
        _ if last_panic(&last.log).is_some() => format!(" {}", last_words(run.history, node, last)),
        true => String::new(),
        false => format!(" Its log ends with: `{}`.", without_escapes(&tail.join(" ⏎ "))),
    };
    let story = format!(
        "{node} lost its power at {}, and has not run since. Started at {}, it {}.{}{log}",
        at(loss.began_ns),
        at(last.started_ns),
        ended(last),
        what_was_lost(run, node, loss, &log),
    );
    Violation {
        nodes: vec![node.to_owned()],
        // Which of the lost bytes it misses, only its log can tell.
        cause: Cause::none(),
        faults: vec![loss.describe()],
        ..Violation::new("does-not-start", story)
    }
}

fn what_was_lost(run: &Run, node: &str, loss: &Fault, log: &str) -> String {
    let own =
        run.history.machines.iter().find(|evidence| evidence.of_fault == loss.id && evidence.node == node);
    let Some(Seen::PowerLoss { files, names, .. }) = own.map(|evidence| &evidence.seen) else {
        return String::new();
    };
    // Files that the log names come first.
    let mut files: Vec<&LostBytes> = files.iter().collect();
    files.sort_by_key(|file| !log.contains(file.path.rsplit('/').next().unwrap_or_default()));
    let mut paths = FastSet::default();
    files.retain(|file| paths.insert(&file.path));
    let bytes = files.iter().map(|file| format!("{} bytes of `{}`", file.bytes, file.path));
    let mut lost: Vec<String> = bytes.chain(names.iter().map(|name| format!("the {name}"))).collect();
    if lost.len() > NAMED {
        lost.truncate(NAMED);
        lost.push("more".to_owned());
    }
    match lost.is_empty() {
        true => " It lost nothing that it had written.".to_owned(),
        false => format!(" It lost {}, which it had not synced.", list(&lost)),
    }
}
