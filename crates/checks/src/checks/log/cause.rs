//! Causes of violations of the `log` check.

use super::anomaly::{LogAnomaly, LogViolation};
use super::begins_again::RestartedLog;
use super::deposed::shows_uncommitted;
use super::facts::{Logs, Message, Topic};
use super::swapped::{any_swapped, orders_differ, swapped};
use super::unreplicated;
use crate::causes::Cause;
use crate::causes::elected::lacked_it;
use crate::causes::resent::refuses_all;
use crate::causes::sent::{acknowledged_alone, sent_before, sent_to};
use crate::causes::terms::reported;
use crate::causes::timeline::Timeline;
use crate::facts::reach::answers::leads;
use crate::findings::text::{at, brief, duration, ended, list};
use histories::history::hash::FastSet;
use histories::history::sent::{MIN_RECOGNISED, SentWrite};
use histories::history::{History, Life, Op, Value};

/// Maximum number of requests listed in full.
const MAX_REQUESTS: usize = 4;

impl LogViolation {
    pub(super) fn cause(&self, facts: &Logs) -> Cause {
        self.why_again(facts).or(|| self.why_misplaced(facts)).or(|| self.own_cause(facts))
    }

    /// How a message got its position in one of the logs, not necessarily the reported node's: the majority may be wrong.
    fn why_misplaced(&self, facts: &Logs) -> Cause {
        let (history, topic) = (facts.history, self.topic(facts));
        let sent = |index: &u64| history.delivery(*index).map(|delivery| &delivery.entry.value);
        let pair = match &self.anomaly {
            LogAnomaly::Diverged { here, there, .. } => [Some(there), here.as_ref()],
            LogAnomaly::Reordered { pair, .. } | LogAnomaly::RealTime { pair, .. } => {
                pair.each_ref().map(Some)
            }
            LogAnomaly::Gap { pair: [_, next], missing, .. } => [Some(missing), Some(next)],
            LogAnomaly::SentOutOfOrder { deliveries, .. } => deliveries.each_ref().map(sent),
            LogAnomaly::SentWithGap { missing, deliveries: [_, next], .. } => [Some(missing), sent(next)],
            LogAnomaly::Vanished { value, .. } | LogAnomaly::TwoOffsets { value, .. } => [Some(value), None],
            _ => return Cause::none(),
        };
        let shown = self.events(facts).into_iter().filter_map(|event| history.op(event));
        let finals = self.nodes(facts).into_iter().filter_map(|node| topic.finals.get(&*node).copied());
        let cases = shown.chain(finals).flat_map(|answer| [(answer, pair), (answer, [pair[1], pair[0]])]);
        cases.fold(Cause::none(), |known, (answer, [value, rival])| {
            let Some(value) = value else { return known };
            known
                .or(|| shows_uncommitted(facts, topic, answer, value, rival))
                .or(|| rival.map_or_else(Cause::none, |rival| swapped(facts, topic, answer, [rival, value])))
        })
    }

    /// If a log that repeats after a restart explains it.
    fn why_again(&self, facts: &Logs) -> Cause {
        let is_since = |again: &RestartedLog, event: u64| match facts.history.op(event) {
            Some(op) => again.is_since(op.node.as_deref(), op.invoked_ns),
            None => facts
                .history
                .delivery(event)
                .is_some_and(|delivery| again.is_since(Some(&delivery.node), delivery.time_ns)),
        };
        let explains = |again: &RestartedLog| match &self.anomaly {
            LogAnomaly::Duplicated { value, op: event }
            | LogAnomaly::SentTwice { value, deliveries: [_, event] } => {
                // Otherwise the second request may have put it there.
                let message = self.topic(facts).messages.get(value);
                let is_single = message.is_some_and(|message| message.taken().count() == 1);
                is_single && again.repeats(value) && is_since(again, *event)
            }
            LogAnomaly::OneOffset { offset, events, .. } => {
                again.has_shifted(*offset) && events.iter().any(|event| is_since(again, *event))
            }
            LogAnomaly::TwoOffsets { offsets, events, .. } => {
                let mut shown = offsets.iter().zip(events);
                shown.any(|(offset, event)| again.has_shifted(*offset) && is_since(again, *event))
            }
            // The logs are equal before that.
            LogAnomaly::Diverged { at, .. } => again.place == *at,
            _ => false,
        };
        let mut nodes = self.nodes(facts);
        if let LogAnomaly::Diverged { ops, .. } = &self.anomaly {
            nodes.extend(facts.history.op(ops[1]).and_then(|op| op.node.as_deref()).map(str::to_owned));
        }
        let mut again =
            nodes.iter().flat_map(|node| RestartedLog::all(facts, self.topic(facts), node).into_iter().rev());
        again.find(explains).map_or_else(Cause::none, |again| again.cause())
    }

