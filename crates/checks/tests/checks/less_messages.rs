//! The rule of `less.rs` for chats and logs: simulated ones, correct and with a bug.

use std::collections::{BTreeMap, HashMap, HashSet};

use checks::Verdict;
use histories::history::{Entry, History, Op, Phase, UnmatchedLine, Value};
use histories::seed::Rng;

use crate::less::{Hiding, contradictions};
use crate::sim::chat::{Bug, Group, Order};
use crate::tiers::{Size, in_both_tiers, soak};
use crate::topics;

const SOME_OUTCOMES: Hiding = Hiding {
    what: "the outcome of some messages",
    whole: false,
    hide: |history, rng| {
        for op in history.ops.iter_mut().filter(|op| op.writes() && op.is_ok()) {
            if rng.below(8) == 0 {
                *op = op.unanswered();
            }
        }
    },
};

const SOME_MESSAGES: Hiding = Hiding {
    what: "some messages",
    whole: false,
    hide: |history, rng| {
        let sent = history.ops.iter().filter(|op| op.writes()).map(|op| &op.value);
        let hidden: HashSet<Value> = sent.filter(|_| rng.below(4) == 0).cloned().collect();
        history.ops.retain(|op| !op.writes() || !hidden.contains(&op.value));
        history.deliveries.retain(|delivery| !hidden.contains(&delivery.entry.value));
        for entries in history.ops.iter_mut().filter_map(Op::entries_mut) {
            entries.retain(|entry| !hidden.contains(&entry.value));
        }
    },
};

/// The history as it was at some moment: the run was ended there.
const THE_END: Hiding = Hiding {
    what: "all that came after some moment",
    whole: false,
    hide: |history, rng| {
        let last_ns = history.ops.iter().map(|op| op.invoked_ns).max().unwrap_or(0);
        let until_ns = rng.below(last_ns + 1);
        history.ops.retain(|op| op.invoked_ns <= until_ns);
        for op in history.ops.iter_mut().filter(|op| op.returned_ns().is_some_and(|ns| ns > until_ns)) {
            *op = op.unanswered();
        }
        history.deliveries.retain(|delivery| delivery.time_ns <= until_ns);
        history.unsubscribed.retain(|_, ended_ns| *ended_ns <= until_ns);
        history.phases.retain(|(_, began_ns)| *began_ns <= until_ns);
        (history.converged_ms, history.settled) = (None, None);
        // A chat that is not uniform promises less of a process that is killed, also of what it did before.
        let is_promise = !history.contract.uniform && history.ops.iter().any(|op| &*op.f == "broadcast");
        for life in history.lives.values_mut().flatten() {
            life.ended_ns = match is_promise && life.signal.is_some() {
                true => life.ended_ns.map(|ended_ns| ended_ns.min(until_ns)),
                false => life.ended_ns.filter(|ended_ns| *ended_ns <= until_ns),
            };
        }
    },
};

/// Deliveries that `deliver` of the protocol file does not fit. Of lines that differ in numbers alone, the first of each
/// node is recorded.
fn unread(history: &mut History, mut is_hidden: impl FnMut(&Value) -> bool) {
    let mut nodes = HashSet::new();
    let History { deliveries, unread, .. } = history;
    deliveries.retain(|delivery| {
        let hidden = is_hidden(&delivery.entry.value);
        if hidden && nodes.insert((delivery.node, delivery.subscriber)) {
            unread.push(UnmatchedLine {
                node: delivery.node,
                subscriber: delivery.subscriber,
                line: format!("got {}", delivery.entry.value.plain()).into(),
                message_at: delivery.subscriber.is_none().then_some("got ".len()),
            });
        }
        !hidden
    });
}

const DELIVERIES: Hiding =
    Hiding { what: "deliveries", whole: true, hide: |history, _| unread(history, |_| true) };

