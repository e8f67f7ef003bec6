//! What a run was not held to, so that nobody takes its `valid` for more.

use super::duty::Duty;
use crate::facts::outages::main_phase;
use crate::findings::text::list;
use crate::{Capability, CheckMode, Checked, Run, Verdict, evidence};
use histories::history::promises::Servers;
use histories::history::{Durability, Impact};

/// Phrases that follow "Not promised:".
pub fn unpromised(run: &Run, checked: &[Checked]) -> Vec<String> {
    let (history, promises, mut all) = (run.history, &run.history.promises, Vec::new());
    let mode = |name: &str| {
        checked.iter().find(|it| it.0 == name && it.2.verdict != Verdict::Unknown).map(|it| it.1)
    };
    let holds = |name: &str| mode(name).is_some_and(CheckMode::forbids_violations);
    let faults = || history.faults.iter().filter(|fault| fault.took_effect);
    let is_open =
        |kind: &&str| !promises.serves.iter().any(|it| it.by != Servers::Nobody && it.holds_under(kind));
    let kinds = histories::sorted(faults().map(|fault| &*fault.f).filter(is_open));
    if !kinds.is_empty() && !holds("always-served") {
        let but = if ["local-writes", "majority-writes", "quorum"].into_iter().any(holds) {
            ", but for writes"
        } else {
            ""
        };
        all.push(format!("service under {}{but}", list(&kinds)));
    }
    let (duty, main) = (Duty::outside_faults(run), main_phase(history));
    let of_load = || history.ops.iter().filter(|op| op.is_load() && main.contains(&op.invoked_ns));
    if holds("service") && !kinds.is_empty() && duty.owed(of_load()).is_empty() {
        all.push("service during the load (faults and recovery fill it)".to_owned());
    }
    let unserved = histories::sorted(history.ops.iter().filter(|op| op.is_load()).map(|op| &*op.f));
    for (by, words) in [(Servers::Leader, "at each node"), (Servers::Nobody, "at all")] {
        let own: Vec<_> =
            unserved.iter().filter(|f| promises.servers(f) == by).map(|f| format!("`{f}`")).collect();
        all.extend((!own.is_empty()).then(|| format!("{} {words}", list(&own))));
    }
    if !holds("service") || promises.may_fail >= 1.0 {
        all.push("that each operation is answered".to_owned());
    } else if promises.may_fail > 0.0 {
        all.push(format!("the answer to {}% of the operations", (promises.may_fail * 1e4).round() / 1e2));
    }
    if !holds("crashes") {
        all.push("that nodes keep running".to_owned());
    } else if !promises.may_stop.is_empty() {
        all.push(format!("that {} go on under faults", list(&promises.may_stop)));
    }
    let has_ends = faults().any(|fault| fault.does(&[Impact::EndsProcess]));
    if promises.may_diverge && has_ends {
        all.push("agreement on a killed node's last writes".to_owned());
    }
    let was_restarted = run.history.ending.as_ref().is_some_and(|ending| ending.restarted_ms.is_some());
    if history.contract.durability != Durability::Disk {
        all.push("data on disk".to_owned());
    } else if has_ends && !evidence::looks_for_losses(run, checked) {
        all.push("that acknowledged changes are kept".to_owned());
    } else if holds("durability")
        && !was_restarted
        && run.backend.has(Capability::Processes)
        && !run.history.declared.crash_state
    {
        all.push("data after a restart of all nodes".to_owned());
    }
    all
}
