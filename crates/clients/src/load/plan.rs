//! The schedule of operations: a pure function of seed, client and operation number, as far as the load does not
//! react to results.
//!
//! Each client has a slot every `clients / rate` seconds; the slots of different clients are evenly interleaved, or at random
//! gaps. With `burst = n`, n successive clients, which use different nodes, share a slot and a key. Every operation draws the same
//! number of random values, so that skipping a slot does not change later operations.
//!
//! The choice of keys determines which bugs are visible. With `once`, a share of the operations is offered a key that is
//! never used again: if a write to it is lost, the key is missing at the end. The others share a few keys, which are
//! overwritten often. What becomes of an operation and its key is up to the load's [`Generator`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use super::directed::Order;
use super::spec::{Gaps, LoadSpec, Route, UNSCHEDULED_PERIOD};
use histories::history::{Outcome, Value};
use histories::seed::Rng;
use loads::{CatchUp, Common, Generator, Invoke, OpSpec, Settings, Style, Turn};

/// A longer load reuses its keys: otherwise the nodes' state and snapshots would grow without bound.
const LONG: Duration = Duration::from_secs(3600);
/// The number of keys of a long load that are rotated, and of those that are written only once until they are used again.
const LONG_KEYS: u64 = 2000;
/// The same for the keys that a shorter load writes only once. At a high rate, a snapshot of more would be too long to be read.
const MOST_OWN_KEYS: u64 = 100_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Planned {
    /// The number of the operation among those of the client, from 0.
    pub number: u64,
    /// The scheduled time since the start of the load. With `rate = 0` it only determines the key.
    pub at: Duration,
    pub op: &'static OpSpec,
    pub key: Arc<str>,
    /// The input; [`Value::Nil`] if the operation has none.
    pub value: Value,
    /// The index of the node; with [`Route::Leader`], the node to use while no leader is known.
    pub node: usize,
    /// How the node is chosen.
    pub route: Route,
}

/// The schedule of all clients.
#[derive(Clone, Debug)]
pub struct Plan {
    seed: u64,
    clients: u32,
    nodes: usize,
    rate: f64,
    duration: Duration,
    keys: u64,
    /// With `zipf`: for each key the sum of its weight and those before it. Otherwise empty.
    zipf_sums: Arc<[f64]>,
    rotate: Option<Duration>,
    burst: u32,
    mix: Vec<(&'static OpSpec, u32)>,
    spec: LoadSpec,
    status_probes: bool,
    /// The number of all subscribers.
    subscribers: u64,
    once: f64,
    is_long: bool,
    /// For each key that is written only once, whether a stream has planned an operation on it. Empty without `once`.
    used_own_keys: Arc<[AtomicBool]>,
    /// How many turns all clients have taken, where [`Plan::common_time`] counts them.
    turns: Arc<AtomicU64>,
    /// How many operations of each client count as used by earlier plans, and how many with those of this one.
    skipped: u64,
    used: Arc<AtomicU64>,
    common: Arc<Common>,
    /// What all keys begin with.
    prefix: Arc<str>,
}

impl Plan {
    /// Whether session guarantees can be asked of its load.
    pub(super) fn has_sessions(&self) -> bool {
        self.spec.kind.replica == loads::Replica::Values
    }

    /// The plan of `spec` for a cluster of `nodes` nodes.
    pub fn new(spec: &LoadSpec, seed: u64, nodes: usize) -> Self {
        let is_long = spec.duration > LONG;
        let own_keys = if is_long { LONG_KEYS } else { MOST_OWN_KEYS };
        let plan = Self {
            seed,
            clients: spec.clients.max(1),
            nodes: nodes.max(1),
            rate: spec.rate.max(0.0),
            duration: spec.duration,
            keys: u64::from(spec.keys.max(1)),
            zipf_sums: (1..=spec.keys)
                .take_while(|_| spec.zipf > 0.0)
                .scan(0.0, |sum, rank| {
                    *sum += f64::from(rank).powf(-spec.zipf);
                    Some(*sum)
                })
                .collect(),
            rotate: spec.rotate.filter(|rotate| !rotate.is_zero()),
            burst: spec.burst.max(1),
            mix: spec.ops().collect(),
            spec: spec.clone(),
            status_probes: false,
            subscribers: 0,
            once: spec.once,
            is_long,
            used_own_keys: (0..own_keys).take_while(|_| spec.once > 0.0).map(|_| false.into()).collect(),
            turns: Arc::default(),
            skipped: 0,
            used: Arc::default(),
            common: Arc::new(Common::new(spec.keys)),
            prefix: Arc::default(),
        };
        let each = nodes as u64 * u64::from(spec.subscribers);
        let slots = (0..plan.keys).take_while(|_| each > 0);
        let subscribers = slots.map(|slot| plan.eras(slot).saturating_mul(each)).fold(0, u64::saturating_add);
        Self { subscribers, ..plan }
    }

