//! The settle phase: waiting until the replicas agree or make no more progress.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;

use super::patience::{LONGEST_RETRY, Look, Patience, Processes};
use super::world::Shared;
use crate::client::Answer;
use crate::cluster::CpuWaits;
use crate::history::model::{Held, Settled};
use crate::history::{Entry, ReplicaState, Value};
use crate::load::{Plan, Prober, Subscribers, Written};
use crate::report::{RunEvent, Unsettled};
use crate::traffic::FirstMessage;
use crate::workload::{Settle, Workload};

/// The shortest pause between two reads of the replicas' state.
const POLL: Duration = Duration::from_millis(50);
/// The same for logs, which are long.
const LOG_POLL: Duration = Duration::from_millis(250);
/// The pause grows to 1 / this of the time since the start: every look is recorded, and a long wait needs no more of
/// them than a short one.
const PAUSE_SHARE: u32 = 20;
/// The longest pause, except to limit the growth of the history
const LONGEST_POLL: Duration = Duration::from_secs(5);
/// to this many bytes per second.
const MAX_RECORDED_RATE: f64 = 5e5;
/// The most replicated writes that are remembered.
const MAX_SEEN: usize = 1 << 20;

/// Waits until the replicas agree, make no more progress or the time is up. `None`: it was cut short.
pub async fn settle(
    workload: &Workload,
    shared: &Shared,
    plan: &Plan,
    subscribers: Option<&Subscribers>,
    cut_short: &impl Fn() -> bool,
) -> Option<Settled> {
    let waiting = Waiting { settle: workload.settle, nodes: &workload.cluster.nodes, shared, cut_short };
    match workload.load.kind.state {
        ReplicaState::Deliveries => waiting.until(POLL, async || delivered(workload, shared)).await,
        ReplicaState::Logs => logs(&waiting, &shared.targets.all_keys(plan.topics()), subscribers).await,
        ReplicaState::Values => replicas(&waiting, &written_keys(shared, plan)).await,
    }
}

/// The keys that clients may have written.
pub fn written_keys(shared: &Shared, plan: &Plan) -> Vec<Arc<str>> {
    let planned = plan.keys_until(shared.targets.live().scheduled_until());
    let mut keys = shared.targets.all_keys(planned);
    // A key that nobody wrote shows nothing, but a node may fail to say that it has no such key.
    let written = shared.targets.written();
    if keys.iter().any(|key| written.may_have_key(key)) {
        keys.retain(|key| written.may_have_key(key));
    }
    keys
}

/// The nodes to wait for, and how long.
struct Waiting<'a, C> {
    settle: Settle,
    nodes: &'a [String],
    shared: &'a Shared,
    cut_short: &'a C,
}

impl<C: Fn() -> bool> Waiting<'_, C> {
    /// Repeats `look` until the waiting is over.
    async fn until(&self, poll: Duration, mut look: impl AsyncFnMut() -> Look) -> Option<Settled> {
        let began = Instant::now();
        let nodes = Nodes { nodes: self.nodes, shared: self.shared };
        let waits_before = nodes.cpu_waits();
        let retried_by = self.shared.outages.retried_by();
        let not_before = retried_by.map_or(Duration::ZERO, |moment| moment.saturating_duration_since(began));
        let mut patience = Patience::new(self.settle.within, self.settle.at_most, not_before);
        let mut sent = PassedOn::default();
        self.shared.traffic.restart();
        loop {
            let (asked, recorded) = (began.elapsed(), self.shared.recorder.written().bytes);
            let mut seen = look().await;
            sent.sent(self.shared);
            seen.passed_on += sent.count;
            let now = began.elapsed();
            if let Some(how) = patience.judge(seen, now, &nodes) {
                let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
                return Some(Settled {
                    how,
                    missing: seen.missing,
                    took_ms: ms(now),
                    unchanged_ms: ms(patience.unchanged(now)),
                    starved_ms: ms(nodes.cpu_waits().longest_since(&waits_before)),
                    look_ms: ms(now - asked),
                    asks_others: false,
                    reads_ask_others: false,
                });
            }
            if (self.cut_short)() {
                return None;
            }
            let Look { silent, missing, .. } = seen;
            let (timer, starved) = (patience.timer(now), patience.is_starved(now));
            let (ends_in, at_most) = patience.left(now);
            let left = Unsettled { silent, missing, timer, starved, ends_in, at_most };
            self.shared.progress.event(&RunEvent::Unsettled(left));
            // Pauses at least as long as the nodes took to answer, to spare slow ones.
            let pause = (now / PAUSE_SHARE).max(now - asked).min(LONGEST_POLL);
            let recorded = self.shared.recorder.written().bytes - recorded;
            let rate_limit = Duration::from_secs_f64(recorded as f64 / MAX_RECORDED_RATE);
            tokio::time::sleep(pause.max(poll).max(rate_limit)).await;
        }
    }

    fn probers(&self) -> Vec<Prober> {
        let places = 0..self.nodes.len();
        places.filter_map(|place| Prober::new(&self.shared.targets, self.shared.clients, place)).collect()
    }
}