    fn own_cause(&self, facts: &Logs) -> Cause {
        match &self.anomaly {
            LogAnomaly::Lost { op, .. } => {
                facts.history.op(*op).map_or_else(Cause::none, |op| self.why_lost(facts, op))
            }
            LogAnomaly::Unreplicated { op } => {
                facts.history.op(*op).map_or_else(Cause::none, |op| unreplicated::cause(facts.history, op))
            }
            LogAnomaly::Vanished { value, .. } => {
                // A node may go on showing what a new leader has replaced, until it is restarted.
                next_leader_lacked(facts, self.topic(facts), value).or(|| self.why_gone(facts, value))
            }
            LogAnomaly::Duplicated { value, op } => {
                let shown_ns = facts.history.op(*op).map_or(u64::MAX, Op::end_ns);
                self.why_twice(facts, value, shown_ns)
            }
            LogAnomaly::SentTwice { value, deliveries: [_, again] } => {
                let again_ns = facts.history.delivery(*again).map_or(u64::MAX, |again| again.time_ns);
                self.why_twice(facts, value, again_ns)
            }
            LogAnomaly::TwoOffsets { value, .. } => self.why_twice(facts, value, u64::MAX),
            LogAnomaly::Diverged { node, here, there, ops, .. } => {
                compare(facts, self.topic(facts), node, *ops, (there, here.as_ref()))
            }
            LogAnomaly::SentWithGap { missing, deliveries: [_, next], .. } => {
                let next = facts.history.delivery(*next);
                next.map_or_else(Cause::none, |next| {
                    self.why_not_sent(facts, missing, next.time_ns, Some(&next.entry.value))
                })
            }
            LogAnomaly::NotSent { missing, subscribe, .. } => {
                let subscribe = facts.history.op(*subscribe);
                subscribe.map_or_else(Cause::none, |op| self.why_not_sent(facts, missing, op.end_ns(), None))
            }
            _ => Cause::none(),
        }
    }

    /// Why a subscriber that was connected at `connected_ns` was not sent a message, but the `next` one.
    fn why_not_sent(&self, facts: &Logs, missing: &Value, connected_ns: u64, next: Option<&Value>) -> Cause {
        // It may have been inserted at a position the subscriber had passed.
        if orders_differ(self.topic(facts)) {
            return Cause::none();
        }
        let (node, name) = (self.nodes(facts).pop().unwrap_or_default(), missing.plain());
        // A restart ends the subscription and may refill the log.
        let life = facts.history.life_at(&node, connected_ns);
        let answers = self.topic(facts).answers.iter().filter(|op| {
            op.node.as_deref() == Some(&*node) && facts.history.life_at(&node, op.end_ns()) == life
        });
        // If the log had the same gap, the subscriber received it correctly.
        let mut until_gap =
            answers.take_while(|op| shows(op, missing) || !next.is_some_and(|next| shows(op, next)));
        // The route is irrelevant if the node has it.
        Cause::of(until_gap.find(|op| shows(op, missing)), |shown| {
            format!(
                "{node}'s own log had {name} at {}, so it was lost between that log and the subscriber.",
                at(shown.end_ns())
            )
        })
        .or(|| {
            // Later messages did not cause the gap.
            let until_ns = if next.is_some() { connected_ns } else { u64::MAX };
            sent_before(facts.history, missing, &node, &name, until_ns)
        })
    }

