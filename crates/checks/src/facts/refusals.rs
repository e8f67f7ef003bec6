//! Refusals that leave a write's outcome unknown.
//!
//! A "not leader" response proves that the write failed only if the node was not leader when it received the request. A
//! leader may replicate or log the write before it learns that it is deposed, and its successor may commit it. The outcome
//! is then unknown, unless the response also says that nothing was done.

use std::collections::BTreeMap;
use std::sync::Arc;

use histories::history::{History, Op, Outcome, SentWrites};
use loads::Load;

/// Gives such operations the outcome [`Outcome::Info`], and says so in a remark.
pub fn note(history: &mut History, load: &Load) {
    // Whether each node last said that it leads, and when, ns.
    let mut led: BTreeMap<Arc<str>, Vec<(u64, bool)>> = BTreeMap::new();
    for op in &history.ops {
        let says = op.claim.as_ref().filter(|claim| claim.role.is_some());
        if let (Some(claim), Some(node), true) = (says, &op.node, op.is_ok()) {
            led.entry(Arc::clone(node)).or_default().push((op.end_ns(), claim.leads()));
        }
    }
    led.values_mut().for_each(|said| said.sort_unstable());
    let had_led = |op: &Op| {
        let said = op.node.as_ref().and_then(|node| led.get(node)).map_or(&[][..], Vec::as_slice);
        let before = said.partition_point(|(ns, _)| *ns <= op.invoked_ns);
        before.checked_sub(1).is_some_and(|last| said[last].1)
    };
    let mut changed = 0;
    for op in &mut history.ops {
        let refused = op.outcome == Outcome::Fail && loads::spec_in(load, &op.f).mutates();
        if refused && speaks_of_leader(op) && (had_led(op) || was_sent_on(history.sent.as_ref(), load, op)) {
            op.outcome = Outcome::Info;
            changed += 1;
        }
    }
    if changed > 0 {
        history.remarks.push(format!(
            "a write that was refused may still take effect if its node had been the leader or had sent it on, so its outcome counts as \
             unknown (`info`); this run has {changed} of them"
        ));
    }
}

/// Whether the node refused because it does not lead, and did not say that nothing was done.
fn speaks_of_leader(op: &Op) -> bool {
    let Some(error) = &op.error else { return false };
    let error = error.to_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| error.contains(word));
    has(&["leader", "primary", "master"]) && !has(&["nothing was", "was not "])
}

/// Whether a node sent the value to another before the refusal arrived.
fn was_sent_on(sent: Option<&SentWrites>, load: &Load, op: &Op) -> bool {
    let during = op.invoked_ns..=op.returned_ns.unwrap_or(u64::MAX);
    let sent = sent.zip(load.spec(&op.f).written(&op.value)).map_or(&[][..], |(sent, value)| sent.of(&value));
    sent.iter().any(|sent| during.contains(&sent.time))
}