struct Nodes<'a> {
    nodes: &'a [String],
    shared: &'a Shared,
}

impl Processes for Nodes<'_> {
    fn cpu_waits(&self) -> CpuWaits {
        self.shared.cpu_waits(self.nodes)
    }

    fn harness_waits(&self) -> CpuWaits {
        self.shared.cluster.cpu_waits(None)
    }

    fn wake_within(&self) -> Option<Duration> {
        self.nodes.iter().filter_map(|node| self.shared.cluster.longest_sleep(node, LONGEST_RETRY)).max()
    }

    fn bypass_count(&self) -> u64 {
        self.shared.bypasses.count()
    }
}

/// Compares what every node has delivered with all messages sent, including those of unknown outcome. If one of those
/// was never sent, or a restarted node lost its messages, the wait ends by lack of progress.
pub(super) fn delivered(workload: &Workload, shared: &Shared) -> Look {
    let sent = shared.targets.acked() + shared.targets.unknown();
    let consoles = (0..workload.cluster.nodes.len()).filter_map(|place| shared.targets.console(place));
    let delivered: Vec<u64> = consoles.map(|console| console.delivered().min(sent)).collect();
    // Each message is shown by every node, or by every one but its sender.
    let showing = delivered.len() - usize::from(!workload.cluster.own_messages);
    let passed_on = delivered.iter().sum();
    Look { silent: 0, missing: (sent * showing as u64).saturating_sub(passed_on), passed_on }
}

/// Reads every topic's log at every node until all are equal, every subscriber is up to date, and no entry is missing
/// that was acknowledged, delivered or read. Equality alone is not enough: nodes that have all been restarted may
/// agree on too little for a while, and a message of unknown outcome may be appended between two reads.
async fn logs(
    waiting: &Waiting<'_, impl Fn() -> bool>,
    topics: &[Arc<str>],
    subscribers: Option<&Subscribers>,
) -> Option<Settled> {
    let targets = &waiting.shared.targets;
    let mut probers = waiting.probers();
    waiting
        .until(LOG_POLL, async || {
            let mut look = Look::default();
            for topic in topics {
                let answers = join_all(probers.iter_mut().map(|prober| prober.history(topic))).await;
                let shown: Vec<&[Entry]> =
                    answers.iter().filter_map(|answer| Some(answer.entries.as_deref()?.as_slice())).collect();
                look.silent = look.silent.max((answers.len() - shown.len()) as u64);
                let values =
                    |entries: &[Entry]| entries.iter().map(|entry| entry.value.clone()).collect::<Vec<_>>();
                let mut missing = 0;
                for log in &shown {
                    let (there, lacking) = targets.count_expected(topic, log);
                    look.passed_on += there;
                    missing += lacking;
                }
                let log = shown.first().copied().unwrap_or_default();
                if let Some(subscribers) = subscribers {
                    look.passed_on += subscribers.reached(topic, log);
                    missing += u64::from(!subscribers.are_complete(targets, topic, log));
                }
                // Logs with the same entries may differ in their order.
                let differ = shown.windows(2).any(|pair| values(pair[0]) != values(pair[1]));
                look.missing += missing.max(u64::from(differ));
            }
            look
        })
        .await
}

