//! `pause`: sends SIGSTOP to the whole process group.

use super::kind::{Fault, FaultKind};
use super::node_fault::NodeFault;
use crate::fault::Demand;
use crate::fault::target::Target;
use checks::Capability;

pub(super) static PAUSE: FaultKind = FaultKind {
    name: "pause",
    about: "SIGSTOP to the node's process group, SIGCONT when `for` has passed; connections stay open meanwhile.",
    needs: &[Capability::Processes],
    decode: |field, nodes| Target::decode(field, nodes).map(fault),
    schema: Target::schema,
    draw: |_, target| fault(target),
    absent_for: None,
};

fn fault(target: Target) -> Box<dyn Fault> {
    Box::new(NodeFault { target, verb: "pause", demand: |node| Demand::Paused { node } })
}