    /// The number of subscribers: `load.subscribers` for each node and each of the [`Plan::subscribed_keys`].
    pub fn count_subscribers(&self) -> u64 {
        self.subscribers
    }

    /// The process numbers of the subscribers.
    pub fn subscribers(&self) -> Numbers {
        let (stride, each) = (self.concurrency(), self.spec.subscribers);
        Numbers { first: stride - self.subscribers, stride, each }
    }

    /// The keys that come into use during the load, each with the time at which it does; not those that are written only once.
    pub fn subscribed_keys(&self) -> Vec<(Arc<str>, Duration)> {
        let rotate = self.rotate.unwrap_or_default();
        let of_slot = |slot| {
            let head_start = rotate.mul_f64(slot as f64 / self.keys as f64);
            let begins = move |era| rotate.mul_f64(era as f64).saturating_sub(head_start);
            (0..self.eras(slot)).map(move |era| (self.key(era, slot), begins(era)))
        };
        (0..self.keys).flat_map(of_slot).collect()
    }

    /// How many keys are used in `slot`, one after the other.
    fn eras(&self, slot: u64) -> u64 {
        self.era(slot, self.duration.saturating_sub(Duration::from_nanos(1))) + 1
    }

    /// The topics of a log's load: its keys, which are never rotated.
    pub fn topics(&self) -> Vec<Arc<str>> {
        (0..self.keys).map(|slot| self.key(0, slot)).collect()
    }

    /// Sets whether there are processes for status probes.
    pub fn with_status_probes(self, status_probes: bool) -> Self {
        Self { status_probes, ..self }
    }

    /// Lets all keys begin with `prefix`, which keeps them apart from those that a cluster has already.
    pub fn with_prefix(self, prefix: &str) -> Self {
        Self { common: Arc::new(Common::with_prefix(self.spec.keys, prefix)), prefix: prefix.into(), ..self }
    }

    /// The same schedule from its start, with values and own keys that this plan has not given out so far.
    pub fn resumed(&self) -> Self {
        let skipped = self.used.load(Ordering::Relaxed);
        let (used, common) = (Arc::new(skipped.into()), Arc::new(self.common.resumed()));
        Self { skipped, used, common, turns: Arc::default(), ..self.clone() }
    }

    /// The key of this run for `name`.
    pub fn prefixed(&self, name: &str) -> Arc<str> {
        format!("{}{name}", self.prefix).into()
    }

    /// The style of transactions.
    pub fn style(&self) -> Style {
        self.spec.style
    }

    pub(super) fn values(&self) -> loads::Values {
        self.spec.inputs.values
    }

    /// Number of clients.
    pub fn clients(&self) -> u32 {
        self.clients
    }

    /// Number of concurrent processes: clients, a prober per node, a status prober per node if there are any, and
    /// subscribers. Also the difference between successive process numbers of a client.
    pub fn concurrency(&self) -> u64 {
        let probers = self.nodes as u64 * if self.status_probes { 2 } else { 1 };
        u64::from(self.clients) + probers + self.subscribers
    }

    /// Duration of the load.
    pub fn duration(&self) -> Duration {
        self.duration
    }

    /// Operations per second of all clients together; 0: unlimited.
    pub fn rate(&self) -> f64 {
        self.rate
    }

    /// The operations in the mix.
    pub fn operations(&self) -> impl Iterator<Item = &'static OpSpec> {
        self.mix.iter().map(|(op, _)| *op)
    }

    /// What is performed before the clients begin.
    pub fn setup(&self) -> Vec<Invoke> {
        self.spec.kind.setup_of(&self.settings(0), &self.recent_keys(Duration::ZERO))
    }

    /// The operations that show the state of `keys` in the end.
    pub fn final_ops(&self, keys: &[Arc<str>]) -> Vec<Invoke> {
        let mix: Vec<_> = self.operations().collect();
        self.spec.kind.final_ops_of(&self.settings(0), keys, &mix)
    }

    /// What clients perform after the heal: the final operations, or without any the load's last call or its reads.
    pub fn last_ops(&self, keys: &[Arc<str>]) -> Vec<Invoke> {
        match (self.final_ops(keys), self.spec.kind.last_call) {
            (finals, _) if !finals.is_empty() => finals,
            (_, Some(call)) => vec![call(&keys.last().cloned().unwrap_or_default(), 0)],
            (_, None) => self.reads(keys),
        }
    }

