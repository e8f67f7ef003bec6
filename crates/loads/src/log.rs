//! `log`: topics, to which messages are appended.

use histories::history::{Op, Outcome, Value};
use histories::seed::Rng;

use crate::generator::{Generator, Invoke, Settings, Turn};
use crate::listing::Listing;
use crate::load::{Keys, Load, Replica};
use crate::op::{Effect, OpSpec, Shape};

pub static PUBLISH: OpSpec = OpSpec::changing("publish", Effect::Adds, Shape::Message);
/// Returns all messages of a topic. Followers may refuse it.
pub static HISTORY: OpSpec = OpSpec { output: Shape::Log, may_fail: true, ..OpSpec::reading("history") };

pub static LOG: Load = Load {
    name: "log",
    about: "publishes to topics and reads them",
    ops: &[&PUBLISH, &HISTORY],
    default_mix: &[(&PUBLISH, 4), (&HISTORY, 1)],
    keys: Keys::Topics,
    generator: |settings| Box::new(Publisher::new(settings)),
    final_ops: |topic, _| vec![Invoke::new(&HISTORY, topic, Value::Nil)],
    replica: Replica::Logs,
    shows_change: |op| !op.shown_entries().is_empty(),
    describe,
    ..Load::DEFAULT
};

/// The most publications that a client remembers; later ones replace earlier ones.
const MAX_PUBLISHED: usize = 10_000;

/// Publishes new messages. Where they have ids, it sends one again if its outcome is unknown, and a share of the
/// acknowledged ones too, as clients do that did not get the answer.
#[derive(Debug)]
struct Publisher {
    settings: Settings,
    /// A random stream of its own, so that `repeat` does not change other choices.
    rng: Rng,
    unanswered: Option<Invoke>,
    published: Vec<Invoke>,
}

impl Publisher {
    fn new(settings: &Settings) -> Self {
        let rng = Rng::new(settings.seed, &format!("repeat-{}", settings.client));
        Self { settings: settings.clone(), rng, unanswered: None, published: Vec::new() }
    }

    /// The publication to repeat instead of a new one, if any.
    fn repeated(&mut self) -> Option<Invoke> {
        let hit = self.rng.unit() < self.settings.repeat;
        let place = self.rng.below(self.published.len().max(1) as u64);
        self.unanswered.take().or_else(|| self.published.get(place as usize).filter(|_| hit).cloned())
    }
}

impl Generator for Publisher {
    fn next(&mut self, turn: Turn) -> Invoke {
        if !turn.op.sends() {
            return Invoke::new(turn.op, &turn.key, Value::Nil);
        }
        match self.repeated() {
            // The node that did not answer may be down.
            Some(earlier) => Invoke { elsewhere: true, ..earlier },
            None => {
                let message = self.settings.common.own_message(turn.unique_message(self.settings.size));
                Invoke::new(turn.op, &turn.key, message)
            }
        }
    }

    fn completed(&mut self, asked: &Invoke, outcome: Outcome, _: &Value) {
        match outcome {
            _ if !asked.op.sends() || !self.settings.has_ids => {}
            Outcome::Info => self.unanswered = Some(asked.clone()),
            Outcome::Ok if self.settings.repeat > 0.0 => match self.published.len() < MAX_PUBLISHED {
                true => self.published.push(asked.clone()),
                false => self.published[self.rng.below(MAX_PUBLISHED as u64) as usize] = asked.clone(),
            },
            Outcome::Ok | Outcome::Fail => {}
        }
    }
}

fn describe(op: &Op, beside: &[&Op]) -> Value {
    const ENTRIES: Listing = Listing { empty: "an empty log", one: "entry", several: "entries" };
    let messages = |op: &Op| op.shown_entries().iter().map(|entry| entry.value.clone()).collect::<Vec<_>>();
    match op.entries() {
        Some(_) => ENTRIES.show(&messages(op), &beside.iter().map(|op| messages(op)).collect::<Vec<_>>()),
        None => op.value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turn(op: &'static OpSpec, number: u64) -> Turn {
        Turn::new(op, "k1".into(), number)
    }

    #[test]
    fn a_publication_of_unknown_outcome_is_sent_again_only_if_it_has_an_id() {
        for has_ids in [true, false] {
            let mut publisher = (LOG.generator)(&Settings { has_ids, ..Settings::default() });
            let first = publisher.next(turn(&PUBLISH, 1));
            publisher.completed(&first, Outcome::Info, &Value::Nil);
            assert_eq!(publisher.next(turn(&HISTORY, 2)).input, Value::Nil);
            let second = publisher.next(turn(&PUBLISH, 3));
            assert_eq!((second.input == first.input, second.elsewhere), (has_ids, has_ids));
            publisher.completed(&second, Outcome::Ok, &Value::Nil);
            assert_eq!(publisher.next(turn(&PUBLISH, 4)).input.plain(), "m4");
        }
    }

    #[test]
    fn the_asked_share_of_publications_repeats_acknowledged_ones() {
        let mut publisher = (LOG.generator)(&Settings { has_ids: true, repeat: 0.25, ..Settings::default() });
        let (mut acknowledged, mut repeats) = (Vec::new(), 0);
        for number in 1..=2000 {
            let asked = publisher.next(turn(&PUBLISH, number));
            assert_eq!(asked.elsewhere, acknowledged.contains(&asked.input));
            repeats += u32::from(asked.elsewhere);
            let outcome = if number % 2 == 0 { Outcome::Ok } else { Outcome::Fail };
            publisher.completed(&asked, outcome, &Value::Nil);
            acknowledged.extend((outcome == Outcome::Ok).then_some(asked.input));
        }
        assert!((440..560).contains(&repeats), "{repeats} of 2000");
    }
}
