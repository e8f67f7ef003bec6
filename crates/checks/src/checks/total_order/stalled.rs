//! Groups that stalled after a process was restarted.

use super::facts::{Broadcasts, MessageId, Sequence};
use crate::findings::text::at;
use histories::history::{Delivery, Op};

impl Broadcasts<'_> {
    /// What the group failed to deliver although all nodes were back. Not a violation: many groups do not support a restart
    /// with state loss.
    pub fn stalled(&self) -> Option<String> {
        let is_back =
            |node: &String| self.sequences.iter().any(|sequence| sequence.node == node && sequence.stays);
        if !self.settled || !self.history.contract.nodes.iter().all(is_back) {
            return None;
        }
        let there = || self.sequences.iter().filter(|sequence| sequence.stays && sequence.removed.is_empty());
        let is_owed = |sequence: &Sequence, (id, op): &(MessageId, &Op)| {
            // Messages sent before or during an outage may be lost, but not all later ones.
            let went_on = || op.invoked_ns <= sequence.last_own_ns.max(sequence.away.over_ns);
            !self.is_delivered(*id) && (sequence.away.is_never() || !went_on())
        };
        let owed =
            there().map(|sequence| sequence.sent.iter().filter(|sent| is_owed(sequence, sent)).count());
        let owed: usize = owed.sum();
        let unheard = (owed > 0).then(|| {
            let all = self.messages.len();
            format!("{owed} of {all} messages were delivered by nobody, though their senders ran to the end and everybody was back")
        });
        let deaf = there().find_map(|sequence| {
            let waits_for = || self.sequences.iter().find(|other| self.waits_for(sequence, other));
            let since = match () {
                () if self.is_deaf(sequence) => "it was started again".to_owned(),
                () if sequence.away.is_for_ever() => "it could be heard again".to_owned(),
                () => format!("{} was started again", waits_for()?.node),
            };
            Some(format!("{} delivered nothing that the others said after {since}", sequence.node))
        });
        let last_ns =
            self.history.deliveries.iter().map(|delivery| delivery.time_ns).max().unwrap_or_default();
        let restarted =
            |node: &String| self.history.last_restart(node, u64::MAX).is_some_and(|ns| ns > last_ns);
        let silent = self.history.contract.nodes.iter().any(restarted);
        let silent = silent.then(|| format!("nothing was delivered after {}", at(last_ns)));
        let told: Vec<String> = unheard.into_iter().chain(deaf).chain(silent.filter(|_| owed > 0)).collect();
        (!told.is_empty()).then(|| told.join("; "))
    }

    /// Whether `here` delivered nothing requested after the restart of `restarted`, although that process delivered more:
    /// `here` may still be waiting for the previous process.
    pub fn waits_for(&self, here: &Sequence, restarted: &Sequence) -> bool {
        let lives = self.history.lives.get(restarted.node).map_or(&[][..], Vec::as_slice);
        let Some([before, life]) = lives.windows(2).nth(restarted.life.wrapping_sub(1)) else { return false };
        let is_after = |since_ns: u64, id: MessageId| self.messages[id].is_asked_after(since_ns);
        // A start is recorded shortly after it, when the process may have delivered something already.
        let is_ahead = |(id, _): &(MessageId, &Delivery)| {
            !here.place.contains_key(id) && is_after(before.ended_ns.unwrap_or_default(), *id)
        };
        here.node != restarted.node
            && restarted.items.iter().any(is_ahead)
            && !here.items.iter().any(|(id, _)| is_after(life.started_ns, *id))
    }

    /// Whether a restarted process delivered nothing of what others sent and delivered since.
    fn is_deaf(&self, sequence: &Sequence) -> bool {
        let own = |id: MessageId| self.is_own(id, sequence.node);
        let Some(started_ns) = self.history.last_restart(sequence.node, u64::MAX) else { return false };
        let is_new = |id: MessageId| self.messages[id].is_asked_after(started_ns);
        let mut all = self.sequences.iter().flat_map(|other| &other.items);
        sequence.items.iter().all(|(id, _)| own(*id))
            && all.any(|(id, delivery)| !own(*id) && is_new(*id) && self.had_time(delivery))
    }
}
