//! Which failures a node's role explains. Nearly every node follows at some time, so that alone is no excuse.

use super::followers::{defers_to_leader, is_routed, names_another};
use histories::history::hash::{FastMap, FastSet};
use histories::history::{History, Op};
use loads::Load;

/// What a node says of its role may be out of date by this much, ns.
const LAG_NS: u64 = 2_000_000_000;
const LEADER: &str = "leader";
const FOLLOWER: &str = "follower";

/// The answers in a row in which a node told one role.
struct Stint<'h> {
    role: &'h str,
    first_ns: u64,
    last_ns: u64,
}

pub(crate) struct Roles<'h> {
    load: &'static Load,
    stints: FastMap<&'h str, Vec<Stint<'h>>>,
    /// The nodes that ever said that they do not lead, each with whether it may stay away altogether.
    followers: FastMap<&'h str, bool>,
    /// Each role with the [kinds](Self::kind) of operation that were served in it.
    served: FastSet<(&'h str, (&'h str, bool))>,
}

impl<'h> Roles<'h> {
    pub fn of(history: &'h History, load: &'static Load) -> Self {
        let followers: FastSet<&str> =
            history.ops.iter().filter(|op| names_another(op)).filter_map(|op| op.node.as_deref()).collect();
        let mut stints = stints_by(history, |op| told(history, op));
        // What a node tells is more exact, as a witness names the leader just as a secondary does.
        let tells_none = |node: &&str| followers.contains(node) && !stints.contains_key(node);
        let others = stints_by(history, |op| {
            op.node.as_deref().filter(tells_none).and_then(|_| shown(history, load, op))
        });
        stints.extend(others);
        let followers = followers.into_iter().map(|node| (node, history.may_stay_away(node))).collect();
        let roles = Self { load, stints, followers, served: FastSet::default() };
        let served = history.ops.iter().filter(|op| op.is_ok());
        let served = served.filter_map(|op| Some((roles.certain(op)?, roles.kind(op)))).collect();
        Self { served, ..roles }
    }

    /// Whether `op` is refused by a follower that may stay away, or [as any follower may](Self::suit_a_follower).
    pub fn explain(&self, op: &Op, is_routed: bool) -> bool {
        op.node.as_deref().is_some_and(|node| self.followers.get(node) == Some(&true))
            || self.suit_a_follower(op, is_routed)
    }

    /// Whether the answer to `op` defers to the leader, or nobody in that node's role was seen to serve the like.
    /// `is_routed`: the workload sends such operations to the leader.
    pub fn suit_a_follower(&self, op: &Op, is_routed: bool) -> bool {
        if !op.node.as_deref().is_some_and(|node| self.followers.contains_key(node)) {
            return false;
        }
        let (earlier, later) = self.around(op);
        // A witness need not serve what a secondary does.
        let role = earlier.iter().rev().chain(later).map(|stint| stint.role).find(|role| *role != LEADER);
        let is_served = self.served.contains(&(role.unwrap_or(FOLLOWER), self.kind(op)));
        defers_to_leader(op) || self.certain(op) != Some(LEADER) && (is_routed || !is_served)
    }

    /// The name of `op`, and whether it changes anything: a standby serves the transactions that only read.
    fn kind<'o>(&self, op: &'o Op) -> (&'o str, bool) {
        (&op.f, self.load.spec(&op.f).changes(op.input()))
    }

    /// The stints of the node of `op` that began up to it, and the others.
    fn around(&self, op: &Op) -> (&[Stint<'h>], &[Stint<'h>]) {
        let own = op.node.as_deref().and_then(|node| self.stints.get(node)).map_or(&[][..], Vec::as_slice);
        own.split_at(own.partition_point(|stint| stint.first_ns <= op.invoked_ns))
    }

    /// The role that the node told before and after `op`, unless it told another one around that time.
    fn certain(&self, op: &Op) -> Option<&'h str> {
        let (earlier, later) = self.around(op);
        let ((stint, earlier), returned_ns) = (earlier.split_last()?, op.returned_ns?);
        let is_certain = returned_ns <= stint.last_ns
            && earlier.last().is_none_or(|other| other.last_ns.saturating_add(LAG_NS) < op.invoked_ns)
            && later.first().is_none_or(|other| returned_ns.saturating_add(LAG_NS) < other.first_ns);
        is_certain.then_some(stint.role)
    }
}

/// Whether `node` may lead in the end, by what it said last or by having taken the last change. `to_leader`: the operations that
/// clients send to the leader.
pub(crate) fn may_lead(history: &History, load: &Load, to_leader: &[String], node: &str) -> bool {
    let last_change = history.ops.iter().rfind(|op| op.is_ok() && load.is_change(op));
    let shows_lead = |op: &Op| match told(history, op) {
        Some(role) => Some(role == LEADER),
        None if names_another(op) => Some(false),
        None => last_change.is_some_and(|last| last.index == op.index).then_some(true),
    };
    let mut own = history.ops.iter().rev().filter(|op| op.node.as_deref() == Some(node));
    own.find_map(shows_lead).unwrap_or(last_change.is_none_or(|last| !is_routed(last, to_leader)))
}

fn stints_by<'h>(
    history: &'h History,
    role_in: impl Fn(&'h Op) -> Option<&'h str>,
) -> FastMap<&'h str, Vec<Stint<'h>>> {
    let mut stints: FastMap<&str, Vec<Stint>> = FastMap::default();
    for op in &history.ops {
        let Some((node, role)) = op.node.as_deref().zip(role_in(op)) else { continue };
        let own = stints.entry(node).or_default();
        match own.last_mut().filter(|last| last.role == role) {
            Some(last) => last.last_ns = op.invoked_ns,
            None => own.push(Stint { role, first_ns: op.invoked_ns, last_ns: op.invoked_ns }),
        }
    }
    stints
}

/// The role that a node which never tells one shows by naming the leader, or by taking a change.
fn shown(history: &History, load: &Load, op: &Op) -> Option<&'static str> {
    if op.is_ok() {
        return load.is_change(op).then_some(LEADER);
    }
    let leader = op.claim.as_ref()?.leader.as_deref()?;
    (history.lives.contains_key(leader) && names_another(op)).then_some(FOLLOWER)
}

/// The role that the answer to `op` tells.
fn told<'h>(history: &History, op: &'h Op) -> Option<&'h str> {
    let claim = op.claim.as_ref()?;
    match claim.role.as_deref() {
        _ if claim.leads() => Some(LEADER),
        Some(role) => Some(if role == "candidate" { FOLLOWER } else { role }),
        // A name that the harness does not know may be the node's own.
        None => {
            let leader =
                claim.leader.as_deref().filter(|id| history.lives.contains_key(*id) && op.is_ok())?;
            Some(if op.node.as_deref() == Some(leader) { LEADER } else { FOLLOWER })
        }
    }
}
