//! `lock`: clients acquire locks, write to the resources that these guard, and release them.

use std::sync::Arc;

use histories::history::{Outcome, Value};

use crate::generator::{Generator, Invoke, Turn};
use crate::load::{Load, Replica};
use crate::op::{Effect, OpSpec, Shape};

/// Returns a fencing token, which grows from holder to holder. It fails if another client holds the lock.
static ACQUIRE: OpSpec = OpSpec { output: Shape::Token, ..refusable("acquire", Shape::Nothing) };
/// The resource must refuse it if it has accepted a greater token.
pub static WRITE: OpSpec = refusable("write", Shape::Record(&["token", "value"]));
static RELEASE: OpSpec = refusable("release", Shape::Token);

const fn refusable(name: &'static str, input: Shape) -> OpSpec {
    OpSpec { may_fail: true, ..OpSpec::changing(name, Effect::Other, input) }
}

pub static LOCK: Load = Load {
    name: "lock",
    about: "acquires locks, writes under their tokens and releases them",
    ops: &[&ACQUIRE, &WRITE, &RELEASE],
    default_mix: &[(&ACQUIRE, 1), (&WRITE, 1), (&RELEASE, 1)],
    always: &[&ACQUIRE, &RELEASE],
    generator: |settings| Box::new(Client { size: settings.size, last: None, releases_left: 0 }),
    // A client of the load may still hold its lock, so all attempts but the first ask for new ones.
    last_call: Some(|key, number| {
        let key = if number == 0 { Arc::clone(key) } else { format!("{key}{number:05}").into() };
        Invoke::new(&ACQUIRE, &key, Value::Nil)
    }),
    replica: Replica::Nothing,
    // Nothing reads a lock. A system that forgets its holder lets the next client in, which the checks find.
    shows_change: |_| true,
    ..Load::DEFAULT
};

/// How often a client tries to release a lock. A node may refuse only because it does not lead.
const MAX_RELEASES: u32 = 3;

/// Holds one lock at a time. When `write` is drawn it writes, and otherwise it acquires or releases, whichever is due.
///
/// Until it gets its next lock it writes under the old token, as a client does that was stalled until its lease ran out
/// (Kleppmann, "How to do distributed locking", 2016). One such write is too few: it mostly comes before the next holder's.
#[derive(Debug)]
struct Client {
    size: usize,
    /// The key and the token of the lock that it holds, or held last.
    last: Option<(Arc<str>, Value)>,
    /// 0 if it holds none.
    releases_left: u32,
}

impl Generator for Client {
    fn next(&mut self, turn: Turn) -> Invoke {
        let holds = self.releases_left > 0;
        match &self.last {
            Some((key, token)) if *turn.op == WRITE && (holds || !token.is_nil()) => {
                Invoke::new(&WRITE, key, WRITE.input.of(&[token.clone(), turn.unique_value(self.size)]))
            }
            Some((key, token)) if holds => Invoke::new(&RELEASE, key, token.clone()),
            _ => Invoke::new(&ACQUIRE, &turn.key, Value::Nil),
        }
    }

    fn completed(&mut self, asked: &Invoke, outcome: Outcome, output: &Value) {
        if *asked.op == ACQUIRE && outcome == Outcome::Ok {
            (self.last, self.releases_left) = (Some((Arc::clone(&asked.key), output.clone())), MAX_RELEASES);
        } else if *asked.op == RELEASE {
            // After an unknown outcome, a second release could free the lock of the next holder.
            self.releases_left =
                if outcome == Outcome::Fail { self.releases_left.saturating_sub(1) } else { 0 };
        }
    }
}

#[cfg(test)]
mod tests {
    use histories::history::Outcome::{Fail, Info, Ok};

    use super::*;
    use crate::Settings;

    /// What a client does when these operations are drawn and end so. Each turn has another key.
    fn done(token: &Value, steps: &[(&'static OpSpec, Outcome)]) -> Vec<String> {
        let mut client = (LOCK.generator)(&Settings::default());
        let step = |(number, &(op, outcome))| {
            let key = format!("k{number}").into();
            let asked = client.next(Turn::new(op, key, number));
            client.completed(&asked, outcome, token);
            format!("{} {}", asked.op.name, asked.key)
        };
        (1..).zip(steps).map(step).collect()
    }

    #[test]
    fn only_a_client_with_a_token_writes_after_its_release() {
        let steps =
            [(&WRITE, Fail), (&RELEASE, Ok), (&WRITE, Ok), (&ACQUIRE, Ok), (&WRITE, Fail), (&WRITE, Fail)];
        let held = ["acquire k1", "acquire k2", "write k2", "release k2"];
        assert_eq!(done(&Value::int(7), &steps), [&held[..], &["write k2", "write k2"]].concat());
        assert_eq!(done(&Value::Nil, &steps), [&held[..], &["acquire k5", "acquire k6"]].concat());
    }

    #[test]
    fn a_release_is_repeated_only_if_it_certainly_failed() {
        let done = |outcomes: [Outcome; 5]| done(&Value::Nil, &outcomes.map(|outcome| (&RELEASE, outcome)));
        assert_eq!(
            done([Ok, Fail, Fail, Fail, Ok])[1..],
            ["release k1", "release k1", "release k1", "acquire k5"]
        );
        assert_eq!(
            done([Ok, Info, Info, Ok, Ok])[1..],
            ["release k1", "acquire k3", "acquire k4", "release k4"]
        );
    }
}
