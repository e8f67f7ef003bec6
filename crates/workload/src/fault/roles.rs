//! The roles by which a fault can name its target, such as "the leader".

use std::time::Duration;

pub use super::pending::Pending;
pub use super::when::When;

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
    /// The node that stands for election.
    Candidate,
    /// The node that has sent a write over only one link.
    Sender,
    /// The other end of that link.
    Receiver,
}

histories::named!(Role {
    Leader = "leader",
    Follower = "follower",
    Followers = "followers",
    Candidate = "candidate",
    Sender = "sender",
    Receiver = "receiver",
});

impl Role {
    /// The moment in which a node has this role; `None`: at any time.
    pub fn moment(self) -> Option<When> {
        match self {
            Role::Leader | Role::Follower | Role::Followers => None,
            Role::Candidate => Some(When::Electing),
            Role::Sender | Role::Receiver => Some(When::Carried),
        }
    }
}

/// The role of each node at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Roles {
    pub leader: String,
    /// All other nodes that are up, in the workload's order.
    pub followers: Vec<String>,
    /// All nodes that are up and say that they lead, the likeliest first. Each group may have one.
    pub leading: Vec<String>,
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