/// Reads every node's state until all agree.
async fn replicas(waiting: &Waiting<'_, impl Fn() -> bool>, keys: &[Arc<str>]) -> Option<Settled> {
    let mut probers = waiting.probers();
    let mut asks_others = ask_others(waiting.shared, &mut probers, Prober::look).await;
    let reads_ask_others = asks_others || ask_others(waiting.shared, &mut probers, Prober::read_each).await;
    let mut passed_on = PassedOn::default();
    let written = waiting.shared.targets.written();
    let used: BTreeSet<&str> = keys.iter().map(|key| &**key).collect();
    // A store may have other names for the keys, such as `/kv/k1`.
    let is_used = |key: &str, held: &Held| used.contains(key) || written.has_value(&held.value);
    let mut last = Vec::new();
    let settled = waiting
        .until(POLL, async || {
            let answers = join_all(probers.iter_mut().map(|prober| prober.snapshot(keys))).await;
            let held: Vec<_> = answers.iter().map(|answer| answer.snapshot.as_deref()).collect();
            let shown = shown_keys(&held, is_used);
            passed_on.held(&held, &shown, written);
            let look = Look {
                silent: held.iter().filter(|held| held.is_none()).count() as u64,
                missing: differing(&held, &shown),
                passed_on: passed_on.count,
            };
            last = answers;
            look
        })
        .await;
    if settled.is_some() && show_a_part(&mut probers, keys, &last).await {
        let held: Vec<_> = last.iter().map(|answer| answer.snapshot.as_deref()).collect();
        // What others hold must not stand in for what a node lacks.
        if !reads_ask_others || is_sharded(&held, &shown_keys(&held, is_used)) {
            join_all(probers.iter_mut().map(|prober| prober.snapshot_of_reads(keys))).await;
            asks_others = reads_ask_others;
        }
    }
    if settled.is_some() && !asks_others {
        asks_others = pass_on_answers(waiting, &mut probers, &last).await;
    }
    settled.map(|settled| Settled { asks_others, reads_ask_others, ..settled })
}

/// Whether each key belongs to some of the nodes only: no key is at all of them, and no node has all keys. Of replicas that
/// failed to catch up, the others would have all.
fn is_sharded(replicas: &Replicas<'_>, keys: &BTreeSet<&Arc<str>>) -> bool {
    let nodes = replicas.iter().copied().flatten();
    let lacks = |node: &BTreeMap<Arc<str>, Held>, key: &Arc<str>| held(node, key).is_none();
    !keys.is_empty()
        && nodes.clone().all(|node| keys.iter().any(|key| lacks(node, key)))
        && keys.iter().all(|key| nodes.clone().any(|node| lacks(node, key)))
}

/// Whether a node's snapshot is only a part of its state, such as the newest 100 keys: it has a key that the snapshot lacks
/// if it is asked for that one.
async fn show_a_part(probers: &mut [Prober], keys: &[Arc<str>], answers: &[Answer]) -> bool {
    const MAX_ASKED: usize = 8;
    let asked = probers.iter_mut().zip(answers).map(|(prober, answer)| async move {
        let Some(shown) = &answer.snapshot else { return false };
        let lacks = |key: &&Arc<str>| held(shown, key).is_none();
        let lacking: Vec<Arc<str>> = keys.iter().filter(lacks).take(MAX_ASKED).cloned().collect();
        let found = prober.read_each(&lacking).await.snapshot;
        found.is_some_and(|found| !found.is_empty())
    });
    join_all(asked).await.contains(&true)
}

/// Whether a node that is read asks others, judging by a key that is in no other message, as nobody writes it.
async fn ask_others(
    shared: &Shared,
    probers: &mut [Prober],
    read: impl AsyncFn(&mut Prober, &[Arc<str>]) -> Answer,
) -> bool {
    const UNWRITTEN: &str = "k0000000";
    let word = Value::Text(UNWRITTEN.into());
    shared.targets.written().note(None, &word);
    let keys = [UNWRITTEN.into()];
    let asked = join_all(probers.iter_mut().map(|prober| read(prober, &keys)));
    !sent_during(shared, &word, asked).await.is_empty()
}

/// The first message on each link with `value` while `asked` goes on.
async fn sent_during(shared: &Shared, value: &Value, asked: impl Future) -> Vec<FirstMessage> {
    // The links may have stopped copying, as they do when too much passes them: this starts it again.
    shared.traffic.search(&shared.search_scope(), |_, _, _| {});
    // It may have been sent before.
    shared.traffic.restart();
    shared.traffic.follow(value);
    asked.await;
    shared.traffic.search(&shared.search_scope(), |_, _, _| {});
    shared.traffic.passages(value)
}

