//! Counts the messages whose loss would have been detected.

use super::facts::{Broadcasts, MessageId, ProcessId};
use super::judge::{binds, bound, stayed};
use histories::history::History;

/// The number of messages whose loss at any one delivering process would have been detected. A message counts fractionally
/// if that holds for only some of them.
pub fn blamable(history: &History) -> u64 {
    let facts = Broadcasts::new(history);
    let mut delivered = vec![0_u32; facts.messages.len()];
    let mut owed = delivered.clone();
    for process in 0..facts.sequences.len() {
        facts.sequences[process].items.iter().for_each(|(id, _)| delivered[*id] += 1);
        owed_by(&facts, process).into_iter().for_each(|id| owed[id] += 1);
    }
    let shares = owed.into_iter().zip(delivered).filter(|(owed, _)| *owed > 0);
    // Thirds do not add up exactly.
    (shares.map(|(owed, delivered)| f64::from(owed) / f64::from(delivered)).sum::<f64>() + 1e-6) as u64
}

/// Deliveries of `process` whose absence would have been detected.
fn owed_by(facts: &Broadcasts, process: ProcessId) -> Vec<MessageId> {
    let here = &facts.sequences[process];
    // Whether another process shows that the message was to be delivered by `until_ns`.
    let is_shown = |id: MessageId, until_ns: u64| {
        (0..facts.sequences.len()).filter(|other| *other != process).any(|other| {
            let had = facts.delivery_of(other, id);
            bound(facts, other, process)
                && had.is_some_and(|had| binds(facts, other, had) && stayed(facts, other, had, until_ns))
        })
    };
    let shown: Vec<usize> = (0..here.items.len()).filter(|place| is_shown(here.items[*place].0, 0)).collect();
    let is_owed = |at: &usize| {
        let (id, delivery) = here.items[shown[*at]];
        let before = at.checked_sub(1).map(|before| shown[before]);
        let after = shown.get(at + 1).copied();
        // Messages before a restarted process's first delivery, or after an ended one's last, are not judged.
        let begins = before.is_some() || here.begins_with_the_group();
        let ends = after.is_some() || facts.settled && here.stays && facts.had_time(delivery);
        let until_ns = after.map_or(u64::MAX, |after| here.items[after].1.time_ns);
        begins && ends && here.was_there(before, after) && is_shown(id, until_ns)
    };
    (0..shown.len()).filter(is_owed).map(|at| here.items[shown[at]].0).collect()
}
