//! Performs each operation of a load once and shows the answers. There is no search for another protocol.

use std::sync::Arc;
use std::time::Duration;

use super::ask::{WRITE_LIMIT, meaning};
use super::outcome::{Obstacle, Row, TryOutcome};
use super::runner::FIRST_VALUE;
use super::running::{RETRY_INTERVAL, Running};
use super::writers;
use clients::client::{Answer, Exchange, Request};
use histories::history::{Outcome, Value};
use loads::{Effect, Inputs, Invoke, Replica, Settings, Step, Turn};
use workload::Workload;

/// How long it may take until a node shows what was acknowledged.
const SHOWN_WITHIN: Duration = Duration::from_secs(5);

/// The load's set-up, the changes of its mix, its other operations, and its final operations at every node.
pub(super) fn perform(
    workload: &Workload,
    system: &Running,
    attempt: &mut TryOutcome,
) -> Result<(), Obstacle> {
    if workload.load.kind.custom.is_some() {
        return Trial { workload, system, rows: &mut attempt.rows }.custom();
    }
    // Maelstrom's keys are numbers.
    let key = if workload.client.maelstrom.is_some() { "k1" } else { "try" };
    let (load, key) = (workload.load.kind, system.plan.prefixed(key));
    let mut trial = Trial { workload, system, rows: &mut attempt.rows };
    for invoke in (load.setup)(&[Arc::clone(&key)]) {
        trial.at_any_node(&invoke)?;
    }
    let mut mix: Vec<_> = workload.load.ops().map(|(op, _)| op).collect();
    mix.retain(|op| !load.setup_ops().contains(op));
    mix.sort_by_key(|op| (!op.mutates(), load.ops.iter().position(|own| own == op)));
    let finals = (load.final_ops)(&key, &mix);
    let (size, style, inputs) = (workload.load.size as usize, workload.load.style, workload.load.inputs);
    // Small values would go to other keys than this one, or let a compare-and-set guess.
    let inputs =
        if load.has_transactions() || load.replica == Replica::Values { Inputs::default() } else { inputs };
    let mut generator = (load.generator)(&Settings { size, style, inputs, ..defaults(workload, system) });
    let mut added = Vec::new();
    for (number, op) in (FIRST_VALUE as u64..).zip(mix) {
        let invoke = generator.next(Turn::new(op, Arc::clone(&key), number));
        if !finals.contains(&invoke) {
            generator.completed(&invoke, Outcome::Ok, &trial.at_any_node(&invoke)?.value);
            if invoke.op.effect == Effect::Swaps {
                trial.is_refused_again(&invoke)?;
            }
            match invoke.op.effect {
                Effect::Adds | Effect::Increases => added.push(invoke.input),
                Effect::Replaces | Effect::Swaps | Effect::Removes => {
                    added = Vec::from_iter(invoke.op.written(&invoke.input));
                }
                _ => {
                    let writes = invoke.op.steps(&invoke.input).into_iter().filter(Step::writes);
                    added.extend(writes.map(|step| step.value));
                }
            }
        }
    }
    if load.replica == Replica::Drained {
        return finals.iter().try_for_each(|take| trial.drain(take, &added));
    }
    let is_whole = |answer: &Answer| {
        let mut shown = (load.parts)(&answer.value);
        shown.extend(answer.entries.iter().flat_map(|log| log.iter()).map(|entry| entry.value.clone()));
        answer.outcome == Outcome::Ok && added.iter().all(|value| shown.contains(value))
    };
    for invoke in &finals {
        let (time_limit, mut is_shown, mut refusal) = (system.allow(SHOWN_WITHIN), false, None);
        for place in 0..system.nodes.len() {
            let (answer, exchange) = time_limit.retry(
                || trial.ask(place, invoke),
                |(answer, _)| is_whole(answer) || !answer.hints.is_empty(),
            );
            let obstacle = trial.note(place, invoke, &answer, exchange);
            is_shown |= is_whole(&answer);
            match answer.hints.is_empty() {
                true if !is_whole(&answer) => return Err(obstacle),
                true => {}
                // Where only the leader answers, the others name it.
                false => refusal = Some(obstacle),
            }
        }
        if let Some(refusal) = refusal.filter(|_| !is_shown) {
            return Err(refusal);
        }
    }
    Ok(())
}

/// In a cluster that already runs, the keys that a generator draws by itself must be those of this attempt too.
fn defaults(workload: &Workload, system: &Running) -> Settings {
    match !workload.offer().has(checks::Capability::OwnCluster) {
        true => Settings { common: system.plan.common(), ..Settings::default() },
        false => Settings::default(),
    }
}

/// Performs one operation at some node.
pub(super) fn perform_one(
    workload: &Workload,
    system: &Running,
    rows: &mut Vec<Row>,
    invoke: &Invoke,
) -> Result<(), Obstacle> {
    Trial { workload, system, rows }.at_any_node(invoke).map(drop)
}

struct Trial<'a> {
    workload: &'a Workload,
    system: &'a Running,
    rows: &'a mut Vec<Row>,
}