    /// Each read that clients perform under the load, on each of `keys`.
    pub fn reads(&self, keys: &[Arc<str>]) -> Vec<Invoke> {
        self.spec.kind.reads_of(&self.settings(0), keys, &Vec::from_iter(self.drawn()))
    }

    /// The operations of the mix that have a weight.
    fn drawn(&self) -> impl Iterator<Item = &'static OpSpec> {
        self.mix.iter().filter(|(_, weight)| *weight > 0).map(|(op, _)| *op)
    }

    pub(super) fn route(&self, op: &OpSpec) -> Route {
        self.spec.route(op.name)
    }

    pub(super) fn kind(&self) -> &'static loads::Load {
        self.spec.kind
    }

    /// An operation outside the schedule, sent by its route from the node with index `node`.
    pub(super) fn unscheduled(&self, Invoke { op, key, input, .. }: Invoke, node: usize) -> Planned {
        Planned { number: 0, at: Duration::ZERO, op, key, value: input, node, route: self.route(op) }
    }

    /// The time between two slots of a client.
    pub fn period(&self) -> Duration {
        if self.rate > 0.0 {
            Duration::try_from_secs_f64(f64::from(self.clients) / self.rate).unwrap_or(Duration::MAX)
        } else {
            UNSCHEDULED_PERIOD
        }
    }

    /// What its generators have in common.
    pub fn common(&self) -> Arc<Common> {
        Arc::clone(&self.common)
    }

    fn settings(&self, client: u32) -> Settings {
        let LoadSpec { style, inputs, size, repeat, has_ids, .. } = self.spec;
        let common = Arc::clone(&self.common);
        Settings { seed: self.seed, client, size: size as usize, repeat, has_ids, style, inputs, common }
    }

    /// Takes in the transactions among `ops`, which the clients of another plan have performed.
    pub fn recall(&self, ops: &[histories::history::Op]) {
        for op in ops.iter().filter(|op| op.is_ok()) {
            self.common.acknowledge(self.spec.kind.spec(&op.f).steps(op.input()));
        }
    }

    /// A reader of all that has been acknowledged until now, if the load has one.
    pub fn catch_up(&self) -> Option<Box<dyn CatchUp>> {
        self.spec.kind.catch_up.map(|make| make(&self.settings(0)))
    }

    pub fn stream(self: &Arc<Self>, client: u32) -> Stream {
        let group = client / self.burst;
        let is_random = self.spec.gaps == Gaps::Random && self.rate > 0.0;
        let mut drift = is_random.then(|| Drift { rng: Rng::new(self.seed, "gaps"), gaps: 0.0 });
        drift.iter_mut().for_each(|drift| drift.pass(group * self.burst));
        Stream {
            generator: self.spec.kind.generator_of(&self.settings(client)),
            drift,
            own: Rng::new(self.seed, &format!("client-{client}")),
            shared: Rng::new(self.seed, &format!("burst-{group}")),
            once: Rng::new(self.seed, &format!("once-{group}")),
            weights: self.mix.iter().map(|(_, weight)| u64::from(*weight)).sum(),
            period: self.period(),
            offset: self.offset(group * self.burst),
            client,
            group,
            number: 0,
            plan: Arc::clone(self),
        }
    }

    /// Every key that an operation may have used: the rotated keys up to `until`, then those that its streams have written only once.
    pub fn keys_until(&self, until: Duration) -> Vec<Arc<str>> {
        if let Some(keys) = self.drawn_keys() {
            return keys;
        }
        let slots = 0..self.keys;
        let last = slots.map(|slot| self.era(slot, until)).max().unwrap_or_default();
        let last = if self.is_long { last.min(self.long_eras() - 1) } else { last };
        let all = (0..=last).flat_map(|era| (0..self.keys).map(move |slot| (era, slot)));
        let used = all.filter(|(era, slot)| *era <= self.era(*slot, until));
        let mut keys: Vec<Arc<str>> = used.map(|(era, slot)| self.key(era, slot)).collect();
        let own = (0..).zip(&*self.used_own_keys).filter(|(_, is_used)| is_used.load(Ordering::Relaxed));
        keys.extend(own.map(|(place, _)| self.own_key(place)));
        keys
    }

    /// All keys so far, the newest last, if clients draw them from those that they have in common.
    pub fn drawn_keys(&self) -> Option<Vec<Arc<str>>> {
        self.common.keys()
    }

    /// The keys that are in use at `at`, without those that are written only once.
    pub fn recent_keys(&self, at: Duration) -> Vec<Arc<str>> {
        (0..self.keys).map(|slot| self.key(self.era(slot, at), slot)).collect()
    }

    /// The place of the key that only operation `number` of `group` uses, until all places have had their turn.
    fn own_place(&self, group: u32, number: u64) -> usize {
        let groups = u64::from(self.clients.div_ceil(self.burst));
        ((number * groups + u64::from(group)) % self.used_own_keys.len() as u64) as usize
    }

    /// Whether the load makes new keys as it goes.
    pub(super) fn rotates(&self) -> bool {
        self.rotate.is_some()
    }

    /// The key in this `place` among those that are written only once.
    pub fn own_key(&self, place: usize) -> Arc<str> {
        format!("{}w{}", self.prefix, place + 1).into()
    }

    fn offset(&self, first_of_burst: u32) -> Duration {
        if self.rate > 0.0 {
            Duration::try_from_secs_f64(f64::from(first_of_burst) / self.rate).unwrap_or(Duration::MAX)
        } else {
            Duration::ZERO
        }
    }

    /// With `rate = 0`, the time of the next turn of any client, in a load whose keys last only a few turns. By their own counts,
    /// fast and slow clients would soon use different keys, and never meet.
    fn common_time(&self) -> Option<Duration> {
        (self.rate == 0.0 && self.spec.kind.turns_per_key.is_some()).then(|| {
            let turns = self.turns.fetch_add(1, Ordering::Relaxed);
            let all_ns = turns.saturating_mul(UNSCHEDULED_PERIOD.as_nanos() as u64);
            Duration::from_nanos(all_ns / u64::from(self.clients))
        })
    }

    /// Draws one of the keys in use, with a single random value.
    fn slot(&self, rng: &mut Rng) -> u64 {
        let Some((total, before)) = self.zipf_sums.split_last() else { return rng.below(self.keys) };
        let drawn = rng.unit() * total;
        before.partition_point(|sum| *sum <= drawn) as u64
    }

    /// How often the key in `slot` has been replaced until `at`. Keys are replaced one after the other, so that one always
    /// gets its last write soon.
    fn era(&self, slot: u64, at: Duration) -> u64 {
        let Some(rotate) = self.rotate else { return 0 };
        let rotate_ns = rotate.as_nanos();
        let head_start_ns = rotate_ns * u128::from(slot) / u128::from(self.keys);
        ((at.as_nanos() + head_start_ns) / rotate_ns) as u64
    }

    /// How often the keys of a long load are replaced before they are used again.
    fn long_eras(&self) -> u64 {
        (LONG_KEYS / self.keys).max(2)
    }

    fn key(&self, era: u64, slot: u64) -> Arc<str> {
        let era = if self.is_long { era % self.long_eras() } else { era };
        format!("{}k{}", self.prefix, era * self.keys + slot + 1).into()
    }
}

