//! Before any process starts: the plan of each node, and its files, volumes and confinement.

pub(crate) mod guest;
pub(crate) mod initial_files;
pub(crate) mod jail;
pub(crate) mod nodes;
pub mod plan;
pub mod provision;
pub(crate) mod volumes;
