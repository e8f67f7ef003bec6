//! Index of a history of broadcasts: who sent which message, and which process delivered it when.

use std::collections::BTreeMap;

use super::away::{Absences, PeerDelivery, away};
use crate::sequences::{Message, is_settled};
use histories::history::hash::{FastMap, FastSet};
use histories::history::{Delivery, History, Op, Phase, Value};

/// Index into [`Broadcasts::messages`].
pub type MessageId = usize;
/// Index into [`Broadcasts::sequences`]. A process is one life of a node.
pub type ProcessId = usize;

/// What one process sent and delivered.
#[derive(Default)]
pub struct Sequence<'h> {
    pub node: &'h str,
    /// Index of the life.
    pub life: usize,
    /// First deliveries of known messages, in order.
    pub items: Vec<(MessageId, &'h Delivery)>,
    /// Index of each message in `items`.
    pub place: FastMap<MessageId, usize>,
    /// Messages that this process certainly sent, in order of the requests.
    pub sent: Vec<(MessageId, &'h Op)>,
    /// When it was last given a message that it delivered, ns.
    pub last_own_ns: u64,
    /// Deliveries of unknown messages.
    pub unknown: Vec<&'h Delivery>,
    /// Repeated deliveries: (first, repeated).
    pub repeated: Vec<[&'h Delivery; 2]>,
    /// Whether the process ran from the first start to the end.
    pub correct: bool,
    /// Whether the process ran at the end.
    pub stays: bool,
    /// Removals that the process reported, as event indices; none if the contract does not allow removals.
    pub removed: Vec<u64>,
    /// When the group may have removed it, if the contract allows removals and nodes do not report them.
    pub away: Absences,
    /// When it certainly belonged to the group, ns: a restarted process may first be alone.
    pub joined_ns: u64,
}

impl Sequence<'_> {
    /// Whether the process must have delivered everything that others delivered.
    pub fn owes_all(&self) -> bool {
        self.correct && !self.removable()
    }

    /// Whether the group removed the process, or may have done so.
    pub fn removable(&self) -> bool {
        !self.removed.is_empty() || !self.away.is_never()
    }

    /// Whether it was in the group from one of its deliveries to another. `None`: the start of the process, or the end.
    pub fn was_there(&self, from: Option<usize>, to: Option<usize>) -> bool {
        let time_ns = |place: usize| self.items[place].1.time_ns;
        let removals = to.map_or(self.removed.len(), |to| self.removals_before(to));
        from.map_or(0, |from| self.removals_before(from)) == removals
            && from.map_or(0, time_ns) >= self.joined_ns
            && !self.away.overlaps(from.map_or(0, time_ns), to.map_or(u64::MAX, time_ns))
    }

    /// Number of removals before the delivery at `place`.
    fn removals_before(&self, place: usize) -> usize {
        self.removed.partition_point(|index| *index < self.items[place].1.index)
    }

    /// Whether it delivered a message that it was given after `op`.
    pub fn went_on_after(&self, op: &Op) -> bool {
        op.returned_ns().is_some_and(|returned_ns| returned_ns < self.last_own_ns)
    }

    /// Whether its first delivery must be the group's first.
    pub fn begins_with_the_group(&self) -> bool {
        self.life == 0
    }
}

/// Index of a history. Time and memory are linear in it.
pub struct Broadcasts<'h> {
    pub history: &'h History,
    pub messages: Vec<Message<'h>>,
    /// All processes, including those that delivered nothing.
    pub sequences: Vec<Sequence<'h>>,
    /// Whether the faults ended and the nodes had the full settle phase to deliver everything.
    pub settled: bool,
    /// Middle of the settle phase, ns: later deliveries need not reach the other processes before the end.
    in_time_ns: u64,
    /// Whether every node of the contract is a correct process that cannot have been removed.
    pub whole: bool,
    /// Whether processes print only what others sent: declared, or seen.
    pub hides_own: bool,
}

