//! Tells from times alone whether two nodes led at once, for answers that name no term.

use std::collections::{BTreeMap, BTreeSet};

use super::violation::LeaderClaim;
use crate::facts::{Facts, LifeId, NodeId};
use histories::history::Op;

/// A time in which one incarnation may have led without a break.
struct Reign {
    node: NodeId,
    life: LifeId,
    from_ns: u64,
    to_ns: u64,
}

/// Two nodes that gave `answers` as leaders at the same time, at least one of which never reported a term.
pub(super) fn overlap<'h>(
    facts: &Facts<'h>,
    answers: impl Iterator<Item = (&'h Op, NodeId)>,
    with_terms: &[LeaderClaim],
) -> Option<(NodeId, NodeId)> {
    let named: BTreeSet<NodeId> = with_terms.iter().map(|led| led.node).collect();
    let answers = Vec::from_iter(answers);
    if answers.iter().all(|(_, node)| named.contains(node)) {
        return None;
    }
    let mut reigns = reigns(facts, answers);
    reigns.sort_by_key(|reign| reign.from_ns);
    let mut open: Vec<Reign> = Vec::new();
    for reign in reigns {
        open.retain(|earlier| earlier.to_ns >= reign.from_ns);
        let is_rival =
            |other: &NodeId| *other != reign.node && !(named.contains(other) && named.contains(&reign.node));
        if let Some(other) = open.iter().map(|earlier| earlier.node).find(is_rival) {
            return Some((other.min(reign.node), other.max(reign.node)));
        }
        open.push(reign);
    }
    None
}

/// Two answers of a leader belong to one reign, unless it restarted or reported another role between them.
fn reigns(facts: &Facts, mut answers: Vec<(&Op, NodeId)>) -> Vec<Reign> {
    // By the node and the time of the request, the time of the answer.
    let other_roles = BTreeMap::from_iter(facts.history.ops.iter().filter_map(|op| {
        op.claim()
            .filter(|claim| op.is_ok() && &*op.f == "status" && claim.role.is_some() && !claim.leads())?;
        Some(((facts.nodes.find(op.node.as_deref()?)?, op.invoked_ns), op.end_ns()))
    }));
    let stepped_down = |reign: &Reign, by_ns: u64| {
        let asked = (reign.node, reign.to_ns)..(reign.node, by_ns.max(reign.to_ns));
        other_roles.range(asked).any(|(_, answered_ns)| *answered_ns < by_ns)
    };
    answers.sort_by_key(|(op, node)| (*node, op.invoked_ns));
    let mut reigns: Vec<Reign> = Vec::new();
    for (op, node) in answers {
        let (life, from_ns, to_ns) = (facts.life_until(node, op.end_ns()), op.invoked_ns, op.end_ns());
        match reigns
            .last_mut()
            .filter(|last| (last.node, last.life) == (node, life) && !stepped_down(last, from_ns))
        {
            Some(last) => last.to_ns = last.to_ns.max(to_ns),
            None => reigns.push(Reign { node, life, from_ns, to_ns }),
        }
    }
    reigns
}