    /// If a message occurs at most as often as it was sent. Requires a node without a restart, because a log that is
    /// loaded twice also contains its messages twice.
    fn why_twice(&self, facts: &Logs, value: &Value, shown_ns: u64) -> Cause {
        let topic = self.topic(facts);
        let taken = topic.messages.get(value).into_iter().flat_map(Message::taken);
        let taken: Vec<&Op> = taken.filter(|op| op.invoked_ns < shown_ns).collect();
        let proves = |answer: &&Op| {
            let times = times_in(answer, value);
            let sent = taken.iter().filter(|op| op.invoked_ns < answer.end_ns()).count();
            let node = answer.node.as_deref().unwrap_or_default();
            (2..=sent).contains(&times) && !facts.history.restarted_between(node, 0, answer.end_ns())
        };
        Cause::when(taken.len() > 1 && topic.answers.iter().copied().any(|answer| proves(&answer)), || {
            let asked = |op: &&Op| format!("{} ({})", op.node.as_deref().unwrap_or("?"), at(op.invoked_ns));
            let asked: Vec<String> = taken.iter().map(asked).collect();
            let asked = match &asked[..] {
                [first, .., last] if asked.len() > MAX_REQUESTS => {
                    format!("first at {first}, last at {last}")
                }
                all => format!("at {}", list(all)),
            };
            let name = brief(value);
            let agreed = topic.reference.filter(|_| facts.settled && facts.limit.is_none());
            if let Some(keeper) =
                agreed.filter(|log| times_in(log, value) == 1).and_then(|log| log.node.as_deref())
            {
                return format!(
                    "Clients published {name} {} times, {asked}. {keeper}'s final log, with which most nodes agree, has it once: the \
                     other copy is not in the common log.",
                    taken.len()
                );
            }
            let restart = once_until_restart(facts, topic, value);
            format!(
                "Clients published {name} {} times, as the same message each time: {asked}.{restart}",
                taken.len()
            )
        })
    }

    /// Why an acknowledged message is in no final log.
    fn why_lost(&self, facts: &Logs, acked: &Op) -> Cause {
        // If other nodes have it, the time of replication is irrelevant.
        let mut answers = self.topic(facts).answers.iter();
        let spread = answers.any(|op| op.node != acked.node && shows(op, &acked.value));
        let alone = || if spread { Cause::none() } else { acknowledged_alone(facts.history, acked, None) };
        not_on_disk(facts, self.topic(facts), acked)
            .or(alone)
            .or(|| lacked_it(facts.history, acked))
            .or(|| self.why_gone(facts, &acked.value))
            .or(|| delivered_until_restart(facts, self.topic(facts), acked))
            .or_when(self.topic(facts).answers.iter().any(|op| op.invoked_ns > acked.end_ns()), || {
                format!("No node ever showed {} in its log.", brief(&acked.value))
            })
    }

    /// The node that lost the message in a restart, or else the last to show it. Others that removed it without a restart
    /// may have followed the first such node; without them, the last copy counts.
    fn why_gone(&self, facts: &Logs, value: &Value) -> Cause {
        let topic = self.topic(facts);
        let nodes = &facts.history.contract.nodes;
        let shown = nodes.iter().filter_map(|node| last_shown(topic, value, |other| other == node));
        let (restarted, others): (Vec<_>, Vec<_>) = shown.partition(|(node, shown_ns)| {
            let without_ns = shown_after(topic, node, *shown_ns);
            without_ns.is_some_and(|ns| facts.history.restarted_between(node, *shown_ns, ns))
        });
        let by_time = |(_, shown_ns): &(_, u64)| *shown_ns;
        let last = match others.is_empty() {
            true => restarted.into_iter().max_by_key(by_time),
            false => restarted.into_iter().min_by_key(by_time),
        };
        let last = last.or_else(|| last_shown(topic, value, |_| true));
        last.map_or_else(Cause::none, |last| lost_later(facts, topic, value, last))
    }
}

