//! Faults whose target is resolved only when they begin, such as "the leader".
//!
//! Everything else about a schedule is fixed before the run. Such a fault stores itself and its random number
//! stream ([`Pending`]). When it begins and the nodes' [`Role`]s are known, it is expanded a second time, by
//! the same code and with the same random numbers. Until then the role's name is used in place of a node.

use std::sync::Arc;

use super::draw::Draw;
use super::kinds::{Effect, Fault};
use super::roles::{NoSuchRole, ResolvedRole, Role, Roles};
use super::roster::Roster;
pub use super::when::When;
use histories::seed::Rng;

/// The part of a fault that is resolved only when it begins.
#[derive(Clone, Debug)]
pub struct Pending {
    pub(super) fault: Arc<dyn Fault>,
    pub(super) roster: Arc<Roster>,
    /// As in [`Draw::members`].
    pub(super) members: Vec<String>,
    /// State before any draw.
    pub(super) rng: Rng,
    /// Condition, besides its time, for the fault to begin.
    pub when: When,
    /// Whether it is as much later as the fault before it began late.
    pub follows: bool,
}

impl PartialEq for Pending {
    fn eq(&self, other: &Self) -> bool {
        // `Fault` has no `PartialEq`; faults are plain data, so their `Debug` output identifies them.
        format!("{self:?}") == format!("{other:?}")
    }
}

impl Pending {
    /// Resolves the fault's targets. `words` is its label so far: "kill leader" becomes "kill leader (B)".
    ///
    /// # Errors
    /// No node has a role at which the fault is aimed.
    pub fn resolve(&self, words: &str, roles: Option<&Roles>) -> Result<Effect, NoSuchRole> {
        self.resolve_in_moment(words, roles, &[])
    }

    /// [`Pending::resolve`], with the nodes that have a role in the moment for which the fault has waited.
    pub(super) fn resolve_in_moment(
        &self,
        words: &str,
        roles: Option<&Roles>,
        in_moment: &[(Role, String)],
    ) -> Result<Effect, NoSuchRole> {
        let mut draw = Draw {
            roles,
            in_moment,
            members: self.members.clone(),
            ..Draw::new(&self.roster, self.rng.clone())
        };
        let effect = self.fault.expand(&mut draw);
        if draw.has_unresolved_roles() {
            return Err(NoSuchRole);
        }
        let meant = match (draw.resolved.as_slice(), effect.label.strip_prefix("partition ")) {
            ([], _) => return Ok(Effect { label: words.to_owned(), ..effect }),
            (_, Some(groups)) => groups.to_owned(),
            ([only], None) => only.nodes.join(", "),
            (several, None) => {
                let meant =
                    |resolved: &ResolvedRole| format!("{}: {}", resolved.word, resolved.nodes.join(", "));
                several.iter().map(meant).collect::<Vec<_>>().join("; ")
            }
        };
        Ok(Effect { label: format!("{words} ({meant})"), ..effect })
    }

    /// Picks one of `nodes`, the same on each call; `None`: there are none.
    pub fn pick(&self, nodes: &[String]) -> Option<String> {
        self.rng.clone().pick(nodes).cloned()
    }

    /// All nodes, in the workload's order.
    pub fn nodes(&self) -> &[String] {
        &self.roster
    }
}