/// The random gaps between the slots of all clients. Each client draws the same ones, and so finds its own slots.
#[derive(Debug)]
struct Drift {
    rng: Rng,
    /// The time of the client's next slot, in mean gaps.
    gaps: f64,
}

impl Drift {
    fn pass(&mut self, slots: u32) {
        self.gaps += (0..slots).map(|_| 2.0 * self.rng.unit()).sum::<f64>();
    }
}

/// The number of subscribers and their process numbers.
#[derive(Clone, Copy, Debug)]
pub struct Numbers {
    /// The process number of the first subscriber.
    pub first: u64,
    /// Added to a subscriber's process number for each new subscription.
    pub stride: u64,
    /// Subscribers per node and topic.
    pub each: u32,
}

/// The endless sequence of a client's operations.
#[derive(Debug)]
pub struct Stream {
    generator: Box<dyn Generator>,
    plan: Arc<Plan>,
    client: u32,
    own: Rng,
    shared: Rng,
    once: Rng,
    weights: u64,
    drift: Option<Drift>,
    period: Duration,
    offset: Duration,
    group: u32,
    number: u64,
}

impl Stream {
    /// The scheduled time of the next operation since the start of the load.
    pub fn next_at(&self) -> Duration {
        if let Some(drift) = &self.drift {
            return Duration::try_from_secs_f64(drift.gaps / self.plan.rate).unwrap_or(Duration::MAX);
        }
        let elapsed = self.period.as_nanos().saturating_mul(u128::from(self.number));
        self.offset.saturating_add(Duration::from_nanos(u64::try_from(elapsed).unwrap_or(u64::MAX)))
    }

    /// Skips the next operation, without the generator knowing of it.
    pub fn skip(&mut self) {
        self.draw();
    }