/// ` Until A was restarted at 0.500 s, the log had it only once.`: if it had been sent several times by then, and again after
/// that; and if the same restart lies between the requests for each message that is there twice.
fn once_until_restart(facts: &Logs, topic: &Topic, value: &Value) -> String {
    let requests = |value: &Value| topic.messages.get(value).into_iter().flat_map(Message::taken);
    let was_single = |life: &Life| {
        let before = requests(value).filter(|op| op.invoked_ns < life.started_ns);
        let last_ns = before.clone().map(|op| op.end_ns()).max().unwrap_or(u64::MAX);
        let mut shown =
            topic.answers.iter().filter(|op| op.invoked_ns > last_ns && op.end_ns() < life.started_ns);
        before.count() > 1 && shown.any(|op| times_in(op, value) == 1)
    };
    let log = topic.log().unwrap_or_default();
    let mut seen = FastSet::default();
    let twice: Vec<&Value> =
        log.iter().map(|entry| &entry.value).filter(|value| !seen.insert(*value)).collect();
    let is_between = |life: &Life, value: &Value| {
        let is_later = |op: &Op| op.invoked_ns > life.started_ns;
        requests(value).any(is_later) && !requests(value).all(is_later)
    };
    let lives = facts
        .history
        .lives
        .iter()
        .flat_map(|(node, lives)| lives.iter().skip(1).map(move |life| (node, life)));
    let mut restarts =
        lives.filter(|(_, life)| was_single(life) && twice.iter().all(|value| is_between(life, value)));
    // Ambiguous with several restarts.
    let restart = restarts.next().filter(|_| restarts.next().is_none());
    restart.map_or_else(String::new, |(node, life)| {
        format!(" Until {node} was restarted at {}, the log had it only once.", at(life.started_ns))
    })
}

/// If a restart lost an acknowledged message but kept another unreplicated one: then missing replication is not the cause.
fn not_on_disk(facts: &Logs, topic: &Topic, acked: &Op) -> Cause {
    let lost = || {
        let (history, node) = (facts.history, acked.node.as_deref()?);
        let all = history.all_sent().filter(|all| all.count(|sent| &*sent.from == node) >= MIN_RECOGNISED)?;
        let life = history.life_at(node, acked.end_ns());
        let [ended, next] = history.lives.get(node)?.get(life..life + 2)? else { return None };
        let is_here = |op: &&Op| op.node.as_deref() == Some(node);
        let first =
            topic.answers.iter().copied().filter(is_here).find(|op| op.invoked_ns > next.started_ns)?;
        let is_alone = |value: &Value| !all.sent_by(value, node).any(|sent| sent.time < next.started_ns);
        let is_kept = |op: &&Op| {
            is_here(op)
                && history.life_at(node, op.invoked_ns) == life
                && is_alone(&op.value)
                && shows(first, &op.value)
        };
        let kept = topic.messages.values().filter_map(|message| message.acked()).filter(is_kept);
        // The nearest in time is the best comparison.
        let kept = kept.min_by_key(|op| (op.end_ns().abs_diff(acked.end_ns()), op.index))?;
        (is_alone(&acked.value) && !shows(first, &acked.value)).then_some((node, ended, kept))
    };
    Cause::of(lost(), |(node, life, kept)| {
        let after = duration(life.ended_ns.unwrap_or_default().saturating_sub(acked.end_ns()));
        format!(
            "{node} {} {after} after it had acknowledged {}, and came back without it, but with {}, which it had sent to no other \
             node either: it was not on {node}'s disk.",
            ended(life),
            brief(&acked.value),
            kept.value.plain()
        )
    })
}

