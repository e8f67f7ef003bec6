//! Common part of the faults that do the same to each of some nodes.

use super::kind::{Effect, Fault};
use crate::fault::Demand;
use crate::fault::draw::Draw;
use crate::fault::target::Target;

#[derive(Debug)]
pub(super) struct NodeFault {
    pub target: Target,
    /// Begins the label: "kill".
    pub verb: &'static str,
    pub demand: fn(String) -> Demand,
}

impl Fault for NodeFault {
    fn expand(&self, draw: &mut Draw<'_>) -> Effect {
        let nodes = self.target.draw(draw);
        let value = self.target.written(&nodes, draw);
        Effect::on_nodes(format!("{} {}", self.verb, nodes.join(", ")), value, nodes, self.demand)
    }
}