    /// The next operation.
    pub fn next_planned(&mut self) -> Planned {
        self.next_ordered(Order::default())
    }

    /// What the load itself would do next: its [`Stream::follow_up`], if there is one.
    pub(super) fn next_own(&mut self, order: Order) -> Planned {
        let Some(planned) = self.follow_up() else { return self.next_ordered(order) };
        Planned { node: order.node.unwrap_or(planned.node), ..planned }
    }

    /// The next operation, with all that `order` leaves open drawn as usual. The generator may choose another operation or key.
    pub(super) fn next_ordered(&mut self, order: Order) -> Planned {
        let (at, number) = (self.plan.common_time().unwrap_or_else(|| self.next_at()), self.number);
        let Draws { mut weight, slot, more_slots, move_by, once } = self.draw();
        let plan = &self.plan;
        let drawn = plan.mix.iter().position(|(_, own)| {
            let here = weight < u64::from(*own);
            weight = weight.saturating_sub(u64::from(*own));
            here
        });
        let is_burst = plan.burst > 1 || order.key.is_some();
        let unique = plan.skipped + number;
        plan.used.fetch_max(unique + 1, Ordering::Relaxed);
        let offered =
            once.then(|| plan.own_place(self.group, unique)).map(|place| (place, plan.own_key(place)));
        let mut own_key = offered.as_ref().map(|(_, key)| Arc::clone(key));
        // All operations of a burst have the same key.
        let key = own_key.take_if(|_| is_burst).unwrap_or_else(|| plan.key(plan.era(slot, at), slot));
        let key = order.key.unwrap_or(key);
        let op = order.op.unwrap_or_else(|| drawn.map_or(plan.spec.kind.ops[0], |place| plan.mix[place].0));
        let Invoke { op, key, input, elsewhere } = match order.value {
            Some(input) => Invoke { op, key, input, elsewhere: false },
            None => self.generator.next(Turn {
                op,
                key,
                more_keys: more_slots.into_iter().map(|slot| plan.key(plan.era(slot, at), slot)).collect(),
                own_key,
                is_burst,
                number: unique * u64::from(plan.clients) + u64::from(self.client) + 1,
            }),
        };
        if let Some((place, _)) = offered.filter(|(_, offered)| *offered == key) {
            plan.used_own_keys[place].store(true, Ordering::Relaxed);
        }
        let route = plan.spec.route(op.name);
        let node = match route {
            Route::Sticky | Route::Any | Route::Leader => self.client as usize,
            // The same for the whole burst, so that its clients remain on different nodes.
            Route::Roaming => self.client as usize + move_by as usize,
        };
        Planned {
            number,
            at,
            op,
            key,
            value: input,
            node: order.node.unwrap_or((node + usize::from(elsewhere)) % plan.nodes),
            route,
        }
    }

    /// Tells the generator how an operation ended.
    pub fn completed(&mut self, Planned { op, key, value, .. }: Planned, outcome: Outcome, output: &Value) {
        self.generator.completed(&Invoke { op, key, input: value, elsewhere: false }, outcome, output);
    }

    /// What the generator wants done at once after the operation that it was last told of.
    pub fn follow_up(&mut self) -> Option<Planned> {
        let invoke = self.generator.follow_up()?;
        Some(self.plan.unscheduled(invoke, self.client as usize % self.plan.nodes))
    }

    fn draw(&mut self) -> Draws {
        self.number += 1;
        self.drift.iter_mut().for_each(|drift| drift.pass(self.plan.clients));
        Draws {
            weight: self.own.below(self.weights),
            slot: self.plan.slot(&mut self.shared),
            more_slots: (1..self.plan.spec.kind.keys_per_turn)
                .map(|_| self.plan.slot(&mut self.own))
                .collect(),
            move_by: self.shared.below(self.plan.nodes as u64),
            once: self.plan.once > 0.0 && self.once.unit() < self.plan.once,
        }
    }
}

/// The random values of one operation.
struct Draws {
    weight: u64,
    slot: u64,
    more_slots: Vec<u64>,
    move_by: u64,
    once: bool,
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use histories::history::Sessions;

    fn spec() -> LoadSpec {
        let mix = vec![("read".into(), 1), ("write".into(), 3)];
        LoadSpec { mix, ..LoadSpec::of_registers(6, 200.0, Duration::from_secs(12)) }
    }

    fn operations(spec: &LoadSpec, seed: u64, each: usize) -> Vec<(u32, Planned)> {
        operations_of(&Arc::new(Plan::new(spec, seed, 3)), each)
    }

