//! Detects values that nobody wrote.
//!
//! Stores start empty and values are unique, so every value shown for a key was written to that key before. Writes of
//! unknown outcome count as written; writes that certainly failed or were invoked later do not.

use crate::causes::Cause;
use crate::causes::timeline::Timeline;
use crate::facts::{Facts, KeyId, NodeId, Observation, ObservationId, Witness, Write, WriteId, difference};
use crate::findings::text::{at, written};
use histories::history::hash::{FastMap, FastSet};
use histories::history::sent::MIN_RECOGNISED;
use histories::history::{Fault, Harm, Op, Outcome, Value};

/// Above this number of writes of one value, values are not unique and prove nothing.
const MAX_WRITERS: usize = 64;
/// Minimum number of values of one key shown under another that indicates a shared slot, not mixed-up answers.
const MIN_MISPLACED: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phantom {
    /// No client wrote the value to any key.
    NeverWritten,
    /// No client wrote the value, and it looks like a default for a missing key.
    Default,
    OtherKey(WriteId),
    /// The write certainly failed.
    Failed(WriteId),
    /// The write was invoked only after the value was shown.
    Early(WriteId),
}

pub fn judge(facts: &Facts, observation: &Observation) -> Option<Phantom> {
    if observation.is_nil() {
        return None;
    }
    // Nearly every value has one writer, which is known without a look-up.
    let writers =
        observation.writer.as_ref().map_or_else(|| facts.writers(observation.value), std::slice::from_ref);
    if writers.len() > MAX_WRITERS {
        return None;
    }
    if writers.is_empty() && are_written(facts, observation) {
        return None;
    }
    let mut guess = None;
    for &id in writers {
        let write = facts.write(id);
        if write.key != observation.key {
            guess = guess.or(Some(Phantom::OtherKey(id)));
        } else if write.op.invoked_ns > observation.answered_ns() {
            guess = Some(Phantom::Early(id));
        } else if write.op.outcome == Outcome::Fail {
            guess = Some(Phantom::Failed(id));
        } else {
            return None;
        }
    }
    Some(guess.unwrap_or(if looks_like_default(observation.value) {
        Phantom::Default
    } else {
        Phantom::NeverWritten
    }))
}

/// Whether it shows several values of the key at once, each of which was written to it.
fn are_written(facts: &Facts, observation: &Observation) -> bool {
    let Value::Json(text) = observation.value else { return false };
    let Ok(serde_json::Value::Array(list)) = serde_json::from_str(text) else { return false };
    let is_written = |json: &serde_json::Value| {
        let writers = facts.writers(&Value::from_json(json));
        writers.iter().any(|id| {
            let write = facts.write(*id);
            write.key == observation.key && write.op.invoked_ns <= observation.answered_ns()
        })
    };
    list.len() > 1 && list.iter().all(is_written)
}

/// Whether the value may stand for a missing one.
pub fn looks_like_default(value: &Value) -> bool {
    match value {
        Value::Nil => true,
        Value::Bool(truth) => !truth,
        Value::Number(number) => number.as_f64() == 0.0,
        Value::Text(text) | Value::Json(text) => {
            matches!(
                text.to_ascii_lowercase().as_str(),
                "" | "0" | "null" | "nil" | "none" | "undefined" | "[]" | "{}"
            )
        }
    }
}

/// Number of values shown under `key` that were written only to `other`; 0 if values of further keys were shown, too, or a
/// node holds different ones under the two keys in the end.
fn misplaced_values(facts: &Facts, key: KeyId, other: KeyId) -> usize {
    let finals = facts.history.final_snapshots();
    let differs = |op: &&Op| {
        let held = |key| Some(&op.snapshot()?.get(facts.key_name(key))?.value);
        held(key).zip(held(other)).is_some_and(|(one, other)| one != other)
    };
    if finals.values().any(differs) {
        return 0;
    }
    let shown = facts
        .observations
        .iter()
        .filter(|observation| observation.key == key)
        .filter_map(|observation| observation.writer);
    let misplaced_values = histories::sorted(shown.filter(|id| facts.write(*id).key != key));
    match misplaced_values.iter().all(|id| facts.write(*id).key == other) {
        true => misplaced_values.len(),
        false => 0,
    }
}

