//! Faults whose target is resolved only when they begin, such as "the leader".
//!
//! Everything else about a schedule is fixed before the run. Such a fault stores itself and its random number
//! stream ([`Pending`]). When it begins and the nodes' [`Role`]s are known, it is expanded a second time, by
//! the same code and with the same random numbers. Until then the role's name is used in place of a node.

use std::sync::Arc;
use std::time::Duration;

use super::ScheduledFault;
use super::kinds::{Draw, Effect, Fault, FaultKind};
use histories::seed::Rng;

/// How long a fault waits for a target. Elections of students' stores take up to 12 s; a system without a
/// leader for longer than this has none to kill.
pub const RESOLVE_WITHIN: Duration = Duration::from_secs(15);

/// How long a fault waits for a write to be in progress at its target.
pub const WRITE_WITHIN: Duration = Duration::from_secs(1);

/// A role of nodes in the running system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Leader,
    /// One of the other nodes that are up, drawn at random.
    Follower,
    /// All other nodes that are up.
    Followers,
}

histories::named!(Role { Leader = "leader", Follower = "follower", Followers = "followers" });

/// The role of each node at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Roles {
    pub leader: String,
    /// All other nodes that are up, in the workload's order.
    pub followers: Vec<String>,
}

/// The nodes that a role resolved to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedRole {
    /// The role's name.
    pub word: &'static str,
    /// The nodes; empty: not resolved yet.
    pub nodes: Vec<String>,
}

/// No node has the role at which a fault is aimed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoSuchRole;

/// Condition, besides its time, for a fault to begin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum When {
    /// None.
    #[default]
    Due,
    /// A write is in progress at its target; waits at most [`WRITE_WITHIN`].
    Writing,
}

/// The part of a fault that is resolved only when it begins.
#[derive(Clone, Debug)]
pub struct Pending {
    fault: Arc<dyn Fault>,
    nodes: Arc<[String]>,
    /// State before any draw.
    rng: Rng,
    /// Condition, besides its time, for the fault to begin.
    pub when: When,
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
        let mut draw = Draw { roles, ..Draw::new(&self.nodes, self.rng.clone()) };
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
        &self.nodes
    }
}

/// One occurrence of a fault that has not been scheduled yet.
pub(super) struct Occurrence {
    pub kind: &'static FaultKind,
    pub at: Duration,
    pub until: Option<Duration>,
    pub when: When,
    pub drawn: bool,
}

impl Occurrence {
    /// Draws everything that is not resolved later.
    pub fn expand(self, fault: &Arc<dyn Fault>, draw: &mut Draw<'_>) -> ScheduledFault {
        let rng = draw.rng.clone();
        draw.resolved.clear();
        let effect = fault.expand(draw);
        let pending = (self.when != When::Due || !draw.resolved.is_empty()).then(|| Pending {
            fault: Arc::clone(fault),
            nodes: draw.nodes.into(),
            rng,
            when: self.when,
        });
        let label = match self.when {
            When::Due => effect.label,
            When::Writing => format!("{} while it writes", effect.label),
        };
        ScheduledFault {
            id: 0,
            f: self.kind.name,
            target: effect.target,
            label,
            at: self.at,
            until: self.until,
            demands: effect.demands,
            drawn: self.drawn,
            pending,
        }
    }
}