/// The last matching node to show a message, and when, ns.
fn last_shown<'h>(topic: &Topic<'h>, value: &Value, fits: impl Fn(&str) -> bool) -> Option<(&'h str, u64)> {
    let shown = topic.answers.iter().filter(|op| shows(op, value));
    let shown = shown.filter_map(|op| Some((op.node.as_deref()?, op.end_ns())));
    shown.filter(|(node, _)| fits(node)).max_by_key(|(_, shown_ns)| *shown_ns)
}

/// If a subscriber got a message that no read of a log has shown, and its node was restarted before the next read. Without a
/// restart this says nothing: a node may deliver what it never puts into its log.
fn delivered_until_restart(facts: &Logs, topic: &Topic, acked: &Op) -> Cause {
    let history = facts.history;
    let sent =
        history.deliveries.iter().filter(|sent| sent.key == acked.key && sent.entry.value == acked.value);
    let is_restarted = |(node, sent_ns): &(&str, u64)| {
        shown_after(topic, node, *sent_ns).is_some_and(|ns| history.restarted_between(node, *sent_ns, ns))
    };
    let last = sent.map(|sent| (&*sent.node, sent.time_ns)).filter(is_restarted).max_by_key(|(_, ns)| *ns);
    last.map_or_else(Cause::none, |last| lost_later(facts, topic, &acked.value, last))
}

/// When `node` was first asked for its log after `since_ns`, ns.
fn shown_after(topic: &Topic, node: &str, since_ns: u64) -> Option<u64> {
    let later =
        topic.answers.iter().filter(|op| op.node.as_deref() == Some(node) && op.invoked_ns > since_ns);
    later.map(|op| op.invoked_ns).min()
}

/// How a node lost a message that it last showed at `shown_ns`.
fn lost_later(facts: &Logs, topic: &Topic, value: &Value, (node, shown_ns): (&str, u64)) -> Cause {
    Cause::of(shown_after(topic, node, shown_ns), |without_ns| {
        let shown = format!("{node} still had {} at {}", brief(value), at(shown_ns));
        if !facts.history.restarted_between(node, shown_ns, without_ns) {
            return format!("{shown}, and removed it without a restart.");
        }
        // Then the node may have kept it on its disk, and removed it for that leader.
        let asked_ns = topic.messages.get(value).and_then(Message::asked_ns);
        let elected = asked_ns.and_then(|asked_ns| elected_between(facts.history, asked_ns, without_ns));
        match elected.filter(|leader| *leader != node) {
            Some(_) => format!("{shown}, but not at {}.", at(without_ns)),
            None => format!("{shown}, but not after it was restarted."),
        }
    })
}

/// The first node elected in an interval, ns, unless it restarted since the interval began.
fn elected_between(history: &History, from_ns: u64, to_ns: u64) -> Option<&str> {
    let led = |until_ns| reported(history).filter(move |(op, ..)| leads(op) && op.end_ns() <= until_ns);
    let before = led(from_ns).map(|(.., term)| term).max()?;
    let (op, node, _) = led(to_ns).find(|(.., term)| *term > before)?;
    (!history.restarted_between(node, from_ns, op.end_ns())).then_some(node)
}

/// [`lacked_it`], for the first acknowledgement of `value`.
fn next_leader_lacked(facts: &Logs, topic: &Topic, value: &Value) -> Cause {
    let acked = topic.messages.get(value).and_then(Message::acked);
    acked.map_or_else(Cause::none, |acked| lacked_it(facts.history, acked))
}

/// Why the final log of `node` lacks a message that another node has.
fn why_lacking(facts: &Logs, topic: &Topic, value: &Value, node: &str) -> Cause {
    let name = value.plain();
    next_leader_lacked(facts, topic, value).or(|| refuses_all(facts.history, node)).or(|| {
        match last_shown(topic, value, |other| other == node) {
            Some(last) => lost_later(facts, topic, value, last),
            None => {
                emptied_since(facts, topic, value, node).or(|| sent_to(facts.history, value, node, &name))
            }
        }
    })
}