/// How long after the first message peer discovery may last, ns.
const JOINED_WITHIN_NS: u64 = 1_000_000_000;

/// Minimum number of messages, each delivered by others but not by its sender, that indicates that processes do not print
/// their own messages.
const SYSTEMATIC: usize = 5;

impl<'h> Broadcasts<'h> {
    pub fn new(history: &'h History) -> Self {
        let mut messages: Vec<Message> = Vec::new();
        let mut by_value: FastMap<&Value, MessageId> = FastMap::default();
        for op in history.ops.iter().filter(|op| &*op.f == "broadcast") {
            let id = *by_value.entry(&op.value).or_insert_with(|| {
                messages.push(Message::default());
                messages.len() - 1
            });
            messages[id].ops.push(op);
        }
        let settle_ns = history.phase_began_ns(Phase::Settle).unwrap_or_default();
        let done_ns = history.phase_began_ns(Phase::Done).unwrap_or(u64::MAX);
        let in_time_ns = settle_ns + done_ns.saturating_sub(settle_ns) / 2;
        let mut facts = Broadcasts {
            history,
            messages,
            sequences: Vec::new(),
            settled: is_settled(history),
            in_time_ns,
            whole: true,
            hides_own: false,
        };
        let away = match history.contract.views && !history.contract.removals_told {
            true => away(history, &facts.heard(&by_value)),
            false => BTreeMap::new(),
        };
        facts.add_sequences(&by_value, &away);
        facts.hides_own = history.contract.hides_own || facts.no_process_shows_its_own();
        let nodes = &history.contract.nodes;
        facts.whole = nodes
            .iter()
            .all(|node| facts.sequences.iter().any(|sequence| sequence.node == node && sequence.owes_all()));
        facts
    }

