//! `pause`: sends SIGSTOP to the whole process group.

use super::kind::{Fault, FaultKind};
use super::node_fault::NodeFault;
use super::process;
use crate::fault::target::Target;
use crate::fault::{Demand, Hit};
use checks::Capability;

pub(super) static PAUSE: FaultKind = FaultKind {
    name: "pause",
    about: "SIGSTOP to the node's process group, SIGCONT when `for` has passed; connections stay open meanwhile.",
    needs: &[Capability::Processes],
    decode: |field, nodes| process::decode(field, nodes, Hit::Pause, fault),
    schema: process::schema,
    draw: |_, target| fault(target),
    absent_for: None,
};

fn fault(target: Target) -> Box<dyn Fault> {
    Box::new(NodeFault { target, verb: "pause", demand: |node| Demand::Paused { node } })
}
