//! `txn`: transactions that read and change a few keys each (Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from
//! Experimental Observations", 2020).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use histories::history::{Op, Outcome, Value};
use histories::seed::Rng;

use crate::common::Common;
use crate::generator::{CatchUp, Generator, Invoke, Settings, Turn};
use crate::inputs::{Inputs, Values};
use crate::listing::Listing;
use crate::load::{Load, Replica};
use crate::op::{Effect, OpSpec, Shape};
use crate::steps::{Step, Style};

/// The most steps of a transaction.
const MAX_STEPS: u64 = 4;

/// Returns its steps with the values that were read. It fails if the system aborts it.
static TRANSACT: OpSpec = OpSpec {
    has_key: false,
    output: Shape::Steps,
    may_fail: true,
    ..OpSpec::changing("txn", Effect::Other, Shape::Steps)
};

pub static TXN: Load = Load {
    name: "txn",
    about: "performs transactions that read and change several keys",
    ops: &[&TRANSACT],
    default_mix: &[(&TRANSACT, 1)],
    keys_per_turn: MAX_STEPS as usize,
    // A key then gets about 20 writes. Each read of a list has all of them, so histories would grow quadratically without a limit.
    turns_per_key: Some(16),
    settings: &["values", "steps", "writes-per-key"],
    counts_writes: |inputs| inputs.values == Values::Small,
    generator: |settings| Box::new(Client::new(settings)),
    // Without them, nothing would show the order of the last writes to a key, or that they are lost.
    final_ops: |key, _| vec![Invoke::new(&TRANSACT, key, Step::list(&[Step::read(key)]))],
    catch_up: Some(|settings| Box::new(Reader::new(settings))),
    replica: Replica::Nothing,
    parts: |output| Step::all(output).unwrap_or_default().iter().flat_map(Step::values).collect(),
    shows_change: reads_another,
    describe,
    ..Load::DEFAULT
};

/// Draws transactions of one to [`MAX_STEPS`] steps, of which half are reads.
#[derive(Debug)]
struct Client {
    rng: Rng,
    style: Style,
    size: usize,
    inputs: Inputs,
    common: Arc<Common>,
    has_begun: bool,
    /// The steps of its last transaction.
    last: Vec<Step>,
}

impl Client {
    fn new(settings: &Settings) -> Self {
        let rng = Rng::new(settings.seed, &format!("transactions-{}", settings.client));
        let Settings { style, size, inputs, .. } = *settings;
        Self {
            rng,
            style,
            size,
            inputs,
            common: Arc::clone(&settings.common),
            has_begun: false,
            last: Vec::new(),
        }
    }

    /// A step on one of the keys that the clients have in common, whose values count up.
    fn small_step(&mut self) -> Step {
        let mut shared = self.common.lock();
        if self.rng.below(2) == 0 {
            return Step::read(&shared.key_to_read(&mut self.rng));
        }
        let (key, value) = shared.key_to_write(&mut self.rng, self.inputs.writes_per_key);
        Step { action: self.style.change(), key, value }
    }

    /// The write that is the step with this place in the transaction of `turn`.
    fn write(&self, turn: &Turn, place: u64, key: &Arc<str>) -> Step {
        let own = Turn { number: turn.number * MAX_STEPS + place, ..turn.clone() };
        Step { action: self.style.change(), key: Arc::clone(key), value: own.unique_value(self.size) }
    }
}

impl Generator for Client {
    fn next(&mut self, turn: Turn) -> Invoke {
        let mut steps = Vec::new();
        if self.inputs.values == Values::Small {
            let count = self.rng.between(1, self.inputs.steps.into());
            steps.extend((0..count).map(|_| self.small_step()));
        } else if std::mem::replace(&mut self.has_begun, true) {
            let keys = std::iter::once(&turn.key).chain(&turn.more_keys);
            for (place, key) in (0..self.rng.between(1, MAX_STEPS)).zip(keys) {
                let is_read = self.rng.below(2) == 0;
                steps.push(if is_read { Step::read(key) } else { self.write(&turn, place, key) });
            }
        } else {
            // `harness try` performs only the first, so it has a write, and reads of a key without and with a value.
            steps.extend([Step::read(&turn.key), self.write(&turn, 1, &turn.key), Step::read(&turn.key)]);
        }
        self.last = steps;
        Invoke::new(&TRANSACT, &turn.key, Step::list(&self.last))
    }

    fn completed(&mut self, asked: &Invoke, outcome: Outcome, _: &Value) {
        // A director has chosen its steps.
        if self.last.is_empty() {
            self.last = asked.op.steps(&asked.input);
        }
        let mut shared = self.common.lock();
        for step in self.last.drain(..).filter(|step| outcome == Outcome::Ok && step.writes()) {
            shared.acknowledged.entry(step.key).or_default().push(step.value);
        }
    }
}

