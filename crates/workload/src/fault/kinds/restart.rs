//! `restart`: sends SIGTERM, and starts the node again when it has ended.

use std::time::Duration;

use super::kind::{Fault, FaultKind};
use super::node_fault::NodeFault;
use crate::fault::target::Target;
use crate::fault::{Demand, HowDown};
use checks::Capability;

pub(super) static RESTART: FaultKind = FaultKind {
    name: "restart",
    about: "SIGTERM, then started again: at once when it has ended, or when `for` has passed.",
    needs: &[Capability::Processes],
    decode: |field, nodes| Target::decode(field, nodes).map(fault),
    schema: Target::schema,
    draw: |_, target| fault(target),
    // Not zero, as an empty window would demand nothing. The node stays down until it has ended in any case.
    absent_for: Some(Duration::from_millis(1)),
};

fn fault(target: Target) -> Box<dyn Fault> {
    Box::new(NodeFault { target, verb: "restart", demand: |node| Demand::Down { node, how: HowDown::Stop } })
}
