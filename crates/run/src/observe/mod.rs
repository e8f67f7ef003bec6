//! What the harness notices while the system runs, of the nodes and of itself.

pub(crate) mod assertions;
pub mod bypass;
pub mod events;
pub(crate) mod forbidden;
pub(crate) mod limits;
pub mod live;
pub(crate) mod messages;
pub mod routed;
pub(crate) mod starved;
pub(crate) mod suspended;
