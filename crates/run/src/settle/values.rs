//! Settling of key-value nodes, and detecting whether they respond from their local copy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;

use super::timer::Observation;
use super::wait::{POLL, PassedOn, SettleWait};
use crate::context::RunContext;
use clients::client::Answer;
use clients::load::{Plan, Prober, Shown, WrittenValues};
use clients::traffic::FirstMessage;
use histories::history::model::Settled;
use histories::history::promises::Servers;
use histories::history::{Held, Value};
use workload::Workload;

/// The keys that clients may have written.
pub fn written_keys(shared: &RunContext, plan: &Plan) -> Vec<Arc<str>> {
    let planned = plan.keys_until(shared.targets.live().scheduled_until());
    let mut keys = shared.targets.all_keys(planned);
    // Unwritten keys add no information, and a node may fail on a missing key.
    let written = shared.targets.written();
    if keys.iter().any(|key| written.may_have_key(key)) {
        keys.retain(|key| written.may_have_key(key));
    }
    keys
}

/// Reads every node's state until all agree, or all of each shard, and each holds again what `states` has of it. Leaves the
/// last ones there.
pub(super) async fn settle(
    waiting: &SettleWait<'_, impl Fn() -> bool>,
    keys: &[Arc<str>],
    workload: &Workload,
    states: &mut Vec<Shown>,
) -> Option<Settled> {
    let (mut probers, shards) = (waiting.probers(), workload.shards());
    let (load, promises) = (workload.load.kind, workload.promised());
    let is_not_owed = |f: &str| !load.spec(f).mutates() && promises.servers(f) != Servers::Each;
    let may_refuse = load.op_names().into_iter().any(is_not_owed) && !workload.compares_replicas();
    // Only links show whether nodes ask each other.
    let has_others =
        waiting.shared.plan.ids.len() > 1 && waiting.shared.plan.offer.has(checks::Capability::Messages);
    let mut asks_others = has_others && ask_others(waiting.shared, &mut probers, Prober::look).await;
    let reads_ask_others =
        asks_others || has_others && ask_others(waiting.shared, &mut probers, Prober::read_each).await;
    let mut passed_on = PassedOn::default();
    let written = waiting.shared.targets.written();
    let used: BTreeSet<&str> = keys.iter().map(|key| &**key).collect();
    // A store may have other names for the keys, such as `/kv/k1`.
    let is_used = |key: &str, held: &Held| used.contains(key) || written.has_value(&held.value);
    let mut last = Vec::new();
    let settled = waiting
        .until(POLL, async |is_recorded| {
            // Frees the previous states before the next ones arrive.
            last.clear();
            let answers = match is_recorded {
                true => join_all(probers.iter_mut().map(|prober| prober.snapshot(keys))).await,
                false => join_all(probers.iter_mut().map(|prober| prober.unrecorded_snapshot(keys))).await,
            };
            let held: Vec<_> = answers.iter().map(|answer| answer.snapshot.as_deref()).collect();
            let shown = shown_keys(&held, is_used);
            passed_on.held(&held, &shown, written);
            let in_shard = |shard: &Vec<String>| {
                let own = held.iter().zip(waiting.nodes).filter(|(_, node)| shard.contains(node));
                differing(&own.map(|(held, _)| *held).collect::<Vec<_>>(), &shown)
            };
            // Followers that owe no reads need not show anything.
            let is_excused =
                |answer: &Answer| may_refuse && answer.answered && held.iter().any(Option::is_some);
            let mut look = Observation {
                silent: answers.iter().filter(|it| it.snapshot.is_none() && !is_excused(it)).count() as u64,
                missing: if shards.is_empty() {
                    differing(&held, &shown)
                } else {
                    shards.iter().map(in_shard).sum()
                },
                passed_on: passed_on.count,
                ..Observation::default()
            };
            for (now, before) in held.iter().zip(&*states) {
                let pair = [*now, before.as_deref()];
                look.missing += differing(&pair, &shown_keys(&pair, is_used));
            }
            if look.missing == 0 {
                // Without versions, which some stores raise with each read.
                let values = held.iter().copied().flatten().flatten().map(|(key, held)| (key, &held.value));
                let used = values.filter(|(key, value)| shown.contains(key) && !value.is_nil());
                used.for_each(|entry| look.add_to_digest(entry));
            }
            last = answers;
            look
        })
        .await;
    *states = last.iter().map(|answer| answer.snapshot.clone()).collect();
    // A shard is meant to show only a part.
    if settled.is_some() && shards.is_empty() && show_a_part(&mut probers, keys, &last).await {
        let held: Vec<_> = last.iter().map(|answer| answer.snapshot.as_deref()).collect();
        // Reads served by peers must not mask a node's missing keys.
        if !reads_ask_others || is_sharded(&held, &shown_keys(&held, is_used)) {
            join_all(probers.iter_mut().map(|prober| prober.snapshot_of_reads(keys))).await;
            asks_others = reads_ask_others;
        }
    }
    if settled.is_some() && has_others && !asks_others {
        asks_others = pass_on_answers(waiting, &mut probers, &last).await?;
    }
    settled.map(|settled| Settled { asks_others, reads_ask_others, ..settled })
}