    fn operations_of(plan: &Arc<Plan>, each: usize) -> Vec<(u32, Planned)> {
        let client = |client| {
            let mut stream = plan.stream(client);
            (0..each).map(move |_| (client, stream.next_planned())).collect::<Vec<_>>()
        };
        (0..plan.clients).flat_map(client).collect()
    }

    #[test]
    fn the_same_seed_gives_the_same_operations() {
        assert_eq!(operations(&spec(), 42, 50), operations(&spec(), 42, 50));
        assert_ne!(operations(&spec(), 42, 50), operations(&spec(), 43, 50));
    }

    #[test]
    fn values_are_unique_and_the_mix_has_the_right_weights() {
        let planned = operations(&spec(), 7, 1000);
        let values: BTreeSet<_> = planned.iter().map(|(_, planned)| planned.value.clone()).collect();
        let writes = planned.iter().filter(|(_, planned)| planned.op.writes()).count();
        assert_eq!(values.len(), writes + 1, "reads have none");
        assert!((4300..4700).contains(&writes), "{writes} of 6000 are writes, 4500 expected");
        let keys: BTreeSet<_> = planned.iter().map(|(_, planned)| planned.key.to_string()).collect();
        assert_eq!(keys, (1..=8).map(|n| format!("k{n}")).collect());
    }

    #[test]
    fn zipf_changes_only_how_often_each_key_is_drawn() {
        let even = LoadSpec { mix: vec![("write".into(), 1)], keys: 4, ..spec() };
        let skewed = operations(&LoadSpec { zipf: 1.0, ..even.clone() }, 7, 2000);
        // 1, 1/2, 1/3 and 1/4 are these shares of their sum.
        for (key, share) in [("k1", 0.48), ("k2", 0.24), ("k3", 0.16), ("k4", 0.12)] {
            let drawn = skewed.iter().filter(|(_, planned)| *planned.key == *key).count();
            assert!((drawn as f64 / 12_000.0 - share).abs() < 0.015, "{key}: {drawn}");
        }
        for ((_, even), (_, skewed)) in operations(&even, 7, 2000).into_iter().zip(skewed) {
            assert_eq!(Planned { key: even.key.clone(), ..skewed }, even);
        }
    }

    #[test]
    fn values_of_a_size_differ_in_their_first_word() {
        let planned = operations(&LoadSpec { size: 100, ..spec() }, 7, 100);
        let writes = planned.iter().filter(|(_, planned)| planned.op.writes());
        let values: Vec<String> = writes.map(|(_, planned)| planned.value.plain()).collect();
        let words: BTreeSet<_> =
            values.iter().map(|text| histories::history::sent::word_of(text.as_bytes())).collect();
        assert!(values.iter().all(|text| text.len() == 100) && words.len() == values.len(), "{values:?}");
    }

    #[test]
    fn skipping_does_not_change_later_operations() {
        let plan = Arc::new(Plan::new(&spec(), 1, 3));
        let (mut all, mut some) = (plan.stream(2), plan.stream(2));
        for number in 0..200 {
            let planned = all.next_planned();
            if number % 3 == 0 {
                some.skip();
            } else {
                // The key of a read depends on the last performed write.
                let performed = some.next_planned();
                let key = if !planned.op.writes() { planned.key.clone() } else { performed.key.clone() };
                assert_eq!(Planned { key, ..performed }, planned);
            }
        }
    }

    #[test]
    fn a_read_after_skipped_slots_reads_the_last_key_written() {
        let plan = Arc::new(Plan::new(&spec(), 1, 3));
        let mut stream = plan.stream(2);
        let mut read_back = 0;
        for _ in 0..200 {
            let before = stream.next_planned();
            (0..5).for_each(|_| stream.skip());
            let after = stream.next_planned();
            if before.op.writes() && !after.op.writes() {
                assert_eq!(before.key, after.key);
                read_back += 1;
            }
        }
        assert!(read_back > 20, "{read_back}");
    }

    #[test]
    fn slots_interleave_evenly() {
        let mut at: Vec<_> = operations(&spec(), 1, 10).iter().map(|(_, planned)| planned.at).collect();
        at.sort();
        for pair in at.windows(2) {
            let gap_us = (pair[1] - pair[0]).as_micros();
            assert!((4999..=5001).contains(&gap_us), "{gap_us} µs between slots, 5000 expected");
        }
    }

    #[test]
    fn random_gaps_are_uniform_over_all_clients() {
        let planned = operations(&LoadSpec { gaps: Gaps::Random, ..spec() }, 1, 1000);
        let mut at: Vec<_> = planned.iter().map(|(_, planned)| planned.at).collect();
        at.sort();
        let mut fifths = [0_u32; 5];
        at.windows(2).for_each(|pair| fifths[(pair[1] - pair[0]).as_micros() as usize / 2000] += 1);
        assert!(fifths.iter().all(|count| (1080..1320).contains(count)), "{fifths:?}");
    }