/// Reads each list until it has all acknowledged elements, and each written register until it has some value.
#[derive(Debug)]
struct Reader {
    style: Style,
    steps: usize,
    acknowledged: BTreeMap<Arc<str>, Vec<Value>>,
    unseen: BTreeSet<Arc<str>>,
    shown: BTreeMap<Arc<str>, Vec<Value>>,
}

impl Reader {
    fn new(settings: &Settings) -> Self {
        let acknowledged = settings.common.lock().acknowledged.clone();
        Self {
            style: settings.style,
            steps: settings.inputs.steps as usize,
            unseen: acknowledged.keys().cloned().collect(),
            acknowledged,
            shown: BTreeMap::new(),
        }
    }
}

impl CatchUp for Reader {
    fn round(&self) -> Vec<Invoke> {
        let reads: Vec<Step> = self.unseen.iter().map(Step::read).collect();
        reads
            .chunks(self.steps)
            .map(|reads| Invoke::new(&TRANSACT, &reads[0].key, Step::list(reads)))
            .collect()
    }

    fn answered(&mut self, _: &Invoke, output: &Value) -> Option<Invoke> {
        for read in Step::all(output)? {
            let shown = read.values();
            let is_whole = |written: &Vec<Value>| match self.style {
                Style::Append => written.iter().all(|element| shown.contains(element)),
                Style::Register => !shown.is_empty(),
            };
            if self.acknowledged.get(&read.key).is_some_and(is_whole) {
                self.unseen.remove(&read.key);
            }
            self.shown.insert(read.key, shown);
        }
        None
    }

    fn missing(&self) -> u64 {
        self.unseen.len() as u64
    }

    fn shown(&self) -> Option<&BTreeMap<Arc<str>, Vec<Value>>> {
        Some(&self.shown)
    }

    fn read_again(&mut self, key: &Arc<str>) {
        self.unseen.insert(Arc::clone(key));
    }
}

/// Whether a transaction read something that it has not written itself.
fn reads_another(op: &Op) -> bool {
    let (reads, writes): (Vec<Step>, Vec<Step>) =
        Step::all(op.output()).unwrap_or_default().into_iter().partition(|step| !step.writes());
    let own: BTreeSet<(&str, &Value)> = writes.iter().map(|write| (&*write.key, &write.value)).collect();
    reads.iter().any(|read| read.values().iter().any(|value| !own.contains(&(&*read.key, value))))
}

/// `append k1 17, r k2 (2 elements: 15 16)`
fn describe(op: &Op, beside: &[&Op]) -> Value {
    const ELEMENTS: Listing = Listing { empty: "an empty list", one: "element", several: "elements" };
    let Some(steps) = Step::all(if op.is_ok() { op.output() } else { op.input() }) else {
        return op.value.clone();
    };
    let others = beside.iter().filter_map(|other| Step::all(other.output())).flatten();
    let all: Vec<Step> = others.chain(steps.iter().cloned()).collect();
    let show = |step: &Step| {
        let Step { action, key, value } = step;
        if value.items().is_some() {
            let of_key = all.iter().filter(|other| other.key == *key && !other.writes());
            let lists: Vec<Vec<Value>> = of_key.map(Step::values).collect();
            format!("{action} {key} ({})", ELEMENTS.show(&step.values(), &lists).plain())
        } else if step.writes() || op.is_ok() {
            format!("{action} {key} {}", value.plain())
        } else {
            format!("{action} {key}")
        }
    };
    Value::Text(steps.iter().map(show).collect::<Vec<_>>().join(", ").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drawn(style: Style) -> Vec<Vec<Step>> {
        let mut client = (TXN.generator)(&Settings { style, ..Settings::default() });
        let more_keys: Vec<Arc<str>> = vec!["k2".into(), "k3".into(), "k4".into()];
        let turn =
            |number| Turn { more_keys: more_keys.clone(), ..Turn::new(&TRANSACT, "k1".into(), number) };
        (1..=200).map(|number| Step::all(&client.next(turn(number)).input).unwrap()).collect()
    }

    #[test]
    fn no_value_is_written_twice_and_all_writes_are_of_the_style() {
        for style in Style::ALL {
            let all = drawn(style);
            assert_eq!(all.iter().map(Vec::len).collect::<BTreeSet<_>>(), BTreeSet::from([1, 2, 3, 4]));
            let (writes, reads): (Vec<&Step>, Vec<&Step>) =
                all.iter().flatten().partition(|step| step.writes());
            assert!(writes.iter().all(|step| step.action == style.change()));
            assert!(reads.len() > 100 && reads.iter().all(|step| step.value.is_nil()));
            assert_eq!(writes.iter().map(|step| &step.value).collect::<BTreeSet<_>>().len(), writes.len());
        }
    }

    #[test]
    fn the_first_transaction_reads_what_it_writes() {
        let first = Step::list(&drawn(Style::Append)[0]);
        assert_eq!(first.plain(), r#"[["r","k1",null],["append","k1",100005],["r","k1",null]]"#);
    }
}
