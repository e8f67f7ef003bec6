//! `join` and `leave`: a node becomes a member, or ceases to be one.

use std::time::Duration;

use super::kind::{Effect, Fault, FaultKind};
use super::node_fault::NodeFault;
use crate::fault::draw::Draw;
use crate::fault::roles::Role;
use crate::fault::roster::Roster;
use crate::fault::target::Target;
use crate::fault::{Demand, Work};
use checks::Capability;
use config::Field;

pub(super) static JOIN: FaultKind = FaultKind {
    name: "join",
    about: "A spare, or a node that has left, is started with new files and becomes a member.",
    needs: &[Capability::Processes],
    decode: |field, nodes| {
        let target = of_replicas(field, nodes)?;
        if !matches!(target, Target::Names(_) | Target::One | Target::All) {
            return field.refuse(
                "is a target among members",
                "expected nodes, or \"one\" or \"all\" of those that are no members",
            );
        }
        Some(Box::new(Join(target)))
    },
    schema: Target::schema,
    draw: |_, _| Box::new(Join(Target::One)),
    absent_for: Some(Duration::from_millis(1)),
};

pub(super) static LEAVE: FaultKind = FaultKind {
    name: "leave",
    about: "The node is removed from the cluster, and gets no more clients.",
    needs: &[Capability::Processes],
    decode: |field, nodes| of_replicas(field, nodes).map(leave),
    schema: Target::schema,
    draw: |_, target| {
        let is_one = matches!(target, Target::Names(_) | Target::Role(Role::Leader | Role::Follower));
        leave(if is_one { target } else { Target::One })
    },
    absent_for: Some(Duration::from_millis(1)),
};

fn of_replicas(field: &Field<'_>, roster: &Roster) -> Option<Target> {
    let target = Target::decode(field, roster)?;
    let named = match &target {
        Target::Names(names) => names.as_slice(),
        Target::InGroup(_, group) => roster.group(group)?,
        _ => &[],
    };
    if let Some(node) = named.iter().find(|node| !roster.replicas().contains(node)) {
        return field.refuse(
            format!("names {node}, which gets no clients and so is never a member"),
            "expected a node of [cluster]",
        );
    }
    Some(target)
}

fn leave(target: Target) -> Box<dyn Fault> {
    Box::new(NodeFault {
        target,
        verb: "leave",
        demand: |node| Demand::Maintained { node, work: Work::Leave },
    })
}

#[derive(Debug)]
struct Join(Target);

impl Fault for Join {
    fn expand(&self, draw: &mut Draw<'_>) -> Effect {
        let outside = draw.roster.replicas().iter().filter(|node| !draw.members.contains(node));
        let outside: Vec<String> = outside.cloned().collect();
        let nodes = match &self.0 {
            Target::Names(names) => names.clone(),
            // The nemesis finds out who is outside by then, if anybody is.
            _ if outside.is_empty() => vec![ANY_OUTSIDER.to_owned()],
            word => word.draw_among(&outside, &mut draw.rng),
        };
        let value = if nodes.len() == 1 { nodes[0].as_str().into() } else { nodes.clone().into() };
        let demand = |node| Demand::Maintained { node, work: Work::Join };
        Effect::on_nodes(format!("join {}", nodes.join(", ")), value, nodes, demand)
    }
}

/// Stands for a node that is no member when the join begins, where the schedule knows of none. No node can have this name.
pub(in crate::fault) const ANY_OUTSIDER: &str = "one";