    #[test]
    fn small_elements_count_up_over_all_clients() {
        let inputs = loads::Inputs { values: loads::Values::Small, ..loads::Inputs::default() };
        let spec =
            LoadSpec { kind: loads::find("set").unwrap(), mix: vec![("add".into(), 1)], inputs, ..spec() };
        let elements = operations(&spec, 1, 5).into_iter().map(|(_, planned)| planned.value);
        assert!(elements.eq((0..30).map(Value::int)));
    }

    #[test]
    fn a_burst_has_one_time_and_one_key_on_different_nodes() {
        for sessions in [Sessions::Sticky, Sessions::Roaming] {
            let planned = operations(&LoadSpec { burst: 3, sessions, ..spec() }, 5, 40);
            let mut bursts: BTreeMap<(u32, u64), Vec<Planned>> = BTreeMap::new();
            for (client, planned) in planned {
                bursts.entry((client / 3, planned.number)).or_default().push(planned);
            }
            assert_eq!(bursts.len(), 80);
            for burst in bursts.values() {
                assert!(burst.iter().all(|other| other.at == burst[0].at && other.key == burst[0].key));
                assert_eq!(burst.iter().map(|planned| planned.node).collect::<BTreeSet<_>>().len(), 3);
            }
        }
    }

    #[test]
    fn a_route_changes_only_the_node() {
        let roaming = spec_with(&[("write", Route::Roaming)]);
        let (plain, routed) = (operations(&spec(), 5, 200), operations(&roaming, 5, 200));
        let mut moved = 0;
        for ((client, plain), (_, routed)) in plain.into_iter().zip(routed) {
            let expected = if plain.op.writes() { Route::Roaming } else { Route::Sticky };
            assert_eq!(routed.route, expected);
            moved += u32::from(routed.node != client as usize % 3);
            assert!(plain.op.writes() || routed.node == plain.node);
            assert_eq!(Planned { node: plain.node, route: plain.route, ..routed }, plain);
        }
        assert!(moved > 100, "{moved}");
        // Until a leader is known, each client uses its own node.
        let led = operations(&spec_with(&[("write", Route::Leader), ("read", Route::Any)]), 5, 20);
        assert!(led.iter().all(|(client, planned)| planned.node == *client as usize % 3));
    }

    #[test]
    fn planned_values_are_recognised() {
        for (kind, op) in loads::LOADS.iter().flat_map(|&kind| kind.ops.iter().map(move |op| (kind, *op))) {
            if !op.writes() {
                continue;
            }
            let spec = LoadSpec { kind, mix: vec![(op.name.into(), 1)], size: 9, ..spec() };
            let may_write = |value: &Value| crate::load::single::is_of_the_load(op, value);
            assert!(operations(&spec, 5, 20).iter().all(|(_, planned)| may_write(&planned.value)));
            for other in [Value::Text("me".into()), Value::Text("hello".into()), Value::int(-3)] {
                assert!(!may_write(&other), "{other}");
            }
        }
    }

    #[test]
    fn transactions_without_a_rate_meet_however_far_one_client_is_ahead() {
        let kind = loads::find("txn").unwrap();
        let (mix, rotate) = (vec![("txn".into(), 1)], Some(Duration::from_millis(100)));
        let plan = Arc::new(Plan::new(&LoadSpec { kind, mix, rotate, rate: 0.0, keys: 1, ..spec() }, 7, 3));
        let (mut fast, mut slow) = (plan.stream(0), plan.stream(1));
        let ahead = (0..1000).map(|_| fast.next_planned()).last().unwrap();
        let behind = slow.next_planned();
        assert_eq!((&*ahead.key, &*behind.key), ("k2", "k2"));
        assert!(plan.keys_until(behind.at).contains(&behind.key));
    }

    #[test]
    fn status_probes_have_process_numbers_of_their_own() {
        let plan = Plan::new(&spec(), 5, 3);
        assert_eq!(plan.concurrency(), 9);
        assert_eq!(plan.with_status_probes(true).concurrency(), 12);
    }

    fn spec_with(routes: &[(&str, Route)]) -> LoadSpec {
        let routes = routes.iter().map(|(f, route)| ((*f).to_owned(), *route)).collect();
        LoadSpec { routes, ..spec() }
    }

