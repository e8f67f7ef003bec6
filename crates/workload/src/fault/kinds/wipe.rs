//! `wipe`: kills the node, and starts it again with its files as they were before its first start.

use std::time::Duration;

use super::kind::{Effect, Fault, FaultKind};
use super::node_fault::NodeFault;
use crate::fault::Demand;
use crate::fault::draw::Draw;
use crate::fault::files::FileChange;
use crate::fault::target::Target;
use checks::Capability;

pub(super) static WIPE: FaultKind = FaultKind {
    name: "wipe",
    about: "The node is killed, and started again with its files as they were before its first start.",
    needs: &[Capability::Processes],
    decode: |field, nodes| Target::decode(field, nodes).map(fault),
    schema: Target::schema,
    draw: |_, target| fault(target),
    // As for `restart`.
    absent_for: Some(Duration::from_millis(1)),
};

#[derive(Debug)]
struct Wipe(NodeFault);

fn fault(target: Target) -> Box<dyn Fault> {
    let demand = |node| Demand::Files { node, change: FileChange::Reset };
    Box::new(Wipe(NodeFault { target, verb: "wipe", demand }))
}

impl Fault for Wipe {
    fn expand(&self, draw: &mut Draw<'_>) -> Effect {
        self.0.expand(draw).with_kill()
    }
}
