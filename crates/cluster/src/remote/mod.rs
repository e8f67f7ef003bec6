//! Nodes on other machines, over SSH.
//!
//! ```text
//! harness ── ssh ══ sshd ── sh ── agent ── warden ── node
//! ```
//!
//! Each node has a [`Session`] of its own, also where two share a host. The user's `ssh` runs a short script there, which makes a
//! private folder, receives this program and starts it as the [`agent`]. The agent has an ordinary [`Cluster`](crate::Cluster), whose
//! output comes back to the logs of the one here.
//!
//! **All that is on a host holds a lease.** The agent ends when its input does, or after [`LEASE`](protocol::LEASE) without a word. The
//! warden kills the nodes when the agent ends in any way, and the script then removes the rules and the folder. Should all of them be
//! killed at once, the rules still expire.

pub mod agent;
pub mod knock;
mod processes;
pub mod protocol;
mod session;
mod ship;
mod ssh;

pub(crate) use processes::OnHosts;
pub use session::{Pending, Session};
pub use ship::ADDRESS_VARIABLE;