/// The number of pairs of keys under which every node holds one value in the end; 0 if `pair` is not among them.
fn equal_pairs(facts: &Facts, pair: [KeyId; 2]) -> usize {
    let finals = facts.history.final_snapshots();
    let is_equal = |pair: &[KeyId; 2]| {
        finals.values().all(|op| {
            let [one, other] = pair.map(|key| Some(&op.snapshot()?.get(facts.key_name(key))?.value));
            one.is_some() && one == other
        })
    };
    if finals.is_empty() || !is_equal(&pair) {
        return 0;
    }
    let pairs = facts.observations.iter().filter_map(|shown| {
        let written = facts.write(shown.writer?).key;
        (written != shown.key).then(|| [written.min(shown.key), written.max(shown.key)])
    });
    pairs.collect::<FastSet<_>>().into_iter().filter(is_equal).count()
}

/// Whether a node never reported a missing key, and showed `value` for a key with no received write.
fn gives_default(facts: &Facts, node: NodeId, value: &Value) -> bool {
    let (history, name) = (facts.history, facts.node_name(node));
    let mut written: FastMap<KeyId, Vec<&Write>> = FastMap::default();
    facts.writes.iter().for_each(|write| written.entry(write.key).or_default().push(write));
    let is_seen = history.all_sent().is_some_and(|all| all.count(|sent| &*sent.to == name) >= MIN_RECOGNISED);
    let lacks = |write: &Write, until_ns: u64| {
        write.op.invoked_ns > until_ns
            || is_seen
                && write.node != node
                && Timeline::of(history, &write.op.value, name).never_came((0, until_ns))
    };
    let own = || facts.observations.iter().filter(|shown| shown.node == node);
    own().all(|shown| !shown.is_nil())
        && own().filter(|shown| shown.value == value).any(|shown| {
            written.get(&shown.key).into_iter().flatten().all(|write| lacks(write, shown.answered_ns()))
        })
}