const OF_CHATS: &[Hiding] = &[
    SOME_OUTCOMES,
    SOME_MESSAGES,
    THE_END,
    DELIVERIES,
    Hiding {
        what: "some deliveries",
        whole: false,
        hide: |history, rng| unread(history, |_| rng.below(6) == 0),
    },
    Hiding {
        what: "deliveries of own messages",
        whole: true,
        hide: |history, _| {
            let sent = history.ops.iter().filter(|op| op.writes());
            let sent: HashMap<Value, _> = sent.map(|op| (op.value.clone(), op.node)).collect();
            history.deliveries.retain(|delivery| {
                let sender = sent.get(&delivery.entry.value).and_then(Option::as_ref);
                sender != Some(&delivery.node)
            });
        },
    },
    Hiding { what: "messages between nodes", whole: false, hide: |history, _| history.sent = None },
];

fn is_final(history: &History) -> impl Fn(&Op) -> bool + use<> {
    let settle_ns = history.phase_began_ns(Phase::Settle).unwrap_or(u64::MAX);
    move |op| &*op.f == "history" && op.invoked_ns >= settle_ns
}

const OF_LOGS: &[Hiding] = &[
    SOME_OUTCOMES,
    SOME_MESSAGES,
    THE_END,
    DELIVERIES,
    Hiding {
        what: "offsets",
        whole: false,
        hide: |history, _| {
            for entries in history.ops.iter_mut().filter_map(Op::entries_mut) {
                entries.iter_mut().for_each(|entry| entry.offset = None);
            }
            history.deliveries.iter_mut().for_each(|delivery| delivery.entry.offset = None);
        },
    },
    Hiding {
        what: "offsets of deliveries",
        whole: false,
        hide: |history, _| {
            history.deliveries.iter_mut().for_each(|delivery| delivery.entry.offset = None);
        },
    },
    Hiding {
        what: "final logs",
        whole: true,
        hide: |history, _| {
            let is_final = is_final(history);
            history.ops.retain(|op| !is_final(op));
        },
    },
    Hiding {
        what: "early answers",
        whole: false,
        hide: |history, rng| {
            let is_final = is_final(history);
            history.ops.retain(|op| &*op.f != "history" || is_final(op) || rng.below(2) == 0);
        },
    },
    Hiding {
        what: "some subscriptions",
        whole: false,
        hide: |history, rng| {
            let hidden: HashSet<u64> = (0..3).map(|_| 1_000 + rng.below(3)).collect();
            history.ops.retain(|op| &*op.f != "subscribe" || !hidden.contains(&op.process));
            history
                .deliveries
                .retain(|delivery| delivery.subscriber.is_none_or(|process| !hidden.contains(&process)));
        },
    },
    Hiding {
        what: "older entries",
        whole: false,
        hide: |history, _| {
            for entries in history.ops.iter_mut().filter_map(Op::entries_mut) {
                let older = entries.len().saturating_sub(10);
                entries.drain(..older);
            }
        },
    },
];

/// Removes, moves, repeats or replaces one message in what a node showed.
fn damage(shown: &mut [&mut Entry], rng: &mut Rng) {
    if shown.len() < 3 {
        return;
    }
    let at = 1 + rng.below(shown.len() as u64 - 2) as usize;
    let other = match rng.below(3) {
        0 => at + 1,
        1 => at - 1,
        _ => return shown[at].value = Value::Text(format!("m9{at}").into()),
    };
    let (value, offset) = (shown[other].value.clone(), shown[other].offset);
    if rng.below(2) == 0 {
        (shown[other].value, shown[other].offset) = (shown[at].value.clone(), shown[at].offset);
    }
    (shown[at].value, shown[at].offset) = (value, offset);
}

/// A node is killed and never started again.
fn kill(history: &mut History, node: &str, rng: &mut Rng) {
    let ended_ns = rng.below(history.deliveries.last().map_or(1, |delivery| delivery.time_ns));
    let is_unsent = |op: &Op| op.node.as_deref() == Some(node) && op.invoked_ns > ended_ns;
    let unsent: HashSet<Value> =
        history.ops.iter().filter(|op| is_unsent(op)).map(|op| op.value.clone()).collect();
    history.ops.retain(|op| !is_unsent(op));
    history.deliveries.retain(|delivery| {
        !unsent.contains(&delivery.entry.value) && (&*delivery.node != node || delivery.time_ns <= ended_ns)
    });
    let life = history.lives.get_mut(node).and_then(|lives| lives.last_mut()).unwrap();
    (life.ended_ns, life.expected, life.signal) = (Some(ended_ns), true, Some(9));
}

