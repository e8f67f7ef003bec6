//! Causes of violations of the `log` check.

use super::anomaly::{LogAnomaly, LogViolation};
use super::begins_again::RestartedLog;
use super::deposed::shows_uncommitted;
use super::facts::{Logs, Topic, values};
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
use crate::sequences::Event;
use histories::history::hash::FastSet;
use histories::history::sent::{MIN_RECOGNISED, SentWrite};
use histories::history::{History, Life, Op, Value};

/// Maximum number of requests listed in full.
const MAX_REQUESTS: usize = 4;

impl LogViolation<'_> {
    pub(super) fn cause(&self, facts: &Logs) -> Cause {
        self.why_again(facts).or(|| self.why_misplaced(facts)).or(|| self.own_cause(facts))
    }

    /// How a message got its position in one of the logs, not necessarily the reported node's: the majority may be wrong.
    fn why_misplaced(&self, facts: &Logs) -> Cause {
        let topic = self.topic;
        let pair = match self.anomaly {
            LogAnomaly::Diverged { here, there, .. } => [Some(there), here],
            LogAnomaly::Reordered(pair) => pair.map(|seen| Some(seen.value)),
            LogAnomaly::RealTime(pair) => pair.map(Some),
            LogAnomaly::Gap { pair: [_, next], missing } => [Some(missing), Some(next.value)],
            LogAnomaly::Vanished(seen) | LogAnomaly::TwoOffsets { pair: [_, seen], .. } => {
                [Some(seen.value), None]
            }
            _ => return Cause::none(),
        };
        let shown = self.events().into_iter().filter_map(Event::op);
        let finals = self.nodes().into_iter().filter_map(|node| topic.finals.get(&*node).copied());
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
        let explains = |again: &RestartedLog| match self.anomaly {
            LogAnomaly::Twice([_, seen]) => {
                // Otherwise the second request may have put it there.
                let is_single = self.topic.message(seen.value).taken().count() == 1;
                is_single && again.repeats(seen.value) && again.is_since(seen.event)
            }
            LogAnomaly::OneOffset { offset, pair } => {
                again.has_shifted(offset) && pair.iter().any(|seen| again.is_since(seen.event))
            }
            LogAnomaly::TwoOffsets { offsets, pair } => {
                let mut shown = offsets.into_iter().zip(pair);
                shown.any(|(offset, seen)| again.has_shifted(offset) && again.is_since(seen.event))
            }
            // The logs are equal before that.
            LogAnomaly::Diverged { at, .. } => again.place == at,
            _ => false,
        };
        let mut nodes = self.nodes();
        if let LogAnomaly::Diverged { .. } = self.anomaly {
            nodes.extend(self.topic.keeper().map(str::to_owned));
        }
        let mut again =
            nodes.iter().flat_map(|node| RestartedLog::all(facts, self.topic, node).into_iter().rev());
        again.find(explains).map_or_else(Cause::none, |again| again.cause())
    }

    fn own_cause(&self, facts: &Logs) -> Cause {
        match self.anomaly {
            LogAnomaly::Lost { op, .. } => self.why_lost(facts, op),
            LogAnomaly::Unreplicated(op) => unreplicated::cause(facts.history, op),
            LogAnomaly::Vanished(seen) => {
                // A node may go on showing what a new leader has replaced, until it is restarted.
                next_leader_lacked(facts, self.topic, seen.value).or(|| self.why_gone(facts, seen.value))
            }
            LogAnomaly::Twice([_, again]) => self.why_twice(facts, again.value, again.event.end_ns()),
            LogAnomaly::TwoOffsets { pair: [_, seen], .. } => self.why_twice(facts, seen.value, u64::MAX),
            LogAnomaly::Diverged { op, log, here, there, .. } => {
                compare(facts, self.topic, [op, log], (there, here))
            }
            LogAnomaly::Gap { pair: [_, next], missing } if next.is_delivery() => {
                self.why_not_sent(facts, missing, next.event.end_ns(), Some(next.value))
            }
            LogAnomaly::NotSent { missing, subscribe, .. } => {
                self.why_not_sent(facts, missing, subscribe.end_ns(), None)
            }
            _ => Cause::none(),
        }
    }

    /// Why a subscriber that was connected at `connected_ns` was not sent a message, but the `next` one.
    fn why_not_sent(&self, facts: &Logs, missing: &Value, connected_ns: u64, next: Option<&Value>) -> Cause {
        // It may have been inserted at a position the subscriber had passed.
        if orders_differ(self.topic) {
            return Cause::none();
        }
        let (node, name) = (self.nodes().pop().unwrap_or_default(), missing.plain());
        // A restart ends the subscription and may refill the log.
        let life = facts.history.life_at(&node, connected_ns);
        let answers =
            self.topic.answers_of(&node).filter(|op| facts.history.life_at(&node, op.end_ns()) == life);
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
        let topic = self.topic;
        let taken: Vec<&Op> = topic.message(value).taken().filter(|op| op.invoked_ns < shown_ns).collect();
        let proves = |answer: &&Op| {
            let times = times_in(answer, value);
            let sent = taken.iter().filter(|op| op.invoked_ns < answer.end_ns()).count();
            let node = answer.node.as_deref().unwrap_or_default();
            (2..=sent).contains(&times) && !facts.history.restarted_between(node, 0, answer.end_ns())
        };
        Cause::when(taken.len() > 1 && topic.answers.iter().any(proves), || {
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
        let mut answers = self.topic.answers.iter();
        let spread = answers.any(|op| op.node != acked.node && shows(op, &acked.value));
        let alone = || if spread { Cause::none() } else { acknowledged_alone(facts.history, acked, None) };
        not_on_disk(facts, self.topic, acked)
            .or(alone)
            .or(|| lacked_it(facts.history, acked))
            .or(|| self.why_gone(facts, &acked.value))
            .or(|| delivered_until_restart(facts, self.topic, acked))
            .or_when(self.topic.answers.iter().any(|op| op.invoked_ns > acked.end_ns()), || {
                format!("No node ever showed {} in its log.", brief(&acked.value))
            })
    }

    /// The node that lost the message in a restart, or else the last to show it. Others that removed it without a restart
    /// may have followed the first such node; without them, the last copy counts.
    fn why_gone(&self, facts: &Logs, value: &Value) -> Cause {
        let topic = self.topic;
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
    let requests = |value: &Value| topic.message(value).taken();
    let was_single = |life: &Life| {
        let before = requests(value).filter(|op| op.invoked_ns < life.started_ns);
        let last_ns = before.clone().map(|op| op.end_ns()).max().unwrap_or(u64::MAX);
        let mut shown =
            topic.answers.iter().filter(|op| op.invoked_ns > last_ns && op.end_ns() < life.started_ns);
        before.count() > 1 && shown.any(|op| times_in(op, value) == 1)
    };
    let mut seen = FastSet::default();
    let twice: Vec<&Value> =
        topic.reference.into_iter().flat_map(values).filter(|value| !seen.insert(*value)).collect();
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
        let first = topic.answers_of(node).find(|op| op.invoked_ns > next.started_ns)?;
        let is_alone = |value: &Value| !all.sent_by(value, node).any(|sent| sent.time < next.started_ns);
        let is_kept = |op: &&Op| {
            op.node == acked.node
                && history.life_at(node, op.invoked_ns) == life
                && is_alone(&op.value)
                && shows(first, &op.value)
        };
        let kept = topic.acked().filter(is_kept);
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
    topic.answers_of(node).map(|op| op.invoked_ns).filter(|ns| *ns > since_ns).min()
}

/// How a node lost a message that it last showed at `shown_ns`.
fn lost_later(facts: &Logs, topic: &Topic, value: &Value, (node, shown_ns): (&str, u64)) -> Cause {
    Cause::of(shown_after(topic, node, shown_ns), |without_ns| {
        let shown = format!("{node} still had {} at {}", brief(value), at(shown_ns));
        if !facts.history.restarted_between(node, shown_ns, without_ns) {
            return format!("{shown}, and removed it without a restart.");
        }
        // Then the node may have kept it on its disk, and removed it for that leader.
        let asked_ns = topic.message(value).asked_ns();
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
    topic.message(value).acked().map_or_else(Cause::none, |acked| lacked_it(facts.history, acked))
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
        !topic.answers_of(node).any(|op| op.invoked_ns > sent.time && op.end_ns() < life.started_ns)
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
    values(answer).filter(|shown| *shown == value).count()
}

/// How a node's final log differs from the longest one. `here` and `there`: the answers with both; `first`: what the node should have
/// at the first difference; `instead`: what it has there.
fn compare(
    facts: &Logs,
    topic: &Topic,
    [here, there]: [&Op; 2],
    (first, instead): (&Value, Option<&Value>),
) -> Cause {
    let [ours, theirs] = [here, there].map(|op| values(op).collect::<FastSet<_>>());
    let [node, keeper] = [here, there].map(|op| op.node.as_deref().unwrap_or("?"));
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