impl Trial<'_> {
    fn ask(&self, place: usize, Invoke { op, key, input, .. }: &Invoke) -> (Answer, Exchange) {
        let request = Request::new(op.name, if op.has_key { key } else { "" }, input);
        self.system.ask(place, self.system.shared.targets.protocol(), &request, self.workload.client.timeout)
    }

    /// Tries one node after the other until one performs it, for as long as an election may take.
    fn at_any_node(&mut self, invoke: &Invoke) -> Result<Answer, Obstacle> {
        let (answer, obstacle) = self.at_last(invoke);
        if answer.outcome == Outcome::Ok { Ok(answer) } else { Err(obstacle) }
    }

    /// The last answer of these attempts, and what to say if it is not the expected one.
    fn at_last(&mut self, invoke: &Invoke) -> (Answer, Obstacle) {
        let time_limit = self.system.allow(self.workload.cluster.elect_within.unwrap_or(WRITE_LIMIT));
        loop {
            let places = writers::places(self.workload);
            for (tried, &place) in (1..).zip(&places) {
                let (answer, exchange) = self.ask(place, invoke);
                // After an unknown outcome, another attempt could take effect twice.
                if answer.outcome != Outcome::Fail || tried == places.len() && time_limit.is_over() {
                    let obstacle = self.note(place, invoke, &answer, exchange);
                    return (answer, obstacle);
                }
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
    }

    /// The operations of a custom load on its first key. The harness cannot tell whether an answer is right, nor whether a
    /// change had to succeed after those before it.
    fn custom(&mut self) -> Result<(), Obstacle> {
        let (load, key) = (&self.workload.load, self.system.plan.prefixed("k1"));
        let settings = Settings { seed: self.workload.seed, ..defaults(self.workload, self.system) };
        let (mut generator, keys) = (load.kind.generator_of(&settings), [Arc::clone(&key)]);
        for invoke in load.kind.setup_of(&settings, &keys) {
            generator.completed(&invoke, Outcome::Ok, &self.at_any_node(&invoke)?.value);
        }
        let mut mix: Vec<_> = load.ops().filter(|(_, weight)| *weight > 0).map(|(op, _)| op).collect();
        mix.sort_by_key(|op| !op.mutates());
        let (mut refusal, mut has_succeeded) = (None, false);
        for (number, op) in (1..).zip(mix) {
            let invoke = generator.next(Turn::new(op, Arc::clone(&key), number));
            match self.at_last(&invoke) {
                (answer, _) if answer.outcome == Outcome::Ok => {
                    generator.completed(&invoke, Outcome::Ok, &answer.value);
                    has_succeeded = true;
                }
                (answer, obstacle) if answer.outcome == Outcome::Fail && answer.answered && op.may_fail => {
                    refusal.get_or_insert(obstacle);
                }
                (_, obstacle) => return Err(obstacle),
            }
        }
        if let Some(refusal) = refusal.filter(|_| !has_succeeded) {
            return Err(refusal);
        }
        load.kind
            .final_ops_of(&settings, &keys, &[])
            .iter()
            .try_for_each(|last| self.at_any_node(last).map(drop))
    }

    /// Repeats a compare-and-set that has won. If a refusal were read as `ok`, a correct store would seem to have two winners.
    fn is_refused_again(&mut self, swap: &Invoke) -> Result<(), Obstacle> {
        for place in writers::places(self.workload) {
            let (answer, exchange) = self.ask(place, swap);
            let obstacle = self.note(place, swap, &answer, exchange);
            if answer.outcome == Outcome::Ok {
                let what = format!(
                    "`{}` succeeds twice with the same expected value: a refusal must be a `fail`",
                    swap.op.name
                );
                return Err(Obstacle { log: obstacle.log, ..Obstacle::new(what) });
            }
        }
        Ok(())
    }

    /// Expects `take` to return the one value that was `added`, and then null.
    fn drain(&mut self, take: &Invoke, added: &[Value]) -> Result<(), Obstacle> {
        for expected in added.iter().chain([&Value::Nil]) {
            let time_limit = self.system.allow(SHOWN_WITHIN);
            let mut taken = self.at_any_node(take)?.value;
            while taken.is_nil() && taken != *expected && !time_limit.is_over() {
                self.rows.pop();
                std::thread::sleep(RETRY_INTERVAL);
                taken = self.at_any_node(take)?.value;
            }
            if taken != *expected {
                return Err(Obstacle::new(format!(
                    "`{}` returns {taken}, where {expected} is left",
                    take.op.name
                )));
            }
        }
        Ok(())
    }

    /// Adds a row for an answer. Returns what to say if that is not the expected one.
    fn note(&mut self, place: usize, invoke: &Invoke, answer: &Answer, exchange: Exchange) -> Obstacle {
        let (node, f, asked) = (&self.system.nodes[place], invoke.op.name, &exchange.asked);
        let what = match (&answer.error, &answer.raw) {
            (Some(error), Some(_)) => format!("{node}'s answer to `{asked}` is not understood: {error}"),
            (Some(error), None) => format!("{node} does not perform `{asked}`: {error}"),
            (None, _) => format!("{node}'s answer to `{asked}` lacks what was acknowledged before"),
        };
        // The name of a custom operation says nothing.
        let is_custom = self.workload.load.kind.custom.is_some();
        let mut understood = meaning(if is_custom { "" } else { f }, answer);
        if answer.outcome == Outcome::Ok && (is_custom || invoke.op.mutates() && invoke.op.has_output()) {
            understood += &format!(": {}", answer.value);
        }
        self.rows.push(Row::of(format!("{f} at {node}"), &exchange, understood));
        Obstacle { log: self.system.last_lines(node), ..Obstacle::of(node, what) }
    }
}
