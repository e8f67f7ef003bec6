//! `stop`: sends SIGTERM to the process group.

use super::kind::{Fault, FaultKind};
use super::node_fault::NodeFault;
use crate::fault::target::Target;
use crate::fault::{Demand, HowDown};
use checks::Capability;

pub(super) static STOP: FaultKind = FaultKind {
    name: "stop",
    about: "SIGTERM (SIGKILL after `stop-within`) to the node's process group; it is started again when `for` has passed.",
    needs: &[Capability::Processes],
    decode: |field, nodes| Target::decode(field, nodes).map(fault),
    schema: Target::schema,
    draw: |_, target| fault(target),
    absent_for: None,
};

fn fault(target: Target) -> Box<dyn Fault> {
    Box::new(NodeFault { target, verb: "stop", demand: |node| Demand::Down { node, how: HowDown::Stop } })
}