    /// Deliveries of others' messages, early enough to reach all nodes.
    fn heard(&self, by_value: &FastMap<&Value, MessageId>) -> Vec<PeerDelivery<'h>> {
        let deliveries = self.history.deliveries.iter().filter(|delivery| delivery.subscriber.is_none());
        let heard = deliveries.filter(|delivery| self.had_time(delivery)).filter_map(|delivery| {
            let message = *by_value.get(&delivery.entry.value)?;
            Some(PeerDelivery {
                node: &delivery.node,
                sender: self.sender(message)?,
                asked_ns: self.messages[message].asked_ns()?,
                delivered_ns: delivery.time_ns,
            })
        });
        heard.filter(|heard| heard.node != heard.sender).collect()
    }

    fn add_sequences(&mut self, by_value: &FastMap<&Value, MessageId>, away: &BTreeMap<&'h str, Absences>) {
        let mut deliveries: BTreeMap<(&str, usize), Vec<&Delivery>> = BTreeMap::new();
        for (node, lives) in &self.history.lives {
            for life in 0..lives.len() {
                deliveries.insert((node, life), Vec::new());
            }
        }
        for delivery in self.history.deliveries.iter().filter(|delivery| delivery.subscriber.is_none()) {
            deliveries.entry((&delivery.node, delivery.life)).or_default().push(delivery);
        }
        for ((node, life), deliveries) in deliveries {
            let told = self.history.removals.iter();
            let told = told.filter(|removal| (&*removal.node, removal.life) == (node, life));
            // A reported removal is no excuse if the contract does not allow removals.
            let told = told.filter(|_| self.history.contract.views);
            let removed: Vec<u64> = told.map(|removal| removal.index).collect();
            let mut sequence = Sequence {
                node,
                life,
                sent: self.sent_by(node, life),
                correct: self.is_correct(node),
                stays: self.lasts(node, life),
                removed,
                away: away.get(node).cloned().unwrap_or_default(),
                ..Sequence::default()
            };
            for delivery in deliveries {
                let Some(id) = by_value.get(&delivery.entry.value).copied() else {
                    sequence.unknown.push(delivery);
                    continue;
                };
                match sequence.place.get(&id) {
                    Some(first) => sequence.repeated.push([sequence.items[*first].1, delivery]),
                    None => {
                        sequence.place.insert(id, sequence.items.len());
                        sequence.items.push((id, delivery));
                    }
                }
            }
            let own = sequence.sent.iter().filter(|(id, _)| sequence.place.contains_key(id));
            sequence.last_own_ns = own.map(|(_, op)| op.invoked_ns).max().unwrap_or_default();
            if life > 0 && !sequence.away.is_never() {
                let heard = sequence.items.iter().find(|(id, _)| !self.is_own(*id, node));
                sequence.joined_ns = heard.map_or(u64::MAX, |(_, delivery)| delivery.time_ns);
            }
            self.sequences.push(sequence);
        }
    }

    fn no_process_shows_its_own(&self) -> bool {
        let mut hidden = FastSet::default();
        for (id, delivery) in self.sequences.iter().flat_map(|sequence| &sequence.items) {
            if self.is_own(*id, &delivery.node) {
                return false;
            }
            hidden.insert(*id);
        }
        hidden.len() >= SYSTEMATIC
    }

    /// Whether `process` prints `message` when it delivers it. Where nodes do not print their own messages, nothing is
    /// known of their deliveries.
    pub fn shows(&self, process: ProcessId, message: MessageId) -> bool {
        !self.hides_own || !self.is_own(message, self.sequences[process].node)
    }

    /// Whether `node` was asked to send `message`.
    pub fn is_own(&self, message: MessageId, node: &str) -> bool {
        self.messages[message].ops.iter().any(|op| op.node.as_deref() == Some(node))
    }

    /// Whether two processes showed messages of the same two senders: without that there is no order to compare.
    pub fn shows_an_order(&self) -> bool {
        let mut pairs = (0..self.sequences.len()).flat_map(|one| (0..one).map(move |other| (one, other)));
        pairs.any(|(one, other)| {
            let (one, other) = (&self.sequences[one].place, &self.sequences[other].place);
            let mut senders = one.keys().filter(|id| other.contains_key(id)).map(|id| self.sender(*id));
            senders.next().is_some_and(|first| senders.any(|next| next != first))
        })
    }

    /// Whether a delivery had time to reach all processes before the end of the run.
    pub fn had_time(&self, delivery: &Delivery) -> bool {
        delivery.time_ns <= self.in_time_ns
    }

    /// When the first fault began or the first process ended, ns. Before that there was no reason to remove a process.
    pub fn undisturbed_until_ns(&self) -> u64 {
        let faults = self.history.faults.iter().map(|fault| fault.began_ns);
        let ends = self.history.lives.values().flatten().filter_map(|life| life.ended_ns);
        faults.chain(ends).min().unwrap_or(u64::MAX)
    }

    /// Whether a process may have joined only after `message` was sent: it is among the first of the run, and the process
    /// delivered only later messages of others. It may have been listening without being a member.
    pub fn may_join_after(&self, process: ProcessId, message: MessageId) -> bool {
        let here = &self.sequences[process];
        if self.history.contract.tells_ready || here.life > 0 {
            return false;
        }
        let others = here.items.iter().filter(|(id, _)| !self.is_own(*id, here.node));
        let heard_ns = others.filter_map(|(id, _)| self.messages[*id].asked_ns()).min();
        let asked_ns = self.messages[message].asked_ns();
        let first_ns = self.messages.iter().filter_map(Message::asked_ns).min().unwrap_or_default();
        asked_ns.zip(heard_ns).is_some_and(|(asked, heard)| {
            asked < heard && asked < self.undisturbed_until_ns() && asked < first_ns + JOINED_WITHIN_NS
        })
    }

    fn sent_by(&self, node: &str, life: usize) -> Vec<(MessageId, &'h Op)> {
        let here = |op: &&Op| {
            let returned_ns = op.returned_ns().unwrap_or(u64::MAX);
            op.node.as_deref() == Some(node)
                && self.history.life_at(node, op.invoked_ns) == life
                && self.history.life_at(node, returned_ns) == life
        };
        let sent = self.messages.iter().enumerate();
        let mut sent: Vec<_> =
            sent.filter_map(|(id, message)| Some((id, message.sent().filter(here)?))).collect();
        sent.sort_by_key(|(_, op)| op.index);
        sent
    }

    /// The node has a single life, which lasted to the end of the run.
    fn is_correct(&self, node: &str) -> bool {
        self.history.lives.get(node).is_none_or(|lives| lives.len() == 1) && self.lasts(node, 0)
    }

    /// Whether this life lasted to the end of the run.
    fn lasts(&self, node: &str, life: usize) -> bool {
        let done_ns = self.history.phase_began_ns(Phase::Done).unwrap_or(u64::MAX);
        // Histories without lives (written by hand, imported) record no crashes.
        let Some(lives) = self.history.lives.get(node) else { return true };
        life + 1 == lives.len() && lives[life].ended_ns.is_none_or(|ended_ns| ended_ns >= done_ns)
    }

    /// Number of neighbouring requests, in time order, that went to different nodes and whose messages were concurrent:
    /// the second was sent before the first had been delivered anywhere.
    pub fn concurrent(&self) -> u64 {
        let mut first: FastMap<MessageId, u64> = FastMap::default();
        for (id, delivery) in self.sequences.iter().flat_map(|sequence| &sequence.items) {
            let known = first.entry(*id).or_insert(delivery.time_ns);
            *known = delivery.time_ns.min(*known);
        }
        let mut asked: Vec<(u64, MessageId)> =
            (0..self.messages.len()).filter_map(|id| Some((self.messages[id].asked_ns()?, id))).collect();
        asked.sort_unstable();
        let overlap = |pair: &&[(u64, MessageId)]| {
            let (earlier, (later_ns, later)) = (pair[0].1, pair[1]);
            first.get(&earlier).is_none_or(|seen_ns| *seen_ns > later_ns)
                && self.sender(earlier) != self.sender(later)
        };
        asked.windows(2).filter(overlap).count() as u64
    }

    /// Number of deliveries missing from processes that may have been removed.
    pub fn excused(&self) -> u64 {
        let delivered: FastSet<MessageId> =
            self.sequences.iter().flat_map(|sequence| sequence.items.iter().map(|(id, _)| *id)).collect();
        let lacks = |process: ProcessId, id: MessageId| {
            !self.sequences[process].place.contains_key(&id) && self.shows(process, id)
        };
        let excused = self.sequences.iter().enumerate().filter(|(_, own)| own.correct && own.removable());
        excused.map(|(process, _)| delivered.iter().filter(|id| lacks(process, **id)).count() as u64).sum()
    }

    /// Number of messages that were sent but never delivered, if the run had time to deliver them.
    pub fn delivered_by_nobody(&self) -> usize {
        let taken = |id: &MessageId| self.messages[*id].sent().is_some();
        if !self.settled {
            return 0;
        }
        (0..self.messages.len()).filter(taken).filter(|id| !self.is_delivered(*id)).count()
    }

    pub fn delivery_of(&self, process: ProcessId, id: MessageId) -> Option<&'h Delivery> {
        let sequence = &self.sequences[process];
        sequence.place.get(&id).map(|place| sequence.items[*place].1)
    }

    /// Whether any process delivered the message.
    pub fn is_delivered(&self, id: MessageId) -> bool {
        self.sequences.iter().any(|sequence| sequence.place.contains_key(&id))
    }

    pub fn value(&self, id: MessageId) -> &'h Value {
        &self.messages[id].ops[0].value
    }

    /// The node that was first asked to send the message.
    pub fn sender(&self, id: MessageId) -> Option<&'h str> {
        self.messages[id].ops[0].node.as_deref()
    }

    /// The message text, such as `m17`.
    pub fn name(&self, id: MessageId) -> String {
        self.value(id).plain()
    }
}