    #[test]
    fn keys_are_rotated_and_listed() {
        let spec = LoadSpec { rotate: Some(Duration::from_secs(2)), ..spec() };
        let plan = Plan::new(&spec, 3, 3);
        assert_eq!(plan.keys_until(Duration::ZERO).len(), 8);
        // One key is replaced every quarter of a second.
        assert_eq!(plan.keys_until(Duration::from_millis(251)).len(), 9);
        assert_eq!(plan.keys_until(Duration::from_secs(2)).len(), 16);
        let planned = operations(&spec, 3, 300);
        let last = planned.iter().map(|(_, planned)| planned.at).max().unwrap();
        let named: BTreeSet<_> = plan.keys_until(last).into_iter().collect();
        assert!(planned.iter().all(|(_, planned)| named.contains(&planned.key)));
        let late = planned.iter().filter(|(_, planned)| planned.at > Duration::from_secs(4));
        assert!(late.clone().count() > 0);
        for (_, planned) in late {
            let number: u64 = planned.key[1..].parse().unwrap();
            assert!(number > 8, "{} is still used after two rotations", planned.key);
        }
    }

    #[test]
    fn a_read_after_a_write_has_the_same_key() {
        let planned = operations(&spec(), 3, 300);
        let pairs = planned.windows(2).filter(|pair| pair[0].0 == pair[1].0);
        let after_write: Vec<_> =
            pairs.filter(|pair| pair[0].1.op.writes() && !pair[1].1.op.writes()).collect();
        assert!(after_write.len() > 200);
        assert!(after_write.iter().all(|pair| pair[0].1.key == pair[1].1.key));
    }

    #[test]
    fn a_share_of_the_keys_is_written_only_once() {
        for burst in [1, 3] {
            let plan = Arc::new(Plan::new(&LoadSpec { once: 0.5, burst, ..spec() }, 3, 3));
            let planned = operations_of(&plan, 300);
            let last = planned.iter().map(|(_, planned)| planned.at).max().unwrap();
            let named = plan.keys_until(last);
            assert_eq!(named.iter().collect::<BTreeSet<_>>().len(), named.len());
            let mut writes: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
            for (client, planned) in &planned {
                assert!(named.contains(&planned.key), "{}", planned.key);
                if planned.op.writes() {
                    writes.entry(planned.key.clone()).or_default().insert((client / burst, planned.number));
                }
            }
            let once = writes.values().filter(|writes| writes.len() == 1).count();
            let moments = writes.values().map(BTreeSet::len).sum::<usize>();
            assert!((0.45..0.55).contains(&(once as f64 / moments as f64)), "{once} of {moments}");
        }
    }

    #[test]
    fn a_long_load_uses_its_keys_again() {
        let rotate = Some(Duration::from_millis(100));
        let spec = LoadSpec { duration: LONG * 24, rotate, once: 0.3, ..spec() };
        let plan = Arc::new(Plan::new(&spec, 3, 3));
        let planned = operations_of(&plan, 20_000);
        let last = planned.iter().map(|(_, planned)| planned.at).max().unwrap();
        let used: BTreeSet<_> = planned.iter().map(|(_, planned)| planned.key.clone()).collect();
        let named = plan.keys_until(last);
        assert_eq!(named.len() as u64, 2 * LONG_KEYS);
        assert_eq!(used, named.into_iter().collect());
        // Not before the others have been used.
        let short = LoadSpec { duration: LONG, ..spec.clone() };
        assert_eq!(operations(&spec, 3, 300), operations(&short, 3, 300));
    }

    #[test]
    fn a_fast_load_names_the_keys_that_it_has_used_and_no_more_than_a_snapshot_can_hold() {
        let plan = Arc::new(Plan::new(&LoadSpec { rate: 0.0, once: 0.3, ..spec() }, 3, 3));
        let used: BTreeSet<_> = operations_of(&plan, 20_000).into_iter().map(|(_, it)| it.key).collect();
        assert_eq!(used, plan.keys_until(Duration::ZERO).into_iter().collect());
        let numbers = used.iter().filter_map(|key| key.strip_prefix('w')?.parse::<u64>().ok());
        assert!(numbers.max().is_some_and(|last| (MOST_OWN_KEYS - 100..=MOST_OWN_KEYS).contains(&last)));
    }

    #[test]
    fn without_a_rate_keys_rotate_by_count() {
        let spec = LoadSpec { rate: 0.0, rotate: Some(Duration::from_millis(100)), ..spec() };
        let planned = operations(&spec, 3, 1000);
        let keys: BTreeSet<_> = planned.iter().map(|(_, planned)| planned.key.clone()).collect();
        assert!(keys.len() > 70, "{} keys in ten rotations of eight", keys.len());
    }
}