impl Phantom {
    /// Stable name of the violation.
    pub fn kind(self) -> &'static str {
        match self {
            Phantom::Failed(_) => "failed-write-visible",
            _ => "phantom-value",
        }
    }

    pub fn story(self, facts: &Facts, id: ObservationId) -> String {
        let shown = facts.describe_observation(id);
        let observation = facts.observation(id);
        let key = facts.key_name(observation.key);
        let value = observation.value;
        match self {
            Phantom::NeverWritten => {
                format!(
                    "{shown}, but no client ever wrote {value} to any key.{}",
                    difference::describe(facts, observation)
                )
            }
            Phantom::Default => {
                format!(
                    "{shown}, but no client ever wrote {value}: {key} should be missing, or hold a written value."
                )
            }
            Phantom::OtherKey(write) => {
                let other = facts.key_name(facts.write(write).key);
                format!(
                    "{shown}, but {value} was written to {other}, never to {key}: {}.",
                    facts.describe_write(write)
                )
            }
            Phantom::Failed(write) => {
                format!(
                    "{shown}, although that write was answered as certainly failed: {}.",
                    facts.describe_write(write)
                )
            }
            Phantom::Early(write) => {
                let asked = at(facts.write(write).op.invoked_ns);
                format!("{shown}, but {value} was first written to {key} at {asked}.")
            }
        }
    }

    pub fn cause(self, facts: &Facts, id: ObservationId) -> Cause {
        let observation = facts.observation(id);
        let (node, key, value) =
            (facts.node_name(observation.node), facts.key_name(observation.key), observation.value);
        // A flipped bit can make any value, also one of another key or of a refused write.
        if facts.history.lives.keys().any(|node| facts.history.was_damaged(node)) {
            return if matches!(self, Phantom::NeverWritten) { damaged(facts, id) } else { Cause::none() };
        }
        let first_ns = facts.writes.iter().map(|write| write.op.invoked_ns).min().unwrap_or(u64::MAX);
        let earlier = || {
            Cause::when(observation.answered_ns() < first_ns, || {
                format!("{node} began with data of an earlier run: it had {value} before the first write.")
            })
        };
        match self {
            Phantom::NeverWritten | Phantom::Early(_) => earlier(),
            Phantom::Default => Cause::when(gives_default(facts, observation.node, value), || {
                format!("{node} answers {value} for a key that does not exist, instead of saying so.")
            })
            .or(earlier),
            Phantom::OtherKey(write) => {
                let other = facts.write(write).key;
                let misplaced_values = misplaced_values(facts, observation.key, other);
                let keys = [observation.key, other];
                let other = facts.key_name(other);
                Cause::when(misplaced_values >= MIN_MISPLACED, || {
                    format!(
                        "{key} and {other} share one place in the store: {key} showed {misplaced_values} values written to {other}."
                    )
                })
                .or(|| {
                    let pairs = equal_pairs(facts, keys);
                    Cause::when(pairs >= MIN_MISPLACED, || {
                    format!(
                        "{key} and {other} share one place in the store: in the end every node holds the same value under both, as \
                             under {} other pairs of keys.",
                        pairs - 1
                    )})
                })
            }
            Phantom::Failed(write) => Cause::when(facts.write(write).op.outcome == Outcome::Fail, || {
                let write = facts.write(write);
                match facts.history.asked_first.contains_key(&write.op.index) {
                    true => format!(
                        "The write of {value} was sent to {}, was refused, and was done all the same.",
                        facts.asked(write)
                    ),
                    false => {
                        format!(
                            "{} refused the write of {value}, and it was done all the same.",
                            facts.asked(write)
                        )
                    }
                }
            }),
        }
    }

    pub fn proof(self, facts: &Facts, id: ObservationId) -> Vec<u64> {
        let mut ops = vec![facts.observation(id).op.index];
        match self {
            Phantom::OtherKey(write) | Phantom::Failed(write) | Phantom::Early(write) => {
                ops.push(facts.write(write).op.index);
            }
            Phantom::NeverWritten | Phantom::Default => {}
        }
        ops.sort_unstable();
        ops
    }

    /// Faults in force when the value was shown.
    pub fn faults(self, facts: &Facts, id: ObservationId) -> Vec<String> {
        facts.faults_between(Witness::Observation(id), Witness::Observation(id))
    }
}

/// If a node whose file was damaged shows a long text that is, but for one character, a value that was written to the key.
fn damaged(facts: &Facts, id: ObservationId) -> Cause {
    /// Shorter values differ in one character by chance.
    const MIN_LENGTH: usize = 16;
    let observation = facts.observation(id);
    let (node, shown) = (facts.node_name(observation.node), observation.value.plain());
    let is_damage = |fault: &&Fault| {
        fault.harms(node, Harm::DamagesFiles)
            && !fault.did_nothing()
            && fault.began_ns < observation.answered_ns()
    };
    let is_near = |text: String| {
        let differences = text.bytes().zip(shown.bytes()).filter(|(one, other)| one != other).count();
        text.len() == shown.len() && shown.len() >= MIN_LENGTH && differences == 1
    };
    let write =
        facts.writes.iter().find(|write| write.key == observation.key && is_near(write.op.value.plain()));
    Cause::of(write.zip(facts.history.faults.iter().find(is_damage)), |(write, damage)| {
        format!(
            "A file of {node} was damaged at {}, and {node} then served {} with one byte changed.",
            at(damage.began_ns),
            written(write.op)
        )
    })
}
