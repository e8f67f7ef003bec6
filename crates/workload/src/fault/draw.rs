//! What the targets of a fault are drawn from.

use super::roles::{ResolvedRole, Role, Roles};
use super::roster::Roster;
use histories::seed::Rng;

/// Context for drawing targets. Each occurrence of a fault has its own random number stream.
#[derive(Debug)]
pub struct Draw<'a> {
    /// All nodes, in the workload's order.
    pub nodes: &'a [String],
    pub roster: &'a Roster,
    /// The members at that time. `one`, `minority`, `majority` and `random` are drawn among them.
    pub members: Vec<String>,
    /// The random number stream.
    pub rng: Rng,
    /// The nodes' current roles; `None`: not known yet, so role names are used in place of nodes.
    pub roles: Option<&'a Roles>,
    /// The nodes that have a role in the moment for which the fault has waited.
    pub in_moment: &'a [(Role, String)],
    /// The roles resolved so far, in order.
    pub resolved: Vec<ResolvedRole>,
    /// The state of the stream before a draw whose result a workload cannot name, such as the order of a ring.
    pub unnamed_from: Option<u128>,
}

impl<'a> Draw<'a> {
    /// Draws from `rng` among the first members, with unknown roles.
    pub fn new(roster: &'a Roster, rng: Rng) -> Self {
        Draw {
            nodes: roster,
            roster,
            members: roster.first_members(),
            rng,
            roles: None,
            in_moment: &[],
            resolved: Vec::new(),
            unnamed_from: None,
        }
    }

    /// Draws a seed for what is chosen only when the fault is carried out.
    pub fn seed(&mut self) -> u64 {
        self.unnamed_from.get_or_insert(self.rng.state());
        self.rng.bits()
    }

    /// Whether role names are used in place of nodes.
    pub fn has_unresolved_roles(&self) -> bool {
        self.resolved.iter().any(|resolved| resolved.nodes.is_empty())
    }
}
