//! `kill`: sends SIGKILL to the process group.

use super::kind::{Fault, FaultKind};
use super::node_fault::NodeFault;
use super::process;
use crate::fault::target::Target;
use crate::fault::{Demand, Hit, HowDown};
use checks::Capability;

pub(super) static KILL: FaultKind = FaultKind {
    name: "kill",
    about: "SIGKILL to the node's process group; it is started again when `for` has passed.",
    needs: &[Capability::Processes],
    decode: |field, nodes| process::decode(field, nodes, Hit::Kill, fault),
    schema: process::schema,
    draw: |_, target| fault(target),
    absent_for: None,
};

fn fault(target: Target) -> Box<dyn Fault> {
    Box::new(NodeFault { target, verb: "kill", demand: |node| Demand::Down { node, how: HowDown::Kill } })
}
