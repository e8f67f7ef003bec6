//! When each node answered promptly, and when it claimed to lead.
//!
//! A correct store on an overloaded machine elects no leader and serves nobody. So silence alone proves nothing: the
//! nodes must have answered other requests promptly throughout.

use super::{NodeSet, Reach, members};
use histories::history::{History, Op};

/// Slower answers may stem from an overloaded machine, ns.
const PROMPT_NS: u64 = 250_000_000;
/// Answers must also be faster than this fraction of the election time: a store's election timeouts are a fraction of
/// that, and messages between its nodes must take much less.
const PROMPT_PART: u64 = 60;
/// Minimum length of the slots into which an interval is divided, ns. Every node must have answered promptly in each
/// slot.
const SLOT_NS: u64 = 500_000_000;

/// The answers of each node, by its index in [`Reach`].
pub struct Answers<'h> {
    /// Times of prompt answers of any kind, ns, ascending.
    prompt_answers: Vec<Vec<u64>>,
    /// Times of prompt answers that contained the node's role, ns, ascending.
    role_answers: Vec<Vec<u64>>,
    /// Answered status requests that contain a role, in order of invocation.
    statuses: Vec<Vec<&'h Op>>,
}

impl<'h> Answers<'h> {
    pub fn new(reach: &Reach, history: &'h History) -> Self {
        let (none, total) = (Vec::new(), reach.total());
        let mut answers = Answers {
            prompt_answers: vec![none.clone(); total],
            role_answers: vec![none; total],
            statuses: vec![Vec::new(); total],
        };
        let elect_ns = history.contract.elect_within_ms.map(|ms| ms.saturating_mul(1_000_000));
        let prompt_ns = elect_ns.map_or(PROMPT_NS, |elect_ns| PROMPT_NS.min(elect_ns / PROMPT_PART));
        for op in &history.ops {
            let Some(node) = op.node.as_deref().and_then(|node| reach.find(node)) else { continue };
            let Some(returned_ns) = op.returned_ns() else { continue };
            // A refusal with a claim came from the node; one without may mean that the node was down.
            let answered = op.is_ok() || op.claim().is_some();
            let prompt = answered && returned_ns - op.invoked_ns <= prompt_ns;
            let tells =
                &*op.f == "status" && op.is_ok() && op.claim().is_some_and(|claim| claim.role.is_some());
            if prompt {
                answers.prompt_answers[node].push(returned_ns);
            }
            if prompt && tells {
                answers.role_answers[node].push(returned_ns);
            }
            if tells {
                answers.statuses[node].push(op);
            }
        }
        for times in answers.prompt_answers.iter_mut().chain(&mut answers.role_answers) {
            times.sort_unstable();
        }
        answers
    }

    /// The parts of the interval in which each of `nodes` kept answering promptly; with `roles`, only answers that
    /// contain the role count.
    pub fn awake(&self, nodes: NodeSet, roles: bool, from_ns: u64, to_ns: u64) -> Vec<(u64, u64)> {
        let length_ns = to_ns.saturating_sub(from_ns);
        let slots = (length_ns / SLOT_NS).max(1);
        let bound =
            |slot: u64| from_ns + (u128::from(length_ns) * u128::from(slot) / u128::from(slots)) as u64;
        let times = if roles { &self.role_answers } else { &self.prompt_answers };
        let mut stretches: Vec<(u64, u64)> = Vec::new();
        for slot in 0..slots {
            let (begins_ns, ends_ns) = (bound(slot), bound(slot + 1));
            let before = |node: usize, ns: u64| times[node].partition_point(|time| *time < ns);
            if !members(nodes).all(|node| before(node, begins_ns) < before(node, ends_ns)) {
                continue;
            }
            match stretches.last_mut() {
                Some(last) if last.1 == begins_ns => last.1 = ends_ns,
                _ => stretches.push((begins_ns, ends_ns)),
            }
        }
        stretches
    }

    /// Answered status requests of `node` within the interval.
    pub fn statuses(&self, node: usize, from_ns: u64, to_ns: u64) -> Vec<&'h Op> {
        let all = &self.statuses[node];
        let first = all.partition_point(|op| op.invoked_ns < from_ns);
        all[first..]
            .iter()
            .take_while(|op| op.invoked_ns <= to_ns)
            .copied()
            .filter(|op| op.end_ns() <= to_ns)
            .collect()
    }

    /// Answered status requests of `node` that overlap the interval.
    pub fn overlapping(&self, node: usize, from_ns: u64, to_ns: u64) -> impl Iterator<Item = &'h Op> + '_ {
        let near = self.statuses[node].iter().take_while(move |op| op.invoked_ns <= to_ns);
        near.copied().filter(move |op| op.end_ns() >= from_ns)
    }

    /// The part of the interval in which `node` claimed to lead, in one term; `None` if it ever said otherwise.
    pub fn led(&self, node: usize, from_ns: u64, to_ns: u64) -> Option<(u64, u64)> {
        let statuses = self.statuses(node, from_ns, to_ns);
        let (first, last) = (statuses.first()?, statuses.last()?);
        let term = |op: &Op| op.claim().and_then(|claim| claim.term);
        let led = statuses.iter().all(|op| leads(op)) && term(first) == term(last);
        led.then(|| (first.invoked_ns, last.end_ns()))
    }
}

/// Whether the answering node claimed to lead.
pub fn leads(op: &Op) -> bool {
    op.claim().is_some_and(|claim| claim.leads())
}