/// Whether a node that shows all keys gets that answer from others: each time it is asked, a value in the answer is sent
/// to it, and seldom otherwise. Nodes may also send each other all that they hold now and then, so many times are needed;
/// where they always do, or the machine is slow, every time has such a message, asked or not.
async fn pass_on_answers<C: Fn() -> bool>(
    waiting: &Waiting<'_, C>,
    probers: &mut [Prober],
    answers: &[Answer],
) -> bool {
    const TIMES: usize = 20;
    // Searching what nodes that always talk have sent may take longer than they took to send it. After this time a few
    // pauses suffice to say no; a yes always needs all.
    const WITHIN: Duration = Duration::from_secs(10);
    let known = waiting.shared.targets.written();
    let mut shown = answers.iter().filter_map(|answer| answer.snapshot.as_deref()).flatten();
    let Some((key, Held { value, .. })) = shown.find(|(_, held)| known.has_value(&held.value)) else {
        return false;
    };
    let keys = [Arc::clone(key)];
    let was_sent = |sent: &[FirstMessage], node: &str| sent.iter().any(|message| *message.to == *node);
    // The nodes that may ask others, each with the number of pauses in which it was sent the value all the same.
    let mut asking: Vec<(&String, usize)> = waiting.nodes.iter().map(|node| (node, 0)).collect();
    let began = Instant::now();
    for times in 1..=TIMES {
        let mut lasted = Duration::ZERO;
        let asked = async {
            let began = Instant::now();
            join_all(probers.iter_mut().map(|prober| prober.look(&keys))).await;
            lasted = began.elapsed();
        };
        let sent = sent_during(waiting.shared, value, asked).await;
        asking.retain(|(node, _)| was_sent(&sent, node));
        if asking.is_empty() || (waiting.cut_short)() {
            return false;
        }
        // At once, as nodes may send each other more at one time than at another.
        let sent = sent_during(waiting.shared, value, tokio::time::sleep(lasted)).await;
        asking.iter_mut().for_each(|(node, unasked)| *unasked += usize::from(was_sent(&sent, node)));
        if times == TIMES || began.elapsed() >= WITHIN {
            asking.retain(|(_, unasked)| 2 * unasked < times);
        }
    }
    !asking.is_empty()
}

/// The last snapshot of each node; `None`: it did not answer.
type Replicas<'a> = [Option<&'a BTreeMap<Arc<str>, Held>>];

/// Every key that some node holds and `is_used` by clients. Nodes need not agree under keys of their own.
fn shown_keys<'a>(replicas: &Replicas<'a>, is_used: impl Fn(&str, &Held) -> bool) -> BTreeSet<&'a Arc<str>> {
    let all = replicas.iter().copied().flatten().flatten();
    all.filter(|(key, held)| is_used(key, held)).map(|(key, _)| key).collect()
}

/// What a node holds under a key. A nil value counts as a missing key.
fn held<'a>(replica: &'a BTreeMap<Arc<str>, Held>, key: &Arc<str>) -> Option<&'a Held> {
    replica.get(key).filter(|held| !held.value.is_nil())
}

/// The number of `keys` whose values, or known versions, differ between the nodes that answered.
fn differing(replicas: &Replicas<'_>, keys: &BTreeSet<&Arc<str>>) -> u64 {
    let answered: Vec<_> = replicas.iter().copied().flatten().collect();
    let same = |left: Option<&Held>, right: Option<&Held>| match (left, right) {
        (Some(left), Some(right)) => {
            let versions = left.version.as_ref().zip(right.version.as_ref());
            left.value == right.value && versions.is_none_or(|(left, right)| left == right)
        }
        (left, right) => left.is_none() && right.is_none(),
    };
    let differs =
        |key: &&Arc<str>| answered.windows(2).any(|pair| !same(held(pair[0], key), held(pair[1], key)));
    keys.iter().filter(|key| differs(key)).count() as u64
}

/// Counts replicated writes: each once for every node that came to hold it, and once for every link on which it was
/// seen. So messages that circulate for ever, and values that no client wrote, are not progress. A retry queue that
/// is being drained is, even if the receiver already has what it sends.
#[derive(Default)]
struct PassedOn {
    seen: HashSet<u64>,
    count: u64,
    begun: bool,
}