/// If `node` was sent a message, but not again after it was restarted.
fn emptied_since(facts: &Logs, topic: &Topic, value: &Value, node: &str) -> Cause {
    let timeline = Timeline::of(facts.history, value, node);
    let sent = timeline.last_arrived().filter(|_| timeline.lists_all());
    let lives = facts.history.lives.get(node).map_or(&[][..], |lives| lives);
    let restart = sent.and_then(|sent| lives.iter().find(|life| life.started_ns > sent.time));
    // A node that showed its log without the message before the restart had not taken it.
    let had_it = |(sent, life): &(&SentWrite, &Life)| {
        let mut shown = topic.answers.iter().filter(|op| op.node.as_deref() == Some(node));
        !shown.any(|op| op.invoked_ns > sent.time && op.end_ns() < life.started_ns)
    };
    Cause::of(sent.zip(restart).filter(had_it), |(sent, life)| {
        let (from, name, sent_at) = (&sent.from, value.plain(), at(sent.time));
        format!(
            "{from} sent {name} to {node} at {sent_at}, before {node} was restarted at {}.",
            at(life.started_ns)
        )
    })
}

fn shows(answer: &Op, value: &Value) -> bool {
    times_in(answer, value) > 0
}

fn times_in(answer: &Op, value: &Value) -> usize {
    answer.shown_entries().iter().filter(|entry| entry.value == *value).count()
}

/// How a node's final log differs from the longest one. `ops`: the answers with both; `first`: what the node should have
/// at the first difference; `instead`: what it has there.
fn compare(
    facts: &Logs,
    topic: &Topic,
    node: &str,
    ops: [u64; 2],
    (first, instead): (&Value, Option<&Value>),
) -> Cause {
    let [Some(here), Some(there)] = ops.map(|op| facts.history.op(op)) else { return Cause::none() };
    let [ours, theirs] =
        [here, there].map(|op| op.shown_entries().iter().map(|entry| &entry.value).collect::<FastSet<_>>());
    let keeper = there.node.as_deref().unwrap_or("?");
    let (lacks, adds) = (theirs.difference(&ours).count(), ours.difference(&theirs).count());
    let twice = |(who, op, messages): (&str, &Op, &FastSet<&Value>)| {
        let (entries, messages) = (op.shown_entries().len(), messages.len());
        Cause::when(entries > messages, || {
            format!("{who}'s log has {entries} entries, but only {messages} different messages.")
        })
    };
    let twice = twice((keeper, there, &theirs)).and(twice((node, here, &ours)));
    let differ = Cause::when(lacks > 0, || {
        let adds = if adds == 0 { String::new() } else { format!(", and has {adds} that {keeper} lacks") };
        format!("{node} lacks {lacks} of the {} messages in {keeper}'s log{adds}.", theirs.len())
    })
    .or_when(adds > 0, || format!("{node} has {adds} messages that {keeper} lacks."))
    .or_when(twice.is_empty(), || {
        format!("Both logs have the same {} messages, in different orders.", ours.len())
    });
    let pending = facts.history.uncommitted.get(&here.index).map_or(&[][..], |values| values);
    let count = theirs.difference(&ours).filter(|value| pending.contains(value)).count();
    if count > 0 && count == lacks {
        let them = crate::counted(count, "message");
        return twice.and(Cause::when(true, || {
            format!("{node} has {them} more of {keeper}'s log, but does not show them as committed.")
        }));
    }
    // The node may be right, and most others wrong.
    let kept = instead.filter(|value| !theirs.contains(value));
    let elected = kept.map_or_else(Cause::none, |kept| next_leader_lacked(facts, topic, kept));
    let sent = elected.or(|| match ours.contains(first) {
        true if lacks + adds == 0 => any_swapped(facts, topic, [here, there]),
        true => Cause::none(),
        false => why_lacking(facts, topic, first, node),
    });
    twice.and(differ).and(sent)
}