/// Whether both verdicts occurred.
fn assert_judged(verdicts: &[Verdict]) {
    for verdict in [Verdict::Valid, Verdict::Invalid] {
        assert!(verdicts.contains(&verdict), "no run was {verdict:?}");
    }
}

fn less_information_contradicts_no_verdict_of_a_chat(size: Size) {
    let (mut found, mut verdicts) = (BTreeMap::new(), Vec::new());
    for seed in 0..soak(size.pick(8, 25)) {
        let mut rng = Rng::new(seed, "less");
        let order = *rng.pick(&[Order::Timestamps, Order::Sequencer]).unwrap();
        let bug = *rng.pick(&[Bug::OwnFirst, Bug::OnArrival]).unwrap();
        let wrong = rng.pick(&[vec![], vec![], vec![1], vec![2], vec![1, 2]]).unwrap().clone();
        let mut history = Group::run(seed, order, bug, &wrong);
        if rng.below(3) == 0 {
            let node = rng.pick(&["A", "B", "C"]).unwrap();
            let deliveries = history.deliveries.iter_mut().filter(|delivery| &*delivery.node == *node);
            damage(&mut deliveries.map(|delivery| &mut delivery.entry).collect::<Vec<_>>(), &mut rng);
        }
        if rng.below(3) == 0 {
            kill(&mut history, rng.pick(&["B", "C"]).unwrap(), &mut rng);
        }
        (history.contract.views, history.contract.uniform) = (rng.below(2) == 0, rng.below(2) == 0);
        verdicts.push(contradictions(seed, &history, OF_CHATS, &mut found)["total-order"].verdict);
    }
    assert_judged(&verdicts);
    assert!(found.is_empty(), "{found:#?}");
}

fn less_information_contradicts_no_verdict_of_a_log(size: Size) {
    let (mut found, mut verdicts) = (BTreeMap::new(), Vec::new());
    for seed in 0..soak(size.pick(15, 100)) {
        let mut rng = Rng::new(seed, "less");
        let draw: Vec<u64> = (0..40).map(|_| rng.bits()).collect();
        let mut history = topics::correct(&draw).0.history();
        number(&mut history);
        match rng.below(4) {
            0 => {}
            1 => {
                let process = Some(1_000 + rng.below(3));
                let deliveries =
                    history.deliveries.iter_mut().filter(|delivery| delivery.subscriber == process);
                damage(&mut deliveries.map(|delivery| &mut delivery.entry).collect::<Vec<_>>(), &mut rng);
            }
            _ => {
                let is_final = is_final(&history);
                let finals = rng.below(2) == 0;
                let mut answers =
                    history.ops.iter_mut().filter(|op| &*op.f == "history" && is_final(op) == finals);
                let answer = answers.nth(rng.below(9) as usize).and_then(Op::entries_mut);
                let entries = answer.map(|entries| entries.iter_mut().collect::<Vec<_>>());
                damage(&mut entries.unwrap_or_default(), &mut rng);
            }
        }
        verdicts.push(contradictions(seed, &history, OF_LOGS, &mut found)["log"].verdict);
    }
    assert_judged(&verdicts);
    assert!(found.is_empty(), "{found:#?}");
}

/// Gives each entry its place in the longest log as offset.
fn number(history: &mut History) {
    let longest =
        history.ops.iter().map(Op::shown_entries).max_by_key(|entries| entries.len()).unwrap_or(&[]);
    let offsets: HashMap<Value, u64> = longest.iter().map(|entry| entry.value.clone()).zip(0..).collect();
    for entries in history.ops.iter_mut().filter_map(Op::entries_mut) {
        let entries = entries.iter_mut();
        entries.for_each(|entry| entry.offset = offsets.get(&entry.value).copied());
    }
    for delivery in &mut history.deliveries {
        delivery.entry.offset = offsets.get(&delivery.entry.value).copied();
    }
}

in_both_tiers!(
    less_information_contradicts_no_verdict_of_a_chat,
    less_information_contradicts_no_verdict_of_a_log
);