/// Whether keys are sharded: no key is on all nodes, and no node has all keys. With lagging replicas, the others
/// would have all.
fn is_sharded(replicas: &Replicas<'_>, keys: &BTreeSet<&Arc<str>>) -> bool {
    let nodes = replicas.iter().copied().flatten();
    let lacks = |node: &BTreeMap<Arc<str>, Held>, key: &Arc<str>| held(node, key).is_none();
    !keys.is_empty()
        && nodes.clone().all(|node| keys.iter().any(|key| lacks(node, key)))
        && keys.iter().all(|key| nodes.clone().any(|node| lacks(node, key)))
}

/// Whether a snapshot is partial, such as the newest 100 keys: a direct read finds a key that it lacks.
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

/// Whether reads contact peers, detected with an unwritten key that appears in no other message.
async fn ask_others(
    shared: &RunContext,
    probers: &mut [Prober],
    read: impl AsyncFn(&mut Prober, &[Arc<str>]) -> Answer,
) -> bool {
    const UNWRITTEN: &str = "k0000000";
    let word = Value::Text(UNWRITTEN.into());
    shared.targets.written().note_probe(&word);
    let keys = [UNWRITTEN.into()];
    let asked = join_all(probers.iter_mut().map(|prober| read(prober, &keys)));
    !sent_during(shared, &word, asked).await.is_empty()
}

/// The first message on each link with `value` while `asked` runs.
async fn sent_during(shared: &RunContext, value: &Value, asked: impl Future) -> Vec<FirstMessage> {
    // Restarts traffic capture, which stops under heavy traffic.
    shared.traffic.search(&shared.search_scope(), |_, _, _| {});
    // It may have been sent before.
    shared.traffic.restart();
    shared.traffic.follow(value);
    asked.await;
    shared.traffic.search(&shared.search_scope(), |_, _, _| {});
    shared.traffic.passages(value)
}

/// Whether a node fetches its snapshot from peers: it receives one of the values on every request, and rarely
/// otherwise. Periodic full-state gossip requires many trials; with constant gossip or on a slow machine, every
/// interval has such a message, with or without a request. `None`: it was cut short.
async fn pass_on_answers<C: Fn() -> bool>(
    waiting: &SettleWait<'_, C>,
    probers: &mut [Prober],
    answers: &[Answer],
) -> Option<bool> {
    const TIMES: usize = 20;
    // Searching heavy traffic may be slower than real time. After this long, a few control intervals suffice for a
    // negative result; a positive one needs all.
    const WITHIN: Duration = Duration::from_secs(10);
    let known = waiting.shared.targets.written();
    let mut shown = answers.iter().filter_map(|answer| answer.snapshot.as_deref()).flatten();
    let Some((key, Held { value, .. })) = shown.find(|(_, held)| known.has_value(&held.value)) else {
        return Some(false);
    };
    let keys = [Arc::clone(key)];
    let was_sent = |sent: &[FirstMessage], node: &str| sent.iter().any(|message| *message.to == *node);
    // Candidate nodes, each with the number of control intervals in which it received the value anyway.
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
        if asking.is_empty() {
            return Some(false);
        }
        if (waiting.cut_short)() {
            return None;
        }
        // The control interval follows at once, as traffic varies over time.
        let sent = sent_during(waiting.shared, value, tokio::time::sleep(lasted)).await;
        asking.iter_mut().for_each(|(node, unasked)| *unasked += usize::from(was_sent(&sent, node)));
        if times == TIMES || began.elapsed() >= WITHIN {
            asking.retain(|(_, unasked)| 2 * unasked < times);
        }
    }
    Some(!asking.is_empty())
}

/// The last snapshot of each node; `None`: it did not answer.
type Replicas<'a> = [Option<&'a BTreeMap<Arc<str>, Held>>];

/// Every key that some node holds and `is_used` by clients. Internal keys need not agree.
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

impl PassedOn {
    /// Adds the nodes' current state. The first poll does not count.
    fn held(&mut self, replicas: &Replicas<'_>, keys: &BTreeSet<&Arc<str>>, written: &WrittenValues) {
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
}

#[cfg(test)]
mod tests {
    use super::*;
    use histories::history::{Number, Version};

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
        let written = WrittenValues::default();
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