impl PassedOn {
    fn note(&mut self, what: impl Hash) {
        let mut hasher = DefaultHasher::new();
        what.hash(&mut hasher);
        if self.seen.len() < MAX_SEEN && self.seen.insert(hasher.finish()) {
            self.count += 1;
        }
    }

    /// Adds what the nodes hold at this look. The first look does not count.
    fn held(&mut self, replicas: &Replicas<'_>, keys: &BTreeSet<&Arc<str>>, written: &Written) {
        for key in keys.iter().copied() {
            for (place, replica) in replicas.iter().enumerate() {
                let Some(replica) = replica else { continue };
                let value = held(replica, key).map_or(&Value::Nil, |held| &held.value);
                if value.is_nil() || written.has(key, value) {
                    self.note((place, key, value));
                }
            }
        }
        if !self.begun {
            (self.begun, self.count) = (true, 0);
        }
    }

    /// Adds the writes that passed the links since the last look.
    fn sent(&mut self, shared: &Shared) {
        shared.traffic.search(&shared.search_scope(), |from, to, write| self.note((from, to, write)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Number, Version};

    fn holding(entries: &[(&str, i64, Option<i64>)]) -> BTreeMap<Arc<str>, Held> {
        let held = |&(key, value, ts): &(&str, i64, Option<i64>)| {
            let version = ts.map(|ts| Version { ts: Number::Int(ts), origin: "A".into() });
            (Arc::from(key), Held { value: Value::int(value), version })
        };
        entries.iter().map(held).collect()
    }

    #[test]
    fn each_key_of_a_sharded_store_is_at_some_nodes_only() {
        let is_sharded = |nodes: [&[&str]; 3]| {
            let nodes =
                nodes.map(|keys| holding(&keys.iter().map(|key| (*key, 1, None)).collect::<Vec<_>>()));
            let nodes = nodes.each_ref().map(Some);
            is_sharded(&nodes, &shown_keys(&nodes, |_, _| true))
        };
        assert!(is_sharded([&["k1", "k2"], &["k2", "k3"], &["k3", "k1"]]));
        assert!(is_sharded([&["k1"], &["k2"], &["k3"]]));
        // One lost everything; one key was not replicated.
        assert!(!is_sharded([&["k1", "k2"], &["k1", "k2"], &[]]));
        assert!(!is_sharded([&["k1", "k2"], &["k1", "k3"], &["k1"]]));
    }

    #[test]
    fn replicas_differ_by_keys_values_or_versions() {
        let left = holding(&[("k1", 1, Some(3)), ("k2", 2, None)]);
        let differing = |right: &[(&str, i64, Option<i64>)]| {
            let right = holding(right);
            let nodes = [Some(&left), Some(&right)];
            differing(&nodes, &shown_keys(&nodes, |key, _| key.starts_with('k')))
        };
        assert_eq!(differing(&[("k1", 1, Some(3)), ("k2", 2, None)]), 0);
        assert_eq!(differing(&[("k1", 1, None), ("k2", 2, Some(9))]), 0);
        assert_eq!(differing(&[("k1", 1, Some(4)), ("k2", 2, None)]), 1);
        assert_eq!(differing(&[("k1", 1, Some(3))]), 1);
        assert_eq!(differing(&[("k1", 1, Some(3)), ("k3", 2, None)]), 2);
        assert_eq!(differing(&[("k1", 8, None), ("k2", 9, None)]), 2);
        let own = [("k1", 1, None), ("k2", 2, None), ("started-at", 7, None)];
        assert_eq!(differing(&own), 0, "a key of the node's own");
    }

    #[test]
    fn a_write_counts_once_for_each_node() {
        let written = Written::default();
        (1..=3).for_each(|value| written.note(Some("k"), &Value::int(value)));
        let mut passed_on = PassedOn::default();
        let mut look = |left: i64, right: i64| {
            let (left, right) = (holding(&[("k", left, None)]), holding(&[("k", right, None)]));
            let nodes = [Some(&left), Some(&right)];
            passed_on.held(&nodes, &shown_keys(&nodes, |_, _| true), &written);
            passed_on.count
        };
        assert_eq!(look(1, 2), 0, "the first look does not count");
        assert_eq!(look(7, 8), 0, "nobody wrote these values");
        assert_eq!(look(1, 1), 1);
        assert_eq!(look(2, 3), 3);
        assert_eq!(look(1, 2), 3, "both nodes have held these before");
    }
}
