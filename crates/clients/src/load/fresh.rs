//! The probes that end a load: each node that has to take changes takes one more, and shows it again.

use std::sync::Arc;

use futures_util::future::join_all;

use super::directed::Order;
use super::finals::{Progress, stays};
use super::plan::{Plan, Planned, Stream};
use super::session::Session;
use super::targets::Targets;
use super::unscheduled::{MAX_DRAWS, session};
use crate::client::Answer;
use histories::history::Outcome;
use histories::history::promises::{Promises, Servers};
use loads::{OpSpec, Replica};

/// What the keys of probes begin with. They have the form of the others, as a system may take keys as integers.
const FRESH: &str = "k900000";

pub struct FreshChanges<'p> {
    plan: Arc<Plan>,
    promises: &'p Promises,
    /// Gives values that the load has not used.
    stream: Stream,
    op: &'static OpSpec,
    /// Whether the changes go to keys of their own, so that they overwrite nothing.
    pub is_fresh: bool,
    nodes: Vec<Node>,
}

struct Node {
    place: usize,
    session: Session,
    step: Step,
}

enum Step {
    Change,
    Read(Planned),
    Done,
}

impl<'p> FreshChanges<'p> {
    /// `None`: no change of the load has to be served, or its final operations are changes already.
    pub fn new(plan: &Plan, targets: &Arc<Targets>, promises: &'p Promises) -> Option<Self> {
        let (kind, plan) = (plan.kind(), Arc::new(plan.resumed()));
        let mut stream = plan.stream(0);
        let drawn = std::iter::repeat_with(|| stream.next_planned()).take(MAX_DRAWS);
        let changes = drawn.filter(|it| it.op.tests_changes(&it.value)).map(|it| it.op);
        let op = changes.min_by_key(|op| (promises.servers(op.name), op.may_fail))?;
        if promises.servers(op.name) == Servers::Nobody
            || kind.last_call.is_some()
            || kind.replica == Replica::Deliveries
        {
            return None;
        }
        let is_fresh = plan.rotates()
            && op.has_key
            && kind.custom.is_none()
            && kind.catch_up.is_none()
            && targets.protocol.omits_key(false).is_none();
        targets.probed.get_or_init(|| plan.prefixed(FRESH));
        let node = |place| Node { place, session: session(&plan, targets, place), step: Step::Change };
        let mut nodes: Vec<Node> =
            targets.members().into_iter().take(targets.separate_nodes()).map(node).collect();
        nodes.iter_mut().for_each(|node| node.session.begin_anew());
        Some(Self { plan, promises, stream, op, is_fresh, nodes })
    }

    /// Tries once what is left.
    pub async fn round(&mut self) -> Progress {
        let changes: Vec<_> = (0..self.nodes.len()).map(|at| self.change(at)).collect();
        let (plan, promises, is_fresh) = (&*self.plan, self.promises, self.is_fresh);
        let attempt = async |node: &mut Node, change: Option<Planned>| {
            if let Some(change) = change
                && node.session.probe(&change, |answer| answer).await?.outcome == Outcome::Ok
            {
                node.step = read_of(plan, promises, &change).map_or(Step::Done, Step::Read);
            }
            let Step::Read(read) = &node.step else { return None };
            let answer =
                node.session.probe(read, |answer| if is_fresh { must_show(answer) } else { answer }).await?;
            (answer.outcome == Outcome::Ok).then(|| node.step = Step::Done)
        };
        join_all(self.nodes.iter_mut().zip(changes).map(|(node, change)| attempt(node, change))).await;
        let is_taken = self.nodes.iter().any(|node| !matches!(node.step, Step::Change));
        if is_taken && promises.servers(self.op.name) != Servers::Each {
            self.nodes.retain(|node| !matches!(node.step, Step::Change));
        }
        let left = self.nodes.iter().filter(|node| !matches!(node.step, Step::Done)).count() as u64;
        Progress { left, ..Progress::default() }
    }

    /// The next attempt of a node that has taken no change yet.
    fn change(&mut self, at: usize) -> Option<Planned> {
        let Node { place, step: Step::Change, .. } = self.nodes[at] else { return None };
        let key = self.is_fresh.then(|| self.plan.prefixed(&format!("{FRESH}{place:03}")));
        let order = Order { op: Some(self.op), key, node: Some(place), value: None };
        let mut drawn = std::iter::repeat_with(|| self.stream.next_ordered(order.clone())).take(MAX_DRAWS);
        let is_meant = |it: &Planned| it.op == self.op && order.key.as_ref().is_none_or(|key| *key == it.key);
        drawn.find(|it| is_meant(it) && it.op.tests_changes(&it.value)).map(stays)
    }
}

/// What shows the key of `change`, at the node that took it.
fn read_of(plan: &Plan, promises: &Promises, change: &Planned) -> Option<Planned> {
    let written = change.op.steps(&change.value).into_iter().find(|step| step.writes());
    let keys = [written.map_or_else(|| Arc::clone(&change.key), |step| step.key)];
    // The final operations of a custom load may be meant to happen once.
    let reads = if plan.kind().custom.is_some() { plan.reads(&keys) } else { plan.final_ops(&keys) };
    let mut reads = reads.into_iter().map(|read| stays(plan.unscheduled(read, change.node)));
    reads.find(|read| promises.servers(read.op.name) == Servers::Each || promises.is_routed(read.op.name))
}

/// A replica may lag, so an empty answer is no violation. It is no success either.
fn must_show(answer: Answer) -> Answer {
    if answer.outcome != Outcome::Ok || !loads::is_blank(&answer.output()) {
        return answer;
    }
    let raw = Some(answer.output().to_json().to_string());
    Answer {
        raw,
        ..Answer::broken(Outcome::Fail, &answer.value, "it lacks the change that had just been acknowledged")
    }
}
